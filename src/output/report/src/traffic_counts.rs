//! The traffic that the nodes have impaired between two measurement rounds.

use serde::Serialize;

use super::number_format::thousands;
use longhaul_core::sanitize::OneLine;

/// The traffic of one node, including the probes.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct NodeTraffic {
    pub node: String,
    /// The packets that the node has sent over impaired paths since the last round.
    pub packets: u64,
    pub packets_per_second: u64,
    /// The packets that are being delayed or wait in a queue now.
    pub held: u64,
    /// The current waits for the uplink and the downlink, if the node has them.
    pub uplink_queue_ms: Option<f64>,
    pub downlink_queue_ms: Option<f64>,
    /// The packets that queues have dropped since the last round.
    pub queue_drops: u64,
}

/// Returns a table of at most `max_lines` lines, in which drops and then traffic come first.
pub fn traffic_table(nodes: &[NodeTraffic], max_lines: usize) -> Vec<String> {
    if nodes.is_empty() || max_lines < 2 {
        return Vec::new();
    }
    let mut nodes = Vec::from_iter(nodes);
    let mut title = "node".to_owned();
    if nodes.len() >= max_lines {
        title = format!("{} of {} nodes", max_lines - 1, nodes.len());
        nodes.sort_by_key(|node| std::cmp::Reverse((node.queue_drops, node.packets)));
        nodes.truncate(max_lines - 1);
    }
    let header = ["packets/s", "held", "up queue", "down queue", "drops"].map(str::to_owned);
    let rows = nodes.iter().map(|node| {
        let [up, down] = [node.uplink_queue_ms, node.downlink_queue_ms]
            .map(|wait| wait.map_or_else(|| "-".to_owned(), |wait| format!("{wait:.0} ms")));
        let [rate, held, drops] =
            [node.packets_per_second, node.held, node.queue_drops].map(thousands);
        (
            OneLine(&node.node).to_string(),
            [rate, held, up, down, drops],
        )
    });
    let rows: Vec<_> = [(title, header)].into_iter().chain(rows).collect();
    let widths = rows.iter().map(|(name, _)| name.chars().count());
    let width = widths.max().unwrap_or_default();
    let lines = rows.iter().map(|(name, cells)| {
        let cells = cells.each_ref().map(|cell| format!("{cell:>12}"));
        format!("{name:width$}{}", cells.concat())
    });
    lines.collect()
}

/// Summarises all nodes, as in `traffic 1,200 packets/s (most from paris), 12 held, longest queue
/// 40 ms at paris, 3 dropped by queues`.
pub fn traffic_line(nodes: &[NodeTraffic]) -> Option<String> {
    let busiest = nodes.iter().max_by_key(|node| node.packets)?;
    let sum = |count: fn(&NodeTraffic) -> u64| thousands(nodes.iter().map(count).sum::<u64>());
    let waits = nodes.iter().flat_map(|node| {
        let waits = [node.uplink_queue_ms, node.downlink_queue_ms];
        waits
            .into_iter()
            .flatten()
            .map(move |wait| (wait, &node.node))
    });
    let longest = waits.max_by(|a, b| a.0.total_cmp(&b.0));
    let queue = longest.map_or_else(String::new, |(wait, node)| {
        format!("longest queue {wait:.0} ms at {}, ", OneLine(node))
    });
    Some(format!(
        "traffic {} packets/s (most from {}), {} held, {queue}{} dropped by queues",
        sum(|node| node.packets_per_second),
        OneLine(&busiest.node),
        sum(|node| node.held),
        sum(|node| node.queue_drops),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_table_shows_the_node_with_drops() {
        let nodes = [("a", 900, 0), ("b", 20, 3)].map(|(node, packets, queue_drops)| NodeTraffic {
            node: node.to_owned(),
            packets,
            packets_per_second: packets,
            queue_drops,
            ..NodeTraffic::default()
        });
        assert_eq!(traffic_table(&nodes, 3).len(), 3);
        let table = traffic_table(&nodes, 2);
        assert_eq!(
            table[1].split_whitespace().collect::<Vec<_>>(),
            ["b", "20", "0", "-", "-", "3"]
        );
    }
}
