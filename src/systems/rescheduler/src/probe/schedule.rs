//! The times at which probes may be sent. Performs no I/O.
//!
//! The calls that a probe causes inside an application look like those of its users, so the two are
//! separated by time. Every cycle of the wall clock has a slot for probes and a quiet one, and the
//! traffic agents count each slot separately. All versions must agree on this schedule.

use std::time::{Duration, UNIX_EPOCH};

use crate::time::Timestamp;

/// Seven does not divide a minute or an hour, so periodic jobs fall into both slots.
const CYCLE_MS: u64 = 7_000;
const PROBE_SLOT_MS: u64 = 3_000;

/// The unused time at both ends of a slot for probes. It allows for differences between clocks.
pub(crate) const GUARD: Duration = Duration::from_millis(250);

/// A slot, numbered from the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Slot(pub(crate) u64);

impl Slot {
    pub(crate) fn at(time: Timestamp) -> Self {
        let ms = u64::try_from(time.since(Timestamp(UNIX_EPOCH)).as_millis()).unwrap_or_default();
        Self(ms / CYCLE_MS * 2 + u64::from(ms % CYCLE_MS >= PROBE_SLOT_MS))
    }

    pub(crate) fn is_quiet(self) -> bool {
        self.0 % 2 == 1
    }

    pub(crate) fn start(self) -> Timestamp {
        let ms = self.0 / 2 * CYCLE_MS + self.0 % 2 * PROBE_SLOT_MS;
        Timestamp(UNIX_EPOCH) + Duration::from_millis(ms)
    }

    pub(crate) fn end(self) -> Timestamp {
        Self(self.0 + 1).start()
    }
}

/// The response time above which a probe does not fit into its slot.
pub(crate) const MAX_PROBE_TIME: Duration =
    Duration::from_millis(PROBE_SLOT_MS).saturating_sub(GUARD);

/// Returns the first time from `now` on at which a probe that takes `expected` may start. A probe
/// that fits into no slot starts at the beginning of the next one.
pub(crate) fn next_start(now: Timestamp, expected: Duration) -> Timestamp {
    let slot = Slot::at(now);
    let first = slot.start() + GUARD;
    if !slot.is_quiet() && (now <= first || now + expected + GUARD <= slot.end()) {
        return now.max(first);
    }
    // Odd slots are quiet, so the next slot for probes is the next even one.
    Slot(slot.0 / 2 * 2 + 2).start() + GUARD
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_fixtures::at;

    #[test]
    fn probes_stay_out_of_quiet_slots() {
        for (offset, length) in (0..7_000).zip([0, 40, 600, 2_400].into_iter().cycle()) {
            let now = at(0) + Duration::from_millis(offset);
            let length = Duration::from_millis(length);
            let start = next_start(now, length);
            assert!((now..now + Duration::from_secs(7)).contains(&start));
            let slot = Slot::at(start - GUARD);
            assert!(!slot.is_quiet() && start + length + GUARD <= slot.end());
        }
    }
}
