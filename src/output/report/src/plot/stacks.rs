//! Stacked 100 % bars as SVG, in panels, with each segment shaded by a value such as its delay.

use super::PageFormat;
use super::axes::{Axis, AxisScale, PlotArea};
use super::heading::{Heading, MARGIN};
use super::legend::{SCALE_HEIGHT, draw_scale};
use super::svg::{AXIS, AXIS_SIZE, EscapedXml, Point, SvgNumber, SvgWriter, TICK, TICK_SIZE};
use super::text_layout::{cut, width, wrap_whole};
use crate::number_format::number;
use crate::palette::sequential;

const BAR: f64 = 26.0;
const BAR_GAP: f64 = 8.0;
const PANEL_HEAD: f64 = 30.0;
/// Maximum width of a line of a bar's name.
const MAX_NAME_WIDTH: f64 = 150.0;
/// Line spacing of a bar's name.
const NAME_LINE: f64 = TICK_SIZE * 1.15;

#[derive(Debug, Clone, PartialEq)]
pub struct StackedBarChart {
    pub title: String,
    /// Subtitle parts: the description and the sample size.
    pub subtitle: Vec<String>,
    /// The panels, one below the other.
    pub panels: Vec<StackPanel>,
    /// Title of the colour scale, including the unit.
    pub shade: String,
}

/// A titled group of bars.
#[derive(Debug, Clone, PartialEq)]
pub struct StackPanel {
    pub title: String,
    /// The bars, each with its name and segments.
    pub bars: Vec<(String, Vec<StackSegment>)>,
}

/// One segment of a stacked bar.
#[derive(Debug, Clone, PartialEq)]
pub struct StackSegment {
    pub name: String,
    /// The segment's fraction of the whole bar, from 0 to 1.
    pub share: f64,
    pub shade: f64,
}

impl StackedBarChart {
    pub(super) fn draw(&self, format: PageFormat) -> String {
        let bars = self.panels.iter().flat_map(|panel| &panel.bars);
        let names = bars.clone().map(|(name, _)| width(name, TICK_SIZE));
        let name_width = names
            .fold(0.0, f64::max)
            .min(MAX_NAME_WIDTH.min(format.width / 3.0));
        let name_lines = |name: &str| wrap_whole(name, TICK_SIZE, name_width + 1.0);
        let row = |name: &str| BAR.max(name_lines(name).len() as f64 * NAME_LINE);
        let left = (MARGIN + name_width + 10.0).ceil();
        let right = format.width - MARGIN - 20.0;
        let heading = Heading::on(format, &self.title, &self.subtitle);
        let scale_top = heading.bottom() + 12.0;
        let top = (scale_top + SCALE_HEIGHT).ceil();
        let heads = self.panels.len() as f64 * PANEL_HEAD;
        let rows: f64 = bars.clone().map(|(name, _)| row(name) + BAR_GAP).sum();
        let bottom = top + heads + rows;
        let x = Axis::percent("share of requests");
        let mut svg = SvgWriter::new(format.width, bottom + PlotArea::below(&x));
        heading.draw(&mut svg);
        let shades = bars.flat_map(|(_, parts)| parts).map(|part| part.shade);
        let max_shade = shades
            .filter(|shade| shade.is_finite() && *shade > 0.0)
            .reduce(f64::max)
            .unwrap_or(1.0);
        let scale = Axis {
            title: self.shade.clone(),
            ends: (0.0, max_shade),
            spacing: AxisScale::Even,
        };
        draw_scale(&mut svg, &scale, (left, scale_top), right - left);
        let mut y = top;
        for panel in &self.panels {
            let title = cut(&panel.title, AXIS_SIZE, right - MARGIN);
            svg.text((MARGIN, y + 19.0), AXIS, &title);
            y += PANEL_HEAD;
            for (name, segments) in &panel.bars {
                let middle = y + row(name) / 2.0;
                let lines = name_lines(name);
                let first = middle - NAME_LINE * (lines.len() as f64 - 1.0) / 2.0;
                for (index, line) in lines.iter().enumerate() {
                    let at = (left - 8.0, first + NAME_LINE * index as f64);
                    svg.label(at, TICK.end(), line);
                }
                draw_parts(
                    &mut svg,
                    segments,
                    max_shade,
                    (left, right),
                    middle - BAR / 2.0,
                );
                y += row(name) + BAR_GAP;
            }
        }
        let area = PlotArea {
            left,
            right,
            top: bottom,
            bottom,
            x: &x,
            y: &x,
        };
        area.draw_ticks(&mut svg);
        area.draw_x_labels(&mut svg);
        svg.finish(&self.title)
    }
}

/// Draws a bar's segments, labelling those that are wide enough.
fn draw_parts(
    svg: &mut SvgWriter,
    segments: &[StackSegment],
    max_shade: f64,
    (left, right): Point,
    y: f64,
) {
    let mut x = left;
    for part in segments.iter().filter(|part| part.share > 0.0) {
        let part_width = (right - left) * part.share.min(1.0);
        let colour = sequential(part.shade / max_shade);
        let percent = part.share * 100.0;
        let tooltip = format!("{}: {} %", part.name, number(percent, 1, false));
        let [px, py, w, h] = [x, y, part_width, BAR].map(SvgNumber);
        svg.raw(format_args!(
            "<rect class=\"part\" x=\"{px}\" y=\"{py}\" width=\"{w}\" height=\"{h}\" fill=\"{colour}\" stroke=\"#ffffff\" \
             stroke-width=\"0.8\"><title>{}</title></rect>",
            EscapedXml(&tooltip)
        ));
        let texts = [
            format!("{} {} %", part.name, number(percent, 0, false)),
            part.name.clone(),
        ];
        if let Some(text) = texts
            .iter()
            .find(|text| width(text, TICK_SIZE) + 6.0 <= part_width)
        {
            let style = TICK.middle().colour(colour.text_colour());
            svg.label((x + part_width / 2.0, y + BAR / 2.0), style, text);
        }
        x += part_width;
    }
}
