//! Draws a metric over one dimension of a run, with the others as series or panels.
//!
//! The dimensions are the strategy, the topology, the kind of request and each swept value.
//! Requests and unnamed topologies are pooled unless the figure lists their dimension.

use std::collections::BTreeMap;

use super::figure_axes::{x_axis, y_axis};
use super::omitted_data_marks::IncompleteChartPoints;
use super::page_blocks::{capital, figure, picture};
use super::results::{MissingValues, RunResults};
use super::sweep_values::NumericSweepValues;
use super::trial_counts::TrialCounts;
use super::trial_plots::{TrialCurve, fits_one_chart, trial_marks};
use crate::plan::{CustomFigure, REQUEST, STRATEGY, TOPOLOGY};
use crate::plural::counted;
use crate::run::{MetricDescription, RunDescription};
use longhaul_report::page::Block;
use longhaul_report::plot::{Axis, AxisScale, Line, LineChart, Picture};
use longhaul_report::statistics::TrialValues;

/// The trials of one strategy at one sweep point, on one topology or on all.
struct TrialGroup<'a> {
    coordinates: BTreeMap<&'a str, &'a str>,
    strategy: usize,
    values: TrialValues,
    missing_values: Option<MissingValues>,
    counts: TrialCounts,
}

impl<'a> TrialGroup<'a> {
    fn get(&self, dimension: &str) -> &'a str {
        self.coordinates.get(dimension).copied().unwrap_or_default()
    }
}

/// Returns the figures that the plan asks for.
pub(super) fn requested(results: &RunResults) -> Vec<Block> {
    results
        .metadata
        .metadata
        .figures
        .iter()
        .flat_map(|figure| blocks(results, figure))
        .collect()
}

/// Returns the requested figures that have several panels, with their names.
pub(super) fn with_panels(results: &RunResults) -> Vec<(String, Picture)> {
    results
        .metadata
        .metadata
        .figures
        .iter()
        .map(|figure| (figure.name.clone(), charts(results, figure)))
        .filter(|(_, charts)| charts.len() > 1)
        .map(|(name, charts)| (name, Picture::Panels(charts)))
        .collect()
}

/// Returns a page block for each panel of a figure. If the named topologies do not fit into it, a
/// figure for each follows.
pub(super) fn blocks(results: &RunResults, wanted: &CustomFigure) -> Vec<Block> {
    let mut blocks = panel_blocks(results, wanted);
    let Some(split) = by_topology(results, wanted).filter(|split| !fits(results, split)) else {
        return blocks;
    };
    let mut inner = Vec::new();
    for (number, name) in (1..).zip(values(&samples(results, &split), TOPOLOGY)) {
        let mut single = wanted.clone();
        single.name = format!("topology-{number}-{}", wanted.name);
        single.at.push((TOPOLOGY.to_owned(), vec![name.to_owned()]));
        inner.extend(panel_blocks(results, &single));
    }
    blocks.push(Block::Fold("Each topology".to_owned(), inner));
    blocks
}

fn panel_blocks(results: &RunResults, wanted: &CustomFigure) -> Vec<Block> {
    let charts = charts(results, wanted);
    let has_panels = charts.len() > 1;
    (1..)
        .zip(charts)
        .map(|(number, chart)| {
            let name = if has_panels {
                format!("{}-{number}", wanted.name)
            } else {
                wanted.name.clone()
            };
            let title = chart.full_title();
            let caption = format!("{title} ({}).", chart.subtitle.join(" · "));
            figure(&name, caption, chart)
        })
        .collect()
}

/// Returns `figure` with the topology as a further dimension, if it would pool named topologies.
fn by_topology(results: &RunResults, figure: &CustomFigure) -> Option<CustomFigure> {
    let points = &results.description.points;
    let mut swept = points.iter().flat_map(|point| &point.varied);
    if figure.names(TOPOLOGY)
        || results.written().shown_topologies().len() == 1
        || swept.any(|(label, _)| label == TOPOLOGY)
    {
        return None;
    }
    let topologies = points.iter().flat_map(|point| &point.topologies);
    let names = topologies.map(|topology| topology.name.clone());
    let mut split = figure.clone();
    split.at.push((TOPOLOGY.to_owned(), names.collect()));
    Some(split)
}

/// Returns `true` if the lines of a figure are distinguishable.
fn fits(results: &RunResults, figure: &CustomFigure) -> bool {
    let groups = samples(results, figure);
    let series = series(figure, &groups);
    let mut counts = series.iter().map(|(_, values)| values.len());
    let colours = counts.next().unwrap_or(1);
    fits_one_chart(colours, counts.product())
}

/// Returns a chart for each panel. All have the same axes.
pub(super) fn charts(results: &RunResults, figure: &CustomFigure) -> Vec<LineChart> {
    let Some(metric) = results.metric(&figure.y) else {
        return Vec::new();
    };
    let split = by_topology(results, figure).filter(|split| fits(results, split));
    let figure = split.as_ref().unwrap_or(figure);
    let groups = samples(results, figure);
    let (x, positions) = x_axis(figure, values(&groups, &figure.x));
    let has_categories = matches!(x.spacing, AxisScale::Steps(_));
    let series = series(figure, &groups);
    let panel = figure.panels.as_deref().unwrap_or_default();
    let title = figure
        .title
        .clone()
        .unwrap_or_else(|| format!("{} versus {}", capital(&metric.what), figure.x))
        .replace('\n', " ");
    let subtitle = subtitle(results, figure, &groups);

    let mut charts = Vec::new();
    let mut means = Vec::new();
    for value in values(&groups, panel) {
        let mut members: BTreeMap<Vec<usize>, Vec<(f64, &TrialGroup)>> = BTreeMap::new();
        for group in groups.iter().filter(|group| group.get(panel) == value) {
            let points = members.entry(series_key(group, &series)).or_default();
            points.push((positions[group.get(&figure.x)], group));
        }
        let mut chart = picture(
            &title,
            subtitle.clone(),
            (x.clone(), Axis::percent("")),
            Vec::new(),
        );
        let mut omissions = IncompleteChartPoints::default();
        let mut lines = Vec::new();
        let mut curves = Vec::new();
        let count = members.len();
        for (index, (key, mut points)) in members.into_iter().enumerate() {
            points.sort_by(|a, b| a.0.total_cmp(&b.0));
            let line = line(points[0].1, &series, &key);
            for (at, group) in &points {
                omissions.add(*at, &line.name, group.counts);
            }
            chart.events.extend(points.iter().find_map(|(at, group)| {
                Some((
                    *at,
                    format!("{}: {}", line.name, group.missing_values?.label),
                ))
            }));
            let offset = has_categories.then(|| category_offset(index, count));
            curves.push(curve(figure, metric, &points, offset));
            lines.push(line);
        }
        shorten_legend(&mut lines, &series);
        let legend_keys = lines.split_off(count);
        for (line, curve) in lines.iter().zip(curves) {
            means.extend_from_slice(curve.means());
            chart
                .lines
                .extend(curve.into_lines(&line.name, line.category, line.pattern));
        }
        chart.lines.extend(legend_keys);
        if !panel.is_empty() {
            chart.panel = Some(label(panel, value));
        }
        chart.events.extend(omissions.events());
        chart.signs = true;
        charts.push(chart);
    }
    let mut y = y_axis(figure, metric, &means);
    if let Some(range) = figure.y_range {
        y.ends = range;
        if range.0 <= 0.0 && y.spacing == AxisScale::Log {
            y.spacing = AxisScale::Even;
        }
    }
    for (chart, value) in charts.iter_mut().zip(values(&groups, panel)) {
        chart.y = y.clone();
        let shown = groups.iter().filter(|group| group.get(panel) == value);
        mark_cut_off(&mut chart.y, figure, shown.map(|group| &group.values));
    }
    charts
}

/// Names the fixed dimensions and explains the marks.
fn subtitle(results: &RunResults, figure: &CustomFigure, groups: &[TrialGroup]) -> Vec<String> {
    let mut parts = Vec::new();
    for (name, _) in &figure.at {
        if let [value] = values(groups, name)[..] {
            parts.push(label(name, value));
        }
    }
    let sample = if figure.names(TOPOLOGY) {
        results.interval_words_for(1)
    } else {
        results.interval_words()
    };
    parts.push(format!("marker: mean over {sample}"));
    parts.push(if figure.intervals {
        "bar: 95 % interval".to_owned()
    } else {
        let trials = groups.iter().map(|group| group.values.trials());
        trial_marks(trials.max().unwrap_or(0))
    });
    parts
}

/// Returns the index of a group's value in each dimension of `series`.
fn series_key(group: &TrialGroup, series: &[(&str, Vec<&str>)]) -> Vec<usize> {
    let indices = series.iter().map(|(name, values)| {
        values
            .iter()
            .position(|value| *value == group.get(name))
            .unwrap_or(0)
    });
    indices.collect()
}

/// Returns the shift that puts the points of `count` lines side by side within a category.
fn category_offset(index: usize, count: usize) -> f64 {
    let count = count as f64;
    (0.6 / count).min(0.12) * (index as f64 - (count - 1.0) / 2.0)
}

/// Returns the curve through `points`. With an `offset`, they are categories and stay unconnected.
fn curve(
    figure: &CustomFigure,
    metric: &MetricDescription,
    points: &[(f64, &TrialGroup)],
    offset: Option<f64>,
) -> TrialCurve {
    let mut curve = TrialCurve::default();
    for (x, group) in points {
        let x = x + offset.unwrap_or(0.0);
        let is_valid = group.counts.flaw.is_none();
        if figure.intervals {
            curve.push_interval(x, metric, &group.values, is_valid);
        } else {
            curve.push(x, &group.values, is_valid);
        }
        if offset.is_some() {
            curve.push_gap(x);
        }
    }
    curve
}

/// Says how many of the drawn values lie beyond the y axis, as they are drawn at its ends.
fn mark_cut_off<'a>(
    y: &mut Axis,
    figure: &CustomFigure,
    groups: impl Iterator<Item = &'a TrialValues>,
) {
    let (noun, drawn): (&str, Vec<f64>) = if figure.intervals {
        (
            "mean",
            groups
                .filter_map(|values| Some(values.estimate()?.mean))
                .collect(),
        )
    } else {
        ("trial", groups.flat_map(TrialValues::values).collect())
    };
    let visible = y.ends.0..=y.ends.1;
    let count = drawn
        .iter()
        .filter(|value| !visible.contains(*value))
        .count();
    if count > 0 {
        y.title = format!("{}; {} cut off", y.title, counted(count, noun));
    }
}

/// Returns the kinds of request that a figure shows separately.
pub(super) fn requests<'a>(description: &'a RunDescription, figure: &CustomFigure) -> &'a [String] {
    let is_swept = (description.points.get(1))
        .is_some_and(|point| point.varied.iter().any(|(label, _)| label == REQUEST));
    match description.points[0].kind_sections().by_request() {
        Some(by_request) if figure.names(REQUEST) && !is_swept => by_request.kinds,
        _ => &[],
    }
}

fn samples<'a>(results: &'a RunResults, figure: &CustomFigure) -> Vec<TrialGroup<'a>> {
    let points = &results.description.points;
    let mut keys: Vec<(Option<&str>, String)> = requests(results.description, figure)
        .iter()
        .map(|request| (Some(request.as_str()), format!("{} of {request}", figure.y)))
        .collect();
    if keys.is_empty() {
        keys.push((None, figure.y.clone()));
    }
    let mut samples = Vec::new();
    for index in (1..points.len()).chain([0]) {
        if index == 0 && points.len() > 1 && !extends_a_line(results, &figure.x) {
            continue;
        }
        let point = &points[index];
        let topologies: Vec<Option<usize>> = if figure.names(TOPOLOGY) {
            (0..point.topologies.len()).map(Some).collect()
        } else {
            vec![None]
        };
        let strategies = point.strategies.iter().enumerate();
        let series = strategies.flat_map(|strategy| keys.iter().map(move |key| (strategy, key)));
        for ((strategy, description), (request, key)) in series {
            let values = results.cells(index, strategy, key);
            for topology in &topologies {
                let mut coordinates = BTreeMap::from([(STRATEGY, description.name.as_str())]);
                coordinates.extend(request.map(|request| (REQUEST, request)));
                coordinates.extend(
                    topology.map(|topology| (TOPOLOGY, point.topologies[topology].name.as_str())),
                );
                coordinates.extend(
                    results
                        .values(index)
                        .iter()
                        .map(|(label, value)| (label.as_str(), value.as_str())),
                );
                samples.push(TrialGroup {
                    coordinates,
                    strategy,
                    values: topology.map_or_else(|| values.clone(), |topology| values.on(topology)),
                    missing_values: results.absent(index, strategy, key, *topology),
                    counts: results.counts(index, strategy, key, *topology),
                });
            }
        }
    }
    samples.retain(|sample| {
        figure
            .at
            .iter()
            .all(|(name, values)| values.iter().any(|value| value == sample.get(name)))
    });
    samples
}

/// Returns `true` if the plan as written adds a data point to a curve over the sweep. It does if
/// its `x` is a number that is not swept and its other values match a sweep point.
pub(super) fn extends_a_line(results: &RunResults, x: &str) -> bool {
    let swept = &results.description.points[1..];
    let written = results.values(0);
    let Some(axis) = written.iter().position(|(label, _)| label == x) else {
        return false;
    };
    let texts: Vec<&str> = [written]
        .into_iter()
        .chain(swept.iter().map(|point| &point.varied[..]))
        .filter_map(|values| Some(values.get(axis)?.1.as_str()))
        .collect();
    NumericSweepValues::parse(&texts)
        .is_some_and(|numbers| !numbers.values[1..].contains(&numbers.values[0]))
        && swept.iter().any(|point| {
            written
                .iter()
                .all(|value| value.0 == x || point.varied.contains(value))
        })
}

/// Returns the values of a dimension, in the order of the plan.
fn values<'a>(groups: &[TrialGroup<'a>], dimension: &str) -> Vec<&'a str> {
    let mut values = Vec::new();
    for value in groups.iter().map(|sample| sample.get(dimension)) {
        if !values.contains(&value) {
            values.push(value);
        }
    }
    values
}

/// Returns the dimensions that distinguish lines, with their values. The dimensions that the figure
/// names come first, followed by all others that vary.
fn series<'a>(figure: &'a CustomFigure, groups: &[TrialGroup<'a>]) -> Vec<(&'a str, Vec<&'a str>)> {
    let mut names: Vec<&str> = figure.series.iter().map(String::as_str).collect();
    let all = groups
        .first()
        .into_iter()
        .flat_map(|group| group.coordinates.keys().copied());
    for name in [STRATEGY].into_iter().chain(all) {
        let is_taken =
            names.contains(&name) || name == figure.x || figure.panels.as_deref() == Some(name);
        if !is_taken && values(groups, name).len() > 1 {
            names.push(name);
        }
    }
    if names.is_empty() && figure.x != STRATEGY {
        names.push(STRATEGY);
    }
    names
        .into_iter()
        .map(|name| (name, values(groups, name)))
        .collect()
}

/// Returns a line without points for `group`. `key` holds the index of the sample's value in each
/// dimension of `series`.
fn line(group: &TrialGroup, series: &[(&str, Vec<&str>)], key: &[usize]) -> Line {
    // A strategy has the same colour in all figures.
    let colour = match series.first() {
        Some((STRATEGY, _)) => group.strategy,
        _ => key.first().copied().unwrap_or(0),
    };
    let dashes = series
        .iter()
        .zip(key)
        .skip(1)
        .fold(0, |dashes, ((_, values), index)| {
            dashes * values.len() + index
        });
    let labels: Vec<String> = series
        .iter()
        .map(|(name, _)| label(name, group.get(name)))
        .collect();
    Line {
        pattern: (series.len() > 1).then_some(dashes),
        ..Line::new(labels.join(", "), colour, Vec::new())
    }
}

/// Lists colours and dash patterns separately in the legend, if they stand for two dimensions and
/// this takes fewer entries.
fn shorten_legend(lines: &mut Vec<Line>, series: &[(&str, Vec<&str>)]) {
    /// Index of dark grey in the colour palette.
    const NEUTRAL: usize = 6;
    let [(first, colours), (second, dashes)] = series else {
        return;
    };
    let has_all = lines.len() == colours.len() * dashes.len();
    if !has_all || lines.len() <= colours.len() + dashes.len() {
        return;
    }
    let mut keys = Vec::new();
    for (group, value) in lines.chunks_mut(dashes.len()).zip(colours) {
        for line in &mut group[1..] {
            line.name.clear();
        }
        group[0].name = label(first, value);
    }
    for (index, value) in dashes.iter().enumerate() {
        keys.push(Line {
            pattern: Some(index),
            ..Line::new(label(second, value), NEUTRAL, Vec::new())
        });
    }
    lines.extend(keys);
}

fn label(dimension: &str, value: &str) -> String {
    match dimension {
        STRATEGY | TOPOLOGY => value.to_owned(),
        _ => format!("{dimension} {value}"),
    }
}
