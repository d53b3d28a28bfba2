//! Counters of links, in total and over time.

use serde::{Deserialize, Serialize};

use crate::monotonic_time::MonotonicTime;
use longhaul_core::units::Span;

/// Maximum number of intervals in a history. Beyond it, their length doubles.
const MAX_INTERVALS: u64 = 512;

/// The traffic of one direction of a link during some time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkLoad {
    /// Packets that passed the queue.
    pub packets: u64,
    /// Their length as Ethernet frames.
    pub bytes: u64,
    /// Packets dropped by the link's configured loss.
    pub lost: u64,
    pub queue_drops: u64,
    /// The part of `queue_drops` that a queue discipline dropped before its queue was full.
    pub early_drops: u64,
    /// Packets dropped because the link had failed.
    pub failure_drops: u64,
    /// Packets that a queue discipline marked with ECN.
    pub marks: u64,
    /// The sum of the times for which `packets` waited in the queue.
    pub total_wait: Span,
    pub longest_wait: Span,
    /// The time that the link took to transmit `packets`; zero without a rate.
    pub busy: Span,
}

impl LinkLoad {
    /// Adds the traffic of another period.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self {
            packets: self.packets + other.packets,
            bytes: self.bytes + other.bytes,
            lost: self.lost + other.lost,
            queue_drops: self.queue_drops + other.queue_drops,
            early_drops: self.early_drops + other.early_drops,
            failure_drops: self.failure_drops + other.failure_drops,
            marks: self.marks + other.marks,
            total_wait: self.total_wait + other.total_wait,
            longest_wait: self.longest_wait.max(other.longest_wait),
            busy: self.busy + other.busy,
        }
    }

    /// Returns the mean time in the queue, or `None` without packets.
    pub fn mean_wait(&self) -> Option<Span> {
        self.total_wait
            .as_nanos()
            .checked_div(self.packets)
            .map(Span::from_nanos)
    }
}

/// The use of one direction of a link.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkUsage {
    pub link: String,
    pub from: String,
    pub to: String,
    /// The traffic since the link first appeared in the lab.
    pub total: LinkLoad,
    /// The time for which a packet would wait now.
    pub wait: Span,
    /// The length of each interval of `history`.
    pub step: Span,
    /// The traffic since recording began. The last interval is incomplete.
    pub history: Vec<LinkLoad>,
}

/// The load of a link in consecutive intervals, of which number `i` begins at `start + i * step`.
/// Merging neighbours and doubling `step` bounds the memory without losing any count.
#[derive(Debug, Clone)]
pub(super) struct UsageHistory {
    start: MonotonicTime,
    step: Span,
    intervals: Vec<LinkLoad>,
}

impl UsageHistory {
    pub(super) fn new(start: MonotonicTime, step: Span) -> Self {
        Self {
            start,
            step: step.max(Span::from_nanos(1)),
            intervals: Vec::new(),
        }
    }

    /// Returns the interval that contains `now`.
    pub(super) fn interval(&mut self, now: MonotonicTime) -> &mut LinkLoad {
        let elapsed = now.since(self.start).as_nanos();
        while elapsed / self.step.as_nanos() >= MAX_INTERVALS {
            self.step = self.step + self.step;
            let pairs = self.intervals.chunks(2);
            self.intervals = pairs
                .map(|pair| {
                    pair.iter()
                        .copied()
                        .fold(LinkLoad::default(), LinkLoad::and)
                })
                .collect();
        }
        let index = usize::try_from(elapsed / self.step.as_nanos()).unwrap_or(0);
        if index >= self.intervals.len() {
            self.intervals.resize(index + 1, LinkLoad::default());
        }
        &mut self.intervals[index]
    }

    pub(super) fn into_parts(self) -> (Span, Vec<LinkLoad>) {
        (self.step, self.intervals)
    }
}
