//! Converts between patterns and the keys of u32 rules. Performs no I/O.
//!
//! u32 reads 32 bits at fixed offsets from the IP header, so ports are only matched after an IPv4
//! header without options (except in later fragments) or directly after an IPv6 header. Header
//! fields are compared first, because a key that reads past the end of a packet makes the kernel
//! skip the rest of the filter list. Exclusion rules rely on this behaviour.
//!
//! An excluded packet thus still reaches the later filters of other programs. The verdict `ok`
//! would skip those too, and `continue` would proceed to longhaul's next rule.

use std::net::{Ipv4Addr, Ipv6Addr};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};

use crate::codec::u32_filter::{HashKey, KeyMatch};
use longhaul_shaping::{
    BucketAddressBits, FilterPattern, IpFamily, NdpExemption, PortBlock, PortSide, ProtocolMatch,
    RulePriority, TransportProtocol,
};

/// A u32 key that reads 16 MiB past the header, which aborts the current filter list without a
/// verdict so that the next list sees the packet. No tc action does that: "continue" tries the next
/// rule, and "ok" ends all lists.
const BEYOND_EVERY_PACKET: KeyMatch = KeyMatch::new(0, 0, 0x00ff_fffc);
/// Matches an IPv4 header of five words, i.e. without options.
const NO_OPTIONS: KeyMatch = KeyMatch::new(0x0f00_0000, 0x0500_0000, 0);
/// Matches an IPv4 fragment offset of 0: a whole packet or its first fragment.
const NO_LATER_FRAGMENT: KeyMatch = KeyMatch::new(0x1fff, 0, 4);

const fn destination_offset(family: IpFamily) -> u8 {
    match family {
        IpFamily::V4 => 16,
        IpFamily::V6 => 24,
    }
}

/// Returns the length of an IP header without options or extensions.
const fn header_length(family: IpFamily) -> i32 {
    match family {
        IpFamily::V4 => 20,
        IpFamily::V6 => 40,
    }
}

pub(super) fn hash(family: IpFamily, field: Option<BucketAddressBits>) -> HashKey {
    field.map_or_else(HashKey::default, |field| HashKey {
        mask: u32::from(field.mask) << (8 * (3 - u32::from(field.byte % 4))),
        offset: u16::from(destination_offset(family) + field.byte / 4 * 4),
    })
}

/// Returns the index of the address byte that `hash` uses, if any.
pub(super) fn byte(family: IpFamily, hash: HashKey) -> Option<u8> {
    let word = u8::try_from(hash.offset)
        .ok()?
        .checked_sub(destination_offset(family))?;
    (hash.mask != 0).then(|| word + u8::try_from(hash.mask.leading_zeros() / 8).unwrap_or(0))
}

/// Returns the keys of a rule that captures the packets of a pattern.
pub(super) fn keys(pattern: &FilterPattern) -> Vec<KeyMatch> {
    let family = IpFamily::from_prefix(&pattern.prefix);
    let mut keys = prefix_keys(&pattern.prefix);
    match pattern.portion {
        ProtocolMatch::All => {}
        ProtocolMatch::Protocol(number) => keys.push(protocol_key(family, number)),
        ProtocolMatch::Port(side, transport, port) => {
            keys.extend(port_keys(family, side, transport, port, u16::MAX));
        }
        ProtocolMatch::Ports(side, transport, block) => {
            keys.extend(port_keys(
                family,
                side,
                transport,
                block.first(),
                block.mask(),
            ));
        }
    }
    keys
}

/// Returns the keys of a rule that excludes the packets of a pattern.
pub(super) fn pass_keys(pattern: &FilterPattern) -> Vec<KeyMatch> {
    let mut keys = keys(pattern);
    keys.push(BEYOND_EVERY_PACKET);
    keys
}

/// Returns the keys that exempt a group of Neighbour Discovery messages: `ICMPv6` with hop limit
/// 255 and that type.
pub(super) fn exempt_keys(exempt: NdpExemption) -> Vec<KeyMatch> {
    let (value, mask) = exempt.icmp_type();
    vec![
        KeyMatch::new(0xffff, 0x3aff, 4),
        KeyMatch::new(u32::from(mask) << 24, u32::from(value) << 24, 40),
        BEYOND_EVERY_PACKET,
    ]
}

fn address_key(start: i32, index: usize, value: u32, mask: u32) -> KeyMatch {
    let offset = start + 4 * i32::try_from(index).unwrap_or(0);
    KeyMatch::new(mask, value & mask, offset)
}

/// Returns the keys that match the destination address: one per significant 32-bit word, at least
/// one.
fn prefix_keys(prefix: &IpNet) -> Vec<KeyMatch> {
    let start = i32::from(destination_offset(IpFamily::from_prefix(prefix)));
    match prefix {
        IpNet::V4(net) => vec![address_key(
            start,
            0,
            net.addr().to_bits(),
            net.netmask().to_bits(),
        )],
        IpNet::V6(net) => {
            let values = words(net.addr());
            let masks = words(net.netmask());
            (0..4)
                .map(|index| address_key(start, index, values[index], masks[index]))
                .filter(|key| key.offset == start || key.mask != 0)
                .collect()
        }
    }
}

fn words(address: Ipv6Addr) -> [u32; 4] {
    let bits = address.to_bits();
    #[allow(clippy::cast_possible_truncation)] // the truncation takes one word
    [3, 2, 1, 0].map(|word| (bits >> (32 * word)) as u32)
}

fn protocol_key(family: IpFamily, number: u8) -> KeyMatch {
    match family {
        IpFamily::V4 => KeyMatch::new(0x00ff_0000, u32::from(number) << 16, 8),
        IpFamily::V6 => KeyMatch::new(0x0000_ff00, u32::from(number) << 8, 4),
    }
}

fn port_keys(
    family: IpFamily,
    side: PortSide,
    transport: TransportProtocol,
    value: u16,
    mask: u16,
) -> Vec<KeyMatch> {
    let shift = match side {
        PortSide::Source => 16,
        PortSide::Destination => 0,
    };
    let mut keys = match family {
        IpFamily::V4 => vec![NO_OPTIONS, NO_LATER_FRAGMENT],
        IpFamily::V6 => vec![],
    };
    keys.push(protocol_key(family, transport.number()));
    let mask = u32::from(mask) << shift;
    let value = u32::from(value) << shift;
    keys.push(KeyMatch::new(mask, value, header_length(family)));
    keys
}

/// Reconstructs a rule's pattern from its u32 keys and its match priority `priority`. Returns
/// `None` if longhaul would not create such keys.
pub(super) fn pattern(
    family: IpFamily,
    priority: RulePriority,
    found: &[KeyMatch],
) -> Option<FilterPattern> {
    let first = i32::from(destination_offset(family));
    let address_keys = found
        .iter()
        .take_while(|key| (first..first + 16).contains(&key.offset))
        .count();
    let (address, rest) =
        found.split_at(address_keys.min(if family == IpFamily::V4 { 1 } else { 4 }));
    let prefix = prefix(family, address)?;
    let pattern = FilterPattern {
        prefix,
        portion: portion(family, priority, rest)?,
    };
    (keys(&pattern) == found).then_some(pattern)
}

pub(super) fn pass_pattern(
    family: IpFamily,
    priority: RulePriority,
    found: &[KeyMatch],
) -> Option<FilterPattern> {
    let (last, keys) = found.split_last()?;
    if *last == BEYOND_EVERY_PACKET {
        pattern(family, priority, keys)
    } else {
        None
    }
}

fn prefix(family: IpFamily, address: &[KeyMatch]) -> Option<IpNet> {
    let length = u8::try_from(
        address
            .iter()
            .map(|key| key.mask.leading_ones())
            .sum::<u32>(),
    )
    .ok()?;
    Some(match family {
        IpFamily::V4 => Ipv4Net::new(Ipv4Addr::from_bits(address.first()?.value), length)
            .ok()?
            .into(),
        IpFamily::V6 => {
            let bits = (0..4)
                .map(|word| {
                    u128::from(address.get(word).map_or(0, |key| key.value)) << (32 * (3 - word))
                })
                .sum();
            Ipv6Net::new(Ipv6Addr::from_bits(bits), length).ok()?.into()
        }
    })
}

#[allow(clippy::cast_possible_truncation)] // what is cut off is compared afterwards
fn portion(family: IpFamily, priority: RulePriority, rest: &[KeyMatch]) -> Option<ProtocolMatch> {
    let protocol = |key: &KeyMatch| match family {
        IpFamily::V4 => (key.value >> 16) as u8,
        IpFamily::V6 => (key.value >> 8) as u8,
    };
    let side = match priority {
        RulePriority::All => return rest.is_empty().then_some(ProtocolMatch::All),
        RulePriority::Protocol => {
            return rest
                .first()
                .map(|key| ProtocolMatch::Protocol(protocol(key)));
        }
        RulePriority::Destination | RulePriority::Destinations => PortSide::Destination,
        RulePriority::Source | RulePriority::Sources => PortSide::Source,
    };
    let [.., carrier, ports] = rest else {
        return None;
    };
    let transport = [TransportProtocol::Tcp, TransportProtocol::Udp]
        .into_iter()
        .find(|transport| transport.number() == protocol(carrier))?;
    let [value, mask] = [ports.value, ports.mask].map(|word| match side {
        PortSide::Destination => word as u16,
        PortSide::Source => (word >> 16) as u16,
    });
    Some(match priority {
        RulePriority::Destination | RulePriority::Source => {
            ProtocolMatch::Port(side, transport, value)
        }
        _ => ProtocolMatch::Ports(
            side,
            transport,
            PortBlock::new(value, mask.leading_ones() as u8)?,
        ),
    })
}
