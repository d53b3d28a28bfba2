//! A snapshot of the nodes of a compose project.

use std::collections::{BTreeMap, BTreeSet};

use super::compose::ProjectNode;
use super::job_settings::is_reaper;
use super::local_machine::LocalMachineNode;
use super::{Adoption, compose};
use longhaul_agent_client::engine::engine_cli::ContainerFilter;
use longhaul_agent_client::engine::inspect::Container;
use longhaul_agent_client::engine::procfs;
use longhaul_agent_client::engine::published_ports::PublishedPort;
use longhaul_agent_client::inventory::{Engine, Inventory};
use longhaul_network::intended::{IntendedNetwork, LookupNode};
use longhaul_testbed::port::node_matching::{NO_REGION, REGION};
use longhaul_testbed::port::{ServicePort, TestbedLock, fit_members, mismatch};
use longhaul_testbed::{ErrorKind, TestbedError};

/// The testbed kind under which Compose projects are locked.
pub(super) const KIND: &str = "project";

/// The nodes of a project: its running containers that have their own network namespace, followed
/// by this machine if it has a region.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct ProjectNodes {
    pub(super) nodes: Vec<ProjectNode>,
    pub(super) machine: Option<LocalMachineNode>,
    /// The published ports of each container, by its ID.
    pub(super) published: BTreeMap<String, Vec<PublishedPort>>,
    /// The project's containers that have no IP address.
    pub(super) unconnected: Vec<ProjectNode>,
    /// All listed containers, including those that do not belong to the project.
    pub(super) listed: Vec<Container>,
}

/// Lists the candidates of a project and all new containers, and adds those of its test to
/// `adopted`.
fn with_adopted(
    project: &str,
    engines: &[Engine],
    adoption: &Adoption,
    adopted: &mut BTreeSet<String>,
) -> Result<compose::ContainerList, TestbedError> {
    let mut containers = compose::all_running(engines)?;
    containers.retain_mut(|(_, details)| {
        let Container {
            id, name, labels, ..
        } = &mut details.container;
        if is_reaper(name, labels) {
            labels.insert(REGION.to_owned(), NO_REGION.to_owned());
        }
        if adoption.covers(id, labels) {
            adopted.insert(id.clone());
        }
        compose::label(labels, longhaul_agent_client::engine::inspect::PROJECT) == project
            || compose::region(labels).is_some()
            || adoption.is_new(&details.container)
    });
    Ok(containers)
}

impl ProjectNodes {
    pub(super) fn service_ports(&self) -> Vec<ServicePort> {
        let ports = self.nodes.iter().flat_map(|node| {
            let ports = self.published.get(&node.container.id).into_iter().flatten();
            ports.map(|port| port.of_node(node.node.name.clone()))
        });
        ports.collect()
    }

    pub(super) fn look_up(
        project: &str,
        host_region: Option<&str>,
        engines: &[Engine],
        mut adopted: BTreeSet<String>,
        adoption: Option<&Adoption>,
    ) -> Result<Self, TestbedError> {
        let mut containers = match adoption {
            Some(adoption) => with_adopted(project, engines, adoption, &mut adopted)?,
            None => compose::candidates(project, engines, ContainerFilter::Running)?,
        };
        // A container that is about to be restarted is listed too.
        containers.retain(|(_, details)| details.container.pid.is_some());
        // Unlike Docker, Podman lists the addresses and ports of a container for its sidecars too.
        let ids: BTreeSet<_> = containers
            .iter()
            .map(|(_, details)| details.container.id.clone())
            .collect();
        for (_, details) in &mut containers {
            if details
                .network_owner
                .as_ref()
                .is_some_and(|owner| ids.contains(owner))
            {
                details.container.networks.clear();
                details.published.clear();
            }
        }
        let (mut nodes, mut unconnected): (Vec<_>, Vec<_>) =
            compose::nodes(project, &containers, &adopted)?
                .into_iter()
                .partition(|node| !node.container.networks.is_empty());
        // The lock tells every command the holder's default. Sidecars keep the region of their
        // node.
        if let Some(region) =
            TestbedLock::holder_of(KIND, project).and_then(|held| held.default_region)
        {
            let on_host = unconnected.iter_mut().filter(|node| {
                let Container { id, pid, .. } = &node.container;
                adopted.contains(id)
                    && procfs::share_network(pid.unwrap_or_default(), std::process::id())
            });
            for node in nodes.iter_mut().chain(on_host) {
                node.node.region.get_or_insert_with(|| region.clone());
            }
        }
        Ok(Self {
            published: containers
                .iter()
                .map(|(_, details)| (details.container.id.clone(), details.published.clone()))
                .collect(),
            machine: host_region
                .filter(|region| *region != NO_REGION)
                .map(|region| LocalMachineNode::find(region, &nodes))
                .transpose()?,
            listed: containers
                .iter()
                .map(|(_, details)| details.container.clone())
                .collect(),
            nodes,
            unconnected,
        })
    }

    /// Returns the nodes in index order.
    pub(super) fn nodes(&self) -> Vec<LookupNode> {
        let containers = self.nodes.iter().map(|node| &node.node);
        let machine = self.machine.iter().map(|machine| &machine.node);
        containers.chain(machine).cloned().collect()
    }

    pub(super) fn inventory(&self, project: &str) -> Result<Inventory, TestbedError> {
        let mut inventory = compose::inventory_of(project, &self.nodes)?;
        inventory
            .hosts
            .extend(self.machine.as_ref().map(LocalMachineNode::host));
        Ok(inventory)
    }

    /// Converts a delay table into the delays between these nodes.
    pub(super) fn fit(
        &self,
        table: IntendedNetwork,
        source: &str,
    ) -> Result<IntendedNetwork, TestbedError> {
        fit_members(&self.nodes(), table.unshared(), source)
    }

    /// Returns the containers whose packets cannot be delayed, each with the reason.
    pub(super) fn obstacles(&self) -> Vec<(&ProjectNode, String)> {
        let remedy = format!(
            "give it its own network, or exclude it with the label `{REGION}: {NO_REGION}`"
        );
        let unconnected = self.unconnected.iter().filter_map(|node| {
            let pid = node.container.pid.unwrap_or_default();
            let container = self
                .nodes
                .iter()
                .find(|other| procfs::share_network(pid, other.container.pid.unwrap_or_default()));
            let (owner, why) = match container {
                Some(owner) => (
                    Some(&owner.node),
                    format!("shares the network of `{}`", owner.node.name),
                ),
                None if procfs::share_network(pid, std::process::id()) => (
                    self.machine.as_ref().map(|machine| &machine.node),
                    "uses the host network".to_owned(),
                ),
                None => (None, "has no address".to_owned()),
            };
            // A container that shares a node's network gets that node's delays, which is right
            // unless it asks for another region.
            let region = &node.node.region;
            let is_delayed = owner.is_some_and(|owner| region.is_none() || *region == owner.region);
            (!is_delayed).then(|| (node, format!("{why}; {remedy}")))
        });
        unconnected.collect()
    }

    /// Fails if any of the project's containers cannot have its packets delayed.
    pub(super) fn check(&self) -> Result<(), TestbedError> {
        if let Some((node, why)) = self.obstacles().first() {
            return Err(mismatch(format!("container `{}` {why}", node.node.name)));
        }
        let Some(machine) = &self.machine else {
            return Ok(());
        };
        match self
            .nodes
            .iter()
            .find(|node| !machine.shares_subnet_with(node))
        {
            Some(node) => Err(TestbedError::new(
                ErrorKind::Unsupported,
                format!(
                    "this machine has no address in any network of `{}` (typical of rootless \
                     engines), so traffic through published ports cannot be identified; run the \
                     test in a container, with `--host-region none`",
                    node.node.name
                ),
            )),
            None => Ok(()),
        }
    }
}
