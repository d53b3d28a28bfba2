//! Wire format of probes: ICMP or `ICMPv6` echo requests that identify their run and probe.
//! Performs no I/O.
//!
//! A reply counts only if it has longhaul's mark, a correct checksum (IPv4), the ID of this
//! measurement and the indices of two of its nodes.

use std::net::IpAddr;

use super::probe_schedule::ProbeSequenceNumber;

/// Size of an echo header: type, code, checksum, identifier, sequence number.
const HEADER: usize = 8;
/// Size of a probe's payload: magic number, version, kind, two zero bytes, run ID, sender,
/// receiver, sequence number and four zero bytes.
const PAYLOAD: usize = 32;
pub(super) const MESSAGE: usize = HEADER + PAYLOAD;

/// Size of a probe's Ethernet frame over IPv4, in bytes; IPv6 adds 20.
pub const FRAME: usize = 14 + 20 + MESSAGE;

/// The start of a probe's payload.
pub const MAGIC: [u8; 4] = *b"LHPB";
const VERSION: u8 = 1;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum IpFamily {
    V4,
    V6,
}

impl IpFamily {
    pub(super) const fn from_address(address: IpAddr) -> Self {
        match address {
            IpAddr::V4(_) => Self::V4,
            IpAddr::V6(_) => Self::V6,
        }
    }

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::V4 => "ICMP",
            Self::V6 => "ICMPv6",
        }
    }

    pub(super) const fn echo_types(self) -> (u8, u8) {
        match self {
            Self::V4 => (8, 0),
            Self::V6 => (128, 129),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ProbeId {
    pub(super) run: u64,
    pub(super) from: u32,
    pub(super) to: u32,
    pub(super) seq: ProbeSequenceNumber,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum EchoKind {
    Request,
    Reply,
}

/// Builds the echo request for `probe`. The kernel fills in the `ICMPv6` checksum.
pub(super) fn request(family: IpFamily, probe: &ProbeId) -> [u8; MESSAGE] {
    let (kind, seq) = match probe.seq {
        ProbeSequenceNumber::WarmUp(k) => (0, k),
        ProbeSequenceNumber::Probe(k) => (1, k),
        ProbeSequenceNumber::Finished => (2, 0),
    };
    let mut message = [0; MESSAGE];
    message[0] = family.echo_types().0;
    // Identifier and sequence number only aid packet captures; matching uses the payload.
    message[4..6].copy_from_slice(&probe.run.to_be_bytes()[6..]);
    message[6..8].copy_from_slice(&seq.to_be_bytes()[2..]);
    let payload = &mut message[HEADER..];
    payload[..4].copy_from_slice(&MAGIC);
    payload[4] = VERSION;
    payload[5] = kind;
    payload[8..16].copy_from_slice(&probe.run.to_be_bytes());
    payload[16..20].copy_from_slice(&probe.from.to_be_bytes());
    payload[20..24].copy_from_slice(&probe.to.to_be_bytes());
    payload[24..28].copy_from_slice(&seq.to_be_bytes());
    if family == IpFamily::V4 {
        let checksum = !ones_complement_sum(&message);
        message[2..4].copy_from_slice(&checksum.to_be_bytes());
    }
    message
}

/// Parses a packet from a raw socket, which includes the IP header for IPv4 but not for IPv6.
/// Returns `None` if it is corrupted or not a probe.
pub(super) fn parse(family: IpFamily, packet: &[u8]) -> Option<(EchoKind, ProbeId)> {
    let message = match family {
        IpFamily::V4 => packet.get(usize::from(packet.first()? & 0x0f) * 4..)?,
        IpFamily::V6 => packet,
    };
    parse_message(family, message)
}

/// Parses an echo message without an IP header, as ping sockets deliver it.
pub(super) fn parse_message(family: IpFamily, message: &[u8]) -> Option<(EchoKind, ProbeId)> {
    if message.len() != MESSAGE
        || (family == IpFamily::V4 && ones_complement_sum(message) != u16::MAX)
    {
        return None;
    }
    let (request, reply) = family.echo_types();
    let direction = match message[0] {
        kind if kind == request => EchoKind::Request,
        kind if kind == reply => EchoKind::Reply,
        _ => return None,
    };
    Some((direction, trailing_probe(message)?))
}

fn word(payload: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_be_bytes(
        payload.get(at..at + 4)?.try_into().ok()?,
    ))
}

/// Parses the probe at the end of a packet that the kernel returns with a send timestamp, including
/// all headers.
pub(super) fn trailing_probe(packet: &[u8]) -> Option<ProbeId> {
    let payload: &[u8; PAYLOAD] = packet.last_chunk()?;
    if payload[..4] != MAGIC || payload[4] != VERSION {
        return None;
    }
    let seq = match payload[5] {
        0 => ProbeSequenceNumber::WarmUp(word(payload, 24)?),
        1 => ProbeSequenceNumber::Probe(word(payload, 24)?),
        2 => ProbeSequenceNumber::Finished,
        _ => return None,
    };
    let run = u64::from(word(payload, 8)?) << 32 | u64::from(word(payload, 12)?);
    Some(ProbeId {
        run,
        from: word(payload, 16)?,
        to: word(payload, 20)?,
        seq,
    })
}

/// Returns the ones' complement sum, which is `0xffff` for a message with a valid checksum.
fn ones_complement_sum(bytes: &[u8]) -> u16 {
    let mut sum: u32 = bytes
        .chunks(2)
        .map(|pair| u32::from(pair[0]) << 8 | pair.get(1).map_or(0, |low| u32::from(*low)))
        .sum();
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    u16::try_from(sum).unwrap_or(u16::MAX)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    fn received(family: IpFamily, message: &[u8]) -> Vec<u8> {
        match family {
            // Only the header length of five words matters here.
            IpFamily::V4 => [&[0x45; 20], message].concat(),
            IpFamily::V6 => message.to_vec(),
        }
    }

    #[test]
    fn checksum_matches_rfc_1071() {
        // The worked example of RFC 1071, section 3.
        let found = ones_complement_sum(&[0x00, 0x01, 0xf2, 0x03, 0xf4, 0xf5, 0xf6, 0xf7]);
        assert_eq!(found, 0xddf2);
        assert_eq!(ones_complement_sum(&[0xff]), 0xff00);
    }

    #[test]
    fn unrelated_pings_are_not_parsed_as_probes() {
        // A packet of `ping`: 8 bytes of timestamp and a running pattern.
        let ping: Vec<u8> = [8, 0, 0, 0, 0, 1, 0, 1].into_iter().chain(0..56).collect();
        assert_eq!(parse(IpFamily::V4, &received(IpFamily::V4, &ping)), None);
        assert_eq!(parse(IpFamily::V6, &ping), None);
        assert_eq!(trailing_probe(b"short"), None);
        assert_eq!(parse(IpFamily::V4, &[]), None);
    }

    fn any_probe() -> impl Strategy<Value = ProbeId> {
        let seq = prop_oneof![
            any::<u32>().prop_map(ProbeSequenceNumber::WarmUp),
            any::<u32>().prop_map(ProbeSequenceNumber::Probe),
            Just(ProbeSequenceNumber::Finished)
        ];
        (any::<u64>(), any::<u32>(), any::<u32>(), seq).prop_map(|(run, from, to, seq)| ProbeId {
            run,
            from,
            to,
            seq,
        })
    }

    proptest! {
        #[test]
        fn encoded_probes_parse_back_unchanged(probe in any_probe(), v6 in any::<bool>(), link_header in 0usize..64) {
            let family = if v6 { IpFamily::V6 } else { IpFamily::V4 };
            let message = request(family, &probe);
            prop_assert_eq!(parse(family, &received(family, &message)), Some((EchoKind::Request, probe)));
            prop_assert_eq!(trailing_probe(&[&vec![0; link_header][..], &message].concat()), Some(probe));
        }

        #[test]
        fn rejects_corrupted_probe(probe in any_probe(), at in 0..MESSAGE, bit in 0u8..8) {
            let mut message = request(IpFamily::V4, &probe);
            message[at] ^= 1 << bit;
            prop_assert_eq!(parse(IpFamily::V4, &received(IpFamily::V4, &message)), None);
        }

        #[test]
        fn parser_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..128)) {
            let _ = (parse(IpFamily::V4, &bytes), parse(IpFamily::V6, &bytes), trailing_probe(&bytes));
        }
    }
}
