//! [`CostHistory`]: a policy's best cost over time in one run.

use serde::{Deserialize, Serialize};

use longhaul_core::units::Span;
use longhaul_experiment::result_table::{FullPrecision, ResultTable, TableRow};
use longhaul_policies::placement::Rank;

/// A row of the `course` table: the best cost found by a given time.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct CostRow {
    #[serde(with = "FullPrecision")]
    pub(super) elapsed_ms: f64,
    #[serde(with = "FullPrecision")]
    pub(super) cost_kb_ms: f64,
}

impl TableRow for CostRow {
    const TABLE: &'static str = "course";
}

/// Minimum time between recorded entries, as a percentage of the elapsed time. It limits their
/// number, since a policy may report millions of improvements.
const MIN_SPACING_PERCENT: u64 = 5;

/// The best feasible cost over time.
#[derive(Debug, Clone, Default)]
pub(super) struct CostHistory {
    entries: Vec<(Span, f64)>,
}

impl CostHistory {
    /// Records a placement's cost if the placement is feasible and cheaper than all earlier ones.
    ///
    /// If the previous entry is too close in time, it is replaced, so a cost is never recorded
    /// earlier than it was reached.
    pub(super) fn record(&mut self, now: Span, rank: Rank) {
        let cost = rank.cost.as_kb_ms();
        if !rank.is_allowed() || self.entries.last().is_some_and(|(_, best)| cost >= *best) {
            return;
        }
        // Concurrent workers may report in a different order than they read the clock.
        let now = now.max(self.entries.last().map_or(Span::ZERO, |(last, _)| *last));
        if let [.., (then, _), _] = self.entries[..]
            && now.as_nanos() * 100 < then.as_nanos() * (100 + MIN_SPACING_PERCENT)
        {
            self.entries.pop();
        }
        self.entries.push((now, cost));
    }

    pub(super) fn table(&self) -> ResultTable {
        ResultTable::from_rows(self.entries.iter().map(|(time, cost)| CostRow {
            elapsed_ms: time.as_millis_f64(),
            cost_kb_ms: *cost,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use longhaul_policies::placement::Cost;

    fn recorded(all: &[(u64, f64, f64)]) -> Vec<String> {
        let mut series = CostHistory::default();
        for (micros, cost, violation) in all {
            let rank = Rank {
                violation: *violation,
                cost: Cost::from_kb_ms(*cost),
            };
            series.record(Span::from_micros(*micros), rank);
        }
        let rows = series.table().rows;
        rows.iter().map(|row| row.join(" ")).collect()
    }

    #[test]
    fn records_only_feasible_improvements() {
        let all = [
            (10, 5.0, 1.0),
            (20, 9.0, 0.0),
            (30, 9.0, 0.0),
            (40, 9.5, 0.0),
            (50, 7.0, 0.0),
            (60, 1.0, 0.5),
        ];
        assert_eq!(recorded(&all), ["0.02 9", "0.05 7"]);
        assert_eq!(recorded(&[(10, 5.0, 1.0)]), [""; 0]);
    }

    #[test]
    fn entry_replaces_previous_one_if_close_in_time() {
        let all = [
            (100, 9.0, 0.0),
            (101, 8.0, 0.0),
            (102, 7.0, 0.0),
            (104, 6.0, 0.0),
            (106, 5.0, 0.0),
            (90, 4.0, 0.0),
        ];
        assert_eq!(recorded(&all), ["0.1 9", "0.104 6", "0.106 4"]);
    }
}
