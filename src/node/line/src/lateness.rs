//! Measures how late packets leave a line, and tells overload from noise. Performs no I/O.

use std::iter::Sum;
use std::ops::Add;

use serde::{Deserialize, Serialize};

use crate::cpu_priority::CpuPriority;
use crate::monotonic_time::MonotonicTime;
use longhaul_core::units::Span;

/// Packets that leave more than this long after their due time are counted as late.
pub(crate) const LATE: Span = Span::from_millis(1);
/// Minimum duration and size of a window. Windows are judged separately, so that a long run neither
/// hides an overload nor adds up noise to one.
const WINDOW: Span = Span::from_secs(2);
const WINDOW_PACKETS: u64 = 50;
/// Minimum number and share of late packets in an overloaded window.
const MIN_LATE_PACKETS: u64 = 20;
const MIN_LATE_PERCENT: u64 = 10;
/// The late packets of an overloaded window were due in at least `MIN_LATE_SLOTS` separate periods
/// of this length, which a short stall does not cover.
const SLOT: Span = Span::from_millis(100);
const MIN_LATE_SLOTS: u64 = 5;

/// The packets that one or more lines have sent late, or dropped from overload.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Lateness {
    /// Packets that have left, on time or not.
    pub packets: u64,
    /// Packets that left more than a millisecond late.
    pub late: u64,
    /// Total lateness of the late packets. Nanoseconds could overflow within days.
    pub total_micros: u64,
    pub max: Span,
    /// Number of overloaded windows.
    pub overloads: u64,
    /// Packets dropped because the receive buffer or the line's memory was full.
    pub dropped: u64,
    /// Number of tenths of a second in which a node's TCP senders were slowed down.
    #[serde(skip_serializing_if = "is_zero")]
    pub slowed: u64,
    /// The lowest priority among the lines.
    pub priority: Option<CpuPriority>,
}

#[allow(clippy::trivially_copy_pass_by_ref)] // Serde passes a reference.
fn is_zero(count: &u64) -> bool {
    *count == 0
}

impl Lateness {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the mean lateness of the late packets.
    pub fn mean(&self) -> Span {
        Span::from_nanos((self.total_micros / self.late.max(1)).saturating_mul(1_000))
    }

    /// Adds the lateness of another `stage` that the same packets pass.
    ///
    /// Packets are not followed through the stages, so `late` is a lower bound and `max` an upper
    /// one.
    #[must_use]
    pub fn in_series(self, stage: Self) -> Self {
        Self {
            packets: self.packets.max(stage.packets),
            late: self.late.max(stage.late),
            max: self.max + stage.max,
            ..self + stage
        }
    }

    /// Returns the increase since `before`. Its `max` is an upper bound, as it may be older.
    #[must_use]
    pub fn since(self, before: Self) -> Self {
        let late = self.late.saturating_sub(before.late);
        Self {
            packets: self.packets.saturating_sub(before.packets),
            late,
            total_micros: self.total_micros.saturating_sub(before.total_micros),
            max: if late > 0 { self.max } else { Span::ZERO },
            overloads: self.overloads.saturating_sub(before.overloads),
            dropped: self.dropped.saturating_sub(before.dropped),
            slowed: self.slowed.saturating_sub(before.slowed),
            priority: self.priority,
        }
    }
}

impl Add for Lateness {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            packets: self.packets.saturating_add(other.packets),
            late: self.late.saturating_add(other.late),
            total_micros: self.total_micros.saturating_add(other.total_micros),
            max: self.max.max(other.max),
            overloads: self.overloads.saturating_add(other.overloads),
            dropped: self.dropped.saturating_add(other.dropped),
            slowed: self.slowed.saturating_add(other.slowed),
            priority: self.priority.into_iter().chain(other.priority).min(),
        }
    }
}

impl Sum for Lateness {
    fn sum<I: Iterator<Item = Self>>(parts: I) -> Self {
        parts.fold(Self::default(), Add::add)
    }
}

#[derive(Debug, Default)]
struct Window {
    end: MonotonicTime,
    packets: u64,
    late: u64,
    total: Span,
    late_slots: u64,
    slot_end: MonotonicTime,
    is_counted: bool,
}

impl Window {
    fn add_late(&mut self, due: MonotonicTime, lateness: Span) {
        self.late += 1;
        self.total = self.total + lateness;
        if due >= self.slot_end {
            self.late_slots += 1;
            self.slot_end = due.plus(SLOT);
        }
    }

    fn is_overloaded(&self) -> bool {
        // The last condition averages over all packets, so that a minority that is only just late
        // does not count as an overload.
        self.late >= MIN_LATE_PACKETS
            && self.late_slots >= MIN_LATE_SLOTS
            && self.late * 100 >= self.packets * MIN_LATE_PERCENT
            && self.total.as_nanos() > self.packets * LATE.as_nanos()
    }
}

#[derive(Debug, Default)]
pub(crate) struct LatenessMeter {
    counts: Lateness,
    window: Window,
}

impl LatenessMeter {
    /// Counts a packet that was `due` and leaves `now`.
    pub(crate) fn record(&mut self, due: MonotonicTime, now: MonotonicTime) {
        let Self { counts, window } = self;
        // Windows follow the due times, as all packets that a stall has held up leave at once.
        if window.packets == 0 || (due >= window.end && window.packets >= WINDOW_PACKETS) {
            *window = Window {
                end: due.plus(WINDOW),
                ..Window::default()
            };
        }
        counts.packets += 1;
        window.packets += 1;
        let lateness = now.since(due);
        if lateness <= LATE {
            return;
        }
        counts.late += 1;
        counts.total_micros += lateness.as_nanos() / 1_000;
        counts.max = counts.max.max(lateness);
        window.add_late(due, lateness);
        if !window.is_counted && window.is_overloaded() {
            window.is_counted = true;
            counts.overloads += 1;
        }
    }

    /// Returns the counts since the last call.
    pub(crate) fn take(&mut self) -> Lateness {
        std::mem::take(&mut self.counts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends packets at an interval. `lateness` maps due times to lateness, both in milliseconds.
    fn measure(seconds: u64, interval_ms: usize, lateness: impl Fn(u64) -> u64) -> Lateness {
        let mut meter = LatenessMeter::default();
        for millis in (0..seconds * 1_000).step_by(interval_ms) {
            let due = MonotonicTime::START.plus(Span::from_millis(millis));
            meter.record(due, due.plus(Span::from_millis(lateness(millis))));
        }
        meter.take()
    }

    #[test]
    fn stalls_and_noise_are_no_overload() {
        let pings = measure(4, 200, |due| 3_000_u64.saturating_sub(due));
        assert_eq!((pings.packets, pings.late, pings.overloads), (20, 15, 0));
        assert_eq!(pings.max, Span::from_secs(3));
        assert_eq!(pings.mean(), Span::from_millis(1_600));
        let stalls = measure(600, 5, |due| 300_u64.saturating_sub(due % 10_000));
        assert_eq!((stalls.late, stalls.overloads), (3_600, 0));
        let noise = measure(60, 1, |due| 3 * u64::from(due % 5 == 4));
        assert_eq!((noise.late, noise.overloads), (12_000, 0));
    }

    #[test]
    fn short_overload_counts_in_a_long_run() {
        let busy = 1_800_700..1_805_700;
        let hour = measure(3_600, 20, |due| 30 * u64::from(busy.contains(&due)));
        assert_eq!((hour.late, hour.overloads), (250, 3));
    }

    #[test]
    fn lasting_lateness_of_sparse_traffic_is_an_overload() {
        assert_eq!(measure(30, 1_000, |_| 10).overloads, 1);
    }

    #[test]
    fn lateness_of_stages_adds_up_for_each_packet() {
        let [line, bridge] = [3, 10].map(|late_ms| {
            let mut meter = LatenessMeter::default();
            let due = MonotonicTime::START;
            meter.record(due, due);
            meter.record(due, due.plus(Span::from_millis(late_ms)));
            meter.take()
        });
        let total = line.in_series(bridge);
        assert_eq!((total.packets, total.late), (2, 1));
        assert_eq!([total.mean(), total.max], [Span::from_millis(13); 2]);
    }
}
