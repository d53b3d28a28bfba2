//! Selects the moves to carry out: TraDE exempts some services from moving after the placement has
//! been computed.
//!
//! This can overload a node, because the other services were placed on the assumption that the
//! exempt ones move too. Pinning a service in the problem
//! ([`Service::allowed`](crate::placement::problem::Service::allowed)) avoids that.

use crate::placement::problem::ServiceIndex;
use crate::placement::{Placement, Problem};

/// Returns `found` with the `exempt` services left on their current nodes.
pub fn filter(problem: &Problem, found: &Placement, exempt: &[ServiceIndex]) -> Placement {
    let mut placement = found.clone();
    for service in exempt {
        if let Some(current) = problem.services()[*service].current {
            placement.set(*service, current);
        }
    }
    placement
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::contract_tests::placed;
    use crate::placement::problem::{Draft, Edge};
    use crate::placement::test_vectors::{ONE_WAY, cpu, hosts, service};
    use crate::placement::{Evaluator, Objective};
    use longhaul_core::units::Delay;

    /// Returns a problem with two nodes that hold two services each. `a` talks to `c` and `b` to
    /// `d`, in both cases across nodes.
    fn draft() -> Draft {
        let services = [("a", 0), ("b", 0), ("c", 1), ("d", 1)];
        Draft {
            resources: cpu(),
            hosts: hosts(2, 1000),
            services: services
                .map(|(name, node)| service(name, 500, Some(node)))
                .to_vec(),
            edges: vec![edge(0, 2), edge(1, 3)],
            delays: [0, 5, 5, 0].map(Delay::from_millis).to_vec(),
            weights: ONE_WAY,
            objective: Objective::default(),
        }
    }

    fn edge(from: usize, to: usize) -> Edge {
        Edge {
            from,
            to,
            request: 1_000_000,
            response: 0,
        }
    }

    fn excess(problem: &Problem, placement: &Placement) -> f64 {
        let evaluator = Evaluator::new(problem, placement.clone());
        evaluator.valuation().excess
    }

    #[test]
    fn exempting_a_service_can_overload_a_node_but_pinning_cannot() {
        let problem = Problem::new(draft()).expect("a problem");
        let found = placed("search", &[], &problem).placement;
        assert!(excess(&problem, &found) <= 0.0);
        let exempt = (0..4)
            .find(|service| problem.services()[*service].current != Some(found.node(*service)))
            .expect("somebody moves");
        assert!(excess(&problem, &filter(&problem, &found, &[exempt])) > 0.0);
        let mut pinned = draft();
        pinned.services[exempt].allowed = pinned.services[exempt].current.map(|node| vec![node]);
        let pinned = Problem::new(pinned).expect("a problem");
        let found = placed("search", &[], &pinned).placement;
        let value = Evaluator::new(&pinned, found).valuation();
        assert!(value.excess <= 0.0, "{value:?}");
        assert!(value.traffic.as_kb_ms() <= 0.0, "{value:?}");
    }
}
