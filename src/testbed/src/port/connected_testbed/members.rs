//! Describes the members of a testbed: their addresses, and whether and how long they have delays.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use super::{ConnectedTestbed, NodeListing};
use crate::TestbedError;
use crate::membership::{has_network, left_behind, list, network_members, unnamed_holders};
use crate::port::AdapterStatus;
use crate::port::delay_monitor::has_delays;
use crate::port::rule_edit::UNDELAYED;
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_network::intended::Rules;
use longhaul_shaping::Row;

/// The difference up to which the ends of several hosts count as one.
const SAME_END: Duration = Duration::from_secs(2);

impl ConnectedTestbed {
    /// Returns `true` if all agents keep the members and baselines, and outlast leases for rules.
    pub(crate) fn has_members(&self) -> bool {
        self.testbed
            .layout()
            .is_some_and(|layout| layout.outdated.is_empty())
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
    pub fn layout_warnings(&self) -> Vec<String> {
        self.testbed
            .layout()
            .map_or_else(Vec::new, |layout| layout.warnings.clone())
    }

    /// Returns the list of members that hold delays or rules, but that this command does not name.
    pub fn unnamed_members(&mut self) -> Result<Option<String>, TestbedError> {
        if self.testbed.member_hosts().is_none() {
            return Ok(None);
        }
        let statuses = self.testbed.statuses()?;
        let statuses: Vec<&NodeStatus> = statuses.iter().flatten().collect();
        let names = unnamed_holders(&self.scope(), &statuses);
        Ok((!names.is_empty()).then(|| list(&names, &statuses)))
    }

    /// Finds the nodes that lack delays although the testbed should have some, each with the
    /// reason. A node that did not answer has no status.
    pub fn undelayed<'a>(
        &self,
        adapter_status: &AdapterStatus,
        statuses: impl IntoIterator<Item = Option<&'a NodeStatus>>,
    ) -> BTreeMap<NodeIndex, String> {
        let statuses: Vec<Option<&NodeStatus>> = statuses.into_iter().collect();
        let agents: Vec<(NodeIndex, &NodeStatus)> = (0..)
            .zip(&statuses)
            .filter(|(node, _)| self.testbed.has_agent(*node))
            .filter_map(|(node, status)| Some((node, (*status)?)))
            .collect();
        let rules =
            Rules::newest(statuses.iter().flatten().map(|status| &status.row)).unwrap_or_default();
        let expects_network = adapter_status.expects_delays && !rules.is_standalone();
        let expected = network_members(self.nodes(), agents.iter().map(|(_, status)| *status));
        let stale = left_behind(self.nodes(), &agents).into_iter().map(|(node, peer)| (node, format!("an earlier network, which `{peer}` has left; apply the delays to all, or clear this host")));
        let lacking = agents.into_iter().filter(|(node, status)| {
            if expects_network || expected.contains(&self.nodes()[*node].name) {
                return !has_network(status);
            }
            // A newcomer needs the network too, unless an overlapping list has given it rules.
            if !expected.is_empty() {
                return !has_network(status)
                    && Rules::newest([&status.row]).is_ok_and(|own| own.is_empty());
            }
            // Without a network, only the nodes that a rule changes need to have anything.
            !has_delays(status)
                && !rules.is_empty()
                && rules
                    .row(&self.scope(), *node, &Row::default())
                    .applied
                    .is_some()
        });
        lacking
            .map(|(node, _)| (node, UNDELAYED.to_owned()))
            .chain(stale)
            .collect()
    }
}

impl NodeListing {
    /// Returns the times at which the applied networks end by themselves, with their nodes.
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
                (group[0].1, names)
            })
            .collect()
    }
}

pub(super) fn network_ends(
    statuses: &[Result<NodeStatus, String>],
) -> BTreeMap<NodeIndex, SystemTime> {
    statuses
        .iter()
        .enumerate()
        .filter_map(|(node, status)| {
            let end_ms = status.as_ref().ok()?.member.as_ref()?.end_ms?;
            Some((node, SystemTime::UNIX_EPOCH + Duration::from_millis(end_ms)))
        })
        .collect()
}
