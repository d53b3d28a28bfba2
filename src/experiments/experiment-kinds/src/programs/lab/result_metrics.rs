//! Computes the plan's metrics from the programs' result files and output.

use anyhow::{Context, bail};
use serde::{Deserialize, Serialize};

use super::environment::{ResultFile, TrialEnvironment};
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
            MetricSource::Column(column) => {
                let files = read(environment, column)?;
                if !column.is_json && files.iter().any(|file| whole_rows(file) != file.text) {
                    let finding = format!(
                        "leaves out the last row of {}, which has no newline, as a program on its \
                         node was killed",
                        column.file
                    );
                    for (metric, _) in &measure.metrics {
                        outcome.add_metric_caveat(metric, finding.clone());
                    }
                }
                parse(column, &files)?
            }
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
) -> anyhow::Result<Vec<ResultFile>> {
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
    Ok(texts)
}

fn parse(column: &ResultFileColumn, files: &[ResultFile]) -> anyhow::Result<Vec<ResultTable>> {
    let name = &column.file;
    if column.is_json {
        return files
            .iter()
            .map(|file| json_columns::table(column, &file.text).with_context(|| name.clone()))
            .collect();
    }
    files
        .iter()
        .map(|file| ResultTable::from_csv(name, whole_rows(file)))
        .collect::<Result<_, _>>()
        .with_context(|| format!("{name} is not a CSV file with a header line"))
}

/// Drops an unterminated last row if a killed program may have left it.
fn whole_rows(file: &ResultFile) -> &str {
    match file.text.rfind('\n') {
        Some(end) if file.may_be_cut => &file.text[..=end],
        _ => &file.text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_row_is_dropped_only_after_a_kill() {
        for (text, whole) in [
            ("a,b\n1,20\n1,2", "a,b\n1,20\n"),
            ("a,b\n1,20\n", "a,b\n1,20\n"),
            ("a,b", "a,b"),
            ("", ""),
        ] {
            for (may_be_cut, expected) in [(true, whole), (false, text)] {
                let text = text.to_owned();
                assert_eq!(whole_rows(&ResultFile { text, may_be_cut }), expected);
            }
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
