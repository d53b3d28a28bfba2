//! Verifies that large packets get through: from each node, and through each downlink.

use std::collections::BTreeSet;

use super::link_rates::{NodePair, limiters, links_of};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Rate;
use longhaul_measure::{LargePacketReport, LargePacketResult};
use longhaul_network::intended::{IntendedNetwork, Mtu};
use longhaul_shaping::{AccessLink, CorrelatedProbability, LossModel};
use longhaul_testbed::{OperationError, Testbed};

/// Maximum loss fraction of a path that is tested.
const MAX_LOSS: f64 = 0.5;
/// Minimum rate of a path that is tested. On slower paths the check would take too long.
const MIN_RATE: Rate = Rate::from_bits_per_second(500_000);
/// Minimum rate of the return path, which carries only acknowledgements.
const MIN_RETURN_RATE: Rate = Rate::from_bits_per_second(50_000);
/// Number of full packets that a queue must hold, so that the check's own bursts fit.
const BURST: u64 = 44;
/// Minimum number of bursts that must be lost entirely for [`LargePacketTestMode::AnyArrives`] to
/// fail.
const MIN_ATTEMPTS: i32 = 2;
/// Permitted probability of failing a correct path.
const BY_CHANCE: f64 = 1.0 / 16_000.0;

/// The way in which a path can be tested.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LargePacketTestMode {
    /// Compare the share of lost packets with the intended loss.
    Count,
    /// The path may drop most of a burst, but an idle link accepts any packet. It fails only if no
    /// datagram arrives in repeated attempts.
    AnyArrives,
    Skip(&'static str),
}

/// Sends large packets between the reachable nodes, and checks that they arrive. Paths that cannot
/// be tested are returned with the reason.
pub fn check_large(
    testbed: &mut dyn Testbed,
    intended: &IntendedNetwork,
    ipv6: bool,
) -> Result<Vec<LargePacketResult>, OperationError> {
    let mut reachable = testbed.present()?;
    let indices = reachable.places().to_vec();
    let has_agent: Vec<bool> = (0..indices.len())
        .map(|node| reachable.testbed().has_agent(node))
        .collect();
    let apart = reachable.testbed().paths_apart();
    let selected = select(intended, &indices, |(from, to)| {
        has_agent[from] && has_agent[to] && !apart.contains(&(from, to))
    });
    run(intended, &indices, selected, |paths| {
        reachable.testbed().send_large(ipv6, paths, &[])
    })
}

/// Tests `selected` paths, whose ends are positions in `indices`.
fn run(
    intended: &IntendedNetwork,
    indices: &[NodeIndex],
    selected: BTreeSet<NodePair>,
    mut send: impl FnMut(&[NodePair]) -> Result<Vec<LargePacketReport>, OperationError>,
) -> Result<Vec<LargePacketResult>, OperationError> {
    let mut found = Vec::new();
    let mut pending = Vec::new();
    for (from, to) in selected {
        let path = (indices[from], indices[to]);
        if let LargePacketTestMode::Skip(why) = method(intended, path) {
            let report = LargePacketReport {
                problems: vec![why.to_owned()],
                ..LargePacketReport::default()
            };
            found.push(LargePacketResult::judge(path, report, 0.0));
        } else {
            pending.push(((from, to), 1));
        }
    }
    while !pending.is_empty() {
        // Bursts must not meet in the queue of an uplink, downlink or shared link.
        let mut links = BTreeSet::new();
        let mut senders = BTreeSet::new();
        let mut receivers = BTreeSet::new();
        let round: Vec<_> = pending
            .extract_if(.., |((from, to), _)| {
                let crossed: BTreeSet<_> =
                    links_of(intended, (indices[*from], indices[*to])).collect();
                let is_free = links.is_disjoint(&crossed)
                    && senders.insert(*from)
                    && (intended.node_downlink(indices[*to]).is_none() || receivers.insert(*to));
                links.extend(crossed.into_iter().filter(|_| is_free));
                is_free
            })
            .collect();
        let paths: Vec<NodePair> = round.iter().map(|(path, _)| *path).collect();
        for (((from, to), attempt), report) in round.into_iter().zip(send(&paths)?) {
            match judge(intended, (indices[from], indices[to]), report, attempt) {
                Some(path) => found.push(path),
                None => pending.push(((from, to), attempt + 1)),
            }
        }
    }
    found.sort_by_key(|path| (path.from, path.to));
    Ok(found)
}

/// Returns `None` if the path needs another attempt.
fn judge(
    intended: &IntendedNetwork,
    path: NodePair,
    report: LargePacketReport,
    attempt: i32,
) -> Option<LargePacketResult> {
    let loss = loss(intended, path);
    if method(intended, path) == LargePacketTestMode::Count {
        return Some(LargePacketResult::judge(path, report, loss));
    }
    let all_lost = report.udp.filter(|udp| udp.lost == udp.sent);
    if all_lost.is_some() && (attempt < MIN_ATTEMPTS || loss.powi(attempt) > BY_CHANCE) {
        return None;
    }
    Some(LargePacketResult {
        from: path.0,
        to: path.1,
        dropped: Vec::from_iter(all_lost.map(|sent| ("UDP datagrams", sent))),
        tried: report.udp.is_some(),
        problems: report.problems,
    })
}

/// Returns the highest intended loss of a path or one of its services, since the check uses
/// arbitrary ports.
fn loss(intended: &IntendedNetwork, (from, to): NodePair) -> f64 {
    let intent = intended.path_intent(from, to).map(|path| path.collapsed());
    intent
        .ports
        .iter()
        .map(|(_, service)| service.expected_lost().most.min(MAX_LOSS))
        .fold(intent.all.expected_lost().most, f64::max)
}

fn method(intended: &IntendedNetwork, (from, to): NodePair) -> LargePacketTestMode {
    if loss(intended, (from, to)).max(loss(intended, (to, from))) > MAX_LOSS {
        return LargePacketTestMode::Skip(
            "the path or its return path loses more than half of its packets",
        );
    }
    if limiters(intended, (from, to)).any(|(link, _)| link.rate < MIN_RATE) {
        return LargePacketTestMode::Skip("the path is slower than 500kbit");
    }
    if limiters(intended, (to, from)).any(|(link, _)| link.rate < MIN_RETURN_RATE) {
        return LargePacketTestMode::Skip("the return path is slower than 50kbit");
    }
    let intent = intended.path_intent(from, to).map(|path| path.collapsed());
    let burst = BURST * u64::from(intended.mtu().map_or(1_500, Mtu::bytes));
    let drops_bursts = limiters(intended, (from, to)).any(|(link, _)| link.queue.is_managed() || link.room() < burst)
        || intent.ports.iter().any(|(_, service)| service.has_memory())
        || !matches!(intent.all.loss, LossModel::None | LossModel::Random(_))
        || intent.all.corrupt != CorrelatedProbability::default()
        // TCP retransmits segments that were overtaken, which would count as loss.
        || intent.all.reorder.is_some();
    if drops_bursts {
        LargePacketTestMode::AnyArrives
    } else {
        LargePacketTestMode::Count
    }
}

/// Selects a path from each node to the next one, which spreads the receivers evenly. Adds each
/// node's path with the smallest queue, and a path through each downlink. Paths that can be tested
/// are preferred.
fn select(
    intended: &IntendedNetwork,
    indices: &[NodeIndex],
    exists: impl Fn(NodePair) -> bool,
) -> BTreeSet<NodePair> {
    let count = indices.len();
    let mut selected = BTreeSet::new();
    for node in 0..count {
        let others = (1..count).map(|step| (node + step) % count);
        let outgoing: Vec<NodePair> = others
            .clone()
            .map(|to| (node, to))
            .filter(|path| exists(*path))
            .collect();
        selected.extend(first_testable(intended, indices, &outgoing));
        let queues = outgoing.iter().filter_map(|(from, to)| {
            let path = intended
                .impairment(indices[*from], indices[*to])
                .collapsed();
            Some((
                (*from, *to),
                AccessLink {
                    rate: path.rate?,
                    queue: path.queue?,
                },
            ))
        });
        selected.extend(
            queues
                .min_by_key(|(_, link)| link.room())
                .map(|(path, _)| path),
        );
        if intended.node_downlink(indices[node]).is_some() {
            let incoming: Vec<NodePair> = others
                .rev()
                .map(|from| (from, node))
                .filter(|path| exists(*path))
                .collect();
            selected.extend(first_testable(intended, indices, &incoming));
        }
    }
    selected
}

fn first_testable(
    intended: &IntendedNetwork,
    indices: &[NodeIndex],
    paths: &[NodePair],
) -> Option<NodePair> {
    paths
        .iter()
        .find(|(from, to)| {
            !matches!(
                method(intended, (indices[*from], indices[*to])),
                LargePacketTestMode::Skip(_)
            )
        })
        .or(paths.first())
        .copied()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::fixtures::intended;
    use longhaul_measure::SendCounts;

    const NODES: [NodeIndex; 3] = [0, 1, 2];
    const SMALL_QUEUE: &str = "mtu: 9000\nnodes: {b: {down: 10mbit, queue: 5ms}}";

    fn selected(fields: &str) -> Vec<NodePair> {
        Vec::from_iter(select(&intended(fields), &NODES, |_| true))
    }

    /// Tests a → b, which loses the given numbers of eight datagrams in successive attempts.
    fn tested(fields: &str, losses: &[u32]) -> LargePacketResult {
        let mut losses = losses.iter();
        let found = run(&intended(fields), &NODES, [(0, 1)].into(), |_| {
            let lost = *losses.next().unwrap();
            Ok(vec![LargePacketReport {
                udp: Some(SendCounts { sent: 8, lost }),
                ..LargePacketReport::default()
            }])
        });
        assert_eq!(losses.next(), None);
        found.unwrap().remove(0)
    }

    #[test]
    fn each_node_targets_next_reachable_node() {
        assert_eq!(selected(""), [(0, 1), (1, 2), (2, 0)]);
        assert_eq!(
            selected("paths: [{from: a, to: b, loss: 100%}]"),
            [(0, 2), (1, 2), (2, 0)]
        );
        assert!(select(&intended(""), &NODES, |_| false).is_empty());
        assert!(select(&intended(""), &[0], |_| true).is_empty());
    }

    #[test]
    fn downlinks_and_small_queues_are_selected() {
        let cut = format!("{SMALL_QUEUE}\npaths: [{{from: a, to: b, loss: 100%}}]");
        assert!(selected(&cut).contains(&(2, 1)));
        assert!(selected("paths: [{from: a, to: c, rate: 1mbit, queue: 1}]").contains(&(0, 2)));
    }

    #[test]
    fn small_queue_fails_only_if_every_full_packet_is_lost() {
        assert_ne!(tested("", &[7]).dropped, []);
        assert_eq!(tested(SMALL_QUEUE, &[7]).dropped, []);
        assert_eq!(tested(SMALL_QUEUE, &[8, 7]).dropped, []);
        assert_ne!(tested(SMALL_QUEUE, &[8, 8]).dropped, []);
        let lossy = format!("{SMALL_QUEUE}\ndefaults: {{loss: 10%}}");
        assert_ne!(tested(&lossy, &[8; 5]).dropped, []);
    }

    #[test]
    fn skipped_path_has_a_reason() {
        let path = tested("nodes: {b: {down: 100kbit}}", &[]);
        assert!(!path.tried);
        assert_eq!(path.problems, ["the path is slower than 500kbit"]);
    }
}
