//! Maps the traffic between replicas to the services of a placement problem. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_policies::placement::problem::{Edge, ServiceIndex};

use super::cost::CostScale;
use super::forecast::{ServiceFlow, WorkloadTraffic};
use crate::traffic::{ReplicaRouting, ReplicaTraffic, TrafficEndpoint, TrafficGraph, shares};

/// A caller, a callee and the traffic between their replicas.
pub(super) type CallerCalleeTraffic<'a> =
    (&'a TrafficEndpoint, &'a TrafficEndpoint, ReplicaTraffic);

/// Builds a link for each route. `services` holds the service of each replica.
pub(super) fn links<'a>(
    calls: &[CallerCalleeTraffic<'a>],
    services: &BTreeMap<&TrafficEndpoint, Vec<ServiceIndex>>,
    traffic: &TrafficGraph,
    scale: &CostScale,
) -> Vec<WorkloadTraffic<'a>> {
    let callers: BTreeSet<&TrafficEndpoint> = traffic.edges.keys().map(|(from, _)| from).collect();
    let mut links = Vec::new();
    for (from, to, split) in calls {
        let mut traffic = WorkloadTraffic {
            from,
            to,
            routing: split.routing,
            lacks_calls: scale.lacks_calls(&split.total),
            callers: services[from].iter().copied().collect(),
            targets: split
                .targets
                .iter()
                .map(|replica| services[to][*replica])
                .collect(),
            may_swap_targets: split.are_targets_alike && !callers.contains(to),
            flows: Vec::new(),
        };
        if split.routing == ReplicaRouting::Unknown {
            // Callers may use another Service than the expected one, or none.
            let mut targets = shares(traffic.targets.iter().copied());
            traffic.targets.clone_from(&services[to]);
            for service in &services[to] {
                targets.entry(*service).or_default();
            }

            let weight = scale.weight(&split.total);
            for (from, share) in &shares(services[from].iter().copied()) {
                traffic
                    .flows
                    .extend(targets.iter().map(|(to, other)| ServiceFlow {
                        from: *from,
                        to: *to,
                        weight,
                        probability: share * other,
                    }));
            }
        } else {
            let groups = split.grouped(
                |replica| services[from][replica],
                |replica| services[to][replica],
            );
            traffic
                .flows
                .extend(groups.into_iter().map(|((from, to), edge)| ServiceFlow {
                    from,
                    to,
                    weight: scale.weight(&edge),
                    probability: 1.0,
                }));
        }
        links.push(traffic);
    }
    links
}

/// Returns the edges of the placement problem.
pub(super) fn edges(traffic: &[WorkloadTraffic<'_>]) -> Vec<Edge> {
    let flows = traffic.iter().flat_map(|traffic| &traffic.flows);
    flows
        .filter(|flow| flow.from != flow.to && flow.probability > 0.0)
        .map(|flow| {
            #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // Saturates.
            let [request, response] = flow
                .weight
                .bytes()
                .map(|bytes| (bytes * flow.probability).round() as u64);
            Edge {
                from: flow.from,
                to: flow.to,
                request,
                response,
            }
        })
        .collect()
}
