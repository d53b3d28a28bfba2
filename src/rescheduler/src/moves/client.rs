//! Requests moves, follows their progress, and cleans up interrupted ones.

use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::NAME;
use super::object::{MoveSpec, MoveStatus, PodMove};
use super::release::{released_pods, restore};
use crate::api::{Api, ApiError, POD_MOVES, ROLE_BINDINGS, decode, find, list};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The timeout for a rescheduler to pick up a new move. It may be starting, or waiting for the
/// Lease.
const PICKUP_TIMEOUT: Duration = Duration::from_secs(60);

/// The time to wait for a status update, in addition to the move's own timeout.
const STALL_MARGIN: Duration = Duration::from_secs(90);

/// The timeout for detached pods to return to their `ReplicaSet`.
const CLEAR_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, thiserror::Error)]
pub enum MoveError {
    #[error(
        "no rescheduler manages the namespace {0}; install one: longhaul manifests rescheduler \
         --namespaces {0} | kubectl apply -f -"
    )]
    NotInstalled(String),
    #[error(
        "the rescheduler did not take up the move within {} s, so it was withdrawn; see: kubectl \
         --namespace {NAME} describe pods", PICKUP_TIMEOUT.as_secs()
    )]
    NotPickedUp,
    #[error(
        "the rescheduler has stopped working on the PodMove {0}; it continues when it runs again. \
         To undo the move: longhaul clear --kube --moves"
    )]
    Stalled(String),
    #[error("the PodMove {0} was deleted, which undoes it")]
    Deleted(String),
    #[error(transparent)]
    Api(#[from] ApiError),
}

/// Creates a `PodMove`, and returns its name.
pub fn request(api: &dyn Api, namespace: &str, spec: &MoveSpec) -> Result<String, MoveError> {
    // If the user may not read role bindings, a missing installation shows up as a timeout instead.
    if find::<Value>(api, ROLE_BINDINGS.named(Some(namespace), NAME)) == Ok(None) {
        return Err(MoveError::NotInstalled(namespace.to_owned()));
    }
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
    api: &dyn Api,
    namespace: &str,
    name: &str,
    mut on_change: impl FnMut(&MoveStatus),
) -> Result<MoveStatus, MoveError> {
    let address = POD_MOVES.named(Some(namespace), name);
    let mut last = MoveStatus::default();
    let mut changed = Instant::now();
    loop {
        let PodMove { spec, status, .. } = match find(api, address) {
            Ok(found) => found.ok_or_else(|| MoveError::Deleted(name.to_owned()))?,
            // The move continues during a short outage of the API server.
            Err(ApiError::Other(_)) if changed.elapsed() < PICKUP_TIMEOUT => {
                sleep(POLL_INTERVAL);
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        if (status.phase, &status.message) != (last.phase, &last.message) {
            on_change(&status);
            changed = Instant::now();
        }
        if status.phase.is_final() {
            return Ok(status);
        }
        if status.message.is_empty() && changed.elapsed() > PICKUP_TIMEOUT {
            // Delete the move, so that a rescheduler that starts later does not carry it out
            // unattended.
            api.delete(&address.path())?;
            return Err(MoveError::NotPickedUp);
        }
        if changed.elapsed() > spec.timeout().0 + STALL_MARGIN {
            return Err(MoveError::Stalled(name.to_owned()));
        }
        last = status;
        sleep(POLL_INTERVAL);
    }
}

/// The result of [`clear`], as lines of output.
#[derive(Debug, Default)]
pub struct Cleared {
    pub undone: Vec<String>,
    pub remaining: Vec<String>,
}

/// Deletes unfinished moves and returns the pods that they detached to their `ReplicaSet`, in one
/// namespace or in all. This works without a running rescheduler.
pub fn clear(api: &dyn Api, namespace: Option<&str>, dry_run: bool) -> Result<Cleared, ApiError> {
    let mut cleared = Cleared::default();
    let moves: Vec<PodMove> = match list(api, &POD_MOVES.path(namespace)) {
        Err(ApiError::NotFound(_)) => Vec::new(),
        moves => moves?,
    };
    let (delete, give_back) = if dry_run {
        ("would delete", "would return")
    } else {
        ("deleted", "returned")
    };
    // Also list the released pods before deleting the moves, because a running rescheduler restores
    // them on its own.
    let mut pods = released_pods(api, namespace)?;
    for open in moves
        .iter()
        .filter(|pod_move| !pod_move.status.phase.is_final())
    {
        let metadata = &open.metadata;
        if !dry_run {
            match api.delete(&POD_MOVES.at(metadata).path()) {
                Ok(()) | Err(ApiError::NotFound(_)) => {}
                Err(error) => return Err(error),
            }
        }
        let line = format!(
            "{delete} the PodMove {}/{}",
            metadata.namespace, metadata.name
        );
        cleared.undone.push(line);
    }
    let mut seen = std::collections::BTreeSet::new();
    let start = Instant::now();
    loop {
        let is_late = start.elapsed() > CLEAR_TIMEOUT;
        for pod in &pods {
            let name = format!("{}/{}", pod.metadata.namespace, pod.metadata.name);
            match if dry_run { Ok(()) } else { restore(api, pod) } {
                Ok(()) | Err(ApiError::NotFound(_)) if !is_late => {}
                Ok(()) => cleared.remaining.push(format!(
                    "{name} serves outside its Deployment, which is not available without it"
                )),
                Err(error) => cleared.remaining.push(format!("{name}: {error}")),
            }
            seen.insert(name);
        }
        if dry_run || !cleared.remaining.is_empty() {
            break;
        }
        pods = released_pods(api, namespace)?;
        if pods.is_empty() {
            break;
        }
        sleep(POLL_INTERVAL);
    }
    seen.retain(|name| !cleared.remaining.iter().any(|line| line.starts_with(name)));
    let lines = seen
        .iter()
        .map(|name| format!("{give_back} the pod {name} to its Deployment"));
    cleared.undone.extend(lines);
    Ok(cleared)
}
