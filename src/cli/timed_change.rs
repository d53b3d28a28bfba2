//! The options `--for` and `--require-traffic` of `set`, `partition` and `reject`.

use std::time::{Duration, SystemTime};

use clap::Args;

use super::hold::MAX_STAY;
use super::job_options::FaultTrafficArgs;
use super::testbed_selection::TestbedSelectionArgs;
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::message::Message;
use longhaul_core::program::time;
use longhaul_core::units::Span;
use longhaul_network::intended::{Regions, RuleChange, Rules};
use longhaul_testbed::port::{ChangeEnd, ChangeRequest, ConnectedTestbed, RuleEditOutcome};

/// Lateness at which `status` reports that a change has not ended.
const OVERDUE: Duration = Duration::from_secs(10);

#[derive(Debug, Args)]
pub(super) struct ChangeDurationArgs {
    /// Return at once, and undo it after this time, as in 10s
    #[arg(id = "stay", long = "for", value_name = "DURATION", value_parser = parse_duration)]
    stay: Option<Duration>,
    #[command(flatten)]
    pub(super) traffic: FaultTrafficArgs,
}

/// Parses the duration of a change. A shorter one could end before all nodes have it.
fn parse_duration(text: &str) -> Result<Duration, String> {
    time(Span::from_millis(100), MAX_STAY)(text).map(Span::as_duration)
}

impl ChangeDurationArgs {
    pub(super) const fn time(&self) -> Option<Duration> {
        self.stay
    }

    /// Makes the changes. With the name of a `command`, hosts need no applied network.
    pub(super) fn change(
        &self,
        selection: &TestbedSelectionArgs,
        testbed: &mut ConnectedTestbed,
        changes: Vec<RuleChange>,
        regions: &Regions,
        command: Option<&str>,
    ) -> anyhow::Result<(RuleEditOutcome, ChangeEnd)> {
        let request = ChangeRequest {
            changes,
            regions,
            stay: self.stay,
            standalone_command: command.filter(|_| !selection.kube().is_given()),
        };
        self.traffic
            .start(testbed, |testbed| Ok(testbed.change_all(request)?))
    }
}

/// Returns the closing `line` of a change, with its end.
pub(super) fn closing(line: String, end: ChangeEnd, args: &ChangeDurationArgs) -> Vec<Message> {
    let remark = match end {
        ChangeEnd::WithNetwork => None,
        ChangeEnd::Requested(time) => Some(Message::detail(format!("this ends at {time}"))),
        ChangeEnd::Default(time) => Some(Message::note(format!(
            "no network is applied, so this ends in an hour ({time}); --for sets the time"
        ))),
        ChangeEnd::Lease(time) => Some(Message::note(format!(
            "no network is applied, so the nodes clear themselves in an hour ({time}) unless \
             another change follows; --for sets the time"
        ))),
    };
    let verdict = match args.stay {
        Some(stay) => format!("{line}; ends after {}", humantime::format_duration(stay)),
        None => line,
    };
    remark
        .into_iter()
        .chain([Message::verdict(verdict)])
        .collect()
}

/// Returns a line for `status` if a change has outlasted its end. Agents that end the rules
/// themselves report that too, without depending on this machine's clock.
pub(super) fn overdue_line(rules: &Rules, statuses: &[NodeStatus]) -> Option<Message> {
    if statuses
        .iter()
        .any(|status| status.intent.rules().next_expiry().is_some())
    {
        return None;
    }
    let until = rules
        .next_expiry()
        .filter(|until| until.time() + OVERDUE < SystemTime::now())?;
    Some(Message::failure(format!(
        "FAIL: a change should have ended at {until}; if this machine's clock is right, use \
         `longhaul heal` or `longhaul set --clear`"
    )))
}

/// Labels the notes of a change. They are warnings if a host has missed it.
pub(super) fn change_notes<'a>(
    testbed: &mut ConnectedTestbed,
    notes: impl IntoIterator<Item = &'a String>,
) -> Vec<Message> {
    let testbed = testbed.testbed();
    let is_incomplete =
        (0..testbed.nodes().len()).any(|node| testbed.is_lost(node) && testbed.may_return(node));
    let label = if is_incomplete {
        Message::warning
    } else {
        Message::note
    };
    notes.into_iter().map(label).collect()
}
