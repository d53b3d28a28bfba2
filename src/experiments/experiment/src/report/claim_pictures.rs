//! Draws one figure per claim, showing the relevant means and the claimed bounds.

use std::collections::BTreeSet;

use crate::plan::{
    Claim, CustomFigure, ExpectedResult, REQUEST, STRATEGY, SweepPointSelection, TOPOLOGY,
};
use crate::run::MetricDescription;
use longhaul_report::number;
use longhaul_report::page::Block;
use longhaul_report::plot::{Axis, Bar, BarChart, BarGroup, LineChart, Picture, ThresholdLine};

use super::page_blocks::{capital, figure, heights, marks};
use super::results::RunResults;
use super::trial_plots::BAR_MARKS;
use super::verdict::selected_points;
use super::{figures, sweep};

/// A strategy on one topology, or on all.
type Side<'a> = (&'a str, Option<&'a str>);

/// Returns a figure for each testable claim: a bar chart of the means, or curves over the sweep if
/// the claim is about several sweep points.
pub(super) fn pictures(results: &RunResults) -> Vec<Block> {
    results
        .description
        .claims
        .iter()
        .enumerate()
        .filter_map(|(number, claim)| {
            let metric = results.metric(claim.expectation.metric()?)?;
            let picture = picture(results, claim, metric)?;
            let id = claim.id.iter().map(|id| format!("{id}: "));
            let caption = format!("{}{}.", id.collect::<String>(), claim.says.trim());
            Some(figure(&format!("claim-{}", number + 1), caption, picture))
        })
        .collect()
}

fn picture(results: &RunResults, claim: &Claim, metric: &MetricDescription) -> Option<Picture> {
    let topology = claim.topology.as_deref();
    let points = judged_points(results, claim);
    let means = |sides: &[Side], bounds: (f64, f64)| {
        let thresholds: Vec<ThresholdLine> = [
            level(metric, bounds.0, "at least"),
            level(metric, bounds.1, "at most"),
        ]
        .into_iter()
        .flatten()
        .collect();
        let lines =
            longest_axis(results, &points).and_then(|x| curves(results, claim, metric, sides, x));
        Some(match lines {
            Some(lines) => with_levels(lines, metric, thresholds).into(),
            None => bars(results, claim, metric, &points, sides, thresholds).into(),
        })
    };
    let open = (f64::NEG_INFINITY, f64::INFINITY);
    let times = |base: Side, bounds: (f64, f64)| {
        // Bounds relative to a baseline differ from point to point.
        let [point] = points[..] else {
            return Some(open);
        };
        let mean = bar(results, claim, metric, point, base)?.value?;
        Some((bounds.0 * mean, bounds.1 * mean))
    };
    match &claim.expectation {
        ExpectedResult::NotTestable(_) => None,
        ExpectedResult::Between { of, bounds, .. } => {
            means(&on_each_topology(results, &[of], topology), *bounds)
        }
        ExpectedResult::Above { of, than, .. } | ExpectedResult::Below { of, than, .. } => {
            means(&on_each_topology(results, &[of, than], topology), open)
        }
        ExpectedResult::Ratio {
            of, over, bounds, ..
        } => {
            let base = (over.as_str(), topology);
            means(&[(of, topology), base], times(base, *bounds)?)
        }
        ExpectedResult::Growth {
            of, from, bounds, ..
        } => {
            let base = (of.as_str(), Some(from.as_str()));
            means(&[base, (of, topology)], times(base, *bounds)?)
        }
        ExpectedResult::Rise { of, from, .. } => {
            let (label, _) = from.first()?;
            if claim.at == Some(SweepPointSelection::Everywhere) {
                return means(&[(of, topology)], open);
            }
            let curve = (label.as_str(), values(claim));
            Some(sweep::curves(results, metric, curve, &[of], topology)?.into())
        }
        ExpectedResult::Crossing {
            of,
            with,
            over,
            bounds,
            ..
        } => {
            let curves = (over.as_str(), values(claim));
            let lines = sweep::curves(results, metric, curves, &[of, with], topology)?;
            Some(with_claimed(lines, *bounds).into())
        }
    }
}

/// Returns the sweep points at which a claim is judged. The plan as written is left out if a point
/// repeats it.
fn judged_points(results: &RunResults, claim: &Claim) -> Vec<usize> {
    if claim.at.is_none() && !claim.up_to {
        return vec![0];
    }
    let mut points = selected_points(claim, results);
    if results.metadata.metadata.twin().is_some() {
        points.retain(|point| *point != 0);
    }
    points
}

/// Returns the sweep axis on which `points` have the most values. Returns `None` if they do not
/// differ, or if curves over that axis would miss one of them.
fn longest_axis<'a>(results: &'a RunResults, points: &[usize]) -> Option<&'a str> {
    let all = &results.description.points;
    let axes = all.get(1)?.varied.iter().enumerate();
    let lengths = axes.map(|(axis, (label, _))| {
        let values = points
            .iter()
            .filter_map(|point| results.values(*point).get(axis));
        (values.collect::<BTreeSet<_>>().len(), label.as_str())
    });
    let (length, label) = lengths.rev().max_by_key(|(length, _)| *length)?;
    let has_all = !points.contains(&0) || figures::extends_a_line(results, label);
    (length > 1 && has_all).then_some(label)
}

/// Plots `sides` over the sweep axis `x`, with further lines for the other axes that the claim
/// leaves open.
fn curves(
    results: &RunResults,
    claim: &Claim,
    metric: &MetricDescription,
    sides: &[Side],
    x: &str,
) -> Option<LineChart> {
    let mut at: Vec<(String, Vec<String>)> = values(claim)
        .iter()
        .map(|(label, value)| (label.clone(), vec![value.clone()]))
        .collect();
    let strategies = sides.iter().map(|(strategy, _)| (*strategy).to_owned());
    at.push((STRATEGY.to_owned(), strategies.collect()));
    let topologies: Option<Vec<String>> = sides
        .iter()
        .map(|(_, topology)| topology.map(str::to_owned))
        .collect();
    at.extend(topologies.map(|names| (TOPOLOGY.to_owned(), names)));
    let requests = claim.request.iter();
    at.extend(requests.map(|kind| (REQUEST.to_owned(), vec![kind.clone()])));

    let figure = CustomFigure {
        x: x.to_owned(),
        y: metric.name.clone(),
        at,
        ..CustomFigure::default()
    };
    let mut chart = figures::charts(results, &figure).pop()?;
    chart.subtitle.insert(0, claim.says.trim().to_owned());
    Some(chart)
}

/// Draws the claimed bounds, and extends the y axis if it does not reach them.
fn with_levels(
    mut lines: LineChart,
    metric: &MetricDescription,
    thresholds: Vec<ThresholdLine>,
) -> LineChart {
    let visible = lines.y.ends.0..=lines.y.ends.1;
    let mut reached: Vec<f64> = thresholds.iter().map(position).collect();
    if reached.iter().any(|level| !visible.contains(level)) {
        reached.extend(heights(&lines.lines));
        lines.y = Axis::from_zero(&metric.heading(), reached, metric.is_percent());
    }
    lines.bounds = thresholds;
    lines
}

fn position(threshold: &ThresholdLine) -> f64 {
    let (ThresholdLine::Level(at, _) | ThresholdLine::Upright(at, _)) = threshold;
    *at
}

/// Pairs each strategy with the claim's topology, or else with each named one.
fn on_each_topology<'a>(
    results: &'a RunResults,
    strategies: &[&'a str],
    claimed: Option<&'a str>,
) -> Vec<Side<'a>> {
    let point = results.written();
    let topologies: Vec<Option<&str>> = if claimed.is_some() {
        vec![claimed]
    } else {
        let shown = point.shown_topologies().into_iter();
        shown
            .map(|index| Some(point.topologies[index?].name.as_str()))
            .collect()
    };
    topologies
        .into_iter()
        .flat_map(|topology| strategies.iter().map(move |name| (*name, topology)))
        .collect()
}

fn level(metric: &MetricDescription, value: f64, word: &str) -> Option<ThresholdLine> {
    let text = format!("{word} {}", metric.value(value));
    value
        .is_finite()
        .then_some(ThresholdLine::Level(value, text))
}

/// Marks the range in which two curves are claimed to cross, and zooms in on it if any data point
/// is nearby.
fn with_claimed(mut lines: LineChart, bounds: (f64, f64)) -> LineChart {
    let mut xs = lines.lines.iter().flat_map(|line| &line.points);
    let around = bounds.0 / ZOOM_MARGIN..=bounds.1 * ZOOM_MARGIN;
    // Bounds are in the plan's unit, which differs from the axis' for microseconds or many seconds.
    if !xs.any(|point| around.contains(&point.at.0)) {
        return lines;
    }
    lines.bounds = [(bounds.0, "from"), (bounds.1, "to")]
        .map(|(at, word)| {
            ThresholdLine::Upright(at, format!("claimed: {word} {}", number(at, 0, false)))
        })
        .into();
    near(lines, bounds)
}

/// Factor by which the plotted range extends beyond a claimed crossing on each side.
const ZOOM_MARGIN: f64 = 3.0;

/// Zooms in on the range around a crossing.
fn near(mut lines: LineChart, (low, high): (f64, f64)) -> LineChart {
    for line in &mut lines.lines {
        line.points
            .retain(|point| (low / ZOOM_MARGIN..=high * ZOOM_MARGIN).contains(&point.at.0));
    }
    let xs: Vec<f64> = lines
        .lines
        .iter()
        .flat_map(|line| &line.points)
        .map(|point| point.at.0)
        .chain([low, high])
        .collect();
    lines.x = Axis::over(&lines.x.title, xs);
    lines.y = Axis::over(&lines.y.title, heights(&lines.lines));
    lines
}

/// Returns the sweep values at which the claim is judged.
fn values(claim: &Claim) -> &[(String, String)] {
    match &claim.at {
        Some(SweepPointSelection::With(values)) => values,
        _ => &[],
    }
}

/// Returns the bar of a strategy at the sweep point with this index.
fn bar(
    results: &RunResults,
    claim: &Claim,
    metric: &MetricDescription,
    index: usize,
    (strategy, topology): Side,
) -> Option<Bar> {
    let point = results.description.points.get(index)?;
    let number = point.strategy(strategy)?;
    let key = claim.metric_key(&metric.name);
    let topology = match topology {
        Some(name) => Some(point.topology(name)?),
        None => None,
    };
    Some(results.bar(index, number, metric, &key, topology))
}

fn bars(
    results: &RunResults,
    claim: &Claim,
    metric: &MetricDescription,
    points: &[usize],
    sides: &[Side],
    thresholds: Vec<ThresholdLine>,
) -> BarChart {
    let mut groups = Vec::new();
    for point in points {
        for side @ (strategy, topology) in sides {
            let on = topology.map_or_else(String::new, |name| format!(" on {name}"));
            let mut labels = vec![format!("{strategy}{on}")];
            if points.len() > 1 {
                labels.extend(results.point_labels(*point));
            }
            groups.extend(
                bar(results, claim, metric, *point, *side).map(|bar| BarGroup {
                    name: labels.join(", "),
                    bars: vec![bar],
                }),
            );
        }
    }
    let mut reached: Vec<f64> = groups
        .iter()
        .flat_map(|group| &group.bars)
        .flat_map(marks)
        .collect();
    reached.extend(thresholds.iter().map(position));
    let request = claim.request.iter().map(|kind| format!("only {kind}"));
    let at = values(claim)
        .iter()
        .map(|(name, value)| format!("{name} {value}"));
    let sample = if sides.iter().all(|(_, topology)| topology.is_some()) {
        results.interval_words_for(1)
    } else {
        results.interval_words()
    };
    let mean = format!("bar: mean over {sample}");
    BarChart {
        title: capital(&metric.what),
        subtitle: std::iter::once(claim.says.trim().to_owned())
            .chain(request)
            .chain(at)
            .chain([mean, BAR_MARKS.to_owned()])
            .collect(),
        y: Axis::from_zero(&metric.heading(), reached, metric.is_percent()),
        x: String::new(),
        groups,
        categories: Vec::new(),
        bounds: thresholds,
    }
}
