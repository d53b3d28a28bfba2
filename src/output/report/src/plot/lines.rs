//! Line charts as SVG, with bands or error bars, event markers and threshold lines.

use std::collections::BTreeMap;

use super::axes::{Axis, AxisScale, PlotArea};
use super::category_labels::CategoryLabels;
use super::chart_frame::{ChartFrame, sides};
use super::legend::LegendSymbol;
use super::pen::Pen;
use super::svg::{AXIS, AXIS_SIZE, GREY, Point, SvgWriter, TICK, TICK_SIZE, path};
use super::text_layout::{cut, width};
use super::trial_dots::draw_trials;
use super::{PageFormat, ThresholdLine};
use crate::palette::category;

const PLOT_HEIGHT: f64 = 300.0;
/// Height of a row of event labels.
const EVENT_ROW: f64 = 15.0;
/// Maximum number of rows of event labels. Events that do not fit are unlabelled.
const MAX_EVENT_ROWS: usize = 8;
/// Maximum number of events drawn; more would hide the data.
const MAX_EVENTS: usize = 100;
/// Distance below which markers hide each other.
const MARKER_SIZE: f64 = 6.0;
/// Maximum width over which the lines of a chart are moved apart.
const MAX_SPREAD: f64 = 24.0;
/// The same as a share of the plot's width, which keeps the outer markers inside the frame.
const MAX_SPREAD_SHARE: f64 = 0.05;

#[derive(Debug, Clone, PartialEq)]
pub struct LineChart {
    pub title: String,
    /// The name of this panel of a figure. It stands above the plot even without a heading.
    pub panel: Option<String>,
    /// Subtitle parts: the description, the sample size and what the bands mean.
    pub subtitle: Vec<String>,
    pub x: Axis,
    /// The y axis.
    pub y: Axis,
    pub lines: Vec<Line>,
    /// Events to mark, each with its x value and label.
    pub events: Vec<(f64, String)>,
    pub bounds: Vec<ThresholdLine>,
    /// True if markers and error bars are drawn instead of bands, which suits lines with few
    /// points.
    pub signs: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Line {
    pub name: String,
    /// The colour index.
    pub category: usize,
    /// The index of the dash pattern and marker, or `None` for those of the category.
    pub pattern: Option<usize>,
    pub style: MarkStyle,
    /// The points; a non-finite point is a gap.
    pub points: Vec<LinePoint>,
}

/// The way in which the points of a line are drawn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MarkStyle {
    Plain,
    /// A faint line with hollow markers, behind the plain lines.
    Invalid,
    /// Unconnected dots or a box for each run of points with the same x.
    Trials,
}

impl Line {
    /// Creates a plain line with the colour and pattern of `category`.
    pub fn new(name: impl Into<String>, category: usize, points: Vec<LinePoint>) -> Self {
        Self {
            name: name.into(),
            category,
            pattern: None,
            style: MarkStyle::Plain,
            points,
        }
    }

    fn pen(&self) -> Pen {
        Pen::new(self.category, self.pattern)
    }
}

/// A point of a line, with its uncertainty.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct LinePoint {
    pub at: Point,
    /// The two ends of the point's range or interval; both equal the point if it has none.
    pub edges: (Point, Point),
}

impl LinePoint {
    /// Creates a point with a confidence interval for `y`.
    pub fn upright(x: f64, y: f64, (low, high): (f64, f64)) -> Self {
        Self {
            at: (x, y),
            edges: ((x, low), (x, high)),
        }
    }

    /// Creates a point with a confidence interval for `x`.
    pub fn level(x: f64, y: f64, (low, high): (f64, f64)) -> Self {
        Self {
            at: (x, y),
            edges: ((low, y), (high, y)),
        }
    }
}

/// Renders the chart as SVG at the default page size.
pub fn lines(picture: &LineChart) -> String {
    picture.draw(PageFormat::default())
}

impl LineChart {
    /// Returns the title, followed by the name of the panel if there is one.
    pub fn full_title(&self) -> String {
        match &self.panel {
            Some(panel) => format!("{}, {panel}", self.title),
            None => self.title.clone(),
        }
    }

    fn lines_in(&self, style: MarkStyle) -> Vec<&Line> {
        self.lines
            .iter()
            .filter(|line| line.style == style)
            .collect()
    }

    pub(super) fn draw(&self, format: PageFormat) -> String {
        let height = format.height(PLOT_HEIGHT);
        let y = self.y.padded();
        let draws_events = self.events.len() <= MAX_EVENTS;
        let events = if draws_events { &self.events[..] } else { &[] };
        let names = place_events(events, &self.x, sides(&y, height, format));
        let shown = names.iter().flatten().count();
        let mut subtitle = self.subtitle.clone();
        if !draws_events {
            subtitle.push(format!("{} events not shown", self.events.len()));
        } else if shown < events.len() {
            subtitle.push(format!("{shown} of {} events are labelled", events.len()));
        }
        let rows = names.iter().flatten().map(|(_, row, _)| row + 1).max();
        let events_height = rows.unwrap_or(0) as f64 * EVENT_ROW;
        let plain = self.lines_in(MarkStyle::Plain);
        let invalid = self.lines_in(MarkStyle::Invalid);
        let invalid_key =
            (!invalid.is_empty()).then(|| (LegendSymbol::Invalid, "invalid mean".to_owned()));
        let categories = category_labels(&self.x, sides(&y, height, format));
        let below = categories
            .as_ref()
            .map_or(PlotArea::below(&self.x), |labels| {
                labels.height(&self.x.title)
            });
        let (mut svg, area) = ChartFrame {
            format,
            title: &self.title,
            subtitle: &subtitle,
            x: &self.x,
            y: &y,
            symbols: plain
                .iter()
                .filter(|line| !line.name.is_empty())
                .map(|line| {
                    (
                        LegendSymbol::Line(line.pen(), self.signs),
                        line.name.clone(),
                    )
                })
                .chain(invalid_key)
                .collect(),
            thresholds: &self.bounds,
            gap: 8.0 + events_height + if self.panel.is_some() { EVENT_ROW } else { 0.0 },
            height,
            below,
        }
        .draw();
        if let Some(panel) = &self.panel {
            let at = (
                f64::midpoint(area.left, area.right),
                area.top - events_height - 6.0,
            );
            svg.text(
                at,
                AXIS.middle(),
                &cut(panel, AXIS_SIZE, area.right - area.left),
            );
        }
        draw_events(&mut svg, &area, events, &names);

        self.draw_lines(&mut svg, &area, &plain, &invalid);
        area.draw_ticks(&mut svg);
        match categories {
            Some(labels) => labels.draw(&mut svg, area.bottom, &self.x.title),
            None => area.draw_x_labels(&mut svg),
        }
        svg.finish(&self.full_title())
    }

    fn draw_lines(&self, svg: &mut SvgWriter, area: &PlotArea, plain: &[&Line], invalid: &[&Line]) {
        let offsets = if self.signs {
            offsets(plain, area)
        } else {
            BTreeMap::new()
        };
        let area_of = |line: &Line| {
            let offset = offsets.get(&line.pen()).copied().unwrap_or(0.0);
            PlotArea {
                left: area.left + offset,
                right: area.right + offset,
                ..*area
            }
        };
        for line in self.lines_in(MarkStyle::Trials) {
            draw_trials(svg, &area_of(line), line);
        }
        for line in invalid.iter().chain(plain) {
            if self.signs {
                draw_error_bars(svg, &area_of(line), line);
            } else {
                draw_band(svg, area, line);
            }
        }
        for line in invalid {
            draw_invalid_line(svg, &area_of(line), line);
        }
        for (index, line) in plain.iter().enumerate() {
            let is_covered =
                self.signs && plain[index + 1..].iter().any(|later| covers(later, line));
            let thickness = if is_covered { 5 } else { 2 };
            draw_line(svg, &area_of(line), line, self.signs, thickness);
        }
    }
}

/// Lays out the names of a categorical axis between the plot's edges.
fn category_labels(x: &Axis, (left, right): (f64, f64)) -> Option<CategoryLabels> {
    let AxisScale::Steps(names) = &x.spacing else {
        return None;
    };
    // Each category is centred in a slot, and the outer slots may reach beyond the axis.
    let (low, high) = x.ends;
    let edge = |value: f64| left + (value - low) / (high - low) * (right - left);
    let ends = (edge(-0.5), edge(names.len() as f64 - 0.5));
    let names = names.iter().map(|name| (name.as_str(), ""));
    Some(CategoryLabels::new(names, ends))
}

/// Returns the horizontal offset of the lines of each pen, if markers or error bars would otherwise
/// hide each other.
fn offsets(lines: &[&Line], area: &PlotArea) -> BTreeMap<Pen, f64> {
    let has_overlap = (0..lines.len()).any(|index| {
        lines[..index]
            .iter()
            .any(|other| markers_overlap(lines[index], other, area))
    });
    if !has_overlap {
        return BTreeMap::new();
    }

    let gaps = (lines.len() - 1) as f64;
    let spread = MAX_SPREAD.min(MAX_SPREAD_SHARE * (area.right - area.left));
    let step = MARKER_SIZE.min(spread / gaps);
    lines
        .iter()
        .enumerate()
        .map(|(rank, line)| (line.pen(), (rank as f64 - gaps / 2.0) * step))
        .collect()
}

fn markers_overlap(a: &Line, b: &Line, area: &PlotArea) -> bool {
    a.pen() != b.pen()
        && a.points.iter().zip(&b.points).any(|(a, b)| {
            let across = area.x(a.at.0) - area.x(b.at.0);
            let down = area.y(a.at.1) - area.y(b.at.1);
            let bars_overlap = a.edges.0.1.max(b.edges.0.1) < a.edges.1.1.min(b.edges.1.1);
            across.hypot(down) < MARKER_SIZE || (across.abs() < MARKER_SIZE && bars_overlap)
        })
}

/// An event label's left edge, its row counted up from the plot, and its text.
type EventLabel = (f64, usize, String);

/// Lays out the label of each event, or `None` if it does not fit.
fn place_events(
    events: &[(f64, String)],
    x: &Axis,
    (left, right): (f64, f64),
) -> Vec<Option<EventLabel>> {
    let mut ends = [f64::NEG_INFINITY; MAX_EVENT_ROWS];
    events
        .iter()
        .map(|(at, name)| {
            let name = cut(name, TICK_SIZE, right - left);
            let label_width = width(&name, TICK_SIZE);
            let middle = left + x.share(*at) * (right - left);
            let start = (middle - label_width / 2.0).clamp(left, right - label_width);
            let row = ends.iter().position(|end| end + 10.0 <= start)?;
            ends[row] = start + label_width;
            Some((start, row, name))
        })
        .collect()
}

fn draw_events(
    svg: &mut SvgWriter,
    area: &PlotArea,
    events: &[(f64, String)],
    names: &[Option<EventLabel>],
) {
    for ((at, _), name) in events.iter().zip(names) {
        let x = area.x(*at);
        let top = name
            .as_ref()
            .map_or(area.top, |(_, row, _)| event_baseline(area, *row) + 2.0);
        svg.line((x, top), (x, area.bottom), GREY, "stroke-dasharray=\"6 3\"");
    }
    // Draw the labels last, so that other events' lines pass behind them.
    for (start, row, name) in names.iter().flatten() {
        let baseline = event_baseline(area, *row);
        let size = (width(name, TICK_SIZE), TICK_SIZE + 2.0);
        svg.rect((*start, baseline - TICK_SIZE), size, "fill=\"#ffffff\"");
        svg.text((*start, baseline), TICK.colour(GREY), name);
    }
}

fn event_baseline(area: &PlotArea, row: usize) -> f64 {
    area.top - 5.0 - EVENT_ROW * row as f64
}

/// Splits a line into segments at its non-finite points.
fn runs(line: &Line) -> impl Iterator<Item = &[LinePoint]> {
    line.points
        .split(|point| !point.at.0.is_finite() || !point.at.1.is_finite())
        .filter(|run| !run.is_empty())
}

fn draw_band(svg: &mut SvgWriter, area: &PlotArea, line: &Line) {
    for run in runs(line).filter(|run| run.iter().any(|point| point.edges.0 != point.edges.1)) {
        let outline = run
            .iter()
            .map(|point| point.edges.0)
            .chain(run.iter().rev().map(|point| point.edges.1));
        let data = path(outline.map(|(x, y)| (area.x(x), area.y(y))));
        let colour = category(line.category);
        svg.raw(format_args!(
            "<path class=\"band\" d=\"{data}z\" fill=\"{colour}\" fill-opacity=\"0.17\"/>"
        ));
    }
}

fn draw_error_bars(svg: &mut SvgWriter, area: &PlotArea, line: &Line) {
    const CAP: f64 = 3.0;
    let colour = category(line.category);
    for point in runs(line)
        .flatten()
        .filter(|point| point.edges.0 != point.edges.1)
    {
        let ends = [point.edges.0, point.edges.1].map(|(x, y)| (area.x(x), area.y(y)));
        let is_vertical = (ends[0].0 - ends[1].0).abs() <= (ends[0].1 - ends[1].1).abs();
        let (across, along) = if is_vertical { (CAP, 0.0) } else { (0.0, CAP) };
        let caps = ends.map(|(x, y)| path([(x - across, y - along), (x + across, y + along)]));
        let data = path(ends) + &caps.concat();
        svg.raw(format_args!("<path class=\"interval\" d=\"{data}\" fill=\"none\" stroke=\"{colour}\" stroke-width=\"1.2\"/>"));
    }
}

fn draw_invalid_line(svg: &mut SvgWriter, area: &PlotArea, line: &Line) {
    let colour = category(line.category);
    for run in runs(line) {
        let points = run
            .iter()
            .map(|point| (area.x(point.at.0), area.y(point.at.1)));
        let data = path(points.clone());
        svg.raw(format_args!(
            "<path class=\"invalid\" d=\"{data}\" fill=\"none\" stroke=\"{colour}\" \
             stroke-opacity=\"0.35\"/>"
        ));
        for at in points {
            line.pen().draw_hollow_marker(svg, at);
        }
    }
}

/// Returns `true` if lines of different colours share a segment.
fn covers(upper: &Line, lower: &Line) -> bool {
    let mut segments = upper.points.windows(2).zip(lower.points.windows(2));
    category(upper.category) != category(lower.category)
        && segments.any(|(a, b)| a[0].at == b[0].at && a[1].at == b[1].at)
}

fn draw_line(svg: &mut SvgWriter, area: &PlotArea, line: &Line, signs: bool, thickness: u8) {
    let colour = category(line.category);
    let dash = line.pen().dash();
    for run in runs(line) {
        let points = run
            .iter()
            .map(|point| (area.x(point.at.0), area.y(point.at.1)));
        let data = path(points.clone());
        svg.raw(format_args!(
            "<path class=\"line\" d=\"{data}\" fill=\"none\" stroke=\"{colour}\" \
             stroke-width=\"{thickness}\" stroke-linejoin=\"round\" {dash}/>"
        ));
        for at in points.filter(|_| signs) {
            line.pen().draw_marker(svg, at);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_moved_apart_only_if_their_marks_overlap() {
        let axis = Axis::over("value", [0.0, 100.0]);
        let area = PlotArea {
            left: 0.0,
            right: 200.0,
            top: 0.0,
            bottom: 100.0,
            x: &axis,
            y: &axis,
        };
        let offsets_at = |heights: [f64; 2], range| {
            let lines = [0, 1].map(|category| {
                let point = LinePoint::upright(50.0, heights[category], range);
                Line::new("", category, vec![point])
            });
            let offsets = offsets(&lines.each_ref(), &area);
            let of_lines = lines.iter().filter_map(|line| offsets.get(&line.pen()));
            of_lines.copied().collect::<Vec<_>>()
        };
        assert_eq!(offsets_at([40.0, 41.0], (0.0, 0.0)), [-3.0, 3.0]);
        assert_eq!(offsets_at([40.0, 60.0], (30.0, 70.0)), [-3.0, 3.0]);
        assert_eq!(offsets_at([40.0, 60.0], (0.0, 0.0)), [] as [f64; 0]);
    }
}
