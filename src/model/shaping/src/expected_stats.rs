//! Expected measurement results for a correctly applied impairment ([`ExpectedStats`]).
//!
//! With jitter, the median differs from the configured delay: a Pareto distribution lies mostly
//! below its mean, reordered packets lower it, and a rate adds transmission time. All values are
//! derived from the tables that netem and the delay line sample.

mod delay_distribution;

pub use delay_distribution::DelayDistribution;

use super::markov_chain::MarkovChain;
use super::{CorrelatedProbability, Impairment, JitterMemory, LossModel, TABLE_SCALE};
use longhaul_core::units::{Delay, Probability, Span};

/// Expected statistics for packets of one length: delay variation, loss, duplication and
/// reordering. Of duplicated packets, only the first copy counts for the delay.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ExpectedStats {
    /// Standard deviation of the delay, excluding reordered packets, which are not delayed.
    pub deviation: Span,
    /// Kurtosis of the delay (3 for a normal distribution), which determines the error of a
    /// measured deviation.
    pub kurtosis: f64,
    pub memory: JitterMemory,
    /// Expected fraction of packets that do not arrive.
    pub lost: FractionRange,
    pub doubled: FractionRange,
    /// Expected fraction of packets that arrive in less than `held_from`, because of reordering or
    /// jitter.
    pub ahead: FractionRange,
    /// Minimum delay at which a packet counts as delayed rather than reordered.
    pub held_from: Delay,
}

/// The expected range of a measured fraction of packets, such as the loss rate.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct FractionRange {
    pub least: f64,
    /// Upper bound of the fraction. It can exceed `least`, since a corrupted packet may or may not
    /// count as lost.
    pub most: f64,
    /// Factor by which correlation inflates the fraction's variance compared with independent
    /// packets. Bursts reduce the effective sample size.
    pub inflation: f64,
}

impl FractionRange {
    fn new(least: f64, most: f64, inflation: f64) -> Self {
        Self {
            least,
            most,
            inflation,
        }
    }
}

impl Impairment {
    /// Returns the expected measurement for packets of `length` bytes, including the Ethernet
    /// header.
    pub fn expected(&self, length: usize) -> ExpectedStats {
        if self.route.is_some() {
            return ExpectedStats {
                memory: self.jitter_memory(),
                ..self.for_single_packets().expected(length)
            };
        }
        let (lost, doubled) = self.expected_shares();
        let delays = self.expected_delays(length);
        let held_from = delays.held_from();
        let ahead = self.expected_ahead(&delays);
        let least = self.reorder.map_or(Delay::ZERO, |_| held_from);
        let (deviation, kurtosis) = delays.spread_from(least);
        ExpectedStats {
            deviation,
            kurtosis,
            memory: self.jitter_memory(),
            lost,
            doubled,
            ahead,
            held_from,
        }
    }

    /// Returns the delay distribution for packets of `length` bytes, counting only the first copy
    /// of a duplicated packet.
    pub fn expected_delays(&self, length: usize) -> DelayDistribution {
        if self.route.is_some() {
            return self.for_single_packets().expected_delays(length);
        }
        let rates = [self.rate, self.uplink.map(|link| link.rate)];
        let transmission: f64 = rates
            .into_iter()
            .flatten()
            .map(|rate| length as f64 * 8e9 / rate.bits_per_second().max(1) as f64)
            .sum();
        let mean = self.delay.as_nanos() as f64;
        let jitter = self.jitter.span.as_nanos() as f64;
        let ahead = self.ahead();
        let mut table = vec![0];
        if self.jitter.span != Span::ZERO {
            table = self.jitter.distribution.ascending_table().to_vec();
        }
        let each = (1.0 - ahead) / table.len() as f64;
        let mut packets = Vec::with_capacity(table.len() + 1);
        if ahead > 0.0 {
            packets.push((transmission, ahead));
        }
        for entry in table {
            let offset = jitter * f64::from(entry) / f64::from(TABLE_SCALE);
            packets.push(((mean + offset).max(0.0) + transmission, each));
        }
        DelayDistribution::from_packets(packets.into_iter(), self.expected_shares().1.most)
    }

    /// Returns the fraction of packets that arrive so early that they count as reordered; zero
    /// without reordering.
    pub fn expected_ahead(&self, delays: &DelayDistribution) -> FractionRange {
        let Some(reorder) = self.reorder else {
            return FractionRange::default();
        };
        let short = 1.0 - delays.share_from(delays.held_from());
        let (share, inflation) = reorder.share.statistics();
        // Probes and replies alternate on a path, so with an even gap one kind may get most of the
        // candidates.
        let alternates = reorder.gap > 1 && reorder.gap.is_multiple_of(2) && share > 0.5;
        if alternates {
            FractionRange::new(0.0, (2.0 * short).min(1.0), inflation)
        } else {
            FractionRange::new(short, short, inflation)
        }
    }

    /// Returns the long-run loss rate, also of the models with bursts.
    pub fn expected_loss(&self) -> f64 {
        self.loss.statistics().0
    }

    /// Returns the fraction of packets that are lost or corrupted.
    pub fn expected_lost(&self) -> FractionRange {
        self.collapsed().expected_shares().0
    }

    fn expected_shares(&self) -> (FractionRange, FractionRange) {
        let (taken, inflation) = self.loss.statistics();
        let (copied, _) = self.duplicate.statistics();
        let (damaged, _) = self.corrupt.statistics();
        // If a packet is both duplicated and lost, netem delivers one.
        let lost = taken * (1.0 - copied);
        let intact = 1.0 - damaged;
        let twice = copied * (1.0 - taken).powi(2) * intact.powi(2);
        let at_most = copied * (1.0 - taken);
        let lost = FractionRange::new(lost, lost + (1.0 - lost) * damaged, inflation);
        (
            lost,
            FractionRange::new(twice, at_most, self.duplicate.statistics().1),
        )
    }

    /// Returns the fraction of packets that are reordered by being sent without delay.
    fn ahead(&self) -> f64 {
        let Some(reorder) = self.reorder else {
            return 0.0;
        };
        let (share, _) = reorder.share.statistics();
        if share == 0.0 {
            0.0
        } else {
            // After a reordered packet, `gap - 1` packets are always delayed. The next success then
            // takes `1 / share` draws on average, and each such cycle reorders one packet.
            1.0 / (f64::from(reorder.gap.saturating_sub(1)) + 1.0 / share)
        }
    }
}

impl LossModel {
    /// Returns the long-run loss rate, and the factor by which bursts inflate its variance.
    fn statistics(self) -> (f64, f64) {
        match self {
            Self::None => (0.0, 1.0),
            Self::Random(probability) => probability.statistics(),
            Self::Gilbert(model) => {
                let to_bad = model.to_bad.as_f64();
                let to_good = model.to_good.as_f64();
                let steps = [[1.0 - to_bad, to_bad], [to_good, 1.0 - to_good]];
                let lost = [model.good_loss, model.bad_loss].map(Probability::as_f64);
                MarkovChain::new(steps, lost).statistics()
            }
            Self::States(model) => {
                let [p13, p31, p32, p23, p14] =
                    [model.p13, model.p31, model.p32, model.p23, model.p14]
                        .map(Probability::as_f64);
                let steps = [
                    [1.0 - p13 - p14, 0.0, p13, p14],
                    [0.0, 1.0 - p23, p23, 0.0],
                    [p31, p32, 1.0 - p31 - p32, 0.0],
                    [1.0, 0.0, 0.0, 0.0],
                ];
                MarkovChain::new(steps, [0.0, 0.0, 1.0, 1.0]).statistics()
            }
        }
    }
}

impl CorrelatedProbability {
    /// Returns the long-run fraction of affected packets, and the factor by which correlation
    /// inflates its variance.
    fn statistics(self) -> (f64, f64) {
        let correlation = self.correlation.as_f64();
        let inflation = (1.0 + correlation) / (1.0 - correlation);
        let is_certain = self.probability == Probability::ONE;
        let inflation = if is_certain { 1.0 } else { inflation };
        (self.probability.as_f64(), inflation)
    }
}

#[cfg(test)]
mod tests;
