//! Counts the connections that a rejection affects.

use std::collections::BTreeMap;

use super::FaultRecord;
use crate::rejection::{REFUSED, RejectRule};
use longhaul_network::intended::FaultCommand;
use longhaul_tc::nftables::Table;

#[derive(Default)]
pub struct ConnectionTally {
    /// The connections that were open when the rejection reached them.
    pub open: usize,
    /// The attempts that each server has refused, including servers that have exited.
    refused: BTreeMap<u32, u64>,
    pub uncounted: Option<String>,
}

impl ConnectionTally {
    /// Reads the rule's table in each server, and returns the record so far.
    pub fn record<'a>(
        &mut self,
        rule: &RejectRule,
        tables: impl Iterator<Item = (u32, &'a Table)>,
    ) -> FaultRecord {
        for (server, table) in tables.filter(|_| !rule.drops_open) {
            match table
                .counters()
                .map(|mut counters| counters.remove(REFUSED))
            {
                Ok(Some(count)) => {
                    self.refused.insert(server, count);
                }
                Ok(None) => self.uncounted = Some("the node's firewall has no counter".to_owned()),
                Err(error) => self.uncounted = Some(error.to_string()),
            }
        }
        let connections = self.open as u64 + self.refused.values().sum::<u64>();
        FaultRecord {
            is_active: true,
            uncounted: self.uncounted.clone(),
            ..FaultRecord::new(FaultCommand::Reject, &rule.to_string(), connections)
        }
    }
}
