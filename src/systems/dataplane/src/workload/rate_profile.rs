//! [`RateProfile`]: arrivals at a time-varying rate. Pure: the caller supplies the RNG.

use rand_chacha::ChaCha8Rng;

use longhaul_core::units::{Moment, Span};
use longhaul_sim::unit_interval;

use super::{ArrivalProcess, RequestRate};

/// Request rate over time: constant, or a sequence of ramps from the start of the load. The last
/// rate is then held.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RateProfile {
    /// Rate at the start.
    pub pace: RequestRate,
    pub arrivals: ArrivalProcess,
    pub stages: Vec<RateRamp>,
}

/// A linear ramp of the rate to `to` over `span`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RateRamp {
    pub span: Span,
    pub to: RequestRate,
}

impl RateProfile {
    /// Draws the time of the first request of a client that starts at `from`.
    pub fn first(&self, from: Moment, rng: &mut ChaCha8Rng) -> Moment {
        if self.stages.is_empty() {
            return from + self.arrivals.first(self.pace, rng);
        }
        let requests = match self.arrivals {
            ArrivalProcess::Fixed => unit_interval(rng),
            ArrivalProcess::Poisson => exponential(rng),
        };
        self.after(from, requests)
    }

    /// Draws the time of the request that follows one at `at`.
    pub fn next(&self, at: Moment, rng: &mut ChaCha8Rng) -> Moment {
        if self.stages.is_empty() {
            return at + self.arrivals.next(self.pace, rng);
        }
        let requests = match self.arrivals {
            ArrivalProcess::Fixed => 1.0,
            ArrivalProcess::Poisson => exponential(rng),
        };
        self.after(at, requests)
    }

    /// Returns the time at which the integral of the rate since `from` reaches `requests`.
    fn after(&self, from: Moment, requests: f64) -> Moment {
        let mut left = requests;
        let mut begin = Moment::START;
        let mut rate = self.pace.per_second();
        for stage in &self.stages {
            let end = begin + stage.span;
            let to = stage.to.per_second();
            if from < end && begin < end {
                let slope = (to - rate) / stage.span.as_secs_f64();
                let entered = from.max(begin);
                let now = rate + slope * entered.since(begin).as_secs_f64();
                let expected = f64::midpoint(now, to) * end.since(entered).as_secs_f64();
                if left <= expected {
                    return entered + seconds(time_for(left, now, slope));
                }
                left -= expected;
            }
            begin = end;
            rate = to;
        }
        from.max(begin) + seconds(left / rate)
    }
}

/// Draws from the exponential distribution with mean 1.
fn exponential(rng: &mut ChaCha8Rng) -> f64 {
    -(1.0 - unit_interval(rng)).ln()
}

/// Returns the time in seconds until the expected request count reaches `requests`, if the rate
/// starts at `rate` and changes by `slope` per second.
fn time_for(requests: f64, rate: f64, slope: f64) -> f64 {
    // This form of the quadratic formula avoids catastrophic cancellation when the slope is small.
    let root = (rate * rate + 2.0 * slope * requests).max(0.0).sqrt();
    2.0 * requests / (rate + root)
}

fn seconds(seconds: f64) -> Span {
    Span::from_millis_f64(seconds * 1e3).unwrap_or(Span::from_nanos(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use longhaul_sim::RandomStreams;

    fn pace(text: &str) -> RequestRate {
        text.parse().expect("a pace")
    }

    fn moments(profile: &RateProfile, client: u64, end: Moment) -> Vec<Moment> {
        let mut rng = RandomStreams::new(1).stream("client", client);
        let first = profile.first(Moment::START, &mut rng);
        std::iter::successors(Some(first), |at| Some(profile.next(*at, &mut rng)))
            .take_while(|at| *at < end)
            .collect()
    }

    /// Returns a profile that ramps from 10/s to 50/s in 20 s (600 requests), then drops to 20/s
    /// (200 requests every 10 s).
    fn ramp(arrivals: ArrivalProcess) -> RateProfile {
        RateProfile {
            pace: pace("10/s"),
            arrivals,
            stages: [(20, "50/s"), (0, "20/s"), (10, "20/s")]
                .map(|(seconds, to)| RateRamp {
                    span: Span::from_secs(seconds),
                    to: pace(to),
                })
                .to_vec(),
        }
    }

    fn at(seconds: u64) -> Moment {
        Moment::START + Span::from_secs(seconds)
    }

    #[test]
    fn requests_follow_rate_integral() {
        let ends = [at(10), at(20), at(30), at(40)];
        // By 10 s the rate is 30/s.
        let expected = [200, 600, 800, 1000];
        let fixed = moments(&ramp(ArrivalProcess::Fixed), 0, at(40));
        for (end, expected) in ends.into_iter().zip(expected) {
            let count = fixed.iter().filter(|at| **at < end).count();
            assert!(count.abs_diff(expected) <= 1, "{count} by {end}");
        }
        let clients = 200;
        let poisson = ramp(ArrivalProcess::Poisson);
        let all: Vec<Moment> = (0..clients)
            .flat_map(|client| moments(&poisson, client, at(40)))
            .collect();
        for (end, expected) in ends.into_iter().zip(expected) {
            let count = all.iter().filter(|at| **at < end).count() as f64 / clients as f64;
            let expected = expected as f64;
            // Allow a deviation of five standard errors.
            let bound = 5.0 * (expected / clients as f64).sqrt();
            assert!((count - expected).abs() < bound, "{count} by {end}");
        }
    }

    #[test]
    fn flat_stage_matches_constant_rate() {
        let mut profile = ramp(ArrivalProcess::Poisson);
        profile.stages.truncate(1);
        profile.stages[0].to = profile.pace;
        let staged = moments(&profile, 3, Moment::from_millis(30_000));
        profile.stages.clear();
        let steady = moments(&profile, 3, Moment::from_millis(30_000));
        assert_eq!(staged.len(), steady.len());
        assert!(
            staged
                .iter()
                .zip(&steady)
                .all(|(a, b)| a.as_nanos().abs_diff(b.as_nanos()) < 1_000)
        );
    }
}
