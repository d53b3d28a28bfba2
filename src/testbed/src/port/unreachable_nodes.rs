//! The members that a change cannot reach at the moment.

use std::collections::BTreeSet;

use super::RuleEdit;
use crate::Testbed;
use longhaul_core::topology::{Node, NodeIndex, NodeName};
use longhaul_network::intended::Rules;
use longhaul_shaping::{PacketSelector, Row, RowPath};

/// Makes `row` keep its paths to addresses that none of `nodes` has, such as those of a host that
/// is down. Rules cannot select them, so they would otherwise fall back to the base.
pub(crate) fn keep_other_paths(row: &mut Row, before: &Row, nodes: &[Node]) {
    let known: BTreeSet<_> = nodes.iter().flat_map(Node::prefixes).collect();
    let is_other = |path: &RowPath| {
        path.selectors
            .iter()
            .all(|PacketSelector { prefix, .. }| !known.contains(prefix))
    };
    let kept: Vec<&RowPath> = before.paths.iter().filter(|path| is_other(path)).collect();
    if row
        .paths
        .iter()
        .filter(|path| is_other(path))
        .eq(kept.iter().copied())
    {
        return;
    }
    row.paths.retain(|path| !is_other(path));
    row.paths.extend(kept.into_iter().cloned());
    row.applied
        .get_or_insert_with(|| Box::new(before.as_applied().clone()));
}

/// Returns the paths of a partition that have an end which is not present.
pub(super) fn pending_paths(
    edit: &RuleEdit<'_>,
    mut rules: Rules,
    is_present: impl Fn(&NodeIndex) -> bool,
) -> Vec<[NodeName; 2]> {
    if !edit.change.cuts() {
        return Vec::new();
    }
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
    let paths = rules.record(edit.change, &scope, edit.regions, &[]);
    paths
        .unwrap_or_default()
        .into_iter()
        .filter(|(from, to)| !is_present(from) || !is_present(to))
        .map(|(from, to)| [from, to].map(|node| scope.nodes[node].name.clone()))
        .collect()
}

/// Returns a note for each node that is down.
pub(super) fn notes(testbed: &dyn Testbed) -> Vec<String> {
    let nodes = testbed.nodes().iter().enumerate();
    nodes
        .filter(|(node, _)| testbed.is_down(*node))
        .map(|(_, Node { name, .. })| {
            format!("`{name}` is down or unreachable, so it did not receive this change")
        })
        .collect()
}

/// Returns a note on the paths between this number of hosts without an agent, if there are any.
pub fn agentless_note(hosts: usize) -> Option<String> {
    (hosts > 1).then(|| {
        format!(
            "note: {hosts} hosts have only an `address` and no agent, so the paths between them are \
             neither delayed nor measured"
        )
    })
}
