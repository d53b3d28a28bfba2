//! Delay, jitter and reordering of the packets that leave the limiter of a path.

use std::collections::{BTreeMap, BTreeSet};

use super::{Node, Packet};
use crate::scenario::{PORTS, Settings};
use crate::statistics::{Statistics, share};
use crate::traffic::Arrival;

/// Quantiles of jitter: the name, the probability, and the uniform and the normal value.
const QUANTILES: [(&str, f64, f64, f64); 3] = [
    ("delays below the first decile", 0.1, -0.8, -1.281_55),
    ("delays below the median", 0.5, 0.0, 0.0),
    ("delays below the last decile", 0.9, 0.8, 1.281_55),
];

/// The packets of one service and IP version on one backend.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Lane {
    service: Option<usize>,
    ipv6: bool,
    netem: bool,
}

/// The times at which a packet that is not reordered can arrive.
struct Window {
    /// The due time without jitter.
    nominal: f64,
    /// The same, if the packet waits for all earlier ones that it may wait for.
    latest_nominal: f64,
    /// The latest arrival of the earlier packets that it must not overtake.
    must_follow: f64,
    /// The same, including those that it may wait for.
    may_follow: f64,
}

/// The random decision that the fragments of a datagram share.
#[derive(Clone, Copy)]
enum Draw {
    Reordered,
    /// Bounds of the jitter.
    Jitter(f64, f64),
}

#[derive(Default)]
struct History {
    /// Packets bypass the line while their path has no impairment, and may then overtake others.
    is_ever_unimpaired: bool,
    ever_keeps_order: bool,
    /// Pairs of services that have the same delay and jitter at some step.
    peers: BTreeSet<(Option<usize>, Option<usize>)>,
    /// Pairs that differ in them at some step.
    unequal: BTreeSet<(Option<usize>, Option<usize>)>,
    nominal: BTreeMap<Lane, f64>,
    /// The latest arrival by lane, delay, jitter, and whether the packet kept its order.
    arrivals: BTreeMap<(Lane, u32, u32, bool), f64>,
    /// The draw of each datagram, with the `jitter` that it was made for.
    draws: BTreeMap<usize, (u32, Draw)>,
}

impl History {
    fn new(node: &Node, to: usize) -> Self {
        let ever = |test: fn(Settings) -> bool| node.scenario.ever(node.index, to, test);
        let mut history = Self {
            is_ever_unimpaired: ever(|settings| settings == Settings::default()),
            ever_keeps_order: ever(|settings| keeps_order(&settings)),
            ..Self::default()
        };
        for network in node.scenario.networks() {
            let path = &network.paths[node.index][to];
            let timings = PORTS.map(|port| {
                let settings = path.settings(port);
                (path.service(port), (settings.delay, settings.jitter))
            });
            for (service, timing) in timings {
                for (other, other_timing) in timings {
                    let pairs = if timing == other_timing {
                        &mut history.peers
                    } else {
                        &mut history.unequal
                    };
                    pairs.insert((service, other));
                }
            }
        }
        history
    }

    fn window(&self, lane: Lane, settings: &Settings, departure: f64) -> Window {
        let due = departure + f64::from(settings.delay);
        let mut window = Window {
            nominal: due,
            latest_nominal: due,
            must_follow: 0.0,
            may_follow: 0.0,
        };
        let is_peer = |other: Lane| self.peers.contains(&(lane.service, other.service));
        // When a delay shrinks, only netem lets new packets overtake the old ones.
        for (&other, &earlier) in self.nominal.iter().filter(|_| !lane.netem) {
            if other == lane && !self.is_ever_unimpaired {
                window.nominal = window.nominal.max(earlier);
            }
            if other == lane || (self.ever_keeps_order && is_peer(other)) {
                window.latest_nominal = window.latest_nominal.max(earlier);
            }
        }
        for (&(other, delay, jitter, kept_order), &at) in &self.arrivals {
            if is_peer(other) && (kept_order || keeps_order(settings)) {
                window.may_follow = window.may_follow.max(at);
                let is_equal =
                    (delay, jitter, other.netem) == (settings.delay, settings.jitter, lane.netem);
                let stays_equal = !self.unequal.contains(&(lane.service, other.service));
                if is_equal && stays_equal && jitter > 0 && kept_order && keeps_order(settings) {
                    window.must_follow = window.must_follow.max(at);
                }
            }
        }
        window
    }
}

fn keeps_order(settings: &Settings) -> bool {
    settings.keep_order || (settings.jitter == 0 && settings.link.is_some())
}

/// Returns the largest deviation from the delay. The normal table ends at four standard deviations.
fn reach(settings: &Settings, jitter: u32) -> f64 {
    f64::from(jitter) * if settings.normal { 4.0 } else { 1.0 }
}

/// Returns `true` if a fragment must get the `draw` that an earlier one got under this `jitter`.
fn shares_draw(settings: &Settings, (jitter, draw): (u32, Draw)) -> bool {
    // Duplicates cannot be told from their originals, so neither can their draws. Jitter that
    // wanders can change between the fragments of interleaved datagrams.
    jitter == settings.jitter
        && settings.duplicate == 0
        && (!settings.keep_order || matches!(draw, Draw::Reordered))
}

/// Checks the arrival time of each of `departures`.
pub(super) fn check(
    node: &mut Node,
    to: usize,
    departures: &[Packet],
    seen: &[Vec<Arrival>],
    statistics: &mut Statistics,
) {
    let tolerance = node.run.tolerance;
    let mut history = History::new(node, to);
    let mut unmatched = seen.to_vec();
    for packet in departures {
        let frame = &node.run.frames[packet.frame];
        let path = node.path(to, packet.at);
        if !node.is_determined(packet.frame) {
            return;
        }
        let settings = path.settings(frame.flow.port);
        let lane = Lane {
            service: path.service(frame.flow.port),
            ipv6: frame.flow.ipv6,
            netem: node.takes_netem(packet),
        };
        let window = history.window(lane, &settings, packet.at);
        let earlier = history
            .draws
            .get(&frame.datagram)
            .copied()
            .filter(|_| !lane.netem);
        let jitter = earlier.map_or(0, |(jitter, _)| jitter).max(settings.jitter);
        let shared = earlier.filter(|earlier| shares_draw(&settings, *earlier));
        let (least, most, may_skip) = match shared {
            Some((_, Draw::Reordered)) => (f64::INFINITY, f64::INFINITY, true),
            Some((_, Draw::Jitter(least, most))) => (least, most, false),
            None => (
                -reach(&settings, jitter),
                reach(&settings, jitter),
                settings.reorder > 0,
            ),
        };
        let earliest = window.must_follow.max(window.nominal + least);
        let latest = window.may_follow.max(window.latest_nominal + most);
        let allowed = earliest - tolerance..=latest + tolerance;
        let arrivals = &mut unmatched[packet.frame];
        let skipped = arrivals
            .iter()
            .position(|arrival| may_skip && node.is_on_time(arrival, packet.at));
        let delayed = arrivals
            .iter()
            .position(|arrival| allowed.contains(&arrival.at));
        let Some(index) = skipped.or(delayed) else {
            let expected = format!(
                "it to leave at {:.4} and arrive from {earliest:.4} to {latest:.4}",
                packet.at
            );
            node.fail_frame(packet.frame, &expected, &seen[packet.frame]);
            return;
        };
        let arrival = arrivals.remove(index);
        statistics.through_netem += u64::from(lane.netem && settings.delay > 0);
        if arrival.corrupt && settings.corrupt == 0 {
            node.fail_frame(packet.frame, "no corruption", &[arrival]);
        }
        if packet.copies == 1 && !frame.flow.ecn {
            statistics.count(
                "corrupted packets",
                share(settings.corrupt),
                arrival.corrupt,
            );
        }
        if earlier.is_none() && packet.copies == 1 {
            statistics.count(
                "reordered packets",
                share(settings.reorder),
                skipped.is_some(),
            );
            // Delays that keep the order depend on each other.
            if skipped.is_none() && settings.jitter > 0 && !settings.keep_order {
                count_jitter(&settings, &window, arrival.at, tolerance, statistics);
            }
        }
        let mut draw = Draw::Reordered;
        if skipped.is_none() {
            let offset = arrival.at - window.nominal;
            let has_waited = arrival.at <= window.may_follow + tolerance;
            let smallest = if has_waited {
                least
            } else {
                arrival.at - window.latest_nominal
            };
            draw = Draw::Jitter(smallest, offset);
            let nominal = history.nominal.entry(lane).or_default();
            *nominal = nominal.max(window.nominal);
            let key = (
                lane,
                settings.delay,
                settings.jitter,
                keeps_order(&settings),
            );
            let record = history.arrivals.entry(key).or_default();
            *record = record.max(arrival.at);
        }
        history
            .draws
            .entry(frame.datagram)
            .or_insert((settings.jitter, draw));
    }
}

fn count_jitter(
    settings: &Settings,
    window: &Window,
    arrival: f64,
    tolerance: f64,
    statistics: &mut Statistics,
) {
    for (event, probability, uniform, normal) in QUANTILES {
        let factor = if settings.normal { normal } else { uniform };
        let quantile = window.nominal + factor * f64::from(settings.jitter);
        if window.may_follow + tolerance < quantile && window.latest_nominal <= window.nominal {
            statistics.count(event, probability, arrival < quantile);
        }
    }
}
