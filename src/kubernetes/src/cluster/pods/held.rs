//! The pods of this node that one object delays, and the start gates of pods waiting for their
//! delays.

use std::collections::BTreeMap;
use std::os::unix::net::UnixListener;
use std::time::SystemTime;

use longhaul_agent::{gate, hold};
use longhaul_shaping::{BackendChoice, Row};
use tokio::task::JoinSet;

use crate::cluster::conditions::rfc3339;
use crate::cluster::holder::Holder;
use crate::effect::Finding;
use crate::region_pod::RegionPod;

pub(super) struct HeldPods {
    claim: hold::Holder,
    /// Sessions by pod UID. `gates` has the same keys.
    holders: BTreeMap<String, Holder>,
    gates: BTreeMap<String, UnixListener>,
}

/// The result of delaying the pods.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    pub(super) failures: Vec<String>,
    /// Describes a pod that was running without its delays.
    pub(super) interruption: Option<String>,
}

impl HeldPods {
    /// Creates an empty set. `object` is the owner's name, shown in the error that others get when
    /// they try to claim these pods.
    pub(super) fn new(object: String) -> Self {
        Self {
            claim: hold::Holder {
                by: object.clone(),
                token: object,
            },
            holders: BTreeMap::new(),
            gates: BTreeMap::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.holders.len()
    }

    pub(super) fn contains(&self, pod: &RegionPod) -> bool {
        self.holders.contains_key(&pod.uid)
    }

    /// Delays the pods in `rows` and releases all others. Unless `is_first`, a new pod that is
    /// already running counts as an interruption.
    pub(super) async fn hold(
        &mut self,
        rows: Vec<(RegionPod, Row)>,
        backend: BackendChoice,
        is_first: bool,
    ) -> Outcome {
        let mut tasks = JoinSet::new();
        for (pod, row) in rows {
            let known = self.holders.remove(&pod.uid);
            let is_late = known.is_none() && !is_first && !pod.is_starting;
            let mut holder = known.unwrap_or_else(|| {
                Holder::new(
                    &pod.name,
                    pod.addresses.first().copied(),
                    self.claim.clone(),
                )
            });
            tasks.spawn_blocking(move || {
                let was_lost = holder.take_interruption();
                let held = holder.hold(&row, backend).map(|_| holder);
                (pod, held, was_lost, is_late)
            });
        }
        let gone = std::mem::take(&mut self.holders);
        if !gone.is_empty() {
            // Drop the sessions on a blocking thread, as they may take a while to end.
            tokio::task::spawn_blocking(move || drop(gone));
        }
        let mut outcome = Outcome::default();
        while let Some(done) = tasks.join_next().await {
            match done {
                Ok((pod, Ok(holder), was_lost, is_late)) => {
                    if was_lost {
                        // A new network namespace needs a new gate.
                        self.gates.remove(&pod.uid);
                    }
                    if was_lost || is_late {
                        let what = if was_lost {
                            "had lost its delays"
                        } else {
                            "ran without delays"
                        };
                        outcome.interruption = Some(format!(
                            "pod `{}` {what} until {}",
                            pod.name,
                            rfc3339(SystemTime::now())
                        ));
                    }
                    self.holders.insert(pod.uid, holder);
                }
                // The network of a terminating pod may already be gone.
                Ok((pod, Err(_), ..)) if pod.is_ending => {}
                Ok((pod, Err(error), ..)) => outcome
                    .failures
                    .push(format!("pod `{}`: {error:#}", pod.name)),
                Err(error) => outcome.failures.push(error.to_string()),
            }
        }
        self.gates.retain(|uid, _| self.holders.contains_key(uid));
        outcome.failures.sort();
        outcome
    }

    /// Lets the containers of `pods` start. Returns `true` if all gates could be opened.
    pub(super) async fn open_gates(&mut self, pods: Vec<RegionPod>) -> bool {
        let mut tasks = JoinSet::new();
        for pod in pods
            .into_iter()
            .filter(|pod| !self.gates.contains_key(&pod.uid))
        {
            tasks.spawn_blocking(move || (gate::open(pod.addresses[0]), pod));
        }
        let mut are_open = true;
        for (gate, pod) in tasks.join_all().await {
            match gate {
                Ok(gate) => _ = self.gates.insert(pod.uid, gate),
                Err(_) if pod.is_ending => {}
                Err(error) => {
                    tracing::warn!(pod = pod.name, "cannot let it start: {error:#}");
                    are_open = false;
                }
            }
        }
        are_open
    }

    /// Closes all gates except those of `pods`. An open gate keeps its network namespace alive.
    pub(super) fn retain_gates(&mut self, pods: &[RegionPod]) {
        self.gates
            .retain(|uid, _| pods.iter().any(|pod| pod.uid == *uid));
    }

    /// Verifies the delays by pinging from one of the pods. Returns `None` if there are no pods.
    pub(super) async fn prove(&mut self) -> Option<Finding> {
        Some(self.holders.values_mut().next()?.prove().await)
    }

    /// Removes all delays and closes all gates.
    pub(super) async fn release(&mut self) {
        self.gates.clear();
        let mut tasks = JoinSet::new();
        for holder in std::mem::take(&mut self.holders).into_values() {
            tasks.spawn_blocking(move || drop(holder));
        }
        tasks.join_all().await;
    }
}
