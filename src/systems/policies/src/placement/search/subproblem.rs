//! [`Subproblem`]: a subset of the nodes and their services, treated as a separate problem.

use crate::placement::problem::{Edge, Service, ServiceIndex};
use crate::placement::{Placement, Problem};
use longhaul_core::topology::NodeIndex;

/// A subset of the nodes and the services on them. All other services stay in place, so traffic
/// with them becomes a constant cost for each service and node.
pub(super) struct Subproblem {
    pub(super) problem: Problem,
    services: Vec<ServiceIndex>,
    nodes: Vec<NodeIndex>,
}

impl Subproblem {
    /// Extracts the subproblem on `nodes`. Returns `None` if they hold fewer than two services.
    pub(super) fn new(
        problem: &Problem,
        placement: &Placement,
        nodes: &[NodeIndex],
    ) -> Option<Self> {
        let mut inside: Vec<Option<usize>> = vec![None; problem.hosts().len()];
        nodes
            .iter()
            .enumerate()
            .for_each(|(index, node)| inside[*node] = Some(index));
        let services: Vec<ServiceIndex> = placement
            .iter()
            .filter(|(_, node)| inside[*node].is_some())
            .map(|(service, _)| service)
            .collect();
        if services.len() < 2 {
            return None;
        }
        let mut index_of: Vec<Option<usize>> = vec![None; placement.len()];
        services
            .iter()
            .enumerate()
            .for_each(|(index, service)| index_of[*service] = Some(index));
        let edges = problem
            .edges()
            .iter()
            .filter_map(|edge| {
                Some(Edge {
                    from: index_of[edge.from]?,
                    to: index_of[edge.to]?,
                    ..*edge
                })
            })
            .collect();
        let mut pulls = vec![0.0; services.len() * nodes.len()];
        for (index, service) in services.iter().enumerate() {
            let row = &mut pulls[index * nodes.len()..(index + 1) * nodes.len()];
            if let Some(own) = problem.pulls(*service) {
                row.iter_mut()
                    .zip(nodes)
                    .for_each(|(pull, node)| *pull += own[*node]);
            }
            for link in problem
                .links(*service)
                .iter()
                .filter(|link| index_of[link.peer].is_none())
            {
                let peer = placement.node(link.peer);
                row.iter_mut()
                    .zip(nodes)
                    .for_each(|(pull, node)| *pull += problem.link_cost(link, *node, peer));
            }
        }
        let demands = services
            .iter()
            .flat_map(|service| problem.demand(*service))
            .copied()
            .collect();
        let all = services
            .iter()
            .map(|service| {
                let allowed = problem.services()[*service]
                    .allowed
                    .as_ref()
                    .map(|allowed| allowed.iter().filter_map(|node| inside[*node]).collect());
                Service {
                    name: String::new(),
                    demand: Vec::new(),
                    allowed,
                    current: None,
                    group: 0,
                }
            })
            .collect();
        let part = problem.with_nodes(nodes, all, demands, edges, pulls);
        Some(Self {
            problem: part,
            services,
            nodes: nodes.to_vec(),
        })
    }

    /// Restricts a placement of the whole problem to the subproblem.
    pub(super) fn up(&self, placement: &Placement) -> Placement {
        Placement::new(
            self.services
                .iter()
                .map(|service| placement.node(*service))
                .map(|node| {
                    self.nodes
                        .iter()
                        .position(|other| *other == node)
                        .unwrap_or(0)
                })
                .collect(),
        )
    }

    /// Returns `base` with the subproblem's services placed as in `placement`.
    pub(super) fn down(&self, placement: &Placement, base: &Placement) -> Placement {
        let mut whole = base.clone();
        for (index, service) in self.services.iter().enumerate() {
            whole.set(*service, self.nodes[placement.node(index)]);
        }
        whole
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::placement::Evaluator;
    use crate::placement::contract_tests::{brute_force, problems, random_placement};
    use longhaul_core::random::below;

    proptest! {
            /// The cost in a subproblem equals the cost in the whole problem, up to a constant.
            #[test]
            fn subproblem_cost_differs_from_total_by_a_constant(problem in problems(9, 5), seed in any::<u64>()) {
                let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let base = random_placement(&problem, &mut rng);
                let nodes: Vec<NodeIndex> = (0..problem.hosts().len()).filter(|_| below(&mut rng, 3) > 0).collect();
                let Some(subproblem) = Subproblem::new(&problem, &base, &nodes) else { return Ok(()) };
                let cost = |placement: &Placement| brute_force(&problem, placement).traffic.as_kb_ms();
                let part = |placement: &Placement| {
                    Evaluator::new(&subproblem.problem, placement.clone()).valuation().traffic.as_kb_ms()
                };
                prop_assert_eq!(subproblem.down(&subproblem.up(&base), &base), base.clone());
                let elsewhere = Placement::new((0..subproblem.services.len()).map(|_| below(&mut rng, nodes.len())).collect());
                let whole = subproblem.down(&elsewhere, &base);
                let more = (cost(&whole) - cost(&base), part(&elsewhere) - part(&subproblem.up(&base)));
                prop_assert!((more.0 - more.1).abs() <= 1e-6 * (1.0 + cost(&base).abs()), "{more:?}");
                for (index, service) in subproblem.services.iter().enumerate() {
                    prop_assert_eq!(subproblem.problem.demand(index), problem.demand(*service));
                    for (inner, node) in nodes.iter().enumerate() {
                        prop_assert_eq!(subproblem.problem.allows(index, inner), problem.allows(*service, *node));
                        prop_assert_eq!(subproblem.problem.free(inner), problem.free(*node));
                    }
                }
            }
        }
}
