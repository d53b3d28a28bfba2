//! Chooses the axes of a figure of a metric over one dimension.

use std::collections::BTreeMap;

use super::page_blocks::{is_wide, share_axis};
use super::sweep_values::NumericSweepValues;
use crate::plan::{AxisScaleDocument, CustomFigure};
use crate::run::MetricDescription;
use longhaul_report::plot::{Axis, AxisScale, LinePoint};

/// Returns the x axis, and the position on it of each value in `texts`.
pub(super) fn x_axis<'a>(
    figure: &CustomFigure,
    texts: Vec<&'a str>,
) -> (Axis, BTreeMap<&'a str, f64>) {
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

pub(super) fn y_axis(
    figure: &CustomFigure,
    metric: &MetricDescription,
    points: &[LinePoint],
) -> Axis {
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
        let lows = points.iter().map(|point| {
            // An interval may come arbitrarily close to zero, and a trial may be zero.
            let low = point.edges.0.1;
            if figure.intervals || low <= 0.0 {
                low.max(point.at.1 / 2.0)
            } else {
                low
            }
        });
        return Axis::log(&title, lows.chain(tops));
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
    let has_negative = points.iter().any(|point| point.edges.0.1 < 0.0);
    if has_negative || !metric.is_percent() && high - low < FLAT * high {
        return tight;
    }
    if metric.is_percent() && tops.clone().all(|top| top <= 1.0) {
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
