//! `longhaul wrap`: runs one command over an impaired network.

use std::ffi::OsString;
use std::io::{ErrorKind, Write};
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::{Command, ExitCode};

use clap::{ArgGroup, Args};

use super::hold::print_notes;
use super::matrix::print_note;
use super::path_options::PathOptions;
use super::shared_args::table_text;
use super::terminal;
use super::trace_selection::TimeWindowArgs;
use longhaul_core::topology::NodeName;
use longhaul_formats::internal::open_regular_file;
use longhaul_network::intended::{NameScope, Regions, Rules};
use longhaul_network::timeline::TraceInput;
use longhaul_replay::loading::wrapped_trace::{self, parse_ends};
use longhaul_shaping::{BackendChoice, Row};
use longhaul_testbed::Testbed;
use longhaul_testbed::judgement::queue_note_of;
use longhaul_testbed::lab::exec::SignalForwarder;
use longhaul_testbed::lab::wrap::{self, WrapSummary, WrappedNetwork};

/// Run a command over a slow or lossy network, including localhost.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("change").multiple(true))]
#[command(override_usage = "longhaul wrap [OPTIONS] [-- COMMAND...]")]
#[command(after_help = "\
Examples:
  longhaul wrap --rtt 100ms --loss 1% -- curl localhost:8080
  longhaul wrap --profile lte -- npm test
  longhaul wrap --up 1mbit --down 20mbit      # a shell
  longhaul wrap --trace day.csv --path paris,tokyo -- ./test.sh

The command reaches its own servers, those on this machine's loopback interface, and the internet.
Delay, loss and rate apply to each direction; the side that opens a connection is the client.
Inside, `longhaul set --rtt 300ms`, `partition` and `heal` change the network.

Exit code: the command's own; 127 if it is not found; 2 an input or system error.")]
#[command(mut_arg("since", |arg| arg.requires("trace")))]
#[command(mut_arg("until", |arg| arg.requires("trace")))]
pub(super) struct WrapArgs {
    #[command(flatten)]
    options: PathOptions,
    /// Follow a recording: a CSV trace (time,rtt… or of `measure --append`), or a Mahimahi trace
    #[arg(long, value_name = "FILE")]
    trace: Option<PathBuf>,
    /// Nodes of the trace that stand for the client and the server [default: its only two]
    #[arg(long, value_name = "CLIENT,SERVER", requires = "trace", value_parser = parse_ends)]
    path: Option<[NodeName; 2]>,
    #[command(flatten)]
    window: TimeWindowArgs,
    /// Program and its arguments, after `--` [default: $SHELL]
    #[arg(trailing_var_arg = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

/// The bridge passes packets between loopback addresses, for which netem has no rules.
const BACKENDS: [BackendChoice; 2] = [BackendChoice::Userspace; 2];

/// Returns the note on a long default queue between the two nodes.
fn queue_note(scope: &NameScope, rows: &[Row]) -> Option<String> {
    let names: Vec<_> = scope.nodes.iter().map(|node| node.name.clone()).collect();
    let paths = rows.iter().enumerate().flat_map(|(from, row)| {
        row.paths
            .iter()
            .map(move |path| (from, 1 - from, path.impairment.clone()))
    });
    queue_note_of(&names, paths)
}

pub(super) fn run(args: &WrapArgs) -> anyhow::Result<ExitCode> {
    let scope = NameScope::new(&wrap::nodes(), &Regions::default());
    let unimpaired = [Row::default(), Row::default()];
    let timeline = match &args.trace {
        Some(file) => {
            let text;
            let recording = open_regular_file(file).and_then(TraceInput::from_recording);
            let input = if let Some(recording) = recording {
                recording
            } else {
                text = table_text(file)?;
                TraceInput::from_text(&text)
            };
            let window = args.window.selection();
            let ends = args.path.clone();
            Some(wrapped_trace::load(
                file,
                input,
                window,
                ends,
                &scope,
                &print_note,
            )?)
        }
        None => None,
    };
    let base = timeline.as_ref().map_or_else(
        || unimpaired.to_vec(),
        |timeline| wrapped_trace::first_rows(timeline, &scope),
    );
    let mut rules = Rules::default();
    for change in args.options.wrapped_changes()? {
        rules.record(&change, &scope, &Regions::default(), &base)?;
    }
    let rows = rules.as_base(&scope, &base);
    print_notes(queue_note(&scope, &rows));
    let (mut lab, isolation) = wrap::start_lab()?;
    let testbed: &mut dyn Testbed = &mut lab;
    match timeline {
        Some(timeline) => wrapped_trace::start(testbed, &timeline, &rules, &scope, &BACKENDS)?,
        None => drop(testbed.apply(rows, &BACKENDS)?),
    }
    print_notes(
        isolation
            .as_ref()
            .map(|why| format!("note: the command reaches only localhost; {why}")),
    );
    let signals = SignalForwarder::start()?;
    let network = WrappedNetwork::connect(&mut lab, isolation.is_none())?;
    let shell = std::env::var_os("SHELL").filter(|shell| !shell.is_empty());
    let program = args
        .command
        .first()
        .cloned()
        .or(shell)
        .unwrap_or_else(|| "sh".into());
    let mut command = Command::new(&program);
    command.args(args.command.iter().skip(1));
    if args.command.is_empty() {
        print_notes([
            "this shell's network is impaired until `exit`; change it with `longhaul set`"
                .to_owned(),
        ]);
    }
    let child = match network.spawn(command, &signals) {
        Ok(child) => child,
        Err(error) => {
            writeln!(
                terminal::errors(),
                "error: cannot run `{}`: {error}{}",
                program.display(),
                start_remedy(&program, &error)
            )?;
            return Ok(ExitCode::from(if error.kind() == ErrorKind::NotFound {
                127
            } else {
                126
            }));
        }
    };
    let status = signals.wait(child)?;
    match network.finish(&mut lab) {
        Ok(summary) => print_notes(summary_lines(&summary)),
        // A command that has passed may have done so without its impairments.
        Err(error) if status.success() => {
            anyhow::bail!("the network failed while the command was running: {error}")
        }
        Err(error) => print_notes([format!(
            "warning: the network failed while the command was running: {error}"
        )]),
    }
    drop(lab);
    SignalForwarder::die_like(status);
    let code = status
        .code()
        .or_else(|| status.signal().map(|signal| 128 + signal));
    Ok(ExitCode::from(
        code.and_then(|code| u8::try_from(code).ok()).unwrap_or(2),
    ))
}

/// Returns the remedy for a program that cannot start, which may be an impairment without `--`.
fn start_remedy(program: &std::ffi::OsStr, error: &std::io::Error) -> &'static str {
    let word = program.to_string_lossy();
    let is_impairment = word.parse::<longhaul_core::units::Span>().is_ok()
        || word.ends_with('%')
        || ["delay", "rtt", "loss", "rate", "3g", "4g", "5g", "lte"].contains(&&*word);
    if [".csv", ".yaml", ".yml"]
        .iter()
        .any(|suffix| word.ends_with(suffix))
    {
        return "; to run a command in the network of a file, use `longhaul lab run FILE -- COMMAND`";
    }
    if is_impairment {
        return "; give each impairment as an option, as in `--rtt 100ms --jitter 5ms` or \
                `--profile lte`";
    }
    longhaul_core::remedy::for_program(program, error)
}

fn summary_lines(summary: &WrapSummary) -> Vec<String> {
    let mut lines: Vec<String> = summary
        .warnings
        .iter()
        .map(|text| format!("warning: {text}"))
        .collect();
    lines.extend(summary.lateness.note());
    lines.push(match (summary.impaired, summary.carried) {
        (None, sent) => format!("longhaul: packets on loopback: {sent}; `clear` has removed the count of impaired ones"),
        (Some([0, 0]), 0) => "warning: no packet was impaired; the command sent none, or used only Unix sockets; for containers, use `longhaul set --containers`".to_owned(),
        (Some([0, 0]), sent) => format!("warning: no packet was impaired; {sent} passed while no option or `set` applied to them"),
        (Some([up, down]), _) => format!("longhaul: impaired packets: {} ({up} from clients, {down} from servers)", up + down),
    });
    lines
}
