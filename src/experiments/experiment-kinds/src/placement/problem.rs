//! Builds a trial's placement problem, which all strategies of a topology and repetition share.

use std::cmp::Reverse;

use crate::drawn_order::TrialOrder;
use crate::node_capacities::{self, NodeCapacities, resources};
use longhaul_application::GraphService;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Delay;
use longhaul_experiment::kind_traits::Trial;
use longhaul_policies::placement::problem::{Draft, Edge, Host, Service};
use longhaul_policies::placement::{Cost, Objective, Overload, Problem, ProblemError};
use longhaul_sim::RandomStreams;

use super::random_graph::below;
use super::{Capacity, InitialPlacement, PlacementScenario, ServiceGraph, ServiceSource};

/// Builds the problem that `trial` solves.
pub(super) fn problem(
    scenario: &PlacementScenario,
    trial: &Trial,
    order: TrialOrder,
) -> Result<Problem, ProblemError> {
    let matrix = &trial.topology.matrix;
    let graph = graph(&scenario.services, trial.id.topology, trial.streams);
    let shared;
    let capacities = match &scenario.capacity {
        Capacity::Fixed(capacities) => capacities,
        Capacity::Slack(slack) => {
            shared = even(*slack, &graph.services, matrix.len());
            &shared
        }
    };
    let hosts: Vec<Host> = matrix
        .names()
        .iter()
        .map(|name| capacities.host(name))
        .collect();
    let start = |kind| initial_placement(kind, &graph.services, &hosts, trial.streams, order);
    let mut initial = start(scenario.start);
    let pinned = scenario.pinned();
    if scenario.start == InitialPlacement::Nowhere && !pinned.is_empty() {
        let spread = start(InitialPlacement::Spread);
        for service in pinned {
            initial[*service] = spread[*service];
        }
    }

    let services =
        graph
            .services
            .into_iter()
            .zip(initial)
            .enumerate()
            .map(|(index, (service, current))| Service {
                name: service.name,
                demand: vec![service.cpu, service.memory],
                allowed: pinned.contains(&index).then(|| Vec::from_iter(current)),
                current,
                group: 0,
            });
    let overload = match scenario.overload_price {
        Some(price) => Overload::Priced(Cost::from_kb_ms(price)),
        None => Overload::Forbidden,
    };
    Problem::new(Draft {
        resources: resources(),
        hosts,
        services: services.collect(),
        edges: graph.edges,
        delays: delays(scenario, matrix),
        weights: scenario.weights,
        objective: Objective {
            overload,
            ..Objective::default()
        },
    })
}

fn delays(scenario: &PlacementScenario, matrix: &longhaul_matrix::DelayMatrix) -> Vec<Delay> {
    let nodes = matrix.len();
    (0..nodes * nodes)
        .map(|index| {
            let from = index / nodes;
            let to = index % nodes;
            if from == to {
                scenario.same_node
            } else if scenario.round_trips {
                Delay::from_nanos(matrix.round_trip(from, to).as_nanos())
            } else {
                matrix.delay(from, to)
            }
        })
        .collect()
}

fn graph(services: &ServiceSource, topology: usize, streams: RandomStreams) -> ServiceGraph {
    match services {
        ServiceSource::Graph { graph, .. } => graph.clone(),
        ServiceSource::Generated(generated) => generated.graph(&mut streams.stream("graph", 0)),
        ServiceSource::Alike {
            counts,
            cpu,
            memory,
            kilobytes,
        } => {
            let count = counts.get(topology).copied().unwrap_or(1);
            let services = (1..=count).map(|number| GraphService {
                name: format!("p{number}"),
                cpu: *cpu,
                memory: *memory,
            });
            let bytes = u64::from(*kilobytes) * 1_000;
            let mut edges = Vec::new();
            for from in (0..count).filter(|_| bytes > 0) {
                edges.extend((from + 1..count).map(|to| Edge {
                    from,
                    to,
                    request: bytes,
                    response: bytes,
                }));
            }
            ServiceGraph {
                services: services.collect(),
                edges,
                ..ServiceGraph::default()
            }
        }
    }
}

/// Returns equal capacities for `nodes` nodes, which add up to `slack` times the total demand.
fn even(slack: f64, services: &[GraphService], nodes: usize) -> NodeCapacities {
    NodeCapacities {
        each: Some(node_capacities::NodeCapacity {
            cpu: node_share(slack, services, nodes, |service| service.cpu),
            memory: node_share(slack, services, nodes, |service| service.memory),
            used: (0, 0),
        }),
        own: Vec::new(),
    }
}

fn node_share(
    slack: f64,
    services: &[GraphService],
    nodes: usize,
    demand: fn(&GraphService) -> u64,
) -> u64 {
    let sum: u64 = services.iter().map(demand).sum();
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    // positive, and saturating
    let share = (slack * sum as f64 / nodes as f64).ceil() as u64;
    share.max(services.iter().map(demand).max().unwrap_or(0))
}

fn initial_placement(
    initial: InitialPlacement,
    services: &[GraphService],
    hosts: &[Host],
    streams: RandomStreams,
    order: TrialOrder,
) -> Vec<Option<NodeIndex>> {
    let mut rng = streams.stream("start", 0);
    let nodes = hosts.len();
    #[allow(clippy::cast_possible_truncation)] // below the number of nodes
    let mut drawn = |nodes: usize| below(&mut rng, nodes as u64) as usize;
    let all = 0..services.len();
    match initial {
        InitialPlacement::Spread => {
            let turns = order.nodes(hosts.iter().map(|host| &host.name));
            let positions =
                order.service_positions(services.iter().map(|service| service.name.as_str()));
            all.map(|service| Some(turns[positions[service] % nodes]))
                .collect()
        }
        InitialPlacement::Random => all.map(|_| Some(drawn(nodes))).collect(),
        InitialPlacement::Fitting => fitting(services, hosts, &mut drawn),
        InitialPlacement::Nowhere => vec![None; services.len()],
    }
}

/// Places services, largest first, on random nodes where they fit. Falls back to the emptiest node.
fn fitting(
    services: &[GraphService],
    hosts: &[Host],
    drawn: &mut dyn FnMut(usize) -> usize,
) -> Vec<Option<NodeIndex>> {
    let mut free: Vec<(u64, u64)> = hosts
        .iter()
        .map(|host| {
            let free: Vec<u64> = host
                .capacity
                .iter()
                .zip(&host.used)
                .map(|(all, used)| all.saturating_sub(*used))
                .collect();
            (free[0], free[1])
        })
        .collect();
    let mut order: Vec<usize> = (0..services.len()).collect();
    order.sort_by_key(|service| Reverse((services[*service].cpu, services[*service].memory)));
    let mut initial = vec![None; services.len()];
    for service in order {
        let GraphService { cpu, memory, .. } = services[service];
        let candidates: Vec<usize> = (0..hosts.len())
            .filter(|node| free[*node].0 >= cpu && free[*node].1 >= memory)
            .collect();
        let node = if candidates.is_empty() {
            (0..hosts.len()).max_by_key(|node| free[*node])
        } else {
            Some(candidates[drawn(candidates.len())])
        };
        if let Some(node) = node {
            free[node] = (
                free[node].0.saturating_sub(cpu),
                free[node].1.saturating_sub(memory),
            );
        }
        initial[service] = node;
    }
    initial
}
