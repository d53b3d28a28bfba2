//! Optimal traffic shares, computed with complete information, and regret relative to them.
//!
//! The QEdgeProxy paper rates learning policies by their loss relative to the optimal shares,
//! equations (8) and (9), and assumes that shares exist that meet every balancer's target.
//! [`best_shares`] finds these, or the shares that miss the target least, with a linear program
//! over all balancers.
//!
//! Congestion is modelled as a rate limit: below it, an instance is as slow as at the limit, and
//! above it every request is late. The result is therefore achievable, but slightly conservative.

use good_lp::{
    Expression, ProblemVariables, Solution, SolverModel, Variable, constraint, microlp, variable,
};

use longhaul_core::units::{Rtt, Span};

use super::Qos;

/// A rate in events per second.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd)]
pub struct PerSecond(pub f64);

/// Weight in the objective of a late request beyond the fraction that the target permits, relative
/// to an ordinary late request.
const PRIORITY: f64 = 1000.0;

/// An error for invalid input to the oracle.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OracleError {
    #[error(
        "balancer {balancer} has {found} success probabilities, but there are {instances} instances; give one for each"
    )]
    Shape {
        /// Index of the balancer.
        balancer: usize,
        /// Number of probabilities given for the balancer.
        found: usize,
        instances: usize,
    },
    #[error(
        "cannot compute the optimal shares for {balancers} balancers and {instances} instances: {reason}"
    )]
    Solver {
        balancers: usize,
        instances: usize,
        reason: String,
    },
}

/// Service time of an instance: lognormal, one request at a time, first come, first served.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ServiceTime {
    pub mean: Span,
    /// Coefficient of variation: the standard deviation divided by the mean.
    pub variation: f64,
}

impl ServiceTime {
    /// Returns the request rate that keeps the instance busy for a fraction `load` of the time.
    pub fn rate(&self, load: f64) -> PerSecond {
        PerSecond(load / self.mean.as_secs_f64())
    }

    /// Returns the fraction of requests that finish `within` the given time, including queueing,
    /// for Poisson arrivals at a utilisation `load` below 1.
    ///
    /// A fraction `load` of the requests has to wait. The waiting time is modelled as exponential
    /// with the Pollaczek–Khinchine mean, which is exact for exponential service times and an
    /// approximation otherwise.
    pub fn done(&self, within: Span, load: f64) -> f64 {
        ResponseTimes::new(*self, load).cdf(within)
    }
}

/// Number of steps in a table of service times.
const STEPS: u32 = 512;

/// Number of standard deviations of the logarithm that a table covers on each side of its mean.
const TABLE_WIDTH: f64 = 6.0;

/// The distribution of an instance's response times at one utilisation. Times are in milliseconds.
///
/// A request is late if its service time exceeds the bound, or if its wait exceeds the rest. The
/// second probability decays exponentially with the bound, so one table serves all bounds.
struct ResponseTimes {
    mean: f64,
    load: f64,
    /// Mean wait of the requests that have to wait.
    wait: f64,
    /// Mean and standard deviation of the logarithm of the service time.
    log_mean: f64,
    log_deviation: f64,
    /// Rows in the order of time. Empty if the service time is constant.
    table: Vec<TableRow>,
}

#[derive(Clone, Copy, Default)]
struct TableRow {
    time: f64,
    /// Probability that the service time is at most `time`.
    served: f64,
    /// Probability that the service time is at most `time`, but exceeds it together with a wait.
    delayed: f64,
}

impl ResponseTimes {
    fn new(service: ServiceTime, load: f64) -> Self {
        let mean = service.mean.as_millis_f64();
        let squared = service.variation * service.variation;
        let load = load.clamp(0.0, 0.999);
        let log_variance = libm::log1p(squared);
        let mut times = Self {
            mean,
            load,
            wait: mean * (1.0 + squared) / (2.0 * (1.0 - load)),
            log_mean: libm::log(mean) - log_variance / 2.0,
            log_deviation: log_variance.sqrt(),
            table: Vec::new(),
        };
        if mean > 0.0 && squared > 0.0 {
            let mut row = TableRow::default();
            for step in 0..=STEPS {
                let score = TABLE_WIDTH * (2.0 * f64::from(step) / f64::from(STEPS) - 1.0);
                row = times.advance(row, libm::exp(times.log_mean + score * times.log_deviation));
                times.table.push(row);
            }
        }
        times
    }

    /// Extends the integrals of `row` to a later `time`, by the midpoint rule.
    fn advance(&self, row: TableRow, time: f64) -> TableRow {
        let score = (libm::log(time) - self.log_mean) / self.log_deviation;
        let served = 0.5 * libm::erfc(-score / std::f64::consts::SQRT_2);
        let half_decay = libm::exp((row.time - time) / (2.0 * self.wait));
        TableRow {
            time,
            served,
            delayed: (row.delayed * half_decay + served - row.served) * half_decay,
        }
    }

    /// Returns the fraction of requests that finish `within` the given time.
    fn cdf(&self, within: Span) -> f64 {
        let bound = within.as_millis_f64();
        if self.table.is_empty() {
            return if bound < self.mean {
                0.0
            } else if self.wait > 0.0 {
                1.0 - self.load * libm::exp((self.mean - bound) / self.wait)
            } else {
                1.0
            };
        }

        let earlier = &self.table[..self.table.partition_point(|row| row.time <= bound)];
        let row = self.advance(earlier.last().copied().unwrap_or_default(), bound);
        row.served - self.load * row.delayed
    }
}

/// Returns the probability that each instance answers in time at utilisation `load` (μ in equation
/// (5) of the QEdgeProxy paper).
pub fn chances(qos: &Qos, rtts: &[Rtt], service: ServiceTime, load: f64) -> Vec<f64> {
    let times = ResponseTimes::new(service, load);
    rtts.iter()
        .map(|rtt| match qos.within.saturating_sub((*rtt).into()) {
            Span::ZERO => 0.0,
            left => times.cdf(left),
        })
        .collect()
}

/// The oracle's input for one balancer.
#[derive(Debug, Clone, PartialEq)]
pub struct Demand {
    /// Rate of incoming requests.
    pub rate: PerSecond,
    /// For each instance, the probability that it answers in time (μ).
    pub chances: Vec<f64>,
}

/// The optimal distribution of requests over instances.
#[derive(Debug, Clone, PartialEq)]
pub struct Best {
    /// Share of requests, indexed by balancer and instance. A row sums to less than 1 if the limits
    /// leave requests unserved.
    pub shares: Vec<Vec<f64>>,
    /// Shortfall of each balancer relative to the target; 0 if it meets the target.
    pub missed: Vec<f64>,
}

/// Checks that each balancer has one success probability per instance.
fn check_shape(demands: &[Demand], instances: usize) -> Result<(), OracleError> {
    for (balancer, demand) in demands.iter().enumerate() {
        let found = demand.chances.len();
        if found != instances {
            return Err(OracleError::Shape {
                balancer,
                found,
                instances,
            });
        }
    }
    Ok(())
}

/// Computes the shares that miss the target least and, among these, serve the most requests in
/// time.
///
/// `limits` holds each instance's maximum request rate. `target` is the required share of good
/// requests per balancer (ρ).
pub fn best_shares(
    demands: &[Demand],
    limits: &[PerSecond],
    target: f64,
) -> Result<Best, OracleError> {
    check_shape(demands, limits.len())?;
    let total: f64 = demands.iter().map(|demand| demand.rate.0).sum();
    let mut variables = ProblemVariables::new();
    // The constraints imply an upper bound of 1. An explicit one would make the simplex method step
    // from bound to bound.
    let fraction = variable().min(0.0);
    let mut shares: Vec<Vec<Variable>> = Vec::new();
    for _ in demands {
        shares.push(variables.add_vector(fraction.clone(), limits.len()));
    }
    let missed = variables.add_vector(fraction, demands.len());
    let good = |balancer: usize| -> Expression {
        shares[balancer]
            .iter()
            .zip(&demands[balancer].chances)
            .map(|(share, chance)| *chance * *share)
            .sum()
    };
    let cost: Expression = demands
        .iter()
        .enumerate()
        .map(|(balancer, demand)| {
            let weight = if total > 0.0 {
                demand.rate.0 / total
            } else {
                1.0
            };
            weight * (PRIORITY * missed[balancer] - good(balancer))
        })
        .sum();
    let mut model = variables.minimise(cost).using(microlp);
    for (balancer, miss) in missed.iter().enumerate() {
        model.add_constraint(constraint!(good(balancer) + *miss >= target));
        let served: Expression = shares[balancer].iter().sum();
        model.add_constraint(constraint!(served <= 1.0));
    }
    for (instance, limit) in limits.iter().enumerate() {
        let loads = demands
            .iter()
            .zip(&shares)
            .map(|(demand, shares)| demand.rate.0 * shares[instance]);
        model.add_constraint(constraint!(loads.sum::<Expression>() <= limit.0));
    }
    let solution = model.solve().map_err(|error| OracleError::Solver {
        balancers: demands.len(),
        instances: limits.len(),
        reason: error.to_string(),
    })?;
    // The solver may return slightly negative values for zero.
    let values = |variables: &Vec<Variable>| {
        variables
            .iter()
            .map(|variable| solution.value(*variable).max(0.0))
            .collect()
    };
    Ok(Best {
        shares: shares.iter().map(values).collect(),
        missed: values(&missed),
    })
}

/// Returns shares that send all requests to the first instance with the highest success
/// probability. This is optimal for a balancer that does not affect others.
pub fn best_alone(chances: &[f64]) -> Vec<f64> {
    let mut shares = vec![0.0; chances.len()];
    let mut best = 0;
    for (index, chance) in chances.iter().enumerate() {
        if *chance > chances[best] {
            best = index;
        }
    }
    if let Some(share) = shares.get_mut(best) {
        *share = 1.0;
    }
    shares
}

/// Returns the regret of one balancer in one time step: one term of equation (8) in the QEdgeProxy
/// paper. Summing over steps and balancers gives equations (8) and (9).
pub fn regret(best: &[f64], chosen: &[f64], chances: &[f64]) -> f64 {
    best.iter()
        .zip(chosen)
        .zip(chances)
        .map(|((best, chosen), chance)| (best - chosen) * chance)
        .sum()
}

/// Returns the largest change in a balancer's success probabilities between two time steps: one
/// term of the variation budget, equation (10) in the QEdgeProxy paper.
pub fn variation(before: &[f64], after: &[f64]) -> f64 {
    before
        .iter()
        .zip(after)
        .map(|(before, after)| (after - before).abs())
        .fold(0.0, f64::max)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::balance::contract_tests::QOS;
    use longhaul_core::random::unit_interval;
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;
    use rand_distr::{Distribution, LogNormal};

    fn demand(rate: f64, chances: &[f64]) -> Demand {
        Demand {
            rate: PerSecond(rate),
            chances: chances.to_vec(),
        }
    }

    /// Computes the objective of the linear program from its definition.
    fn cost(demands: &[Demand], shares: &[Vec<f64>], target: f64) -> f64 {
        let total: f64 = demands.iter().map(|demand| demand.rate.0).sum();
        demands
            .iter()
            .zip(shares)
            .map(|(demand, shares)| {
                let good: f64 = shares
                    .iter()
                    .zip(&demand.chances)
                    .map(|(share, chance)| share * chance)
                    .sum();
                demand.rate.0 / total * (PRIORITY * (target - good).max(0.0) - good)
            })
            .sum()
    }

    /// Returns the lowest cost over all feasible splits of two balancers among two instances, in
    /// steps of 1/20.
    fn brute_force(demands: &[Demand], limits: [f64; 2], target: f64) -> f64 {
        let splits: Vec<Vec<f64>> = (0..=20)
            .flat_map(|one| {
                (0..=20 - one).map(move |two| vec![f64::from(one) / 20.0, f64::from(two) / 20.0])
            })
            .collect();
        let mut least = f64::INFINITY;
        for first in &splits {
            for second in &splits {
                let load =
                    |at: usize| demands[0].rate.0 * first[at] + demands[1].rate.0 * second[at];
                if load(0) <= limits[0] + 1e-9 && load(1) <= limits[1] + 1e-9 {
                    least = least.min(cost(demands, &[first.clone(), second.clone()], target));
                }
            }
        }
        least
    }

    /// Rates, limits and probabilities are chosen so that all vertices of the feasible region lie
    /// on the brute-force grid.
    #[test]
    fn best_shares_match_brute_force() {
        for (chances, limits, target) in [
            ([[1.0, 0.5], [1.0, 0.5]], [20.0, 40.0], 0.75),
            ([[1.0, 0.5], [1.0, 0.0]], [20.0, 40.0], 0.9),
            ([[1.0, 0.5], [0.5, 1.0]], [40.0, 40.0], 0.9),
            ([[0.8, 0.4], [0.8, 0.8]], [10.0, 15.0], 0.8),
            ([[0.0, 0.0], [0.8, 0.4]], [10.0, 15.0], 0.4),
            ([[1.0, 0.5], [0.5, 1.0]], [0.0, 0.0], 0.9),
        ] {
            let demands = [demand(20.0, &chances[0]), demand(20.0, &chances[1])];
            let best = best_shares(&demands, &limits.map(PerSecond), target).expect("solved");
            let found = cost(&demands, &best.shares, target);
            let least = brute_force(&demands, limits, target);
            assert!(
                (found - least).abs() < 1e-6,
                "{chances:?} {limits:?}: {found}, not {least}"
            );
            for (instance, limit) in limits.iter().enumerate() {
                let shares = best.shares.iter().map(|shares| shares[instance]);
                let load = 20.0 * shares.sum::<f64>();
                assert!(load <= limit + 1e-6, "{load} at {instance}");
            }
        }
    }

    /// Returns the success probability of balancer `k` at instance `m`. Every third balancer is
    /// near enough to only three of the ten instances.
    fn chance(k: usize, m: usize) -> f64 {
        if !k.is_multiple_of(3) || (k + m) % 10 < 3 {
            0.98
        } else {
            0.2
        }
    }

    #[test]
    fn sufficient_capacity_meets_target() {
        // 30 balancers, 10 instances.
        let demands: Vec<Demand> = (0..30)
            .map(|k| demand(40.0, &(0..10).map(|m| chance(k, m)).collect::<Vec<_>>()))
            .collect();
        let best = best_shares(&demands, &[PerSecond(125.0); 10], 0.9).expect("solved");
        let missed = &best.missed;
        assert!(missed.iter().all(|missed| *missed < 1e-9), "{missed:?}");
        for (shares, demand) in best.shares.iter().zip(&demands) {
            assert!((shares.iter().sum::<f64>() - 1.0).abs() < 1e-6);
            assert!(regret(&best_alone(&demand.chances), shares, &demand.chances) < 1e-6);
        }
        let error = best_shares(&demands, &[PerSecond(1.0)], 0.9).expect_err("a wrong shape");
        assert_eq!(
            error.to_string(),
            "balancer 0 has 10 success probabilities, but there are 1 instances; give one for each"
        );
    }

    #[test]
    fn regret_and_variation_match_examples() {
        let chances = [0.5, 0.9, 0.9];
        assert_eq!(best_alone(&chances), [0.0, 1.0, 0.0]);
        assert!((regret(&best_alone(&chances), &[0.5, 0.25, 0.25], &chances) - 0.2).abs() < 1e-12);
        assert!((variation(&chances, &[0.6, 0.9, 0.6]) - 0.3).abs() < 1e-12);
    }

    /// Compares with a simulated queue with Poisson arrivals.
    #[test]
    fn on_time_share_matches_simulated_queue() {
        let service = ServiceTime {
            mean: Span::from_micros(5500),
            variation: 0.35,
        };
        let variance = (1.0f64 + 0.35 * 0.35).ln();
        let times = LogNormal::new(5.5f64.ln() - variance / 2.0, variance.sqrt()).expect("finite");
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        for load in [0.0, 0.3, 0.7, 0.9] {
            let mut wait = 0.0f64;
            let mut sojourn_times: Vec<f64> = Vec::new();
            for _ in 0..200_000 {
                let work = times.sample(&mut rng);
                sojourn_times.push(wait + work);
                let gap = if load > 0.0 {
                    -5.5 / load * (1.0 - unit_interval(&mut rng)).ln()
                } else {
                    f64::INFINITY
                };
                wait = (wait + work - gap).max(0.0);
            }
            for bound in [4u32, 6, 10, 20, 40] {
                let in_time = sojourn_times
                    .iter()
                    .filter(|stay| **stay <= f64::from(bound));
                let seen = in_time.count() as f64 / sojourn_times.len() as f64;
                let predicted = service.done(Span::from_millis(u64::from(bound)), load);
                assert!(
                    (seen - predicted).abs() < 0.03,
                    "load {load}, {bound} ms: {predicted}, but {seen} were"
                );
            }
        }
        let exact = ServiceTime {
            mean: Span::from_millis(5),
            variation: 0.0,
        };
        assert!(exact.done(Span::from_millis(4), 0.5) < 1e-12);
        assert!((exact.done(Span::from_millis(5), 0.0) - 1.0).abs() < 1e-12);
    }

    /// Sums over the density of the service time, in steps that are far finer than the table's.
    fn integrated(variation: f64, load: f64, bound: f64) -> f64 {
        let mean = 5.0f64;
        let variance = (1.0 + variation * variation).ln();
        let wait = mean * (1.0 + variation * variation) / (2.0 * (1.0 - load));
        let width = bound / 100_000.0;
        let terms = (0..100_000).map(|step| {
            let time = (f64::from(step) + 0.5) * width;
            let distance = (time / mean).ln() + variance / 2.0;
            let density = (-distance * distance / (2.0 * variance)).exp()
                / (time * (std::f64::consts::TAU * variance).sqrt());
            density * width * (1.0 - load * ((time - bound) / wait).exp())
        });
        terms.sum()
    }

    #[test]
    fn on_time_share_matches_direct_integration() {
        for variation in [0.05, 0.35, 1.0, 3.0] {
            let service = ServiceTime {
                mean: Span::from_millis(5),
                variation,
            };
            for load in [0.0, 0.5, 0.95] {
                for bound in [1u32, 5, 8, 30, 80] {
                    let found = service.done(Span::from_millis(u64::from(bound)), load);
                    let expected = integrated(variation, load, f64::from(bound));
                    assert!(
                        (found - expected).abs() < 2e-5,
                        "{variation}, {load}, {bound} ms: {found}, not {expected}"
                    );
                }
            }
        }
    }

    #[test]
    fn success_probability_falls_with_distance() {
        let service = ServiceTime {
            mean: Span::from_micros(5500),
            variation: 0.35,
        };
        let rtts = [1, 60, 70, 80, 200].map(Rtt::from_millis);
        let chances = chances(&QOS, &rtts, service, 0.66);
        assert!(chances.is_sorted_by(|near, far| near >= far), "{chances:?}");
        assert!(
            chances[0] > 0.99 && chances[3..].iter().all(|chance| *chance == 0.0),
            "{chances:?}"
        );
        assert!((service.rate(0.66).0 - 120.0).abs() < 1e-9);
    }
}
