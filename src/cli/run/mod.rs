//! `longhaul run`: runs the trials of a plan, and stores each in the run directory as it finishes.

mod closing_lines;
mod cluster_job;
mod environment;
mod failure_search;
mod load_plan;
mod local_trials;
mod trial_selection;

use std::collections::BTreeSet;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::SystemTime;

use anyhow::ensure;
use clap::Args;
use nix::sys::signal::Signal;

use self::closing_lines::{finish, print_failures};
use self::cluster_job::JobArgs;
use self::environment::RunEnvironment;
use super::plan::PlanOverrideArgs;
use super::shell_completion;
use super::signal_queue::SignalQueue;
use super::testbed_selection::RemoteTestbedArgs;
use super::virtual_time::VirtualTimeArgs;
use longhaul_core::shell_quoting::quoted;
use longhaul_core::storage::output_directory;
use longhaul_experiment::campaign::{self, Shard};
use longhaul_experiment::execute::virtual_time::RecordingMode;
use longhaul_experiment::execute::{self, RunSummary};
use longhaul_experiment::report;
use longhaul_experiment::run::{RunDescription, RunDirectory, RunLock};
use longhaul_experiment::trials::Plan;
use longhaul_report::plot::PageFormat;

/// Run the trials of an experiment plan, and write a report.
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  longhaul run plan.yaml
  longhaul run plan.yaml --dry-run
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
Exit code: 0 every trial ran, 1 some failed or remain (also after Ctrl-C) or --until-decided reached its limit, 2 invalid plan or system error.")]
#[allow(clippy::struct_excessive_bools)] // They are flags.
pub(super) struct RunArgs {
    /// Plan file (YAML)
    #[arg(add = shell_completion::plans())]
    plan: PathBuf,
    /// Run only this strategy of the plan; may be given several times
    #[arg(long, value_name = "STRATEGY")]
    only: Vec<String>,
    /// Output directory [default: runs/NAME-TIME]
    #[arg(long, short, alias = "out", value_name = "DIR")]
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
    /// Stop at the first failed trial, record it, and find the fewest injected faults that
    /// reproduce the failure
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
    /// Returns `true` if the run looks for failures.
    fn is_search(&self) -> bool {
        self.until_failure || self.seeds.is_some() && self.trial.is_empty() && self.shard.is_none()
    }

    fn recording(&self) -> RecordingMode {
        match (self.record, self.until_failure) {
            (true, _) => RecordingMode::All,
            (false, true) => RecordingMode::Failed,
            (false, false) => RecordingMode::None,
        }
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
    let (args, mut plan) = args.load()?;
    let args = &args;
    ensure!(
        !args.no_shrink || args.until_failure || args.seeds.is_some(),
        "--no-shrink applies only to a search for failures; add --seeds or --until-failure"
    );
    let is_real_time = plan.testbed.is_real_time();
    let skipped = args.skipped()?;
    let trials = args.trials(&plan, &skipped)?;
    ensure!(
        !is_real_time || args.workers.is_none() || args.job.engine().is_some(),
        "--workers only applies to simulation and virtual time; lab trials run one at a time, so \
         that they do not disturb each other"
    );
    ensure!(
        args.until_decided.is_none()
            || plan
                .claims
                .iter()
                .any(|claim| claim.expectation.metric().is_some()),
        "--until-decided needs a claim (an expected result) in the plan; add one under `claims:`"
    );
    cluster_job::check(args, &plan)?;
    let setup = RunEnvironment::new(args, &plan)?;
    if args.dry_run {
        out.write_all(super::plan::overview(&plan, &trials).as_bytes())?;
        if is_real_time {
            writeln!(
                out,
                "  {}, the trials take {}",
                plan.testbed.labels().there,
                execute::about(execute::estimate(&plan, &trials))
            )?;
        }
        return Ok(ExitCode::SUCCESS);
    }
    // The summary has the notes too, but it comes late for real programs, and a shard has none.
    if !plan.testbed.is_simulated() || args.shard.is_some() {
        write!(super::terminal::errors(), "{}", super::plan::notes(&plan))?;
    }
    let folder =
        output_directory::given_or_new(args.output.as_deref(), &plan.name, SystemTime::now())?;
    let _lock = RunLock::acquire(&folder)?;
    // Block signals before any thread starts, so that none of them receives one.
    let stop = stop_on_signal(args)?;
    let mut round = RunPass {
        args,
        folder: &folder,
        setup,
        skipped,
        stop,
        resume: args.resume,
        run: 0,
        known_failures: 0,
    };
    let Some(limit) = args.until_decided else {
        let outcome = round.run(&plan, out)?;
        return round.conclude(&plan, outcome, out);
    };
    if let Ok((_, kept)) = RunDirectory::existing(&folder)
        && kept.repetitions > plan.repetitions
    {
        plan = super::plan::load(
            &args.plan,
            &args.settings.with_repetitions(Some(kept.repetitions)),
        )?;
    }
    loop {
        let outcome = round.run(&plan, out)?;
        if !outcome.is_complete() {
            return round.conclude(&plan, outcome, out);
        }
        let (directory, description) = RunDirectory::existing(&folder)?;
        let campaign::UndecidedClaims {
            count: undecided,
            needs_trials,
        } = campaign::undecided(&directory, &description)?;
        let Some(next) =
            campaign::next_repetitions(plan.repetitions, limit).filter(|_| needs_trials)
        else {
            round.conclude(&plan, outcome, out)?;
            writeln!(
                out,
                "{undecided} claims are unclear after {} repetitions",
                plan.repetitions
            )?;
            return Ok(ExitCode::from(u8::from(undecided > 0)));
        };
        writeln!(
            out,
            "{undecided} claims are unclear after {} repetitions; continuing to {next} repetitions",
            plan.repetitions
        )?;
        plan = super::plan::load(&args.plan, &args.settings.with_repetitions(Some(next)))?;
    }
}

/// One pass over the trials that are missing from a run directory. `--until-decided` makes several
/// passes.
struct RunPass<'a> {
    args: &'a RunArgs,
    folder: &'a Path,
    setup: RunEnvironment,
    skipped: BTreeSet<String>,
    stop: Arc<AtomicBool>,
    resume: bool,
    /// The number of trials that this process has run, over all rounds.
    run: usize,
    /// The number of trials that a resumed search leaves out, as they have failed before.
    known_failures: usize,
}

enum RunPassOutcome {
    Local(RunSummary),
    Job(cluster_job::JobOutcome),
}

impl RunPassOutcome {
    fn is_complete(&self) -> bool {
        match self {
            Self::Local(ended) => ended.left == 0,
            Self::Job(outcome) => outcome.is_complete(),
        }
    }
}

impl RunPass<'_> {
    fn run(&mut self, plan: &Plan, out: &mut dyn Write) -> anyhow::Result<RunPassOutcome> {
        let description = RunDescription::new(plan, env!("LONGHAUL_VERSION"));
        let mut directory = RunDirectory::open_on(
            &self.setup.platform,
            self.folder,
            plan,
            &description,
            self.resume,
        )?;
        if !self.resume {
            environment::print_copies(plan, out)?;
        }
        if let Some(original) = self.setup.original.as_ref().filter(|_| !self.resume) {
            campaign::inherit_looks(&mut directory, original)?;
        }
        self.resume = true;
        if self.args.until_decided.is_some() {
            campaign::start_looking(&mut directory)?;
        }
        cluster_job::recover(self.args, &directory)?;
        let mut pending = campaign::pending(&directory, &self.args.trials(plan, &self.skipped)?)?;
        if self.args.until_failure && self.args.trial.is_empty() {
            // A resumed search would stop at the same seed again.
            let count = pending.len();
            pending.retain(|trial| !directory.has_failed(trial.id));
            self.known_failures = count - pending.len();
        }
        if let Some(outcome) =
            cluster_job::run(self.args, plan, &directory, &pending, &self.stop, out)?
        {
            return Ok(RunPassOutcome::Job(outcome));
        }
        let ended = local_trials::run_all(
            self.args,
            plan,
            &self.setup,
            &directory,
            &pending,
            &self.stop,
        )?;
        self.run += ended.run;
        Ok(RunPassOutcome::Local(RunSummary {
            run: self.run,
            ..ended
        }))
    }

    fn conclude(
        &self,
        plan: &Plan,
        outcome: RunPassOutcome,
        out: &mut dyn Write,
    ) -> anyhow::Result<ExitCode> {
        let ended = match outcome {
            RunPassOutcome::Job(outcome) => {
                let code = outcome.conclude(self.args, self.folder, out)?;
                if outcome.is_complete() {
                    self.setup.print_match(self.folder, out)?;
                }
                return Ok(code);
            }
            RunPassOutcome::Local(ended) => ended,
        };
        // Use the description stored when the run began, so that `longhaul report` gives the same
        // result.
        let (directory, description) = RunDirectory::existing(self.folder)?;
        match self.args.shard {
            Some(shard) => writeln!(
                out,
                "shard {shard}; use `longhaul merge` to combine the shards and write the report"
            )?,
            None if !self.args.trial.is_empty() && !self.args.resume => {
                let mut records = directory.records()?;
                records.retain(|record| self.args.trial.contains(&record.id));
                write!(out, "{}", report::trial_summary(&description, &records))?;
                report::make(&directory, &description)?
                    .write(self.folder, PageFormat::default())?;
            }
            None => super::report::conclude(
                &directory,
                &description,
                self.folder,
                PageFormat::default(),
                out,
            )?,
        }
        print_failures(&ended.failed, &directory);
        self.setup.print_match(self.folder, out)?;
        if self.args.is_search() {
            for line in report::injected(&directory, &description)? {
                writeln!(out, "{line}")?;
            }
            // The first failure has stopped the other trials through this flag.
            if self.args.until_failure {
                self.stop.store(false, Ordering::Relaxed);
            }
            let run = (plan, &self.setup, &directory);
            failure_search::examine(self.args, run, &ended.failed, &self.stop, out)?;
        }
        if self.known_failures > 0 && ended.left == 0 {
            writeln!(out, "{} trials run, with no new failures", ended.run)?;
            return Ok(ExitCode::from(1));
        }
        finish(&ended, self.folder, self.args, plan, out)
    }
}

/// Returns a flag that the first Ctrl-C or `SIGTERM` sets. A second signal exits at once.
fn stop_on_signal(args: &RunArgs) -> anyhow::Result<Arc<AtomicBool>> {
    let what = if args.job.engine().is_some() {
        "cancelling the job"
    } else {
        "waiting for running simulations to finish"
    };
    let stop = Arc::new(AtomicBool::new(false));
    let set = Arc::clone(&stop);
    SignalQueue::take_only(&[Signal::SIGINT, Signal::SIGTERM])?.end_early(move || {
        set.store(true, Ordering::Relaxed);
        // Print on a separate line, below the progress bar.
        let _ = writeln!(
            super::terminal::errors(),
            "\nstopping: {what}; press Ctrl-C again to exit at once"
        );
    })?;
    Ok(stop)
}
