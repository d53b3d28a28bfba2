//! [`ArrivalProcess`]: arrival processes of requests. Pure: the caller supplies the RNG.

use std::fmt;
use std::str::FromStr;

use rand_chacha::ChaCha8Rng;
use serde::{Serialize, Serializer};

use longhaul_core::sanitize::excerpt;
use longhaul_core::units::Span;
use longhaul_sim::unit_interval;

/// Request rate of a client, as the mean time between requests; written `10/s`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequestRate(Span);

/// Error from parsing a request rate.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{}` is not a request rate; expected a rate from 0.001/s to 1000000/s, such as 10/s", excerpt(.0))]
pub struct RequestRateError(String);

impl RequestRate {
    /// Returns the mean time between two requests.
    pub const fn interval(self) -> Span {
        self.0
    }

    /// Returns the rate in requests per second.
    pub fn per_second(self) -> f64 {
        1e9 / self.0.as_nanos() as f64
    }
}

impl FromStr for RequestRate {
    type Err = RequestRateError;

    fn from_str(text: &str) -> Result<Self, RequestRateError> {
        let number = text
            .trim()
            .strip_suffix("/s")
            .and_then(|number| number.trim_end().parse::<f64>().ok());
        let per_second = number.filter(|number| (0.001..=1e6).contains(number));
        let interval = per_second.and_then(|number| Span::from_millis_f64(1_000.0 / number));
        interval
            .map(Self)
            .ok_or_else(|| RequestRateError(text.to_owned()))
    }
}

impl fmt::Display for RequestRate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Round to six decimals, so that 3/s (333,333,333 ns) still prints as 3.
        let rounded = (self.per_second() * 1e6).round() / 1e6;
        write!(f, "{rounded}/s")
    }
}

impl Serialize for RequestRate {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// Arrival process of a client's requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ArrivalProcess {
    /// Evenly spaced, starting at a random offset within the first interval.
    Fixed,
    /// A Poisson process, with exponentially distributed gaps.
    Poisson,
}

impl ArrivalProcess {
    /// Draws the time from a client's start to its first request.
    pub fn first(self, rate: RequestRate, rng: &mut ChaCha8Rng) -> Span {
        match self {
            Self::Fixed => scaled(rate, unit_interval(rng)),
            Self::Poisson => self.next(rate, rng),
        }
    }

    /// Draws the time from one request to the next.
    pub fn next(self, rate: RequestRate, rng: &mut ChaCha8Rng) -> Span {
        match self {
            Self::Fixed => rate.interval(),
            Self::Poisson => scaled(rate, -(1.0 - unit_interval(rng)).ln()),
        }
    }
}

fn scaled(rate: RequestRate, factor: f64) -> Span {
    Span::from_millis_f64(rate.interval().as_millis_f64() * factor).unwrap_or(rate.interval())
}

#[cfg(test)]
mod tests {
    use super::*;
    use longhaul_sim::RandomStreams;

    #[test]
    fn rate_parses_and_displays() {
        for (text, interval) in [
            ("10/s", 100_000_000),
            ("3 /s", 333_333_333),
            ("0.5/s", 2_000_000_000),
        ] {
            let rate: RequestRate = text.parse().expect("a pace");
            assert_eq!(rate.interval().as_nanos(), interval);
            assert_eq!(rate.to_string(), text.replace(' ', ""));
        }
        for text in ["10", "0/s", "-1/s", "nan/s", "2000000/s"] {
            let refusal = format!(
                "`{text}` is not a request rate; expected a rate from 0.001/s to 1000000/s, such as 10/s"
            );
            assert_eq!(
                text.parse::<RequestRate>()
                    .map_err(|error| error.to_string()),
                Err(refusal)
            );
        }
    }

    /// Checks the number of arrivals: its variance equals its mean for a Poisson process and is
    /// almost zero for evenly spaced arrivals.
    #[test]
    fn arrival_counts_have_expected_mean_and_variance() {
        let rate: RequestRate = "100/s".parse().expect("a pace");
        for (arrivals, min, max) in [
            (ArrivalProcess::Fixed, 0.0, 0.01),
            (ArrivalProcess::Poisson, 0.8, 1.2),
        ] {
            let counts: Vec<f64> = (0..2_000)
                .map(|client| {
                    let mut rng = RandomStreams::new(1).stream("client", client);
                    let mut at = arrivals.first(rate, &mut rng);
                    let mut count = 0.0;
                    while at < Span::from_secs(1) {
                        count += 1.0;
                        at = at + arrivals.next(rate, &mut rng);
                    }
                    count
                })
                .collect();
            let mean = counts.iter().sum::<f64>() / 2e3;
            let squares = counts.iter().map(|count| (count - mean).powi(2));
            let variance = squares.sum::<f64>() / 2e3;
            assert!((mean - 100.0).abs() < 1.0, "{arrivals:?}: {mean}");
            let ratio = variance / mean;
            assert!((min..=max).contains(&ratio), "{arrivals:?}: {ratio}");
        }
    }
}
