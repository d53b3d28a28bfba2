//! [`Link`]: a rate limit with a bounded queue.

use std::fmt;
use std::str::FromStr;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use super::impairment::MIN_RATE;
use super::queue::{self, QueueSettingsError, WrittenQueue};
use super::{Aspect, ImpairmentError};
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_core::units::{Rate, Span, Unit, scaled_decimal};

/// Size of a full Ethernet frame, in bytes.
const FRAME: u64 = 1_514;

/// Minimum downlink rate. The kernel's token bucket must fit a whole packet, and holds at most four
/// seconds' worth of tokens.
pub(crate) const MIN_DOWNLINK_RATE: Rate = Rate::from_bits_per_second(8_000);

/// Queue capacity of a rate-limited link, excluding the packet being sent.
///
/// A value may also be a handle for [`QueueSettings`](crate::QueueSettings). Call
/// [`size`](Self::size) before matching on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "WrittenQueue", into = "WrittenQueue")]
pub enum Queue {
    /// Maximum waiting time of a packet.
    Time(Span),
    /// Maximum number of packets, counted as they appear on the wire.
    Packets(u32),
    Bytes(u64),
}

/// A node's rate-limited uplink or downlink, which all of its paths share.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Link {
    pub rate: Rate,
    pub queue: Queue,
}

/// A rate limit on the combined traffic that a node receives from the other nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Downlink {
    pub link: Link,
    /// Addresses and networks of the nodes whose traffic passes through the downlink.
    pub senders: Vec<IpNet>,
}

impl Downlink {
    /// Creates the downlink of `nodes[to]`, with all other nodes as senders.
    pub fn new(link: Link, nodes: &[Node], to: NodeIndex) -> Self {
        let mut senders: Vec<IpNet> = nodes
            .iter()
            .enumerate()
            .filter(|(index, _)| *index != to)
            .flat_map(|(_, node)| node.prefixes())
            .collect();
        senders.sort_unstable();
        senders.dedup();
        Self { link, senders }
    }

    #[doc(hidden)]
    #[deprecated(since = "0.3.0", note = "renamed to `new`")]
    pub fn of(link: Link, nodes: &[Node], to: NodeIndex) -> Self {
        Self::new(link, nodes, to)
    }
}

/// Parameters of the kernel's token bucket for a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bucket {
    pub rate: Rate,
    /// Queue size in bytes.
    pub limit: u32,
}

impl Bucket {
    /// Converts a link into a token bucket, which counts bytes.
    ///
    /// Packet limits assume full frames. Time limits get one extra frame, since they bound only the
    /// wait before a packet is sent.
    pub fn from_link(link: Link) -> Self {
        let capacity = match link.queue.size() {
            Queue::Time(_) => link.room().saturating_add(FRAME),
            Queue::Packets(packets) => u64::from(packets) * FRAME,
            Queue::Bytes(bytes) => bytes,
        };
        Self {
            rate: Rate::from_bits_per_second(8 * link.rate.bytes_per_second()),
            limit: u32::try_from(capacity.max(FRAME)).unwrap_or(u32::MAX),
        }
    }

    #[doc(hidden)]
    #[deprecated(since = "0.3.0", note = "renamed to `from_link`")]
    pub fn of(link: Link) -> Self {
        Self::from_link(link)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(transparent)]
pub struct QueueError(QueueErrorKind);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
enum QueueErrorKind {
    #[error(
        "`{0}` is not a queue; write a time such as 50ms, packets such as 100, bytes such as 150kB, or codel, fq_codel or pie"
    )]
    Size(String),
    #[error(transparent)]
    Settings(QueueSettingsError),
    #[error("{0}")]
    Field(String),
}

impl QueueError {
    /// Wraps an error in a rule field other than the queue. Adding a variant to the public
    /// `TraceProblem` enum would be a breaking change, and this is the only extensible type that it
    /// contains.
    pub(crate) fn from_field_error(message: String) -> Self {
        Self(QueueErrorKind::Field(message))
    }
}

impl Link {
    /// Validates the link's rate and returns the link unchanged.
    pub fn checked(self) -> Result<Self, ImpairmentError> {
        let Self { rate, .. } = self;
        if rate < MIN_RATE {
            return Err(ImpairmentError::TooSlow { rate });
        }
        Ok(self)
    }

    /// Like [`Self::checked`], but for a downlink, whose queue is the kernel's `tbf`.
    pub(crate) fn checked_as_downlink(self) -> Result<Self, ImpairmentError> {
        if self.queue != self.queue.size() {
            return Err(ImpairmentError::Needs {
                aspect: Aspect::Rate,
                what: "`down` has only tail drop; a queue discipline",
                needed: "`up`, or the `rate` of a path",
            });
        }
        self.checked()
    }

    /// Returns the maximum queueing delay, assuming full-size packets.
    pub fn longest_wait(self) -> Span {
        let Self { rate, queue } = self;
        let bytes = match queue.size() {
            Queue::Time(span) => return span,
            Queue::Packets(packets) => u64::from(packets) * FRAME,
            Queue::Bytes(bytes) => bytes,
        };
        let ns = u128::from(bytes) * 1_000_000_000 / u128::from(rate.bytes_per_second().max(1));
        Span::from_nanos(u64::try_from(ns).unwrap_or(u64::MAX))
    }

    /// Returns the queue size in bytes.
    pub fn room(self) -> u64 {
        let bytes = u128::from(self.rate.bytes_per_second());
        let room = bytes * u128::from(self.longest_wait().as_nanos()) / 1_000_000_000;
        u64::try_from(room).unwrap_or(u64::MAX)
    }
}

impl Queue {
    /// Default queue of an access link.
    pub const DEFAULT: Self = Self::Time(Span::from_millis(100));

    pub(super) fn parse_size(text: &str) -> Option<Self> {
        let Some(end) = text.find(char::is_alphabetic) else {
            return text.parse().ok().map(Self::Packets);
        };
        match Unit::from_name(&text[end..]) {
            Some(Unit::Bytes(scale)) => scaled_decimal(text[..end].trim_end(), scale)
                .and_then(|bytes| u64::try_from(bytes).ok())
                .map(Self::from_bytes),
            _ => text.parse().ok().map(Self::Time),
        }
    }

    /// Returns `true` if the queue has zero capacity, so packets are dropped while the link is
    /// busy.
    pub fn is_empty(self) -> bool {
        matches!(
            self.size(),
            Self::Time(Span::ZERO) | Self::Packets(0) | Self::Bytes(0)
        )
    }
}

impl fmt::Display for Queue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(settings) = self.interned() {
            return write!(f, "{settings}");
        }
        match self {
            Self::Time(span) => write!(f, "{span}"),
            Self::Packets(packets) => write!(f, "{packets}"),
            Self::Bytes(bytes) if bytes.is_multiple_of(1_000) => write!(f, "{}kB", bytes / 1_000),
            Self::Bytes(bytes) => write!(f, "{bytes}B"),
        }
    }
}

impl FromStr for Queue {
    type Err = QueueError;

    fn from_str(text: &str) -> Result<Self, QueueError> {
        let text = text.trim();
        let queue = if queue::is_discipline(text) {
            queue::parse(text).map_err(QueueErrorKind::Settings)
        } else {
            Self::parse_size(text).ok_or_else(|| QueueErrorKind::Size(text.to_owned()))
        };
        queue.map_err(QueueError)
    }
}

impl fmt::Display for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} queue {}", self.rate, self.queue)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn bucket_limit(queue: &str) -> u32 {
        let link = Link {
            rate: "8mbit".parse().unwrap(),
            queue: queue.parse().unwrap(),
        };
        Bucket::from_link(link).limit
    }

    #[test]
    fn bucket_limit_follows_queue_size() {
        assert_eq!(bucket_limit("50ms"), 50_000 + 1_514);
        assert_eq!(
            (bucket_limit("10"), bucket_limit("150kB")),
            (15_140, 150_000)
        );
        assert_eq!(
            (
                bucket_limit("0ms"),
                bucket_limit("0"),
                bucket_limit("99999s")
            ),
            (1_514, 1_514, u32::MAX)
        );
    }

    #[test]
    fn parses_queue_sizes() {
        for (text, queue, shown) in [
            ("50ms", Queue::Time(Span::from_millis(50)), "50ms"),
            ("0.5s", Queue::Time(Span::from_millis(500)), "500ms"),
            ("100", Queue::Packets(100), "100"),
            ("150kB", Queue::Bytes(150_000), "150kB"),
            ("1.5 MB", Queue::Bytes(1_500_000), "1500kB"),
            ("1514B", Queue::Bytes(1_514), "1514B"),
        ] {
            let read: Queue = text.parse().unwrap();
            assert_eq!((read, read.to_string().as_str()), (queue, shown));
            assert_eq!(read.to_string().parse(), Ok(queue));
        }
        for text in ["", "-5", "1.5", "100 packets", "150kbit", "kB", "-1ms"] {
            let error = text.parse::<Queue>().unwrap_err().to_string();
            assert!(error.contains("is not a queue; write a time"), "{error}");
        }
    }
}
