//! A model that edits the rows step by step, as the events of a plan do.

use super::*;
use crate::intended::node_resolver::NodeResolver;
use longhaul_core::yaml::YamlLocation;
use longhaul_formats::read_bytes;
use longhaul_shaping::{AccessLink, Downlink};

/// Returns the `rows` after `rule`, or `None` if it is invalid. They have begun as `base`.
pub(super) fn edited(
    rule: &PathRule,
    nodes: &[Node],
    base: &[Row],
    rows: &[Row],
) -> Option<Vec<Row>> {
    let [original, mut now] = [base, rows].map(|rows| network(nodes, base, rows));
    let paths = now.apply_rule(rule, YamlLocation::File, &original, read_bytes);
    let mut rows = rows.to_vec();
    for (from, to) in paths.ok()? {
        rows[from].set_to_node(nodes, (from, to), &now.path_intent(from, to));
    }

    let names: Vec<_> = nodes.iter().map(|node| node.name.clone()).collect();
    let senders = NodeResolver::in_regions(&names, Regions::default())
        .select(rule.0.ends().0)
        .ok()?;
    let mut has_link = false;
    for (node, row) in rows
        .iter_mut()
        .enumerate()
        .filter(|(node, _)| senders[*node])
    {
        if let Some(change) = rule.0.downlink {
            let [current, original] =
                [&*row, &base[node]].map(|row| row.downlink.as_ref().map(|it| it.link));
            let link = change.on(change.base(current, original));
            let link = link.map(AccessLink::checked).transpose().ok()?;
            row.downlink = link.map(|link| Downlink::new(link, nodes, node));
        }
        has_link |= row.downlink.is_some();
        has_link |= row.paths.iter().any(|it| it.impairment.uplink.is_some());
    }
    let mut changes = [rule.0.uplink, rule.0.downlink].into_iter().flatten();
    (has_link || changes.all(|change| change.queue.is_none())).then_some(rows)
}

fn network(nodes: &[Node], base: &[Row], rows: &[Row]) -> IntendedNetwork {
    let mut intended = IntendedNetwork::plain(Row::to_matrix(nodes, rows).unwrap());
    for (from, row) in rows.iter().enumerate() {
        for (to, node) in nodes.iter().enumerate().filter(|(to, _)| *to != from) {
            intended
                .paths
                .insert((from, to), row.current_intent(node, &base[from]));
        }
    }
    intended
}
