//! Test oracle for kernel rules and the delay line, which finds a packet's path by trying every
//! selector.
#![allow(clippy::unwrap_used)]

use std::cmp::Reverse;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;
use proptest::prelude::*;

use longhaul_core::units::Delay;
use longhaul_line::test_hooks::impairment_of;
use longhaul_shaping::{
    Backend, CapabilityStatus, FilterPattern, Impairment, KernelCapabilities, KernelObjectConfig,
    KernelObjectKey, KernelState, PacketSelector, PortRange, PortSide, ProtocolMatch,
    ProtocolPorts, Row, RowPath, TransportProtocol, desired,
};

/// The fields of a packet that selectors look at.
#[derive(Debug, Clone, Copy)]
pub(super) struct TestPacket {
    pub(super) destination: IpAddr,
    pub(super) protocol: u8,
    source_port: u16,
    destination_port: u16,
    options: bool,
    /// For an IPv4 fragment, true if it is not the first one. `None` for an unfragmented packet.
    fragment: Option<bool>,
}

impl TestPacket {
    /// Serializes the packet, starting at its IP header.
    pub(super) fn packet(&self) -> Vec<u8> {
        let mut bytes = match self.destination {
            IpAddr::V4(to) => {
                let mut bytes = vec![0x45, 0, 0, 0, 7, 7, 0x40, 0];
                bytes.extend([64, self.protocol, 0, 0, 10, 9, 9, 9]);
                bytes.extend(to.octets());
                match self.fragment {
                    None => {}
                    Some(false) => bytes[6] = 0x20,
                    Some(true) => (bytes[6], bytes[7]) = (0x20, 9),
                }
                if self.options {
                    bytes[0] = 0x46;
                    bytes.extend([1, 1, 1, 0]);
                }
                bytes
            }
            IpAddr::V6(to) => {
                let mut bytes = vec![0x60, 1, 2, 3, 0, 24, self.protocol, 64];
                bytes.extend([0xfd; 16]);
                bytes.extend(to.octets());
                bytes
            }
        };
        bytes.extend(self.source_port.to_be_bytes());
        bytes.extend(self.destination_port.to_be_bytes());
        bytes.extend([0x5a; 20]);
        bytes
    }

    pub(super) fn frame(&self) -> Vec<u8> {
        let kind = if self.destination.is_ipv4() {
            [0x08, 0x00]
        } else {
            [0x86, 0xdd]
        };
        [&[2; 12][..], &kind, &self.packet()].concat()
    }

    /// Returns the source and destination port, unless IP options or fragmentation hide them.
    pub(super) fn ports(&self) -> Option<[u16; 2]> {
        let hidden = self.destination.is_ipv4() && (self.options || self.fragment == Some(true));
        let has_ports = [6, 17].contains(&self.protocol) && !hidden;
        has_ports.then_some([self.source_port, self.destination_port])
    }

    /// Returns the match priority of `selector` for this packet (smaller wins), or `None` if it
    /// does not match.
    fn fit(&self, selector: &PacketSelector) -> Option<(Reverse<u8>, u8, u16)> {
        let (level, width) = match selector.service {
            ProtocolPorts::All => (9, 0),
            ProtocolPorts::Protocol(protocol)
                if protocol.number(&selector.prefix) == self.protocol =>
            {
                (8, 0)
            }
            ProtocolPorts::Port(transport, ports) if transport.number() == self.protocol => {
                let [source, destination] = self.ports()?;
                let level =
                    if ports.contains(destination) && ports.matches_on(PortSide::Destination) {
                        1
                    } else if ports.contains(source) && ports.matches_on(PortSide::Source) {
                        2
                    } else {
                        return None;
                    };
                let wide = if ports.is_single() { 0 } else { 4 };
                (level + wide, ports.width())
            }
            ProtocolPorts::Port(..) | ProtocolPorts::Protocol(_) => return None,
        };
        selector.prefix.contains(&self.destination).then_some((
            Reverse(selector.prefix.prefix_len()),
            level,
            width,
        ))
    }

    fn port(&self, side: PortSide, transport: TransportProtocol) -> Option<u16> {
        let [source, destination] = self.ports()?;
        let port = if side == PortSide::Source {
            source
        } else {
            destination
        };
        (transport.number() == self.protocol).then_some(port)
    }

    /// Returns `true` if a rule for `pattern` matches the packet.
    pub(super) fn fits(&self, pattern: &FilterPattern) -> bool {
        let carries = match pattern.portion {
            ProtocolMatch::All => true,
            ProtocolMatch::Protocol(number) => number == self.protocol,
            ProtocolMatch::Port(side, transport, wanted) => {
                self.port(side, transport) == Some(wanted)
            }
            ProtocolMatch::Ports(side, transport, block) => self
                .port(side, transport)
                .is_some_and(|port| port & block.mask() == block.first()),
        };
        carries && pattern.prefix.contains(&self.destination)
    }

    /// Returns `true` if the delay line must get the packet: it is impaired, or it may be a
    /// fragment for a service of the most specific prefix that applies.
    pub(super) fn reaches_line(&self, row: &Row) -> bool {
        let mut selectors = row
            .paths
            .iter()
            .flat_map(|path| &path.selectors)
            .chain(&row.exclusions);
        let longest = selectors
            .clone()
            .filter_map(|selector| Some(self.fit(selector)?.0.0))
            .max()
            .unwrap_or(0);
        let may_be_fragment = selectors.any(|selector| {
            let is_ipv4 = self.destination.is_ipv4();
            let is_hidden = match selector.service {
                ProtocolPorts::Port(TransportProtocol::Udp, _) => {
                    self.protocol == if is_ipv4 { 17 } else { 44 }
                }
                ProtocolPorts::Protocol(protocol) => {
                    !is_ipv4 && self.protocol == 44 && protocol.number(&selector.prefix) != 6
                }
                _ => false,
            };
            is_hidden
                && selector.prefix.contains(&self.destination)
                && selector.prefix.prefix_len() >= longest
        });
        self.meets(row).is_some() || may_be_fragment && !row.paths.is_empty()
    }

    pub(super) fn meets(&self, row: &Row) -> Option<Impairment> {
        let paths = row.paths.iter().flat_map(|path| {
            path.selectors
                .iter()
                .map(|selector| (selector, Some(path.impairment.clone())))
        });
        paths
            .chain(row.exclusions.iter().map(|selector| (selector, None)))
            .filter_map(|(selector, outcome)| Some((self.fit(selector)?, outcome)))
            .min_by_key(|(fit, _)| *fit)?
            .1
    }
}

/// Generates addresses from a small set, so that prefixes often contain them.
fn any_address() -> impl Strategy<Value = IpAddr> {
    prop_oneof![
        3 => (0u32..4, 0u32..4, 0u32..3).prop_map(|(a, b, c)| IpAddr::V4(Ipv4Addr::from(0x0a00_0000 | a << 16 | b << 8 | c))),
        2 => (0u128..4, 0u128..3, 0u128..3)
            .prop_map(|(a, b, c)| IpAddr::V6(Ipv6Addr::from(0xfd00 << 112 | a << 70 | b << 40 | c))),
    ]
}

fn any_port() -> impl Strategy<Value = u16> {
    prop_oneof![4 => 20u16..30, 1 => 1u16..]
}

pub(super) fn any_probe() -> impl Strategy<Value = TestPacket> {
    let protocol =
        prop_oneof![3 => Just(6), 3 => Just(17), 1 => Just(1), 1 => Just(58), 1 => any::<u8>()];
    let odd = (
        prop::bool::weighted(0.1),
        prop::option::weighted(0.2, any::<bool>()),
    );
    (any_address(), protocol, any_port(), any_port(), odd).prop_map(
        |(destination, protocol, source_port, destination_port, (options, fragment))| TestPacket {
            destination,
            protocol,
            source_port,
            destination_port,
            options,
            fragment,
        },
    )
}

fn any_service() -> impl Strategy<Value = ProtocolPorts> {
    let ports = (any_port(), 0u16..8)
        .prop_map(|(first, more)| PortRange::new(first, first.saturating_add(more)).unwrap());
    let single = any_port().prop_map(|port| PortRange::new(port, port).unwrap());
    let one_sided = (any_port(), prop::sample::select(PortSide::ALL.to_vec()))
        .prop_map(|(port, side)| PortRange::one_sided(port, side).unwrap());
    let transport = prop_oneof![Just(TransportProtocol::Tcp), Just(TransportProtocol::Udp)];
    prop_oneof![
        4 => Just(ProtocolPorts::All),
        2 => prop_oneof![Just("tcp"), Just("udp"), Just("icmp"), Just("58"), Just("47")].prop_map(|text| text.parse().unwrap()),
        4 => (transport, prop_oneof![ports, single, one_sided]).prop_map(|(transport, ports)| ProtocolPorts::Port(transport, ports)),
    ]
}

fn any_selector() -> impl Strategy<Value = PacketSelector> {
    let length = prop_oneof![2 => Just(32u8), 1 => Just(24), 1 => Just(16), 1 => 0u8..=32];
    (any_address(), length, any_service()).prop_map(|(address, length, service)| {
        let length = if address.is_ipv4() {
            length
        } else {
            length * 4
        };
        PacketSelector {
            prefix: IpNet::new(address, length).unwrap(),
            service,
        }
        .canonical()
    })
}

/// Generates valid per-node impairments with exclusions; some have enough prefixes to overfill a
/// u32 hash bucket.
pub(super) fn any_row() -> impl Strategy<Value = Row> {
    let crowd = prop::option::weighted(0.3, (0u32..4, 10u32..30));
    let paths = prop::collection::vec((any_selector(), 0u64..6), 0..24);
    (paths, crowd).prop_map(|(selectors, crowd)| {
        let mut row = Row::default();
        for (selector, ms) in selectors {
            match ms {
                0 => row.exclusions.push(selector),
                _ => row.paths.push(RowPath {
                    selectors: vec![selector],
                    impairment: Impairment::delay(Delay::from_millis(ms)),
                }),
            }
        }
        if let Some((net, count)) = crowd {
            for host in 0..count {
                let address = Ipv4Addr::from(0x0a00_0001 | net << 16 | host << 8);
                let delay = Impairment::delay(Delay::from_millis(9));
                row.paths
                    .push(RowPath::to(&[IpAddr::V4(address).into()], delay));
            }
        }
        if is_valid(&row) {
            return row;
        }
        let mut valid = Row::default();
        for path in row.paths {
            valid.paths.push(path);
            if !is_valid(&valid) {
                valid.paths.pop();
            }
        }
        for exclusion in row.exclusions {
            valid.exclusions.push(exclusion);
            if !is_valid(&valid) {
                valid.exclusions.pop();
            }
        }
        valid
    })
}

fn is_valid(row: &Row) -> bool {
    desired(
        row,
        Backend::Userspace,
        &without_tcx(),
        &KernelState::default(),
    )
    .is_ok()
}

/// Returns a kernel feature set in which everything except BPF capture is available.
pub(super) fn without_tcx() -> KernelCapabilities {
    KernelCapabilities {
        tcx: CapabilityStatus::missing("no", "none"),
        ..KernelCapabilities::all()
    }
}

proptest! {
    #[test]
    fn delay_line_matches_oracle(row in any_row(), probes in prop::collection::vec(any_probe(), 40)) {
        let state = desired(&row, Backend::Userspace, &KernelCapabilities::all(), &KernelState::default()).unwrap();
        let paths = state.iter().filter_map(|(key, setting)| match (key, setting) {
            (KernelObjectKey::Line(selector), KernelObjectConfig::Line(impairment)) => Some((*selector, impairment.clone())),
            _ => None,
}).collect();
        for probe in probes {
            prop_assert_eq!(impairment_of(&probe.frame(), &paths), probe.meets(&row), "{:?}", probe);
        }
    }
}
