//! Keeps a command that only measures connected to its hosts and containers.
//!
//! Each lost host has a thread that logs in until its agent answers, so no round waits for it.
//! A silent host counts as lost too, but its thread first waits for the session that it has.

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
use longhaul_agent::protocol::{Request, RequestMessage, ResponseMessage};
use longhaul_core::log::OrLog;
use longhaul_core::topology::NodeIndex;
use longhaul_testbed::node_loss::{LossKind, NodeLoss};
use longhaul_testbed::{MeasurementStart, Sessions, Testbed, TestbedError};

/// Upper bound on the interval between pings to an agent whose response is awaited.
const MAX_PING_INTERVAL: Duration = Duration::from_millis(500);
/// An ID that no other request has.
const PING_ID: u64 = u64::MAX;

/// Lower bound on [`Observer::answer_timeout`]. It covers a retransmission by TCP.
const MIN_ANSWER_TIMEOUT: Duration = Duration::from_millis(400);

/// Bounds on the time after which a silent session is replaced, which is half an interval.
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
    /// For each node, the fastest answer when the clocks were last read.
    pub(super) round_trips: Vec<Option<Duration>>,
    /// The time at which the agents must finish the current measurement, and its ID.
    probe_deadline: Option<(Instant, u64)>,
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

    /// Returns the time for which a round waits for the answer to a ping, without the session's
    /// allowance.
    pub(super) fn answer_timeout(&self) -> Option<Duration> {
        Some((self.interval? / 4).clamp(MIN_ANSWER_TIMEOUT, MAX_SILENCE))
    }

    pub(super) fn ping_interval(&self) -> Duration {
        self.answer_timeout().map_or(MAX_PING_INTERVAL, |timeout| {
            (timeout / 4).min(MAX_PING_INTERVAL)
        })
    }

    pub(super) fn next_ping(&self) -> Instant {
        let regular = Instant::now() + self.ping_interval();
        self.probe_deadline
            .map_or(regular, |(at, _)| at.min(regular))
    }

    /// Sets the deadline of a measurement. Without one, agents wait seconds for a silent peer.
    pub(super) fn plan_probes(&mut self, start: MeasurementStart, grace: Duration) {
        self.probe_deadline = self.interval.map(|interval| {
            // Agents wait for the other half of the grace period after the deadline. A long
            // schedule gets a reserve for agents that fall behind.
            let needed = start.takes + (grace / 2).max(start.takes / 3);
            (Instant::now() + needed.max(interval / 2), start.run)
        });
    }

    pub(super) fn take_overdue_run(&mut self) -> Option<u64> {
        let (_, run) = self
            .probe_deadline
            .take_if(|(at, _)| *at <= Instant::now())?;
        Some(run)
    }
}

/// A session outside the rounds. It stops reading once its `events` are dropped.
struct StandbySession {
    session: Session,
    events: Receiver<(NodeIndex, SessionEvent)>,
}

impl StandbySession {
    /// Pings the agent, and waits for an answer. Fails with `Disconnected` if the session ends.
    fn ping(&mut self, timeout: Duration) -> Result<(), RecvTimeoutError> {
        ping(&self.session).or_log("cannot ping the agent");
        while let (_, SessionEvent::Line { line, .. }) = self.events.recv_timeout(timeout)? {
            let response = longhaul_core::json::from_slice::<ResponseMessage<Value>>(&line);
            if response.is_ok_and(|response| response.id == PING_ID) {
                self.session.has_answered = true;
                return Ok(());
            }
        }
        Err(RecvTimeoutError::Disconnected)
    }
}

struct LoginThread {
    session: Receiver<Option<StandbySession>>,
    /// Dropping it ends the thread.
    _cancel: Sender<Infallible>,
}

struct RepeatedLogin {
    starter: SessionStarter,
    node: NodeIndex,
    clock: MonotonicClock,
    interval: Duration,
    /// False for a container, whose namespace must be looked up first.
    may_log_in: bool,
    boot_id: String,
    /// True if `longhaul panic` has run on the host, until the host has been down.
    is_stopped: bool,
}

impl RepeatedLogin {
    fn run(
        mut self,
        silent: Option<StandbySession>,
        cancelled: &Receiver<Infallible>,
    ) -> Option<StandbySession> {
        // Leave signals to the main thread, which may wait for them.
        SigSet::all().thread_block().or_log("cannot block signals");
        let resumed = silent.and_then(|silent| self.resume(silent));
        if resumed.is_some() || !self.may_log_in {
            return resumed;
        }
        let pause = (self.interval / 2).max(MIN_LOGIN_PAUSE);
        loop {
            let host = &self.starter.inventory.hosts[self.node];
            if !self.is_stopped
                || self.starter.ssh.read_boot_id(host).as_ref() != Some(&self.boot_id)
            {
                self.is_stopped = false;
                if let Some(session) = self.attempt().or_log("cannot reconnect") {
                    return Some(session);
                }
            }
            if cancelled.recv_timeout(pause) != Err(RecvTimeoutError::Timeout) {
                return None;
            }
        }
    }

    fn max_silence(&self) -> Duration {
        (self.interval / 2).clamp(MIN_SILENCE, MAX_SILENCE)
    }

    /// Returns a silent session if it was merely slow.
    fn resume(&mut self, mut silent: StandbySession) -> Option<StandbySession> {
        match silent.ping(self.max_silence()) {
            Ok(()) => return Some(silent),
            Err(RecvTimeoutError::Timeout) => {
                silent.session.wait_until(Instant::now());
            }
            Err(RecvTimeoutError::Disconnected) => {
                let loss = silent.session.remove();
                self.is_stopped = loss.kind == LossKind::Stopped && self.starter.ssh.is_ssh();
            }
        }
        None
    }

    fn start(&mut self) -> Result<StandbySession, TestbedError> {
        let (sender, events) = channel();
        self.starter.incoming = sender;
        let session = self.starter.start(self.node, false, self.clock)?;
        Ok(StandbySession { session, events })
    }

    /// Returns a session whose agent has answered.
    fn attempt(&mut self) -> Result<StandbySession, TestbedError> {
        let mut first = self.start()?;
        let began = Instant::now();
        let mut answer = first.ping(self.max_silence());
        if answer.is_ok() {
            // The first answer includes the start of the agent.
            let asked = Instant::now();
            answer = first.ping(self.max_silence());
            first.session.allowance = Duration::ZERO;
            first.session.allow_for(asked.elapsed());
        }
        while answer == Err(RecvTimeoutError::Timeout) {
            if began.elapsed() > RESPONSE_TIMEOUT {
                first.session.wait_until(Instant::now());
                break;
            }
            // `kubectl exec` may go on hanging after the API server has recovered.
            if self.starter.ssh.is_exec() {
                let mut second = self.start()?;
                if second.ping(self.max_silence()).is_ok() {
                    return Ok(second);
                }
            }
            answer = first.ping(MIN_LOGIN_PAUSE);
        }
        if answer.is_ok() {
            return Ok(first);
        }
        let loss = first.session.remove();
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
    finish_probes(session, 0)
}

/// Makes the agent report the measurement `run`, if that is still running.
pub(super) fn finish_probes(session: &Session, run: u64) -> Result<(), TestbedError> {
    session.send(serde_json::to_string(&RequestMessage {
        id: PING_ID,
        request: Request::FinishProbe { run },
        log: None,
    })?);
    Ok(())
}

impl HostTestbed {
    /// Starts logging in to the hosts that were lost, if this command measures periodically.
    pub(super) fn start_logins(&mut self) {
        for node in 0..self.connections.len() {
            if self.is_lost(node)
                && self.may_log_in(node)
                && !self.observer.logins.contains_key(&node)
            {
                self.start_login(node, None);
            }
        }
    }

    fn may_log_in(&self, node: NodeIndex) -> bool {
        self.is_reconnected(node) || self.observer.follows_pods
    }

    /// Leaves a silent host out of the rounds until it answers. It then gets more time.
    pub(super) fn set_aside(&mut self, node: NodeIndex, silence: Duration) {
        let why = format!("no answer within {silence:?}; the host or its agent may be hung");
        tracing::debug!("[{}] continuing without it: {why}", self.nodes[node].name);
        let lost = HostConnection::Lost(NodeLoss::new(LossKind::Down, why));
        if let HostConnection::Up(mut session) =
            std::mem::replace(&mut self.connections[node], lost)
        {
            let (sender, events) = channel();
            session.redirect(node, sender);
            session.allow_for(silence);
            self.start_login(node, Some(StandbySession { session, events }));
        }
    }

    fn start_login(&mut self, node: NodeIndex, silent: Option<StandbySession>) {
        let Some(interval) = self.observer.interval else {
            return;
        };
        let login = RepeatedLogin {
            starter: self.starter.clone(),
            node,
            clock: self.clock,
            interval,
            may_log_in: self.may_log_in(node),
            boot_id: self.boot_ids[node].clone(),
            is_stopped: self.is_stopped(node),
        };
        let (cancel, cancelled) = channel();
        let (sender, session) = channel();
        // Sending fails if the login has been cancelled, which closes the session.
        let spawned =
            thread::Builder::new().spawn(move || drop(sender.send(login.run(silent, &cancelled))));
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

    /// Readmits the nodes that are back, and follows the addresses that other commands choose.
    pub(super) fn reconnect_observer(&mut self) {
        self.observer.network_size = self.observer.network_size.max(self.total_network_size());
        // The end of an earlier session must not be taken for that of a new one.
        self.newly_lost();
        for connection in &mut self.connections {
            if let HostConnection::Up(session) = connection {
                session.allowance /= 2;
            }
        }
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
            } else if let Ok(Some(StandbySession { session, events })) = received {
                session.redirect(node, self.starter.incoming.clone());
                drop(events);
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
                self.observer.cancel_login(node);
                let why = "the container has exited or left its network";
                self.connections[node] = HostConnection::Lost(why.to_owned().into());
            }
        }
        lost.retain(|node| {
            self.is_lost(*node)
                && !self.is_stopped(*node)
                && !self.observer.logins.contains_key(node)
        });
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
