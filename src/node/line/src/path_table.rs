//! The table of paths, and the lookup of the path that applies to a packet. Performs no I/O.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::hash::Hash;
use std::net::IpAddr;
use std::sync::Arc;

use ipnet::{IpNet, Ipv4Net, Ipv6Net};

use super::frame_parser::Flow;
use super::shared_links::HopIndex;
use longhaul_core::units::Delay;
use longhaul_shaping::{
    AccessLink, Hop, Impairment, PacketSelector, PortSide, Precedence, ProtocolPorts,
};

pub(crate) type PathIndex = usize;

/// An immutable table of impairments by selector, arranged for fast lookup.
#[derive(Debug, Default)]
pub(crate) struct PathTable {
    impaired: Vec<PathEntry>,
    ipv4: Vec<PrefixLengthLevel<u32>>,
    ipv6: Vec<PrefixLengthLevel<u128>>,
    /// The shortest delay of any path, cached because the event loop needs it in every iteration.
    shortest: Option<Delay>,
    /// The same, up to the first link of a path.
    shortest_before_links: Option<Delay>,
    /// True if any path has an explicit queue size or uses the shared uplink.
    has_queues: bool,
    /// True if unimpaired packets are captured, because they may be fragments of impaired ones.
    forwards_unimpaired: bool,
}

#[derive(Debug)]
struct PathEntry {
    selector: PacketSelector,
    impairment: Impairment,
    /// True if the impairment is empty, so that matching packets pass unimpaired.
    is_exempt: bool,
    /// True if the path does nothing but delay packets before they reach its links.
    is_plain: bool,
    /// The narrowest impaired selector of the same prefix that covers this one.
    parent: Option<PathIndex>,
    /// The links of the path's route, once they have been looked up.
    hops: Option<Arc<[HopIndex]>>,
}

/// All IP prefixes of one length, keyed by network address. The table holds one level per prefix
/// length, longest first.
#[derive(Debug)]
struct PrefixLengthLevel<A> {
    length: u8,
    mask: A,
    groups: HashMap<A, PrefixRules>,
}

#[derive(Debug, Default)]
struct PrefixRules {
    /// Sorted by precedence.
    services: Vec<ServiceRule>,
    /// The path of all other packets.
    all: Option<PathIndex>,
}

/// A protocol, or its ports on one side of a packet.
#[derive(Debug)]
struct ServiceRule {
    precedence: Precedence,
    service: ProtocolPorts,
    protocol: u8,
    side: PortSide,
    path: PathIndex,
}

impl ServiceRule {
    fn matches(&self, flow: &Flow) -> bool {
        if self.protocol != flow.protocol {
            return false;
        }
        let ProtocolPorts::Port(_, range) = self.service else {
            return true;
        };
        flow.ports.is_some_and(|ports| match self.side {
            PortSide::Destination => {
                range.contains(ports.destination)
                    && range.is_on(flow.original_destination.unwrap_or(flow.destination))
            }
            PortSide::Source => range.contains(ports.source) && range.is_on(flow.source),
        })
    }
}

impl PrefixRules {
    fn insert(&mut self, selector: &PacketSelector, path: PathIndex) {
        let service = selector.service;
        let protocol = match service {
            ProtocolPorts::Port(transport, _) => transport.number(),
            ProtocolPorts::Protocol(protocol) => protocol.number(&selector.prefix),
            ProtocolPorts::All => {
                self.all = Some(path);
                return;
            }
        };
        for side in PortSide::ALL {
            let Some(precedence) = service.precedence(side) else {
                continue;
            };
            let index = self
                .services
                .partition_point(|rule| rule.precedence <= precedence);
            let rule = ServiceRule {
                precedence,
                service,
                protocol,
                side,
                path,
            };
            self.services.insert(index, rule);
        }
    }

    fn find(&self, flow: &Flow) -> Option<PathIndex> {
        self.services
            .iter()
            .find(|rule| rule.matches(flow))
            .map(|rule| rule.path)
            .or(self.all)
    }

    /// Returns the path with the most specific selector that covers all packets of `protocol_ports`
    /// to `prefix`. If `strictly` is set, the selector for exactly that traffic is excluded.
    fn covering(
        &self,
        protocol_ports: ProtocolPorts,
        prefix: &IpNet,
        strictly: bool,
    ) -> Option<PathIndex> {
        let (protocol, side) = match protocol_ports {
            ProtocolPorts::All => return self.all.filter(|_| !strictly),
            ProtocolPorts::Protocol(protocol) => (protocol.number(prefix), None),
            ProtocolPorts::Port(transport, ports) => (transport.number(), ports.side()),
        };
        let side = side.unwrap_or(PortSide::Destination);
        self.services
            .iter()
            .filter(|rule| rule.protocol == protocol && rule.side == side)
            .filter(|rule| !strictly || rule.service != protocol_ports)
            .find(|rule| rule.service.covers(&protocol_ports))
            .map(|rule| rule.path)
            .or(self.all)
    }
}

impl PathTable {
    /// Builds the table. Host bits of a prefix are ignored; if two selectors differ only in host
    /// bits, the last one wins. Packets that match a selector with an empty impairment pass
    /// unimpaired.
    pub(crate) fn new(paths: &BTreeMap<PacketSelector, Impairment>) -> Self {
        let paths: BTreeMap<PacketSelector, Impairment> = paths
            .iter()
            .map(|(selector, path)| (selector.canonical(), path.clone()))
            .collect();
        let mut table = Self::default();
        for (path, (selector, impairment)) in paths.into_iter().enumerate() {
            table.impaired.push(PathEntry {
                selector,
                impairment: impairment.clone(),
                is_exempt: impairment.is_nothing(),
                is_plain: is_plain(&impairment),
                parent: None,
                hops: None,
            });
            let length = selector.prefix.prefix_len();
            let group = match selector.prefix {
                IpNet::V4(net) => {
                    let level = level(&mut table.ipv4, length, net.netmask().to_bits());
                    level.groups.entry(net.addr().to_bits()).or_default()
                }
                IpNet::V6(net) => {
                    let level = level(&mut table.ipv6, length, net.netmask().to_bits());
                    level.groups.entry(net.addr().to_bits()).or_default()
                }
            };
            group.insert(&selector, path);
        }
        table.ipv4.sort_by_key(|level| Reverse(level.length));
        table.ipv6.sort_by_key(|level| Reverse(level.length));
        let held = table.impaired.iter().filter(|path| !path.is_exempt);
        table.shortest = held
            .clone()
            .map(|path| path.impairment.shortest_delay())
            .min();
        table.shortest_before_links = held.map(|path| before_links(&path.impairment)).min();
        for path in 0..table.len() {
            table.impaired[path].parent = table.find_parent(path);
        }
        table.forwards_unimpaired = table.impaired.iter().any(|path| {
            path.selector.misses_fragments(!path.is_exempt)
                && (path.is_exempt || path.parent.is_none())
        });
        table.has_queues = (0..table.len()).any(|path| table.is_behind_queue(path));
        table
    }

    /// Returns the table of a downlink, which all packets share.
    pub(crate) fn downlink(link: AccessLink) -> BTreeMap<PacketSelector, Impairment> {
        let everything = [IpNet::V4(Ipv4Net::default()), IpNet::V6(Ipv6Net::default())];
        let shared = Impairment::default().with_uplink(Some(link));
        everything
            .map(|prefix| (PacketSelector::all(prefix), shared.clone()))
            .into()
    }

    fn find_parent(&self, path: PathIndex) -> Option<PathIndex> {
        let path = &self.impaired[path];
        if path.selector.service == ProtocolPorts::All {
            return None;
        }
        let wider = self
            .covering(path)
            .filter(|wider| self.impaired[*wider].selector.prefix == path.selector.prefix)?;
        if self.impaired[wider].is_exempt {
            self.find_parent(wider)
        } else {
            Some(wider)
        }
    }

    /// Returns the path or wider service that a service belongs to.
    pub(crate) fn parent(&self, path: PathIndex) -> Option<PathIndex> {
        self.impaired[path].parent
    }

    pub(crate) fn selector(&self, path: PathIndex) -> PacketSelector {
        self.impaired[path].selector
    }

    pub(crate) fn forwards_unimpaired(&self) -> bool {
        self.forwards_unimpaired
    }

    pub(crate) fn len(&self) -> usize {
        self.impaired.len()
    }

    /// Returns the path that applies to a packet, or `None` if there is none or the packet is
    /// exempt.
    pub(crate) fn lookup(&self, flow: &Flow) -> Option<PathIndex> {
        let find = |_, group: &PrefixRules| group.find(flow);
        let found = match flow.destination {
            IpAddr::V4(address) => first(&self.ipv4, address.to_bits(), u8::MAX, find),
            IpAddr::V6(address) => first(&self.ipv6, address.to_bits(), u8::MAX, find),
        };
        found.filter(|path| !self.impaired[*path].is_exempt)
    }

    pub(crate) fn impairment(&self, path: PathIndex) -> &Impairment {
        &self.impaired[path].impairment
    }

    pub(crate) fn uplink(&self, path: PathIndex) -> Option<AccessLink> {
        self.impaired.get(path)?.impairment.uplink
    }

    /// Returns the uplink shared by the paths that use one.
    pub(crate) fn shared_uplink(&self) -> Option<AccessLink> {
        self.impaired.iter().find_map(|path| path.impairment.uplink)
    }

    pub(crate) fn has_queues(&self) -> bool {
        self.has_queues
    }

    pub(crate) fn is_behind_queue(&self, path: PathIndex) -> bool {
        let impairment = self.impairment(path);
        impairment.is_per_packet()
            || impairment.splits_for_rate()
            || self
                .parent(path)
                .is_some_and(|parent| self.is_behind_queue(parent))
    }

    /// Returns the shortest delay that any impaired packet can get, or `None` if no path impairs
    /// packets.
    pub(crate) fn shortest(&self) -> Option<Delay> {
        self.shortest
    }

    /// Returns the shortest time for which an impaired packet is held before it leaves, or enters
    /// its first link.
    pub(crate) fn shortest_before_links(&self) -> Delay {
        self.shortest_before_links.unwrap_or_default()
    }

    /// Looks up the links of all routes.
    pub(crate) fn resolve_routes(&mut self, mut index: impl FnMut(&Arc<Hop>) -> HopIndex) {
        for path in &mut self.impaired {
            let route = path.impairment.route.as_ref();
            path.hops = route.map(|route| route.hops.iter().map(&mut index).collect());
        }
    }

    /// Returns the links of a path, or `None` if it crosses none.
    pub(crate) fn hops(&self, path: PathIndex) -> Option<&Arc<[HopIndex]>> {
        self.impaired[path].hops.as_ref()
    }

    /// Returns the links of a path that has no other effect than they and a delay.
    pub(crate) fn only_links(&self, path: PathIndex) -> Option<&[HopIndex]> {
        let entry = &self.impaired[path];
        let is_plain = entry.is_plain && entry.parent.is_none();
        entry.hops.as_deref().filter(|_| is_plain)
    }

    /// Returns the pairs of a path in `previous` and a path in this table that may match the same
    /// packets.
    ///
    /// A path in both tables is paired with itself. A removed or added path is paired with the most
    /// specific path that covers it in the other table. Packets that match different paths by their
    /// two ports are not considered.
    pub(crate) fn inherited<'a>(
        &'a self,
        previous: &'a Self,
    ) -> impl Iterator<Item = (PathIndex, PathIndex)> + 'a {
        let before = previous
            .impaired
            .iter()
            .enumerate()
            .filter_map(|(old, path)| {
                Some((old, self.position(path).or_else(|| self.covering(path))?))
            });
        let new = self
            .impaired
            .iter()
            .enumerate()
            .filter(|(_, path)| previous.position(path).is_none());
        before.chain(new.filter_map(|(new, path)| Some((previous.covering(path)?, new))))
    }

    fn position(&self, path: &PathEntry) -> Option<PathIndex> {
        self.impaired
            .binary_search_by_key(&path.selector, |path| path.selector)
            .ok()
    }

    /// Returns the most specific selector that matches a strict superset of the packets of `path`.
    fn covering(&self, path: &PathEntry) -> Option<PathIndex> {
        let PacketSelector { prefix, service } = path.selector;
        let length = prefix.prefix_len();
        let covering = |at, group: &PrefixRules| group.covering(service, &prefix, at == length);
        match prefix {
            IpNet::V4(net) => first(&self.ipv4, net.addr().to_bits(), length, covering),
            IpNet::V6(net) => first(&self.ipv6, net.addr().to_bits(), length, covering),
        }
    }
}

fn is_plain(impairment: &Impairment) -> bool {
    let mut own = impairment.clone();
    own.route = None;
    !own.has_memory() && !own.is_per_packet()
}

/// Returns the shortest time for which a path holds a packet, not counting its links.
pub(crate) fn before_links(impairment: &Impairment) -> Delay {
    let shortest = impairment.shortest_delay().as_nanos();
    Delay::from_nanos(shortest.saturating_sub(impairment.route_delay().as_nanos()))
}

/// Calls `find` for each prefix of at most `length` bits that contains `address`, longest first,
/// and returns the first path found.
fn first<A: Copy + Eq + Hash + std::ops::BitAnd<Output = A>>(
    levels: &[PrefixLengthLevel<A>],
    address: A,
    length: u8,
    find: impl Fn(u8, &PrefixRules) -> Option<PathIndex>,
) -> Option<PathIndex> {
    levels
        .iter()
        .filter(|level| level.length <= length)
        .filter_map(|level| Some((level.length, level.groups.get(&(address & level.mask))?)))
        .find_map(|(at, group)| find(at, group))
}

fn level<A>(
    levels: &mut Vec<PrefixLengthLevel<A>>,
    length: u8,
    mask: A,
) -> &mut PrefixLengthLevel<A> {
    let index = levels
        .iter()
        .position(|level| level.length == length)
        .unwrap_or_else(|| {
            levels.push(PrefixLengthLevel {
                length,
                mask,
                groups: HashMap::new(),
            });
            levels.len() - 1
        });
    &mut levels[index]
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::frame_parser::Ports;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    fn impairment(ms: u64) -> Impairment {
        Impairment::delay(Delay::from_millis(ms))
    }

    fn table(nets: &[(&str, u64)]) -> PathTable {
        PathTable::new(
            &nets
                .iter()
                .map(|(net, ms)| (net.parse().unwrap(), impairment(*ms)))
                .collect(),
        )
    }

    fn delay_to(paths: &PathTable, address: &str) -> Option<u64> {
        let flow = Flow::to(address.parse().unwrap(), 1, None);
        delay_of(paths, &flow)
    }

    fn delay_of(paths: &PathTable, flow: &Flow) -> Option<u64> {
        paths
            .lookup(flow)
            .map(|path| paths.impairment(path).delay.as_nanos() / 1_000_000)
    }

    #[test]
    fn longest_prefix_wins() {
        let paths = table(&[
            ("0.0.0.0/0", 1),
            ("10.0.0.0/8", 2),
            ("10.1.0.0/16", 3),
            ("10.1.2.3/32", 4),
            ("fd00::/64", 5),
            ("fd00::1/128", 6),
        ]);
        for (address, delay) in [
            ("10.1.2.3", Some(4)),
            ("10.1.2.4", Some(3)),
            ("10.2.0.0", Some(2)),
            ("11.0.0.0", Some(1)),
            ("fd00::1", Some(6)),
            ("fd00::2", Some(5)),
            ("fd01::2", None),
        ] {
            assert_eq!(delay_to(&paths, address), delay, "{address}");
        }
        assert_eq!(paths.shortest(), Some(Delay::from_millis(1)));
        assert_eq!(table(&[]).shortest(), None);
    }

    #[test]
    fn most_specific_port_or_protocol_wins() {
        let paths = table(&[
            ("10.0.0.0/8 tcp:443", 9),
            ("10.0.0.0/24", 1),
            ("10.0.0.0/24 tcp", 2),
            ("10.0.0.0/24 tcp:1000-2000", 3),
            ("10.0.0.0/24 tcp:1500-1600", 4),
            ("10.0.0.0/24 tcp:22", 0),
            ("10.0.0.0/24 tcp:80", 5),
        ]);
        for (protocol, ports, delay) in [
            (17, Some((5, 5)), Some(1)),
            (6, None, Some(2)),
            (6, Some((443, 443)), Some(2)),
            (6, Some((9, 1_000)), Some(3)),
            (6, Some((1_500, 9)), Some(4)),
            (6, Some((1_500, 1_000)), Some(3)),
            (6, Some((1_500, 22)), None),
            (6, Some((22, 1_500)), None),
            (6, Some((22, 80)), Some(5)),
        ] {
            let ports = ports.map(|(source, destination)| Ports {
                source,
                destination,
            });
            let flow = Flow::to("10.0.0.1".parse().unwrap(), protocol, ports);
            assert_eq!(delay_of(&paths, &flow), delay, "{flow:?}");
        }
        assert_eq!(paths.shortest(), Some(Delay::from_millis(1)));
    }

    /// Returns the pairs of old and new selectors that may match the same packets.
    fn inherited(previous: &[&str], current: &[&str]) -> BTreeSet<[String; 2]> {
        let [previous, current] = [previous, current]
            .map(|texts| table(&texts.iter().map(|text| (*text, 1)).collect::<Vec<_>>()));
        current
            .inherited(&previous)
            .map(|(old, new)| {
                [&previous.impaired[old], &current.impaired[new]]
                    .map(|path| path.selector.to_string())
            })
            .collect()
    }

    type Case<'a> = (&'a [&'a str], &'a [&'a str], &'a [[&'a str; 2]]);

    #[test]
    fn overlapping_old_and_new_paths_are_paired() {
        let stays = ["10.0.0.0/8", "10.0.0.1/32"];
        let ssh = [
            "10.0.0.0/24 tcp:22",
            "10.0.0.0/24 tcp:10-30",
            "10.0.0.0/24 tcp",
        ];
        let range = ["10.0.0.0/24 tcp:10-30", "10.0.0.0/24"];
        let cases: [Case<'_>; 6] = [
            (&stays, &stays, &stays.map(|text| [text; 2])),
            (&stays[..1], &stays, &[[stays[0]; 2], stays]),
            (&stays, &stays[..1], &[[stays[0]; 2], [stays[1], stays[0]]]),
            (&["10.0.0.1/32"], &["10.0.0.2/32", "fd00::/16"], &[]),
            (
                &ssh,
                &["10.0.0.0/24 tcp", "10.0.0.0/16"],
                &[[ssh[1], ssh[2]], [ssh[0], ssh[2]], [ssh[2]; 2]],
            ),
            (
                &range,
                &["10.0.0.0/24 tcp:20-22", "10.0.0.0/24 udp", "10.0.0.0/24"],
                &[
                    [range[0], range[1]],
                    [range[1]; 2],
                    [range[0], "10.0.0.0/24 tcp:20-22"],
                    [range[1], "10.0.0.0/24 udp"],
                ],
            ),
        ];
        for (previous, current, expected) in cases {
            let found = inherited(previous, current);
            let expected: BTreeSet<_> = expected
                .iter()
                .map(|pair| pair.map(str::to_owned))
                .collect();
            assert_eq!(found, expected, "from {previous:?} to {current:?}");
        }
    }

    /// Generates prefixes with few distinct bits, so that they often overlap.
    fn net() -> impl Strategy<Value = IpNet> {
        let v4 = (0u32..16, 0u8..=32).prop_map(|(bits, length)| {
            let address = std::net::Ipv4Addr::from(bits | bits << 28 | bits << 14);
            IpNet::new(address.into(), length).unwrap()
        });
        let v6 = (0u128..16, 0u8..=128).prop_map(|(bits, length)| {
            let address = std::net::Ipv6Addr::from(bits | bits << 124 | bits << 60);
            IpNet::new(address.into(), length).unwrap()
        });
        prop_oneof![v4, v6]
    }

    proptest! {
        #[test]
        fn lookup_matches_linear_search(
            nets in proptest::collection::btree_map(net().prop_map(PacketSelector::all), (1u64..9).prop_map(impairment), 0..12),
            probe in net(),
        ) {
            let paths = PathTable::new(&nets);
            let holding = nets.keys().map(|selector| selector.prefix).filter(|net| net.contains(&probe.addr()));
            let longest = holding.max_by_key(IpNet::prefix_len);
            let flow = Flow::to(probe.addr(), 6, None);
            let found = paths.lookup(&flow).map(|path| paths.impaired[path].selector.prefix);
            prop_assert_eq!(found, longest.map(|net| net.trunc()));
        }
    }
}
