//! Computes the plan's metrics from the programs' result files and output.

use anyhow::{Context, bail};
use serde::{Deserialize, Serialize};

use super::environment::TrialEnvironment;
use crate::programs::metric_definition::{LoadPeriod, MetricSource, ResultFileColumn};
use crate::programs::printed_metrics;
use crate::programs::{ProgramsScenario, json_columns};
use longhaul_core::sanitize::excerpt;
use longhaul_experiment::result_table::{FullPrecision, ResultTable, TableRow};
use longhaul_experiment::trial_outcome::TrialOutcome;

/// Computes the metrics of a trial whose programs have exited.
pub(super) fn outcome(
    plan: &ProgramsScenario,
    environment: &TrialEnvironment,
) -> anyhow::Result<TrialOutcome> {
    let mut outcome = TrialOutcome::default();
    let mut series = Vec::new();
    let mut excluded = Vec::new();
    let logs = environment.logs().context("read the programs' output")?;
    let period = LoadPeriod {
        start: environment.start.get().unwrap_or_default(),
        duration: plan.duration,
    };
    let mut printed = Vec::new();
    for measure in &plan.definitions {
        let tables = match &measure.source {
            MetricSource::Output(name) => {
                printed.push(name.as_str());
                Vec::new()
            }
            MetricSource::Column(column) => read(environment, column)?,
        };
        for (metric, take) in &measure.metrics {
            let value = match &measure.source {
                MetricSource::Output(name) => take.apply(printed_metrics::values(
                    name,
                    logs.iter().map(String::as_str),
                )?),
                MetricSource::Column(column) => {
                    excluded.extend(column.excluded_rows(&metric.name, take, &tables)?);
                    let mut value = column.metric(take, metric.unit, &tables, period)?;
                    if let Some(unmatched) = column.unmatched_rows(take, &tables)? {
                        if !unmatched.is_zero {
                            value = f64::NAN;
                        }
                        let state = if value.is_nan() {
                            "has no value"
                        } else {
                            "is 0"
                        };
                        let finding = format!("{state} because {}", unmatched.reason);
                        outcome.add_metric_caveat(metric, finding);
                    }
                    value
                }
            };
            let factor = if take.is_of_rows() {
                1.0
            } else {
                measure.factor
            };
            outcome
                .metrics
                .insert(metric.name.to_string(), value * factor);
        }
        if let MetricSource::Column(column) = &measure.source {
            for (second, (mean, count)) in column.seconds(&tables, period)? {
                series.push(TimeSeriesRow {
                    metric: measure.name.clone(),
                    second,
                    value: mean * measure.factor,
                    count,
                });
            }
        }
    }
    if let Some(name) = printed_metrics::undeclared(&printed, logs.iter().map(String::as_str)) {
        outcome.caveats.push(format!(
            "The printed metric `{}` is left out; to report it, list it under `metrics`.",
            excerpt(&name)
        ));
    }
    if !excluded.is_empty() {
        outcome.tables.push(ResultTable::from_rows(excluded));
    }
    if !series.is_empty() {
        outcome.tables.push(ResultTable::from_rows(series));
    }
    Ok(outcome)
}

/// A table row with the mean of a metric's column during one second of the load.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(in crate::programs) struct TimeSeriesRow {
    pub(in crate::programs) metric: String,
    pub(in crate::programs) second: u64,
    #[serde(with = "FullPrecision")]
    pub(in crate::programs) value: f64,
    /// Number of values in this second. A stored table may lack it.
    #[serde(default)]
    pub(in crate::programs) count: usize,
}

impl TableRow for TimeSeriesRow {
    const TABLE: &'static str = "course";
}

/// Reads a result file from every node that has it.
fn read(
    environment: &TrialEnvironment,
    column: &ResultFileColumn,
) -> anyhow::Result<Vec<ResultTable>> {
    let file = &column.file;
    let (texts, names) = environment
        .results(file)
        .with_context(|| format!("read {file}"))?;
    if texts.is_empty() {
        let listing = if names.is_empty() {
            "the folder is empty".to_owned()
        } else {
            format!("the folder contains {}", excerpt(&names.join(", ")))
        };
        bail!("no program has written {file} into {{results}}; {listing}");
    }
    if column.is_json {
        return texts
            .iter()
            .map(|text| json_columns::table(column, text).with_context(|| file.clone()))
            .collect();
    }
    texts
        .iter()
        .map(|text| ResultTable::from_csv(file, whole_lines(text)))
        .collect::<Result<_, _>>()
        .with_context(|| format!("{file} is not a CSV file with a header line"))
}

/// Drops an unterminated last line, as left by a killed program.
fn whole_lines(text: &str) -> &str {
    text.rfind('\n').map_or(text, |end| &text[..=end])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncated_last_line_is_dropped() {
        for (text, whole) in [
            ("a,b\n1,20\n1,2", "a,b\n1,20\n"),
            ("a,b\n1,20\n", "a,b\n1,20\n"),
            ("a,b", "a,b"),
            ("", ""),
        ] {
            assert_eq!(whole_lines(text), whole);
        }
    }

    #[test]
    fn time_series_rows_keep_small_values() {
        let row = TimeSeriesRow {
            metric: "put".to_owned(),
            second: 3,
            value: 0.000_25,
            count: 2,
        };
        assert_eq!(
            ResultTable::from_rows([row]).rows,
            [["put", "3", "0.00025", "2"]]
        );
    }
}
