//! [`NetemOptions`]: the options of a netem qdisc, and the queue length that a delay needs.

use super::access_link::{FRAME, MIN_DEFAULT_FRAMES};
use super::custom_distribution::CustomQuantileTable;
use super::{AccessLink, Distribution, QueueConfig};
use longhaul_core::units::{Delay, Rate, Span};

/// Rate that a queue must sustain for the whole delay without drops: 10 Gbit/s.
const LINE_RATE: Rate = Rate::from_gigabits(10);
/// Packet size, in bits, assumed when sizing a queue. Offloaded packets are larger and need fewer
/// slots.
const PACKET_BITS: u128 = 1_500 * 8;
/// Size, in bits, of an Ethernet frame with an empty UDP datagram.
const SMALLEST_FRAME_BITS: u128 = 42 * 8;
/// Minimum queue length: about 0.1 s at 10 Gbit/s. Unused slots cost nothing, and when a long delay
/// is shortened, its queued packets must not fill the new queue.
const MIN_LIMIT: u128 = 100_000;
/// Maximum queue length: 1.2 s at 10 Gbit/s. Beyond that, kernel memory runs out first.
const MAX_LIMIT: u128 = 1_000_000;
/// Minimum queue length with a rate limit: tc's default.
const MIN_LIMIT_AT_RATE: u128 = 1_000;

/// The options of a netem qdisc.
///
/// As in the kernel, probabilities and correlations are fractions of 2^32 − 1.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct NetemOptions {
    pub delay: Delay,
    pub jitter: Span,
    /// Distribution of the jitter. The kernel does not report it, so it is stored in the
    /// [mark](Self::mark).
    pub distribution: Distribution,
    pub delay_correlation: u32,
    /// Maximum number of held packets; more are dropped.
    pub limit: u32,
    pub loss: NetemProbability,
    /// Markov-chain loss model, which replaces `loss`.
    pub chain: Option<LossChain>,
    pub duplicate: NetemProbability,
    /// Probability that a packet skips the delay and thus overtakes others.
    pub reorder: NetemProbability,
    /// Distance in packets between reordering candidates; 0 without reordering.
    pub gap: u32,
    /// Probability that one bit of a packet is flipped.
    pub corrupt: NetemProbability,
    /// Rate limit, if any.
    pub rate: Option<NetemRate>,
    /// Seed of the kernel's random number generator. It does not make correlated draws or the
    /// choice of the corrupted bit reproducible.
    pub seed: Option<u64>,
    /// Distinguishes otherwise equal qdiscs that must not share random state or a bottleneck. The
    /// kernel only sees it as part of the [mark](Self::mark).
    pub stream: u16,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct NetemProbability {
    /// The probability, as a fraction of 2^32 − 1.
    pub share: u32,
    /// Correlation of each decision with the previous one.
    pub correlation: u32,
}

impl NetemProbability {
    /// Returns the probability that a packet is affected, given whether the previous one was. The
    /// correlation is the chance that it repeats that decision, which keeps the long-run share.
    pub(crate) fn after(self, was_affected: bool) -> u32 {
        let independent = u64::from(self.share) * u64::from(!self.correlation);
        let independent = u32::try_from(independent / u64::from(u32::MAX)).unwrap_or(u32::MAX);
        independent + u32::from(was_affected) * self.correlation
    }

    /// Returns the loss model with this share and correlation, or `None` for independent losses.
    /// netem's own correlation would lower the share.
    pub(crate) fn as_loss_chain(self) -> Option<LossChain> {
        let is_correlated = self.correlation != 0 && self.share != u32::MAX;
        is_correlated.then(|| LossChain::Gilbert([self.after(false), !self.after(true), 0, 0]))
    }
}

/// A Markov-chain loss model, with probabilities as fractions of 2^32 − 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum LossChain {
    /// Two states: p, r, h and 1 − k of the Gilbert–Elliott model.
    Gilbert([u32; 4]),
    /// Four states: p13, p31, p32, p14 and p23.
    FourState([u32; 5]),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct NetemRate {
    pub rate: Rate,
    /// Bytes added to (or taken from) each packet's length.
    pub packet_overhead: i32,
    /// Link-layer cell size in bytes, as in ATM; 0 if the link has no cells.
    pub cell_size: u32,
    /// Bytes added per cell.
    pub cell_overhead: i32,
}

impl NetemOptions {
    /// Creates a plain delay with a queue large enough for 10 Gbit/s.
    pub fn delay(delay: Delay) -> Self {
        Self {
            delay,
            limit: limit_for(delay),
            ..Self::default()
        }
    }

    /// Packs the settings that the kernel does not report back into a number that it does report.
    /// They are the jitter distribution, the presence of a seed, the `stream` number, and the tag
    /// of a custom distribution table.
    pub fn mark(&self) -> u32 {
        let tag = match &self.distribution {
            Distribution::Own(table) => table.tag(),
            _ => 0,
        };
        u32::from(tag) << 19
            | u32::from(self.stream) << 3
            | u32::from(self.seed.is_some()) << 2
            | u32::from(self.distribution.code())
    }

    /// Restores the settings encoded in `mark` to a netem that was read from the kernel. A seed
    /// that the kernel chose itself is dropped.
    #[must_use]
    #[allow(clippy::cast_possible_truncation)] // the mark has 16 bits of stream
    pub fn marked(self, mark: u32) -> Self {
        let distribution = match (mark >> 19) as u16 {
            0 => Distribution::ALL[(mark & 3) as usize].clone(),
            tag => Distribution::Own(CustomQuantileTable::from_tag(tag)),
        };
        Self {
            distribution,
            seed: self.seed.filter(|_| mark & 4 != 0),
            stream: (mark >> 3) as u16,
            ..self
        }
    }
}

impl NetemRate {
    /// Creates a rate limit without packet or cell overhead.
    pub const fn plain(rate: Rate) -> Self {
        Self {
            rate,
            packet_overhead: 0,
            cell_size: 0,
            cell_overhead: 0,
        }
    }
}

/// Returns the queue length for `delay`: the 1,500-byte packets in flight at 10 Gbit/s plus a
/// quarter, clamped to between 100,000 and 1,000,000 (reached at 0.96 s).
pub fn limit_for(delay: Delay) -> u32 {
    packets(LINE_RATE, delay, MIN_LIMIT)
}

/// Like [`limit_for`], but at `rate` and with a minimum of 1,000 packets, which also serves as the
/// rate limiter's queue.
pub fn limit_at(rate: Rate, delay: Delay) -> u32 {
    packets(rate, delay, MIN_LIMIT_AT_RATE)
}

/// Returns netem's limit at `rate`. It includes the packets in flight, so it must allow for the
/// smallest ones.
pub(crate) fn limit_with_rate(rate: Rate, delay: Delay) -> u32 {
    let in_flight = bits_in_flight(rate, delay).div_ceil(SMALLEST_FRAME_BITS);
    let queue = QueueConfig::DEFAULT;
    let waiting = AccessLink { rate, queue }.room() / FRAME;
    let packets = in_flight + u128::from(waiting.max(MIN_DEFAULT_FRAMES));
    u32::try_from(packets.min(MAX_LIMIT)).unwrap_or(u32::MAX)
}

fn bits_in_flight(rate: Rate, delay: Delay) -> u128 {
    u128::from(rate.bits_per_second()) * u128::from(delay.as_nanos()) / 1_000_000_000
}

fn packets(rate: Rate, delay: Delay, min: u128) -> u32 {
    let bits = bits_in_flight(rate, delay);
    let packets = (bits * 5 / 4).div_ceil(PACKET_BITS).clamp(min, MAX_LIMIT);
    u32::try_from(packets).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queue_limit_is_sized_for_ten_gigabits() {
        for (ms, packets) in [
            (0, 100_000),
            (10, 100_000),
            (100, 104_167),
            (500, 520_834),
            (1_000, 1_000_000),
            (60_000, 1_000_000),
        ] {
            assert_eq!(limit_for(Delay::from_millis(ms)), packets, "{ms} ms");
        }
    }
}
