//! Draws one figure per claim, showing the relevant means and the claimed bounds.

use crate::plan::{Claim, ExpectedResult, SweepPointSelection};
use crate::run::MetricDescription;
use longhaul_report::number;
use longhaul_report::page::Block;
use longhaul_report::plot::{Axis, Bar, BarChart, BarGroup, LineChart, Picture, ThresholdLine};

use super::page_blocks::{capital, figure, heights, marks};
use super::results::RunResults;
use super::sweep;
use super::trial_plots::BAR_MARKS;

/// Returns a figure for each testable claim: a bar chart of the means, or curves over the sweep if
/// the claim compares sweep points.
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
    let means = |sides: &[(&str, Option<&str>)], bounds: (f64, f64)| {
        let thresholds = [
            level(metric, bounds.0, "at least"),
            level(metric, bounds.1, "at most"),
        ]
        .into_iter()
        .flatten()
        .collect();
        Some(bars(results, claim, metric, sides, thresholds).into())
    };
    let open = (f64::NEG_INFINITY, f64::INFINITY);
    let times = |(of, on): (&str, Option<&str>), bounds: (f64, f64)| {
        let mean = side(results, claim, metric, of, on)?.value?;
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

/// Pairs each strategy with the claim's topology, or else with each named one.
fn on_each_topology<'a>(
    results: &'a RunResults,
    strategies: &[&'a str],
    claimed: Option<&'a str>,
) -> Vec<(&'a str, Option<&'a str>)> {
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

/// Returns the bar of a strategy at the point that a claim is about.
fn side(
    results: &RunResults,
    claim: &Claim,
    metric: &MetricDescription,
    strategy: &str,
    topology: Option<&str>,
) -> Option<Bar> {
    let (index, point) = results
        .description
        .points
        .iter()
        .enumerate()
        .find(|(_, point)| {
            values(claim)
                .iter()
                .all(|value| point.varied.contains(value))
        })?;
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
    sides: &[(&str, Option<&str>)],
    thresholds: Vec<ThresholdLine>,
) -> BarChart {
    let groups: Vec<BarGroup> = sides
        .iter()
        .filter_map(|(strategy, topology)| {
            let bar = side(results, claim, metric, strategy, *topology)?;
            let on = topology.map_or_else(String::new, |name| format!(" on {name}"));
            Some(BarGroup {
                name: format!("{strategy}{on}"),
                bars: vec![bar],
            })
        })
        .collect();
    let mut reached: Vec<f64> = groups
        .iter()
        .flat_map(|group| &group.bars)
        .flat_map(marks)
        .collect();
    reached.extend(thresholds.iter().map(|bound| match bound {
        ThresholdLine::Level(at, _) | ThresholdLine::Upright(at, _) => *at,
    }));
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
