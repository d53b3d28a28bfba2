//! Checks moves before they are requested, and reads saved recommendations. Performs no I/O.

use serde::Deserialize;
use serde_json::Value;

use longhaul_core::formats::RECOMMENDATION;
use longhaul_core::sanitize::short;
use longhaul_matrix::DelayMatrix;

use crate::api::{InvalidName, parse_name};
use crate::cluster::{ClusterSnapshot, MoveBlocker};
use crate::moves::move_validation::{AdmissionError, admit};
use crate::moves::{MoveImpact, MoveSpec};
use crate::recommend::{AssessmentError, MoveSafety, RecommendedMove};
use crate::traffic::{IgnoredCallers, TrafficGraph};

/// The executor's expected answer to a move.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PreflightResult {
    pub refusal: Option<String>,
    /// True if a rollback would not be refused for that reason.
    pub is_waived_by_rollback: bool,
    /// True if `refusal` already describes the data in `discards`.
    pub is_refused_for_data: bool,
    /// The annotations, as `key=value`, that accept all the risks in `refusal`.
    pub consents: Vec<&'static str>,
    /// A description of the data that the move would lose.
    pub discards: Option<String>,
    /// The side effects of a move that is possible. A rollback is shorter, and has none listed.
    pub impact: Option<MoveImpact>,
}

/// Checks each move in the state that the preceding ones leave.
pub fn check(
    mut snapshot: ClusterSnapshot,
    traffic: Option<&TrafficGraph>,
    moves: &[MoveSpec],
) -> Vec<PreflightResult> {
    let mut checks = Vec::new();
    for spec in moves {
        checks.push(match admit(spec, &snapshot) {
            Ok(moved_pod) => {
                let mut impact = None;
                if let Some(index) = snapshot.pods.iter().position(|pod| {
                    pod.metadata.name == moved_pod.pod && pod.metadata.uid == moved_pod.pod_uid
                }) {
                    impact = Some(MoveImpact::new(
                        &snapshot,
                        &snapshot.pods[index],
                        &spec.to,
                        traffic,
                    ));
                    snapshot.pods[index].set_node(&spec.to);
                }
                PreflightResult {
                    impact: impact.filter(|_| !spec.rollback),
                    discards: moved_pod.discards,
                    ..PreflightResult::default()
                }
            }
            Err(error) => explain(&snapshot, spec, &error),
        });
    }
    checks
}

/// Decides whether moves that lengthen an edge may be made.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum TradeOffPolicy {
    #[default]
    Allow,
    /// Moves stop if they are found to be a trade-off.
    StopIfFound,
    /// Moves stop unless they are found to be safe.
    Forbid,
}

impl TradeOffPolicy {
    /// Returns the reason why moves with this assessment must not be made, if there is one.
    pub fn refusal(self, assessment: &Result<MoveSafety, AssessmentError>) -> Option<String> {
        match (self, assessment) {
            (Self::Allow, _) | (Self::StopIfFound, Err(_)) | (_, Ok(MoveSafety::Safe)) => None,
            (_, Ok(safety)) => Some(format!("this is a trade-off: {safety}")),
            (Self::Forbid, Err(error)) => Some(format!("this may be a trade-off: {error}")),
        }
    }
}

/// Finds the edges that the moves lengthen, from the state before them.
pub fn assess(
    snapshot: &ClusterSnapshot,
    traffic: &TrafficGraph,
    delays: Option<&DelayMatrix>,
    pinned: &[String],
    moves: &[MoveSpec],
) -> Result<MoveSafety, AssessmentError> {
    let steps: Vec<_> = moves
        .iter()
        .map(|spec| RecommendedMove {
            workload: spec.workload.clone(),
            pod: spec.pod.clone(),
            from: spec.from.clone(),
            to: spec.to.clone(),
            gain: 0.0,
        })
        .collect();
    MoveSafety::try_assess(snapshot, traffic, delays, pinned, &steps)
}

fn explain(snapshot: &ClusterSnapshot, spec: &MoveSpec, error: &AdmissionError) -> PreflightResult {
    let replicas = snapshot
        .workloads()
        .remove(&spec.workload)
        .unwrap_or_default();
    let pod = replicas
        .iter()
        .map(|index| &snapshot.pods[*index])
        .find(|pod| {
            pod.node() == Some(&spec.from)
                && spec
                    .pod
                    .as_ref()
                    .is_none_or(|name| *name == pod.metadata.name)
        });
    let mut check = PreflightResult {
        refusal: Some(error.to_string()),
        is_waived_by_rollback: error.is_waived_by_rollback(),
        is_refused_for_data: false,
        consents: Vec::new(),
        impact: None,
        discards: pod
            .and_then(|pod| snapshot.local_data(pod))
            .map(|data| data.to_string()),
    };
    if let (Some(pod), AdmissionError::Immovable(first)) = (pod, error)
        && first.consent().is_some()
    {
        let mut risks = snapshot.blockers(pod, &replicas);
        risks.retain(|risk| risk.consent().is_some() && (!spec.rollback || risk.blocks_rollback()));
        check.consents = risks.iter().filter_map(MoveBlocker::consent).collect();
        check.is_refused_for_data = risks
            .iter()
            .any(|risk| matches!(risk, MoveBlocker::LocalData(_)));
        let reasons: Vec<String> = risks.iter().map(ToString::to_string).collect();
        check.refusal = Some(reasons.join("; "));
    }
    check
}

#[derive(Debug, thiserror::Error)]
pub enum RecommendationFileError {
    #[error("not a recommendation file ({}); create one with `longhaul place --kube --json`", short(.0, 100))]
    Malformed(String),
    #[error("invalid name `{}`: {InvalidName}", short(.0, 60))]
    Name(String),
}

/// The output of `place --kube --json`.
#[derive(Debug, Clone, PartialEq, Deserialize)]
pub struct SavedRecommendation {
    pub namespace: String,
    pub moves: Vec<RecommendedMove>,
    /// The symbol of the gains' unit.
    #[serde(default)]
    pub unit: String,
    /// The range of the gain of all moves.
    #[serde(default, rename = "gainRange")]
    pub gain_range: Option<[f64; 2]>,
    /// True if the moves lengthened no edge when they were recommended.
    #[serde(default)]
    pub safe: bool,
    #[serde(flatten)]
    pub ignored: IgnoredCallers,
}

impl SavedRecommendation {
    pub fn parse(bytes: &[u8]) -> Result<Self, RecommendationFileError> {
        let malformed =
            |error: serde_json::Error| RecommendationFileError::Malformed(error.to_string());
        let document: Value = longhaul_core::json::from_slice(bytes).map_err(malformed)?;
        if let Some(format) = document
            .get("format")
            .filter(|format| *format != RECOMMENDATION)
        {
            return Err(RecommendationFileError::Malformed(format!(
                "its format is {format}"
            )));
        }
        let saved = longhaul_core::json::from_value::<Self>(document).map_err(malformed)?;
        let names = saved.moves.iter().flat_map(|step| {
            [&step.workload, &step.from, &step.to]
                .into_iter()
                .chain(&step.pod)
        });
        for name in names.chain([&saved.namespace]) {
            parse_name(name).map_err(|_| RecommendationFileError::Name(name.clone()))?;
        }
        Ok(saved)
    }
}
