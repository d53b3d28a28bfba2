//! `longhaul merge`: joins the shards of a run.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;

use super::report::judge_run;
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_core::shell_quoting::quoted;
use longhaul_experiment::campaign::{self, MergeSummary};
use longhaul_experiment::plan::TestbedKind;
use longhaul_experiment::plural::counted;
use longhaul_experiment::run::{RunDirectory, RunLock};
use longhaul_report::plot::PageFormat;

/// Merge the shards or runs of one plan, and write a report.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul run plan.yaml --shard 1/2 --output parts/1
  longhaul run plan.yaml --shard 2/2 --output parts/2
  longhaul merge parts/1 parts/2 --output runs/whole

The input runs are not modified. They must all have the same plan, seed, --set values, input files,
environment, kernel, backend, TCP settings and programs.
Exit code: 0 the run is complete, 1 trials are missing or failed, or an invariant is violated, 2 the runs are incompatible.")]
pub(super) struct MergeArgs {
    /// Run directories to merge
    #[arg(required = true, value_name = "DIR")]
    runs: Vec<PathBuf>,
    /// Output directory: a new one, or an existing run of the same plan to add to
    #[arg(long, short, value_name = "DIR")]
    output: PathBuf,
}

pub(super) fn run(args: &MergeArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    // A refused merge must not create the folder.
    let is_new = !args.output.exists();
    let _lock = RunLock::acquire(&args.output)?;
    let summary = campaign::merge(&args.runs, &args.output).inspect_err(|_| {
        if is_new {
            // This removes only an empty folder.
            let _ = std::fs::remove_dir(&args.output);
        }
    })?;
    let answer = report(&summary, &args.output, out)?;
    output::print(
        out,
        [Message::result(format!(
            "{} merged into {}",
            counted(args.runs.len(), "run"),
            args.output.display()
        ))],
    )?;
    output::print(out, answer)?;
    if summary.missing.is_empty() {
        return judge_run(&args.output, ExitCode::SUCCESS, out);
    }
    let left = trials_left(&summary, &args.output)?;
    if left > 0 {
        writeln!(
            out,
            "{} {} missing; merge the other shards too, or run the rest with {}",
            counted(left, "trial"),
            if left == 1 { "is" } else { "are" },
            resume_command(&args.output)
        )?;
    }
    judge_run(&args.output, ExitCode::from(1), out)
}

/// Returns the number of missing trials. A violation is a result, as is any failure in virtual
/// time.
pub(super) fn trials_left(summary: &MergeSummary, run: &Path) -> anyhow::Result<usize> {
    let (directory, description) = RunDirectory::existing(run)?;
    let is_virtual = TestbedKind::named(&description.testbed) == Some(TestbedKind::Virtual);
    let missing = summary.missing.iter();
    Ok(missing
        .filter(|id| !is_virtual || !directory.has_failed(**id))
        .filter(|id| directory.violation(**id).is_none())
        .count())
}

/// Writes the report of a merged run, and returns its answer.
pub(super) fn report(
    summary: &MergeSummary,
    run: &Path,
    out: &mut dyn Write,
) -> anyhow::Result<Vec<Message>> {
    let (directory, description) = RunDirectory::existing(run)?;
    output::print(out, summary.notes.iter().map(Message::warning))?;
    super::report::conclude(&directory, &description, run, PageFormat::default(), out)
}

/// Returns the command line that resumes a run, using the plan copy in its run directory.
pub(super) fn resume_command(run: &Path) -> String {
    let [plan, run] = [&run.join("plan.yaml"), run].map(|path| quoted(&path.to_string_lossy()));
    format!("longhaul run {plan} --output {run} --resume")
}
