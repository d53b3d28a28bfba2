//! Collects the evidence by which a batch of moves is judged.

use std::cell::Cell;
use std::time::Duration;

use longhaul_matrix::DelayMatrix;

use super::{Clock, MoveError, POLL_INTERVAL, TradeOffPolicy};
use crate::api::ApiClient;
use crate::cluster::ClusterSnapshot;
use crate::moves::MoveSpec;
use crate::moves::rollback::WorkloadCheckpoint;
use crate::probe::{ProbeSample, ProbeSeries};
use crate::recommend::{AssessmentError, MoveSafety};
use crate::time::Timestamp;
use crate::traffic::prometheus::MetricReadings;
use crate::traffic::{TrafficError, TrafficGraph};
use crate::verdict::{Evidence, NEEDS_QUERY, RollbackThresholds, RoundComparison, find_burst};

/// A measurement continues until each probe has this many results, but at most for
/// [`MEASURE_TIMEOUT`] longer.
const MIN_PROBES: f64 = 15.0;
const MEASURE_TIMEOUT: Duration = Duration::from_secs(120);

/// The share of failures above which a probe is no baseline.
const MAX_FAILURE_SHARE: f64 = 0.2;

/// Reads the traffic of a window that ends now, in which the given number of probes was sent.
type ReadTraffic<'a> =
    &'a dyn Fn(&ClusterSnapshot, Duration, usize) -> Result<TrafficGraph, TrafficError>;

/// The sources of evidence.
pub struct BatchSensors<'a> {
    pub probes: Vec<&'a dyn ProbeSeries>,
    pub traffic: ReadTraffic<'a>,
    /// Evaluates the operator's queries for a window that ends now.
    pub metrics: &'a dyn Fn(Duration) -> MetricReadings,
    pub delays: Option<DelayMatrix>,
    pub pinned: &'a [String],
    pub trade_offs: TradeOffPolicy,
    /// The time for which the application is observed before and after the moves.
    pub window: Duration,
}

/// The sensors of a batch, and the state before its moves.
pub(super) struct BatchMonitor<'a> {
    api: &'a dyn ApiClient,
    namespace: &'a str,
    clock: &'a dyn Clock,
    pub(super) sensors: &'a BatchSensors<'a>,
    pub(super) before: Evidence,
    /// The cluster and its traffic in the baseline.
    observed: Option<(ClusterSnapshot, TrafficGraph)>,
    safety: MoveSafety,
    /// True if a safe set of moves stopped at a point where it is not safe.
    pub(super) is_stranded: bool,
    /// The end of the baseline.
    pub(super) started: Timestamp,
    /// The end of the last handover in which failures were expected.
    pub(super) handover_end: Cell<Option<Timestamp>>,
    pub(super) checkpoints: Vec<WorkloadCheckpoint>,
}

impl<'a> BatchMonitor<'a> {
    /// Measures the baseline.
    pub(super) fn start(
        api: &'a dyn ApiClient,
        namespace: &'a str,
        clock: &'a dyn Clock,
        sensors: &'a BatchSensors<'a>,
    ) -> Result<Self, MoveError> {
        if let Some(why) = (sensors.metrics)(sensors.window).problem() {
            return Err(MoveError::QueryFails(why));
        }
        let start = clock.now();
        let mut monitor = Self {
            api,
            namespace,
            clock,
            sensors,
            before: Evidence::default(),
            observed: None,
            is_stranded: false,
            safety: MoveSafety::Unknown("the traffic was not observed".to_owned()),
            started: start,
            handover_end: Cell::default(),
            checkpoints: Vec::new(),
        };
        monitor.announce_probes();
        let measured = monitor.measure(start, sensors.window, &|| {
            monitor.failing_probe(start, 0.5).is_some()
        });
        match (measured, monitor.failing_probe(start, MAX_FAILURE_SHARE)) {
            (Some(mut before), None) => {
                monitor.observed = monitor.complete(&mut before, start);
                monitor.before = before;
            }
            (_, why) => {
                return Err(MoveError::ProbeFails(
                    why.unwrap_or_else(|| "too few probes were answered".to_owned()),
                ));
            }
        }
        monitor.started = clock.now();
        Ok(monitor)
    }

    /// Tells the traffic agents about the probes, so that other commands do not count them.
    pub(super) fn announce_probes(&self) {
        if let Err(error) = self.read_traffic(self.clock.now()) {
            tracing::debug!(%error, "cannot announce the probes");
        }
    }

    fn failing_probe(&self, start: Timestamp, tolerated: f64) -> Option<String> {
        self.sensors.probes.iter().find_map(|probe| {
            let samples = probe.since(start);
            let errors: Vec<&str> = samples.iter().filter_map(ProbeSample::error).collect();
            let is_failing =
                errors.len() >= 3 && errors.len() as f64 > tolerated * samples.len() as f64;
            is_failing.then(|| format!("{}: {}", probe.name(), errors[0]))
        })
    }

    pub(super) fn burst(&self) -> Option<String> {
        let start = self.handover_end.get().unwrap_or(self.started);
        self.sensors.probes.iter().find_map(|probe| {
            let before = self.before.probes.get(probe.name())?;
            find_burst(
                before.all,
                &probe.since(start),
                RollbackThresholds::default(),
            )
        })
    }

    /// Probes from `start` for `time` or longer. Returns `None` if it is stopped, or gets too few
    /// results.
    pub(super) fn measure(
        &self,
        start: Timestamp,
        time: Duration,
        stop: &dyn Fn() -> bool,
    ) -> Option<Evidence> {
        let probes = &self.sensors.probes;
        while !stop() && self.clock.now() < start + time + MEASURE_TIMEOUT {
            let evidence = Evidence::from_probes(probes, start);
            let is_complete = probes.iter().all(|probe| {
                let measured = evidence.probes.get(probe.name());
                measured.is_some_and(|found| found.all.good + found.all.failed >= MIN_PROBES)
                    && !matches!(probe.since(start).last(), Some(ProbeSample::Unknown(_)))
            });
            if is_complete && self.clock.now() >= start + time {
                return Some(evidence);
            }
            self.clock.sleep(POLL_INTERVAL);
        }
        None
    }

    /// Adds the queries and the traffic since `start`, or the reason why they are unknown.
    pub(super) fn complete(
        &self,
        evidence: &mut Evidence,
        start: Timestamp,
    ) -> Option<(ClusterSnapshot, TrafficGraph)> {
        evidence.metrics = (self.sensors.metrics)(self.clock.now().since(start));
        let observed = self.read_traffic(start);
        match &observed {
            Ok((snapshot, traffic)) => {
                evidence.add_traffic(snapshot, traffic, self.before.entries());
            }
            Err(error) => evidence.gap = Some(format!("the users' traffic was unknown: {error}")),
        }
        observed.ok()
    }

    /// Assesses `moves` by the traffic of the baseline, if that was observed.
    fn assessment(&self, moves: &[MoveSpec]) -> Option<Result<MoveSafety, AssessmentError>> {
        let (snapshot, traffic) = self.observed.as_ref()?;
        let BatchSensors { delays, pinned, .. } = self.sensors;
        Some(super::assess(
            snapshot,
            traffic,
            delays.as_ref(),
            pinned,
            moves,
        ))
    }

    fn safety_of(&self, moves: &[MoveSpec]) -> Option<MoveSafety> {
        let assessment = self.assessment(moves)?;
        Some(assessment.unwrap_or_else(|error| MoveSafety::Unknown(error.to_string())))
    }

    /// Returns the reason why the baseline rules out `moves`, if it does.
    pub(super) fn refusal(&self, moves: &[MoveSpec]) -> Option<String> {
        self.sensors.trade_offs.refusal(&self.assessment(moves)?)
    }

    /// Describes the evidence that `moves` are already known to lack.
    pub(super) fn expected_gap(&self, moves: &[MoveSpec]) -> Option<&str> {
        self.before.gap().or_else(|| {
            let safety = self.safety_of(moves)?;
            (!safety.is_safe() && self.before.metrics.latency_ms.is_none()).then_some(NEEDS_QUERY)
        })
    }

    /// Decides whether the completed moves are safe. A part of a safe set need not be.
    pub(super) fn assess(&mut self, moves: &[MoveSpec], done: usize) {
        if let Some((part, whole)) = self.safety_of(&moves[..done]).zip(self.safety_of(moves)) {
            self.is_stranded = !part.is_safe() && whole.is_safe();
            self.safety = part;
        }
    }

    fn read_traffic(
        &self,
        start: Timestamp,
    ) -> Result<(ClusterSnapshot, TrafficGraph), TrafficError> {
        let snapshot = ClusterSnapshot::read(self.api, self.namespace)?;
        let window = Duration::from_secs(self.clock.now().since(start).as_secs().max(1));
        let sent = self
            .sensors
            .probes
            .iter()
            .map(|probe| probe.since(start).len())
            .sum();
        let mut traffic = (self.sensors.traffic)(&snapshot, window, sent)?;
        traffic.resolve(&snapshot);
        Ok((snapshot, traffic))
    }

    /// Compares `after` with the baseline, given the number of completed moves.
    pub(super) fn comparison(&'a self, after: &'a Evidence, done: usize) -> RoundComparison<'a> {
        RoundComparison {
            moves: &self.checkpoints[..done],
            before: &self.before,
            after,
            windows: None,
            safety: &self.safety,
            thresholds: RollbackThresholds::default(),
        }
    }
}
