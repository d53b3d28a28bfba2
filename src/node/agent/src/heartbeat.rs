//! Decides when to ping a supervised process, and when it counts as hung. Performs no I/O.

use std::time::Duration;

use super::lease::LeaseTime;

const BEATS: u32 = 3;

/// A failure detector for one process.
///
/// A ping is due after a third of the limit without a message. The process counts as hung if that
/// ping stays unanswered for the other two thirds, and never without a ping.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Heartbeat {
    limit: Duration,
    heard: LeaseTime,
    /// The time of the first ping since the last message.
    pinged_at: Option<LeaseTime>,
    last_check: LeaseTime,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HeartbeatStatus {
    /// The process is healthy, and need not be checked again until this time.
    Fine(LeaseTime),
    Ask,
    /// The process has been silent for too long and is considered hung.
    Hangs,
}

impl Heartbeat {
    /// Starts watching at `now`. The process may be silent for up to `limit`.
    pub const fn new(limit: Duration, now: LeaseTime) -> Self {
        Self {
            limit,
            heard: now,
            pinged_at: None,
            last_check: now,
        }
    }

    pub const fn limit(&self) -> Duration {
        self.limit
    }

    pub const fn silence(&self, now: LeaseTime) -> Duration {
        now.saturating_sub(self.heard)
    }

    /// Changes how long the process may be silent.
    pub const fn set_limit(&mut self, limit: Duration) {
        self.limit = limit;
    }

    pub fn heard(&mut self, now: LeaseTime) {
        self.heard = self.heard.max(now);
        self.pinged_at = None;
    }

    pub const fn asked(&mut self, now: LeaseTime) {
        if self.pinged_at.is_none() {
            self.pinged_at = Some(now);
        }
    }

    /// Checks the process. All messages received by `now` must have been recorded with
    /// [`heard`](Self::heard).
    pub fn check(&mut self, now: LeaseTime) -> HeartbeatStatus {
        let beat = self.limit / BEATS;
        let rest = self.limit.saturating_sub(beat);
        // Silence counts only while the watcher runs, so time in which it was suspended is skipped.
        let since = now.saturating_sub(self.last_check);
        self.last_check = now;
        if since > 2 * beat {
            self.heard = self
                .heard
                .saturating_add(since.saturating_sub(beat))
                .min(now);
            self.pinged_at = self
                .pinged_at
                .map(|asked| asked.saturating_add(since.saturating_sub(beat)).min(now));
        }
        match self.pinged_at {
            Some(asked) if now >= asked.saturating_add(rest) => HeartbeatStatus::Hangs,
            Some(asked) => HeartbeatStatus::Fine((asked + rest).min(now + beat)),
            None if now >= self.heard.saturating_add(beat) => HeartbeatStatus::Ask,
            None => HeartbeatStatus::Fine(self.heard + beat),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(milliseconds: u64) -> LeaseTime {
        Duration::from_millis(milliseconds)
    }

    #[test]
    fn responsive_process_is_pinged_periodically() {
        let mut heartbeat = Heartbeat::new(at(900), at(0));
        assert_eq!(heartbeat.check(at(0)), HeartbeatStatus::Fine(at(300)));
        assert_eq!(heartbeat.check(at(300)), HeartbeatStatus::Ask);
        heartbeat.asked(at(300));
        assert_eq!(heartbeat.check(at(310)), HeartbeatStatus::Fine(at(610)));
        heartbeat.heard(at(320));
        assert_eq!(heartbeat.check(at(500)), HeartbeatStatus::Fine(at(620)));
        assert_eq!(heartbeat.check(at(620)), HeartbeatStatus::Ask);
    }

    #[test]
    fn silent_process_counts_as_hung_after_timeout() {
        let mut heartbeat = Heartbeat::new(at(900), at(0));
        assert_eq!(heartbeat.check(at(300)), HeartbeatStatus::Ask);
        heartbeat.asked(at(300));
        for now in [301, 500, 700, 899] {
            assert!(
                matches!(heartbeat.check(at(now)), HeartbeatStatus::Fine(_)),
                "{now}"
            );
        }
        assert_eq!(heartbeat.check(at(900)), HeartbeatStatus::Hangs);
    }

    #[test]
    fn suspension_does_not_count_as_silence() {
        let mut heartbeat = Heartbeat::new(at(900), at(0));
        heartbeat.check(at(300));
        heartbeat.asked(at(300));
        heartbeat.check(at(310));
        // An hour of suspension.
        let woken = 3_600_000;
        assert!(matches!(
            heartbeat.check(at(woken)),
            HeartbeatStatus::Fine(_)
        ));
        let mut now = woken;
        while matches!(heartbeat.check(at(now)), HeartbeatStatus::Fine(_)) {
            now += 100;
        }
        assert!((300..=900).contains(&(now - woken)), "{}", now - woken);
    }

    #[test]
    fn new_timeout_applies_immediately() {
        let mut heartbeat = Heartbeat::new(at(9_000), at(0));
        heartbeat.set_limit(at(300));
        assert_eq!(heartbeat.check(at(100)), HeartbeatStatus::Ask);
        heartbeat.asked(at(100));
        assert_eq!(heartbeat.check(at(299)), HeartbeatStatus::Fine(at(300)));
        assert_eq!(heartbeat.check(at(300)), HeartbeatStatus::Hangs);
    }
}
