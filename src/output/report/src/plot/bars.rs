//! Bar charts as SVG, optionally grouped, with error bars and individual values as dots.

use super::axes::{Axis, PlotArea};
use super::category_labels::CategoryLabels;
use super::chart_frame::{ChartFrame, sides};
use super::legend::{LegendSymbol, areas};
use super::svg::{GREY, INK, Point, SvgNumber, SvgWriter, TICK, TICK_SIZE};
use super::text_layout::{width, words_fit, wrap};
use super::{PageFormat, ThresholdLine};
use crate::palette::category;

const PLOT_HEIGHT: f64 = 280.0;
const MAX_BAR: f64 = 64.0;
/// Distance between a bar's label and the highest point drawn for that bar.
const LABEL_GAP: f64 = 7.0;

#[derive(Debug, Clone, PartialEq)]
pub struct BarChart {
    pub title: String,
    /// Subtitle parts: the description, the sample size and what the error bars mean.
    pub subtitle: Vec<String>,
    /// The y axis.
    pub y: Axis,
    /// The x axis title; may be empty.
    pub x: String,
    /// The bar groups, from left to right.
    pub groups: Vec<BarGroup>,
    /// Category names for the legend, if groups have more than one bar.
    pub categories: Vec<String>,
    pub bounds: Vec<ThresholdLine>,
}

/// A labelled group of adjacent bars.
#[derive(Debug, Clone, PartialEq)]
pub struct BarGroup {
    pub name: String,
    pub bars: Vec<Bar>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Bar {
    /// The bar's colour index.
    pub category: usize,
    /// The bar's height; `None` if there is no value.
    pub value: Option<f64>,
    /// False for an invalid mean, which is drawn hollow.
    pub is_valid: bool,
    /// The ends of the error bar.
    pub interval: Option<(f64, f64)>,
    pub dots: Vec<f64>,
    /// The bar's label. It is omitted if it has no room.
    pub text: String,
}

impl Bar {
    /// Returns the values at which something is drawn.
    fn marks(&self) -> impl Iterator<Item = f64> {
        let ends = self.interval.into_iter().flat_map(<[f64; 2]>::from);
        let dots = self.dots.iter().copied();
        self.value.into_iter().chain(ends).chain(dots)
    }
}

impl BarChart {
    pub(super) fn draw(&self, format: PageFormat) -> String {
        let height = format.height(PLOT_HEIGHT);
        let names = CategoryLabels::new(
            self.groups.iter().map(|group| (group.name.as_str(), "")),
            sides(&self.y, height, format),
        );
        let mut bars = self.groups.iter().flat_map(|group| &group.bars);
        let invalid_key = bars.any(|bar| !bar.is_valid).then(|| {
            (
                LegendSymbol::Area("none".to_owned()),
                "invalid mean".to_owned(),
            )
        });
        let (mut svg, area) = ChartFrame {
            format,
            title: &self.title,
            subtitle: &self.subtitle,
            x: &self.y,
            y: &self.y,
            symbols: areas(&self.categories).chain(invalid_key).collect(),
            thresholds: &self.bounds,
            gap: 26.0,
            height,
            below: names.height(&self.x),
        }
        .draw();
        for (index, group) in self.groups.iter().enumerate() {
            draw_group(&mut svg, &area, group, (names.middle(index), names.slot));
        }
        let bottom = area.bottom;
        svg.line(
            (area.left, bottom),
            (area.right, bottom),
            INK,
            "stroke-width=\"1\"",
        );
        names.draw(&mut svg, bottom, &self.x);
        svg.finish(&self.title)
    }
}

fn draw_group(svg: &mut SvgWriter, area: &PlotArea, group: &BarGroup, (middle, slot): (f64, f64)) {
    let count = group.bars.len().max(1) as f64;
    let bar_width = (slot * 0.82 / count).min(MAX_BAR);
    // All labels of a group have the same direction. A single bar has space for two lines.
    let (available, max_lines) = if group.bars.len() > 1 {
        (bar_width - 3.0, 1)
    } else {
        (slot - 3.0, 2)
    };
    let labels_fit = group.bars.iter().all(|bar| {
        wrap(&bar.text, TICK_SIZE, available).len() <= max_lines
            && words_fit(&bar.text, TICK_SIZE, available)
    });
    let mut x = middle - bar_width * count / 2.0;
    for bar in &group.bars {
        draw_bar(svg, area, bar, (x, bar_width));
        let middle = x + bar_width / 2.0;
        let mut y = area.y(bar.marks().fold(0.0, f64::max)) - LABEL_GAP;
        let has_label = !bar.text.is_empty() && (labels_fit || bar_width >= TICK_SIZE);
        if has_label && labels_fit {
            for line in wrap(&bar.text, TICK_SIZE, available).iter().rev() {
                svg.text_with_halo((middle, y), TICK.middle(), line);
                y -= TICK_SIZE * 1.2;
            }
        } else if has_label {
            draw_vertical_label(svg, area, (middle, y), bar);
        } else if !bar.value.is_some_and(f64::is_finite) {
            svg.text((middle, area.bottom - 6.0), TICK.middle().colour(GREY), "–");
        }
        x += bar_width;
    }
}

/// Draws a label that reads upwards from `y`, or from the foot of the bar if it would leave the
/// plot. Where it would hide a mark, it loses its part in parentheses, or is omitted.
fn draw_vertical_label(svg: &mut SvgWriter, area: &PlotArea, (middle, y): Point, bar: &Bar) {
    let foot = area.bottom - LABEL_GAP;
    let lowest_mark = area.y(bar.marks().reduce(f64::min).unwrap_or(0.0));
    let space = (y - area.top).max(foot - lowest_mark - LABEL_GAP);
    let short = bar.text.split(" (").next().unwrap_or_default();
    let Some(text) = [bar.text.as_str(), short]
        .into_iter()
        .find(|text| width(text, TICK_SIZE) <= space)
    else {
        return;
    };

    let length = width(text, TICK_SIZE);
    let fits_above = y - length >= area.top;
    let start = if fits_above { y } else { foot };
    if !fits_above {
        // A halo alone is hard to read on the bar's colour.
        let corner = (middle - TICK_SIZE * 0.6, start - length - 2.0);
        svg.rect(
            corner,
            (TICK_SIZE * 1.2, length + 4.0),
            "fill=\"#ffffff\" fill-opacity=\"0.85\"",
        );
    }
    let baseline = middle + TICK_SIZE * 0.36;
    svg.text_with_halo((baseline, start), TICK.rotated(-90.0), text);
}

fn draw_bar(svg: &mut SvgWriter, area: &PlotArea, bar: &Bar, (x, bar_width): Point) {
    let middle = x + bar_width / 2.0;
    let Some(value) = bar.value.filter(|value| value.is_finite()) else {
        return;
    };
    let top = area.y(value);
    let gap = (bar_width * 0.06).min(2.0);
    let colour = category(bar.category);
    let paint = if bar.is_valid {
        format!("fill=\"{colour}\"")
    } else {
        format!("fill=\"none\" stroke=\"{colour}\" stroke-width=\"1.5\"")
    };
    let size = (bar_width - 2.0 * gap, area.bottom - top);
    svg.rect((x + gap, top), size, format_args!("class=\"bar\" {paint}"));
    // Dots are ordered by trial and shrink as their number grows.
    let step = bar_width * 0.7 / bar.dots.len() as f64;
    let radius = SvgNumber((step * 0.45).clamp(1.0, 2.4));
    let dots = bar.dots.iter().enumerate();
    for (index, dot) in dots.filter(|(_, dot)| dot.is_finite()) {
        let cx = SvgNumber(middle + step * (index as f64 + 0.5) - bar_width * 0.35);
        let cy = SvgNumber(area.y(*dot));
        svg.raw(format_args!(
            "<circle class=\"dot\" cx=\"{cx}\" cy=\"{cy}\" r=\"{radius}\" fill=\"#ffffff\" fill-opacity=\"0.75\" \
             stroke=\"{INK}\" stroke-width=\"0.7\"/>"
        ));
    }
    if let Some((low, high)) = bar.interval {
        let cap = (bar_width * 0.16).clamp(1.5, 6.0);
        let ends = [area.y(low), area.y(high)];
        let extra = "stroke-width=\"1.4\"";
        svg.line((middle, ends[0]), (middle, ends[1]), INK, extra);
        for end in ends {
            svg.line((middle - cap, end), (middle + cap, end), INK, extra);
        }
    }
}
