//! Plots the error distribution as SVG: the empirical CDF, its confidence band, and the per-path
//! medians.

use std::collections::BTreeMap;

use super::axes::{Axis, AxisScale};
use super::lines::{Line, LineChart, LinePoint, lines};
use crate::number_format::{counted, number, thousands};
use longhaul_core::percentiles::nearest_rank_of_share;
use longhaul_core::units::Deviation;
use longhaul_measure::{ComparisonBasis, DelayComparison, ProbeSample};

/// Horizontal resolution of the plotted CDF, in steps. More would bloat the SVG for a million
/// probes.
const STEPS: f64 = 2_500.0;

/// The delay errors (measured minus intended) of a run, prepared for plotting as a CDF.
#[derive(Debug, Clone, PartialEq)]
pub struct ErrorCdf {
    title: String,
    subtitle: String,
    basis: ComparisonBasis,
    /// Signed errors of all probes that arrived, ascending, in microseconds.
    probes: Vec<f64>,
    /// Signed errors of the paths' medians, ascending, in microseconds.
    medians: Vec<f64>,
    lost: u64,
}

impl ErrorCdf {
    /// Collects the errors of a run's samples. Samples of paths that are not in `comparison` are
    /// ignored.
    pub fn new(
        title: &str,
        subtitle: &str,
        samples: &[ProbeSample],
        comparison: &DelayComparison,
    ) -> Self {
        let paths: BTreeMap<_, _> = comparison
            .paths
            .iter()
            .map(|path| ((path.from, path.to), path))
            .collect();
        let errors = samples.iter().filter_map(|sample| {
            let path = paths.get(&(sample.from, sample.to))?;
            Some(match comparison.basis {
                ComparisonBasis::OneWay => sample.one_way?.deviation(path.intended_median),
                ComparisonBasis::RoundTrip => sample.rtt?.deviation(path.intended_rtt_median),
            })
        });
        Self {
            title: title.to_owned(),
            subtitle: subtitle.to_owned(),
            basis: comparison.basis,
            probes: ascending_micros(errors),
            medians: ascending_micros(comparison.paths.iter().filter_map(|path| path.error)),
            lost: comparison.lost,
        }
    }
}

fn ascending_micros(errors: impl Iterator<Item = Deviation>) -> Vec<f64> {
    let mut micros: Vec<f64> = errors
        .map(|error| error.as_nanos() as f64 / 1_000.0)
        .collect();
    micros.sort_by(f64::total_cmp);
    micros
}

fn quantile(probes: &[f64], share: f64) -> f64 {
    nearest_rank_of_share(probes, share).unwrap_or_default()
}

/// Returns the half-height of the 95 % confidence band for an empirical CDF of `n` values
/// (Dvoretzky–Kiefer–Wolfowitz, with Massart's constant).
fn dkw(n: usize) -> f64 {
    ((2.0f64 / 0.05).ln() / (2.0 * n as f64)).sqrt()
}

/// Plots the CDF of the probes' delay errors (measured minus intended, in microseconds).
///
/// The x axis spans the 0.1 % to 99.9 % quantiles, or less if outliers would compress the rest; the
/// subtitle gives the number of probes outside it. A second line shows the per-path medians.
pub fn error_cdf(cdf: &ErrorCdf) -> String {
    let ends = ends(&cdf.probes);
    let title = match cdf.basis {
        ComparisonBasis::OneWay => "one-way error: measured − intended (µs)",
        ComparisonBasis::RoundTrip => "round-trip error: measured − intended (µs)",
    };
    let mut all = Vec::new();
    if !cdf.probes.is_empty() {
        for (name, category, values, half) in [
            ("all probes", 0, &cdf.probes, dkw(cdf.probes.len())),
            ("path medians", 4, &cdf.medians, 0.0),
        ] {
            let name = format!("{name} (n = {})", thousands(values.len()));
            all.push(Line::new(name, category, steps(values, ends, half)));
        }
    }
    lines(&LineChart {
        title: cdf.title.clone(),
        panel: None,
        subtitle: subtitle(cdf, ends),
        x: Axis {
            title: title.to_owned(),
            ends,
            spacing: AxisScale::Even,
        },
        y: Axis::percent("share of probes with error ≤ x"),
        lines: all,
        events: marks(&cdf.probes),
        bounds: Vec::new(),
        signs: false,
    })
}

/// Returns the x axis range, which covers zero and all but the most extreme errors, with some
/// padding.
fn ends(probes: &[f64]) -> (f64, f64) {
    if probes.is_empty() {
        return (-1.0, 1.0);
    }
    let p1 = quantile(probes, 0.01);
    let p99 = quantile(probes, 0.99);
    let reach = (p99 - p1).max(1.0);
    let low = quantile(probes, 0.001).max(p1 - reach).min(0.0);
    let high = quantile(probes, 0.999).min(p99 + reach).max(0.0);
    let padding = ((high - low) * 0.03).max(0.5);
    (low - padding, high + padding)
}

/// Returns the subtitle parts: the description, the sample size, the meaning of the confidence band
/// and the number of values outside the axis range.
fn subtitle(cdf: &ErrorCdf, (low, high): (f64, f64)) -> Vec<String> {
    let probes = counted(cdf.probes.len(), "probe");
    let paths = counted(cdf.medians.len(), "path");
    let mut parts = vec![
        cdf.subtitle.clone(),
        format!("n = {probes} on {paths}"),
        format!("{} lost", thousands(cdf.lost)),
    ];
    if cdf.probes.is_empty() {
        parts.push("no probe arrived".to_owned());
        return parts;
    }
    let half = dkw(cdf.probes.len()) * 100.0;
    parts.push(format!(
        "95 % confidence band (DKW, independent probes): ±{half:.1} percentage points"
    ));
    let outside = cdf
        .probes
        .iter()
        .filter(|error| !(low..=high).contains(*error));
    if let Some(farthest) = outside.clone().max_by(|a, b| a.abs().total_cmp(&b.abs())) {
        let sign = if *farthest < 0.0 { "−" } else { "+" };
        parts.push(format!(
            "{} outside the axis range, up to {sign}{} µs",
            thousands(outside.count()),
            thousands(farthest.abs().round())
        ));
    }
    parts
}

/// Returns the empirical CDF across the axis range, with a band of ±`half`.
fn steps(values: &[f64], (low, high): (f64, f64), half: f64) -> Vec<LinePoint> {
    let point = |x, count: usize| {
        let share = count as f64 / values.len() as f64;
        LinePoint::upright(x, share, (share - half, share + half))
    };
    let bucket = |value: f64| ((value - low) / (high - low) * STEPS).floor();
    let mut count = values.partition_point(|value| *value < low);
    let end = values.partition_point(|value| *value <= high);
    let mut points = vec![point(low, count)];
    for run in values[count..end].chunk_by(|a, b| (bucket(*a) - bucket(*b)).abs() < 0.5) {
        points.push(point(run[0], count));
        count += run.len();
        points.push(point(run[0], count));
    }
    points.push(point(high, count));
    points
}

/// Returns the markers for zero, the median and the 99 % quantile.
fn marks(probes: &[f64]) -> Vec<(f64, String)> {
    let mut marks = vec![(0.0, "0".to_owned())];
    if !probes.is_empty() {
        let quantiles =
            [("p50", 0.5), ("p99", 0.99)].map(|(name, share)| (name, quantile(probes, share)));
        let decimals = usize::from(quantiles.iter().all(|(_, value)| value.abs() < 99.95));
        marks.extend(quantiles.map(|(name, value)| {
            (
                value,
                format!("{name} {} µs", number(value, decimals, true)),
            )
        }));
    }
    marks
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn confidence_band_matches_dkw_formula() {
        // n = 185: sqrt(ln 40 / 370) = 0.0998…
        assert!((dkw(185) - 0.099_85).abs() < 1e-4, "{}", dkw(185));
    }

    proptest! {
        #[test]
        fn cdf_ends_at_fraction_of_values_up_to_axis_maximum(mut values in prop::collection::vec(-1e4f64..1e4, 1..400)) {
            values.sort_by(f64::total_cmp);
            let ends = ends(&values);
            let points = steps(&values, ends, 0.0);
            prop_assert!(points.windows(2).all(|pair| pair[0].at.0 <= pair[1].at.0 && pair[0].at.1 <= pair[1].at.1));
            let inside = values.iter().filter(|value| **value <= ends.1).count() as f64 / values.len() as f64;
            prop_assert!((points[points.len() - 1].at.1 - inside).abs() < 1e-9);
        }
    }
}
