//! Tracks the progress of a replay, and prints each switch (change to the next step) once every
//! node has made it.

use std::collections::BTreeMap;
use std::io;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::{BackgroundMeasurement, ReplayError};
use longhaul_agent::protocol::{ReplayPhase, ReplayState};
use longhaul_core::message::{Message, Role};
use longhaul_core::sanitize::OneLine;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Span;
use longhaul_network::timeline::{StepSwitch, Timeline, write_moment};
use longhaul_report::replay::{
    LostNode, ReplayRecord, SwitchSummary, SwitchTotals, replay_json, switch_summary, totals_lines,
};
use longhaul_testbed::port::{ConnectedTestbed, MonitorEvent};
use longhaul_testbed::{NodeFailure, OperationError, ReplayStart, Testbed};

/// Time from a scheduled step change until the nodes are first polled about it, and between further
/// polls.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum time that a node may be unresponsive. This leaves time for a failed agent to be replaced
/// within its lease, or for an interface to come back.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Longest wait between checks whether another command has stopped the replay.
const MAX_WAIT: Duration = Duration::from_secs(2);

/// The user's side of a replay.
pub trait ReplayFrontend {
    /// Waits up to `timeout` for a signal that stops the replay, and returns its number.
    fn wait_for_signal(&self, timeout: Duration) -> Option<u8>;

    /// Shows events of the testbed, such as a node that has joined.
    fn show(&self, events: Vec<MonitorEvent>);

    /// Shows a switch that all remaining nodes have made.
    fn show_switch(&mut self, timeline: &Timeline, summary: &SwitchSummary) -> io::Result<()>;

    /// Shows that a node does not respond.
    fn show_outage(&mut self, line: Message) -> io::Result<()>;
}

/// The reason for which a replay ended.
pub enum ReplayEndReason {
    /// The replay ran to the end of its last step.
    Over,
    /// The signal with this number stopped the replay.
    Signal(u8),
    /// Another command stopped the replay.
    Stopped,
    /// The measurement has failed on a node, or has no path left.
    Unmeasurable,
}

/// The observed progress of a replay on all nodes.
///
/// A node is in `unresponsive` from a failed poll until it answers again. It is lost if that takes
/// longer than `TIMEOUT`, or if the testbed loses it. A lost node is never polled again, and
/// switches no longer wait for it.
pub struct ReplayTracker<'a> {
    timeline: &'a Timeline,
    /// The start time of the replay, according to each node's clock.
    pub(crate) start: ReplayStart,
    pub(crate) progress: ReplayRecord,
    totals: SwitchTotals,
    /// True if `progress` keeps the switches that have been printed.
    keeps_history: bool,
    /// Unresponsive nodes, with the time of their first failed poll.
    unresponsive: BTreeMap<NodeIndex, Instant>,
    /// True once a node has answered without probing, although its probes were due.
    lacks_probes: bool,
}

impl<'a> ReplayTracker<'a> {
    /// Creates the state of a replay that has just started. Only [`json`](Self::json) and a
    /// measurement need the history, which grows with every switch.
    pub fn new(timeline: &'a Timeline, start: ReplayStart, keeps_history: bool) -> Self {
        let n = timeline.names().len();
        let progress = ReplayRecord {
            start_ns: start.start_ns,
            starts_ns: start.theirs_ns.clone(),
            stamps: vec![Vec::new(); n],
            gaps: vec![Vec::new(); n],
            ..ReplayRecord::default()
        };
        Self {
            timeline,
            start,
            progress,
            totals: SwitchTotals::default(),
            keeps_history,
            unresponsive: BTreeMap::new(),
            lacks_probes: false,
        }
    }

    /// Formats the replay as JSON, including the probe `results` if there are any.
    pub fn json(&self, results: Option<&Value>) -> String {
        replay_json(self.timeline, &self.progress, results)
    }

    /// Summarises the replay. The totals are the verdict, unless it `is_measured`.
    pub fn messages(&self, is_measured: bool) -> Vec<Message> {
        let mut lines =
            totals_lines(self.timeline.names(), &self.progress, &self.totals).into_iter();
        let role = if is_measured {
            Role::Context
        } else {
            Role::Verdict
        };
        let totals = lines.next().map(|line| Message { role, ..line });
        totals.into_iter().chain(lines).collect()
    }

    /// Returns the time at which a signal stopped the replay, in nanoseconds since the Unix epoch.
    pub fn cut_short_ns(&self) -> Option<u64> {
        let cut_short = self.progress.cut_short?.as_nanos();
        Some(self.start.start_ns.saturating_add(cut_short))
    }

    /// Returns `true` if a step could not be applied, or a node was lost, stopped probing or
    /// temporarily stopped replaying.
    pub fn failed(&self) -> bool {
        let progress = &self.progress;
        !progress.lost.is_empty()
            || self.lacks_probes
            || self.totals.has_failures()
            || progress.gaps.iter().any(|gaps| !gaps.is_empty())
    }

    /// Prints each step change once all remaining nodes have made it. Returns after the last change
    /// or, if `to_the_end` is set, after the last step has ended. Stops the replay once its
    /// `measurement` is of no more use.
    pub fn run(
        &mut self,
        connected: &mut ConnectedTestbed,
        frontend: &mut dyn ReplayFrontend,
        to_the_end: bool,
        measurement: Option<&BackgroundMeasurement>,
    ) -> Result<ReplayEndReason, ReplayError> {
        let mut switches = self.timeline.switches();
        let mut next = switches.next();
        loop {
            frontend.show(connected.find_newcomers(false)?);
            let testbed = connected.testbed();
            if measurement.is_some_and(|measurement| self.is_unmeasurable(measurement)) {
                self.stop(testbed)?;
                return Ok(ReplayEndReason::Unmeasurable);
            }
            let until = match next {
                Some(switch) => Some(switch.at),
                None if to_the_end => self.timeline.end(),
                None => return Ok(ReplayEndReason::Over),
            };
            let due_ns = until.map_or(u64::MAX, |at| {
                self.start.start_ns.saturating_add(at.as_nanos())
            });
            let left = Duration::from_nanos(due_ns.saturating_sub(testbed.now_ns()));
            let timeout = if next.is_some() {
                left + POLL_INTERVAL
            } else {
                left
            };
            if let Some(signal) = frontend.wait_for_signal(timeout.min(MAX_WAIT)) {
                self.stop(testbed)?;
                return Ok(ReplayEndReason::Signal(signal));
            }
            let Some(switch) = next else {
                if left.is_zero() {
                    return Ok(ReplayEndReason::Over);
                }
                // Only a poll shows that a node is lost during the last step.
                let is_due = measurement.is_some() && left > MAX_WAIT;
                if is_due && !self.poll(testbed, u64::MAX, frontend, measurement)? {
                    return Ok(ReplayEndReason::Stopped);
                }
                continue;
            };
            if !self.poll(testbed, switch.number, frontend, measurement)? {
                return Ok(ReplayEndReason::Stopped);
            }
            while let Some(switch) = next.filter(|switch| self.is_complete(*switch)) {
                if let Some(summary) = self.record_switch(switch) {
                    frontend.show_switch(self.timeline, &summary)?;
                }
                next = switches.next();
            }
        }
    }

    fn is_unmeasurable(&self, measurement: &BackgroundMeasurement) -> bool {
        measurement.has_failed() || self.lacks_probes || self.probing_nodes() < 2
    }

    fn live_nodes(&self) -> Vec<NodeIndex> {
        (0..self.timeline.names().len())
            .filter(|node| !self.progress.lost.contains_key(node))
            .collect()
    }

    /// Counts the nodes that still have their probes, which end with an agent.
    fn probing_nodes(&self) -> usize {
        let live = self.live_nodes().into_iter();
        live.filter(|node| self.progress.gaps[*node].is_empty())
            .count()
    }

    /// Stops the replay, and records the progress of every node.
    fn stop(&mut self, testbed: &mut dyn Testbed) -> Result<(), ReplayError> {
        let nodes = self.live_nodes();
        for (node, state) in nodes.iter().zip(testbed.stop_replay(&nodes)?) {
            if let Ok(state) = state {
                self.update(*node, state, 0);
            }
        }
        self.progress.cut_short = Some(self.since_start(testbed));
        Ok(())
    }

    /// Returns the time since the start of the replay, truncated to milliseconds.
    fn since_start(&self, testbed: &dyn Testbed) -> Span {
        Span::from_millis(testbed.now_ns().saturating_sub(self.start.start_ns) / 1_000_000)
    }

    /// Polls the remaining nodes, and records their step changes numbered `from` or higher. Returns
    /// `false` if another command has stopped the replay.
    fn poll(
        &mut self,
        testbed: &mut dyn Testbed,
        from: u64,
        frontend: &mut dyn ReplayFrontend,
        measurement: Option<&BackgroundMeasurement>,
    ) -> Result<bool, ReplayError> {
        let nodes = self.live_nodes();
        let asked_ns = testbed.now_ns();
        let answers = testbed.switches(&nodes, from)?;
        let expects_probes = measurement.is_some_and(|measurement| {
            measurement.is_due_at(asked_ns) && measurement.is_due_at(testbed.now_ns())
        });

        let mut newly_silent = Vec::new();
        for (node, answer) in nodes.iter().copied().zip(answers) {
            let why = match answer {
                Ok(state) => {
                    if matches!(
                        state.phase,
                        ReplayPhase::Stopped | ReplayPhase::None | ReplayPhase::Armed
                    ) {
                        return Ok(false);
                    }
                    self.unresponsive.remove(&node);
                    self.lacks_probes |= expects_probes && state.is_idle;
                    self.update(node, state, from);
                    continue;
                }
                Err(why) => why,
            };
            let name = self.timeline.names()[node].clone();
            let waited = self.unresponsive.get(&node).map(Instant::elapsed);
            if testbed.is_lost(node) || waited.is_some_and(|waited| waited > TIMEOUT) {
                let at = self.since_start(testbed);
                let why = why.trim_end_matches('.').to_owned();
                frontend.show_outage(Message::note(format!(
                    "+{} node `{name}` is lost: {}; the replay continues on the other nodes",
                    write_moment(at),
                    OneLine(&why)
                )))?;
                self.progress.lost.insert(node, LostNode { at, why });
            } else if waited.is_none() {
                self.unresponsive.insert(node, Instant::now());
                newly_silent.push(NodeFailure::new(&testbed.nodes()[node], why));
            }
        }
        if !newly_silent.is_empty() {
            let error = OperationError::Nodes(newly_silent);
            frontend.show_outage(Message::note(format!("{error}; retrying for {TIMEOUT:?}")))?;
        }
        if self.live_nodes().is_empty() {
            return Err(ReplayError::AllNodesLost);
        }
        Ok(true)
    }

    /// Replaces a node's recorded step changes numbered `from` or higher with those in `state`.
    fn update(&mut self, node: NodeIndex, state: ReplayState, from: u64) {
        let stamps = &mut self.progress.stamps[node];
        stamps.retain(|stamp| self.keeps_history && stamp.number < from);
        stamps.extend(state.stamps);
        self.progress.gaps[node] = state.gaps;
    }

    fn is_complete(&self, switch: StepSwitch) -> bool {
        self.live_nodes().into_iter().all(|node| {
            let last = self.progress.stamps[node].last();
            last.is_some_and(|stamp| stamp.number >= switch.number)
        })
    }

    fn record_switch(&mut self, switch: StepSwitch) -> Option<SwitchSummary> {
        let summary = switch_summary(switch, &self.progress)?;
        self.totals.add(&summary);
        if self.keeps_history {
            self.progress.switches.push(summary.clone());
        }
        Some(summary)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_core::topology::NodeName;
    use longhaul_network::timeline::SwitchRecord;
    use longhaul_shaping::Impairment;

    /// Tracks all switches of one node, on which the second fails.
    fn track(timeline: &Timeline, keeps_history: bool) -> ReplayTracker<'_> {
        let start = ReplayStart {
            start_ns: 0,
            theirs_ns: vec![0],
        };
        let mut tracker = ReplayTracker::new(timeline, start, keeps_history);
        for switch in timeline.switches() {
            let stamp = SwitchRecord {
                number: switch.number,
                error: (switch.number == 2).then(|| "bad luck".to_owned()),
                ..SwitchRecord::default()
            };
            let state = ReplayState {
                phase: ReplayPhase::Running,
                stamps: vec![stamp],
                gaps: Vec::new(),
                is_idle: false,
            };
            tracker.update(0, state, switch.number);
            assert!(tracker.is_complete(switch));
            tracker.record_switch(switch).unwrap();
        }
        tracker
    }

    #[test]
    fn summary_needs_no_history() {
        let steps = (0..100).map(|at| {
            (
                Span::from_millis(at),
                String::new(),
                vec![Impairment::default()],
            )
        });
        let timeline = Timeline::from_networks(vec![NodeName::numbered(1)], steps).unwrap();
        let full = track(&timeline, true);
        assert_eq!(full.progress.switches.len(), 100);
        assert_eq!(full.progress.stamps[0].len(), 100);
        let bounded = track(&timeline, false);
        assert_eq!(bounded.progress.switches, []);
        assert_eq!(bounded.progress.stamps[0].len(), 1);
        assert!(bounded.failed());
        assert!(bounded.messages(false)[0].text.starts_with("100 switches"));
        assert_eq!(bounded.messages(false), full.messages(false));
    }
}
