//! Upgrades outdated keepers (the agents' daemons) after `--push`.
//!
//! If a keeper does not support a request, it is replaced by one of this version, which takes over
//! its delays, and the request is retried.

use std::process::Command;
use std::sync::mpsc::Sender;
use std::time::Instant;

use super::agent_script::{AgentChoice, NeededRights};
use super::clock::MonotonicClock;
use super::session::{Session, SessionEvent};
use super::ssh::SshCommandBuilder;
use super::{EXIT_TIMEOUT, HostConnection, HostTestbed, ssh_scripts};
use crate::inventory::Inventory;
use longhaul_agent::peer_version::PeerVersion;
use longhaul_agent::protocol::{Request, Response};
use longhaul_agent::request_failure::FailureCode;
use longhaul_core::topology::NodeIndex;
use longhaul_testbed::{NodeResponses, TestbedError};

/// Starts sessions with agents.
#[derive(Clone)]
pub(super) struct SessionStarter {
    /// The inventory, with containers resolved to their network namespaces.
    pub(super) inventory: Inventory,
    pub(super) ssh: SshCommandBuilder,
    pub(super) version: String,
    /// True if this executable was copied to the hosts as their agent (`--push`).
    pub(super) pushed: bool,
    pub(super) rights: NeededRights,
    pub(super) incoming: Sender<(NodeIndex, SessionEvent)>,
}

impl SessionStarter {
    /// Starts a session with a host. With `renew`, an outdated agent daemon is replaced first.
    pub(super) fn start(
        &self,
        node: NodeIndex,
        renew: bool,
        clock: MonotonicClock,
    ) -> Result<Session, TestbedError> {
        Ok(self.start_all(&[node], renew, clock)?.remove(0))
    }

    /// Starts a session with each of the `nodes`, and returns once all logins are over. The session
    /// of a failed login delivers [`SessionEvent::Ended`].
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
        let choice = AgentChoice {
            version: &self.version,
            use_pushed: self.pushed,
            by_route: self.inventory.is_name_list(),
            rights: self.rights,
        };
        let mut args = ssh_scripts::session_args(&self.inventory, node, renew);
        let keep_awake = longhaul_agent::awake::setting().map_err(|error| error.to_string())?;
        let host = &self.inventory.hosts[node];
        if keep_awake == Some(true) && !host.reach.is_local() && host.pod.is_none() {
            args.push("--keep-awake".to_owned());
        }
        Ok(self.ssh.agent(host, choice, &args))
    }
}

impl HostTestbed {
    /// Sends requests to agents. If an agent's daemon is too old for a request, it is upgraded and
    /// the request is retried.
    pub(super) fn ask_agents(
        &mut self,
        requests: Vec<(NodeIndex, Request)>,
    ) -> Result<NodeResponses, TestbedError> {
        if !self.starter.pushed {
            return self.ask_once(requests);
        }
        let mut answers = self.ask_once(requests.clone())?;
        let unsupported: Vec<usize> = (0..requests.len())
            .filter(|index| {
                let (node, request) = &requests[*index];
                self.needs_upgrade(*node, request, &answers[*index])
            })
            .collect();
        if unsupported.is_empty() {
            return Ok(answers);
        }
        let again: Vec<_> = unsupported
            .iter()
            .map(|index| requests[*index].clone())
            .collect();
        let mut nodes: Vec<NodeIndex> = again.iter().map(|(node, _)| *node).collect();
        nodes.dedup();
        self.renew(&nodes)?;
        for (index, answer) in unsupported.into_iter().zip(self.ask_once(again)?) {
            answers[index] = answer;
        }
        Ok(answers)
    }

    /// Returns `true` if the node's agent is of another version and does not support the request.
    fn needs_upgrade(
        &self,
        node: NodeIndex,
        request: &Request,
        answer: &Result<Response, String>,
    ) -> bool {
        let is_unknown =
            matches!(answer, Ok(Response::Failed(why)) if why.code == FailureCode::UnknownRequest);
        let is_other = self.agent_versions[node]
            .as_ref()
            .is_some_and(|agent| agent.version != PeerVersion::own().version);
        is_other && (is_unknown || self.refusal(node, request).is_some())
    }

    /// Restarts the sessions with these hosts, so that the new agents replace the outdated daemons.
    fn renew(&mut self, nodes: &[NodeIndex]) -> Result<(), TestbedError> {
        self.end_sessions(nodes);
        for node in nodes {
            // A session that has not ended in time must not do so during its successor's login.
            self.lose(*node, "the session was closed to upgrade the agent");
        }
        let sessions = self.starter.start_all(nodes, true, self.clock)?;
        for (node, session) in nodes.iter().zip(sessions) {
            self.connections[*node] = HostConnection::Up(session);
        }
        for (node, hello) in nodes.iter().zip(self.handshake(nodes)?) {
            match hello {
                Ok(hello) => self.agent_versions[*node] = Some(hello.program),
                Err(why) => self.lose(*node, &why),
            }
        }
        if self.lock_depth > 0 {
            // If another command took the lock first, the next request fails with an error that
            // names that command.
            self.try_lock(nodes)?;
        }
        Ok(())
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
