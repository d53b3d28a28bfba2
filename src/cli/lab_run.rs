//! `longhaul lab run`: starts a lab for the duration of one command, in real or in virtual time.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::SystemTime;

use anyhow::{Context, ensure};
use clap::Args;

use super::job_options::{JobCriteriaArgs, conclude};
use super::lab_setup::{LabSetupArgs, bring_up, print_remarks};
use super::virtual_time::{DEFAULT_LIMIT, VirtualTimeArgs, time_line};
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_core::program::time;
use longhaul_core::storage::output_directory;
use longhaul_core::units::Span;
use longhaul_experiment_kinds::programs::lab_supervisor::ProgramFileLifetime;
use longhaul_jobs::supervision;
use longhaul_jobs::supervision::{CommandOutcome, LabCommandOptions};
use longhaul_netns::{LabHealthChecker, TestStage, temporary_name};
use longhaul_testbed::port::ConnectedTestbed;
use longhaul_uml::{OUT, copy_tree, is_inside};

/// Subdirectory of the results directory. It receives any files that a command in virtual time
/// wrote elsewhere.
const CHANGED: &str = "changed";

#[derive(Debug, Args)]
pub(super) struct RunArgs {
    #[command(flatten)]
    lab: LabSetupArgs,
    /// Run the lab on a simulated clock (virtual time), which makes runs repeatable and skips idle
    /// time
    #[arg(long = "virtual", conflicts_with_all = ["outside", "keep_awake"])]
    is_virtual: bool,
    /// Random seed for virtual time
    #[arg(long, value_name = "N", default_value_t = 1, requires = "is_virtual")]
    seed: u64,
    /// Kill the command after this time [default: none; in virtual time, one day]
    #[arg(long, value_name = "DURATION", value_parser = time(Span::from_millis(1), Span::from_secs(366 * 86_400)))]
    timeout: Option<Span>,
    /// New directory for the files that the command writes to `$LONGHAUL_RESULTS` [default:
    /// runs/NAME-TIME]
    #[arg(long = "output", short, value_name = "DIR")]
    out: Option<PathBuf>,
    #[command(flatten)]
    criteria: JobCriteriaArgs,
    #[command(flatten)]
    kernel: VirtualTimeArgs,
    /// Program and its arguments, after `--`
    #[arg(last = true, required = true)]
    command: Vec<OsString>,
}

pub(super) fn run(args: &RunArgs) -> anyhow::Result<ExitCode> {
    args.kernel.require(args.is_virtual, "add --virtual")?;
    if args.is_virtual && is_inside() {
        return run_here(args, Path::new(OUT), args.timeout.or(Some(DEFAULT_LIMIT)));
    }
    if let Some(given) = &args.out {
        ensure!(
            output_directory::is_empty(given).unwrap_or(!given.exists()),
            "{} already exists; name a new folder",
            given.display()
        );
    }
    let results = output_directory::given_or_new(
        args.out.as_deref(),
        &args.lab.matrix.stem(),
        SystemTime::now(),
    )?;
    output_directory::make(&results)?;
    let code = if args.is_virtual {
        run_virtual(args, &results)
    } else {
        run_here(args, &results, args.timeout)
    };
    if !output_directory::is_empty(&results)? {
        output::eprint([Message::result(format!("files: {}", results.display()))]);
    } else if args.out.is_none() {
        // Remove the empty results folder, and its parent if that is empty too.
        let _ = results
            .ancestors()
            .take(2)
            .try_for_each(std::fs::remove_dir);
    }
    code
}

fn run_virtual(args: &RunArgs, results: &Path) -> anyhow::Result<ExitCode> {
    args.lab.matrix.require_file("--virtual")?;
    // Let the kernel run longer than the command's time limit, so that the results are still
    // returned after a timeout.
    let limit = args.timeout.unwrap_or(DEFAULT_LIMIT) + Span::from_secs(3_600);
    let finished = match args
        .kernel
        .run_inside(args.seed, limit, true, &mut std::io::stdout())?
    {
        Ok(finished) => finished,
        Err(code) => return Ok(code),
    };
    copy_tree(&finished.out(), results)?;
    copy_tree(&finished.changed(), &results.join(CHANGED))?;
    output::eprint([Message::result(time_line(&finished, args.seed))]);
    Ok(ExitCode::from(finished.code))
}

fn run_here(args: &RunArgs, results: &Path, timeout: Option<Span>) -> anyhow::Result<ExitCode> {
    let intended = args.lab.matrix.for_lab()?;
    let name = temporary_name();
    let (lab, _, notes) = bring_up(&args.lab, &intended, &name, ProgramFileLifetime::Kept, true)?;
    print_remarks(notes);
    let mut health_checker = LabHealthChecker::connect(&name)?;
    let code = run_command(
        &args.command,
        &name,
        &std::path::absolute(results)?,
        timeout,
    )?;

    let advice = "the command runs outside the lab, so run clients with `longhaul lab exec NODE -- \
                  COMMAND`, or use `longhaul wrap`";
    let verdict = health_checker.judge(TestStage::Finished { advice }, args.criteria.criteria());
    output::eprint(
        health_checker
            .restart_warnings()
            .iter()
            .map(Message::warning),
    );
    output::eprint(health_checker.blind_spot().map(Message::warning));
    output::eprint(health_checker.polling_note());
    let code = conclude(&verdict, code);
    // The verdict has reported a lab that cannot end in order.
    let ended = ConnectedTestbed::from(lab).end();
    if code == 0 {
        ended?;
    }
    Ok(ExitCode::from(code))
}

fn run_command(
    argv: &[OsString],
    lab: &str,
    results: &Path,
    timeout: Option<Span>,
) -> anyhow::Result<u8> {
    let (program, arguments) = argv
        .split_first()
        .context("expected a program to run after `--`")?;
    let outcome = supervision::run_command(&LabCommandOptions {
        program,
        arguments,
        lab,
        results,
        timeout,
        is_virtual: is_inside(),
    })?;
    let program = program.display();
    match &outcome {
        CommandOutcome::Exited(_) => {}
        CommandOutcome::NotStarted(error) => {
            let remedy = longhaul_core::remedy::for_program(program.to_string().as_ref(), error);
            output::eprint([Message::error(format!(
                "cannot run `{program}`: {error}{remedy}"
            ))]);
        }
        CommandOutcome::TimedOut(timeout) => {
            output::eprint([Message::error(format!(
                "`{program}` timed out after {timeout}"
            ))]);
        }
    }
    Ok(outcome.exit_code())
}
