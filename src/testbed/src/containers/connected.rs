//! The state that is kept when a Compose project's containers change and longhaul reconnects to
//! them.

use super::ledger::run_of;
use super::overrides::{Key, Overrides};
use super::roster::Roster;
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::topology::Node;
use longhaul_shaping::Row;
use std::collections::BTreeSet;

/// A snapshot of a Compose project's nodes, taken when longhaul connected to them.
pub(super) struct Connected {
    pub(super) roster: Roster,
    /// The interfaces of each container. They change when the container leaves a network and
    /// rejoins it.
    pub(super) interfaces: Vec<BTreeSet<String>>,
    pub(super) nodes: Vec<Node>,
    /// Each node's impairments according to the delay table, without manual changes.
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

/// Records the manual changes on the nodes that are in both this connection and `current`, using
/// their `statuses` in the latter. Returns `true` if there are at least two such nodes and all of
/// them have had their delays cleared.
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
