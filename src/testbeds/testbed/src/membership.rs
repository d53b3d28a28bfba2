//! Reads from the statuses of nodes which of them belong to a network. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_agent::matrix_owner::MatrixOwner;
use longhaul_agent::membership::MemberRole;
use longhaul_agent::protocol::{NodeStatus, ReplayPhase};
use longhaul_core::topology::{Node, NodeIndex, NodeName};
use longhaul_network::intended::{NameScope, Rules};
use longhaul_shaping::Row;

/// Returns `true` if a node has a network, a replay or rules.
pub const fn has_delays(status: &NodeStatus) -> bool {
    status.backend.is_some() || status.replay.is_some()
}

/// Returns `true` if a node has an applied network, and not only rules.
pub fn has_network(status: &NodeStatus) -> bool {
    status.replay.is_some() || status.backend.is_some() && !status.intent.rules().is_standalone()
}

/// Returns the owner of a host's applied network.
pub fn owner(status: &NodeStatus) -> Option<MatrixOwner> {
    if !has_network(status) {
        return None;
    }
    status.membership()?.owner.clone()
}

/// Returns the members of the networks that are applied to any of the `named` nodes.
pub(crate) fn network_members<'a>(
    nodes: &[Node],
    statuses: impl IntoIterator<Item = &'a NodeStatus>,
) -> BTreeSet<NodeName> {
    let mut names = BTreeSet::new();
    for status in statuses.into_iter().filter(|status| has_network(status)) {
        match status.membership() {
            Some(known) => names.extend(
                known
                    .members
                    .iter()
                    .filter(|member| member.role == MemberRole::Network)
                    .map(|member| member.node.name.clone()),
            ),
            None => names.extend(nodes.iter().map(|node| node.name.clone())),
        }
    }
    names
}

/// Returns the hosts outside `scope` that hold delays or rules, according to those inside.
pub(crate) fn unnamed_holders(scope: &NameScope, statuses: &[&NodeStatus]) -> BTreeSet<NodeName> {
    let mut names = network_members(&scope.nodes, statuses.iter().copied());
    for status in statuses {
        let rules = Rules::newest([status.intent.rules()]);
        let membership = status.membership();
        let former = membership
            .iter()
            .flat_map(|known| &known.members)
            .filter(|member| member.role == MemberRole::Former);
        names.extend(former.map(|member| member.node.name.clone()));
        match membership {
            _ if rules.is_empty() => {}
            Some(membership) => {
                let all = membership.extend(scope);
                let unknown: Vec<_> = (scope.nodes.len()..all.nodes.len())
                    .filter(|node| !names.contains(&all.nodes[*node].name))
                    .collect();
                let senders = unknown
                    .into_iter()
                    .filter(|node| rules.row(&all, *node, &Row::default()) != Row::default());
                names.extend(senders.map(|node| all.nodes[node].name.clone()));
            }
            None => names.extend(rules.members().iter().cloned()),
        }
    }
    names.retain(|name| scope.nodes.iter().all(|node| node.name != *name));
    names
}

/// Finds the nodes that still impair their paths to a peer which has been given a network without
/// them, each with that peer.
pub(crate) fn left_behind(
    nodes: &[Node],
    statuses: &[(NodeIndex, &NodeStatus)],
) -> BTreeMap<NodeIndex, NodeName> {
    let mut found = BTreeMap::new();
    for (peer, status) in statuses {
        let former = status
            .membership()
            .into_iter()
            .flat_map(|known| &known.members)
            .filter(|member| member.role == MemberRole::Former);
        for member in former {
            let own = statuses
                .iter()
                .find(|(node, _)| nodes[*node].name == member.node.name);
            if let Some((node, status)) = own
                && !status.intent.base().to_node(&nodes[*peer]).all.is_nothing()
            {
                found.insert(*node, nodes[*peer].name.clone());
            }
        }
    }
    found
}

/// Formats members as `--hosts` takes them.
pub(crate) fn list(names: &BTreeSet<NodeName>, statuses: &[&NodeStatus]) -> String {
    let members = statuses
        .iter()
        .filter_map(|status| status.membership())
        .flat_map(|known| &known.members);
    let targets: BTreeMap<NodeName, String> = members
        .filter_map(|member| Some((member.node.name.clone(), member.target.clone()?)))
        .collect();
    let entries: Vec<String> = names
        .iter()
        .map(|name| match targets.get(name) {
            Some(target) if target != name.as_str() => format!("{name}={target}"),
            _ => name.to_string(),
        })
        .collect();
    entries.join(",")
}

pub fn is_replaying(status: &NodeStatus) -> bool {
    let phase = status.replay.as_ref().map(|replay| replay.phase);
    matches!(phase, Some(ReplayPhase::Armed | ReplayPhase::Running))
}
