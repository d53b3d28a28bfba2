//! `NetMARKS`: places each service on the node whose services it exchanges the most bytes with.
//!
//! There are two variants. The original covers every service and both directions. The weak baseline
//! from the TraDE paper moves a single service and considers only its callees.

use crate::parameters::{Definition, Kind, Value};
use longhaul_core::topology::NodeIndex;

use super::kubernetes_scorer::Kubernetes;
use super::problem::{Edge, ServiceIndex};
use super::sequential_scheduling::{Cluster, Scorer, Ties, schedule};
use super::{Evaluator, Placed, Placement, Placer, Policy, Problem, TimeUp, start};

/// Number of passes over all services.
const ROUNDS: Definition = Definition {
    name: "rounds",
    what: "how many times each running service is rescheduled; 0 leaves them in place",
    kind: Kind::Count(0, 100),
    default: Value::Count(1),
};

pub(super) const POLICY: Policy = Policy {
    name: "netmarks",
    what: "places each service on the node with which it exchanges the most bytes, ignoring \
        delays (NetMARKS)",
    parameters: &[ROUNDS],
    build: |setting| {
        let rounds = setting.parameters.count(ROUNDS.name);
        Box::new(NetMarks { rounds })
    },
};

/// The baseline variant from the TraDE paper.
pub(super) const ONE_SERVICE: Policy = Policy {
    name: "netmarks-one",
    what: "like NetMARKS, but moves only the service with the most calls (the baseline in the \
        TraDE paper)",
    parameters: &[],
    build: |_| Box::new(SingleMoveNetMarks),
};

/// Scores nodes by the bytes that a service exchanges with the services on them. Kubernetes'
/// default score breaks ties.
#[derive(Debug)]
struct TrafficScorer;

impl Scorer for TrafficScorer {
    fn scores(
        &mut self,
        cluster: &Cluster<'_>,
        service: ServiceIndex,
        nodes: &[NodeIndex],
    ) -> Vec<f64> {
        let mut bytes = vec![0.0; cluster.problem().hosts().len()];
        for edge in cluster.problem().edges() {
            let endpoint = match edge {
                Edge { from, to, .. } if *from == service => *to,
                Edge { from, to, .. } if *to == service => *from,
                _ => continue,
            };
            if let Some(node) = cluster.node(endpoint) {
                bytes[node] += edge.request as f64 + edge.response as f64;
            }
        }
        let max = nodes.iter().map(|node| bytes[*node]).fold(0.0, f64::max);
        let spread = Kubernetes.scores(cluster, service, nodes);
        // The tie-breaking term is smaller than the score of a single byte, for traffic of up to
        // 100 MB.
        nodes
            .iter()
            .zip(spread)
            .map(|(node, spread)| {
                let score = if max > 0.0 {
                    bytes[*node] / max * 100.0
                } else {
                    0.0
                };
                score + spread * 1e-9
            })
            .collect()
    }
}

/// The original `NetMARKS` algorithm, which schedules all services in turn.
#[derive(Debug)]
struct NetMarks {
    rounds: u64,
}

impl Placer for NetMarks {
    fn place(&mut self, problem: &Problem, time_up: TimeUp<'_>) -> Placed {
        let mut cluster = Cluster::running(problem);
        let services = problem.services().len();
        let (old, new): (Vec<usize>, Vec<usize>) =
            (0..services).partition(|service| cluster.node(*service).is_some());
        for service in new {
            schedule(&mut cluster, service, &mut TrafficScorer, &mut Ties::Lowest);
        }
        for _ in 0..self.rounds {
            for service in old.iter().filter(|_| !time_up()) {
                reschedule(&mut cluster, *service);
            }
        }
        Placed::new(cluster.placement(), self.rounds)
    }
}

/// Moves a service to a node that it exchanges more bytes with, if the move limit allows. On a tie,
/// the service stays where it is.
fn reschedule(cluster: &mut Cluster<'_>, service: ServiceIndex) {
    let Some(home) = cluster.node(service) else {
        return;
    };
    let problem = cluster.problem();
    let moved = cluster
        .placed()
        .filter(|&(other, node)| other != service && problem.is_moved(other, node))
        .count();
    let max_moves = problem.objective().max_moves;
    if max_moves.is_some_and(|max| moved >= max) {
        return;
    }
    cluster.take(service);
    let nodes = cluster.candidates(service);
    let scores = TrafficScorer.scores(cluster, service, &nodes);
    let at_home = nodes
        .iter()
        .position(|node| *node == home)
        .map(|index| scores[index]);
    cluster.put(service, home);
    let best = scores.iter().copied().fold(0.0, f64::max);
    // The tie-breaker alone must not cause a move.
    if at_home.is_none_or(|here| best > here + 1e-6) && best >= 1.0 {
        schedule(cluster, service, &mut TrafficScorer, &mut Ties::Lowest);
    }
}

/// The `NetMARKS` baseline from the TraDE paper, which moves only the service with the most
/// outgoing traffic among those that are not pinned.
#[derive(Debug)]
struct SingleMoveNetMarks;

impl Placer for SingleMoveNetMarks {
    fn place(&mut self, problem: &Problem, _: TimeUp<'_>) -> Placed {
        let start = start(problem);
        let mut called = vec![0.0; problem.services().len()];
        for edge in problem.edges() {
            called[edge.from] += edge.request as f64 + edge.response as f64;
        }
        let movable = (0..called.len()).filter(|service| problem.pinned(*service).is_none());
        let target = movable.max_by(|a, b| called[*a].total_cmp(&called[*b]).then(b.cmp(a)));
        let placement = match target {
            Some(target) => towards_callees(problem, &start, target),
            None => start,
        };
        Placed::new(placement, 1)
    }
}

/// Returns `start` with `target` moved to the feasible node whose services it calls the most, if
/// there is one.
fn towards_callees(problem: &Problem, start: &Placement, target: ServiceIndex) -> Placement {
    let evaluator = Evaluator::new(problem, start.clone());
    let mut bytes = vec![0.0; problem.hosts().len()];
    for edge in problem.edges().iter().filter(|edge| edge.from == target) {
        bytes[start.node(edge.to)] += edge.request as f64 + edge.response as f64;
    }
    let best = (0..bytes.len())
        .filter(|&node| {
            bytes[node] > 0.0 && problem.allows(target, node) && evaluator.fits(target, node)
        })
        .max_by(|a, b| bytes[*a].total_cmp(&bytes[*b]).then(b.cmp(a)));
    let mut placement = start.clone();
    if let Some(node) = best.filter(|_| problem.objective().max_moves != Some(0)) {
        placement.set(target, node);
    }
    placement
}

#[cfg(test)]
mod tests {
    use crate::placement::contract_tests::placed;
    use crate::placement::test_vectors::{SERVICES, social};
    use crate::placement::{Evaluator, Objective};

    #[test]
    fn original_beats_single_service_variant() {
        let problem = social(false, 1000, Objective::default());
        let value =
            |name| Evaluator::new(&problem, placed(name, &[], &problem).placement).valuation();
        let one = value("netmarks-one");
        let all = value("netmarks");
        let none = value("stay");
        assert_eq!((none.moves, one.moves), (0, 1));
        assert!(
            all.moves > 5 && all.traffic < one.traffic && one.traffic < none.traffic,
            "{all:?} {one:?} {none:?}"
        );
        // `compose-post` sends the most traffic to `text` (2007 KB), which is on node 15 mod 9.
        let placement = placed("netmarks-one", &[], &problem).placement;
        assert_eq!(SERVICES[0], "compose-post-service");
        assert_eq!(placement.node(0), 6);
    }
}
