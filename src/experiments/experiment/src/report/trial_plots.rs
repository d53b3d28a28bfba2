//! Turns trials into the points, lines and bars of figures: their mean, their range and themselves.

use super::results::RunResults;
use crate::run::MetricDescription;
use longhaul_report::plot::{Bar, Line, LinePoint, MAX_TRIAL_DOTS, MarkStyle};
use longhaul_report::statistics::TrialValues;

/// Describes the marks that [`trial_bar`] adds to a bar.
pub const BAR_MARKS: &str = "dot: one trial · line: minimum to maximum";

/// Describes the marks of a [`TrialCurve`] with up to this many trials per point.
pub fn trial_marks(trials: usize) -> String {
    match trials {
        0 | 1 => "one trial per marker".to_owned(),
        2..=MAX_TRIAL_DOTS => "dot: one trial · bar: minimum to maximum".to_owned(),
        _ => format!(
            "box: quartiles of the trials (dots for up to {MAX_TRIAL_DOTS}) · bar: minimum to \
             maximum"
        ),
    }
}

/// Returns `true` if lines in every combination of colour and dash pattern are distinguishable.
pub fn fits_one_chart(colours: usize, dashes: usize) -> bool {
    const MAX_LINES: usize = 12;
    const DASH_PATTERNS: usize = 5;
    dashes <= DASH_PATTERNS && colours * dashes <= MAX_LINES
}

fn gap(x: f64) -> LinePoint {
    LinePoint::upright(x, f64::NAN, (f64::NAN, f64::NAN))
}

fn point(x: f64, values: &TrialValues, ends: Option<(f64, f64)>) -> LinePoint {
    let Some(mean) = values.estimate().map(|estimate| estimate.mean) else {
        return gap(x);
    };
    let (low, high) = ends.unwrap_or((mean, mean));
    // Axes are fitted to the ends, so they must contain the mean.
    LinePoint::upright(x, mean, (low.min(mean), high.max(mean)))
}

/// Returns the point at `x` for the mean and range of `values`. Without trials, it is a gap.
pub fn mean_point(x: f64, values: &TrialValues) -> LinePoint {
    point(x, values, values.range())
}

/// A line through means, with their trials. Its points are added from left to right.
#[derive(Debug, Default)]
pub struct TrialCurve {
    valid: Vec<LinePoint>,
    all: Vec<LinePoint>,
    trials: Vec<LinePoint>,
    has_invalid: bool,
}

impl TrialCurve {
    /// Adds a mean with its trials and their range.
    pub fn push(&mut self, x: f64, values: &TrialValues, is_valid: bool) {
        self.push_mean(mean_point(x, values), is_valid);
        if values.trials() > 1 {
            let trials = values.iter().map(|(_, y)| LinePoint::upright(x, y, (y, y)));
            self.trials.extend(trials);
        }
    }

    /// Adds a mean with the confidence interval that a verdict on it uses.
    pub(super) fn push_interval(
        &mut self,
        x: f64,
        metric: &MetricDescription,
        values: &TrialValues,
        is_valid: bool,
    ) {
        let interval = values.interval().map(|ends| metric.possible(ends));
        self.push_mean(point(x, values, interval), is_valid);
    }

    pub(super) fn push_gap(&mut self, x: f64) {
        self.push_mean(gap(x), true);
    }

    fn push_mean(&mut self, mean: LinePoint, is_valid: bool) {
        self.all.push(mean);
        self.valid
            .push(if is_valid { mean } else { gap(mean.at.0) });
        self.has_invalid |= !is_valid && mean.at.1.is_finite();
    }

    /// Returns all means, valid or not.
    pub(super) fn means(&self) -> &[LinePoint] {
        &self.all
    }

    /// Returns the named line through the valid means, and the layers behind it.
    pub fn into_lines(self, name: &str, category: usize, pattern: Option<usize>) -> Vec<Line> {
        let mut layers = vec![
            (name, MarkStyle::Plain, self.valid),
            ("", MarkStyle::Trials, self.trials),
        ];
        if self.has_invalid {
            layers.push(("", MarkStyle::Invalid, self.all));
        }
        let lines = layers.into_iter().map(|(name, style, points)| Line {
            name: name.to_owned(),
            category,
            pattern,
            style,
            points,
        });
        lines.collect()
    }
}

/// Returns an unlabelled bar for the mean of `values`, with the trials and their range.
pub fn trial_bar(category: usize, values: &TrialValues, is_valid: bool) -> Bar {
    Bar {
        category,
        is_valid,
        value: values.estimate().map(|estimate| estimate.mean),
        interval: values.range(),
        dots: values.values(),
        text: String::new(),
    }
}

impl RunResults<'_> {
    /// Returns the labelled bar of a strategy at a sweep point, on one topology or on all. `key` is
    /// the metric's name, with a kind of request if there is one.
    pub(super) fn bar(
        &self,
        point: usize,
        strategy: usize,
        metric: &MetricDescription,
        key: &str,
        topology: Option<usize>,
    ) -> Bar {
        let mut values = self.cells(point, strategy, key);
        if let Some(topology) = topology {
            values = values.on(topology);
        }
        let is_valid = self.flaw(point, strategy, key, topology).is_none();
        Bar {
            text: self
                .omitted(point, strategy, key, topology)
                .or_else(|| metric.with_range(&values))
                .unwrap_or_default(),
            ..trial_bar(strategy, &values, is_valid)
        }
    }
}
