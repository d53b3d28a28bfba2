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
const DEMOTION: Span = Span::from_millis(1_000);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    WakeCanary,
    /// Leave the real-time class.
    Demote,
    /// Return to the real-time class.
    Promote,
}

#[derive(Debug, Default)]
pub(super) struct StarvationDetector {
    next_check: Option<MonotonicTime>,
    misses: u32,
}

impl StarvationDetector {
    pub(super) fn is_demoted(&self) -> bool {
        self.misses == MAX_MISSES
    }

    pub(super) fn update(&mut self, now: MonotonicTime, is_canary_waiting: bool) -> Option<Action> {
        if now < *self.next_check.get_or_insert(now.plus(CHECK_INTERVAL)) {
            return None;
        }
        self.next_check = Some(now.plus(CHECK_INTERVAL));
        if self.is_demoted() {
            self.misses = 0;
            return Some(Action::Promote);
        }
        self.misses = if is_canary_waiting {
            self.misses + 1
        } else {
            0
        };
        if self.is_demoted() {
            self.next_check = Some(now.plus(DEMOTION));
            return Some(Action::Demote);
        }
        Some(Action::WakeCanary)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the demotions and promotions of a thread that works at these milliseconds.
    fn changes(
        times: impl IntoIterator<Item = u64>,
        is_waiting: fn(u64) -> bool,
    ) -> Vec<(u64, Action)> {
        let mut detector = StarvationDetector::default();
        times
            .into_iter()
            .filter_map(|ms| {
                let now = MonotonicTime::from_nanos(ms * 1_000_000);
                Some((ms, detector.update(now, is_waiting(ms))?))
            })
            .filter(|(_, action)| *action != Action::WakeCanary)
            .collect()
    }

    #[test]
    fn starvation_demotes_until_it_ends() {
        use Action::{Demote, Promote};
        assert_eq!(
            changes(0..9_000, |ms| (1_001..3_000).contains(&ms)),
            [
                (1_300, Demote),
                (2_300, Promote),
                (2_600, Demote),
                (3_600, Promote)
            ]
        );
    }

    #[test]
    fn paused_machine_is_no_starvation() {
        let times = (0..=200).chain(9_000..10_000);
        assert_eq!(changes(times, |ms| ms == 9_000), []);
    }
}
