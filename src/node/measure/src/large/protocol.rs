//! The UDP messages between sender and sink. A datagram's first byte is its type.

use std::time::Duration;

/// A full-size datagram sent on its own.
pub(super) const SINGLE: u8 = 1;
/// A full-size datagram sent with segmentation offload.
pub(super) const SEGMENTED: u8 = 2;
/// A query for the counts of single and segmented datagrams.
pub(super) const QUERY: u8 = 3;
/// A throughput-test datagram that only fills the link's queue and is not measured.
pub(super) const FILLING: u8 = 4;
/// A throughput-test datagram that counts towards the measured rate.
pub(super) const COUNTED: u8 = 5;
/// A query for the statistics of a throughput test ([`ReceiverStats`]).
pub(super) const STREAM_QUERY: u8 = 6;

/// Interval at which queries are repeated.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// The receiver's statistics for a throughput test.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct ReceiverStats {
    pub(super) datagrams: u32,
    /// Time from the first to the last datagram.
    pub(super) micros: u32,
    pub(super) missed: u32,
}

impl ReceiverStats {
    pub(super) fn write(self) -> Vec<u8> {
        let numbers = [self.datagrams, self.micros, self.missed];
        numbers.into_iter().flat_map(u32::to_be_bytes).collect()
    }

    pub(super) fn read(reply: &[u8]) -> Option<Self> {
        Some(Self {
            datagrams: word(reply, 0)?,
            micros: word(reply, 1)?,
            missed: word(reply, 2)?,
        })
    }
}

/// Parses the reply to a [`QUERY`].
pub(super) fn read_counts(reply: &[u8]) -> Option<[u32; 2]> {
    Some([word(reply, 0)?, word(reply, 1)?])
}

fn word(bytes: &[u8], index: usize) -> Option<u32> {
    Some(u32::from_be_bytes(*bytes.get(4 * index..)?.first_chunk()?))
}
