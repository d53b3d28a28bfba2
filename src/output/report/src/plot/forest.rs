//! Forest plots: one row for each change, with its interval, its tolerance and its verdict.

use super::PAGE_WIDTH;
use super::axes::{Axis, PlotArea};
use super::heading::{Heading, MARGIN};
use super::legend::BOUND;
use super::svg::{AXIS, FAINT, GREY, INK, SvgNumber, SvgWriter, TICK, TICK_SIZE};
use super::text_layout::{width, wrap_whole};
use crate::palette::Rgb;

const ROW: f64 = 18.0;
/// Height of a panel's title.
const TITLE: f64 = 28.0;
const MAX_NAME_WIDTH: f64 = 320.0;
/// Line spacing of a row's name.
const NAME_LINE: f64 = TICK_SIZE * 1.15;
const VERDICT_WIDTH: f64 = 90.0;
const ALARM: Rgb = Rgb(190, 70, 0);

/// Rows that share one axis.
#[derive(Debug, Clone, PartialEq)]
pub struct ForestPanel {
    pub title: String,
    pub x: Axis,
    pub rows: Vec<ForestRow>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct ForestRow {
    pub name: String,
    pub value: Option<f64>,
    pub interval: Option<(f64, f64)>,
    pub tolerance: Option<f64>,
    pub verdict: &'static str,
    pub is_alarm: bool,
}

/// Renders the panels below each other as SVG.
pub fn forest(title: &str, subtitle: &[String], panels: &[ForestPanel]) -> String {
    let heading = Heading::new(title, subtitle, PAGE_WIDTH);
    let names = panels
        .iter()
        .flat_map(|panel| &panel.rows)
        .map(|row| width(&row.name, TICK_SIZE))
        .fold(0.0, f64::max);
    let height = |panel: &ForestPanel| TITLE + ROW + panel.rows.iter().map(row_height).sum::<f64>();
    let mut top = heading.bottom();
    let mut svg = SvgWriter::new(
        PAGE_WIDTH,
        top + panels.iter().map(height).sum::<f64>() + MARGIN,
    );
    heading.draw(&mut svg);
    for panel in panels {
        let area = PlotArea {
            left: MARGIN + names.min(MAX_NAME_WIDTH) + 8.0,
            right: PAGE_WIDTH - MARGIN - VERDICT_WIDTH,
            top: top + TITLE,
            bottom: top + height(panel) - ROW,
            x: &panel.x,
            y: &panel.x,
        };
        svg.text((area.left, area.top - 6.0), AXIS, &panel.title);
        svg.line(
            (area.x(0.0), area.top),
            (area.x(0.0), area.bottom),
            GREY,
            "",
        );
        let mut y = area.top + ROW / 2.0;
        for row in &panel.rows {
            draw_row(&mut svg, &area, y, row);
            y += row_height(row);
        }
        area.draw_ticks(&mut svg);
        area.draw_x_labels(&mut svg);
        top += height(panel);
    }
    svg.finish(title)
}

fn name_lines(row: &ForestRow) -> Vec<String> {
    wrap_whole(&row.name, TICK_SIZE, MAX_NAME_WIDTH)
}

fn row_height(row: &ForestRow) -> f64 {
    ROW + NAME_LINE * name_lines(row).len().saturating_sub(1) as f64
}

fn draw_row(svg: &mut SvgWriter, area: &PlotArea, y: f64, row: &ForestRow) {
    let colour = if row.is_alarm { ALARM } else { INK };
    svg.line((area.left, y), (area.right, y), FAINT, "");
    for (index, line) in name_lines(row).iter().enumerate() {
        let at = (area.left - 8.0, y + NAME_LINE * index as f64);
        svg.label(at, TICK.end(), line);
    }
    svg.label((area.right + 8.0, y), TICK.colour(colour), row.verdict);
    if let Some(tolerance) = row.tolerance {
        let x = area.x(tolerance);
        svg.line((x, y - ROW / 2.0), (x, y + ROW / 2.0), ALARM, BOUND);
    }
    if let Some((low, high)) = row.interval {
        svg.line(
            (area.x(low), y),
            (area.x(high), y),
            colour,
            "stroke-width=\"2\"",
        );
    }
    if let Some(value) = row.value {
        svg.raw(format_args!(
            "<circle cx=\"{}\" cy=\"{}\" r=\"3.5\" fill=\"{colour}\"/>",
            SvgNumber(area.x(value)),
            SvgNumber(y)
        ));
    }
}
