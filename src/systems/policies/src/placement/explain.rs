//! Explains a placement: the gain of each move, why each service is on its node, and which
//! resources are insufficient.

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Span;

use super::problem::{Problem, ServiceIndex};
use super::response_time::{MIN_GAIN, Predictor};
use super::{Cost, Evaluator, Loads, Overload, Placement};

/// One of the moves that lead from the current placement to a new one. [`moves`] orders them
/// greedily by cost reduction.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Move {
    pub service: ServiceIndex,
    pub from: NodeIndex,
    pub to: NodeIndex,
    /// Reduction in traffic cost, given that the preceding moves are done. Negative for a move that
    /// only frees capacity.
    pub gain: Cost,
    /// Cost of traffic after the move.
    pub after: Cost,
}

/// Returns the moves from the current placement to `placement`. Empty if some services are not
/// running yet, since there is no initial cost.
pub fn moves(problem: &Problem, placement: &Placement) -> Vec<Move> {
    let Some(current) = problem.current() else {
        return Vec::new();
    };
    let mut evaluator = Evaluator::new(problem, current.clone());
    let mut remaining: Vec<ServiceIndex> = (0..current.len())
        .filter(|service| current.node(*service) != placement.node(*service))
        .collect();
    let mut moves = Vec::with_capacity(remaining.len());
    while !remaining.is_empty() {
        let costs: Vec<f64> = remaining
            .iter()
            .map(|service| evaluator.rank_after(*service, placement.node(*service)))
            .map(|rank| rank.cost.as_kb_ms())
            .collect();
        let cheapest = (0..remaining.len()).min_by(|a, b| costs[*a].total_cmp(&costs[*b]));
        let Some(index) = cheapest else { break };
        let service = remaining.remove(index);
        let before = evaluator.valuation().traffic;
        evaluator.apply(service, placement.node(service));
        let after = evaluator.valuation().traffic;
        moves.push(Move {
            service,
            from: current.node(service),
            to: placement.node(service),
            gain: before - after,
            after,
        });
    }
    moves
}

/// The reason why a service is on its node. `C` is the quantity that the policy minimises.
#[derive(Debug, Clone, PartialEq)]
pub enum Reason<C = Cost> {
    /// The service is not allowed on any other node.
    Pinned,
    /// The service has no traffic, so no node is better.
    Silent,
    /// Every other node costs at least as much. Holds the next best node and its extra cost.
    Best(NodeIndex, C),
    /// A cheaper node lacks capacity. Holds the node, the saving, the resource and the missing
    /// amount.
    NoRoom(NodeIndex, C, usize, u64),
    /// A cheaper node exists, but the move would exceed the move limit or save less than its price.
    /// Holds the node and the saving.
    NotWorth(NodeIndex, C),
    /// A cheaper node exists, but the policy missed it. Holds the node and the saving.
    Unseen(NodeIndex, C),
}

/// Returns the reason why `service` is on its node.
pub fn reason(evaluator: &Evaluator<'_>, service: ServiceIndex) -> Reason {
    let problem = evaluator.problem();
    if problem.links(service).is_empty() {
        return if problem.pinned(service).is_some() {
            Reason::Pinned
        } else {
            Reason::Silent
        };
    }
    let mut row = Vec::new();
    evaluator.traffic_row(service, None, &mut row);
    let is_better = |node| evaluator.rank_after(service, node).beats(evaluator.rank());
    compare_nodes(evaluator, service, &row, is_better, Cost::from_kb_ms)
}

/// Like [`reason`], for a placement with the lowest predicted response time.
pub fn reason_by_time(
    evaluator: &Evaluator<'_>,
    predictor: &mut Predictor<'_>,
    service: ServiceIndex,
) -> Reason<Span> {
    let mut placement = evaluator.placement().clone();
    let nodes = 0..evaluator.problem().hosts().len();
    let row = Vec::from_iter(nodes.map(|node| {
        placement.set(service, node);
        predictor.predict(&placement).score()
    }));
    let is_free = evaluator.problem().pinned(service).is_none();
    if is_free && row.iter().all(|score| score.total_cmp(&row[0]).is_eq()) {
        return Reason::Silent;
    }
    let is_better = |node: NodeIndex| {
        row[node] < (1.0 - MIN_GAIN) * row[evaluator.node(service)]
            && evaluator.rank_after(service, node).violation <= evaluator.rank().violation
    };
    let span = |millis| Span::from_millis_f64(millis).unwrap_or_default();
    compare_nodes(evaluator, service, &row, is_better, span)
}

/// Explains a service's node by `row`, which has its cost on each node.
fn compare_nodes<C>(
    evaluator: &Evaluator<'_>,
    service: ServiceIndex,
    row: &[f64],
    is_better: impl Fn(NodeIndex) -> bool,
    quantity: impl Fn(f64) -> C,
) -> Reason<C> {
    let problem = evaluator.problem();
    let home = evaluator.node(service);
    let mut others: Vec<NodeIndex> = problem
        .allowed_nodes(service)
        .filter(|node| *node != home)
        .collect();
    others.sort_by(|a, b| row[*a].total_cmp(&row[*b]));
    let Some(nearest) = others.first().copied() else {
        return Reason::Pinned;
    };
    if row[nearest] >= row[home] - 1e-9 {
        return Reason::Best(nearest, quantity(row[nearest] - row[home]));
    }
    let gain = |node: NodeIndex| quantity(row[home] - row[node]);
    // Prefer a cheaper node with free capacity over a full one.
    let open = others
        .iter()
        .copied()
        .filter(|node| row[*node] < row[home] - 1e-9)
        .find(|node| evaluator.fits(service, *node));
    match (
        open,
        largest_shortage(evaluator.loads(), problem, service, nearest),
    ) {
        (Some(node), _) if is_better(node) => Reason::Unseen(node, gain(node)),
        (None, Some((resource, amount))) => {
            Reason::NoRoom(nearest, gain(nearest), resource, amount)
        }
        (node, _) => Reason::NotWorth(node.unwrap_or(nearest), gain(node.unwrap_or(nearest))),
    }
}

/// Returns the resource that `node` lacks most for running `service`, and the missing amount.
/// Shortages are compared as multiples of each resource's `unit`.
fn largest_shortage(
    loads: &Loads<'_>,
    problem: &Problem,
    service: ServiceIndex,
    node: NodeIndex,
) -> Option<(usize, u64)> {
    let in_units =
        |(index, amount): &(usize, u64)| *amount as f64 / problem.resources()[*index].unit as f64;
    (0..problem.resources().len())
        .map(|index| {
            let demand = loads.asked(node)[index].saturating_add(problem.demand(service)[index]);
            (index, demand.saturating_sub(problem.free(node)[index]))
        })
        .filter(|(_, amount)| *amount > 0)
        .max_by(|a, b| in_units(a).total_cmp(&in_units(b)))
}

/// A resource shortage, either unavoidable or specific to one placement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shortage {
    /// Total demand exceeds total capacity. Holds the resource and the missing amount.
    Total(usize, u64),
    /// A service fits on none of its allowed nodes, even alone. Holds the service, the resource and
    /// the smallest missing amount.
    Service(ServiceIndex, usize, u64),
    /// A node is overcommitted. Holds the node, the resource and the missing amount.
    Node(NodeIndex, usize, u64),
}

/// Returns the shortages that no placement can avoid, found by comparing demands with capacities
/// without searching. Empty if a feasible placement may exist.
pub fn shortages(problem: &Problem) -> Vec<Shortage> {
    let services = 0..problem.services().len();
    let mut found = Vec::new();
    for index in 0..problem.resources().len() {
        let demand = services
            .clone()
            .map(|service| problem.demand(service)[index])
            .fold(0, u64::saturating_add);
        let free = (0..problem.hosts().len())
            .map(|node| problem.free(node)[index])
            .fold(0, u64::saturating_add);
        if demand > free {
            found.push(Shortage::Total(index, demand - free));
        }
    }
    let empty = Loads::new(problem);
    for service in services {
        let smallest = problem
            .allowed_nodes(service)
            .map(|node| largest_shortage(&empty, problem, service, node))
            .min_by_key(|lack| lack.map_or(0, |(_, amount)| amount))
            .flatten();
        found.extend(smallest.map(|(index, amount)| Shortage::Service(service, index, amount)));
    }
    found
}

/// Returns the shortages on the overcommitted nodes of a placement.
pub fn overloads(problem: &Problem, placement: &Placement) -> Vec<Shortage> {
    let loads = Loads::from_placement(problem, placement);
    let mut found = Vec::new();
    for node in 0..problem.hosts().len() {
        for index in 0..problem.resources().len() {
            let demand = loads.asked(node)[index];
            let amount = demand.saturating_sub(problem.free(node)[index]);
            if amount > 0 {
                found.push(Shortage::Node(node, index, amount));
            }
        }
    }
    found
}

/// Returns `true` if a placement is feasible. This decides whether commands exit with status 0.
pub fn is_allowed(problem: &Problem, placement: &Placement) -> bool {
    let evaluator = Evaluator::new(problem, placement.clone());
    let forbidden = problem.objective().overload == Overload::Forbidden;
    evaluator.rank().is_allowed() && (!forbidden || overloads(problem, placement).is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::contract_tests::placed;
    use crate::placement::problem::{Draft, Edge};
    use crate::placement::test_vectors::{ONE_WAY, cpu, hosts, service, social};
    use crate::placement::{Objective, Problem};
    use longhaul_core::units::Delay;

    #[test]
    fn move_gains_sum_to_total() {
        let problem = social(false, 2000, Objective::default());
        let placement = placed("search", &[], &problem).placement;
        let moves = moves(&problem, &placement);
        let gains: f64 = moves.iter().map(|step| step.gain.as_kb_ms()).sum();
        let end = Evaluator::new(&problem, placement).valuation();
        assert_eq!(moves.len(), end.moves);
        let traffic = end.traffic.as_kb_ms();
        assert!((180_585.0 - gains - traffic).abs() < 1e-6, "{gains}");
        let after = moves[moves.len() - 1].after;
        assert!((after - end.traffic).as_kb_ms().abs() < 1e-6);
    }

    fn draft() -> Draft {
        let mut services = ["a", "b", "c", "d"]
            .map(|name| service(name, 600, Some(0)))
            .to_vec();
        services[1].current = Some(1);
        services[3].allowed = Some(vec![0]);
        services[2].demand = vec![0];
        services[3].demand = vec![0];
        Draft {
            resources: cpu(),
            hosts: hosts(2, 1000),
            services,
            edges: vec![Edge {
                from: 0,
                to: 1,
                request: 1000,
                response: 0,
            }],
            delays: [0, 5, 9, 0].map(Delay::from_millis).to_vec(),
            weights: ONE_WAY,
            objective: Objective::default(),
        }
    }

    #[test]
    fn each_service_gets_a_reason_for_its_node() {
        let problem = Problem::new(draft()).expect("a problem");
        let evaluator = Evaluator::new(&problem, problem.current().expect("all run"));
        // Two services demand 600 each of a capacity of 1000, so 200 are missing.
        let kb_ms = Cost::from_kb_ms;
        assert_eq!(reason(&evaluator, 0), Reason::NoRoom(1, kb_ms(5.0), 0, 200));
        assert_eq!(reason(&evaluator, 2), Reason::Silent);
        assert_eq!(reason(&evaluator, 3), Reason::Pinned);
        let mut roomy = draft();
        roomy.hosts = hosts(2, 2000);
        let problem = Problem::new(roomy).expect("a problem");
        let evaluator = Evaluator::new(&problem, problem.current().expect("all run"));
        assert_eq!(reason(&evaluator, 0), Reason::Unseen(1, kb_ms(5.0)));
        let limited = problem.clone().with_objective(Objective {
            max_moves: Some(0),
            ..Objective::default()
        });
        let evaluator = Evaluator::new(&limited, limited.current().expect("all run"));
        assert_eq!(reason(&evaluator, 0), Reason::NotWorth(1, kb_ms(5.0)));
        let together = Evaluator::new(&problem, Placement::new(vec![0; 4]));
        assert_eq!(reason(&together, 0), Reason::Best(1, kb_ms(9.0)));
    }

    #[test]
    fn shortages_name_resource_and_amount() {
        let mut tight = draft();
        tight.services[2].demand = vec![1300];
        let problem = Problem::new(tight).expect("a problem");
        let missing = [Shortage::Total(0, 500), Shortage::Service(2, 0, 300)];
        assert_eq!(shortages(&problem), missing);
        let placement = Placement::new(vec![0, 1, 1, 0]);
        assert_eq!(overloads(&problem, &placement), [Shortage::Node(1, 0, 900)]);
        assert!(!is_allowed(&problem, &placement));
        assert_eq!(shortages(&Problem::new(draft()).expect("a problem")), []);
    }
}
