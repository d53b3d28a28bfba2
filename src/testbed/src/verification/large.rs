//! Verifies that large packets get through, on one path from each node.

use crate::{OperationError, Testbed};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Rate;
use longhaul_measure::LargePath;
use longhaul_network::intended::Intended;
use longhaul_shaping::Link;

/// Maximum loss fraction of a path for the large-packet check. Lossier paths are skipped.
const MAX_LOSS: f64 = 0.5;
/// Minimum rate of a path for the large-packet check. On slower paths it would take too long.
const MIN_RATE: Rate = Rate::from_bits_per_second(500_000);
/// Minimum queue size of a path for the large-packet check, in bytes. A smaller queue would
/// legitimately drop some packets.
const MIN_QUEUE_BYTES: u64 = 64 * 1024;

/// Sends large packets from each reachable node to another one, and checks that they arrive.
pub fn check_large(
    testbed: &mut dyn Testbed,
    intended: &Intended,
    ipv6: bool,
) -> Result<Vec<LargePath>, OperationError> {
    let mut present = testbed.present()?;
    let indices = present.places().to_vec();
    let has_agent: Vec<bool> = (0..indices.len())
        .map(|node| present.has_agent(node))
        .collect();
    let apart = present.testbed().paths_apart();
    let paths = paths(indices.len(), |from, to| {
        let exists = has_agent[from] && has_agent[to] && !apart.contains(&(from, to));
        exists
            && carries(intended, indices[from], indices[to])
            && carries(intended, indices[to], indices[from])
    });
    let reports = present.testbed().send_large(ipv6, &paths, &[])?;
    Ok(paths
        .iter()
        .zip(reports)
        .map(|((from, to), report)| {
            let path = (indices[*from], indices[*to]);
            LargePath::judge(path, report, intended.path(path.0, path.1).expected_loss())
        })
        .collect())
}

fn carries(intended: &Intended, from: NodeIndex, to: NodeIndex) -> bool {
    let path = intended.path(from, to);
    let own = path
        .rate
        .zip(path.queue)
        .map(|(rate, queue)| Link { rate, queue });
    let mut links = [own, path.uplink, intended.downlink(to)]
        .into_iter()
        .flatten();
    path.expected_loss() <= MAX_LOSS
        && path.rate.is_none_or(|rate| rate >= MIN_RATE)
        && links.all(|link| link.rate >= MIN_RATE && link.room() >= MIN_QUEUE_BYTES)
}

/// Returns a path from each of `count` nodes to the next one that it can reach, which spreads the
/// receivers evenly.
fn paths(
    count: usize,
    carries: impl Fn(NodeIndex, NodeIndex) -> bool,
) -> Vec<(NodeIndex, NodeIndex)> {
    (0..count)
        .filter_map(|from| {
            let mut others = (1..count).map(|step| (from + step) % count);
            others.find(|to| carries(from, *to)).map(|to| (from, to))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_node_targets_next_reachable_node() {
        assert_eq!(paths(3, |_, _| true), [(0, 1), (1, 2), (2, 0)]);
        assert_eq!(
            paths(3, |from, to| from + to != 1),
            [(0, 2), (1, 2), (2, 0)]
        );
        assert_eq!(paths(2, |_, _| false), []);
        assert_eq!(paths(1, |_, _| true), []);
    }
}
