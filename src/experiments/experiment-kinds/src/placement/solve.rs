//! Runs a placement trial: builds the problem, times the policy and evaluates the result.

use std::sync::Mutex;

use longhaul_experiment::kind_traits::{Trial, TrialClock, TrialClockReading};
use longhaul_experiment::trial_outcome::TrialOutcome;
use longhaul_policies::placement::{Evaluator, Placer, ProblemError, Rank};

use super::PlacementScenario;
use super::cost_history::CostHistory;
use super::metrics;
use super::problem::problem;
use crate::drawn_order::TrialOrder;

/// Runs a trial with `placer`. Building the problem and evaluating are not timed.
pub(super) fn solve(
    scenario: &PlacementScenario,
    trial: &Trial,
    clock: TrialClock,
    placer: &mut dyn Placer,
) -> Result<TrialOutcome, ProblemError> {
    let order = TrialOrder::new(trial);
    let problem = problem(scenario, trial, order)?;
    let ordered = order.for_policy(trial).apply(&problem)?;
    let begun = clock();
    let elapsed = || clock().elapsed.saturating_sub(begun.elapsed);
    let time_up = || scenario.time.is_some_and(|time| elapsed() >= time);
    let series = Mutex::new(CostHistory::default());
    let on_progress = |rank: Rank| {
        let now = elapsed();
        if let Ok(mut series) = series.lock() {
            series.record(now, rank);
        }
    };
    // Progress contains times, which would make runs without a time limit irreproducible. With an
    // overload price, the traffic part of a cost is unknown.
    let tracks_progress =
        scenario.time.is_some() && scenario.overload_price.is_none() && !scenario.is_alike();
    let mut found = if tracks_progress {
        placer.place_telling(&ordered.problem, &time_up, &on_progress)
    } else {
        placer.place(&ordered.problem, &time_up)
    };
    let ended = clock();
    found.placement = ordered.restore(&found.placement);
    let took = TrialClockReading {
        elapsed: ended.elapsed.saturating_sub(begun.elapsed),
        processor: ended.processor.saturating_sub(begun.processor),
    };
    // All strategies are compared with the same initial placement.
    let shared = order.apply(&problem)?;
    let regions = &trial.topology.regions;
    let mut outcome = metrics::outcome(scenario, regions, &problem, &shared, &found, took);
    if tracks_progress {
        let mut series = series.into_inner().unwrap_or_default();
        let rank = Evaluator::new(&problem, found.placement).rank();
        series.record(took.elapsed, rank);
        outcome.tables.push(series.table());
    }
    Ok(outcome)
}
