//! Compares probes that were sent from outside a cluster. Performs no I/O.

use super::external_probe::ProbeSample;
use crate::controller::response_stats::{
    MeasurementWindow, ResponseStats, RollbackThresholds, RollbackVerdict, judge,
};

/// The number of successive probes in which a burst of failures is looked for.
const BURST_PROBES: usize = 10;

/// The smallest slowdown that can be distinguished from changes on the way to the cluster.
const RESOLUTION_MS: f64 = 1.0;

/// Response times without the round trip to the cluster, which would hide a relative slowdown.
#[derive(Debug, Clone, Copy)]
pub(super) struct ProbeMeasurement {
    pub(super) all: ResponseStats,
    /// The same, capped at the 90th percentile, so that a few stalls cannot hide a slowdown.
    capped: ResponseStats,
}

/// Returns the time of each probe that says something about the application; `None` is a failure.
pub(super) fn times(samples: &[ProbeSample]) -> Vec<Option<f64>> {
    samples
        .iter()
        .filter_map(|sample| match sample {
            ProbeSample::Answered { ms, .. } => Some(Some(*ms)),
            ProbeSample::Failed(_) => Some(None),
            ProbeSample::Unknown(_) => None,
        })
        .collect()
}

fn percentile(values: impl Iterator<Item = f64>, percent: usize) -> f64 {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    let index = values.len().saturating_sub(1) * percent / 100;
    values.get(index).copied().unwrap_or_default()
}

impl ProbeMeasurement {
    pub(super) fn new(samples: &[ProbeSample]) -> Option<Self> {
        let access = samples.iter().filter_map(|sample| match sample {
            ProbeSample::Answered { access_ms, .. } => Some(*access_ms),
            _ => None,
        });
        let access_ms = percentile(access, 50);
        let times = times(samples);
        let summarise = |cap: f64| {
            let net: Vec<_> = times
                .iter()
                .map(|time| time.map(|ms| (ms.min(cap) - access_ms).max(0.0)))
                .collect();
            ResponseStats::from_samples(&net)
        };
        Some(Self {
            all: summarise(f64::INFINITY)?,
            capped: summarise(percentile(times.iter().flatten().copied(), 90))?,
        })
    }

    /// Describes the first burst of failures in later samples.
    pub(super) fn find_burst(self, samples: &[ProbeSample]) -> Option<String> {
        let times = times(samples);
        (1..=times.len())
            .filter_map(|end| {
                ResponseStats::from_samples(&times[end.saturating_sub(BURST_PROBES)..end])
            })
            .find(|latest| latest.is_burst(self.all, RollbackThresholds::default()))
            .map(ResponseStats::describe_failures)
    }

    /// Judges a later measurement by the controller's rule.
    pub(super) fn compare(self, after: Self) -> ProbeComparison {
        let plain = ProbeComparison::new(self.all, after.all);
        let mut capped = ProbeComparison::new(self.capped, after.capped);
        if plain.verdict.is_harmful() || !capped.verdict.is_harmful() {
            return plain;
        }
        capped.change.insert_str(0, "without outliers, ");
        capped
    }
}

pub(super) struct ProbeComparison {
    pub(super) verdict: RollbackVerdict,
    pub(super) change: String,
    /// The fall of the mean response time, if requests succeed.
    pub(super) gain_ms: Option<f64>,
}

impl ProbeComparison {
    fn new(before: ResponseStats, after: ResponseStats) -> Self {
        let (verdict, change) = judge(
            MeasurementWindow::from_responses(before),
            MeasurementWindow::from_responses(after),
            RollbackThresholds::default(),
        );
        let gain_ms = before.mean_ms - after.mean_ms;
        let is_noise = verdict == RollbackVerdict::Slower && -gain_ms < RESOLUTION_MS;
        Self {
            verdict: if is_noise {
                RollbackVerdict::Kept
            } else {
                verdict
            },
            change,
            gain_ms: (after.good > 0.0).then_some(gain_ms),
        }
    }
}
