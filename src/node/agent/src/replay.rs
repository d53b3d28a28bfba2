//! Replays the steps of a timeline on a separate thread, by the node's real-time clock. The change
//! from one step to the next is called a switch.
//!
//! The whole timeline is validated before it is accepted. Each step is prepared shortly before it
//! is due, so that only the kernel writes remain; a start that leaves no time for that counts as
//! missed. Times are absolute, so a late switch does not delay the next. A failed switch leaves the
//! previous state and is recorded with its error, and the next step is prepared from that state. A
//! switch is skipped, and recorded as such, if the next one is already due.
//!
//! An agent that replaces a failed one resumes the replay at the current time.

use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime};

use super::protocol::{ReplayPhase, ReplayProgress, ReplayRequest, ReplayResumption, ReplayState};
use super::request_failure::RequestFailure;
use longhaul_core::sync::lock;
use longhaul_core::units::{Span, nanos};
use longhaul_shaping::Row;
use longhaul_shaping::timeline::{ReplayGap, StepSwitch, SwitchRecord};

/// How long in advance a step is prepared. This is several times as long as preparing a thousand
/// paths takes.
const PREPARE_AHEAD: Duration = Duration::from_secs(1);

/// Maximum time to sleep before rereading the clock, which may have been set.
const MAX_SLEEP: Duration = Duration::from_secs(5);

/// Maximum number of step changes whose timestamps are kept; older ones are dropped.
const MAX_STAMPS: usize = 100_000;

pub trait ImpairmentSwitcher: Send + 'static {
    /// Prepares to apply `row` as far as possible without it taking effect. Returns the number of
    /// kernel writes that remain.
    fn prepare(&mut self, row: &Row) -> Result<usize, String>;

    /// Applies the prepared step. Returns the time, by [`now_ns`], at which the last kernel write
    /// was acknowledged.
    fn switch(&mut self) -> Result<u64, String>;
}

/// Returns the real time in nanoseconds since the Unix epoch.
pub fn now_ns() -> u64 {
    let now = SystemTime::now()
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    nanos(now)
}

/// The replay state of a node: idle, waiting for its start, or running.
///
/// `accept` stores a timeline in `accepted`, and `begin` moves it to `timeline` and starts
/// `thread`. After a missed start it is in `accepted` again. The previous thread is always joined
/// first, so at most one applies steps. `stop` keeps `timeline` and the log for later queries, and
/// `forget` discards them.
#[derive(Default)]
pub struct Replay {
    accepted: Option<ReplayRequest>,
    timeline: Option<Arc<StartedTimeline>>,
    /// True if the replay was started by this agent and has not been stopped.
    is_running: bool,
    thread: Option<JoinHandle<()>>,
    shared: Arc<SharedReplayState>,
}

/// A timeline with its start time.
struct StartedTimeline {
    request: ReplayRequest,
    instants: Vec<Span>,
    start_ns: u64,
}

/// The position in the timeline from which the replay thread starts.
#[derive(Default)]
struct TimelinePosition {
    /// The number of the last step change; 0 before the first.
    number: u64,
    /// The node's impairments after the last step change.
    row: Row,
    /// Result of preparing the next step, or `None` if it has not been prepared.
    prepared: Option<Result<usize, String>>,
}

/// State shared between the replay thread and the session.
#[derive(Default)]
struct SharedReplayState {
    log: Mutex<ReplayLog>,
    changed: Condvar,
}

#[derive(Default)]
struct ReplayLog {
    phase: ReplayPhase,
    stamps: VecDeque<SwitchRecord>,
    /// The last step change that took effect.
    last: Option<SwitchRecord>,
    failed: usize,
    gaps: Vec<ReplayGap>,
}

impl ReplayRequest {
    /// Returns the number of the last switch that is due at `now_ns` in a replay that started at
    /// `start_ns`, or 0 before the first.
    pub fn latest(&self, start_ns: u64, now_ns: u64) -> u64 {
        let elapsed = now_ns.checked_sub(start_ns).map(Span::from_nanos);
        elapsed.map_or(0, |elapsed| {
            self.pace.latest(&self.steps.instants(), elapsed)
        })
    }

    /// Returns the impairments after step change `number`, assuming that none has failed. They are
    /// empty before the first change.
    pub fn row(&self, number: u64) -> Row {
        let count = number
            .checked_sub(1)
            .and_then(|last| last.checked_rem(self.steps.len() as u64))
            .map_or(0, |last| last + 1);
        // The first step has the whole row, so a pass does not depend on the one before.
        let steps = self.steps.iter().zip(0..count);
        steps.fold(Row::default(), |row, (step, _)| step.change.on(&row))
    }
}

impl StartedTimeline {
    fn new(request: ReplayRequest, start_ns: u64) -> Arc<Self> {
        Arc::new(Self {
            instants: request.steps.instants(),
            request,
            start_ns,
        })
    }

    fn planned(&self, at: Span) -> u64 {
        self.start_ns.saturating_add(at.as_nanos())
    }

    fn switches(&self, first: u64) -> impl Iterator<Item = StepSwitch> {
        self.request
            .pace
            .switches_from(self.instants.clone(), first)
    }

    fn stamp(&self, switch: StepSwitch) -> SwitchRecord {
        SwitchRecord {
            number: switch.number,
            step: switch.step,
            planned_ns: self.planned(switch.at),
            ..SwitchRecord::default()
        }
    }

    /// Returns the record of a step change that was skipped for the reason `why`.
    fn skipped(&self, switch: StepSwitch, why: &str) -> SwitchRecord {
        let now = now_ns();
        SwitchRecord {
            begun_ns: now,
            done_ns: now,
            error: Some(format!("left out: {why}")),
            ..self.stamp(switch)
        }
    }
}

impl Replay {
    /// Stores a validated timeline until its start, and stops any earlier replay.
    pub fn accept(&mut self, order: ReplayRequest) {
        self.forget();
        lock(&self.shared.log).phase = ReplayPhase::Armed;
        self.accepted = Some(order);
    }

    /// Starts the accepted timeline at `start_ns` on the real-time clock. A running replay is
    /// restarted, as is needed when other nodes have missed the first start.
    pub fn begin<S: ImpairmentSwitcher>(
        &mut self,
        node: Arc<Mutex<S>>,
        start_ns: u64,
    ) -> Result<(), RequestFailure> {
        let begun = self.timeline.as_ref().filter(|_| self.is_running);
        let order = self
            .accepted
            .take()
            .or_else(|| begun.map(|timeline| timeline.request.clone()))
            .ok_or("there is no replay to start; prepare one first")?;
        self.stop();
        // Prepare before confirming the start, so that all nodes make the first switch together.
        let soon = start_ns.saturating_sub(nanos(PREPARE_AHEAD)) <= now_ns();
        let first = order.steps.first().filter(|_| soon && now_ns() < start_ns);
        let prepared = first.map(|step| lock(&*node).prepare(&step.change.on(&Row::default())));
        let late = now_ns().saturating_sub(start_ns);
        if late > 0 {
            self.accept(order);
            let late = Duration::from_nanos(late);
            return Err(RequestFailure::start_missed(format_args!("{late:?}")));
        }
        self.shared = Arc::default();
        self.is_running = true;
        let position = TimelinePosition {
            prepared,
            ..TimelinePosition::default()
        };
        Ok(self.spawn_thread(StartedTimeline::new(order, start_ns), position, node)?)
    }

    /// Resumes a replay that another agent started.
    ///
    /// The latest due step is applied immediately, and later ones on schedule. Earlier steps that
    /// were due during the interruption are recorded as skipped.
    pub fn take_up<S: ImpairmentSwitcher>(
        &mut self,
        node: Arc<Mutex<S>>,
        taken: ReplayResumption,
    ) -> Result<(), String> {
        self.stop();
        let start_ns = taken.start_realtime_ns;
        let mut gaps = taken.gaps;
        let timeline = StartedTimeline::new(taken.order, start_ns);
        let order = &timeline.request;
        let latest = order.latest(start_ns, now_ns());
        let row = order.row(latest);
        let mut log = ReplayLog::default();
        if let Some(gap) = gaps.last_mut() {
            let made = order
                .latest(start_ns, gap.from_ns)
                .max(latest.saturating_sub(MAX_STAMPS as u64));
            let due = timeline.switches(made.saturating_add(1));
            for switch in due.take_while(|switch| switch.number < latest) {
                log.add(timeline.skipped(switch, &gap.why));
            }
        }
        if let Some(switch) = timeline.switches(latest).next().filter(|_| latest > 0) {
            let mut kernel = lock(&*node);
            let mut stamp = timeline.stamp(switch);
            stamp.begun_ns = now_ns();
            stamp.operations = kernel.prepare(&row)?;
            stamp.done_ns = kernel.switch()?;
            log.add(stamp);
        }
        if let Some(gap) = gaps.last_mut() {
            gap.until_ns.get_or_insert_with(now_ns);
        }
        log.gaps = gaps;
        self.shared = Arc::new(SharedReplayState {
            log: Mutex::new(log),
            ..SharedReplayState::default()
        });
        let position = TimelinePosition {
            number: latest,
            row,
            prepared: None,
        };
        self.spawn_thread(timeline, position, node)
    }

    /// Spawns the thread that applies the remaining steps.
    fn spawn_thread<S: ImpairmentSwitcher>(
        &mut self,
        timeline: Arc<StartedTimeline>,
        position: TimelinePosition,
        node: Arc<Mutex<S>>,
    ) -> Result<(), String> {
        lock(&self.shared.log).phase = ReplayPhase::Running;
        self.timeline = Some(Arc::clone(&timeline));
        let shared = Arc::clone(&self.shared);
        let thread = std::thread::Builder::new()
            .name("longhaul-replay".to_owned())
            .spawn(move || run(&timeline, position, &node, &shared))
            .map_err(|error| format!("cannot start a thread for the replay: {error}"))?;
        self.thread = Some(thread);
        Ok(())
    }

    /// Stops the replay, leaving the current row in place. The caller must not hold the node's
    /// lock.
    pub fn stop(&mut self) {
        self.accepted = None;
        self.is_running = false;
        let mut log = lock(&self.shared.log);
        if matches!(log.phase, ReplayPhase::Armed | ReplayPhase::Running) {
            log.phase = ReplayPhase::Stopped;
        }
        drop(log);
        self.shared.changed.notify_all();
        if let Some(thread) = self.thread.take() {
            // A panic has been reported on standard error already.
            let _ = thread.join();
        }
    }

    /// Returns the impairments in all stored timelines, both complete sets and per-step changes.
    pub fn rows(&self) -> impl Iterator<Item = Row> {
        let scheduled = self.timeline.iter().map(|timeline| &timeline.request);
        let steps = self
            .accepted
            .iter()
            .chain(scheduled)
            .flat_map(|order| order.steps.iter());
        steps.map(|step| step.change.row().clone())
    }

    /// Stops the replay and discards its state.
    pub fn forget(&mut self) {
        self.stop();
        self.shared = Arc::default();
        self.timeline = None;
    }

    /// Returns the phase of the replay, with the timestamps of the step changes numbered `from` or
    /// higher.
    pub fn state(&self, from: u64) -> ReplayState {
        let log = lock(&self.shared.log);
        let stamps = log.stamps.iter();
        ReplayState {
            phase: log.phase,
            stamps: stamps
                .filter(|stamp| stamp.number >= from)
                .cloned()
                .collect(),
            gaps: log.gaps.clone(),
            is_idle: false,
        }
    }

    /// Returns a summary of the progress, or `None` if no replay was started.
    pub fn progress(&self) -> Option<ReplayProgress> {
        let timeline = self.timeline.as_ref()?;
        let order = &timeline.request;
        let log = lock(&self.shared.log);
        let latest = order.latest(timeline.start_ns, now_ns());
        let next = timeline
            .switches(latest.saturating_add(1))
            .next()
            .filter(|_| log.phase == ReplayPhase::Running);
        let last = log.last.as_ref();
        let step = last.and_then(|last| order.steps.get(last.step));
        Some(ReplayProgress {
            name: order.name.clone(),
            phase: log.phase,
            steps: order.steps.len(),
            last: log.last.clone(),
            step: step.map_or_else(String::new, |step| step.name),
            next_ns: next.map(|switch| timeline.planned(switch.at)),
            failed: log.failed,
            gaps: log.gaps.clone(),
        })
    }
}

impl Drop for Replay {
    fn drop(&mut self) {
        self.stop();
    }
}

impl ReplayLog {
    fn add(&mut self, stamp: SwitchRecord) {
        if stamp.error.is_some() {
            self.failed += 1;
        } else {
            self.last = Some(stamp.clone());
        }
        if self.stamps.len() == MAX_STAMPS {
            self.stamps.pop_front();
        }
        self.stamps.push_back(stamp);
    }
}

impl SharedReplayState {
    /// Waits until `at_ns` on the real-time clock. Returns `false` if the replay was stopped
    /// meanwhile.
    fn wait_until(&self, at_ns: u64) -> bool {
        let mut log = lock(&self.log);
        loop {
            if log.phase != ReplayPhase::Running {
                return false;
            }
            let left = at_ns.saturating_sub(now_ns());
            if left == 0 {
                return true;
            }
            let timeout = Duration::from_nanos(left).min(MAX_SLEEP);
            let woken = self.changed.wait_timeout(log, timeout);
            log = woken.unwrap_or_else(PoisonError::into_inner).0;
        }
    }
}

fn run<S: ImpairmentSwitcher>(
    timeline: &StartedTimeline,
    position: TimelinePosition,
    node: &Mutex<S>,
    shared: &SharedReplayState,
) {
    let TimelinePosition {
        number,
        mut row,
        mut prepared,
    } = position;
    let mut switches = timeline.switches(number.saturating_add(1)).peekable();
    while let Some(switch) = switches.next() {
        row = timeline.request.steps.unpack(switch.step).change.on(&row);
        let next = switches.peek().map(|next| timeline.planned(next.at));
        if next.is_some_and(|next_ns| next_ns <= now_ns()) {
            let why = "the previous step took so long that the next step was already due";
            lock(&shared.log).add(timeline.skipped(switch, why));
            prepared = None;
            continue;
        }
        let mut stamp = timeline.stamp(switch);
        if !shared.wait_until(stamp.planned_ns.saturating_sub(nanos(PREPARE_AHEAD))) {
            return;
        }
        let prepared = prepared.take().unwrap_or_else(|| lock(node).prepare(&row));
        if !shared.wait_until(stamp.planned_ns) {
            return;
        }
        let mut node = lock(node);
        stamp.begun_ns = now_ns();
        let outcome = prepared.and_then(|operations| Ok((operations, node.switch()?)));
        drop(node);
        match outcome {
            Ok((operations, done_ns)) => {
                stamp.operations = operations;
                stamp.done_ns = done_ns;
            }
            Err(error) => {
                stamp.error = Some(error);
                stamp.done_ns = now_ns();
            }
        }
        lock(&shared.log).add(stamp);
    }
    let mut log = lock(&shared.log);
    if log.phase == ReplayPhase::Running {
        log.phase = ReplayPhase::Finished;
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::sync::mpsc::{Receiver, Sender, channel};

    use super::super::protocol::ReplayStep;
    use super::*;
    use crate::request_failure::FailureCode;
    use longhaul_core::units::Delay;
    use longhaul_shaping::timeline::{RepeatCount, ReplaySchedule};
    use longhaul_shaping::{BackendChoice, Impairment, RowChange, RowPath};

    /// A fake node that reports every set of impairments it applies, and fails on a delay of 13 ms.
    struct Reporting {
        switched: Sender<(Delay, u64)>,
        prepared: Option<Delay>,
    }

    impl ImpairmentSwitcher for Reporting {
        fn prepare(&mut self, row: &Row) -> Result<usize, String> {
            self.prepared = Some(row.paths[0].impairment.delay);
            Ok(row.paths.len())
        }
        fn switch(&mut self) -> Result<u64, String> {
            let delay = self.prepared.take().unwrap();
            if delay == Delay::from_millis(13) {
                return Err("bad luck".to_owned());
            }
            self.switched.send((delay, now_ns())).unwrap();
            Ok(now_ns())
        }
    }

    fn node() -> (Arc<Mutex<Reporting>>, Receiver<(Delay, u64)>) {
        let (switched, received) = channel();
        let prepared = None;
        (
            Arc::new(Mutex::new(Reporting { switched, prepared })),
            received,
        )
    }

    fn order(delays: &[(u64, u64)], schedule: ReplaySchedule) -> ReplayRequest {
        let steps = delays.iter().map(|(at, delay)| {
            let path = RowPath {
                selectors: vec!["10.0.0.2".parse().unwrap()],
                impairment: Impairment::delay(Delay::from_millis(*delay)),
            };
            ReplayStep {
                at: Span::from_millis(*at),
                name: format!("{delay} ms"),
                change: RowChange::Whole([path].into_iter().collect()),
            }
        });
        ReplayRequest {
            name: "day".to_owned(),
            steps: steps.collect(),
            intent: Box::default(),
            pace: schedule,
            backend: BackendChoice::Auto,
        }
    }

    fn begin(replay: &mut Replay, order: ReplayRequest) -> (u64, Receiver<(Delay, u64)>) {
        let (node, received) = node();
        let start = now_ns() + 20_000_000;
        replay.accept(order);
        replay.begin(node, start).unwrap();
        (start, received)
    }

    #[test]
    fn failed_step_does_not_delay_later_steps() {
        let schedule = ReplaySchedule {
            length: Some(Span::from_millis(90)),
            repeat: RepeatCount::Times(2),
            until: None,
        };
        let mut replay = Replay::default();
        let (start, switched) = begin(&mut replay, order(&[(0, 10), (30, 13), (60, 20)], schedule));
        // The sender is dropped when the replay ends.
        let switched: Vec<_> = switched.iter().collect();
        let state = replay.state(0);
        assert!(
            matches!(state.phase, ReplayPhase::Finished | ReplayPhase::Running),
            "{state:?}"
        );
        let planned: Vec<(u64, u64)> = state
            .stamps
            .iter()
            .map(|stamp| (stamp.number, (stamp.planned_ns - start) / 1_000_000))
            .collect();
        assert_eq!(
            planned,
            [(1, 0), (2, 30), (3, 60), (4, 90), (5, 120), (6, 150)]
        );
        // A stalled machine may skip steps, but those that ran must be on time and in order.
        let (failed, done): (Vec<_>, Vec<_>) =
            state.stamps.iter().partition(|stamp| stamp.error.is_some());
        for stamp in &failed {
            let error = stamp.error.as_deref().unwrap();
            assert!(error == "bad luck" || error.contains("left out"), "{error}");
        }
        assert_eq!(switched.len(), done.len(), "{state:?}");
        for stamp in done {
            assert!(stamp.begun_ns >= stamp.planned_ns, "{stamp:?}");
            let delay = Delay::from_millis([10, 13, 20][stamp.step]);
            assert!(
                switched.iter().any(|(applied, at)| *applied == delay
                    && (stamp.begun_ns..=stamp.done_ns).contains(at)),
                "{stamp:?}"
            );
        }
        assert_eq!(replay.state(5).stamps.len(), 2);
    }

    #[test]
    fn no_steps_are_applied_after_stop() {
        let schedule = ReplaySchedule {
            length: Some(Span::from_millis(20)),
            repeat: RepeatCount::Forever,
            until: None,
        };
        let mut replay = Replay::default();
        let (_, switched) = begin(&mut replay, order(&[(0, 10)], schedule));
        switched.recv().unwrap();
        replay.stop();
        let state = replay.state(0);
        assert_eq!(state.phase, ReplayPhase::Stopped);
        let done = state.stamps.iter().filter(|stamp| stamp.error.is_none());
        // Counting terminates only because the replay thread has exited.
        assert_eq!(done.count(), switched.iter().count() + 1);
    }

    #[test]
    fn missed_start_can_be_retried() {
        let mut replay = Replay::default();
        let (node, switched) = node();
        let refused = replay.begin(Arc::clone(&node), u64::MAX).unwrap_err();
        assert_eq!(
            refused,
            "there is no replay to start; prepare one first".into()
        );
        replay.accept(order(&[(0, 10)], ReplaySchedule::default()));
        let missed = replay
            .begin(Arc::clone(&node), now_ns() - 5_000_000)
            .unwrap_err();
        assert_eq!(missed.code, FailureCode::StartMissed, "{missed}");
        replay.begin(node, now_ns() + 1_000_000_000).unwrap();
        let state = replay.state(0);
        assert_eq!((state.phase, state.stamps.len()), (ReplayPhase::Running, 0));
        drop(replay);
        assert!(switched.recv().is_err());
    }

    /// A fake node that blocks until the given time when preparing a step, and counts the
    /// preparations.
    struct Slow(u64, usize);

    impl ImpairmentSwitcher for Slow {
        fn prepare(&mut self, _: &Row) -> Result<usize, String> {
            while now_ns() <= self.0 {
                std::thread::yield_now();
            }
            self.1 += 1;
            Ok(1)
        }
        fn switch(&mut self) -> Result<u64, String> {
            Ok(now_ns())
        }
    }

    #[test]
    fn starting_replay_prepares_first_step() {
        let mut replay = Replay::default();
        let start = now_ns() + 20_000_000;
        let node = Arc::new(Mutex::new(Slow(start, 0)));
        replay.accept(order(&[(0, 10)], ReplaySchedule::default()));
        let missed = replay.begin(Arc::clone(&node), start).unwrap_err();
        assert_eq!(missed.code, FailureCode::StartMissed, "{missed}");
        assert_eq!((replay.state(0).stamps, lock(&node).1), (vec![], 1));
        replay
            .begin(Arc::clone(&node), now_ns() + 800_000_000)
            .unwrap();
        assert_eq!(lock(&node).1, 2, "not ready");
        // If the start is far in the future, the first step is not prepared yet.
        replay
            .begin(Arc::clone(&node), now_ns() + 3_600_000_000_000)
            .unwrap();
        assert_eq!(lock(&node).1, 2);
    }

    #[test]
    fn only_running_replay_can_restart() {
        let mut replay = Replay::default();
        let (first, switched) = begin(&mut replay, order(&[(0, 10)], ReplaySchedule::default()));
        switched.recv().unwrap();
        let (node, switched) = node();
        let start = now_ns() + 20_000_000;
        replay.begin(Arc::clone(&node), start).unwrap();
        switched.recv().unwrap();
        replay.stop();
        let stamps = replay.state(0).stamps;
        assert!(stamps.len() == 1 && start > first, "{stamps:?}");
        assert_eq!(stamps[0].planned_ns, start);
        assert!(replay.begin(node, u64::MAX).is_err());
    }
}
