//! Checks expected medians, moments and packet fractions against closed forms and a Monte Carlo
//! model.

#![allow(clippy::unwrap_used)]

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;
use crate::{
    CustomQuantileTable, Distribution, FourStateLoss, GilbertElliott, Jitter, PathRandomState,
    ReorderSettings,
};
use longhaul_core::units::Probability;

fn percent(text: &str) -> Probability {
    text.parse().unwrap()
}

fn jittered(distribution: Distribution) -> Impairment {
    let jitter = Jitter {
        span: Span::from_millis(4),
        distribution,
        ..Jitter::default()
    };
    Impairment {
        jitter,
        ..Impairment::delay(Delay::from_millis(50))
    }
}

fn median_ms(impairment: &Impairment) -> f64 {
    impairment.expected_delays(74).quantile(0.5).as_millis_f64()
}

fn assert_near(value: f64, expected: f64, within: f64) {
    assert!((value - expected).abs() < within, "{value}, not {expected}");
}

#[test]
fn medians_match_distributions() {
    let plain = Impairment::delay(Delay::from_millis(50));
    assert_near(median_ms(&plain), 50.0, 1e-9);
    // Closed forms: the median of the Pareto distribution of shape 3 is 2^(1/3), its mean 3/2; tc
    // stretches it by 4/3.
    let offset = (2f64.cbrt() - 1.5) * 4.0 / 3.0 * 4.0;
    let table =
        CustomQuantileTable::new("median", (0..101).map(|n| n * 81).rev().collect()).unwrap();
    for (distribution, median, within) in [
        (Distribution::Uniform, 50.0, 0.01),
        (Distribution::Normal, 50.0, 0.01),
        (Distribution::Pareto, 50.0 + offset, 0.01),
        (Distribution::ParetoNormal, 50.0 + 0.75 * offset, 0.01),
        (
            Distribution::Own(table),
            50.0 + 4.0 * 50.0 * 81.0 / 8192.0,
            1e-6,
        ),
    ] {
        assert_near(median_ms(&jittered(distribution)), median, within);
    }
}
#[test]
fn moments_match_distributions() {
    let uniform = jittered(Distribution::Uniform).expected(74);
    assert_near(uniform.deviation.as_millis_f64(), 4.0 / 3f64.sqrt(), 0.01);
    assert_near(uniform.kurtosis, 1.8, 0.01);
    let normal = jittered(Distribution::Normal).expected(74);
    assert_near(normal.deviation.as_millis_f64(), 4.0, 0.01);
    assert_near(normal.kurtosis, 3.0, 0.05);
}

fn reordered(share: &str, gap: u32) -> Impairment {
    let probability = CorrelatedProbability::new(percent(share));
    let mut impairment = jittered(Distribution::Uniform);
    impairment.reorder = Some(ReorderSettings {
        share: probability,
        gap,
    });
    impairment
}

#[test]
fn rate_and_reordering_shift_median() {
    let rate = Impairment {
        rate: Some("1mbit".parse().unwrap()),
        ..Impairment::delay(Delay::from_millis(10))
    };
    let median = rate.expected_delays(125).quantile(0.5);
    assert_near(median.as_millis_f64(), 11.0, 1e-9);
    assert_near(median_ms(&reordered("60%", 1)), 0.0, 1e-9);
    // With a quarter reordered, the overall median is the 1/3 quantile of the rest.
    assert_near(median_ms(&reordered("25%", 1)), 46.0 + 8.0 / 3.0, 0.01);
    // One packet in five is reordered.
    assert_near(median_ms(&reordered("100%", 5)), 46.0 + 8.0 * 0.375, 0.01);
}

#[test]
fn earlier_duplicate_determines_delay() {
    let doubled = Impairment {
        duplicate: CorrelatedProbability::new(Probability::ONE),
        ..jittered(Distribution::Uniform)
    };
    // The median of the smaller of two uniform numbers is 1 − √½.
    let median = 46.0 + 8.0 * (1.0 - 0.5f64.sqrt());
    assert_near(median_ms(&doubled), median, 0.01);
}

#[test]
fn loss_corruption_and_duplication_combine() {
    let all = Impairment {
        loss: LossModel::Random(CorrelatedProbability::new(percent("10%"))),
        duplicate: CorrelatedProbability::new(percent("20%")),
        corrupt: CorrelatedProbability::new(percent("5%")),
        ..Impairment::delay(Delay::from_millis(1))
    };
    let expected = all.expected(74);
    assert_near(expected.lost.least, 0.08, 1e-9);
    assert_near(expected.lost.most, 0.08 + 0.92 * 0.05, 1e-9);
    assert_near(expected.doubled.least, 0.2 * 0.81 * 0.95 * 0.95, 1e-9);
    assert_near(expected.lost.inflation, 1.0, 1e-9);
}

/// Estimates the loss rate and variance inflation of `lost` from the sums over blocks of packets.
fn simulate(mut lost: impl FnMut(&mut ChaCha8Rng) -> bool) -> (f64, f64) {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let blocks = 2_000;
    let size = 1_000;
    let sums: Vec<f64> = (0..blocks)
        .map(|_| (0..size).filter(|_| lost(&mut rng)).count() as f64)
        .collect();
    let mean = sums.iter().sum::<f64>() / f64::from(blocks);
    let variance = sums.iter().map(|sum| (sum - mean).powi(2)).sum::<f64>() / f64::from(blocks);
    let share = mean / f64::from(size);
    (share, variance / (f64::from(size) * share * (1.0 - share)))
}

fn unit(rng: &mut ChaCha8Rng) -> f64 {
    f64::from(rng.next_u32()) / 4_294_967_296.0
}

#[test]
fn gilbert_loss_matches_simulation() {
    let model = GilbertElliott {
        to_bad: percent("1%"),
        to_good: percent("9%"),
        bad_loss: percent("50%"),
        good_loss: Probability::ZERO,
    };
    let (share, inflation) = LossModel::Gilbert(model).statistics();
    assert_near(share, 0.05, 1e-9);
    let mut bad = false;
    let (seen, observed_inflation) = simulate(|rng| {
        let lost = bad && unit(rng) < 0.5;
        let changes = unit(rng) < if bad { 0.09 } else { 0.01 };
        bad ^= changes;
        lost
    });
    assert_near(seen, share, 0.002);
    assert_near(observed_inflation / inflation, 1.0, 0.15);
}

fn four_state_loss(p13: &str, p31: &str, p32: &str, p23: &str, p14: &str) -> f64 {
    let model = FourStateLoss {
        p13: percent(p13),
        p31: percent(p31),
        p32: percent(p32),
        p23: percent(p23),
        p14: percent(p14),
    };
    LossModel::States(model).statistics().0
}

#[test]
fn four_state_loss_rate_matches_stationary_distribution() {
    // Stationary distribution with π1 = 1: π3 = p13 / p31, π2 = π3 · p32 / p23, π4 = p14.
    let good = 1.0;
    let burst = 0.2;
    let pause = 0.2 * 0.3 / 0.6;
    let alone = 0.01;
    let sum = good + burst + pause + alone;
    let share = four_state_loss("2%", "10%", "30%", "60%", "1%");
    assert_near(share, (burst + alone) / sum, 1e-9);
    assert_near(four_state_loss("0%", "10%", "0%", "0%", "100%"), 0.5, 1e-9);
    assert_near(four_state_loss("1%", "0%", "0%", "0%", "0%"), 1.0, 1e-6);
    assert_near(four_state_loss("1%", "0%", "5%", "0%", "0%"), 0.0, 1e-6);
}

#[test]
fn correlation_keeps_the_share() {
    for (text, correlation) in [("5%", "25%"), ("20%", "50%"), ("60%", "75%")] {
        let correlated_probability = CorrelatedProbability {
            probability: percent(text),
            correlation: percent(correlation),
        };
        let probability = correlated_probability.probability.as_f64();
        let (expected, inflation) = correlated_probability.statistics();
        assert_near(expected, probability, 1e-12);

        let netem = Impairment::default()
            .with_loss(LossModel::Random(correlated_probability))
            .with_duplicate(correlated_probability)
            .netem();
        for decide in [PathRandomState::loses, PathRandomState::doubles] {
            let mut state = PathRandomState::seeded(&netem, 1);
            let (seen, observed_inflation) = simulate(|_| decide(&mut state, &netem));
            assert_near(seen, expected, 0.02 * expected + 0.0005);
            assert_near(observed_inflation / inflation, 1.0, 0.15);
        }
    }
    assert_near(
        CorrelatedProbability::new(percent("5%")).statistics().0,
        0.05,
        1e-12,
    );
}
