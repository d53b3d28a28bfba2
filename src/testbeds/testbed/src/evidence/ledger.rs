//! The faults of a job, each with its effect. Performs no I/O.

use std::collections::BTreeMap;

use super::FaultRecord;
use super::named_servers::{HostNames, IdleServers};
use longhaul_agent::protocol::RejectionTally;
use longhaul_core::topology::NodeIndex;
use longhaul_network::intended::{ActiveFault, AffectedServices, FaultCommand, PacketClass};
use longhaul_shaping::TransportProtocol;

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
    /// The record of each rejection by its key, with the connections that each server has counted.
    rejections: BTreeMap<String, (usize, BTreeMap<usize, u64>)>,
    /// The idle servers by the index of their record.
    idle: BTreeMap<usize, IdleServers>,
    /// The TCP segments whose acknowledgements have met a fault, by the index of its record.
    acknowledged: BTreeMap<usize, u64>,
    pub(super) host_names: HostNames,
}

impl FaultLedger {
    pub(super) fn records(&self) -> Vec<FaultRecord> {
        let mut records = self.records.clone();
        for (index, servers) in &self.idle {
            records[*index].idle_servers = servers.list();
        }
        for (index, segments) in &self.acknowledged {
            if records[*index].affected == 0 {
                records[*index].affected = *segments;
            }
        }
        records
    }

    pub(super) fn add(&mut self, path: (NodeIndex, NodeIndex), class: PacketClass, packets: u64) {
        if packets == 0 {
            return;
        }
        for index in self.meet(path, class) {
            self.records[index].affected += packets;
        }
        // A fault in the other direction reaches the sender through its acknowledgements.
        if class.protocol == TransportProtocol::Tcp.number() {
            for index in self.meet((path.1, path.0), class.reversed()) {
                *self.acknowledged.entry(index).or_default() += packets;
            }
        }
    }

    /// Returns the records of the faults that affect these packets, and marks their server as used.
    fn meet(&mut self, path: (NodeIndex, NodeIndex), class: PacketClass) -> Vec<usize> {
        let mut matching: Vec<usize> = self
            .open
            .iter()
            .filter(|open| {
                open.paths
                    .iter()
                    .filter_map(|paths| paths.get(&path))
                    .any(|services| services.includes(class))
            })
            .map(|open| open.index)
            .collect();
        // A partition of some ports hides a `set` only for these ports.
        let is_cut = matching
            .iter()
            .any(|index| self.records[*index].command == FaultCommand::Partition);
        matching.retain(|index| !is_cut || self.records[*index].command != FaultCommand::Set);
        for index in &matching {
            if let Some(idle) = self.idle.get_mut(index) {
                idle.note_packets(class);
            }
        }
        matching
    }

    /// Enters a fault whose effect was counted elsewhere. It replaces its own active record.
    pub(super) fn enter(&mut self, record: FaultRecord) {
        let known = self
            .records
            .iter()
            .position(|known| known.is_active && known.fault == record.fault);
        match known {
            Some(index) => self.records[index] = record,
            None => self.records.push(record),
        }
    }

    pub(super) fn allow_idle(&mut self, first: usize) {
        for record in self.records.iter_mut().skip(first) {
            record.requires_traffic = false;
        }
    }

    pub(super) fn count_rejection(&mut self, server: usize, tally: &RejectionTally) {
        let Some((index, servers)) = self.rejections.get_mut(&tally.key) else {
            return;
        };
        servers.insert(server, tally.total);
        let record = &mut self.records[*index];
        record.affected = servers.values().sum();
        if tally.uncounted.is_some() {
            record.uncounted.clone_from(&tally.uncounted);
        }
        if let Some(idle) = self.idle.get_mut(index) {
            for server in &tally.used_servers {
                idle.note_rejected(*server);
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
        for group in new.chunk_by(|a, b| {
            a.command == b.command
                && !matches!(a.command, FaultCommand::Timeline | FaultCommand::Reject)
        }) {
            if group[0].command == FaultCommand::Reject {
                let entry = (self.records.len(), BTreeMap::new());
                self.rejections.insert(group[0].key.clone(), entry);
            }
            let record = FaultRecord::new(group[0].command, &describe(group), 0);
            // A timeline may return to its faults any number of times.
            let earlier = self.records.iter().position(|known| {
                known.command == FaultCommand::Timeline && known.fault == record.fault
            });
            self.open.push(OpenRecord {
                index: earlier.unwrap_or(self.records.len()),
                rules: group.iter().copied().map(identify).collect(),
                paths: Vec::new(),
            });
            if earlier.is_none() {
                let servers = IdleServers::new(group, &self.host_names);
                self.idle.insert(self.records.len(), servers);
                self.records.push(record);
            }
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
    parts.collect::<Vec<_>>().join("; ")
}
