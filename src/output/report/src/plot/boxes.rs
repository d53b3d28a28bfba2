//! Box plots as SVG, with every value drawn as a dot.

use std::fmt::Write;

use super::axes::{Axis, PlotArea};
use super::category_labels::CategoryLabels;
use super::chart_frame::{ChartFrame, sides};
use super::svg::{INK, SvgNumber, SvgWriter};
use super::{PageFormat, ThresholdLine};
use crate::palette::category;
use crate::statistics::FiveNumberSummary;

const PLOT_HEIGHT: f64 = 300.0;
const MAX_BOX_WIDTH: f64 = 34.0;
/// Horizontal and vertical spacing of the dots.
const DOT: f64 = 3.4;
/// Minimum number of values for a box. Fewer values have no meaningful quartiles, so only their
/// median is drawn.
const MIN_BOX_VALUES: usize = 5;

#[derive(Debug, Clone, PartialEq)]
pub struct BoxPlot {
    pub title: String,
    /// Subtitle parts: the description and the sample size.
    pub subtitle: Vec<String>,
    /// The y axis.
    pub y: Axis,
    pub boxes: Vec<BoxSeries>,
    pub bounds: Vec<ThresholdLine>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct BoxSeries {
    pub name: String,
    /// Second line of the label.
    pub note: String,
    /// The colour index.
    pub category: usize,
    pub values: Vec<f64>,
}

impl BoxPlot {
    pub(super) fn draw(&self, format: PageFormat) -> String {
        let height = format.height(PLOT_HEIGHT);
        let names = self
            .boxes
            .iter()
            .map(|series| (series.name.as_str(), series.note.as_str()));
        let names = CategoryLabels::new(names, sides(&self.y, height, format));
        let x = Axis::steps("", Vec::new());
        let (mut svg, area) = ChartFrame {
            format,
            title: &self.title,
            subtitle: &self.subtitle,
            x: &x,
            y: &self.y,
            symbols: Vec::new(),
            thresholds: &self.bounds,
            gap: 10.0,
            height,
            below: names.height(""),
        }
        .draw();
        for (index, series) in self.boxes.iter().enumerate() {
            let middle = names.middle(index);
            draw_dots(&mut svg, &area, series, (middle, names.slot * 0.42));
            draw_box(&mut svg, &area, series, middle, names.slot);
        }
        area.draw_ticks(&mut svg);
        names.draw(&mut svg, area.bottom, "");
        svg.finish(&self.title)
    }
}

/// Draws the values as a beeswarm plot: dots at similar heights are spread horizontally around
/// `middle`, closer together if space is short.
fn draw_dots(
    svg: &mut SvgWriter,
    area: &PlotArea,
    series: &BoxSeries,
    (middle, reach): (f64, f64),
) {
    let values = series.values.iter().filter(|value| value.is_finite());
    let mut heights: Vec<f64> = values.map(|value| area.y(*value)).collect();
    heights.sort_by(f64::total_cmp);
    let mut data = String::new();
    for run in heights.chunk_by(|a, b| ((a / DOT).round() - (b / DOT).round()).abs() < 0.5) {
        let distance = (2.0 * reach / run.len() as f64).min(DOT);
        let mut x = middle - distance * (run.len() - 1) as f64 / 2.0;
        for height in run {
            // Writing to a string cannot fail.
            let _ = write!(data, "M{} {}h0", SvgNumber(x), SvgNumber(*height));
            x += distance;
        }
    }
    let colour = category(series.category);
    svg.raw(format_args!(
        "<path class=\"values\" d=\"{data}\" fill=\"none\" stroke=\"{colour}\" stroke-width=\"3\" stroke-opacity=\"0.75\" \
         stroke-linecap=\"round\"/>"
    ));
}

fn draw_box(svg: &mut SvgWriter, area: &PlotArea, series: &BoxSeries, middle: f64, slot: f64) {
    let Some(summary) = FiveNumberSummary::from_samples(&series.values) else {
        return;
    };
    let [low, lower, median, upper, high] = [
        summary.low,
        summary.lower,
        summary.median,
        summary.upper,
        summary.high,
    ]
    .map(|value| area.y(value));
    let half = MAX_BOX_WIDTH.min(slot * 0.8) / 2.0;
    let left = middle - half;
    let right = middle + half;
    if series.values.len() < MIN_BOX_VALUES {
        return svg.line((left, median), (right, median), INK, "stroke-width=\"1.3\"");
    }
    svg.line((middle, low), (middle, lower), INK, "stroke-width=\"1.2\"");
    svg.line((middle, upper), (middle, high), INK, "stroke-width=\"1.2\"");
    let style = format_args!("class=\"box\" fill=\"none\" stroke=\"{INK}\" stroke-width=\"1.3\"");
    svg.rect((left, upper), (right - left, lower - upper), style);
    svg.line((left, median), (right, median), INK, "stroke-width=\"2.6\"");
}
