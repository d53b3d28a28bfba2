//! Keeps applied delays in place until this process exits, or for a given time afterwards.

use std::io::Write;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;

use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_core::message::Role;
use longhaul_core::program::time;
use longhaul_core::units::Span;
use longhaul_jobs::supervision::SignalQueue;
use longhaul_testbed::port::{ConnectedTestbed, MonitorEvent, OperationReport};

/// Interval between checks for signals.
pub(super) const TICK: Duration = Duration::from_millis(50);

pub(super) const MAX_STAY: Span = Span::from_secs(30 * 86_400);

/// Lifetime of the applied delays.
#[derive(Debug, Clone, Args)]
pub(super) struct DetachArgs {
    /// Exit after applying the delays, and leave them in place for the time given by --for
    #[arg(long, requires = "stay")]
    detach: bool,
    /// Exit, and clear all delays after this time, such as 30s or 2h; implies --detach
    #[arg(id = "stay", long = "for", value_name = "DURATION", value_parser = parse_stay)]
    stay: Option<Duration>,
}

/// Parses a duration from one second to 30 days.
pub(super) fn parse_stay(text: &str) -> Result<Duration, String> {
    time(Span::from_secs(1), MAX_STAY)(text).map(Span::as_duration)
}

impl DetachArgs {
    /// Returns how long the delays remain after this process exits.
    pub(super) const fn time(&self) -> Option<Duration> {
        self.stay
    }
}

/// The outcome of keeping the delays in place until the command ended.
#[derive(Debug, Clone, Copy)]
pub(super) struct DelayHoldOutcome {
    /// True if every node had its delays for the whole time.
    pub(super) is_uninterrupted: bool,
    pub(super) is_cleared: bool,
}

impl DelayHoldOutcome {
    pub(super) fn exit_code(self) -> ExitCode {
        ExitCode::from(if self.is_cleared {
            u8::from(!self.is_uninterrupted)
        } else {
            2
        })
    }
}

/// Prints a report. Returns `true` if the reported operation succeeded.
pub(super) fn print(report: &OperationReport, out: &mut dyn Write) -> anyhow::Result<bool> {
    let mut messages = report.lines.clone();
    if report.is_success
        && let Some(last) = messages
            .iter_mut()
            .rfind(|message| message.role == Role::Result)
    {
        last.role = Role::Verdict;
    }
    output::summarize(out, report.is_success, messages)?;
    Ok(report.is_success)
}

/// Prints events on standard error.
pub(super) fn print_events(events: impl IntoIterator<Item = MonitorEvent>) {
    output::eprint_events(events.into_iter().map(|event| match event {
        MonitorEvent::Gap(gap) => Message::warning(gap),
        MonitorEvent::Note(note) => note,
        MonitorEvent::BlindSpot(note) => Message::note(note),
    }));
}

/// Keeps the delays in place until a signal arrives or every node has lost its delays, and then
/// clears the nodes.
pub(super) fn hold(
    testbed: &mut ConnectedTestbed,
    signals: &SignalQueue,
    out: &mut dyn Write,
) -> anyhow::Result<DelayHoldOutcome> {
    let watched = watch(testbed, signals, out);
    output::eprint(testbed.take_lateness().warning());
    let gaps = gap_messages(testbed);
    let is_uninterrupted = gaps.is_empty();

    let cleared = clear(testbed, out);
    output::print(out, gaps)?;
    watched?;
    Ok(DelayHoldOutcome {
        is_uninterrupted,
        is_cleared: cleared?,
    })
}

fn watch(
    testbed: &mut ConnectedTestbed,
    signals: &SignalQueue,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    print_events(testbed.watch_now()?);
    // The agents may have counts from earlier commands.
    testbed.take_lateness();
    // Even a quiet command must say why it does not return.
    output::print(
        out,
        [Message::new(
            Role::Warning,
            "press Ctrl-C to remove the delays",
        )],
    )?;
    out.flush()?;
    while signals.wait(TICK).is_none() {
        print_events(testbed.watch()?);
        if testbed.has_lost_all_delays() {
            return Ok(());
        }
    }
    print_events(testbed.watch_now()?);
    Ok(())
}

/// Describes the periods in which delays were missing, if there were any.
pub(super) fn gap_messages(testbed: &mut ConnectedTestbed) -> Vec<Message> {
    let gaps = testbed.take_gaps();
    if gaps.first.is_empty() {
        return Vec::new();
    }

    let mut lines = vec!["FAIL: the delays were not in place all the time:".to_owned()];
    lines.extend(gaps.first.iter().map(|gap| format!("  {gap}")));
    if gaps.others > 0 {
        lines.push(format!("  and {} more", gaps.others));
    }
    lines.into_iter().map(Message::failure).collect()
}

/// Clears the reachable nodes and lists the others. Returns `true` if all nodes were cleared.
pub(super) fn clear(testbed: &mut ConnectedTestbed, out: &mut dyn Write) -> anyhow::Result<bool> {
    print(&testbed.release()?, out)
}
