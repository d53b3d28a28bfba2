//! The pods on this node that one `PodDelays` object delays, and their start gates: sockets that
//! are opened to let a waiting pod's containers start.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::net::UnixListener;
use std::time::SystemTime;

use longhaul_agent::intent::NodeIntent;
use longhaul_agent::{hold_request, pod_start_gate};
use longhaul_shaping::BackendChoice;
use longhaul_testbed::{ErrorKind, TestbedError};
use tokio::task::JoinSet;

use crate::cluster::delay_session::DelaySession;
use crate::cluster::status_conditions::rfc3339;
use crate::delay_verification::VerificationOutcome;
use crate::region_pod::RegionPod;

pub(super) struct DelayedPods {
    claim: hold_request::DelayHolder,
    /// The agent session that keeps each pod's delays applied, by pod UID.
    sessions: BTreeMap<String, DelaySession>,
    gates: BTreeMap<String, UnixListener>,
}

/// The result of delaying the pods.
#[derive(Debug, Default)]
pub(super) struct ApplyOutcome {
    pub(super) failures: Vec<String>,
    /// The failures that are due to another holder of a pod.
    pub(super) conflicts: BTreeSet<String>,
    /// A message describing a pod that was found running without its delays, if any.
    pub(super) interruption: Option<String>,
}

impl DelayedPods {
    /// Creates an empty set of delayed pods. `object` names the owning `PodDelays` object in the
    /// error that others get when they try to delay the same pods.
    pub(super) fn new(object: String) -> Self {
        Self {
            claim: hold_request::DelayHolder {
                by: object.clone(),
                token: object,
            },
            sessions: BTreeMap::new(),
            gates: BTreeMap::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.sessions.len()
    }

    pub(super) fn contains(&self, pod: &RegionPod) -> bool {
        self.sessions.contains_key(&pod.uid)
    }

    /// Applies the delays in `rows` to their pods and removes the delays of all other pods. Unless
    /// `is_first` is set, a new pod that is already running is reported as having run without
    /// delays.
    pub(super) async fn hold(
        &mut self,
        intents: Vec<(RegionPod, NodeIntent)>,
        backend: BackendChoice,
        is_first: bool,
    ) -> ApplyOutcome {
        let mut tasks = JoinSet::new();
        for (pod, intent) in intents {
            let known = self.sessions.remove(&pod.uid);
            let is_late = known.is_none() && !is_first && !pod.is_starting;
            let mut session = known.unwrap_or_else(|| {
                DelaySession::new(
                    &pod.name,
                    pod.addresses.first().copied(),
                    self.claim.clone(),
                )
            });
            tasks.spawn_blocking(move || {
                let was_lost = session.take_interruption();
                let held = session.hold(&intent, backend).map(|_| session);
                (pod, held, was_lost, is_late)
            });
        }
        let gone = std::mem::take(&mut self.sessions);
        if !gone.is_empty() {
            // Drop the sessions on a blocking thread, as they may take a while to end.
            tokio::task::spawn_blocking(move || drop(gone));
        }
        let mut outcome = ApplyOutcome::default();
        while let Some(done) = tasks.join_next().await {
            match done {
                Ok((pod, Ok(holder), was_lost, is_late)) => {
                    if was_lost {
                        // A new network namespace needs a new gate.
                        self.gates.remove(&pod.uid);
                    }
                    if was_lost || is_late {
                        let what = if was_lost {
                            "lost its network delays and ran without them"
                        } else {
                            "ran without its network delays"
                        };
                        outcome.interruption = Some(format!(
                            "pod `{}` {what} until {}",
                            pod.name,
                            rfc3339(SystemTime::now())
                        ));
                    }
                    self.sessions.insert(pod.uid, holder);
                }
                // The network of a terminating pod may already be gone.
                Ok((pod, Err(_), ..)) if pod.is_ending => {}
                Ok((pod, Err(error), ..)) => {
                    let failure = format!("pod `{}`: {error:#}", pod.name);
                    if error.downcast_ref().map(TestbedError::kind) == Some(ErrorKind::Held) {
                        outcome.conflicts.insert(failure.clone());
                    }
                    outcome.failures.push(failure);
                }
                Err(error) => outcome.failures.push(error.to_string()),
            }
        }
        self.gates.retain(|uid, _| self.sessions.contains_key(uid));
        outcome.failures.sort();
        outcome
    }

    /// Opens the start gate (a listening socket) of each of `pods`, which lets its containers
    /// start. Returns `true` if all gates could be opened.
    pub(super) async fn open_gates(&mut self, pods: Vec<RegionPod>) -> bool {
        let mut tasks = JoinSet::new();
        for pod in pods
            .into_iter()
            .filter(|pod| !self.gates.contains_key(&pod.uid))
        {
            tasks.spawn_blocking(move || (pod_start_gate::open(pod.addresses[0]), pod));
        }
        let mut are_open = true;
        for (gate, pod) in tasks.join_all().await {
            match gate {
                Ok(gate) => _ = self.gates.insert(pod.uid, gate),
                Err(_) if pod.is_ending => {}
                Err(error) => {
                    tracing::warn!(
                        pod = pod.name,
                        "cannot signal the pod that it may start: {error:#}"
                    );
                    are_open = false;
                }
            }
        }
        are_open
    }

    /// Closes the start gates of all pods except `pods`. A gate's open socket would keep the pod's
    /// network namespace alive.
    pub(super) fn retain_gates(&mut self, pods: &[RegionPod]) {
        self.gates
            .retain(|uid, _| pods.iter().any(|pod| pod.uid == *uid));
    }

    /// Verifies the delays by pinging from one of the pods. Returns `None` if there are no pods.
    pub(super) async fn prove(&mut self) -> Option<VerificationOutcome> {
        Some(self.sessions.values_mut().next()?.prove().await)
    }

    /// Removes all delays and closes the sockets that let waiting pods start.
    pub(super) async fn release(&mut self) {
        self.gates.clear();
        let mut tasks = JoinSet::new();
        for holder in std::mem::take(&mut self.sessions).into_values() {
            tasks.spawn_blocking(move || drop(holder));
        }
        tasks.join_all().await;
    }
}
