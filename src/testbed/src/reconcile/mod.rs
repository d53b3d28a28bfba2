//! Compares what each node should have with what it has. Performs no I/O.
//!
//! A node should have its row of the applied network, all rules whose commands have named it, and
//! the current addresses of its peers. `status` prints the [`Drift`], a holder applies the
//! [`HeldDelays::repairs`], and each change of the rules starts from the same desired state.

mod held_delays;
#[cfg(test)]
mod simulation;

use std::collections::BTreeMap;

pub use self::held_delays::{HeldDelays, Repair};
use crate::membership::{
    MemberRole, Membership, has_network, is_replaying, left_behind, network_members,
};
use crate::port::unreachable_nodes::keep_other_paths;
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::topology::{Node, NodeIndex, NodeName};
use longhaul_network::intended::{Expiry, NameScope, RuleError, Rules};
use longhaul_shaping::Row;

/// The way in which a node differs from its desired state. The text follows "the node has".
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Drift {
    #[error("no delays, although the testbed has some; apply them again, or repeat `clear`")]
    NoDelays,
    #[error(
        "an earlier network, which `{0}` has left; apply the delays to all, or clear this host"
    )]
    EarlierNetwork(NodeName),
    #[error("missed a change that its peers have; the next `set`, `partition` or `heal` adds it")]
    MissedChange,
    #[error("other rules than its peers list; repeat the last changes, or `clear` the hosts")]
    OtherRules,
    #[error("outdated addresses of `{0}`; the next `set`, `partition` or `heal` updates them")]
    OldAddress(NodeName),
    #[error("no delays on {0}, which now leads to a peer")]
    NewRoute(String),
}

/// The nodes of a testbed that have answered.
pub struct Observation {
    /// All nodes that the command names, with their current addresses.
    scope: NameScope,
    pub(crate) nodes: Vec<ObservedNode>,
    now: Expiry,
}

pub(crate) struct ObservedNode {
    pub(crate) node: NodeIndex,
    pub(crate) status: NodeStatus,
    pub(crate) membership: Option<Membership>,
    pub(crate) rules: Rules,
}

impl ObservedNode {
    /// Returns `false` if the node was cleared or given another network since it met `peer`. It
    /// must not get old rules back then.
    fn knows(&self, peer: &NodeName) -> bool {
        self.status.backend.is_some()
            && self.membership.as_ref().is_none_or(|known| {
                known
                    .find(peer)
                    .is_some_and(|member| member.role != MemberRole::Former)
            })
    }

    /// Returns the `named` nodes, followed by the other members that this one knows.
    pub(crate) fn scope(&self, named: &NameScope) -> NameScope {
        self.membership
            .as_ref()
            .map_or_else(|| named.clone(), |known| known.extend(named))
    }

    /// Returns the node's row with the addresses that `nodes` have now.
    pub(crate) fn readdressed(&self, nodes: &[Node]) -> Row {
        match &self.membership {
            Some(known) => known.readdress(&self.status.row, nodes),
            None => self.status.row.clone(),
        }
    }

    /// Returns the row that the node should have under `rules`.
    pub(crate) fn desired_row(&self, rules: &Rules, named: &NameScope) -> Row {
        let scope = self.scope(named);
        let base = self.readdressed(&scope.nodes);
        let mut row = rules.row(&scope, self.node, &base);
        keep_other_paths(&mut row, &base, &scope.nodes);
        if is_replaying(&self.status) {
            row.rules = Some(rules.for_replay(&scope, self.node).into());
        }
        row
    }
}

impl Observation {
    pub fn new(
        scope: NameScope,
        statuses: impl IntoIterator<Item = (NodeIndex, NodeStatus)>,
        now: Expiry,
    ) -> Result<Self, RuleError> {
        let mut nodes = Vec::new();
        for (node, status) in statuses {
            nodes.push(ObservedNode {
                node,
                membership: Membership::read(&status),
                rules: Rules::stored_in(&status.row)?,
                status,
            });
        }
        Ok(Self { scope, nodes, now })
    }

    pub(crate) fn name(&self, observed: &ObservedNode) -> &NodeName {
        &self.scope.nodes[observed.node].name
    }

    /// Returns a node's rules with the changes that named it, but only reached its peers.
    pub(crate) fn desired_rules(&self, observed: &ObservedNode) -> Rules {
        let peers = self
            .nodes
            .iter()
            .filter(|peer| observed.knows(self.name(peer)));
        observed
            .rules
            .caught_up(self.name(observed), peers.map(|peer| &peer.rules))
    }

    /// Returns the nodes that differ from their desired state. `expects_network` is true if a
    /// record outside the nodes says that they should have delays.
    pub fn differences(&self, expects_network: bool) -> BTreeMap<NodeIndex, Drift> {
        let statuses: Vec<_> = self
            .nodes
            .iter()
            .map(|observed| (observed.node, &observed.status))
            .collect();
        let listed =
            Rules::newest(statuses.iter().map(|(_, status)| &status.row)).unwrap_or_default();
        let members = network_members(
            &self.scope.nodes,
            statuses.iter().map(|(_, status)| *status),
        );
        let mut left = left_behind(&self.scope.nodes, &statuses);

        let mut differences = BTreeMap::new();
        for observed @ ObservedNode { node, status, .. } in &self.nodes {
            let lacks_delays = if has_network(status) {
                false
            } else if expects_network && !listed.is_standalone()
                || members.contains(self.name(observed))
            {
                true
            } else if members.is_empty() {
                // Without a network, only the nodes that a rule changes need to have anything.
                status.backend.is_none()
                    && listed
                        .row(&self.scope, *node, &Row::default())
                        .applied
                        .is_some()
            } else {
                // A newcomer needs the network too, unless an overlapping list has given it rules.
                Rules::newest([&status.row]).is_ok_and(|own| own.is_empty())
            };

            let drift = match left.remove(node) {
                Some(peer) => Some(Drift::EarlierNetwork(peer)),
                None if lacks_delays && listed.is_standalone() && members.is_empty() => {
                    Some(Drift::OtherRules)
                }
                None if lacks_delays => Some(Drift::NoDelays),
                // Other testbeds have a process that gives all nodes the same rules.
                None if observed.membership.is_none() => None,
                None => self
                    .drift(observed, &self.desired_rules(observed))
                    .or_else(|| {
                        self.lacks_listed_rules(observed, &listed)
                            .then_some(Drift::OtherRules)
                    }),
            };
            differences.extend(drift.map(|drift| (*node, drift)));
        }
        differences
    }

    /// Returns `true` if a node without a network disagrees with the rules of all nodes. Such a
    /// node loses its journal with its last rule, so no journal need show the difference.
    fn lacks_listed_rules(&self, observed: &ObservedNode, listed: &Rules) -> bool {
        if has_network(&observed.status) {
            return false;
        }

        let [own, listed] = [&observed.rules, listed].map(|rules| self.effect(observed, rules));
        own.downlink != listed.downlink
            || self
                .scope
                .nodes
                .iter()
                .any(|peer| own.to_node(peer) != listed.to_node(peer))
    }

    /// Compares a node that has delays with its `desired` rules and its peers' addresses.
    fn drift(&self, observed: &ObservedNode, desired: &Rules) -> Option<Drift> {
        if !desired.is_alike(&observed.rules)
            && self.effect(observed, desired) != self.effect(observed, &observed.rules)
        {
            return Some(Drift::MissedChange);
        }

        let known = observed.membership.as_ref()?;
        let moved = self.scope.nodes.iter().find(|peer| {
            known
                .find(&peer.name)
                .is_some_and(|member| !has_same_addresses(&member.node, peer))
                && observed.readdressed(std::slice::from_ref(peer)).paths
                    != observed.status.row.paths
        })?;
        Some(Drift::OldAddress(moved.name.clone()))
    }

    /// Returns the impairments that `rules` give a node now.
    fn effect(&self, observed: &ObservedNode, rules: &Rules) -> Row {
        let mut rules = rules.clone();
        rules.expire(self.now, None);
        Row {
            rules: None,
            applied: None,
            ..observed.desired_row(&rules, &self.scope)
        }
    }
}

fn has_same_addresses(a: &Node, b: &Node) -> bool {
    let [a, b] = [a, b].map(|node| std::collections::BTreeSet::from_iter(node.prefixes()));
    a == b
}
