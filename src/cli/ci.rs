//! `longhaul ci`: runs a test command against a Compose project or a lab with emulated delays.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::{ArgGroup, Args};

use super::hold::parse_stay;
use super::job_options::JobCriteriaArgs;
use super::lab_setup::{LabSetupArgs, bring_up, print_remarks};
use super::matrix::{MatrixSource, SplitRtt};
use super::measure;
use super::measurement_output::MeasurementOutput;
use super::replay::timeline_args::TimelineArgs;
use super::shared_args::{LinkSharingArgs, MatrixInputArgs, ProbeArgs};
use longhaul_compose::{ComposeCli, ComposeFiles, JobSocket};
use longhaul_console::output;
use longhaul_console::tool_output::ToolOutput;
use longhaul_core::child::unblocked;
use longhaul_core::message::Message;
use longhaul_core::remedy;
use longhaul_core::storage::output_directory;
use longhaul_core::units::{Delay, Rtt};
use longhaul_experiment_kinds::programs::lab_supervisor::ProgramFileLifetime;
use longhaul_jobs::ci::{
    CONTAINER_REGION, ComposeOptions, ComposeUnderTest, Job, JobConfig, JobFrontend, JobResults,
    LAB_LOGS, LabUnderTest, MACHINE_REGION, assign_regions, check_program, lost_environment,
    remove_earlier, uniform_network,
};
use longhaul_jobs::supervision::{SignalQueue, process_tree};
use longhaul_matrix::DelayMatrix;
use longhaul_netns::temporary_name;
use longhaul_network::intended::{IntendedNetwork, LookupNode};
use longhaul_testbed::MeasureOptions;
use longhaul_testbed::lab_settings::LabSettings;
use longhaul_testbed::port::{BackendChoices, UnresolvedDelays};
use longhaul_verify::LiveMeasurement;

/// The options that have no meaning for a lab.
const COMPOSE_OPTIONS: [&str; 14] = [
    "no_compose",
    "compose",
    "project",
    "profile",
    "build",
    "matrix",
    "delay",
    "rtt",
    "host_region",
    "default_region",
    "wait_timeout",
    "user",
    "keep",
    "volumes",
];

/// Stands for the file in messages about a job that has none.
const WITHOUT_MATRIX: &str = "the job without --matrix";

/// Run a test against a Compose project or a lab, with delays.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("network").args(["matrix", "lab"]))]
#[command(after_help = "\
Examples:
  longhaul ci -- pytest                    # no delays; the tests cause faults
  longhaul ci --matrix regions.csv -- docker compose run --rm tests
  longhaul ci --matrix regions.csv --host-region eu-west -- make test
  longhaul ci --lab lab.yaml --on paris -- ping -c 1 tokyo
  longhaul ci --compose compose.yaml --matrix regions.csv --keep -- sh

Starts the project or lab, applies the delays, waits for its health checks, measures the delays,
runs the command, and removes what was started. Containers that start during the test are delayed
too. Containers that were already running stay up afterwards, without delays.

Exit code: the command's own; 124 if --timeout expired; 2 if the setup failed, or if the test passed
although delays were missing or late, a server crashed, or the delays or a fault met no traffic.")]
#[allow(clippy::struct_excessive_bools)] // Each is a flag.
pub(super) struct CiArgs {
    /// Compose file; may be given several times [default: the files that Compose finds]
    #[arg(long, value_name = "FILE")]
    compose: Vec<PathBuf>,
    /// Start no project, as the test starts all containers [default: if there is no Compose file]
    #[arg(long, conflicts_with_all = ["compose", "profile", "build"])]
    no_compose: bool,
    /// Name of the Compose project [default: the name that Compose uses]
    #[arg(long, value_name = "NAME")]
    project: Option<String>,
    /// Also start the services of this Compose profile; may be given several times
    #[arg(long, value_name = "NAME")]
    profile: Vec<String>,
    /// Build the images before starting
    #[arg(long)]
    build: bool,
    /// Delay matrix between the services, or between the regions in their `longhaul.region` labels
    #[arg(long, value_name = "FILE")]
    matrix: Option<PathBuf>,
    /// One-way delay between all containers and this machine, in place of --matrix [default: 0ms]
    #[arg(long, value_name = "TIME", conflicts_with = "matrix")]
    delay: Option<Delay>,
    /// Like --delay, but as the round-trip time
    #[arg(long, value_name = "TIME", conflicts_with_all = ["matrix", "delay"])]
    rtt: Option<Rtt>,
    /// Start a lab from this matrix or lab file, instead of a Compose project
    #[arg(long, value_name = "FILE", conflicts_with_all = COMPOSE_OPTIONS)]
    lab: Option<PathBuf>,
    /// Run the command on this node of the lab [default: on this machine]
    #[arg(long, value_name = "NODE", requires = "lab", conflicts_with_all = COMPOSE_OPTIONS)]
    on: Option<String>,
    /// Let the lab's nodes reach networks outside the lab
    #[arg(long, requires = "lab", conflicts_with_all = COMPOSE_OPTIONS)]
    outside: bool,
    /// File of delay changes over time, to replay while the command runs
    #[arg(long, value_name = "FILE", requires = "network")]
    timeline: Option<PathBuf>,
    /// Delay this machine's traffic to the containers as if it were in this region; use `none` for
    /// no delay
    #[arg(long, value_name = "REGION")]
    host_region: Option<String>,
    /// Region for services, and containers that the test starts, without a `longhaul.region` label
    #[arg(long, value_name = "REGION")]
    default_region: Option<String>,
    #[command(flatten)]
    split: SplitRtt,
    #[command(flatten)]
    sharing: LinkSharingArgs,
    #[command(flatten)]
    probes: ProbeArgs,
    #[command(flatten)]
    criteria: JobCriteriaArgs,
    /// Stop the command after this time
    #[arg(long, value_name = "DURATION", value_parser = parse_stay)]
    timeout: Option<Duration>,
    /// Maximum time to wait for health checks after the containers have started
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = parse_stay)]
    wait_timeout: Duration,
    /// Run the command as this user; useful when longhaul runs under sudo
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Output directory for ci.json, junit.xml, measure.json and the logs of a lab's programs
    #[arg(long = "output", short, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Leave the Compose project running at the end, with its delays removed
    #[arg(long)]
    keep: bool,
    /// Also remove the project's volumes, if this command created the project
    #[arg(long, conflicts_with = "keep")]
    volumes: bool,
    /// Test command and its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

pub(super) fn run(args: &CiArgs) -> anyhow::Result<ExitCode> {
    if let Some(folder) = &args.out {
        output_directory::make(folder)?;
        remove_earlier(folder)?;
    }
    let mut results = JobResults::new(&args.command);
    let outcome = run_job(args, &mut results);
    results.conclude(&outcome);
    let written = args
        .out
        .as_deref()
        .map_or(Ok(()), |folder| results.write(folder));

    let has_passed = matches!(outcome, Ok(0));
    if written.is_ok() {
        output::esummarize(has_passed, args.out.as_deref().map(files_line));
    }
    let code = outcome?;
    match written {
        Err(error) if has_passed => return Err(error.into()),
        written => output::eprint(written.err().map(Message::error)),
    }
    output::esummarize(has_passed, [Message::verdict(results.verdict())]);
    Ok(ExitCode::from(code))
}

fn files_line(folder: &Path) -> Message {
    let logs = folder.join(LAB_LOGS);
    Message::pointer(if logs.exists() {
        format!(
            "files: {}; the programs' logs are in {}",
            folder.display(),
            logs.display()
        )
    } else {
        format!("files: {}", folder.display())
    })
}

/// Sets up, runs and cleans up the job, and returns the exit code.
fn run_job(args: &CiArgs, results: &mut JobResults) -> anyhow::Result<u8> {
    let file = args.lab.as_ref().or(args.matrix.as_ref());
    if let Some(file) = file {
        ensure!(
            file.exists(),
            "{}: there is no such file{}",
            file.display(),
            remedy::missing_file_suffix(file)
        );
    }
    if let Some(warning) = lost_environment() {
        output::eprint([Message::warning(&warning)]);
        results.warnings.push(warning);
    }
    check_program(Path::new(&args.command[0]))?;
    results.timeline = args
        .timeline
        .as_ref()
        .map(|file| file.display().to_string());
    let input = file.map(|file| {
        let source = MatrixSource::from_file(file.clone(), args.split.clone());
        MatrixInputArgs::from_source(source, args.sharing)
    });
    match input {
        Some(input) if args.lab.is_some() => run_in_lab(args, input, results),
        input => run_in_project(args, input.as_ref(), results),
    }
}

fn run_in_lab(
    args: &CiArgs,
    input: MatrixInputArgs,
    results: &mut JobResults,
) -> anyhow::Result<u8> {
    results.lab = Some(input.source_name());
    let config = read_config(args, input.source_name(), input.for_lab()?, None)?;
    let setup = LabSetupArgs::new(input, args.outside);
    let (lab, _, notes) = bring_up(
        &setup,
        &config.delays.table,
        &temporary_name(),
        ProgramFileLifetime::Temporary,
        true,
    )?;
    let console = CiConsole::new(args)?;
    print_remarks(notes);
    let mut subject = LabUnderTest::new(lab, args.on.clone(), args.out.clone())?;
    let outcome = Job::new(&config, &mut subject, &console, results).run();
    if !matches!(outcome, Ok(0)) && args.out.is_none() && config.delays.table.has_programs() {
        output::esummarize(
            false,
            [Message::pointer(
                "to keep the programs' logs, add --output DIR",
            )],
        );
    }
    Ok(outcome?)
}

fn run_in_project(
    args: &CiArgs,
    input: Option<&MatrixInputArgs>,
    results: &mut JobResults,
) -> anyhow::Result<u8> {
    let socket = JobSocket::create().context("cannot create the job's socket")?;
    let files = ComposeFiles {
        files: args.compose.clone(),
        project: args.project.clone(),
        profiles: args.profile.clone(),
        variables: socket.variables(),
    };
    let has_no_file =
        args.no_compose || (files.are_absent() && args.profile.is_empty() && !args.build);
    ensure!(
        input.is_some() || !has_no_file || args.no_compose,
        "this folder has no Compose file; name one with --compose, add --no-compose if the test \
         starts its own containers, or start a lab with --lab"
    );
    let mut compose = if has_no_file {
        output::eprint([Message::note(
            "without a Compose file, only the containers that the test starts are delayed",
        )]);
        ComposeCli::without_files(args.project.clone().unwrap_or_else(temporary_name))
    } else {
        ComposeCli::find(&files)?
    };
    results.project = Some(compose.project.clone());
    let region = |given: &Option<String>, default: &str| {
        given
            .clone()
            .or_else(|| input.is_none().then(|| default.to_owned()))
    };
    let host_region = region(&args.host_region, MACHINE_REGION);
    let default_region = region(&args.default_region, CONTAINER_REGION);
    let nodes = assign_regions(
        &mut compose.services,
        host_region.as_deref(),
        default_region.as_deref(),
    )?;
    let has_regions = has_no_file || nodes.iter().any(|node| node.region.is_some());
    let with_regions = has_regions.then_some(&nodes[..]);
    let (table, place) = match input {
        Some(input) => (input.table_for(with_regions)?, input.source_name()),
        None => (without_matrix(args, &nodes)?, WITHOUT_MATRIX.to_owned()),
    };
    LabSettings::default().check(&table, &place)?;
    super::apply_and_clear::note_programs(&table);
    let config = read_config(args, place, table.unshared(), with_regions)?;
    let console = CiConsole::new(args)?;
    let mut region_notes = BTreeSet::new();
    for delays in config.all_delays() {
        region_notes.extend(compose.check_regions(&nodes, &delays)?);
    }
    output::eprint(region_notes);
    let options = ComposeOptions {
        host_region,
        default_region,
        user: args.user.clone(),
        build: args.build,
        keep: args.keep,
        volumes: args.volumes,
        test: args.command.clone(),
    };
    let mut subject = ComposeUnderTest::claim(compose, options, socket)?;
    Ok(Job::new(&config, &mut subject, &console, results).run()?)
}

/// Returns the network with the delay of the options between all `nodes`.
fn without_matrix(args: &CiArgs, nodes: &[LookupNode]) -> anyhow::Result<IntendedNetwork> {
    ensure!(
        args.split.without_tables().is_none(),
        "--split-rtt and --rows describe a table; add --matrix, or use --rtt"
    );
    args.split.check_used()?;
    args.sharing.note_if_unused(false);
    let delay = args.delay.or(args.rtt.map(|rtt| rtt.split_evenly().1));
    Ok(uniform_network(nodes, delay.unwrap_or(Delay::ZERO))?)
}

/// Reads the delays and the timeline, whose rules may name the services and regions of `nodes`.
fn read_config(
    args: &CiArgs,
    place: String,
    table: IntendedNetwork,
    nodes: Option<&[LookupNode]>,
) -> anyhow::Result<JobConfig> {
    let delays = UnresolvedDelays {
        table,
        place,
        backends: BackendChoices::default(),
    };
    let timeline = args.timeline.clone().map(|file| {
        let loaded = TimelineArgs::from_file(file, args.split.clone(), args.sharing).load(nodes)?;
        if let Some(warning) = loaded.burst_length_warning(Some(&delays.table)) {
            super::unused_inputs::warn(&warning);
        }
        anyhow::Ok(loaded.tables(&delays.table, &delays.place)?)
    });
    Ok(JobConfig {
        command: args.command.clone(),
        timeline: timeline.transpose().context("--timeline")?,
        delays,
        criteria: args.criteria.criteria(),
        is_interval_fixed: args.probes.interval_is_given(),
        timeout: args.timeout,
        wait_timeout: args.wait_timeout,
    })
}

/// Connects a job to this process. It writes to standard error, as standard output is the test's.
struct CiConsole<'a> {
    signals: SignalQueue,
    probes: &'a ProbeArgs,
    tool: Cell<Option<ToolOutput>>,
}

impl<'a> CiConsole<'a> {
    /// Takes the signals. Call this before any thread starts, so that only this one receives them.
    fn new(args: &'a CiArgs) -> anyhow::Result<Self> {
        Ok(Self {
            signals: SignalQueue::take()?,
            probes: &args.probes,
            tool: Cell::default(),
        })
    }
}

impl JobFrontend for CiConsole<'_> {
    fn print(&self, message: Message) {
        output::eprint_events([message]);
    }

    fn wait_for_signal(&self, timeout: Duration) -> Option<u8> {
        self.signals.wait(timeout)
    }

    fn prepare_tool(&self, command: &mut Command, step: &str) {
        unblocked(command).stdin(Stdio::null());
        self.tool.set(Some(ToolOutput::capture(command, step)));
    }

    fn finish_tool(&self, is_success: bool) {
        if let Some(tool) = self.tool.take() {
            tool.finish(is_success);
        }
    }

    fn test_command(&self, argv: &[OsString]) -> Command {
        process_tree::command(argv)
    }

    fn measure_options(&self, applied: &DelayMatrix) -> MeasureOptions {
        self.probes.options(applied)
    }

    fn report(&self, measurement: &LiveMeasurement) -> String {
        let parts = MeasurementOutput::from_live(measurement);
        let mut messages = Vec::new();
        if !parts.has_passed || output::is_verbose() {
            messages = parts.tables;
        }
        messages.extend(parts.findings);
        messages.push(Message::verdict(format!(
            "before the test: {}",
            parts.verdict
        )));
        output::esummarize(parts.has_passed, messages);

        measure::json(measurement)
    }
}
