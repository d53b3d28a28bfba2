//! Converts the kernel's real-time packet timestamps to the monotonic time used for timers.
//!
//! [`TimestampConverter`] is pure. It follows steps and slews of the real-time clock without
//! reordering timestamps.

use nix::time::{ClockId, clock_gettime};

use super::monotonic_time::MonotonicTime;
use longhaul_core::units::Span;

/// Maximum plausible age of a timestamp from before the last change of the clock offset. Older ones
/// precede a step, or come from another clock: before Linux 5.18, a packet can carry TCP's
/// monotonic departure time instead.
const MAX_STAMP_AGE: Span = Span::from_millis(1_000);
/// Time limit for reading the real-time and monotonic clocks. A slower reading was interrupted and
/// is retried.
const MAX_READING_TIME: Span = Span::from_nanos(1_000);
const TRIES: u32 = 8;
/// Changes in the clock offset below this many nanoseconds are ignored as measurement noise.
const NOISE_NS: u64 = 1_000;

/// A real-time timestamp in nanoseconds since the Unix epoch; zero if the kernel gave none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) struct WallTimestamp(u64);

impl WallTimestamp {
    pub(crate) const fn from_nanos(ns: u64) -> Self {
        Self(ns)
    }
}

/// A reading of the real-time clock, bracketed by two readings of the monotonic clock.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ClockReading {
    before: MonotonicTime,
    wall: WallTimestamp,
    after: MonotonicTime,
}

impl ClockReading {
    fn width(self) -> Span {
        self.after.since(self.before)
    }

    fn offset(self) -> i128 {
        let middle = u128::from(self.before.as_nanos()).midpoint(u128::from(self.after.as_nanos()));
        i128::from(self.wall.0) - i128::try_from(middle).unwrap_or(i128::MAX)
    }
}

/// Converts timestamps to monotonic time. Pure: clock readings and the current time are arguments.
#[derive(Debug)]
pub(crate) struct TimestampConverter {
    offset: i128,
    /// The time since which `offset` has not changed.
    stable_since: MonotonicTime,
    /// The latest time returned so far.
    latest: MonotonicTime,
    /// Lower bound on converted times. It is raised when the clock offset changes, so that packets
    /// stay in order.
    floor: MonotonicTime,
}

impl TimestampConverter {
    pub(crate) fn new(reading: ClockReading) -> Self {
        Self {
            offset: reading.offset(),
            stable_since: reading.before,
            latest: MonotonicTime::START,
            floor: MonotonicTime::START,
        }
    }

    pub(crate) fn update(&mut self, reading: ClockReading) {
        let offset = reading.offset();
        if offset.abs_diff(self.offset) > u128::from(NOISE_NS.max(reading.width().as_nanos())) {
            self.offset = offset;
            self.stable_since = reading.before;
            self.floor = self.latest;
        }
    }

    /// Converts `stamp` to monotonic time. Returns `now` if it is missing, in the future or
    /// implausibly old.
    pub(crate) fn moment(&mut self, stamp: WallTimestamp, now: MonotonicTime) -> MonotonicTime {
        let converted =
            u64::try_from(i128::from(stamp.0) - self.offset).map(MonotonicTime::from_nanos);
        let moment = match converted {
            Ok(moment) if (self.stable_since..=now).contains(&moment) => moment,
            Ok(moment) if moment <= now && now.since(moment) <= MAX_STAMP_AGE => moment,
            _ => now,
        };
        let moment = moment.max(self.floor);
        self.latest = self.latest.max(moment);
        moment
    }
}

pub(crate) fn now() -> MonotonicTime {
    MonotonicTime::from_nanos(nanos(ClockId::CLOCK_MONOTONIC))
}

/// Reads both clocks, retrying if the reading appears to have been interrupted.
pub(crate) fn read() -> ClockReading {
    let mut best = read_once();
    for _ in 1..TRIES {
        if best.width() <= MAX_READING_TIME {
            break;
        }
        let again = read_once();
        if again.width() < best.width() {
            best = again;
        }
    }
    best
}

fn read_once() -> ClockReading {
    let before = now();
    let wall = WallTimestamp(nanos(ClockId::CLOCK_REALTIME));
    ClockReading {
        before,
        wall,
        after: now(),
    }
}

fn nanos(clock: ClockId) -> u64 {
    // Both clocks exist on every Linux and do not run before their epoch.
    clock_gettime(clock).map_or(0, |time| {
        let seconds = u64::try_from(time.tv_sec()).unwrap_or(0);
        seconds * 1_000_000_000 + u64::try_from(time.tv_nsec()).unwrap_or(0)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Offset of the real-time clock from the monotonic clock.
    const AHEAD: u64 = 1_700_000_000_000_000_000;

    fn reading(at: u64, ahead: u64) -> ClockReading {
        ClockReading {
            before: MonotonicTime::from_nanos(at - 50),
            wall: WallTimestamp(at + ahead),
            after: MonotonicTime::from_nanos(at + 50),
        }
    }

    fn moment(converter: &mut TimestampConverter, stamp: u64, now: u64) -> u64 {
        converter
            .moment(WallTimestamp(stamp), MonotonicTime::from_nanos(now))
            .as_nanos()
    }

    const SECOND: u64 = 1_000_000_000;

    #[test]
    fn implausible_timestamps_use_current_time() {
        let mut converter = TimestampConverter::new(reading(100 * SECOND, AHEAD));
        let now = 200 * SECOND;
        for (stamp, expected) in [
            (now + AHEAD - 5, now - 5),
            (now + AHEAD, now),
            (now + AHEAD - SECOND, now - SECOND),
            (now + AHEAD - 100 * SECOND, now - 100 * SECOND),
            (now + AHEAD - 101 * SECOND, now),
            (now + AHEAD + 1, now),
            (0, now),
            (now - 5, now),
        ] {
            assert_eq!(moment(&mut converter, stamp, now), expected, "{stamp}");
        }
    }

    #[test]
    fn offset_change_preserves_order() {
        let now = 150 * SECOND + 500_000_000;
        let mut converter = TimestampConverter::new(reading(100 * SECOND, AHEAD));
        let first = moment(&mut converter, AHEAD + 150 * SECOND, now);
        converter.update(reading(now, AHEAD + 5_000));
        let second = moment(&mut converter, AHEAD + 150 * SECOND + 1_000, now);
        let third = moment(&mut converter, AHEAD + 150 * SECOND + 7_000, now);
        let found = (first, second, third);
        assert_eq!(found, (150 * SECOND, 150 * SECOND, 150 * SECOND + 2_000));
    }

    #[test]
    fn ignores_noise_but_follows_steps() {
        let mut converter = TimestampConverter::new(reading(100 * SECOND, AHEAD));
        converter.update(reading(101 * SECOND, AHEAD + 900));
        let found = moment(&mut converter, AHEAD + 101 * SECOND, 102 * SECOND);
        assert_eq!(found, 101 * SECOND);
        converter.update(reading(102 * SECOND, AHEAD - 3_600 * SECOND));
        let found = moment(&mut converter, AHEAD - 3_498 * SECOND, 103 * SECOND);
        assert_eq!(found, 102 * SECOND);
    }

    #[test]
    fn converts_real_clock_readings() {
        let mut converter = TimestampConverter::new(read());
        let wall = WallTimestamp(nanos(ClockId::CLOCK_REALTIME));
        let now = now();
        let moment = converter.moment(wall, now);
        assert!(now.since(moment) < MAX_STAMP_AGE);
    }
}
