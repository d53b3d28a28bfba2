//! Applies committed migrations to a manager's view of service placement, and takes and restores
//! Raft snapshots.

use super::{DomainManager, ManagerEvent, ManagerOutput};
use crate::committed_migrations::{CommittedMigrations, ServiceLookupResult};
use crate::raft::LogEntry;
use crate::{Migration, NamedMigration};
use longhaul_core::units::Moment;

/// Number of committed entries between snapshots.
const SNAPSHOT_INTERVAL: u64 = 200;

/// Snapshot interval used while the group may contain version 1 managers, which cannot read
/// snapshots.
const LEGACY_SNAPSHOT_INTERVAL: u64 = 10_000;

impl DomainManager {
    /// Returns the services whose committed migrations do not match this manager's application
    /// definition, each with the reason.
    pub fn unmatched(&self) -> impl Iterator<Item = (&String, String)> {
        self.committed.services().filter_map(|service| {
            match self.committed.fit(service, &self.settings.domains)? {
                ServiceLookupResult::Not(message) => Some((service, message)),
                ServiceLookupResult::At(..) => None,
            }
        })
    }

    pub(super) fn apply(&mut self, entry: &LogEntry, out: &mut Vec<ManagerOutput>) {
        if entry.data.is_empty() {
            return;
        }
        if let Ok(step) = longhaul_core::json::from_slice(&entry.data) {
            return self.apply_step(entry.index, step, out);
        }
        match NamedMigration::read(&entry.data) {
            Some(named) if self.committed.apply(&named) => {
                self.settle(&named.service, out);
            }
            Some(_) => {}
            None => {
                let index = entry.index;
                let message = format!("skipping log entry {index}, which cannot be read");
                self.warn(message, out);
            }
        }
    }

    /// Restores the replicated state from a snapshot. Returns `false` if the snapshot cannot be
    /// parsed.
    pub(super) fn restore(&mut self, snapshot: &LogEntry, out: &mut Vec<ManagerOutput>) -> bool {
        let Some((committed, ledger)) = CommittedMigrations::read(&snapshot.data) else {
            return false;
        };
        self.committed = committed;
        self.ledger = ledger;
        let services: Vec<String> = self.committed.services().cloned().collect();
        for service in services {
            self.settle(&service, out);
        }
        true
    }

    /// Updates the local placement of `service` to its committed domain. Warns if that does not
    /// match this manager's application definition.
    pub(super) fn settle(&mut self, service: &str, out: &mut Vec<ManagerOutput>) {
        let domains = &self.settings.domains;
        let contradiction = self.committed.contradiction(service, domains);
        match self.committed.fit(service, domains) {
            Some(ServiceLookupResult::At(service, to)) if self.locations.real[service] != to => {
                let migration = Migration {
                    service,
                    from: self.locations.real[service],
                    to,
                };
                self.locations.apply(&domains.links, migration);
                self.vetoed.clear();
                out.push(ManagerOutput::Event(ManagerEvent::Committed(migration)));
            }
            Some(ServiceLookupResult::Not(message)) => self.warn(message, out),
            _ => {}
        }
        if let Some(message) = contradiction {
            self.warn(message, out);
        }
    }

    /// Compacts the log if enough entries were applied since the last snapshot.
    pub(super) fn take_snapshot(&mut self, now: Moment, out: &mut Vec<ManagerOutput>) {
        let is_understood =
            self.codec.all_support_latest(self.settings.own) || self.raft.snapshot().index > 0;
        let interval = if is_understood {
            SNAPSHOT_INTERVAL
        } else {
            LEGACY_SNAPSHOT_INTERVAL
        };
        if self.raft.applied() >= self.raft.snapshot().index + interval {
            let mut raft_outputs = Vec::new();
            self.raft
                .compact(self.committed.write(&self.ledger), &mut raft_outputs);
            self.handle_raft_outputs(now, raft_outputs, out);
        }
    }
}
