//! Measures and records the rounds of `watch`. A round that fails becomes a gap.

use std::cell::Cell;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender};
use std::time::{Duration, Instant, SystemTime};

use crate::measurement_thread::ThreadMessage;
use crate::slow_rounds::SlowRounds;
use crate::{MeasurementEvent, RoundSchedule, WatchError};
use longhaul_agent::protocol::{BackendCounters, NodeStatus};
use longhaul_core::message::{self, Message, results};
use longhaul_core::topology::{Node, NodeName};
use longhaul_core::units::Span;
use longhaul_measure::{Tolerance, Verdict};
use longhaul_report::impairment_table::beyond_lines;
use longhaul_report::measurement_rounds::MeasurementRound;
use longhaul_report::traffic_counts::NodeTraffic;
use longhaul_report::verdict_text::undecided_causes;
use longhaul_testbed::port::ConnectedTestbed;
use longhaul_testbed::{MeasureOptions, TestbedError};
use longhaul_verify::judgement::link_lines;
use longhaul_verify::recording::{PathSample, TraceRecorder};
use longhaul_verify::{LiveMeasurement, LiveSettings, MeasurementListener, measure_in_force};

/// Maximum number of attempts at a round.
const ATTEMPTS: u64 = 3;
/// The smallest change of the system clock that counts as a jump.
const MIN_CLOCK_JUMP: Duration = Duration::from_millis(50);
/// A round counts as skipped if it is later than both this and its interval.
const MAX_LATENESS: Duration = Duration::from_secs(3);
/// The time before a round at which lost nodes are looked for.
const LOGIN_TIME: Duration = Duration::from_secs(5);

pub(crate) struct MeasurementLoop {
    /// The nodes of the last round that was measured.
    pub(crate) names: Vec<NodeName>,
    pub(crate) testbed: ConnectedTestbed,
    pub(crate) schedule: RoundSchedule,
    pub(crate) tolerance: Tolerance,
    pub(crate) recorder: Option<TraceRecorder>,
    /// The nodes' counters at the end of the last round, with its time.
    pub(crate) counted: Option<(Instant, Vec<NodeStatus>)>,
    pub(crate) sender: SyncSender<ThreadMessage>,
    pub(crate) pause_requests: Receiver<bool>,
}

impl MeasurementLoop {
    pub(crate) fn run(&mut self) -> Result<(), WatchError> {
        let interval = self.schedule.interval.as_duration();
        let mut slow_rounds = SlowRounds::default();
        for number in 1.. {
            let began = Instant::now();
            let due = began + interval;
            self.send(MeasurementEvent::Began)?;
            self.round(number)?;
            if let Some(actual) = slow_rounds.add(began.elapsed(), interval) {
                self.warn_of_slow_rounds(actual)?;
            }
            if self.is_last(number) {
                break;
            }
            let due_at = SystemTime::now() + due.saturating_duration_since(Instant::now());
            if interval >= 2 * LOGIN_TIME {
                // No round waits for a login, so those to returned nodes must begin earlier.
                self.wait_until(began + interval.saturating_sub(LOGIN_TIME))?;
                self.testbed.prepare_round(interval);
            }
            self.wait_until(due)?;
            if has_missed_round(due_at, SystemTime::now(), interval) {
                // The process was paused or suspended. The rounds that it missed are not made up.
                self.record_gap(number, due_at)?;
            }
        }
        self.send(MeasurementEvent::Finished)
    }

    fn warn_of_slow_rounds(&mut self, actual: Duration) -> Result<(), WatchError> {
        let testbed = self.testbed.testbed();
        let slowest = match testbed.most_distant() {
            Some((node, round_trip)) => format!(
                " (the slowest node, `{}`, answers in {} ms)",
                testbed.nodes()[node].name,
                round_trip.as_millis()
            ),
            None => String::new(),
        };
        self.send(MeasurementEvent::Note(Message::warning(format!(
            "the paths are measured every {:.2} s instead of every {} s, as a round \
             takes that long{slowest}; raise --every or lower --probes",
            actual.as_secs_f64(),
            self.schedule.interval.as_duration().as_secs_f64()
        ))))
    }

    fn is_last(&self, number: u32) -> bool {
        self.schedule.rounds == Some(number)
    }

    fn round(&mut self, number: u32) -> Result<(), WatchError> {
        let began = Instant::now();
        let began_at = SystemTime::now();
        let probed_at = Cell::new(began_at);
        let outcome = self.measure_undisturbed(number, &probed_at);
        if has_missed_round(
            began_at + began.elapsed(),
            probed_at.get(),
            self.schedule.interval.as_duration(),
        ) {
            // The machine was suspended during the round, which was then repeated.
            self.record_gap(number, began_at)?;
        }
        let result = match outcome {
            Ok(result) => result,
            Err(error) => {
                self.record_gap(number, probed_at.get())?;
                if !self.may_recover(number) {
                    return Err(error.into());
                }
                return self.send(MeasurementEvent::Gap(Message::note(format!(
                    "round {number} was not measured; reconnecting: {error}"
                ))));
            }
        };
        let names = self.testbed.names();
        if names != self.names {
            self.names.clone_from(&names);
            self.counted = None;
            self.send(MeasurementEvent::Nodes(names))?;
        }
        self.record(number, probed_at.get(), || PathSample::from_live(&result))?;
        let event = self.summarise(number, began, result);
        self.send(event)
    }

    /// Returns `true` if a later round may succeed after this one has failed.
    fn may_recover(&mut self, number: u32) -> bool {
        if self.is_last(number) {
            return false;
        }
        let testbed = self.testbed.testbed();
        if number == 1 {
            // A recording may start during an outage, but a refused ssh login needs the user.
            return self.recorder.is_some()
                && (0..testbed.nodes().len()).any(|node| {
                    testbed.is_down(node)
                        || !testbed.agents().need_login
                            && testbed.is_lost(node)
                            && testbed.may_return(node)
                });
        }
        // A lab that has ended does not return.
        !testbed.keeps_delays()
            || testbed
                .statuses()
                .is_ok_and(|all| all.iter().all(Result::is_ok))
    }

    fn record_gap(&self, number: u32, at: SystemTime) -> Result<(), WatchError> {
        let names: Vec<String> = self.names.iter().map(ToString::to_string).collect();
        self.record(number, at, || PathSample::gaps(&names))
    }

    /// Appends to the trace. Only the last round fails for that, as a full disk may get room again.
    fn record(
        &self,
        number: u32,
        at: SystemTime,
        samples: impl FnOnce() -> Vec<PathSample>,
    ) -> Result<(), WatchError> {
        let Some(recorder) = &self.recorder else {
            return Ok(());
        };
        let note = match recorder.append(at, &samples()) {
            Ok(None) => return Ok(()),
            Ok(Some(note)) => note,
            Err(error) if self.is_last(number) => return Err(error.into()),
            Err(error) => Message::warning(format!("round {number} was not recorded: {error}")),
        };
        self.send(MeasurementEvent::Note(note))
    }

    fn send(&self, event: MeasurementEvent) -> Result<(), WatchError> {
        self.sender
            .send(ThreadMessage::Event(event))
            .map_err(|_| WatchError::DisplayClosed)
    }

    /// Measures one round. Repeats it if the delays change or the clock jumps meanwhile, or if the
    /// loss of one node has failed it for all.
    fn measure_undisturbed(
        &mut self,
        number: u32,
        probed_at: &Cell<SystemTime>,
    ) -> Result<LiveMeasurement, TestbedError> {
        // A single round must not leave logins behind.
        if !self.is_last(1) {
            self.testbed
                .prepare_round(self.schedule.interval.as_duration());
        }
        for attempt in 1..=ATTEMPTS {
            let lost = self.lost_nodes();
            let began = Instant::now();
            let began_at = SystemTime::now();
            let result = self.measure(number, attempt, probed_at);
            if has_clock_jumped(began_at + began.elapsed(), SystemTime::now()) {
                continue;
            }
            let is_disturbed = match &result {
                Ok(result) => result.has_changed,
                Err(_) => self.lost_nodes() > lost,
            };
            if !is_disturbed || attempt == ATTEMPTS {
                return result;
            }
        }
        Err("the system clock jumped during the measurement"
            .to_owned()
            .into())
    }

    fn lost_nodes(&mut self) -> usize {
        let testbed = self.testbed.testbed();
        (0..testbed.nodes().len())
            .filter(|node| testbed.is_lost(*node))
            .count()
    }

    fn summarise(
        &mut self,
        number: u32,
        began: Instant,
        result: LiveMeasurement,
    ) -> MeasurementEvent {
        let no_delays = result.no_delays_warning();
        let (since, before) = self.counted.take().unwrap_or((began, result.statuses));
        let statuses = before.iter().zip(&result.later_statuses);
        let reports = self.testbed.nodes().iter().zip(statuses);
        let traffic = reports
            .filter_map(|(node, (before, now))| node_traffic(node, [before, now], since.elapsed()))
            .collect();
        self.counted = Some((Instant::now(), result.later_statuses.clone()));
        let mut notes = Vec::from_iter(no_delays.filter(|_| self.recorder.is_none()));
        notes.extend(results(link_lines(
            self.testbed.nodes().iter().zip(&result.later_statuses),
        )));
        if result.has_changed {
            notes.push(Message::warning(
                "the delays were changed during this measurement round",
            ));
        }
        notes.extend(undecided_causes(&result.comparison));
        notes.extend(result.expected.crowding());
        // Report only failures. A few probes are too few to verify loss; `measure` says so,
        // but a warning in every round would be noise.
        if result.check.verdict() == Verdict::Fail {
            notes.extend(results(beyond_lines(&result.check)));
        }
        let notes: Vec<_> = result.notes.into_iter().chain(notes).collect();
        let round = MeasurementRound {
            number,
            at: humantime::format_rfc3339_seconds(SystemTime::now()).to_string(),
            comparison: result.comparison,
            dropped: result.dropped,
            notes: message::texts(notes.clone()),
        };
        MeasurementEvent::Round(Box::new(round), traffic, notes)
    }

    fn measure(
        &mut self,
        number: u32,
        attempt: u64,
        probed_at: &Cell<SystemTime>,
    ) -> Result<LiveMeasurement, TestbedError> {
        let schedule = self.schedule;
        let settings = LiveSettings {
            options: &|applied| MeasureOptions {
                probes: schedule.probes,
                warm_up: 1,
                interval: schedule.probe_interval(applied.len()),
                grace: MeasureOptions::grace_for(applied),
                ipv6: schedule.ipv6,
                // The run ID is non-zero and differs for each round, so that late replies are not
                // attributed to the next round.
                run: u64::from(number) << 8 | attempt << 1 | 1,
            },
            period: Some(schedule.interval),
            is_interval_fixed: false,
            tolerance: self.tolerance,
            listener: MeasurementListener {
                steps: &|_, _| (),
                begins: &|_| probed_at.set(SystemTime::now()),
                is_interrupted: &|| false,
            },
        };
        measure_in_force(&mut self.testbed, settings)
    }

    /// Sleeps until `due`, and then for as long as measuring is paused.
    fn wait_until(&self, due: Instant) -> Result<(), WatchError> {
        let mut paused = false;
        loop {
            let timeout = if paused {
                Duration::MAX
            } else {
                due.saturating_duration_since(Instant::now())
            };
            match self.pause_requests.recv_timeout(timeout) {
                Ok(request) => paused = request,
                Err(RecvTimeoutError::Timeout) => return Ok(()),
                Err(RecvTimeoutError::Disconnected) => {
                    return Err(WatchError::DisplayClosed);
                }
            }
        }
    }
}

/// Compares the system clock with the time that the monotonic clock has `expected`. They differ
/// after the clock was set, and after the machine was suspended.
fn has_clock_jumped(expected: SystemTime, now: SystemTime) -> bool {
    now.duration_since(expected)
        .unwrap_or_else(|behind| behind.duration())
        >= MIN_CLOCK_JUMP
}

/// Returns `true` if the system clock is so far past `expected` that the recording needs a gap.
fn has_missed_round(expected: SystemTime, now: SystemTime, interval: Duration) -> bool {
    now > expected + interval.max(MAX_LATENESS)
}

/// Returns the traffic of a node between two of its statuses, if it impairs any.
fn node_traffic(
    node: &Node,
    [before, now]: [&NodeStatus; 2],
    elapsed: Duration,
) -> Option<NodeTraffic> {
    let (before, now) = (before.traffic.unwrap_or_default(), now.traffic?);
    // A backend that was replaced counts from 0.
    let increase = |count: fn(&BackendCounters) -> u64| {
        count(&now)
            .checked_sub(count(&before))
            .unwrap_or(count(&now))
    };
    let packets = increase(|counters| counters.impaired);
    let millis = |wait: Option<u64>| wait.map(|nanos| Span::from_nanos(nanos).as_millis_f64());
    Some(NodeTraffic {
        node: node.name.to_string(),
        packets,
        packets_per_second: u64::try_from(u128::from(packets) * 1_000 / elapsed.as_millis().max(1))
            .ok()?,
        held: now.held,
        uplink_queue_ms: millis(now.uplink_wait_ns),
        downlink_queue_ms: millis(now.downlink_wait_ns),
        queue_drops: increase(|counters| counters.queue_drops),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_jump_repeats_the_round_and_suspension_leaves_a_gap() {
        let expected = SystemTime::UNIX_EPOCH + Duration::from_secs(1_000_000);
        let second = Duration::from_secs(1);
        for (now, interval, is_repeated, has_gap) in [
            (expected + second / 100, second, false, false),
            (expected - second / 100, second, false, false),
            (expected + 2 * second, second, true, false),
            (expected + 50 * second, second, true, true),
            (expected + 50 * second, 60 * second, true, false),
            (expected + 30_000 * second, 60 * second, true, true),
            (expected - 30_000 * second, second, true, false),
        ] {
            assert_eq!(has_clock_jumped(expected, now), is_repeated, "{now:?}");
            assert_eq!(
                has_missed_round(expected, now, interval),
                has_gap,
                "{now:?}"
            );
        }
    }
}
