//! A connected testbed, and the operations that are common to all kinds.

mod detached_replay;
mod fitting;
mod job_faults;
mod leases;
mod members;
mod owners;
mod refresh;
mod replacement;
mod tcp_buffers;
mod timed_change;

use std::collections::BTreeSet;
use std::fmt;
use std::time::{Duration, Instant, SystemTime};

pub use self::leases::keep_for;
pub use self::timed_change::{ChangeEnd, ChangeRequest};
use super::delay_monitor::DelayMonitor;
use super::{
    AdapterStatus, ClaimKind, DelayFollower, DelayHolder, GapSummary, MonitorEvent,
    OperationReport, TestbedAdapter, TestbedConnector, TestbedFacts, TestbedIdentity,
    UnresolvedDelays, follow_restarts,
};
use crate::effective_tcp::EffectiveTcpSettings;
use crate::evidence::{DelayedPackets, TrafficEvidence};
use crate::lateness::{LatenessLedger, LatenessReport};
use crate::link_counters::SharedLinks;
use crate::membership::has_delays;
use crate::phrases::agentless_note;
use crate::transaction::{AgentStore, BaseChange, RuleEdit, RuleEditOutcome, commit};
use crate::{Testbed, TestbedError, WaitForEndFn};
use longhaul_agent::awake::{self, AwakeGuard};
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::log::OrLog;
use longhaul_core::message::Message;
use longhaul_core::topology::{Node, NodeIndex, NodeName};
use longhaul_network::intended::{NameScope, Regions, RuleChange, Rules};
use longhaul_shaping::{PacketSelector, Row};

/// Minimum interval between checks that the applied delays are still in place.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Minimum ratio of the interval between checks to the duration of one check. This makes checks
/// less frequent on large testbeds.
const CHECK_SHARE: u32 = 20;

/// Above this number of nodes, the probes alone keep the CPUs awake.
const MAX_IDLE_NODES: usize = 20;

/// A testbed that a command is connected to.
pub struct ConnectedTestbed {
    pub identity: TestbedIdentity,
    /// Warnings about traffic that the adapter may have missed when it looked up the nodes.
    pub warnings: Vec<Message>,
    // Declared first so that it is dropped first: its sessions must end before the adapter releases
    // a lock.
    testbed: Box<dyn Testbed>,
    connector: TestbedConnector,
    adapter: Box<dyn TestbedAdapter>,
    facts: TestbedFacts,
    monitor: DelayMonitor,
    lateness: LatenessLedger,
    next_check: Instant,
    gaps: GapSummary,
}

/// All nodes that match a selection, with their states.
#[derive(Debug)]
pub struct NodeListing {
    pub nodes: Vec<Node>,
    pub statuses: Vec<Result<NodeStatus, String>>,
    pub status: AdapterStatus,
}

impl ConnectedTestbed {
    pub fn new(
        identity: TestbedIdentity,
        testbed: Box<dyn Testbed>,
        connector: TestbedConnector,
        adapter: Box<dyn TestbedAdapter>,
    ) -> Self {
        Self {
            identity,
            warnings: Vec::new(),
            testbed,
            connector,
            facts: adapter.facts(),
            adapter,
            monitor: DelayMonitor::default(),
            lateness: LatenessLedger::default(),
            next_check: Instant::now(),
            gaps: GapSummary::default(),
        }
    }

    pub fn testbed(&mut self) -> &mut dyn Testbed {
        &mut *self.testbed
    }

    pub fn nodes(&self) -> &[Node] {
        self.testbed.nodes()
    }

    pub fn names(&self) -> Vec<NodeName> {
        self.nodes().iter().map(|node| node.name.clone()).collect()
    }

    pub fn connector(&self) -> TestbedConnector {
        self.connector.clone()
    }

    /// Returns a function that blocks until the whole testbed has ended, or `None` if this kind of
    /// testbed cannot end as a whole.
    pub fn end_waiter(&mut self) -> Result<Option<WaitForEndFn>, TestbedError> {
        self.testbed
            .standalone()
            .map(|standalone| standalone.end_waiter())
            .transpose()
    }

    /// Returns the nodes that have no agent and are only destination addresses.
    pub fn without_agents(&self) -> Vec<NodeIndex> {
        (0..self.nodes().len())
            .filter(|node| !self.testbed.has_agent(*node))
            .collect()
    }

    /// Returns the links that the testbed's paths can share, if it supports that.
    pub fn shared_links(&self) -> Option<SharedLinks> {
        self.facts.shared_links.clone()
    }

    /// Returns, for each node, selectors for the incoming packets that are never impaired.
    pub fn protected(&self) -> Vec<Vec<PacketSelector>> {
        self.scope().protected
    }

    pub fn regions(&self) -> Regions {
        self.adapter.regions()
    }

    /// Returns a note on the packets between nodes that this kind of testbed does not delay.
    pub fn left_alone(&self) -> Option<Message> {
        let note = "packets to multicast, broadcast or link-local addresses, or to addresses added \
             later, are not delayed; only labs delay them";
        (!self.facts.delays_all_addresses).then(|| Message::note(note).into_detail())
    }

    /// Keeps the CPUs out of idle states during a measurement, if the nodes are on this machine and
    /// that improves accuracy.
    pub fn keep_awake(&self) -> Result<Option<AwakeGuard>, TestbedError> {
        let is_idle = self.nodes().len() <= MAX_IDLE_NODES;
        if self.facts.is_local && (is_idle || awake::setting() == Ok(Some(true))) {
            crate::own_process::keep_awake()
        } else {
            Ok(None)
        }
    }

    /// Returns notes for the user about traffic that the per-node impairments in `rows` do not
    /// affect.
    pub fn notes(&self, rows: &[Row]) -> Vec<Message> {
        let mut far_ends = self.without_agents();
        far_ends.retain(|node| Some(*node) != self.testbed.machine());
        let mut notes = self.adapter.notes(rows);
        notes.extend(agentless_note(far_ends.len()));
        notes
    }

    /// Returns the nodes' TCP settings, if the testbed controls them.
    pub fn tcp(&self) -> Option<EffectiveTcpSettings> {
        self.facts.tcp.clone()
    }

    /// Claims the nodes for exclusive use by this command, until the target is dropped.
    pub fn claim(&mut self, holder: &DelayHolder) -> Result<(), TestbedError> {
        self.adapter
            .claim(&mut *self.testbed, holder, ClaimKind::Hold)
    }

    /// As [`claim`](Self::claim), for a command that will [`detach`](Self::detach) the delays.
    pub fn claim_to_detach(&mut self, holder: &DelayHolder) -> Result<(), TestbedError> {
        self.adapter
            .claim(&mut *self.testbed, holder, ClaimKind::Detach)
    }

    /// Returns `true` if any node has delays.
    pub fn has_delays(&mut self) -> Result<bool, TestbedError> {
        Ok(self.testbed.statuses()?.iter().flatten().any(has_delays))
    }

    /// Keeps the current delays for `stay` after this command exits. `delays` is `None` for a
    /// replay.
    pub fn detach(
        &mut self,
        delays: Option<&UnresolvedDelays>,
        stay: Duration,
    ) -> Result<OperationReport, TestbedError> {
        self.adapter
            .detach(&mut *self.testbed, &self.identity, delays, stay)
    }

    /// Follows the nodes that have come, gone or returned, for a command that only measures them at
    /// this `interval`.
    pub fn prepare_round(&mut self, interval: Duration) {
        if let Some(tracker) = self.adapter.tracker()
            && let Err(error) = tracker.refresh_nodes(&mut self.testbed, interval)
        {
            tracing::warn!("cannot look up the nodes, so the known ones are measured: {error}");
        }
        if let Some(sessions) = self.testbed.sessions() {
            sessions.prepare_round(interval);
        }
    }

    /// Looks up the testbed state that the agents cannot report, such as stopped nodes.
    pub fn survey(&self) -> Result<AdapterStatus, TestbedError> {
        self.adapter.survey()
    }

    pub fn announce_step(&mut self, outage: Option<usize>) -> Result<(), TestbedError> {
        match self.adapter.fault_witness() {
            Some(witness) => witness.announce_step(outage),
            None => Ok(()),
        }
    }

    /// Lets the faults from the index `first` to the latest affect nothing.
    pub fn allow_idle(&mut self, first: usize) -> Result<(), TestbedError> {
        match self.adapter.fault_witness() {
            Some(witness) => witness.allow_idle(first),
            None => Ok(()),
        }
    }

    pub fn evidence(&mut self) -> Result<Option<TrafficEvidence>, TestbedError> {
        match self.adapter.fault_witness() {
            Some(witness) => witness.evidence(&mut *self.testbed),
            None => Ok(None),
        }
    }

    /// Lists all nodes that match the selection. A node that lacks its delays is listed as
    /// differing from its intended state.
    pub fn list(&mut self) -> Result<NodeListing, TestbedError> {
        let mut statuses = self.testbed.statuses()?;
        let survey = self.survey()?;
        for (node, why) in
            self.differences(&survey, statuses.iter().map(|status| status.as_ref().ok()))
        {
            if let Ok(status) = &mut statuses[node] {
                status.differences.push(why);
            }
        }
        let mut nodes = self.nodes().to_vec();
        for (name, why) in survey.absent.iter().chain(&survey.stopped) {
            statuses.push(Err(why.clone()));
            nodes.push(Node {
                name: name.clone(),
                ipv4: None,
                ipv6: None,
                networks: Vec::new(),
            });
        }
        Ok(NodeListing {
            nodes,
            statuses,
            status: survey,
        })
    }

    /// Records a change in the testbed's rules and applies it. Fails if a node lacks delays while
    /// others have them, as the change would hide that. If a link has failed or recovered, waits
    /// for the routes to converge.
    pub fn change(
        &mut self,
        change: &RuleChange,
        regions: &Regions,
    ) -> Result<RuleEditOutcome, TestbedError> {
        let outcome = self
            .adapter
            .change(&mut *self.testbed, &self.identity, change, regions)?;
        self.follow_with_tcp_buffers(&outcome)?;
        let Some((delay, converge)) = outcome.convergence() else {
            return Ok(outcome);
        };
        std::thread::sleep(delay.as_duration());
        let later = self
            .adapter
            .change(&mut *self.testbed, &self.identity, &converge, regions)?;
        Ok(outcome.followed_by(later))
    }

    /// Returns the `set` rules and partitions in force.
    pub fn rules(&mut self) -> Result<Rules, TestbedError> {
        self.adapter.rules(&mut *self.testbed)
    }

    /// Returns the counts of the packets that have been delayed so far.
    pub fn delayed_packets(&mut self) -> Result<DelayedPackets, TestbedError> {
        let total = self.evidence()?.and_then(|evidence| evidence.packets);
        let statuses = match self.testbed.statuses() {
            // The agents end with their containers, but the total outlasts them.
            Err(_) if total.is_some() => Vec::new(),
            statuses => statuses?,
        };
        Ok(DelayedPackets::new(total, statuses.iter().flatten()))
    }

    /// Returns the lateness that [`watch`](Self::watch) has seen since the last call.
    pub fn take_lateness(&mut self) -> LatenessReport {
        self.lateness.take()
    }

    /// Like [`take_lateness`](Self::take_lateness), but queries the nodes first.
    pub fn take_lateness_now(&mut self) -> LatenessReport {
        if let Some(statuses) = self
            .testbed
            .statuses()
            .or_log("cannot count the late packets")
        {
            self.lateness.observe(self.testbed.nodes(), &statuses);
        }
        self.take_lateness()
    }

    /// Returns `true` if all nodes run on this machine.
    pub fn is_local(&self) -> bool {
        self.facts.is_local
    }

    /// Returns `true` if the network between the nodes may have a latency of its own.
    pub fn has_real_network(&self) -> bool {
        self.facts.has_real_network
    }

    /// Returns the nodes with the names by which rules select them.
    pub fn scope(&self) -> NameScope {
        self.adapter.scope(self.nodes())
    }

    /// Makes these delays the base beneath the rules: at once in a lab, and elsewhere for the nodes
    /// that later calls of [`watch`](Self::watch) find.
    pub fn follow(&mut self, delays: &UnresolvedDelays) -> Result<(), TestbedError> {
        if self.testbed.keeps_delays() {
            let base = self
                .fit(delays.table.clone(), &delays.place)?
                .to_rows(self.nodes());
            let edit = RuleEdit::for_base(&self.identity, self.scope(), BaseChange::Replace(&base));
            return commit(&mut AgentStore::new(&mut *self.testbed), &edit).map(drop);
        }
        self.follower()
            .map_or(Ok(()), |follower| follower.follow(delays))
    }

    fn follower(&mut self) -> Option<&mut dyn DelayFollower> {
        self.adapter.tracker()?.follower()
    }

    fn maintain(&mut self, is_forced: bool) -> Result<Vec<MonitorEvent>, TestbedError> {
        match self.adapter.tracker() {
            Some(tracker) => tracker.maintain(&mut self.testbed, is_forced),
            None => follow_restarts(&mut *self.testbed),
        }
    }

    /// Tracks which nodes match the selection, and checks that the held delays are still in place.
    /// Call this several times a second.
    pub fn watch(&mut self) -> Result<Vec<MonitorEvent>, TestbedError> {
        let mut events = Vec::new();
        let has_lost_nodes = !self.testbed.newly_lost().is_empty();
        // Check first, as the adapter's repairs would hide that a node had no delays.
        if has_lost_nodes || Instant::now() >= self.next_check {
            events = self.check()?;
        }
        let repairs = self.maintain(false)?;
        let is_recovering = !repairs.is_empty() && self.monitor.all_fail();
        events.extend(repairs);
        if is_recovering {
            events.extend(self.check()?);
        }
        Ok(self.record(events))
    }

    /// Like [`watch`](Self::watch), but forces an immediate lookup of all nodes. Call it when
    /// delays have been applied, and before they are cleared.
    pub fn watch_now(&mut self) -> Result<Vec<MonitorEvent>, TestbedError> {
        let mut events = self.check()?;
        events.extend(self.maintain(true)?);
        events.extend(self.check()?);
        Ok(self.record(events))
    }

    /// Reports nodes that have started to match the selection, for a command that cannot apply
    /// delays to them with [`follow`](Self::follow). The lookup may be skipped unless `is_final` is
    /// set.
    pub fn find_newcomers(&mut self, is_final: bool) -> Result<Vec<MonitorEvent>, TestbedError> {
        let Some(tracker) = self.adapter.tracker() else {
            return Ok(Vec::new());
        };
        let events = tracker.find_newcomers(is_final)?;
        Ok(self.record(events))
    }

    fn check(&mut self) -> Result<Vec<MonitorEvent>, TestbedError> {
        let started = Instant::now();
        let asked_at = SystemTime::now();
        let statuses = self.testbed.statuses()?;
        self.lateness.observe(self.testbed.nodes(), &statuses);
        self.next_check = Instant::now() + CHECK_INTERVAL.max(started.elapsed() * CHECK_SHARE);
        let mut events = Vec::new();
        let mut running = BTreeSet::new();
        for (index, (node, status)) in self.testbed.nodes().iter().zip(&statuses).enumerate() {
            if !self.testbed.has_agent(index) || self.testbed.has_exited(index) {
                continue;
            }
            running.insert(&node.name);
            let status = status.as_ref().map_err(String::as_str);
            let gap = self.monitor.observe(&node.name, status, asked_at);
            events.extend(gap.map(MonitorEvent::Gap));
        }
        self.monitor.retain(&running);
        Ok(events)
    }

    fn record(&mut self, events: Vec<MonitorEvent>) -> Vec<MonitorEvent> {
        for event in &events {
            if let MonitorEvent::Gap(gap) = event {
                self.gaps.add(gap);
            }
        }
        events
    }

    /// Returns the periods without delays that were detected since the last call.
    pub fn take_gaps(&mut self) -> GapSummary {
        std::mem::take(&mut self.gaps)
    }

    /// Returns `true` if all nodes have lost their delays, other than by an outage that may end.
    pub fn has_lost_all_delays(&self) -> bool {
        let is_outage = self.monitor.are_all_unreachable()
            && (0..self.nodes().len()).any(|node| self.testbed.may_return(node));
        self.monitor.all_fail() && !is_outage
    }

    /// Takes a lab down. For other testbeds, only clears the nodes.
    pub fn end(mut self) -> Result<(), TestbedError> {
        drop(self.adapter);
        Ok(self.testbed.end()?)
    }
}

impl fmt::Display for ConnectedTestbed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.identity.fmt(f)
    }
}

/// Formats a count as `1 update` or `12 updates`.
pub fn writes(count: usize) -> String {
    format!("{count} {}", if count == 1 { "update" } else { "updates" })
}
