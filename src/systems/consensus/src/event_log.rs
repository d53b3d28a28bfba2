//! [`EventRecord`]: an entry of a manager's event log, with names instead of indices.

use serde::{Deserialize, Serialize};

use crate::manager::ManagerEvent;
use crate::{DomainModel, Migration};

/// An entry in a manager's event log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EventRecord {
    /// Time of the event, in nanoseconds on the machine's monotonic clock.
    pub at_ns: u64,
    /// Domain of the manager that logged the event.
    pub manager: String,
    #[serde(flatten)]
    pub happened: NamedEvent,
}

/// An event as observed by one manager, with names instead of indices.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", tag = "event")]
pub enum NamedEvent {
    /// The leader changed. `leader` is `None` if there is no leader.
    Leader { leader: Option<String>, term: u64 },
    /// The manager proposed a migration and requested votes.
    Proposed(NamedMigration),
    /// The manager of domain `by` voted for or against the proposed migration.
    Voted { by: String, yes: bool },
    /// The migration was rejected, or too few managers voted in time.
    Rejected(NamedMigration),
    /// The migration is committed, and its service has moved.
    Committed(NamedMigration),
    /// The manager is the leader and has no migration to propose.
    Idle,
    /// The manager of another domain has joined.
    Joined { domain: String },
    /// The manager of another domain has left or failed.
    Gone { domain: String },
    /// A problem that needs an operator's attention.
    Warning { text: String },
}

/// A migration that identifies its service and domains by name instead of by index.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedMigration {
    pub service: String,
    pub from: String,
    pub to: String,
}

impl NamedMigration {
    /// Converts a migration from indices to names.
    pub(crate) fn new(domains: &DomainModel, migration: Migration) -> Self {
        Self {
            service: domains.services[migration.service].clone(),
            from: domains.names[migration.from].clone(),
            to: domains.names[migration.to].clone(),
        }
    }

    /// Parses a migration from the data of a Raft log entry.
    pub(crate) fn read(data: &[u8]) -> Option<Self> {
        longhaul_core::json::from_slice(data).ok()
    }

    /// Serializes the migration as the data of a Raft log entry.
    pub(crate) fn write(&self) -> Vec<u8> {
        // Serializing three strings cannot fail.
        serde_json::to_vec(self).unwrap_or_default()
    }

    /// Converts the migration to indices, or returns `None` if a name is unknown.
    pub(crate) fn migration(&self, domains: &DomainModel) -> Option<Migration> {
        Some(Migration {
            service: domains.service(&self.service)?,
            from: domains.domain(&self.from)?,
            to: domains.domain(&self.to)?,
        })
    }
}

impl NamedEvent {
    /// Converts an event from indices to names.
    pub fn new(domains: &DomainModel, event: ManagerEvent) -> Self {
        let name = |domain: usize| domains.names[domain].clone();
        match event {
            ManagerEvent::Leader { domain, term } => Self::Leader {
                leader: domain.map(name),
                term,
            },
            ManagerEvent::Proposed(migration) => {
                Self::Proposed(NamedMigration::new(domains, migration))
            }
            ManagerEvent::Voted { by, yes } => Self::Voted { by: name(by), yes },
            ManagerEvent::Rejected(migration) => {
                Self::Rejected(NamedMigration::new(domains, migration))
            }
            ManagerEvent::Committed(migration) => {
                Self::Committed(NamedMigration::new(domains, migration))
            }
            ManagerEvent::Idle => Self::Idle,
            ManagerEvent::Joined { domain } => Self::Joined {
                domain: name(domain),
            },
            ManagerEvent::Gone { domain } => Self::Gone {
                domain: name(domain),
            },
        }
    }

    /// Converts the event to indices. Returns `None` for a warning or if a name is unknown.
    pub fn event(&self, domains: &DomainModel) -> Option<ManagerEvent> {
        Some(match self {
            Self::Leader { leader, term } => ManagerEvent::Leader {
                domain: match leader {
                    Some(name) => Some(domains.domain(name)?),
                    None => None,
                },
                term: *term,
            },
            Self::Proposed(named) => ManagerEvent::Proposed(named.migration(domains)?),
            Self::Voted { by, yes } => ManagerEvent::Voted {
                by: domains.domain(by)?,
                yes: *yes,
            },
            Self::Rejected(named) => ManagerEvent::Rejected(named.migration(domains)?),
            Self::Committed(named) => ManagerEvent::Committed(named.migration(domains)?),
            Self::Idle => ManagerEvent::Idle,
            Self::Joined { domain } => ManagerEvent::Joined {
                domain: domains.domain(domain)?,
            },
            Self::Gone { domain } => ManagerEvent::Gone {
                domain: domains.domain(domain)?,
            },
            Self::Warning { .. } => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn events_round_trip_with_names() {
        let domains = DomainModel {
            names: ["x", "y"].map(str::to_owned).to_vec(),
            services: vec!["a".to_owned()],
            ..DomainModel::default()
        };
        let migration = Migration {
            service: 0,
            from: 1,
            to: 0,
        };
        let leader = ManagerEvent::Leader {
            domain: None,
            term: 3,
        };
        for (event, text) in [
            (leader, r#"{"event":"leader","leader":null,"term":3}"#),
            (
                ManagerEvent::Committed(migration),
                r#"{"event":"committed","service":"a","from":"y","to":"x"}"#,
            ),
            (
                ManagerEvent::Voted { by: 1, yes: false },
                r#"{"event":"voted","by":"y","yes":false}"#,
            ),
            (ManagerEvent::Idle, r#"{"event":"idle"}"#),
            (
                ManagerEvent::Joined { domain: 1 },
                r#"{"event":"joined","domain":"y"}"#,
            ),
        ] {
            let events = NamedEvent::new(&domains, event);
            assert_eq!(serde_json::to_string(&events).unwrap(), text);
            let read: NamedEvent = longhaul_core::json::from_str(text).unwrap();
            assert_eq!(read.event(&domains), Some(event));
        }
        let strange = NamedEvent::Voted {
            by: "z".to_owned(),
            yes: true,
        };
        assert_eq!(strange.event(&domains), None);
    }
}
