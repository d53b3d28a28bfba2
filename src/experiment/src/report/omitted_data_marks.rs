//! Keeps line charts from misleading: marks what a mean leaves out, and separates categories.

use super::page_blocks::counted;
use super::results::RunResults;
use super::trial_counts::TrialCounts;
use longhaul_report::plot::{Line, LinePoint};
use longhaul_report::statistics::MeanEstimate;

/// The share of unanswered requests from which the 99th percentile of all requests is unknown.
const MIN_UNANSWERED: f64 = 0.01;

/// Returns the mean share of requests that a latency metric leaves out.
pub(super) fn unanswered(
    results: &RunResults,
    point: usize,
    strategy: usize,
    metric: &str,
    topology: Option<usize>,
) -> f64 {
    let shown = results.description.points[point].facts.report();
    let shares: Vec<f64> = results
        .records_for(point, strategy)
        .filter(|record| topology.is_none_or(|topology| record.topology == topology))
        .filter_map(|record| shown.unanswered(metric, record))
        .collect();
    MeanEstimate::from_samples(&shares).map_or(0.0, |estimate| estimate.mean)
}

/// The points of a chart whose means leave out trials or requests.
#[derive(Default)]
pub(super) struct IncompleteChartPoints(Vec<IncompleteChartPoint>);

struct IncompleteChartPoint {
    x: f64,
    line: String,
    trials: usize,
    unanswered: f64,
}

impl IncompleteChartPoints {
    pub(super) fn add(&mut self, x: f64, line: &str, counts: TrialCounts, unanswered: f64) {
        if counts.has_losses() || unanswered >= MIN_UNANSWERED {
            self.0.push(IncompleteChartPoint {
                x,
                line: line.to_owned(),
                trials: counts.failed + counts.empty,
                unanswered,
            });
        }
    }

    /// Returns one label for each position.
    pub(super) fn events(mut self) -> Vec<(f64, String)> {
        self.0.sort_by(|a, b| a.x.total_cmp(&b.x));
        self.0
            .chunk_by(|a, b| a.x.total_cmp(&b.x).is_eq())
            .map(|points| (points[0].x, label(points)))
            .collect()
    }
}

fn label(points: &[IncompleteChartPoint]) -> String {
    let trials = points.iter().map(|point| point.trials).sum();
    let unanswered = points
        .iter()
        .map(|point| point.unanswered)
        .fold(0.0, f64::max);
    let mut parts = Vec::new();
    if trials > 0 {
        parts.push(format!("{} without a value", counted(trials, "trial")));
    }
    if unanswered >= MIN_UNANSWERED {
        let bound = if points.len() > 1 { "up to " } else { "" };
        parts.push(format!("{bound}{:.0} % unanswered", 100.0 * unanswered));
    }
    match points {
        [point] if !point.line.is_empty() => format!("{}: {}", point.line, parts.join(", ")),
        _ => parts.join(", "),
    }
}

/// Puts the points of each category side by side, without lines between categories.
pub(super) fn separate(lines: &mut [Line]) {
    let count = lines.len() as f64;
    let step = (0.6 / count).min(0.12);
    for (index, line) in lines.iter_mut().enumerate() {
        let offset = step * (index as f64 - (count - 1.0) / 2.0);
        line.points = line
            .points
            .iter()
            .flat_map(|point| {
                let x = point.at.0 + offset;
                [
                    LinePoint::upright(x, point.at.1, (point.edges.0.1, point.edges.1.1)),
                    LinePoint::upright(x, f64::NAN, (f64::NAN, f64::NAN)),
                ]
            })
            .collect();
    }
}
