//! Chooses the peers that each node measures, and how often. Performs no I/O.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::RangeInclusive;

use super::node_latencies::Peer;
use longhaul_core::units::Span;

/// Size of the largest cluster that is measured as a full mesh and whose matrix fits into a
/// `ConfigMap`.
pub const MAX_FULL_MESH_NODES: usize = 300;
/// Number of peers that a node measures on each side of itself in the ring of nodes sorted by name.
/// Applies to clusters too large for a full mesh.
const PEERS_PER_SIDE: usize = 32;

/// A measuring agent whose pod is ready.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MeasuringAgent {
    pub node: String,
    pub address: IpAddr,
}

/// Returns the time between measurements. Their results grow with the square of the number of
/// `nodes`, and so must the interval, to spare the API server.
#[cfg_attr(not(feature = "cluster"), allow(dead_code))]
pub(crate) fn default_interval(nodes: usize) -> Span {
    Span::from_secs(match nodes {
        ..=20 => 20,
        21..=50 => 30,
        51..=100 => 120,
        101..=200 => 300,
        _ => 600,
    })
}

/// Returns each node's peers, sorted by name.
///
/// These are all other nodes or, above [`MAX_FULL_MESH_NODES`] nodes, a subset that rotates with
/// `turn` until every path is covered. If a node has two agents during a rollout, the later one in
/// `agents` wins.
pub fn peers_of(agents: &[MeasuringAgent], turn: u64) -> BTreeMap<String, Vec<Peer>> {
    let known: BTreeMap<&str, IpAddr> = agents
        .iter()
        .map(|agent| (agent.node.as_str(), agent.address))
        .collect();
    let nodes: Vec<Peer> = known
        .iter()
        .map(|(node, address)| Peer {
            node: (*node).to_owned(),
            address: *address,
        })
        .collect();
    let mut all = BTreeMap::new();
    for (index, node) in nodes.iter().enumerate() {
        let mut peers: Vec<Peer> = if nodes.len() <= MAX_FULL_MESH_NODES {
            nodes.clone()
        } else {
            distances(nodes.len(), turn)
                .flat_map(|distance| [index + distance, index + nodes.len() - distance])
                .map(|other| nodes[other % nodes.len()].clone())
                .collect()
        };
        peers.retain(|peer| peer.node != node.node);
        peers.sort_by(|a, b| a.node.cmp(&b.node));
        peers.dedup();
        all.insert(node.node.clone(), peers);
    }
    all
}

/// Returns the range of offsets, in the ring of nodes sorted by name, at which each node measures
/// peers in round `turn`.
fn distances(nodes: usize, turn: u64) -> RangeInclusive<usize> {
    let farthest = nodes / 2;
    let turns = farthest.div_ceil(PEERS_PER_SIDE);
    let turn = usize::try_from(turn % turns as u64).unwrap_or_default();
    turn * PEERS_PER_SIDE + 1..=((turn + 1) * PEERS_PER_SIDE).min(farthest)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn agent(node: &str, last: u8) -> MeasuringAgent {
        MeasuringAgent {
            node: node.to_owned(),
            address: [10, 244, 0, last].into(),
        }
    }

    #[test]
    fn default_interval_leaves_time_for_the_probes_and_spares_the_api_server() {
        for nodes in 2..=MAX_FULL_MESH_NODES {
            let seconds = default_interval(nodes).as_duration().as_secs_f64();
            let probing = nodes as f64 * 11.0 * 0.02;
            assert!(2.0 * probing < seconds, "{nodes}");
            assert!((nodes * nodes) as f64 / seconds <= 150.0, "{nodes}");
            assert!(nodes > 50 || seconds <= 30.0, "{nodes}");
        }
    }

    #[test]
    fn small_clusters_use_full_mesh() {
        let peers = peers_of(
            &[agent("b", 2), agent("a", 1), agent("c", 3), agent("b", 9)],
            7,
        );
        let peer_list = |node: &str| {
            peers[node]
                .iter()
                .map(|peer| format!("{} {}", peer.node, peer.address))
                .collect::<Vec<_>>()
                .join(", ")
        };
        assert_eq!(peer_list("a"), "b 10.244.0.9, c 10.244.0.3");
        assert_eq!(peer_list("b"), "a 10.244.0.1, c 10.244.0.3");
        assert_eq!(peers.len(), 3);
        assert_eq!(peers_of(&[agent("a", 1)], 0)["a"], []);
    }

    #[test]
    fn large_clusters_rotate_through_all_paths() {
        for nodes in [MAX_FULL_MESH_NODES + 1, 1_000] {
            let agents: Vec<MeasuringAgent> = (0..nodes)
                .map(|number| agent(&format!("{number:04}"), 1))
                .collect();
            let turns = (nodes / 2).div_ceil(PEERS_PER_SIDE) as u64;
            let mut paths = BTreeSet::new();
            for turn in 3..3 + turns {
                for (node, peers) in peers_of(&agents, turn) {
                    assert!(peers.len() <= 2 * PEERS_PER_SIDE && !peers.is_empty());
                    paths.extend(peers.into_iter().map(|peer| (node.clone(), peer.node)));
                }
            }
            assert_eq!(paths.len(), nodes * (nodes - 1), "{nodes}");
        }
    }
}
