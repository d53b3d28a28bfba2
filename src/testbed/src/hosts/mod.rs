//! Hosts reached through the user's own ssh. Each runs an agent session that speaks JSON lines.
//!
//! ```text
//! longhaul ──pipes──► ssh ──► longhaul-agent session (host a)
//!          ──pipes──► ssh ──► longhaul-agent session (host b)
//! ```
//!
//! No port or token is needed, only an ssh login. An unreachable or lost host fails only the
//! requests to its own node.

mod adapter;
mod address_choice;
mod agent_pods;
mod agent_push;
mod agent_upgrade;
mod agentless_hosts;
mod ansible;
mod clock;
mod clock_readings;
mod container_host;
mod container_restarts;
mod discovery;
mod exchange;
mod handshake;
mod host_locking;
pub(crate) mod layout;
mod local_namespaces;
mod member_state;
pub(crate) mod membership;
mod node_list;
mod observer;
mod panic_cleanup;
mod reboot_recovery;
mod remote_programs;
mod rule_changes;
mod session;
mod source;
mod ssh;
mod ssh_diagnosis;
mod ssh_login;
mod ssh_scripts;
mod stderr_tail;
mod trial_nodes;

use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use serde_json::Value;

#[doc(hidden)]
pub use self::adapter::{InventorySelection, connect_target, sweep_hosts};
pub use self::panic_cleanup::{CleanupOutcome, clean_all};
pub use self::remote_programs::RemoteProgramConnections;
pub use self::ssh::RemoteShell;
#[doc(hidden)]
pub use self::ssh_login::{BackgroundLogin, Login};
pub use self::ssh_scripts::MARK;
pub use self::trial_nodes::{AgentLauncher, starts};
#[doc(hidden)]
pub use self::{
    ansible::AnsibleError, layout::HostLayout, member_state::PathBaselines,
    source::HostSourceError, stderr_tail::StderrTail,
};

pub(crate) use self::container_restarts::is_replaying;
pub(crate) use self::host_locking::own_name;

use self::agent_upgrade::SessionStarter;
use self::agentless_hosts::NO_AGENT;
use self::clock::MonotonicClock;
use self::container_restarts::ContainerOutage;
use self::local_namespaces::LocalNamespaces;
use self::member_state::MemberState;
use self::observer::Observer;
use self::reboot_recovery::RebootRecovery;
use self::session::{Session, SessionEvent};
use self::ssh::SshCommandBuilder;
use super::{
    ContainerChange, MeasurementStart, NodeResponses, OperationError, Reachability, Testbed,
    TestbedError,
};
use crate::inventory::{Host, HostAccess, Inventory};
use crate::node_loss::{LossKind, NodeLoss};
use crate::port::ConnectPurpose;
use longhaul_agent::hold_request::DelayHolder;
use longhaul_agent::peer_version::PeerVersion;
use longhaul_agent::protocol::{InterfaceInfo, Request};
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_measure::NodeClocks;

/// Timeout from the start of ssh to the first answer.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

impl From<serde_json::Error> for TestbedError {
    fn from(error: serde_json::Error) -> Self {
        format!("cannot serialise a request: {error}").into()
    }
}

enum HostConnection {
    Up(Session),
    /// The session has ended or could not be started, for this reason.
    Lost(NodeLoss),
}

/// An agent's response, with the local times at which the request was sent and the response
/// received.
struct TimedResponse {
    value: Value,
    asked_ns: u64,
    answered_ns: u64,
}

/// A testbed of hosts. Dropping it closes the sessions and waits for them to end.
///
/// All vectors are indexed by node, and a lost host keeps its index. Request IDs are unique across
/// hosts and never reused, so a late answer cannot be taken for that of another request.
pub struct HostTestbed {
    nodes: Vec<Node>,
    /// The interface and addresses that each responding host reported.
    interfaces: Vec<Option<InterfaceInfo>>,
    connections: Vec<HostConnection>,
    /// The boot ID of each host's kernel; empty if unknown.
    boot_ids: Vec<String>,
    /// The version of each host's agent, if the handshake succeeded.
    agent_versions: Vec<Option<PeerVersion>>,
    incoming: Receiver<(NodeIndex, SessionEvent)>,
    clock: MonotonicClock,
    last_id: u64,
    /// Number of nested operations that currently hold the lock on the hosts.
    lock_depth: usize,
    starter: SessionStarter,
    local: LocalNamespaces,
    /// State for restoring delays; set from a container's exit until all containers run again.
    outage: Option<ContainerOutage>,
    reboots: RebootRecovery,
    observer: Observer,
    /// `None` if something else keeps the members, such as a cluster or a Compose project.
    members: Option<MemberState>,
    /// Time of the last check of the containers' interfaces.
    checked_at: Instant,
}

impl HostTestbed {
    /// Connects to all hosts of an inventory concurrently.
    ///
    /// An agent of this `version` is preferred, but any with a compatible protocol is accepted.
    /// With `push`, this program is first copied to the hosts as their agent, which requires ssh.
    /// An unresponsive host does not fail the connection, only later requests to it.
    pub fn connect(
        inventory: &Inventory,
        shell: &RemoteShell,
        version: &str,
        push: bool,
    ) -> Result<Self, TestbedError> {
        Self::connect_with(inventory, shell, version, push, None)
    }

    /// Connects to hosts that keep their members, in order to maintain their delays.
    pub(crate) fn connect_as_members(
        inventory: &Inventory,
        shell: &RemoteShell,
    ) -> Result<Self, TestbedError> {
        let members = MemberState::new(ConnectPurpose::Change, inventory.hosts.len(), &[]);
        Self::connect_with(
            inventory,
            shell,
            longhaul_core::program::version(),
            false,
            Some(members),
        )
    }

    fn connect_with(
        inventory: &Inventory,
        shell: &RemoteShell,
        version: &str,
        push: bool,
        members: Option<MemberState>,
    ) -> Result<Self, TestbedError> {
        let ssh = SshCommandBuilder::new(shell);
        let mut found = inventory.clone();
        let local = LocalNamespaces::find(&mut found)?;
        let pushed = if push {
            agent_push::push_all(&found, &ssh, version)?
        } else {
            vec![Ok(()); found.hosts.len()]
        };
        let (sender, incoming) = channel();
        let mut hosts = Self {
            nodes: node_list::build(&found, &vec![None; found.hosts.len()])?,
            interfaces: vec![None; found.hosts.len()],
            members,
            connections: Vec::new(),
            boot_ids: vec![String::new(); found.hosts.len()],
            agent_versions: vec![None; found.hosts.len()],
            incoming,
            clock: MonotonicClock::start(),
            last_id: 0,
            lock_depth: 0,
            starter: SessionStarter {
                inventory: found,
                ssh,
                version: version.to_owned(),
                pushed: push,
                incoming: sender,
            },
            local,
            outage: None,
            reboots: RebootRecovery::default(),
            observer: Observer::default(),
            checked_at: Instant::now(),
        };
        let mut reached = Vec::new();
        for (node, pushed) in pushed.into_iter().enumerate() {
            let is_reached = if hosts.has_agent(node) {
                pushed
                    .map_err(NodeLoss::from)
                    .and_then(|()| hosts.local.check(node))
            } else {
                Err(NO_AGENT.to_owned().into())
            };
            reached.extend(is_reached.is_ok().then_some(node));
            hosts
                .connections
                .push(HostConnection::Lost(is_reached.err().unwrap_or_default()));
        }
        hosts.log_in(&reached)?;
        hosts.discover()?;
        Ok(hosts)
    }

    /// Starts sessions with hosts that have none. Those whose handshake fails remain lost.
    fn log_in(&mut self, nodes: &[NodeIndex]) -> Result<(), TestbedError> {
        // The end of an earlier session must not be taken for that of the new one.
        self.newly_lost();
        for (node, session) in nodes
            .iter()
            .zip(self.starter.start_all(nodes, false, self.clock)?)
        {
            self.connections[*node] = HostConnection::Up(session);
        }
        self.greet(nodes)
    }

    /// Performs the handshake on the new sessions of these hosts.
    fn greet(&mut self, nodes: &[NodeIndex]) -> Result<(), TestbedError> {
        for (&node, hello) in nodes.iter().zip(self.handshake(nodes)?) {
            match hello {
                Ok(hello) => {
                    self.boot_ids[node] = hello.boot;
                    self.agent_versions[node] = Some(hello.program);
                    self.interfaces[node] = Some(hello.place);
                }
                Err(why) => self.lose(node, &why),
            }
        }
        Ok(())
    }

    /// Returns the unreachable hosts, each with the reason.
    pub fn lost(&self) -> impl Iterator<Item = (NodeIndex, &str)> {
        self.connections
            .iter()
            .enumerate()
            .filter_map(|(node, link)| match link {
                HostConnection::Up(_) => None,
                HostConnection::Lost(loss) => Some((node, loss.message.as_str())),
            })
            .filter(|(node, _)| self.has_agent(*node))
    }

    /// Marks a host as lost and closes its session. An earlier loss keeps its kind.
    fn lose(&mut self, node: NodeIndex, why: &str) {
        match &mut self.connections[node] {
            HostConnection::Lost(loss) => why.clone_into(&mut loss.message),
            HostConnection::Up(session) => {
                session.close();
                self.connections[node] = HostConnection::Lost(why.to_owned().into());
            }
        }
    }

    /// Reaps a session that the host has ended, and returns the reason.
    fn remove(&mut self, node: NodeIndex) -> String {
        let placeholder = HostConnection::Lost(NodeLoss::default());
        let loss = match std::mem::replace(&mut self.connections[node], placeholder) {
            HostConnection::Up(session) => self.explain_pod_loss(session.remove()),
            HostConnection::Lost(loss) => loss,
        };
        self.connections[node] = HostConnection::Lost(loss.clone());
        tracing::debug!("[{}] no session: {}", self.nodes[node].name, loss.message);
        loss.message
    }
}

impl Testbed for HostTestbed {
    fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    fn ask(&mut self, requests: Vec<(NodeIndex, Request)>) -> Result<NodeResponses, TestbedError> {
        self.reboots.note(&self.nodes, &requests);
        match self.machine() {
            Some(machine) => self.ask_with_machine(machine, requests),
            None => self.ask_nodes(requests),
        }
    }

    fn interface(&self, node: NodeIndex) -> Option<&str> {
        Some(&self.interfaces.get(node)?.as_ref()?.interface)
    }

    fn layout(&self) -> Option<&HostLayout> {
        Some(&self.members.as_ref()?.layout)
    }

    fn keep_baselines(&mut self, baselines: PathBaselines) {
        if let Some(members) = &mut self.members {
            members.new_baselines = baselines;
        }
    }

    fn observe_every(&mut self, interval: Duration) {
        self.observer.interval = Some(interval);
    }

    fn distant_round_trip(&self, node: NodeIndex) -> Option<Duration> {
        self.round_trip_if_distant(node)
    }

    fn plan_probes(&mut self, start: MeasurementStart, grace: Duration) {
        self.observer.plan_probes(start, grace);
    }

    fn follow_pods(&mut self, pods: Inventory) -> Result<(), TestbedError> {
        self.replace_pods(pods)
    }

    fn reconnect(&mut self) {
        self.reconnect_observer();
    }

    fn may_return(&self, node: NodeIndex) -> bool {
        self.is_reconnected(node) && !self.is_stopped(node)
    }

    fn machine(&self) -> Option<NodeIndex> {
        self.starter
            .inventory
            .hosts
            .iter()
            .position(Host::is_machine)
    }

    fn has_agent(&self, node: NodeIndex) -> bool {
        self.starter.inventory.hosts[node].reach != HostAccess::Address
    }

    fn way(&self, from: NodeIndex, to: NodeIndex, ipv6: bool) -> Reachability {
        let mut routed = self
            .layout()
            .map_or_else(Vec::new, |layout| layout.destinations((from, to)));
        routed.retain(|address| address.is_ipv6() == ipv6);
        if let Some(first) = routed
            .first()
            .filter(|first| self.nodes[to].address(ipv6) != Some(**first))
        {
            return Reachability::By(*first);
        }
        if self.has_agent(to) {
            return self.local.way(from, to, ipv6);
        }
        node_list::nearest(&self.nodes[from], &self.nodes[to], ipv6)
            .map_or(Reachability::Usual, Reachability::By)
    }

    fn clocks(&mut self) -> Result<NodeClocks, TestbedError> {
        self.read_clocks()
    }

    fn now_ns(&self) -> u64 {
        self.clock.now_ns()
    }

    fn is_lost(&self, node: NodeIndex) -> bool {
        matches!(self.connections[node], HostConnection::Lost(_))
            && self.has_agent(node)
            && !self
                .outage
                .as_ref()
                .is_some_and(|outage| outage.is_missing(node))
    }

    fn check_connection(&mut self) -> Result<(), TestbedError> {
        self.newly_lost();
        match self.lost().next() {
            None => Ok(()),
            Some((node, why)) => Err(format!(
                "lost the connection to node `{}`: {why}",
                self.nodes[node].name
            )
            .into()),
        }
    }

    fn newly_lost(&mut self) -> Vec<(NodeIndex, String)> {
        let mut lost = Vec::new();
        while let Ok((node, incoming)) = self.incoming.try_recv() {
            if matches!(incoming, SessionEvent::Ended) && !self.is_lost(node) {
                lost.push((node, self.remove(node)));
            }
        }
        lost
    }

    fn follow(&mut self) -> Result<Vec<(NodeIndex, ContainerChange)>, TestbedError> {
        Ok([self.follow_containers()?, self.follow_reboots()].concat())
    }

    fn reserve(&mut self) -> Result<(), TestbedError> {
        if self.lock_depth == 0 {
            self.lock_all()?;
        }
        self.lock_depth += 1;
        Ok(())
    }

    fn hold(&mut self, holder: &DelayHolder) -> Result<(), TestbedError> {
        // Take the hold under the lock, so that one of two racing commands gets all hosts.
        self.reserve()?;
        let held = self.hold_all(holder);
        self.reboots.network_sizes = (0..self.nodes.len())
            .map(|node| self.network_size(node))
            .collect();
        self.reboots.holder = held.is_ok().then(|| holder.clone());
        self.release();
        held
    }

    fn has_exited(&self, node: NodeIndex) -> bool {
        self.local.has_ended(node)
            || self
                .outage
                .as_ref()
                .is_some_and(|outage| outage.is_missing(node))
    }

    fn is_down(&self, node: NodeIndex) -> bool {
        matches!(&self.connections[node], HostConnection::Lost(loss) if loss.kind == LossKind::Down)
    }

    fn release(&mut self) {
        self.lock_depth = self.lock_depth.saturating_sub(1);
        if self.lock_depth == 0 {
            self.unlock(&(0..self.connections.len()).collect::<Vec<_>>());
        }
    }

    /// Removes the delays from reachable hosts. The others remove theirs when their lease expires.
    fn end(mut self: Box<Self>) -> Result<(), OperationError> {
        let hosts: &mut dyn Testbed = &mut *self;
        hosts.present()?.testbed().clear()?;
        Ok(())
    }
}

impl Drop for HostTestbed {
    fn drop(&mut self) {
        for link in &mut self.connections {
            if let HostConnection::Up(session) = link {
                session.close();
            }
        }
        let deadline = Instant::now() + EXIT_TIMEOUT;
        for link in &mut self.connections {
            if let HostConnection::Up(session) = link {
                session.wait_until(deadline);
            }
        }
    }
}
