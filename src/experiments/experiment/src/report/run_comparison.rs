//! Compares two runs trial by trial.
//!
//! Trials are paired by their swept values, topology, strategy and repetition. With equal seeds,
//! both trials of a pair use the same random numbers.

mod change_verdicts;
mod outcome;
mod plot;

pub use outcome::{
    ChangeVerdict, ComparisonError, InvalidTolerance, MetricComparison, NoVerdict,
    RegressionTolerance, RunComparison,
};

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use self::outcome::ComparisonKey;
use super::results::RunResults;
use super::{ReportError, TrialCounts, results};
use crate::run::{MetricDescription, RunDescription, RunDirectory};
use longhaul_core::message::{Role, with_role};
use longhaul_core::sanitize::{excerpt, shown_path};
use longhaul_report::statistics::{DistributionAssumption, MIN_TOPOLOGIES, TrialValues};

/// Compares two runs on `metrics`, which default to all metrics of the earlier run.
pub fn compare(
    before: &Path,
    after: &Path,
    metrics: &[String],
    tolerance: Option<&RegressionTolerance>,
    assume: Option<DistributionAssumption>,
) -> Result<RunComparison, ComparisonError> {
    let earlier = RunDirectory::for_reading(before).map_err(ReportError::from)?;
    let later = RunDirectory::for_reading(after).map_err(ReportError::from)?;
    let runs = [
        results(&earlier.0, &earlier.1, None)?,
        results(&later.0, &later.1, None)?,
    ];
    let mut comparison = compare_results(&runs, metrics, tolerance, assume)?;
    for (path, (run, description)) in [(before, &earlier), (after, &later)] {
        let errors = run.known_errors(description);
        comparison
            .warnings
            .extend(errors.warning(&shown_path(path)));
    }
    comparison.warnings.dedup();
    if comparison.rows.is_empty() {
        return Err(ComparisonError::Disjoint(
            before.to_path_buf(),
            after.to_path_buf(),
        ));
    }
    Ok(comparison)
}

/// Returns no rows if the runs have no trials in common.
pub(super) fn compare_results(
    runs: &[RunResults; 2],
    names: &[String],
    tolerance: Option<&RegressionTolerance>,
    assume: Option<DistributionAssumption>,
) -> Result<RunComparison, ComparisonError> {
    let [old, new] = runs;
    let new_cases: BTreeMap<_, _> = cases(new, false).into_iter().collect();
    let metrics = choose_metrics(runs, names)?;
    let fits = |metric: &MetricDescription| {
        tolerance.is_none_or(|tolerance| tolerance.size(metric, 0.0).is_ok())
    };
    let may_misfit = names.is_empty() && metrics.iter().any(|metric| fits(metric));
    let replays = replays(runs, &new_cases);
    let mut rows = Vec::new();
    let mut misfits = Vec::new();
    let mut is_disjoint = true;
    let mut has_no_baseline = false;
    for metric in metrics {
        let tolerance = if may_misfit && !fits(metric) {
            misfits.push(metric.name.as_str());
            Some(&RegressionTolerance::Relative(0.0))
        } else {
            tolerance
        };
        for (key, old_case) in cases(old, true) {
            let new_case = new_cases
                .get(&key)
                .copied()
                .filter(|_| has_metric(new, metric));
            let (values, shared) = paired_cells(runs, old_case, new_case, &metric.name);
            let absent = old.absent(old_case.0, old_case.1, &metric.name, None);
            is_disjoint &= shared == 0 && (absent.is_none() || new_case.is_none());
            has_no_baseline |= absent.is_some();
            let counts = |run: &RunResults, (point, strategy)| {
                run.counts(point, strategy, &metric.name, None)
                    .tolerating_overload()
            };
            let trials = [
                counts(old, old_case),
                new_case.map_or_default(|case| counts(new, case)),
            ];
            let is_unmeasured =
                |counts: &TrialCounts| counts.empty + counts.not_run == counts.planned;
            if trials.iter().all(is_unmeasured) {
                continue;
            }
            let is_repeated =
                values[0].paired_with(&values[1]) == values[1] && replays.contains(&key);
            let assume = assume.or(is_repeated.then_some(DistributionAssumption::Deterministic));
            let row = change_verdicts::row(metric, &key, &values, trials, tolerance, assume)?;
            if tolerance.is_some()
                && row.pairs == 1
                && row.change != ChangeVerdict::Missing
                && trials
                    .iter()
                    .any(|counts| counts.planned - counts.not_run == 1)
            {
                return Err(ComparisonError::TooFew(excerpt(&row.strategy)));
            }
            rows.push(row);
        }
    }
    if is_disjoint {
        rows.clear();
    }
    let mut notes = Vec::new();
    notes.extend(discount_draws(runs, &mut rows));
    if has_no_baseline || rows.iter().any(|row| row.trials[0].invalid > 0) {
        notes.push("some earlier values are invalid or were never reached, and no number of repetitions can compare those".to_owned());
    }
    if !misfits.is_empty() {
        notes.push(format!(
            "the tolerance is 0 for these metrics, whose unit differs from that of --tolerance: {}",
            misfits.join(", ")
        ));
    }
    let discounted = change_verdicts::discount_chance(&mut rows);
    if discounted > 0 {
        notes.push(format!("another {discounted} of the {} changes exceed the tolerance, but may be due to chance; add repetitions, or choose metrics with --metric", rows.len()));
    }
    let assumptions: BTreeSet<_> = rows.iter().filter_map(|row| row.assumes).collect();
    let assumed = assumptions
        .iter()
        .map(|assumption| format!("assumes {}: {}", assumption.name(), assumption.meaning()));
    let notes = with_role(Role::Warning, notes)
        .chain(with_role(Role::Note, assumed))
        .collect();
    Ok(RunComparison {
        rows,
        notes,
        warnings: Vec::new(),
    })
}

/// Returns the cases in which the later run has replayed the earlier one, judged by any metric.
fn replays(
    runs: &[RunResults; 2],
    new_cases: &BTreeMap<ComparisonKey, (usize, usize)>,
) -> BTreeSet<ComparisonKey> {
    let found = cases(&runs[0], true).into_iter().filter(|(key, old_case)| {
        runs[0].description.metrics.iter().any(|metric| {
            let (values, _) =
                paired_cells(runs, *old_case, new_cases.get(key).copied(), &metric.name);
            change_verdicts::is_replay(&values)
        })
    });
    found.map(|(key, _)| key).collect()
}

/// Withdraws the verdicts that a single draw of nodes may have caused. Returns a note if the runs
/// have different random numbers.
fn discount_draws(runs: &[RunResults; 2], rows: &mut [MetricComparison]) -> Option<String> {
    let [old, new] = runs.each_ref().map(|run| run.description);
    let is_fixed = [old, new].map(RunDescription::has_fixed_nodes);
    let has_other_seed = old.seed != new.seed;
    let varies = |run: &RunDescription| run.draws.vary();
    let has_other_draw = is_fixed.contains(&true) && (has_other_seed || varies(old) || varies(new));
    let is_shuffled = [old, new].map(|run| run.draws.vary_order());
    // More topologies do not average over the order of services.
    let has_other_order = is_shuffled[0] != is_shuffled[1];
    if !has_other_order && (!has_other_draw || old.points[0].topologies.len() >= MIN_TOPOLOGIES) {
        let text = "the runs used different seeds; with the same seed, smaller changes would show";
        return has_other_seed.then(|| text.to_owned());
    }
    for row in rows
        .iter_mut()
        .filter(|row| row.change != ChangeVerdict::Missing)
    {
        row.change = ChangeVerdict::Unclear;
        row.assumes = None;
        row.is_comparable = false;
    }
    if has_other_order {
        let text = "no verdicts: only one run drew the order of services and nodes; \
                    repeat that run with `--set redraw=false`";
        return Some(text.to_owned());
    }
    Some(
        "no verdicts: a run drew its random nodes only once, and the other drew different ones; \
         give both runs the same seed and `redraw`"
            .to_owned(),
    )
}

fn has_metric(run: &RunResults, metric: &MetricDescription) -> bool {
    run.metric(&metric.name)
        .is_some_and(|own| own.unit == metric.unit)
}

fn choose_metrics<'a>(
    [old, new]: &'a [RunResults; 2],
    names: &[String],
) -> Result<Vec<&'a MetricDescription>, ComparisonError> {
    let shared: Vec<&MetricDescription> = old
        .description
        .metrics
        .iter()
        .filter(|metric| has_metric(new, metric))
        .collect();
    if names.is_empty() {
        let headlines = old.written().kind_sections().headlines();
        let mut all: Vec<_> = old.description.metrics.iter().collect();
        all.sort_by_key(|metric| {
            headlines
                .iter()
                .position(|name| *name == metric.name)
                .unwrap_or(usize::MAX)
        });
        return Ok(all);
    }
    names
        .iter()
        .map(String::as_str)
        .map(|name| {
            shared
                .iter()
                .copied()
                .find(|metric| metric.name == name)
                .ok_or_else(|| {
                    let known: Vec<&str> =
                        shared.iter().map(|metric| metric.name.as_str()).collect();
                    ComparisonError::Metric(
                        name.to_owned(),
                        if known.is_empty() {
                            "none".to_owned()
                        } else {
                            known.join(", ")
                        },
                    )
                })
        })
        .collect()
}

/// Returns every combination of sweep point and strategy, with its key. If `once` is set, a sweep
/// point that duplicates the plan as written is skipped.
fn cases(results: &RunResults, once: bool) -> Vec<(ComparisonKey, (usize, usize))> {
    let twin = results.metadata.metadata.twin().filter(|_| once);
    let mut cases = Vec::new();
    for (index, point) in results
        .description
        .points
        .iter()
        .enumerate()
        .filter(|(index, _)| Some(*index) != twin)
    {
        let varied: Vec<String> = point
            .varied
            .iter()
            .map(|(label, value)| format!("{label} {value}"))
            .collect();
        cases.extend(
            point
                .strategies
                .iter()
                .enumerate()
                .map(|(strategy, description)| {
                    (
                        (varied.join(", "), description.name.clone()),
                        (index, strategy),
                    )
                }),
        );
    }
    cases
}

/// Returns the values of both runs, indexed as in the earlier run, and the number of earlier values
/// whose trials also exist in the later plan.
///
/// Repetitions beyond those of the later run are left out. A strategy, point or topology that the
/// later plan lacks is kept, so that it is reported as missing.
fn paired_cells(
    [old, new]: &[RunResults; 2],
    (old_point, old_strategy): (usize, usize),
    new_case: Option<(usize, usize)>,
    metric: &str,
) -> ([TrialValues; 2], usize) {
    let topologies = &old.description.points[old_point].topologies;
    let new_values = new_case.map(|(point, strategy)| {
        (
            &new.description.points[point],
            new.cells(point, strategy, metric),
        )
    });
    let mut before = Vec::new();
    let mut after = Vec::new();
    let mut shared = 0;
    for (cell @ (topology, repetition), value) in old.cells(old_point, old_strategy, metric).iter()
    {
        if repetition >= new.description.repetitions {
            continue;
        }
        before.push((cell, value));
        let name = topologies
            .get(topology)
            .map_or("", |topology| &topology.name);
        if let Some((point, values)) = &new_values
            && let Some(topology) = point.topology(name)
        {
            shared += 1;
            after.extend(
                values
                    .get((topology, repetition))
                    .map(|value| (cell, value)),
            );
        }
    }
    ([before, after].map(TrialValues::new), shared)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn regression_needs_interval_beyond_tolerance() {
        for (interval, tolerance, expected) in [
            ((2.1, 3.0), Some(2.0), ChangeVerdict::Regression),
            ((1.9, 3.0), Some(2.0), ChangeVerdict::Worse),
            ((0.5, 1.0), Some(2.0), ChangeVerdict::Same),
            ((-1.0, 3.0), Some(2.0), ChangeVerdict::Unclear),
            ((-3.0, -1.0), Some(2.0), ChangeVerdict::Better),
            ((2.1, 3.0), None, ChangeVerdict::Worse),
            ((0.0, 0.0), None, ChangeVerdict::Same),
        ] {
            assert_eq!(
                ChangeVerdict::judge(interval, tolerance),
                expected,
                "{interval:?}"
            );
        }
    }
}
