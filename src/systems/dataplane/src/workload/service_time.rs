//! [`ServiceTime`]: distributions of the CPU time per request. Pure: the caller supplies the RNG.

use std::fmt;
use std::str::FromStr;

use rand_chacha::ChaCha8Rng;
use serde::Serialize;

use longhaul_application::CallTime;
use longhaul_core::sanitize::excerpt;
use longhaul_core::units::{Span, UnitError};
use longhaul_policies::placement::response_time::RandomTime;
use longhaul_sim::unit_interval;

/// Maximum mean service time that is accepted.
const MAX_MEAN: Span = Span::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ServiceTime {
    Fixed(Span),
    /// Log-normal distribution, given by its mean and coefficient of variation.
    LogNormal {
        /// The mean of the times, not of their logarithms.
        mean: Span,
        /// The standard deviation divided by the mean.
        cv: f64,
    },
    /// Exponential distribution with the given mean.
    Exponential(Span),
}

/// Error from parsing a service time.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum ServiceTimeError {
    #[error(
        "`{}` is not a service time; expected a value such as 5ms, lognormal:5.5ms:0.35 (mean and \
         coefficient of variation) or exponential:5ms",
        excerpt(.0)
    )]
    Form(String),
    #[error(transparent)]
    Unit(#[from] UnitError),
    #[error("a mean service time of {0} is too long; the limit is 60s")]
    Long(Span),
    #[error("`{}` is not a coefficient of variation; expected a number from 0 to 10", excerpt(.0))]
    Variation(String),
}

impl FromStr for ServiceTime {
    type Err = ServiceTimeError;

    /// Parses `5ms`, `lognormal:MEAN:CV` or `exponential:MEAN`.
    fn from_str(text: &str) -> Result<Self, ServiceTimeError> {
        let parts: Vec<&str> = text.split(':').collect();
        let time = match parts.as_slice() {
            [fixed] | ["fixed", fixed] => Self::Fixed(fixed.parse()?),
            ["lognormal", mean, cv] => {
                let parsed = cv.parse().ok().filter(|cv| (0.0..=10.0).contains(cv));
                let cv = parsed.ok_or_else(|| ServiceTimeError::Variation((*cv).to_owned()))?;
                Self::LogNormal {
                    mean: mean.parse()?,
                    cv,
                }
            }
            ["exponential", mean] => Self::Exponential(mean.parse()?),
            _ => return Err(ServiceTimeError::Form(text.to_owned())),
        };
        if time.mean() > MAX_MEAN {
            Err(ServiceTimeError::Long(time.mean()))
        } else {
            Ok(time)
        }
    }
}

impl fmt::Display for ServiceTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fixed(span) => span.fmt(f),
            Self::LogNormal { mean, cv } => write!(f, "lognormal:{mean}:{cv}"),
            Self::Exponential(mean) => write!(f, "exponential:{mean}"),
        }
    }
}

impl From<CallTime> for ServiceTime {
    fn from(CallTime { mean, cv }: CallTime) -> Self {
        Self::LogNormal { mean, cv }
    }
}

impl From<ServiceTime> for RandomTime {
    fn from(time: ServiceTime) -> Self {
        match time {
            ServiceTime::Fixed(mean) => Self::new(mean, 0.0),
            ServiceTime::LogNormal { mean, cv } => Self::new(mean, cv),
            ServiceTime::Exponential(mean) => Self::new(mean, 1.0),
        }
    }
}

impl ServiceTime {
    pub const fn mean(self) -> Span {
        match self {
            Self::Fixed(mean) | Self::LogNormal { mean, .. } | Self::Exponential(mean) => mean,
        }
    }

    /// Draws the service time of one request.
    pub fn draw(self, rng: &mut ChaCha8Rng) -> Span {
        let factor = match self {
            Self::Fixed(time) => return time,
            // With σ² = ln(1 + cv²) and μ = ln(mean) − σ²/2, the distribution has the requested
            // mean.
            Self::LogNormal { cv, .. } => {
                let variance = (cv * cv).ln_1p();
                (standard_normal(rng) * variance.sqrt() - variance / 2.0).exp()
            }
            Self::Exponential(_) => -(1.0 - unit_interval(rng)).ln(),
        };
        Span::from_millis_f64(self.mean().as_millis_f64() * factor).unwrap_or(self.mean())
    }
}

/// Draws from N(0, 1) with the Box–Muller transform. It is implemented here so that results never
/// change with a library's version.
fn standard_normal(rng: &mut ChaCha8Rng) -> f64 {
    let radius = 1.0 - unit_interval(rng);
    let angle = unit_interval(rng);
    (-2.0 * radius.ln()).sqrt() * (std::f64::consts::TAU * angle).cos()
}

#[cfg(test)]
mod tests {
    use super::*;
    use longhaul_sim::RandomStreams;

    #[test]
    fn service_time_parses_and_displays() {
        for text in ["5ms", "250us", "lognormal:5.5ms:0.35", "exponential:1s"] {
            assert_eq!(
                text.parse::<ServiceTime>().map(|time| time.to_string()),
                Ok(text.to_owned())
            );
        }
        for (text, message) in [
            (
                "5",
                "`5` is not a duration; write a number and a unit, such as 20ms, 1.5s or 250us",
            ),
            (
                "lognormal:5ms:-1",
                "`-1` is not a coefficient of variation; expected a number from 0 to 10",
            ),
            (
                "lognormal:5ms:nan",
                "`nan` is not a coefficient of variation; expected a number from 0 to 10",
            ),
            (
                "2min",
                "a mean service time of 120s is too long; the limit is 60s",
            ),
            (
                "gamma:1:2",
                "`gamma:1:2` is not a service time; expected a value such as 5ms, lognormal:5.5ms:0.35 (mean and coefficient of variation) or \
                 exponential:5ms",
            ),
        ] {
            assert_eq!(
                text.parse::<ServiceTime>()
                    .map_err(|error| error.to_string()),
                Err(message.to_owned())
            );
        }
    }

    /// Checks the mean and the coefficient of variation of many draws, whose standard error is cv /
    /// √n.
    #[test]
    fn samples_have_expected_mean_and_coefficient_of_variation() {
        let mean = Span::from_micros(5_500);
        for (model, cv) in [
            (ServiceTime::Fixed(mean), 0.0),
            (ServiceTime::LogNormal { mean, cv: 0.35 }, 0.35),
            (ServiceTime::Exponential(mean), 1.0),
        ] {
            let mut rng = RandomStreams::new(4).stream("service", 0);
            let draws: Vec<f64> = (0..100_000)
                .map(|_| model.draw(&mut rng).as_millis_f64())
                .collect();
            let average = draws.iter().sum::<f64>() / 1e5;
            let variance = draws
                .iter()
                .map(|draw| (draw - average).powi(2))
                .sum::<f64>()
                / 1e5;
            assert!((average - 5.5).abs() < 5.5 * 0.015, "{model:?}: {average}");
            assert!(
                (variance.sqrt() / average - cv).abs() < 0.02,
                "{model:?}: {variance}"
            );
        }
    }
}
