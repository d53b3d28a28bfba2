//! Kubernetes events about moves and reschedulers.

use std::time::SystemTime;

use serde_json::json;

use longhaul_core::sanitize::within_bytes;

use crate::api::{ApiClient, EVENTS};
use crate::cluster::Metadata;
use crate::time::Timestamp;

/// Maximum length of an event's note that the API server accepts.
const MAX_NOTE_BYTES: usize = 1_024;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct KubernetesEvent {
    pub(crate) reason: &'static str,
    pub(crate) note: String,
    pub(crate) is_warning: bool,
}

/// Logs an event and attaches it to an object. A failure is only logged.
pub(crate) fn publish(api: &dyn ApiClient, kind: &str, object: &Metadata, event: &KubernetesEvent) {
    let Metadata {
        name, namespace, ..
    } = object;
    tracing::info!(kind, namespace, name, event.reason, "{}", event.note);
    let body = json!({
        "apiVersion": "events.k8s.io/v1",
        "kind": "Event",
        "metadata": {"generateName": format!("{name}-")},
        "regarding": {
            "apiVersion": "longhaul.dev/v1alpha1",
            "kind": kind,
            "namespace": namespace,
            "name": name,
            "uid": object.uid,
        },
        "type": if event.is_warning { "Warning" } else { "Normal" },
        "reason": event.reason,
        "action": "Move",
        "note": within_bytes(&event.note, MAX_NOTE_BYTES),
        "eventTime": Timestamp(SystemTime::now()).micro_time(),
        "reportingController": "longhaul.dev/rescheduler",
        "reportingInstance": "longhaul-rescheduler",
    });
    if let Err(error) = api.create(&EVENTS.path(Some(namespace)), &body) {
        tracing::warn!(%error, "cannot publish a Kubernetes event");
    }
}
