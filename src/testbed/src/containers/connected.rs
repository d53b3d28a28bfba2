//! The state that the reconciler carries from one connection to the next.

use super::ledger::run_of;
use super::overrides::{Key, Overrides};
use super::roster::Roster;
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::topology::Node;
use longhaul_shaping::Row;
use std::collections::BTreeSet;

/// A snapshot of the nodes of one connection, taken when it was opened.
pub(super) struct Connected {
    pub(super) roster: Roster,
    /// The interfaces of each container. They change when the container leaves a network and
    /// rejoins it.
    pub(super) interfaces: Vec<BTreeSet<String>>,
    pub(super) nodes: Vec<Node>,
    /// The rows that the delay table assigned to the nodes.
    pub(super) baseline: Vec<Row>,
}

pub(super) fn keys(roster: &Roster) -> Vec<Key> {
    let containers = roster
        .residents
        .iter()
        .map(|resident| resident.container.name.clone());
    containers
        .chain([String::new()])
        .zip(roster.members())
        .map(|(container, member)| Key {
            group: member
                .region
                .or(member.service)
                .unwrap_or_else(|| container.clone()),
            container,
        })
        .collect()
}

/// Records the overrides of the nodes that are in both connections, using their `statuses` in the
/// `current` one. Returns `true` if there are at least two such nodes and all of them have been
/// cleared.
pub(super) fn learn(
    overrides: &mut Overrides,
    old: &Connected,
    current: &Connected,
    statuses: &[Result<NodeStatus, String>],
) -> bool {
    let keys = keys(&old.roster);
    let mut kept = 0;
    let mut cleared = 0;
    for (node, resident) in current.roster.residents.iter().enumerate() {
        let before = old
            .roster
            .residents
            .iter()
            .position(|known| run_of(known) == run_of(resident))
            .filter(|before| old.interfaces[*before] == current.interfaces[node]);
        match before.zip(statuses[node].as_ref().ok()) {
            Some((_, status)) if status.backend.is_none() => cleared += 1,
            Some((before, status)) => {
                kept += 1;
                overrides.learn(
                    (&old.nodes, &keys),
                    before,
                    &old.baseline[before],
                    &status.row,
                );
            }
            None => {}
        }
    }
    kept == 0 && cleared >= 2
}
