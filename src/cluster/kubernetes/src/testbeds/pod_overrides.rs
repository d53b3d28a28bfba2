//! Computes the overrides that agents before 0.4.0 read instead of rules. Performs no I/O.
//!
//! A `set` rule is applied to the running pods and to two placeholder pods per region, which
//! represent pods that start later. The paths of the placeholder pods determine the overrides
//! between regions.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};

use crate::pod_delays::{RegionPath, node};
use crate::pod_delays_validation::{ValidatedPodDelays, pod_end};
use crate::{RegionPod, region_of};
use longhaul_core::topology::{Node, NodeName};
use longhaul_network::intended::{PathOverride, PathRule, Regions};
use longhaul_shaping::{Impairment, Row};
use longhaul_testbed::port::mismatch;
use longhaul_testbed::{ErrorKind, TestbedError};

/// Base address of the placeholder pods that represent pods started later. `2001:db8::/32` is
/// reserved for documentation, so no real pod has an address in it.
const IMAGINARY: u128 = 0x2001_0db8 << 96;

pub(super) fn refuse_links<'a>(
    rows: impl IntoIterator<Item = &'a Row>,
) -> Result<(), TestbedError> {
    let has_link = |row: &Row| {
        row.downlink.is_some()
            || row
                .paths
                .iter()
                .any(|path| path.impairment.uplink.is_some())
    };
    if rows.into_iter().any(has_link) {
        let message =
            "`--up` and `--down` set per-node rates, which a PodDelays object does not support";
        return Err(TestbedError::new(ErrorKind::Unsupported, message));
    }
    Ok(())
}

/// Applies `rule` and returns the object's resulting path overrides and the changed paths between
/// `pods`. `names` are the pods' names as testbed nodes.
pub(super) fn overrides_after(
    task: &ValidatedPodDelays,
    pods: &[RegionPod],
    names: &[NodeName],
    rule: &PathRule,
) -> Result<(Vec<RegionPath>, Vec<PathOverride>), TestbedError> {
    let regions = task.delays.regions();
    let mut all = pods.to_vec();
    all.extend(
        (0..)
            .zip(regions.iter().flat_map(|region| [region; 2]))
            .map(|(number, region)| imaginary(number, region)),
    );
    let mut nodes: Vec<Node> = all.iter().map(node).collect();
    for (node, name) in nodes.iter_mut().zip(names) {
        node.name = name.clone();
    }
    let [applied, in_force] = [task.delays.network(&all), task.network(&all)];
    let rows: Vec<Row> = (0..nodes.len())
        .map(|from| {
            in_force
                .row(&nodes, from)
                .remembering(&applied.row(&nodes, from), &nodes)
        })
        .collect();
    let homes: Vec<usize> = all
        .iter()
        .map(|pod| region_of(regions, &pod.region).unwrap_or(regions.len()))
        .collect();
    let mut set = rule
        .on_rows(&nodes, &rows, &Regions::new(regions, &homes))
        .map_err(mismatch)?;
    let path = |from: usize, to: usize| portable(set.rows[from].to_node(&nodes[to]).all);
    refuse_links(&set.rows)?;
    let mut overrides = Vec::new();
    let mut by_region = BTreeMap::new();
    for (from, sender) in regions.iter().enumerate() {
        for (to, receiver) in regions.iter().enumerate() {
            let [sender_pod, receiver_pod] = [pods.len() + 2 * from, pods.len() + 2 * to + 1];
            let now = path(sender_pod, receiver_pod);
            by_region.insert((from, to), now.clone());
            if now
                != portable(
                    applied.paths[sender_pod * all.len() + receiver_pod]
                        .all
                        .clone(),
                )
            {
                overrides.push(RegionPath::new(sender, receiver, now));
            }
        }
    }
    for (from, sender) in pods.iter().enumerate() {
        for (to, receiver) in pods.iter().enumerate().filter(|(to, _)| *to != from) {
            let now = path(from, to);
            if by_region
                .get(&(homes[from], homes[to]))
                .is_some_and(|usual| *usual != now)
            {
                overrides.push(RegionPath::new(&pod_end(sender), &pod_end(receiver), now));
            }
        }
    }
    set.paths
        .retain(|path| path.from < pods.len() && path.to < pods.len());
    Ok((overrides, set.paths))
}

fn imaginary(number: u32, region: &str) -> RegionPod {
    RegionPod {
        name: format!("(future pod {number})"),
        uid: String::new(),
        namespace: String::new(),
        node: String::new(),
        region: region.to_owned(),
        labels: BTreeMap::new(),
        addresses: vec![IpAddr::V6(Ipv6Addr::from_bits(
            IMAGINARY + u128::from(number),
        ))],
        is_starting: false,
        is_ending: false,
    }
}

/// Clears an impairment's random seed and stream number, which depend on the pods' indices.
fn portable(impairment: Impairment) -> Impairment {
    impairment.with_seed(None).with_stream(0)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;
    use crate::pod_delays_validation::tests::{object, pod};
    use longhaul_network::intended::PathChanges;

    /// Applies `rules` in order and returns the resulting path overrides as text.
    fn after(rules: &[([&str; 2], Option<&str>)]) -> Vec<String> {
        let pods = [pod("a", "eu", 1), pod("c", "us", 3)];
        let names = ["a", "c"].map(|name| name.parse().unwrap());
        let mut object = object();
        let mut overrides = Vec::new();
        for (ends, delay) in rules {
            let changes = PathChanges {
                delay: delay.map(|delay| delay.parse().unwrap()),
                ..PathChanges::default()
            };
            let task = ValidatedPodDelays::read(&object).unwrap();
            (overrides, _) =
                overrides_after(&task, &pods, &names, &PathRule::new(*ends, false, &changes))
                    .unwrap();
            object["spec"]["overrides"] = json!(overrides);
        }
        overrides
            .iter()
            .map(|path| format!("{} {} {}", path.from, path.to, path.delay))
            .collect()
    }

    #[test]
    fn rules_become_region_and_pod_overrides() {
        let regions = (["eu", "us"], Some("+10ms"));
        let pods = (["a", "c"], Some("+5ms"));
        assert_eq!(after(&[regions]), ["eu us 50ms"]);
        assert_eq!(after(&[pods]), ["pod:shop/a pod:shop/c 45ms"]);
        assert_eq!(
            after(&[regions, pods]),
            ["eu us 50ms", "pod:shop/a pod:shop/c 55ms"]
        );
        assert_eq!(after(&[(["eu", "eu"], Some("3ms"))]), ["eu eu 3ms"]);
        assert_eq!(after(&[regions, pods, (["*", "*"], None)]), [""; 0]);
    }
}
