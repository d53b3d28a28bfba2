//! Hosts that are containers or network namespaces of this machine.

use std::time::Duration;

use crate::engine::locate::{ResolvedNamespace, locate};
use crate::inventory::{Host, HostAccess, InterfaceChoice, Inventory};
use longhaul_core::topology::NodeIndex;
use longhaul_testbed::node_loss::NodeLoss;
use longhaul_testbed::{Reachability, TestbedError};

/// The network namespaces of an inventory's local hosts.
pub(super) struct LocalNamespaces {
    /// The hosts as listed in the inventory.
    hosts: Vec<Host>,
    /// For each host, its local network namespace, if any, or the reason why it is missing.
    namespace: Vec<Result<Option<ResolvedNamespace>, NodeLoss>>,
}

impl LocalNamespaces {
    /// Looks up the inventory's containers, and replaces each with its network namespace.
    pub(super) fn find(inventory: &mut Inventory) -> Result<Self, TestbedError> {
        let hosts = inventory.hosts.clone();
        let namespace = locate(&mut inventory.hosts, true)?;
        Ok(Self { hosts, namespace })
    }

    /// Looks up the network namespaces of the same hosts again.
    pub(super) fn find_again(
        inventory: &mut Inventory,
        before: &Self,
    ) -> Result<Self, TestbedError> {
        inventory.hosts.clone_from(&before.hosts);
        Self::find(inventory)
    }

    /// Resets a host's namespace to the one in `before`, ignoring any change since.
    pub(super) fn keep(&mut self, node: NodeIndex, before: &Self) {
        self.namespace[node].clone_from(&before.namespace[node]);
    }

    /// Like [`find`](Self::find), but does not look up addresses.
    pub(super) fn find_places(inventory: &mut Inventory) -> Result<Self, TestbedError> {
        let hosts = inventory.hosts.clone();
        let namespace = locate(&mut inventory.hosts, false)?;
        Ok(Self { hosts, namespace })
    }

    /// Fails if the host's container or network namespace was not found.
    pub(super) fn check(&self, node: NodeIndex) -> Result<(), NodeLoss> {
        let namespace = self.namespace[node].as_ref();
        namespace.map(|_| ()).map_err(Clone::clone)
    }

    fn located(&self, node: NodeIndex) -> Option<&ResolvedNamespace> {
        self.namespace[node].as_ref().ok()?.as_ref()
    }

    /// Returns `true` if the host is local and still has the same network namespace.
    pub(super) fn exists(&self, node: NodeIndex) -> bool {
        self.located(node).is_some_and(ResolvedNamespace::exists)
    }

    /// Returns `true` if the host is local and has lost its network namespace.
    pub(super) fn has_ended(&self, node: NodeIndex) -> bool {
        self.located(node)
            .is_some_and(|namespace| !namespace.exists())
    }

    /// Returns `true` if the host is a container whose interface and addresses are chosen by its
    /// engine.
    pub(super) fn may_reconnect(&self, node: NodeIndex) -> bool {
        let host = &self.hosts[node];
        matches!(host.reach, HostAccess::Container(_))
            && host.interface == InterfaceChoice::Auto
            && host.addresses.is_empty()
    }

    /// Returns how one host reaches another, according to the container engines.
    pub(super) fn way(&self, from: NodeIndex, to: NodeIndex, ipv6: bool) -> Reachability {
        match self.located(from).zip(self.located(to)) {
            Some((from, to)) => from.networks.way_to(&to.networks, ipv6),
            None => Reachability::Usual,
        }
    }

    /// Returns the time since the container started.
    pub(super) fn age(&self, node: NodeIndex) -> Option<Duration> {
        self.located(node)?.age()
    }
}
