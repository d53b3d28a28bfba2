//! Finds the nodes whose state at the end of a history is unknown, or differs from that of others.

use std::collections::{BTreeMap, BTreeSet};

use super::{ClientOperation, OperationAction, Outcome};

/// The gaps in the reads that follow the last acknowledged write of each key.
#[derive(Debug, Default)]
pub(super) struct FinalReads<'a> {
    /// The nodes that were asked for a key, but have answered no such read of it.
    pub(super) unread: BTreeSet<&'a str>,
    /// An attempt at such a read on one of these nodes.
    pub(super) failed: Option<usize>,
    /// True if two nodes end with different sets.
    pub(super) have_diverged: bool,
}

impl<'a> FinalReads<'a> {
    pub(super) fn new(operations: &'a [ClientOperation]) -> Self {
        let mut last_writes = BTreeMap::new();
        for write in operations.iter().filter(|one| one.is_acknowledged_write()) {
            let end = last_writes.entry(&write.key).or_insert(write.end);
            *end = end.max(write.end);
        }
        let mut served = BTreeSet::new();
        let mut failed = BTreeMap::new();
        let mut last_reads = BTreeMap::new();
        for (index, one) in operations.iter().enumerate() {
            let Some(last_write) = last_writes.get(&one.key) else {
                continue;
            };
            let replica = (&one.key, one.node.as_deref().unwrap_or_default());
            let is_final = one.written().is_none() && one.start >= *last_write;
            match (is_final, one.outcome) {
                (true, Outcome::Ok) => {
                    let last = last_reads.entry(replica).or_insert(one);
                    if one.start >= last.start {
                        *last = one;
                    }
                }
                (true, _) => {
                    failed.insert(replica, index);
                }
                (false, Outcome::Ok) => {
                    served.insert(replica);
                }
                (false, _) => {}
            }
        }
        served.extend(failed.keys());
        served.retain(|replica| !last_reads.contains_key(replica));
        let mut sets = BTreeMap::new();
        let have_diverged = last_reads.values().any(|read| {
            let OperationAction::Read(value, Some(_)) = &read.action else {
                return false;
            };
            let elements = value.elements().map(BTreeSet::from_iter);
            *sets.entry(&read.key).or_insert_with(|| elements.clone()) != elements
        });
        Self {
            unread: served.iter().map(|(_, node)| *node).collect(),
            failed: served
                .iter()
                .find_map(|replica| failed.get(replica).copied()),
            have_diverged,
        }
    }
}
