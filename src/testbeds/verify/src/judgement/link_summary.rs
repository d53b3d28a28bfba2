//! Reports on the queues of rate-limited links.

use std::collections::HashMap;

use longhaul_agent::protocol::NodeStatus;
use longhaul_core::topology::Node;
use longhaul_core::units::Span;
use longhaul_shaping::Topology;
use longhaul_testbed::link_counters::LinkUsage;
use longhaul_testbed::phrases::pluralize;

/// Describes access links and queue drops, one line per node, such as
/// `paris: uplink 20mbit queue 50ms (queueing delay 12ms), 34 packets dropped by full queues`.
pub fn link_lines<'a>(
    statuses: impl IntoIterator<Item = (&'a Node, &'a NodeStatus)>,
) -> Vec<String> {
    let lines = statuses.into_iter().filter_map(|(node, status)| {
        let traffic = status.traffic?;
        let mut paths = status.row().paths.iter();
        let uplink = paths.find_map(|path| path.impairment.uplink);
        let downlink = status.row().downlink.as_ref().map(|downlink| downlink.link);
        let mut parts = Vec::new();
        for (name, link, wait) in [
            ("uplink", uplink, traffic.uplink_wait_ns),
            ("downlink", downlink, traffic.downlink_wait_ns),
        ] {
            let waiting = wait.unwrap_or_default() / 1_000_000;
            parts.extend(link.map(|link| format!("{name} {link} (queueing delay {waiting}ms)")));
        }
        let drops = traffic.queue_drops.saturating_sub(traffic.early_drops);
        if drops > 0 || !parts.is_empty() {
            parts.push(format!("{drops} packets dropped by full queues"));
        }
        if traffic.early_drops > 0 {
            parts.push(format!(
                "{} dropped early by queue disciplines",
                traffic.early_drops
            ));
        }
        if traffic.ecn_marks > 0 {
            parts.push(format!("{} marked with ECN", traffic.ecn_marks));
        }
        (!parts.is_empty()).then(|| format!("{}: {}", node.name, parts.join(", ")))
    });
    lines.collect()
}

/// Describes each direction of each link with its counters, if it has any in `usage`, as in
/// `link atlantic (eu → us): 40ms rate 100mbit queue 100ms; 12 packets, 0 dropped by its queue`.
pub fn shared_link_lines(topology: &Topology, usage: &[LinkUsage]) -> Vec<String> {
    let usage: HashMap<_, _> = usage
        .iter()
        .map(|used| ((&used.link, &used.from), used))
        .collect();
    let lines = topology.hops.iter().map(|hop| {
        let line = format!("link {hop}: {}", hop.settings());
        match usage
            .get(&(&hop.link, &hop.from))
            .filter(|_| topology.is_shared())
        {
            Some(used) => format!("{line}; {}", usage_text(used)),
            None => line,
        }
    });
    lines.collect()
}

fn usage_text(usage: &LinkUsage) -> String {
    let load = &usage.total;
    let mut parts = vec![format!(
        "{}, {} bytes",
        pluralize(load.packets, "packets"),
        load.bytes
    )];
    let counts = [
        (load.lost, "lost"),
        (
            load.queue_drops - load.early_drops,
            "dropped by the full queue",
        ),
        (load.early_drops, "dropped early"),
        (load.failure_drops, "dropped by link failures"),
        (load.marks, "marked with ECN"),
    ];
    let counts = counts.into_iter().filter(|(count, _)| *count > 0);
    parts.extend(counts.map(|(count, what)| format!("{count} {what}")));
    for (wait, what) in [
        (usage.wait, "queueing delay now"),
        (load.longest_wait, "at its peak"),
    ] {
        let milliseconds = wait.as_nanos() / 1_000_000;
        parts.extend(
            (load.longest_wait >= Span::from_millis(1)).then(|| format!("{milliseconds}ms {what}")),
        );
    }
    parts.join(", ")
}
