//! [`StrategyCurves`]: plot lines that show each strategy's mean over its trials.

use longhaul_experiment::kind_traits::{FigureInput, TrialTables};
use longhaul_experiment::report::{extent, mean_point};
use longhaul_report::plot::{Line, LinePoint};
use longhaul_report::statistics::TrialValues;

/// Minimum number of trials for a confidence interval. With fewer, the interval is several times as
/// wide as the range of the values and would fill the plot.
const MIN_INTERVAL_TRIALS: usize = 5;

/// One value per trial, keyed by topology and repetition and grouped by strategy.
pub(crate) struct StrategyCurves<'a, T> {
    input: &'a FigureInput<'a>,
    trials: Vec<Vec<((usize, u32), T)>>,
    /// Text that describes which trials are averaged.
    sample: String,
}

impl<'a, T> StrategyCurves<'a, T> {
    pub(crate) fn read(input: &'a FigureInput, read: impl Fn(&TrialTables) -> T) -> Self {
        let strategies = input.strategies();
        let trials = strategies.map(|(strategy, _)| {
            input
                .trials_for(strategy)
                .map(|trial| {
                    let record = &trial.record;
                    ((record.topology, record.repetition), read(trial))
                })
                .collect()
        });
        Self {
            input,
            trials: trials.collect(),
            sample: input.over.to_owned(),
        }
    }

    /// Keeps only the first topology if the topologies differ in size. Otherwise, the confidence
    /// band of a value that grows with the number of nodes would fill the plot.
    pub(crate) fn of_one_size(mut self) -> Self {
        let topologies = &self.input.point.topologies;
        if topologies
            .iter()
            .any(|topology| topology.nodes != topologies[0].nodes)
        {
            for trials in &mut self.trials {
                trials.retain(|((topology, _), _)| *topology == 0);
            }
            // Reads "5 repetitions on TOPOLOGY".
            let mut parts = self.input.subtitle();
            parts.reverse();
            self.sample = parts.join(" on ");
        }
        self
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.trials.iter().flatten().map(|(_, data)| data)
    }

    /// Returns one line per strategy, showing the mean of `value` at each x. The 95 % confidence
    /// intervals are clamped to `0..=max`.
    pub(crate) fn lines(
        &self,
        xs: &[f64],
        max: f64,
        value: impl Fn(&T, usize) -> f64,
    ) -> Vec<Line> {
        let mut lines = Vec::new();
        for ((category, name), trials) in self.input.strategies().zip(&self.trials) {
            lines.push(Line {
                name: name.to_owned(),
                category,
                points: xs
                    .iter()
                    .enumerate()
                    .map(|(index, x)| {
                        let values = trials.iter().map(|(key, data)| (*key, value(data, index)));
                        let values = TrialValues::new(values);
                        let mean = mean_point(*x, &values, (0.0, max));
                        // In an outage, only some trials may have a value.
                        if values.trials() > 0
                            && (self.has_few_trials() || values.trials() < MIN_INTERVAL_TRIALS)
                        {
                            LinePoint::upright(*x, mean.at.1, extent(values.values()))
                        } else {
                            mean
                        }
                    })
                    .collect(),
            });
        }
        lines
    }

    fn has_few_trials(&self) -> bool {
        self.trials
            .iter()
            .all(|trials| trials.len() < MIN_INTERVAL_TRIALS)
    }

    /// Returns the subtitle that explains the plot's lines and confidence bands.
    pub(crate) fn subtitle(&self) -> [String; 2] {
        let band = if self.has_few_trials() {
            "band: minimum to maximum of the trials"
        } else {
            "band: 95 % interval of the mean"
        };
        [format!("line: mean over {}", self.sample), band.to_owned()]
    }
}

/// Returns the end time of each second of a trial.
pub(crate) fn seconds(duration: longhaul_core::units::Span) -> Vec<f64> {
    let count = duration.as_nanos().div_ceil(1_000_000_000);
    (1..=count).map(|second| second as f64).collect()
}
