//! Spaces probes so that they overload no rate limit, and get independent jitter. All commands that
//! measure use this. Performs no I/O.

use std::collections::{BTreeSet, HashMap};

use longhaul_core::message::Message;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Span;
use longhaul_measure::{ProbedPath, Tolerance, paths_per_limiter, probe_length};
use longhaul_shaping::{AccessLink, Hop, NetworkImpairments};
use longhaul_testbed::MeasureOptions;

/// The interval is not raised so far that all probes take longer than this.
pub(super) const MAX_SCHEDULE: Span = Span::from_millis(75_000);

/// The limit where probes of different paths would meet on a slow link, and fail them.
const MAX_SCHEDULE_ON_LINKS: Span = Span::from_millis(600_000);

/// The paths of a network, for probes that follow the schedule in rounds.
pub(super) struct Pacing<'a> {
    pub(super) network: &'a NetworkImpairments,
    pub(super) tolerance: Tolerance,
    /// True if the user has set the probe interval.
    pub(super) is_interval_fixed: bool,
}

impl Pacing<'_> {
    /// Spaces the probes so that none waits behind a reply where that would exceed the tolerance,
    /// and waits longer for the last ones.
    pub(super) fn allow_for_slow_links(&self, options: MeasureOptions) -> MeasureOptions {
        self.plan(options).0
    }

    /// Returns a note if probes at this interval can meet on a slow link, and so fail their paths.
    pub(super) fn crowding_note(&self, options: MeasureOptions) -> Option<Message> {
        let needed = self.plan(options).1;
        let nodes = self.network.paths.len().isqrt();
        let schedule = MeasureOptions {
            interval: needed,
            ..options
        }
        .schedule(nodes);
        (needed > options.interval).then(|| {
            Message::note(format!(
                "probes {} apart can wait for each other on the slowest links, which fails \
                 correct paths; --interval {needed} avoids that, and takes about {} s",
                options.interval,
                schedule.as_duration().as_secs().max(1)
            ))
        })
    }

    /// Returns the options for slow links, and the interval that they would need without limits.
    fn plan(&self, mut options: MeasureOptions) -> (MeasureOptions, Span) {
        let network = self.network;
        let nodes = network.paths.len().isqrt();
        let mut interval = spacing_on_links(network, options.ipv6);
        let mut slowest = Span::ZERO;
        let mut jitter_memory = Span::ZERO;
        let mut schedule = MAX_SCHEDULE;
        // Warm-up probes are sent in quick succession.
        if interval > options.interval {
            options.warm_up = 0;
        }
        for (from, to) in pairs(nodes) {
            let path = ProbedPath::from_network(network, from, to);
            let time = path.transmission(options.ipv6).unwrap_or_default();
            slowest = slowest.max(time);
            let pings = network.paths[from * nodes + to].pings();
            jitter_memory = jitter_memory.max(pings.jitter_memory().span);
            let [there, back] = [(from, to), (to, from)]
                .map(|(from, to)| network.paths[from * nodes + to].all.delay);
            let is_slow = !self.tolerance.allows(there, time)
                || path.is_saturated(options.interval, 1, options.ipv6);
            // No interval helps in an outage.
            if is_slow && !path.stalls() {
                // The peer sends half an interval later. Its probe must arrive, and the reply must
                // leave, within the other half.
                let sending =
                    ProbedPath::from_network(network, to, from).transmission(options.ipv6);
                let arrival = Span::from(back) + sending.unwrap_or_default();
                let mut nanos = 2 * arrival.as_nanos() + 3 * time.as_nanos();
                if network.paths[from * nodes + to]
                    .all
                    .shared_route()
                    .is_some()
                {
                    // All nodes send in turn, and each exchange must be over before the next.
                    let exchange = nanos / 2 + there.as_nanos();
                    nanos = exchange * nodes.next_multiple_of(2) as u64;
                    schedule = MAX_SCHEDULE_ON_LINKS;
                }
                interval = interval.max(Span::from_millis(nanos.div_ceil(1_000_000)));
            }
        }
        if !self.is_interval_fixed {
            let longest = interval_for(schedule, options, nodes);
            // The margin allows for a first probe that leaves late.
            let independent =
                Span::from_millis((jitter_memory.as_nanos() * 11).div_ceil(10_000_000))
                    .min(interval_for(MAX_SCHEDULE, options, nodes));
            options.interval = interval.min(longest).max(options.interval).max(independent);
        }
        options.grace = options.grace + slowest + slowest;
        (options, interval)
    }

    /// Returns for how long other traffic can keep a probe and its reply in queues.
    pub(super) fn longest_queueing(&self, (from, to): (NodeIndex, NodeIndex)) -> Span {
        let nodes = self.network.paths.len().isqrt();
        let mut sum = Span::ZERO;
        for (from, to) in [(from, to), (to, from)] {
            let path = self.network.paths[from * nodes + to].pings().effective();
            let own = path.rate.map(|rate| AccessLink {
                rate,
                queue: path.effective_queue(),
            });
            let links = path
                .shared_route()
                .into_iter()
                .flat_map(|route| route.hops.iter());
            let limiters = (own.into_iter().chain(path.uplink))
                .chain(links.filter_map(|hop| hop.limit()))
                .chain(self.network.downlinks.get(&to).copied());
            sum = limiters.fold(sum, |sum, limiter| sum + limiter.longest_wait());
        }
        sum
    }
}

fn pairs(nodes: usize) -> impl Iterator<Item = (NodeIndex, NodeIndex)> {
    let all = (0..nodes * nodes).map(move |index| (index / nodes, index % nodes));
    all.filter(|(from, to)| from != to)
}

/// Returns the probe interval at which sending all probes takes `schedule`.
pub(super) fn interval_for(schedule: Span, options: MeasureOptions, nodes: usize) -> Span {
    let each = MeasureOptions {
        interval: Span::from_millis(1),
        warm_up: 0,
        ..options
    }
    .schedule(nodes);
    Span::from_millis(schedule.as_nanos() / each.as_nanos().max(1))
}

/// Returns the probe interval at which probes and replies use a fifth of the busiest shared link.
fn spacing_on_links(network: &NetworkImpairments, ipv6: bool) -> Span {
    let nodes = network.paths.len().isqrt();
    let mut ends: HashMap<&Hop, [BTreeSet<NodeIndex>; 2]> = HashMap::new();
    for (from, to) in pairs(nodes) {
        let route = network.paths[from * nodes + to].all.shared_route();
        let hops = route.into_iter().flat_map(|route| route.hops.iter());
        for hop in hops.filter(|hop| hop.impairment.rate.is_some()) {
            let [senders, receivers] = ends.entry(hop).or_default();
            senders.insert(from);
            receivers.insert(to);
        }
    }
    let intervals = ends.into_iter().filter_map(|(hop, [senders, receivers])| {
        // In each interval, a node sends one probe and one reply, and receives as many.
        let bytes = 5 * 2 * senders.len().min(receivers.len()) * probe_length(ipv6);
        (bytes as u64 * 1_000).checked_div(hop.impairment.rate?.bytes_per_second())
    });
    Span::from_millis(intervals.max().unwrap_or(0))
}

/// Returns the interval at which probes of all paths at once use a fifth of the busiest rate limit.
pub fn steady_interval(network: &NetworkImpairments, ipv6: bool) -> Span {
    let nodes = network.paths.len().isqrt();
    let loads = paths_per_limiter(network);
    let intervals = pairs(nodes).filter_map(|(from, to)| {
        ProbedPath::from_network(network, from, to).light_interval(loads[from * nodes + to], ipv6)
    });
    let nanos = intervals.max().unwrap_or_default().as_nanos();
    Span::from_millis(nanos.div_ceil(1_000_000))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::network;

    #[test]
    fn probes_take_a_fifth_of_a_shared_link() {
        let network = network(
            "regions: {west: [a, b, c, d], east: [e, f, g, h]}\n\
             links: {wire: {between: [west, east], rate: 1mbit}}",
        )
        .to_network();
        // Four probes and four replies of 74 bytes take 4.7 ms, and those of 16 paths 18.9 ms.
        assert_eq!(spacing_on_links(&network, false), Span::from_millis(23));
        assert_eq!(steady_interval(&network, false), Span::from_millis(95));
    }

    #[test]
    fn exchanges_do_not_meet_on_a_slow_shared_link() {
        let network = network(
            "regions: {west: [a, b, c, d], east: [e, f, g, h]}\n\
             links: {wire: {between: [west, east], delay: 20ms, rate: 100kbit}}",
        )
        .to_network();
        let pacing = Pacing {
            network: &network,
            tolerance: Tolerance {
                relative: 0.05,
                absolute: Span::from_millis(1),
            },
            is_interval_fixed: false,
        };
        let options = pacing.allow_for_slow_links(MeasureOptions {
            probes: 10,
            warm_up: 1,
            interval: Span::from_millis(8),
            grace: Span::ZERO,
            ipv6: false,
            run: 2,
        });
        // Eight nodes take turns, and an exchange takes twice 20 ms and twice 5.9 ms.
        assert!(options.interval >= Span::from_millis(8 * 52));
        assert_eq!(options.warm_up, 0);
        assert_eq!(pacing.crowding_note(options), None);
        // So many probes exceed the longest schedule, which shortens the interval.
        let many = pacing.allow_for_slow_links(MeasureOptions {
            probes: 1_000,
            interval: Span::from_millis(8),
            ..options
        });
        let note = pacing.crowding_note(many).expect("a note").text;
        assert!(
            note.contains(&format!("--interval {}", options.interval)),
            "{note}"
        );
    }
}
