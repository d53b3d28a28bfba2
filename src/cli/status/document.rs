//! The JSON of `longhaul status`.

use serde_json::{Map, Value, json};

use super::report::StatusReport;
use crate::cli::override_lines::{self, DownlinkOverride};
use longhaul_agent::protocol::{NodeStatus, ReplayProgress};
use longhaul_core::topology::Node;
use longhaul_network::intended::Rules;
use longhaul_report::replay::rfc3339;
use longhaul_shaping::RowPath;
use longhaul_testbed::lateness::LatenessReport;

impl StatusReport {
    pub(super) fn document(&self) -> Value {
        let nodes = &self.nodes;
        let by_name: Map<String, Value> = nodes
            .iter()
            .zip(&self.statuses)
            .map(|(node, status)| (node.name.to_string(), node_document(status, nodes)))
            .collect();
        let paths = self
            .set_paths
            .iter()
            .map(|path| override_lines::document(path, nodes));
        let downlinks = self.set_downlinks.iter().map(DownlinkOverride::document);
        let mut status = json!({
            self.identity.kind: self.identity.name,
            "nodes": by_name,
            "set_by_hand": paths.collect::<Value>(),
            "downlinks_set_by_hand": downlinks.collect::<Value>(),
            "lateness": self.lateness.document(),
        });

        add_rules(&self.rules, &mut status);
        self.links.add_to(&mut status);
        self.members.add_to(&mut status);
        if let Some(faults) = &self.faults {
            status["faults"] = json!(faults);
        }
        if self.other_problem().is_some() {
            let failed = self.survey.kept.iter().filter(|_| self.survey.has_failed);
            status["problems"] = json!(failed.chain(&self.overdue).collect::<Vec<_>>());
        }
        if !self.activity.is_empty() {
            status["activity"] = json!(self.activity);
        }
        status
    }
}

fn add_rules(rules: &Rules, status: &mut Value) {
    status["partitions"] = json!(rules.partition_documents());
    status["rules"] = json!(rules.overrides());
    if rules.has_rejections() {
        status["rejections"] = rules.rejections().map(|rule| rule.document).collect();
    }
    if let Some(end) = rules.network_end() {
        status["until"] = json!(end.to_string());
    }
    if let Some(next) = rules.next_expiry() {
        status["next_expiry"] = json!(next.to_string());
        status["partition_rules"] = json!(rules.partition_list().collect::<Vec<_>>());
    }
}

/// Returns the status of one node as JSON, with delays in milliseconds and receivers by name.
fn node_document(status: &Result<NodeStatus, String>, nodes: &[Node]) -> Value {
    match status {
        Err(message) => json!({ "error": message }),
        Ok(status) => json!({
            "backend": status.backend,
            "paths": status.row().paths.iter().map(|path| path_document(path, nodes)).collect::<Vec<_>>(),
            "downlink": status.row().downlink.as_ref().map(|downlink| downlink.link.to_string()),
            "exclusions": status.row().exclusions,
            "differences": status.differences.iter().map(ToString::to_string).collect::<Vec<_>>(),
            "restarts": status.restarts,
            "traffic": status.traffic,
            "lateness": LatenessReport::from_statuses([status]).document(),
            "replay": status.replay.as_ref().map(replay_document),
        }),
    }
}

fn path_document(path: &RowPath, nodes: &[Node]) -> Value {
    let receiver = nodes
        .iter()
        .find(|node| RowPath::to(&node.prefixes(), path.impairment.clone()) == *path)
        .map(|node| node.name.to_string());
    json!({
        "to": receiver,
        "prefixes": path.selectors,
        "delay_ms": path.impairment.delay.as_millis_f64(),
        "does": path.impairment.to_string(),
        "impairment": path.impairment,
    })
}

/// Returns the progress of a replay as JSON. Steps and switches are numbered from 1, and times use
/// the node's clock.
fn replay_document(replay: &ReplayProgress) -> Value {
    json!({
        "timeline": replay.name,
        "phase": replay.phase,
        "step": replay.last.as_ref().map(|last| last.step + 1),
        "steps": replay.steps,
        "what": replay.last.as_ref().map(|_| &replay.step),
        "switch": replay.last.as_ref().map(|last| last.number),
        "since": replay.last.as_ref().map(|last| rfc3339(last.done_ns)),
        "next_switch": replay.next_ns.map(rfc3339),
        "failed": replay.failed,
        "gaps": replay.gaps,
    })
}
