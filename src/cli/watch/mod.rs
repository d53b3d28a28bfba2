//! `longhaul watch`: measures repeatedly, showing a live heat map on a terminal or lines in a pipe.

mod render;
mod terminal;
mod view_state;

use std::io::{self, IsTerminal, Write};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use nix::sys::signal::Signal::{SIGHUP, SIGINT, SIGQUIT, SIGTERM};

use super::append_option::AppendArgs;
use super::exit_codes::exit_code;
use super::json_option::JsonOutputArgs;
use super::observed_testbed::ObservedTestbedArgs;
use super::shared_args::ToleranceArg;
use longhaul_console::output;
use longhaul_core::message::{Message, Role, texts};
use longhaul_core::program::time;
use longhaul_core::units::Span;
use longhaul_jobs::supervision::SignalQueue;
use longhaul_measure::Verdict;
use longhaul_report::measurement_rounds::{MeasurementRound, round_json, round_lines};
use longhaul_watch::{MeasurementEvent, MeasurementHandle, RoundSchedule};

/// Measure continuously and show a live heat map.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul watch
  longhaul watch --name net --every 2s --probes 5
  longhaul watch --rounds 3 | tee watch.log
  longhaul watch --hosts edge.yaml
  longhaul watch --json --rounds 3 > rounds.jsonl
  longhaul watch --kube --append cluster.csv

Keys: d shows delays (the first view), e shows errors, arrows and PageUp/PageDown scroll, z shows the whole matrix,
space pauses, q quits. If standard output is not a terminal, the command prints one line per
measurement round and one per path that is out of tolerance. With --json, it prints one JSON line
per round; with --json=FILE, it appends these lines to the file.

Exit code: with --rounds, 0 every path of the last round is within tolerance, 1 some are not or a node is missing;
2 some were not measured because the machine is too busy, the lab has stopped, or no node is left.")]
pub(super) struct WatchArgs {
    #[command(flatten)]
    target: ObservedTestbedArgs,
    /// Interval between measurement rounds
    #[arg(long = "every", value_name = "DURATION", default_value = "5s", value_parser = time(Span::from_millis(100), Span::from_secs(86_400)))]
    interval: Span,
    /// Number of probes per path in each measurement round
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    probes: u32,
    /// Stop after this many measurement rounds [default: never]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    rounds: Option<u32>,
    /// Allowed error of a path's median delay, such as 5% or 1ms; if both are given, the larger
    /// applies
    #[arg(long, value_name = "TOLERANCE", default_value = "5%,1ms")]
    tolerance: ToleranceArg,
    /// Probe over IPv6 instead of IPv4
    #[arg(long)]
    ipv6: bool,
    #[command(flatten)]
    append: AppendArgs,
    #[command(flatten)]
    json: JsonOutputArgs,
}

pub(super) fn run(args: &WatchArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let recorder = args.append.recorder()?;
    if let Some(kube) = args.target.testbed.cluster_nodes()
        && args.rounds.is_none()
    {
        kube.wait_out_outage(args.interval.as_duration(), &recorder)?;
    }
    if let Some(kube) = args.target.testbed.cluster_nodes()
        && !kube.has_testbed()?
    {
        return kube.watch(
            args.interval.as_duration(),
            args.rounds,
            &recorder,
            &args.json,
            out,
        );
    }
    let recorder = recorder.into_inner();
    let testbed = args.target.connect()?;
    let title = format!("{} {}", testbed.identity.kind, testbed.identity.name);
    let mut names = testbed.names();
    let schedule = RoundSchedule {
        interval: args.interval,
        probes: args.probes,
        rounds: args.rounds,
        ipv6: args.ipv6,
    };
    let dumb = std::env::var("TERM").is_ok_and(|terminal| terminal == "dumb");
    // Lines of the log would break the full-screen view.
    let is_logging = tracing::enabled!(tracing::Level::DEBUG) && io::stderr().is_terminal();
    if io::stdout().is_terminal() && !args.json.is_wanted() && !dumb && !is_logging {
        // Block signals before any thread starts, so that only the thread that restores the
        // terminal receives them.
        let signals = [SIGTERM, SIGINT, SIGHUP, SIGQUIT];
        let signals = SignalQueue::take_only(&signals)?;
        let measurement = MeasurementHandle::start(testbed, schedule, args.tolerance.0, recorder)?;
        return terminal::run(
            view_state::ViewState::new(&title, names),
            &measurement,
            &signals,
        );
    }
    let kind = testbed.identity.kind;
    let name = testbed.identity.name.clone();
    let measurement = MeasurementHandle::start(testbed, schedule, args.tolerance.0, recorder)?;
    let mut code = exit_code(Verdict::NotMeasured);
    let mut earlier_notes = Vec::new();
    loop {
        match measurement.next(Duration::MAX)? {
            None | Some(MeasurementEvent::Began) => {}
            Some(MeasurementEvent::Note(note)) => output::eprint_events([note]),
            Some(MeasurementEvent::Gap(gap)) => output::eprint([Message::failure(gap.text)]),
            Some(MeasurementEvent::Finished) => return Ok(code),
            Some(MeasurementEvent::Nodes(nodes)) => names = nodes,
            Some(MeasurementEvent::Round(round, traffic, notes)) => {
                let shown = with_new_notes(&round, &notes, &earlier_notes);
                let has_passed = round.comparison.verdict == Verdict::Pass;
                if !args.json.is_wanted() && !output::shows(Role::Result, has_passed) {
                    // `--quiet` hides the round, but not its warnings.
                    let new = notes.iter().filter(|note| !earlier_notes.contains(note));
                    output::eprint_events(new.cloned());
                }
                earlier_notes = notes;
                let printed = print_round(
                    &args.json,
                    out,
                    || round_json((kind, &name), &names, &round, &traffic),
                    &round_lines(&names, &shown, &traffic),
                    has_passed,
                );
                match printed {
                    Err(error) if args.rounds.is_none() && is_disk_full(&error) => {
                        output::eprint_events([Message::warning(format!(
                            "round {} was not written: {error:#}",
                            round.number
                        ))]);
                    }
                    printed => printed?,
                }
                code = exit_code(round.comparison.verdict);
            }
        }
    }
}

/// Returns a round with the notes to print. A pass does not repeat those of the round before.
fn with_new_notes(
    round: &MeasurementRound,
    notes: &[Message],
    earlier: &[Message],
) -> MeasurementRound {
    let has_passed = round.comparison.verdict == Verdict::Pass;
    let shown = notes.iter().filter(|note| {
        output::shows(note.role, has_passed) && !(has_passed && earlier.contains(note))
    });
    MeasurementRound {
        notes: texts(shown.cloned()),
        ..round.clone()
    }
}

fn print_round(
    option: &JsonOutputArgs,
    out: &mut dyn Write,
    json: impl FnOnce() -> String,
    text: &str,
    has_passed: bool,
) -> anyhow::Result<()> {
    if !option.write_line_instead_of_text(out, json)? {
        output::summarize(out, has_passed, [Message::result(text.trim_end())])?;
    }
    Ok(out.flush()?)
}

fn is_disk_full(error: &anyhow::Error) -> bool {
    error.chain().any(|cause| {
        let kind = cause.downcast_ref::<io::Error>().map(io::Error::kind);
        matches!(
            kind,
            Some(io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
        )
    })
}
