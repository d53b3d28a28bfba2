//! [`TracesFit`]: compares an imported application with its traces. Performs no I/O.

use std::fmt;

use longhaul_application::traces::ImportedTraces;
use longhaul_core::units::Span;
use longhaul_dataplane::workload::idle_response_times;

/// The largest relative errors of the mean and of the 95th percentile that get no warning.
const TOLERANCES: [f64; 2] = [0.15, 0.25];

/// The mean and the 95th percentile of the response times, in milliseconds.
#[derive(Debug, Clone, Copy)]
pub struct TracesFit {
    traced: [f64; 2],
    simulated: [f64; 2],
}

impl TracesFit {
    pub fn new(imported: &ImportedTraces) -> Self {
        Self {
            traced: mean_and_p95(imported.response_times.clone()),
            simulated: mean_and_p95(idle_response_times(&imported.application)),
        }
    }

    /// Returns a warning if the application does not reproduce its traces.
    pub fn warning(&self) -> Option<String> {
        ["mean", "p95"].iter().enumerate().find_map(|(index, name)| {
            let (traced, simulated) = (self.traced[index], self.simulated[index]);
            ((simulated - traced).abs() > TOLERANCES[index] * traced).then(|| {
                format!(
                    "the simulated {name} is {simulated:.1} ms instead of {traced:.1} ms, so do not \
                     rely on predictions of it"
                )
            })
        })
    }
}

impl fmt::Display for TracesFit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [traced, simulated] = [self.traced, self.simulated]
            .map(|[mean, p95]| format!("mean {mean:.1} ms, p95 {p95:.1} ms"));
        write!(f, "traces: {traced}; simulated without delays: {simulated}")
    }
}

fn mean_and_p95(mut times: Vec<Span>) -> [f64; 2] {
    times.sort_unstable();
    let sum: f64 = times.iter().map(|time| time.as_millis_f64()).sum();
    let p95 = times
        .get(times.len() * 95 / 100)
        .copied()
        .unwrap_or_default();
    [sum / times.len() as f64, p95.as_millis_f64()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_poor_fit_gets_a_warning() {
        let traced = [10.0, 20.0];
        let [close, poor] =
            [[11.0, 24.0], [10.0, 26.0]].map(|simulated| TracesFit { traced, simulated }.warning());
        assert_eq!(close, None);
        assert!(poor.is_some_and(|text| text.contains("p95 is 26.0 ms instead of 20.0 ms")));
    }
}
