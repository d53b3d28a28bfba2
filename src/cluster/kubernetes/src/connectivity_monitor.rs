//! Detects that a node's delays cut it off from the API server. Performs no I/O.
//!
//! Such delays could never be removed through the server, so the node turns them off itself.
//!
//! ```text
//! Heard ──silence──► Trial (no delays) ──silence──► Absent: the server is away, the delays are back
//!   ▲                  │       ▲
//!   │                answer  silence
//!   │                  ▼       │
//!   └─────answer───── Proof (delays are back) ──answers in all trials, never with delays──► CutOff
//! ```

use std::time::Duration;

use longhaul_agent::lease::LeaseTime;

/// How long the server must be silent before the delays are suspected as the cause.
const SILENCE: Duration = Duration::from_secs(30);
/// How long the delays are turned off to test whether they block the API server. Including the time
/// to remove and reapply them, the interruption stays below 5 s.
const TRIAL: Duration = Duration::from_secs(3);
/// How long the API server has to respond after the delays are turned back on.
const PROOF: Duration = Duration::from_secs(8);
/// How many times the API server must respond with the delays off, with silence under the delays in
/// between, before the delays are considered the cause. Once is not enough, because the server may
/// happen to recover while they are off.
const TRIALS: u32 = 3;
/// Initial interval between tests with the delays off, while the API server is down. It doubles
/// after each test.
const NEXT_TRIAL: Duration = Duration::from_mins(5);

/// State machine that tracks contact with the API server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ConnectivityMonitor {
    phase: ConnectivityPhase,
    next_trial: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ConnectivityPhase {
    /// Delays are on. Holds the time of the last response.
    Heard(LeaseTime),
    /// Delays are off as a test. Holds the test's start time and the number of earlier tests in
    /// which the server responded.
    Trial(LeaseTime, u32),
    /// The server responded while the delays were off, so they are on again to see whether they
    /// silence it. Holds this phase's start time and the number of responses with the delays off.
    Proof(LeaseTime, u32),
    /// The server was silent even without delays. Holds the time of the next test with the delays
    /// off.
    Absent(LeaseTime),
    /// The delays cut the node off: the API server responds only while they are off.
    CutOff,
}

impl ConnectivityMonitor {
    /// Creates the state as if the server had responded at `now`.
    pub(crate) const fn new(now: LeaseTime) -> Self {
        Self {
            phase: ConnectivityPhase::Heard(now),
            next_trial: NEXT_TRIAL,
        }
    }

    /// Records a response from the server, even if it was a refusal.
    pub(crate) const fn heard(&mut self, now: LeaseTime) {
        match self.phase {
            ConnectivityPhase::Trial(_, answers) if answers + 1 == TRIALS => {
                self.phase = ConnectivityPhase::CutOff;
            }
            ConnectivityPhase::Trial(_, answers) => {
                self.phase = ConnectivityPhase::Proof(now, answers + 1);
            }
            ConnectivityPhase::Heard(_)
            | ConnectivityPhase::Proof(..)
            | ConnectivityPhase::Absent(_) => *self = Self::new(now),
            ConnectivityPhase::CutOff => {}
        }
    }

    /// Advances the state to `now` and returns `true` if packets may be delayed.
    pub(crate) fn allows_delays(&mut self, now: LeaseTime) -> bool {
        if self.time_left(now).is_zero() {
            self.phase = match self.phase {
                ConnectivityPhase::Trial(..) => {
                    let next = now + self.next_trial;
                    self.next_trial *= 2;
                    ConnectivityPhase::Absent(next)
                }
                ConnectivityPhase::Proof(_, answers) => ConnectivityPhase::Trial(now, answers),
                ConnectivityPhase::Heard(_) | ConnectivityPhase::Absent(_) => {
                    ConnectivityPhase::Trial(now, 0)
                }
                ConnectivityPhase::CutOff => ConnectivityPhase::CutOff,
            };
        }
        !matches!(
            self.phase,
            ConnectivityPhase::Trial(..) | ConnectivityPhase::CutOff
        )
    }

    /// Returns the time until the next state transition if the API server stays silent.
    pub(crate) fn time_left(&self, now: LeaseTime) -> Duration {
        let end = match self.phase {
            ConnectivityPhase::Heard(since) => since + SILENCE,
            ConnectivityPhase::Trial(since, _) => since + TRIAL,
            ConnectivityPhase::Proof(since, _) => since + PROOF,
            ConnectivityPhase::Absent(next) => next,
            ConnectivityPhase::CutOff => Duration::MAX,
        };
        end.saturating_sub(now)
    }

    /// Returns `true` if the delays are known to have cut the node off.
    pub(crate) fn is_cut_off(&self) -> bool {
        self.phase == ConnectivityPhase::CutOff
    }

    /// Returns `true` if the delays are temporarily off to test whether the API server then
    /// responds.
    pub(crate) const fn is_on_trial(&self) -> bool {
        matches!(self.phase, ConnectivityPhase::Trial(..))
    }

    /// Returns `true` if no connectivity test is in progress or scheduled: either the API server
    /// has responded recently, or the delays are known to cut the node off.
    pub(crate) const fn is_fine(&self) -> bool {
        matches!(
            self.phase,
            ConnectivityPhase::Heard(_) | ConnectivityPhase::CutOff
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates an API server for `seconds`. `answers` decides whether it responds, given the
    /// current second and whether the delays are on. Returns the seconds in which the delays were
    /// off, and the final state.
    fn simulate(
        seconds: u64,
        answers: impl Fn(u64, bool) -> bool,
    ) -> (Vec<u64>, ConnectivityMonitor) {
        let mut connectivity = ConnectivityMonitor::new(Duration::ZERO);
        let mut off = Vec::new();
        for second in 0..seconds {
            let now = Duration::from_secs(second);
            let is_delayed = connectivity.allows_delays(now);
            if !is_delayed {
                off.push(second);
            }
            if answers(second, is_delayed) {
                connectivity.heard(now);
            }
        }
        (off, connectivity)
    }

    #[test]
    fn delays_that_block_the_api_server_stay_off() {
        let (off, connectivity) = simulate(1_000, |_, is_delayed| !is_delayed);
        assert!(connectivity.is_cut_off());
        assert_eq!(
            off[..4],
            [30, 38, 46, 47],
            "three trials of a moment, then for good"
        );
        assert_eq!(off.len(), 2 + 1_000 - 46);
    }

    #[test]
    fn delays_stay_on_during_api_server_outage() {
        for away in [1, 29, 30, 31, 33, 34, 36, 60, 90, 329, 331, 333, 3_600] {
            let (off, connectivity) = simulate(away + 100, |second, _| second >= away);
            assert!(
                connectivity.is_fine() && !connectivity.is_cut_off(),
                "away for {away} s"
            );
            let longest = off
                .chunk_by(|second, next| second + 1 == *next)
                .map(<[u64]>::len)
                .max();
            assert!(
                longest.unwrap_or_default() <= 4 && off.len() <= 16,
                "away for {away} s: {off:?}"
            );
        }
    }

    #[test]
    fn blocking_delays_are_detected_after_server_outage() {
        let (_, connectivity) = simulate(1_000, |second, is_delayed| second > 60 && !is_delayed);
        assert!(connectivity.is_cut_off());
    }
}
