//! Recommends moves from traffic, delays and the state of a cluster. Performs no I/O.
//!
//! One replica of each movable workload may move, and all other pods are pinned. This turns
//! spreading constraints into lists of allowed nodes, so any placement policy can solve the
//! problem. The policy's moves are then checked in order against the cluster's scheduling rules,
//! and those that break one are dropped.

mod cost;
mod files;
mod model;
mod plan;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use longhaul_matrix::DelayMatrix;
use longhaul_policies::placement::trade::decision::decide;
use longhaul_policies::placement::{Placer, Problem, ProblemError, TimeUp};

pub use self::cost::{By, Unit};
use self::model::Model;
use crate::cluster::Snapshot;
use crate::traffic::Traffic;

const MAX_UNASSIGNED: f64 = 0.2;

#[derive(Debug, Clone, Copy)]
pub struct Request<'a> {
    pub snapshot: &'a Snapshot,
    /// The observed traffic, after [`Traffic::resolve`] has been applied.
    pub traffic: &'a Traffic,
    pub delays: Option<&'a DelayMatrix>,
    pub by: By,
    /// The workloads at which requests enter. If there are none, one is inferred.
    pub entries: &'a [String],
    pub restrictions: &'a Restrictions,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Restrictions {
    /// Workloads that must not move, each with the reason.
    pub pinned: BTreeMap<String, String>,
    /// Pairs of a workload and a node to which it must not move.
    pub barred: BTreeSet<(String, String)>,
    pub max_moves: Option<usize>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Move {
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

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Stay {
    pub workload: String,
    pub nodes: Vec<String>,
    pub why: String,
}

#[derive(Debug, Clone)]
pub struct Recommendation {
    pub unit: Unit,
    pub before: f64,
    pub after: f64,
    /// The moves, ordered so that each is feasible after the preceding ones.
    pub moves: Vec<Move>,
    pub stays: Vec<Stay>,
    /// The share of the traffic whose caller or callee is unknown.
    pub unassigned: f64,
    pub notes: Vec<String>,
    problem: Problem,
}

impl Recommendation {
    /// Returns `true` if so much traffic has an unknown caller or callee that the recommendation
    /// should not be acted on.
    pub fn is_unreliable(&self) -> bool {
        self.unassigned > MAX_UNASSIGNED
    }
}

#[derive(Debug, thiserror::Error)]
pub enum RecommendError {
    #[error("no traffic between workloads was seen; send load, or use a longer window")]
    NoTraffic,
    #[error(
        "the delays between the nodes are unknown; measure them (longhaul manifests measure | \
         kubectl apply -f -), name a matrix with --delays, or use --by zones"
    )]
    NoDelays,
    #[error("the delay matrix lacks the node {node}, where {workload} runs")]
    NoDelay { node: String, workload: String },
    #[error("the node {node}, where {workload} runs, has no label topology.kubernetes.io/zone")]
    NoZone { node: String, workload: String },
    #[error("the source reports no bytes from {from} to {to}; use --by calls")]
    NoBytes { from: String, to: String },
    #[error("there is no running workload `{0}` in the namespace")]
    NoWorkload(String),
    #[error(transparent)]
    Problem(#[from] ProblemError),
}

pub fn recommend(
    request: Request<'_>,
    placer: &mut dyn Placer,
    time_up: TimeUp<'_>,
) -> Result<Recommendation, RecommendError> {
    let model = Model::new(request)?;
    let decision = decide(&model.problem, placer, time_up);
    Ok(model.plan(decision.placement))
}
