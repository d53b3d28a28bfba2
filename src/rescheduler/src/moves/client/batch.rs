//! Carries out a list of moves. With probes, measures their effect and reverses harmful ones.

use std::time::Duration;

use serde::Serialize;

use super::external_probe::{ProbeSample, ProbeSeries};
use super::probe_comparison::{ProbeMeasurement, times};
use super::{Clock, MoveError, POLL_INTERVAL, follow_until, request};
use crate::api::{ApiClient, ApiError, POD_MOVES, PODS, find, list};
use crate::cluster::{ClusterSnapshot, Pod};
use crate::controller::response_stats::RollbackVerdict;
use crate::moves::rollback::{Rollback, RollbackProgress, WorkloadCheckpoint, is_steered};
use crate::moves::{MoveSpec, MoveStatus, Phase, PodMove};

const BASELINE_TIME: Duration = Duration::from_secs(10);
/// The time in which connections leave an evicted pod. Only bursts of failures count in it.
const SETTLE_TIME: Duration = Duration::from_secs(5);
const WATCH_TIME: Duration = Duration::from_secs(30);

/// A measurement continues until it has this many probes, but at most for [`MEASURE_TIMEOUT`].
const MIN_PROBES: usize = 20;
const MEASURE_TIMEOUT: Duration = Duration::from_secs(120);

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
            seconds: 0.0,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub enum BatchOutcome {
    Kept,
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
    pub before_ms: f64,
    pub measured_gain_ms: Option<f64>,
    /// The moves that a blocked rollback has not reversed, in the order in which to reverse them.
    #[serde(skip)]
    pub unreversed: Vec<WorkloadCheckpoint>,
}

#[derive(Debug, Default)]
pub struct BatchReport {
    pub moves: Vec<MoveRecord>,
    pub judgement: Option<BatchEvaluation>,
    pub error: Option<MoveError>,
}

pub struct MoveBatch<'a> {
    pub api: &'a dyn ApiClient,
    pub namespace: &'a str,
    pub clock: &'a dyn Clock,
    /// Receives lines that describe the progress.
    pub progress: &'a mut dyn FnMut(&str),
}

/// The probes of a batch, and the state before its moves.
struct ProbeMonitor<'a> {
    samples: &'a dyn ProbeSeries,
    before: ProbeMeasurement,
    /// The index of the first sample after the baseline.
    first: usize,
    checkpoints: Vec<WorkloadCheckpoint>,
}

impl ProbeMonitor<'_> {
    fn burst(&self) -> Option<String> {
        self.before.find_burst(&self.samples.all()[self.first..])
    }
}

impl MoveBatch<'_> {
    /// Carries out moves in order, and stops at the first that fails.
    pub fn run(&mut self, moves: &[MoveSpec], samples: Option<&dyn ProbeSeries>) -> BatchReport {
        let mut report = BatchReport::default();
        report.error = self.try_run(moves, samples, &mut report).err();
        report
    }

    fn try_run(
        &mut self,
        moves: &[MoveSpec],
        samples: Option<&dyn ProbeSeries>,
        report: &mut BatchReport,
    ) -> Result<(), MoveError> {
        let mut guard = samples
            .map(|samples| self.measure_baseline(samples))
            .transpose()?;
        let result = self.carry_out(moves, guard.as_mut(), &mut report.moves);
        // The moves before a failed one can do harm too.
        let has_moved = report
            .moves
            .iter()
            .any(|record| !matches!(record.phase, Phase::Refused | Phase::Undone));
        if let Some(guard) = guard.filter(|_| has_moved) {
            let mut judgement = self.judge(&guard, &report.moves)?;
            let probes = times(&guard.samples.all()[guard.first..]);
            let failed = probes.iter().filter(|time| time.is_none()).count();
            if failed > 0 {
                judgement.message = format!(
                    "{}; {failed} of {} probes have failed since the first move",
                    judgement.message,
                    probes.len()
                );
            }
            // After an error a move may still be running, so it cannot be called harmless.
            if result.is_ok() || judgement.outcome != BatchOutcome::Kept {
                report.judgement = Some(judgement);
            }
        }
        result
    }

    fn measure_baseline<'a>(
        &mut self,
        samples: &'a dyn ProbeSeries,
    ) -> Result<ProbeMonitor<'a>, MoveError> {
        (self.progress)(&format!(
            "probing response times for {} s before the moves",
            BASELINE_TIME.as_secs()
        ));
        let failure = || {
            samples.all().into_iter().find_map(|sample| match sample {
                ProbeSample::Failed(why) | ProbeSample::Unknown(why) => Some(why),
                ProbeSample::Answered { .. } => None,
            })
        };
        match (
            self.measure(samples, BASELINE_TIME, &|| failure().is_some()),
            failure(),
        ) {
            (Some(before), None) => Ok(ProbeMonitor {
                samples,
                before,
                first: samples.all().len(),
                checkpoints: Vec::new(),
            }),
            (_, why) => {
                Err(MoveError::ProbeFails(why.unwrap_or_else(|| {
                    "too few probes were answered".to_owned()
                })))
            }
        }
    }

    /// Measures for `time` or longer. Returns `None` if it is stopped, or gets too few results.
    fn measure(
        &self,
        samples: &dyn ProbeSeries,
        time: Duration,
        stop: &dyn Fn() -> bool,
    ) -> Option<ProbeMeasurement> {
        let start = self.clock.now();
        let first = samples.all().len();
        while !stop() && self.clock.now().since(start) < MEASURE_TIMEOUT {
            let window = &samples.all()[first..];
            let is_current = !matches!(window.last(), Some(ProbeSample::Unknown(_)));
            if self.clock.now().since(start) >= time
                && is_current
                && times(window).len() >= MIN_PROBES
            {
                return ProbeMeasurement::new(window);
            }
            self.clock.sleep(POLL_INTERVAL);
        }
        None
    }

    fn carry_out(
        &mut self,
        moves: &[MoveSpec],
        mut guard: Option<&mut ProbeMonitor<'_>>,
        records: &mut Vec<MoveRecord>,
    ) -> Result<(), MoveError> {
        let Self {
            api,
            namespace,
            clock,
            ..
        } = *self;
        for spec in moves {
            if let Some(guard) = &mut guard {
                let snapshot = ClusterSnapshot::read(api, namespace)?;
                match guard.burst() {
                    Some(burst) if records.is_empty() => return Err(MoveError::ProbeFails(burst)),
                    Some(_) => break,
                    None => guard.checkpoints.push(WorkloadCheckpoint::new(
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
                record.phase = status.phase;
                record.message.clone_from(&status.message);
                record.seconds = clock.now().since(start).as_secs_f64();
                (self.progress)(&format!(
                    "{:6.1} s  {:8}  {}",
                    record.seconds,
                    status.phase.name(),
                    status.message
                ));
            };
            let is_failing = || guard.as_ref().is_some_and(|guard| guard.burst().is_some());
            let status = follow_until(api, clock, namespace, &name, on_change, is_failing);
            records.push(record);
            if status?.phase != Phase::Done {
                break;
            }
        }
        Ok(())
    }

    fn judge(
        &mut self,
        guard: &ProbeMonitor<'_>,
        moves: &[MoveRecord],
    ) -> Result<BatchEvaluation, MoveError> {
        if guard.burst().is_none() {
            (self.progress)(&format!(
                "probing response times for {} s after the moves",
                (SETTLE_TIME + WATCH_TIME).as_secs()
            ));
        }
        let settled = self.clock.now() + SETTLE_TIME;
        while self.clock.now() < settled && guard.burst().is_none() {
            self.clock.sleep(POLL_INTERVAL);
        }
        let after = self.measure(guard.samples, WATCH_TIME, &|| guard.burst().is_some());
        let comparison = after.map(|after| guard.before.compare(after));
        let mut judgement = BatchEvaluation {
            outcome: BatchOutcome::Kept,
            message: String::new(),
            before_ms: guard.before.all.mean_ms,
            measured_gain_ms: comparison.as_ref().and_then(|found| found.gain_ms),
            unreversed: Vec::new(),
        };
        let (harm, is_outage) = match comparison {
            None => (guard.burst().ok_or(MoveError::NotJudged)?, true),
            Some(found) if found.verdict.is_harmful() => {
                (found.change, found.verdict == RollbackVerdict::Failing)
            }
            Some(found) => match self.find_unready(&guard.checkpoints)? {
                Some(harm) => (harm, true),
                None => {
                    return Ok(BatchEvaluation {
                        message: found.change,
                        ..judgement
                    });
                }
            },
        };
        (self.progress)(&format!("rolling back: {harm}"));
        let last = moves.last().map_or("", |record| &record.name);
        (judgement.outcome, judgement.message) =
            match self.roll_back(&guard.checkpoints, last, is_outage) {
                RollbackProgress::Restored { placement, .. } => {
                    let (outcome, responses) = self.await_recovery(guard);
                    (outcome, format!("{placement}; {responses}"))
                }
                RollbackProgress::Moving(why) | RollbackProgress::Blocked(why) => {
                    judgement.unreversed = guard.checkpoints.iter().rev().cloned().collect();
                    if let Ok(snapshot) = ClusterSnapshot::read(self.api, self.namespace) {
                        judgement
                            .unreversed
                            .retain(|moved| moved.misplaced_pod(&snapshot).is_some());
                    }
                    (BatchOutcome::RollbackBlocked, why)
                }
            };
        Ok(judgement)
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

    fn await_recovery(&mut self, guard: &ProbeMonitor<'_>) -> (BatchOutcome, String) {
        (self.progress)("probing response times after the rollback");
        let deadline = self.clock.now() + RECOVERY_TIMEOUT;
        while let Some(after) = self.measure(guard.samples, BASELINE_TIME, &|| false) {
            let found = guard.before.compare(after);
            let change = format!("compared with before the moves, {}", found.change);
            if !found.verdict.is_harmful() {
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
