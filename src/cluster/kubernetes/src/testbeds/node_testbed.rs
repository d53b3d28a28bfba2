//! The nodes of a cluster as a testbed.

mod adapter;
mod node_lookup;
mod object_changes;
mod selection;

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use self::adapter::NodeTestbedAdapter;
use super::node_delays_client::NodeDelaysClient;
use super::node_map::{in_map_order, object_selector};
use super::{NodeMap, agent_protocol, host, identity, inventory, pod_cleanup};
use crate::DELAYS_KIND;
use crate::kubectl::{
    Kubectl, KubectlError, RejectionReason, TESTBED, TestbedNode, default_if, node_name,
};
use crate::node_delays::repels_agents;
use crate::pod_networks::complete_networks;
use crate::row_assignment::{RowAssignment, RowRequest, Rows};
use longhaul_agent::host_protocol::ROUTED_INTERFACES;
use longhaul_agent_client::inventory::{Host, InterfaceChoice, Inventory};
use longhaul_agent_client::{RemoteShell, connect_target, sweep_hosts};
use longhaul_core::topology::NodeName;
use longhaul_rescheduler::cluster::Node;
use longhaul_testbed::port::{CleanupReport, ConnectPurpose, ConnectedTestbed};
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
    /// The nodes' rows, once a file has been matched to them by order.
    pub rows: BTreeMap<String, NodeName>,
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
            selector: object_selector(self.map.as_ref(), self.selector.as_deref()),
            nodes,
        }
    }

    /// Decides which of the rows `in_file` the `nodes` get.
    fn assign_rows(
        &self,
        in_file: &[NodeName],
        nodes: &[TestbedNode],
        purpose: ConnectPurpose,
    ) -> Result<RowAssignment, TestbedError> {
        let request = RowRequest {
            in_file,
            map: self.map.as_ref(),
            nodes: nodes.iter().map(|node| node.name.as_str()).collect(),
            is_refresh: purpose == ConnectPurpose::Refresh,
        };
        if !request.needs_objects() {
            return Ok(RowAssignment::default());
        }
        let objects = default_if(
            RejectionReason::UnknownKind,
            self.objects_of(nodes).stored(),
        )?;
        Ok(request.assign(&objects, Rows::new(), SystemTime::now()))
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
        let members = self.members(purpose)?;
        let mut nodes = in_map_order(members, self.map.as_ref(), purpose.replaces_network())?;
        for node in &mut nodes {
            node.row = self.rows.get(&node.name).cloned();
            if self.nodes_only {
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
        complete_networks(&self.kubectl, nodes)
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
    fn without_agents(&self, running: &[TestbedNode]) -> Result<Vec<TestbedNode>, TestbedError> {
        let expected = self.unconnected(running)?.into_iter();
        let nodes = expected.filter(|(_, is_left_out)| !is_left_out);
        Ok(nodes
            .map(|(node, _)| TestbedNode::without_agent(&node))
            .collect())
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
        Ok(Host {
            interface: InterfaceChoice::Named(ROUTED_INTERFACES.to_owned()),
            networks: node.networks()?,
            ..host(&node.name, &node.pod, node.addresses.clone())?
        })
    });
    Ok(inventory(hosts.collect::<Result<_, TestbedError>>()?))
}
