//! The rule for safe moves: no edge gets longer. Performs no I/O.
//!
//! No request then waits longer for the network, whatever the number and order of its calls.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use longhaul_core::topology::NodeIndex;
use longhaul_matrix::DelayMatrix;
use longhaul_policies::placement::{Placement, start};

use super::placement_model::{MovablePods, PlacementModel};
use super::{
    CostObjective, MAX_UNASSIGNED, MoveRestrictions, RecommendError, RecommendationRequest,
    RecommendedMove, describe_unknown,
};
use crate::cluster::ClusterSnapshot;
use crate::traffic::{TrafficEndpoint, TrafficGraph};

/// The effect of a set of moves on the lengths of the edges.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum MoveSafety {
    Safe,
    /// The callers and callees of the edges that may get longer.
    Lengthens(Vec<[String; 2]>),
    /// The reason why the effect is unknown.
    Unknown(String),
}

impl Default for MoveSafety {
    fn default() -> Self {
        Self::Unknown("the moves were not assessed".to_owned())
    }
}

impl fmt::Display for MoveSafety {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Safe => f.write_str("no edge gets longer"),
            Self::Lengthens(edges) => {
                let names: Vec<String> = edges.iter().map(|ends| ends.join(" → ")).collect();
                write!(f, "the moves may lengthen {}", names.join(", "))
            }
            Self::Unknown(why) => write!(f, "it is unknown whether an edge gets longer: {why}"),
        }
    }
}

impl MoveSafety {
    /// Assesses any moves, given the cluster and its resolved traffic from before them.
    pub fn assess(
        snapshot: &ClusterSnapshot,
        traffic: &TrafficGraph,
        delays: Option<&DelayMatrix>,
        moves: &[RecommendedMove],
    ) -> Self {
        Self::try_assess(snapshot, traffic, delays, &[], moves)
            .unwrap_or_else(|error| Self::Unknown(error.to_string()))
    }

    /// Like [`Self::assess`], but fails if data is missing. The `pinned` workloads are preferred as
    /// the entry, as they are in a recommendation.
    pub fn try_assess(
        snapshot: &ClusterSnapshot,
        traffic: &TrafficGraph,
        delays: Option<&DelayMatrix>,
        pinned: &[String],
        moves: &[RecommendedMove],
    ) -> Result<Self, AssessmentError> {
        let request = RecommendationRequest {
            snapshot,
            traffic,
            delays,
            objective: CostObjective::Calls,
            entries: &[],
            restrictions: &MoveRestrictions {
                pinned: pinned
                    .iter()
                    .map(|name| (name.clone(), String::new()))
                    .collect(),
                ..MoveRestrictions::default()
            },
        };
        assess(request, moves)
    }

    pub fn is_safe(&self) -> bool {
        *self == Self::Safe
    }
}

/// Returns `true` if an objective and a policy follow the rule unless trade-offs are allowed. The
/// others are baselines from the literature, or do not aim at response times.
pub fn is_safe_by_default(objective: CostObjective, policy: &str) -> bool {
    objective == CostObjective::Calls && matches!(policy, "search" | "exact")
}

/// The reason why moves cannot be assessed.
#[derive(Debug, thiserror::Error)]
pub enum AssessmentError {
    #[error("the delays between the nodes are unknown")]
    NoDelays,
    #[error("the traffic is unknown: {0}")]
    UnknownTraffic(String),
    #[error("the delays of {0} are unknown")]
    UnmeasuredNode(String),
    #[error("no traffic of {0} was seen")]
    NoTraffic(String),
    #[error("too much traffic was missed or is unassigned")]
    IncompleteTraffic,
    #[error("{count} pods of {workload} on {node} match the move")]
    NoUniquePod {
        count: usize,
        workload: String,
        node: String,
    },
    #[error(transparent)]
    Model(#[from] RecommendError),
}

fn assess(
    request: RecommendationRequest<'_>,
    moves: &[RecommendedMove],
) -> Result<MoveSafety, AssessmentError> {
    if request.delays.is_none() {
        return Err(AssessmentError::NoDelays);
    }
    let targets = moves_by_pod(request.snapshot, moves)?;
    let pods: Vec<usize> = targets.keys().copied().collect();
    let model = PlacementModel::new(request, MovablePods::Given(&pods))?;
    let mut placement = start(&model.problem);
    for (pod, step) in targets {
        let (service, _) = model
            .movable
            .iter()
            .find(|(_, movable)| movable.pod == pod)
            .ok_or_else(|| AssessmentError::NoTraffic(step.workload.clone()))?;
        let host = (0..model.nodes.len())
            .find(|host| model.name(*host) == step.to)
            .ok_or_else(|| AssessmentError::UnmeasuredNode(step.to.clone()))?;
        placement.set(*service, host);
    }
    let safety = model.safety(&placement);
    let unassigned = request.traffic.unassigned_share(&model.scale.entries);
    // Unseen traffic can hide an edge that gets longer, but cannot disprove one that was found.
    if safety.is_safe() && (request.traffic.is_incomplete || unassigned > MAX_UNASSIGNED) {
        return Err(AssessmentError::IncompleteTraffic);
    }
    Ok(safety)
}

fn moves_by_pod<'a>(
    snapshot: &ClusterSnapshot,
    moves: &'a [RecommendedMove],
) -> Result<BTreeMap<usize, &'a RecommendedMove>, AssessmentError> {
    let workloads = snapshot.workloads();
    let mut targets = BTreeMap::new();
    for step in moves {
        let mut replicas = workloads.get(&step.workload).cloned().unwrap_or_default();
        replicas.retain(|index| {
            let pod = &snapshot.pods[*index];
            pod.node() == Some(step.from.as_str())
                && step
                    .pod
                    .as_ref()
                    .is_none_or(|name| *name == pod.metadata.name)
        });
        let [pod] = replicas[..] else {
            return Err(AssessmentError::NoUniquePod {
                count: replicas.len(),
                workload: step.workload.clone(),
                node: step.from.clone(),
            });
        };
        targets.insert(pod, step);
    }
    Ok(targets)
}

impl PlacementModel<'_> {
    pub(super) fn safety(&self, placement: &Placement) -> MoveSafety {
        let edges = self.lengthened(placement);
        if !edges.is_empty() {
            return MoveSafety::Lengthens(edges);
        }
        self.movable
            .iter()
            .filter(|(service, _)| self.problem.is_moved(**service, placement.node(**service)))
            .find_map(|(service, movable)| {
                self.unlocated_peer(&movable.workload)
                    .or_else(|| self.unmeasured_server(&movable.workload, placement.node(*service)))
            })
            .map_or(MoveSafety::Safe, MoveSafety::Unknown)
    }

    /// Returns the callers and callees of the edges that may get longer.
    pub(super) fn lengthened(&self, placement: &Placement) -> Vec<[String; 2]> {
        let before = start(&self.problem);
        self.traffic
            .iter()
            .filter(|link| link.is_lengthened(&self.problem, &before, placement))
            .map(|link| [link.from.to_string(), link.to.to_string()])
            .collect()
    }

    /// Describes an edge of a workload whose length is unknown on every node.
    pub(super) fn unlocated_peer(&self, workload: &str) -> Option<String> {
        let traffic = self.request.traffic;
        let from_users = (
            TrafficEndpoint::Unknown,
            TrafficEndpoint::Workload(workload.to_owned()),
        );
        if self.scale.entries.iter().any(|entry| entry == workload)
            && traffic.edges.contains_key(&from_users)
        {
            return Some(format!("the callers of {workload} have no known location"));
        }
        let (from, to, _) = traffic.assigned().find(|(from, to, _)| {
            [from.local(), to.local()].contains(&Some(workload))
                && !matches!(to, TrafficEndpoint::Outside(_))
                && !self
                    .traffic
                    .iter()
                    .any(|link| link.from == *from && link.to == *to)
        })?;
        Some(format!("the delay of {from} → {to} is not measured"))
    }

    /// Describes an outside server that a workload calls, if its delay from `host` is unknown.
    pub(super) fn unmeasured_server(&self, workload: &str, host: NodeIndex) -> Option<String> {
        let node = self.name(host);
        let server = self.outside.unknown_above(0.0, workload, node)?;
        Some(format!(
            "{workload} calls {}",
            describe_unknown(server, node)
        ))
    }
}
