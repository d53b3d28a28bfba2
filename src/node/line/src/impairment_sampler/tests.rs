//! Compares loss, jitter and reordering with their closed-form expectations. All random numbers are
//! seeded.

#![allow(clippy::unwrap_used)]

use proptest::prelude::*;

use super::*;
use longhaul_core::units::{Delay, Probability, Span};
use longhaul_shaping::{
    CorrelatedProbability, CustomQuantileTable, Distribution, FourStateLoss, GilbertElliott,
    Jitter, LossModel, ReorderSettings,
};

const PACKETS: usize = 100_000;

fn percent(text: &str) -> Probability {
    text.parse().unwrap()
}

fn base() -> Impairment {
    Impairment::delay(Delay::from_millis(10)).with_seed(Some(7))
}

/// Returns the number of surviving instances, the damage and the timing of `count` packets.
fn fates(impairment: &Impairment, count: usize) -> Vec<(u8, Option<Corruption>, PacketTiming)> {
    let mut state = RandomState::default();
    state.update(impairment);
    let mut fates = ImpairmentSampler {
        states: &mut [state],
        owners: [Some(0); 5],
    };
    (0..count)
        .map(|_| {
            (
                fates.survivors(),
                fates.damage(PacketCopy::Original),
                fates.timing(PacketCopy::Original),
            )
        })
        .collect()
}

/// Returns the delays of packets in nanoseconds, `None` for lost ones.
fn delays(impairment: &Impairment, count: usize) -> Vec<Option<u64>> {
    fates(impairment, count)
        .into_iter()
        .map(|(survivors, _, timing)| {
            let delay = impairment
                .delay
                .as_nanos()
                .saturating_add_signed(impairment.jitter.offset(timing.jitter.unwrap()));
            (survivors > 0).then_some(if timing.overtakes { 0 } else { delay })
        })
        .collect()
}

/// Returns for each of `count` packets whether it is lost.
fn losses(loss: LossModel, count: usize) -> Vec<bool> {
    let delays = delays(&base().with_loss(loss), count);
    delays.iter().map(Option::is_none).collect()
}

/// Returns the number of losses, and of losses that directly follow another.
fn counted(lost: &[bool]) -> (f64, f64) {
    let losses = lost.iter().filter(|lost| **lost).count();
    let pairs = lost.windows(2).filter(|pair| pair[0] && pair[1]).count();
    (losses as f64, pairs as f64)
}

/// Asserts that `count` is within five standard deviations of its binomial mean.
fn assert_share(count: usize, total: usize, share: f64) {
    let count = count as f64;
    let total = total as f64;
    let bound = 5.0 * (total * share * (1.0 - share)).sqrt() + 1.0;
    assert!(
        (count - total * share).abs() < bound,
        "{count} of {total}, not {share}"
    );
}

#[test]
fn random_loss_count_is_binomial() {
    for (text, share) in [("0.1%", 0.001), ("5%", 0.05), ("50%", 0.5), ("100%", 1.0)] {
        let lost = losses(
            LossModel::Random(CorrelatedProbability::new(percent(text))),
            PACKETS,
        );
        let count = lost.iter().filter(|lost| **lost).count();
        assert_share(count, PACKETS, share);
    }
}

#[test]
fn gilbert_loss_matches_rate_and_burst_length() {
    let chain = GilbertElliott {
        to_bad: percent("1%"),
        to_good: percent("20%"),
        bad_loss: Probability::ONE,
        good_loss: Probability::ZERO,
    };
    let loss = LossModel::Gilbert(chain);
    let (losses, pairs) = counted(&losses(loss, PACKETS));
    let share = base().with_loss(loss).expected_loss();
    assert!((losses / PACKETS as f64 - share).abs() < 0.006, "{losses}");
    let length = losses / (losses - pairs);
    assert!(
        (length - 5.0).abs() < 0.5,
        "a bad state lasts 1 / 20 % packets, not {length}"
    );
}

#[test]
fn four_state_loss_matches_closed_form() {
    let [p13, p31, p32, p23, p14] = ["1%", "10%", "20%", "50%", "2%"].map(percent);
    let states = FourStateLoss {
        p13,
        p31,
        p32,
        p23,
        p14,
    };
    let loss = LossModel::States(states);
    let (losses, pairs) = counted(&losses(loss, PACKETS));
    let share = base().with_loss(loss).expected_loss();
    assert!(
        (losses / PACKETS as f64 - share).abs() < 0.01,
        "{losses} {share}"
    );
    // The share of packets that continue a loss burst is π3 (1 − p31 − p32).
    let burst = 0.1;
    let pause = 0.04;
    let alone = 0.02;
    let followed = pairs / losses;
    let expected = burst * 0.7 / (burst + alone);
    assert!((followed - expected).abs() < 0.03, "{followed} {expected}");
    assert!((share - (burst + alone) / (1.0 + burst + pause + alone)).abs() < 1e-9);
}

#[test]
fn isolated_losses_are_never_adjacent() {
    let zero = Probability::ZERO;
    let states = FourStateLoss {
        p13: zero,
        p31: zero,
        p32: zero,
        p23: zero,
        p14: Probability::ONE,
    };
    let lost = losses(LossModel::States(states), 20);
    let expected: Vec<bool> = (0..20).map(|number| number % 2 == 0).collect();
    assert_eq!(lost, expected);
}

#[test]
fn custom_table_is_sampled_uniformly() {
    // A third of the packets are early and two thirds late, unlike any named distribution.
    let table =
        CustomQuantileTable::new("early-late", [vec![-8192; 32], vec![4096; 64]].concat()).unwrap();
    let jitter = Jitter {
        span: Span::from_millis(2),
        distribution: Distribution::Own(table),
        ..Jitter::default()
    };
    let all = delays(&base().with_jitter(jitter), PACKETS);
    let [early, late] = [8, 11].map(|ms| {
        all.iter()
            .filter(|delay| **delay == Some(ms * 1_000_000))
            .count()
    });
    assert_eq!(early + late, PACKETS);
    assert_share(early, PACKETS, 1.0 / 3.0);
}

#[test]
fn correlated_losses_cluster() {
    let correlated = CorrelatedProbability {
        probability: percent("20%"),
        correlation: percent("50%"),
    };
    let (losses, pairs) = counted(&losses(LossModel::Random(correlated), PACKETS));
    let alone = losses / PACKETS as f64;
    let after_loss = pairs / losses;
    assert!(
        after_loss > 1.5 * alone,
        "{after_loss} after a loss, {alone} in all"
    );
}

/// Returns the Kolmogorov–Smirnov distance between the empirical distribution and `cdf`.
fn kolmogorov(mut values: Vec<f64>, cdf: impl Fn(f64) -> f64) -> f64 {
    values.sort_by(f64::total_cmp);
    let count = values.len() as f64;
    values
        .iter()
        .enumerate()
        .map(|(index, value)| {
            let expected = cdf(*value);
            (expected - index as f64 / count)
                .abs()
                .max((expected - (index + 1) as f64 / count).abs())
        })
        .fold(0.0, f64::max)
}

/// Computes the standard normal distribution function by Simpson's rule.
fn normal(z: f64) -> f64 {
    let steps = 400;
    let width = z / 400.0;
    let density = |x: f64| (-x * x / 2.0).exp() / (2.0 * std::f64::consts::PI).sqrt();
    let weight = |index: i32| {
        if index == 0 || index == steps {
            1.0
        } else {
            f64::from(2 + 2 * (index % 2))
        }
    };
    0.5 + (0..=steps)
        .map(|index| weight(index) * density(width * f64::from(index)))
        .sum::<f64>()
        * width
        / 3.0
}

#[test]
fn jitter_follows_its_distribution() {
    let pareto = |x: f64| 1.0 - (1.5 + x * 0.75).max(1.0).powi(-3);
    let uniform = |x: f64| f64::midpoint(x, 1.0).clamp(0.0, 1.0);
    let cases: [(Distribution, &dyn Fn(f64) -> f64); 3] = [
        (Distribution::Uniform, &uniform),
        (Distribution::Normal, &normal),
        (Distribution::Pareto, &pareto),
    ];
    let count = 20_000;
    for (distribution, cdf) in cases {
        let jitter = Jitter {
            span: Span::from_millis(1),
            distribution: distribution.clone(),
            ..Jitter::default()
        };
        let values: Vec<f64> = delays(&base().with_jitter(jitter), count)
            .into_iter()
            .map(|delay| (delay.unwrap() as f64 - 10e6) / 1e6)
            .filter(|value| *value < 3.99)
            .collect();
        // The truncated tail of the Pareto distribution holds 1.1 %. The critical value at a
        // significance level of 0.001 is 1.95 / √n.
        let bound = 1.95 / (count as f64).sqrt()
            + 0.012 * f64::from(u8::from(distribution == Distribution::Pareto));
        let distance = kolmogorov(values, cdf);
        assert!(
            distance < bound,
            "{distribution}: {distance} is not below {bound}"
        );
    }
}

#[test]
fn reordering_follows_configured_gap() {
    let reorder = Some(ReorderSettings {
        share: CorrelatedProbability::new(Probability::ONE),
        gap: 5,
    });
    let ahead: Vec<bool> = delays(&base().with_reorder(reorder), 20)
        .iter()
        .map(|delay| *delay == Some(0))
        .collect();
    let expected: Vec<bool> = (1..=20).map(|number| number % 5 == 0).collect();
    assert_eq!(ahead, expected);
}

#[test]
fn duplication_and_corruption_match_probabilities() {
    let impairment = base()
        .with_duplicate(CorrelatedProbability::new(percent("10%")))
        .with_corrupt(CorrelatedProbability::new(percent("3%")));
    let fates = fates(&impairment, PACKETS);
    let copies = fates
        .iter()
        .filter(|(survivors, ..)| *survivors == 2)
        .count();
    assert_share(copies, PACKETS, 0.1);
    let damaged = fates
        .iter()
        .filter(|(_, damage, _)| damage.is_some_and(|corruption| corruption.bit < 8))
        .count();
    assert_share(damaged, PACKETS, 0.03);
}

proptest! {
    #[test]
    fn same_seed_gives_same_decisions(seed in any::<u64>()) {
        let impairment = base().with_seed(Some(seed)).with_jitter(Jitter { span: Span::from_millis(5), distribution: Distribution::Normal, ..Jitter::default() }).with_loss(LossModel::Random(CorrelatedProbability { probability: percent("30%"), correlation: percent("10%") })).with_duplicate(CorrelatedProbability::new(percent("10%"))).with_corrupt(CorrelatedProbability::new(percent("10%")));
        prop_assert_eq!(fates(&impairment, 100), fates(&impairment, 100));
        let other = delays(&impairment.clone().with_seed(Some(!seed)), 100);
        prop_assert_ne!(delays(&impairment, 100), other);
    }
}
