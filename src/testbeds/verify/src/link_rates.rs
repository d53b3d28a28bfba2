//! Verifies link rates by saturating each node's outgoing link and each downlink with a stream.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crate::judgement::{EmulationFaults, TestbedStatus};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Rate, Span};
use longhaul_measure::{PathRateResult, RateTestRequest};
use longhaul_network::intended::IntendedNetwork;
use longhaul_shaping::{
    AccessLink, CorrelatedProbability, Hop, Impairment, LossModel, QueueConfig,
};
use longhaul_testbed::{OperationError, Testbed};

/// The highest traffic rate that a machine can generate and measure alongside other work.
pub(super) const MAX_RATE: Rate = Rate::from_gigabits(1);

/// Longest queueing delay that a stream allows for. A link is saturated long before a larger queue
/// is full.
pub(super) const MAX_QUEUE: Span = Span::from_millis(500);
/// Smallest queue that keeps a link busy between the bursts of a stream, in time and in bytes.
const MIN_QUEUE: Span = Span::from_millis(1);
const MIN_QUEUE_BYTES: u64 = 1_500;
/// Largest difference between the delays of packets that the longest stream averages out.
pub(super) const MAX_SPREAD: Span = Span::from_millis(300);

pub(super) const TOO_BUSY: &str = "this machine is too busy for the delay line to keep up";

pub(super) type NodePair = (NodeIndex, NodeIndex);

/// The position of a rate limiter on a path.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum LimiterPosition {
    Uplink,
    Path,
    /// A link that the path shares with others.
    Link(Arc<Hop>),
    Downlink,
}

/// Saturates enough paths to test each node's rate-limited links, and compares the throughput with
/// the configured rates.
pub fn check_rates(
    testbed: &mut dyn Testbed,
    intended: &IntendedNetwork,
    ipv6: bool,
) -> Result<Vec<PathRateResult>, OperationError> {
    let mut reachable = testbed.present()?;
    let indices = reachable.places().to_vec();
    let nodes: Vec<NodeIndex> = (0..indices.len())
        .filter(|node| reachable.testbed().has_agent(*node))
        .collect();
    let apart = reachable.testbed().paths_apart();
    let streams = streams(&nodes, |from, to| {
        narrowest(intended, (indices[from], indices[to])).filter(|_| !apart.contains(&(from, to)))
    });
    let mut found = Vec::new();
    for round in rounds(intended, &indices, streams) {
        let paths: Vec<NodePair> = round.iter().map(|(path, _)| *path).collect();
        let orders: Vec<RateTestRequest> = round
            .iter()
            .map(|(path, link)| order(intended, (indices[path.0], indices[path.1]), *link))
            .collect();
        let before = TestbedStatus::query(reachable.testbed())?;
        let reports = reachable.testbed().send_large(ipv6, &paths, &orders)?;
        let after = TestbedStatus::query(reachable.testbed())?;
        for (((from, to), link), report) in round.into_iter().zip(reports) {
            let path = (indices[from], indices[to]);
            let problem = report.problems.first();
            let faults = [from, to]
                .into_iter()
                .map(|node| {
                    EmulationFaults::from_status(&after.statuses[node])
                        .since(EmulationFaults::from_status(&before.statuses[node]))
                })
                .sum();
            let measured = PathRateResult::judge(path, link.rate, report.stream, problem);
            found.push(unless_overloaded(measured, faults));
        }
    }
    Ok(found)
}

/// Withholds the verdict on a link whose throughput was too low while its delay line fell behind.
/// Such a result reflects the load of the machine rather than the link.
fn unless_overloaded(mut path: PathRateResult, faults: EmulationFaults) -> PathRateResult {
    let is_slow = path.is_wrong() && path.found.as_ref().is_ok_and(|rate| *rate < path.intended);
    if is_slow && faults != EmulationFaults::default() {
        path.found = Err(TOO_BUSY.to_owned());
    }
    path
}

/// Returns how long filling the links takes if all nodes are reachable, or `None` if there is no
/// link to test.
pub fn rates_take(intended: &IntendedNetwork) -> Option<Duration> {
    let nodes: Vec<NodeIndex> = (0..intended.matrix().len()).collect();
    let streams = streams(&nodes, |from, to| narrowest(intended, (from, to)));
    let sum: Duration = rounds(intended, &nodes, streams)
        .into_iter()
        .filter_map(|round| {
            round
                .iter()
                .map(|(path, link)| order(intended, *path, *link).takes())
                .max()
        })
        .sum();
    Some(sum + super::links::links_take(intended)).filter(|sum| !sum.is_zero())
}

/// Returns the wait in the queue of a saturated link.
pub(super) fn usual_wait(link: AccessLink) -> Span {
    // A discipline keeps the queue far below its limit.
    let queue = if link.queue.is_managed() {
        QueueConfig::DEFAULT
    } else {
        link.queue
    };
    AccessLink { queue, ..link }.longest_wait()
}

fn order(intended: &IntendedNetwork, (from, to): NodePair, link: AccessLink) -> RateTestRequest {
    let wait = usual_wait(link);
    // The stream lasts ten times this long, so early packets shift its rate by about 3 %.
    let spread =
        Span::from_nanos(3 * spread(&intended.impairment(from, to).collapsed()).as_nanos());
    RateTestRequest {
        rate: link.rate,
        queue: wait.max(spread).min(MAX_QUEUE),
    }
}

/// Returns how much earlier than others some packets of a path arrive.
pub(super) fn spread(path: &Impairment) -> Span {
    let skipped = path.reorder.map_or(0, |_| path.delay.as_nanos());
    Span::from_nanos(skipped + 4 * path.jitter.span.as_nanos())
}

/// Returns the rate limiters of a path.
pub(super) fn limiters(
    intended: &IntendedNetwork,
    (from, to): NodePair,
) -> impl Iterator<Item = (AccessLink, LimiterPosition)> + use<> {
    let path = intended.impairment(from, to).effective();
    let hops = path.route.iter().flat_map(|route| route.hops.iter());
    let links: Vec<_> = hops
        .map(|hop| (hop.limit(), LimiterPosition::Link(Arc::clone(hop))))
        .collect();
    let own = path.rate.map(|rate| AccessLink {
        rate,
        queue: path.queue.unwrap_or(QueueConfig::packets(path.limit())),
    });
    [
        (own, LimiterPosition::Path),
        (path.uplink, LimiterPosition::Uplink),
        (intended.node_downlink(to), LimiterPosition::Downlink),
    ]
    .into_iter()
    .chain(links)
    .filter_map(|(link, limiter)| Some((link?, limiter)))
}

/// Returns the slowest link of a path and its position. Returns `None` if there is no
/// link to test, or if other impairments would distort the throughput.
fn narrowest(
    intended: &IntendedNetwork,
    (from, to): NodePair,
) -> Option<(AccessLink, LimiterPosition)> {
    let intent = intended.path_intent(from, to);
    let path = intent.all.collapsed();
    let loses = path.loss != LossModel::None || path.corrupt != CorrelatedProbability::default();
    if loses
        || path.duplicate != CorrelatedProbability::default()
        || intent.has_rules_for_services()
    {
        return None;
    }
    let (mut link, limiter) = limiters(intended, (from, to)).min_by_key(|(link, _)| link.rate)?;
    if runs_dry(link)
        || link.rate.bytes_per_second() == 0
        || link.rate > MAX_RATE
        || spread(&path) > MAX_SPREAD
    {
        return None;
    }
    if limiter == LimiterPosition::Path {
        link.queue = intent.all.effective().effective_queue();
    }
    Some((link, limiter))
}

/// Returns `true` if the queue of `link` empties between the bursts of a stream.
fn runs_dry(link: AccessLink) -> bool {
    // Slow links are measured with small datagrams, for which the default queue suffices.
    link.longest_wait() < MIN_QUEUE
        || (link.room() < MIN_QUEUE_BYTES && link.queue != QueueConfig::DEFAULT)
}

/// A node or shared link that one measurement needs for itself.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ExclusiveResource {
    Node(NodeIndex),
    Link(String),
}

/// Returns the shared links with a rate that a path crosses.
pub(super) fn links_of(
    intended: &IntendedNetwork,
    path: NodePair,
) -> impl Iterator<Item = ExclusiveResource> + use<> {
    limiters(intended, path).filter_map(|(_, limiter)| match limiter {
        LimiterPosition::Link(hop) => Some(ExclusiveResource::Link(hop.link.clone())),
        _ => None,
    })
}

/// Adds the ends of `paths`, and the links that they and their replies cross, to `busy`. Returns
/// `false` and adds nothing if one of them is busy already.
pub(super) fn occupy(
    busy: &mut BTreeSet<ExclusiveResource>,
    intended: &IntendedNetwork,
    paths: impl Iterator<Item = NodePair>,
) -> bool {
    let directions = paths.flat_map(|(from, to)| [(from, to), (to, from)]);
    let mut needed: BTreeSet<ExclusiveResource> = directions
        .flat_map(|path| links_of(intended, path).chain([ExclusiveResource::Node(path.0)]))
        .collect();
    let is_free = busy.is_disjoint(&needed);
    if is_free {
        busy.append(&mut needed);
    }
    is_free
}

/// Selects one stream from each node with a rate-limited path, one through each uplink, and one
/// through each downlink.
fn streams(
    nodes: &[NodeIndex],
    narrowest: impl Fn(NodeIndex, NodeIndex) -> Option<(AccessLink, LimiterPosition)>,
) -> Vec<(NodePair, AccessLink)> {
    let stream = |path: NodePair, wanted: &LimiterPosition| {
        let (link, limiter) = narrowest(path.0, path.1).filter(|_| path.0 != path.1)?;
        (limiter == *wanted).then_some((path, link))
    };
    let mut streams: Vec<(NodePair, AccessLink)> = Vec::new();
    for node in nodes {
        for limiter in [LimiterPosition::Path, LimiterPosition::Uplink] {
            streams.extend(nodes.iter().find_map(|to| stream((*node, *to), &limiter)));
        }
        streams.extend(
            nodes
                .iter()
                .find_map(|from| stream((*from, *node), &LimiterPosition::Downlink)),
        );
    }
    streams
}

/// Groups streams into rounds in which each node and each shared link has at most one stream.
/// `indices` has the index in `intended` of each of their ends.
fn rounds(
    intended: &IntendedNetwork,
    indices: &[NodeIndex],
    mut streams: Vec<(NodePair, AccessLink)>,
) -> Vec<Vec<(NodePair, AccessLink)>> {
    let mut rounds = Vec::new();
    while !streams.is_empty() {
        let mut busy = BTreeSet::new();
        let round = streams.extract_if(.., |((from, to), _)| {
            occupy(
                &mut busy,
                intended,
                [(indices[*from], indices[*to])].into_iter(),
            )
        });
        rounds.push(round.collect());
    }
    rounds
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn is_wrong(found: &str, late: u64) -> bool {
        let path = PathRateResult {
            from: 0,
            to: 1,
            intended: Rate::from_gigabits(1),
            found: Ok(found.parse().unwrap()),
        };
        unless_overloaded(path, EmulationFaults { dropped: 0, late }).is_wrong()
    }

    #[test]
    fn overload_suppresses_verdict_only_if_throughput_is_low() {
        assert!(is_wrong("477mbit", 0));
        assert!(!is_wrong("477mbit", 900));
        assert!(is_wrong("2gbit", 900));
    }

    /// Returns the paths of each round, for three nodes whose links are given by `link_end`.
    fn paths(link_end: fn(NodeIndex, NodeIndex) -> Option<LimiterPosition>) -> Vec<Vec<NodePair>> {
        let link = AccessLink {
            rate: Rate::from_gigabits(1),
            queue: QueueConfig::DEFAULT,
        };
        let streams = streams(&[0, 1, 2], |from, to| Some((link, link_end(from, to)?)));
        let names = (1..=3)
            .map(longhaul_core::topology::NodeName::numbered)
            .collect();
        let delays = vec![longhaul_core::units::Delay::ZERO; 9];
        let intended =
            IntendedNetwork::plain(longhaul_matrix::DelayMatrix::new(names, delays).unwrap());
        rounds(&intended, &[0, 1, 2], streams)
            .into_iter()
            .map(|round| round.into_iter().map(|(path, _)| path).collect())
            .collect()
    }

    #[test]
    fn rounds_cover_all_links_with_one_stream_per_node() {
        assert_eq!(paths(|_, _| None), Vec::<Vec<NodePair>>::new());
        assert_eq!(
            paths(|from, _| (from == 1).then_some(LimiterPosition::Uplink)),
            [[(1, 0)]]
        );
        let both = |from, to| match (from, to) {
            (_, 2) => Some(LimiterPosition::Downlink),
            (1, _) => Some(LimiterPosition::Uplink),
            _ => None,
        };
        assert_eq!(paths(both), [[(1, 0)], [(0, 2)]]);
    }

    #[test]
    fn stream_length_suits_the_queue_and_the_spread_of_delays() {
        for (fields, seconds) in [
            ("rate: 5mbit", Some(1)),
            ("rate: 5mbit, queue: fq_codel", Some(1)),
            ("rate: 5mbit, queue: 60s", Some(6)),
            ("rate: 5mbit, delay: 100ms, reorder: 25%", Some(3)),
            ("rate: 5mbit, delay: 1s, reorder: 25%", None),
            ("rate: 5mbit, queue: 0", None),
        ] {
            let intended = crate::fixtures::intended(&format!("paths: [{{from: a, {fields}}}]"));
            assert_eq!(
                rates_take(&intended).map(|time| time.as_secs()),
                seconds,
                "{fields}"
            );
        }
    }
}
