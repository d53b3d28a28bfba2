//! Describes the members of a testbed: their addresses, and whether and how long they have delays.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use super::{ConnectedTestbed, NodeListing};
use crate::TestbedError;
use crate::membership::{list, unnamed_holders};
use crate::port::AdapterStatus;
use crate::reconcile::Observation;
use longhaul_agent::difference::Difference;
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::message::Message;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_network::intended::Expiry;

/// The difference up to which the ends of several hosts count as one.
const SAME_END: Duration = Duration::from_secs(2);

impl ConnectedTestbed {
    /// Returns `true` if the agents keep the members and baselines, and outlast leases for rules.
    pub(crate) fn has_members(&self) -> bool {
        self.testbed.layout().is_some()
    }

    /// Describes the addresses and interfaces of hosts or containers that were given only by name.
    pub fn discovered(&mut self) -> Vec<String> {
        let nodes = self.nodes().to_vec();
        let lines = nodes.iter().enumerate().filter_map(|(index, node)| {
            let layout = self.testbed.layout();
            if let Some(found) = layout.and_then(|layout| layout.describe(index)) {
                return Some(format!("{}: {found}", node.name));
            }
            let interface = self.testbed.sessions()?.interface(index)?;
            let addresses: Vec<String> = node
                .prefixes()
                .iter()
                .map(|net| net.addr().to_string())
                .collect();
            Some(format!(
                "{}: {} on {interface}",
                node.name,
                addresses.join(", ")
            ))
        });
        lines.collect()
    }

    /// Returns warnings about traffic that the impairments miss, or hit unintentionally.
    pub fn layout_warnings(&self) -> Vec<Message> {
        let layout = self.testbed.layout().into_iter();
        let warnings = layout.flat_map(|layout| &layout.warnings);
        warnings.chain(&self.warnings).cloned().collect()
    }

    /// Returns the list of members that hold delays or rules, but that this command does not name.
    pub fn unnamed_members(&mut self) -> Result<Option<String>, TestbedError> {
        if !self.testbed.agents().remember_members {
            return Ok(None);
        }
        let statuses = self.testbed.statuses()?;
        let statuses: Vec<&NodeStatus> = statuses.iter().flatten().collect();
        let names = unnamed_holders(&self.scope(), &statuses);
        Ok((!names.is_empty()).then(|| list(&names, &statuses)))
    }

    /// Finds the nodes that differ from their desired state, each with the difference. A node that
    /// did not answer has no status.
    pub fn differences<'a>(
        &self,
        adapter_status: &AdapterStatus,
        statuses: impl IntoIterator<Item = Option<&'a NodeStatus>>,
    ) -> BTreeMap<NodeIndex, Difference> {
        let mut scope = self.scope();
        for (node, current) in self
            .testbed
            .layout()
            .iter()
            .flat_map(|layout| &layout.moved)
        {
            scope.nodes[*node].clone_from(current);
        }

        let statuses = statuses
            .into_iter()
            .enumerate()
            .filter(|(node, _)| self.testbed.has_agent(*node))
            .filter_map(|(node, status)| Some((node, status?.clone())));
        Observation::new(scope, statuses, Expiry::at(SystemTime::now()))
            .differences(adapter_status.expects_delays)
            .into_iter()
            .map(|(node, drift)| (node, drift.into()))
            .collect()
    }
}

impl NodeListing {
    /// Returns the times at which the applied networks end by themselves, with their nodes. Nodes
    /// that end together have the earliest of their ends.
    pub fn network_ends(&self) -> Vec<(SystemTime, Vec<NodeName>)> {
        let mut ends = Vec::from_iter(network_ends(&self.statuses));
        ends.sort_by_key(|(_, end)| std::cmp::Reverse(*end));
        let groups = ends.chunk_by(|(_, later), (_, earlier)| *later < *earlier + SAME_END);
        groups
            .rev()
            .map(|group| {
                let mut names: Vec<NodeName> = group
                    .iter()
                    .map(|(node, _)| self.nodes[*node].name.clone())
                    .collect();
                names.sort();
                (group[group.len() - 1].1, names)
            })
            .collect()
    }
}

fn network_ends(statuses: &[Result<NodeStatus, String>]) -> BTreeMap<NodeIndex, SystemTime> {
    statuses
        .iter()
        .enumerate()
        .filter_map(|(node, status)| {
            let end_ms = status.as_ref().ok()?.member.as_ref()?.end_ms?;
            Some((node, SystemTime::UNIX_EPOCH + Duration::from_millis(end_ms)))
        })
        .collect()
}
