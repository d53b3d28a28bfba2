//! Repeats a probe in the background, within the slots of the schedule.

use std::collections::VecDeque;
use std::sync::{Arc, Weak, mpsc};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;

use super::{ProbeSample, schedule};
use crate::time::Timestamp;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(5);

/// The time between probes in a slot. Over a whole cycle, the rates are 3.6 and 1 per second.
const SHORT_INTERVAL: Duration = Duration::from_millis(100);
const LONG_INTERVAL: Duration = Duration::from_millis(400);

/// The time for which results are kept. This is the longest observation window.
const RETENTION: Duration = Duration::from_secs(3_600);

/// A running series of equal requests.
pub trait ProbeSeries {
    fn name(&self) -> &str;
    /// Returns the results of the requests sent since `start`, oldest first.
    fn since(&self, start: Timestamp) -> Vec<ProbeSample>;
    /// Chooses between the normal rate and a lower one.
    fn set_idle(&self, _is_idle: bool) {}
}

#[derive(Debug, Default)]
struct ProberState {
    /// The results, ordered by the start of their request.
    samples: VecDeque<(Timestamp, ProbeSample)>,
    /// The duration of the last successful probe.
    expected: Duration,
    is_idle: bool,
}

/// Sends probes until it is dropped.
#[derive(Debug)]
pub(crate) struct Prober {
    name: String,
    state: Arc<Mutex<ProberState>>,
}

type SendProbe = Arc<dyn Fn() -> ProbeSample + Send + Sync>;

impl Prober {
    pub(crate) fn start(
        name: String,
        send: impl Fn() -> ProbeSample + Send + Sync + 'static,
    ) -> Self {
        let state = Arc::default();
        let shared = Arc::downgrade(&state);
        let send: SendProbe = Arc::new(send);
        thread::spawn(move || probe_until_dropped(&send, &shared));
        Self { name, state }
    }
}

impl ProbeSeries for Prober {
    fn name(&self) -> &str {
        &self.name
    }

    fn since(&self, start: Timestamp) -> Vec<ProbeSample> {
        let samples = &self.state.lock().samples;
        let first = samples.partition_point(|(at, _)| *at < start);
        samples
            .range(first..)
            .map(|(_, sample)| sample.clone())
            .collect()
    }

    fn set_idle(&self, is_idle: bool) {
        self.state.lock().is_idle = is_idle;
    }
}

fn probe_until_dropped(send: &SendProbe, shared: &Weak<Mutex<ProberState>>) {
    while let Some(state) = shared.upgrade() {
        let ProberState {
            expected, is_idle, ..
        } = *state.lock();
        drop(state);
        let now = Timestamp(SystemTime::now());
        thread::sleep(schedule::next_start(now, expected).since(now));
        let start = Instant::now();
        let (sender, receiver) = mpsc::channel();
        let send = Arc::clone(send);
        let shared = Weak::clone(shared);
        thread::spawn(move || sender.send(probe_once(&send, &shared)));
        // Probes overlap only if they hang, so that an outage does not take many timeouts to show.
        let is_answered = receiver.recv_timeout(LONG_INTERVAL + 3 * expected) == Ok(true);
        // The pause after a failure keeps one short interruption from looking like a burst.
        let interval = if is_answered && !is_idle {
            SHORT_INTERVAL
        } else {
            LONG_INTERVAL
        };
        thread::sleep(interval.saturating_sub(start.elapsed()));
    }
}

/// Sends a probe and stores its result. Returns `true` if it was answered.
fn probe_once(send: &SendProbe, shared: &Weak<Mutex<ProberState>>) -> bool {
    let start = Timestamp(SystemTime::now());
    if shared.strong_count() == 0 || schedule::Slot::at(start).is_quiet() {
        return false;
    }
    let sample = send();
    let now = Timestamp(SystemTime::now());
    let Some(state) = shared.upgrade() else {
        return false;
    };
    let mut state = state.lock();
    let is_answered = sample.error().is_none();
    if is_answered {
        state.expected = now.since(start).min(TIMEOUT);
    }
    // The upper bound removes samples from the future if the clock is set back.
    state
        .samples
        .retain(|(at, _)| (now - RETENTION..now + TIMEOUT).contains(at));
    let index = state.samples.partition_point(|(at, _)| *at <= start);
    state.samples.insert(index, (start, sample));
    is_answered
}
