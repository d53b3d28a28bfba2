//! Tests of correct, missing and wrong delays, from tables and by Monte Carlo simulation.

#![allow(clippy::unwrap_used)]

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;
use longhaul_core::units::Probability;
use longhaul_shaping::{
    CorrelatedProbability, Distribution, Impairment, Jitter, JitterWander, NetemOptions,
    PathRandomState, ReorderSettings,
};

const TOLERANCE: Tolerance = Tolerance {
    relative: 0.05,
    absolute: Span::from_millis(1),
};
/// The permitted error for a measurement between two nodes.
const ALLOWANCE: DelayErrorBudget = DelayErrorBudget {
    tolerance: TOLERANCE,
    chance: 1e-3 / 6.0,
};

fn percent(share: f64) -> CorrelatedProbability {
    CorrelatedProbability::new(format!("{share}%").parse::<Probability>().unwrap())
}

/// Builds a path from delay and jitter in milliseconds and a reordering percentage.
fn path(delay: f64, jitter: f64, distribution: Distribution, ahead: f64) -> Impairment {
    let jitter = Jitter {
        span: Span::from_millis_f64(jitter).unwrap(),
        distribution,
        ..Jitter::default()
    };
    let reorder = (ahead > 0.0).then(|| ReorderSettings {
        share: percent(ahead),
        gap: 1,
    });
    Impairment::delay(Delay::from_millis_f64(delay).unwrap())
        .with_jitter(jitter)
        .with_reorder(reorder)
        .checked()
        .unwrap()
}

fn judge(path: &Impairment, arrived: &[f64]) -> DelayFinding {
    let mut arrived: Vec<Delay> = arrived
        .iter()
        .map(|ms| Delay::from_millis_f64(*ms).unwrap())
        .collect();
    arrived.sort_unstable();
    PathExpectation::impaired(path, false)
        .judge(&arrived, arrived.len(), SPARSE, ALLOWANCE)
        .finding
}

/// A duration in which all probes are independent.
const SPARSE: Span = Span::from_secs(1_000_000);

/// Latency of an undelayed packet, in milliseconds.
const MISSING: f64 = 0.01;

/// Returns the delays of `missing` undelayed probes and of `held` probes delayed by 40 ms.
fn mixed(missing: usize, held: usize) -> Vec<f64> {
    [vec![MISSING; missing], vec![40.1; held]].concat()
}

fn few(needed: u64) -> DelayFinding {
    DelayFinding::TooFew { needed }
}

fn reordering(share: f64) -> Impairment {
    path(40.0, 0.0, Distribution::Uniform, share)
}

#[test]
fn judges_delay_and_reordering() {
    use DelayFinding::{NotHeld, Outside, Right};
    let [plain, rare, quarter, most] = [0.0, 0.1, 25.0, 60.0].map(reordering);
    let short = path(0.3, 0.0, Distribution::Uniform, 0.0);
    assert_judged(&[
        ("plain", &plain, mixed(0, 5), Right),
        ("plain, missing", &plain, mixed(5, 0), Outside),
        ("plain, one stray packet", &plain, mixed(1, 9), Right),
        ("short", &short, vec![0.33; 10], Right),
        ("short, missing", &short, mixed(10, 0), NotHeld),
        ("0.1 % ahead", &rare, mixed(0, 10), Right),
        ("0.1 % ahead, one", &rare, mixed(1, 9), Right),
        ("0.1 % ahead, half", &rare, mixed(5, 5), NotHeld),
        ("0.1 % ahead, 1 missing", &rare, mixed(1, 0), few(4)),
        ("0.1 % ahead, 5 missing", &rare, mixed(5, 0), NotHeld),
        ("0.1 % ahead, half as long", &rare, vec![20.0; 5], Outside),
        ("25 % ahead, by chance 60 %", &quarter, mixed(6, 4), Right),
        ("25 % ahead, 5 missing", &quarter, mixed(5, 0), few(28)),
        ("25 % ahead, 10 missing", &quarter, mixed(10, 0), NotHeld),
        (
            "25 % ahead, 25 ms",
            &quarter,
            [vec![MISSING; 2], vec![25.0; 8]].concat(),
            Outside,
        ),
        ("60 % ahead", &most, mixed(6, 4), Right),
        ("60 % ahead, 10 missing", &most, mixed(10, 0), few(96)),
        ("60 % ahead, 100 missing", &most, mixed(100, 0), NotHeld),
    ]);
}

#[test]
fn judges_delay_with_jitter() {
    use DelayFinding::{Outside, Right};
    use Distribution::{Normal, Uniform};
    let plain = path(40.0, 0.0, Uniform, 0.0);
    let normal = path(40.0, 10.0, Normal, 0.0);
    let wide = path(40.0, 40.0, Uniform, 0.0);
    let some = vec![31.0, 35.0, 44.0, 47.0, 60.0];
    let any = vec![3.0, 20.0, 39.0, 55.0, 79.0];
    assert_judged(&[
        ("normal jitter", &normal, some, Right),
        ("normal jitter, 5 missing", &normal, mixed(5, 0), Outside),
        ("jitter as large as the delay", &wide, any, Right),
        ("wide jitter, 3 missing", &wide, mixed(3, 0), few(17)),
        ("wide jitter, 10 missing", &wide, mixed(10, 0), Outside),
        ("nothing of what may be lost", &plain, vec![], few(2)),
    ]);
}

/// A test case: name, path, delays of the probes that arrived, and expected finding.
type Case<'a> = (&'a str, &'a Impairment, Vec<f64>, DelayFinding);

fn assert_judged(cases: &[Case<'_>]) {
    let wrong: Vec<_> = cases
        .iter()
        .map(|(what, path, arrived, expected)| (*what, judge(path, arrived), *expected))
        .filter(|(_, found, expected)| found != expected)
        .collect();
    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// Returns paths with every kind of random effect on delays.
fn paths() -> Vec<Impairment> {
    use Distribution::{Normal, Pareto, ParetoNormal, Uniform};
    let mut paths = vec![path(40.0, 0.0, Uniform, 0.0), path(0.5, 0.1, Normal, 1.0)];
    for ahead in [0.1, 1.0, 25.0, 60.0] {
        paths.push(path(40.0, 0.0, Uniform, ahead));
        paths.push(path(40.0, 10.0, Normal, ahead));
    }
    for distribution in [Uniform, Normal, Pareto, ParetoNormal] {
        paths.push(path(40.0, 40.0, distribution.clone(), 0.0));
        paths.push(path(8.0, 8.0, distribution, 25.0));
    }
    let copied = path(40.0, 20.0, Normal, 5.0).with_duplicate(percent(50.0));
    let correlated_share = CorrelatedProbability {
        correlation: "50%".parse().unwrap(),
        ..percent(25.0)
    };
    let correlated = path(40.0, 5.0, Normal, 0.0).with_reorder(Some(ReorderSettings {
        share: correlated_share,
        gap: 1,
    }));
    paths.extend([copied, correlated]);
    paths
}

/// Returns random machine noise in nanoseconds: mostly microseconds, rarely much more.
fn noise(rng: &mut ChaCha8Rng) -> u64 {
    let usual = rng.random_range(5_000..60_000);
    if rng.random::<f64>() < 0.001 {
        usual + rng.random_range(0..5_000_000)
    } else {
        usual
    }
}

fn draw_delay(
    path: &Impairment,
    netem: &NetemOptions,
    path_rng: &mut PathRandomState,
    rng: &mut ChaCha8Rng,
) -> u64 {
    let ahead = netem.gap > 0 && path_rng.sends_ahead(netem);
    let held = if ahead {
        0
    } else {
        (path.delay.as_nanos()).saturating_add_signed(path.jitter.offset(path_rng.draw_jitter()))
    };
    held + noise(rng)
}

/// Simulates the delays of `probes` probes on a path, in ascending order.
fn simulate(path: &Impairment, probes: usize, rng: &mut ChaCha8Rng) -> Vec<Delay> {
    let netem = path.netem();
    let mut path_rng = PathRandomState::seeded(&netem, rng.random());
    let mut delays: Vec<Delay> = (0..probes)
        .map(|_| {
            let first = draw_delay(path, &netem, &mut path_rng, rng);
            let is_duplicated = rng.random::<f64>() < path.duplicate.probability.as_f64();
            Delay::from_nanos(if is_duplicated {
                first.min(draw_delay(path, &netem, &mut path_rng, rng))
            } else {
                first
            })
        })
        .collect();
    delays.sort_unstable();
    delays
}

#[test]
fn only_correct_delays_pass() {
    const RUNS: usize = 1_000;
    let mut rng = ChaCha8Rng::seed_from_u64(11);
    for path in paths() {
        let expected = PathExpectation::impaired(&path, false);
        let enough = usize::try_from(expected.probes_needed(0, ALLOWANCE.chance)).unwrap();
        for probes in [3, 10, enough] {
            let mut findings = |path: &Impairment| {
                let found: Vec<DelayFinding> = (0..RUNS)
                    .map(|_| {
                        expected
                            .judge(&simulate(path, probes, &mut rng), probes, SPARSE, ALLOWANCE)
                            .finding
                    })
                    .collect();
                let few = found
                    .iter()
                    .filter(|finding| matches!(finding, DelayFinding::TooFew { .. }))
                    .count();
                let right = found
                    .iter()
                    .filter(|finding| **finding == DelayFinding::Right)
                    .count();
                (right, few)
            };
            let (right, few) = findings(&path);
            assert!(
                right + few >= RUNS - RUNS / 1_000,
                "{path}, {probes} probes: {right} right, {few} not judged"
            );
            if probes >= enough {
                assert!(
                    right >= RUNS - RUNS / 1_000,
                    "{path}, {probes} probes: only {right} judged right"
                );
            }
            let (right, few) = findings(&Impairment::default());
            assert_eq!(right, 0, "{path}, {probes} probes without any delay");
            if probes >= enough {
                assert_eq!(few, 0, "{path}, {probes} probes without any delay");
            }
        }
    }
}

/// Returns how often `expected` fails probes that are `interval` apart on `path`.
fn failures(expected: &Impairment, path: &Impairment, probes: u64, interval: Span) -> f64 {
    const RUNS: u32 = 1_000;
    let budget = DelayErrorBudget {
        tolerance: Tolerance {
            relative: 0.0,
            absolute: Span::ZERO,
        },
        chance: 0.01,
    };
    let expected = PathExpectation::impaired(expected, false);
    let duration = Span::from_nanos((probes - 1) * interval.as_nanos());
    let mut random = PathRandomState::seeded(&path.netem(), 5);
    let failed = (0..RUNS).filter(|_| {
        let mut wander = JitterWander::new(&path.jitter);
        let mut delays: Vec<Delay> = (0..probes)
            .map(|probe| {
                wander.offset(
                    path.delay,
                    probe * interval.as_nanos(),
                    random.draw_jitter(),
                )
            })
            .map(|offset| Delay::from_nanos(path.delay.as_nanos().saturating_add_signed(offset)))
            .collect();
        delays.sort_unstable();
        expected
            .judge(&delays, delays.len(), duration, budget)
            .finding
            != DelayFinding::Right
    });
    failed.count() as f64 / f64::from(RUNS)
}

#[test]
fn wandering_jitter_keeps_both_error_rates() {
    for distribution in Distribution::ALL {
        let [right, wrong] = [50.0, 62.0].map(|delay| path(delay, 10.0, distribution.clone(), 0.0));
        let independent = right.jitter_memory().span;
        for (probes, parts) in [(20, 100), (20, 10), (100, 20), (20, 2), (20, 1)] {
            let interval = Span::from_nanos(independent.as_nanos() / parts);
            let share = failures(&right, &right, probes, interval);
            assert!(
                share <= 0.02,
                "{right}, {probes} probes {interval} apart: {share}"
            );
        }
        assert!(failures(&right, &wrong, 30, independent) > 0.95, "{wrong}");
    }
}
