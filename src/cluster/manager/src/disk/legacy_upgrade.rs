//! Upgrades version 1 state files, which refer to services and domains by index.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Deserialize;

use longhaul_consensus::raft::StateRecord;
use longhaul_consensus::{DomainModel, NamedMigration, name_entries};

use super::ConsensusGroup;

/// The services and their domains, as stored in a manager's view file.
#[derive(Debug, Deserialize)]
struct ServiceLocationsFile {
    services: BTreeMap<String, String>,
}

/// Converts the indices in a version 1 record to names and returns the record's migrations. The
/// application must be the one that the state was written with.
pub(super) fn upgrade(
    path: &Path,
    group: ConsensusGroup<'_>,
    record: &mut StateRecord,
) -> anyhow::Result<Vec<NamedMigration>> {
    let changed = |reason: &dyn std::fmt::Display| {
        anyhow::anyhow!(
            "{}: {reason}. This state file is from an older longhaul and refers to services by \
             their position in the application file, which has changed since. Start all managers \
             once with the original application file, then change it",
            path.display()
        )
    };
    let migrations = name_entries(group.domains, record).map_err(|damage| changed(&damage))?;
    // Indices alone do not reveal every change, so also compare with the view.
    let locations: Option<ServiceLocationsFile> = group
        .view
        .and_then(|view| longhaul_core::json::from_slice(&std::fs::read(view).ok()?).ok());
    match locations
        .filter(|locations| !matches_view(&locations.services, group.domains, &migrations))
    {
        Some(_) if !migrations.is_empty() => Err(changed(
            &"the manager's view file lists different services, or places them in different \
                domains",
        )),
        _ => Ok(migrations),
    }
}

/// Returns `true` if applying some prefix of the migrations results in `view`. The view may predate
/// the latest migrations.
fn matches_view(
    view: &BTreeMap<String, String>,
    domains: &DomainModel,
    migrations: &[NamedMigration],
) -> bool {
    let declared = domains.services.iter().zip(&domains.homes.real);
    let mut homes: BTreeMap<String, String> = declared
        .map(|(service, home)| (service.clone(), domains.names[*home].clone()))
        .collect();
    let mut is_found = homes == *view;
    for migration in migrations {
        homes.insert(migration.service.clone(), migration.to.clone());
        is_found = is_found || homes == *view;
    }
    is_found
}
