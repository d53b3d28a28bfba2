//! Recommends moves from traffic, delays and the state of a cluster. Performs no I/O.
//!
//! One replica of each movable workload may move, and all other pods are pinned. This turns
//! spreading constraints into lists of allowed nodes, so any placement policy can solve the
//! problem. The policy's moves are then checked in order against the cluster's scheduling rules,
//! and those that break one are dropped, as are those whose worst outcome is a loss.
//!
//! If the result lengthens an edge, it is a trade-off. Where those are forbidden, a search with
//! that constraint replaces it.

mod affinity_patch;
mod cost;
mod edge_length;
mod forecast;
mod links;
mod minimum_gain;
mod move_planning;
mod move_safety;
mod node_distances;
mod outside_servers;
mod placement_model;
mod policy_query;
mod problem_export;
mod range_estimate;
mod resources;
mod response_limit;
mod risky_moves;
mod safe_search;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use longhaul_matrix::DelayMatrix;
use longhaul_policies::placement::trade::rescheduling_decision::decide;
use longhaul_policies::placement::{Placer, Problem, ProblemError, TimeUp};

pub use self::affinity_patch::AffinityPatch;
pub(crate) use self::cost::CostScale;
pub use self::cost::{CostObjective, CostUnit};
pub(crate) use self::minimum_gain::is_enough;
pub use self::minimum_gain::{DEFAULT_LEAST_GAIN, MIN_GAIN_MS, SmallGain};
pub use self::move_safety::{AssessmentError, MoveSafety, is_safe_by_default};
pub(crate) use self::outside_servers::describe_unknown;
use self::placement_model::{MovablePods, PlacementModel};
pub use self::policy_query::PolicyQuery;
pub use self::range_estimate::RangeEstimate;
use crate::cluster::{ClusterSnapshot, MoveBlocker, Pod};
use crate::moves::MoveImpact;
use crate::traffic::{ScarceTraffic, TrafficGraph};

pub(crate) const MAX_UNASSIGNED: f64 = 0.2;

/// The number of times that the policy is asked again, without the moves that proved risky.
const RETRIES: usize = 3;

/// The share of the cost that a trade-off must save beyond the safe moves to be shown.
const MIN_TRADE_OFF: f64 = 0.01;

#[derive(Debug, Clone, Copy)]
pub struct RecommendationRequest<'a> {
    pub snapshot: &'a ClusterSnapshot,
    /// The observed traffic, after [`TrafficGraph::resolve`] has been applied.
    pub traffic: &'a TrafficGraph,
    pub delays: Option<&'a DelayMatrix>,
    pub objective: CostObjective,
    /// The workloads at which requests enter. If there are none, one is inferred.
    pub entries: &'a [String],
    pub restrictions: &'a MoveRestrictions,
}

impl RecommendationRequest<'_> {
    fn is_barred(&self, workload: &str, node: usize) -> bool {
        let node = &self.snapshot.nodes[node].metadata.name;
        self.restrictions
            .barred
            .iter()
            .any(|pair| pair.0 == workload && pair.1 == *node)
    }

    fn blockers(&self, pod: &Pod, replicas: &[usize]) -> Vec<MoveBlocker> {
        let mut blockers = self.snapshot.blockers(pod, replicas);
        blockers.retain(|blocker| !self.restrictions.is_rollout || blocker.blocks_rollout());
        blockers
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MoveRestrictions {
    /// Workloads that must not move, each with the reason.
    pub pinned: BTreeMap<String, String>,
    /// Pairs of a workload and a node to which it must not move.
    pub barred: BTreeSet<(String, String)>,
    pub max_moves: Option<usize>,
    /// True if the pods will move by their Deployments' own rollouts.
    pub is_rollout: bool,
    /// True if no edge may get longer.
    pub forbids_trade_offs: bool,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RecommendedMove {
    pub workload: String,
    /// The pod to move. If `None`, any pod of the workload on the node `from` will do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod: Option<String>,
    pub from: String,
    pub to: String,
    /// The cost reduction from this move, given that the preceding moves are done. It can be
    /// negative for a move that only enables a later one.
    pub gain: f64,
}

/// The outlook and the preconditions of a move.
#[derive(Debug, Clone)]
pub struct MoveDetails {
    /// The gain of this move and the preceding ones together.
    pub total_gain: RangeEstimate,
    /// The safety of this move and the preceding ones together.
    pub safety: MoveSafety,
    /// A description of the data that the move discards.
    pub local_data: Option<String>,
    pub impact: MoveImpact,
    /// The reasons why the pod may not move yet. Only [`possible`] returns such moves.
    pub blockers: Vec<MoveBlocker>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct UnmovedWorkload {
    pub workload: String,
    pub nodes: Vec<String>,
    pub why: String,
}

#[derive(Debug, Clone)]
pub struct Recommendation {
    pub unit: CostUnit,
    pub before: f64,
    pub after: f64,
    /// `before` with its range.
    pub cost: RangeEstimate,
    /// `before - after` with its range, which includes no loss.
    pub gain: RangeEstimate,
    /// The moves, ordered so that each is feasible after the preceding ones.
    pub moves: Vec<RecommendedMove>,
    /// One entry for each move.
    pub details: Vec<MoveDetails>,
    /// True if an edge has several pairs of replicas, so that its cost is their mean.
    pub is_mean: bool,
    /// The callers and callees of the edges that the moves may lengthen.
    pub lengthened: Vec<[String; 2]>,
    /// A plan that gains more, but is forbidden because it is not safe.
    pub trade_off: Option<Box<Recommendation>>,
    pub unmoved: Vec<UnmovedWorkload>,
    /// The workloads at which requests enter.
    pub entries: Vec<String>,
    /// The observed response time, if it is known. It limits the cost of the entries' calls.
    pub response_ms: Option<f64>,
    /// A sentence for each workload that an outside server keeps away from its peers.
    pub unknown_delays: Vec<String>,
    /// The share of the traffic whose caller or callee is unknown.
    pub unassigned: f64,
    pub notes: Vec<String>,
    problem: Problem,
}

impl Recommendation {
    pub fn safety(&self) -> MoveSafety {
        self.details
            .last()
            .map_or(MoveSafety::Safe, |last| last.safety.clone())
    }

    /// Returns `true` if so much traffic has an unknown caller or callee that the recommendation
    /// should not be acted on.
    pub fn is_unreliable(&self) -> bool {
        self.unassigned > MAX_UNASSIGNED
    }
}

#[derive(Debug, thiserror::Error)]
pub enum RecommendError {
    #[error(
        "no traffic between workloads was seen (probes do not count); send load, or use a longer window"
    )]
    NoTraffic,
    #[error(transparent)]
    Scarce(#[from] ScarceTraffic),
    #[error(
        "the delays between the nodes are unknown; measure them (longhaul manifests measure | \
         kubectl apply -f -), pass a matrix with --matrix, or use --by zones"
    )]
    NoDelays,
    #[error("the delay matrix has no entry for the node {node}, where {workload} runs")]
    NoDelay { node: String, workload: String },
    #[error("the node {node}, where {workload} runs, has no label topology.kubernetes.io/zone")]
    NoZone { node: String, workload: String },
    #[error("the traffic data has no byte counts for calls from {from} to {to}; use --by calls")]
    NoBytes { from: String, to: String },
    #[error("there is no running workload `{0}` in the namespace")]
    NoWorkload(String),
    #[error(transparent)]
    Problem(#[from] ProblemError),
}

pub fn recommend(
    request: RecommendationRequest<'_>,
    placer: &mut dyn Placer,
    time_up: TimeUp<'_>,
) -> Result<Recommendation, RecommendError> {
    let model = PlacementModel::new(request, MovablePods::Unblocked(PodMoveBlockers::All))?;
    let found = solve(&model, placer, time_up)?;
    try_other_replicas(&model, PodMoveBlockers::All, found, time_up)
}

/// Improves safe moves, if other replicas than those of `model` gain more safely.
fn try_other_replicas(
    model: &PlacementModel<'_>,
    kinds: PodMoveBlockers,
    found: Recommendation,
    time_up: TimeUp<'_>,
) -> Result<Recommendation, RecommendError> {
    if !model.request.restrictions.forbids_trade_offs {
        return Ok(found);
    }
    let other = PlacementModel::new(model.request, MovablePods::Approaching(kinds))?;
    if other.problem == model.problem {
        return Ok(found);
    }

    let (mut safe, note) = safe_search::best_safe_plan(&other, time_up);
    if safe.after >= found.after * (1.0 - move_planning::EPSILON) {
        return Ok(found);
    }
    safe.notes.extend(note);
    let limit = safe.after - MIN_TRADE_OFF * safe.before;
    safe.trade_off = found.trade_off.filter(|trade_off| trade_off.after < limit);
    Ok(safe)
}

/// Recommends as if the operator had removed all blockers that can be removed. Returns `None`
/// unless that gains more than `allowed`, by moves that a blocker or its `restrictions` ruled out.
pub fn possible(
    request: RecommendationRequest<'_>,
    allowed: &Recommendation,
    restrictions: &MoveRestrictions,
    placer: &mut dyn Placer,
    time_up: TimeUp<'_>,
) -> Result<Option<Recommendation>, RecommendError> {
    let model = PlacementModel::new(request, MovablePods::Unblocked(PodMoveBlockers::Permanent))?;
    if model.problem == allowed.problem {
        return Ok(None);
    }
    let found = solve(&model, placer, time_up)?;
    let found = try_other_replicas(&model, PodMoveBlockers::Permanent, found, time_up)?;
    let is_blocked = restrictions != request.restrictions
        || found
            .details
            .iter()
            .any(|detail| !detail.blockers.is_empty());
    Ok(
        (is_blocked && found.after < allowed.after * (1.0 - move_planning::EPSILON))
            .then_some(found),
    )
}

/// The blockers that keep a pod in place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PodMoveBlockers {
    All,
    /// Only those that follow from the nature of the workload, or from an explicit mark.
    Permanent,
}

impl PodMoveBlockers {
    fn includes(self, blocker: &MoveBlocker) -> bool {
        self == Self::All
            || matches!(
                blocker,
                MoveBlocker::Kind(_)
                    | MoveBlocker::Marked(_)
                    | MoveBlocker::NodeName
                    | MoveBlocker::Volume(_)
                    | MoveBlocker::HostPorts
                    | MoveBlocker::NodeLocal(_)
                    | MoveBlocker::ResourceClaims
                    | MoveBlocker::Critical
            )
    }
}

fn solve(
    model: &PlacementModel<'_>,
    placer: &mut dyn Placer,
    time_up: TimeUp<'_>,
) -> Result<Recommendation, RecommendError> {
    let mut risky = BTreeSet::new();
    let mut best = model.plan(
        decide(&model.problem, placer, time_up).placement,
        &mut risky,
    );
    let mut excluded = 0;
    for _ in 0..RETRIES {
        if risky.len() == excluded || time_up() {
            break;
        }
        excluded = risky.len();
        let mut draft = model.problem.draft().clone();
        for (service, host) in &risky {
            if let Some(allowed) = &mut draft.services[*service].allowed {
                allowed.retain(|other| other != host);
            }
        }
        let found = model.plan(
            decide(&Problem::new(draft)?, placer, time_up).placement,
            &mut risky,
        );
        if found.after < best.after {
            best = found;
        }
    }
    let is_safe = best.safety().is_safe();
    // A move that was dropped as risky may be safe together with others.
    if !model.request.restrictions.forbids_trade_offs || (is_safe && risky.is_empty()) {
        return Ok(best);
    }
    let (mut safe, note) = safe_search::best_safe_plan(model, time_up);
    if is_safe && best.after <= safe.after {
        best.notes.extend(note);
        return Ok(best);
    }
    safe.notes.extend(note);
    if best.after < safe.after - MIN_TRADE_OFF * safe.before {
        safe.trade_off = Some(Box::new(best));
    }
    Ok(safe)
}
