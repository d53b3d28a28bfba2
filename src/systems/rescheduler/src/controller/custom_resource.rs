//! The `Rescheduler` custom resource. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use longhaul_core::sanitize::short;

use crate::cluster::ClusterSnapshot;
use crate::moves::AffinityMode;
use crate::moves::rollback::WorkloadCheckpoint;
use crate::recommend::{
    CostObjective, DEFAULT_LEAST_GAIN, MoveSafety, RecommendedMove, is_safe_by_default,
};
use crate::time::{DurationWithUnit, Timestamp};
use crate::traffic::IgnoredCallers;
use crate::traffic::prometheus::MetricQueries;
use crate::verdict::{
    Evidence, MeasurementWindow, ResponseStats, RollbackThresholds, serde_percentage,
};

/// The name of a namespace's single `Rescheduler` object.
pub(crate) const NAME: &str = "longhaul";

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Spec {
    pub(super) mode: Mode,
    pub(super) entry: Option<EntryPoint>,
    pub(super) policy: Option<String>,
    pub(super) parameters: BTreeMap<String, String>,
    pub(super) by: CostObjective,
    pub(super) allow_trade_offs: bool,
    pub(super) pinned: Vec<String>,
    #[serde(flatten)]
    pub(super) ignored: IgnoredCallers,
    pub(super) steering: AffinityMode,
    pub(super) trigger: Trigger,
    pub(super) budget: BudgetSpec,
    pub(super) rollback: RollbackThresholds,
    pub(super) queries: MetricQueries,
}

impl Spec {
    pub(super) fn policy_name(&self) -> &str {
        self.policy.as_deref().unwrap_or("search")
    }

    pub(super) fn forbids_trade_offs(&self) -> bool {
        !self.allow_trade_offs && is_safe_by_default(self.by, self.policy_name())
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
pub(super) enum Mode {
    #[default]
    Recommend,
    Move,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub(super) struct EntryPoint {
    pub(super) service: String,
    pub(super) port: Option<u16>,
    /// The short form of a probe that has only a path.
    probe: Option<String>,
    #[serde(default)]
    probes: Vec<ProbeSpec>,
}

impl EntryPoint {
    pub(super) fn all_probes(&self) -> impl Iterator<Item = ProbeSpec> {
        let short = self.probe.clone().map(|path| ProbeSpec {
            path,
            ..ProbeSpec::default()
        });
        short.into_iter().chain(self.probes.iter().cloned())
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(super) struct ProbeSpec {
    pub(super) path: String,
    pub(super) port: Option<u16>,
    pub(super) scheme: Scheme,
    pub(super) status: Option<u16>,
    /// The name of a Secret with headers and certificates.
    pub(super) secret: Option<String>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(super) enum Scheme {
    #[default]
    Http,
    Https,
}

#[derive(Debug, Clone, Copy, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Trigger {
    pub(super) every: DurationWithUnit,
    pub(super) window: DurationWithUnit,
    pub(super) target: Option<DurationWithUnit>,
    pub(super) cool_down: Option<DurationWithUnit>,
    #[serde(deserialize_with = "serde_percentage::deserialize")]
    pub(super) least_gain: f64,
}

impl Default for Trigger {
    fn default() -> Self {
        Self {
            every: DurationWithUnit::seconds(30),
            window: DurationWithUnit::seconds(300),
            target: None,
            cool_down: None,
            least_gain: DEFAULT_LEAST_GAIN,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct BudgetSpec {
    pub(super) per_round: usize,
    pub(super) per_hour: Option<usize>,
    pub(super) same_pod_after: Option<DurationWithUnit>,
}

impl Default for BudgetSpec {
    fn default() -> Self {
        Self {
            per_round: 3,
            per_hour: None,
            same_pod_after: None,
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Status {
    pub(super) observed_generation: i64,
    pub(super) conditions: Vec<Condition>,
    /// The mean response time in the observation window, formatted for display.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) response_time: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) recommendation: Option<RecommendationStatus>,
    /// The nodes that each workload's replicas run on.
    pub(super) placement: BTreeMap<String, Vec<String>>,
    /// The part of the placement that was judged and kept. The webhook directs new pods to it.
    pub(super) kept: BTreeMap<String, Vec<String>>,
    /// The workloads in `kept` that have not moved themselves.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) anchors: BTreeSet<String>,
    /// The probes that have succeeded since the spec last changed.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) working_probes: BTreeSet<String>,
    /// The responses before the last kept round. Steering ends when responses are worse than these.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) kept_baseline: Option<ResponseStats>,
    pub(super) budget: MoveBudget,
    /// The round of moves that is running, waiting to be judged, or being rolled back.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) round: Option<MoveRound>,
    /// The number of rounds of moves started so far.
    pub(super) rounds: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) last_round_ended: Option<Timestamp>,
    /// The last time at which longhaul changed the delays.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) delays_changed: Option<Timestamp>,
    /// The number of consecutive rounds that were rolled back.
    pub(super) rollbacks: u32,
    /// The predicted and observed improvement of the last evaluated round of moves. It is set only
    /// if the objective is calls times round-trip time and response times are known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) last_gain: Option<GainStatus>,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct GainStatus {
    pub(super) predicted_ms: f64,
    pub(super) observed_ms: f64,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct RecommendationStatus {
    pub(super) summary: String,
    pub(super) unit: String,
    pub(super) before: f64,
    pub(super) after: f64,
    pub(super) moves: Vec<RecommendedMove>,
    /// A description of moves that would gain more, but need `allowTradeOffs`.
    #[serde(default, rename = "tradeOff", skip_serializing_if = "Option::is_none")]
    pub(super) trade_off: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct MoveBudget {
    /// The number of moves that the hourly budget still allows.
    pub(super) left: usize,
    pub(super) spent: Vec<RecentMove>,
    /// The moves that were rolled back and must not be repeated.
    pub(super) barred: Vec<RecentMove>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RecentMove {
    pub(super) workload: String,
    pub(super) to: String,
    pub(super) at: Timestamp,
    /// True if the delays have changed since the move was chosen.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) has_new_delays: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct MoveRound {
    pub(super) pending: Vec<RecommendedMove>,
    pub(super) done: Vec<RecommendedMove>,
    /// The safety of the round up to and including each planned move.
    pub(super) safety: Vec<MoveSafety>,
    /// The number of this round's `PodMove` objects that have finished.
    pub(super) attempts: usize,
    /// True once the `PodMove` of the first pending move has been created.
    pub(super) is_requested: bool,
    pub(super) is_rollback: bool,
    /// The first change of the delays since the round was chosen.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) delays_changed: Option<Timestamp>,
    /// The measurements from the observation window before this round of moves.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) baseline: Option<MeasurementWindow>,
    /// The probes and the users' traffic in that window.
    pub(super) before: Evidence,
    /// The end of the last handover in which failures were expected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) handover_end: Option<Timestamp>,
    /// The state before each move, which a rollback restores.
    pub(super) checkpoints: Vec<WorkloadCheckpoint>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) started: Option<Timestamp>,
    /// The number of probes that failed while pods were moving.
    pub(super) failed_probes: usize,
    /// The reason for the rollback.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) harm: String,
    /// True if the harm is failing requests or pods, rather than slow responses.
    pub(super) is_outage: bool,
    /// The time since which the pods have been back without interruption.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) restored: Option<Timestamp>,
}

impl MoveRound {
    pub(super) fn completed_safety(&self) -> MoveSafety {
        let last = self.done.len().checked_sub(1);
        last.and_then(|last| self.safety.get(last))
            .cloned()
            .unwrap_or_default()
    }

    pub(super) fn completed(&self) -> &[WorkloadCheckpoint] {
        &self.checkpoints[..self.done.len().min(self.checkpoints.len())]
    }

    /// Adds checkpoints to a round that 0.3.0 stored. There, a rollback was a list of moves back.
    pub(super) fn migrate(&mut self, now: Timestamp) {
        if self.started.is_some() {
            return;
        }
        self.started = Some(now);
        for RecommendedMove {
            workload, from, to, ..
        } in self.done.iter().chain(&self.pending)
        {
            let (from, to) = if self.is_rollback {
                (to, from)
            } else {
                (from, to)
            };
            self.checkpoints.push(WorkloadCheckpoint::new(
                &ClusterSnapshot::default(),
                workload,
                from,
                to,
            ));
        }
        if self.is_rollback {
            self.pending.clear();
            "responses got worse".clone_into(&mut self.harm);
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Condition {
    #[serde(rename = "type")]
    pub(super) kind: String,
    pub(super) status: String,
    pub(super) reason: String,
    pub(super) message: String,
    pub(super) last_transition_time: Timestamp,
}

impl Status {
    pub(super) fn condition(&self, kind: &str) -> Option<&Condition> {
        self.conditions
            .iter()
            .find(|condition| condition.kind == kind)
    }

    pub(super) fn set_condition(
        &mut self,
        kind: &str,
        is_true: bool,
        reason: &str,
        message: &str,
        now: Timestamp,
    ) {
        let status = if is_true { "True" } else { "False" };
        let unchanged = self.condition(kind).filter(|old| old.status == status);
        let condition = Condition {
            kind: kind.to_owned(),
            status: status.to_owned(),
            reason: reason.to_owned(),
            message: short(message, 1_000),
            last_transition_time: unchanged.map_or(now, |old| old.last_transition_time),
        };
        match self.conditions.iter_mut().find(|old| old.kind == kind) {
            Some(old) => *old = condition,
            None => self.conditions.push(condition),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn reads_object_of_release_0_3() {
        let objects = longhaul_harness::fixtures::text("0.3.0", "kubernetes/objects.yaml");
        let objects: serde_json::Value = longhaul_core::yaml::parse(objects.as_bytes()).unwrap();
        let object = &objects["items"][1];
        let spec = longhaul_core::json::from_ref::<Spec>(&object["spec"]).unwrap();
        assert_eq!(spec.budget.per_hour, Some(6));
        assert_eq!(spec.entry.unwrap().service, "cart");
        let status = longhaul_core::json::from_ref::<Status>(&object["status"]).unwrap();
        assert_eq!(status.condition("Moving").unwrap().reason, "Settling");
    }
}
