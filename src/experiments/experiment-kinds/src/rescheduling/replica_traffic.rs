//! [`ReplicaTraffic`]: splits the traffic between services over their replicas, for a policy.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Delay;
use longhaul_policies::placement::Placement;
use longhaul_policies::placement::problem::{Edge, Service, ServiceIndex};

use super::rescheduler::ServicesAndNodes;
use super::service_layout::Routing;

/// The replicas of a running application, followed by the clients of each node that has some.
pub(super) struct ReplicaTraffic<'a> {
    all: &'a ServicesAndNodes<'a>,
    running: &'a Placement,
    /// The row-major matrix of delays.
    delays: &'a [Delay],
    /// The nodes of the clients, in ascending order.
    clients: Vec<NodeIndex>,
}

impl<'a> ReplicaTraffic<'a> {
    /// Creates the view. `callers` are the sources of the counted traffic.
    pub(super) fn new(
        all: &'a ServicesAndNodes<'a>,
        running: &'a Placement,
        delays: &'a [Delay],
        callers: impl Iterator<Item = usize>,
    ) -> Self {
        let nodes = callers.filter_map(|caller| caller.checked_sub(all.services.len()));
        Self {
            all,
            running,
            delays,
            clients: nodes.collect::<BTreeSet<_>>().into_iter().collect(),
        }
    }

    /// Returns the services of the placement problem. Clients are pinned, and request nothing.
    pub(super) fn services(&self) -> Vec<Service> {
        let replicas = self.all.replicas.iter().zip(self.running.nodes());
        let clients = self.clients.iter().map(|node| Service {
            name: format!("clients@{}", self.all.nodes[*node]),
            demand: vec![0, 0],
            allowed: Some(vec![*node]),
            current: Some(*node),
            group: 0,
        });
        replicas
            .map(|(replica, node)| self.all.service(replica, Some(*node)))
            .chain(clients)
            .collect()
    }

    /// Returns the index in the problem and the node of each replica of a caller or service.
    fn replicas(&self, service: ServiceIndex) -> Vec<(usize, NodeIndex)> {
        let replicas = &self.all.replicas;
        if let Some(node) = service.checked_sub(self.all.services.len()) {
            let position = self.clients.partition_point(|other| *other < node);
            return vec![(replicas.len() + position, node)];
        }

        let further = self.all.services.len()..replicas.len();
        let further = further.filter(|index| replicas[*index].service == service);
        std::iter::once(service)
            .chain(further)
            .map(|index| (index, self.running.node(index)))
            .collect()
    }

    /// Returns the pairs of replicas over which the traffic between two services is split evenly.
    fn pairs(&self, from: ServiceIndex, to: ServiceIndex) -> Vec<(usize, usize)> {
        let nodes = self.all.nodes.len();
        let targets = self.replicas(to);
        let mut pairs = Vec::new();
        for (source, here) in self.replicas(from) {
            let round_trip = |there: NodeIndex| {
                let delays = [here * nodes + there, there * nodes + here];
                delays
                    .map(|path| self.delays[path].as_nanos())
                    .iter()
                    .sum::<u64>()
            };
            let nearest = targets.iter().map(|(_, node)| round_trip(*node)).min();
            let used = targets.iter().filter(|(_, node)| {
                self.all.routing == Routing::InTurn || Some(round_trip(*node)) == nearest
            });
            pairs.extend(used.map(|(target, _)| (source, *target)));
        }
        pairs
    }

    pub(super) fn split_edges(&self, edges: &[Edge]) -> Vec<Edge> {
        let mut split = Vec::new();
        for edge in edges {
            let pairs = self.pairs(edge.from, edge.to);
            split.extend(pairs.iter().map(|(from, to)| Edge {
                from: *from,
                to: *to,
                request: edge.request.div_ceil(pairs.len() as u64),
                response: edge.response.div_ceil(pairs.len() as u64),
            }));
        }
        split
    }

    /// Returns the calls between replicas, which are numbered as the policy sees them.
    pub(super) fn split_calls(
        &self,
        calls: &BTreeMap<(usize, usize), u64>,
    ) -> BTreeMap<(usize, usize), u64> {
        let services = self.services();
        let names = services.iter().map(|service| service.name.as_str());
        let positions = self.all.policy_order.service_positions(names);

        let mut split = BTreeMap::new();
        for ((from, to), calls) in calls {
            let pairs = self.pairs(*from, *to);
            let each = calls.div_ceil(pairs.len() as u64);
            split.extend(
                pairs
                    .iter()
                    .map(|(from, to)| ((positions[*from], positions[*to]), each)),
            );
        }
        split
    }
}
