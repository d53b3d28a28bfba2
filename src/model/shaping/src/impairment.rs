//! [`Impairment`]: a path's effects on packets.
//!
//! Loss, duplication and corruption [hit wire packets](Impairment::hits_wire_packets).
//!
//! Jitter, reordering and rate apply to the buffers that the sender passes to its network
//! interface. With segmentation offload those hold up to 64 KiB of a TCP stream, unless the
//! impairment [is per packet](Impairment::is_per_packet), or has a low rate.

mod display;
mod error;
mod segments;
mod serialized;
mod setters;

use std::fmt;

use serde::{Deserialize, Serialize};

use super::netem::limit_with_rate;
use super::{
    AccessLink, CustomQuantileTable, DeliveryTimes, Distribution, FlowDelaySpread, LossChain,
    LossModel, NetemOptions, NetemProbability, NetemRate, QueueConfig, Route, TABLE_SCALE,
    limit_for,
};
pub use error::{ImpairmentError, ImpairmentField};
use longhaul_core::units::{Delay, Probability, Rate, Span};

/// Maximum jitter that the kernel's arithmetic supports: 2^31 − 1 ns.
const MAX_JITTER: Span = Span::from_nanos(i32::MAX as u64);
/// Minimum rate: the kernel counts whole bytes per second.
pub(super) const MIN_RATE: Rate = Rate::from_bits_per_second(8);

/// A rate so high that it adds no delay. netem keeps packets in order only if it has a rate.
const ORDERING_RATE: Rate = Rate::from_gigabits(1_000_000);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(try_from = "serialized::StoredImpairment")]
#[non_exhaustive]
pub struct Impairment {
    /// The mean one-way delay, including that of the route's links.
    pub delay: Delay,
    #[serde(skip_serializing_if = "is_default")]
    pub jitter: Jitter,
    /// An offset to the delay for each flow that has ports.
    #[serde(skip_serializing_if = "is_default")]
    pub spread: Option<FlowDelaySpread>,
    #[serde(skip_serializing_if = "is_default")]
    pub loss: LossModel,
    /// The TCP data that is held for as long as this is set, so that connections open and hang.
    #[serde(skip_serializing_if = "is_default")]
    pub hang: Option<HeldData>,
    /// Fraction of packets that are duplicated. Each copy is lost, corrupted and delayed
    /// independently.
    #[serde(skip_serializing_if = "is_default")]
    pub duplicate: CorrelatedProbability,
    /// Fraction of packets in which one bit is flipped.
    #[serde(skip_serializing_if = "is_default")]
    pub corrupt: CorrelatedProbability,
    /// Reordering: some packets skip the delay and thus overtake others.
    #[serde(skip_serializing_if = "is_default")]
    pub reorder: Option<ReorderSettings>,
    /// `Some(false)` draws the jitter of each packet independently; otherwise it
    /// [wanders](Self::wanders). `Some(true)` excludes `reorder`, and makes netem, whose jitter
    /// cannot wander, hold packets back instead.
    #[serde(skip_serializing_if = "is_default")]
    pub keep_order: Option<bool>,
    /// True if offloaded segments are split into wire packets even without a queue or an uplink.
    #[serde(skip_serializing_if = "is_default")]
    pub per_packet: bool,
    /// True if loss, duplication and corruption hit a segment as a whole, unless it has been split
    /// for another reason. Users write `perPacket: false`.
    #[serde(skip_serializing_if = "is_default")]
    pub whole_segments: bool,
    /// Rate limit: consecutive packets are spaced by their transmission time at this rate. A rate
    /// of 0 is an outage, during which packets wait.
    #[serde(skip_serializing_if = "is_default")]
    pub rate: Option<Rate>,
    /// Queue of the rate limit, or `None` for [the default](Self::effective_queue).
    #[serde(
        skip_serializing_if = "is_default",
        serialize_with = "serialized::write_queue"
    )]
    pub queue: Option<QueueConfig>,
    /// The times at which packets leave the queue. If set, `rate` is only their mean rate.
    #[serde(skip_serializing_if = "is_default")]
    pub deliveries: Option<DeliveryTimes>,
    /// The sender's uplink, which all its paths share. Packets pass it before the path's other
    /// impairments.
    #[serde(skip_serializing_if = "is_default")]
    pub uplink: Option<AccessLink>,
    /// The links that packets cross after the path's other impairments.
    #[serde(skip_serializing_if = "is_default")]
    pub route: Option<Route>,
    /// Seed for reproducible random decisions, or `None` for a random seed. netem honours it only
    /// partly; see [`escapes_seed_in_netem`](Self::escapes_seed_in_netem).
    #[serde(skip_serializing_if = "is_default")]
    pub seed: Option<u64>,
    /// ID that keeps otherwise equal impairments apart. Selectors with equal impairments, including
    /// this ID, share their random state and their rate limiter.
    #[serde(skip_serializing_if = "is_default")]
    pub stream: u16,
}

/// The senders whose TCP data a hanging path holds. A server's part of a TLS handshake passes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HeldData {
    OfServers,
    OfAll,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Jitter {
    /// Scale of the distribution.
    pub span: Span,
    #[serde(default)]
    pub distribution: Distribution,
    /// The chance that a packet gets the delay of the previous one. It is less than 100%.
    #[serde(default)]
    pub correlation: Probability,
}

#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
pub struct CorrelatedProbability {
    pub probability: Probability,
    /// The chance that a packet repeats the decision on the previous one. It is less than 100%,
    /// and does not change the long-run share.
    #[serde(default)]
    pub correlation: Probability,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ReorderSettings {
    pub share: CorrelatedProbability,
    /// Every `gap`th packet is a candidate for reordering; 1 means every packet.
    pub gap: u32,
}

impl Impairment {
    pub fn delay(delay: Delay) -> Self {
        Self {
            delay,
            ..Self::default()
        }
    }

    /// Returns `true` if the impairment has no effect on packets.
    pub fn is_nothing(&self) -> bool {
        *self
            == Self {
                seed: self.seed,
                stream: self.stream,
                whole_segments: self.whole_segments,
                keep_order: self.keep_order.filter(|keeps| !keeps),
                ..Self::default()
            }
    }

    /// Returns `true` if the treatment of a packet depends on random numbers or on earlier packets.
    /// Such a path needs its own random number stream and rate limiter. The uplink does not count.
    pub fn has_memory(&self) -> bool {
        *self
            != Self {
                seed: self.seed,
                stream: self.stream,
                whole_segments: self.whole_segments,
                keep_order: self.keep_order.filter(|keeps| !keeps),
                uplink: self.uplink,
                route: self.route.clone().filter(|route| !route.has_memory()),
                ..Self::delay(self.delay)
            }
    }

    /// Returns `true` if a seed is set but netem is still not reproducible: it starts correlated
    /// jitter from an unseeded value, and picks corrupted bits without the seed.
    pub fn escapes_seed_in_netem(&self) -> bool {
        let is_correlated = self.jitter.correlation != Probability::ZERO;
        let flips = self.corrupt.probability != Probability::ZERO;
        self.seed.is_some() && (flips || is_correlated)
    }

    /// Returns `true` if an effect is correlated for which netem has no two-state chain.
    pub(crate) fn has_correlation_beyond_loss(&self) -> bool {
        let [_, others @ ..] = self.shares();
        (others.iter()).any(|(_, share)| share.correlation != Probability::ZERO)
    }

    /// Returns the per-packet probabilities, each with the name of its effect.
    pub fn shares(&self) -> [(&'static str, CorrelatedProbability); 4] {
        let reorder = self.reorder.map(|reorder| reorder.share);
        [
            ("loss", self.loss.share()),
            ("duplication", self.duplicate),
            ("corruption", self.corrupt),
            ("reordering", reorder.unwrap_or_default()),
        ]
    }

    /// Returns `true` if the rate of the path or of its uplink is 0.
    pub fn has_outage(&self) -> bool {
        self.rates().any(is_outage)
    }

    /// Returns the rates of the path and of its uplink.
    fn rates(&self) -> impl Iterator<Item = Rate> {
        self.rate
            .into_iter()
            .chain(self.uplink.map(|link| link.rate))
    }

    /// Validates the impairment and returns it unchanged. A rate of 0 is refused, as it means "no
    /// limit" in other tools.
    pub fn checked(self) -> Result<Self, ImpairmentError> {
        if let Some(rate) = self.rates().find(|rate| is_outage(*rate)) {
            return Err(ImpairmentError::TooSlow { rate });
        }
        self.checked_with_outage()
    }

    /// Like [`checked`](Self::checked), but accepts a rate of 0 as an outage.
    pub fn checked_with_outage(self) -> Result<Self, ImpairmentError> {
        let span = self.jitter.span;
        if span > MAX_JITTER {
            return Err(ImpairmentError::JitterTooWide { jitter: span });
        }
        if self.jitter.least_delay() > self.delay {
            return Err(ImpairmentError::JitterAboveDelay {
                jitter: span,
                delay: self.delay,
            });
        }
        if self
            .spread
            .as_ref()
            .is_some_and(|spread| spread.below() > self.delay.into())
        {
            let needed = "a delay at least as large as its most negative offset";
            return Err(needs(ImpairmentField::Delay, "a delay `spread`", needed));
        }
        if let Some(rate) = self
            .rates()
            .find(|rate| *rate < MIN_RATE && !is_outage(*rate))
        {
            return Err(ImpairmentError::TooSlow { rate });
        }

        if self.queue.is_some() && self.rate.is_none() {
            return Err(needs(ImpairmentField::Rate, "a queue", "a rate limit"));
        }
        if let LossModel::States(states) = self.loss {
            states.check()?;
        }
        if span == Span::ZERO {
            if self.jitter.distribution != Distribution::Uniform {
                return Err(needs(
                    ImpairmentField::Jitter,
                    "a delay distribution",
                    "a jitter above 0",
                ));
            }
            if self.jitter.correlation != Probability::ZERO {
                return Err(needs(
                    ImpairmentField::Jitter,
                    "a delay correlation",
                    "a jitter above 0",
                ));
            }
        }
        if self.jitter.correlation == Probability::ONE {
            let field = ImpairmentField::Jitter;
            return Err(needs(field, "a delay correlation", "a value below 100%"));
        }
        self.loss
            .share()
            .check(ImpairmentField::Loss, "a loss correlation")?;
        self.duplicate
            .check(ImpairmentField::Duplicate, "a duplication correlation")?;
        self.corrupt
            .check(ImpairmentField::Corrupt, "a corruption correlation")?;
        if let Some(reorder) = self.reorder {
            let needed = if self.delay == Delay::ZERO {
                "a delay above 0, so that packets can overtake each other"
            } else if reorder.gap == 0 {
                "a gap of 1 packet or more"
            } else if reorder.share.probability == Probability::ZERO {
                "a probability above 0%"
            } else if reorder.share.correlation == Probability::ONE {
                "a correlation below 100%"
            } else {
                return Ok(self);
            };
            return Err(needs(ImpairmentField::Reorder, "reordering", needed));
        }
        Ok(self)
    }

    /// Returns the custom jitter table, if there is one.
    pub fn own_table(&self) -> Option<&CustomQuantileTable> {
        if let Distribution::Own(table) = &self.jitter.distribution {
            Some(table)
        } else {
            None
        }
    }

    pub fn netem(&self) -> NetemOptions {
        let chain = match self.loss {
            LossModel::None => None,
            LossModel::Random(share) => share.in_kernel().as_loss_chain(),
            LossModel::Gilbert(model) => Some(LossChain::Gilbert(model.in_kernel())),
            LossModel::States(model) => Some(LossChain::FourState(model.in_kernel())),
        };
        let (reorder, gap) = self
            .reorder
            .map_or_default(|reorder| (reorder.share.in_kernel(), reorder.gap));
        NetemOptions {
            delay: self.delay,
            jitter: self.jitter.span,
            distribution: self.jitter.distribution.clone(),
            delay_correlation: self.jitter.correlation.to_kernel_u32(),
            limit: self.limit(),
            loss: match chain {
                Some(_) => NetemProbability::default(),
                None => CorrelatedProbability::new(self.loss.share().probability).in_kernel(),
            },
            chain,
            duplicate: self.duplicate.in_kernel(),
            reorder,
            gap,
            corrupt: self.corrupt.in_kernel(),
            rate: self
                .rate
                .or((self.keep_order == Some(true)).then_some(ORDERING_RATE))
                .map(NetemRate::plain),
            seed: self.seed,
            stream: self.stream,
        }
    }

    /// Returns the queue of the rate limit.
    pub fn effective_queue(&self) -> QueueConfig {
        self.queue.unwrap_or(QueueConfig::DEFAULT)
    }

    /// Returns the bytes that a sender must keep unacknowledged to fill the path, or 0 if it has no
    /// rate. `downlink` is the receiver's, and `back` the delay of the acknowledgements.
    pub fn bytes_in_flight(&self, downlink: Option<AccessLink>, back: Delay) -> u64 {
        let path = self.collapsed();
        let rate = path.rates().chain(downlink.map(|link| link.rate)).min();
        let nanos = u128::from(path.delay.as_nanos()) + u128::from(back.as_nanos());
        let bytes = rate.map_or(0, |rate| u128::from(rate.bytes_per_second()) * nanos);
        u64::try_from(bytes / 1_000_000_000).unwrap_or(u64::MAX)
    }

    /// Returns the number of packets that netem may hold, queued or in flight; further ones are
    /// dropped.
    pub fn limit(&self) -> u32 {
        match self.rate {
            Some(rate) => limit_with_rate(rate, self.longest_delay()),
            None => limit_for(self.longest_delay()),
        }
    }

    /// Returns the maximum delay, excluding queueing for a rate limit: the mean plus four times the
    /// jitter.
    pub fn longest_delay(&self) -> Delay {
        let jitter = self.jitter.span.as_nanos().saturating_mul(4);
        let offset = self
            .spread
            .as_ref()
            .map_or(Span::ZERO, FlowDelaySpread::above);
        Delay::from_nanos(
            self.delay
                .as_nanos()
                .saturating_add(jitter + offset.as_nanos()),
        )
    }

    /// Returns the minimum delay of a packet.
    pub fn shortest_delay(&self) -> Delay {
        if self.reorder.is_some() {
            return Delay::ZERO;
        }
        let links = self.route.iter().flat_map(Route::links);
        let jitter: u64 = links
            .chain([self])
            .map(|part| 4 * part.jitter.span.as_nanos())
            .sum();
        let offset = self
            .spread
            .as_ref()
            .map_or(Span::ZERO, FlowDelaySpread::below);
        Delay::from_nanos(
            self.delay
                .as_nanos()
                .saturating_sub(jitter + offset.as_nanos()),
        )
    }
}

impl Jitter {
    /// Returns the shortest delay that this jitter may be combined with.
    fn least_delay(&self) -> Delay {
        let span = self.span.as_nanos();
        let Distribution::Own(table) = &self.distribution else {
            return Delay::from_nanos(span);
        };
        // A long tail widens the scale of a table, but makes no packet earlier.
        let below = table.lowest().clamp(-TABLE_SCALE, 0).unsigned_abs();
        Delay::from_nanos(span * u64::from(below) / u64::from(TABLE_SCALE.unsigned_abs()))
    }
}

impl fmt::Display for Jitter {
    /// Writes the standard deviation first if it is far from the scale of a custom table.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.distribution {
            Distribution::Own(table) if table.is_stretched() => {
                let millis = (self.span.as_millis_f64() * table.deviation() * 1e3).round() / 1e3;
                let deviation = Span::from_millis_f64(millis).unwrap_or(self.span);
                write!(f, "{deviation} {} (scale {})", table.name(), self.span)?;
            }
            distribution => write!(f, "{} {distribution}", self.span)?,
        }
        write_correlation(f, self.correlation)
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

pub(crate) fn is_outage(rate: Rate) -> bool {
    rate.bits_per_second() == 0
}

fn needs(field: ImpairmentField, what: &'static str, needed: &'static str) -> ImpairmentError {
    ImpairmentError::Needs {
        aspect: field,
        what,
        needed,
    }
}

impl CorrelatedProbability {
    pub const fn new(probability: Probability) -> Self {
        Self {
            probability,
            correlation: Probability::ZERO,
        }
    }

    fn check(
        self,
        field: ImpairmentField,
        correlation: &'static str,
    ) -> Result<(), ImpairmentError> {
        if self.probability == Probability::ZERO && self.correlation != Probability::ZERO {
            return Err(needs(field, correlation, "a probability above 0%"));
        }
        if self.correlation == Probability::ONE {
            return Err(needs(field, correlation, "a value below 100%"));
        }
        Ok(())
    }

    fn in_kernel(self) -> NetemProbability {
        NetemProbability {
            share: self.probability.to_kernel_u32(),
            correlation: self.correlation.to_kernel_u32(),
        }
    }
}

pub(super) fn write_correlation(
    f: &mut fmt::Formatter<'_>,
    correlation: Probability,
) -> fmt::Result {
    if correlation == Probability::ZERO {
        Ok(())
    } else {
        write!(f, " correlation {correlation}")
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::GilbertElliott;

    fn percent(text: &str) -> Probability {
        text.parse().unwrap()
    }

    fn ten() -> Impairment {
        Impairment::delay(Delay::from_millis(10))
    }

    #[test]
    fn delay_only_impairment_serializes_without_other_fields() {
        let text = r#"{"delay":10000000}"#;
        assert_eq!(serde_json::to_string(&ten()).unwrap(), text);
        assert_eq!(
            longhaul_core::json::from_str::<Impairment>(text).unwrap(),
            ten()
        );
        assert_eq!(ten().netem(), NetemOptions::delay(Delay::from_millis(10)));
        assert!(!ten().has_memory() && !ten().is_nothing() && Impairment::default().is_nothing());
    }

    #[test]
    fn all_fields_round_trip() {
        let all = Impairment {
            jitter: Jitter {
                span: Span::from_millis(2),
                distribution: Distribution::ParetoNormal,
                correlation: percent("25%"),
            },
            loss: LossModel::Gilbert(GilbertElliott {
                to_bad: percent("1%"),
                to_good: percent("10%"),
                bad_loss: percent("50%"),
                good_loss: percent("0.1%"),
            }),
            duplicate: CorrelatedProbability {
                probability: percent("1%"),
                correlation: percent("5%"),
            },
            corrupt: CorrelatedProbability::new(percent("0.1%")),
            reorder: Some(ReorderSettings {
                share: CorrelatedProbability::new(percent("3%")),
                gap: 5,
            }),
            rate: Some("10mbit".parse().unwrap()),
            seed: Some(7),
            stream: 3,
            ..ten()
        };
        assert_eq!(all.clone().checked(), Ok(all.clone()));
        let text = serde_json::to_string(&all).unwrap();
        assert_eq!(
            longhaul_core::json::from_str::<Impairment>(&text).unwrap(),
            all
        );
        assert_eq!(
            all.to_string(),
            "10ms jitter 2ms paretonormal correlation 25% loss in bursts 1% 10% 50% 0.1% duplicate 1% correlation 5% \
             corrupt 0.1% reorder 3% gap 5 rate 10mbit"
        );
        let states = [0x028f_5c29, 0x1999_999a, 0x8000_0000, 0x0041_8937];
        assert_eq!(all.netem().chain, Some(LossChain::Gilbert(states)));
    }

    #[test]
    fn rejects_jitter_above_kernel_limit() {
        let jitter = Jitter {
            span: Span::from_millis(3_000),
            ..Jitter::default()
        };
        let wide = Impairment {
            jitter,
            ..Impairment::delay(Delay::from_millis(5_000))
        };
        let error = wide.checked().unwrap_err().to_string();
        assert_eq!(error, "a jitter of 3s exceeds the maximum of 2.147483647s");
    }

    fn with_rate(text: &str) -> Impairment {
        Impairment {
            rate: Some(text.parse().unwrap()),
            ..ten()
        }
    }

    #[test]
    fn queue_limit_covers_bandwidth_delay_product() {
        assert_eq!(with_rate("10mbit").limit(), 298 + 82);
        assert_eq!(with_rate("10gbit").limit(), 297_620 + 82_562);
        assert_eq!(ten().limit(), 100_000);
        // Extreme values neither overflow nor yield an empty queue. 100 Mbit/s for a second is
        // 297,620 frames of 42 bytes, and 825 full ones may wait; jitter counts four times.
        for (rate, delay, span, limit) in [
            (Some(8), 0, 0, 4),
            (Some(1), u64::MAX, u64::MAX, 1_000_000),
            (Some(u64::MAX), u64::MAX, u64::MAX, 1_000_000),
            (Some(u64::MAX), 1, 0, 1_000_000),
            (None, 0, 0, 100_000),
            (None, u64::MAX, u64::MAX, 1_000_000),
            (Some(100_000_000), 1_000_000_000, 0, 298_445),
            (Some(100_000_000), 200_000_000, 200_000_000, 298_445),
        ] {
            let mut impairment = Impairment::delay(Delay::from_nanos(delay));
            impairment.rate = rate.map(Rate::from_bits_per_second);
            impairment.jitter.span = Span::from_nanos(span);
            assert_eq!(impairment.limit(), limit, "{rate:?} {delay} {span}");
        }
    }
}
