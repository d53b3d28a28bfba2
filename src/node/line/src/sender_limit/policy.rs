//! Decides when the senders of a node must be slowed down. Performs no I/O.

use crate::lateness::LATE;
use crate::monotonic_time::MonotonicTime;
use longhaul_core::units::Span;

/// The period in which packets are judged together. It follows the times at which they leave, so a
/// single stall spoils only one.
const SLOT: Span = Span::from_millis(100);
/// The number of packets in a slot below which the node does not cause the overload.
const MIN_PACKETS: u64 = 10;
/// The share of late packets from which a slot is strained.
const MIN_LATE_PERCENT: u64 = 10;
/// The share of a slot that the thread must have waited for other lines. Lines per node fill the
/// CPUs and slow the programs down long before packets are late, which they then are in bursts.
const MIN_WAITING_PERCENT: u64 = 20;
/// The number of strained slots among the last `HISTORY` from which the senders are slowed down.
const MIN_STRAINED_SLOTS: u32 = 4;
const HISTORY: u32 = 10;
/// The limit removes the lateness, so only a fall of the traffic can end it: by this factor, and
/// for this many slots.
const RELIEF_FACTOR: u64 = 8;
const RELIEF_SLOTS: u32 = 20;

#[derive(Debug, Clone, Copy)]
enum State {
    /// Holds a bit for each recent slot, which is set if the slot was strained.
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
    /// The thread's total time of waiting at the start of the slot, if it was read.
    waited: Option<Span>,
}

impl LimitPolicy {
    pub(super) fn new() -> Self {
        Self {
            state: State::Watching(0),
            slot_end: MonotonicTime::START,
            packets: 0,
            late: 0,
            waited: None,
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

    /// Judges the current slot if it is over, and then returns `true`. `waited` reads the total
    /// time for which the thread has waited for other lines.
    pub(super) fn advance(
        &mut self,
        now: MonotonicTime,
        waited: impl FnOnce() -> Option<Span>,
    ) -> bool {
        if now < self.slot_end {
            return false;
        }
        let packets = std::mem::take(&mut self.packets);
        let late = std::mem::take(&mut self.late);
        let overrun = now.since(self.slot_end).as_nanos();
        self.slot_end = now.plus(SLOT);

        let is_busy = packets >= MIN_PACKETS;
        let before = std::mem::replace(&mut self.waited, is_busy.then(waited).flatten());
        let has_waited = before.zip(self.waited).is_some_and(|(before, after)| {
            100 * after.as_nanos().saturating_sub(before.as_nanos())
                >= MIN_WAITING_PERCENT * (SLOT.as_nanos() + overrun)
        });
        let is_strained = has_waited || (is_busy && 100 * late >= MIN_LATE_PERCENT * packets);

        self.state = self
            .state
            .after(packets, is_strained, overrun / SLOT.as_nanos());
        true
    }
}

impl State {
    /// Returns the state after a slot, and after the empty slots that followed it.
    fn after(self, packets: u64, is_strained: bool, empty_slots: u64) -> Self {
        let (load, calm_slots) = match self {
            Self::Watching(history) => {
                let history = (history << 1) | u32::from(is_strained);
                let history = (history << empty_slots.min(HISTORY.into())) % (1 << HISTORY);
                if history.count_ones() < MIN_STRAINED_SLOTS {
                    return Self::Watching(history);
                }
                (packets, 0)
            }
            Self::Limiting { load, calm_slots } => {
                let is_calm = !is_strained && packets < MIN_PACKETS.max(load / RELIEF_FACTOR);
                (load, if is_calm { calm_slots + 1 } else { 0 })
            }
        };
        if calm_slots < RELIEF_SLOTS {
            Self::Limiting { load, calm_slots }
        } else {
            Self::Watching(0)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the milliseconds at which the limit begins or ends. `traffic` maps each millisecond
    /// to a number of packets and their lateness in milliseconds. The thread waits for `percent` of
    /// the time.
    fn changes(percent: u64, traffic: impl Fn(u64) -> (u64, u64)) -> Vec<u64> {
        let mut policy = LimitPolicy::new();
        let mut changes = Vec::new();
        for millis in 0..20_000 {
            let now = MonotonicTime::START.plus(Span::from_millis(millis));
            let (packets, lateness) = traffic(millis);
            let was_limiting = policy.is_limiting();
            if packets > 0 || policy.next_check().is_some() {
                policy.advance(now, || Some(Span::from_micros(10 * percent * millis)));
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
        for after in [0, 1] {
            let found = changes(0, |millis| match millis {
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
        assert_eq!([changes(0, stalls), changes(50, pings)], [[0; 0]; 2]);
    }

    #[test]
    fn lines_that_wait_for_each_other_are_relieved_before_they_are_late() {
        assert_eq!(changes(15, |_| (10, 0)), [0; 0]);
        assert_eq!(changes(25, |_| (10, 0)), [500]);
    }
}
