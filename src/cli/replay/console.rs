//! Prints the course and the outcome of a replay.

use std::io::{self, Write};
use std::time::Duration;

use crate::cli::hold;
use longhaul_console::output;
use longhaul_core::message::{Message, Role};
use longhaul_jobs::supervision::SignalQueue;
use longhaul_measure::Verdict;
use longhaul_network::timeline::Timeline;
use longhaul_replay::{ReplayError, ReplayFrontend};
use longhaul_report::replay::{SwitchSummary, brief_switch_line, switch_line};
use longhaul_testbed::port::MonitorEvent;

/// Connects a replay to the signals and the terminal of this process.
pub(super) struct ReplayConsole<'a> {
    pub(super) signals: &'a SignalQueue,
    pub(super) out: &'a mut dyn Write,
}

impl ReplayFrontend for ReplayConsole<'_> {
    fn wait_for_signal(&self, timeout: Duration) -> Option<u8> {
        self.signals.wait(timeout)
    }

    fn show(&self, events: Vec<MonitorEvent>) {
        hold::print_events(events);
    }

    fn show_switch(&mut self, timeline: &Timeline, summary: &SwitchSummary) -> io::Result<()> {
        let line = if output::is_verbose() {
            switch_line(timeline, summary)
        } else {
            brief_switch_line(timeline, summary)
        };
        let role = if summary.failed.is_empty() {
            Role::Result
        } else {
            Role::Failure
        };
        output::print(self.out, [Message::new(role, line)])
    }

    fn show_outage(&mut self, line: Message) -> io::Result<()> {
        output::print(self.out, [Message::failure(line.text)])
    }
}

/// Prints the outcome and returns the verdict. If a node or a switch `has_failed`, that outweighs
/// what the probes have `judged`. `place` says where the replay ran.
pub(super) fn summarize(
    mut messages: Vec<Message>,
    place: &str,
    has_failed: bool,
    judged: Result<Verdict, ReplayError>,
    out: &mut dyn Write,
) -> anyhow::Result<Verdict> {
    if has_failed && !matches!(judged, Ok(Verdict::Fail)) {
        for message in messages
            .iter_mut()
            .filter(|message| message.role == Role::Verdict)
        {
            message.role = Role::Result;
        }
        messages.push(Message::verdict(
            "FAIL: not all nodes followed the timeline throughout",
        ));
    }
    for verdict in messages.iter_mut().filter(|it| it.role == Role::Verdict) {
        verdict.text = format!("{}; {place}", verdict.text);
    }

    let printed = output::summarize(
        out,
        !has_failed && matches!(judged, Ok(Verdict::Pass)),
        messages,
    );
    let judged = judged?;
    printed?;
    Ok(if has_failed { Verdict::Fail } else { judged })
}
