//! `longhaul ci`: runs a test command against a Compose project with emulated delays.

mod job;
mod results;

use std::ffi::OsString;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::Args;

use self::job::Job;
use self::results::Results;
use super::hold::parse_stay;
use super::input::{MatrixInput, ProbeArgs, ToleranceText};
use super::matrix::{MatrixSource, SplitRtt};
use super::replay::load::TimelineArgs;
use super::signals::Signals;
use super::terminal;
use longhaul_core::storage::folder;
use longhaul_network::intended::Member;
use longhaul_network::timeline::Tables;
use longhaul_testbed::containers::{Compose, ComposeFiles, Project, Snapshot};
use longhaul_testbed::port::{Backends, Delays, this_command};

/// Run a test against a compose project with delays.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul ci --matrix regions.csv -- docker compose run --rm tests
  longhaul ci --matrix regions.csv --host-region eu -- make test
  longhaul ci --compose compose.yaml --matrix regions.csv --keep -- sh

Starts the project under the delays, waits for its health checks, measures the delays, runs the command, and removes what was
started. Containers that appear meanwhile are delayed too. Containers that were already running stay up, without delays.

Exit code: that of the command; 124 after --timeout; 2 if the test could not be set up, or passed although delays were missing.")]
pub(super) struct CiArgs {
    /// Compose file; may be given several times [default: the files that Compose finds]
    #[arg(long, value_name = "FILE")]
    compose: Vec<PathBuf>,
    /// Name of the compose project [default: as Compose chooses it]
    #[arg(long, value_name = "NAME")]
    project: Option<String>,
    /// Also start the services of this profile; may be given several times
    #[arg(long, value_name = "NAME")]
    profile: Vec<String>,
    /// Build the images before starting
    #[arg(long)]
    build: bool,
    /// Delays between the services, or between the regions of their labels `longhaul.region`
    #[arg(long, value_name = "FILE")]
    matrix: PathBuf,
    /// Schedule or trace that changes the delays, from the start of the command
    #[arg(long, value_name = "FILE")]
    timeline: Option<PathBuf>,
    /// Region of this machine, so that connections to published ports are delayed
    #[arg(long, value_name = "REGION")]
    host_region: Option<String>,
    #[command(flatten)]
    split: SplitRtt,
    #[command(flatten)]
    probes: ProbeArgs,
    /// Allowed error of a path's median: a percentage, a duration, or the larger of both
    #[arg(long, value_name = "SHARE,DURATION", default_value = "5%,1ms")]
    tolerance: ToleranceText,
    /// End the command after this time
    #[arg(long, value_name = "DURATION", value_parser = parse_stay)]
    timeout: Option<Duration>,
    /// Longest wait for health checks after the containers have started
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = parse_stay)]
    wait_timeout: Duration,
    /// Run the command as this user, for calls by sudo
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Folder for ci.json, junit.xml and measure.json
    #[arg(long, short, alias = "output", value_name = "DIR")]
    out: Option<PathBuf>,
    /// Leave the project running at the end, without delays
    #[arg(long)]
    keep: bool,
    /// Also remove the volumes of a project that was not there before
    #[arg(long, conflicts_with = "keep")]
    volumes: bool,
    /// Test command and its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

pub(super) fn run(args: &CiArgs) -> anyhow::Result<ExitCode> {
    if let Some(folder) = &args.out {
        folder::make(folder)?;
        results::remove_earlier(folder)?;
    }
    let mut results = Results::new(&args.command);
    let outcome = run_job(args, &mut results);
    results.conclude(&outcome);
    let written = args
        .out
        .as_deref()
        .map_or(Ok(()), |folder| results.write(folder));
    let code = outcome?;
    written?;
    Ok(ExitCode::from(code))
}

/// Sets up, runs and cleans up the job, and returns the exit code.
fn run_job(args: &CiArgs, results: &mut Results) -> anyhow::Result<u8> {
    ensure!(
        args.matrix.exists(),
        "{}: there is no such file",
        args.matrix.display()
    );
    check_program(Path::new(&args.command[0]))?;
    let compose = Compose::find(&ComposeFiles {
        files: args.compose.clone(),
        project: args.project.clone(),
        profiles: args.profile.clone(),
    })?;
    results.project = Some(compose.project.clone());
    let (delays, timeline) = read_delays(args, &compose)?;
    // Block signals before any thread starts, so that only this thread receives them.
    let signals = Signals::take()?;
    let project = Project::new(compose.project.clone(), args.host_region.clone());
    let holder = this_command("ci");
    let mut target = project.connect_empty()?;
    target.claim(&holder)?;
    let before = Snapshot::take(&compose.project)?;
    let mut job = Job {
        args,
        compose,
        project,
        before,
        holder,
        target,
        signals,
        results,
        max_nodes: 0,
    };
    let outcome = job.run(&delays, timeline.as_ref());
    match (outcome, job.clean_up()) {
        (Ok(0), Err(error)) => Err(error),
        (outcome, Err(error)) => {
            let _ = writeln!(terminal::errors(), "error: {error:#}");
            outcome
        }
        (outcome, Ok(())) => outcome,
    }
}

/// Reads the matrix and the timeline, whose rules may name the project's services.
fn read_delays(args: &CiArgs, compose: &Compose) -> anyhow::Result<(Delays, Option<Tables>)> {
    let mut members = compose.services.clone();
    if let Some(region) = &args.host_region {
        members.push(Member {
            name: "host".parse()?,
            service: None,
            region: Some(region.clone()),
        });
    }
    let has_regions = members.iter().any(|member| member.region.is_some());
    let members = has_regions.then_some(members.as_slice());
    let matrix = MatrixInput::from_source(MatrixSource::from_file(
        args.matrix.clone(),
        args.split.clone(),
    ));
    let delays = Delays {
        table: matrix.table_for(members)?,
        place: matrix.source_name(),
        backends: Backends::default(),
    };
    super::operate::note_ignored(&delays.table, None, false)?;
    let timeline = args.timeline.clone().map(|file| {
        TimelineArgs::from_file(file, args.split.clone())
            .load(members)?
            .tables(&delays.table, &delays.place)
    });
    let timeline = timeline.transpose().context("--timeline")?;
    Ok((delays, timeline))
}

/// Fails if the program does not exist, so that the project is not started needlessly.
fn check_program(program: &Path) -> anyhow::Result<()> {
    let exists = if program.components().count() > 1 {
        program.exists()
    } else {
        std::env::var_os("PATH").is_none_or(|path| {
            std::env::split_paths(&path).any(|folder| folder.join(program).exists())
        })
    };
    ensure!(
        exists,
        "run {}: there is no such program",
        program.display()
    );
    Ok(())
}
