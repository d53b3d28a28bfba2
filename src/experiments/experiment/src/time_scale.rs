//! [`TimeScale`]: time dilation for testbeds. Performs no I/O.
//!
//! Stretching all durations of a plan by the same factor lets a small machine keep up with a load
//! that would otherwise need a larger one.

use std::sync::Arc;

use crate::plan::{PlanErrorKind, PolicyDescriptor};
use longhaul_core::units::{Delay, Moment, Rate, Span};
use longhaul_matrix::{DelayMatrix, MatrixError};
use longhaul_policies::balance::Qos;
use longhaul_policies::parameters::{Given, ParameterError, Parameters, Value};
use longhaul_shaping::{AccessLink, Impairment, Jitter, QueueConfig, Topology};

/// A time dilation factor: seconds of plan time per second on the testbed. With 0.25, every
/// duration in the plan takes four times as long on the testbed.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct TimeScale(f64);

impl Default for TimeScale {
    fn default() -> Self {
        Self::ONE
    }
}

impl TimeScale {
    /// Real time, without dilation.
    pub const ONE: Self = Self(1.0);

    /// Creates a scale from the seconds of plan time per testbed second. Returns `None` if the
    /// value is outside 0.001 to 1000.
    pub fn new(plan_seconds: f64) -> Option<Self> {
        (0.001..=1_000.0)
            .contains(&plan_seconds)
            .then_some(Self(plan_seconds))
    }

    /// Returns the seconds of plan time per testbed second.
    pub const fn plan_seconds(self) -> f64 {
        self.0
    }

    /// Returns `true` if there is no dilation.
    pub fn is_one(self) -> bool {
        (self.0 - 1.0).abs() < 1e-12
    }

    /// Converts a duration from plan time to testbed time.
    pub fn on_testbed(self, span: Span) -> Span {
        if self.is_one() {
            span
        } else {
            times(span, 1.0 / self.0)
        }
    }

    /// Converts a duration from testbed time to plan time.
    pub fn in_plan(self, span: Span) -> Span {
        if self.is_one() {
            span
        } else {
            times(span, self.0)
        }
    }

    /// Converts a moment from plan time to testbed time.
    pub fn moment_on_testbed(self, moment: Moment) -> Moment {
        Moment::START + self.on_testbed(moment.since(Moment::START))
    }

    /// Converts quality-of-service targets to testbed time.
    pub fn qos_on_testbed(self, qos: Qos) -> Qos {
        Qos {
            within: self.on_testbed(qos.within),
            at_least: qos.at_least,
            window: self.on_testbed(qos.window),
        }
    }

    pub fn matrix_on_testbed(self, matrix: &DelayMatrix) -> Result<DelayMatrix, MatrixError> {
        scaled(matrix, |span| self.on_testbed(span))
    }

    /// Fails if the scaled delays are out of range.
    pub fn check(self, matrix: &DelayMatrix) -> Result<(), PlanErrorKind> {
        let scaled = self.matrix_on_testbed(matrix);
        scaled.map(drop).map_err(|error| PlanErrorKind::Pace {
            what: error.to_string(),
        })
    }

    /// Converts measured delays to plan time.
    pub fn matrix_in_plan(self, matrix: &DelayMatrix) -> Result<DelayMatrix, MatrixError> {
        scaled(matrix, |span| self.in_plan(span))
    }

    fn queue_on_testbed(self, queue: QueueConfig) -> QueueConfig {
        queue.map_times(|time| self.on_testbed(time))
    }

    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // saturates, and rates are positive
    fn rate_on_testbed(self, rate: Rate) -> Rate {
        Rate::from_bits_per_second((rate.bits_per_second() as f64 * self.0) as u64)
    }

    /// Converts an impairment to testbed time, scaling both durations and rates.
    pub fn path_on_testbed(self, impairment: Impairment) -> Impairment {
        if self.is_one() {
            return impairment;
        }
        let mut scaled = impairment
            .clone()
            .with_delay(Delay::from_nanos(
                self.on_testbed(impairment.delay.into()).as_nanos(),
            ))
            .with_jitter(Jitter {
                span: self.on_testbed(impairment.jitter.span),
                ..impairment.jitter
            })
            .with_rate(impairment.rate.map(|rate| self.rate_on_testbed(rate)))
            .with_queue(impairment.queue.map(|queue| self.queue_on_testbed(queue)))
            .with_uplink(impairment.uplink.map(|link| self.link_on_testbed(link)));
        scaled.route = impairment
            .route
            .map(|route| route.map(|link| self.path_on_testbed(link)));
        scaled.delay = scaled.delay.max(scaled.route_delay());
        scaled.spread = impairment
            .spread
            .map(|spread| spread.map(|offset| self.offset_on_testbed(offset)));
        scaled
    }

    #[allow(clippy::cast_possible_truncation)] // Saturates.
    fn offset_on_testbed(self, nanos: i64) -> i64 {
        (nanos as f64 / self.0) as i64
    }

    pub(crate) fn links_on_testbed(self, links: &Topology) -> Arc<Topology> {
        let hops = links
            .hops
            .iter()
            .map(|hop| hop.map(|link| self.path_on_testbed(link)));
        Arc::new(Topology {
            hops: hops.collect(),
            convergence: self.on_testbed(links.convergence),
            ..links.clone()
        })
    }

    pub(crate) fn link_on_testbed(self, link: AccessLink) -> AccessLink {
        AccessLink {
            rate: self.rate_on_testbed(link.rate),
            queue: self.queue_on_testbed(link.queue),
        }
    }

    /// Converts a policy's duration parameters to testbed time. Fails if a converted value is
    /// outside the range that the policy allows.
    pub fn parameters_on_testbed(
        self,
        policy: PolicyDescriptor,
        parameters: &Parameters,
    ) -> Result<Parameters, ParameterError> {
        let given: Given = parameters
            .iter()
            .map(|(name, value)| {
                let text = match value {
                    Value::Time(span) => self.on_testbed(span).to_string(),
                    other => other.to_string(),
                };
                (name.to_owned(), text)
            })
            .collect();
        Parameters::new(policy.name, policy.parameters, &given)
    }
}

fn times(span: Span, factor: f64) -> Span {
    Span::from_millis_f64(span.as_millis_f64() * factor).unwrap_or(Span::from_nanos(u64::MAX))
}

fn scaled(matrix: &DelayMatrix, change: impl Fn(Span) -> Span) -> Result<DelayMatrix, MatrixError> {
    let delays = matrix
        .delays()
        .iter()
        .map(|delay| Delay::from_nanos(change(Span::from(*delay)).as_nanos()));
    let mut changed = DelayMatrix::new(matrix.names().to_vec(), delays.collect())?;
    changed.metadata = matrix.metadata.clone();
    Ok(changed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn new_rejects_out_of_range() {
        for scale in [f64::NAN, 0.0, -1.0, 2e3] {
            assert_eq!(TimeScale::new(scale), None);
        }
    }

    proptest! {
        #[test]
        fn conversion_round_trips(ns in 0u64..1 << 45, scale in 0.01f64..100.0) {
            let scale = TimeScale::new(scale).expect("a scale");
            let back = scale.in_plan(scale.on_testbed(Span::from_nanos(ns))).as_nanos();
            prop_assert!(back.abs_diff(ns) as f64 <= 1.0 + scale.plan_seconds() + ns as f64 * 1e-12, "{} {}", ns, back);
        }
    }
}
