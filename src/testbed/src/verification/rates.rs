//! Verifies link rates by saturating each node's outgoing link and each downlink with a stream.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::judgement::{Faults, Known};
use crate::{OperationError, Testbed};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Rate;
use longhaul_measure::{RatePath, StreamOrder};
use longhaul_network::intended::Intended;
use longhaul_shaping::{Link, Loss, Queue, Share};

/// The highest traffic rate that a machine can generate and measure alongside other work.
const MAX_RATE: Rate = Rate::from_gigabits(1);

type Path = (NodeIndex, NodeIndex);

/// The end of a path that a link belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum End {
    Sender,
    Receiver,
}

/// Saturates enough paths to test each node's rate-limited links, and compares the throughput with
/// the configured rates.
pub fn check_rates(
    testbed: &mut dyn Testbed,
    intended: &Intended,
    ipv6: bool,
) -> Result<Vec<RatePath>, OperationError> {
    let mut present = testbed.present()?;
    let indices = present.places().to_vec();
    let nodes: Vec<NodeIndex> = (0..indices.len())
        .filter(|node| present.has_agent(*node))
        .collect();
    let apart = present.testbed().paths_apart();
    let streams = streams(&nodes, |from, to| {
        narrowest(intended, (indices[from], indices[to])).filter(|_| !apart.contains(&(from, to)))
    });
    let mut found = Vec::new();
    for round in rounds(streams) {
        let paths: Vec<Path> = round.iter().map(|(path, _)| *path).collect();
        let orders: Vec<StreamOrder> = round.iter().map(|(_, link)| order(*link)).collect();
        let before = Known::query(present.testbed())?;
        let reports = present.testbed().send_large(ipv6, &paths, &orders)?;
        let after = Known::query(present.testbed())?;
        for (((from, to), link), report) in round.into_iter().zip(reports) {
            let path = (indices[from], indices[to]);
            let problem = report.problems.first();
            let faults = Faults::from_status(&after.statuses[from])
                .since(Faults::from_status(&before.statuses[from]));
            let measured = RatePath::judge(path, link.rate, report.stream, problem);
            found.push(unless_overloaded(measured, faults));
        }
    }
    Ok(found)
}

/// Withholds the verdict on a link whose throughput was too low while its delay line fell behind.
/// Such a result reflects the load of the machine rather than the link.
fn unless_overloaded(mut path: RatePath, faults: Faults) -> RatePath {
    let is_slow = path.is_wrong() && path.found.as_ref().is_ok_and(|rate| *rate < path.intended);
    if is_slow && faults != Faults::default() {
        path.found = Err("this machine is too busy for the delay line to keep up".to_owned());
    }
    path
}

/// Returns how long [`check_rates`] takes if all nodes are reachable, or `None` if there is no link
/// to test.
pub fn rates_take(intended: &Intended) -> Option<Duration> {
    let nodes: Vec<NodeIndex> = (0..intended.matrix().len()).collect();
    let streams = streams(&nodes, |from, to| narrowest(intended, (from, to)));
    let sum: Duration = rounds(streams)
        .into_iter()
        .filter_map(|round| round.iter().map(|(_, link)| order(*link).takes()).max())
        .sum();
    (!sum.is_zero()).then_some(sum)
}

fn order(link: Link) -> StreamOrder {
    StreamOrder {
        rate: link.rate,
        queue: link.longest_wait(),
    }
}

/// Returns the slowest link of a path and the end that it belongs to. Returns `None` if there is no
/// link to test, or if other impairments would distort the throughput.
fn narrowest(intended: &Intended, (from, to): Path) -> Option<(Link, End)> {
    let intent = intended.intent(from, to);
    let path = intent.all.clone();
    let loses = path.loss != Loss::None || path.corrupt != Share::default();
    if loses || path.duplicate != Share::default() || intent.has_rules_for_services() {
        return None;
    }
    let own = path.rate.map(|rate| Link {
        rate,
        queue: path.queue.unwrap_or(Queue::DEFAULT),
    });
    let narrowest = own
        .into_iter()
        .chain(path.uplink)
        .map(|link| (link, End::Sender))
        .chain(intended.downlink(to).map(|link| (link, End::Receiver)))
        .min_by_key(|(link, _)| link.rate)?;
    (narrowest.0.rate <= MAX_RATE).then_some(narrowest)
}

/// Selects one stream from each node with a rate-limited path, and one to each node with a
/// downlink.
fn streams(
    nodes: &[NodeIndex],
    narrowest: impl Fn(NodeIndex, NodeIndex) -> Option<(Link, End)>,
) -> Vec<(Path, Link)> {
    let stream = |path: Path, wanted: End| {
        let (link, end) = narrowest(path.0, path.1).filter(|_| path.0 != path.1)?;
        (end == wanted).then_some((path, link))
    };
    let mut streams: Vec<(Path, Link)> = Vec::new();
    for node in nodes {
        streams.extend(
            nodes
                .iter()
                .find_map(|to| stream((*node, *to), End::Sender)),
        );
        streams.extend(
            nodes
                .iter()
                .find_map(|from| stream((*from, *node), End::Receiver)),
        );
    }
    streams
}

/// Groups streams into rounds in which each node has at most one stream.
fn rounds(mut streams: Vec<(Path, Link)>) -> Vec<Vec<(Path, Link)>> {
    let mut rounds = Vec::new();
    while !streams.is_empty() {
        let mut busy = BTreeSet::new();
        let (round, later) = streams.into_iter().partition(|((from, to), _)| {
            let is_free = !busy.contains(from) && !busy.contains(to);
            if is_free {
                busy.extend([*from, *to]);
            }
            is_free
        });
        rounds.push(round);
        streams = later;
    }
    rounds
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn is_wrong(found: &str, late: u64) -> bool {
        let path = RatePath {
            from: 0,
            to: 1,
            intended: Rate::from_gigabits(1),
            found: Ok(found.parse().unwrap()),
        };
        unless_overloaded(path, Faults { dropped: 0, late }).is_wrong()
    }

    #[test]
    fn overload_suppresses_verdict_only_if_throughput_is_low() {
        assert!(is_wrong("477mbit", 0));
        assert!(!is_wrong("477mbit", 900));
        assert!(is_wrong("2gbit", 900));
    }

    /// Returns the paths of each round, for three nodes whose links are given by `link_end`.
    fn paths(link_end: fn(NodeIndex, NodeIndex) -> Option<End>) -> Vec<Vec<Path>> {
        let link = Link {
            rate: Rate::from_gigabits(1),
            queue: Queue::DEFAULT,
        };
        let streams = streams(&[0, 1, 2], |from, to| Some((link, link_end(from, to)?)));
        rounds(streams)
            .into_iter()
            .map(|round| round.into_iter().map(|(path, _)| path).collect())
            .collect()
    }

    #[test]
    fn rounds_cover_all_links_with_one_stream_per_node() {
        assert_eq!(paths(|_, _| None), Vec::<Vec<Path>>::new());
        assert_eq!(
            paths(|from, _| (from == 1).then_some(End::Sender)),
            [[(1, 0)]]
        );
        let both = |from, to| match (from, to) {
            (_, 2) => Some(End::Receiver),
            (1, _) => Some(End::Sender),
            _ => None,
        };
        assert_eq!(paths(both), [[(1, 0)], [(0, 2)]]);
    }
}
