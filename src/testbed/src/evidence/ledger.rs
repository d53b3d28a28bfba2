//! Credits packets to the faults on their paths. Performs no I/O.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use longhaul_core::sanitize::OneLine;
use longhaul_core::topology::NodeIndex;
use longhaul_network::intended::{ActiveFault, AffectedServices, FaultCommand, PacketClass};

/// One partition or `set`, from its start to its end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultRecord {
    pub command: FaultCommand,
    /// The fault in words, such as `partition between a and b`.
    pub fault: String,
    pub packets: u64,
    #[serde(rename = "active")]
    pub is_active: bool,
    /// The reason why `packets` may be too low.
    pub uncounted: Option<String>,
}

impl fmt::Display for FaultRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` ", OneLine(&self.fault))?;
        match (self.packets, &self.uncounted) {
            (0, Some(why)) => write!(
                f,
                "may have met no traffic, as nftables could not count it ({why})"
            ),
            (0, None) => f.write_str("met no traffic"),
            (1, None) => f.write_str("affected 1 packet"),
            (count, None) => write!(f, "affected {count} packets"),
            (count, Some(_)) => write!(f, "affected {count} or more packets"),
        }
    }
}

/// A record whose command still has a rule in force.
struct OpenRecord {
    index: usize,
    /// The keys and effects of those rules.
    rules: Vec<(String, Option<String>)>,
    paths: Vec<BTreeMap<(NodeIndex, NodeIndex), AffectedServices>>,
}

#[derive(Default)]
pub(super) struct FaultLedger {
    records: Vec<FaultRecord>,
    open: Vec<OpenRecord>,
}

impl FaultLedger {
    pub(super) fn records(&self) -> &[FaultRecord] {
        &self.records
    }

    pub(super) fn add(&mut self, path: (NodeIndex, NodeIndex), class: PacketClass, packets: u64) {
        for open in &self.open {
            let mut services = open.paths.iter().filter_map(|paths| paths.get(&path));
            if services.any(|services| services.includes(class)) {
                self.records[open.index].packets += packets;
            }
        }
    }

    pub(super) fn mark_uncounted(&mut self, sender: NodeIndex, why: &str) {
        for open in self.open.iter().filter(|open| {
            open.paths
                .iter()
                .flat_map(BTreeMap::keys)
                .any(|(from, _)| *from == sender)
        }) {
            self.records[open.index].uncounted = Some(why.to_owned());
        }
    }

    /// Takes the faults that are in force after a command or a change of the nodes. The new ones
    /// come from that one command, and so make one record.
    pub(super) fn switch(&mut self, faults: &[ActiveFault]) {
        let identify = |fault: &ActiveFault| (fault.key.clone(), fault.effect.clone());
        let new: Vec<_> = faults
            .iter()
            .filter(|fault| {
                !self
                    .open
                    .iter()
                    .any(|open| open.rules.contains(&identify(fault)))
            })
            .collect();
        for group in new.chunk_by(|a, b| a.command == b.command) {
            self.open.push(OpenRecord {
                index: self.records.len(),
                rules: group.iter().copied().map(identify).collect(),
                paths: Vec::new(),
            });
            self.records.push(FaultRecord {
                command: group[0].command,
                fault: describe(group),
                packets: 0,
                is_active: true,
                uncounted: None,
            });
        }
        for open in &mut self.open {
            open.rules
                .retain(|(key, _)| faults.iter().any(|fault| fault.key == *key));
            let own = faults
                .iter()
                .filter(|fault| open.rules.iter().any(|(key, _)| fault.key == *key));
            open.paths = own.map(|fault| fault.paths.clone()).collect();
            self.records[open.index].is_active = !open.rules.is_empty();
        }
        self.open.retain(|open| !open.rules.is_empty());
    }
}

fn describe(group: &[&ActiveFault]) -> String {
    let parts = group.chunk_by(|a, b| a.target == b.target).map(|same| {
        let effects: Vec<_> = same
            .iter()
            .filter_map(|fault| fault.effect.as_deref())
            .collect();
        let separator = if effects.is_empty() { "" } else { ": " };
        format!("{}{separator}{}", same[0].target, effects.join(", "))
    });
    let command = match group[0].command {
        FaultCommand::Partition => "partition",
        FaultCommand::Set => "set",
    };
    format!("{command} {}", parts.collect::<Vec<_>>().join("; "))
}
