//! Trigger for a new placement: the mean response time exceeds its target, or too many requests
//! fail.
//!
//! TraDE uses only the first condition. Its mean excludes failed requests, so a dead service would
//! never fire the trigger. It also has no cool-down, so it fires again on traffic measured before
//! the last moves.

use longhaul_core::units::{Moment, Span};

/// Thresholds for triggering a new placement.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Rule {
    /// Maximum acceptable mean response time.
    pub target: Span,
    /// Maximum acceptable share of failed requests, from 0 to 1.
    pub errors: f64,
    /// Time after firing during which the trigger does not fire again. It should be at least as
    /// long as the traffic measurement window.
    pub cool_down: Span,
    /// Minimum relative cost reduction that justifies moving services, from 0 to 1.
    pub least_gain: f64,
}

/// Request statistics since the trigger was last checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Seen {
    /// Number of successful requests.
    pub good: u64,
    pub failed: u64,
    /// Total response time of the successful requests.
    pub time: Span,
}

/// The reason why the trigger fired.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Reason {
    /// The mean response time, which exceeds the target.
    Slow(Span),
    /// The share of failed requests, which exceeds the limit.
    Failing(f64),
}

/// A trigger rule and the time at which it last fired.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Trigger {
    rule: Rule,
    fired: Option<Moment>,
    /// The response time with which a failed request counts, if it counts at all.
    timeout: Option<Span>,
}

impl Trigger {
    /// Creates a trigger that has not fired yet.
    pub fn new(rule: Rule) -> Self {
        Self {
            rule,
            fired: None,
            timeout: None,
        }
    }

    /// Makes each failed request count as a response that took `timeout`. The trigger then also
    /// fires if all requests fail.
    #[must_use]
    pub fn with_timeout(self, timeout: Span) -> Self {
        Self {
            timeout: Some(timeout),
            ..self
        }
    }

    /// Checks the request statistics up to `now` and returns the reason to compute a new placement,
    /// if any. A period without requests never fires the trigger.
    pub fn look(&mut self, now: Moment, seen: Seen) -> Option<Reason> {
        let fired = self.fired;
        if fired.is_some_and(|fired| now.since(fired) < self.rule.cool_down) {
            return None;
        }
        let reason = self.reason(seen)?;
        self.fired = Some(now);
        Some(reason)
    }

    fn reason(&self, seen: Seen) -> Option<Reason> {
        let share = seen.failed as f64 / (seen.failed + seen.good).max(1) as f64;
        let is_down = self.timeout.is_some() && seen.good == 0 && seen.failed > 0;
        if share > self.rule.errors || is_down {
            return Some(Reason::Failing(share));
        }

        let (count, waited) = self.timeout.map_or((0, 0), |timeout| {
            (seen.failed, timeout.as_nanos().saturating_mul(seen.failed))
        });
        let total = seen.time.as_nanos().saturating_add(waited);
        let mean = Span::from_nanos(total.checked_div(seen.good + count)?);
        (mean > self.rule.target).then_some(Reason::Slow(mean))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn trigger() -> Trigger {
        Trigger::new(Rule {
            target: Span::from_millis(300),
            errors: 0.05,
            cool_down: Span::from_millis(600_000),
            least_gain: 0.1,
        })
    }

    fn seen(good: u64, failed: u64, mean_ms: u64) -> Seen {
        Seen {
            good,
            failed,
            time: Span::from_millis(mean_ms * good),
        }
    }

    fn first_look(seen: Seen) -> Option<Reason> {
        trigger().look(Moment::from_millis(0), seen)
    }

    #[test]
    fn fires_on_slow_responses_or_failed_requests() {
        assert_eq!(first_look(seen(100, 0, 300)), None);
        let slow = Some(Reason::Slow(Span::from_millis(301)));
        assert_eq!(first_look(seen(100, 0, 301)), slow);
        assert_eq!(first_look(Seen::default()), None);
        // A dead service returns only errors, which the paper's mean ignores.
        assert_eq!(first_look(seen(0, 10, 0)), Some(Reason::Failing(1.0)));
        assert_eq!(first_look(seen(95, 5, 1)), None);
    }

    #[test]
    fn failed_requests_count_with_the_timeout() {
        let rule = Rule {
            errors: 1.0,
            ..trigger().rule
        };
        for (seen, expected) in [
            (seen(99, 1, 100), None),
            (
                seen(90, 10, 100),
                Some(Reason::Slow(Span::from_millis(390))),
            ),
            (seen(0, 10, 0), Some(Reason::Failing(1.0))),
            (Seen::default(), None),
        ] {
            let mut trigger = Trigger::new(rule).with_timeout(Span::from_secs(3));
            assert_eq!(trigger.look(Moment::START, seen), expected, "{seen:?}");
        }
    }

    #[test]
    fn cool_down_suppresses_triggers() {
        let mut trigger = trigger();
        let fired = [0, 1, 9, 10, 15, 20].map(|minute: u64| {
            let now = Moment::from_millis(minute * 60_000);
            trigger.look(now, seen(10, 0, 900)).is_some()
        });
        assert_eq!(fired, [true, false, false, true, false, true]);
    }
}
