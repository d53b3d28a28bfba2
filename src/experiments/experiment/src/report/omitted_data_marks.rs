//! Keeps line charts from misleading: marks what a mean leaves out.

use super::trial_counts::TrialCounts;
use crate::plural::counted;

/// The points of a chart whose means leave out trials or are invalid.
#[derive(Default)]
pub(super) struct IncompleteChartPoints(Vec<IncompleteChartPoint>);

struct IncompleteChartPoint {
    x: f64,
    line: String,
    counts: TrialCounts,
}

impl IncompleteChartPoints {
    pub(super) fn add(&mut self, x: f64, line: &str, counts: TrialCounts) {
        if counts.has_losses() {
            let line = line.to_owned();
            self.0.push(IncompleteChartPoint { x, line, counts });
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
    let counts = (points.iter()).fold(TrialCounts::default(), |sum, point| sum + point.counts);
    let trials = counts.failed + counts.empty;
    let mut parts = Vec::new();
    if trials > 0 {
        parts.push(format!("{} without a value", counted(trials, "trial")));
    }
    if let Some(flaw) = counts.flaw {
        let text = flaw.to_string();
        let is_bound = points.len() > 1 && text.contains('%');
        parts.push(if is_bound {
            format!("up to {text}")
        } else {
            text
        });
    }
    match points {
        [point] if !point.line.is_empty() => format!("{}: {}", point.line, parts.join(", ")),
        _ => parts.join(", "),
    }
}
