//! [`ComparisonOperand`]: one side of a comparison.

use crate::metric_validity::OverloadSymptom;
use crate::report::results::{MissingValues, RunResults, split_key};
use crate::report::trial_biases::mean;
use crate::report::trial_counts::TrialCounts;
use longhaul_report::statistics::TrialValues;

/// One side of a comparison: a metric's values for a strategy at a sweep point, on one topology or
/// on all.
#[derive(Default)]
pub(super) struct ComparisonOperand {
    pub(super) name: String,
    pub(super) counts: TrialCounts,
    pub(super) values: TrialValues,
    /// Trials whose value is absent for a reason such as saturation.
    pub(super) missing_values: Option<MissingValues>,
    /// The share of the requests that were sent late.
    pub(super) late_requests: f64,
    /// The estimated change of the mean if they had been sent on time.
    pub(super) stall_correction: f64,
}

impl ComparisonOperand {
    pub(super) fn new(
        results: &RunResults,
        number: usize,
        metric: &str,
        strategy: &str,
        topology: Option<&str>,
    ) -> Self {
        let point = &results.description.points[number];
        let Some(strategy) = point.strategy(strategy) else {
            return Self::default();
        };
        let topology = topology.and_then(|name| point.topology(name));
        let values = results.cells(number, strategy, metric);
        let biases = results.biases(number, strategy, topology);
        let description = results.metric(split_key(metric).0);
        Self {
            name: point.strategies[strategy].name.clone(),
            counts: results.counts(number, strategy, metric, topology),
            values: topology.map_or_else(|| values.clone(), |topology| values.on(topology)),
            missing_values: results.absent(number, strategy, metric, topology),
            late_requests: mean(&biases, |trial| trial.share(OverloadSymptom::LateRequests)),
            stall_correction: description.map_or(0.0, |metric| {
                mean(&biases, |trial| trial.stall_correction(metric))
            }),
        }
    }
}
