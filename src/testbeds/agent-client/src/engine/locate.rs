//! Finds the network namespaces of containers, and detects when a restart replaces them.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ::procfs::process::Process;
use ::procfs::{Current, Uptime, ticks_per_second};

use super::engine_cli::find;
use super::inspect::Container;
use super::networks::ContainerNetworks;
use super::procfs;
use crate::inventory::{ContainerName, Host, HostAccess, InterfaceChoice};
use longhaul_agent::protocol::ALL_INTERFACES;
use longhaul_testbed::TestbedError;
use longhaul_testbed::node_loss::{LossKind, NodeLoss};

/// A network namespace on this machine, at the time it was looked up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ResolvedNamespace {
    file: PathBuf,
    /// Distinguishes this namespace from a later one at the same path.
    fingerprint: Option<String>,
    pub(crate) networks: ContainerNetworks,
}

impl ResolvedNamespace {
    fn new(file: &Path) -> Self {
        Self {
            file: file.to_owned(),
            fingerprint: fingerprint(file),
            networks: ContainerNetworks::default(),
        }
    }

    /// Returns `true` if the path still refers to the namespace that was looked up.
    pub(crate) fn exists(&self) -> bool {
        self.fingerprint.is_some() && fingerprint(&self.file) == self.fingerprint
    }

    /// Returns the time since the namespace's process started.
    pub(crate) fn age(&self) -> Option<Duration> {
        let ticks: f64 = self.fingerprint.as_ref()?.parse().ok()?;
        let now = Uptime::current().ok()?.uptime;
        Duration::try_from_secs_f64(now - ticks / ticks_per_second() as f64).ok()
    }
}

/// Returns a value that identifies a namespace file: the start time of its process if it is below
/// `/proc` (readable by any user), and otherwise its device and inode.
fn fingerprint(file: &Path) -> Option<String> {
    if let Ok(rest) = file.strip_prefix("/proc") {
        let process = Path::new("/proc").join(rest.iter().next()?);
        let stat = Process::new_with_root(process).ok()?.stat().ok()?;
        // A zombie has left its namespaces.
        let is_alive = !matches!(stat.state, 'Z' | 'X');
        return is_alive.then(|| stat.starttime.to_string());
    }
    let meta = std::fs::metadata(file).ok()?;
    Some(format!("{}:{}", meta.dev(), meta.ino()))
}

/// Resolves containers to their network namespaces, and adds the addresses that their engines
/// report.
///
/// Returns for each host its local namespace, if any, or the reason why it is missing. Addresses
/// and shared networks are ignored unless `needs_addresses` is set.
pub(crate) fn locate(
    hosts: &mut [Host],
    needs_addresses: bool,
) -> Result<Vec<Result<Option<ResolvedNamespace>, NodeLoss>>, TestbedError> {
    let names: Vec<ContainerName> = hosts.iter().filter_map(container).cloned().collect();
    let found = if names.is_empty() {
        Vec::new()
    } else {
        find(&names)
    };
    let mut found = found.into_iter();
    let mut containers = Vec::new();
    let mut located = Vec::new();
    for host in hosts.iter_mut() {
        let mut known = None;
        if let HostAccess::Container(name) = &host.reach {
            let file = found
                .next()
                .unwrap_or_else(|| {
                    Err("the container engine was not queried for this container".to_owned())
                })
                .map_err(NodeLoss::from)
                .and_then(|container| Ok((namespace_of(&container, name)?, container)));
            match file {
                Ok((file, container)) => {
                    host.reach = HostAccess::Namespace(file);
                    known = Some(container);
                }
                Err(why) => {
                    containers.push(None);
                    located.push(Err(why));
                    continue;
                }
            }
        }
        let is_unconfigured = host.addresses.is_empty() && host.interface == InterfaceChoice::Auto;
        containers.push(known.filter(|_| is_unconfigured));
        located.push(Ok(match &host.reach {
            HostAccess::Namespace(file) => Some(ResolvedNamespace::new(file)),
            _ => None,
        }));
    }
    if !needs_addresses {
        return Ok(located);
    }
    check_networks(hosts)?;
    let known: Vec<&Container> = containers.iter().flatten().collect();
    let mut networks = ContainerNetworks::for_containers(&known).into_iter();
    for ((host, container), located) in hosts.iter_mut().zip(&containers).zip(&mut located) {
        if let (Some(container), Ok(Some(namespace))) = (container, located) {
            attach(host, container);
            namespace.networks = networks.next().unwrap_or_default();
        }
    }
    Ok(located)
}

/// Copies a container's addresses and interfaces to its host entry. The engine's DNS may return any
/// of the addresses, so all of them are delayed.
fn attach(host: &mut Host, container: &Container) {
    host.addresses = container.networks.values().flatten().copied().collect();
    if container.networks.len() > 1 {
        host.interface = InterfaceChoice::Named(ALL_INTERFACES.to_owned());
    }
}

/// Fails if two hosts share a network namespace, as traffic between them cannot be delayed.
fn check_networks(hosts: &[Host]) -> Result<(), String> {
    let mut seen = BTreeMap::new();
    for host in hosts {
        let HostAccess::Namespace(file) = &host.reach else {
            continue;
        };
        // An inaccessible namespace cannot be entered either, so the error is reported at that
        // point.
        let Ok(meta) = std::fs::metadata(file) else {
            continue;
        };
        let name = &host.name;
        if let Some(other) = seen.insert((meta.dev(), meta.ino()), name) {
            return Err(format!(
                "`{other}` and `{name}` share a network namespace, so traffic between them cannot \
                 be delayed; remove one of them"
            ));
        }
    }
    Ok(())
}

const fn container(host: &Host) -> Option<&ContainerName> {
    match &host.reach {
        HostAccess::Container(name) => Some(name),
        _ => None,
    }
}

/// Advice for an engine whose containers run on another kernel or in another PID namespace.
const OTHER_MACHINE: &str = "run longhaul where the container engine runs, or instead of Docker \
    Desktop install Docker Engine in WSL2 or in a Linux VM (docs/start/install.md)";

fn namespace_of(container: &Container, name: &ContainerName) -> Result<PathBuf, NodeLoss> {
    let pid = container
        .pid
        .ok_or_else(|| NodeLoss::new(LossKind::Down, format!("container `{name}` does not run")))?;
    let process = PathBuf::from(format!("/proc/{pid}"));
    if process.exists() {
        procfs::check_identity(pid, container).map_err(|why| {
            format!(
                "process {pid} on this machine does not belong to container `{name}`: {why}; \
                 {OTHER_MACHINE}"
            )
        })?;
        return Ok(process.join("ns/net"));
    }
    Err(
        format!("the process {pid} of container `{name}` is not on this machine; {OTHER_MACHINE}")
            .into(),
    )
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::process::Command;

    use super::*;

    #[test]
    fn exited_process_loses_its_namespace() {
        let mut child = Command::new("sleep").arg("1000").spawn().unwrap();
        let namespace = ResolvedNamespace::new(Path::new(&format!("/proc/{}/ns/net", child.id())));
        assert!(namespace.exists());
        child.kill().unwrap();
        child.wait().unwrap();
        assert!(!namespace.exists());
        assert!(ResolvedNamespace::new(Path::new("/proc/self/ns/net")).exists());
        assert!(!ResolvedNamespace::new(Path::new("/nowhere")).exists());
    }
}
