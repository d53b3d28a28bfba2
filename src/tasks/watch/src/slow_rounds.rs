//! Detects that the rounds of `watch` keep taking longer than their interval.

use std::time::Duration;

/// Number of consecutive slow rounds that a passing stall does not explain.
const PERSISTENT: usize = 5;

#[derive(Default)]
pub(crate) struct SlowRounds {
    durations: Vec<Duration>,
}

impl SlowRounds {
    /// Returns the median duration of the rounds, the first time that they are persistently slow.
    pub(crate) fn add(&mut self, took: Duration, interval: Duration) -> Option<Duration> {
        if self.durations.len() == PERSISTENT {
            return None;
        }
        if took <= interval + interval / 10 {
            self.durations.clear();
            return None;
        }
        self.durations.push(took);
        self.durations.sort_unstable();
        (self.durations.len() == PERSISTENT).then(|| self.durations[PERSISTENT / 2])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_persistent_slowness_is_reported_and_only_once() {
        let second = Duration::from_secs(1);
        let mut rounds = SlowRounds::default();
        let reports: Vec<_> = [9_u32, 9, 9, 9, 1, 3, 2, 40, 3, 4, 1, 5, 5, 5, 5, 5]
            .into_iter()
            .enumerate()
            .filter_map(|(round, took)| Some((round, rounds.add(second * took, second)?)))
            .collect();
        assert_eq!(reports, [(9, second * 3)]);
    }
}
