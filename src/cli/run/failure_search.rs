//! Replays and shrinks the failures that a search has found, and prints the results.

use std::io::Write;
use std::sync::atomic::AtomicBool;

use super::environment::RunEnvironment;
use super::{RunArgs, local_trials};
use crate::cli::progress::Progress;
use longhaul_core::sanitize::{OneLine, shown_path};
use longhaul_core::shell_quoting::quoted;
use longhaul_experiment::execute::FailedTrial;
use longhaul_experiment::failure_reason::{is_undecided, reason};
use longhaul_experiment::lab::InterruptedError;
use longhaul_experiment::run::RunDirectory;
use longhaul_experiment::search::{
    FailureInvestigation, ReplayOutcome, ShrinkOutcome, ShrunkTrial,
};
use longhaul_experiment::trials::Plan;

/// Maximum number of failures that one search examines.
const MAX_EXAMINED: usize = 3;

/// Examines the first failure of each strategy and reason.
pub(super) fn examine(
    args: &RunArgs,
    (plan, setup, directory): (&Plan, &RunEnvironment, &RunDirectory),
    failed: &[FailedTrial],
    stop: &AtomicBool,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let (Some(guest), Some(machine)) = (&setup.platform.guest, &setup.machine) else {
        return Ok(());
    };
    let limit = if args.until_failure { 1 } else { MAX_EXAMINED };
    for trial in distinct(failed).into_iter().take(limit) {
        out.flush()?;
        let progress = Progress::new();
        let search = FailureInvestigation {
            plan,
            directory,
            guest,
            machine,
            version: env!("LONGHAUL_VERSION"),
            workers: local_trials::workers(args, false),
            stop,
            steps: &|step| progress.set_step(step),
        };
        let found = findings(&search, trial, !args.no_shrink);
        progress.finish();
        let lines = match found {
            Err(error) if error.is::<InterruptedError>() => return Ok(()),
            found => found?,
        };
        let reason = reason(&trial.why);
        let strategy = OneLine(&trial.strategy);
        writeln!(out, "\n{} ({strategy}): {}", trial.id, OneLine(reason))?;
        for line in lines {
            writeln!(out, "  {line}")?;
        }
    }
    Ok(())
}

fn distinct(failed: &[FailedTrial]) -> Vec<&FailedTrial> {
    let mut seen = std::collections::BTreeSet::new();
    failed
        .iter()
        .filter(|trial| !is_undecided(&trial.why))
        .filter(|trial| seen.insert((&trial.strategy, reason(&trial.why))))
        .collect()
}

fn findings(
    search: &FailureInvestigation,
    trial: &FailedTrial,
    shrinks: bool,
) -> anyhow::Result<Vec<String>> {
    let replay = search.replay(trial)?;
    let mut lines = vec![replay_line(replay).to_owned()];
    if shrinks && replay != ReplayOutcome::Different {
        match search.shrink(trial)? {
            ShrinkOutcome::NoFaults => {}
            ShrinkOutcome::Lost => {
                let line = "cannot shrink the faults: the trial no longer fails when its \
                            random faults are replayed as fixed events";
                lines.push(line.to_owned());
            }
            ShrinkOutcome::Shrunk(shrunk) => lines.extend(shrunk_lines(&shrunk)),
        }
    }
    Ok(lines)
}

fn replay_line(replay: ReplayOutcome) -> &'static str {
    match replay {
        ReplayOutcome::Identical => "repeatable: a replay gave the same failure and logs",
        ReplayOutcome::Similar => {
            "not repeatable: a replay failed for the same reason, but its details differ"
        }
        ReplayOutcome::Different => "not repeatable: a replay did not reproduce this failure",
    }
}

fn shrunk_lines(shrunk: &ShrunkTrial) -> Vec<String> {
    let ShrunkTrial { drawn, trials, .. } = shrunk;
    let mut lines = vec![match shrunk.faults.len() {
        0 => "the trial also fails without any of the random faults".to_owned(),
        left => format!("shrunk in {trials} trials; faults left: {left} of {drawn}"),
    }];
    lines.extend(shrunk.faults.iter().map(|fault| format!("  - {fault}")));
    if shrunk.replay != ReplayOutcome::Identical {
        lines.push(format!("the shrunk plan is {}", replay_line(shrunk.replay)));
    }
    if shrunk.picture.exists() {
        lines.push(format!("figure: {}", shown_path(&shrunk.picture)));
    }
    let plan = quoted(&shrunk.plan.to_string_lossy());
    lines.push(format!("run it again with: longhaul run {plan}"));
    lines
}
