//! Draws a comparison, with one panel for each metric.

use super::outcome::{ChangeVerdict, MetricComparison, RunComparison};
use crate::report::figure_axes::padded;
use crate::trial_outcome::MetricUnit;
use longhaul_report::plot::{Axis, ForestPanel, ForestRow, forest};

/// Maximum number of rows, so that a PNG of them stays within its limit.
const MAX_ROWS: usize = 120;

impl RunComparison {
    /// Renders the changes as SVG. Of too many rows, it draws those with the gravest verdicts.
    pub fn svg(&self) -> String {
        let mut shown: Vec<usize> = (0..self.rows.len()).collect();
        shown.sort_by_key(|index| match self.rows[*index].change {
            ChangeVerdict::Regression => 0,
            ChangeVerdict::Missing => 1,
            ChangeVerdict::Worse => 2,
            ChangeVerdict::Better => 3,
            ChangeVerdict::Unclear => 4,
            ChangeVerdict::Same => 5,
        });
        shown.truncate(MAX_ROWS);
        shown.sort_unstable();
        let rows: Vec<&MetricComparison> = shown.iter().map(|index| &self.rows[*index]).collect();
        let mut subtitle = vec![
            "dot: mean of the paired differences".to_owned(),
            "bar: 95 % interval, clipped to the plot".to_owned(),
        ];
        if rows.iter().any(|row| row.tolerance.is_some()) {
            subtitle.push("dashes: tolerance".to_owned());
        }
        if rows.len() < self.rows.len() {
            subtitle.push(format!(
                "showing the worst {MAX_ROWS} of {} changes",
                self.rows.len()
            ));
        }
        let panels: Vec<_> = rows
            .chunk_by(|a, b| a.metric == b.metric)
            .map(panel)
            .collect();
        forest(
            "Change between the runs (after − before)",
            &subtitle,
            &panels,
        )
    }
}

/// Shows shares in points, and other changes as percentages if all earlier means are positive.
fn panel(rows: &[&MetricComparison]) -> ForestPanel {
    let (unit, factor) = if rows[0].unit == MetricUnit::Share.name() {
        ("points", Some(100.0))
    } else if rows.iter().all(|row| row.before > Some(0.0)) {
        ("% of the earlier mean", None)
    } else {
        (rows[0].unit, Some(1.0))
    };
    let title = format!("change in {} ({unit})", rows[0].metric);
    let rows: Vec<ForestRow> = rows
        .iter()
        .map(|row| {
            let factor = factor
                .or(row.before.map(|mean| 100.0 / mean))
                .unwrap_or(1.0);
            ForestRow {
                name: row.case(),
                value: row
                    .before
                    .zip(row.after)
                    .map(|(before, after)| (after - before) * factor),
                interval: row
                    .interval
                    .map(|(low, high)| (low * factor, high * factor)),
                tolerance: row.tolerance.map(|size| size * factor),
                verdict: row.change.word(),
                is_alarm: matches!(
                    row.change,
                    ChangeVerdict::Regression | ChangeVerdict::Missing
                ),
            }
        })
        .collect();
    // One wide interval must not squeeze all other rows together.
    let reach = rows
        .iter()
        .flat_map(|row| [row.value, row.tolerance])
        .flatten()
        .map(|value| 2.0 * value.abs())
        .filter(|reach| *reach > 0.0)
        .reduce(f64::max)
        .unwrap_or(f64::INFINITY);
    let marks = rows.iter().flat_map(|row| {
        let (low, high) = row.interval.unzip();
        [row.value, low, high, row.tolerance, Some(0.0)]
    });
    let x = padded(Axis::over(
        "",
        marks.flatten().map(|mark| mark.clamp(-reach, reach)),
    ));
    ForestPanel { title, x, rows }
}
