//! Background threads that measure in rounds and detect the end of the lab, and send
//! [`MeasurementEvent`]s.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use crate::{PathSample, RecordingError, TraceRecorder};
use longhaul_agent::protocol::{BackendCounters, NodeStatus};
use longhaul_core::topology::Node;
use longhaul_core::units::Span;
use longhaul_measure::{Tolerance, Verdict};
use longhaul_report::impairment_table::beyond_lines;
use longhaul_report::measurement_rounds::MeasurementRound;
use longhaul_report::traffic_counts::NodeTraffic;
use longhaul_report::verdict_text::undecided_cause_lines;
use longhaul_testbed::judgement::link_lines;
use longhaul_testbed::port::ConnectedTestbed;
use longhaul_testbed::verification::{
    LiveMeasurement, LiveSettings, MeasurementListener, measure_in_force,
};
use longhaul_testbed::{MeasureOptions, TestbedError};

/// Minimum and maximum time between two probes of a path.
const PROBE_INTERVALS: (Span, Span) = (Span::from_millis(8), Span::from_millis(100));
/// Maximum number of attempts at a measurement round. A round is repeated if the delays change
/// during it.
const ATTEMPTS: u64 = 3;
/// Time to wait after a failed measurement for a message that the lab has ended.
const LAB_END_TIMEOUT: Duration = Duration::from_secs(2);

/// An error that ends continuous measuring.
#[derive(Debug, thiserror::Error)]
pub enum WatchError {
    #[error("lab `{0}` has stopped: its lab process exited, or `longhaul lab down` was called")]
    LabEnded(String),
    #[error("the measuring thread panicked: {0}")]
    Panicked(String),
    #[error("the measuring threads have exited")]
    ThreadsExited,
    #[error("the display has been closed")]
    DisplayClosed,
    #[error(transparent)]
    Testbed(#[from] TestbedError),
    #[error(transparent)]
    Recording(#[from] RecordingError),
}

/// The interval, probe count and number of measurement rounds.
#[derive(Debug, Clone, Copy)]
pub struct RoundSchedule {
    /// Time between the starts of two rounds.
    pub interval: Span,
    /// Number of probes per path in each measurement round.
    pub probes: u32,
    /// Number of rounds after which to stop.
    pub rounds: Option<u32>,
    pub ipv6: bool,
}

impl RoundSchedule {
    /// Returns the probe interval that spreads a round over half of its time, since bursts would
    /// delay the watched traffic. A node probes one peer at a time, so a round takes one interval
    /// per probe and peer.
    fn probe_interval(self, nodes: usize) -> Span {
        let steps = (u64::from(self.probes) + 1) * nodes.max(1) as u64;
        Span::from_nanos(self.interval.as_nanos() / 2 / steps)
            .clamp(PROBE_INTERVALS.0, PROBE_INTERVALS.1)
    }
}

pub enum MeasurementEvent {
    Began,
    /// A note for the user about the recorded trace.
    Note(String),
    Round(Box<MeasurementRound>, Vec<NodeTraffic>),
    /// A round has failed while a lost host may still return. Contains a note for the user.
    Gap(String),
    /// The requested number of measurement rounds has completed.
    Finished,
}

/// A message from a background thread: an event, an error, or the end of the lab.
enum ThreadMessage {
    Event(MeasurementEvent),
    Failed(WatchError),
    LabEnded,
}

/// Handle to the background threads, which run until the process exits.
pub struct MeasurementHandle {
    lab: String,
    messages: Receiver<ThreadMessage>,
    pauses: Sender<bool>,
}

impl MeasurementHandle {
    /// Starts the measuring thread and, for a lab, a thread that detects its end.
    pub fn start(
        testbed: ConnectedTestbed,
        schedule: RoundSchedule,
        tolerance: Tolerance,
        recorder: Option<TraceRecorder>,
    ) -> Result<Self, WatchError> {
        let (sender, messages) = channel();
        let (pauses, pause_requests) = channel();
        let name = testbed.identity.name.clone();
        if let Some(wait_for_end) = testbed.end_waiter()? {
            let end_sender = sender.clone();
            thread::spawn(move || {
                wait_for_end();
                let _ = end_sender.send(ThreadMessage::LabEnded);
            });
        }
        let mut rounds = MeasurementLoop {
            testbed,
            schedule,
            tolerance,
            recorder,
            counted: None,
            sender: sender.clone(),
            pause_requests,
        };
        thread::spawn(move || {
            let outcome = catch_unwind(AssertUnwindSafe(|| rounds.run()));
            let failure = match outcome {
                Ok(Ok(())) => return,
                Ok(Err(error)) => error,
                Err(panic) => WatchError::Panicked(panic_message(panic.as_ref()).to_owned()),
            };
            let _ = sender.send(ThreadMessage::Failed(failure));
        });
        Ok(Self {
            lab: name,
            messages,
            pauses,
        })
    }

    /// Waits up to `timeout` for the next event. Fails if measuring has failed or the lab has
    /// ended.
    pub fn next(&self, timeout: Duration) -> Result<Option<MeasurementEvent>, WatchError> {
        match self.messages.recv_timeout(timeout) {
            Ok(message) => self.unpack(message).map(Some),
            Err(RecvTimeoutError::Timeout) => Ok(None),
            Err(RecvTimeoutError::Disconnected) => Err(WatchError::ThreadsExited),
        }
    }

    /// Pauses or resumes measuring before the next round.
    pub fn pause(&self, paused: bool) {
        // If the thread has exited, it has already sent its error.
        let _ = self.pauses.send(paused);
    }

    fn unpack(&self, message: ThreadMessage) -> Result<MeasurementEvent, WatchError> {
        match message {
            ThreadMessage::Event(event) => Ok(event),
            ThreadMessage::LabEnded => Err(self.ended()),
            ThreadMessage::Failed(error) => match self.messages.recv_timeout(LAB_END_TIMEOUT) {
                Ok(ThreadMessage::LabEnded) => Err(self.ended()),
                _ => Err(error),
            },
        }
    }

    fn ended(&self) -> WatchError {
        WatchError::LabEnded(self.lab.clone())
    }
}

fn panic_message(panic: &(dyn std::any::Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied())
        .unwrap_or("without a message")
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
    // Agents of earlier versions count only the packets that they have delivered.
    let packets = increase(|counters| counters.impaired.max(counters.packets));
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

struct MeasurementLoop {
    testbed: ConnectedTestbed,
    schedule: RoundSchedule,
    tolerance: Tolerance,
    recorder: Option<TraceRecorder>,
    /// The nodes' counters at the end of the last round, with its time.
    counted: Option<(Instant, Vec<NodeStatus>)>,
    sender: Sender<ThreadMessage>,
    pause_requests: Receiver<bool>,
}

impl MeasurementLoop {
    fn run(&mut self) -> Result<(), WatchError> {
        for number in 1.. {
            let started = Instant::now();
            self.send(MeasurementEvent::Began)?;
            let started_at = SystemTime::now();
            let is_last = self.schedule.rounds == Some(number);
            match self.round(number) {
                Ok((round, traffic)) => {
                    self.send(MeasurementEvent::Round(Box::new(round), traffic))?;
                }
                Err(WatchError::Testbed(error)) if number > 1 && !is_last && self.awaits_host() => {
                    self.record_gap(started_at)?;
                    self.send(MeasurementEvent::Gap(format!(
                        "note: round {number} was not measured; reconnecting: {error}"
                    )))?;
                }
                Err(error) => return Err(error),
            }
            if is_last {
                break;
            }
            self.wait_until(started + self.schedule.interval.as_duration())?;
        }
        self.send(MeasurementEvent::Finished)
    }

    /// Returns `true` if a lost host may return.
    fn awaits_host(&mut self) -> bool {
        let testbed = self.testbed.testbed();
        (0..testbed.nodes().len()).any(|node| testbed.may_return(node))
    }

    fn record_gap(&self, at: SystemTime) -> Result<(), WatchError> {
        let Some(recorder) = &self.recorder else {
            return Ok(());
        };
        let names: Vec<String> = self
            .testbed
            .names()
            .iter()
            .map(ToString::to_string)
            .collect();
        if let Some(note) = recorder.append(at, &PathSample::gaps(&names))? {
            self.send(MeasurementEvent::Note(note))?;
        }
        Ok(())
    }

    fn send(&self, event: MeasurementEvent) -> Result<(), WatchError> {
        self.sender
            .send(ThreadMessage::Event(event))
            .map_err(|_| WatchError::DisplayClosed)
    }

    /// Measures one round against the applied delays. Retries if they changed meanwhile, since
    /// mixed results are meaningless.
    fn round(&mut self, number: u32) -> Result<(MeasurementRound, Vec<NodeTraffic>), WatchError> {
        let (began, started) = (Instant::now(), SystemTime::now());
        let mut result = self.measure(number, 1)?;
        for attempt in 2..=ATTEMPTS {
            if result.has_changed {
                result = self.measure(number, attempt)?;
            }
        }
        if let Some(recorder) = &self.recorder {
            let samples = PathSample::from_comparison(result.applied.names(), &result.comparison);
            if let Some(note) = recorder.append(started, &samples)? {
                self.send(MeasurementEvent::Note(note))?;
            }
        }
        let (since, before) = self.counted.take().unwrap_or((began, result.statuses));
        let statuses = before.iter().zip(&result.later_statuses);
        let reports = self.testbed.nodes().iter().zip(statuses);
        let traffic = reports
            .filter_map(|(node, (before, now))| node_traffic(node, [before, now], since.elapsed()))
            .collect();
        self.counted = Some((Instant::now(), result.later_statuses.clone()));
        let mut notes = result.notes;
        notes.extend(link_lines(
            self.testbed.nodes().iter().zip(&result.later_statuses),
        ));
        if result.has_changed {
            notes.push("note: the delays were changed during this measurement round".to_owned());
        }
        notes.extend(undecided_cause_lines(&result.comparison));
        notes.extend(result.expected.crowding());
        // Report only failures. A few probes are too few to verify loss; `measure` says so,
        // but a warning in every round would be noise.
        if result.check.verdict() == Verdict::Fail {
            notes.extend(beyond_lines(&result.check));
        }
        let round = MeasurementRound {
            number,
            at: humantime::format_rfc3339_seconds(SystemTime::now()).to_string(),
            comparison: result.comparison,
            dropped: result.dropped,
            notes,
        };
        Ok((round, traffic))
    }

    fn measure(&mut self, number: u32, attempt: u64) -> Result<LiveMeasurement, WatchError> {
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
            is_interval_fixed: false,
            tolerance: self.tolerance,
            listener: MeasurementListener {
                steps: &|_, _| (),
                begins: &|_| (),
                is_interrupted: &|| false,
            },
        };
        Ok(measure_in_force(&mut self.testbed, settings)?)
    }

    /// Sleeps until `due`, and then until measuring is no longer paused.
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

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the first error of a handle whose threads have sent `sent` and exited.
    fn error_after(sent: Vec<ThreadMessage>) -> Option<WatchError> {
        let (sender, messages) = channel();
        for message in sent {
            sender.send(message).ok()?;
        }
        drop(sender);
        let handle = MeasurementHandle {
            lab: "net".to_owned(),
            messages,
            pauses: channel().0,
        };
        handle.next(Duration::MAX).err()
    }

    fn failure() -> ThreadMessage {
        ThreadMessage::Failed(WatchError::Panicked(String::new()))
    }

    #[test]
    fn end_of_the_lab_replaces_the_failure_that_it_caused() {
        let error = error_after(vec![failure(), ThreadMessage::LabEnded]);
        assert!(matches!(error, Some(WatchError::LabEnded(lab)) if lab == "net"));
        let error = error_after(vec![failure()]);
        assert!(matches!(error, Some(WatchError::Panicked(_))));
    }

    #[test]
    fn spreads_probes_over_half_a_round() {
        let between = |interval, probes, nodes| {
            let schedule = RoundSchedule {
                interval: Span::from_millis(interval),
                probes,
                rounds: None,
                ipv6: false,
            };
            schedule.probe_interval(nodes)
        };
        assert_eq!(between(5_000, 4, 10), Span::from_millis(50));
        assert_eq!(between(100, 100, 2), Span::from_millis(8));
        assert_eq!(between(3_600_000, 1, 2), Span::from_millis(100));
    }
}
