//! `longhaul run`: runs the trials of a plan, and stores each in the run directory as it finishes.

mod closing_lines;
mod cluster_job;
mod failure_search;
mod progress_lines;
mod resources;

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use anyhow::anyhow;
use clap::Args;
use nix::sys::signal::Signal;

use self::closing_lines::{finish, print_failures, print_match};
use self::cluster_job::{JobArgs, attach_command};
use self::progress_lines::ProgressPrinter;
use super::paper_example::PaperExample;
use super::plan::PlanOverrideArgs;
use super::shell_completion;
use super::signal_handler::EndEarly;
use super::testbed_selection::{RemoteTestbedArgs, hide_for_plans};
use super::virtual_time::VirtualTimeArgs;
use longhaul_console::output;
use longhaul_core::message::{Message, results};
use longhaul_core::shell_quoting::quoted;
use longhaul_experiment::campaign::Shard;
use longhaul_experiment::execute;
use longhaul_experiment::plural::counted;
use longhaul_experiment::report;
use longhaul_experiment::run::RunDirectory;
use longhaul_experiment::session::{
    JobOutcome, PreparedRun, RunOptions, RunPassOutcome, RunSession, SessionError, TrialSelection,
};
use longhaul_experiment::trials::Plan;
use longhaul_jobs::supervision::SignalQueue;
use longhaul_report::plot::PageFormat;

/// Run the trials of an experiment plan, and write a report.
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  longhaul run plan.yaml
  longhaul run plan.yaml --dry-run
  longhaul run --example trade --dry-run
  longhaul run plan.yaml --only QEdgeProxy --output runs/one
  longhaul run plan.yaml --set balancing.duration=40s --repetitions 2
  longhaul run plan.yaml --output runs/one --resume
  longhaul run plan.yaml --shard 3/20 --output parts/3

The plan's `testbed` field selects where the trials run: in simulation (deterministic), in a lab
(real processes in network namespaces on this machine, in real time, without root), in a lab in
virtual time (deterministic and parallel), on hosts over ssh, or on the Kubernetes nodes that the
Kubernetes options select.

Ctrl-C stops the run: running simulations finish, but a lab trial is abandoned. Continue with
--resume. The lab is always removed, even if the run is killed.
Exit code: 0 every trial ran, 1 some failed or remain (also after Ctrl-C), an invariant is violated, or --until-decided reached its limit, 2 invalid plan or system error.")]
#[command(mut_args(hide_for_plans))]
#[allow(clippy::struct_excessive_bools)] // They are flags.
pub(super) struct RunArgs {
    /// Plan file (YAML)
    #[arg(add = shell_completion::plans(), required_unless_present = "example")]
    plan: Option<PathBuf>,
    /// Run a paper's built-in plan in a lab, in up to ten minutes; `longhaul example DIR` writes
    /// it for editing
    #[arg(
        long,
        value_name = "NAME",
        value_enum,
        ignore_case = true,
        conflicts_with = "plan"
    )]
    example: Option<PaperExample>,
    /// Run only this strategy of the plan; may be given several times
    #[arg(long, value_name = "STRATEGY")]
    only: Vec<String>,
    /// Output directory [default: runs/NAME-TIME]
    #[arg(long, short, value_name = "DIR")]
    output: Option<PathBuf>,
    /// Resume the run in the --output directory, running only the missing trials, including any
    /// added to the plan since
    #[arg(long, requires = "output")]
    resume: bool,
    /// Show what would run, without running it
    #[arg(long)]
    dry_run: bool,
    /// Number of parallel trials in simulation and in virtual time [default: one per CPU]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    workers: Option<u16>,
    #[command(flatten)]
    settings: PlanOverrideArgs,
    #[command(flatten)]
    hosts: RemoteTestbedArgs,
    /// Run only the trial with this ID, such as p0-t0-r7-s0 (sweep point, topology, repetition,
    /// strategy); may be given several times
    #[arg(long, value_name = "ID", conflicts_with = "only")]
    trial: Vec<String>,
    /// Keep doubling the repetitions, up to MAX, until every claim (expected result) in the plan
    /// has a clear verdict
    #[arg(long, value_name = "MAX", num_args = 0..=1, default_missing_value = "100", value_parser = clap::value_parser!(u32).range(2..=10_000), conflicts_with_all = ["only", "trial", "shard", "until_failure", "detach"])]
    until_decided: Option<u32>,
    /// Run only this shard of the trials, such as 3/20; `longhaul merge` combines the shards
    #[arg(
        long,
        value_name = "N/COUNT",
        conflicts_with = "on",
        help_heading = "Several machines"
    )]
    shard: Option<Shard>,
    /// File with the IDs of trials to skip, one per line
    #[arg(long, value_name = "FILE", hide = true)]
    skip: Option<PathBuf>,
    #[command(flatten)]
    job: JobArgs,
    /// Search for failures by repeating the plan with this many random seeds, which vary timing,
    /// packet loss and injected faults
    #[arg(long, value_name = "N", conflicts_with = "repetitions", value_parser = clap::value_parser!(u32).range(1..=10_000), help_heading = "Virtual time")]
    seeds: Option<u32>,
    /// Stop at the first failed trial, also in real time. In virtual time, record it and find the
    /// fewest injected faults that reproduce it
    #[arg(long, help_heading = "Virtual time")]
    until_failure: bool,
    /// Do not search for the fewest injected faults that reproduce a failure
    #[arg(long, help_heading = "Virtual time")]
    no_shrink: bool,
    /// Keep each trial's packets (packets.pcap) and the output of all its programs (all.log)
    #[arg(long, help_heading = "Virtual time")]
    record: bool,
    #[command(flatten)]
    kernel: VirtualTimeArgs,
}

impl RunArgs {
    fn options(&self) -> RunOptions {
        RunOptions {
            version: env!("LONGHAUL_VERSION"),
            revision: option_env!("LONGHAUL_REVISION"),
            output: self.output.clone(),
            resume: self.resume,
            dry_run: self.dry_run,
            workers: self.workers,
            sets_repetitions: self.settings.sets_repetitions(),
            selection: TrialSelection {
                only: self.only.clone(),
                trial: self.trial.clone(),
                shard: self.shard,
                skip: self.skip.clone(),
            },
            until_decided: self.until_decided,
            seeds: self.seeds,
            until_failure: self.until_failure,
            no_shrink: self.no_shrink,
            record: self.record,
            job: self.job.options(self.kernel.arguments()),
        }
    }

    /// Returns the warning for a plan that is the copy in another run, if that run has other rules.
    fn repeat_warning(&self) -> Option<String> {
        let plan = self
            .plan
            .as_ref()
            .filter(|plan| plan.ends_with("plan.yaml"))?;
        let run = plan.parent().filter(|run| !run.as_os_str().is_empty());
        let run = run.unwrap_or(Path::new("."));
        if self
            .output
            .as_ref()
            .is_some_and(|output| super::report::is_same(output, run))
        {
            return None;
        }
        RunDirectory::repeat_warning(run)
    }

    /// Returns the arguments that select the plan.
    fn plan_arguments(&self) -> String {
        let file = self.plan.iter().map(|path| quoted(&path.to_string_lossy()));
        let example = self
            .example
            .map(|example| format!("--example {}", example.name()));
        file.chain(example).collect()
    }

    /// Returns the command-line options that reproduce the same trials, each preceded by a space.
    /// Those of the kernel are left out, as the run has recorded their values.
    fn as_flags(&self, plan: &Plan) -> String {
        let settings = plan
            .settings
            .iter()
            .map(|(path, value)| format!(" --set {}", quoted(&format!("{path}={value}"))));
        settings.chain([self.hosts.as_flags()]).collect()
    }
}

/// Runs `longhaul run`.
pub(super) fn run(args: &RunArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let prepared = PreparedRun::new(args.options(), args).map_err(command_error)?;
    let plan = prepared.plan();
    output::eprint(super::plan::as_warnings(plan.warnings()));
    output::eprint(args.repeat_warning().map(Message::warning));
    if args.dry_run {
        let trials = prepared.trials()?;
        output::print(out, super::plan::overview(plan, &trials))?;
        if plan.testbed.is_real_time() {
            output::print(
                out,
                [Message::result(format!(
                    "  {}, the trials take {}",
                    plan.testbed.labels().there,
                    execute::about(execute::estimate(plan, &trials))
                ))],
            )?;
        }
        return Ok(ExitCode::SUCCESS);
    }
    if args.until_decided.is_none() {
        output::eprint(super::plan::as_warnings(plan.undecidable_claims()));
    }
    output::eprint(super::plan::as_notes(early_notes(args, plan)));
    let mut session = RunSession::new(prepared)?;
    // Block signals before any thread starts, so that none of them receives one.
    stop_on_signal(&session)?;
    let outcome = session
        .run(&mut ProgressPrinter { out })
        .map_err(command_error)?;
    let is_detached = matches!(outcome.last_pass, RunPassOutcome::Job(JobOutcome::Detached));
    let mut code = conclude(args, &session, outcome.last_pass, out)?;
    if is_detached {
        return Ok(code);
    }
    if let Some(undecided) = outcome.undecided {
        let verdict = progress_lines::unclear_claims(undecided, session.plan().repetitions);
        output::summarize(out, undecided == 0, [Message::verdict(verdict)])?;
        if undecided > 0 {
            code = ExitCode::from(1);
        }
    }

    let code = super::report::judge_run(session.folder(), code, out)?;
    if args.until_failure && code == ExitCode::SUCCESS {
        output::print(out, [Message::result("no trial failed")])?;
    }
    Ok(code)
}

/// Returns the notes to print before the trials. The summary comes late for real programs, and a
/// shard has none.
fn early_notes(args: &RunArgs, plan: &Plan) -> Vec<String> {
    if plan.testbed.is_simulated() && args.shard.is_none() {
        return Vec::new();
    }
    plan.notes()
}

/// Converts a session's error to the one that the command reports.
fn command_error(error: SessionError) -> anyhow::Error {
    match error {
        // A closed pipe is recognised by the type of its error, which the variant would hide.
        SessionError::Caller(error) => error,
        SessionError::UnmergedJob { ref run, engine } => {
            anyhow!("{error}; attach to it with {}", attach_command(engine, run))
        }
        error => error.into(),
    }
}

/// Writes the report, prints how the run has ended, and returns the exit code.
fn conclude(
    args: &RunArgs,
    session: &RunSession,
    outcome: RunPassOutcome,
    out: &mut dyn Write,
) -> anyhow::Result<ExitCode> {
    let folder = session.folder();
    let selected = &session.options().selection.trial;
    let summary = match outcome {
        RunPassOutcome::Job(outcome) => {
            let code = cluster_job::conclude(&outcome, args, folder, out)?;
            if outcome.is_complete() {
                print_match(session, out)?;
            }
            return Ok(code);
        }
        RunPassOutcome::Local(ended) => ended,
    };
    // Use the description stored when the run began, so that `longhaul report` gives the same
    // result.
    let (directory, description) = RunDirectory::existing(folder)?;
    let mut answer = Vec::new();
    match args.shard {
        Some(shard) => output::print(
            out,
            [Message::result(format!(
                "shard {shard}; use `longhaul merge` to combine the shards and write the report"
            ))],
        )?,
        None if !selected.is_empty() && !args.resume => {
            let mut records = directory.records()?;
            records.retain(|record| selected.contains(&record.id));
            output::print(out, report::trial_summary(&description, &records))?;
            report::make(&directory, &description)?.write(folder, PageFormat::default())?;
        }
        None => {
            let mut report = report::make(&directory, &description)?;
            report.omit_notes(&early_notes(args, session.plan()));
            let written = super::report::print_and_write(
                &report,
                folder,
                PageFormat::default(),
                summary.left == 0,
                out,
            )?;
            output::print(out, [Message::detail(written)])?;
            answer = report.answer();
        }
    }
    print_failures(&summary.failed, &directory);
    print_match(session, out)?;
    if session.options().is_search() {
        output::print(out, results(report::injected(&directory, &description)?))?;
        failure_search::examine(session, &directory, &summary.failed, out)?;
    }
    if session.known_failures() > 0 && summary.left == 0 {
        writeln!(
            out,
            "{} run, with no new failures",
            counted(summary.run, "trial")
        )?;
        return Ok(ExitCode::from(1));
    }
    finish(&summary, answer, args, session, out)
}

/// Stops the session at the first Ctrl-C or `SIGTERM`. A second signal exits at once.
fn stop_on_signal(session: &RunSession) -> anyhow::Result<()> {
    let what = if session.options().job.is_some() {
        "cancelling the job"
    } else {
        "waiting for running simulations to finish"
    };
    let set = Arc::clone(session.stop_flag());
    SignalQueue::take_only(&[Signal::SIGINT, Signal::SIGTERM])?.end_early(move || {
        set.store(true, Ordering::Relaxed);
        // Print on a separate line, below the progress bar.
        output::eprint([Message::result(format!(
            "\nstopping: {what}; press Ctrl-C again to exit at once"
        ))]);
    })?;
    Ok(())
}
