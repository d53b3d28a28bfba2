//! `longhaul-agent guard`: removes delays that no process owns, as after a container is killed.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use anyhow::Context;

use super::{interface_lock, pod_namespaces};
use longhaul_tc::netlink::Connection;
use longhaul_tc::netlink::link::{self, Link};
use longhaul_tc::{DEVICE, remove_all};

/// Interval between checks for orphaned delays. Delays are orphaned if two consecutive checks find
/// no keeper (the agent's daemon), as a keeper takes its lock before it changes anything.
const CHECK_INTERVAL: Duration = Duration::from_secs(3);
/// Interval after the first check. It is shorter because a restarted guard may have been killed
/// together with the agent's daemon, leaving delays orphaned.
const FIRST_INTERVAL: Duration = Duration::from_secs(1);

/// Removes orphaned delays from the current network namespace, or from those of all pods, until the
/// process is killed.
pub(super) fn run(watch_pods: bool) -> anyhow::Result<Infallible> {
    let mut orphans = BTreeSet::new();
    let mut pause = FIRST_INTERVAL;
    loop {
        let mut now = BTreeSet::new();
        let mut check = |namespace: &Path| {
            if is_orphaned()? {
                if orphans.contains(namespace) {
                    remove()?;
                }
                now.insert(namespace.to_owned());
            }
            Ok(())
        };
        if watch_pods {
            // A pod may be deleted during the check.
            let _ = pod_namespaces::in_each(check).inspect_err(|error| tracing::warn!("{error:#}"));
        } else {
            check(Path::new(""))?;
        }
        orphans = now;
        sleep(pause);
        pause = CHECK_INTERVAL;
    }
}

/// Returns `true` if the current network namespace has delays that no process owns.
fn is_orphaned() -> anyhow::Result<bool> {
    let mut kernel = Connection::open().context("cannot open a netlink connection")?;
    let links = link::list(&mut kernel).context("cannot look up longhaul's network devices")?;
    // Each of several interfaces has a device with its index as a suffix.
    let is_own = |link: &Link| link.name.split('-').next() == Some(DEVICE);
    Ok(links.iter().any(is_own)
        && interface_lock::all()
            .context("cannot list the sockets of this network namespace")?
            .is_empty())
}

fn remove() -> anyhow::Result<()> {
    let removal = remove_all(None, false)
        .context("cannot remove the network delays that a killed agent left behind")?;
    tracing::warn!(removed = ?removal.removed, stuck = ?removal.stuck, "removed the network delays that a killed agent left behind");
    Ok(())
}
