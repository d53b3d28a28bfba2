//! Reconciles the pods of this node with one `PodDelays` object.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use kube::Client;
use kube::api::DynamicObject;
use serde_json::{Value, json};
use tokio::sync::watch;

use super::ObjectKey;
use super::delayed_pods::DelayedPods;
use super::selection_watcher::{SelectionSnapshot, SelectionWatcher, selector_error};
use super::status::{NodeReport, PodDelaysPhase, VerificationResult};
use super::status_writer::{StatusWriter, status};
use crate::cluster::delay_session::in_pod;
use crate::cluster::last_valid::{InForce, LastValid};
use crate::cluster::node_delays_reconciler::version;
use crate::cluster::status_conditions::rfc3339;
use crate::delay_verification::VerificationOutcome;
use crate::pod_delays::{NodeState, POD_DELAYS_KIND, PodDelaysStatus};
use crate::pod_delays_validation::ValidatedPodDelays;
use crate::pod_start_sync::{peers, starting};
use crate::region_pod::RegionPod;
use crate::service_entrances::HandshakeProof;
use longhaul_core::log::OrLog;
use longhaul_measure::targets::slowest_handshake;

/// Interval between checks of the applied delays.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Interval between checks while reconciliation is incomplete.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between verifications of the delays by ping.
const VERIFY_INTERVAL: Duration = Duration::from_secs(60);

type PodDelaysObject = watch::Receiver<Option<DynamicObject>>;

/// The namespaces in which each `PodDelays` object currently delays pods.
pub(super) type DelayedNamespaces = Arc<Mutex<BTreeMap<ObjectKey, Vec<String>>>>;

/// This node's part of one `PodDelays` object.
///
/// `interruption`, `verification` and `has_applied` start afresh with each generation. `pods`
/// carries over, so that a new valid spec changes the delays without removing them first.
pub(super) struct PodDelaysReconciler {
    client: Client,
    node: String,
    key: ObjectKey,
    active: DelayedNamespaces,
    pods: DelayedPods,
    writer: StatusWriter,
    last_valid: LastValid,
    /// The fault of the object, while its last valid spec is in force.
    fault: Option<String>,
    /// The generation of the `PodDelays` object that is being reconciled.
    generation: i64,
    /// Describes the latest period in which the pods had no delays.
    interruption: Option<String>,
    verification: Option<(Instant, VerificationResult)>,
    /// True if the current generation's delays have been applied at least once.
    has_applied: bool,
}

/// Signals that the agent is shutting down.
struct ShutdownRequested;

impl PodDelaysReconciler {
    pub(super) fn new(
        client: Client,
        node: &str,
        key: ObjectKey,
        active: DelayedNamespaces,
    ) -> Self {
        Self {
            pods: DelayedPods::new(format!("{POD_DELAYS_KIND} `{}/{}`", key.0, key.1)),
            writer: StatusWriter::new(&client, node, &key),
            client,
            node: node.to_owned(),
            key,
            active,
            last_valid: LastValid::default(),
            fault: None,
            generation: 0,
            interruption: None,
            verification: None,
            has_applied: false,
        }
    }

    /// Reconciles each generation of the object until the agent shuts down.
    pub(super) async fn run(mut self, mut object: PodDelaysObject) {
        let mut predecessor = object
            .borrow()
            .as_ref()
            .and_then(|first| status(first).nodes.remove(&self.node));
        loop {
            let current = object.borrow_and_update().clone();
            self.generation = current.as_ref().map_or(0, |current| version(current).1);
            self.interruption = predecessor
                .take()
                .and_then(|report| self.gap_since(&report));
            self.verification = None;
            self.has_applied = false;
            if self.follow(current.as_ref(), &mut object).await.is_err() {
                break;
            }
        }
        let had_pods = self.pods.len() > 0;
        self.pods.release().await;
        let report = had_pods.then(|| NodeReport {
            state: self.state(Vec::new()),
            stopped: Some(rfc3339(SystemTime::now())),
            ..NodeReport::default()
        });
        let last = object.borrow().clone();
        if let Some(last) = last {
            self.writer.report(&last, report).await;
        }
    }

    /// Describes the period without delays since this node's previous agent exited, if that agent
    /// had applied the same generation of the object.
    fn gap_since(&self, predecessor: &NodeReport) -> Option<String> {
        let had_pods = predecessor.state.delayed > 0 || predecessor.stopped.is_some();
        let since = predecessor
            .stopped
            .as_ref()
            .map_or_else(String::new, |at| format!(" from {at}"));
        (had_pods && predecessor.state.generation == self.generation).then(|| {
            format!(
                "no agent was running, so the node's pods had no network delays{since} until {}",
                rfc3339(SystemTime::now())
            )
        })
    }

    fn state(&self, problems: Vec<String>) -> NodeState {
        NodeState {
            generation: self.generation,
            delayed: self.pods.len(),
            problems,
            ..NodeState::default()
        }
    }

    fn set_active(&self, namespaces: &[String]) {
        let mut active = self.active.lock().unwrap_or_else(PoisonError::into_inner);
        active.insert(self.key.clone(), namespaces.to_vec());
    }

    /// Reconciles one generation of the object and returns when the next one arrives.
    async fn follow(
        &mut self,
        current: Option<&DynamicObject>,
        object: &mut PodDelaysObject,
    ) -> Result<(), ShutdownRequested> {
        let Some(current) = current else {
            self.set_active(&[]);
            self.pods.release().await;
            return object.changed().await.map_err(|_| ShutdownRequested);
        };
        let whole = json!(current);
        let own = match ValidatedPodDelays::read(&whole) {
            Ok(task) => selector_error(&self.client, &task)
                .await
                .map_or(Ok(task), Err),
            Err(error) => Err(error.to_string()),
        };
        let read = |object: &Value| ValidatedPodDelays::read(object).ok();
        let InForce {
            spec: mut task,
            fault,
        } = self.last_valid.in_force(&whole, own, read);
        let stored = fault.as_ref().and_then(|_| self.last_valid.to_stored());
        self.writer.store_last_valid(current, stored).await;
        self.fault = fault;

        let mut members = match &task {
            Ok(task) => Some(SelectionWatcher::watch(&self.client, task).await),
            Err(_) => None,
        };
        loop {
            let Some(latest) = object
                .borrow_and_update()
                .clone()
                .filter(|latest| version(latest) == version(current))
            else {
                return Ok(());
            };
            if let Ok(task) = &mut task
                && task.expire_rules(SystemTime::now())
            {
                self.verification = None;
            }
            let pause = match (&task, &members) {
                (Ok(task), Some(members)) => {
                    self.reconcile(task, members.snapshot(task), &latest).await
                }
                (task, _) => {
                    self.refuse(task.as_ref().err().map_or("", String::as_str), &latest)
                        .await
                }
            };
            let changed = async {
                match &mut members {
                    Some(members) => members.changed().await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                changed = object.changed() => changed.map_err(|_| ShutdownRequested)?,
                () = changed => {}
                () = tokio::time::sleep(pause) => {}
            }
        }
    }

    /// Reports in its status that the `PodDelays` object is invalid. Returns the time until the
    /// next check.
    async fn refuse(&mut self, why: &str, object: &DynamicObject) -> Duration {
        self.set_active(&[]);
        self.pods.release().await;
        let report = NodeReport {
            state: self.state(vec![why.to_owned()]),
            ..NodeReport::default()
        };
        let is_written = self.writer.report(object, Some(report)).await;
        pause(
            self.writer
                .summarise(
                    object,
                    PodDelaysPhase::Invalid {
                        why,
                        keeps_earlier: false,
                    },
                )
                .await
                && is_written,
        )
    }

    /// Updates the pods' delays and the status. Returns the time until the next check.
    async fn reconcile(
        &mut self,
        task: &ValidatedPodDelays,
        snapshot: Option<SelectionSnapshot>,
        object: &DynamicObject,
    ) -> Duration {
        let now = SystemTime::now();
        if !task.is_active(now) {
            let is_done = self
                .stand_by(snapshot.unwrap_or_default().pods, object)
                .await;
            let phase = match &self.fault {
                Some(why) => PodDelaysPhase::Invalid {
                    why,
                    keeps_earlier: false,
                },
                None if task.has_expired(now) => PodDelaysPhase::Expired,
                None => PodDelaysPhase::Suspended,
            };
            return pause(self.writer.summarise(object, phase).await && is_done);
        }
        self.set_active(&task.namespaces);
        let is_done = match snapshot {
            Some(snapshot) => {
                let is_done = self.apply(task, &snapshot, object).await;
                let phase = match &self.fault {
                    Some(why) => PodDelaysPhase::Invalid {
                        why,
                        keeps_earlier: true,
                    },
                    None => PodDelaysPhase::Active(&snapshot),
                };
                self.writer.summarise(object, phase).await && is_done
            }
            None => false,
        };
        let left = task
            .end
            .map(|end| end.duration_since(SystemTime::now()).unwrap_or_default());
        pause(is_done)
            .min(left.unwrap_or(Duration::MAX))
            .min(time_to_rule_end(task))
    }

    /// Removes this object's delays and lets waiting pods start, except those that another
    /// `PodDelays` object may be about to delay.
    async fn stand_by(&mut self, mut pods: Vec<RegionPod>, object: &DynamicObject) -> bool {
        self.set_active(&[]);
        if self.pods.len() > 0 {
            self.pods.release().await;
        }
        let delayed: Vec<String> = self
            .active
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .values()
            .flatten()
            .cloned()
            .collect();
        pods.retain(|pod| {
            pod.node == self.node && pod.is_starting && !delayed.contains(&pod.namespace)
        });
        self.pods.retain_gates(&pods);
        let are_open = self.pods.open_gates(pods).await;
        self.writer.report(object, None).await && are_open
    }

    /// Applies the delays to this node's pods, reports that in the status, and lets a waiting pod
    /// start once all nodes delay packets to it. Returns `true` if reconciliation is complete.
    async fn apply(
        &mut self,
        task: &ValidatedPodDelays,
        snapshot: &SelectionSnapshot,
        object: &DynamicObject,
    ) -> bool {
        let pods = &snapshot.pods;
        let intents = task.intents(pods, &snapshot.services, |pod| pod.node == self.node);
        let has_pods = !intents.is_empty();
        let outcome = self
            .pods
            .hold(intents, task.backend, !self.has_applied)
            .await;
        self.interruption = outcome.interruption.or(self.interruption.take());
        let is_applied = outcome.failures.is_empty();
        let problems = snapshot
            .problems
            .iter()
            .filter(|(node, _)| *node == self.node)
            .map(|(_, problem)| problem)
            .chain(&snapshot.refusals)
            .chain(&self.fault)
            .cloned();
        let mut state = self.state(problems.chain(outcome.failures).collect());
        state.conflict = outcome.conflicts.first().cloned();
        if is_applied {
            state.peers = peers(self.generation, pods);
            state.starting = starting(pods);
        }
        let mut status = PodDelaysStatus {
            nodes: status(object)
                .nodes
                .into_iter()
                .map(|(node, report)| (node, report.state))
                .collect(),
        };
        let is_quiet = self.has_applied
            && status.nodes.get(&self.node) == Some(&state)
            && state.starting.is_empty();
        self.has_applied = true;
        // Pings must not hold up the end of a rule.
        let needs_proof = has_pods && self.needs_proof() && time_to_rule_end(task) > CHECK_INTERVAL;
        // Pings take as long as the delays, so postpone them while any pod is waiting to start.
        if needs_proof && is_quiet {
            // A handshake also needs the delays of its server's node.
            let is_settled = pods.iter().all(|pod| {
                let known = status.nodes.get(&pod.node);
                pod.is_ending || known.is_some_and(|known| known.peers == state.peers)
            });
            self.prove(task, snapshot, is_settled).await;
        }
        let report = (has_pods || !state.problems.is_empty()).then(|| NodeReport {
            state: state.clone(),
            proof: self.verification.as_ref().map(|(_, proof)| proof.clone()),
            interruption: self.interruption.clone(),
            stopped: None,
        });
        let is_reported = self.writer.report(object, report).await;
        if is_reported {
            status.nodes.insert(self.node.clone(), state);
        }
        let (covered, waiting): (Vec<RegionPod>, Vec<RegionPod>) = pods
            .iter()
            .filter(|pod| pod.is_starting && self.pods.contains(pod))
            .cloned()
            .partition(|pod| status.covers(self.generation, pod, pods));
        let is_proof_pending = needs_proof && !is_quiet;
        self.pods.open_gates(covered).await
            && !is_proof_pending
            && is_applied
            && is_reported
            && waiting.is_empty()
    }

    /// Returns `true` if the delays are due to be verified by ping. An unsuccessful verification is
    /// repeated sooner, as peers may have started since.
    fn needs_proof(&self) -> bool {
        self.verification.as_ref().is_none_or(|(at, verification)| {
            at.elapsed()
                >= if verification.status == "True" {
                    VERIFY_INTERVAL
                } else {
                    CHECK_INTERVAL
                }
        })
    }

    async fn prove(
        &mut self,
        task: &ValidatedPodDelays,
        snapshot: &SelectionSnapshot,
        is_settled: bool,
    ) {
        let is_client = |pod: &RegionPod| is_settled && self.pods.contains(pod);
        let (mut missed, proof) =
            task.check_services(&snapshot.pods, &snapshot.services, is_client);
        if let Some(proof) = proof {
            missed.extend(disprove(snapshot.pods[proof.client].addresses[0], proof).await);
        }

        let finding = if missed.is_empty() {
            self.pods.prove().await
        } else {
            Some(VerificationOutcome {
                status: "False",
                reason: "ServiceNotDelayed",
                message: missed.join("; "),
            })
        };
        self.verification = finding.map(|finding| {
            let verification = VerificationResult {
                status: finding.status.to_owned(),
                reason: finding.reason.to_owned(),
                message: finding.message,
            };
            (Instant::now(), verification)
        });
    }
}

/// Times the handshakes of `proof` from the pod `client`, and describes any failure.
async fn disprove(client: IpAddr, proof: HandshakeProof) -> Option<String> {
    let probe = move || {
        let time = || Ok(slowest_handshake(proof.address, proof.round_trip)?);
        proof.failure(in_pod(client, time).or_log("cannot probe a Service")?)
    };
    tokio::task::spawn_blocking(probe).await.ok()?
}

fn time_to_rule_end(task: &ValidatedPodDelays) -> Duration {
    task.rules.next_expiry().map_or(Duration::MAX, |end| {
        end.time()
            .duration_since(SystemTime::now())
            .unwrap_or_default()
    })
}

const fn pause(is_done: bool) -> Duration {
    if is_done {
        CHECK_INTERVAL
    } else {
        RETRY_INTERVAL
    }
}
