//! Splits a large segment into frames, as a network card would. Performs no I/O.
//!
//! For a socket that bypasses the qdisc, the kernel does not segment in software. It drops segments
//! that the driver cannot split.

use super::checksum::fold;
use super::frame_parser::{self, LinkLayer};
use super::offload_header::{self, OffloadHeader, SegmentKind};
use super::packet_buffer::OFFLOAD_HEADER;

const IPV4_HEADER: usize = 20;
const IPV4_LENGTH: usize = 2;
const IPV4_IDENTIFICATION: usize = 4;
const IPV4_CHECKSUM: usize = 10;
const IPV6_HEADER: usize = 40;
const IPV6_LENGTH: usize = 4;
const TCP_HEADER: usize = 20;
const TCP_SEQUENCE: usize = 4;
const TCP_LENGTH: usize = 12;
const TCP_FLAGS: usize = 13;
/// The TCP flags FIN and PSH, which are kept only in the last frame of a split segment.
const LAST_FRAME_FLAGS: u8 = 0x01 | 0x08;
/// The TCP flag CWR, which is kept only in the first frame of a split segment.
const FIRST_FRAME_FLAGS: u8 = 0x80;
const UDP_HEADER: usize = 8;
const UDP_LENGTH: usize = 4;

/// Splits a large segment into frames, each with an offload header that leaves only the checksum
/// pending. Returns `None` if the bytes are not a large segment.
pub(crate) fn split(bytes: &[u8], link_layer: LinkLayer) -> Option<Vec<Box<[u8]>>> {
    let segment = LargeSegment::parse(bytes, link_layer)?;
    let frames = (0..segment.frames()).map(|number| segment.part(number, 1));
    Some(frames.collect())
}

/// A large segment whose headers allow it to be split.
pub(crate) struct LargeSegment<'a> {
    headers: &'a [u8],
    payload: &'a [u8],
    /// Payload size of each frame but the last.
    frame_payload: usize,
    layout: HeaderOffsets,
    /// The offload header of a single frame.
    single_offload: [u8; OFFLOAD_HEADER],
    /// The offload header of a part with several frames.
    large_offload: [u8; OFFLOAD_HEADER],
}

impl<'a> LargeSegment<'a> {
    pub(crate) fn parse(bytes: &'a [u8], link_layer: LinkLayer) -> Option<Self> {
        let offload = OffloadHeader::parse(bytes)?;
        let frame = bytes.get(OFFLOAD_HEADER..)?;
        let kind = offload
            .large
            .filter(|_| offload.needs_checksum && offload.segment > 0)?;
        let network = frame_parser::network(frame, link_layer)?;
        let transport = offload.start;
        let sum = offload.start + offload.offset;
        let shortest = if frame.get(network)? >> 4 == 4 {
            IPV4_HEADER
        } else {
            IPV6_HEADER
        };
        let header = match kind {
            SegmentKind::Tcp4 | SegmentKind::Tcp6 => {
                usize::from(frame.get(transport + TCP_LENGTH)? >> 4) * 4
            }
            SegmentKind::Udp => UDP_HEADER,
        };
        let fits = transport >= network + shortest && sum + 2 <= transport + header;
        if !fits || matches!(kind, SegmentKind::Tcp4 | SegmentKind::Tcp6) && header < TCP_HEADER {
            return None;
        }
        let (headers, payload) = frame
            .split_at_checked(transport + header)
            .filter(|(_, payload)| !payload.is_empty())?;
        let layout = HeaderOffsets {
            kind,
            ecn: offload.ecn,
            network,
            transport,
            sum,
            whole: frame.len() - transport,
        };
        Some(Self {
            headers,
            payload,
            frame_payload: offload.segment,
            layout,
            single_offload: offload_header::checksum_only(
                u16::try_from(transport).ok()?,
                u16::try_from(offload.offset).ok()?,
            ),
            large_offload: offload_header::with_header_length(
                *bytes.first_chunk()?,
                u16::try_from(headers.len()).ok()?,
            ),
        })
    }

    pub(crate) fn frames(&self) -> usize {
        self.payload.len().div_ceil(self.frame_payload)
    }

    /// Returns `count` frames from number `first` on. Several frames remain one large segment.
    pub(crate) fn part(&self, first: usize, count: usize) -> Box<[u8]> {
        let end = ((first + count) * self.frame_payload).min(self.payload.len());
        let start = (first * self.frame_payload).min(end);
        let payload = &self.payload[start..end];
        let offload = if count == 1 {
            &self.single_offload[..]
        } else {
            &self.large_offload[..]
        };
        let mut bytes = [offload, self.headers, payload].concat();
        self.layout.adjust(
            &mut bytes[OFFLOAD_HEADER..][..self.headers.len()],
            first,
            start,
            payload.len(),
            end == self.payload.len(),
        );
        bytes.into_boxed_slice()
    }
}

/// Offsets of header fields of a large segment, from the start of the frame.
struct HeaderOffsets {
    kind: SegmentKind,
    ecn: bool,
    network: usize,
    transport: usize,
    sum: usize,
    /// The length of the large segment from the transport header on.
    whole: usize,
}

impl HeaderOffsets {
    /// Rewrites the segment's headers for frame `number`, which has `payload` bytes from `offset`
    /// on.
    fn adjust(&self, headers: &mut [u8], number: usize, offset: usize, payload: usize, last: bool) {
        let length = headers.len() - self.transport + payload;
        let to_transport = self.transport - self.network;
        if headers[self.network] >> 4 == 4 {
            let ip = &mut headers[self.network..self.transport];
            set(ip, IPV4_LENGTH, to_transport + length);
            let identification = usize::from(get(ip, IPV4_IDENTIFICATION)) + number;
            set(ip, IPV4_IDENTIFICATION, identification);
            set(ip, IPV4_CHECKSUM, 0);
            let sum = fold(ip.chunks(2).map(|pair| u64::from(get(pair, 0))).sum());
            set(ip, IPV4_CHECKSUM, usize::from(!sum));
        } else {
            set(
                headers,
                self.network + IPV6_LENGTH,
                to_transport - IPV6_HEADER + length,
            );
        }
        // The pseudo-header sum includes the length.
        let sum =
            u64::from(get(headers, self.sum)) + u64::from(!fold(self.whole as u64)) + length as u64;
        set(headers, self.sum, usize::from(fold(sum)));
        let transport = &mut headers[self.transport..];
        match self.kind {
            SegmentKind::Udp => set(transport, UDP_LENGTH, length),
            SegmentKind::Tcp4 | SegmentKind::Tcp6 => {
                if let Some(sequence) = transport[TCP_SEQUENCE..].first_chunk_mut() {
                    #[allow(clippy::cast_possible_truncation)]
                    // Sequence numbers wrap, and an offset is below 2^17.
                    let next = u32::from_be_bytes(*sequence).wrapping_add(offset as u32);
                    *sequence = next.to_be_bytes();
                }
                if !last {
                    transport[TCP_FLAGS] &= !LAST_FRAME_FLAGS;
                }
                if self.ecn && number > 0 {
                    transport[TCP_FLAGS] &= !FIRST_FRAME_FLAGS;
                }
            }
        }
    }
}

fn get(bytes: &[u8], offset: usize) -> u16 {
    bytes
        .get(offset..)
        .and_then(|bytes| bytes.first_chunk())
        .map_or(0, |pair| u16::from_be_bytes(*pair))
}

fn set(bytes: &mut [u8], offset: usize, value: usize) {
    #[allow(clippy::cast_possible_truncation)]
    let value = value as u16;
    if let Some(pair) = bytes
        .get_mut(offset..)
        .and_then(|bytes| bytes.first_chunk_mut())
    {
        *pair = value.to_be_bytes();
    }
}

#[cfg(test)]
pub(crate) mod tests {
    #![allow(clippy::unwrap_used, clippy::cast_possible_truncation)]
    use super::*;
    use proptest::prelude::*;

    /// Builds a large (GSO) segment with checksums as the kernel leaves them, and a payload of
    /// incrementing bytes.
    pub(crate) fn large(
        kind: SegmentKind,
        six: bool,
        tag: usize,
        segment: u16,
        payload: usize,
    ) -> Vec<u8> {
        let (number, protocol, offset, header): (u8, u8, u16, usize) = match kind {
            SegmentKind::Tcp4 => (1 | 0x80, 6, 16, 32),
            SegmentKind::Tcp6 => (4, 6, 16, 32),
            SegmentKind::Udp => (5, 17, 6, 8),
        };
        let mut frame = vec![0x02; 12];
        frame.extend([0x81, 0, 0, 7].iter().take(tag));
        frame.extend(if six { [0x86, 0xdd] } else { [8, 0] });
        let network = frame.len();
        let length = header + payload;
        if six {
            frame.extend([0x60, 0, 0, 0, 0, 0, protocol, 64]);
            frame.extend((0..32).map(|byte| byte * 7));
        } else {
            frame.extend([
                0x45, 0, 0, 0, 0xff, 0xff, 0x40, 0, 64, protocol, 0, 0, 10, 1, 2, 3, 10, 4, 5, 6,
            ]);
        }
        let transport = frame.len();
        frame.extend(vec![0; header]);
        if protocol == 6 {
            frame[transport + 4..transport + 8].copy_from_slice(&[0xff, 0xff, 0xff, 0xf0]);
            frame[transport + 12..transport + 14]
                .copy_from_slice(&[0x80, 0x80 | 0x10 | 0x08 | 0x01]);
        }
        let seed = pseudo(&frame[network..transport], length);
        set(
            &mut frame,
            transport + usize::from(offset),
            usize::from(seed),
        );
        frame.extend((0..payload).map(|byte| (byte % 251) as u8));
        let words = [0, segment, u16::try_from(transport).unwrap(), offset];
        [1, number]
            .into_iter()
            .chain(words.into_iter().flat_map(u16::to_ne_bytes))
            .chain(frame)
            .collect()
    }

    /// Returns the folded sum of the pseudo-header.
    fn pseudo(ip: &[u8], length: usize) -> u16 {
        let (addresses, protocol) = if ip[0] >> 4 == 4 {
            (&ip[12..20], ip[9])
        } else {
            (&ip[8..40], ip[6])
        };
        fold(
            addresses
                .chunks(2)
                .map(|pair| u64::from(get(pair, 0)))
                .sum::<u64>()
                + u64::from(protocol)
                + length as u64,
        )
    }

    proptest! {
        #[test]
        fn split_matches_hardware_segmentation(
            kind in prop::sample::select(vec![SegmentKind::Tcp4, SegmentKind::Tcp6, SegmentKind::Udp]), over_six in any::<bool>(),
            tagged in any::<bool>(), segment in 1u16..3_000, payload in 1usize..9_000,
        ) {
            let six = match kind { SegmentKind::Tcp4 => false, SegmentKind::Tcp6 => true, SegmentKind::Udp => over_six };
            let whole = large(kind, six, if tagged { 4 } else { 0 }, segment, payload);
            let frames = split(&whole, LinkLayer::Ethernet).unwrap();
            prop_assert_eq!(frames.len(), payload.div_ceil(segment.into()));
            let network = if tagged { 18 } else { 14 };
            let mut together = Vec::new();
            for (number, bytes) in frames.iter().enumerate() {
                let offload = OffloadHeader::parse(bytes).unwrap();
                let frame = &bytes[OFFLOAD_HEADER..];
                prop_assert!(offload.large.is_none() && offload.needs_checksum);
                let (ip, transport) = frame[network..].split_at(if six { 40 } else { 20 });
                prop_assert_eq!(offload.start, network + ip.len());
                prop_assert_eq!(get(transport, offload.offset), pseudo(ip, transport.len()));
                if six {
                    prop_assert_eq!(usize::from(get(ip, 4)), transport.len());
                } else {
                    prop_assert_eq!(usize::from(get(ip, 2)), 20 + transport.len());
                    prop_assert_eq!(usize::from(get(ip, 4)), (0xffff + number) % 0x10000);
                    prop_assert_eq!(fold(ip.chunks(2).map(|pair| u64::from(get(pair, 0))).sum()), 0xffff);
                }
                let header = if kind == SegmentKind::Udp {
                    prop_assert_eq!(usize::from(get(transport, 4)), transport.len());
                    8
                } else {
                    let sequence = u32::from_be_bytes(*transport[4..].first_chunk().unwrap());
                    prop_assert_eq!(sequence, 0xffff_fff0u32.wrapping_add(together.len() as u32));
                    let first = number == 0 || kind == SegmentKind::Tcp6;
                    let last = number + 1 == frames.len();
                    prop_assert_eq!(transport[13], 0x10 | if first { 0x80 } else { 0 } | if last { 9 } else { 0 });
                    32
                };
                together.extend_from_slice(&transport[header..]);
            }
            prop_assert_eq!(&together[..], &whole[whole.len() - payload..]);
        }

        #[test]
        fn part_splits_into_the_same_frames(
            kind in prop::sample::select(vec![SegmentKind::Tcp4, SegmentKind::Tcp6, SegmentKind::Udp]),
            first in 0usize..5, count in 2usize..5,
        ) {
            let whole = large(kind, kind == SegmentKind::Tcp6, 0, 100, 750);
            let frames = split(&whole, LinkLayer::Ethernet).unwrap();
            let part = LargeSegment::parse(&whole, LinkLayer::Ethernet).unwrap().part(first, count);
            let found = split(&part, LinkLayer::Ethernet).unwrap();
            prop_assert_eq!(&found[..], &frames[first..first + count]);
        }

        #[test]
        fn split_never_panics(
            header in prop::collection::vec(0u8..60, 10), frame in prop::collection::vec(any::<u8>(), 0..120),
            kind in prop::sample::select(vec![0u8, 1, 3, 4, 5]), four in any::<bool>(),
        ) {
            let mut bytes: Vec<u8> = header.into_iter().chain(frame).collect();
            (bytes[0], bytes[1]) = (1, kind);
            if let Some(start) = bytes.get_mut(OFFLOAD_HEADER + 12..OFFLOAD_HEADER + 15) {
                start.copy_from_slice(if four { &[8, 0, 0x45] } else { &[0x86, 0xdd, 0x60] });
            }
            let _ = (split(&bytes, LinkLayer::Ethernet), split(&bytes, LinkLayer::Bare));
        }
    }
}
