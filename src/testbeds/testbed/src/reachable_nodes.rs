//! The reachable subset of a testbed.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use super::node_operations::{NodeFailure, failure_of};
use super::{MeasurementStart, NodeResponses, Reachability, Testbed, TestbedError};
use crate::{NodeRole, NodeState, ProbePlanner};
use longhaul_agent::protocol::{Request, Response};
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_measure::NodeClocks;

/// A subset of a testbed's nodes, renumbered from zero.
pub struct ReachableNodes<'a> {
    whole: &'a mut dyn Testbed,
    indices: Vec<NodeIndex>,
    nodes: Vec<Node>,
    missing: BTreeMap<NodeIndex, String>,
}

impl dyn Testbed + '_ {
    /// Returns the responding nodes as a separate testbed. Waits until they have finished earlier
    /// requests.
    pub fn present(&mut self) -> Result<ReachableNodes<'_>, TestbedError> {
        let all: Vec<NodeIndex> = (0..self.nodes().len()).collect();
        self.present_asking(&all)
    }

    /// Like `present`, but the nodes other than `asked` are known to respond.
    pub(super) fn present_asking(
        &mut self,
        asked: &[NodeIndex],
    ) -> Result<ReachableNodes<'_>, TestbedError> {
        let answers = self.ask(asked.iter().map(|node| (*node, Request::Ready)).collect())?;
        let mut missing = BTreeMap::new();
        for (&node, answer) in asked.iter().zip(answers) {
            if !matches!(answer, Ok(Response::Ready { .. })) {
                missing.insert(node, failure_of(answer).message);
            }
        }
        let mut reachable = self.all();
        reachable
            .indices
            .retain(|index| !missing.contains_key(index));
        reachable.missing = missing;
        Ok(reachable.refresh_nodes())
    }

    /// Returns all nodes as a subset, without contacting them.
    pub(super) fn all(&mut self) -> ReachableNodes<'_> {
        let nodes = self.nodes().to_vec();
        ReachableNodes {
            indices: (0..nodes.len()).collect(),
            whole: self,
            nodes,
            missing: BTreeMap::new(),
        }
    }
}

impl ReachableNodes<'_> {
    pub fn testbed(&mut self) -> &mut dyn Testbed {
        self
    }

    /// Returns the indices of these nodes in the whole testbed, in ascending order.
    pub fn places(&self) -> &[NodeIndex] {
        &self.indices
    }

    /// Returns the unreachable nodes of the whole testbed, each with the reason.
    pub(super) fn missing(&self) -> &BTreeMap<NodeIndex, String> {
        &self.missing
    }

    /// Returns `true` if a node of the whole testbed is worth pinging without its agent.
    pub(super) fn is_observed_host(&self, node: NodeIndex) -> bool {
        let layout = self.whole.layout();
        layout.is_some_and(|layout| layout.observed.contains_key(&node))
    }

    /// Returns the address of each unreachable host that the others can ping. It is of the family
    /// that they use among each other.
    pub(super) fn lost_hosts(&self, ipv6: bool) -> BTreeMap<NodeIndex, IpAddr> {
        let ipv6 = ipv6 || self.nodes.iter().all(|node| node.ipv4.is_none());
        let address = |node: NodeIndex| {
            let mut resolved = self.whole.layout()?.observed.get(&node)?.iter().copied();
            let known = self.whole.nodes()[node].address(ipv6);
            known.or_else(|| resolved.find(|address| address.is_ipv6() == ipv6))
        };

        let lost = self.missing.keys();
        lost.filter_map(|&node| Some((node, address(node)?)))
            .collect()
    }

    /// Returns the unreachable nodes of the whole testbed as failures.
    pub fn failures(&self) -> Vec<NodeFailure> {
        let nodes = self.whole_nodes();
        self.missing
            .iter()
            .map(|(node, why)| NodeFailure::new(&nodes[*node], why.as_str()))
            .collect()
    }

    /// Filters a per-node list of the whole testbed down to the reachable nodes.
    pub fn among<T>(&self, all: Vec<T>) -> Vec<T> {
        all.into_iter()
            .enumerate()
            .filter(|(node, _)| !self.missing.contains_key(node))
            .map(|(_, item)| item)
            .collect()
    }

    /// Restricts the subset to `nodes`, which are indices of the whole testbed, and puts them into
    /// the order for probing.
    pub(super) fn only(mut self, nodes: &BTreeSet<NodeIndex>) -> Self {
        self.indices.retain(|index| nodes.contains(index));
        self.missing.retain(|index, _| nodes.contains(index));
        if let Some(planner) = self.whole.probe_planner() {
            planner.order_for_probing(&mut self.indices);
        }
        self.refresh_nodes()
    }

    fn refresh_nodes(mut self) -> Self {
        self.nodes = self
            .indices
            .iter()
            .map(|index| self.whole.nodes()[*index].clone())
            .collect();
        self
    }

    pub(super) fn whole_nodes(&self) -> &[Node] {
        self.whole.nodes()
    }
}

impl Testbed for ReachableNodes<'_> {
    fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    fn ask(&mut self, requests: Vec<(NodeIndex, Request)>) -> Result<NodeResponses, TestbedError> {
        let translated = requests
            .into_iter()
            .map(|(node, request)| (self.indices[node], request));
        self.whole.ask(translated.collect())
    }

    fn clocks(&mut self) -> Result<NodeClocks, TestbedError> {
        Ok(match self.whole.clocks()? {
            NodeClocks::One => NodeClocks::One,
            NodeClocks::Apart(hosts) => {
                let hosts = self.indices.iter().map(|index| hosts[*index].clone());
                NodeClocks::Apart(hosts.collect())
            }
        })
    }

    fn now_ns(&self) -> u64 {
        self.whole.now_ns()
    }

    fn way(&self, from: NodeIndex, to: NodeIndex, ipv6: bool) -> Reachability {
        self.whole.way(self.indices[from], self.indices[to], ipv6)
    }

    fn reserve(&mut self) -> Result<(), TestbedError> {
        self.whole.reserve()
    }

    fn release(&mut self) {
        self.whole.release();
    }

    fn role(&self, node: NodeIndex) -> NodeRole {
        self.whole.role(self.indices[node])
    }

    fn state(&self, node: NodeIndex) -> NodeState {
        self.whole.state(self.indices[node])
    }

    fn probe_planner(&mut self) -> Option<&mut dyn ProbePlanner> {
        Some(self)
    }
}

impl ProbePlanner for ReachableNodes<'_> {
    fn plan_probes(&mut self, start: MeasurementStart, grace: Duration) {
        if let Some(planner) = self.whole.probe_planner() {
            planner.plan_probes(start, grace);
        }
    }
}
