//! Computes a plan's metrics as statistics of the values that programs output. Performs no I/O.

mod unmatched_rows;

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_core::sanitize::excerpt;
use longhaul_core::units::Span;
use longhaul_experiment::metric_validity::ExcludedRows;
use longhaul_experiment::result_table::ResultTable;
use longhaul_experiment::trial_outcome::{MetricSpec, MetricUnit, percentile};

/// Grace period for a load to exit after the plan's duration.
pub(super) const LOAD_GRACE: Duration = Duration::from_secs(60);

/// A series of values that programs output, and the statistics of it that are reported as metrics.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct MetricDefinition {
    pub(super) name: String,
    /// Axis title: the description and its unit.
    pub(super) axis: String,
    pub(super) source: MetricSource,
    /// Factor that converts the programs' values to the unit of the metrics.
    pub(super) factor: f64,
    pub(super) metrics: Vec<(MetricSpec, Statistic)>,
}

impl MetricDefinition {
    /// Returns `true` if the values are plotted over time.
    pub(super) fn is_drawn(&self) -> bool {
        matches!(&self.source, MetricSource::Column(column) if column.over.is_some())
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum MetricSource {
    /// Values from lines of the form `{"metric": name, "value": number}` in the programs' output.
    Output(String),
    Column(ResultFileColumn),
}

/// A column of a result file that the programs write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ResultFileColumn {
    pub(super) file: String,
    pub(super) name: String,
    /// True if the file is JSON, in which case column names are paths.
    pub(super) is_json: bool,
    /// The time column (Unix time or seconds since the load's start), if values are plotted over
    /// time.
    pub(super) over: Option<String>,
    /// Row filter: required `(column, value)` pairs.
    pub(super) only: Vec<(String, String)>,
}

/// A statistic that reduces a series of values to one number.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Statistic {
    Mean,
    /// A percentile, given as a fraction from 0 to 1.
    Percentile(f64),
    Min,
    Max,
    Sum,
    Count,
    /// Fraction of rows that have this value.
    Share(String),
    /// Longest time without a value between the start and the end of the load.
    LongestGap,
}

impl Statistic {
    /// Parses a statistic's keyword. `of` is the value that `share` counts.
    pub(super) fn parse(word: &str, of: Option<&str>) -> Option<Self> {
        Some(match word {
            "mean" => Self::Mean,
            "median" => Self::Percentile(0.5),
            "min" => Self::Min,
            "max" => Self::Max,
            "sum" => Self::Sum,
            "count" => Self::Count,
            "share" => Self::Share(of.unwrap_or("1").to_owned()),
            "longestGap" => Self::LongestGap,
            _ => {
                let percent: f64 = word.strip_prefix('p')?.parse().ok()?;
                Self::Percentile(
                    (0.0..=100.0)
                        .contains(&percent)
                        .then_some(percent / 100.0)?,
                )
            }
        })
    }

    /// Returns the statistic's default unit.
    pub(super) fn unit(&self) -> MetricUnit {
        match self {
            Self::Share(_) => MetricUnit::Share,
            Self::LongestGap => MetricUnit::Seconds,
            _ => MetricUnit::Count,
        }
    }

    /// Returns `true` if the statistic counts rows, so that the unit of their values is irrelevant.
    pub(super) fn is_of_rows(&self) -> bool {
        matches!(self, Self::Count | Self::Share(_))
    }

    /// Computes the statistic. The mean and percentiles of no values are NaN.
    pub(super) fn apply(&self, mut values: Vec<f64>) -> f64 {
        values.sort_by(f64::total_cmp);
        let sum: f64 = values.iter().sum();
        match self {
            Self::Mean if values.is_empty() => f64::NAN,
            Self::Mean => sum / values.len() as f64,
            Self::Percentile(share) => percentile(&values, *share),
            Self::Min => percentile(&values, 0.0),
            Self::Max => percentile(&values, 1.0),
            Self::Sum => sum,
            Self::Count | Self::Share(_) | Self::LongestGap => values.len() as f64,
        }
    }
}

/// The period during which the load ran.
#[derive(Debug, Clone, Copy)]
pub(super) struct LoadPeriod {
    /// Start time in Unix seconds.
    pub(super) start: f64,
    pub(super) duration: Span,
}

impl LoadPeriod {
    /// Converts a Unix time to the time since the load started, or returns `None` if it is before
    /// the start. Relative times are returned unchanged. `second` is the number of time units per
    /// second.
    fn elapsed(self, time: f64, second: f64) -> Option<f64> {
        let start = self.start * second;
        if (start / 2.0..start * 2.0).contains(&time) {
            (time >= start).then_some(time - start)
        } else {
            Some(time)
        }
    }
}

/// An error for a result file from which a metric cannot be computed.
#[derive(Debug, thiserror::Error)]
pub(super) enum ColumnError {
    #[error("{file} has no column `{name}`; its columns are {known}")]
    Missing {
        file: String,
        name: String,
        known: String,
    },
    #[error("{file}: `{cell}` in column `{name}` is not a number")]
    NotNumeric {
        file: String,
        name: String,
        cell: String,
    },
    #[error(
        "{file}: column `{name}` contains {time}; longestGap needs Unix times or the time since \
         the start of the load, in the metric's unit"
    )]
    TimeOutOfRange {
        file: String,
        name: String,
        time: f64,
    },
}

impl ResultFileColumn {
    /// Computes a statistic of this column over the files of all nodes.
    pub(super) fn metric(
        &self,
        take: &Statistic,
        unit: MetricUnit,
        tables: &[ResultTable],
        period: LoadPeriod,
    ) -> Result<f64, ColumnError> {
        let mut cells = Vec::new();
        for table in tables {
            cells.extend(self.cells(table, &self.name)?);
        }
        match take {
            Statistic::Share(value) => {
                let count = cells.iter().filter(|cell| is_same(cell, value)).count();
                Ok(count as f64 / cells.len() as f64)
            }
            Statistic::Count => Ok(cells.len() as f64),
            Statistic::LongestGap => {
                let second = if unit == MetricUnit::Milliseconds {
                    1_000.0
                } else {
                    1.0
                };
                let times = self
                    .numbers(&cells)?
                    .into_iter()
                    .filter_map(|time| period.elapsed(time, second));
                self.longest_gap(times.collect(), period.duration, second)
            }
            _ => Ok(take.apply(self.numbers(&cells)?)),
        }
    }

    /// Counts the rows that the filter leaves out of a metric. Returns `None` without a filter, and
    /// for statistics whose value shows the missing rows already.
    pub(super) fn excluded_rows(
        &self,
        metric: &str,
        take: &Statistic,
        tables: &[ResultTable],
    ) -> Result<Option<ExcludedRows>, ColumnError> {
        if self.only.is_empty() || matches!(take, Statistic::Count | Statistic::LongestGap) {
            return Ok(None);
        }
        let rows: usize = tables.iter().map(|table| table.rows.len()).sum();
        let mut excluded = rows;
        for table in tables {
            excluded -= self.cells(table, &self.name)?.len();
        }
        Ok(Some(ExcludedRows {
            metric: metric.to_owned(),
            rows,
            excluded,
        }))
    }

    /// Returns the mean and count of the values in each second of the load that has any.
    pub(super) fn seconds(
        &self,
        tables: &[ResultTable],
        period: LoadPeriod,
    ) -> Result<BTreeMap<u64, (f64, usize)>, ColumnError> {
        let Some(over) = &self.over else {
            return Ok(BTreeMap::new());
        };
        let mut seconds: BTreeMap<u64, Vec<f64>> = BTreeMap::new();
        for table in tables {
            let times = self.numbers(&self.cells(table, over)?)?;
            let values = self.numbers(&self.cells(table, &self.name)?)?;
            for (time, value) in times.into_iter().zip(values) {
                let Some(time) = period.elapsed(time, 1.0) else {
                    continue;
                };
                #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // saturates
                seconds.entry(time as u64).or_default().push(value);
            }
        }
        Ok(seconds
            .into_iter()
            .map(|(second, values)| {
                let count = values.len();
                (second, (Statistic::Mean.apply(values), count))
            })
            .collect())
    }

    /// Returns a column's cells in the rows that pass the filter.
    fn cells<'a>(&self, table: &'a ResultTable, name: &str) -> Result<Vec<&'a str>, ColumnError> {
        let own = self.column_index(table, name)?;
        let mut only = Vec::new();
        for (name, value) in &self.only {
            only.push((self.column_index(table, name)?, value));
        }
        let rows = table.rows.iter().filter(|row: &&Vec<String>| {
            only.iter()
                .all(|(index, value)| is_same(&row[*index], value))
        });
        Ok(rows.map(|row| row[own].as_str()).collect())
    }

    fn column_index(&self, table: &ResultTable, name: &str) -> Result<usize, ColumnError> {
        table
            .columns
            .iter()
            .position(|column| column.trim() == name)
            .ok_or_else(|| ColumnError::Missing {
                file: self.file.clone(),
                name: name.to_owned(),
                known: excerpt(&table.columns.join(", ")),
            })
    }

    fn numbers(&self, cells: &[&str]) -> Result<Vec<f64>, ColumnError> {
        cells
            .iter()
            .map(|cell| {
                cell.trim()
                    .parse()
                    .ok()
                    .filter(|number: &f64| number.is_finite())
                    .ok_or_else(|| ColumnError::NotNumeric {
                        file: self.file.clone(),
                        name: self.name.clone(),
                        cell: excerpt(cell),
                    })
            })
            .collect()
    }

    /// Returns the longest time without a value, including before the first and after the last.
    /// `second` is the number of time units per second.
    fn longest_gap(
        &self,
        mut times: Vec<f64>,
        duration: Span,
        second: f64,
    ) -> Result<f64, ColumnError> {
        times.sort_by(f64::total_cmp);
        let end = duration.as_secs_f64() * second;
        let latest = (2.0 * end).max(end + LOAD_GRACE.as_secs_f64() * second);
        if let Some(time) = times.iter().find(|time| **time < 0.0 || **time > latest) {
            return Err(ColumnError::TimeOutOfRange {
                file: self.file.clone(),
                name: self.name.clone(),
                time: *time,
            });
        }
        let mut longest = 0.0_f64;
        let mut last = 0.0;
        for time in times.into_iter().filter(|time| *time < end).chain([end]) {
            longest = longest.max(time - last);
            last = time;
        }
        Ok(longest)
    }
}

/// Returns `true` if a cell equals `value`, as text, as a Boolean or as a number.
fn is_same(cell: &str, value: &str) -> bool {
    let cell = cell.trim();
    cell == value
        || boolean(cell).is_some_and(|cell| boolean(value) == Some(cell))
        || matches!((cell.parse::<f64>(), value.parse::<f64>()), (Ok(a), Ok(b)) if a.total_cmp(&b).is_eq())
}

/// Parses a Boolean, which languages print as `true`, `True`, `TRUE` or `1`.
fn boolean(text: &str) -> Option<bool> {
    match text.trim() {
        "true" | "True" | "TRUE" | "1" => Some(true),
        "false" | "False" | "FALSE" | "0" => Some(false),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn metric(
        column: &str,
        only: &[(&str, &str)],
        take: &str,
        text: &str,
    ) -> Result<f64, ColumnError> {
        let column = ResultFileColumn {
            file: "put.csv".to_owned(),
            name: column.to_owned(),
            is_json: false,
            over: None,
            only: only
                .iter()
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
                .collect(),
        };
        let tables: Vec<ResultTable> = text
            .split("--\n")
            .map(|text| ResultTable::from_csv("put", text).expect("a table"))
            .collect();
        let take = Statistic::parse(take, Some("0")).expect("a statistic");
        column.metric(&take, take.unit(), &tables, PERIOD)
    }

    const PERIOD: LoadPeriod = LoadPeriod {
        start: 1_800_000_000.0,
        duration: Span::from_secs(20),
    };

    const PUT: &str =
        "at_s,latency_ms,ok\n1,10,1\n2,30,1\n9,5000,0\n--\nat_s,latency_ms,ok\n4,20,1\n";

    #[test]
    fn statistics_combine_values_from_all_nodes() {
        for (column, only, take, value) in [
            ("latency_ms", &[("ok", "1")][..], "mean", 20.0),
            ("latency_ms", &[], "max", 5_000.0),
            ("latency_ms", &[("ok", "1.0")], "p99", 30.0),
            ("latency_ms", &[], "median", 20.0),
            ("ok", &[], "share", 0.25),
            ("ok", &[("ok", "1")], "count", 3.0),
            ("ok", &[("ok", "false")], "count", 1.0),
            ("ok", &[("ok", "True")], "count", 3.0),
            // The longest gap is from the last good row to the end of the load.
            ("at_s", &[("ok", "1")], "longestGap", 16.0),
            ("at_s", &[], "longestGap", 11.0),
        ] {
            let seen = metric(column, only, take, PUT).expect("a value");
            assert!((seen - value).abs() < 1e-9, "{column} {take}: {seen}");
        }
        // A load may write values up to a minute after its planned end.
        let late = metric("a", &[], "longestGap", "a\n5\n79\n").expect("a value");
        assert!((late - 15.0).abs() < 1e-9, "{late}");
        let nothing = metric("latency_ms", &[("ok", "2")], "mean", PUT).expect("no rows");
        assert!(nothing.is_nan());
    }

    #[test]
    fn rows_that_a_filter_excludes_are_counted() {
        let column = ResultFileColumn {
            file: "put.csv".to_owned(),
            name: "ms".to_owned(),
            is_json: false,
            over: None,
            only: vec![("ok".to_owned(), "1".to_owned())],
        };
        let tables = ["ms,ok\n1,1\n9,0\n", "ms,ok\n9,0\n"]
            .map(|text| ResultTable::from_csv("put", text).expect("a table"));
        for (take, expected) in [(Statistic::Mean, Some((2, 3))), (Statistic::Count, None)] {
            let found = column
                .excluded_rows("put", &take, &tables)
                .expect("columns");
            assert_eq!(found.map(|count| (count.excluded, count.rows)), expected);
        }
    }

    #[test]
    fn each_second_has_mean_and_count() {
        let column = ResultFileColumn {
            file: "put.csv".to_owned(),
            name: "latency_ms".to_owned(),
            is_json: false,
            over: Some("at_s".to_owned()),
            only: Vec::new(),
        };
        let text = "at_s,latency_ms\n0.1,10\n0.9,30\n1800000002.5,5\n1799999999,7\n";
        let table = ResultTable::from_csv("put", text).expect("a table");
        let seconds = column.seconds(&[table], PERIOD).expect("numbers");
        assert_eq!(seconds, BTreeMap::from([(0, (20.0, 2)), (2, (5.0, 1))]));
    }

    #[test]
    fn invalid_files_are_rejected() {
        for (column, take, text, expected) in [
            (
                "late",
                "mean",
                PUT,
                "put.csv has no column `late`; its columns are at_s, latency_ms, ok",
            ),
            (
                "a",
                "sum",
                "a\nx\n",
                "put.csv: `x` in column `a` is not a number",
            ),
            (
                "a",
                "longestGap",
                "a\n1766568763000\n",
                "put.csv: column `a` contains 1766568763000; longestGap",
            ),
        ] {
            let error = metric(column, &[], take, text)
                .expect_err("an invalid file")
                .to_string();
            assert!(error.starts_with(expected), "{error}");
        }
    }
}
