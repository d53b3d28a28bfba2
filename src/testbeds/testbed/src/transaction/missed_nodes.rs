//! Describes the nodes and paths that a change has not reached. Performs no I/O.

use std::collections::BTreeSet;

use super::RuleEdit;
use super::store::AbsentNodes;
use crate::membership::{list, unnamed_holders};
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::topology::{Node, NodeName};
use longhaul_network::intended::{RuleChange, Rules};

/// Returns the `absent` nodes that may come back with their rules, unlike a stopped container.
pub(super) fn unreachable(nodes: &[Node], absent: &AbsentNodes) -> BTreeSet<NodeName> {
    absent
        .iter()
        .filter(|(_, absence)| absence.may_return)
        .map(|(node, _)| nodes[*node].name.clone())
        .collect()
}

/// Returns a note for each `absent` node. A container that has exited gets the rules when it
/// starts.
pub(super) fn absence_notes(edit: &RuleEdit<'_>, absent: &AbsentNodes) -> Vec<String> {
    let missed = absent
        .iter()
        .filter(|(_, absence)| absence.is_down || !absence.has_exited);
    let notes = missed.map(|(node, absence)| {
        let name = &edit.scope.nodes[*node].name;
        let state = if absence.is_down {
            "is down or unreachable".to_owned()
        } else {
            format!("has failed ({})", absence.failure.message)
        };
        let rest = if edit.change_is(RuleChange::only_removes) && absence.may_return {
            ", and may still hold earlier ones"
        } else {
            ""
        };
        format!("`{name}` {state}, so it did not receive this change{rest}")
    });
    notes.collect()
}

/// Names the members that the hosts with these `statuses` know, but the command has not named.
pub(super) fn unnamed_note(edit: &RuleEdit<'_>, statuses: &[&NodeStatus]) -> Option<String> {
    let others = unnamed_holders(&edit.scope, statuses);
    (!others.is_empty()).then(|| {
        format!(
            "further members keep what they have, as they were not named: {}",
            list(&others, statuses)
        )
    })
}

pub(super) fn describe_unhealed(
    names: &BTreeSet<NodeName>,
    statuses: &[&NodeStatus],
) -> Option<String> {
    (!names.is_empty()).then(|| {
        format!(
            "{} may still hold a partition; repeat this command when they are in the list and reachable",
            list(names, statuses)
        )
    })
}

pub(super) fn describe_uncleared(
    names: &BTreeSet<NodeName>,
    statuses: &[&NodeStatus],
) -> Option<String> {
    (!names.is_empty()).then(|| {
        format!(
            "{} may still hold a part of a removed rule; repeat this command when they are in the list and reachable",
            list(names, statuses)
        )
    })
}

/// Returns the paths of a new partition that have an end which is `absent`, or has not started.
/// `earlier` are the rules before it.
pub(super) fn pending_paths(
    edit: &RuleEdit<'_>,
    earlier: &Rules,
    absent: &AbsentNodes,
) -> Vec<[NodeName; 2]> {
    let Some((change, regions)) = edit.change.filter(|(change, _)| change.cuts()) else {
        return Vec::new();
    };

    let mut scope = edit.scope.clone();
    for member in &edit.scope.absent {
        let name = member.name.as_str();
        let mut known = scope.members.iter();
        if !known.any(|other| other.name == member.name || other.service.as_deref() == Some(name)) {
            scope.members.push(member.clone());
            scope.nodes.push(Node {
                name: member.name.clone(),
                ipv4: None,
                ipv6: None,
                networks: Vec::new(),
            });
        }
    }

    let is_missing = |node| node >= edit.scope.nodes.len() || absent.contains_key(&node);
    let paths = earlier.clone().record(change, &scope, regions, &[]);
    paths
        .unwrap_or_default()
        .into_iter()
        .filter(|(from, to)| is_missing(*from) || is_missing(*to))
        .map(|(from, to)| [from, to].map(|node| scope.nodes[node].name.clone()))
        .collect()
}
