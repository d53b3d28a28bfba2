//! Carries out a list of moves. With sensors, measures their effect and reverses harmful ones.

use std::time::Duration;

use serde::Serialize;

use super::batch_monitor::{BatchMonitor, BatchSensors};
use super::{Clock, MoveError, POLL_INTERVAL, follow_until, request};
use crate::api::{ApiClient, ApiError, POD_MOVES, PODS, find, list};
use crate::cluster::{ClusterSnapshot, Pod};
use crate::moves::rollback::{Rollback, RollbackProgress, WorkloadCheckpoint, is_steered};
use crate::moves::{MoveSpec, MoveStatus, Phase, PodMove};
use crate::verdict::{
    EXTENDED_WINDOW, Evidence, Finding, RollbackVerdict, across_change, summarise,
};

/// With fewer probes, the window is extended, as 5 % of failures could easily go unseen.
const ENOUGH_PROBES: f64 = 60.0;

const RECOVERY_WINDOW: Duration = Duration::from_secs(10);
/// The time in which connections leave an evicted pod. Only bursts of failures count in it.
const SETTLE_TIME: Duration = Duration::from_secs(5);

/// The total time for which a rollback may be blocked, and for which it may run.
const BLOCKED_TIMEOUT: Duration = Duration::from_secs(60);
const ROLLBACK_TIMEOUT: Duration = Duration::from_secs(600);
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// The last known state of a move.
#[derive(Debug, Clone, Serialize)]
pub struct MoveRecord {
    /// The name of the `PodMove`; empty if none was created.
    pub name: String,
    pub workload: String,
    pub from: String,
    pub to: String,
    pub phase: Phase,
    pub message: String,
    /// True if the move is refused, but a rollback would not be.
    #[serde(skip)]
    pub is_waived_by_rollback: bool,
    pub seconds: f64,
}

impl MoveRecord {
    pub fn new(spec: &MoveSpec) -> Self {
        Self {
            name: String::new(),
            workload: spec.workload.clone(),
            from: spec.from.clone(),
            to: spec.to.clone(),
            phase: Phase::Pending,
            message: String::new(),
            is_waived_by_rollback: false,
            seconds: 0.0,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub enum BatchOutcome {
    Kept,
    /// The pods stay, as no harm was measured, but the evidence does not rule it out.
    Inconclusive,
    /// The pods have left the harmful nodes, and the responses are as good as before.
    RolledBack,
    /// The pods have left the harmful nodes, but no recovery was observed.
    NotRecovered,
    RollbackBlocked,
}

#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct BatchEvaluation {
    pub outcome: BatchOutcome,
    pub message: String,
    /// The probes' mean response time. It is `None` only without probes.
    pub before_ms: Option<f64>,
    pub measured_gain_ms: Option<f64>,
    /// The fall of the users' own mean response time, if it could be sampled.
    pub user_gain_ms: Option<f64>,
    /// The moves that a blocked rollback has not reversed, in the order in which to reverse them.
    #[serde(skip)]
    pub unreversed: Vec<WorkloadCheckpoint>,
}

#[derive(Debug, Default)]
pub struct BatchReport {
    pub moves: Vec<MoveRecord>,
    pub evaluation: Option<BatchEvaluation>,
    pub error: Option<MoveError>,
    /// The reason why the moves were not made as a trade-off.
    pub trade_off: Option<String>,
}

impl BatchReport {
    /// Records that none of `moves` is made, because they are a trade-off.
    pub fn refuse(&mut self, moves: &[MoveSpec], why: String) {
        self.moves.extend(moves.iter().map(|spec| MoveRecord {
            phase: Phase::Refused,
            message: why.clone(),
            ..MoveRecord::new(spec)
        }));
        self.trade_off = Some(why);
    }
}

pub struct MoveBatch<'a> {
    pub api: &'a dyn ApiClient,
    pub namespace: &'a str,
    pub clock: &'a dyn Clock,
    /// Returns `true` if the delays have changed since the moves were checked.
    pub has_new_delays: &'a dyn Fn() -> bool,
    /// True if no further move may start after such a change.
    pub depends_on_delays: bool,
    /// Receives lines that describe the progress.
    pub progress: &'a mut dyn FnMut(&str),
}

impl MoveBatch<'_> {
    /// Carries out moves in order, and stops at the first that fails.
    pub fn run(&mut self, moves: &[MoveSpec], sensors: Option<&BatchSensors<'_>>) -> BatchReport {
        let mut report = BatchReport::default();
        report.error = self.try_run(moves, sensors, &mut report).err();
        report
    }

    fn try_run(
        &mut self,
        moves: &[MoveSpec],
        sensors: Option<&BatchSensors<'_>>,
        report: &mut BatchReport,
    ) -> Result<(), MoveError> {
        let mut monitor = None;
        if let Some(sensors) = sensors {
            (self.progress)(&format!(
                "observing the application for {} s before the moves",
                sensors.window.as_secs()
            ));
            let started = BatchMonitor::start(self.api, self.namespace, self.clock, sensors)?;
            if let Some(why) = started.refusal(moves) {
                report.refuse(moves, why);
                return Ok(());
            }
            if let Some(why) = started.expected_gap(moves) {
                (self.progress)(&format!(
                    "warning: expect an inconclusive result, because {why}"
                ));
            }
            monitor = Some(started);
        }
        let result = self.carry_out(moves, monitor.as_mut(), &mut report.moves);
        // The moves before a failed one can do harm too.
        let has_moved = report
            .moves
            .iter()
            .any(|record| !matches!(record.phase, Phase::Refused | Phase::Undone));
        if let Some(mut monitor) = monitor.filter(|_| has_moved) {
            let done = report
                .moves
                .iter()
                .filter(|record| record.phase == Phase::Done)
                .count();
            monitor.assess(moves, done);
            let mut evaluation = self.judge(&monitor, &report.moves, done)?;
            let probes =
                Evidence::from_probes(&monitor.sensors.probes, monitor.started).responses();
            if let Some(probes) = probes.filter(|probes| probes.failed > 0.0) {
                evaluation.message = format!(
                    "{}; {} of {} probes have failed since the first move",
                    evaluation.message,
                    probes.failed,
                    probes.good + probes.failed
                );
            }
            monitor.announce_probes();
            // After an error a move may still be running, so it cannot be called harmless.
            if result.is_ok() || evaluation.outcome != BatchOutcome::Kept {
                report.evaluation = Some(evaluation);
            }
        }
        result
    }

    fn carry_out(
        &mut self,
        moves: &[MoveSpec],
        mut monitor: Option<&mut BatchMonitor<'_>>,
        records: &mut Vec<MoveRecord>,
    ) -> Result<(), MoveError> {
        let Self {
            api,
            namespace,
            clock,
            ..
        } = *self;
        for spec in moves {
            if self.depends_on_delays && (self.has_new_delays)() {
                return Err(MoveError::NewDelays(moves.len() - records.len()));
            }
            if let Some(monitor) = &mut monitor {
                let snapshot = ClusterSnapshot::read(api, namespace)?;
                match monitor.burst() {
                    Some(burst) if records.is_empty() => return Err(MoveError::ProbeFails(burst)),
                    Some(_) => break,
                    None => monitor.checkpoints.push(WorkloadCheckpoint::new(
                        &snapshot,
                        &spec.workload,
                        &spec.from,
                        &spec.to,
                    )),
                }
            }
            let start = clock.now();
            let name = request(api, namespace, spec)?;
            (self.progress)(&format!("{spec} (podmove/{name})"));
            let mut record = MoveRecord {
                name: name.clone(),
                ..MoveRecord::new(spec)
            };
            let on_change = |status: &MoveStatus| {
                if let Some((monitor, end)) = monitor.as_ref().zip(status.handover_end) {
                    monitor.handover_end.set(Some(end));
                }
                record.phase = status.phase;
                record.message.clone_from(&status.message);
                record.is_waived_by_rollback = status.waived_by_rollback;
                record.seconds = clock.now().since(start).as_secs_f64();
                (self.progress)(&format!(
                    "{:6.1} s  {:8}  {}",
                    record.seconds,
                    status.phase.name(),
                    status.message
                ));
            };
            let is_failing = || {
                monitor
                    .as_ref()
                    .is_some_and(|monitor| monitor.burst().is_some())
            };
            let status = follow_until(api, clock, namespace, &name, on_change, is_failing);
            records.push(record);
            if status?.phase != Phase::Done {
                break;
            }
        }
        Ok(())
    }

    /// Observes the application after the moves, and for longer if the result is inconclusive.
    /// Returns the verdict and its evidence.
    fn observe(
        &mut self,
        monitor: &BatchMonitor<'_>,
        done: usize,
    ) -> Result<(Finding, Evidence), MoveError> {
        let start = self.clock.now() + SETTLE_TIME;
        let mut window = monitor.sensors.window;
        loop {
            if monitor.burst().is_none() {
                (self.progress)(&format!(
                    "observing the application until {} s after the moves",
                    (SETTLE_TIME + window).as_secs()
                ));
            }
            let Some(mut after) = monitor.measure(start, window, &|| monitor.burst().is_some())
            else {
                let burst = monitor.burst().ok_or(MoveError::NotJudged)?;
                return Ok(((RollbackVerdict::Failing, burst), Evidence::default()));
            };
            monitor.complete(&mut after, start);
            let finding = match self.find_unready(&monitor.checkpoints)? {
                Some(harm) => (RollbackVerdict::Failing, harm),
                None => monitor.comparison(&after, done).judge(),
            };
            let has_enough = after
                .probes
                .values()
                .all(|probe| probe.all.good >= ENOUGH_PROBES);
            if finding.0.is_harmful()
                || (finding.0 == RollbackVerdict::Kept && has_enough)
                || window >= EXTENDED_WINDOW
                || monitor.before.gap().is_some()
            {
                return Ok((finding, after));
            }
            window = EXTENDED_WINDOW;
        }
    }

    fn judge(
        &mut self,
        monitor: &BatchMonitor<'_>,
        moves: &[MoveRecord],
        done: usize,
    ) -> Result<BatchEvaluation, MoveError> {
        let ((mut verdict, mut message), after) = self.observe(monitor, done)?;
        let has_new_delays = (self.has_new_delays)();
        if has_new_delays {
            (verdict, message) = across_change((verdict, message));
        } else if monitor.is_stranded && verdict == RollbackVerdict::Inconclusive {
            verdict = RollbackVerdict::Slower;
            message = format!("the moves are safe only together, and one failed; {message}");
        }
        let before_ms = monitor.before.responses().map(|found| found.mean_ms);
        let responses = after.responses().filter(|found| found.good > 0.0);
        let after_ms = responses.map(|found| found.mean_ms);
        let user_means = monitor.before.user_mean_ms().zip(after.user_mean_ms());
        let mut evaluation = BatchEvaluation {
            outcome: if verdict == RollbackVerdict::Kept {
                BatchOutcome::Kept
            } else {
                BatchOutcome::Inconclusive
            },
            message,
            before_ms: (!monitor.sensors.probes.is_empty()).then_some(before_ms.unwrap_or(0.0)),
            measured_gain_ms: before_ms.zip(after_ms).map(|(old, new)| old - new),
            user_gain_ms: user_means.map(|(old, new)| old - new),
            unreversed: Vec::new(),
        };
        if has_new_delays {
            (evaluation.measured_gain_ms, evaluation.user_gain_ms) = (None, None);
        }
        if !verdict.is_harmful() {
            return Ok(evaluation);
        }
        let harm = evaluation.message.clone();
        let is_outage = verdict == RollbackVerdict::Failing;
        (self.progress)(&format!("rolling back: {harm}"));
        let last = moves.last().map_or("", |record| &record.name);
        (evaluation.outcome, evaluation.message) =
            match self.roll_back(&monitor.checkpoints, last, is_outage) {
                RollbackProgress::Restored { placement, .. } => {
                    let (outcome, responses) = self.await_recovery(monitor);
                    (outcome, format!("{harm}; now {placement}; {responses}"))
                }
                RollbackProgress::Moving(why) | RollbackProgress::Blocked(why) => {
                    evaluation.unreversed = monitor.checkpoints.iter().rev().cloned().collect();
                    if let Ok(snapshot) = ClusterSnapshot::read(self.api, self.namespace) {
                        evaluation
                            .unreversed
                            .retain(|moved| moved.misplaced_pod(&snapshot).is_some());
                    }
                    (BatchOutcome::RollbackBlocked, why)
                }
            };
        Ok(evaluation)
    }

    /// Describes a moved pod that is unready. Other replicas can hide that from the probes.
    fn find_unready(&self, moves: &[WorkloadCheckpoint]) -> Result<Option<String>, ApiError> {
        let pods: Vec<Pod> = list(self.api, &PODS.path(Some(self.namespace)))?;
        let mut unready = pods
            .iter()
            .filter(|pod| pod.is_active() && !pod.is_ready() && is_steered(pod));
        Ok(unready.find_map(|pod| {
            let found = moves
                .iter()
                .find(|step| pod.workload().1 == step.workload && pod.node() == Some(&step.to))?;
            Some(format!(
                "{} is not ready on {}",
                pod.metadata.name, found.to
            ))
        }))
    }

    /// Drives a rollback until it is complete or times out. `last` names the batch's last move.
    fn roll_back(
        &mut self,
        checkpoints: &[WorkloadCheckpoint],
        last: &str,
        is_outage: bool,
    ) -> RollbackProgress {
        // The random end of the name is kept short, as the server truncates long prefixes.
        let id = last.get(last.len().saturating_sub(5)..).unwrap_or_default();
        let rollback = Rollback {
            namespace: self.namespace,
            checkpoints,
            prefix: &format!("back-{id}-"),
            owners: &[],
            is_outage,
        };
        let deadline = self.clock.now() + ROLLBACK_TIMEOUT;
        let mut blocked = Duration::ZERO;
        let mut shown = String::new();
        loop {
            let start = self.clock.now();
            let progress = self
                .advance(&rollback, last)
                .unwrap_or_else(|error| RollbackProgress::Blocked(error.to_string()));
            let (RollbackProgress::Moving(state) | RollbackProgress::Blocked(state)) = &progress
            else {
                return progress;
            };
            if *state != shown {
                (self.progress)(&format!("  {state}"));
                shown.clone_from(state);
            }
            self.clock.sleep(POLL_INTERVAL);
            let is_blocked = matches!(progress, RollbackProgress::Blocked(_));
            if is_blocked {
                blocked += self.clock.now().since(start);
            }
            if blocked >= BLOCKED_TIMEOUT || start >= deadline {
                return progress;
            }
        }
    }

    fn advance(&self, rollback: &Rollback<'_>, last: &str) -> Result<RollbackProgress, ApiError> {
        let address = POD_MOVES.named(Some(self.namespace), last);
        // If the old pod of an interrupted move still runs, returning to it is the fastest cure.
        if find::<PodMove>(self.api, address)?.is_some_and(|found| !found.status.phase.is_final()) {
            self.api.delete(&address.path())?;
            return Ok(RollbackProgress::Moving(format!(
                "cancelling the PodMove {last}"
            )));
        }
        rollback.advance(self.api, self.clock.now())
    }

    fn await_recovery(&mut self, monitor: &BatchMonitor<'_>) -> (BatchOutcome, String) {
        (self.progress)("observing the application after the rollback");
        let deadline = self.clock.now() + RECOVERY_TIMEOUT;
        // Traffic and queries need a whole window.
        let uses_probes = !monitor.sensors.probes.is_empty() && monitor.before.metrics.is_empty();
        let window = if uses_probes {
            RECOVERY_WINDOW
        } else {
            monitor.sensors.window
        };
        while let Some(mut after) = monitor.measure(self.clock.now(), window, &|| false) {
            if !uses_probes {
                monitor.complete(&mut after, self.clock.now() - window);
            }
            let (verdict, change) = if let Some(why) = after.metrics.problem().or(after.gap.take())
            {
                (RollbackVerdict::Failing, why)
            } else {
                let (verdict, change) = summarise(monitor.comparison(&after, 0).compare());
                (verdict, format!("compared with before the moves, {change}"))
            };
            if !verdict.is_harmful() {
                return (BatchOutcome::RolledBack, change);
            }
            if self.clock.now() >= deadline {
                return (BatchOutcome::NotRecovered, change);
            }
        }
        (
            BatchOutcome::NotRecovered,
            "the probes do not reach the cluster".to_owned(),
        )
    }
}
