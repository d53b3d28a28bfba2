//! The lines that `longhaul wrap` prints before and after its command.

use std::ffi::{OsStr, OsString};
use std::path::Path;

use longhaul_core::message::Message;
use longhaul_core::units::Delay;
use longhaul_formats::cloud_selection;
use longhaul_jobs::wrap::WrapSummary;
use longhaul_network::intended::{AccessProfile, NameScope};
use longhaul_shaping::{Impairment, Row, RowPath};

/// Maximum number of ports that one line names.
const SHOWN_PORTS: usize = 3;

/// Describes the effective network, as in `rtt 400ms (300ms of it from 3g), up 768kbit`.
pub(super) fn describe_network(
    scope: &NameScope,
    rows: &[Row],
    profile: Option<AccessProfile>,
) -> String {
    let [up, down] = [0, 1].map(|from| rows[from].to_node(&scope.nodes[1 - from]).all);
    let rtt = Delay::from_nanos(up.delay.as_nanos() + down.delay.as_nanos());
    let share = profile
        .filter(|profile| 2 * profile.one_way().as_nanos() < rtt.as_nanos())
        .map(|profile| format!(" ({}ms of it from {profile})", profile.figures().rtt_ms));
    let mut parts = Vec::new();
    if rtt != Delay::ZERO {
        parts.push(format!("rtt {rtt}{}", share.unwrap_or_default()));
    }
    let [sent, received] = [&up, &down].map(beyond_delay);
    if sent == received {
        parts.extend(sent.map(|text| format!("{text} each way")));
    } else {
        parts.extend(sent.map(|text| format!("{text} from clients")));
        parts.extend(received.map(|text| format!("{text} from servers")));
    }
    parts.extend(up.uplink.map(|link| format!("up {}", link.rate)));
    parts.extend(
        rows[0]
            .downlink
            .as_ref()
            .map(|downlink| format!("down {}", downlink.link.rate)),
    );
    if parts.is_empty() {
        return "no impairments yet".to_owned();
    }
    parts.join(", ")
}

/// Returns `true` if there is loss or a rate, whose effect depends on the congestion control.
pub(super) fn depends_on_tcp(rows: &[Row]) -> bool {
    let mut paths = rows.iter().flat_map(|row| &row.paths);
    rows.iter().any(|row| row.downlink.is_some())
        || paths.any(|RowPath { impairment, .. }| {
            impairment.expected_loss() > 0.0
                || impairment.rate.is_some()
                || impairment.uplink.is_some()
                || impairment.deliveries.is_some()
        })
}

/// Describes an impairment without its uplink, and without the delay, which is its first word.
fn beyond_delay(impairment: &Impairment) -> Option<String> {
    let text = impairment.clone().with_uplink(None).to_string();
    text.split_once(' ').map(|(_, rest)| rest.to_owned())
}

/// Returns a warning if an argument of `command` seems to be meant for `wrap`.
pub(super) fn misplaced_option(command: &[OsString]) -> Option<Message> {
    let (program, arguments) = command.split_first()?;
    let option = arguments
        .iter()
        .filter_map(|argument| argument.to_str()?.split('=').next())
        .find(|name| ["--rtt", "--delay", "--loss", "--rate", "--profile"].contains(name))?;
    (!Path::new(program).ends_with("longhaul")).then(|| {
        Message::warning(format!(
            "{option} goes to the command; put the options of `wrap` before it"
        ))
    })
}

/// Returns the remedy for a program that cannot start, which may be an impairment without `--`.
pub(super) fn start_remedy(program: &OsStr, error: &std::io::Error) -> &'static str {
    let word = program.to_string_lossy();
    let is_impairment = word.parse::<longhaul_core::units::Span>().is_ok()
        || word.ends_with('%')
        || word.parse::<u32>().is_ok()
        || word.parse::<AccessProfile>().is_ok()
        || ["delay", "rtt", "loss", "rate"].contains(&&*word);
    if [".csv", ".yaml", ".yml"]
        .iter()
        .any(|suffix| word.ends_with(suffix))
    {
        return "; to run a command in the network of a file, use `longhaul lab run FILE -- COMMAND`";
    }
    if cloud_selection(Path::new(program)).is_some() {
        return "; for the delay between two regions, put --between before them";
    }
    if word == "offline" {
        return "; use `--loss 100%`, or `longhaul partition` while the command runs";
    }
    if is_impairment {
        return "; give each impairment as an option, as in `--rtt 100ms --jitter 5ms` or \
                `--profile lte`";
    }
    longhaul_core::remedy::for_program(program, error)
}

/// Returns the closing lines. A command that `is_interrupted` may not have come to send packets.
pub(super) fn summary_lines(summary: &WrapSummary, is_interrupted: bool) -> Vec<Message> {
    let mut messages: Vec<_> = summary.warnings.iter().map(Message::warning).collect();
    messages.extend(summary.notes.iter().map(Message::note));
    let is_idle =
        summary.impaired == Some([0, 0]) && summary.carried == 0 && summary.spared.is_empty();
    if !(is_interrupted && is_idle) {
        messages.push(closing_line(summary));
    }
    messages
}

fn closing_line(summary: &WrapSummary) -> Message {
    let sent = summary.carried;
    let Some([up, down]) = summary.impaired else {
        return Message::result(format!(
            "longhaul: packets on loopback: {sent}; the delays were cleared before the command ended"
        ));
    };
    let total = up + down;
    let mut items = Vec::new();
    if total > 0 {
        items.push(format!(
            "impaired packets: {total} ({up} from clients, {down} from servers)"
        ));
    }
    if summary.queue_drops > 0 {
        items.push(format!("dropped by full queues: {}", summary.queue_drops));
    }
    if summary.rejected > 0 {
        items.push(format!("rejected connections: {}", summary.rejected));
    }
    if items.is_empty() {
        return Message::warning(format!(
            "no packet was impaired; {}",
            why_unimpaired(summary)
        ));
    }

    let counts = format!("longhaul: {}", items.join("; "));
    if summary.busiest.is_empty() {
        return Message::result(counts);
    }
    let ports: Vec<String> = summary
        .busiest
        .iter()
        .take(SHOWN_PORTS)
        .map(|(service, _)| {
            if summary.relayed.contains(service) {
                format!("{service} (relayed)")
            } else {
                service.to_string()
            }
        })
        .collect();
    Message::result(format!("{counts}; busiest: {}", ports.join(", ")))
}

fn why_unimpaired(summary: &WrapSummary) -> String {
    if summary.carried > 0 {
        return format!(
            "{} passed while no option or `set` applied to them",
            summary.carried
        );
    }
    if summary.spared.is_empty() {
        return "the command sent none, or used only Unix sockets; for containers, use \
                `longhaul set --containers`"
            .to_owned();
    }
    let ports: Vec<String> = summary
        .spared
        .iter()
        .take(SHOWN_PORTS)
        .map(ToString::to_string)
        .collect();
    format!(
        "the command used servers that are not selected, such as {}",
        ports.join(", ")
    )
}
