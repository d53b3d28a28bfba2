//! Sessions with agents, which speak JSON lines. They run through the user's own ssh, through
//! `kubectl exec`, or in the network namespace of a local container.
//!
//! ```text
//! longhaul ──pipes──► ssh ──► longhaul-agent session (host a)
//!          ──pipes──► ssh ──► longhaul-agent session (host b)
//! ```
//!
//! No port or token is needed, only an ssh login. An unreachable or lost host fails only the
//! requests to its own node.

mod agent_pods;
mod agent_push;
mod agent_script;
mod agent_upgrade;
mod agentless_hosts;
pub mod checkup;
pub mod clock;
mod clock_readings;
pub mod connector;
mod container_host;
pub mod delay_record;
mod discovery;
pub mod engine;
mod exchange;
pub mod follower;
mod handshake;
mod host_addresses;
mod host_locking;
mod host_warnings;
mod interface;
pub mod inventory;
mod jump_hosts;
mod local_namespaces;
pub mod member_state;
mod node_list;
mod observer;
pub mod panic_cleanup;
mod recovery;
pub mod session;
pub mod ssh;
mod ssh_diagnosis;
mod ssh_login;
pub mod ssh_scripts;
mod stderr_tail;

use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use serde_json::Value;

pub use self::agent_pods::follow_pods;
pub use self::agent_upgrade::Push;
pub use self::connector::{connect_target, starts};
pub use self::panic_cleanup::{clean_all, sweep_hosts};
pub use self::ssh::RemoteShell;
pub use self::ssh_login::{BackgroundLogin, Login};
pub use self::ssh_scripts::MARK;
pub use self::stderr_tail::StderrTail;

use self::agent_script::NeededRights;
use self::agent_upgrade::{Installation, SessionStarter};
use self::agentless_hosts::NO_AGENT;
use self::clock::MonotonicClock;
use self::handshake::{Handshake, HandshakeError};
use self::local_namespaces::LocalNamespaces;
use self::member_state::MemberState;
use self::observer::Observer;
use self::recovery::Recovery;
use self::session::{Session, SessionEvent};
use self::ssh::SshCommandBuilder;
use crate::inventory::{Host, HostAccess, Inventory};
use longhaul_agent::protocol::InterfaceInfo;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_testbed::layout::HostLayout;
use longhaul_testbed::node_loss::{LossKind, NodeLoss};
use longhaul_testbed::port::ConnectPurpose;
use longhaul_testbed::{Sessions, TestbedError};

/// Timeout from the start of ssh to the first answer.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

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
    agent_versions: Vec<Option<String>>,
    incoming: Receiver<(NodeIndex, SessionEvent)>,
    clock: MonotonicClock,
    last_id: u64,
    /// Number of nested operations that currently hold the lock on the hosts.
    lock_depth: usize,
    starter: SessionStarter,
    local: LocalNamespaces,
    recovery: Recovery,
    observer: Observer,
    /// `None` if something else keeps the members, such as a cluster or a Compose project.
    members: Option<MemberState>,
    /// True if a host that fails is given up for the sake of the others.
    is_refreshing: bool,
    /// Time of the last check of the containers' interfaces.
    checked_at: Instant,
}

impl HostTestbed {
    /// Connects to all hosts of an inventory concurrently.
    ///
    /// An agent of this `version` is preferred, but any with the same protocol is accepted. An
    /// unresponsive host does not fail the connection, only later requests to it.
    pub fn connect(
        inventory: &Inventory,
        shell: &RemoteShell,
        version: &str,
    ) -> Result<Self, TestbedError> {
        Self::connect_with(inventory, shell, version, Push::Never, None)
    }

    /// Connects to hosts that keep their members, in order to maintain their delays.
    pub fn connect_as_members(
        inventory: &Inventory,
        shell: &RemoteShell,
    ) -> Result<Self, TestbedError> {
        let members = MemberState::new(ConnectPurpose::Change, inventory.hosts.len(), &[]);
        Self::connect_with(
            inventory,
            shell,
            longhaul_core::program::version(),
            Push::Never,
            Some(members),
        )
    }

    pub fn connect_with(
        inventory: &Inventory,
        shell: &RemoteShell,
        version: &str,
        push: Push,
        members: Option<MemberState>,
    ) -> Result<Self, TestbedError> {
        let (mut hosts, reached) = Self::prepare(inventory, shell, version, push, members)?;
        hosts.log_in(&reached)?;
        hosts.discover()?;
        Ok(hosts)
    }

    /// Returns the testbed without sessions, and the nodes that are ready for one.
    fn prepare(
        inventory: &Inventory,
        shell: &RemoteShell,
        version: &str,
        mut push: Push,
        mut members: Option<MemberState>,
    ) -> Result<(Self, Vec<NodeIndex>), TestbedError> {
        let ssh = SshCommandBuilder::new(shell);
        let mut found = inventory.clone();
        let local = LocalNamespaces::find(&mut found)?;
        let configs = ssh.read_configs(&found.hosts);
        let mut pushed = jump_hosts::try_each_once(&ssh, &found.hosts, &configs);
        let mut warnings = Vec::new();
        if push.copies_first() {
            warnings = agent_push::push_all(&found.hosts, &mut pushed, &ssh, version)?;
        }

        let mut rights = NeededRights::Change;
        if let Some(members) = &mut members {
            if members.purpose == ConnectPurpose::Inspect {
                rights = NeededRights::Measure;
                if push == Push::IfNeeded {
                    push = Push::Never;
                }
            }
            members.push_messages = warnings;
            members.host_names = configs.into_iter().map(|config| config.host_name).collect();
        }

        let (sender, incoming) = channel();
        let surveys_hosts = members.is_some();
        let mut hosts = Self {
            nodes: node_list::build(&found, &vec![None; found.hosts.len()])?,
            interfaces: vec![None; found.hosts.len()],
            is_refreshing: members
                .as_ref()
                .is_some_and(|it| it.purpose == ConnectPurpose::Refresh),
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
                push,
                rights,
                surveys_hosts,
                incoming: sender,
            },
            local,
            recovery: Recovery::new(inventory.hosts.len()),
            observer: Observer::default(),
            checked_at: Instant::now(),
        };
        let mut reached = Vec::new();
        for (node, pushed) in pushed.into_iter().enumerate() {
            let is_reached = if hosts.has_agent(node) {
                pushed.and_then(|()| hosts.local.check(node))
            } else {
                Err(NO_AGENT.to_owned().into())
            };
            reached.extend(is_reached.is_ok().then_some(node));
            hosts
                .connections
                .push(HostConnection::Lost(is_reached.err().unwrap_or_default()));
        }
        Ok((hosts, reached))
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
        let mut outdated = Vec::new();
        let mut bare = Vec::new();
        for (&node, hello) in nodes.iter().zip(self.handshake(nodes)?) {
            match hello {
                Ok(hello) => self.admit(node, hello),
                Err(HandshakeError::OtherProtocol) if self.may_upgrade() => outdated.push(node),
                Err(_) if self.may_upgrade() && self.lacks_agent(node) => bare.push(node),
                Err(error) => self.turn_away(node, &error),
            }
        }
        self.install(&outdated, Installation::Upgrade)?;
        self.install(&bare, Installation::First)
    }

    fn admit(&mut self, node: NodeIndex, hello: Handshake) {
        let is_new = self.boot_ids[node] != hello.boot || !self.is_ssh_host(node);
        self.recovery.held.on_return(node, is_new);
        self.boot_ids[node] = hello.boot;
        self.agent_versions[node] = Some(hello.version);
        self.interfaces[node] = Some(hello.place);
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
            HostConnection::Up(session) => self.starter.reap(session),
            HostConnection::Lost(loss) => loss,
        };
        self.connections[node] = HostConnection::Lost(loss.clone());
        tracing::debug!("[{}] no session: {}", self.nodes[node].name, loss.message);
        loss.message
    }

    fn layout(&self) -> Option<&HostLayout> {
        Some(&self.members.as_ref()?.layout)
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

    pub fn is_lost(&self, node: NodeIndex) -> bool {
        matches!(self.connections[node], HostConnection::Lost(_))
            && self.has_agent(node)
            && self.recovery.nodes[node].departure.is_none()
    }

    pub fn has_exited(&self, node: NodeIndex) -> bool {
        self.local.has_ended(node) || self.recovery.nodes[node].departure.is_some()
    }

    pub fn is_down(&self, node: NodeIndex) -> bool {
        matches!(&self.connections[node], HostConnection::Lost(loss) if loss.kind == LossKind::Down)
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
