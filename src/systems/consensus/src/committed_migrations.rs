//! [`CommittedMigrations`]: the result of all committed migrations, keyed by service name.
//!
//! It does not depend on a manager's application description, so managers agree on it even if their
//! descriptions differ.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::migration_ledger::MigrationLedger;
use crate::{DomainIndex, DomainModel, NamedMigration, ServiceIndex};

/// The original and the current domain of a migrated service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct ServiceLocation {
    /// The service's declared domain before its first migration.
    first: String,
    now: String,
}

/// All migrated services, by name.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct CommittedMigrations(BTreeMap<String, ServiceLocation>);

/// The result of looking up a migrated service in a manager's application.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ServiceLookupResult {
    At(ServiceIndex, DomainIndex),
    /// The service is unknown or its domain has no manager. Contains a warning message.
    Not(String),
}

impl CommittedMigrations {
    /// Parses a Raft snapshot into the service locations and the execution state of migrations. The
    /// latter is empty if the snapshot omits it.
    pub(crate) fn read(data: &[u8]) -> Option<(Self, MigrationLedger)> {
        let alone = longhaul_core::json::from_slice(data)
            .map(|agreed| (agreed, MigrationLedger::default()));
        alone
            .or_else(|_| longhaul_core::json::from_slice(data))
            .ok()
    }

    pub(crate) fn write(&self, ledger: &MigrationLedger) -> Vec<u8> {
        let written = if *ledger == MigrationLedger::default() {
            serde_json::to_vec(self)
        } else {
            serde_json::to_vec(&(self, ledger))
        };
        // All keys are strings, so this cannot fail.
        written.unwrap_or_default()
    }

    /// Applies a committed migration and returns `true` if it took effect. Every manager ignores a
    /// stale migration.
    pub(crate) fn apply(&mut self, migration: &NamedMigration) -> bool {
        let to = migration.to.clone();
        match self.0.get_mut(&migration.service) {
            Some(placed) if placed.now != migration.from => return false,
            Some(placed) => placed.now = to,
            None => {
                let first = migration.from.clone();
                self.0.insert(
                    migration.service.clone(),
                    ServiceLocation { first, now: to },
                );
            }
        }
        true
    }

    pub(crate) fn services(&self) -> impl Iterator<Item = &String> {
        self.0.keys()
    }

    /// Returns the current domain of a migrated service.
    pub(crate) fn home(&self, service: &str) -> Option<&String> {
        self.0.get(service).map(|placed| &placed.now)
    }

    /// Looks up a migrated service in an application. Returns `None` if it never migrated.
    pub(crate) fn fit(&self, service: &str, domains: &DomainModel) -> Option<ServiceLookupResult> {
        let now = &self.0.get(service)?.now;
        Some(match (domains.service(service), domains.domain(now)) {
            (Some(service), Some(home)) => ServiceLookupResult::At(service, home),
            (None, _) => ServiceLookupResult::Not(format!(
                "`{service}` was migrated to {now}, but the application has no such service"
            )),
            (_, None) => ServiceLookupResult::Not(format!(
                "`{service}` was migrated to domain {now}, which no longer has a manager"
            )),
        })
    }

    /// Returns a warning if the application's declared domain of a service changed after it
    /// migrated.
    pub(crate) fn contradiction(&self, service: &str, domains: &DomainModel) -> Option<String> {
        let ServiceLocation { first, now } = self.0.get(service)?;
        let declared = &domains.names[domains.homes.real[domains.service(service)?]];
        (declared != first && declared != now).then(|| {
            format!(
                "`{service}` stays in {now}, where it was migrated from {first}, although the \
                 application now declares it in {declared}"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::ServiceLocations;

    fn domains(services: &[(&str, usize)], names: &[&str]) -> DomainModel {
        let links = vec![Vec::new(); services.len()];
        DomainModel {
            names: names.iter().map(ToString::to_string).collect(),
            services: services
                .iter()
                .map(|(name, _)| (*name).to_owned())
                .collect(),
            fixed: vec![false; services.len()],
            homes: ServiceLocations::accurate(
                &links,
                services.iter().map(|(_, home)| *home).collect(),
            ),
            links,
        }
    }

    fn moved(service: &str, from: &str, to: &str) -> NamedMigration {
        NamedMigration {
            service: service.to_owned(),
            from: from.to_owned(),
            to: to.to_owned(),
        }
    }

    #[test]
    fn services_are_matched_by_name() {
        let mut committed = CommittedMigrations::default();
        for (from, to, counts) in [("x", "y", true), ("x", "z", false), ("y", "z", true)] {
            assert_eq!(
                committed.apply(&moved("b", from, to)),
                counts,
                "{from} to {to}"
            );
        }
        let (committed, _) =
            CommittedMigrations::read(&committed.write(&MigrationLedger::default())).unwrap();
        for (services, names, expected) in [
            (vec![("a", 0), ("b", 0)], ["x", "y", "z"], Ok((1, 2))),
            (
                vec![("new", 1), ("a", 0), ("b", 0)],
                ["x", "y", "z"],
                Ok((2, 2)),
            ),
            (vec![("b", 1), ("a", 0)], ["z", "x", "y"], Ok((0, 0))),
            (
                vec![("a", 0), ("c", 0)],
                ["x", "y", "z"],
                Err("`b` was migrated to z, but the application has no such service"),
            ),
            (
                vec![("a", 0), ("b", 0)],
                ["x", "y", "w"],
                Err("`b` was migrated to domain z, which no longer has a manager"),
            ),
        ] {
            let found = match committed.fit("b", &domains(&services, &names)).unwrap() {
                ServiceLookupResult::At(service, home) => Ok((service, home)),
                ServiceLookupResult::Not(message) => Err(message),
            };
            assert_eq!(found, expected.map_err(str::to_owned));
        }
        // This service never migrated.
        assert_eq!(committed.fit("a", &domains(&[("a", 0)], &["x"])), None);
        let message = committed.contradiction("b", &domains(&[("b", 1)], &["x", "y", "z"]));
        let expected = "`b` stays in z, where it was migrated from x, although the application \
            now declares it in y";
        assert_eq!(message.as_deref(), Some(expected));
    }
}
