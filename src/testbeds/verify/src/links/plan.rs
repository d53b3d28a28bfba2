//! Selects the streams that fill each shared link. Performs no I/O.
//!
//! The streams of a link come from different senders where possible, since one sender cannot show
//! that the link is shared. They stay below the rate of every other limiter on their way.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use crate::link_rates;
use crate::link_rates::{LimiterPosition, MAX_QUEUE, MAX_RATE, NodePair, limiters};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Rate, Span};
use longhaul_measure::RateTestRequest;
use longhaul_network::intended::IntendedNetwork;
use longhaul_shaping::{AccessLink, CorrelatedProbability, Hop, QueueLimit};

/// The load that the streams offer together, and the least that is enough, relative to the link's
/// rate.
const LOAD: f64 = 1.6;
const MIN_LOAD: f64 = 1.2;
/// The load for a queue discipline, which lets the excess pile up.
const MANAGED_LOAD: f64 = 1.3;
/// Smallest queue that keeps a link busy if several streams send at the same moments.
const MIN_QUEUE_FRAMES: u64 = 4;
const MIN_QUEUE: Span = Span::from_millis(3);
/// The share of another limiter's rate that the streams may use.
const HEADROOM: f64 = 0.9;
const MAX_STREAMS: usize = 16;
/// Maximum number of paths per link, and per link and sender, from which streams are selected.
const MAX_CANDIDATES: usize = 256;
const MAX_PER_SENDER: usize = 16;
/// Maximum loss of a path that carries a stream. It is small beside the tolerance of the rate.
const MAX_LOSS: f64 = 0.03;
/// The lowest rate at which a stream has enough datagrams.
const MIN_RATE: Rate = Rate::from_bits_per_second(90_000);
/// Maximum sum of the rates of the links that are filled at once, unless it is a single one.
const ROUND_RATE: u64 = 200_000_000;

/// The reason why a link cannot be filled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum SaturationObstacle {
    #[error("the link is down")]
    Failed,
    #[error("no route uses the link")]
    Unused,
    #[error("the neighbouring links are too slow to saturate it")]
    SlowNeighbours,
    #[error(
        "every path across the link has over 3 % loss, duplicates, high jitter, or per-service \
         rules"
    )]
    Disturbed,
    #[error("the link is faster than {MAX_RATE}, the highest rate that can be tested")]
    TooFast,
    #[error("the link is slower than {MIN_RATE}, the lowest rate that can be tested")]
    TooSlow,
    #[error("the link's queue is too short to keep it saturated")]
    ShortQueue,
}

/// The streams that fill one direction of a link.
#[derive(Debug, Clone)]
pub(super) struct SaturationStreams {
    pub(super) hop: Arc<Hop>,
    pub(super) limit: AccessLink,
    pub(super) streams: Vec<(NodePair, RateTestRequest)>,
    /// True if the link has a FIFO, and the streams last long enough to fill it.
    pub(super) fills_queue: bool,
}

/// A direction of a link that has a rate, with its streams.
pub(super) type LinkSaturationPlan = (Arc<Hop>, Result<SaturationStreams, SaturationObstacle>);

/// A limiter, identified by its kind and the nodes that it belongs to.
type LimiterId = (LimiterPosition, Option<NodeIndex>, Option<NodeIndex>);

/// Returns the streams for each direction of each shared link that has a rate, in file order. Only
/// `nodes` send and receive.
pub(super) fn plan(intended: &IntendedNetwork, nodes: &[NodeIndex]) -> Vec<LinkSaturationPlan> {
    let Some(topology) = intended.topology().filter(|topology| topology.is_shared()) else {
        return Vec::new();
    };
    let mut crossing: HashMap<LimiterPosition, Vec<NodePair>> = HashMap::new();
    for (position, from) in nodes.iter().enumerate() {
        // Each sender starts with another receiver, so that streams do not end at the same one.
        let (earlier, later) = nodes.split_at(position);
        for to in later[1..].iter().chain(earlier) {
            for (_, limiter) in limiters(intended, (*from, *to)) {
                let paths = crossing.entry(limiter).or_default();
                let own = paths.iter().rev().take_while(|(sender, _)| sender == from);
                if own.count() < MAX_PER_SENDER && paths.len() < MAX_CANDIDATES {
                    paths.push((*from, *to));
                }
            }
        }
    }
    let limited = topology
        .hops
        .iter()
        .filter_map(|hop| Some((hop, hop.limit()?)));
    let planned = limited.map(|(hop, limit)| {
        let paths = crossing
            .remove(&LimiterPosition::Link(Arc::clone(hop)))
            .unwrap_or_default();
        (Arc::clone(hop), fill(intended, hop, limit, paths))
    });
    planned.collect()
}

fn fill(
    intended: &IntendedNetwork,
    hop: &Arc<Hop>,
    limit: AccessLink,
    mut paths: Vec<NodePair>,
) -> Result<SaturationStreams, SaturationObstacle> {
    let is_unused = paths.is_empty();
    paths.retain(|path| is_undisturbed(intended, *path));
    let obstacles = [
        (hop.is_failed, SaturationObstacle::Failed),
        (is_unused, SaturationObstacle::Unused),
        (limit.rate > MAX_RATE, SaturationObstacle::TooFast),
        (limit.rate < MIN_RATE, SaturationObstacle::TooSlow),
        (runs_dry(limit), SaturationObstacle::ShortQueue),
        (paths.is_empty(), SaturationObstacle::Disturbed),
    ];
    if let Some((_, obstacle)) = obstacles.into_iter().find(|(applies, _)| *applies) {
        return Err(obstacle);
    }
    let rate = limit.rate.bits_per_second() as f64;
    let wanted = if limit.queue.is_managed() {
        MANAGED_LOAD
    } else {
        LOAD
    };
    let offers = offers(intended, hop, wanted * rate, &paths);
    let load = offers.iter().map(|(_, offered)| offered).sum::<f64>() / rate;
    if load < MIN_LOAD {
        return Err(SaturationObstacle::SlowNeighbours);
    }
    // A stream fills for twice this time, and the queue grows by the excess of the load.
    let wait = link_rates::usual_wait(limit).as_millis_f64();
    let to_fill =
        Span::from_millis_f64(wait * ((wanted - 1.0) / (load - 1.0)).max(1.0)).unwrap_or(MAX_QUEUE);
    let queue = to_fill.max(skew(intended, hop, &offers)).min(MAX_QUEUE);
    Ok(SaturationStreams {
        hop: Arc::clone(hop),
        limit,
        streams: (offers.into_iter())
            .map(|(path, offered)| (path, RateTestRequest::offering(to_rate(offered), queue)))
            .collect(),
        fills_queue: !limit.queue.is_managed() && to_fill <= MAX_QUEUE,
    })
}

#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // Rates are positive.
fn to_rate(bits_per_second: f64) -> Rate {
    Rate::from_bits_per_second(bits_per_second as u64)
}

fn runs_dry(limit: AccessLink) -> bool {
    let frames = if let QueueLimit::Packets(packets) = limit.queue.limit() {
        u64::from(packets)
    } else {
        let fastest = to_rate(LOAD * limit.rate.bits_per_second() as f64);
        limit.room() / RateTestRequest::offering(fastest, Span::ZERO).frame_size(true) as u64
    };
    frames < MIN_QUEUE_FRAMES || limit.longest_wait() < MIN_QUEUE
}

fn is_undisturbed(intended: &IntendedNetwork, (from, to): NodePair) -> bool {
    let intent = intended.path_intent(from, to);
    let path = intent.all.collapsed();
    // The count of a stream comes back on the reverse path.
    let back = intended.impairment(to, from).collapsed();
    path.expected_lost().most <= MAX_LOSS
        && back.expected_lost().most <= 0.5
        && path.duplicate == CorrelatedProbability::default()
        && path.deliveries.is_none()
        && link_rates::spread(&path) <= link_rates::MAX_SPREAD
        && !intent.has_rules_for_services()
}

/// Selects paths through `hop`, each with its part of `total` bits per second.
fn offers(
    intended: &IntendedNetwork,
    hop: &Arc<Hop>,
    total: f64,
    paths: &[NodePair],
) -> Vec<(NodePair, f64)> {
    let mut unused: BTreeMap<LimiterId, f64> = BTreeMap::new();
    let mut candidates: Vec<(NodePair, Vec<LimiterId>)> = Vec::new();
    for &(from, to) in paths {
        let mut resources = Vec::new();
        for (link, limiter) in limiters(intended, (from, to)) {
            let resource = match limiter {
                LimiterPosition::Link(other) if other == *hop => continue,
                LimiterPosition::Link(_) => (limiter, None, None),
                LimiterPosition::Uplink => (limiter, Some(from), None),
                LimiterPosition::Path => (limiter, Some(from), Some(to)),
                LimiterPosition::Downlink => (limiter, None, Some(to)),
            };
            unused.insert(
                resource.clone(),
                HEADROOM * link.rate.bits_per_second() as f64,
            );
            resources.push(resource);
        }
        candidates.push(((from, to), resources));
    }
    let has_several_senders = paths.iter().any(|(from, _)| *from != paths[0].0);
    let largest = total / if has_several_senders { 2.0 } else { 1.0 };
    let mut offers: Vec<(NodePair, f64)> = Vec::new();
    let mut missing = total;
    while offers.len() < MAX_STREAMS {
        let available = candidates.iter().filter_map(|(path, resources)| {
            let free = resources.iter().map(|resource| unused[resource]);
            let offered = free.fold(largest.min(missing), f64::min);
            let is_new = offers.iter().all(|((from, _), _)| *from != path.0);
            // The second stream must come from another sender, however slow that is.
            let rank = (is_new && offers.len() == 1, to_rate(offered), is_new);
            (offered > total / 100.0).then_some((rank, *path, offered, resources))
        });
        let Some((_, path, offered, resources)) = available.rev().max_by_key(|(rank, ..)| *rank)
        else {
            break;
        };
        for resource in resources {
            unused
                .entry(resource.clone())
                .and_modify(|free| *free -= offered);
        }
        missing -= offered;
        offers.push((path, offered));
    }
    offers
}

/// Returns the length of queue that makes streams last long enough to hide that they reach `hop`
/// at different times, and that their packets take different times.
fn skew(intended: &IntendedNetwork, hop: &Arc<Hop>, offers: &[(NodePair, f64)]) -> Span {
    let paths = offers
        .iter()
        .map(|((from, to), _)| intended.impairment(*from, *to));
    let arrivals = paths.clone().map(|path| {
        let hops = path.route.iter().flat_map(|route| route.hops.iter());
        let rest = hops.skip_while(|other| *other != hop);
        let remaining: u64 = rest.map(|hop| hop.impairment.delay.as_nanos()).sum();
        path.delay.as_nanos().saturating_sub(remaining)
    });
    let apart = arrivals.clone().max().unwrap_or(0) - arrivals.min().unwrap_or(0);
    let spread = paths
        .map(|path| link_rates::spread(&path.collapsed()).as_nanos())
        .max();
    Span::from_nanos((2 * apart).max(3 * spread.unwrap_or(0)))
}

/// Groups fills into rounds in which they share no node and no link, in either direction.
pub(super) fn rounds(
    intended: &IntendedNetwork,
    mut streams: Vec<SaturationStreams>,
) -> Vec<Vec<SaturationStreams>> {
    let mut rounds = Vec::new();
    while !streams.is_empty() {
        let mut busy = BTreeSet::new();
        let mut rate = 0;
        let round = streams.extract_if(.., |fill| {
            let sum = rate + fill.limit.rate.bits_per_second();
            if rate > 0 && sum > ROUND_RATE {
                return false;
            }
            let paths = fill.streams.iter().map(|(path, _)| *path);
            let is_free = link_rates::occupy(&mut busy, intended, paths);
            rate = if is_free { sum } else { rate };
            is_free
        });
        rounds.push(round.collect());
    }
    rounds
}
