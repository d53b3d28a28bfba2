//! Keeps applied delays in place until this process exits, or for a given time afterwards.

use std::io::Write;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;

use super::terminal;
use longhaul_core::program::time;
use longhaul_core::units::Span;
use longhaul_testbed::port::{ConnectedTestbed, MonitorEvent, OperationReport};
use longhaul_testbed::supervision::SignalQueue;

/// Interval between checks for signals.
pub(super) const TICK: Duration = Duration::from_millis(50);

/// Lifetime of the applied delays.
#[derive(Debug, Clone, Args)]
pub(super) struct DetachArgs {
    /// Exit after applying the delays, and leave them in place for the time given by --for
    #[arg(long, requires = "stay")]
    detach: bool,
    /// Keep the delays for this long after exiting, such as 30s or 2h; implies --detach. Has no
    /// effect on a lab
    #[arg(id = "stay", long = "for", value_name = "DURATION", value_parser = parse_stay)]
    stay: Option<Duration>,
}

/// Parses a duration from one second to 30 days.
pub(super) fn parse_stay(text: &str) -> Result<Duration, String> {
    time(Span::from_secs(1), Span::from_secs(30 * 86_400))(text).map(Span::as_duration)
}

impl DetachArgs {
    /// Returns how long the delays remain after this process exits.
    pub(super) const fn time(&self) -> Option<Duration> {
        self.stay
    }

    /// Rejects `--detach` if the testbed keeps its delays after this process exits even without
    /// that option.
    pub(super) fn check(&self, keeps_delays: bool) -> anyhow::Result<()> {
        anyhow::ensure!(
            !self.detach || !keeps_delays,
            "--detach needs --hosts, --compose or --kube; a lab keeps its delays until `longhaul clear`"
        );
        Ok(())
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
    for line in &report.lines {
        writeln!(out, "{line}")?;
    }
    Ok(report.is_success)
}

/// Prints events on standard error.
pub(super) fn print_events(events: impl IntoIterator<Item = MonitorEvent>) {
    for event in events {
        // Ignore write errors: the delays must stay in place even if standard error is closed.
        let _ = match event {
            MonitorEvent::Gap(gap) => writeln!(terminal::errors(), "warning: {gap}"),
            MonitorEvent::Note(note) => writeln!(terminal::errors(), "{note}"),
            MonitorEvent::BlindSpot(note) => writeln!(terminal::errors(), "note: {note}"),
        };
    }
}

pub(super) fn print_notes(notes: impl IntoIterator<Item = String>) {
    print_events(notes.into_iter().map(MonitorEvent::Note));
}

/// Keeps the delays in place until a signal arrives or every node has lost its delays, and then
/// clears the nodes.
pub(super) fn hold(
    testbed: &mut ConnectedTestbed,
    signals: &SignalQueue,
    out: &mut dyn Write,
) -> anyhow::Result<DelayHoldOutcome> {
    let watched = watch(testbed, signals, out);
    print_notes(testbed.take_lateness().note());
    let is_uninterrupted = report_gaps(testbed, out);
    let released = testbed.release();
    watched?;
    Ok(DelayHoldOutcome {
        is_uninterrupted: is_uninterrupted?,
        is_cleared: print(&released?, out)?,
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
    writeln!(out, "press Ctrl-C to remove the delays")?;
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

/// Prints the periods in which delays were missing. Returns `true` if there were none.
pub(super) fn report_gaps(
    testbed: &mut ConnectedTestbed,
    out: &mut dyn Write,
) -> anyhow::Result<bool> {
    let gaps = testbed.take_gaps();
    if !gaps.first.is_empty() {
        writeln!(out, "FAIL: the delays were not in place all the time:")?;
    }
    for gap in &gaps.first {
        writeln!(out, "  {gap}")?;
    }
    if gaps.others > 0 {
        writeln!(out, "  and {} more", gaps.others)?;
    }
    Ok(gaps.first.is_empty())
}

/// Clears the reachable nodes and lists the others. Returns `true` if all nodes were cleared.
pub(super) fn clear(testbed: &mut ConnectedTestbed, out: &mut dyn Write) -> anyhow::Result<bool> {
    print(&testbed.release()?, out)
}
