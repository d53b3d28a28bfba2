//! Prints the results of replaying and shrinking the failures that a search has found.

use std::io::Write;

use crate::cli::progress::Progress;
use longhaul_core::sanitize::{OneLine, shown_path};
use longhaul_core::shell_quoting::quoted;
use longhaul_experiment::execute::FailedTrial;
use longhaul_experiment::plural::counted;
use longhaul_experiment::run::RunDirectory;
use longhaul_experiment::search::{ReplayOutcome, ShrinkOutcome, ShrunkTrial};
use longhaul_experiment::session::{FailureFindings, RunSession};

/// Examines the first failure of each strategy and reason.
pub(super) fn examine(
    session: &RunSession,
    directory: &RunDirectory,
    failed: &[FailedTrial],
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    for trial in session.begin_examination(failed) {
        out.flush()?;
        let progress = Progress::new();
        let found = session.examine(directory, trial, &|step| progress.set_step(step));
        progress.finish();
        let Some(found) = found? else {
            return Ok(());
        };
        let reason = &trial.failure.reason;
        let strategy = OneLine(&trial.strategy);
        writeln!(out, "\n{} ({strategy}): {}", trial.id, OneLine(reason))?;
        for line in finding_lines(&found) {
            writeln!(out, "  {line}")?;
        }
    }
    Ok(())
}

fn finding_lines(found: &FailureFindings) -> Vec<String> {
    let mut lines = vec![replay_line(found.replay).to_owned()];
    match &found.shrink {
        None | Some(ShrinkOutcome::NoFaults) => {}
        Some(ShrinkOutcome::Lost) => {
            let line = "cannot shrink the faults: the trial no longer fails when its random \
                        faults are replayed as fixed events";
            lines.push(line.to_owned());
        }
        Some(ShrinkOutcome::Shrunk(shrunk)) => lines.extend(shrunk_lines(shrunk)),
    }
    lines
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
        left => format!(
            "shrunk in {}; faults left: {left} of {drawn}",
            counted(*trials, "trial")
        ),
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
