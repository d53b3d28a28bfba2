//! Starts sessions, and installs the agents that are missing or speak another protocol.

use std::process::Command;
use std::sync::mpsc::Sender;
use std::time::Instant;

use super::agent_script::{AgentChoice, NeededRights};
use super::clock::MonotonicClock;
use super::handshake::HandshakeError;
use super::session::{Session, SessionEvent};
use super::ssh::SshCommandBuilder;
use super::{EXIT_TIMEOUT, HostConnection, HostTestbed, agent_push, ssh_scripts};
use crate::inventory::{HostAccess, Inventory};
use longhaul_core::message::Message;
use longhaul_core::topology::NodeIndex;
use longhaul_testbed::node_loss::LossKind;
use longhaul_testbed::phrases::first_items;
use longhaul_testbed::{ErrorKind, TestbedError};

/// The occasions on which a command copies this program to hosts, and replaces their keepers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Push {
    Never,
    /// Installs the agents that are missing or speak another protocol.
    IfNeeded,
    /// Like `IfNeeded`, but first copies the program to each host that lacks its version.
    Always,
    /// Copies like `Always`, but leaves a running keeper alone.
    CopyOnly,
}

impl Push {
    /// Returns the setting for a command that only reports what it would change.
    #[must_use]
    pub const fn for_dry_run(self) -> Self {
        if self.copies_first() {
            Self::CopyOnly
        } else {
            Self::Never
        }
    }

    pub const fn copies_first(self) -> bool {
        matches!(self, Self::Always | Self::CopyOnly)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Installation {
    First,
    /// The new agent takes over from the host's keeper.
    Upgrade,
}

/// Starts sessions with agents.
#[derive(Clone)]
pub(super) struct SessionStarter {
    /// The inventory, with containers resolved to their network namespaces.
    pub(super) inventory: Inventory,
    pub(super) ssh: SshCommandBuilder,
    pub(super) version: String,
    pub(super) push: Push,
    pub(super) rights: NeededRights,
    /// True if the client finds the hosts' addresses and interfaces.
    pub(super) surveys_hosts: bool,
    pub(super) incoming: Sender<(NodeIndex, SessionEvent)>,
}

impl SessionStarter {
    /// Starts a session with a host.
    pub(super) fn start(
        &self,
        node: NodeIndex,
        clock: MonotonicClock,
    ) -> Result<Session, TestbedError> {
        Ok(self.start_all(&[node], false, clock)?.remove(0))
    }

    /// Starts a session with each of the `nodes`, and returns once all logins are over. The session
    /// of a failed login delivers [`SessionEvent::Ended`]. With `renew`, a running keeper is
    /// replaced first.
    pub(super) fn start_all(
        &self,
        nodes: &[NodeIndex],
        renew: bool,
        clock: MonotonicClock,
    ) -> Result<Vec<Session>, TestbedError> {
        let commands = nodes
            .iter()
            .map(|node| self.command(*node, renew))
            .collect::<Result<Vec<_>, _>>()?;
        Session::start_all(nodes, commands, &self.incoming, clock)
            .into_iter()
            .map(|session| session.map_err(|error| self.ssh.failed(&error)))
            .collect()
    }

    fn command(&self, node: NodeIndex, renew: bool) -> Result<Command, TestbedError> {
        let host = &self.inventory.hosts[node];
        let by_route = self.surveys_hosts && host.reach == HostAccess::Program;
        let choice = AgentChoice {
            version: &self.version,
            use_pushed: renew || self.push.copies_first(),
            by_route,
            rights: self.rights,
        };
        let mut args = ssh_scripts::session_args(&self.inventory, node, by_route, renew);
        let keep_awake = longhaul_agent::awake::setting().map_err(|error| error.to_string())?;
        if keep_awake == Some(true) && !host.reach.is_local() && host.pod.is_none() {
            args.push("--keep-awake".to_owned());
        }
        Ok(self.ssh.agent(host, choice, &args))
    }
}

impl HostTestbed {
    /// Returns `true` if this command may install and replace agents.
    pub(super) fn may_upgrade(&self) -> bool {
        matches!(self.starter.push, Push::IfNeeded | Push::Always)
    }

    pub(super) fn lacks_agent(&self, node: NodeIndex) -> bool {
        self.is_ssh_host(node)
            && matches!(&self.connections[node], HostConnection::Lost(loss) if loss.kind == LossKind::NoAgent)
    }

    /// Gives these hosts an agent of this version.
    pub(super) fn install(
        &mut self,
        nodes: &[NodeIndex],
        kind: Installation,
    ) -> Result<(), TestbedError> {
        if nodes.is_empty() {
            return Ok(());
        }
        self.end_sessions(nodes);
        let starter = &self.starter;
        let hosts = nodes.iter().map(|node| &starter.inventory.hosts[*node]);
        let copies = agent_push::install_all(hosts.collect(), &starter.ssh, &starter.version)?;

        let mut ready = Vec::new();
        for (&node, copy) in nodes.iter().zip(copies) {
            // A session that has not ended in time must not do so during its successor's login.
            self.lose(node, "the session was closed to install the agent");
            match copy {
                Ok(()) => ready.push(node),
                Err(loss) => self.connections[node] = HostConnection::Lost(loss),
            }
        }
        let sessions = self
            .starter
            .start_all(&ready, kind == Installation::Upgrade, self.clock)?;
        for (node, session) in ready.iter().zip(sessions) {
            self.connections[*node] = HostConnection::Up(session);
        }

        let mut upgraded = Vec::new();
        for (&node, hello) in ready.iter().zip(self.handshake(&ready)?) {
            match hello {
                Ok(hello) => {
                    self.admit(node, hello);
                    upgraded.push(self.nodes[node].name.to_string());
                }
                Err(error) => self.turn_away(node, &error),
            }
        }
        if let Some(members) = self.members.as_mut().filter(|_| !upgraded.is_empty()) {
            let done = match kind {
                Installation::First => "installed the agent",
                Installation::Upgrade => "upgraded the agent to",
            };
            members.push_messages.push(Message::note(format!(
                "{done} {} on {}",
                self.starter.version,
                first_items(upgraded)
            )));
        }
        Ok(())
    }

    /// Gives up a host whose handshake has failed.
    pub(super) fn turn_away(&mut self, node: NodeIndex, error: &HandshakeError) {
        let why = match (error, self.sudo_refusal(node)) {
            (HandshakeError::OtherProtocol, _) => format!("{error}; {}", self.upgrade_step(node)),
            (HandshakeError::Failed(_), Some(refusal)) => {
                format!("{refusal}. Without sudo, {error}")
            }
            (HandshakeError::Failed(_), None) => error.to_string(),
        };
        self.lose(node, &why);
        if *error == HandshakeError::OtherProtocol
            && self.starter.ssh.is_exec()
            && let HostConnection::Lost(loss) = &mut self.connections[node]
        {
            loss.kind = LossKind::OtherProtocol;
        }
    }

    /// Fails if an agent's pod has an image of another protocol. Such an agent must not count as
    /// one that is down, because it keeps applying the objects that the command writes.
    pub(super) fn refuse_other_images(&self) -> Result<(), TestbedError> {
        for (node, connection) in self.nodes.iter().zip(&self.connections) {
            if let HostConnection::Lost(loss) = connection
                && loss.kind == LossKind::OtherProtocol
            {
                let message = format!("`{}`: {}", node.name, loss.message);
                return Err(TestbedError::new(ErrorKind::Unsupported, message));
            }
        }
        Ok(())
    }

    fn upgrade_step(&self, node: NodeIndex) -> &'static str {
        if self.starter.ssh.is_exec() {
            "load the image of this version, apply its manifests, and delete the agents' pods"
        } else if self.is_ssh_host(node) {
            "upgrade it with `longhaul status --hosts … --push`"
        } else {
            "end it with `longhaul panic`, and apply the delays again"
        }
    }

    /// Closes sessions and waits for them to end, so that their output is not mistaken for that of
    /// their successors.
    pub(super) fn end_sessions(&mut self, nodes: &[NodeIndex]) {
        for node in nodes {
            if let HostConnection::Up(session) = &mut self.connections[*node] {
                session.close();
            }
        }
        let deadline = Instant::now() + EXIT_TIMEOUT;
        while nodes.iter().any(|node| self.is_connected(*node)) {
            let left = deadline.saturating_duration_since(Instant::now());
            match self.incoming.recv_timeout(left) {
                Ok((node, SessionEvent::Ended)) => drop(self.remove(node)),
                Ok((_, SessionEvent::Line { .. })) => {}
                Err(_) => break,
            }
        }
    }
}
