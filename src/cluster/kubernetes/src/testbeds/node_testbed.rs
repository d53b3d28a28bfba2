//! The nodes of a cluster as a testbed.

mod adapter;
mod node_lookup;
mod object_changes;
mod selection;

use std::collections::BTreeSet;
use std::time::SystemTime;

use self::adapter::NodeTestbedAdapter;
use super::node_delays_client::NodeDelaysClient;
use super::{NodeMap, agent_protocol, host, identity, inventory, pod_cleanup};
use crate::kubectl::{Kubectl, KubectlError, TESTBED, TestbedNode, node_name};
use crate::node_delays::repels_agents;
use crate::{DELAYS_KIND, PodNetworks};
use longhaul_agent_client::inventory::{Host, Inventory};
use longhaul_agent_client::{RemoteShell, connect_target, sweep_hosts};
use longhaul_core::topology::NodeName;
use longhaul_rescheduler::cluster::Node;
use longhaul_testbed::port::{
    CleanupReport, ConnectPurpose, ConnectedTestbed, is_positional, mismatch,
};
use longhaul_testbed::{ErrorKind, TestbedError};

/// Criteria that select the cluster nodes to use as a testbed.
#[derive(Debug, Clone, Default)]
pub struct NodeSelection {
    pub kubectl: Kubectl,
    /// Label selector for the nodes; `None` selects all.
    pub selector: Option<String>,
    /// Mapping from matrix nodes to cluster nodes; `None` matches them by name.
    pub map: Option<NodeMap>,
    /// True if essential node services, such as the kubelet, etcd and SSH, are impaired too.
    pub no_protect: bool,
    /// True if only the nodes' own traffic is impaired, not that of their pods.
    pub nodes_only: bool,
    /// Nodes that match, but that the delays do not cover.
    pub left_out: BTreeSet<String>,
}

impl NodeSelection {
    /// Returns `true` if the cluster has running pods of a testbed.
    pub fn has_agents(&self) -> Result<bool, TestbedError> {
        match self.kubectl.testbed(self.selector.as_deref()) {
            Ok(_) => Ok(true),
            Err(KubectlError::NoTestbed | KubectlError::Stuck(_)) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    fn with_kubectl(&self, kubectl: &Kubectl) -> Self {
        Self {
            kubectl: kubectl.clone(),
            ..self.clone()
        }
    }

    fn is_whole(&self) -> bool {
        self.selector.is_none() && !matches!(self.map, Some(NodeMap::Pairs(_)))
    }

    fn objects_of<'a>(&'a self, nodes: &'a [TestbedNode]) -> NodeDelaysClient<'a> {
        NodeDelaysClient {
            kubectl: &self.kubectl,
            selector: match self.map {
                Some(NodeMap::Pairs(_)) => None,
                _ => Some(self.selector.as_deref().unwrap_or_default()),
            },
            nodes,
        }
    }

    /// Returns the nodes without delays, if a file with the nodes `in_file` covers exactly the
    /// others. It does so by their names, or else by their order if they have delays already.
    fn new_nodes(
        &self,
        in_file: &[NodeName],
        purpose: ConnectPurpose,
    ) -> Result<BTreeSet<String>, TestbedError> {
        let nodes = self.members(purpose)?;
        let allows_spares = purpose == ConnectPurpose::Refresh;
        if nodes.len() <= in_file.len() && !allows_spares
            || matches!(self.map, Some(NodeMap::Pairs(_)))
        {
            return Ok(BTreeSet::new());
        }

        let now = SystemTime::now();
        let mut objects = self.objects_of(&nodes).declared()?;
        objects.retain(|object| object.is_active(now));
        let delayed: BTreeSet<String> = objects
            .into_iter()
            .map(|object| object.metadata.name)
            .collect();
        let all: BTreeSet<String> = nodes.into_iter().map(|node| node.name).collect();
        let named: BTreeSet<String> = in_file.iter().map(ToString::to_string).collect();

        let names_nodes = named.is_subset(&all) || allows_spares && !delayed.is_empty();
        let is_by_order = self.map.is_some() || is_positional(in_file);
        Ok(if is_by_order && delayed.len() == in_file.len() {
            &all - &delayed
        } else if self.map.is_none() && names_nodes && delayed.is_subset(&named) {
            &all - &named
        } else {
            BTreeSet::new()
        })
    }

    /// Looks up the selected nodes that have a running agent. A refresh also needs the others.
    fn members(&self, purpose: ConnectPurpose) -> Result<Vec<TestbedNode>, TestbedError> {
        let mut nodes = self.kubectl.testbed(self.selector.as_deref())?;
        nodes.retain(|node| !self.left_out.contains(&node.name));
        if purpose == ConnectPurpose::Refresh {
            nodes.extend(self.without_agents(&nodes)?);
            nodes.sort_by(|a, b| a.name.cmp(&b.name));
        }
        Ok(nodes)
    }

    /// Looks up the nodes to connect to, in the order of `--map`.
    fn nodes(&self, purpose: ConnectPurpose) -> Result<Vec<TestbedNode>, TestbedError> {
        let mut nodes = self.members(purpose)?;
        if let Some(NodeMap::Pairs(pairs)) = &self.map {
            nodes = pairs
                .iter()
                .map(|(_, wanted)| {
                    let node = nodes.iter().find(|node| node.name == wanted.as_str());
                    node.cloned().ok_or_else(|| {
                        mismatch(format!("--map: the testbed has no node `{wanted}`"))
                    })
                })
                .collect::<Result<_, _>>()?;
        }
        if let [only] = nodes.as_slice()
            && purpose.replaces_network()
        {
            let message = format!(
                "delays need at least two nodes, but only `{}` is selected; select more",
                only.name
            );
            return Err(TestbedError::new(ErrorKind::NoNodes, message));
        }
        if self.nodes_only {
            for node in &mut nodes {
                node.pod_networks.clear();
            }
        }
        Ok(nodes)
    }

    /// Completes the pods' networks of `nodes`. Returns a warning if some may be missing.
    fn complete_networks(&self, nodes: &mut [TestbedNode]) -> Result<Option<String>, TestbedError> {
        if self.nodes_only {
            return Ok(None);
        }
        match self.kubectl.complete_networks(nodes)? {
            PodNetworks {
                stray: Some(stray),
                caveat: Some(caveat),
            } => Err(mismatch(format!("{caveat}: {stray}"))),
            PodNetworks {
                stray: Some(stray), ..
            } => Err(mismatch(stray)),
            PodNetworks { caveat, .. } => Ok(caveat),
        }
    }

    /// Returns the selected nodes that are not `connected`, each with `true` if that is expected.
    /// For example, the agents tolerate no taints, so control-plane nodes have no agent.
    fn unconnected(&self, connected: &[TestbedNode]) -> Result<Vec<(Node, bool)>, TestbedError> {
        let mut nodes = self.matching()?;
        nodes.retain(|node| {
            connected
                .iter()
                .all(|known| known.uid != node.metadata.uid.as_str())
        });
        if nodes.is_empty() {
            return Ok(Vec::new());
        }
        let agents = self.kubectl.pods_of_set(TESTBED)?;
        let objects = self.kubectl.delays()?;
        Ok(nodes
            .into_iter()
            .map(|node| {
                let name = node.metadata.name.as_str();
                let is_wanted = !self.is_whole()
                    || agents.iter().any(|pod| node_name(pod) == name)
                    || objects.iter().any(|object| object.metadata.name == name);
                let is_left_out = !is_wanted && repels_agents(&node, &[]);
                (node, is_left_out)
            })
            .collect())
    }

    /// Returns the selected nodes that should have a running agent beside those that are `running`.
    /// They have no pod, so their sessions fail, but their peers and their objects get the delays.
    fn without_agents(&self, running: &[TestbedNode]) -> Result<Vec<TestbedNode>, TestbedError> {
        let expected = self.unconnected(running)?.into_iter();
        let nodes = expected.filter(|(_, is_left_out)| !is_left_out);
        let nodes = nodes.map(|(node, _)| TestbedNode {
            name: node.metadata.name.clone(),
            uid: node.metadata.uid.clone(),
            pod: String::new(),
            addresses: node.internal_addresses().collect(),
            pod_networks: node
                .pod_networks()
                .iter()
                .map(ToString::to_string)
                .collect(),
        });
        Ok(nodes.collect())
    }

    fn connect_nodes(&self, nodes: Vec<TestbedNode>) -> Result<ConnectedTestbed, TestbedError> {
        let is_used = |name: &str| nodes.iter().any(|node| node.name == name);
        agent_protocol::check(&self.kubectl, TESTBED, is_used)?;

        let shell = RemoteShell::Exec(self.kubectl.exec_in_set(TESTBED)?);
        connect_target(identity("--kube", "node"), &hosts(&nodes)?, shell, |_| {
            Box::new(NodeTestbedAdapter::new(self.clone(), nodes))
        })
    }

    /// Deletes the `NodeDelays` objects of the selected nodes, whether or not their agents are
    /// running. Returns the number deleted and the nodes that have agents.
    fn delete_objects(&self) -> Result<(usize, Option<Vec<TestbedNode>>), TestbedError> {
        let nodes = match self.nodes(ConnectPurpose::Inspect) {
            Ok(nodes) => Some(nodes),
            Err(error) if error.kind() == ErrorKind::NoNodes && self.is_whole() => None,
            Err(error) => return Err(error),
        };
        let matching = self.matching()?;
        let mut objects = self.kubectl.delays()?;
        objects.retain(|object| {
            self.is_whole()
                || matching
                    .iter()
                    .any(|node| node.metadata.name.as_str() == object.metadata.name)
        });
        let names: Vec<&str> = objects
            .iter()
            .map(|object| &*object.metadata.name)
            .collect();
        self.kubectl.delete_delays(&names)?;
        Ok((names.len(), nodes))
    }

    /// Lists the `Node` objects that match the selection, with or without an agent.
    fn matching(&self) -> Result<Vec<Node>, TestbedError> {
        let mut nodes = self.kubectl.nodes(self.selector.as_deref())?;
        nodes.retain(|node| !self.left_out.contains(&node.metadata.name));
        if let Some(NodeMap::Pairs(pairs)) = &self.map {
            nodes.retain(|node| {
                pairs
                    .iter()
                    .any(|(_, name)| name.as_str() == node.metadata.name.as_str())
            });
        }
        Ok(nodes)
    }
}

fn without_testbed(deleted: usize) -> String {
    format!("no testbed is running, so nothing is delayed; deleted {deleted} {DELAYS_KIND} objects")
}

impl NodeSelection {
    fn sweep_agents(
        &self,
        nodes: &[TestbedNode],
        dry_run: bool,
    ) -> Result<CleanupReport, TestbedError> {
        let shell = RemoteShell::Exec(self.kubectl.exec_in_set(TESTBED)?);
        sweep_hosts(&hosts(nodes)?, &shell, false, dry_run)
    }

    fn sweep_nodes(&self, dry_run: bool) -> Result<CleanupReport, TestbedError> {
        let (deleted, nodes) = if dry_run {
            (0, Some(self.nodes(ConnectPurpose::Inspect)?))
        } else {
            self.delete_objects()?
        };
        let mut report = match nodes {
            Some(nodes) => self.sweep_agents(&nodes, dry_run)?,
            None => CleanupReport {
                removed: vec![without_testbed(deleted)],
                ..CleanupReport::default()
            },
        };
        pod_cleanup::sweep_pods(&self.kubectl, self.is_whole(), dry_run, &mut report)?;
        Ok(report)
    }
}

fn hosts(nodes: &[TestbedNode]) -> Result<Inventory, TestbedError> {
    let hosts = nodes.iter().map(|node| {
        let networks = node.pod_networks.iter().map(|network| network.parse());
        Ok(Host {
            networks: networks
                .collect::<Result<_, _>>()
                .map_err(|error| format!("invalid pod network on node {}: {error}", node.name))?,
            ..host(&node.name, &node.pod, node.addresses.clone())?
        })
    });
    Ok(inventory(hosts.collect::<Result<_, TestbedError>>()?))
}
