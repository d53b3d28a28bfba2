//! Prints how a run has ended.

use std::io::Write;
use std::process::ExitCode;

use super::RunArgs;
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_core::shell_quoting::quoted;
use longhaul_experiment::execute::virtual_time::RecordingMode;
use longhaul_experiment::execute::{FailedTrial, RunSummary};
use longhaul_experiment::plan::TestbedKind;
use longhaul_experiment::plural::counted;
use longhaul_experiment::run::RunDirectory;
use longhaul_experiment::session::RunSession;

/// Prints the number of trials, the `answer` and what to do next, and returns the exit code.
pub(super) fn finish(
    summary: &RunSummary,
    mut answer: Vec<Message>,
    args: &RunArgs,
    session: &RunSession,
    out: &mut dyn Write,
) -> anyhow::Result<ExitCode> {
    let plan = session.plan();
    let folder = session.folder();
    let options = session.options();
    let is_virtual = plan.testbed == TestbedKind::Virtual;
    // A violation is a result. In virtual time every failure is, as it would only recur.
    let failures = summary
        .failed
        .iter()
        .filter(|trial| is_virtual || trial.failure.is_violation())
        .count();
    let count = summary.run + summary.failed.len() - session.kept_violations();
    answer.push(Message::pointer(format!(
        "{} run; results are in {}",
        counted(count, "trial"),
        folder.display()
    )));
    output::summarize(out, summary.left == 0, answer)?;
    if summary.left == 0 {
        return Ok(ExitCode::SUCCESS);
    }
    let common = args.as_flags(plan);
    let first = summary
        .failed
        .iter()
        .min_by_key(|trial| trial.failure.is_undecided());
    if let Some(first) = first.filter(|_| is_virtual) {
        let what = if first.failure.is_undecided() {
            "undecided trial"
        } else {
            "failure"
        };
        let copy = quoted(&folder.join("plan.yaml").to_string_lossy());
        let record = if options.recording() == RecordingMode::None {
            ""
        } else {
            " --record"
        };
        writeln!(
            out,
            "replay the first {what} with: longhaul run {copy}{common}{record} --trial {}",
            first.id
        )?;
    } else if failures > 0 {
        writeln!(
            out,
            "FAIL: {} showed a violation; the evidence stays in {}",
            counted(failures + session.known_failures(), "trial"),
            folder.join("failed").display()
        )?;
    }
    if failures > 0 && (args.until_failure || summary.left == failures) {
        return Ok(ExitCode::from(1));
    }
    let more = selection_flags(args, &options.selection.trial);
    let action = if summary.left == summary.failed.len() {
        "as they did not pass, try them again"
    } else {
        "continue"
    };
    writeln!(
        out,
        "{} left; {action} with longhaul run {}{common}{more} --output {} --resume",
        counted(summary.left - failures, "trial"),
        args.plan_arguments(),
        quoted(&folder.to_string_lossy())
    )?;
    Ok(ExitCode::from(1))
}

/// Returns the options that a resumed run needs again, each preceded by a space.
fn selection_flags(args: &RunArgs, trials: &[String]) -> String {
    let flags = [
        (args.record, " --record"),
        (args.until_failure, " --until-failure"),
    ];
    let flags = flags
        .into_iter()
        .filter(|(is_given, _)| *is_given)
        .map(|(_, flag)| flag.to_owned());
    flags
        .chain(
            args.only
                .iter()
                .map(|name| format!(" --only {}", quoted(name))),
        )
        .chain(args.workers.map(|count| format!(" --workers {count}")))
        .chain(trials.iter().map(|id| format!(" --trial {id}")))
        .chain(args.shard.map(|shard| format!(" --shard {shard}")))
        .chain(
            args.until_decided
                .map(|limit| format!(" --until-decided {limit}")),
        )
        .collect()
}

/// Prints the first failure of each strategy, and the number of further failures.
pub(super) fn print_failures(failed: &[FailedTrial], directory: &RunDirectory) {
    let mut reported: Vec<&str> = Vec::new();
    for first in failed {
        let strategy = first.strategy.as_str();
        if reported.contains(&strategy) {
            continue;
        }
        reported.push(strategy);
        let all = failed
            .iter()
            .filter(|trial| trial.strategy == strategy)
            .count();
        let folder = directory.failure_folder(first.id);
        let others = match all - 1 {
            0 => String::new(),
            more if failed.iter().any(|trial| trial.failure.is_undecided()) => {
                format!(
                    "\n  {} of {strategy} did not pass",
                    counted(more, "more trial")
                )
            }
            more => format!("\n  {} of {strategy} failed", counted(more, "more trial")),
        };
        output::eprint([Message::failure(format!(
            "trial {} ({strategy}): {}\n  details: {}{others}",
            first.id,
            first.failure.message,
            folder.display()
        ))]);
    }
}

/// Prints whether the run matches its original, if it is a repeat.
pub(super) fn print_match(session: &RunSession, out: &mut dyn Write) -> std::io::Result<()> {
    match session.compare_with_original() {
        Ok(None) => Ok(()),
        Ok(Some(repeat)) => write!(out, "{repeat}"),
        // A damaged original does not invalidate the repeat.
        Err(error) => writeln!(
            out,
            "cannot compare this run with the original run: {error}"
        ),
    }
}
