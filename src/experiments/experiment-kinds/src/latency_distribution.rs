//! Plots the cumulative distribution of the latency of requests, by strategy.

use longhaul_core::units::Span;
use longhaul_experiment::kind_traits::{FigureInput, TrialTables};
use longhaul_experiment::report::picture;
use longhaul_experiment::result_table::LatencyCdfPoint;
use longhaul_report::plot::{Axis, LineChart, ThresholdLine};

use crate::strategy_curves::StrategyCurves;

/// Number of steps along the time axis.
const STEPS: u32 = 120;

/// The distribution of each kind of request in a trial, with the number of its answers.
type WeightedCurves = Vec<(f64, Vec<LatencyCdfPoint>)>;

/// Draws the mean of the trials' distributions, and marks `limit`.
pub(crate) fn chart(
    input: &FigureInput,
    read: impl Fn(&TrialTables) -> WeightedCurves,
    (title, axis): (&str, &str),
    (limit, limit_name): (Span, String),
) -> LineChart {
    let curves = StrategyCurves::read(input, read);
    let limit = limit.as_millis_f64();
    let mut low = limit;
    let mut high = limit;
    for point in curves.iter().flatten().flat_map(|(_, curve)| curve) {
        if point.latency_ms > 0.0 {
            low = low.min(point.latency_ms);
            high = high.max(point.latency_ms);
        }
    }

    let mut xs: Vec<f64> = (0..STEPS)
        .map(|step| low * (high / low).powf(f64::from(step) / f64::from(STEPS)))
        .collect();
    xs.push(high);
    let lines = curves.lines(&xs, "p50", |kinds, at| combined_share(kinds, xs[at]));

    let mut subtitle = vec!["answered requests only".to_owned()];
    subtitle.extend(curves.subtitle());
    let x = Axis::log(axis, [low, high]);
    let y = Axis::percent("cumulative share of requests");
    let mut chart = picture(title, subtitle, (x, y), lines);
    chart.bounds.push(ThresholdLine::Upright(limit, limit_name));
    chart
}

/// Returns the fraction of all answered requests that took at most `ms`, or NaN if there are none.
fn combined_share(kinds: &WeightedCurves, ms: f64) -> f64 {
    let mut within = 0.0;
    let mut all = 0.0;
    for (count, curve) in kinds.iter().filter(|(_, curve)| !curve.is_empty()) {
        within += count * share_within(curve, ms);
        all += count;
    }
    within / all
}

/// Returns the fraction of requests answered within `ms`, interpolated linearly between
/// percentiles.
fn share_within(curve: &[LatencyCdfPoint], ms: f64) -> f64 {
    let above = curve.partition_point(|point| point.latency_ms <= ms);
    let below = above.checked_sub(1).map(|below| curve[below]);
    match (below, curve.get(above)) {
        (Some(low), Some(high)) => {
            let width = high.latency_ms - low.latency_ms;
            low.share + (high.share - low.share) * (ms - low.latency_ms) / width
        }
        (Some(last), None) => last.share,
        (None, _) => 0.0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn curve(points: &[(f64, f64)]) -> Vec<LatencyCdfPoint> {
        let points = points.iter();
        points
            .map(|&(latency_ms, share)| LatencyCdfPoint { share, latency_ms })
            .collect()
    }

    #[test]
    fn shares_are_interpolated_between_percentiles() {
        let curve = curve(&[(10.0, 0.01), (20.0, 0.5), (40.0, 1.0)]);
        let shares = [5.0, 10.0, 15.0, 30.0, 99.0].map(|ms| share_within(&curve, ms));
        for (share, expected) in shares.iter().zip([0.0, 0.01, 0.255, 0.75, 1.0]) {
            assert!((share - expected).abs() < 1e-12, "{shares:?}");
        }
    }

    #[test]
    fn kinds_of_request_count_by_their_answers() {
        let kinds = vec![
            (30.0, curve(&[(10.0, 1.0)])),
            (10.0, curve(&[(50.0, 1.0)])),
            (0.0, Vec::new()),
        ];
        assert!((combined_share(&kinds, 20.0) - 0.75).abs() < 1e-12);
        assert!(combined_share(&vec![(0.0, Vec::new())], 20.0).is_nan());
    }
}
