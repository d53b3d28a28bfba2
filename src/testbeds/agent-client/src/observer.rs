//! The timing of a command that only measures. No round waits for a silent node.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::session::Session;
use super::{HostConnection, HostTestbed};
use longhaul_agent::difference::Difference;
use longhaul_agent::protocol::{NodeStatus, Request, RequestMessage};
use longhaul_core::log::OrLog;
use longhaul_core::topology::NodeIndex;
use longhaul_testbed::node_loss::{LossKind, NodeLoss};
use longhaul_testbed::{MeasurementStart, Sessions, TestbedError};

/// Upper bound on the interval between pings to an agent whose response is awaited.
const MAX_PING_INTERVAL: Duration = Duration::from_millis(500);
/// An ID that no other request has.
pub(super) const PING_ID: u64 = u64::MAX;

/// Lower bound on [`Observer::answer_timeout`]. It covers a retransmission by TCP.
const MIN_ANSWER_TIMEOUT: Duration = Duration::from_millis(400);

/// Upper bound on the time for which a silent session is awaited.
pub(super) const MAX_SILENCE: Duration = Duration::from_secs(15);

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
}

impl Observer {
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
    /// Leaves a silent host out of the rounds until it answers. It then gets more time.
    pub(super) fn set_aside(&mut self, node: NodeIndex, silence: Duration) {
        let why = format!("no answer within {silence:?}; the host or its agent may be hung");
        tracing::debug!("[{}] continuing without it: {why}", self.nodes[node].name);
        let lost = HostConnection::Lost(NodeLoss::new(LossKind::Down, why));
        if let HostConnection::Up(mut session) =
            std::mem::replace(&mut self.connections[node], lost)
        {
            session.allow_for(silence);
            self.start_login(node, Some(session));
        }
    }

    /// Readmits the nodes that are back, and follows the addresses that other commands choose.
    pub(super) fn regain_observed_nodes(&mut self) {
        self.newly_lost();
        for connection in &mut self.connections {
            if let HostConnection::Up(session) = connection {
                session.allowance /= 2;
            }
        }

        self.drop_departed_containers()
            .or_log("cannot check the containers");
        let back = self
            .regain_nodes()
            .or_log("cannot reconnect to the nodes")
            .unwrap_or_default();
        self.rediscover(!back.is_empty())
            .or_log("cannot find the networks of the hosts");
    }

    /// Logs in again where a change has started a keeper, which takes sudo to read.
    fn join_hidden_keepers(
        &mut self,
        statuses: &BTreeMap<NodeIndex, NodeStatus>,
    ) -> Result<(), TestbedError> {
        let mut nodes = Vec::new();
        for (&node, status) in statuses {
            if status.differences.contains(&Difference::HiddenKeeper)
                && self.starter.inventory.hosts[node].sudo
                && self.is_ssh_host(node)
                && self.sudo_refusal(node).is_none()
            {
                nodes.push(node);
            }
        }
        if nodes.is_empty() {
            return Ok(());
        }

        self.end_sessions(&nodes);
        self.log_in(&nodes)?;
        self.discover()
    }

    /// Returns sudo's refusal, if a node's session has had to do without it.
    pub(super) fn sudo_refusal(&self, node: NodeIndex) -> Option<String> {
        match &self.connections[node] {
            HostConnection::Up(session) => session.sudo_refusal(),
            HostConnection::Lost(_) => None,
        }
    }

    fn rediscover(&mut self, has_returns: bool) -> Result<(), TestbedError> {
        if self.members.is_some() {
            // The statuses bring the stored members.
            let statuses = self.connected_statuses()?;
            self.join_hidden_keepers(&statuses)?;
        }
        let is_stale = self
            .members
            .as_ref()
            .is_some_and(|members| members.is_stale);
        if !is_stale && !has_returns && !self.needs_survey() {
            return Ok(());
        }

        self.discover()?;
        // A node without an address would fail the measurement of all others.
        for node in 0..self.nodes.len() {
            if self.is_connected(node) && self.nodes[node].addresses().next().is_none() {
                self.lose(node, "it has no address that the other nodes reach");
            }
        }
        self.finish_survey();
        Ok(())
    }
}
