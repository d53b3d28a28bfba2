//! Measures a testbed against the delays that its nodes report.

use std::collections::BTreeMap;

use super::applied_network::{applied_matrix, applied_network};
use super::own_latency::own_latency_notes;
use super::pacing::Pacing;
use super::remeasurement::{ATTEMPTS, Remeasurement, repeats};
use super::target_failures::{failure_lines, target_failures};
use super::{Measurement, MeasurementListener};
use crate::judgement::{
    ExpectedResults, NetworkProperty, TestbedStatus, UnverifiedProperty, caveat_messages,
    drops_note,
};
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::message::Message;
use longhaul_core::outage_cause::OutageCause;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_core::units::{Delay, Span};
use longhaul_matrix::DelayMatrix;
use longhaul_measure::{
    DelayComparison, ImpairmentCheck, PathResult, Tolerance, Verdict, VerdictReason,
};
use longhaul_testbed::membership::has_network;
use longhaul_testbed::port::{AdapterStatus, ConnectedTestbed, TestbedIdentity};
use longhaul_testbed::real_delays::RealDelays;
use longhaul_testbed::{
    ErrorKind, MeasureOptions, MeasurementData, OperationError, Testbed, TestbedError,
};

/// Maximum time to wait for probes that may be in a queue.
const MAX_QUEUEING: Span = Span::from_millis(30_000);

/// Time to wait for replies between hosts, whose own latency may be that of a satellite link.
const HOST_GRACE: Span = Span::from_millis(2_000);

/// The interval of `ping`. Routers limit the rate of their answers.
const PING_INTERVAL: Span = Span::from_millis(1_000);

const CHANGED_MEANWHILE: &str = "the delays changed during this measurement; measure again";

/// A measurement of the currently applied delays.
pub struct LiveMeasurement {
    pub testbed: TestbedIdentity,
    pub applied: DelayMatrix,
    pub statuses: Vec<NodeStatus>,
    pub expected: ExpectedResults,
    pub comparison: DelayComparison,
    pub check: ImpairmentCheck,
    /// The probes as they were measured, without subtracting the latency of the real network.
    pub raw: MeasurementData,
    /// The reason why probes failed, for each target that has one.
    pub target_failures: BTreeMap<NodeIndex, OutageCause>,
    /// False if no delays are applied, so that only reachability is judged.
    pub judges_delays: bool,
    /// True if the applied delays changed during the measurement.
    pub has_changed: bool,
    /// Number of packets that the backends dropped unintentionally.
    pub dropped: u64,
    /// The statuses after the measurement.
    pub later_statuses: Vec<NodeStatus>,
    /// Notes that qualify the verdict.
    pub notes: Vec<Message>,
    /// Notes on what was left out or not judged, which rarely differ from one measurement to the
    /// next.
    pub details: Vec<Message>,
}

impl LiveMeasurement {
    /// Returns a warning if no delays are applied. Targets that one machine pings never have any.
    pub fn no_delays_warning(&self) -> Option<Message> {
        let paths = &self.comparison.paths;
        let has_several_senders = paths.iter().any(|path| path.from != paths[0].from);
        (!self.judges_delays && has_several_senders)
            .then(|| Message::warning("no delays are applied, so only reachability is judged"))
    }

    /// Returns the properties that were not judged.
    pub fn unjudged(&self) -> Vec<UnverifiedProperty> {
        let mut coverage = self.expected.coverage_after(&self.check);
        if self.judges_delays {
            coverage.ask_cut_delays(&self.comparison);
        } else {
            let paths = self.comparison.paths.iter();
            coverage.ask_paths(
                NetworkProperty::Delay,
                paths.map(|path| (path.from, path.to)),
            );
        }
        coverage.unverified()
    }

    /// Returns `true` if paths have lost too many probes, and the notes say why for each.
    pub fn is_loss_explained(&self) -> bool {
        let paths = self.comparison.paths.iter();
        let mut lost = paths.filter(|path| path.cause == Some(VerdictReason::Lost));
        !self.target_failures.is_empty()
            && lost.all(|path| self.target_failures.contains_key(&path.to))
    }
}

/// Returns `true` if neither a matrix nor `set` has given the nodes any delays.
pub fn lacks_delays(statuses: &[NodeStatus]) -> bool {
    statuses.iter().all(|status| {
        // `partition`, `heal` and `set` start a backend even if no matrix is applied.
        let row = status.row();
        let has_only_rules = !status.intent.rules().is_unset()
            && status.intent.base().paths.is_empty()
            && row
                .paths
                .iter()
                .all(|path| path.impairment.delay == Delay::ZERO);
        status.backend.is_none() || has_only_rules
    })
}

/// The parameters of [`measure_in_force`].
#[derive(Clone, Copy)]
pub struct LiveSettings<'a> {
    /// Returns the options for measuring these delays.
    pub options: &'a dyn Fn(&DelayMatrix) -> MeasureOptions,
    /// True if the probe interval is kept even where it overloads a rate limit.
    pub is_interval_fixed: bool,
    /// The time until the next measurement, which the wait for lost probes should not delay.
    pub period: Option<Span>,
    pub tolerance: Tolerance,
    pub listener: MeasurementListener<'a>,
}

impl LiveSettings<'_> {
    /// Returns the options, adapted to a real network and to its targets.
    fn options_for(
        &self,
        testbed: &dyn Testbed,
        applied: &DelayMatrix,
        has_delays: bool,
    ) -> MeasureOptions {
        let mut options = (self.options)(applied);
        options.grace = options.grace.max(real_grace(testbed, self.period));

        if testbed.has_targets() && !has_delays && !self.is_interval_fixed {
            options.interval = options.interval.max(ping_pace(options.probes, self.period));
            options.warm_up = 0;
        }
        options
    }
}

/// Returns the time between the probes to a target. They must fit into half of a `period`.
fn ping_pace(probes: u32, period: Option<Span>) -> Span {
    let pauses = u64::from(probes.max(2) - 1);
    period.map_or(PING_INTERVAL, |period| {
        Span::from_nanos(period.as_nanos() / 2 / pauses).min(PING_INTERVAL)
    })
}

/// Measures every path. Nodes that match the selection but lack their delays fail the measurement.
pub fn measure_in_force(
    testbed: &mut ConnectedTestbed,
    settings: LiveSettings<'_>,
) -> Result<LiveMeasurement, TestbedError> {
    if testbed.nodes().len() < 2 {
        let message =
            format!("{testbed} has fewer than two available nodes, so there is no path to measure");
        return Err(TestbedError::new(ErrorKind::NoNodes, message));
    }
    let mut before = TestbedStatus::query(testbed.testbed())?;
    let status = testbed.survey()?;
    let drift = take_drift(testbed, &status, &mut before);
    let applied = applied_matrix(testbed.nodes(), &before.statuses)?;
    let has_delays = !lacks_delays(&before.statuses);
    let options = settings.options_for(testbed.testbed(), &applied, has_delays);
    let network = applied_network(&applied, testbed.nodes(), &before.statuses, options.ipv6);
    let pacing = Pacing {
        network: &network,
        tolerance: settings.tolerance,
        is_interval_fixed: settings.is_interval_fixed,
    };
    let options = pacing.allow_for_slow_links(options);
    let real = if has_delays {
        RealDelays::recorded(testbed, &before.statuses)
    } else {
        RealDelays::default()
    };
    let mut expected = ExpectedResults::from_network(&applied, network.clone(), options);
    if !real.is_empty() {
        expected = expected.with_subtracted_base();
    }
    let judge = LiveJudge {
        applied: &applied,
        expected: &expected,
        real: &real,
        pacing: &pacing,
        judges_delays: has_delays,
    };
    let (measurement, comparison, check) =
        judge.measure(testbed.testbed(), options, &before, &settings.listener)?;
    let mut comparison = comparison.without(before.missing(&measurement.measured));
    if (settings.listener.is_interrupted)() {
        comparison = comparison.cut_short();
    }
    let mut notes = caveat_messages(&measurement.measured, measurement.faults);
    notes.extend(judge.queueing_note(&comparison));
    notes.extend(own_latency_notes(testbed, &real, &comparison));
    let target_failures = target_failures(testbed.testbed());
    notes.extend(failure_lines(
        testbed.nodes(),
        &target_failures,
        &comparison,
    ));
    let has_changed = have_rows_changed(&before, &measurement.known);
    if comparison.verdict != Verdict::Pass {
        notes.extend(has_changed.then(|| Message::note(CHANGED_MEANWHILE)));
        notes.extend(pacing.crowding_note(options));
    }
    let absent = status.absent.iter();
    for failure in drift.chain(absent.map(|(node, why)| format!("missing: `{node}`: {why}"))) {
        comparison.verdict = Verdict::Fail;
        notes.push(Message::failure(failure));
    }
    let mut details =
        Vec::from_iter(drops_note(&measurement.known.statuses).map(Message::into_context));
    let other_networks = super::other_networks::check(
        testbed.testbed(),
        Some(&measurement.known),
        &mut comparison,
        options.ipv6,
    )?;
    if comparison.verdict == Verdict::Pass {
        details.extend(other_networks);
    } else {
        notes.extend(other_networks);
    }
    details.extend(status.notes);
    let unknown_states = unknown_state_notes(testbed.nodes(), &before.statuses);
    details.extend(unknown_states);
    let stopped = status.stopped.iter();
    details.extend(
        stopped.map(|(node, why)| Message::warning(format!("`{node}` is left out: {why}"))),
    );
    details.extend(expected.messages(&comparison, &check));
    Ok(LiveMeasurement {
        testbed: testbed.identity.clone(),
        raw: with_exited_nodes(measurement.measured, testbed.testbed()),
        target_failures,
        judges_delays: judge.judges_delays,
        has_changed,
        dropped: measurement.faults.dropped,
        later_statuses: measurement.known.statuses,
        applied,
        statuses: before.statuses,
        expected,
        comparison,
        check,
        notes,
        details,
    })
}

/// Marks the nodes that lack their delays as silent, and describes the drift of the others, whose
/// paths can still be measured.
fn take_drift(
    testbed: &ConnectedTestbed,
    survey: &AdapterStatus,
    status: &mut TestbedStatus,
) -> impl Iterator<Item = String> + use<> {
    let mut lines = Vec::new();
    for (node, why) in testbed.differences(survey, status.answers()) {
        if has_network(&status.statuses[node]) {
            lines.push(format!("drift on `{}`: {why}", testbed.nodes()[node].name));
        } else {
            status.silent.insert(node, why.to_string());
        }
    }
    lines.into_iter()
}

/// Marks the containers that have exited as missing. Their agents would report the probes as lost.
fn with_exited_nodes(mut data: MeasurementData, testbed: &dyn Testbed) -> MeasurementData {
    let exited = (0..testbed.nodes().len()).filter(|node| testbed.has_exited(*node));
    (data.missing).extend(exited.map(|node| (node, "the container has exited".to_owned())));
    data
}

/// Returns the time to wait for replies over a real network, within a round of this `period`.
pub(super) fn real_grace(testbed: &dyn Testbed, period: Option<Span>) -> Span {
    let parts = if testbed.agents().await_silent_peers {
        // An agent awaits a silent peer for up to two and a half times as long.
        5
    } else if testbed.has_targets() {
        2
    } else {
        return Span::ZERO;
    };

    period.map_or(HOST_GRACE, |period| {
        Span::from_nanos(period.as_nanos() / parts).min(HOST_GRACE)
    })
}

/// Returns notes on the nodes that have no known delays, but may be impaired all the same.
fn unknown_state_notes(nodes: &[Node], statuses: &[NodeStatus]) -> Vec<Message> {
    nodes
        .iter()
        .zip(statuses)
        .filter(|(_, status)| status.backend.is_none())
        .filter_map(|(node, status)| {
            Some(Message::warning(format!(
                "`{}`: {}",
                node.name,
                status.differences.first()?
            )))
        })
        .collect()
}

/// Returns `true` if the delays of any node that answered both times have changed.
fn have_rows_changed(before: &TestbedStatus, after: &TestbedStatus) -> bool {
    let mut answers = before.answers().zip(after.answers());
    answers.any(|(before, after)| {
        before
            .zip(after)
            .is_some_and(|(old, new)| old.intent != new.intent)
    })
}

/// Everything that the probes of a running testbed are judged by.
struct LiveJudge<'a> {
    applied: &'a DelayMatrix,
    expected: &'a ExpectedResults,
    real: &'a RealDelays,
    pacing: &'a Pacing<'a>,
    judges_delays: bool,
}

impl LiveJudge<'_> {
    /// Measures all paths, and then again those whose probes met a busy machine or a long queue.
    fn measure(
        &self,
        testbed: &mut dyn Testbed,
        options: MeasureOptions,
        before: &TestbedStatus,
        listener: &MeasurementListener<'_>,
    ) -> Result<(Measurement, DelayComparison, ImpairmentCheck), OperationError> {
        let all = (0..self.applied.len()).collect();
        let mut measurement =
            Measurement::take(testbed, &all, "measure", options, before, listener)?;
        let (mut comparison, mut beyond) = self.judge(&measurement);
        for attempt in repeats(self.applied.len()) {
            let Some(repeat) = Remeasurement::after(&comparison, attempt, listener) else {
                break;
            };
            measurement = repeat.take(testbed, &measurement, options, listener)?;
            (comparison, beyond) = self.judge(&measurement);
        }
        let unanswered =
            self.behind_queues(&comparison, |path| path.cause == Some(VerdictReason::Lost));
        let wait = unanswered
            .values()
            .max()
            .copied()
            .unwrap_or_default()
            .min(MAX_QUEUEING);
        if let Some(repeat) =
            Remeasurement::new(unanswered.into_keys().collect(), ATTEMPTS, listener)
        {
            let patient = MeasureOptions {
                grace: options.grace + wait,
                ..options
            };
            measurement = repeat.take(testbed, &measurement, patient, listener)?;
            (comparison, beyond) = self.judge(&measurement);
        }
        Ok((measurement, comparison, beyond))
    }

    fn judge(&self, measurement: &Measurement) -> (DelayComparison, ImpairmentCheck) {
        let Measurement { measured, late, .. } = measurement;
        let samples = self.real.subtracted_from(&measured.collected.samples);
        let (comparison, check) = (self.expected).judge(
            self.applied,
            &samples,
            measured,
            late,
            self.pacing.tolerance,
        );
        if self.judges_delays || check.verdict() == Verdict::Fail {
            (comparison, check)
        } else {
            (comparison.judging_only_reachability(), check)
        }
    }

    /// Returns the longest time in queues for those of the `selected` paths that have any.
    fn behind_queues(
        &self,
        comparison: &DelayComparison,
        selected: fn(&PathResult) -> bool,
    ) -> BTreeMap<(NodeIndex, NodeIndex), Span> {
        let paths = comparison.paths.iter().filter(|path| selected(path));
        paths
            .map(|path| {
                (
                    (path.from, path.to),
                    self.pacing.longest_queueing((path.from, path.to)),
                )
            })
            .filter(|(_, wait)| *wait > Span::ZERO)
            .collect()
    }

    /// Returns a note if queues may explain the failed paths.
    fn queueing_note(&self, comparison: &DelayComparison) -> Option<Message> {
        let queued = self.behind_queues(comparison, |path| {
            is_too_slow(path) || path.cause == Some(VerdictReason::Lost)
        });
        let wait = queued.values().max()?;
        Some(Message::note(format!(
            "on {} of the failed paths, other traffic can fill a queue and hold probes for \
             up to {}; measure while the paths are idle",
            queued.len(),
            Span::from_millis(wait.as_nanos() / 1_000_000)
        )))
    }
}

fn is_too_slow(path: &PathResult) -> bool {
    path.cause == Some(VerdictReason::Delay) && path.error.is_some_and(|error| error.as_nanos() > 0)
}
