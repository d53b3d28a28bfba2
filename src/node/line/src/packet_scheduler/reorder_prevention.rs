//! Keeps a shorter delay from reordering packets, without flattening jitter. Performs no I/O.

use crate::monotonic_time::MonotonicTime;

/// A lower bound for times, which rises only when the path table is replaced. Between
/// replacements, packets may therefore be offered out of order.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct TimeLowerBound {
    bound: MonotonicTime,
    latest: MonotonicTime,
}

impl TimeLowerBound {
    pub(super) fn bound(self) -> MonotonicTime {
        self.bound
    }

    /// Returns `time`, or the bound if that is later, and remembers the result.
    pub(super) fn raise(&mut self, time: MonotonicTime) -> MonotonicTime {
        let time = time.max(self.bound);
        self.latest = self.latest.max(time);
        time
    }

    fn inherit(&mut self, previous: Self) {
        self.bound = self.bound.max(previous.bound).max(previous.latest);
    }
}

/// The lower bounds of one selector's packets.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct OrderingBounds {
    /// For due times before jitter.
    pub(super) nominal: TimeLowerBound,
    /// For final due times. Only packets that keep their order raise it.
    pub(super) due: TimeLowerBound,
    /// The latest due time of any packet so far.
    pub(super) last_due: MonotonicTime,
}

impl OrderingBounds {
    pub(super) fn inherit(&mut self, previous: Self) {
        self.nominal.inherit(previous.nominal);
        self.due.inherit(previous.due);
        self.last_due = self.last_due.max(previous.last_due);
    }
}
