//! The offload header before each captured frame (`struct virtio_net_hdr`). Performs no I/O.

use super::packet_buffer::OFFLOAD_HEADER;

/// `VIRTIO_NET_HDR_F_NEEDS_CSUM`: the checksum is yet to be completed.
const NEEDS_CHECKSUM: u8 = 1;
/// `VIRTIO_NET_HDR_GSO_ECN`: the segment carries an ECN congestion flag.
const WITH_ECN: u8 = 0x80;

const ETHERNET_HEADER: u16 = 14;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SegmentKind {
    Tcp4,
    Tcp6,
    Udp,
}

impl SegmentKind {
    pub(crate) const COUNT: usize = 3;

    /// Converts the kernel's `gso_type`, without flags. Returns `None` for a single frame and for
    /// obsolete types.
    fn from_gso_type(number: u8) -> Option<Self> {
        match number {
            1 => Some(Self::Tcp4),
            4 => Some(Self::Tcp6),
            5 => Some(Self::Udp),
            _ => None,
        }
    }
}

/// The work that is offloaded to the network card. Offsets are relative to the start of the frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct OffloadHeader {
    /// True if the checksum is still to be computed. It covers all bytes from `start` on and is
    /// stored at `start + offset`, which so far holds only the pseudo-header sum.
    pub(crate) needs_checksum: bool,
    /// The segmentation offload (GSO) type, or `None` for a single frame.
    pub(crate) large: Option<SegmentKind>,
    /// True if only the first frame after segmentation may carry the TCP CWR flag.
    pub(crate) ecn: bool,
    /// Payload size of each frame of a large segment; 0 for a single frame.
    pub(crate) segment: usize,
    pub(crate) start: usize,
    pub(crate) offset: usize,
}

impl OffloadHeader {
    /// Parses the header before a frame. Returns `None` if `bytes` is too short.
    pub(crate) fn parse(bytes: &[u8]) -> Option<Self> {
        let header: &[u8; OFFLOAD_HEADER] = bytes.first_chunk()?;
        let kind = header[1] & !WITH_ECN;
        Some(Self {
            needs_checksum: header[0] & NEEDS_CHECKSUM != 0,
            large: SegmentKind::from_gso_type(kind),
            ecn: header[1] & WITH_ECN != 0,
            segment: if kind == 0 { 0 } else { read_u16(header, 4) },
            start: read_u16(header, 6),
            offset: read_u16(header, 8),
        })
    }
}

fn read_u16(header: &[u8; OFFLOAD_HEADER], offset: usize) -> usize {
    usize::from(u16::from_ne_bytes([header[offset], header[offset + 1]]))
}

/// Returns the header for a single frame with a pending checksum.
pub(crate) fn checksum_only(start: u16, offset: u16) -> [u8; OFFLOAD_HEADER] {
    let ([a, b], [c, d]) = (start.to_ne_bytes(), offset.to_ne_bytes());
    [NEEDS_CHECKSUM, 0, 0, 0, 0, 0, a, b, c, d]
}

/// Returns `header` with another length of the frame's headers. A captured length may include
/// payload, and the kernel refuses a frame that is shorter than it.
pub(crate) fn with_header_length(
    mut header: [u8; OFFLOAD_HEADER],
    length: u16,
) -> [u8; OFFLOAD_HEADER] {
    header[2..4].copy_from_slice(&length.to_ne_bytes());
    header
}

/// Strips the dummy Ethernet header that the capture program prepends on interfaces without link
/// headers, and returns the new start offset.
///
/// The dummy header begins with a zero byte, unlike any IP packet. The offload header is moved up
/// to the packet.
pub(crate) fn unframe(bytes: &mut [u8]) -> usize {
    let header = usize::from(ETHERNET_HEADER);
    if bytes.get(OFFLOAD_HEADER) != Some(&0) || bytes.len() < OFFLOAD_HEADER + header {
        return 0;
    }
    // Adjust the header length and the checksum start.
    for offset in [2, 6] {
        if let Some(short) = bytes[offset..].first_chunk_mut() {
            *short = u16::from_ne_bytes(*short)
                .saturating_sub(ETHERNET_HEADER)
                .to_ne_bytes();
        }
    }
    bytes.copy_within(..OFFLOAD_HEADER, header);
    header
}

pub(crate) fn complete(header: &mut [u8]) {
    if let Some(flags) = header.first_mut() {
        *flags &= !NEEDS_CHECKSUM;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header(start: u16) -> Vec<u8> {
        [
            &[1, 1][..],
            &[start + 20, 1_400, start, 16]
                .map(u16::to_ne_bytes)
                .concat(),
        ]
        .concat()
    }

    #[test]
    fn unframe_strips_dummy_header() {
        let packet = [0x45; 40];
        let mut framed = [&header(34), &[0; 12][..], &[8, 0], &packet].concat();
        assert_eq!(unframe(&mut framed), 14);
        let bare = [&header(20)[..], &packet].concat();
        assert_eq!(framed[14..], bare);
        assert_eq!(unframe(&mut bare.clone()), 0, "captured by a filter");
    }
}
