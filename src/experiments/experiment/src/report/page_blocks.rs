//! Shared building blocks for report pages and plots.

use longhaul_report::page::{Block, Cell, PageFigure, PageTable, Section};
use longhaul_report::plot::{Axis, Bar, Line, LineChart, Picture};

pub(super) fn section(title: &str, blocks: Vec<Block>) -> Section {
    Section {
        title: title.to_owned(),
        blocks,
    }
}

pub fn table(caption: impl Into<String>, head: &[&str], rows: Vec<Vec<Cell>>) -> PageTable {
    PageTable {
        caption: caption.into(),
        head: head.iter().map(|&name| name.to_owned()).collect(),
        rows,
    }
}

/// Returns a figure block with its file name and caption.
pub fn figure(name: &str, caption: String, picture: impl Into<Picture>) -> Block {
    Block::Figure(Box::new(PageFigure {
        name: name.to_owned(),
        caption,
        picture: picture.into(),
    }))
}

/// Returns a line chart without event markers or bound lines.
pub fn picture(
    title: &str,
    subtitle: Vec<String>,
    (x, y): (Axis, Axis),
    lines: Vec<Line>,
) -> LineChart {
    LineChart {
        title: title.to_owned(),
        panel: None,
        subtitle,
        x,
        y,
        lines,
        events: Vec::new(),
        bounds: Vec::new(),
        signs: false,
    }
}

/// Returns the y values of all points.
pub fn heights(lines: &[Line]) -> Vec<f64> {
    lines
        .iter()
        .flat_map(|line| &line.points)
        .map(|point| point.at.1)
        .collect()
}

/// Returns the upper end of each point's range.
pub fn tops(lines: &[Line]) -> Vec<f64> {
    lines
        .iter()
        .flat_map(|line| &line.points)
        .map(|point| point.edges.1.1)
        .collect()
}

/// Returns the minimum and maximum of non-negative values.
pub fn extent(values: impl IntoIterator<Item = f64>) -> (f64, f64) {
    values
        .into_iter()
        .fold((f64::INFINITY, 0.0), |(low, high), value| {
            (value.min(low), value.max(high))
        })
}

/// Returns an axis that ends at 100 %. It starts near the lowest of `shares` if all are high, as
/// their lines would otherwise merge at the top.
pub fn share_axis(title: &str, shares: impl IntoIterator<Item = f64>) -> Axis {
    const STARTS: [f64; 6] = [0.99, 0.98, 0.95, 0.9, 0.8, 0.5];
    let lowest = shares.into_iter().fold(f64::NAN, f64::min);
    let start = STARTS.into_iter().find(|start| *start < lowest);
    Axis {
        ends: (start.unwrap_or(0.0), 1.0),
        ..Axis::percent(title)
    }
}

/// Returns the y values that a bar's axis must cover: its per-trial dots and the top of its
/// error bar.
pub(super) fn marks(bar: &Bar) -> Vec<f64> {
    let interval = bar.interval.map(|(_, high)| high);
    bar.dots.iter().copied().chain(interval).collect()
}

/// Capitalizes the first letter.
pub fn capital(text: &str) -> String {
    let mut chars = text.chars();
    chars.next().map_or_else(String::new, |first| {
        first.to_uppercase().chain(chars).collect()
    })
}

/// Ratio of largest to smallest value above which an axis is logarithmic.
const WIDE: f64 = 30.0;

/// Returns a logarithmic axis if `values` span orders of magnitude, and otherwise a linear axis
/// that starts at zero.
pub fn wide_axis(title: &str, values: impl IntoIterator<Item = f64>) -> Axis {
    let values: Vec<f64> = values
        .into_iter()
        .filter(|value| value.is_finite())
        .collect();
    if is_wide(&values) {
        Axis::log(title, values)
    } else {
        Axis::from_zero(title, values, false)
    }
}

/// Returns `true` if the numbers span orders of magnitude.
pub(super) fn is_wide(values: &[f64]) -> bool {
    let positive = values.iter().copied().filter(|value| *value > 0.0);
    positive.clone().fold(0.0, f64::max) > WIDE * positive.fold(f64::INFINITY, f64::min)
}
