//! Maps the addresses in the agents' reports to pods, nodes and outside servers. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use super::NAME;
use super::report::{FlowTotals, TrafficReport};
use crate::cluster::{ClusterSnapshot, Pod, Service};
use crate::traffic::TrafficEndpoint;

/// The report of each node whose agent has responded.
pub(super) type NodeReports<'a> = BTreeMap<&'a str, TrafficReport>;

pub(super) struct AddressBook<'a> {
    pub(super) snapshot: &'a ClusterSnapshot,
    pods: BTreeMap<IpAddr, &'a Pod>,
    nodes: BTreeMap<IpAddr, &'a str>,
    /// The addresses whose connections are counted at the server's socket.
    served: BTreeSet<IpAddr>,
}

impl<'a> AddressBook<'a> {
    pub(super) fn new(snapshot: &'a ClusterSnapshot, reports: &NodeReports<'a>) -> Self {
        let mut book = Self {
            snapshot,
            pods: BTreeMap::new(),
            nodes: BTreeMap::new(),
            served: BTreeSet::new(),
        };
        for pod in snapshot.pods.iter().filter(|pod| !pod.spec.host_network) {
            for address in pod.addresses() {
                // A running pod takes precedence over a finished one with the same address.
                if book.served.insert(address) || !pod.has_finished() {
                    book.pods.insert(address, pod);
                }
            }
        }
        book.nodes = book.kubelets(reports);
        for node in &snapshot.nodes {
            book.nodes.extend(
                node.addresses()
                    .map(|address| (address, node.metadata.name.as_str())),
            );
        }
        let accepted = reports.values().flat_map(|report| &report.flows);
        book.served.extend(accepted.map(|flow| flow.server));
        book.add_services(&snapshot.services);
        book
    }

    /// Records the Services that lead to pods. One without a selector usually leads outside.
    pub(super) fn add_services(&mut self, services: &[Service]) {
        let on_hosts: Vec<&Pod> = self
            .snapshot
            .pods
            .iter()
            .filter(|pod| pod.spec.host_network)
            .collect();
        for service in services
            .iter()
            .filter(|service| !service.spec.selector.is_empty())
        {
            let is_unobserved = on_hosts.iter().any(|pod| {
                pod.metadata.namespace == service.metadata.namespace
                    && service.selects(&pod.metadata.labels)
            });
            // With the policy `Local`, the server is on the caller's node wherever that is.
            if !is_unobserved || service.is_internally_local() {
                self.served.extend(service.addresses());
            }
        }
    }

    /// Returns the addresses from which the kubelets probe, with their nodes. Some networks, such
    /// as Cilium, use one that the Node does not list. It calls the agent of that node alone, once
    /// per connection.
    fn kubelets(&self, reports: &NodeReports<'a>) -> BTreeMap<IpAddr, &'a str> {
        let mut callers = BTreeMap::<IpAddr, Vec<&str>>::new();
        for (node, report) in reports {
            for flow in &report.flows {
                let is_agent = self
                    .pod(flow.server)
                    .is_some_and(|pod| pod.workload() == ("DaemonSet", NAME));
                if is_agent && flow.amounts.connections > flow.amounts.calls / 2 {
                    callers.entry(flow.caller).or_default().push(node);
                }
            }
        }
        callers
            .into_iter()
            .filter(|(_, nodes)| nodes.len() == 1)
            .map(|(address, nodes)| (address, nodes[0]))
            .collect()
    }

    pub(super) fn pod(&self, address: IpAddr) -> Option<&'a Pod> {
        self.pods
            .get(&address)
            .copied()
            .filter(|pod| !pod.has_finished())
    }

    pub(super) fn endpoint(&self, address: IpAddr) -> TrafficEndpoint {
        match (self.pods.get(&address), self.nodes.get(&address)) {
            (Some(pod), _) => TrafficEndpoint::Workload(self.snapshot.workload_of(pod)),
            (None, Some(node)) => TrafficEndpoint::Node((*node).to_owned()),
            (None, None) => TrafficEndpoint::Unknown,
        }
    }

    /// Returns `true` if a caller may be the kubelet of `node`.
    pub(super) fn is_kubelet(&self, caller: IpAddr, node: &str) -> bool {
        is_link_local(caller)
            || matches!(self.endpoint(caller), TrafficEndpoint::Node(name) if name == node)
    }

    /// Returns the server of an outgoing flow, unless an agent counts the flow at that server, or
    /// every node has its own.
    pub(super) fn unobserved_server(&self, flow: &FlowTotals) -> Option<TrafficEndpoint> {
        if self.served.contains(&flow.server) || is_link_local(flow.server) {
            return None;
        }
        Some(match self.nodes.get(&flow.server) {
            Some(node) => TrafficEndpoint::Node((*node).to_owned()),
            None => TrafficEndpoint::Outside(SocketAddr::new(flow.server, flow.port).to_string()),
        })
    }
}

fn is_link_local(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => address.is_link_local(),
        IpAddr::V6(address) => address.is_unicast_link_local(),
    }
}
