//! Latencies between zones and regions, scheduler costs, and groups of nearby nodes. Performs no
//! I/O.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use longhaul_core::units::{Delay, Rtt};
use longhaul_matrix::DelayMatrix;

use super::latency_matrix::PathRtt;
use super::node_latencies::CONFIG_MAP;

/// Standard node label for the zone.
pub(crate) const ZONE: &str = "topology.kubernetes.io/zone";
/// Standard node label for the region.
pub(crate) const REGION: &str = "topology.kubernetes.io/region";
/// Node label for the node's group of nearby nodes.
pub(crate) const LATENCY_GROUP: &str = "longhaul.dev/latency-group";

/// Maximum one-way delay between two nodes of a latency group.
const MAX_GROUP_DELAY: Delay = Delay::from_millis(2);
/// Name of the weights entry in a `NetworkTopology` object that holds measured costs.
const WEIGHTS: &str = "NetperfCosts";

/// The values of one label, by node name.
pub(crate) type NodeLabels = BTreeMap<String, String>;

/// Returns the median one-way delay between each pair of distinct label values, such as zones.
fn medians(rtts: &[PathRtt], labels: &NodeLabels) -> BTreeMap<(String, String), Delay> {
    let mut all: BTreeMap<(&String, &String), Vec<Rtt>> = BTreeMap::new();
    for round in rtts {
        if let (Some(from), Some(to), Some(rtt)) =
            (labels.get(&round.from), labels.get(&round.to), round.p50)
            && from != to
        {
            all.entry((from, to)).or_default().push(rtt);
        }
    }
    all.into_iter()
        .map(|((from, to), mut round_trips)| {
            round_trips.sort_unstable();
            let median = round_trips[round_trips.len() / 2];
            (
                (from.clone(), to.clone()),
                Delay::from_nanos(median.as_nanos() / 2),
            )
        })
        .collect()
}

/// Returns the delay matrix between label values, such as zones. `None` unless there are at least
/// two, and each pair was measured in at least one direction.
pub(crate) fn between(rtts: &[PathRtt], labels: &NodeLabels) -> Option<DelayMatrix> {
    let medians = medians(rtts, labels);
    let names: BTreeSet<&String> = labels.values().collect();
    if names.len() < 2 {
        return None;
    }
    let mut delays = Vec::new();
    for from in &names {
        for to in &names {
            let there = medians.get(&(String::from(*from), String::from(*to)));
            let back = medians.get(&(String::from(*to), String::from(*from)));
            delays.push(if from == to {
                Delay::ZERO
            } else {
                *there.or(back)?
            });
        }
    }
    let names = names.iter().map(|name| name.parse().ok());
    DelayMatrix::new(names.collect::<Option<_>>()?, delays).ok()
}

/// Builds the spec of a scheduler-plugins `NetworkTopology`. Costs are milliseconds times `scale`,
/// at least 1. All lists are sorted, because the plug-in uses binary search.
pub(crate) fn network_topology(
    rtts: &[PathRtt],
    regions: &NodeLabels,
    zones: &NodeLabels,
    scale: f64,
) -> Value {
    let lists = [
        cost_list(rtts, REGION, regions, scale),
        cost_list(rtts, ZONE, zones, scale),
    ];
    json!({ "configmapName": CONFIG_MAP, "weights": [{ "name": WEIGHTS, "topologyList": lists }] })
}

/// Builds the `NetworkTopology` cost list between the values of the node label `key`, such as
/// zones.
fn cost_list(rtts: &[PathRtt], key: &str, labels: &NodeLabels, scale: f64) -> Value {
    let mut origins: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for ((from, to), delay) in medians(rtts, labels) {
        #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
        // A cast from `f64` saturates.
        let cost = (delay.as_millis_f64() * scale).round().max(1.0) as u64;
        origins
            .entry(from)
            .or_default()
            .push(json!({ "destination": to, "networkCost": cost }));
    }
    let list: Vec<Value> = origins
        .into_iter()
        .map(|(origin, costs)| json!({ "origin": origin, "costList": costs }))
        .collect();
    json!({ "topologyKey": key, "originList": list })
}

/// Partitions the nodes into groups whose members are all near each other. Groups are named g1, g2
/// and so on, in the order of the nodes' names.
pub(crate) fn latency_groups(matrix: &DelayMatrix) -> NodeLabels {
    let mut groups: Vec<Vec<usize>> = Vec::new();
    for node in 0..matrix.len() {
        let nearby = groups.iter_mut().find(|group| {
            group.iter().all(|other| {
                matrix.delay(node, *other) <= MAX_GROUP_DELAY
                    && matrix.delay(*other, node) <= MAX_GROUP_DELAY
            })
        });
        match nearby {
            Some(group) => group.push(node),
            None => groups.push(vec![node]),
        }
    }
    (1..)
        .zip(&groups)
        .flat_map(|(number, group)| group.iter().map(move |node| (*node, format!("g{number}"))))
        .map(|(node, group)| (matrix.names()[node].to_string(), group))
        .collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn round(from: &str, to: &str, ms: u64) -> PathRtt {
        PathRtt {
            from: from.into(),
            to: to.into(),
            p50: Some(Rtt::from_millis(ms)),
            p99: None,
            lost: 0,
        }
    }

    fn labels(all: &[(&str, &str)]) -> NodeLabels {
        all.iter()
            .map(|(node, value)| ((*node).to_owned(), (*value).to_owned()))
            .collect()
    }

    #[test]
    fn delay_between_zones_is_median_of_their_paths() {
        let zones = labels(&[("a1", "a"), ("a2", "a"), ("b1", "b"), ("b2", "b")]);
        let rtts = [
            round("a1", "b1", 8),
            round("a1", "b2", 20),
            round("a2", "b1", 10),
            round("a1", "a2", 1),
            round("a1", "x", 1),
        ];
        let matrix = between(&rtts, &zones).unwrap();
        assert_eq!(matrix.names()[1].as_str(), "b");
        assert_eq!(matrix.delays(), [0, 5, 5, 0].map(Delay::from_millis));
        assert_eq!(between(&rtts[3..], &zones), None, "nothing between them");
        assert_eq!(
            between(&rtts, &labels(&[("a1", "a"), ("b1", "a")])),
            None,
            "one place"
        );
    }

    #[test]
    fn network_costs_are_sorted_integers() {
        let zones = labels(&[("a1", "a"), ("b1", "b"), ("c1", "c")]);
        let rtts = [
            round("c1", "a1", 152),
            round("a1", "c1", 150),
            round("a1", "b1", 0),
        ];
        let spec = network_topology(&rtts, &NodeLabels::new(), &zones, 1.0);
        assert_eq!(
            spec["weights"][0]["topologyList"][0]["originList"],
            json!([])
        );
        let expected = json!([
            {"origin": "a", "costList": [{"destination": "b", "networkCost": 1}, {"destination": "c", "networkCost": 75}]},
            {"origin": "c", "costList": [{"destination": "a", "networkCost": 76}]},
        ]);
        assert_eq!(
            spec["weights"][0]["topologyList"][1]["originList"],
            expected
        );
        let spec = network_topology(&rtts, &NodeLabels::new(), &zones, 0.1);
        assert_eq!(
            spec["weights"][0]["topologyList"][1]["originList"][1]["costList"][0]["networkCost"],
            8
        );
    }

    #[test]
    fn latency_groups_contain_only_nearby_nodes() {
        let names = ["a", "b", "c"].map(|name| name.parse().unwrap()).to_vec();
        // b is near to both others, which are far from each other.
        let matrix = DelayMatrix::new(
            names,
            [0, 2, 3, 2, 0, 2, 3, 2, 0].map(Delay::from_millis).to_vec(),
        )
        .unwrap();
        assert_eq!(
            latency_groups(&matrix),
            labels(&[("a", "g1"), ("b", "g1"), ("c", "g2")])
        );
    }
}
