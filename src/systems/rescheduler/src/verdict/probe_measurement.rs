//! Summarises the results of one probe. Performs no I/O.

use serde::{Deserialize, Serialize};

use super::{ResponseStats, RollbackThresholds};
use crate::probe::ProbeSample;

/// The numbers of successive probes in which a burst of failures is looked for.
const BURST_LENGTHS: [usize; 3] = [4, 10, 40];

/// Response times without the round trip to the cluster, which would hide a relative slowdown.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct ProbeMeasurement {
    pub(crate) all: ResponseStats,
    /// The same, capped at the 90th percentile, so that a few stalls cannot hide a slowdown.
    pub(super) capped: ResponseStats,
}

/// Returns the time of each probe that says something about the application; `None` is a failure.
fn times(samples: &[ProbeSample]) -> Vec<Option<f64>> {
    samples
        .iter()
        .filter_map(|sample| match sample {
            ProbeSample::Answered { ms, .. } => Some(Some(*ms)),
            ProbeSample::Failed(_) | ProbeSample::Rejected(_) => Some(None),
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
    pub(crate) fn new(samples: &[ProbeSample]) -> Option<Self> {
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
}

/// Describes the first burst of failures in `samples`, compared with the responses `before`.
pub(crate) fn find_burst(
    before: ResponseStats,
    samples: &[ProbeSample],
    thresholds: RollbackThresholds,
) -> Option<String> {
    let times = times(samples);
    let burst = (1..=times.len())
        .filter(|end| times[end - 1].is_none())
        .flat_map(|end| BURST_LENGTHS.map(|length| &times[end.saturating_sub(length)..end]))
        .filter_map(ResponseStats::from_samples)
        .find(|latest| latest.is_burst(before, thresholds))?;
    let cause = samples.iter().rev().find_map(ProbeSample::error)?;
    Some(format!("{} ({cause})", burst.describe_failures()))
}
