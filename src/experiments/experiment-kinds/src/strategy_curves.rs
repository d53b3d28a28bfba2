//! [`StrategyCurves`]: plot lines that show each strategy's mean over its trials.

use longhaul_experiment::kind_traits::{FigureInput, TrialTables};
use longhaul_experiment::report::{fits_one_chart, mean_point};
use longhaul_report::plot::Line;
use longhaul_report::statistics::TrialValues;

/// One value per trial, keyed by topology and repetition and grouped by strategy.
pub(crate) struct StrategyCurves<'a, T> {
    input: &'a FigureInput<'a>,
    trials: Vec<Vec<((usize, u32), T)>>,
    /// The topologies that get their own lines; `None` stands for all together.
    topologies: Vec<Option<usize>>,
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
        let mut topologies = input.point.shown_topologies();
        if !fits_one_chart(input.point.strategies.len(), topologies.len()) {
            topologies = vec![None];
        }
        let sample = if topologies.len() > 1 {
            "the repetitions"
        } else {
            input.over
        };
        Self {
            input,
            trials: trials.collect(),
            topologies,
            sample: sample.to_owned(),
        }
    }

    /// Keeps only the first topology if pooled topologies differ in size. Otherwise, the band of a
    /// value that grows with the number of nodes would fill the plot.
    pub(crate) fn of_one_size(mut self) -> Self {
        let topologies = &self.input.point.topologies;
        if self.topologies.len() == 1
            && topologies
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

    /// Returns one line per strategy and named topology, with the mean and range of `value` at each
    /// x. If `metric` is invalid for a line, its name gives the reason.
    pub(crate) fn lines(
        &self,
        xs: &[f64],
        metric: &str,
        value: impl Fn(&T, usize) -> f64,
    ) -> Vec<Line> {
        let mut lines = Vec::new();
        for ((strategy, name), trials) in self.input.strategies().zip(&self.trials) {
            for &topology in &self.topologies {
                let points = xs.iter().enumerate().map(|(index, x)| {
                    let values = trials
                        .iter()
                        .filter(|(key, _)| topology.is_none_or(|shown| key.0 == shown))
                        .map(|(key, data)| (*key, value(data, index)));
                    mean_point(*x, &TrialValues::new(values))
                });
                let on = topology.map_or_else(String::new, |index| {
                    format!(" on {}", self.input.point.topologies[index].name)
                });
                let flaw = self.input.flaw(strategy, metric, topology);
                let note = flaw.map_or_else(String::new, |flaw| format!(" ({flaw})"));
                lines.push(Line {
                    pattern: topology,
                    ..Line::new(format!("{name}{on}{note}"), strategy, points.collect())
                });
            }
        }
        lines
    }

    /// Returns the subtitle that explains the plot's lines and bands.
    pub(crate) fn subtitle(&self) -> [String; 2] {
        [
            format!("line: mean over {}", self.sample),
            "band: minimum to maximum of the trials".to_owned(),
        ]
    }
}

/// Returns the end time of each second of a trial.
pub(crate) fn seconds(duration: longhaul_core::units::Span) -> Vec<f64> {
    let count = duration.as_nanos().div_ceil(1_000_000_000);
    (1..=count).map(|second| second as f64).collect()
}
