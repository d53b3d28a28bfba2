//! Draws a metric over one dimension of a run, with the others as series or panels.
//!
//! The dimensions are the strategy, the topology, the kind of request and each swept value.
//! Topologies and requests are pooled unless the figure names them.

use std::collections::BTreeMap;

use super::omitted_data_marks::{IncompleteChartPoints, separate};
use super::page_blocks::{capital, figure, heights, is_wide, mean_point, picture, share_axis};
use super::results::{MissingValues, RunResults};
use super::sweep_values::NumericSweepValues;
use super::trial_counts::TrialCounts;
use crate::plan::{AxisScaleDocument, CustomFigure, REQUEST, STRATEGY, TOPOLOGY};
use crate::plural::counted;
use crate::run::{MetricDescription, RunDescription};
use crate::trial_outcome::limits;
use longhaul_report::page::Block;
use longhaul_report::plot::{Axis, AxisScale, Line, LineChart, LinePoint, mixed_category};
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
pub(super) fn with_panels(results: &RunResults) -> Vec<(String, Vec<LineChart>)> {
    results
        .metadata
        .metadata
        .figures
        .iter()
        .map(|figure| (figure.name.clone(), charts(results, figure)))
        .filter(|(_, charts)| charts.len() > 1)
        .collect()
}

/// Returns a page block for each panel of a figure.
pub(super) fn blocks(results: &RunResults, wanted: &CustomFigure) -> Vec<Block> {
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
            figure(
                &name,
                format!(
                    "{}; bars are 95 % intervals of the mean.",
                    chart.title.replace('\n', ", ")
                ),
                chart,
            )
        })
        .collect()
}

/// Returns a chart for each panel. All have the same axes.
pub(super) fn charts(results: &RunResults, figure: &CustomFigure) -> Vec<LineChart> {
    let Some(metric) = results.metric(&figure.y) else {
        return Vec::new();
    };
    let groups = samples(results, figure);
    let (x, positions) = x_axis(figure, values(&groups, &figure.x));
    let series = series(figure, &groups);
    let panel = figure.panels.as_deref().unwrap_or_default();
    let title = figure
        .title
        .clone()
        .unwrap_or_else(|| format!("{} versus {}", capital(&metric.what), figure.x))
        .replace('\n', " ");
    let mut subtitle: Vec<String> = figure
        .at
        .iter()
        .filter(|(name, _)| values(&groups, name).len() == 1)
        .map(|(name, at)| label(name, &at[0]))
        .collect();
    let sample = if figure.names(TOPOLOGY) {
        results.interval_words_for(1)
    } else {
        results.interval_words()
    };
    subtitle.extend([
        format!("mean over {sample}"),
        "bar: 95 % interval".to_owned(),
    ]);

    let mut charts = Vec::new();
    for value in values(&groups, panel) {
        let mut lines: BTreeMap<Vec<usize>, Line> = BTreeMap::new();
        let mut gaps: BTreeMap<Vec<usize>, (f64, String)> = BTreeMap::new();
        let mut omissions = IncompleteChartPoints::default();
        for group in groups.iter().filter(|sample| sample.get(panel) == value) {
            let key: Vec<usize> = series
                .iter()
                .map(|(name, values)| {
                    values
                        .iter()
                        .position(|value| *value == group.get(name))
                        .unwrap_or(0)
                })
                .collect();
            let line = lines
                .entry(key.clone())
                .or_insert_with(|| line(group, &series, &key));
            let x = positions[group.get(&figure.x)];
            omissions.add(x, &line.name, group.counts);
            line.points.push(mean_point(
                x,
                &group.values,
                limits(&metric.name, metric.unit),
            ));
            if let Some(missing_values) = group.missing_values
                && gaps.get(&key).is_none_or(|(first, _)| x < *first)
            {
                gaps.insert(key, (x, format!("{}: {}", line.name, missing_values.label)));
            }
        }
        let mut lines: Vec<Line> = lines.into_values().collect();
        for line in &mut lines {
            line.points.sort_by(|a, b| a.at.0.total_cmp(&b.at.0));
        }
        if matches!(x.spacing, AxisScale::Steps(_)) {
            separate(&mut lines);
        }
        shorten_legend(&mut lines, &series);
        let mut chart = picture(
            &title,
            subtitle.clone(),
            (x.clone(), Axis::percent("")),
            lines,
        );
        if !panel.is_empty() {
            chart.title = format!("{title}\n{}", label(panel, value));
        }
        chart.events = gaps.into_values().chain(omissions.events()).collect();
        chart.signs = true;
        charts.push(chart);
    }
    let points: Vec<LinePoint> = charts
        .iter()
        .flat_map(|chart| &chart.lines)
        .flat_map(|line| line.points.clone())
        .collect();
    let mut y = y_axis(figure, metric, &points);
    if let Some(range) = figure.y_range {
        y.ends = range;
        if range.0 <= 0.0 && y.spacing == AxisScale::Log {
            y.spacing = AxisScale::Even;
        }
    }
    for chart in &mut charts {
        chart.y = y.clone();
        mark_cut_off(chart);
    }
    charts
}

/// Says how many means lie beyond the y axis, as they are drawn at its ends.
fn mark_cut_off(chart: &mut LineChart) {
    let (low, high) = chart.y.ends;
    let means = heights(&chart.lines).into_iter();
    let count = means.filter(|mean| *mean < low || *mean > high).count();
    if count > 0 {
        chart.y.title = format!("{}; {} cut off", chart.y.title, counted(count, "point"));
    }
}

/// Returns the kinds of request that a figure shows separately.
pub(super) fn requests<'a>(description: &'a RunDescription, figure: &CustomFigure) -> &'a [String] {
    let is_swept = (description.points.get(1))
        .is_some_and(|point| point.varied.iter().any(|(label, _)| label == REQUEST));
    match description.points[0].facts.report().by_request() {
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
fn extends_a_line(results: &RunResults, x: &str) -> bool {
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
    Line {
        name: series
            .iter()
            .map(|(name, _)| label(name, group.get(name)))
            .collect::<Vec<_>>()
            .join(", "),
        category: if series.len() > 1 {
            mixed_category(colour, dashes)
        } else {
            colour
        },
        points: Vec::new(),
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
            name: label(second, value),
            category: mixed_category(NEUTRAL, index),
            points: Vec::new(),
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

/// Returns the x axis, and the position on it of each value in `texts`.
fn x_axis<'a>(figure: &CustomFigure, texts: Vec<&'a str>) -> (Axis, BTreeMap<&'a str, f64>) {
    let name = &figure.x;
    let Some(NumericSweepValues { values, unit }) = NumericSweepValues::parse(&texts) else {
        let axis = Axis::steps(
            figure.x_label.as_ref().unwrap_or(name),
            texts.iter().map(|text| (*text).to_owned()).collect(),
        );
        return (axis, texts.into_iter().zip((0..).map(f64::from)).collect());
    };
    let title = figure
        .x_label
        .clone()
        .unwrap_or_else(|| match unit.as_str() {
            "" => name.clone(),
            "1/s" if name.contains("per second") => name.clone(),
            unit => format!("{name} ({unit})"),
        });
    // A logarithmic axis cannot show zero.
    let is_log = values.iter().all(|value| *value > 0.0)
        && figure
            .x_scale
            .map_or(is_wide(&values), |scale| scale == AxisScaleDocument::Log);
    let axis = if is_log {
        Axis::log(&title, values.clone())
    } else {
        padded(Axis::over(&title, values.clone()))
    };
    (axis, texts.into_iter().zip(values).collect())
}

fn y_axis(figure: &CustomFigure, metric: &MetricDescription, points: &[LinePoint]) -> Axis {
    /// Minimum relative spread of the values for an axis that starts at zero. With less, the lines
    /// would look flat.
    const FLAT: f64 = 0.5;
    let title = figure.y_label.clone().unwrap_or_else(|| metric.heading());
    let points: Vec<&LinePoint> = points
        .iter()
        .filter(|point| point.at.1.is_finite())
        .collect();
    let means: Vec<f64> = points.iter().map(|point| point.at.1).collect();
    let tops = points.iter().map(|point| point.edges.1.1);
    let is_log = figure
        .y_scale
        .map_or(!metric.is_percent() && is_wide(&means), |scale| {
            scale == AxisScaleDocument::Log
        });
    if is_log && !metric.is_percent() && means.iter().all(|mean| *mean > 0.0) {
        // An interval may reach down to zero.
        return Axis::log(
            &title,
            points
                .iter()
                .map(|point| point.edges.0.1.max(point.at.1 / 2.0))
                .chain(tops),
        );
    }
    let mut tight = padded(Axis::over(
        &title,
        points
            .iter()
            .map(|point| point.edges.0.1)
            .chain(tops.clone()),
    ));
    let (low, high) = tight.ends;
    if metric.is_percent() {
        tight.spacing = AxisScale::Percent;
    }
    if means.iter().any(|mean| *mean < 0.0) || !metric.is_percent() && high - low < FLAT * high {
        return tight;
    }
    if metric.is_percent() && means.iter().all(|mean| *mean <= 1.0) {
        let lows = points.iter().map(|point| point.edges.0.1);
        return share_axis(&title, lows);
    }
    Axis::from_zero(&title, tops, metric.is_percent())
}

/// Extends an axis at both ends to leave room for the point markers.
pub(super) fn padded(mut axis: Axis) -> Axis {
    let (low, high) = axis.ends;
    let margin = 0.03 * (high - low);
    axis.ends = (low - margin, high + margin);
    axis
}
