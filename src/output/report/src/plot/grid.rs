//! Plots a metric over two parameters as SVG: one grid per category on a shared scale, and a grid
//! of the best category per cell.

use super::PageFormat;
use super::axes::{Axis, AxisScale};
use super::heading::{Heading, MARGIN};
use super::legend::{Legend, LegendSymbol, SCALE_HEIGHT, areas, draw_scale};
use super::svg::{AXIS, AXIS_SIZE, GREY, Point, SvgWriter, TICK, TICK_SIZE};
use super::text_layout::{cut, cut_path, width};
use crate::Rgb;
use crate::number_format::number;
use crate::palette::{category, sequential};

const CELL: (f64, f64) = (54.0, 32.0);
const PANEL_GAP: f64 = 34.0;
/// Maximum page width, which limits the number of panels per row.
const MAX_WIDTH: f64 = 980.0;
const MIN_WIDTH: f64 = 480.0;
/// Height of a panel's title.
const HEAD: f64 = 24.0;
const MAX_NAME_WIDTH: f64 = 110.0;
const EMPTY: Rgb = Rgb(242, 242, 242);

#[derive(Debug, Clone, PartialEq)]
pub struct GridChart {
    pub title: String,
    /// Subtitle parts: the description and the sample size.
    pub subtitle: Vec<String>,
    /// The horizontal axis: its title and the label of each column.
    pub x: (String, Vec<String>),
    /// The vertical axis: its title and the label of each row, from the bottom up.
    pub y: (String, Vec<String>),
    /// The colour scale, titled with the metric and its unit.
    pub scale: Axis,
    /// The panels, each with a title and its cells in row-major order from the bottom row.
    pub panels: Vec<(String, Vec<GridCell>)>,
    /// Names of the categories of [`GridCell::Best`].
    pub categories: Vec<String>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum GridCell {
    /// A value; `None` if unknown.
    Number(Option<f64>),
    /// No category is better than another.
    Even,
    /// The best category. The cell is hatched if the result is uncertain.
    Best {
        category: usize,
        /// True if the lead over the second-best category is significant: its confidence interval
        /// excludes zero.
        sure: bool,
    },
}

/// Sizes of a panel and the page.
struct GridLayout {
    columns: usize,
    /// Width of the labels to the left of a panel.
    names: f64,
    cells: Point,
    panel: Point,
    page: f64,
}

impl GridLayout {
    /// Returns the width available for a panel's title: up to the next panel's title, or to the
    /// page's edge.
    fn title_width(&self, panel: usize) -> f64 {
        let column = panel % self.columns;
        let left = MARGIN + column as f64 * (self.panel.0 + PANEL_GAP) + self.names;
        self.panel.0.min(self.page - left)
    }

    fn new(picture: &GridChart, format: PageFormat) -> Self {
        let names = picture
            .y
            .1
            .iter()
            .map(|name| width(name, TICK_SIZE))
            .fold(0.0, f64::max)
            .min(MAX_NAME_WIDTH);
        let names = (AXIS_SIZE + 20.0 + names).ceil();
        let grid_width = picture.x.1.len() as f64 * CELL.0;
        let grid_height = picture.y.1.len() as f64 * CELL.1;
        let panel = (
            names + grid_width,
            HEAD + grid_height + 16.0 + TICK_SIZE + AXIS_SIZE,
        );
        let widest = if format == PageFormat::default() {
            MAX_WIDTH
        } else {
            format.width
        };
        let available = widest - 2.0 * MARGIN + PANEL_GAP;
        #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // a few panels
        let columns = (available / (panel.0 + PANEL_GAP)) as usize;
        let columns = columns.clamp(1, picture.panels.len().max(1));
        let total_width = columns as f64 * (panel.0 + PANEL_GAP) - PANEL_GAP + 2.0 * MARGIN;
        Self {
            columns,
            names,
            cells: (grid_width, grid_height),
            panel,
            page: total_width.max(MIN_WIDTH.min(format.width)).ceil(),
        }
    }
}

impl GridChart {
    pub(super) fn draw(&self, format: PageFormat) -> String {
        let layout = GridLayout::new(self, format);
        let heading = Heading::on(format.with_width(layout.page), &self.title, &self.subtitle);
        let mut keys: Vec<_> = areas(&self.categories).collect();
        for (_, name) in &mut keys {
            name.insert_str(0, "best: ");
        }
        if !keys.is_empty() {
            let open = LegendSymbol::Area("url(#open)".to_owned());
            keys.push((open, "hatched: uncertain".to_owned()));
        }
        let legend = Legend::new(keys, layout.page - 2.0 * MARGIN);
        let scale_top = heading.bottom() + 14.0;
        let legend_top = scale_top + SCALE_HEIGHT;
        let top = (legend_top + legend.height() + 8.0).ceil();
        let rows = self.panels.len().div_ceil(layout.columns) as f64;
        let height = top + rows * (layout.panel.1 + 16.0) + MARGIN - 8.0;
        let mut svg = SvgWriter::new(layout.page, height);
        svg.raw(
        "<defs><pattern id=\"open\" width=\"6\" height=\"6\" patternUnits=\"userSpaceOnUse\">\
         <rect width=\"6\" height=\"6\" fill=\"#ffffff\"/>\
         <path d=\"M-1 1L1 -1M0 6L6 0M5 7L7 5\" stroke=\"#8c8c8c\" stroke-width=\"1\"/></pattern></defs>",
    );
        heading.draw(&mut svg);
        let available = layout.page - 2.0 * MARGIN;
        draw_scale(&mut svg, &self.scale, (MARGIN, scale_top), available);
        legend.draw(&mut svg, (MARGIN, legend_top));
        for (number, (name, cells)) in self.panels.iter().enumerate() {
            let x = MARGIN + (number % layout.columns) as f64 * (layout.panel.0 + PANEL_GAP);
            let y = top + (number / layout.columns) as f64 * (layout.panel.1 + 16.0);
            let name = cut(name, AXIS_SIZE, layout.title_width(number));
            svg.text((x + layout.names, y + 15.0), AXIS, &name);
            draw_axes(&mut svg, self, &layout, (x, y + HEAD));
            draw_cells(&mut svg, self, cells, (x + layout.names, y + HEAD));
            svg.frame((x + layout.names, y + HEAD), layout.cells, "none");
        }
        svg.finish(&self.title)
    }
}

/// Draws a panel's tick labels and axis titles.
fn draw_axes(svg: &mut SvgWriter, picture: &GridChart, layout: &GridLayout, (x, top): Point) {
    let left = x + layout.names;
    let bottom = top + layout.cells.1;
    for (step, text) in picture.y.1.iter().enumerate() {
        let middle = bottom - (step as f64 + 0.5) * CELL.1;
        svg.label(
            (left - 6.0, middle),
            TICK.end(),
            &cut(text, TICK_SIZE, MAX_NAME_WIDTH),
        );
    }
    let below = bottom + 6.0 + TICK_SIZE;
    for (step, text) in picture.x.1.iter().enumerate() {
        let middle = left + (step as f64 + 0.5) * CELL.0;
        svg.text(
            (middle, below),
            TICK.middle(),
            &cut(text, TICK_SIZE, CELL.0 - 4.0),
        );
    }
    // Truncate to the panel, so that the title does not overlap its neighbours'.
    let title = cut_path(&picture.x.0, AXIS_SIZE, layout.cells.0 + PANEL_GAP - 6.0);
    let middle = left + layout.cells.0 / 2.0;
    svg.text((middle, below + 7.0 + AXIS_SIZE), AXIS.middle(), &title);
    let title = cut_path(&picture.y.0, AXIS_SIZE, layout.cells.1 + 48.0);
    let beside = (x + AXIS_SIZE * 0.8, top + layout.cells.1 / 2.0);
    svg.text(beside, AXIS.middle().rotated(-90.0), &title);
}

fn draw_cells(svg: &mut SvgWriter, picture: &GridChart, cells: &[GridCell], (left, top): Point) {
    let columns = picture.x.1.len();
    let rows = picture.y.1.len();
    for (number, cell) in cells.iter().enumerate().take(columns * rows) {
        let x = left + (number % columns) as f64 * CELL.0;
        let y = top + (rows - 1 - number / columns) as f64 * CELL.1;
        let (fill, style, text) = match cell {
            GridCell::Number(Some(value)) if value.is_finite() => {
                let colour = sequential(picture.scale.share(*value));
                let is_percent = picture.scale.spacing == AxisScale::Percent;
                (
                    colour,
                    TICK.colour(colour.text_colour()),
                    format_value(*value, is_percent),
                )
            }
            GridCell::Number(_) => (EMPTY, TICK.colour(GREY), "–".to_owned()),
            GridCell::Even => (EMPTY, TICK.colour(GREY), "=".to_owned()),
            GridCell::Best { category: best, .. } => (category(*best), TICK, String::new()),
        };
        let extra =
            format_args!("class=\"cell\" fill=\"{fill}\" stroke=\"#ffffff\" stroke-width=\"1\"");
        svg.rect((x, y), CELL, extra);
        if matches!(cell, GridCell::Best { sure: false, .. }) {
            let size = (CELL.0 - 20.0, CELL.1 - 16.0);
            svg.rect((x + 10.0, y + 8.0), size, "fill=\"url(#open)\"");
        }
        if !text.is_empty() {
            svg.label((x + CELL.0 / 2.0, y + CELL.1 / 2.0), style.middle(), &text);
        }
    }
}

fn format_value(value: f64, is_percent: bool) -> String {
    match value.abs() {
        _ if is_percent => number(value * 100.0, 0, false),
        99.5.. => number(value, 0, false),
        9.95.. => number(value, 1, false),
        _ => number(value, 2, false),
    }
}
