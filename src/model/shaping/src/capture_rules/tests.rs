//! Checks the BPF capture program's lookup tables, packet by packet, against an independent
//! implementation of selectors.
#![allow(clippy::unwrap_used)]

use std::net::{IpAddr, Ipv4Addr};

use proptest::prelude::*;

use super::*;

fn entries(selectors: &[(&str, bool)]) -> Vec<String> {
    let taken = selectors
        .iter()
        .map(|(text, taken)| (text.parse::<PacketSelector>().unwrap().canonical(), *taken));
    let state: KernelState = catches(&taken.collect(), &KernelState::default())
        .into_iter()
        .collect();
    state
        .iter()
        .map(|(key, setting)| match setting {
            KernelObjectConfig::Caught(catch) => format!("{key}: {catch:?}"),
            _ => key.to_string(),
        })
        .collect()
}

#[test]
fn prefixes_without_protocol_or_ports_need_no_rule_set() {
    let selectors = [
        ("10.0.0.0/8", true),
        ("10.1.0.0/16", false),
        ("10.1.2.3", true),
        ("fd00::/64", true),
    ];
    assert_eq!(
        entries(&selectors),
        [
            "10.1.2.3/32 in the capture program: Take",
            "10.1.0.0/16 in the capture program: Pass",
            "10.0.0.0/8 in the capture program: Take",
            "fd00::/64 in the capture program: Take",
        ]
    );
}

#[test]
fn prefixes_with_equal_port_rules_share_a_rule_set() {
    let selectors = [
        ("10.0.0.1", true),
        ("10.0.0.1 tcp:22", false),
        ("10.0.0.2", true),
        ("10.0.0.2 tcp:22", false),
        ("10.0.0.3", true),
        ("10.0.0.3 udp", true),
    ];
    assert_eq!(
        entries(&selectors),
        [
            "all packets in profile 0 of the capture program",
            "protocol 6 port 22 in profile 0 of the capture program",
            "10.0.0.1/32 in the capture program: Ask(RuleSetId(0))",
            "10.0.0.2/32 in the capture program: Ask(RuleSetId(0))",
            "10.0.0.3/32 in the capture program: Take",
        ]
    );
}

#[test]
fn port_ranges_are_split_into_power_of_two_ranges() {
    let range = [("10.0.0.1", true), ("10.0.0.1 udp:5000-5010", false)];
    assert_eq!(
        entries(&range),
        [
            "all packets in profile 0 of the capture program",
            "protocol 17 ports 5000 to 5007 in profile 0 of the capture program",
            "protocol 17 ports 5008 to 5009 in profile 0 of the capture program",
            "protocol 17 port 5010 in profile 0 of the capture program",
            "10.0.0.1/32 in the capture program: Ask(RuleSetId(0))",
        ]
    );
}

/// A packet to 10.0.x.y.
#[derive(Debug, Clone, Copy)]
struct Packet {
    to: Ipv4Addr,
    protocol: u8,
    /// Destination and source port, for TCP and UDP only.
    ports: Option<(u16, u16)>,
}

/// Returns a key that orders the selectors matching `packet` by specificity, or `None` if
/// `selector` does not match.
fn specificity(selector: &PacketSelector, packet: &Packet) -> Option<(u8, u8, u32)> {
    if !selector.prefix.contains(&IpAddr::V4(packet.to)) {
        return None;
    }
    let length = selector.prefix.prefix_len();
    match selector.service {
        ProtocolPorts::All => Some((length, 0, 0)),
        ProtocolPorts::Protocol(protocol) => {
            (protocol.number(&selector.prefix) == packet.protocol).then_some((length, 1, 0))
        }
        ProtocolPorts::Port(transport, ports) => {
            let (to, from) = packet
                .ports
                .filter(|_| transport.number() == packet.protocol)?;
            let narrow = 65_535 - u32::from(ports.last() - ports.first());
            let single = ports.is_single();
            if ports.contains(to) {
                Some((length, if single { 5 } else { 3 }, narrow))
            } else {
                ports
                    .contains(from)
                    .then_some((length, if single { 4 } else { 2 }, narrow))
            }
        }
    }
}

/// Returns whether the selectors capture the packet, or `None` if two equally specific ones
/// disagree.
fn specified(taken: &BTreeMap<PacketSelector, bool>, packet: &Packet) -> Option<bool> {
    let mut matches: Vec<_> = taken
        .iter()
        .filter_map(|(selector, taken)| Some((specificity(selector, packet)?, *taken)))
        .collect();
    let Some((best, taken)) = matches.iter().max().copied() else {
        return Some(false);
    };
    matches.retain(|(specific, _)| *specific == best);
    matches
        .iter()
        .all(|(_, other)| *other == taken)
        .then_some(taken)
}

fn match_length(packet: &Packet, rule_key: CaptureRuleKey, port: Option<u16>) -> Option<u8> {
    match (rule_key, port) {
        (CaptureRuleKey::Any, _) => Some(0),
        (CaptureRuleKey::Protocol(protocol), _) => (protocol == packet.protocol).then_some(1),
        (
            CaptureRuleKey::Ports {
                protocol,
                first,
                bits,
            },
            Some(port),
        ) => {
            let same = u32::from(first) >> (16 - bits) == u32::from(port) >> (16 - bits);
            (protocol == packet.protocol && same).then_some(1 + bits)
        }
        (CaptureRuleKey::Ports { .. }, None) => None,
    }
}

/// Returns `true` if the program would capture the packet with the current tables.
fn taken_by(state: &KernelState, packet: &Packet) -> bool {
    let prefixes = state
        .iter()
        .filter_map(|(key, setting)| match (key, setting) {
            (KernelObjectKey::Caught(caught), KernelObjectConfig::Caught(catch)) => {
                Some((*caught.prefix(), *catch))
            }
            _ => None,
        });
    let covering = prefixes.filter(|(prefix, _)| prefix.contains(&IpAddr::V4(packet.to)));
    let profile = match covering.max_by_key(|(prefix, _)| prefix.prefix_len()) {
        None | Some((_, CaptureAction::Pass)) => return false,
        Some((_, CaptureAction::Take)) => return true,
        Some((_, CaptureAction::Ask(profile))) => profile,
    };
    let look_up = |port: Option<u16>| {
        let rules = state
            .iter()
            .filter_map(|(key, setting)| match (key, setting) {
                (KernelObjectKey::Service(owner, block), KernelObjectConfig::Service(verdicts))
                    if *owner == profile =>
                {
                    Some((match_length(packet, *block, port)?, *verdicts))
                }
                _ => None,
            });
        rules.max_by_key(|(length, _)| *length).unwrap().1
    };
    match packet.ports {
        None => look_up(None).to.taken,
        Some((to, from)) => look_up(Some(to)).to.max(look_up(Some(from)).from).taken,
    }
}

fn any_selectors() -> impl Strategy<Value = BTreeMap<PacketSelector, bool>> {
    let prefix = (0u8..2, 0u8..2, 28u8..=32).prop_map(|(net, host, bits)| {
        IpNet::new(Ipv4Addr::new(10, 0, net, host).into(), bits).unwrap()
    });
    let port = || prop_oneof![Just(1u16), 20u16..26, Just(65_535)];
    let ports = (prop::sample::select(vec!["tcp", "udp"]), port(), port())
        .prop_map(|(name, a, b)| format!("{name}:{}-{}", a.min(b), a.max(b)));
    let service = prop_oneof![
        2 => Just("all".to_owned()),
        1 => Just("tcp".to_owned()),
        1 => Just("icmp".to_owned()),
        4 => ports,
    ];
    let selector = (prefix, service).prop_map(|(prefix, service)| {
        PacketSelector {
            prefix,
            service: service.parse().unwrap(),
        }
        .canonical()
    });
    prop::collection::btree_map(selector, any::<bool>(), 0..8)
}

fn any_packet() -> impl Strategy<Value = Packet> {
    let port = || prop_oneof![Just(1u16), 19u16..27, Just(65_535), any::<u16>()];
    let ports = prop::option::weighted(0.9, (port(), port()));
    let protocol = prop::sample::select(vec![6u8, 17, 1, 47]);
    (0u8..2, 0u8..4, protocol, ports).prop_map(|(net, host, protocol, ports)| Packet {
        to: Ipv4Addr::new(10, 0, net, host),
        protocol,
        ports: ports.filter(|_| [6, 17].contains(&protocol)),
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(500))]

    #[test]
    fn tables_agree_with_selectors(taken in any_selectors(), packets in prop::collection::vec(any_packet(), 30)) {
        let state: KernelState = catches(&taken, &KernelState::default()).into_iter().collect();
        for packet in &packets {
            if let Some(specified) = specified(&taken, packet) {
                prop_assert_eq!(taken_by(&state, packet), specified, "{:?} {:?}", packet, state);
            }
        }
    }

    /// A packet that is treated the same before and after an update is treated that way after every
    /// single operation.
    #[test]
    fn updates_never_misroute_packets(
        before in any_selectors(),
        after in any_selectors(),
        packets in prop::collection::vec(any_packet(), 30),
    ) {
        let mut state: KernelState = catches(&before, &KernelState::default()).into_iter().collect();
        let wanted: KernelState = catches(&after, &state).into_iter().collect();
        let [from, to] = [&state, &wanted].map(|state| packets.iter().map(|packet| taken_by(state, packet)).collect::<Vec<_>>());
        for operation in crate::diff(&state.clone(), &wanted) {
            match operation.setting() {
                Some(setting) => state.insert(*operation.key(), setting.clone()),
                None => state.remove(operation.key()),
            };
            for (packet, (from, to)) in packets.iter().zip(from.iter().zip(&to)) {
                if from == to {
                    prop_assert_eq!(taken_by(&state, packet), *to, "{:?} after {}", packet, operation);
                }
            }
        }
        prop_assert_eq!(&state, &wanted);
        let again: KernelState = catches(&after, &state).into_iter().collect();
        prop_assert_eq!(again, wanted);
    }
}
