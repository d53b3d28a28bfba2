//! [`JitterWander`]: jitter that changes over time, slowly enough to keep packets in order.
//!
//! The state is the *logit* of the current delay's rank in its distribution. It moves at a constant
//! speed from one independent logistic target to the next. A point is then crossed in proportion to
//! rank · (1 − rank), which is the logistic density, so the delays keep their distribution exactly,
//! at any rate of packets.
//!
//! A sender that waits for replies sends more packets while the delay is short, and would see too
//! many short delays. So while all packets find the path empty, and no order is at stake, they get
//! independent delays. Deciding that for each packet alone would favour long delays.

use std::sync::Arc;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::{Impairment, Jitter, TABLE_SCALE};
use longhaul_core::units::{Delay, Probability, Span};

/// The fastest change of the delay, per unit of time. A fall of 1 would still keep the order, but
/// deliver the packets of that time at once. This one compresses a stream to at most four times its
/// rate.
const MAX_SLOPE: f64 = 0.75;

/// The shortest distance, in logits, over which a table's slope is measured. It smooths the steps
/// between measured samples.
const SLOPE_WINDOW: f64 = 0.25;

/// The distance, in logits, after which a delay counts as an independent sample. It is four times
/// the mean distance between targets, as verdicts depend on rare, long excursions.
const INDEPENDENT_DISTANCE: f64 = 8.0;

/// The time, in delays, for which packets must have found the path empty to be independent.
const LONE_DELAYS: u64 = 32;

/// The jitter of a path whose packets keep their order.
#[derive(Debug, Clone)]
pub struct JitterWander {
    jitter: Jitter,
    ascending: Arc<[i16]>,
    /// The time in which the state moves by one logit, in nanoseconds.
    pace: f64,
    /// The last time at which a packet has followed one that was still on its way.
    last_crowded: Option<u64>,
    previous: Option<PreviousPacket>,
}

#[derive(Debug, Clone, Copy)]
struct PreviousPacket {
    time: u64,
    draw: u32,
    offset: i64,
    position: f64,
    target: Option<f64>,
}

impl JitterWander {
    pub fn new(jitter: &Jitter) -> Self {
        let ascending = jitter.distribution.ascending_table();
        Self {
            jitter: jitter.clone(),
            pace: pace(jitter),
            ascending,
            last_crowded: None,
            previous: None,
        }
    }

    /// Adopts another jitter, and keeps the rank of the delay.
    pub fn update(&mut self, jitter: &Jitter) {
        if *jitter != self.jitter {
            *self = Self {
                last_crowded: self.last_crowded,
                previous: self.previous,
                ..Self::new(jitter)
            };
        }
    }

    /// Returns the deviation from the mean `delay` of a packet at `time`, both in nanoseconds.
    ///
    /// `draw` is the packet's random number. It alone decides where that cannot change the order.
    /// A packet with the previous one's number, such as a fragment, gets the same delay.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // A rank is between 0 and 1.
    pub fn offset(&mut self, delay: Delay, time: u64, draw: u32) -> i64 {
        let entries = self.ascending.len();
        let range = self.entry(entries - 1).abs_diff(self.entry(0));
        let recent = self.previous.and_then(|previous| {
            let pause = previous.time.abs_diff(time);
            if pause < delay.as_nanos().saturating_add_signed(previous.offset) {
                self.last_crowded = Some(time);
            }
            let lone_from = delay.as_nanos().saturating_mul(LONE_DELAYS);
            let is_crowded = self.last_crowded?.abs_diff(time) <= lone_from;
            (is_crowded && pause < range).then_some((previous, pause))
        });
        let packet = if let Some((previous, pause)) = recent {
            let mut packet = PreviousPacket {
                time,
                draw,
                ..previous
            };
            if draw != previous.draw {
                packet.advance(pause as f64 / self.pace);
            }
            let index = (rank(packet.position) * entries as f64) as usize;
            // The steps of a table can be higher than a short pause allows.
            let earliest = previous.offset.saturating_sub_unsigned(pause);
            packet.offset = self.entry(index.min(entries - 1)).max(earliest);
            packet
        } else {
            let index = draw as usize % entries;
            PreviousPacket {
                time,
                draw,
                offset: self.entry(index),
                position: position_of(index, entries),
                target: None,
            }
        };
        self.previous = Some(packet);
        packet.offset
    }

    fn entry(&self, index: usize) -> i64 {
        self.jitter.scale(self.ascending[index])
    }
}

impl PreviousPacket {
    /// Moves by `distance` logits, with new targets from the packet's random number.
    fn advance(&mut self, mut distance: f64) {
        let mut rng = None;
        let mut uniform = || {
            let rng = rng.get_or_insert_with(|| ChaCha8Rng::seed_from_u64(self.draw.into()));
            rng.random_range(f64::EPSILON..1.0)
        };
        // At a random moment, both directions are equally likely, wherever the state is.
        let mut target = self.target.unwrap_or_else(|| {
            let direction = if uniform() < 0.5 { -1.0 } else { 1.0 };
            -direction * logit(uniform() * rank(-direction * self.position))
        });
        while distance >= (target - self.position).abs() {
            distance -= (target - self.position).abs();
            self.position = target;
            target = logit(uniform());
        }
        self.position += distance.copysign(target - self.position);
        self.target = Some(target);
    }
}

fn logit(rank: f64) -> f64 {
    (rank / (1.0 - rank)).ln()
}

fn rank(position: f64) -> f64 {
    1.0 / (1.0 + (-position).exp())
}

fn position_of(index: usize, entries: usize) -> f64 {
    logit((index as f64 + 0.5) / entries as f64)
}

fn pace(jitter: &Jitter) -> f64 {
    jitter.span.as_nanos() as f64 * jitter.distribution.steepness() / MAX_SLOPE
}

/// Returns the largest slope of an ascending table, in jitters per logit.
pub(crate) fn steepness(ascending: &[i16]) -> f64 {
    let entries = ascending.len();
    let positions: Vec<f64> = (0..entries)
        .map(|index| position_of(index, entries))
        .collect();
    let slopes = (0..entries).filter_map(|low| {
        let high = positions.partition_point(|high| *high < positions[low] + SLOPE_WINDOW);
        let rise = f64::from(*ascending.get(high)?) - f64::from(ascending[low]);
        Some(rise / (positions[high] - positions[low]))
    });
    slopes.fold(0.0, f64::max) / f64::from(TABLE_SCALE)
}

/// The extent to which the delays of a path's packets depend on each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct JitterMemory {
    /// The time between two packets whose delays count as independent.
    pub span: Span,
    correlation: Probability,
}

impl JitterMemory {
    /// Returns the memory of the sum of two delays.
    #[must_use]
    pub fn max(self, other: Self) -> Self {
        Self {
            span: self.span.max(other.span),
            correlation: self.correlation.max(other.correlation),
        }
    }

    /// Returns the number of packets that are worth one independent sample, if `packets` of them
    /// were sent evenly within `duration`.
    pub fn inflation(self, packets: usize, duration: Span) -> f64 {
        let packets = packets.max(1) as f64;
        let spans = (duration.as_nanos() + 1) as f64 / self.span.as_nanos() as f64;
        (packets / packets.min(1.0 + spans) * self.repeats()).min(packets)
    }

    /// Returns the number of packets that are surely worth `samples` independent ones, at the rate
    /// of `packets` within `duration`.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // Not negative; saturates.
    pub fn packets_for(self, samples: f64, packets: usize, duration: Span) -> u64 {
        let interval = (duration.as_nanos() + 1) as f64 / (packets.max(2) - 1) as f64;
        let per_span = (self.span.as_nanos() as f64 / interval).max(1.0);
        (samples * per_span * self.repeats()).ceil() as u64
    }

    /// Returns the factor by which repeated delays increase the variance of a mean.
    fn repeats(self) -> f64 {
        let correlation = self.correlation.as_f64();
        (1.0 + correlation) / (1.0 - correlation)
    }
}

impl Impairment {
    /// Returns `true` if the path has jitter that keeps packets in order.
    pub fn wanders(&self) -> bool {
        self.jitter.span != Span::ZERO && self.keep_order != Some(false)
    }

    /// Returns the dependence between the delays of the path and its links.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // Not negative; saturates.
    pub fn jitter_memory(&self) -> JitterMemory {
        let links = self.route.iter().flat_map(crate::Route::links);
        let parts = links.chain([self]).map(|part| {
            let nanos = (part.wanders()).then(|| INDEPENDENT_DISTANCE * pace(&part.jitter));
            JitterMemory {
                span: Span::from_nanos(nanos.unwrap_or(0.0) as u64),
                correlation: part.jitter.correlation,
            }
        });
        parts.fold(JitterMemory::default(), JitterMemory::max)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{CustomQuantileTable, Distribution, PathRandomState};

    const MILLISECOND: f64 = 1e6;

    fn path(distribution: Distribution, span: Span) -> Impairment {
        Impairment::delay(Delay::from_millis(50)).with_jitter(Jitter {
            span,
            distribution,
            ..Jitter::default()
        })
    }

    fn offsets(path: &Impairment, packets: u64, interval: u64) -> Vec<i64> {
        let mut random = PathRandomState::seeded(&path.netem(), 7);
        let mut wander = JitterWander::new(&path.jitter);
        (0..packets)
            .map(|packet| wander.offset(path.delay, packet * interval, random.draw_jitter()))
            .collect()
    }

    fn mean_and_deviation(values: &[i64]) -> (f64, f64) {
        let count = values.len() as f64;
        let mean = values.iter().map(|value| *value as f64).sum::<f64>() / count;
        let squares = values.iter().map(|value| (*value as f64 - mean).powi(2));
        (mean, (squares.sum::<f64>() / count).sqrt())
    }

    /// Returns a table with two narrow modes, in descending order.
    fn bimodal() -> Distribution {
        let entries = (0..64).map(|index| if index < 32 { 8000 } else { -8000 } - index);
        Distribution::Own(CustomQuantileTable::new("two", entries.collect()).unwrap())
    }

    #[test]
    fn keeps_order_and_distribution_at_any_packet_rate() {
        for distribution in Distribution::ALL.into_iter().chain([bimodal()]) {
            let path = path(distribution, Span::from_millis(1));
            let table = path.jitter.distribution.table();
            let all: Vec<i64> = table
                .iter()
                .map(|entry| path.jitter.scale(*entry))
                .collect();
            let (mean, deviation) = mean_and_deviation(&all);
            for (per_second, packets) in [(1, 20_000), (1_000, 40_000), (100_000, 1_000_000)] {
                let interval = 1_000_000_000 / per_second;
                let offsets = offsets(&path, packets, interval);
                let case = format!("{path} at {per_second}/s");
                let fall = offsets.array_windows().map(|[first, next]| first - next);
                assert!(fall.max().unwrap() <= interval.cast_signed(), "{case}");
                let measured = mean_and_deviation(&offsets);
                let error = (measured.0 - mean).abs();
                assert!(error < 0.1 * MILLISECOND, "{case}: {measured:?}");
                let ratio = measured.1 / deviation;
                assert!((0.93..1.07).contains(&ratio), "{case}: {measured:?}");
            }
        }
    }

    #[test]
    fn client_that_waits_for_replies_sees_the_mean_delay() {
        for (distribution, jitter_ms) in [
            (Distribution::Uniform, 25),
            (Distribution::Uniform, 50),
            (Distribution::Normal, 25),
            (Distribution::Normal, 50),
        ] {
            let path = path(distribution, Span::from_millis(jitter_ms));
            let delay = |offset| path.delay.as_nanos().saturating_add_signed(offset);
            let table = path.jitter.distribution.table();
            let all = table.iter().map(|entry| delay(path.jitter.scale(*entry)));
            let expected = all.sum::<u64>() as f64 / table.len() as f64;
            let mut random = PathRandomState::seeded(&path.netem(), 7);
            let mut directions = [(); 2].map(|()| JitterWander::new(&path.jitter));
            let mut time = 0;
            for packet in 0..100_000 {
                let wander = &mut directions[packet % 2];
                time += delay(wander.offset(path.delay, time, random.draw_jitter())) + 10_000;
            }
            let ratio = time as f64 / 100_000.0 / expected;
            assert!((0.98..1.01).contains(&ratio), "{path}: {ratio}");
        }
    }

    #[test]
    fn dense_packets_fill_each_decile_evenly() {
        let path = path(Distribution::Uniform, Span::from_millis(1));
        let mut deciles = [0; 10];
        for offset in offsets(&path, 500_000, 100_000) {
            deciles[usize::try_from((offset + 1_000_000) / 200_001).unwrap()] += 1;
        }
        let is_even = deciles.iter().all(|count| (47_500..52_500).contains(count));
        assert!(is_even, "{deciles:?}");
    }

    #[test]
    fn sparse_packets_get_independent_draws() {
        let path = path(Distribution::Uniform, Span::from_millis(10));
        let mut random = PathRandomState::seeded(&path.netem(), 7);
        for offset in offsets(&path, 100, 20_000_000) {
            assert_eq!(offset, path.jitter.offset(random.draw_jitter()));
        }
    }

    #[test]
    fn correlation_repeats_delays_and_keeps_their_spread() {
        let mut path = path(Distribution::Normal, Span::from_millis(1));
        path.jitter.correlation = "25%".parse().unwrap();
        for interval in [1_000_000, 1_000_000_000] {
            let offsets = offsets(&path, 40_000, interval);
            let repeats = offsets.array_windows().filter(|[a, b]| a == b).count();
            assert!((9_500..10_500).contains(&repeats), "{repeats}");
            let ratio = mean_and_deviation(&offsets).1 / MILLISECOND;
            assert!((0.96..1.04).contains(&ratio), "{ratio}");
        }
    }

    #[test]
    fn only_close_packets_of_a_wandering_path_are_worth_less() {
        let path = path(Distribution::Uniform, Span::from_millis(15));
        let [short, long] = [100, 10_000].map(Span::from_millis);
        let memory = path.jitter_memory();
        assert!((79..=81).contains(&(memory.span.as_nanos() / 1_000_000)));
        assert!((40.0..50.0).contains(&memory.inflation(100, short)));
        let needed = memory.packets_for(30.0, 100, short);
        let duration = Span::from_nanos((needed - 1) * short.as_nanos() / 99);
        let inflation = memory.inflation(needed.try_into().unwrap(), duration);
        assert!((30.0..32.0).contains(&(needed as f64 / inflation)));
        let independent = path.with_kept_order(Some(false)).jitter_memory();
        for inflation in [
            memory.inflation(100, long),
            independent.inflation(100, short),
        ] {
            assert!((inflation - 1.0).abs() < 1e-9);
        }
    }
}
