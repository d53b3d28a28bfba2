//! Describes how one state of an interface differs from another.

use std::collections::BTreeMap;

use crate::protocol::DestinationChanges;
use longhaul_shaping::{Impairment, KernelState, PacketSelector, Row, diff};

/// Counts the destinations whose impairments are added, changed or removed between `before` and
/// `after`.
pub(super) fn destinations(before: &Row, after: &Row) -> DestinationChanges {
    let before = by_selector(before);
    let after = by_selector(after);
    let common = after
        .iter()
        .filter_map(|(selector, impairment)| Some((before.get(selector)?, impairment)));
    let kept = common.clone().count();
    DestinationChanges {
        added: after.len() - kept,
        changed: common.filter(|(before, after)| before != after).count(),
        removed: before.len() - kept,
    }
}

fn by_selector(row: &Row) -> BTreeMap<PacketSelector, Impairment> {
    let mut impairments = BTreeMap::new();
    for path in &row.paths {
        impairments.extend(
            path.selectors
                .iter()
                .map(|selector| (*selector, path.impairment.clone())),
        );
    }
    impairments
}

/// Describes the operations that turn `current` into `wanted`.
pub(super) fn describe_diff(current: &KernelState, wanted: &KernelState) -> Vec<String> {
    diff(current, wanted)
        .iter()
        .map(ToString::to_string)
        .collect()
}
