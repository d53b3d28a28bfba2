//! Decides when the senders of a node must be slowed down. Performs no I/O.

use crate::lateness::LATE;
use crate::monotonic_time::MonotonicTime;
use longhaul_core::units::Span;

/// The period in which packets are judged together. It follows the times at which they leave, so a
/// single stall spoils only one.
const SLOT: Span = Span::from_millis(100);
/// The number of packets in a slot below which the node does not cause the overload.
const MIN_PACKETS: u64 = 10;
/// The share of late packets from which a slot is late.
const MIN_LATE_PERCENT: u64 = 10;
/// The number of late slots among the last `HISTORY` from which the senders are slowed down.
const MIN_LATE_SLOTS: u32 = 4;
const HISTORY: u32 = 10;
/// The limit removes the lateness, so only a fall of the traffic can end it: by this factor, and
/// for this many slots.
const RELIEF_FACTOR: u64 = 4;
const RELIEF_SLOTS: u32 = 20;

#[derive(Debug, Clone, Copy)]
enum State {
    /// Holds a bit for each recent slot, which is set if the slot was late.
    Watching(u32),
    Limiting {
        /// The packets of the last slot before the limit.
        load: u64,
        calm_slots: u32,
    },
}

#[derive(Debug)]
pub(super) struct LimitPolicy {
    state: State,
    slot_end: MonotonicTime,
    packets: u64,
    late: u64,
}

impl LimitPolicy {
    pub(super) fn new() -> Self {
        Self {
            state: State::Watching(0),
            slot_end: MonotonicTime::START,
            packets: 0,
            late: 0,
        }
    }

    pub(super) fn is_limiting(&self) -> bool {
        matches!(self.state, State::Limiting { .. })
    }

    /// Returns the time at which to call [`advance`](Self::advance) even without packets.
    pub(super) fn next_check(&self) -> Option<MonotonicTime> {
        self.is_limiting().then_some(self.slot_end)
    }

    pub(super) fn count(&mut self, lateness: Span) {
        self.packets += 1;
        self.late += u64::from(lateness > LATE);
    }

    /// Judges the current slot if it is over. Returns `true` if so.
    pub(super) fn advance(&mut self, now: MonotonicTime) -> bool {
        if now < self.slot_end {
            return false;
        }
        let packets = std::mem::take(&mut self.packets);
        let late = std::mem::take(&mut self.late);
        let empty_slots = now.since(self.slot_end).as_nanos() / SLOT.as_nanos();
        self.slot_end = now.plus(SLOT);

        self.state = match self.state {
            State::Watching(history) => {
                let is_late = packets >= MIN_PACKETS && 100 * late >= MIN_LATE_PERCENT * packets;
                let history =
                    (history << 1 | u32::from(is_late)) << empty_slots.min(HISTORY.into());
                let history = history % (1 << HISTORY);
                if history.count_ones() < MIN_LATE_SLOTS {
                    State::Watching(history)
                } else {
                    State::Limiting {
                        load: packets,
                        calm_slots: 0,
                    }
                }
            }
            State::Limiting { load, .. } if packets >= MIN_PACKETS.max(load / RELIEF_FACTOR) => {
                State::Limiting {
                    load,
                    calm_slots: 0,
                }
            }
            State::Limiting { load, calm_slots } if calm_slots + 1 < RELIEF_SLOTS => {
                State::Limiting {
                    load,
                    calm_slots: calm_slots + 1,
                }
            }
            State::Limiting { .. } => State::Watching(0),
        };
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the milliseconds at which the limit begins or ends. `traffic` maps each millisecond
    /// to a number of packets and their lateness in milliseconds.
    fn changes(traffic: impl Fn(u64) -> (u64, u64)) -> Vec<u64> {
        let mut policy = LimitPolicy::new();
        let mut changes = Vec::new();
        for millis in 0..20_000 {
            let now = MonotonicTime::START.plus(Span::from_millis(millis));
            let (packets, lateness) = traffic(millis);
            let was_limiting = policy.is_limiting();
            if packets > 0 || policy.next_check().is_some() {
                policy.advance(now);
            }
            for _ in 0..packets {
                policy.count(Span::from_millis(lateness));
            }
            changes.extend((policy.is_limiting() != was_limiting).then_some(millis));
        }
        changes
    }

    #[test]
    fn limit_lasts_as_long_as_the_load() {
        for after in [0, 2] {
            let found = changes(|millis| match millis {
                ..1_000 => (10, 0),
                1_000..1_400 => (10, 5),
                1_400..9_000 => (7, 0),
                _ => (after, 0),
            });
            assert_eq!(found, [1_400, 11_000]);
        }
    }

    #[test]
    fn stalls_and_sparse_traffic_cause_no_limit() {
        let stalls = |millis| match millis % 1_000 {
            ..700 => (1, 0),
            999 => (300, 150),
            _ => (0, 0),
        };
        let pings = |millis| (u64::from(millis % 20 == 0), 30);
        assert_eq!([changes(stalls), changes(pings)], [[0; 0]; 2]);
    }
}
