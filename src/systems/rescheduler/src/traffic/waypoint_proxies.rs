//! Routes calls through the proxies that relay them, such as Istio's waypoints. Performs no I/O.
//!
//! A waypoint reports calls from the caller to the callee, but no packet takes that path. The two
//! real hops are reported separately, as TCP traffic without calls.

use std::collections::{BTreeMap, BTreeSet};

use super::{TrafficEdge, TrafficEndpoint, TrafficGraph};

impl TrafficGraph {
    /// Transfers the calls of the `relayed` edges to the hops to and from their waypoints.
    pub(super) fn route_through_waypoints(
        &mut self,
        relayed: &BTreeSet<(TrafficEndpoint, TrafficEndpoint)>,
    ) {
        let mut hops = BTreeMap::<(TrafficEndpoint, TrafficEndpoint), Vec<TrafficEdge>>::new();
        for ends @ (from, to) in relayed {
            let Some(edge) = self.edges.get(ends).copied() else {
                continue;
            };
            let Some(waypoint) = self.waypoint(ends, relayed) else {
                self.is_incomplete = true;
                self.notes.push(format!(
                    "the Istio waypoint between {from} and {to} is unknown; make Prometheus \
                     collect ztunnel's metrics"
                ));
                continue;
            };
            for hop in [
                (from.clone(), waypoint.clone()),
                (waypoint.clone(), to.clone()),
            ] {
                hops.entry(hop).or_default().push(edge);
            }
            self.edges.remove(ends);
            self.relayed.insert(ends.clone(), (waypoint, edge));
        }
        for (ends, carried) in hops {
            let Some(hop) = self.edges.get_mut(&ends) else {
                continue;
            };
            hop.calls = carried.iter().map(|edge| edge.calls).sum();
            hop.failed = carried.iter().map(|edge| edge.failed).sum();
            hop.milliseconds = carried.iter().map(|edge| edge.milliseconds).sum();
        }
    }

    /// Finds the workload that receives from the caller and tunnels most to the callee. Hops
    /// outside the namespace are not observed, and so not required.
    fn waypoint(
        &self,
        (from, to): &(TrafficEndpoint, TrafficEndpoint),
        relayed: &BTreeSet<(TrafficEndpoint, TrafficEndpoint)>,
    ) -> Option<TrafficEndpoint> {
        let tunnels = self
            .edges
            .iter()
            .filter(|(ends, edge)| edge.calls.is_none() && !relayed.contains(ends));
        let candidates = tunnels.filter_map(|((caller, callee), edge)| {
            let bytes = edge.bytes()?;
            if to.local().is_none() {
                return (caller == from && namespace(callee) == namespace(to))
                    .then_some((callee, bytes));
            }
            let is_reached =
                from.local().is_none() || self.edges.contains_key(&(from.clone(), caller.clone()));
            (callee == to && is_reached).then_some((caller, bytes))
        });
        candidates
            .filter(|(peer, _)| **peer != TrafficEndpoint::Unknown)
            .max_by(|a, b| a.1.total_cmp(&b.1))
            .map(|(peer, _)| peer.clone())
    }

    /// Returns the assigned edges as the application sees them, without waypoints in between.
    pub fn end_to_end(
        &self,
    ) -> impl Iterator<Item = (&TrafficEndpoint, &TrafficEndpoint, &TrafficEdge)> {
        let waypoints: BTreeSet<&TrafficEndpoint> =
            self.relayed.values().map(|(peer, _)| peer).collect();
        let relayed = (self.relayed.iter())
            .map(|((from, to), (_, edge))| (from, to, edge))
            .filter(|(from, to, _)| {
                **from != TrafficEndpoint::Unknown && **to != TrafficEndpoint::Unknown
            });
        self.assigned()
            .filter(move |(from, to, _)| !waypoints.contains(from) && !waypoints.contains(to))
            .chain(relayed)
    }
}

fn namespace(endpoint: &TrafficEndpoint) -> Option<&str> {
    match endpoint {
        TrafficEndpoint::Workload(name) => name.split_once('/').map(|(namespace, _)| namespace),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_fixtures::traffic;

    fn from_front(callees: &[&str]) -> BTreeSet<(TrafficEndpoint, TrafficEndpoint)> {
        callees
            .iter()
            .map(|to| (TrafficEndpoint::parse("front"), TrafficEndpoint::parse(to)))
            .collect()
    }

    #[test]
    fn relayed_calls_count_on_both_hops() {
        let mut found = traffic(
            "front,cart,1,1,30\nfront,pay,1,1,5\nfront,way,4,4,\nway,cart,2,2,\nway,pay,2,2,\nbatch,cart,9,9,",
        );
        found.route_through_waypoints(&from_front(&["cart", "pay"]));
        let expected = traffic("front,way,4,4,35\nway,cart,2,2,30\nway,pay,2,2,5\nbatch,cart,9,9,");
        assert_eq!(found.edges, expected.edges);
        let ends: Vec<_> = found
            .end_to_end()
            .map(|(from, to, _)| format!("{from} {to}"))
            .collect();
        assert_eq!(ends, ["batch cart", "front cart", "front pay"]);
    }

    #[test]
    fn unknown_waypoint_makes_traffic_incomplete() {
        let mut found = traffic("front,cart,1,1,30");
        found.route_through_waypoints(&from_front(&["cart"]));
        assert!(found.is_incomplete && found.edges.len() == 1);
    }
}
