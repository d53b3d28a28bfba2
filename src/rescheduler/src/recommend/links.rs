//! Maps the traffic between replicas to the services of a placement problem. Performs no I/O.

use std::collections::BTreeMap;

use longhaul_policies::placement::problem::{Edge, ServiceIndex};

use super::cost::CostScale;
use super::forecast::{ServiceFlow, WorkloadTraffic};
use crate::traffic::{ReplicaRouting, ReplicaTraffic, TrafficEndpoint, TrafficGraph, shares};

/// The share of a workload's incoming calls below which a caller does not count as load.
const MIN_LOAD: f64 = 0.02;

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
    let mut load = BTreeMap::<&TrafficEndpoint, f64>::new();
    for ((_, to), edge) in &traffic.edges {
        *load.entry(to).or_default() += scale.calls(edge).expected;
    }
    let mut explained = BTreeMap::<&TrafficEndpoint, f64>::new();
    for (_, to, split) in calls {
        *explained.entry(to).or_default() += scale.calls(&split.total).expected;
    }
    let mut links = Vec::new();
    for (from, to, split) in calls {
        let mut traffic = WorkloadTraffic {
            from,
            to,
            routing: split.routing,
            lacks_calls: scale.lacks_calls(&split.total),
            target_pods: split.targets.len(),
            carries_load: scale.calls(&split.total).expected >= MIN_LOAD * load[to],
            has_outside_load: explained
                .get(from)
                .is_none_or(|calls| *calls < (1.0 - MIN_LOAD) * load[from]),
            callers: shares(services[from].iter().copied()),
            targets: shares(split.targets.iter().map(|replica| services[to][*replica])),
            flows: Vec::new(),
        };
        if split.routing == ReplicaRouting::Unknown {
            // Callers may use another Service than the expected one, or none.
            traffic.target_pods = services[to].len();
            for service in &services[to] {
                traffic.targets.entry(*service).or_default();
            }
            let weight = scale.weight(&split.total);
            for (from, share) in &traffic.callers {
                traffic
                    .flows
                    .extend(traffic.targets.iter().map(|(to, other)| ServiceFlow {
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
