//! Writes the status and the events of a `PodDelays` object.

use std::time::{Duration, Instant, SystemTime};

use kube::api::DynamicObject;
use kube::runtime::events::{Event, EventType, Recorder};
use kube::{Api, Client, Resource};
use serde_json::{Value, json};

use super::status::{AggregatedStatus, NodeReport, PodDelaysPhase, StatusSummary};
use super::{ObjectKey, kind};
use crate::cluster::timeout_client::{ConflictPolicy, patch_status};
use crate::node_latencies::Condition;

/// How long the cluster-wide part of the status must be out of date before it is rewritten. The
/// agents need a moment to agree after each pod change, and that should not show up as a condition.
const SETTLE_TIME: Duration = Duration::from_millis(900);

pub(super) struct StatusWriter {
    api: Api<DynamicObject>,
    recorder: Recorder,
    node: String,
    name: String,
    /// The time since which the cluster-wide part of the status has been out of date.
    stale_since: Option<Instant>,
}

pub(super) fn status(object: &DynamicObject) -> AggregatedStatus {
    let status = object.data.get("status").cloned().unwrap_or_default();
    longhaul_core::json::from_value(status).unwrap_or_default()
}

impl StatusWriter {
    pub(super) fn new(client: &Client, node: &str, (namespace, name): &ObjectKey) -> Self {
        Self {
            api: Api::namespaced_with(client.clone(), namespace, &kind()),
            recorder: Recorder::new(client.clone(), "longhaul-pods".into()),
            node: node.to_owned(),
            name: name.clone(),
            stale_since: None,
        }
    }

    /// Writes this node's entry in the status, or removes it if `report` is `None`. Returns `true`
    /// if the status now reflects it.
    pub(super) async fn report(&self, object: &DynamicObject, report: Option<NodeReport>) -> bool {
        status(object).nodes.get(&self.node) == report.as_ref()
            || self
                .patch(json!({ "status": { "nodes": { &self.node: report } } }))
                .await
    }

    /// Updates the cluster-wide part of the status if it is stale. Returns `true` if it was already
    /// up to date.
    pub(super) async fn summarise(
        &mut self,
        object: &DynamicObject,
        phase: PodDelaysPhase<'_>,
    ) -> bool {
        let status = status(object);
        let generation = object.metadata.generation.unwrap_or_default();
        let summary = status.summarise(phase, generation, SystemTime::now());
        if summary == status.summary {
            self.stale_since = None;
            return true;
        }
        if self.stale_since.get_or_insert_with(Instant::now).elapsed() < SETTLE_TIME {
            return false;
        }
        self.stale_since = None;
        // The resource version ensures that only one agent writes, and never from outdated reports.
        let version = json!({ "resourceVersion": object.metadata.resource_version });
        if self
            .patch(json!({ "metadata": version, "status": summary }))
            .await
        {
            self.publish_changes(object, &status.summary, &summary)
                .await;
        }
        false
    }

    /// Brings `status.lastValid` up to date.
    pub(super) async fn store_last_valid(&self, object: &DynamicObject, spec: Option<String>) {
        if object.data["status"]["lastValid"].as_str() != spec.as_deref() {
            self.patch(json!({"status": {"lastValid": spec}})).await;
        }
    }

    async fn patch(&self, patch: Value) -> bool {
        patch_status(&self.api, &self.name, patch, ConflictPolicy::Ignore).await
    }

    async fn publish_changes(
        &self,
        object: &DynamicObject,
        before: &StatusSummary,
        now: &StatusSummary,
    ) {
        for condition in &now.conditions {
            let is_known = before.conditions.iter().any(|known| {
                (&known.kind, &known.reason) == (&condition.kind, &condition.reason)
                    && (condition.kind != "Interrupted" || known.message == condition.message)
            });
            if let Some(event) = event(condition).filter(|_| !is_known)
                && let Err(error) = self
                    .recorder
                    .publish(&event, &object.object_ref(&kind()))
                    .await
            {
                tracing::warn!(%error, "cannot publish a Kubernetes event");
            }
        }
    }
}

/// Returns the Kubernetes event to record for a changed condition, or `None` if the change is not
/// worth reporting.
fn event(condition: &Condition) -> Option<Event> {
    let type_ = match (&*condition.kind, &*condition.status, &*condition.reason) {
        ("Applied", _, "Pending" | "Invalid") => return None,
        ("Applied", _, "Held" | "Expired" | "Suspended") => EventType::Normal,
        ("Interrupted", ..) | (_, "False", _) => EventType::Warning,
        _ => return None,
    };
    Some(Event {
        type_,
        reason: condition.reason.clone(),
        note: Some(
            format!(
                "{} is {}. {}",
                condition.kind, condition.status, condition.message
            )
            .trim_end()
            .to_owned(),
        ),
        action: "Delay".to_owned(),
        secondary: None,
    })
}
