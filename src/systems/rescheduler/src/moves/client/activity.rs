//! Lists everything that moves pods in a cluster, and suspends its `Rescheduler` objects.

use serde_json::{Value, json};

use longhaul_core::sanitize::OneLine;

use super::{CleanupReport, open_moves};
use crate::api::{ApiClient, ApiError, PatchKind, RESCHEDULERS, list_if_installed};
use crate::moves::release::released_pods;

/// A `Rescheduler`, untyped so that an invalid one can still be suspended.
#[derive(serde::Deserialize)]
struct UntypedRescheduler(Value);

impl UntypedRescheduler {
    fn text(&self, pointer: &str) -> &str {
        self.0
            .pointer(pointer)
            .and_then(Value::as_str)
            .unwrap_or_default()
    }

    fn namespace(&self) -> &str {
        self.text("/metadata/namespace")
    }

    fn is_moving(&self) -> bool {
        self.text("/spec/mode") == "Move"
    }

    fn degradation(&self) -> Option<&str> {
        let mut conditions = self.0["status"]["conditions"].as_array()?.iter();
        let degraded =
            conditions.find(|found| found["type"] == "Degraded" && found["status"] == "True")?;
        degraded["message"].as_str()
    }
}

fn reschedulers(api: &dyn ApiClient) -> Result<Vec<UntypedRescheduler>, ApiError> {
    list_if_installed(api, RESCHEDULERS)
}

/// Sets every `Rescheduler` to the mode `Recommend`. `kubectl` begins the suggested
/// commands.
pub fn suspend(api: &dyn ApiClient, kubectl: &str, dry_run: bool) -> CleanupReport {
    let mut cleared = CleanupReport::default();
    let objects = reschedulers(api).unwrap_or_else(|error| {
        cleared.remaining.push(format!(
            "cannot list the Reschedulers, so they may still move pods: {error}"
        ));
        Vec::new()
    });
    let patch = |mode| json!({"spec": {"mode": mode}});
    for object in objects.iter().filter(|object| object.is_moving()) {
        let namespace = object.namespace();
        let name = object.text("/metadata/name");
        let address = RESCHEDULERS.named(Some(namespace), name);
        let rollback = if object.0["status"]["round"]["isRollback"] == true {
            ", which pauses its rollback of harmful moves"
        } else {
            ""
        };
        if dry_run {
            cleared.undone.push(format!(
                "would suspend the Rescheduler in namespace {namespace}{rollback}"
            ));
            continue;
        }
        match api.patch(address, PatchKind::Merge, &patch("Recommend")) {
            Ok(()) => cleared.undone.push(format!(
                "suspended the Rescheduler in namespace {namespace}{rollback}; to resume it: \
                 {kubectl} --namespace {namespace} patch rescheduler {name} --type=merge --patch \
                 '{}'",
                patch("Move")
            )),
            Err(ApiError::NotFound(_)) => {}
            Err(error) => cleared.remaining.push(format!(
                "cannot suspend the Rescheduler in namespace {namespace}, so it still moves pods: \
                 {error}"
            )),
        }
    }
    cleared
}

/// Describes the moving or degraded Reschedulers, the unfinished moves and the released pods that
/// the user may see.
pub fn activity(api: &dyn ApiClient) -> Vec<String> {
    let mut lines = Vec::new();
    for object in visible(reschedulers(api), "Reschedulers", &mut lines) {
        let namespace = object.namespace();
        if object.is_moving() {
            lines.push(format!(
                "the Rescheduler in namespace {namespace} is in Move mode"
            ));
        }
        if let Some(why) = object.degradation() {
            lines.push(format!(
                "the Rescheduler in namespace {namespace} is Degraded: {}",
                OneLine(why)
            ));
        }
    }
    let moves = visible(open_moves(api, None), "PodMoves", &mut lines);
    for open in &moves {
        lines.push(format!(
            "the PodMove {}/{} ({}) is {}",
            open.metadata.namespace,
            open.metadata.name,
            open.spec,
            open.status.phase.name()
        ));
    }
    for pod in visible(released_pods(api, None), "detached pods", &mut lines) {
        let namespace = &pod.metadata.namespace;
        lines.push(format!(
            "the pod {namespace}/{} is detached from its ReplicaSet; if its move has stopped, \
             reattach it: longhaul clear --kube --moves --namespace {namespace}",
            pod.metadata.name
        ));
    }
    lines
}

fn visible<T>(objects: Result<Vec<T>, ApiError>, kind: &str, lines: &mut Vec<String>) -> Vec<T> {
    objects.unwrap_or_else(|error| {
        if !matches!(error, ApiError::Forbidden(_)) {
            lines.push(format!("cannot list {kind}: {error}"));
        }
        Vec::new()
    })
}
