//! Implements [`SchedulablePacket`] for packets: length on the wire, duplication and corruption.
//! Performs no I/O.

use super::checksum::fold;
use super::frame_parser::{self, LinkLayer};
use super::neighbours::Neighbour;
use super::offload_header::{self, OffloadHeader};
use super::packet_buffer::{OFFLOAD_HEADER, Packet};
use super::packet_scheduler::SchedulablePacket;
use super::segmentation::LargeSegment;
use super::tcp_segment::TcpSegment;
use longhaul_shaping::Corruption;

/// Offset of the checksum in a TCP header. It distinguishes TCP from UDP in the offload header.
const TCP_CHECKSUM: usize = 16;
const TCP_LENGTH: usize = 12;
const UDP_HEADER: usize = 8;
const HARDWARE_ADDRESSES: usize = 12;
const IPV6_HEADER: usize = 40;

/// Returns the length on the wire of a frame with an offload header. Each segment of a large frame
/// repeats the headers.
pub(crate) fn length(bytes: &[u8]) -> usize {
    let (frames, headers) = frames_and_headers(bytes);
    bytes.len().saturating_sub(OFFLOAD_HEADER) + (frames - 1) * headers
}

/// Returns the number of frames on the wire, and the length of the headers that they repeat.
fn frames_and_headers(bytes: &[u8]) -> (usize, usize) {
    let frame = bytes.get(OFFLOAD_HEADER..).unwrap_or_default();
    let Some(OffloadHeader {
        segment,
        start,
        offset,
        ..
    }) = OffloadHeader::parse(bytes).filter(|offload| offload.segment > 0)
    else {
        return (1, 0);
    };
    // The checksum's offset tells TCP from UDP without parsing the IP headers.
    let transport = match frame.get(start + TCP_LENGTH) {
        Some(byte) if offset == TCP_CHECKSUM => usize::from(byte >> 4) * 4,
        _ => UDP_HEADER,
    };
    let headers = (start + transport).min(frame.len());
    let segments = (frame.len() - headers).div_ceil(segment).max(1);
    (segments, headers)
}

/// Flips one bit of a frame. A pending checksum is completed first, as it would otherwise hide the
/// damage. The hardware addresses stay intact: a virtual link has no frame check, so a bridge would
/// learn a wrong sender, or deliver the frame to another node.
///
/// Returns `None` for a large segment, whose checksums the interface computes later. Such a segment
/// is dropped here, just as the receiver would drop a corrupted one.
pub(crate) fn damaged(mut bytes: Vec<u8>, corruption: Corruption) -> Option<Vec<u8>> {
    let OffloadHeader {
        needs_checksum,
        segment,
        ..
    } = OffloadHeader::parse(&bytes)?;
    if segment > 0 {
        return None;
    }
    if needs_checksum {
        complete(&mut bytes)?;
    }
    let frame = bytes
        .get_mut(OFFLOAD_HEADER + HARDWARE_ADDRESSES..)
        .filter(|frame| !frame.is_empty())?;
    let index = corruption.byte as usize % frame.len();
    frame[index] ^= 1 << corruption.bit;
    Some(bytes)
}

/// Completes the pending checksum of a packet inside a tunnel. A network card might not find it
/// behind the outer headers, and a packet socket cannot tell the card where it is.
pub(crate) fn complete_inner(bytes: &mut [u8], link_layer: LinkLayer) {
    if has_inner_checksum(bytes, link_layer) == Some(true) {
        let _ = complete(bytes);
    }
}

/// Returns `Some(true)` if a pending checksum does not start directly after the first IP header.
/// Returns `None` unless the bytes are a single IP frame with a pending checksum.
fn has_inner_checksum(bytes: &[u8], link_layer: LinkLayer) -> Option<bool> {
    let offload = OffloadHeader::parse(bytes)
        .filter(|offload| offload.needs_checksum && offload.large.is_none())?;
    let frame = bytes.get(OFFLOAD_HEADER..)?;
    let network = frame_parser::network(frame, link_layer)?;
    let first = *frame.get(network)?;
    let header = if first >> 4 == 4 {
        usize::from(first & 0x0f) * 4
    } else {
        IPV6_HEADER
    };
    Some(offload.start != network + header)
}

/// Completes the checksum of a single frame. Returns `None` if the frame is too short.
fn complete(bytes: &mut [u8]) -> Option<()> {
    let OffloadHeader { start, offset, .. } = OffloadHeader::parse(bytes)?;
    let sum = checksum(bytes.get(OFFLOAD_HEADER + start..)?);
    *bytes
        .get_mut(OFFLOAD_HEADER + start + offset..)?
        .first_chunk_mut()? = sum.to_be_bytes();
    offload_header::complete(bytes);
    Some(())
}

fn checksum(bytes: &[u8]) -> u16 {
    let words = bytes.chunks(2).map(|pair| {
        u64::from(u16::from_be_bytes([
            pair[0],
            pair.get(1).copied().unwrap_or(0),
        ]))
    });
    match fold(words.sum()) {
        0xffff => 0xffff,
        sum => !sum,
    }
}

impl SchedulablePacket for Packet {
    fn length(&self) -> usize {
        length(self.bytes())
    }

    fn frames(&self) -> usize {
        frames_and_headers(self.bytes()).0
    }

    fn separable_frames(&self, link_layer: LinkLayer) -> usize {
        LargeSegment::parse(self.bytes(), link_layer).map_or(1, |segment| segment.frames())
    }

    fn part(&self, first: usize, count: usize, link_layer: LinkLayer) -> Option<(Self, usize)> {
        let part = Self::Copied(LargeSegment::parse(self.bytes(), link_layer)?.part(first, count));
        let size = part.size();
        Some((part, size))
    }

    fn tcp_segment(&self, link_layer: LinkLayer) -> Option<TcpSegment<'_>> {
        TcpSegment::parse(self.frame(), link_layer)
    }

    fn copy(&self) -> Self {
        Self::Copied(self.bytes().into())
    }

    fn mark(&mut self, link_layer: LinkLayer) -> bool {
        let frame = self.bytes_mut().get_mut(OFFLOAD_HEADER..);
        frame.is_some_and(|frame| frame_parser::mark_congestion(frame, link_layer))
    }

    fn copy_for(&self, receiver: &Neighbour) -> Self {
        let mut copy = self.copy();
        receiver.address_frame(&mut copy.bytes_mut()[OFFLOAD_HEADER..]);
        copy
    }

    fn damaged(self, corruption: Corruption) -> Option<Self> {
        Some(Self::Copied(
            damaged(self.bytes().to_vec(), corruption)?.into(),
        ))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    fn packet(header: [u8; 2], segment: u16, start: u16, offset: u16, frame: &[u8]) -> Vec<u8> {
        let words = [0, segment, start, offset]
            .into_iter()
            .flat_map(u16::to_ne_bytes);
        header
            .into_iter()
            .chain(words)
            .chain(frame.iter().copied())
            .collect()
    }

    #[test]
    fn wire_length_includes_headers_of_each_segment() {
        let mut frame = vec![0; 54 + 3_000];
        frame[34 + 12] = 0x50;
        let found = length(&packet([1, 1], 1_400, 34, 16, &frame));
        assert_eq!(found, 3_054 + 2 * 54, "three segments");
        assert_eq!(length(&packet([1, 0], 0, 34, 16, &frame)), 3_054);
        let found = length(&packet([1, 5], 1_000, 34, 6, &frame[..42 + 2_000]));
        assert_eq!(found, 2_042 + 42, "two datagrams");
    }

    #[test]
    fn corrupted_large_segment_is_dropped() {
        let found = damaged(
            packet([1, 1], 1_400, 34, 16, &[0; 2_000]),
            Corruption { byte: 0, bit: 0 },
        );
        assert_eq!(found, None);
    }

    #[test]
    fn completes_checksums_inside_tunnels() {
        let mut frame = vec![0; 120];
        (frame[12], frame[14]) = (8, 0x45);
        for (start, flags) in [(34, 1), (84, 0)] {
            let mut bytes = packet([1, 0], 0, start, 16, &frame);
            complete_inner(&mut bytes, LinkLayer::Ethernet);
            let index = OFFLOAD_HEADER + usize::from(start) + 16;
            let found = (bytes[0], bytes[index] == 0xff);
            assert_eq!(found, (flags, flags == 0), "{start}");
        }
    }

    proptest! {
        #[test]
        fn corruption_completes_checksum_then_flips_one_bit(
            frame in prop::collection::vec(any::<u8>(), 60..200), byte in any::<u32>(), bit in 0u8..8,
        ) {
            let whole = packet([1, 0], 0, 34, 6, &frame);
            let found = damaged(whole, Corruption { byte, bit }).unwrap();
            prop_assert_eq!(found[0], 0, "the checksum is no longer pending");
            let index = 12 + byte as usize % (frame.len() - 12);
            let mut restored = found[OFFLOAD_HEADER..].to_vec();
            restored[index] ^= 1 << bit;
            prop_assert_eq!(&restored[..40], &frame[..40]);
            prop_assert_eq!(&restored[42..], &frame[42..]);
            // The sum includes the finished checksum in place of its seed, so a receiver's sum
            // equals the seed.
            let seed = u16::from_be_bytes([frame[40], frame[41]]);
            restored[40..42].copy_from_slice(&[0, 0]);
            let rest = checksum(&restored[34..]);
            let sum = u32::from(!rest) + u32::from(seed);
            let folded = (sum & 0xffff) + (sum >> 16);
            let finished = u16::from_be_bytes([found[OFFLOAD_HEADER + 40], found[OFFLOAD_HEADER + 41]]);
            if !(40..42).contains(&index) && finished != 0xffff {
                prop_assert_eq!(u32::from(!finished), folded);
            }
        }
    }
}
