//! [`AccessLink`]: a rate limit with a bounded queue.

use std::fmt;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use super::impairment::MIN_RATE;
use super::queue::DEFAULT_WAIT;
use super::{ImpairmentError, QueueConfig, QueueLimit};
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_core::units::{Rate, Span};

/// Size of a full Ethernet frame, in bytes.
pub(crate) const FRAME: u64 = 1_514;

/// Number of full frames that the default queue holds at any rate.
pub(crate) const MIN_DEFAULT_FRAMES: u64 = 4;

/// A node's rate-limited uplink or downlink, which all of its paths share.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AccessLink {
    pub rate: Rate,
    pub queue: QueueConfig,
}

/// A rate limit on the combined traffic that a node receives from the other nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Downlink {
    pub link: AccessLink,
    /// Addresses and networks of the nodes whose traffic passes through the downlink.
    pub senders: Vec<IpNet>,
}

impl Downlink {
    /// Creates the downlink of `nodes[to]`, with all other nodes as senders.
    pub fn new(link: AccessLink, nodes: &[Node], to: NodeIndex) -> Self {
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
}

impl AccessLink {
    /// Validates the link's rate and returns the link unchanged.
    pub fn checked(self) -> Result<Self, ImpairmentError> {
        let Self { rate, .. } = self;
        if rate < MIN_RATE {
            return Err(ImpairmentError::TooSlow { rate });
        }
        Ok(self)
    }

    /// Returns the queue, where the default one is long enough for a few packets.
    pub fn effective_queue(self) -> QueueConfig {
        if self.queue != QueueConfig::DEFAULT || self.rate < MIN_RATE {
            return self.queue;
        }
        let queue = QueueConfig::bytes(MIN_DEFAULT_FRAMES * FRAME);
        let wait = Self { queue, ..self }.longest_wait();
        QueueConfig::time(wait.max(DEFAULT_WAIT))
    }

    /// Returns the maximum queueing delay, assuming full-size packets.
    pub fn longest_wait(self) -> Span {
        let rate = self.rate;
        let bytes = match self.effective_queue().limit() {
            QueueLimit::Time(span) => return span,
            QueueLimit::Packets(packets) => u64::from(packets) * FRAME,
            QueueLimit::Bytes(bytes) => bytes,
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

impl fmt::Display for AccessLink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} queue {}", self.rate, self.queue)
    }
}
