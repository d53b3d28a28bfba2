//! Converts Raft log entries of format version 1, which refer to services and domains by index
//! rather than by name.

use std::collections::BTreeSet;

use crate::raft::{CorruptionError, StateRecord};
use crate::{DomainModel, Migration, NamedMigration};

/// Rewrites a log entry's payload to use names instead of indices. An unknown index becomes a
/// placeholder name, so the migration is later reported as not matching the application.
pub(crate) fn named(domains: &DomainModel, data: &[u8]) -> Vec<u8> {
    let Ok(migration) = postcard::from_bytes(data) else {
        return Vec::new();
    };
    moved(domains, migration).write()
}

/// Returns the name at `index`, or a placeholder if there is none.
fn name(names: &[String], index: usize) -> String {
    names
        .get(index)
        .cloned()
        .unwrap_or_else(|| format!("#{}", index.saturating_add(1)))
}

/// Converts a migration from indices to names, like [`named`].
pub(crate) fn moved(
    domains: &DomainModel,
    Migration { service, from, to }: Migration,
) -> NamedMigration {
    NamedMigration {
        service: name(&domains.services, service),
        from: name(&domains.names, from),
        to: name(&domains.names, to),
    }
}

/// Rewrites a log entry's payload to use indices instead of names, for version 1 managers. They
/// ignore unknown indices.
pub(crate) fn numbered(domains: &DomainModel, data: &[u8]) -> Vec<u8> {
    let Some(named) = NamedMigration::read(data) else {
        return Vec::new();
    };
    let nothing = Migration {
        service: usize::MAX,
        from: 0,
        to: 0,
    };
    postcard::to_vec(&named.migration(domains).unwrap_or(nothing)).unwrap_or_default()
}

/// Rewrites the log entries in a version 1 record to use names, and returns their migrations.
///
/// Fails if the application has changed since the record was written. This is detected when a
/// service's first migration does not start in its declared domain.
pub fn name_entries(
    domains: &DomainModel,
    record: &mut StateRecord,
) -> Result<Vec<NamedMigration>, CorruptionError> {
    let mut all = Vec::new();
    let mut seen = BTreeSet::new();
    for entry in record
        .entries
        .iter_mut()
        .filter(|entry| !entry.data.is_empty())
    {
        let Ok(migration) = postcard::from_bytes::<Migration>(&entry.data) else {
            return Err(CorruptionError(format!(
                "log entry {} cannot be read",
                entry.index
            )));
        };
        let home = domains.homes.real.get(migration.service);
        let is_first = seen.insert(migration.service);
        let has_domains = migration.from.max(migration.to) < domains.names.len();
        if !has_domains || home.is_none_or(|home| is_first && *home != migration.from) {
            let moves = describe_mismatch(domains, migration);
            return Err(CorruptionError(format!(
                "log entry {} moves {moves}",
                entry.index
            )));
        }
        let named = moved(domains, migration);
        entry.data = named.write();
        all.push(named);
    }
    Ok(all)
}

fn describe_mismatch(domains: &DomainModel, Migration { service, from, .. }: Migration) -> String {
    let from = domains
        .names
        .get(from)
        .map_or_else(|| format!("domain {}", from + 1), Clone::clone);
    let description = format!("service {} out of {from}", service + 1);
    let Some(name) = domains.services.get(service) else {
        let count = domains.services.len();
        return format!("{description}, but the application has {count} services");
    };
    let home = &domains.names[domains.homes.real[service]];
    let number = service + 1;
    format!("{description}, but the application's service {number} is `{name}` in {home}")
}
