//! Lets a policy's placement decide the moves, without the checks of a recommendation. Performs no
//! I/O.

use std::collections::BTreeMap;

use longhaul_policies::placement::problem::ServiceIndex;
use longhaul_policies::placement::{Placement, Problem, explain, start};

use super::placement_model::{MovablePods, PlacementModel};
use super::{PodMoveBlockers, RecommendError, RecommendationRequest};
use crate::moves::MoveSpec;

/// The placement problem of a namespace, as the controller gives it to its policies.
pub struct PolicyQuery<'a>(PlacementModel<'a>);

impl<'a> PolicyQuery<'a> {
    pub fn new(request: RecommendationRequest<'a>) -> Result<Self, RecommendError> {
        PlacementModel::new(request, MovablePods::Unblocked(PodMoveBlockers::All)).map(Self)
    }

    pub fn problem(&self) -> &Problem {
        &self.0.problem
    }

    /// Returns the number of calls on each edge of the problem, where they were counted.
    pub fn calls(&self) -> BTreeMap<(ServiceIndex, ServiceIndex), u64> {
        let mut calls = BTreeMap::new();
        for link in &self.0.traffic {
            let ends = (link.from.clone(), link.to.clone());
            let edge = self.0.request.traffic.edges.get(&ends);
            let Some(total) = edge.and_then(|edge| edge.calls) else {
                continue;
            };

            let weights = link
                .flows
                .iter()
                .map(|flow| flow.weight.kilobytes.expected * flow.probability);
            let sum: f64 = weights.clone().sum();
            for (flow, weight) in link.flows.iter().zip(weights) {
                #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // Saturates.
                calls.insert((flow.from, flow.to), (total * weight / sum).round() as u64);
            }
        }
        calls
    }

    /// Returns all moves towards `wanted`. Those that the cluster should accept come first, in an
    /// order in which they fit.
    pub fn moves(&self, wanted: &Placement) -> Vec<MoveSpec> {
        let model = &self.0;
        let current = start(&model.problem);
        let mut order = model.feasible_moves(wanted);
        for step in explain::moves(&model.problem, wanted) {
            if !order.contains(&(step.service, step.to)) {
                order.push((step.service, step.to));
            }
        }

        let specs = order.into_iter().filter_map(|(service, to)| {
            let movable = model.movable.get(&service)?;
            let pod = &model.request.snapshot.pods[movable.pod];
            Some(MoveSpec {
                workload: movable.workload.clone(),
                pod: Some(pod.metadata.name.clone()),
                from: model.name(current.node(service)).to_owned(),
                to: model.name(to).to_owned(),
                ..MoveSpec::default()
            })
        });
        specs.collect()
    }
}
