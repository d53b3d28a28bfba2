//! Background threads that measure in rounds and detect the end of the lab, and send
//! [`MeasurementEvent`]s.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel, sync_channel};
use std::thread;
use std::time::Duration;

use crate::measurement_loop::MeasurementLoop;
use longhaul_core::message::Message;
use longhaul_core::topology::NodeName;
use longhaul_core::units::Span;
use longhaul_measure::Tolerance;
use longhaul_report::measurement_rounds::MeasurementRound;
use longhaul_report::traffic_counts::NodeTraffic;
use longhaul_testbed::TestbedError;
use longhaul_testbed::port::ConnectedTestbed;
use longhaul_verify::recording::{RecordingError, TraceRecorder};

/// Minimum and maximum time between two probes of a path.
const PROBE_INTERVALS: (Span, Span) = (Span::from_millis(8), Span::from_millis(100));
/// Number of events that can wait for the display, after which measuring waits too.
const MAX_PENDING_EVENTS: usize = 64;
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
    pub(crate) fn probe_interval(self, nodes: usize) -> Span {
        let steps = (u64::from(self.probes) + 1) * nodes.max(1) as u64;
        Span::from_nanos(self.interval.as_nanos() / 2 / steps)
            .clamp(PROBE_INTERVALS.0, PROBE_INTERVALS.1)
    }
}

pub enum MeasurementEvent {
    Began,
    /// A note for the user about the recorded trace or the pace of the rounds.
    Note(Message),
    /// Nodes have come or gone. Contains the nodes of the following rounds.
    Nodes(Vec<NodeName>),
    /// A round, the traffic since the last one, and the round's notes with their roles.
    Round(Box<MeasurementRound>, Vec<NodeTraffic>, Vec<Message>),
    /// A round has failed but a later one may succeed. Contains a note for the user.
    Gap(Message),
    /// The requested number of measurement rounds has completed.
    Finished,
}

/// A message from a background thread: an event, an error, or the end of the lab.
pub(crate) enum ThreadMessage {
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
        mut testbed: ConnectedTestbed,
        schedule: RoundSchedule,
        tolerance: Tolerance,
        recorder: Option<TraceRecorder>,
    ) -> Result<Self, WatchError> {
        let (sender, messages) = sync_channel(MAX_PENDING_EVENTS);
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
            names: testbed.names(),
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
