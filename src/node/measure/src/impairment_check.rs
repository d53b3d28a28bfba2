//! Checks measured loss, duplication, reordering and jitter against the intended values. Performs
//! no I/O.
//!
//! Each measured fraction of probes is shown with its 95 % Wilson interval. Because a verification
//! covers hundreds of paths, a value fails only if it would occur by chance less than once in
//! 16,000 times. A value with too few probes is not judged, and never counts as passed.

use std::collections::BTreeMap;

use serde::Serialize;

use super::chernoff_bounds::{divergence, least_probability, probes_for_half};
use super::large::{LargePacketResult, PathRateResult};
use super::results::{ProbeSample, Verdict, sending_time};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Delay, Span};
use longhaul_shaping::{ExpectedStats, FractionRange};

/// The z-score of the displayed 95 % interval.
const SHOWN_Z: f64 = 1.96;
/// The z-score that is exceeded by chance once in [`FALSE_ALARM_ODDS`] times.
const JUDGED_Z: f64 = 4.0;
const FALSE_ALARM_ODDS: f64 = 16_000.0;
/// Maximum half-width of the confidence interval used for a verdict, relative to the intended
/// value.
const SHARPNESS: f64 = 0.5;
/// Tolerance for rounding errors when comparing confidence bounds.
const ROUNDING: f64 = 1e-9;
/// Minimum number of probes for a verdict, however extreme the measured fraction.
const MIN_PROBES: u64 = 30;

#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct MeasuredFraction {
    /// Number of probes that were lost, duplicated or reordered.
    pub count: u64,
    pub of: u64,
    /// Lower bound of the intended fraction of probes.
    pub intended: f64,
    /// Upper bound of the intended fraction of probes, which allows for corrupted packets counting
    /// as lost.
    pub intended_most: f64,
    pub low: f64,
    pub high: f64,
    pub judgement: RangeVerdict,
}

/// Measured and intended jitter, both as standard deviations of packet delays.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct MeasuredJitter {
    /// Number of probes that arrived.
    pub of: u64,
    #[serde(rename = "intended_ns")]
    pub intended: Span,
    #[serde(rename = "measured_ns")]
    pub measured: Span,
    #[serde(rename = "low_ns")]
    pub low: Span,
    #[serde(rename = "high_ns")]
    pub high: Span,
    /// Verdict on the jitter. Too little jitter fails. Excess jitter may come from the machine, so
    /// it is only reported.
    pub judgement: RangeVerdict,
}

impl MeasuredFraction {
    /// Returns `true` if the measured fraction passes although its 95 % confidence interval
    /// excludes the intended value.
    pub fn is_inside_by_chance(&self) -> bool {
        self.judgement == RangeVerdict::Inside
            && (self.high + ROUNDING < self.intended || self.low > self.intended_most + ROUNDING)
    }

    /// Returns the range of intended fractions for which this measurement would pass, given the
    /// variance inflation factor `inflation`.
    pub fn judged_bounds(&self, inflation: f64) -> (f64, f64) {
        let probes = self.of as f64 / inflation.max(1.0);
        let share = self.count as f64 / self.of as f64;
        let chance = 1.0 / FALSE_ALARM_ODDS;
        (
            least_probability(share, probes, chance),
            1.0 - least_probability(1.0 - share, probes, chance),
        )
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum RangeVerdict {
    /// Consistent with the intended value, given the number of probes.
    Inside,
    Outside,
    NotJudged {
        needed: u64,
    },
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct PathImpairmentCheck {
    pub from: NodeIndex,
    pub to: NodeIndex,
    pub lost: Option<MeasuredFraction>,
    pub doubled: Option<MeasuredFraction>,
    pub ahead: Option<MeasuredFraction>,
    pub jitter: Option<MeasuredJitter>,
}

#[derive(Debug, Clone, PartialEq, Default)]
pub struct ImpairmentCheck {
    pub paths: Vec<PathImpairmentCheck>,
    /// Total loss over all paths with intended loss.
    pub lost: Option<MeasuredFraction>,
    pub doubled: Option<MeasuredFraction>,
    /// Total reordering over all paths with intended reordering.
    pub ahead: Option<MeasuredFraction>,
    /// Results for full-size packets, one path per node; empty if none were sent.
    pub large: Vec<LargePacketResult>,
    /// Measured link rates, one path per node that has a rate limit.
    pub rates: Vec<PathRateResult>,
}

impl ImpairmentCheck {
    /// Returns `Fail` if any value is outside its bounds. Values that were not judged do not fail.
    pub fn verdict(&self) -> Verdict {
        let mut shares = self
            .paths
            .iter()
            .flat_map(|path| [path.lost, path.doubled, path.ahead])
            .chain([self.lost, self.doubled, self.ahead])
            .flatten();
        let mut jitters = self.paths.iter().filter_map(|path| path.jitter);
        let outside = shares.any(|share| share.judgement == RangeVerdict::Outside)
            || jitters.any(|jitter| jitter.judgement == RangeVerdict::Outside);
        if outside || self.drops_large() || self.misses_rates() {
            Verdict::Fail
        } else {
            Verdict::Pass
        }
    }

    /// Returns `true` if the measured throughput of any saturated link is outside the tolerance.
    pub fn misses_rates(&self) -> bool {
        self.rates.iter().any(PathRateResult::is_wrong)
    }

    /// Returns `true` if any path drops full-size packets.
    pub fn drops_large(&self) -> bool {
        self.large.iter().any(|path| !path.dropped.is_empty())
    }

    /// Returns the impairments that had too few probes to be judged on at least one path.
    pub fn not_judged(&self) -> Vec<UndersampledImpairment> {
        // The total may have enough probes even if single paths do not.
        let together = [self.lost, self.doubled, self.ahead].map(|all| needed(all?.judgement));
        let whole = ["loss", "duplicates", "reordering"];
        let single = [
            "loss of single paths",
            "duplicates of single paths",
            "reordering of single paths",
        ];
        let mut found = Vec::new();
        for (index, together) in together.into_iter().enumerate() {
            if let Some(probes) = self
                .paths
                .iter()
                .filter_map(|path| needed([path.lost, path.doubled, path.ahead][index]?.judgement))
                .max()
            {
                let names = if together.is_some() { whole } else { single };
                let what = names[index];
                found.push(UndersampledImpairment { what, probes });
            }
        }
        // Only probes that arrive count towards jitter, so allow for the intended loss.
        let jitter = self
            .paths
            .iter()
            .filter_map(|path| {
                let lost = path.lost.map_or(0.0, |lost| lost.intended_most.min(0.99));
                Some(probes_to_send(needed(path.jitter?.judgement)?, lost))
            })
            .max();
        found.extend(jitter.map(|probes| UndersampledImpairment {
            what: "jitter",
            probes,
        }));
        found
    }
}

/// A configured impairment that had too few probes to be judged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct UndersampledImpairment {
    /// Name of the property: `loss`, `duplicates`, `reordering` or `jitter`. The first three get
    /// the suffix `of single paths` if their total was judged.
    pub what: &'static str,
    pub probes: u64,
}

fn needed(verdict: RangeVerdict) -> Option<u64> {
    if let RangeVerdict::NotJudged { needed } = verdict {
        Some(needed)
    } else {
        None
    }
}

/// Returns how many probes to send so that `arriving` of them almost surely arrive at loss rate
/// `lost`.
#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // above zero, and a float saturates
fn probes_to_send(arriving: u64, lost: f64) -> u64 {
    let sent = arriving as f64 / (1.0 - lost);
    (sent + JUDGED_Z * (sent * lost).sqrt()).ceil() as u64
}

/// Judges `samples` against the `expected` statistics of each path. `copies` has each path's number
/// of duplicated probes.
pub fn beyond(
    expected: &BTreeMap<(NodeIndex, NodeIndex), ExpectedStats>,
    samples: &[ProbeSample],
    copies: &BTreeMap<(NodeIndex, NodeIndex), u64>,
) -> ImpairmentCheck {
    let mut by_path: BTreeMap<(NodeIndex, NodeIndex), Vec<&ProbeSample>> = BTreeMap::new();
    for sample in samples {
        by_path
            .entry((sample.from, sample.to))
            .or_default()
            .push(sample);
    }
    let mut lost = FractionAccumulator::default();
    let mut doubled = FractionAccumulator::default();
    let mut ahead = FractionAccumulator::default();
    let mut paths = Vec::new();
    for (path, expected) in expected {
        let Some(samples) = by_path.get(path) else {
            continue;
        };
        let total = samples.len() as u64;
        let missing = count(samples, |sample| {
            sample.one_way.is_none() && sample.rtt.is_none()
        });
        let arrived = count(samples, |sample| sample.one_way.is_some());
        let short = count(samples, |sample| {
            sample
                .one_way
                .is_some_and(|delay| delay < expected.held_from)
        });
        let twice = copies.get(path).copied().unwrap_or_default();
        let found = PathImpairmentCheck {
            from: path.0,
            to: path.1,
            lost: lost.add(missing, total, expected.lost),
            doubled: doubled.add(twice, total, expected.doubled),
            ahead: ahead.add(short, arrived, expected.ahead),
            jitter: jitter(samples, expected),
        };
        let shares = [found.lost, found.doubled, found.ahead];
        if found.jitter.is_some() || shares.iter().any(Option::is_some) {
            paths.push(found);
        }
    }
    ImpairmentCheck {
        paths,
        lost: lost.found(),
        doubled: doubled.found(),
        ahead: ahead.found(),
        large: Vec::new(),
        rates: Vec::new(),
    }
}

fn count(samples: &[&ProbeSample], predicate: impl Fn(&ProbeSample) -> bool) -> u64 {
    samples.iter().filter(|sample| predicate(sample)).count() as u64
}

#[derive(Default)]
struct FractionAccumulator {
    count: u64,
    total: u64,
    least: f64,
    most: f64,
    /// Sum of the variance inflation factors, weighted by probes.
    inflated: f64,
}

impl FractionAccumulator {
    /// Adds a path's counts to the total and judges the path. Returns `None` if it has no probes or
    /// the impairment is not configured on it.
    fn add(&mut self, count: u64, total: u64, intended: FractionRange) -> Option<MeasuredFraction> {
        if intended.most <= 0.0 || total == 0 {
            return None;
        }
        self.count += count;
        self.total += total;
        self.least += intended.least * total as f64;
        self.most += intended.most * total as f64;
        self.inflated += intended.inflation * total as f64;
        Some(share(count, total, intended))
    }

    fn found(&self) -> Option<MeasuredFraction> {
        let total = self.total as f64;
        let intended = FractionRange {
            least: self.least / total,
            most: self.most / total,
            inflation: self.inflated / total,
        };
        (self.total > 0).then(|| share(self.count, self.total, intended))
    }
}

fn share(count: u64, total: u64, intended: FractionRange) -> MeasuredFraction {
    let (low, high) = wilson(count, total, intended.inflation, SHOWN_Z);
    let needed = probes_needed(intended);
    let judgement = if is_beyond_chance(count, total, intended) {
        RangeVerdict::Outside
    } else if total < needed {
        RangeVerdict::NotJudged { needed }
    } else {
        RangeVerdict::Inside
    };
    MeasuredFraction {
        count,
        of: total,
        intended: intended.least,
        intended_most: intended.most,
        low,
        high,
        judgement,
    }
}

/// Returns `true` if this deviation would occur by chance less than once in [`FALSE_ALARM_ODDS`]
/// times.
///
/// Uses the Chernoff bound, which holds for any number of probes. The Wilson interval is too narrow
/// for small samples: at 2 % loss, two of ten probes are lost once in 62 times.
fn is_beyond_chance(count: u64, total: u64, intended: FractionRange) -> bool {
    let probes = total as f64 / intended.inflation.max(1.0);
    let share = count as f64 / total as f64;
    let expected = share.clamp(intended.least.min(intended.most), intended.most);
    probes * divergence(share, expected) > FALSE_ALARM_ODDS.ln()
}

/// Returns the Wilson interval of the proportion `count / total`, widened by the variance inflation
/// factor `inflation`.
fn wilson(count: u64, total: u64, inflation: f64, deviations: f64) -> (f64, f64) {
    // Probes in one burst share their fate, so they count as fewer independent ones.
    let probes = total as f64 / inflation.max(1.0);
    let share = count as f64 / total as f64;
    let square = deviations * deviations;
    let middle = (share + square / (2.0 * probes)) / (1.0 + square / probes);
    let reach = deviations
        * (share * (1.0 - share) / probes + square / (4.0 * probes * probes)).sqrt()
        / (1.0 + square / probes);
    ((middle - reach).max(0.0), (middle + reach).min(1.0))
}

/// Returns the number of probes needed to distinguish the intended fraction from one half as large.
#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // above zero, and a float saturates
fn probes_needed(intended: FractionRange) -> u64 {
    let share = f64::midpoint(intended.least, intended.most);
    let reach = JUDGED_Z / SHARPNESS;
    let narrow = reach * reach * (1.0 - share) / share;
    let for_half = probes_for_half(share, 1.0 / FALSE_ALARM_ODDS);
    let needed = narrow.max(for_half) * intended.inflation.max(1.0);
    (needed.ceil() as u64).max(MIN_PROBES)
}

fn jitter(samples: &[&ProbeSample], expected: &ExpectedStats) -> Option<MeasuredJitter> {
    let least = if expected.ahead.most > 0.0 {
        expected.held_from
    } else {
        Delay::ZERO
    };
    let delays: Vec<f64> = samples
        .iter()
        .filter_map(|sample| sample.one_way.filter(|delay| *delay >= least))
        .map(|delay| delay.as_nanos() as f64)
        .collect();
    if expected.deviation == Span::ZERO || delays.len() < 2 {
        return None;
    }
    let count = delays.len() as f64;
    let mean = delays.iter().sum::<f64>() / count;
    let measured = (delays
        .iter()
        .map(|delay| (delay - mean).powi(2))
        .sum::<f64>()
        / (count - 1.0))
        .sqrt();
    let duration = sending_time(samples);
    let independent = count / expected.memory.inflation(delays.len(), duration);
    // The standard error of a standard deviation follows from the intended kurtosis.
    let spread = ((expected.kurtosis - 1.0).max(0.1) / (4.0 * independent)).sqrt();
    let needed = jitter_needed(expected.kurtosis);
    let judgement = if is_too_narrow(measured, expected, independent) {
        RangeVerdict::Outside
    } else if independent < needed {
        let needed = expected.memory.packets_for(needed, delays.len(), duration);
        RangeVerdict::NotJudged { needed }
    } else {
        RangeVerdict::Inside
    };
    Some(MeasuredJitter {
        of: delays.len() as u64,
        intended: expected.deviation,
        measured: span(measured),
        low: span(measured * (-SHOWN_Z * spread).exp()),
        high: span(measured * (SHOWN_Z * spread).exp()),
        judgement,
    })
}

/// Returns `true` if the measured standard deviation is further below the intended one than chance
/// explains.
///
/// Uses the cube root of the variance (Wilson–Hilferty), which unlike its logarithm is nearly
/// normal even for few samples. A handful of samples thus never fails.
fn is_too_narrow(measured: f64, expected: &ExpectedStats, count: f64) -> bool {
    // Variance of the sample variance, relative to its square.
    let relative = (expected.kurtosis - (count - 3.0) / (count - 1.0)).max(0.1) / count;
    let least = (1.0 - relative / 9.0 - JUDGED_Z * relative.sqrt() / 3.0)
        .max(0.0)
        .powi(3);
    let intended = expected.deviation.as_nanos() as f64;
    measured * measured < least * intended * intended
}

/// Returns the number of independent probes that a verdict on the jitter needs.
fn jitter_needed(kurtosis: f64) -> f64 {
    let reach = JUDGED_Z / SHARPNESS;
    // The relative variance of a sample's standard deviation is about (kurtosis - 1) / 4n, so heavy
    // tails need more probes. This solves it for n.
    let independent = reach * reach * (kurtosis - 1.0).max(0.1) / 4.0;
    independent.max(MIN_PROBES as f64).ceil()
}

#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // not negative, and delays end at minutes
fn span(ns: f64) -> Span {
    Span::from_nanos(ns.round() as u64)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_shaping::{
        CorrelatedProbability, Distribution, GilbertElliott, Impairment, Jitter, LossModel,
    };
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    fn independent(share: f64) -> FractionRange {
        FractionRange {
            least: share,
            most: share,
            inflation: 1.0,
        }
    }

    /// Sums the probabilities of all counts that would fail a correct path, and checks that half
    /// the intended fraction is detected as wrong.
    #[test]
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // Few probes.
    fn false_alarms_are_rare() {
        for (total, probability) in [
            (5u64, 0.001),
            (10, 0.02),
            (10, 0.3),
            (30, 0.1),
            (100, 0.5),
            (400, 0.02),
            (300, 0.7),
        ] {
            let mut chance = libm::pow(1.0 - probability, total as f64);
            let mut outside = 0.0;
            let mut seen = false;
            for count in 0..=total {
                if is_beyond_chance(count, total, independent(probability)) {
                    outside += chance;
                    seen = true;
                }
                chance *=
                    (total - count) as f64 / (count + 1) as f64 * probability / (1.0 - probability);
            }
            assert!(
                seen && outside < 1.0 / 8_000.0,
                "{outside} of {total} probes at {probability}"
            );
        }
        for share in [0.001, 0.05, 0.1, 0.3, 0.5, 0.9] {
            let needed = probes_needed(independent(share)) + 1;
            let half = (needed as f64 * share / 2.0) as u64;
            assert!(
                is_beyond_chance(half, needed, independent(share)),
                "{share}"
            );
        }
        for (count, share, expected) in [
            (2, 0.02, false),
            (5, 0.02, true),
            (1, 0.0, true),
            (0, 0.0, false),
        ] {
            let found = is_beyond_chance(count, 10, independent(share));
            assert_eq!(found, expected, "{count}, {share}");
        }
    }

    #[test]
    fn wilson_matches_textbook() {
        // The textbook example: 81 of 263 gives 0.2553 to 0.3662.
        let (low, high) = wilson(81, 263, 1.0, 1.96);
        assert!(
            (low - 0.2553).abs() < 1e-4 && (high - 0.3662).abs() < 1e-4,
            "{low} {high}"
        );
        let (low, high) = wilson(0, 10, 1.0, 1.96);
        assert!(
            low.abs() < 1e-12 && (high - 0.2775).abs() < 1e-4,
            "{low} {high}"
        );
        let (wide_low, wide_high) = wilson(100, 1_000, 4.0, 1.96);
        let (same_low, same_high) = wilson(25, 250, 1.0, 1.96);
        assert!((wide_low - same_low).abs() < 1e-12 && (wide_high - same_high).abs() < 1e-12);
    }

    #[test]
    fn judgement_depends_on_probe_count() {
        use RangeVerdict::{Inside, NotJudged, Outside};
        let damaged = FractionRange {
            least: 0.0,
            ..independent(0.1)
        };
        let rare = independent(0.05);
        let all = independent(1.0);
        for (count, total, intended, expected) in [
            (1, 10, rare, NotJudged { needed: 1_216 }),
            (97, 2_000, rare, Inside),
            (0, 2_000, rare, Outside),
            // An extreme deviation fails even with few probes.
            (30, 30, rare, Outside),
            (29, 29, all, NotJudged { needed: 30 }),
            (40, 40, all, Inside),
            (0, 2_000, damaged, Inside),
            (50, 2_000, damaged, Inside),
            (100, 2_000, damaged, Inside),
            (400, 2_000, damaged, Outside),
        ] {
            let found = share(count, total, intended).judgement;
            assert_eq!(found, expected, "{count} of {total}, {intended:?}");
        }
    }

    #[test]
    fn passing_range_agrees_with_verdict() {
        let found = share(179, 360, independent(0.6));
        assert_eq!(found.judgement, RangeVerdict::Inside);
        assert!(found.high < 0.6 && found.is_inside_by_chance(), "{found:?}");
        assert!(!share(200, 360, independent(0.6)).is_inside_by_chance());
        assert!(!share(360, 360, independent(1.0)).is_inside_by_chance());
        let (low, high) = found.judged_bounds(1.0);
        for (intended, expected) in [
            (low - 0.001, RangeVerdict::Outside),
            (low + 0.001, RangeVerdict::Inside),
            (high - 0.001, RangeVerdict::Inside),
            (high + 0.001, RangeVerdict::Outside),
        ] {
            let found = share(179, 360, independent(intended));
            assert_eq!(found.judgement, expected, "{intended}");
        }
    }

    /// Generates a path's samples; `delay` returns each delay in milliseconds, or `None` for a
    /// loss.
    fn samples(count: u32, mut delay: impl FnMut() -> Option<f64>) -> Vec<ProbeSample> {
        (0..count)
            .map(|seq| {
                let one_way = delay().map(|ms| Delay::from_millis_f64(ms).unwrap().as_nanos());
                ProbeSample {
                    sent_ns: u64::from(seq) * 1_000_000_000,
                    ..crate::fixtures::sample((0, 1), seq, one_way, one_way.map(|ns| 2 * ns))
                }
            })
            .collect()
    }

    fn judged(impairment: &Impairment, samples: &[ProbeSample]) -> ImpairmentCheck {
        let expected = [((0, 1), impairment.expected(74))].into();
        beyond(&expected, samples, &BTreeMap::new())
    }

    #[test]
    fn wrong_loss_or_jitter_fails() {
        let mut rng = ChaCha8Rng::seed_from_u64(3);
        let uniform = Jitter {
            span: Span::from_millis(5),
            distribution: Distribution::Uniform,
            ..Jitter::default()
        };
        let lossy = Impairment::delay(Delay::from_millis(50))
            .with_loss(LossModel::Random(CorrelatedProbability::new(
                "20%".parse().unwrap(),
            )))
            .with_jitter(uniform);
        let mut run = |loss: f64, width: f64| {
            let all = samples(1_000, || {
                (rng.random::<f64>() >= loss).then(|| 50.0 + width * (rng.random::<f64>() - 0.5))
            });
            judged(&lossy, &all)
        };
        let good = run(0.2, 10.0);
        assert_eq!(good.verdict(), Verdict::Pass, "{good:?}");
        assert_eq!(good.lost.unwrap().judgement, RangeVerdict::Inside);
        assert_eq!(
            good.paths[0].jitter.unwrap().judgement,
            RangeVerdict::Inside
        );
        for (what, loss, width, expected) in [
            ("no loss at all", 0.0, 10.0, Verdict::Fail),
            ("no jitter at all", 0.2, 0.1, Verdict::Fail),
            ("a machine's own jitter on top", 0.2, 14.0, Verdict::Pass),
            ("twice the loss", 0.4, 10.0, Verdict::Fail),
        ] {
            assert_eq!(run(loss, width).verdict(), expected, "{what}");
        }
    }

    /// Correct jitter is rarely reported as too small, even with few probes.
    #[test]
    fn correct_jitter_rarely_fails_with_few_probes() {
        let mut rng = ChaCha8Rng::seed_from_u64(9);
        let delay = Impairment::delay(Delay::from_millis(50));
        for distribution in [Distribution::Uniform, Distribution::Normal] {
            let jitter = Jitter {
                span: Span::from_millis(5),
                distribution: distribution.clone(),
                ..Jitter::default()
            };
            let mut offset = || match distribution {
                Distribution::Uniform => 10.0 * (rng.random::<f64>() - 0.5),
                _ => 5.0 * ((0..12).map(|_| rng.random::<f64>()).sum::<f64>() - 6.0),
            };
            for count in [2, 3, 10, 40] {
                let path = delay.clone().with_jitter(jitter.clone());
                let expected = [((0, 1), path.expected(74))].into();
                let mut narrower = 0;
                for _ in 0..2_000 {
                    let samples = samples(count, || Some(50.0 + offset()));
                    let found = beyond(&expected, &samples, &BTreeMap::new());
                    narrower += u32::from(found.verdict() == Verdict::Fail);
                }
                assert!(
                    narrower <= 3,
                    "{narrower} of 2,000, {count} delays, {distribution:?}"
                );
            }
        }
    }

    #[test]
    fn dense_probes_neither_fail_nor_prove_wandering_jitter() {
        let path = Impairment::delay(Delay::from_millis(50)).with_jitter(Jitter {
            span: Span::from_millis(10),
            ..Jitter::default()
        });
        let mut rng = ChaCha8Rng::seed_from_u64(9);
        for interval in [100_000, 1_000_000, 5_000_000] {
            for _ in 0..200 {
                let mut wander = longhaul_shaping::JitterWander::new(&path.jitter);
                let mut samples = samples(100, || None);
                for sample in &mut samples {
                    sample.sent_ns = u64::from(sample.seq) * interval;
                    let offset = wander.offset(path.delay, sample.sent_ns, rng.random());
                    let nanos = path.delay.as_nanos().saturating_add_signed(offset);
                    sample.one_way = Some(Delay::from_nanos(nanos));
                }
                let verdict = judged(&path, &samples).paths[0].jitter.unwrap().judgement;
                assert!(
                    matches!(verdict, RangeVerdict::NotJudged { .. }),
                    "{verdict:?}"
                );
            }
        }
    }

    /// Bursty loss varies more than random loss. The widened confidence interval must still contain
    /// the true loss rate as often as it claims.
    #[test]
    fn interval_covers_bursty_loss() {
        let [to_bad, to_good, bad_loss, good_loss] =
            ["1%", "10%", "100%", "0%"].map(|text| text.parse().unwrap());
        let chain = GilbertElliott {
            to_bad,
            to_good,
            bad_loss,
            good_loss,
        };
        let bursty = Impairment::delay(Delay::from_millis(1)).with_loss(LossModel::Gilbert(chain));
        let share = bursty.expected_loss();
        let mut rng = ChaCha8Rng::seed_from_u64(5);
        let mut missed = 0;
        for _ in 0..400 {
            let mut bad = rng.random::<f64>() < share;
            let all = samples(1_000, || {
                let lost = bad;
                bad = if bad {
                    rng.random::<f64>() >= 0.1
                } else {
                    rng.random::<f64>() < 0.01
                };
                (!lost).then_some(1.0)
            });
            let found = judged(&bursty, &all).lost.unwrap();
            assert_ne!(found.judgement, RangeVerdict::Outside);
            missed += u32::from(found.low > share || found.high < share);
        }
        // The limit is 5 % of 400 plus five standard deviations.
        assert!(missed < 42, "{missed} of 400 intervals miss the share");
    }

    #[test]
    fn plain_delay_yields_no_findings() {
        let plain = Impairment::delay(Delay::from_millis(1));
        let found = judged(&plain, &samples(10, || Some(1.0)));
        assert_eq!(found, ImpairmentCheck::default());
    }
}
