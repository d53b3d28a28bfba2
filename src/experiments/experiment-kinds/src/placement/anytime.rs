//! Plots each strategy's best placement cost against computing time, from the progress that trials
//! recorded.

use std::collections::BTreeMap;

use super::cost_history::CostRow;
use longhaul_experiment::kind_traits::{FigureInput, TrialTables};
use longhaul_experiment::report::{extent, figure, heights, picture};
use longhaul_report::page::Block;
use longhaul_report::plot::{Axis, LinePoint};
use longhaul_report::statistics::TrialValues;

/// Number of sample points per line.
const TIMES: usize = 90;

/// Lower end of the logarithmic cost axis, as the relative excess over the best cost. Smaller
/// differences are not visible.
const MIN_EXCESS: f64 = 1e-4;

/// A trial's best cost over time, as `(ms, multiple of the best known cost)` sorted by time.
struct CostSeries {
    key: (usize, u32),
    entries: Vec<(f64, f64)>,
}

impl CostSeries {
    fn at(&self, ms: f64) -> Option<f64> {
        let after = self.entries.partition_point(|(then, _)| *then <= ms);
        after.checked_sub(1).map(|last| self.entries[last].1)
    }
}

/// Plots cost over time, if trials recorded their progress and the best known cost is positive.
pub(super) fn anytime(input: &FigureInput) -> Option<Block> {
    let known = known(input);
    let mut all: Vec<Vec<CostSeries>> = input
        .strategies()
        .map(|(strategy, _)| {
            input
                .trials_for(strategy)
                .filter_map(|trial| entries(trial, &known))
                .collect()
        })
        .collect();
    // A strategy gets a line only if every trial found a feasible placement.
    for trials in &mut all {
        if trials.iter().any(|trial| trial.entries.is_empty()) {
            trials.clear();
        }
    }
    let entries = all.iter().flatten().flat_map(|trial| &trial.entries);
    let (first, last) = extent(entries.map(|(ms, _)| *ms));
    let first = first.max(1e-3);
    if first >= last {
        return None;
    }
    let at = |index: usize| first * libm::pow(last / first, index as f64 / (TIMES - 1) as f64);
    let mut drawn = input.lines(|strategy| {
        let trials = &all[strategy];
        (0..TIMES).map(|index| point(trials, at(index))).collect()
    });
    drawn.retain(|line| !all[line.category].is_empty());
    let subtitle = vec![
        format!("line: mean over {}", input.over),
        "band: minimum to maximum of the trials".to_owned(),
        "a line starts once every trial has a feasible placement".to_owned(),
    ];
    let x = Axis::log("time since the start (ms)", [first, last]);
    let y = Axis::log("cost above the best known (%)", heights(&drawn));
    let title = "Best cost of each strategy over time";
    let picture = picture(title, subtitle, (x, y), drawn);
    let caption = format!(
        "Each strategy's lowest feasible cost so far, relative to the lowest that any strategy \
         found for the same problem. Values less than \
         {} % above the best are drawn at the lower edge. A strategy that reports only its final \
         result appears as a horizontal line from that time on.",
        MIN_EXCESS * 100.0
    );
    Some(figure("cost-against-time", caption, picture))
}

/// Returns the best known cost of each problem.
fn known(input: &FigureInput) -> BTreeMap<u64, f64> {
    let mut known: BTreeMap<u64, f64> = BTreeMap::new();
    for trial in input.trials {
        if let (Some(problem), Some(cost), Some(ratio)) = (
            trial.record.metric("problem"),
            trial.record.metric("cost"),
            trial.record.metric("ratio"),
        ) {
            let best = known.entry(problem.to_bits()).or_insert(f64::INFINITY);
            *best = best.min(cost / ratio);
        }
    }
    known
}

fn entries(trial: &TrialTables, known: &BTreeMap<u64, f64>) -> Option<CostSeries> {
    let problem = trial.record.metric("problem")?;
    let best = *known.get(&problem.to_bits())?;
    if best <= 0.0 {
        return None;
    }
    let steps = trial.rows::<CostRow>().into_iter();
    Some(CostSeries {
        key: trial.record.place(),
        entries: steps
            .map(|step| (step.elapsed_ms, (step.cost_kb_ms / best).max(1.0)))
            .collect(),
    })
}

/// Returns the trials' mean excess over the best known cost at `ms` milliseconds, in percent, or a
/// gap in the line if any trial has no placement yet.
fn point(trials: &[CostSeries], ms: f64) -> LinePoint {
    let values: Option<Vec<_>> = trials
        .iter()
        .map(|trial| Some((trial.key, trial.at(ms)?)))
        .collect();
    let values = TrialValues::new(values.unwrap_or_default());
    let Some(estimate) = values.estimate() else {
        return LinePoint::upright(ms, f64::NAN, (f64::NAN, f64::NAN));
    };
    // A confidence interval often reaches zero, and would then fill the logarithmic plot.
    let (low, high) = extent(values.values());
    let band = (excess_percent(low), excess_percent(high));
    LinePoint::upright(ms, excess_percent(estimate.mean), band)
}

fn excess_percent(ratio: f64) -> f64 {
    (ratio - 1.0).max(MIN_EXCESS) * 100.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn point_averages_best_costs_across_trials() {
        let trials = [
            trial(0, &[(1.0, 3.0), (10.0, 2.0)]),
            trial(1, &[(2.0, 2.0), (20.0, 1.0)]),
        ];
        assert!(
            point(&trials, 1.5).at.1.is_nan(),
            "one of them has nothing yet"
        );
        assert!(
            (point(&trials, 2.0).at.1 - 150.0).abs() < 1e-9
                && (point(&trials, 19.0).at.1 - 100.0).abs() < 1e-9
                && (point(&trials, 1e3).at.1 - 50.0).abs() < 1e-9
        );
        let band = LinePoint::upright(2.0, 150.0, (100.0, 200.0));
        assert_eq!(point(&trials, 2.0), band);
        assert!(
            (point(&trials[1..], 30.0).at.1 - 0.01).abs() < 1e-12,
            "the lower edge"
        );
    }

    fn trial(repetition: u32, entries: &[(f64, f64)]) -> CostSeries {
        CostSeries {
            key: (0, repetition),
            entries: entries.to_vec(),
        }
    }
}
