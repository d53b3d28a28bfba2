//! Common parts of two-axis charts: heading, legend, y axis and threshold lines.

use super::axes::{Axis, PlotArea};
use super::heading::{Heading, MARGIN};
use super::legend::{BOUND, Legend, LegendSymbol};
use super::svg::{GREY, SvgWriter};
use super::{PageFormat, ThresholdLine};

pub(super) struct ChartFrame<'a> {
    pub(super) format: PageFormat,
    pub(super) title: &'a str,
    pub(super) subtitle: &'a [String],
    pub(super) x: &'a Axis,
    pub(super) y: &'a Axis,
    /// Legend entries other than those of the threshold lines.
    pub(super) symbols: Vec<(LegendSymbol, String)>,
    pub(super) thresholds: &'a [ThresholdLine],
    /// The space between the legend and the plot.
    pub(super) gap: f64,
    /// The height of the plot.
    pub(super) height: f64,
    /// The space below the plot.
    pub(super) below: f64,
}

/// Returns the left and right edges of a plot of `height` with the y axis `y`.
pub(super) fn sides(y: &Axis, height: f64, format: PageFormat) -> (f64, f64) {
    (PlotArea::left_of(y, height), format.width - MARGIN - 10.0)
}

impl<'a> ChartFrame<'a> {
    pub(super) fn draw(self) -> (SvgWriter, PlotArea<'a>) {
        let (left, right) = sides(self.y, self.height, self.format);
        let heading = Heading::on(self.format, self.title, self.subtitle);
        let bounds = self.thresholds.iter().map(|bound| match bound {
            ThresholdLine::Upright(_, name) | ThresholdLine::Level(_, name) => {
                (LegendSymbol::Bound, name.clone())
            }
        });
        let legend = Legend::new(self.symbols.into_iter().chain(bounds), right - left);
        let top = (heading.bottom() + 8.0 + legend.height() + self.gap).ceil();
        let area = PlotArea {
            left,
            right,
            top,
            bottom: top + self.height,
            x: self.x,
            y: self.y,
        };
        let mut svg = SvgWriter::new(self.format.width, area.bottom + self.below);
        heading.draw(&mut svg);
        legend.draw(&mut svg, (left, heading.bottom() + 8.0));
        area.draw_y_axis(&mut svg);
        for bound in self.thresholds {
            let (from, to) = match bound {
                ThresholdLine::Upright(at, _) => ((area.x(*at), top), (area.x(*at), area.bottom)),
                ThresholdLine::Level(at, _) => ((left, area.y(*at)), (right, area.y(*at))),
            };
            svg.line(from, to, GREY, BOUND);
        }
        (svg, area)
    }
}
