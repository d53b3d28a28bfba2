//! `longhaul run --engine`: the options of a job, and the lines that are printed when it has ended.

use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

use clap::Args;
use clap::builder::PossibleValuesParser;

use super::RunArgs;
use crate::cli::merge::{report, resume_command, trials_left};
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_core::shell_quoting::quoted;
use longhaul_experiment::campaign::engine::{ENGINES, JobEngine};
use longhaul_experiment::plural::counted;
use longhaul_experiment::session::{JobOptions, JobOutcome};
use longhaul_kubernetes::parse_image;

#[derive(Debug, Clone, Args)]
pub(super) struct JobArgs {
    /// Submit the trials as a job to this scheduler, wait for it, and merge the results; Ctrl-C
    /// cancels the job
    #[arg(long = "engine", value_name = "ENGINE", value_parser = PossibleValuesParser::new(ENGINES.map(JobEngine::name)), group = "namespaced", conflicts_with_all = ["until_failure", "trial", "only", "remote"], help_heading = "Several machines")]
    on: Option<String>,
    /// Number of shards to split the job into [default: 20]
    #[arg(long, value_name = "COUNT", requires = "on", value_parser = clap::value_parser!(u16).range(1..=1_000), help_heading = "Several machines")]
    shards: Option<u16>,
    /// Exit once the job is submitted; use --resume to attach to it later
    #[arg(long, requires = "on", help_heading = "Several machines")]
    detach: bool,
    /// Extra option for the job, such as --partition=short (Slurm) or limits.memory=2Gi
    /// (Kubernetes); may be given several times
    #[arg(
        long,
        value_name = "OPTION",
        requires = "on",
        allow_hyphen_values = true,
        help_heading = "Several machines"
    )]
    engine_option: Vec<String>,
    /// Container image for the job's pods; must contain longhaul and the plan's programs
    #[arg(long, value_name = "IMAGE", requires = "on", value_parser = parse_image, help_heading = "Several machines")]
    image: Option<String>,
}

impl JobArgs {
    /// Returns the options of the job, or `None` without `--engine`.
    pub(super) fn options(&self, kernel_arguments: Vec<String>) -> Option<JobOptions> {
        let engine = ENGINES
            .into_iter()
            .find(|engine| self.on.as_deref() == Some(engine.name()))?;
        Some(JobOptions {
            engine,
            shards: self.shards,
            detach: self.detach,
            engine_options: self.engine_option.clone(),
            image: self.image.clone(),
            kernel_arguments,
        })
    }
}

/// Writes the report of a job, prints what to do next, and returns the exit code.
pub(super) fn conclude(
    outcome: &JobOutcome,
    args: &RunArgs,
    run: &Path,
    out: &mut dyn Write,
) -> anyhow::Result<ExitCode> {
    let (JobOutcome::Merged(summary) | JobOutcome::Cancelled(summary)) = outcome else {
        return Ok(ExitCode::SUCCESS);
    };
    let answer = report(summary, run, out)?;
    if summary.missing.is_empty() {
        output::print(
            out,
            [Message::result(format!(
                "all trials have run; results are in {}",
                run.display()
            ))],
        )?;
        output::print(out, answer)?;
        return Ok(ExitCode::SUCCESS);
    }
    let left = trials_left(summary, run)?;
    if left == 0 {
        return Ok(ExitCode::from(1));
    }
    let error_log = match outcome {
        JobOutcome::Merged(summary) => summary.error_log.as_ref(),
        JobOutcome::Cancelled(_) | JobOutcome::Detached => None,
    };
    output::eprint(error_log.map(|log| Message::failure(log_ending(&run.join(log)))));
    let image = args
        .job
        .image
        .iter()
        .map(|image| format!(" --image {image}"));
    let options = args
        .job
        .engine_option
        .iter()
        .map(|option| format!(" --engine-option {}", quoted(option)));
    let shards = args.job.shards.map(|count| format!(" --shards {count}"));
    let arguments = args.hosts.kube().job_kubectl()?.arguments;
    let cluster = arguments
        .iter()
        .map(|option| format!(" {}", quoted(option)));
    let options: String = image.chain(options).chain(shards).chain(cluster).collect();
    let record = if args.record { " --record" } else { "" };
    writeln!(
        out,
        "{} left; continue with {}{options}{}{record}",
        counted(left, "trial"),
        attach_command(args.job.on.as_deref().unwrap_or_default(), run),
        args.kernel.as_flags()
    )?;
    Ok(ExitCode::from(if error_log.is_some() { 2 } else { 1 }))
}

/// Quotes the end of a shard's log, where its error is.
fn log_ending(log: &Path) -> String {
    const LINES: usize = 4;
    let text = std::fs::read_to_string(log).unwrap_or_default();
    let lines: Vec<&str> = text.trim_end().lines().collect();
    let last = &lines[lines.len().saturating_sub(LINES)..];
    format!(
        "a shard has failed; {} ends with:\n  {}",
        log.display(),
        last.join("\n  ")
    )
}

pub(super) fn attach_command(engine: &str, run: &Path) -> String {
    format!("{} --engine {engine}", resume_command(run))
}
