//! The expected distribution of a path's packet delays ([`DelayDistribution`]).

use longhaul_core::units::{Delay, Span};

/// Upper bound on the latency that the machine itself adds to most packets, in nanoseconds. Packets
/// that take longer count as delayed.
const MAX_NOISE: f64 = 10e6;
/// Approximate number of bins per distribution in a convolution.
const BINS: f64 = 24.0;
/// Probability mass of the first and the last bin. It is small because the tails determine the
/// tolerance.
const MIN_BIN: f64 = 1e-4;

/// The distribution of packet delays, counting only the first copy of a duplicated packet.
#[derive(Debug, Clone, PartialEq)]
pub struct DelayDistribution {
    /// Ascending delays in nanoseconds, each with its cumulative probability.
    steps: Vec<(f64, f64)>,
    mean: f64,
}

impl DelayDistribution {
    /// Returns the distribution in which every packet has the same delay.
    pub fn constant(delay: Delay) -> Self {
        Self::new([(delay.as_nanos() as f64, 1.0)].into_iter())
    }

    /// Builds the distribution from ascending delays in nanoseconds and their probabilities.
    fn new(atoms: impl Iterator<Item = (f64, f64)>) -> Self {
        let mut sum = 0.0;
        let mut mean = 0.0;
        let steps = atoms
            .map(|(delay, share)| {
                sum += share;
                mean += delay * share;
                (delay, sum)
            })
            .collect();
        Self { steps, mean }
    }

    /// Builds the distribution from ascending delays and their probabilities. A fraction `doubled`
    /// of the packets is duplicated, and for these the earlier copy counts.
    pub(super) fn from_packets(packets: impl Iterator<Item = (f64, f64)>, doubled: f64) -> Self {
        // The earlier of two independent copies is below a delay with probability 1 - (1 - p)²,
        // which exceeds that of a single packet by p(1 - p).
        let earlier = |below: f64| below + doubled * below * (1.0 - below);
        let mut below = 0.0;
        Self::new(packets.map(|(delay, share)| {
            let before = earlier(below);
            below = (below + share).min(1.0);
            (delay, earlier(below) - before)
        }))
    }

    /// Returns the smallest delay whose cumulative probability is at least `rank`.
    pub fn quantile(&self, rank: f64) -> Delay {
        // The epsilon absorbs the rounding error of thousands of additions.
        let index = self.steps.partition_point(|(_, sum)| *sum < rank - 1e-9);
        let step = self.steps.get(index).or(self.steps.last());
        nanos(step.map_or(0.0, |(delay, _)| *delay))
    }

    /// Returns the quantile among packets with a delay of at least `least`.
    pub fn quantile_from(&self, least: Delay, rank: f64) -> Delay {
        let longer = self.share_from(least);
        self.quantile(1.0 - longer + rank * longer).max(least)
    }

    /// Returns the delay below which a packet counts as reordered rather than delayed. It is well
    /// below the typical delay, but above the latency that the machine itself adds.
    pub fn held_from(&self) -> Delay {
        nanos((self.mean / 2.0).min(MAX_NOISE).floor())
    }

    /// Returns the fraction of packets with a delay of at least `least`.
    pub fn share_from(&self, least: Delay) -> f64 {
        let least = least.as_nanos() as f64;
        match self.steps.partition_point(|(delay, _)| *delay < least) {
            0 => 1.0,
            shorter => (1.0 - self.steps[shorter - 1].1).max(0.0),
        }
    }

    /// Iterates over the delays with their individual probabilities.
    fn atoms(&self) -> impl Iterator<Item = (f64, f64)> {
        let mut before = 0.0;
        self.steps
            .iter()
            .map(move |(delay, sum)| (*delay, sum - std::mem::replace(&mut before, *sum)))
    }

    /// Returns the round-trip distribution, given the distribution of the return path.
    #[must_use]
    pub fn and_back(&self, back: &Self) -> Self {
        let back = back.in_bins();
        let mut atoms: Vec<(f64, f64)> = Vec::new();
        for (delay, share) in self.in_bins() {
            atoms.extend(
                back.iter()
                    .map(|(back_delay, part)| (delay + back_delay, share * part)),
            );
        }
        atoms.sort_unstable_by(|a, b| a.0.total_cmp(&b.0));
        Self::new(atoms.into_iter())
    }

    /// Groups the delays into a few dozen bins, which are finer in the tails.
    fn in_bins(&self) -> Vec<(f64, f64)> {
        let range = self.steps.last().map_or(0.0, |last| last.0)
            - self.steps.first().map_or(0.0, |first| first.0);
        let mut bins: Vec<(f64, f64)> = Vec::new();
        let mut bin_start = 0.0;
        let mut sum = 0.0;
        for (delay, share) in self.atoms() {
            let max_share = (f64::min(sum, 1.0 - sum) / 2.0).clamp(MIN_BIN, 1.0 / BINS);
            match bins.last_mut() {
                Some((mean, part))
                    if *part + share <= max_share && delay - bin_start <= range / BINS =>
                {
                    *mean += (delay - *mean) * share / (*part + share).max(f64::MIN_POSITIVE);
                    *part += share;
                }
                _ => {
                    bin_start = delay;
                    bins.push((delay, share));
                }
            }
            sum += share;
        }
        bins
    }

    /// Returns the standard deviation and kurtosis of packets with a delay of at least `least`.
    pub(super) fn spread_from(&self, least: Delay) -> (Span, f64) {
        let least = least.as_nanos() as f64;
        let longer: Vec<(f64, f64)> = self.atoms().filter(|(delay, _)| *delay >= least).collect();
        let share: f64 = longer.iter().map(|(_, share)| share).sum();
        let share = share.max(f64::MIN_POSITIVE);
        let mean: f64 = longer
            .iter()
            .map(|(delay, part)| delay * part / share)
            .sum();
        let variance = central_moment(&longer, share, mean, 2);
        // A constant delay has no kurtosis, and dividing would only amplify rounding errors. Up to
        // a deviation of half a nanosecond, use the value of the normal distribution.
        let mut kurtosis = 3.0;
        if variance > 0.25 {
            kurtosis = central_moment(&longer, share, mean, 4) / variance.powi(2);
        }
        let deviation = nanos(variance.max(0.0).sqrt());
        (Span::from_nanos(deviation.as_nanos()), kurtosis)
    }
}

/// Returns a central moment of `atoms`: pairs of a delay and its probability, whose probabilities
/// add up to `total`.
fn central_moment(atoms: &[(f64, f64)], total: f64, mean: f64, power: i32) -> f64 {
    atoms
        .iter()
        .map(|(delay, share)| (delay - mean).powi(power) * share / total)
        .sum()
}

#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // not negative, and delays end at minutes
fn nanos(value: f64) -> Delay {
    Delay::from_nanos(value.round() as u64)
}
