//! Keeps a command that only measures connected to its hosts and containers.
//!
//! Each lost host has a thread that logs in until its agent answers, so no round waits for it.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, TryRecvError, channel};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::SigSet;
use serde_json::Value;

use super::agent_upgrade::SessionStarter;
use super::clock::MonotonicClock;
use super::local_namespaces::LocalNamespaces;
use super::session::{Session, SessionEvent};
use super::{HostConnection, HostTestbed, RESPONSE_TIMEOUT, agent_push};
use crate::node_loss::LossKind;
use crate::{Testbed, TestbedError};
use longhaul_agent::protocol::{Request, RequestMessage, ResponseMessage};
use longhaul_core::log::OrLog;
use longhaul_core::topology::NodeIndex;

/// Interval between pings to an agent whose response is awaited.
pub(super) const PING_INTERVAL: Duration = Duration::from_millis(500);
/// An ID that no other request has.
const PING_ID: u64 = u64::MAX;

/// Bounds on the time for which a ping may be unanswered, which is half an interval.
const MIN_SILENCE: Duration = Duration::from_secs(2);
const MAX_SILENCE: Duration = Duration::from_secs(15);

/// Lower bound on the pause between logins, which is half an interval.
const MIN_LOGIN_PAUSE: Duration = Duration::from_millis(500);

/// Time for which a host that accepts logins may still be bringing up its interfaces.
const BOOT_TIME: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct Observer {
    /// The interval between measurements; `None` for all other commands.
    pub(super) interval: Option<Duration>,
    /// True if the agents run in pods, which a cluster replaces.
    pub(super) follows_pods: bool,
    logins: BTreeMap<NodeIndex, LoginThread>,
    /// The time at which a node last returned, until its networks are known.
    returned_at: Option<Instant>,
    /// The largest [`HostTestbed::total_network_size`] so far.
    network_size: usize,
}

impl Observer {
    pub(super) fn cancel_login(&mut self, node: NodeIndex) {
        self.logins.remove(&node);
    }

    pub(super) fn max_silence(&self) -> Option<Duration> {
        Some((self.interval? / 2).clamp(MIN_SILENCE, MAX_SILENCE))
    }
}

struct LoginThread {
    session: Receiver<Option<Session>>,
    /// Dropping it ends the thread.
    _cancel: Sender<Infallible>,
}

struct RepeatedLogin {
    starter: SessionStarter,
    node: NodeIndex,
    clock: MonotonicClock,
    /// The boot ID of a host on which `longhaul panic` has run, until the host has been down.
    stopped_boot: Option<String>,
}

impl RepeatedLogin {
    fn run(mut self, pause: Duration, cancelled: &Receiver<Infallible>) -> Option<Session> {
        // Leave signals to the main thread, which may wait for them.
        SigSet::all().thread_block().or_log("cannot block signals");
        loop {
            let host = &self.starter.inventory.hosts[self.node];
            if self.stopped_boot.is_none()
                || self.starter.ssh.read_boot_id(host) != self.stopped_boot
            {
                self.stopped_boot = None;
                if let Some(session) = self.attempt().or_log("cannot reconnect") {
                    return Some(session);
                }
            }
            if cancelled.recv_timeout(pause) != Err(RecvTimeoutError::Timeout) {
                return None;
            }
        }
    }

    /// Returns a session whose agent has answered.
    fn attempt(&mut self) -> Result<Session, TestbedError> {
        let (sender, events) = channel();
        self.starter.incoming = sender;
        let mut session = self.starter.start(self.node, false, self.clock)?;
        ping(&session)?;
        while let Ok((_, SessionEvent::Line { line, .. })) = events.recv_timeout(RESPONSE_TIMEOUT) {
            let response = longhaul_core::json::from_slice::<ResponseMessage<Value>>(&line);
            if response.is_ok_and(|response| response.id == PING_ID) {
                session.has_answered = true;
                return Ok(session);
            }
        }
        let loss = session.remove();
        let host = &self.starter.inventory.hosts[self.node];
        // A host that was down at the start has not received the agent.
        if self.starter.pushed && loss.kind != LossKind::Down {
            let mut inventory = self.starter.inventory.clone();
            inventory.hosts = vec![host.clone()];
            agent_push::push_all(&inventory, &self.starter.ssh, &self.starter.version)?
                .remove(0)?;
        }
        Err(format!("`{}`: {}", host.name, loss.message).into())
    }
}

/// Sends a request without effect, which agents of all versions answer even while they measure.
pub(super) fn ping(session: &Session) -> Result<(), TestbedError> {
    session.send(serde_json::to_string(&RequestMessage {
        id: PING_ID,
        request: Request::FinishProbe { run: 0 },
        log: None,
    })?);
    Ok(())
}

impl HostTestbed {
    /// Starts logging in to the hosts that were lost, if this command measures periodically.
    pub(super) fn start_logins(&mut self) {
        let Some(interval) = self.observer.interval else {
            return;
        };
        for node in 0..self.connections.len() {
            if !(self.is_reconnected(node) || self.observer.follows_pods)
                || !self.is_lost(node)
                || self.observer.logins.contains_key(&node)
            {
                continue;
            }
            let login = RepeatedLogin {
                starter: self.starter.clone(),
                node,
                clock: self.clock,
                stopped_boot: self.is_stopped(node).then(|| self.boot_ids[node].clone()),
            };
            let pause = (interval / 2).max(MIN_LOGIN_PAUSE);
            let (cancel, cancelled) = channel();
            let (sender, session) = channel();
            // Sending fails if the login has been cancelled, which closes the session.
            let spawned = thread::Builder::new()
                .spawn(move || drop(sender.send(login.run(pause, &cancelled))));
            if spawned
                .or_log("cannot start a thread to reconnect")
                .is_some()
            {
                self.observer.logins.insert(
                    node,
                    LoginThread {
                        session,
                        _cancel: cancel,
                    },
                );
            }
        }
    }

    /// Readmits the nodes that are back, and follows the addresses that other commands choose.
    pub(super) fn reconnect_observer(&mut self) {
        self.observer.network_size = self.observer.network_size.max(self.total_network_size());
        // The end of an earlier session must not be taken for that of a new one.
        self.newly_lost();
        self.adopt_logins().or_log("cannot reconnect to the hosts");
        self.rejoin_containers()
            .or_log("cannot reconnect to the containers");
        self.rediscover()
            .or_log("cannot find the networks of the hosts");
    }

    fn total_network_size(&self) -> usize {
        (0..self.nodes.len())
            .map(|node| self.network_size(node))
            .sum()
    }

    fn adopt_logins(&mut self) -> Result<(), TestbedError> {
        let mut back = Vec::new();
        for (node, login) in std::mem::take(&mut self.observer.logins) {
            let received = login.session.try_recv();
            if matches!(received, Err(TryRecvError::Empty)) {
                self.observer.logins.insert(node, login);
            } else if let Ok(Some(session)) = received {
                session.redirect(node, self.starter.incoming.clone());
                self.connections[node] = HostConnection::Up(session);
                self.observer.returned_at = Some(Instant::now());
                back.push(node);
            }
        }
        self.greet(&back)
    }

    /// Moves the sessions of restarted containers to their new network namespaces.
    fn rejoin_containers(&mut self) -> Result<(), TestbedError> {
        let mut lost: Vec<NodeIndex> = (0..self.nodes.len())
            .filter(|node| self.starter.inventory.hosts[*node].reach.is_local())
            .collect();
        if lost.is_empty() {
            return Ok(());
        }
        let disconnected = self.disconnected()?;
        for &node in &lost {
            if self.local.has_ended(node) || disconnected.contains(&node) {
                let why = "the container has exited or left its network";
                self.connections[node] = HostConnection::Lost(why.to_owned().into());
            }
        }
        lost.retain(|node| self.is_lost(*node) && !self.is_stopped(*node));
        if lost.is_empty() {
            return Ok(());
        }
        let mut inventory = self.starter.inventory.clone();
        let found = LocalNamespaces::find_again(&mut inventory, &self.local)?;
        for &node in &lost {
            self.local.keep(node, &found);
            self.starter.inventory.hosts[node].clone_from(&inventory.hosts[node]);
            self.interfaces[node] = None;
        }
        lost.retain(|node| found.exists(*node));
        if !lost.is_empty() {
            self.observer.returned_at = Some(Instant::now());
        }
        self.log_in(&lost)
    }

    fn rediscover(&mut self) -> Result<(), TestbedError> {
        if self.members.is_some() {
            // The statuses bring the stored members.
            self.statuses_without(&BTreeSet::new())?;
        }
        let is_stale = self
            .members
            .as_ref()
            .is_some_and(|members| members.is_stale);
        if !is_stale && self.observer.returned_at.is_none() {
            return Ok(());
        }
        self.discover()?;
        let is_complete = self.total_network_size() >= self.observer.network_size;
        self.observer
            .returned_at
            .take_if(|at| is_complete || at.elapsed() > BOOT_TIME);
        // A node without an address would fail the measurement of all others.
        for node in 0..self.nodes.len() {
            if self.has_agent(node)
                && !self.is_lost(node)
                && self.nodes[node].addresses().next().is_none()
            {
                self.lose(node, "it has no address that the other nodes reach");
            }
        }
        Ok(())
    }
}
