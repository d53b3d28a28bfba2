//! Kubernetes events about services with invalid labels.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::SystemTime;

use k8s_openapi::api::events::v1::Event;
use kube::api::PostParams;
use kube::{Api, Client};
use serde_json::json;

use crate::proxy_files::LabelProblem;
use longhaul_core::sanitize::within_bytes;

/// Maximum length of an event's note that the API server accepts.
const MAX_NOTE_BYTES: usize = 1_024;

/// Records a label error as a Kubernetes event on its Service. The proxies of all nodes find the
/// same error, so the event is named by a hash of `problem` to prevent duplicates.
pub(super) async fn write_fault(client: Client, problem: LabelProblem) {
    let mut hasher = DefaultHasher::new();
    problem.hash(&mut hasher);
    let name = format!("{}.{:016x}", problem.service, hasher.finish());
    let event = json!({
        "metadata": { "name": name, "namespace": problem.namespace },
        "regarding": {
            "apiVersion": "v1",
            "kind": "Service",
            "namespace": problem.namespace,
            "name": problem.service,
            "uid": problem.uid,
        },
        "type": "Warning",
        "reason": "InvalidLabel",
        "action": "Configure",
        "note": within_bytes(&problem.note, MAX_NOTE_BYTES),
        "eventTime": humantime::format_rfc3339_micros(SystemTime::now()).to_string(),
        "reportingController": "longhaul.dev/proxy",
        "reportingInstance": std::env::var("HOSTNAME").unwrap_or_else(|_| "longhaul-proxy".to_owned()),
    });
    let event: Event = match longhaul_core::json::from_value(event) {
        Ok(event) => event,
        Err(error) => return tracing::warn!(%error, "cannot build a Kubernetes event"),
    };
    match Api::namespaced(client, &problem.namespace)
        .create(&PostParams::default(), &event)
        .await
    {
        Ok(_) => {}
        Err(kube::Error::Api(status)) if status.is_already_exists() => {}
        Err(error) => tracing::warn!(%error, "cannot publish a Kubernetes event"),
    }
}
