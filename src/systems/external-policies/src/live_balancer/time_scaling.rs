//! [`TimeScaling`]: converts between real time and plan time, for plans that are sped up or slowed
//! down.
//!
//! External policy programs always see plan time.

use longhaul_core::units::{Moment, Rtt, Span};
use longhaul_policies::balance::{Completion, Qos};

/// The speed at which a plan runs, in seconds of plan time per real second.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct TimeScaling(f64);

impl Default for TimeScaling {
    fn default() -> Self {
        Self(1.0)
    }
}

impl TimeScaling {
    /// Creates a pace, or returns `None` unless `plan_seconds` is between 0.001 and 1000.
    pub fn new(plan_seconds: f64) -> Option<Self> {
        let is_possible = (0.001..=1_000.0).contains(&plan_seconds);
        is_possible.then_some(Self(plan_seconds))
    }

    /// Converts a real duration to plan time.
    pub(super) fn span(self, span: Span) -> Span {
        scaled(span, self.0)
    }

    /// Converts a duration in plan time to real time.
    pub(super) fn to_real(self, span: Span) -> Span {
        scaled(span, 1.0 / self.0)
    }

    pub(super) fn moment(self, moment: Moment) -> Moment {
        Moment::START + self.span(moment.since(Moment::START))
    }

    pub(super) fn rtt(self, rtt: Rtt) -> Rtt {
        Rtt::from_nanos(self.span(rtt.into()).as_nanos())
    }

    pub(super) fn qos(self, qos: Qos) -> Qos {
        Qos {
            within: self.span(qos.within),
            at_least: qos.at_least,
            window: self.span(qos.window),
        }
    }

    pub(super) fn completion(self, completion: &Completion) -> Completion {
        Completion {
            latency: self.span(completion.latency),
            ..*completion
        }
    }
}

#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // saturates, and is not negative
fn scaled(span: Span, factor: f64) -> Span {
    if (factor - 1.0).abs() < 1e-12 {
        return span;
    }
    Span::from_nanos((span.as_nanos() as f64 * factor).round() as u64)
}
