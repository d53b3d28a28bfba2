//! Tracks which properties of a network have been judged. Performs no I/O.
//!
//! Everything that a network asks for starts as not judged, and each check removes what it has
//! covered. A property that no check knows, or whose check was skipped, is therefore reported.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::mem::take;

use serde::Serialize;

use longhaul_core::message::{Message, Role};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Probability, Rate, Span};
use longhaul_measure::{DelayComparison, ImpairmentCheck, LinkVerdict, PathRateResult};
use longhaul_shaping::{
    AccessLink, Distribution, Hop, Impairment, LossModel, NetworkImpairments, PathImpairments,
    QueueConfig,
};
use longhaul_testbed::phrases::pluralize;

/// A property that a network can ask for, in the order in which properties are listed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum NetworkProperty {
    Delay,
    QueuedDelay,
    Rate,
    Uplink,
    Downlink,
    SharedRate,
    Outage,
    Deliveries,
    Spread,
    Jitter,
    Distribution,
    KeepOrder,
    Loss,
    Bursts,
    PerPacket,
    Duplicates,
    Corruption,
    Reordering,
    ReorderGap,
    Correlation,
    Services,
    Exceptions,
    Queue,
    Discipline,
    Networks,
    Seed,
    LargePackets,
    Mtu,
    Tcp,
    Other,
}

impl NetworkProperty {
    const fn name(self) -> &'static str {
        match self {
            Self::Delay => "delay",
            Self::QueuedDelay => "delay while probes queue",
            Self::Rate => "rate",
            Self::Uplink => "uplink",
            Self::Downlink => "downlink",
            Self::SharedRate => "shared rate",
            Self::Spread => "spread",
            Self::Outage => "outages",
            Self::Deliveries => "delivery times",
            Self::Jitter => "jitter",
            Self::Distribution => "distribution of jitter",
            Self::KeepOrder => "keepOrder",
            Self::Loss => "loss",
            Self::Bursts => "bursts of loss",
            Self::PerPacket => "perPacket",
            Self::Duplicates => "duplicates",
            Self::Corruption => "corruption",
            Self::Reordering => "reordering",
            Self::ReorderGap => "gap of reordering",
            Self::Correlation => "correlation",
            Self::Services => "rules for services",
            Self::Exceptions => "exceptions",
            Self::Queue => "queue limit",
            Self::Discipline => "queue discipline",
            Self::Networks => "networks",
            Self::Seed => "seed",
            Self::LargePackets => "large packets",
            Self::Mtu => "mtu",
            Self::Tcp => "tcp",
            Self::Other => "other settings",
        }
    }
}

/// The owner of a property.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum PropertyOwner {
    Path(NodeIndex, NodeIndex),
    Node(NodeIndex),
    /// A direction of a shared link, by its position in the topology.
    Link(usize),
}

/// A property that was not judged, with the number of paths and nodes on which it was not.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct UnverifiedProperty {
    pub what: &'static str,
    pub paths: usize,
    pub nodes: usize,
    /// Number of directions of shared links.
    #[serde(skip_serializing_if = "is_zero")]
    pub links: usize,
}

#[allow(clippy::trivially_copy_pass_by_ref)] // The signature that serde needs.
const fn is_zero(count: &usize) -> bool {
    *count == 0
}

impl UnverifiedProperty {
    /// Formats a line such as `not judged: rate on 1 path, downlink on 2 nodes`.
    pub fn line(all: &[Self]) -> Option<Message> {
        let parts: Vec<String> = all.iter().map(Self::to_string).collect();
        (!parts.is_empty())
            .then(|| Message::new(Role::Warning, format!("not judged: {}", parts.join(", "))))
    }
}

impl fmt::Display for UnverifiedProperty {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts: Vec<String> = [
            (self.paths, "paths"),
            (self.nodes, "nodes"),
            (self.links, "directions of links"),
        ]
        .into_iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, noun)| pluralize(count as u64, noun))
        .collect();
        write!(f, "{} on {}", self.what, counts.join(" and "))
    }
}

/// The properties that were asked for and have not been judged. Delays are left out unless they are
/// added explicitly, because every path gets a verdict on its delay.
#[derive(Debug, Clone, Default)]
pub struct VerificationCoverage {
    open: BTreeMap<NetworkProperty, BTreeSet<PropertyOwner>>,
}

impl VerificationCoverage {
    /// Adds everything that `network` asks for.
    pub fn ask_network(&mut self, network: &NetworkImpairments) {
        let nodes = network.paths.len().isqrt();
        for (index, intent) in network.paths.iter().enumerate() {
            self.ask_path(index / nodes, index % nodes, intent);
        }
        for (index, hop) in shared_hops(network) {
            if let Some(link) = hop.limit() {
                self.ask_limiter(
                    NetworkProperty::SharedRate,
                    PropertyOwner::Link(index),
                    link.rate,
                    Some(link.queue),
                );
            }
        }
        for (node, link) in &network.downlinks {
            self.ask_link(NetworkProperty::Downlink, *node, *link);
        }
        for (node, _) in network.networks.iter().filter(|(_, list)| !list.is_empty()) {
            self.ask(NetworkProperty::Networks, PropertyOwner::Node(*node));
        }
    }

    /// Adds a property of all `count` nodes.
    pub fn ask_nodes(&mut self, property: NetworkProperty, count: usize) {
        (0..count).for_each(|node| self.ask(property, PropertyOwner::Node(node)));
    }

    /// Adds a property of these paths.
    pub fn ask_paths(
        &mut self,
        property: NetworkProperty,
        paths: impl IntoIterator<Item = (NodeIndex, NodeIndex)>,
    ) {
        for (from, to) in paths {
            self.ask(property, PropertyOwner::Path(from, to));
        }
    }

    fn ask(&mut self, property: NetworkProperty, owner: PropertyOwner) {
        self.open.entry(property).or_default().insert(owner);
    }

    fn ask_path(&mut self, from: NodeIndex, to: NodeIndex, intent: &PathImpairments) {
        let owner = PropertyOwner::Path(from, to);
        let intent = &intent.clone().map(without_route);
        let shares = intent.all.shares();
        // Each field is taken out, so that one that is unknown here is left over.
        let mut rest = intent.all.clone();
        take(&mut rest.stream);
        let delay = take(&mut rest.delay);
        let jitter = take(&mut rest.jitter);
        let loss = take(&mut rest.loss);
        let reorder = rest.reorder.take();
        let queue = rest.queue.take();
        if let Some(rate) = rest.rate.take() {
            self.ask_limiter(NetworkProperty::Rate, owner, rate, queue);
        }
        if let Some(link) = rest.uplink.take() {
            self.ask_link(NetworkProperty::Uplink, from, link);
        }
        let has_jitter = jitter.span != Span::ZERO;
        let has_bursts = !matches!(loss, LossModel::None | LossModel::Random(_));
        let is_random = has_jitter
            || has_bursts
            || shares
                .iter()
                .any(|(_, share)| share.probability != Probability::ZERO);
        let is_correlated = jitter.correlation != Probability::ZERO
            || shares
                .iter()
                .any(|(_, share)| share.correlation != Probability::ZERO);
        rest.whole_segments = false;
        let properties = [
            (NetworkProperty::Delay, intent.pings().delay != delay),
            (NetworkProperty::Spread, rest.spread.take().is_some()),
            (NetworkProperty::Jitter, has_jitter),
            (
                NetworkProperty::Distribution,
                jitter.distribution != Distribution::Uniform,
            ),
            (
                NetworkProperty::KeepOrder,
                rest.keep_order.take() == Some(true),
            ),
            (
                NetworkProperty::Loss,
                has_bursts || loss.share().probability != Probability::ZERO,
            ),
            (NetworkProperty::Bursts, has_bursts),
            (NetworkProperty::PerPacket, take(&mut rest.per_packet)),
            (
                NetworkProperty::Duplicates,
                take(&mut rest.duplicate).probability != Probability::ZERO,
            ),
            (
                NetworkProperty::Corruption,
                take(&mut rest.corrupt).probability != Probability::ZERO,
            ),
            (NetworkProperty::Reordering, reorder.is_some()),
            (
                NetworkProperty::ReorderGap,
                reorder.is_some_and(|reorder| reorder.gap > 1),
            ),
            (NetworkProperty::Correlation, is_correlated),
            (
                NetworkProperty::Deliveries,
                rest.deliveries.take().is_some(),
            ),
            (
                NetworkProperty::Seed,
                rest.seed.take().is_some() && is_random,
            ),
            (NetworkProperty::Services, !intent.ports.is_empty()),
            (NetworkProperty::Exceptions, !intent.except.is_empty()),
            (NetworkProperty::Other, rest != Impairment::default()),
        ];
        for (property, _) in properties.into_iter().filter(|(_, is_set)| *is_set) {
            self.ask(property, owner);
        }
    }

    fn ask_link(&mut self, property: NetworkProperty, node: NodeIndex, link: AccessLink) {
        self.ask_limiter(
            property,
            PropertyOwner::Node(node),
            link.rate,
            Some(link.queue),
        );
    }

    fn ask_limiter(
        &mut self,
        property: NetworkProperty,
        owner: PropertyOwner,
        rate: Rate,
        queue: Option<QueueConfig>,
    ) {
        let is_outage = rate.bits_per_second() == 0;
        self.ask(
            if is_outage {
                NetworkProperty::Outage
            } else {
                property
            },
            owner,
        );
        match queue {
            Some(queue) if queue.is_managed() => self.ask(NetworkProperty::Discipline, owner),
            Some(_) => self.ask(NetworkProperty::Queue, owner),
            None => {}
        }
    }

    /// Records that a check has judged a property.
    pub(super) fn cover(&mut self, property: NetworkProperty, owner: PropertyOwner) {
        if let Some(places) = self.open.get_mut(&property) {
            places.remove(&owner);
        }
    }

    pub(super) fn cover_all(&mut self, property: NetworkProperty) {
        self.open.remove(&property);
    }

    /// Covers the effects that probes have measured. Those with too few probes are reported by
    /// [`ImpairmentCheck::not_judged`], with the number that they need.
    pub(super) fn cover_probed(&mut self, network: &NetworkImpairments, check: &ImpairmentCheck) {
        let nodes = network.paths.len().isqrt();
        for found in &check.paths {
            let Some(intent) = network.paths.get(found.from * nodes + found.to) else {
                continue;
            };
            let intent = &intent.clone().map(without_route);
            // Probes say nothing about an effect that a rule for ICMP replaces.
            let pings = intent.pings();
            let all = &intent.all;
            let properties = [
                (
                    NetworkProperty::Jitter,
                    found.jitter.is_some() && pings.jitter == all.jitter,
                ),
                (
                    NetworkProperty::Loss,
                    found.lost.is_some() && pings.loss == all.loss,
                ),
                (
                    NetworkProperty::Duplicates,
                    found.doubled.is_some() && pings.duplicate == all.duplicate,
                ),
                (
                    NetworkProperty::Reordering,
                    found.ahead.is_some() && pings.reorder == all.reorder,
                ),
            ];
            for (property, _) in properties.into_iter().filter(|(_, is_probed)| *is_probed) {
                self.cover(property, PropertyOwner::Path(found.from, found.to));
            }
        }
    }

    /// Covers the bottleneck of each path whose throughput was measured.
    pub(super) fn cover_rates(&mut self, network: &NetworkImpairments, rates: &[PathRateResult]) {
        let nodes = network.paths.len().isqrt();
        for path in rates.iter().filter(|path| path.found.is_ok()) {
            let Some(intent) = network.paths.get(path.from * nodes + path.to) else {
                continue;
            };
            let uplink = intent.all.uplink.map(|link| link.rate);
            let downlink = network.downlinks.get(&path.to).map(|link| link.rate);
            for (property, owner, rate) in [
                (
                    NetworkProperty::Rate,
                    PropertyOwner::Path(path.from, path.to),
                    intent.all.effective().rate,
                ),
                (
                    NetworkProperty::Uplink,
                    PropertyOwner::Node(path.from),
                    uplink,
                ),
                (
                    NetworkProperty::Downlink,
                    PropertyOwner::Node(path.to),
                    downlink,
                ),
            ] {
                if rate == Some(path.intended) {
                    self.cover(property, owner);
                }
            }
        }
    }

    /// Covers the rate of each shared link that was filled, and its queue if probes waited in it.
    pub(super) fn cover_links(&mut self, network: &NetworkImpairments, verdicts: &[LinkVerdict]) {
        let hops: BTreeMap<_, _> = shared_hops(network)
            .map(|(index, hop)| ((&hop.link, &hop.from), index))
            .collect();
        for verdict in verdicts.iter().filter(|verdict| verdict.found.is_ok()) {
            if let Some(index) = hops.get(&(&verdict.link, &verdict.from)) {
                self.cover(NetworkProperty::SharedRate, PropertyOwner::Link(*index));
                if verdict.wait.is_some() {
                    self.cover(NetworkProperty::Queue, PropertyOwner::Link(*index));
                }
            }
        }
    }

    /// Adds the delays of the paths whose probes were all lost, as intended.
    pub fn ask_cut_delays(&mut self, comparison: &DelayComparison) {
        self.ask_paths(
            NetworkProperty::Delay,
            comparison
                .paths
                .iter()
                .filter(|path| path.cause.is_none() && path.error.is_none())
                .map(|path| (path.from, path.to)),
        );
    }

    /// Returns the properties that no check has covered.
    pub fn unverified(&self) -> Vec<UnverifiedProperty> {
        self.open
            .iter()
            .filter(|(_, places)| !places.is_empty())
            .map(|(property, places)| {
                let mut entry = UnverifiedProperty {
                    what: property.name(),
                    paths: 0,
                    nodes: 0,
                    links: 0,
                };
                for place in places {
                    *match place {
                        PropertyOwner::Path(..) => &mut entry.paths,
                        PropertyOwner::Node(_) => &mut entry.nodes,
                        PropertyOwner::Link(_) => &mut entry.links,
                    } += 1;
                }
                entry
            })
            .collect()
    }
}

fn shared_hops(network: &NetworkImpairments) -> impl Iterator<Item = (usize, &Hop)> {
    let topology = network
        .topology
        .iter()
        .filter(|topology| topology.is_shared());
    topology.flat_map(|topology| topology.hops.iter().map(|hop| &**hop).enumerate())
}

/// Returns a path with the effects of its links, except for the rates that they share.
#[allow(clippy::needless_pass_by_value)] // The signature that `PathImpairments::map` needs.
fn without_route(path: Impairment) -> Impairment {
    let own = path.effective();
    let mut all = path.collapsed().with_rate(own.rate).with_queue(own.queue);
    all.keep_order = path.keep_order;
    all
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::fixtures::intended;

    fn unjudged(text: &str, rates: &[PathRateResult]) -> String {
        let network = intended(text).to_network();
        let mut coverage = VerificationCoverage::default();
        coverage.ask_network(&network);
        coverage.cover_rates(&network, rates);
        UnverifiedProperty::line(&coverage.unverified())
            .map_or_default(|note| note.text)
            .replace("not judged: ", "")
    }

    #[test]
    fn every_field_of_a_rule_is_listed() {
        for (fields, expected) in [
            ("delay: 5ms", ""),
            (
                "jitter: 1ms, distribution: normal, keepOrder: true",
                "jitter, distribution of jitter, keepOrder",
            ),
            (
                "loss: 5%, burstLength: 3, perPacket: true",
                "loss, bursts of loss, perPacket",
            ),
            (
                "duplicate: 1%, duplicateCorrelation: 5%",
                "duplicates, correlation",
            ),
            ("corrupt: 1%, reorder: 5%", "corruption, reordering"),
            ("rate: 1mbit, queue: 50ms", "rate, queue limit"),
            ("rate: 1mbit, queue: pie", "rate, queue discipline"),
            ("service: 'tcp:80', loss: 1%", "rules for services"),
            ("except: [icmp]", "delay, exceptions"),
        ] {
            let line = unjudged(&format!("paths: [{{from: a, to: b, {fields}}}]"), &[]);
            assert_eq!(line.replace(" on 1 path", ""), expected);
        }
    }

    #[test]
    fn stream_covers_only_its_bottleneck() {
        let file = "nodes: {a: {up: 5mbit}, b: {down: 2mbit}}";
        let rate = "2mbit".parse().unwrap();
        let mut stream = [PathRateResult {
            from: 0,
            to: 1,
            intended: rate,
            found: Ok(rate),
        }];
        assert_eq!(
            unjudged(file, &stream),
            "uplink on 1 node, queue limit on 2 nodes"
        );
        stream[0].found = Err("no answer".to_owned());
        assert!(unjudged(file, &stream).contains("downlink on 1 node"));
    }
}
