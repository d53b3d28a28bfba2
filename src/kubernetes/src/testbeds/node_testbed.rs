//! The nodes of a cluster as a testbed.

mod node_lookup;
mod selection;

use std::collections::BTreeSet;
use std::io::Write;
use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use self::node_lookup::NodeLookup;
use super::exempt_services::vital;
use super::node_delays_client::{self, NodeDelaysClient};
use super::{
    NODE_DELAYS_TOKEN, NewNodeTracker, NodeMap, UndelayedNode, host, identity, inventory,
    pod_cleanup, pod_delays_objects,
};
use crate::kubectl::{Kubectl, KubectlError, TESTBED, TestbedNode, node_name};
use crate::{DELAYS_KIND, PodNetworks};
use longhaul_core::topology::NodeName;
use longhaul_network::intended::{Regions, RuleChange};
use longhaul_rescheduler::cluster::Node;
use longhaul_sessions::inventory::{Host, Inventory};
use longhaul_sessions::{RemoteShell, connect_target, sweep_hosts};
use longhaul_shaping::{PacketSelector, ProtocolPorts, Row};
use longhaul_testbed::port::{
    AdapterStatus, CleanupReport, ConnectPurpose, ConnectedTestbed, DelayHolder, MonitorEvent,
    OperationReport, RuleEdit, RuleEditOutcome, TestbedAdapter, TestbedIdentity, UnresolvedDelays,
    change_rules, mismatch, wait_for_hold,
};
use longhaul_testbed::{ErrorKind, Testbed, TestbedError};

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
            nodes,
        }
    }

    /// Looks up the selected nodes that have a running agent.
    fn nodes(&self, purpose: ConnectPurpose) -> Result<Vec<TestbedNode>, TestbedError> {
        let mut nodes = self.kubectl.testbed(self.selector.as_deref())?;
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
        if let ([only], ConnectPurpose::Apply) = (nodes.as_slice(), purpose) {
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
        } else if purpose == ConnectPurpose::Apply {
            match self.kubectl.complete_networks(&mut nodes)? {
                PodNetworks {
                    stray: Some(stray),
                    caveat: Some(caveat),
                } => {
                    return Err(mismatch(format!("{caveat}: {stray}")));
                }
                PodNetworks {
                    stray: Some(stray), ..
                } => return Err(mismatch(stray)),
                PodNetworks {
                    caveat: Some(caveat),
                    ..
                } => {
                    // A closed standard error is not a reason to fail.
                    let _ = writeln!(longhaul_core::terminal::errors(), "warning: {caveat}");
                }
                _ => {}
            }
        }
        Ok(nodes)
    }

    fn connect_nodes(&self, nodes: Vec<TestbedNode>) -> Result<ConnectedTestbed, TestbedError> {
        let shell = RemoteShell::Exec(self.kubectl.exec_in_set(TESTBED)?);
        connect_target(
            identity("--kube", "node"),
            &hosts(&nodes)?,
            shell,
            false,
            |_| {
                Box::new(NodeTestbedAdapter {
                    protected: if self.no_protect {
                        Vec::new()
                    } else {
                        vital(&self.kubectl)
                    },
                    selection: self.clone(),
                    nodes,
                    new_nodes: NewNodeTracker::default(),
                    lookup: NodeLookup::new(),
                })
            },
        )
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
    fn sweep_nodes(&self, dry_run: bool) -> Result<CleanupReport, TestbedError> {
        let (deleted, nodes) = if dry_run {
            (0, Some(self.nodes(ConnectPurpose::Inspect)?))
        } else {
            self.delete_objects()?
        };
        let mut report = match nodes {
            Some(nodes) => {
                let shell = RemoteShell::Exec(self.kubectl.exec_in_set(TESTBED)?);
                sweep_hosts(&hosts(&nodes)?, &shell, false, dry_run)?
            }
            None => CleanupReport {
                removed: vec![without_testbed(deleted)],
                ..CleanupReport::default()
            },
        };
        pod_cleanup::sweep_pods(&self.kubectl, self.is_whole(), dry_run, &mut report)?;
        Ok(report)
    }
}

struct NodeTestbedAdapter {
    selection: NodeSelection,
    nodes: Vec<TestbedNode>,
    /// Services on the nodes themselves that are never impaired.
    protected: Vec<ProtocolPorts>,
    new_nodes: NewNodeTracker,
    lookup: NodeLookup,
}

impl NodeTestbedAdapter {
    fn objects(&self) -> NodeDelaysClient<'_> {
        self.selection.objects_of(&self.nodes)
    }

    /// Returns the selected nodes that have no agent session, each with `true` if that is expected.
    /// For example, the agents tolerate no taints, so control-plane nodes have no agent.
    fn unconnected(&self, selection: &NodeSelection) -> Result<Vec<(Node, bool)>, TestbedError> {
        let mut nodes = selection.matching()?;
        nodes.retain(|node| {
            self.nodes
                .iter()
                .all(|known| known.uid != node.metadata.uid.as_str())
        });
        if nodes.is_empty() {
            return Ok(Vec::new());
        }
        let agents = selection.kubectl.pods_of_set(TESTBED)?;
        let objects = selection.kubectl.delays()?;
        Ok(nodes
            .into_iter()
            .map(|node| {
                let name = node.metadata.name.as_str();
                let is_wanted = !selection.is_whole()
                    || agents.iter().any(|pod| node_name(pod) == name)
                    || objects.iter().any(|object| object.metadata.name == name);
                let is_left_out = !is_wanted && repels_agents(&node);
                (node, is_left_out)
            })
            .collect())
    }

    fn read_status(&self, selection: &NodeSelection) -> Result<AdapterStatus, TestbedError> {
        let objects = selection.objects_of(&self.nodes).declared()?;
        let now = SystemTime::now();
        let mut status = AdapterStatus {
            has_failed: objects.iter().any(|object| {
                node_delays_client::is_active(object, now) && node_delays_client::has_failed(object)
            }),
            kept: node_delays_client::lines(&objects),
            ..AdapterStatus::default()
        };
        status
            .kept
            .extend(pod_delays_objects::describe_active(&selection.kubectl)?);
        for (node, is_left_out) in self.unconnected(selection)? {
            let name = node.metadata.name.as_str();
            if is_left_out {
                status.notes.push(format!(
                    "note: skipping node `{name}`, which has a taint and no agent"
                ));
            } else {
                let why = format!(
                    "no delays applied: the node has no running agent; see: kubectl --namespace \
                     {TESTBED} get pods --output wide"
                );
                status.absent.push((name.parse().map_err(mismatch)?, why));
            }
        }
        Ok(status)
    }

    fn watch(&mut self, is_final: bool) -> Result<Vec<MonitorEvent>, TestbedError> {
        let mut new_nodes = std::mem::take(&mut self.new_nodes);
        let events = new_nodes.report(is_final, || {
            let nodes = self
                .unconnected(&self.selection)?
                .into_iter()
                .filter(|(_, is_left_out)| !is_left_out);
            Ok(nodes
                .map(|(node, _)| UndelayedNode {
                    id: node.metadata.uid.clone(),
                    name: node.metadata.name.clone(),
                    cause: "matches the selection but has no delays: it is new, or has no agent"
                        .to_owned(),
                })
                .collect())
        });
        self.new_nodes = new_nodes;
        events
    }

    /// Returns a message listing the services at the nodes' own addresses that `exclusions` exempts
    /// from delays, if any.
    fn exceptions<'a>(
        &self,
        exclusions: impl IntoIterator<Item = &'a PacketSelector>,
    ) -> Option<String> {
        let own: BTreeSet<&IpAddr> = self.nodes.iter().flat_map(|node| &node.addresses).collect();
        let ports: BTreeSet<ProtocolPorts> = exclusions
            .into_iter()
            .filter(|selector| {
                let prefix = selector.prefix;
                prefix.prefix_len() == prefix.max_prefix_len() && own.contains(&prefix.addr())
            })
            .map(|selector| selector.service)
            .collect();
        let names: Vec<String> = ports.iter().map(ToString::to_string).collect();
        let names = Some(names.join(", ")).filter(|names| !names.is_empty())?;
        Some(format!("these ports of the nodes get no delay: {names}"))
    }
}

/// Returns `true` if the agent cannot run on a node, because of a custom taint or because it runs
/// Windows.
fn repels_agents(node: &Node) -> bool {
    node.metadata.label("kubernetes.io/os") == Some("windows")
        || node.taints().iter().any(|taint| {
            taint.effect != "PreferNoSchedule" && !taint.key.starts_with("node.kubernetes.io/")
        })
}

impl TestbedAdapter for NodeTestbedAdapter {
    fn aliases(&self, in_file: &[NodeName], nodes: Vec<NodeName>) -> Vec<NodeName> {
        match &self.selection.map {
            // Treat the matrix's names as the names of the nodes, in order.
            Some(NodeMap::Sorted) if in_file.len() == nodes.len() => in_file.to_vec(),
            Some(NodeMap::Pairs(pairs)) => pairs.iter().map(|(own, _)| own.clone()).collect(),
            _ => nodes,
        }
    }

    fn advice_on_mismatch(&self) -> Option<&'static str> {
        Some("choose nodes with --selector or --map, or use the cluster's node names in the matrix")
    }

    /// Returns, for each node, selectors for the traffic that is never impaired: essential
    /// services, such as the kubelet, at the node's own addresses. The same ports on pods are still
    /// delayed.
    fn protected(&self) -> Vec<Vec<PacketSelector>> {
        self.nodes
            .iter()
            .map(|node| {
                node.addresses
                    .iter()
                    .flat_map(|address| {
                        let prefix = (*address).into();
                        self.protected
                            .iter()
                            .map(move |&service| PacketSelector { prefix, service })
                    })
                    .collect()
            })
            .collect()
    }

    fn claim(
        &mut self,
        testbed: &mut dyn Testbed,
        holder: &DelayHolder,
    ) -> Result<(), TestbedError> {
        self.objects().ensure_none()?;
        wait_for_hold(testbed, holder)
    }

    fn claim_to_detach(
        &mut self,
        testbed: &mut dyn Testbed,
        holder: &DelayHolder,
    ) -> Result<(), TestbedError> {
        let shared = DelayHolder {
            token: NODE_DELAYS_TOKEN.to_owned(),
            ..holder.clone()
        };
        wait_for_hold(testbed, &shared)
    }

    fn refresh_nodes(
        &mut self,
        testbed: &mut Box<dyn Testbed>,
        interval: Duration,
    ) -> Result<(), TestbedError> {
        let updated = self
            .lookup
            .update(&self.selection, interval, &mut self.nodes);
        longhaul_sessions::follow_pods(&mut **testbed, hosts(&self.nodes)?)?;
        updated
    }

    fn survey(&self) -> Result<AdapterStatus, TestbedError> {
        self.lookup.survey(&self.selection.kubectl, |kubectl| {
            self.read_status(&self.selection.with_kubectl(kubectl))
        })
    }

    fn notes(&self, rows: &[Row]) -> Vec<String> {
        Vec::from_iter(self.exceptions(rows.iter().flat_map(|row| &row.exclusions)))
    }

    fn change(
        &mut self,
        testbed: &mut dyn Testbed,
        identity: &TestbedIdentity,
        change: &RuleChange,
        regions: &Regions,
    ) -> Result<RuleEditOutcome, TestbedError> {
        let mut edit = RuleEdit::new(change, regions, self.scope(testbed.nodes()));
        if self.objects().declared()?.is_empty() {
            return change_rules(testbed, identity, &edit);
        }
        let unconnected = self
            .unconnected(&self.selection)?
            .into_iter()
            .map(|(node, _)| node);
        self.objects()
            .include(unconnected, &self.protected, &mut edit.scope)?;
        self.objects().change(testbed, &edit)
    }

    fn detach(
        &mut self,
        testbed: &mut dyn Testbed,
        identity: &TestbedIdentity,
        delays: Option<&UnresolvedDelays>,
        stay: Duration,
    ) -> Result<OperationReport, TestbedError> {
        // An object holds only one row, so the agents keep a replay running themselves.
        if delays.is_none() {
            return longhaul_testbed::port::keep_for(testbed, identity, stay);
        }
        let statuses = testbed.status()?;
        let rows: Vec<_> = statuses
            .into_iter()
            .map(|status| {
                let fixed = status.backend.filter(|_| !status.is_backend_automatic);
                (status.row, node_delays_client::backend_choice(fixed))
            })
            .collect();
        self.objects()
            .keep(testbed.nodes(), &rows, SystemTime::now() + stay)
    }

    fn maintain(
        &mut self,
        _testbed: &mut Box<dyn Testbed>,
    ) -> Result<Vec<MonitorEvent>, TestbedError> {
        self.watch(false)
    }

    fn find_newcomers(&mut self, is_final: bool) -> Result<Vec<MonitorEvent>, TestbedError> {
        self.watch(is_final)
    }

    fn settle(
        &mut self,
        _testbed: &mut Box<dyn Testbed>,
    ) -> Result<Vec<MonitorEvent>, TestbedError> {
        self.watch(true)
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
