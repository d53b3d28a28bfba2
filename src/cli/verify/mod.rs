//! `longhaul verify`: measures every path against a file, and records the results.

mod output_files;
mod run_verification;
mod subject;

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::SystemTime;

use clap::Args;

use super::exit_codes::exit_code;
use super::json_option::JsonReportArgs;
use super::kube::KubeMatrixArgs;
use super::measurement_output::MeasurementOutput;
use super::progress::Progress;
use super::shared_args::{
    DelayLineArgs, MatrixInputArgs, NodeBackendArgs, ProbeArgs, ToleranceArg,
};
use super::testbed_selection::RemoteTestbedArgs;
use super::virtual_time::{DEFAULT_LIMIT, VirtualTimeArgs, time_line};
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_core::storage::output_directory::{self, OutputCommand};
use longhaul_matrix::DelayMatrix;
use longhaul_report::measurement_summary::{ExplainedFailures, MeasurementSummary};
use longhaul_testbed::backends_in_words;
use longhaul_testbed::port::TestbedSelection;
use longhaul_uml::{OUT, copy_tree, is_inside};
use output_files::VerifyOutput;
use run_verification::VerifyResult;
use subject::Subject;

/// Emulate a delay matrix, and check the latency of every path.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul verify --example
  longhaul verify net.csv
  longhaul verify trade.csv --probes 20 --tolerance 2%,500us
  longhaul verify net.csv --backend userspace --ipv6 --output runs/mine
  longhaul verify rtts.csv --split-rtt halves
  longhaul verify net.yaml --probes 2000 --interval 2ms
  longhaul verify net.csv --loss loss.csv --rate rate.csv
  longhaul verify net.csv --json | jq .summary
  longhaul verify net.csv --virtual
  longhaul verify --hosts edge.yaml net.csv
  longhaul verify --kube net.csv --map sorted

Exit code: 0 every path is within tolerance; 1 some are not, a host is missing, or
the testbed has no delays; 2 some could not be judged (busy machine, too few
probes), or an input or system error; 130 Ctrl-C, after printing and writing the
partial results. A second Ctrl-C exits at once.

With only a file, this starts a temporary lab, which is removed afterwards, even
if the command is killed. A testbed that you name is measured against the file,
and never changed, so run `longhaul apply` first. `longhaul lab verify` measures
the running lab.
Without --interval, probes are sent more slowly if the machine cannot keep up.")]
#[allow(clippy::struct_excessive_bools)] // Each is an option.
pub(super) struct VerifyArgs {
    #[command(flatten)]
    pub(super) matrix: MatrixInputArgs,
    #[command(flatten)]
    pub(super) backend: NodeBackendArgs,
    #[command(flatten)]
    pub(super) line: DelayLineArgs,
    #[command(flatten)]
    pub(super) probes: ProbeArgs,
    /// Allowed error of a path's median delay, such as 5% or 1ms; if both are given, the larger
    /// applies
    #[arg(long, value_name = "TOLERANCE", default_value = "5%,1ms")]
    pub(super) tolerance: ToleranceArg,
    /// Measure each path of the temporary lab without delays first, and subtract that baseline
    #[arg(long)]
    pub(super) subtract_base: bool,
    /// Start no lab, but measure the running one. A testbed without delays always fails
    #[arg(long, conflicts_with = "is_virtual")]
    require_delays: bool,
    /// Measure the running lab, as `longhaul lab verify` does
    #[arg(long, hide = true)]
    running_lab: bool,
    /// Output directory for the matrices, samples, plots and run.json [default: runs/NAME-TIME]
    #[arg(long = "output", short, value_name = "DIR")]
    pub(super) out: Option<PathBuf>,
    #[command(flatten)]
    json: JsonReportArgs,
    #[command(flatten)]
    pub(super) hosts: RemoteTestbedArgs,
    #[command(flatten)]
    pub(super) kube: KubeMatrixArgs,
    /// Measure this running lab instead of a temporary one
    #[arg(long, value_name = "NAME", conflicts_with = "remote")]
    pub(super) name: Option<String>,
    /// Run the lab on a simulated clock (virtual time), so that CPU load cannot affect the results
    #[arg(
        long = "virtual",
        conflicts_with = "remote",
        help_heading = "Virtual time"
    )]
    is_virtual: bool,
    #[command(flatten)]
    kernel: VirtualTimeArgs,
}

/// Runs the verification in virtual time, inside a new kernel, and keeps the result files.
fn run_virtual(args: &VerifyArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    args.matrix.require_file("--virtual")?;
    output_directory::check_given(args.out.as_deref(), OutputCommand::Verify)?;
    args.json.check()?;
    let started = SystemTime::now();
    let seed = args.probes.seed();
    let mut inner = Vec::new();
    let finished = match args
        .kernel
        .run_inside(seed, DEFAULT_LIMIT, false, &mut inner)?
    {
        Ok(finished) => finished,
        Err(code) => return Ok(code),
    };

    // The inner command ends with its verdict, which belongs below the name of the folder.
    let inner = String::from_utf8_lossy(&inner);
    let (findings, verdict) = inner.split_at(inner.trim_end().rfind('\n').map_or(0, |end| end + 1));
    let mut text = args.json.text(out);
    let printed = text.write_all(findings.as_bytes());
    if let Ok(result) = std::fs::read_to_string(finished.out().join("result.json")) {
        let folder =
            output_directory::given_or_new(args.out.as_deref(), &args.matrix.stem(), started)?;
        let moved = output_directory::begin(&folder, OutputCommand::Verify)?;
        copy_tree(&finished.out(), &folder)?;
        args.json.write(|| result)?;
        let mut messages = output_directory::pointers(&folder, moved.as_deref());
        messages.push(Message::result(time_line(&finished, seed)));
        output::summarize(&mut text, finished.code == 0, messages)?;
    }
    printed?;
    text.write_all(verdict.as_bytes())?;
    Ok(ExitCode::from(finished.code))
}

pub(super) fn run(args: &VerifyArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    args.kernel.require(args.is_virtual, "add --virtual")?;
    let selection = args.hosts.select(&args.kube)?;
    if selection.is_some() || args.names_running_lab() {
        args.refuse_lab_options()?;
    }
    if args.is_virtual && !is_inside() {
        return run_virtual(args, out);
    }
    let members = selection
        .as_deref()
        .map(TestbedSelection::members)
        .transpose()?
        .flatten();
    let table = args.matrix.table_for(members.as_deref())?;
    let notes = table.input_notes();
    let started = SystemTime::now();
    output_directory::check_given(args.out.as_deref(), OutputCommand::Verify)?;
    args.json.check()?;
    let subject = Subject::connect(args, selection.as_deref())?;
    let intended = subject.fit(table, &args.matrix.source_name())?;
    let matrix = intended.matrix();
    let place = subject.place();
    let (trial, interrupt) = run_verification::run(args, &intended, subject)?;
    let Some(result) = trial else {
        output::eprint([Message::result(
            "interrupted before the delays were measured; no files were written",
        )]);
        return Ok(interrupt.exit_code().unwrap_or(ExitCode::from(2)));
    };
    let evidence = VerifyOutput {
        args,
        matrix,
        topology: intended.topology().map(|topology| &**topology),
        result: &result,
        notes: &notes,
        started,
    };

    let parts = describe(matrix, &result);
    let findings = [parts.tables, parts.findings].concat();
    let mut closing = vec![Message::verdict(format!("{}; {place}", parts.verdict))];
    if args.is_virtual {
        // The outer command, which started this kernel, moves the files and writes the JSON.
        output::summarize(out, parts.has_passed, [findings, closing].concat())?;
        evidence.write(Path::new(OUT))?;
        return Ok(exit_code(result.comparison.verdict));
    }

    // Print first, as the disk may be full. A closed pipe, as in `… | head`, must not prevent
    // writing the files.
    let mut text = args.json.text(out);
    let printed = output::summarize(&mut text, parts.has_passed, findings);
    let progress = Progress::new();
    progress.set_step("writing the files");
    let written = output_directory::given_or_new(args.out.as_deref(), &args.matrix.stem(), started)
        .map_err(anyhow::Error::from)
        .and_then(|folder| evidence.write(&folder).map(|moved| (folder, moved)));
    let json = args.json.write(|| evidence.result_json());
    progress.finish();

    if let Ok((folder, moved)) = &written {
        closing.extend(output_directory::pointers(folder, moved.as_deref()));
    }
    let closed = output::summarize(&mut text, parts.has_passed, closing);
    json?;
    written?;
    printed.and(closed)?;
    Ok(interrupt
        .exit_code()
        .unwrap_or_else(|| exit_code(result.comparison.verdict)))
}

fn describe(matrix: &DelayMatrix, result: &VerifyResult) -> MeasurementOutput {
    let mut summary = MeasurementSummary::new(matrix.names(), &result.comparison, &result.check);
    summary.links = &result.links;
    summary.is_added_delay = result.subtracted;
    if result.has_other_settings {
        summary.explained = ExplainedFailures::CommonCause;
    }
    let outcomes: Vec<_> = result
        .outcome
        .iter()
        .map(|(_, applied)| applied.clone())
        .collect();

    let mut parts = MeasurementOutput::new(&summary, result.is_complete);
    parts.findings.extend(result.caveats());
    parts
        .findings
        .push(Message::detail(backends_in_words(&outcomes)));
    parts
}
