//! The part of a network that acts on the probes of one path. Performs no I/O.

use std::collections::HashMap;

use super::delay_check::probe_length;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Rate, Span};
use longhaul_shaping::{
    AccessLink, Impairment, NetworkImpairments, PathImpairments, Protocol, ProtocolPorts,
    QueueConfig, in_series,
};

/// The impairment of a path's probes, and all rate limiters that they pass.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProbedPath {
    pings: Impairment,
    /// The path's rate, if a rule for ICMP puts a limiter of its own before it.
    path_rate: Option<Rate>,
    downlink: Option<AccessLink>,
    /// The rates of the shared links on the route.
    links: Vec<Rate>,
}

impl ProbedPath {
    pub fn new(intent: &PathImpairments, downlink: Option<AccessLink>) -> Self {
        let intent = &intent.clone().map(|impairment| impairment.effective());
        let routed = intent.pings();
        let hops = routed.route.iter().flat_map(|route| route.hops.iter());
        let links = hops.filter_map(|hop| hop.impairment.rate).collect();
        let pings = routed
            .collapsed()
            .with_rate(routed.rate)
            .with_queue(routed.queue);
        let is_exempt = intent
            .except
            .contains(&ProtocolPorts::Protocol(Protocol::Icmp));
        let is_separate = (pings.rate, pings.queue) != (intent.all.rate, intent.all.queue);
        Self {
            path_rate: intent.all.rate.filter(|_| is_separate && !is_exempt),
            pings,
            downlink,
            links,
        }
    }

    pub fn from_network(network: &NetworkImpairments, from: NodeIndex, to: NodeIndex) -> Self {
        let nodes = network.paths.len().isqrt();
        Self::new(
            &network.paths[from * nodes + to],
            network.downlinks.get(&to).copied(),
        )
    }

    /// Returns a single impairment that delays probes as the whole path does.
    pub fn impairment(&self) -> Impairment {
        let mut impairment = self.pings.clone();
        impairment.uplink = self
            .shared_rates()
            .chain(self.path_rate)
            .reduce(in_series)
            .map(|rate| AccessLink {
                rate,
                queue: QueueConfig::DEFAULT,
            });
        impairment
    }

    /// Returns the time that idle limiters take to send a probe, or `None` in an outage.
    pub fn transmission(&self, ipv6: bool) -> Option<Span> {
        self.own_rates()
            .chain(self.shared_rates())
            .try_fold(Span::ZERO, |sum, rate| {
                Some(sum + sending_time(rate, 1, ipv6)?)
            })
    }

    /// Returns `true` if probes and replies arrive faster than a limiter sends them, when each node
    /// probes `peers` others once per `interval`.
    pub fn is_saturated(&self, interval: Span, peers: usize, ipv6: bool) -> bool {
        self.own_rates()
            .map(|rate| sending_time(rate, 2, ipv6))
            .chain(
                self.shared_rates()
                    .map(|rate| sending_time(rate, 2 * peers, ipv6)),
            )
            .any(|time| time.is_none_or(|time| time > interval))
    }

    /// Returns the longest time that a probe waits behind other probes and replies at limiters that
    /// are not [saturated](Self::is_saturated).
    pub fn contention(&self, peers: usize, ipv6: bool) -> Span {
        let others = (2 * peers).saturating_sub(1);
        self.own_rates()
            .map(|rate| (rate, 1))
            .chain(self.shared_rates().map(|rate| (rate, others)))
            .filter_map(|(rate, probes)| sending_time(rate, probes, ipv6))
            .fold(Span::ZERO, |sum, time| sum + time)
    }

    /// Returns the shortest time between two probes of a path at which probes and replies take at
    /// most a fifth of each limiter, if it is shared by `paths` paths. Returns `None` in an outage.
    pub fn light_interval(&self, paths: usize, ipv6: bool) -> Option<Span> {
        let own = self.own_rates().map(|rate| (rate, 1));
        own.chain(self.shared_rates().map(|rate| (rate, paths)))
            .try_fold(Span::ZERO, |longest, (rate, paths)| {
                Some(longest.max(sending_time(rate, 5 * 2 * paths, ipv6)?))
            })
    }

    /// Returns `true` if even a single probe waits, for a delivery time or for the end of an
    /// outage.
    pub fn stalls(&self) -> bool {
        self.pings.deliveries.is_some() || self.transmission(false).is_none()
    }

    fn own_rates(&self) -> impl Iterator<Item = Rate> {
        self.pings.rate.into_iter().chain(self.path_rate)
    }

    fn shared_rates(&self) -> impl Iterator<Item = Rate> {
        self.pings
            .uplink
            .into_iter()
            .chain(self.downlink)
            .map(|link| link.rate)
            .chain(self.links.iter().copied())
    }
}

/// Returns for each path, in row-major order, the most paths that pass one of its limiters. That is
/// at least the number of a node's peers, which share its access links.
pub fn paths_per_limiter(network: &NetworkImpairments) -> Vec<usize> {
    let mut crossing: HashMap<(&str, &str), usize> = HashMap::new();
    for link in network.paths.iter().flat_map(limiting_links) {
        *crossing.entry(link).or_default() += 1;
    }
    let peers = network.paths.len().isqrt().saturating_sub(1);
    let paths = network.paths.iter();
    paths
        .map(|path| limiting_links(path).fold(peers, |most, link| most.max(crossing[&link])))
        .collect()
}

/// Returns the name and start of each shared link with a rate on a path.
fn limiting_links(path: &PathImpairments) -> impl Iterator<Item = (&str, &str)> {
    let hops = path.all.shared_route().into_iter();
    hops.flat_map(|route| route.hops.iter())
        .filter(|hop| hop.impairment.rate.is_some())
        .map(|hop| (hop.link.as_str(), hop.from.as_str()))
}

fn sending_time(rate: Rate, probes: usize, ipv6: bool) -> Option<Span> {
    let bytes = (probes * probe_length(ipv6)) as u64;
    (bytes * 1_000_000_000)
        .checked_div(rate.bytes_per_second())
        .map(Span::from_nanos)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::PathExpectation;
    use longhaul_core::units::Delay;

    /// Returns a link that sends this many probes per second.
    fn link(probes: u64) -> AccessLink {
        AccessLink {
            rate: Rate::from_bits_per_second(probes * 8 * probe_length(false) as u64),
            queue: QueueConfig::DEFAULT,
        }
    }

    fn median(intent: &PathImpairments, downlink: Option<AccessLink>) -> Delay {
        let impairment = ProbedPath::new(intent, downlink).impairment();
        PathExpectation::impaired(&impairment, false)
            .delays
            .quantile(0.5)
    }

    #[test]
    fn every_limiter_adds_its_transmission_time() {
        let icmp = ProtocolPorts::Protocol(Protocol::Icmp);
        let down = Some(link(250));
        let mut intent = PathImpairments::all(Impairment::delay(Delay::from_millis(20)));
        assert_eq!(median(&intent, down), Delay::from_millis(24));
        intent.all.uplink = Some(link(1_000));
        assert_eq!(median(&intent, None), Delay::from_millis(21));
        intent.all.rate = Some(link(200).rate);
        intent.set_apart(icmp);
        assert_eq!(median(&intent, down), Delay::from_millis(30));
        intent.ports[0].1.rate = Some(link(100).rate);
        assert_eq!(median(&intent, down), Delay::from_millis(40));
        intent.except.push(icmp);
        assert_eq!(median(&intent, down), Delay::from_millis(4));
    }

    #[test]
    fn outages_and_many_peers_saturate_a_link() {
        let interval = Span::from_millis(20);
        let slow = ProbedPath::new(&PathImpairments::default(), Some(link(250)));
        assert!(!slow.is_saturated(interval, 2, false));
        assert!(slow.is_saturated(interval, 3, false));
        assert_eq!(slow.contention(2, false), Span::from_millis(12));
        let outage = ProbedPath::new(&PathImpairments::default(), Some(link(0)));
        assert!(outage.is_saturated(interval, 1, false));
        assert_eq!(outage.transmission(false), None);
        assert!(outage.stalls() && !slow.stalls());
    }
}
