//! Places instances by greedy k-center, and groups of clients at random.

use std::cmp::Reverse;

use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::Rtt;
use longhaul_matrix::DelayMatrix;
use longhaul_sim::{RandomStreams, unit_interval};

use super::{BalancingScenario, InstancePlacement, NodeSelection};

/// Returns the nodes that host the initial instances. Node names must already have been validated.
pub(super) fn instances(
    plan: &BalancingScenario,
    matrix: &DelayMatrix,
    streams: RandomStreams,
) -> Vec<NodeIndex> {
    match &plan.instances {
        InstancePlacement::On(placed) => placed
            .iter()
            .filter_map(|(name, _)| find(matrix, name))
            .collect(),
        InstancePlacement::KCenter { count, first } => {
            let named = first.as_ref().and_then(|name| find(matrix, name));
            let first = named.unwrap_or_else(|| drawn(matrix.len(), 1, streams, "first", 0)[0]);
            k_center(matrix, *count, first)
        }
    }
}

/// Returns the index of the node called `name`.
pub(super) fn find(matrix: &DelayMatrix, name: &NodeName) -> Option<NodeIndex> {
    matrix.names().iter().position(|other| other == name)
}

/// Returns the nodes on which a group of clients joins or leaves, in matrix order. `event` is the
/// timeline event's index and selects the random stream.
pub(super) fn crowd(
    nodes: &NodeSelection,
    matrix: &DelayMatrix,
    streams: RandomStreams,
    event: usize,
) -> Vec<NodeIndex> {
    let mut indices: Vec<NodeIndex> = match nodes {
        NodeSelection::Drawn(count) => drawn(matrix.len(), *count, streams, "crowd", event as u64),
        NodeSelection::Named(names) => names.iter().filter_map(|name| find(matrix, name)).collect(),
    };
    indices.sort_unstable();
    indices
}

/// Draws `count` distinct nodes (at least one, if there are any) by a partial shuffle.
fn drawn(
    nodes: usize,
    count: usize,
    streams: RandomStreams,
    kind: &str,
    index: u64,
) -> Vec<NodeIndex> {
    let mut rng = streams.stream(kind, index);
    let mut all: Vec<NodeIndex> = (0..nodes).collect();
    let count = count.clamp(1, nodes.max(1));
    for index in 0..count.min(nodes) {
        #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
        // below the number of nodes
        let other = index + (unit_interval(&mut rng) * (nodes - index) as f64) as usize;
        all.swap(index, other);
    }
    all.truncate(count);
    all
}

/// Runs greedy k-center from `first`: repeatedly adds the node with the longest round trip to the
/// chosen ones. Ties go to the lowest index.
fn k_center(matrix: &DelayMatrix, count: usize, first: NodeIndex) -> Vec<NodeIndex> {
    let nodes = 0..matrix.len();
    let mut chosen = vec![first];
    let mut nearest: Vec<Rtt> = nodes
        .clone()
        .map(|node| distance(matrix, node, first))
        .collect();
    while chosen.len() < count {
        let Some(next) = nodes
            .clone()
            .filter(|node| !chosen.contains(node))
            .max_by_key(|node| (nearest[*node], Reverse(*node)))
        else {
            break;
        };
        chosen.push(next);
        for (node, near) in nearest.iter_mut().enumerate() {
            *near = (*near).min(distance(matrix, node, next));
        }
    }
    chosen
}

fn distance(matrix: &DelayMatrix, from: NodeIndex, to: NodeIndex) -> Rtt {
    if from == to {
        Rtt::ZERO
    } else {
        matrix.round_trip(from, to)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use longhaul_formats::{ReadOptions, parse};

    /// Checks against the reference centers in the specification, starting at Frankfurt.
    #[test]
    fn k_center_matches_reference_values() {
        let text = include_bytes!("../../../../../matrices/europe-30.csv");
        let matrix = parse("europe-30.csv", text, ReadOptions::default()).expect("a matrix");
        let frankfurt = "Frankfurt".parse().expect("a name");
        let frankfurt = find(&matrix, &frankfurt).expect("is there");
        let centers = k_center(&matrix, 10, frankfurt);
        let names: Vec<&str> = centers
            .iter()
            .map(|node| matrix.names()[*node].as_str())
            .collect();
        let golden = [
            "Frankfurt",
            "Lisbon",
            "Athens",
            "Helsinki",
            "Dublin",
            "Barcelona",
            "Warsaw",
            "Rome",
            "Oslo",
            "Bucharest",
        ];
        assert_eq!(names, golden);
        let radius = (0..30)
            .map(|node| {
                centers
                    .iter()
                    .map(|center| distance(&matrix, node, *center))
                    .min()
                    .unwrap_or_default()
            })
            .max()
            .unwrap_or_default()
            .as_millis_f64();
        assert!((radius - 14.97).abs() < 0.01, "{radius}");
    }

    #[test]
    fn drawn_nodes_are_distinct() {
        for event in 0..20 {
            let mut nodes = drawn(7, 7, RandomStreams::new(1), "crowd", event);
            nodes.sort_unstable();
            assert_eq!(nodes, [0, 1, 2, 3, 4, 5, 6]);
        }
        assert_eq!(drawn(7, 3, RandomStreams::new(1), "crowd", 0).len(), 3);
    }
}
