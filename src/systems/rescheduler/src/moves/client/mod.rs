//! Requests moves, follows their progress, and cleans up interrupted ones.

mod activity;
mod batch;
mod batch_monitor;
mod external_probe;
mod preflight;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime};

use serde_json::{Value, json};

pub use self::activity::{activity, suspend};
pub use self::batch::{BatchEvaluation, BatchOutcome, BatchReport, MoveBatch, MoveRecord};
pub use self::batch_monitor::BatchSensors;
pub use self::external_probe::{ExternalProbe, ProbeError, ProbeOptions, ProbeTarget};
pub use self::preflight::{
    PreflightResult, RecommendationFileError, SavedRecommendation, TradeOffPolicy, assess, check,
};
use super::NAME;
use super::pod_move::{MoveSpec, MoveStatus, PodMove};
use super::release::{released_pods, restore, restore_once_serving};
use crate::api::{ApiClient, ApiError, POD_MOVES, PODS, ROLE_BINDINGS, decode, find, list};
use crate::cluster::Pod;
use crate::time::Timestamp;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The timeout for a rescheduler to pick up a new move. It may be starting, or waiting for the
/// Lease.
const PICKUP_TIMEOUT: Duration = Duration::from_secs(60);

/// The time to wait for a status update, in addition to the move's own timeout.
const STALL_MARGIN: Duration = Duration::from_secs(90);

/// The timeout for detached pods to return to their `ReplicaSet`.
const CLEAR_TIMEOUT: Duration = Duration::from_secs(30);

pub trait Clock {
    fn now(&self) -> Timestamp;
    fn sleep(&self, time: Duration);
}

/// The system's time, unaffected by later adjustments of its clock.
#[derive(Debug, Clone, Copy)]
pub struct SystemClock(SystemTime, Instant);

impl Default for SystemClock {
    fn default() -> Self {
        Self(SystemTime::now(), Instant::now())
    }
}

impl Clock for SystemClock {
    fn now(&self) -> Timestamp {
        Timestamp(self.0 + self.1.elapsed())
    }

    fn sleep(&self, time: Duration) {
        std::thread::sleep(time);
    }
}

#[derive(Debug, thiserror::Error)]
pub enum MoveError {
    #[error(
        "no rescheduler manages the namespace {0}; install one: longhaul manifests rescheduler \
         --namespaces {0} | kubectl apply -f -"
    )]
    NotInstalled(String),
    #[error(
        "the rescheduler did not start the move within {} s, so the move was cancelled; see: \
         kubectl --namespace {NAME} describe pods", PICKUP_TIMEOUT.as_secs()
    )]
    NotPickedUp,
    #[error(
        "the rescheduler has stopped working on the PodMove {0}; the move resumes when the \
         rescheduler runs again. To undo the move: longhaul clear --kube --moves"
    )]
    Stalled(String),
    #[error("the PodMove {name} was deleted; {aftermath}")]
    Deleted { name: String, aftermath: String },
    #[error("nothing was moved, because a probe already fails: {0}")]
    ProbeFails(String),
    #[error("nothing was moved, because {0}")]
    QueryFails(String),
    #[error(
        "the effect of the moves cannot be evaluated, because the probes no longer reach the API \
         server"
    )]
    NotJudged,
    #[error(
        "the delays have changed since the moves were chosen, so {0} of them were not made; ask for \
         new advice"
    )]
    NewDelays(usize),
    #[error(transparent)]
    Api(#[from] ApiError),
}

/// Checks that a rescheduler manages a namespace.
pub fn check_installed(api: &dyn ApiClient, namespace: &str) -> Result<(), MoveError> {
    // If the user may not read role bindings, a missing installation shows up as a timeout instead.
    if find::<Value>(api, ROLE_BINDINGS.named(Some(namespace), NAME)) == Ok(None) {
        return Err(MoveError::NotInstalled(namespace.to_owned()));
    }
    Ok(())
}

/// Creates a `PodMove`, and returns its name.
pub fn request(api: &dyn ApiClient, namespace: &str, spec: &MoveSpec) -> Result<String, MoveError> {
    check_installed(api, namespace)?;
    let path = POD_MOVES.path(Some(namespace));
    let object = spec.object(&json!({"generateName": format!("{}-", spec.workload)}));
    match api.create(&path, &object) {
        Ok(created) => Ok(decode::<PodMove>(&path, &created)?.metadata.name),
        Err(ApiError::NotFound(_)) => Err(MoveError::NotInstalled(namespace.to_owned())),
        Err(error) => Err(error.into()),
    }
}

/// Waits for the end of a move, and calls `on_change` with every new phase or message.
pub fn follow(
    api: &dyn ApiClient,
    namespace: &str,
    name: &str,
    on_change: impl FnMut(&MoveStatus),
) -> Result<MoveStatus, MoveError> {
    follow_until(
        api,
        &SystemClock::default(),
        namespace,
        name,
        on_change,
        || false,
    )
}

/// Like [`follow`], but returns the current status as soon as `stop` returns `true`.
fn follow_until(
    api: &dyn ApiClient,
    clock: &dyn Clock,
    namespace: &str,
    name: &str,
    mut on_change: impl FnMut(&MoveStatus),
    stop: impl Fn() -> bool,
) -> Result<MoveStatus, MoveError> {
    let address = POD_MOVES.named(Some(namespace), name);
    let mut last = MoveStatus::default();
    let mut changed = clock.now();
    loop {
        let PodMove { spec, status, .. } = match find(api, address) {
            Ok(Some(found)) => found,
            Ok(None) => {
                let aftermath = aftermath(api, clock, namespace, &last)
                    .unwrap_or_else(|error| format!("the state of its pod is unknown: {error}"));
                return Err(MoveError::Deleted {
                    name: name.to_owned(),
                    aftermath,
                });
            }
            // The move continues during a short outage of the API server.
            Err(ApiError::Other(_)) if clock.now().since(changed) < PICKUP_TIMEOUT => {
                clock.sleep(POLL_INTERVAL);
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        if (status.phase, &status.message) != (last.phase, &last.message) {
            on_change(&status);
            changed = clock.now();
        }
        if status.phase.is_final() || stop() {
            return Ok(status);
        }
        if status.message.is_empty() && clock.now().since(changed) > PICKUP_TIMEOUT {
            // Delete the move, so that a rescheduler that starts later does not carry it out
            // unattended.
            api.delete(&address.path())?;
            return Err(MoveError::NotPickedUp);
        }
        if clock.now().since(changed) > spec.timeout().0 + STALL_MARGIN {
            return Err(MoveError::Stalled(name.to_owned()));
        }
        last = status;
        clock.sleep(POLL_INTERVAL);
    }
}

/// The observed state of a pod that a move has released.
enum PodState {
    InReplicaSet,
    Outside,
    Gone,
}

fn pod_state(api: &dyn ApiClient, namespace: &str, name: &str) -> Result<PodState, ApiError> {
    // The observer's role may list pods, but not get them.
    let path = format!(
        "{}?fieldSelector=metadata.name%3D{name}",
        PODS.path(Some(namespace))
    );
    let pods: Vec<Pod> = list(api, &path)?;
    let Some(pod) = pods
        .iter()
        .find(|pod| pod.metadata.name == name && pod.is_active())
    else {
        return Ok(PodState::Gone);
    };
    Ok(match pod.metadata.controller() {
        Some(owner) if owner.kind == "ReplicaSet" && !pod.is_released() => PodState::InReplicaSet,
        _ => PodState::Outside,
    })
}

/// Gives the rescheduler time to undo a deleted move, and describes the state of its pod.
fn aftermath(
    api: &dyn ApiClient,
    clock: &dyn Clock,
    namespace: &str,
    last: &MoveStatus,
) -> Result<String, ApiError> {
    let deadline = clock.now() + CLEAR_TIMEOUT;
    loop {
        clock.sleep(POLL_INTERVAL);
        let pod = match &last.subject {
            Some(subject) => subject.pod.clone(),
            // The move may have started after its status was last read.
            None => match released_pods(api, Some(namespace))?.pop() {
                Some(pod) => pod.metadata.name.clone(),
                None => return Ok("no pod is detached from its ReplicaSet".to_owned()),
            },
        };
        return Ok(match pod_state(api, namespace, &pod)? {
            PodState::InReplicaSet => format!("the pod {pod} is back in its ReplicaSet"),
            PodState::Gone => format!("the old pod {pod} is gone, so the move was not undone"),
            PodState::Outside if clock.now() < deadline => continue,
            PodState::Outside => format!(
                "the pod {pod} still runs outside its ReplicaSet, so rollouts will not update it. \
                 To reattach it: longhaul clear --kube --moves"
            ),
        });
    }
}

fn open_moves(api: &dyn ApiClient, namespace: Option<&str>) -> Result<Vec<PodMove>, ApiError> {
    let objects: Vec<Value> = match list(api, &POD_MOVES.path(namespace)) {
        Err(ApiError::NotFound(_)) => Vec::new(),
        objects => objects?,
    };
    // The executor refuses unreadable moves.
    Ok(objects
        .into_iter()
        .filter_map(|object| longhaul_core::json::from_value::<PodMove>(object).ok())
        .filter(|pod_move| !pod_move.status.phase.is_final())
        .collect())
}

/// The result of [`clear`] or [`suspend`], as lines of output.
#[derive(Debug, Default)]
pub struct CleanupReport {
    pub undone: Vec<String>,
    pub remaining: Vec<String>,
}

/// Deletes unfinished moves and returns the pods that they detached to their `ReplicaSet`, in one
/// namespace or in all. This works without a running rescheduler.
pub fn clear(
    api: &dyn ApiClient,
    namespace: Option<&str>,
    dry_run: bool,
) -> Result<CleanupReport, ApiError> {
    clear_with(api, &SystemClock::default(), namespace, dry_run)
}

fn clear_with(
    api: &dyn ApiClient,
    clock: &dyn Clock,
    namespace: Option<&str>,
    dry_run: bool,
) -> Result<CleanupReport, ApiError> {
    let mut cleared = CleanupReport::default();
    let moves = open_moves(api, namespace)?;
    // Also list the released pods before deleting the moves, because a running rescheduler restores
    // them on its own.
    let pods = released_pods(api, namespace)?;
    let verb = if dry_run { "would delete" } else { "deleted" };
    for PodMove { metadata, spec, .. } in &moves {
        if !dry_run {
            match api.delete(&POD_MOVES.at(metadata).path()) {
                Ok(()) | Err(ApiError::NotFound(_)) => {}
                Err(error) => return Err(error),
            }
        }
        let note = if spec.rollback {
            format!(", which stops the rollback {spec}")
        } else {
            String::new()
        };
        cleared.undone.push(format!(
            "{verb} the PodMove {}/{}{note}",
            metadata.namespace, metadata.name
        ));
    }
    if dry_run {
        cleared.undone.extend(pods.iter().map(|pod| {
            let metadata = &pod.metadata;
            format!(
                "would return the pod {}/{} to its Deployment",
                metadata.namespace, metadata.name
            )
        }));
    } else if !moves.is_empty() || !pods.is_empty() {
        let returned = return_pods(api, clock, namespace, pods)?;
        cleared.undone.extend(returned.undone);
        cleared.remaining = returned.remaining;
    }
    Ok(cleared)
}

/// Restores `released` and any pods that are released meanwhile, and reports their observed state.
fn return_pods(
    api: &dyn ApiClient,
    clock: &dyn Clock,
    namespace: Option<&str>,
    mut released: Vec<Pod>,
) -> Result<CleanupReport, ApiError> {
    let deadline = clock.now() + CLEAR_TIMEOUT;
    let mut results = BTreeMap::new();
    loop {
        for pod in released {
            // A drained pod should serve again first, but it must return in any case.
            let result = if clock.now() < deadline - CLEAR_TIMEOUT / 2 {
                restore_once_serving(api, &pod).or_else(|_| restore(api, &pod))
            } else {
                restore(api, &pod)
            };
            results.insert(
                (pod.metadata.namespace.clone(), pod.metadata.name.clone()),
                result,
            );
        }
        clock.sleep(POLL_INTERVAL);
        released = released_pods(api, namespace)?;
        let mut cleared = CleanupReport::default();
        let mut is_forbidden = false;
        for ((namespace, name), result) in &results {
            let pod = format!("{namespace}/{name}");
            match (pod_state(api, namespace, name)?, result) {
                (PodState::InReplicaSet, _) => cleared
                    .undone
                    .push(format!("returned the pod {pod} to its Deployment")),
                (PodState::Gone, _) => cleared.undone.push(format!(
                    "the detached pod {pod} no longer exists; its Deployment has other pods"
                )),
                (PodState::Outside, Ok(())) => cleared.remaining.push(format!(
                    "the pod {pod} is still running outside its Deployment, which has neither \
                     adopted nor replaced it"
                )),
                (PodState::Outside, Err(error)) => {
                    is_forbidden |= matches!(error, ApiError::Forbidden(_));
                    cleared.remaining.push(format!("{pod}: {error}"));
                }
            }
        }
        let is_clear = cleared.remaining.is_empty() && released.is_empty();
        if is_clear || is_forbidden || clock.now() >= deadline {
            return Ok(cleared);
        }
    }
}
