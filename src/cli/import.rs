//! `longhaul import`: derives an application file from distributed traces.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::anyhow;
use clap::Args;

use longhaul_application::traces::{ImportedTraces, TraceError, Traces};
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_core::program::time;
use longhaul_core::sanitize::shown_path;
use longhaul_core::storage;
use longhaul_core::units::Span;
use longhaul_experiment::plural::counted;
use longhaul_experiment::traces_file;

/// Number of operations that are described.
const MAX_OPERATIONS: usize = 10;

/// A shorter round trip is lost in the variation of response times.
const MIN_RTT: Span = Span::from_millis(10);

/// Derive an application from Jaeger, Zipkin or OTLP traces
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul import traces.json --output shop.yaml
  longhaul import near.json --delayed far.json --rtt 100ms --output app.yaml

The application has the services, the kinds of request with their weights, and the time and round
trips of each call. Plans and `place --traffic` also read a file of traces directly.
Exit code: 0 the file is written, 2 the traces yield no application, or the delay was not in force.")]
pub(super) struct ImportArgs {
    /// Traces in Jaeger's JSON, Zipkin's v2 JSON or OTLP JSON, plain or gzipped
    #[arg(value_name = "TRACES")]
    traces: PathBuf,
    /// Traces of the same application with a delay on every path, which show its round trips
    #[arg(long, value_name = "TRACES", requires = "rtt")]
    delayed: Option<PathBuf>,
    /// Round-trip time that every path had during the recording of --delayed
    #[arg(long, value_name = "DURATION", requires = "delayed", value_parser = time(MIN_RTT, Span::from_secs(60)))]
    rtt: Option<Span>,
    /// Application file to write
    #[arg(long, short, value_name = "FILE")]
    output: PathBuf,
}

pub(super) fn run(args: &ImportArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let imported = import(args)?;
    storage::write(&args.output, imported.to_yaml())?;

    let omissions = &imported.omissions;
    let left_out = omissions.phrases().into_iter();
    let notes = (left_out.map(|phrase| Message::note(format!("left out {phrase}"))))
        .chain(omissions.unmeasured().into_iter().map(Message::warning));
    if storage::is_output(&args.output) {
        output::eprint(notes);
        return Ok(ExitCode::SUCCESS);
    }
    output::print(out, summary(&imported).into_iter().map(Message::result))?;
    output::print(out, notes)?;

    let basis = match (imported.application.is_estimate, &args.delayed) {
        (false, _) => "with measured round trips",
        (true, Some(_)) => {
            "in part an estimate; to calibrate it, record all operations with the delay"
        }
        (true, None) => {
            "an estimate; to calibrate it, record again with a delay, and add --delayed"
        }
    };
    let written = format!("wrote {}, {basis}", shown_path(&args.output));
    output::print(out, [Message::verdict(written)])?;
    Ok(ExitCode::SUCCESS)
}

fn import(args: &ImportArgs) -> anyhow::Result<ImportedTraces> {
    let in_file = |path: &Path, error: TraceError| anyhow!("{}: {error}", shown_path(path));
    let mut traces = traces_file::read(&args.traces, |content| Traces::read(content))
        .map_err(|error| in_file(&args.traces, error))?;
    if let Some((path, rtt)) = args.delayed.as_ref().zip(args.rtt) {
        traces = traces_file::read(path, |content| traces.calibrate(content, rtt))
            .map_err(|error| in_file(path, error))?;
    }
    traces
        .import()
        .map_err(|error| in_file(&args.traces, error))
}

/// Describes the application, and the operations in which its users spend the most time.
fn summary(imported: &ImportedTraces) -> Vec<String> {
    let application = &imported.application;
    let stores = match application.pinned.len() {
        0 => String::new(),
        count => format!(" ({} pinned)", counted(count, "store")),
    };
    let operations = imported.operations();
    let mut lines = vec![format!(
        "{}{stores} and {} from {} with {}",
        counted(application.graph.services.len(), "service"),
        counted(operations.len(), "operation"),
        counted(imported.requests, "trace"),
        counted(imported.spans, "span"),
    )];

    lines.extend(operations.iter().take(MAX_OPERATIONS).map(|operation| {
        let chain = &operation.chain;
        let trips = match (chain.round_trips() * 10.0).round() / 10.0 {
            0.0 => "no round trips".to_owned(),
            1.0 => format!("1 round trip: {chain}"),
            count => format!("{count} round trips: {chain}"),
        };
        let (name, share, mean) = (operation.name, 100.0 * operation.share, operation.mean_ms);
        format!("{name}, {share:.0} %, {mean:.1} ms, {trips}")
    }));
    let others = operations.len().saturating_sub(MAX_OPERATIONS);
    lines.extend((others > 0).then(|| format!("the file has {others} more")));
    lines
}
