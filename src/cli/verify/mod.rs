//! `longhaul verify`: applies a matrix to a testbed, measures every path, and records the results.

mod output_files;
mod run_verification;

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::SystemTime;

use anyhow::ensure;
use clap::Args;

use super::exit_codes::exit_code;
use super::json_option::JsonReportArgs;
use super::kube::KubeMatrixArgs;
use super::progress::Progress;
use super::shared_args::{
    DelayLineArgs, MatrixInputArgs, NodeBackendArgs, ProbeArgs, ToleranceArg,
};
use super::terminal;
use super::testbed_selection::RemoteTestbedArgs;
use super::virtual_time::{DEFAULT_LIMIT, VirtualTimeArgs, time_line};
use longhaul_core::storage::output_directory::{self, OutputCommand};
use longhaul_matrix::DelayMatrix;
use longhaul_report::large_packet_results::large_lines;
use longhaul_report::link_results::link_lines;
use longhaul_report::rate_check_results::rate_lines;
use longhaul_report::verdict_text::{cause_lines, summary_line_with_links};
use longhaul_report::{impairment_table, path_tables};
use longhaul_testbed::backends_in_words;
use longhaul_testbed::port::{ConnectPurpose, TestbedSelection};
use longhaul_uml::{OUT, copy_tree, is_inside};
use output_files::VerifyOutput;
use run_verification::VerifyResult;

/// Maximum number of nodes for which every path is printed; larger labs print only the worst paths.
const PRINT_ALL_NODES: usize = 12;

/// Number of worst paths printed for a lab with more than [`PRINT_ALL_NODES`] nodes.
const WORST_PATHS: usize = 20;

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

Exit code: 0 every path is within tolerance, 1 some are not, or a host is missing; 2 some could not
be judged (busy machine, too few probes), or an input
or system error; 130 Ctrl-C, after printing and writing
the partial results. A second Ctrl-C exits at once.

Nodes are network namespaces on this machine, or hosts reached by ssh. The
namespaces and delays are removed afterwards, even if the command is killed.
Without --interval, probes are sent more slowly if the machine cannot keep up.")]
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
    /// Measure each path without delays first, and subtract that baseline from every sample
    #[arg(long)]
    pub(super) subtract_base: bool,
    /// Output directory for the matrices, samples, plots and run.json [default: runs/NAME-TIME]
    #[arg(long = "output", short, alias = "out", value_name = "DIR")]
    pub(super) out: Option<PathBuf>,
    #[command(flatten)]
    json: JsonReportArgs,
    #[command(flatten)]
    pub(super) hosts: RemoteTestbedArgs,
    #[command(flatten)]
    pub(super) kube: KubeMatrixArgs,
    /// Name of the temporary lab [default: a unique name]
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
    let mut text = args.json.text(out);
    let finished = match args
        .kernel
        .run_inside(seed, DEFAULT_LIMIT, false, &mut text)?
    {
        Ok(finished) => finished,
        Err(code) => return Ok(code),
    };
    if let Ok(result) = std::fs::read_to_string(finished.out().join("result.json")) {
        let folder =
            output_directory::given_or_new(args.out.as_deref(), &args.matrix.stem(), started)?;
        let moved = output_directory::begin(&folder, OutputCommand::Verify)?;
        copy_tree(&finished.out(), &folder)?;
        args.json.write(|| result)?;
        writeln!(text, "{}", time_line(&finished, seed))?;
        write!(text, "{}", output_directory::moved_line(moved.as_deref()))?;
        writeln!(text, "files: {}", folder.display())?;
    }
    Ok(ExitCode::from(finished.code))
}

pub(super) fn run(args: &VerifyArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    args.kernel.require(args.is_virtual, "add --virtual")?;
    let selection = args.hosts.select(&args.kube)?;
    ensure!(
        selection.is_none() || !args.is_virtual,
        "--virtual only applies to labs; remove the option"
    );
    args.line.check(selection.is_none())?;
    if args.is_virtual && !is_inside() {
        return run_virtual(args, out);
    }
    let members = selection
        .as_deref()
        .map(TestbedSelection::members)
        .transpose()?
        .flatten();
    let mut intended = args.matrix.table_for(members.as_deref())?;
    let notes = intended.input_notes();
    let started = SystemTime::now();
    output_directory::check_given(args.out.as_deref(), OutputCommand::Verify)?;
    args.json.check()?;
    let hosts = selection
        .map(|selection| args.hosts.connect_for(&*selection, ConnectPurpose::Apply))
        .transpose()?;
    intended = match &hosts {
        Some(hosts) => hosts.fit(intended, &args.matrix.source_name())?,
        None => intended.for_lab(),
    };
    let matrix = intended.matrix();
    let (trial, interrupt) = run_verification::run(args, &intended, hosts)?;
    let Some(result) = trial else {
        writeln!(
            terminal::errors(),
            "interrupted before the delays were measured; no files were written"
        )?;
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
    if args.is_virtual {
        // The outer command, which started this kernel, moves the files and writes the JSON.
        print_all(out, matrix, &result)?;
        evidence.write(Path::new(OUT))?;
        return Ok(exit_code(result.comparison.verdict));
    }
    // Print first, as the disk may be full. A closed pipe, as in `… | head`, must not prevent
    // writing the files.
    let mut text = args.json.text(out);
    let printed = print_all(&mut text, matrix, &result);
    let progress = Progress::new();
    progress.set_step("writing the files");
    let written = output_directory::given_or_new(args.out.as_deref(), &args.matrix.stem(), started)
        .map_err(anyhow::Error::from)
        .and_then(|folder| evidence.write(&folder).map(|moved| (folder, moved)));
    args.json.write(|| evidence.result_json())?;
    progress.finish();
    let (folder, moved) = written?;
    printed?;
    write!(text, "{}", output_directory::moved_line(moved.as_deref()))?;
    writeln!(text, "files: {}", folder.display())?;
    Ok(interrupt
        .exit_code()
        .unwrap_or_else(|| exit_code(result.comparison.verdict)))
}

fn print_all(
    out: &mut dyn Write,
    matrix: &DelayMatrix,
    result: &VerifyResult,
) -> anyhow::Result<()> {
    print_tables(out, matrix, result)?;
    let columns = terminal::columns(io::stdout()).unwrap_or(usize::MAX);
    let outcome: Vec<_> = result
        .outcome
        .iter()
        .map(|(_, applied)| applied.clone())
        .collect();
    let missing = path_tables::missing_lines(matrix.names(), &result.comparison.missing);
    let large = large_lines(matrix.names(), &result.check.large);
    let mut lines = vec![summary_line_with_links(
        &result.comparison,
        &result.check,
        &result.links,
    )];
    lines.extend(cause_lines(&result.comparison));
    lines.extend(missing.into_iter().chain(large));
    lines.extend(rate_lines(matrix.names(), &result.check.rates));
    lines.extend(link_lines(&result.links));
    lines.extend(impairment_table::beyond_lines(&result.check));
    lines.extend(result.caveats());
    lines.push(backends_in_words(&outcome));
    for line in lines {
        writeln!(out, "{}", terminal::hanging("", &line, 0, columns))?;
    }
    Ok(out.flush()?)
}

fn print_tables(
    out: &mut dyn Write,
    matrix: &DelayMatrix,
    result: &VerifyResult,
) -> anyhow::Result<()> {
    let columns = terminal::columns(io::stdout()).unwrap_or(usize::MAX);
    let names = matrix.names();
    let comparison = &result.comparison;
    let mut max_paths = WORST_PATHS;
    if matrix.len() <= PRINT_ALL_NODES {
        max_paths = usize::MAX;
        if let Some(pairs) = path_tables::matrix_table(names, comparison, columns) {
            writeln!(out, "{pairs}")?;
        }
    }
    let paths = path_tables::path_table(names, comparison, max_paths, columns);
    writeln!(out, "{paths}")?;
    if let Some(table) = impairment_table::beyond_table(names, &result.check, max_paths, columns) {
        writeln!(out, "{table}")?;
    }
    Ok(())
}
