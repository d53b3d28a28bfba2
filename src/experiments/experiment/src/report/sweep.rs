//! Figures and tables of metrics over the points of a sweep.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::kind_traits::PointDescription;
use crate::plan::{CustomFigure, STRATEGY, TOPOLOGY};
use crate::run::MetricDescription;
use longhaul_report::page::{Block, Cell, PageTable};
use longhaul_report::plot::{Axis, GridCell, GridChart, LineChart};

use super::figures;
use super::overview::{best, cell};
use super::page_blocks::{self, capital, wide_axis};
use super::results::RunResults;
use super::sweep_values::NumericSweepValues;

type SweepPointIndices = Vec<usize>;

/// Builds the tables and figures of `metrics` over the sweep. The result is empty without a sweep.
pub(super) fn sweep(results: &RunResults, metrics: &[&MetricDescription]) -> Vec<Block> {
    let points = &results.description.points;
    let mut blocks = Vec::new();
    for metric in metrics {
        if points.len() > 1 {
            blocks.push(Block::Heading(capital(&metric.what)));
        }
        blocks.extend(metric_blocks(results, metric));
    }
    if points.len() > 1 {
        blocks.push(Block::Table(table(results)));
    }
    blocks
}

/// Returns line charts over one sweep axis, plus a grid if two axes have a similar number of
/// values.
fn metric_blocks(results: &RunResults, metric: &MetricDescription) -> Vec<Block> {
    let points = &results.description.points;
    let varied: Vec<_> = points.iter().map(|point| point.varied.clone()).collect();
    let axes = axes(&varied);
    let mut blocks = Vec::new();
    for (number, (fixed, group)) in (1..).zip(groups(points, &axes)) {
        let name = format!("sweep-{}-{number}", metric.name);
        let first = &points[group[0]].varied;
        let others = first
            .iter()
            .enumerate()
            .filter(|(axis, _)| !axes.contains(axis));
        let mut lines = CustomFigure {
            name: name.clone(),
            x: first[axes[0]].0.clone(),
            y: metric.name.clone(),
            at: others
                .map(|(_, (label, value))| (label.clone(), vec![value.clone()]))
                .collect(),
            ..CustomFigure::default()
        };
        if axes.len() == 1 {
            blocks.extend(figures::blocks(results, &lines));
            continue;
        }
        let mut both = [0, 1].map(|axis| steps(points, &group, axis));
        both.sort_by_key(|(_, values)| {
            let texts: Vec<&str> = values.iter().map(String::as_str).collect();
            Reverse((NumericSweepValues::parse(&texts).is_some(), texts.len()))
        });
        let [(x, _), (other, values)] = both;
        lines.name = format!("lines-{}-{number}", metric.name);
        lines.x = x;
        lines.panels =
            (values.len() * results.written().strategies.len() > MAX_LINES).then_some(other);
        blocks.extend(figures::blocks(results, &lines));
        blocks.push(Block::Fold(
            "Grid view".to_owned(),
            vec![grid(results, metric, &name, fixed, &group)],
        ));
    }
    blocks
}

/// Maximum number of lines in a figure before it is split into panels.
const MAX_LINES: usize = 8;

/// Maximum number of values on a second axis for which separate curves are drawn.
const MAX_SIDE_VALUES: usize = 3;

/// Minimum number of values that a sweep axis needs to be drawn as a curve.
const MIN_CURVE_VALUES: usize = 5;

/// Chooses the sweep axes to plot: one for curves, or two for a grid. If one axis has many values
/// and the other has few, curves are used, since they show where strategies cross.
fn axes(varied: &[Vec<(String, String)>]) -> Vec<usize> {
    let count = varied.iter().map(Vec::len).max();
    match count.unwrap_or(0) {
        2 if is_curve(varied, 0) && distinct_values(varied, 1).len() <= MAX_SIDE_VALUES => vec![0],
        2 if is_curve(varied, 1) && distinct_values(varied, 0).len() <= MAX_SIDE_VALUES => vec![1],
        count => (0..count.min(2)).collect(),
    }
}

/// Returns `true` if the values of `axis` are numeric and there are enough of them to draw a curve.
fn is_curve(varied: &[Vec<(String, String)>], axis: usize) -> bool {
    let values: Vec<&str> = distinct_values(varied, axis).into_iter().collect();
    values.len() >= MIN_CURVE_VALUES && NumericSweepValues::parse(&values).is_some()
}

fn distinct_values(varied: &[Vec<(String, String)>], axis: usize) -> BTreeSet<&str> {
    varied
        .iter()
        .filter_map(|values| values.get(axis))
        .map(|(_, value)| value.as_str())
        .collect::<BTreeSet<_>>()
}

/// Groups the points that differ only in `axes`, and names each group by its other values. The
/// groups are in the order of the plan.
fn groups(points: &[PointDescription], axes: &[usize]) -> Vec<(String, SweepPointIndices)> {
    let mut groups: BTreeMap<String, SweepPointIndices> = BTreeMap::new();
    for (number, point) in points
        .iter()
        .enumerate()
        .filter(|(_, point)| !point.varied.is_empty())
    {
        let fixed = point
            .varied
            .iter()
            .enumerate()
            .filter(|(axis, _)| !axes.contains(axis))
            .map(|(_, (name, value))| format!("{name} {value}"));
        groups
            .entry(fixed.collect::<Vec<_>>().join(", "))
            .or_default()
            .push(number);
    }
    let mut groups = Vec::from_iter(groups);
    groups.sort_by_key(|(_, points)| points[0]);
    groups
}

fn grid(
    results: &RunResults,
    metric: &MetricDescription,
    name: &str,
    fixed: String,
    points: &SweepPointIndices,
) -> Block {
    let first = &results.description.points[points[0]];
    let subtitle = vec![
        fixed,
        format!("mean over {}", results.interval_words()),
        "hatched: the best strategy is not significantly better than the next (paired, 95 %)"
            .to_owned(),
    ];
    let caption = format!(
        "{} by {} and {}: one grid per strategy, and the best strategy at each point.",
        capital(&metric.what),
        first.varied[1].0,
        first.varied[0].0
    );
    page_blocks::figure(
        name,
        caption,
        against_two(results, metric, subtitle, points),
    )
}

/// Plots a metric for `strategies` against the sweep axis `over`. Other axes are fixed at `values`,
/// or otherwise at their values in the first sweep point.
pub(super) fn curves(
    results: &RunResults,
    metric: &MetricDescription,
    (over, values): (&str, &[(String, String)]),
    strategies: &[&str],
    topology: Option<&str>,
) -> Option<LineChart> {
    let first = results.description.points[1..].iter().find(|point| {
        values
            .iter()
            .all(|value| value.0 == over || point.varied.contains(value))
    })?;
    let mut at: Vec<_> = first
        .varied
        .iter()
        .filter(|(label, _)| label != over)
        .map(|(label, value)| (label.clone(), vec![value.clone()]))
        .collect();
    at.push((
        STRATEGY.to_owned(),
        strategies.iter().map(|name| (*name).to_owned()).collect(),
    ));
    at.extend(topology.map(|name| (TOPOLOGY.to_owned(), vec![name.to_owned()])));
    let figure = CustomFigure {
        x: over.to_owned(),
        y: metric.name.clone(),
        at,
        ..CustomFigure::default()
    };
    figures::charts(results, &figure).pop()
}

fn against_two(
    results: &RunResults,
    metric: &MetricDescription,
    mut subtitle: Vec<String>,
    points: &SweepPointIndices,
) -> GridChart {
    let all = &results.description.points;
    let first = &all[points[0]].varied;
    let strategies = &all[points[0]].strategies;
    let mean = |point: &usize, strategy| {
        let estimate = results.cells(*point, strategy, &metric.name).estimate()?;
        Some(estimate.mean)
    };
    let mut panels: Vec<(String, Vec<GridCell>)> = strategies
        .iter()
        .enumerate()
        .map(|(number, strategy)| {
            let cells = points
                .iter()
                .map(|point| GridCell::Number(mean(point, number)));
            (strategy.name.clone(), cells.collect())
        })
        .collect();
    let several = strategies.len() > 1;
    if several {
        let best = points.iter().map(|point| winner(results, metric, *point));
        panels.push(("best".to_owned(), best.collect()));
    }
    if panels
        .iter()
        .any(|(_, cells)| cells.contains(&GridCell::Even))
    {
        subtitle.push("=: all strategies are equal".to_owned());
    }
    let omitting = points
        .iter()
        .flat_map(|point| {
            (0..strategies.len())
                .filter_map(|number| results.omitted(*point, number, &metric.name, None))
        })
        .count();
    if omitting > 0 {
        subtitle.push(format!(
            "{omitting} of the cells have trials without a valid value"
        ));
    }
    let seen = points
        .iter()
        .flat_map(|point| (0..strategies.len()).filter_map(move |number| mean(point, number)));
    let scale = if metric.is_percent() {
        Axis::percent(&metric.heading())
    } else {
        wide_axis(&metric.heading(), seen)
    };
    let names = strategies.iter().filter(|_| several);
    GridChart {
        title: format!(
            "{}, by {} and {}",
            capital(&metric.what),
            first[1].0,
            first[0].0
        ),
        subtitle,
        // The last axis varies fastest.
        x: steps(all, points, 1),
        y: steps(all, points, 0),
        scale,
        panels,
        categories: names.map(|strategy| strategy.name.clone()).collect(),
    }
}

/// Returns the label and the distinct values of an axis.
fn steps(
    all: &[PointDescription],
    points: &SweepPointIndices,
    axis: usize,
) -> (String, Vec<String>) {
    let mut steps: Vec<String> = Vec::new();
    for point in points {
        let (_, value) = &all[*point].varied[axis];
        if !steps.contains(value) {
            steps.push(value.clone());
        }
    }
    (all[points[0]].varied[axis].0.clone(), steps)
}

fn winner(results: &RunResults, metric: &MetricDescription, number: usize) -> GridCell {
    let point = &results.description.points[number];
    if let Some((category, sure)) = best(results, number, point, metric) {
        return GridCell::Best { category, sure };
    }
    if (0..point.strategies.len())
        .all(|strategy| results.cells(number, strategy, &metric.name).trials() > 0)
    {
        GridCell::Even
    } else {
        GridCell::Number(None)
    }
}

/// Builds the table of the claimed metrics by point and strategy. Without claims it has the first
/// headline metric.
pub(super) fn table(results: &RunResults) -> PageTable {
    let description = results.description;
    let is_claimed = |metric: &&MetricDescription| {
        (description.claims.iter()).any(|claim| claim.expectation.metric() == Some(&metric.name))
    };
    let mut metrics: Vec<_> = description.metrics.iter().filter(is_claimed).collect();
    if metrics.is_empty() {
        let headlines = results.written().kind_sections().headlines();
        metrics.extend(headlines.iter().find_map(|name| results.metric(name)));
    }
    let strategies = &results.written().strategies;
    let mut rows = Vec::new();
    for metric in &metrics {
        for (number, point) in description.points.iter().enumerate() {
            let varied = point
                .varied
                .iter()
                .map(|(name, value)| format!("{name} {value}"));
            let what = if point.varied.is_empty() {
                "plan as written".to_owned()
            } else {
                varied.collect::<Vec<_>>().join(", ")
            };
            let cells = (0..strategies.len())
                .map(|strategy| cell(results, number, point, metric, strategy));
            let names = [metric.heading(), what].map(Cell::plain);
            rows.push(names.into_iter().chain(cells).collect());
        }
    }
    let names = strategies.iter().map(|strategy| strategy.name.as_str());
    let head: Vec<&str> = ["metric", "point"].into_iter().chain(names).collect();
    page_blocks::table(
        "Mean (minimum–maximum of the trials) at every point",
        &head,
        rows,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numeric_axis_with_many_values_is_drawn_as_curves() {
        let rates = ["1/s", "10/s", "100/s", "1000/s", "5000/s"];
        let takes = ["2ms", "30ms", "40ms", "50ms"];
        assert_eq!(axes_of(&rates, &takes[..2]), [0]);
        assert_eq!(axes_of(&takes[..2], &rates), [1]);
        assert_eq!(axes_of(&rates, &takes), [0, 1], "a grid");
        assert_eq!(
            axes_of(&["fifo", "lifo", "edf", "ps", "none"], &takes[..2]),
            [0, 1],
            "no numbers"
        );
        assert_eq!(axes(&[Vec::new()]), [0; 0]);
    }

    fn axes_of(rates: &[&str], takes: &[&str]) -> Vec<usize> {
        let varied = rates
            .iter()
            .flat_map(|rate| takes.iter().map(move |take| (rate, take)))
            .map(|(rate, take)| {
                vec![
                    ("rate".to_owned(), (*rate).to_owned()),
                    ("takes".to_owned(), (*take).to_owned()),
                ]
            });
        axes(&varied.collect::<Vec<_>>())
    }
}
