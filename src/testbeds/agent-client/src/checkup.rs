//! Takes the steps with which a change begins, and reports how far each host gets.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use crate::agent_script::{AgentChoice, HostFacts, NeededRights};
use crate::inventory::Inventory;
use crate::member_state::MemberState;
use crate::{HostConnection, HostTestbed, Push, RemoteShell};
use longhaul_agent::protocol::{Request, Response};
use longhaul_core::message::Message;
use longhaul_core::program::version;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_shaping::{Backend, BackendChoice, Row};
use longhaul_testbed::node_loss::LossKind;
use longhaul_testbed::node_operations::failure_of;
use longhaul_testbed::phrases::first_items;
use longhaul_testbed::port::ConnectPurpose;
use longhaul_testbed::{TestbedError, parallel, ping};

/// The round trip that a peer may take beyond the applied delays.
const MAX_REAL_ROUND_TRIP: Duration = Duration::from_millis(400);

#[derive(Debug, Serialize)]
pub struct Checkup {
    pub hosts: Vec<HostCheckup>,
    /// A reason why these hosts cannot be changed together.
    pub obstacle: Option<String>,
    pub warnings: Vec<Message>,
}

/// The findings for one host. A step that was not reached is `None`.
#[derive(Debug, Default, Serialize)]
pub struct HostCheckup {
    pub name: String,
    pub user: Option<String>,
    pub machine: Option<String>,
    /// `root`, `sudo`, `capabilities` or `measure only`.
    pub rights: Option<&'static str>,
    pub agent: Option<String>,
    pub backend: Option<Backend>,
    /// True for each pinged peer that has answered.
    pub peers: BTreeMap<NodeName, bool>,
    /// The first reason why the host is not ready.
    pub problem: Option<String>,
}

/// Checks the hosts of an inventory. Only `push` leaves anything on them.
pub fn run(
    inventory: &Inventory,
    shell: &RemoteShell,
    push: Push,
) -> Result<Checkup, TestbedError> {
    let members = MemberState::new(ConnectPurpose::Change, inventory.hosts.len(), &[]);
    let (mut testbed, mut reached) =
        HostTestbed::prepare(inventory, shell, version(), push, Some(members))?;
    let facts = testbed.read_facts();
    reached.retain(|node| facts.contains_key(node));

    testbed.starter.rights = NeededRights::Best;
    testbed.log_in(&reached)?;
    testbed.discover()?;

    let mut peers = testbed.ping_peers()?;
    let mut hosts = Vec::new();
    for node in 0..testbed.nodes.len() {
        if testbed.has_agent(node) {
            hosts.push(testbed.check_host(
                node,
                facts.get(&node),
                peers.remove(&node).unwrap_or_default(),
            )?);
        }
    }

    let layout = testbed.layout();
    Ok(Checkup {
        hosts,
        obstacle: layout.and_then(|layout| layout.obstacle.clone()),
        warnings: layout.map_or_else(Vec::new, |layout| layout.warnings.clone()),
    })
}

impl HostTestbed {
    /// Returns the facts of the nodes that accept a login. The others are lost.
    fn read_facts(&mut self) -> BTreeMap<NodeIndex, HostFacts> {
        // A login that has failed for the push is not repeated.
        let mut nodes: Vec<_> = (0..self.nodes.len()).collect();
        nodes.retain(|node| self.has_agent(*node) && matches!(&self.connections[*node], HostConnection::Lost(loss) if loss.kind == LossKind::Other));

        let starter = &self.starter;
        let outcomes = parallel::map(nodes, |node| {
            let mut host = starter.inventory.hosts[node].clone();
            if host.reach.is_local() {
                host = crate::inventory::Host::for_this_machine(host.name, host.ssh, None);
            }
            (
                node,
                starter.ssh.read_facts(
                    &host,
                    AgentChoice::new(version(), starter.push.copies_first()),
                ),
            )
        });

        let mut all = BTreeMap::new();
        for (node, outcome) in outcomes.into_iter().flatten() {
            match outcome {
                Ok(facts) => drop(all.insert(node, facts)),
                Err(loss) => self.connections[node] = HostConnection::Lost(loss),
            }
        }
        all
    }

    fn ping_peers(
        &mut self,
    ) -> Result<BTreeMap<NodeIndex, BTreeMap<NodeName, bool>>, TestbedError> {
        let statuses = self.connected_statuses()?;
        let delays = statuses
            .values()
            .flat_map(|status| &status.row().paths)
            .map(|path| path.impairment.delay.as_duration());
        let longest = 2 * delays.max().unwrap_or_default() + MAX_REAL_ROUND_TRIP;

        let mut targets = ping::Targets::new();
        let mut paths = Vec::new();
        for &node in statuses.keys() {
            for (index, peer) in self.nodes.iter().enumerate() {
                if index != node
                    && !self.is_lost(index)
                    && let Some(address) = peer.addresses().next()
                {
                    targets.entry(node).or_default().push(address);
                    paths.push((node, peer.name.clone(), address));
                }
            }
        }

        let replies = ping::run(self, &targets, longest)?;
        let mut peers: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
        for (node, name, address) in paths {
            peers
                .entry(node)
                .or_default()
                .insert(name, replies.contains_key(&(node, address)));
        }
        Ok(peers)
    }

    fn check_host(
        &mut self,
        node: NodeIndex,
        facts: Option<&HostFacts>,
        peers: BTreeMap<NodeName, bool>,
    ) -> Result<HostCheckup, TestbedError> {
        // A running keeper may be older than the program.
        let running = self.agent_versions[node].as_ref();
        let found = facts
            .map(|facts| &facts.version)
            .filter(|version| !version.is_empty());
        let mut host = HostCheckup {
            name: self.nodes[node].name.to_string(),
            user: facts.map(|facts| facts.user.clone()),
            machine: facts.map(|facts| facts.machine.clone()),
            rights: self.rights(node, facts),
            agent: running.or(found).cloned(),
            peers,
            ..HostCheckup::default()
        };

        let dry_run = Request::Compare {
            intent: Row::default().into(),
            backend: BackendChoice::Auto,
        };
        match self.ask_agents(vec![(node, dry_run)])?.remove(0) {
            Ok(Response::Compared(plan)) => {
                host.backend = Some(plan.backend);
                host.problem = describe_silence(&host.peers);
            }
            failed => {
                host.problem = Some(
                    self.sudo_refusal(node)
                        .unwrap_or_else(|| failure_of(failed).message),
                );
            }
        }
        Ok(host)
    }

    fn rights(&self, node: NodeIndex, facts: Option<&HostFacts>) -> Option<&'static str> {
        let has_sudo = self.is_ssh_host(node)
            && self.starter.inventory.hosts[node].sudo
            && self.sudo_refusal(node).is_none();
        match facts?.rights.as_str() {
            "root" => Some("root"),
            "change" => Some("capabilities"),
            _ if !self.is_connected(node) => None,
            _ if has_sudo => Some("sudo"),
            _ => Some("measure only"),
        }
    }
}

fn describe_silence(peers: &BTreeMap<NodeName, bool>) -> Option<String> {
    let silent: Vec<String> = peers
        .iter()
        .filter(|(_, answers)| !**answers)
        .map(|(name, _)| name.to_string())
        .collect();
    (!silent.is_empty()).then(|| {
        format!(
            "no answer from {}; check routes, partitions, and that firewalls admit pings",
            first_items(silent)
        )
    })
}
