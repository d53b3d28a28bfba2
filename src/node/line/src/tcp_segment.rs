//! Reads the sequence numbers, flags and data of a TCP segment. Performs no I/O.

use super::frame_parser::{self, FIN, IPV6_HEADER, LinkLayer, Ports, SYN, field};

const RST: u8 = 0x04;
const ACK: u8 = 0x10;

/// A position in a TCP stream, which wraps around.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Sequence(pub(crate) u32);

impl Sequence {
    /// Returns the number of bytes from `earlier` to this position, or `None` if it is later.
    pub(crate) fn since(self, earlier: Self) -> Option<usize> {
        usize::try_from(self.0.wrapping_sub(earlier.0).cast_signed()).ok()
    }

    #[allow(clippy::cast_possible_truncation)] // Positions wrap around.
    pub(crate) const fn plus(self, bytes: usize) -> Self {
        Self(self.0.wrapping_add(bytes as u32))
    }
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct TcpSegment<'a> {
    pub(crate) ports: Ports,
    pub(crate) start: Sequence,
    pub(crate) acknowledged: Sequence,
    pub(crate) data: &'a [u8],
    flags: u8,
}

impl<'a> TcpSegment<'a> {
    /// Parses a frame that has a whole TCP segment directly behind its IP header. Returns `None` if
    /// it is truncated.
    pub(crate) fn parse(frame: &'a [u8], link_layer: LinkLayer) -> Option<Self> {
        let packet = frame.get(frame_parser::network(frame, link_layer)?..)?;
        let first = packet.first()?;
        let (header, length) = match (first >> 4, u16::from_be_bytes(field(packet, 4)?)) {
            (4, _) => (
                usize::from(first & 0x0f) * 4,
                usize::from(u16::from_be_bytes(field(packet, 2)?)),
            ),
            (_, 0) => (IPV6_HEADER, 0),
            (_, payload) => (IPV6_HEADER, IPV6_HEADER + usize::from(payload)),
        };
        // The length excludes the padding of a short frame, and is 0 if it exceeds its field.
        let segment = packet.get(header..if length == 0 { packet.len() } else { length })?;

        let [words, flags] = field(segment, 12)?;
        Some(Self {
            ports: frame_parser::ports(segment, 0)?,
            start: Sequence(u32::from_be_bytes(field(segment, 4)?)),
            acknowledged: Sequence(u32::from_be_bytes(field(segment, 8)?)),
            data: segment.get(usize::from(words >> 4) * 4..)?,
            flags,
        })
    }

    /// Returns the position after the data and the FIN, if any.
    pub(crate) fn end(&self) -> Sequence {
        self.start
            .plus(self.data.len() + usize::from(self.flags & FIN != 0))
    }

    pub(crate) const fn opens(&self) -> bool {
        self.flags & SYN != 0
    }

    pub(crate) const fn acknowledges(&self) -> bool {
        self.flags & ACK != 0
    }

    pub(crate) const fn resets(&self) -> bool {
        self.flags & RST != 0
    }
}
