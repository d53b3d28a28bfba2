//! Servers outside the cluster as fixed ends of edges. Performs no I/O.
//!
//! The round trip to such a server is known only from the nodes on which a pod calls it. It cannot
//! be derived from the delays between nodes, since traffic that leaves the cluster has other
//! routes.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Delay;

use super::cost::CostScale;
use super::node_distances::NodeDistances;
use super::{CostObjective, RecommendationRequest};
use crate::traffic::{TrafficEndpoint, TrafficGraph};

/// The number of servers that become hosts of the placement problem.
const MAX_SERVERS: usize = 64;

/// The share of a workload's calls that may have an unknown delay, such as those for telemetry.
const MAX_UNKNOWN_SHARE: f64 = 0.02;

#[derive(Debug)]
pub(super) struct OutsideServers<'a> {
    traffic: &'a TrafficGraph,
    /// The host that stands for each server. These hosts follow the cluster's nodes.
    pub(super) hosts: BTreeMap<&'a TrafficEndpoint, NodeIndex>,
    /// The servers whose round trips count as known where they were measured.
    modelled: BTreeSet<&'a TrafficEndpoint>,
    /// The servers that each workload calls, with their shares of all its calls, largest first.
    callees: BTreeMap<&'a str, Vec<(&'a TrafficEndpoint, f64)>>,
}

impl<'a> OutsideServers<'a> {
    /// Finds the servers, and adds the busiest ones to `distances`.
    pub(super) fn new(
        request: RecommendationRequest<'a>,
        scale: &CostScale,
        distances: &mut NodeDistances,
    ) -> Self {
        let traffic = request.traffic;
        let mut totals = BTreeMap::<&str, f64>::new();
        let mut edges = Vec::new();
        for ((from, to), edge) in &traffic.edges {
            let calls = scale.calls(edge).expected;
            for name in from.local().into_iter().chain(to.local()) {
                *totals.entry(name).or_default() += calls;
            }
            // A mesh does not name outside servers. For the agents, an unknown one is a former pod.
            let is_outside = matches!(to, TrafficEndpoint::Outside(_))
                || (*to == TrafficEndpoint::Unknown && !traffic.has_all_arrivals());
            edges.extend(
                from.local()
                    .filter(|_| is_outside && calls > 0.0)
                    .map(|name| (name, to, calls)),
            );
        }
        edges.sort_by(|a, b| b.2.total_cmp(&a.2));
        let mut servers = Self {
            traffic,
            hosts: BTreeMap::new(),
            modelled: BTreeSet::new(),
            callees: BTreeMap::new(),
        };
        let mut columns = Vec::new();
        for (workload, server, calls) in edges {
            servers
                .callees
                .entry(workload)
                .or_default()
                .push((server, calls / totals[workload]));
            if servers.modelled.len() < MAX_SERVERS
                && servers.modelled.insert(server)
                && request.objective != CostObjective::Zones
                && let Some(delays) = servers.delays_to(server, distances)
            {
                servers
                    .hosts
                    .insert(server, distances.nodes.len() + columns.len());
                columns.push(delays);
            }
        }
        distances.add_outside_hosts(&columns);
        servers
    }

    /// Returns the one-way delay from each node. Where it is unknown, the detour through a node
    /// that knows it is assumed.
    fn delays_to(&self, server: &TrafficEndpoint, distances: &NodeDistances) -> Option<Vec<Delay>> {
        let known: BTreeMap<NodeIndex, f64> = distances
            .names
            .iter()
            .enumerate()
            .filter_map(|(host, name)| {
                Some((
                    host,
                    self.traffic.outside_round_trip_ms(name.as_str(), server)? / 2.0,
                ))
            })
            .collect();
        (0..distances.nodes.len())
            .map(|host| {
                let detours = known
                    .iter()
                    .map(|(other, ms)| distances.delay_ms(host, *other) + ms);
                Delay::from_millis_f64(
                    known
                        .get(&host)
                        .copied()
                        .or_else(|| detours.reduce(f64::min))?,
                )
            })
            .collect()
    }

    /// Returns a server that keeps a workload off `node`, because its delay from there is unknown.
    pub(super) fn unknown_from(&self, workload: &str, node: &str) -> Option<&'a TrafficEndpoint> {
        self.unknown_above(MAX_UNKNOWN_SHARE, workload, node)
    }

    /// Returns a server whose delay from `node` is unknown, if such servers receive more than
    /// `max_share` of a workload's calls.
    pub(super) fn unknown_above(
        &self,
        max_share: f64,
        workload: &str,
        node: &str,
    ) -> Option<&'a TrafficEndpoint> {
        let mut unknown = self.callees.get(workload)?.iter().filter(|(server, _)| {
            !self.modelled.contains(server)
                || self.traffic.outside_round_trip_ms(node, server).is_none()
        });
        let share: f64 = unknown.clone().map(|(_, share)| share).sum();
        unknown
            .next()
            .filter(|_| share > max_share)
            .map(|(server, _)| *server)
    }
}

/// Describes a server whose delay from `node` is unknown, as the object of "calls".
pub(crate) fn describe_unknown(server: &TrafficEndpoint, node: &str) -> String {
    match server {
        TrafficEndpoint::Outside(address) => {
            format!("{address}, a server outside the cluster whose delay from {node} is unknown")
        }
        _ => format!(
            "an unknown server, perhaps outside the cluster, whose delay from {node} is unknown"
        ),
    }
}
