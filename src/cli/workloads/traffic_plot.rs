//! The traffic of a namespace as a picture. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_rescheduler::traffic::{TrafficEndpoint, TrafficGraph};
use longhaul_rescheduler::workload_locations::WorkloadLocations;

use longhaul_report::plot::{ArcDiagram, ArcRow, TrafficArc, arcs};

/// Maximum number of arcs to draw. Those with the most traffic are chosen.
const MAX_ARCS: usize = 100;

/// Arcs with less than this share of the heaviest one's traffic are left out.
const MIN_SHARE: f64 = 0.005;

/// Formats a number of bytes with a decimal unit, as in `1.5 MB`.
pub(super) fn format_bytes(amount: f64) -> String {
    match amount {
        1e9.. => format!("{:.1} GB", amount / 1e9),
        1e6.. => format!("{:.1} MB", amount / 1e6),
        1e3.. => format!("{:.1} kB", amount / 1e3),
        _ => format!("{amount:.0} B"),
    }
}

/// Returns the row for the replicas of a caller or callee on one node.
fn row(endpoint: &TrafficEndpoint, node: &str, locations: &WorkloadLocations) -> ArcRow {
    ArcRow {
        zone: locations.zone(node).unwrap_or_default().to_owned(),
        node: node.to_owned(),
        name: match locations.nodes(endpoint).get(node) {
            Some(count @ 2..) => format!("{endpoint} ×{count}"),
            _ => endpoint.to_string(),
        },
    }
}

pub(super) fn svg(
    title: &str,
    subtitle: &str,
    traffic: &TrafficGraph,
    locations: &WorkloadLocations,
) -> String {
    let has_bytes = traffic.edges.values().all(|edge| edge.bytes().is_some());
    let mut links = Vec::new();
    for ((from, to), edge) in &traffic.edges {
        for ((caller, callee), part) in locations.between_nodes(from, to, edge) {
            let amount = if has_bytes { part.bytes() } else { part.calls };
            let rate = amount.unwrap_or_default() / traffic.window.as_secs_f64();
            links.push(((from, caller), (to, callee), rate));
        }
    }
    links.sort_by(|a, b| b.2.total_cmp(&a.2));
    // An edge that lacks the drawn quantity has a rate of zero, but may be heavy.
    let least = links.first().map_or(0.0, |link| link.2 * MIN_SHARE);
    let all = links.len();
    let links: Vec<_> = links
        .into_iter()
        .filter(|link| link.2 >= least || link.2 == 0.0)
        .take(MAX_ARCS)
        .map(|(from, to, rate)| {
            (
                row(from.0, from.1, locations),
                row(to.0, to.1, locations),
                rate,
            )
        })
        .collect();
    let subtitle = match links.len() {
        shown if shown < all => format!("{subtitle}; showing the {shown} busiest of {all} flows"),
        _ => subtitle.to_owned(),
    };
    let rows: BTreeSet<&ArcRow> = links.iter().flat_map(|(from, to, _)| [from, to]).collect();
    let positions: BTreeMap<&ArcRow, usize> = rows.iter().copied().zip(0..).collect();
    let drawn = links.iter().map(|(from, to, rate)| TrafficArc {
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
    arcs(&ArcDiagram {
        title: title.to_owned(),
        subtitle,
        arcs: drawn.collect(),
        rows: rows.into_iter().cloned().collect(),
    })
}
