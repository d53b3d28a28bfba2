//! Plot axes: scales, tick marks, and the frame that maps values to page coordinates.

use super::heading::MARGIN;
use super::svg::{AXIS, AXIS_SIZE, FAINT, SvgWriter, TICK, TICK_SIZE};
use super::text_layout::{width, wrap};
use crate::number_format::{number, ticks};

/// An axis with its title, range and scale.
#[derive(Debug, Clone, PartialEq)]
pub struct Axis {
    /// The axis title, including the unit.
    pub title: String,
    /// The lower and upper bound.
    pub ends: (f64, f64),
    /// Scale of the axis.
    pub spacing: AxisScale,
}

/// Scale of an axis, and the format of its numbers.
#[derive(Debug, Clone, PartialEq)]
pub enum AxisScale {
    Even,
    /// Linear, with 1 labelled as 100 %.
    Percent,
    Log,
    /// Named categories at positions 0, 1, 2 and so on.
    Steps(Vec<String>),
}

impl Axis {
    /// Creates an axis from 0 to 100 %.
    pub fn percent(title: &str) -> Self {
        Self {
            title: title.to_owned(),
            ends: (0.0, 1.0),
            spacing: AxisScale::Percent,
        }
    }

    /// Creates an axis from 0 to slightly above the maximum of `values`. If `percent` is set, the
    /// axis ends at 100 % unless a value exceeds that.
    pub fn from_zero(title: &str, values: impl IntoIterator<Item = f64>, percent: bool) -> Self {
        let max = values
            .into_iter()
            .filter(|value| value.is_finite())
            .fold(0.0, f64::max);
        let top = if max > 0.0 { max * 1.06 } else { 1.0 };
        let (top, spacing) = if percent {
            (if max <= 1.0 { 1.0 } else { top }, AxisScale::Percent)
        } else {
            (top, AxisScale::Even)
        };
        Self {
            title: title.to_owned(),
            ends: (0.0, top),
            spacing,
        }
    }

    /// Creates a linear axis that spans `values`.
    pub fn over(title: &str, values: impl IntoIterator<Item = f64>) -> Self {
        Self {
            title: title.to_owned(),
            ends: value_range(values.into_iter()),
            spacing: AxisScale::Even,
        }
    }

    /// Creates a logarithmic axis that spans the positive `values`.
    pub fn log(title: &str, values: impl IntoIterator<Item = f64>) -> Self {
        let (low, high) = value_range(values.into_iter().filter(|value| *value > 0.0));
        let low = if low > 0.0 { low } else { high / 10.0 };
        // Shrink the margin for narrow ranges, where it would dominate.
        let margin = 1.0 + 0.05 * (high / low).log2().min(1.0);
        Self {
            title: title.to_owned(),
            ends: (low / margin, high * margin),
            spacing: AxisScale::Log,
        }
    }

    /// Creates a categorical axis with one position per name.
    pub fn steps(title: &str, names: Vec<String>) -> Self {
        let last = names.len().saturating_sub(1) as f64;
        Self {
            title: title.to_owned(),
            ends: (-0.4, last + 0.4),
            spacing: AxisScale::Steps(names),
        }
    }

    /// Extends a percent axis, so that the frame does not hide a curve at 0 or 100 %.
    pub(super) fn padded(&self) -> Self {
        let (low, high) = self.ends;
        let margin = if self.spacing == AxisScale::Percent {
            0.03 * (high - low)
        } else {
            0.0
        };
        Self {
            ends: (low - margin, high + margin),
            ..self.clone()
        }
    }

    /// Returns the position of `value` along the axis, clamped to 0 to 1.
    pub(super) fn share(&self, value: f64) -> f64 {
        let (low, high) = self.ends;
        let share = match self.spacing {
            AxisScale::Log => (value.max(1e-12) / low).ln() / (high / low).ln(),
            _ => (value - low) / (high - low),
        };
        if share.is_finite() {
            share.clamp(0.0, 1.0)
        } else {
            0.0
        }
    }

    /// Returns about `wanted` tick values with their labels.
    pub(super) fn marks(&self, wanted: usize) -> Vec<(f64, String)> {
        let (low, high) = self.ends;
        match &self.spacing {
            AxisScale::Even => even_marks(low, high, wanted),
            AxisScale::Percent => {
                let (marks, decimals) = ticks(low * 100.0, high * 100.0, wanted);
                marks
                    .into_iter()
                    .map(|mark| (mark / 100.0, format!("{} %", number(mark, decimals, false))))
                    .collect()
            }
            AxisScale::Log => {
                let marks = log_marks(low, high);
                if marks.len() < MIN_TICKS {
                    even_marks(low, high, wanted)
                } else {
                    marks
                }
            }
            AxisScale::Steps(names) => names
                .iter()
                .enumerate()
                .map(|(index, name)| (index as f64, name.clone()))
                .collect(),
        }
    }
}

fn value_range(values: impl Iterator<Item = f64>) -> (f64, f64) {
    let finite = values.filter(|value| value.is_finite());
    let (low, high) = finite.fold((f64::INFINITY, f64::NEG_INFINITY), |(low, high), value| {
        (low.min(value), high.max(value))
    });
    // Rounding errors, magnified to the whole axis, would look like a trend.
    let has_spread = high - low > 1e-9 * low.abs().max(high.abs());
    match (low.is_finite(), has_spread) {
        (true, true) => (low, high),
        (true, false) => (low - 0.5, high + 0.5),
        _ => (0.0, 1.0),
    }
}

/// Target number of ticks on the x axis.
const X_TICKS: usize = 8;

/// Minimum number of ticks that a reader needs to interpolate values on an axis.
const MIN_TICKS: usize = 3;

fn even_marks(low: f64, high: f64, wanted: usize) -> Vec<(f64, String)> {
    let (marks, decimals) = ticks(low, high, wanted);
    marks
        .into_iter()
        .map(|mark| (mark, number(mark, decimals, false)))
        .collect()
}

/// Returns ticks at 1, 2 and 5 times each power of ten, or only at the powers for a wide range.
fn log_marks(low: f64, high: f64) -> Vec<(f64, String)> {
    let factors: &[f64] = if high / low > 3_000.0 {
        &[1.0]
    } else {
        &[1.0, 2.0, 5.0]
    };
    let mut marks = Vec::new();
    for power in -6..=9i32 {
        for factor in factors {
            let mark = factor * 10f64.powi(power);
            if (low..=high).contains(&mark) {
                let decimals = usize::try_from(-power).unwrap_or(0);
                marks.push((mark, number(mark, decimals, false)));
            }
        }
    }
    marks
}

/// The plot area on the page, with its axes.
#[derive(Debug, Clone, Copy)]
pub(super) struct PlotArea<'a> {
    pub(super) left: f64,
    pub(super) right: f64,
    pub(super) top: f64,
    pub(super) bottom: f64,
    pub(super) x: &'a Axis,
    pub(super) y: &'a Axis,
}

/// Line spacing of the y axis title.
const TITLE_LINE: f64 = AXIS_SIZE * 1.25;

/// Target number of ticks on the y axis.
const Y_TICKS: usize = 6;

/// Wraps the y axis title to the plot's `height`, so that the unit at its end stays visible.
fn title_lines(y: &Axis, height: f64) -> Vec<String> {
    wrap(&y.title, AXIS_SIZE, height + 20.0)
}

impl PlotArea<'_> {
    pub(super) fn x(&self, value: f64) -> f64 {
        self.left + self.x.share(value) * (self.right - self.left)
    }

    pub(super) fn y(&self, value: f64) -> f64 {
        self.bottom - self.y.share(value) * (self.bottom - self.top)
    }

    /// Returns the left edge of a plot of `height`, leaving space for the y axis.
    pub(super) fn left_of(y: &Axis, height: f64) -> f64 {
        let marks = y.marks(Y_TICKS);
        let numbers = marks.iter().map(|(_, text)| width(text, TICK_SIZE));
        let title = title_lines(y, height).len().max(1) as f64 * TITLE_LINE;
        (MARGIN + title + 15.0 + numbers.fold(0.0, f64::max)).ceil()
    }

    /// Returns the space needed below a plot for the x axis labels and title.
    pub(super) fn below(x: &Axis) -> f64 {
        let title = if x.title.is_empty() {
            0.0
        } else {
            AXIS_SIZE + 8.0
        };
        8.0 + TICK_SIZE + title + MARGIN
    }

    /// Draws the horizontal grid lines, the y axis labels and the title.
    pub(super) fn draw_y_axis(&self, svg: &mut SvgWriter) {
        for (mark, text) in self.y.marks(Y_TICKS) {
            let y = self.y(mark);
            svg.line(
                (self.left, y),
                (self.right, y),
                FAINT,
                "stroke-width=\"0.8\"",
            );
            svg.label((self.left - 8.0, y), TICK.end(), &text);
        }
        let mut x = MARGIN + AXIS_SIZE * 0.8;
        for line in title_lines(self.y, self.bottom - self.top) {
            let middle = f64::midpoint(self.top, self.bottom);
            svg.text((x, middle), AXIS.middle().rotated(-90.0), &line);
            x += TITLE_LINE;
        }
    }

    /// Draws the x axis ticks and the plot's outline.
    pub(super) fn draw_ticks(&self, svg: &mut SvgWriter) {
        for (mark, _) in self.x.marks(X_TICKS) {
            let x = self.x(mark);
            svg.tick((x, self.bottom), (x, self.bottom + 4.0));
        }
        let size = (self.right - self.left, self.bottom - self.top);
        svg.frame((self.left, self.top), size, "none");
    }

    /// Draws the x axis title and those tick labels that do not overlap.
    pub(super) fn draw_x_labels(&self, svg: &mut SvgWriter) {
        let mut free = f64::NEG_INFINITY;
        let below = self.bottom + 8.0 + TICK_SIZE;
        for (mark, text) in self.x.marks(X_TICKS) {
            let x = self.x(mark);
            let half = width(&text, TICK_SIZE) / 2.0;
            if x - half >= free {
                svg.text((x, below), TICK.middle(), &text);
                free = x + half + 4.0;
            }
        }

        // A long title extends into the left margin, which is the wider one.
        let last_middle = svg.width() - width(&self.x.title, AXIS_SIZE) / 2.0 - 1.0;
        let middle = f64::midpoint(self.left, self.right).min(last_middle);
        svg.text(
            (middle, below + 6.0 + AXIS_SIZE),
            AXIS.middle(),
            &self.x.title,
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(axis: &Axis) -> Vec<String> {
        axis.marks(5)
            .into_iter()
            .map(|(_, text)| text)
            .collect::<Vec<_>>()
    }

    #[test]
    fn ticks_are_round_and_labelled() {
        assert_eq!(
            labels(&Axis::percent("")),
            ["0 %", "20 %", "40 %", "60 %", "80 %", "100 %"]
        );
        assert_eq!(
            labels(&Axis::log("", [0.7, 30.0])),
            ["1", "2", "5", "10", "20"]
        );
        assert_eq!(
            labels(&Axis::log("", [500.0, 515.0])),
            ["500", "505", "510", "515"]
        );
        assert_eq!(
            labels(&Axis::steps("", vec!["a".to_owned(), "b".to_owned()])),
            ["a", "b"]
        );
        assert_eq!(Axis::over("", [4.0, 6.0, f64::NAN]).ends, (4.0, 6.0));
        let padded = Axis::percent("").padded();
        assert!(padded.share(0.0) > 0.02 && padded.share(1.0) < 0.98);
        assert_eq!(padded.marks(Y_TICKS), Axis::percent("").marks(Y_TICKS));
        assert_eq!(Axis::over("", [4.0]).ends, (3.5, 4.5));
        assert_eq!(Axis::from_zero("", [], true).ends, (0.0, 1.0));
    }

    #[test]
    fn log_axis_maps_equal_ratios_to_equal_distances() {
        let axis = Axis {
            title: String::new(),
            ends: (1.0, 100.0),
            spacing: AxisScale::Log,
        };
        assert!((axis.share(10.0) - 0.5).abs() < 1e-12);
        assert!(axis.share(0.0).abs() < 1e-12 && (axis.share(1e9) - 1.0).abs() < 1e-12);
    }
}
