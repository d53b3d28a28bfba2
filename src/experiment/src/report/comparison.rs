//! Compares two runs trial by trial.
//!
//! Trials are paired by their swept values, topology, strategy and repetition. With equal seeds,
//! both trials of a pair use the same random numbers.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use serde::Serialize;

use super::blocks::picture;
use super::figures::padded;
use super::results::Results;
use super::{ReportError, results};
use crate::outcome::{Better, MetricUnit};
use crate::plan::number_and_unit;
use crate::run::{MetricDescription, RunDirectory};
use longhaul_core::wording::{excerpt, shown_path};
use longhaul_report::plot::{Axis, Line, LinePoint, Lines};
use longhaul_report::statistics::Cells;

#[derive(Debug, thiserror::Error)]
pub enum ComparisonError {
    #[error(transparent)]
    Report(#[from] ReportError),
    #[error("the runs have no metric `{}` with the same unit; they share {}", excerpt(.0), .1)]
    Metric(String, String),
    #[error("{} and {} have no trials with the same strategy, topology and swept values", shown_path(.0), shown_path(.1))]
    Disjoint(PathBuf, PathBuf),
    #[error(
        "--tolerance does not fit `{0}`, whose unit is {1}; write a percentage, or choose metrics with --metric"
    )]
    Unit(String, &'static str),
    #[error(
        "{0} has only one pair of trials, which gives no interval; run both plans with --repetitions 3 or more"
    )]
    TooFew(String),
}

/// The largest deterioration that does not count as a regression.
#[derive(Debug, Clone, PartialEq)]
pub enum Tolerance {
    /// A fraction of the baseline run's mean.
    Relative(f64),
    /// An absolute amount and its unit. An empty unit means the metric's own.
    Absolute(f64, String),
}

#[derive(Debug, thiserror::Error)]
#[error("write a percentage of the earlier mean, such as 5%, or a size, such as 2ms")]
pub struct InvalidTolerance;

impl FromStr for Tolerance {
    type Err = InvalidTolerance;

    fn from_str(text: &str) -> Result<Self, InvalidTolerance> {
        match number_and_unit(text).ok_or(InvalidTolerance)? {
            (percent, "%") => Ok(Self::Relative(percent / 100.0)),
            (size, unit) => Ok(Self::Absolute(size, unit.to_owned())),
        }
    }
}

impl Tolerance {
    fn size(&self, metric: &MetricDescription, before: f64) -> Result<f64, ComparisonError> {
        match self {
            Self::Relative(share) => Ok(share * before.abs()),
            Self::Absolute(size, unit) if unit.is_empty() || unit == metric.unit.name() => {
                Ok(*size)
            }
            Self::Absolute(size, unit) => {
                let factor = metric.unit.factor_from(unit).ok_or_else(|| {
                    ComparisonError::Unit(metric.name.clone(), metric.unit.name())
                })?;
                Ok(size * factor)
            }
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Change {
    Better,
    /// The whole confidence interval of the change is within the tolerance, or all paired trials
    /// are equal.
    Same,
    /// The metric got worse, but possibly by no more than the tolerance.
    Worse,
    /// The metric got worse, and the whole confidence interval of the change is beyond the
    /// tolerance.
    Regression,
    /// Trials or values that the earlier run has are missing in the later one.
    Missing,
    Unclear,
}

impl Change {
    pub fn word(self) -> &'static str {
        match self {
            Self::Better => "better",
            Self::Same => "same",
            Self::Worse => "worse",
            Self::Regression => "REGRESSION",
            Self::Missing => "MISSING",
            Self::Unclear => "unclear",
        }
    }

    /// Judges the confidence interval of a change, where higher values are worse.
    fn judge((low, high): (f64, f64), tolerance: Option<f64>) -> Self {
        match tolerance {
            Some(tolerance) if low > tolerance => Self::Regression,
            _ if high < 0.0 => Self::Better,
            _ if high <= tolerance.unwrap_or(0.0) => Self::Same,
            _ if low > 0.0 => Self::Worse,
            _ => Self::Unclear,
        }
    }
}

/// The comparison of one metric for one strategy at one sweep point. Numbers are in the metric's
/// unit.
#[derive(Debug, Clone, Serialize)]
pub struct Row {
    pub metric: String,
    pub unit: &'static str,
    pub strategy: String,
    pub varied: String,
    pub pairs: usize,
    pub before: Option<f64>,
    pub after: Option<f64>,
    /// The 95 % confidence interval of the difference, after minus before.
    pub interval: Option<(f64, f64)>,
    pub change: Change,
    /// The formatted values before and after, and their difference.
    #[serde(skip)]
    pub texts: [String; 3],
}

impl Row {
    pub fn case(&self) -> String {
        if self.varied.is_empty() {
            self.strategy.clone()
        } else {
            format!("{}, {}", self.strategy, self.varied)
        }
    }
}

#[derive(Debug, Clone, Serialize)]
pub struct Comparison {
    pub rows: Vec<Row>,
    pub notes: Vec<String>,
}

/// Compares two runs on `metrics`, which default to the main metrics of the earlier run.
pub fn compare(
    before: &Path,
    after: &Path,
    metrics: &[String],
    tolerance: Option<&Tolerance>,
) -> Result<Comparison, ComparisonError> {
    let earlier = RunDirectory::existing(before).map_err(ReportError::from)?;
    let later = RunDirectory::existing(after).map_err(ReportError::from)?;
    let runs = [
        results(&earlier.0, &earlier.1, None)?,
        results(&later.0, &later.1, None)?,
    ];
    let [old, new] = &runs;
    let new_cases: BTreeMap<_, _> = cases(new, false).into_iter().collect();
    let metrics = choose_metrics(&runs, metrics)?;
    let mut rows = Vec::new();
    let mut is_disjoint = true;
    for (key, old_case) in cases(old, true) {
        let new_case = new_cases.get(&key).copied();
        for metric in &metrics {
            let (cells, shared) = paired_cells(&runs, old_case, new_case, &metric.name);
            is_disjoint &= shared == 0;
            if cells[0].trials() > 0 {
                rows.push(row(metric, &key, &cells, tolerance)?);
            }
        }
    }
    if is_disjoint {
        return Err(ComparisonError::Disjoint(
            before.to_path_buf(),
            after.to_path_buf(),
        ));
    }
    rows.sort_by_key(|row| metrics.iter().position(|metric| metric.name == row.metric));
    let mut notes = Vec::new();
    if earlier.1.seed != later.1.seed {
        notes.push("the seeds differ, so the intervals are wider than they need be".to_owned());
    }
    Ok(Comparison { rows, notes })
}

fn choose_metrics<'a>(
    [old, new]: &'a [Results; 2],
    names: &[String],
) -> Result<Vec<&'a MetricDescription>, ComparisonError> {
    let shared: Vec<&MetricDescription> = old
        .description
        .metrics
        .iter()
        .filter(|metric| {
            new.metric(&metric.name)
                .is_some_and(|other| other.unit == metric.unit)
        })
        .collect();
    let names = if names.is_empty() {
        old.written().facts.report().headlines()
    } else {
        names.iter().map(String::as_str).collect()
    };
    names
        .into_iter()
        .map(|name| {
            shared
                .iter()
                .copied()
                .find(|metric| metric.name == name)
                .ok_or_else(|| {
                    let known: Vec<&str> =
                        shared.iter().map(|metric| metric.name.as_str()).collect();
                    ComparisonError::Metric(
                        name.to_owned(),
                        if known.is_empty() {
                            "none".to_owned()
                        } else {
                            known.join(", ")
                        },
                    )
                })
        })
        .collect()
}

/// Identifies a case to compare by its swept values and its strategy's name.
type Key = (String, String);

/// Returns every combination of sweep point and strategy, with its key. If `once` is set, a sweep
/// point that duplicates the plan as written is skipped.
fn cases(results: &Results, once: bool) -> Vec<(Key, (usize, usize))> {
    let twin = results.conditions.outline.twin().filter(|_| once);
    let mut cases = Vec::new();
    for (index, point) in results
        .description
        .points
        .iter()
        .enumerate()
        .filter(|(index, _)| Some(*index) != twin)
    {
        let varied: Vec<String> = point
            .varied
            .iter()
            .map(|(label, value)| format!("{label} {value}"))
            .collect();
        cases.extend(
            point
                .strategies
                .iter()
                .enumerate()
                .map(|(strategy, description)| {
                    (
                        (varied.join(", "), description.name.clone()),
                        (index, strategy),
                    )
                }),
        );
    }
    cases
}

/// Returns the values of both runs, indexed as in the earlier run, and the number of earlier values
/// whose trials also exist in the later plan.
///
/// Repetitions beyond those of the later run are left out. A strategy, point or topology that the
/// later plan lacks is kept, so that it is reported as missing.
fn paired_cells(
    [old, new]: &[Results; 2],
    (old_point, old_strategy): (usize, usize),
    new_case: Option<(usize, usize)>,
    metric: &str,
) -> ([Cells; 2], usize) {
    let topologies = &old.description.points[old_point].topologies;
    let new_values = new_case.map(|(point, strategy)| {
        (
            &new.description.points[point],
            new.cells(point, strategy, metric),
        )
    });
    let mut before = Vec::new();
    let mut after = Vec::new();
    let mut shared = 0;
    for (cell @ (topology, repetition), value) in old.cells(old_point, old_strategy, metric).iter()
    {
        if repetition >= new.description.repetitions {
            continue;
        }
        before.push((cell, value));
        let name = topologies
            .get(topology)
            .map_or("", |topology| &topology.name);
        if let Some((point, values)) = &new_values
            && let Some(topology) = point.topology(name)
        {
            shared += 1;
            after.extend(
                values
                    .get((topology, repetition))
                    .map(|value| (cell, value)),
            );
        }
    }
    ([before, after].map(Cells::new), shared)
}

fn row(
    metric: &MetricDescription,
    (varied, strategy): &Key,
    [all, after]: &[Cells; 2],
    tolerance: Option<&Tolerance>,
) -> Result<Row, ComparisonError> {
    let before = if after.trials() == 0 {
        all.clone()
    } else {
        all.paired_with(after)
    };
    let difference = after.minus(&before).estimate();
    let [old, new] = [&before, after].map(|cells| cells.estimate().map(|estimate| estimate.mean));
    let interval = difference.and_then(|estimate| estimate.half.map(|_| estimate.bounds()));
    let size = tolerance
        .map(|tolerance| tolerance.size(metric, old.unwrap_or(0.0)))
        .transpose()?;
    let change = match (interval, metric.better) {
        _ if after.trials() < all.trials() => Change::Missing,
        (Some((low, high)), Better::Less) => Change::judge((low, high), size),
        (Some((low, high)), Better::More) => Change::judge((-high, -low), size),
        (None, _) if size.is_some() => return Err(ComparisonError::TooFew(excerpt(strategy))),
        (None, _) => Change::Unclear,
    };
    let texts = [
        old.map(|mean| metric.value(mean)),
        new.map(|mean| metric.value(mean)),
        difference.map(|estimate| metric.difference(estimate)),
    ];
    Ok(Row {
        metric: metric.name.clone(),
        unit: MetricUnit::name(metric.unit),
        strategy: strategy.clone(),
        varied: varied.clone(),
        pairs: after.trials(),
        before: old,
        after: new,
        interval,
        change,
        texts: texts.map(|text| text.unwrap_or_else(|| "–".to_owned())),
    })
}

impl Comparison {
    /// Returns charts for each metric, showing the change and its confidence interval for each
    /// strategy and sweep point. A chart shows relative changes if all its earlier means are
    /// positive, and absolute ones otherwise.
    pub fn charts(&self) -> Vec<Lines> {
        let mut charts = Vec::new();
        for rows in self
            .rows
            .chunk_by(|a, b| a.metric == b.metric)
            .flat_map(|rows| rows.chunks(MAX_CHART_ROWS))
        {
            let is_relative = rows
                .iter()
                .all(|row| row.before.is_some_and(|mean| mean > 0.0));
            let mut points = Vec::new();
            for (index, row) in rows.iter().rev().enumerate() {
                let (Some(before), Some(after)) = (row.before, row.after) else {
                    continue;
                };
                let factor = if is_relative { 100.0 / before } else { 1.0 };
                let (low, high) = row.interval.unwrap_or((after - before, after - before));
                points.push(LinePoint::level(
                    (after - before) * factor,
                    index as f64,
                    (low * factor, high * factor),
                ));
                // Insert a gap, so that no line connects the points.
                points.push(LinePoint::level(f64::NAN, f64::NAN, (0.0, 0.0)));
            }
            let title = format!(
                "change of {} ({})",
                rows[0].metric,
                if is_relative {
                    "% of before"
                } else {
                    rows[0].unit
                }
            );
            let x = padded(Axis::over(
                &title,
                points
                    .iter()
                    .flat_map(|point| [point.edges.0.0, point.edges.1.0])
                    .chain([0.0]),
            ));
            let y = Axis::steps(
                "",
                rows.iter().rev().map(|row| excerpt(&row.case())).collect(),
            );
            let line = Line {
                name: String::new(),
                category: 0,
                points,
            };
            let subtitle = vec![
                "dot: mean of the paired differences".to_owned(),
                "bar: 95 % interval".to_owned(),
            ];
            let mut chart = picture("After minus before", subtitle, (x, y), vec![line]);
            chart.events.push((0.0, "no change".to_owned()));
            chart.signs = true;
            charts.push(chart);
        }
        charts
    }
}

/// Maximum number of rows per chart, so that their labels fit.
const MAX_CHART_ROWS: usize = 14;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn regression_needs_interval_beyond_tolerance() {
        for (interval, tolerance, expected) in [
            ((2.1, 3.0), Some(2.0), Change::Regression),
            ((1.9, 3.0), Some(2.0), Change::Worse),
            ((0.5, 1.0), Some(2.0), Change::Same),
            ((-1.0, 3.0), Some(2.0), Change::Unclear),
            ((-3.0, -1.0), Some(2.0), Change::Better),
            ((2.1, 3.0), None, Change::Worse),
            ((0.0, 0.0), None, Change::Same),
        ] {
            assert_eq!(Change::judge(interval, tolerance), expected, "{interval:?}");
        }
    }
}
