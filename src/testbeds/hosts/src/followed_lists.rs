//! Assigns followers to inventories and to lists of `--containers`.
//!
//! Two followers would compete for a container that restarts, so lists that overlap share one.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::time::{Duration, SystemTime};

use tempfile::NamedTempFile;

use longhaul_agent_client::delay_record::{DelayRecord, ListedContainer};
use longhaul_agent_client::follower;
use longhaul_agent_client::follower::WatchTarget;
use longhaul_agent_client::inventory::Inventory;
use longhaul_core::log::OrLog;
use longhaul_core::random::fnv1a;
use longhaul_testbed::TestbedError;
use longhaul_testbed::runtime_folder::{make_root, remove_root, root};

const LIST_PREFIX: &str = "containers-";

/// Follows the containers for at least `stay`. `has_network` is false if they have only rules.
pub(crate) fn follow(
    inventory: &Inventory,
    ssh: Vec<String>,
    stay: Duration,
    has_network: bool,
) -> Result<(), TestbedError> {
    let until = SystemTime::now() + stay;
    let own = inventory.hosts.iter().map(|host| ListedContainer {
        host: host.clone(),
        until,
        has_network,
    });
    if !is_list(&inventory.testbed) {
        let target = WatchTarget::Inventory {
            inventory: inventory.clone(),
            ssh,
            listed: own.filter(|_| !has_network).collect(),
        };
        return follower::start(target, stay);
    }
    locked(|| {
        let mut listed = stop_overlapping(inventory)?.concat();
        listed.retain(|old| {
            !old.is_in(inventory) || old.has_network != has_network || old.until > until
        });
        listed.extend(own);
        start_follower(listed)
    })
}

/// Stops following the containers. The others of overlapping lists stay followed.
pub(crate) fn forget(inventory: &Inventory) -> Result<(), TestbedError> {
    if !is_list(&inventory.testbed) {
        return DelayRecord::end(&inventory.testbed).map(drop);
    }
    locked(|| {
        for mut listed in stop_overlapping(inventory)? {
            listed.retain(|container| !container.is_in(inventory));
            // A problem with other containers must not prevent clearing these.
            if let Err(error) = start_follower(listed) {
                tracing::warn!("{error}");
            }
        }
        Ok(())
    })
}

/// Returns `true` if all the containers should have an applied network.
pub(crate) fn expects_delays(inventory: &Inventory) -> bool {
    // The record of an inventory with a network has no entries.
    if DelayRecord::read(&inventory.testbed).is_some_and(|record| record.listed.is_empty()) {
        return true;
    }
    if !is_list(&inventory.testbed) {
        return false;
    }
    let now = SystemTime::now();
    let delayed: Vec<_> = overlapping(inventory)
        .into_values()
        .flatten()
        .filter(|container| container.has_network && container.until > now)
        .map(|container| container.host.name)
        .collect();
    inventory
        .hosts
        .iter()
        .all(|host| delayed.contains(&host.name))
}

pub(crate) fn is_list(testbed: &str) -> bool {
    testbed
        .strip_prefix(LIST_PREFIX)
        .is_some_and(|hash| hash.len() == 8 && hash.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// Returns the containers of each follower that has one of `inventory`, by its testbed name.
fn overlapping(inventory: &Inventory) -> BTreeMap<String, Vec<ListedContainer>> {
    DelayRecord::testbeds()
        .into_iter()
        .filter(|testbed| is_list(testbed))
        .filter_map(|testbed| DelayRecord::read(&testbed).map(|record| (testbed, record.listed)))
        .filter(|(_, listed)| listed.iter().any(|container| container.is_in(inventory)))
        .collect()
}

/// Stops the followers of the containers, and returns all that each of them followed.
fn stop_overlapping(inventory: &Inventory) -> Result<Vec<Vec<ListedContainer>>, TestbedError> {
    let followers = overlapping(inventory);
    for testbed in followers.keys().chain([&inventory.testbed]) {
        DelayRecord::end(testbed)?;
    }
    Ok(followers.into_values().collect())
}

fn start_follower(mut listed: Vec<ListedContainer>) -> Result<(), TestbedError> {
    let now = SystemTime::now();
    listed.retain(|container| container.until > now);
    let Some(until) = listed.iter().map(|container| container.until).max() else {
        return Ok(());
    };
    let target = WatchTarget::Inventory {
        inventory: joint_inventory(&listed),
        ssh: vec!["ssh".to_owned()],
        listed,
    };
    follower::start(target, until.duration_since(now).unwrap_or_default())
}

/// Returns an inventory with each container once, named like the list of them all.
fn joint_inventory(listed: &[ListedContainer]) -> Inventory {
    let positions: BTreeMap<_, usize> = listed
        .iter()
        .map(|container| &container.host.name)
        .zip(0..)
        .collect();
    let bytes = positions
        .keys()
        .flat_map(|name| name.as_str().bytes().chain(*b","));
    let hosts = listed
        .iter()
        .enumerate()
        .filter(|(index, container)| positions[&container.host.name] == *index)
        .map(|(_, container)| container.host.clone())
        .collect();
    let testbed = format!("{LIST_PREFIX}{:08x}", fnv1a(bytes) >> 32);
    Inventory {
        testbed,
        ssh_command: None,
        hosts,
    }
}

/// Runs `work` while no other command replaces followers, during which their records are missing.
fn locked<T>(work: impl FnOnce() -> T) -> T {
    let lock = lock_records().or_log("cannot lock the records of the containers");
    let result = work();
    drop(lock);
    remove_root(&root());
    result
}

/// Locks the folder of the records. The temporary file keeps it from being removed as empty.
fn lock_records() -> io::Result<(NamedTempFile, File)> {
    make_root().map_err(|error| io::Error::other(error.to_string()))?;
    let placeholder = NamedTempFile::new_in(root())?;
    let folder = File::open(root())?;
    folder.lock()?;
    Ok((placeholder, folder))
}
