//! `longhaul import`: derives an application file from distributed traces.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::anyhow;
use clap::Args;

use longhaul_application::traces::ImportedTraces;
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_core::sanitize::shown_path;
use longhaul_core::storage;
use longhaul_experiment::plural::counted;
use longhaul_experiment::traces_file;
use longhaul_experiment::traces_fit::TracesFit;

/// Maximum number of notes, which keeps the output within ten lines.
const MAX_NOTES: usize = 5;

/// Derive an application from Jaeger, Zipkin or OTLP traces
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul import traces.json --output shop.yaml
  longhaul import collector.jsonl.gz --output shop.yaml

The application has the services, the kinds of request with their weights, and a time for each call.
Only names and times are taken. Plans and `place --traffic` also read traces directly.
Exit code: 0 the file is written, 2 the traces yield no application.")]
pub(super) struct ImportArgs {
    /// Traces in Jaeger's JSON, Zipkin's v2 JSON or OTLP JSON, plain or gzipped
    #[arg(value_name = "TRACES")]
    traces: PathBuf,
    /// Application file to write
    #[arg(long, short, value_name = "FILE")]
    output: PathBuf,
}

pub(super) fn run(args: &ImportArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let imported = traces_file::import(&args.traces)
        .map_err(|error| anyhow!("{}: {error}", shown_path(&args.traces)))?;
    storage::write(&args.output, imported.to_yaml())?;

    let fit = TracesFit::new(&imported);
    let phrases = imported.omissions.phrases();
    let notes = phrases
        .chunks(phrases.len().div_ceil(MAX_NOTES).max(1))
        .map(|chunk| Message::note(format!("left out {}", chunk.join("; "))))
        .chain(fit.warning().map(Message::warning));
    if storage::is_output(&args.output) {
        output::eprint(notes);
        return Ok(ExitCode::SUCCESS);
    }
    output::print(out, summary(&imported, fit).map(Message::result))?;
    output::print(out, notes)?;
    let written = format!(
        "wrote {}; its times include the network on which the traces were recorded",
        shown_path(&args.output)
    );
    output::print(out, [Message::verdict(written)])?;
    Ok(ExitCode::SUCCESS)
}

fn summary(imported: &ImportedTraces, fit: TracesFit) -> [String; 3] {
    let application = &imported.application;
    let stores = match application.pinned.len() {
        0 => String::new(),
        count => format!(" ({} pinned)", counted(count, "store")),
    };

    [
        format!(
            "{}{stores} from {} with {}",
            counted(application.graph.services.len(), "service"),
            counted(imported.response_times.len(), "trace"),
            counted(imported.spans, "span"),
        ),
        format!(
            "{} of request: {:.1} calls per request, {:.1} of them in a row",
            counted(application.graph.requests.len(), "kind"),
            application.calls_per_request(),
            application.calls_in_a_row(),
        ),
        fit.to_string(),
    ]
}
