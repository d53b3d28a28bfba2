//! Judges a path's measured delays against its expected distribution. Performs no I/O.
//!
//! Jitter makes the median uncertain, and with reordering most of a few probes may skip the delay.
//! Both are allowed for, but a path only passes if its probes were really delayed:
//!
//! 1. An arrival is *held* if it takes half of the mean delay, or more than machine noise.
//! 2. If fewer than half of the expected arrivals are held, the delay is missing. If chance
//!    explains that, the path is not judged.
//! 3. The median is compared with the intended one, allowing for sampling error. With reordering,
//!    only held arrivals count. Probes whose delays depend on each other count as fewer.

use longhaul_core::units::{Delay, Deviation, Span};
use longhaul_shaping::{DelayDistribution, FractionRange, Impairment, JitterMemory};

use super::chernoff_bounds::{divergence, least_probability, probes_for_half};
use super::icmp_echo::FRAME;
use super::median_interval::percentile;
use super::results::Tolerance;

/// The z-score that is exceeded by chance once in 16,000 times.
const DEVIATIONS: f64 = 4.0;

const IPV6_EXTRA_BYTES: usize = 20;

pub const fn probe_length(ipv6: bool) -> usize {
    FRAME + if ipv6 { IPV6_EXTRA_BYTES } else { 0 }
}

#[derive(Debug, Clone, PartialEq)]
pub struct PathExpectation {
    pub delays: DelayDistribution,
    pub memory: JitterMemory,
    /// Fraction of packets that skip the delay because of reordering.
    pub ahead: FractionRange,
    pub arriving: f64,
    /// Factor by which bursts increase the variance of the loss count, compared with independent
    /// losses.
    pub bursts: f64,
    /// Noise floor, for example after subtracting a baseline. If the threshold at which a packet
    /// counts as delayed is no higher than this, undelayed packets are not looked for.
    pub noise: Span,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct DelayErrorBudget {
    pub(crate) tolerance: Tolerance,
    /// Permitted probability of failing a correct path.
    pub(crate) chance: f64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DelayCheckResult {
    /// Expected median delay of the probes that are evaluated.
    pub(crate) expected: Delay,
    /// Deviation of the measured median from `expected`, or `None` if nothing arrived.
    pub(crate) error: Option<Deviation>,
    /// Maximum sampling error below and above the expected median.
    pub(crate) chance: (Span, Span),
    pub(crate) finding: DelayFinding,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DelayFinding {
    Right,
    /// The median is outside the tolerance, and chance does not explain it.
    Outside,
    /// Too many packets were not delayed.
    NotHeld,
    /// There are too few probes to tell whether the path delays packets.
    TooFew {
        needed: u64,
    },
}

impl PathExpectation {
    pub fn constant(delay: Delay) -> Self {
        Self {
            delays: DelayDistribution::constant(delay),
            memory: JitterMemory::default(),
            ahead: FractionRange::default(),
            arriving: 1.0,
            bursts: 1.0,
            noise: Span::ZERO,
        }
    }

    pub fn impaired(impairment: &Impairment, ipv6: bool) -> Self {
        if !impairment.has_memory() && impairment.uplink.is_none() {
            return Self::constant(impairment.delay);
        }
        let length = probe_length(ipv6);
        let delays = impairment.expected_delays(length);
        let lost = impairment.expected_lost();
        Self {
            ahead: impairment.expected_ahead(&delays),
            delays,
            memory: impairment.jitter_memory(),
            arriving: 1.0 - lost.most,
            bursts: lost.inflation,
            noise: Span::ZERO,
        }
    }

    #[must_use]
    pub(crate) fn and_back(&self, back: &Self) -> Self {
        let delays = self.delays.and_back(&back.delays);
        let goes_ahead = self.ahead.most > 0.0 || back.ahead.most > 0.0;
        let short = if goes_ahead {
            1.0 - delays.share_from(delays.held_from())
        } else {
            0.0
        };
        let inflation = self.ahead.inflation.max(back.ahead.inflation);
        Self {
            delays,
            memory: self.memory.max(back.memory),
            ahead: FractionRange {
                least: short,
                most: short,
                inflation,
            },
            arriving: self.arriving * back.arriving,
            bursts: self.bursts.max(back.bursts),
            noise: self.noise.max(back.noise),
        }
    }

    /// Returns `true` if `arrived` of `sent` probes are a representative sample: at least half of
    /// the expected number arrived, or the shortfall is within random variation.
    pub(crate) fn enough(&self, arrived: usize, sent: usize) -> bool {
        let expected = sent as f64 * self.arriving;
        let chance = DEVIATIONS * (expected * (1.0 - self.arriving) * self.bursts.max(1.0)).sqrt();
        // Half alone is too strict: with heavy or bursty loss, a correct path often delivers less.
        arrived as f64 >= (expected / 2.0).min(expected - chance)
    }

    /// Returns `true` if every packet should be lost.
    pub(crate) fn is_cut(&self) -> bool {
        self.arriving <= 0.0
    }

    /// Judges a path by `arrived`, the sorted delays of the probes that arrived out of `sent`
    /// probes. `duration` is the time in which those were sent.
    pub(crate) fn judge(
        &self,
        arrived: &[Delay],
        sent: usize,
        duration: Span,
        error_budget: DelayErrorBudget,
    ) -> DelayCheckResult {
        let held_from = self.delays.held_from();
        let goes_ahead = self.ahead.most > 0.0;
        let short = arrived.partition_point(|delay| *delay < held_from);
        // If no packet was held, use the others to show how far off the path is.
        let judged = if goes_ahead && short < arrived.len() {
            &arrived[short..]
        } else {
            arrived
        };
        let median = ExpectedMedian::new(
            &self.delays,
            goes_ahead.then_some(held_from),
            judged.len(),
            self.memory.inflation(judged.len(), duration),
            error_budget.chance,
        );
        let error = percentile(judged, 50).map(|measured| measured.deviation(median.value));
        let finding = self
            .presence(arrived.len(), short, sent, duration, error_budget.chance)
            .unwrap_or_else(|| median.finding(error, error_budget.tolerance));
        // If both checks fail, the median is the more informative finding.
        let finding = match finding {
            DelayFinding::NotHeld
                if !goes_ahead
                    && median.finding(error, error_budget.tolerance) == DelayFinding::Outside =>
            {
                DelayFinding::Outside
            }
            other => other,
        };
        DelayCheckResult {
            expected: median.value,
            error,
            chance: (median.below, median.above),
            finding,
        }
    }

    /// Returns `None` if enough probes were delayed, and otherwise the finding to report. `short`
    /// is the number of `arrived` probes that were not delayed.
    fn presence(
        &self,
        arrived: usize,
        short: usize,
        sent: usize,
        duration: Span,
        chance: f64,
    ) -> Option<DelayFinding> {
        if self.arriving <= 0.0 {
            return None;
        }
        if arrived == 0 {
            return Some(DelayFinding::TooFew {
                needed: self.probes_needed(sent, chance),
            });
        }
        let held_from = self.delays.held_from();
        if held_from.as_nanos() <= self.noise.as_nanos() {
            return None;
        }
        let share = self.share_held();
        let held = (arrived - short) as f64 / arrived as f64;
        // A single held packet may be machine noise.
        let is_single = arrived - short == 1 && short > 0;
        let inflation = self.memory.inflation(arrived, duration);
        let probes = arrived as f64 / self.ahead.inflation.max(inflation);
        let unlikely = held < share && (-probes * divergence(held, share)).exp() < chance;
        let few = held < share / 2.0 || is_single;
        match (unlikely, few) {
            (true, true) => Some(DelayFinding::NotHeld),
            // A moderate excess of undelayed packets only fails a path with an intended reordering
            // share.
            (true, false) if self.ahead.most > 0.0 => Some(DelayFinding::NotHeld),
            (false, true) => Some(DelayFinding::TooFew {
                needed: self.probes_needed(sent, chance),
            }),
            (_, false) => None,
        }
    }

    fn share_held(&self) -> f64 {
        let share = self.delays.share_from(self.delays.held_from());
        share.min(1.0 - self.ahead.most).max(0.001)
    }

    /// Returns a number of probes, above `sent`, that almost surely suffices to judge the delay.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // above zero, and a float saturates
    fn probes_needed(&self, sent: usize, chance: f64) -> u64 {
        let held = probes_for_half(self.share_held(), chance) * self.ahead.inflation.max(1.0);
        // Use enough probes that at least half of the expected number almost surely arrive.
        let arrivals = probes_for_half(self.arriving, chance) * self.bursts.max(1.0);
        let least_arriving = if self.arriving < 1.0 {
            self.arriving / 2.0
        } else {
            1.0
        };
        let needed = arrivals.max(held.max(2.0) / least_arriving);
        (needed.ceil() as u64).max(sent as u64 + 1)
    }
}

/// An expected median with its sampling error.
struct ExpectedMedian {
    value: Delay,
    below: Span,
    above: Span,
}

impl ExpectedMedian {
    /// Computes the expected median delay of `arrivals` probes, of which `inflation` are worth one
    /// independent sample. If `held_from` is given, shorter delays are excluded.
    fn new(
        delays: &DelayDistribution,
        held_from: Option<Delay>,
        arrivals: usize,
        inflation: f64,
        chance: f64,
    ) -> Self {
        let quantile = |rank| {
            held_from.map_or_else(
                || delays.quantile(rank),
                |least| delays.quantile_from(least, rank),
            )
        };
        let value = middle(quantile(0.5), quantile(0.5 + 1e-6));
        // The sample median is the order statistic of this rank.
        let rank = arrivals.div_ceil(2).max(1) as f64;
        let count = arrivals.max(1) as f64;
        let least = |share| least_probability(share, count / inflation, chance);
        let low = quantile(least(rank / count));
        let high = quantile(1.0 - least((count - rank + 1.0) / count));
        Self {
            value,
            below: Span::from_nanos(value.as_nanos().saturating_sub(low.as_nanos())),
            above: Span::from_nanos(high.as_nanos().saturating_sub(value.as_nanos())),
        }
    }

    fn finding(&self, error: Option<Deviation>, tolerance: Tolerance) -> DelayFinding {
        let Some(error) = error else {
            return DelayFinding::Right;
        };
        let chance = if error.as_nanos() < 0 {
            self.below
        } else {
            self.above
        };
        let beyond = Span::from_nanos(
            error
                .magnitude()
                .as_nanos()
                .saturating_sub(chance.as_nanos()),
        );
        if tolerance.allows(self.value, beyond) {
            DelayFinding::Right
        } else {
            DelayFinding::Outside
        }
    }
}

/// Returns the mean of the two middle values, or the lower one if they are more than 1 % apart.
fn middle(lower: Delay, upper: Delay) -> Delay {
    let gap = upper.as_nanos().saturating_sub(lower.as_nanos());
    if gap > lower.as_nanos() / 100 {
        lower
    } else {
        Delay::from_nanos(lower.as_nanos() + gap / 2)
    }
}

#[cfg(test)]
mod tests;
