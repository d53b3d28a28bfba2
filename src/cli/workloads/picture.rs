//! The traffic of a namespace as a picture. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_rescheduler::locations::Locations;
use longhaul_rescheduler::traffic::{Peer, Traffic};

use longhaul_report::plot::{Arc, ArcRow, Arcs, arcs};

/// Maximum number of arcs to draw. Those with the most traffic are chosen.
const MAX_ARCS: usize = 100;

/// Formats a number of bytes with a decimal unit, as in `1.5 MB`.
pub(super) fn format_bytes(amount: f64) -> String {
    match amount {
        1e9.. => format!("{:.1} GB", amount / 1e9),
        1e6.. => format!("{:.1} MB", amount / 1e6),
        1e3.. => format!("{:.1} kB", amount / 1e3),
        _ => format!("{amount:.0} B"),
    }
}

/// Returns the diagram rows that represent a traffic endpoint, each with its fraction of the
/// endpoint's traffic.
fn rows_of(peer: &Peer, locations: &Locations) -> Vec<(ArcRow, f64)> {
    let mut nodes = locations.nodes(peer);
    if nodes.is_empty() {
        nodes.insert("", 1);
    }
    let replicas: usize = nodes.values().sum();
    nodes
        .into_iter()
        .map(|(node, count)| {
            let row = ArcRow {
                zone: locations.zone(node).unwrap_or_default().to_owned(),
                node: node.to_owned(),
                name: match count {
                    1 => peer.to_string(),
                    _ => format!("{peer} ×{count}"),
                },
            };
            (row, count as f64 / replicas as f64)
        })
        .collect()
}

pub(super) fn svg(title: &str, subtitle: &str, traffic: &Traffic, locations: &Locations) -> String {
    let has_bytes = traffic.edges.values().all(|edge| edge.bytes().is_some());
    let mut links = Vec::new();
    for ((from, to), edge) in &traffic.edges {
        let amount = if has_bytes { edge.bytes() } else { edge.calls };
        let rate = amount.unwrap_or_default() / traffic.window.as_secs_f64();
        let callees = rows_of(to, locations);
        for (caller, caller_share) in rows_of(from, locations) {
            for (callee, callee_share) in &callees {
                links.push((
                    caller.clone(),
                    callee.clone(),
                    rate * caller_share * callee_share,
                ));
            }
        }
    }
    links.sort_by(|a, b| b.2.total_cmp(&a.2));
    let subtitle = match links.len() {
        0..=MAX_ARCS => subtitle.to_owned(),
        all => format!("{subtitle}; the heaviest {MAX_ARCS} of {all} arcs"),
    };
    links.truncate(MAX_ARCS);
    let rows: BTreeSet<&ArcRow> = links.iter().flat_map(|(from, to, _)| [from, to]).collect();
    let positions: BTreeMap<&ArcRow, usize> = rows.iter().copied().zip(0..).collect();
    let drawn = links.iter().map(|(from, to, rate)| Arc {
        from: positions[from],
        to: positions[to],
        weight: *rate,
        milliseconds: locations.round_trip_ms(&from.node, &to.node),
        label: if has_bytes {
            format!("{}/s", format_bytes(*rate))
        } else {
            format!("{rate:.1} calls/s")
        },
    });
    arcs(&Arcs {
        title: title.to_owned(),
        subtitle,
        arcs: drawn.collect(),
        rows: rows.into_iter().cloned().collect(),
    })
}
