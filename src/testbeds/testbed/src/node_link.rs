//! [`NodeLink`]: decides when to try to regain a lost node. Performs no I/O.
//!
//! ```text
//! connected ──lost──► retrying ──new session──► restarted ──a minute──► connected
//!                      ▲    │
//!                      │    ▼ login denied
//!                     refused
//! ```

use std::time::{Duration, Instant};

use crate::node_loss::{LossKind, NodeLoss};

/// The pause after a refused login doubles between these bounds. That stays below the default
/// limits of sshd's `PerSourcePenalties` and of fail2ban.
const MIN_REFUSAL_PAUSE: Duration = Duration::from_mins(2);
const MAX_REFUSAL_PAUSE: Duration = Duration::from_mins(15);

/// Time for which a node that accepts logins may still be bringing up its interfaces.
const BOOT_TIME: Duration = Duration::from_secs(60);
const MIN_SURVEY_PAUSE: Duration = Duration::from_secs(1);

/// Bounds on the pause between attempts, which grows to a tenth of the outage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Backoff {
    min: Duration,
    max: Duration,
}

impl Backoff {
    pub const LOGIN: Self = Self {
        min: Duration::from_secs(1),
        max: Duration::from_secs(15),
    };
    pub const CONTAINER: Self = Self {
        min: Duration::from_millis(50),
        max: Duration::from_secs(1),
    };

    /// Returns the bounds for logins that should miss at most one round of a measurement.
    pub fn for_rounds(interval: Duration) -> Self {
        Self {
            min: (interval / 2).clamp(Duration::from_millis(500), Self::LOGIN.min),
            max: interval.clamp(Duration::from_secs(2), Self::LOGIN.max),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Attempt {
    StartSession,
    /// Log in without starting an agent, to learn whether the host has been down.
    ReadBootId,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Connected,
    Retrying {
        at: Instant,
    },
    Refused {
        until: Instant,
    },
    /// The node has a new session, and its networks may still change.
    Restarted {
        since: Instant,
        next_survey: Instant,
    },
}

/// The state of the connection to one node.
#[derive(Debug, Clone, Default)]
pub struct NodeLink {
    phase: Phase,
    /// The start of the outage. It lasts until the node is usable, not merely until it answers.
    lost_at: Option<Instant>,
    /// The pause after the last refusal since a login succeeded.
    refusal_pause: Duration,
    /// True from a `longhaul panic` on the node until the node has been down.
    is_stopped: bool,
    failure: Option<NodeLoss>,
    reported: Option<String>,
}

impl NodeLink {
    /// Records the end of the session, or a failed attempt.
    pub fn on_failure(&mut self, now: Instant, loss: NodeLoss, backoff: Backoff) {
        let pause = match self.lost_at {
            None if loss.kind != LossKind::Stopped => Duration::ZERO,
            lost_at => ((now - lost_at.unwrap_or(now)) / 10).clamp(backoff.min, backoff.max),
        };
        self.lost_at.get_or_insert(now);

        self.phase = if loss.kind.is_refusal() {
            self.refusal_pause =
                (2 * self.refusal_pause).clamp(MIN_REFUSAL_PAUSE, MAX_REFUSAL_PAUSE);
            Phase::Refused {
                until: now + self.refusal_pause,
            }
        } else {
            Phase::Retrying { at: now + pause }
        };

        match loss.kind {
            LossKind::Stopped => self.is_stopped = true,
            LossKind::Down => self.is_stopped = false,
            _ => {}
        }
        self.failure = Some(loss);
    }

    /// Records that the agent answers in a new session.
    pub fn on_session(&mut self, now: Instant) {
        self.phase = Phase::Restarted {
            since: now,
            next_survey: now,
        };
        self.refusal_pause = Duration::ZERO;
        self.is_stopped = false;
        self.failure = None;
    }

    /// Records that the node's networks were looked up, and that it has what it should have.
    pub fn on_survey(&mut self, now: Instant) {
        let Phase::Restarted { since, .. } = self.phase else {
            return;
        };

        *self = Self::default();
        if now - since < BOOT_TIME {
            self.phase = Phase::Restarted {
                since,
                next_survey: now + ((now - since) / 4).max(MIN_SURVEY_PAUSE),
            };
        }
    }

    /// Returns the next attempt and its earliest time, or `None` if the node has a session.
    pub const fn next_attempt(&self) -> Option<(Attempt, Instant)> {
        let (Phase::Retrying { at } | Phase::Refused { until: at }) = self.phase else {
            return None;
        };
        let attempt = if self.is_stopped {
            Attempt::ReadBootId
        } else {
            Attempt::StartSession
        };
        Some((attempt, at))
    }

    pub fn is_due(&self, attempt: Attempt, now: Instant) -> bool {
        self.next_attempt()
            .is_some_and(|(next, at)| next == attempt && at <= now)
    }

    pub fn needs_survey(&self, now: Instant) -> bool {
        matches!(self.phase, Phase::Restarted { next_survey, .. } if next_survey <= now)
    }

    /// Returns the latest reason why the node has no session.
    pub const fn failure(&self) -> Option<&NodeLoss> {
        self.failure.as_ref()
    }

    /// Returns `true` unless `problem` was the last one reported during this outage.
    pub fn should_report(&mut self, problem: &str) -> bool {
        self.reported.replace(problem.to_owned()).as_deref() != Some(problem)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Fails each attempt when it is due, and returns the attempts with their seconds.
    fn attempts(kinds: &[LossKind]) -> Vec<(Attempt, u64)> {
        let start = Instant::now();
        let mut now = start;
        let mut link = NodeLink::default();
        let mut attempts = Vec::new();
        for kind in kinds {
            link.on_failure(now, NodeLoss::new(*kind, String::new()), Backoff::LOGIN);
            let (attempt, at) = link.next_attempt().unwrap();
            attempts.push((attempt, (at - start).as_secs()));
            now = at;
        }
        attempts
    }

    #[test]
    fn refused_login_waits_for_minutes() {
        let expected = [2, 6, 14, 29, 44].map(|minutes| (Attempt::StartSession, minutes * 60));
        assert_eq!(attempts(&[LossKind::Refused; 5]), expected);
    }

    #[test]
    fn pause_grows_with_the_outage_up_to_a_limit() {
        let all = attempts(&[LossKind::Down; 100]);
        assert_eq!([all[0].1, all[1].1, all[99].1 - all[98].1], [0, 1, 15]);
    }

    #[test]
    fn stopped_agent_is_started_only_after_an_outage() {
        assert_eq!(
            attempts(&[LossKind::Stopped, LossKind::Other, LossKind::Down]),
            [
                (Attempt::ReadBootId, 1),
                (Attempt::ReadBootId, 2),
                (Attempt::StartSession, 3)
            ]
        );
    }
}
