//! Decides when a real-time thread must make room for ordinary ones. Performs no I/O.
//!
//! The thread's own CPU time cannot tell: many lines may fill the CPUs together, and one busy line
//! does no harm beside idle CPUs. So it wakes an ordinary thread, the canary, and sees if that
//! runs.

use crate::monotonic_time::MonotonicTime;
use longhaul_core::units::Span;

const CHECK_INTERVAL: Span = Span::from_millis(100);
/// Number of checks in a row that the canary must miss. A paused machine causes only one miss.
const MAX_MISSES: u32 = 3;
/// The time for which a thread makes pauses before it checks again.
const SHARING: Span = Span::from_millis(1_000);
/// Pauses start at multiples of this period on the machine's clock, so that those of all lines
/// coincide.
const PERIOD: Span = Span::from_millis(4);
pub(super) const PAUSE: Span = Span::from_micros(400);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    WakeCanary,
    /// Leave the CPU to ordinary threads for [`PAUSE`].
    Pause,
}

#[derive(Debug, Default)]
pub(super) struct StarvationDetector {
    next_check: Option<MonotonicTime>,
    misses: u32,
    /// The end of the time in which the thread makes pauses.
    shares_until: Option<MonotonicTime>,
}

impl StarvationDetector {
    pub(super) fn update(&mut self, now: MonotonicTime, is_canary_waiting: bool) -> Option<Action> {
        if now < *self.next_check.get_or_insert(now.plus(CHECK_INTERVAL)) {
            return None;
        }

        if self.shares_until.take_if(|until| *until <= now).is_some() {
            // One more miss shows that the overload goes on.
            self.misses = MAX_MISSES - 1;
        } else if self.shares_until.is_none() {
            self.misses = if is_canary_waiting {
                self.misses + 1
            } else {
                0
            };
            self.shares_until = (self.misses == MAX_MISSES).then(|| now.plus(SHARING));
        }

        if self.shares_until.is_none() {
            self.next_check = Some(now.plus(CHECK_INTERVAL));
            return Some(Action::WakeCanary);
        }
        let next = (now.as_nanos() + PAUSE.as_nanos() + 1).next_multiple_of(PERIOD.as_nanos());
        self.next_check = Some(MonotonicTime::from_nanos(next));
        Some(Action::Pause)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the times of the pauses of a thread that works at these milliseconds.
    fn pauses(times: impl IntoIterator<Item = u64>, is_waiting: fn(u64) -> bool) -> Vec<u64> {
        let mut detector = StarvationDetector::default();
        let mut times: Vec<u64> = times.into_iter().collect();
        times.retain(|ms| {
            let now = MonotonicTime::from_nanos(ms * 1_000_000);
            detector.update(now, is_waiting(*ms)) == Some(Action::Pause)
        });
        times
    }

    #[test]
    fn starvation_causes_short_pauses_until_it_ends() {
        let expected: Vec<u64> = (1_300..2_300).chain(2_400..3_400).step_by(4).collect();
        assert_eq!(
            pauses(0..9_000, |ms| (1_001..3_000).contains(&ms)),
            expected
        );
    }

    #[test]
    fn paused_machine_is_no_starvation() {
        let times = (0..=200).chain(9_000..10_000);
        assert_eq!(pauses(times, |ms| ms == 9_000), [] as [u64; 0]);
    }
}
