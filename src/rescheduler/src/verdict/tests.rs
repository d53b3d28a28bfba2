//! Tests of the verdict's error rates, with draws from known distributions.
#![allow(clippy::unwrap_used)]

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;
use crate::probe::ProbeSample;
use crate::probe::schedule::Slot;
use crate::test_fixtures::{delays, shop, traffic};

fn answer(ms: f64, access_ms: f64) -> ProbeSample {
    ProbeSample::Answered {
        ms: ms + access_ms,
        access_ms,
    }
}

fn compare(before: &[ProbeSample], after: &[ProbeSample]) -> RollbackVerdict {
    let [before, after] = [before, after].map(|samples| {
        let mut evidence = Evidence::default();
        evidence
            .probes
            .insert("/".to_owned(), ProbeMeasurement::new(samples).unwrap());
        evidence
    });
    summarise(comparison(&before, &after).compare_probes()).0
}

fn comparison<'a>(before: &'a Evidence, after: &'a Evidence) -> RoundComparison<'a> {
    RoundComparison {
        moves: &[],
        before,
        after,
        windows: None,
        delays: None,
        thresholds: RollbackThresholds::default(),
    }
}

/// Draws probes with exponential response times.
fn draw(rng: &mut ChaCha8Rng, count: usize, failures: f64) -> Vec<ProbeSample> {
    let samples = std::iter::repeat_with(|| {
        if rng.random_bool(failures) {
            return ProbeSample::Failed(String::new());
        }
        answer(-40.0 * (1.0 - rng.random::<f64>()).ln(), 0.0)
    });
    samples.take(count).collect()
}

#[test]
fn steady_failures_undo_at_most_one_round_in_a_hundred() {
    let rng = &mut ChaCha8Rng::seed_from_u64(1);
    let thresholds = RollbackThresholds::default();
    // The probes before a round, during its moves and after them: for windows of 30 s and of 5 min.
    for (count, moving, judged) in [(100, 400, 100), (300, 400, 1_000)] {
        let mut undone = 0;
        for _ in 0..2_000 {
            let before = draw(rng, count, 0.02);
            let after = draw(rng, moving + judged, 0.02);
            let baseline = ProbeMeasurement::new(&before).unwrap().all;
            let is_undone = find_burst(baseline, &after, thresholds).is_some()
                || compare(&before, &after[moving..]).is_harmful();
            undone += usize::from(is_undone);
            let outage = [&after[..50], &draw(rng, 8, 1.0)].concat();
            assert!(
                find_burst(baseline, &outage, thresholds).is_some(),
                "{baseline:?}"
            );
        }
        println!("{undone} of 2000 rounds undone with a baseline of {count} probes");
        assert!(undone <= 20);
    }
}

#[test]
fn stalls_do_not_hide_a_slowdown() {
    for seed in 0..1_000 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let [before, after] = [(0.6, 50), (41.0, 150)].map(|(ms, count)| {
            let noise = (0..count).map(|index| if index % 20 == 0 { 3_000.0 } else { 30.0 });
            noise
                .map(|noise| answer(ms + rng.random_range(0.0..noise), 500.0))
                .collect::<Vec<_>>()
        });
        assert!(compare(&before, &after).is_harmful(), "{seed}");
    }
}

#[test]
fn changes_on_the_way_to_the_cluster_are_no_harm() {
    for after in [answer(1.2, 500.0), answer(0.6, 900.0)] {
        assert_eq!(
            compare(&[answer(0.6, 500.0)], &[after]),
            RollbackVerdict::Kept
        );
    }
}

#[test]
fn varying_load_is_rarely_taken_for_probes() {
    let rng = &mut ChaCha8Rng::seed_from_u64(1);
    for (spread, probes, expected) in [
        (200.0, 0.0, 0..=10),
        (4.0, 0.0, 0..=10),
        (4.0, 8.0, 990..=1_000),
    ] {
        let reached = (0..1_000).filter(|_| {
            let rates = (0..8).map(Slot).map(|slot| {
                (
                    slot,
                    rng.random_range(0.0..spread) + if slot.is_quiet() { 0.0 } else { probes },
                )
            });
            Reach::from_slots(&rates.collect(), 2.4) == Reach::Reached
        });
        let reached = reached.count();
        assert!(expected.contains(&reached), "{spread} {probes}: {reached}");
    }
}

#[test]
fn longer_round_trips_are_harmful_without_any_probe() {
    let edges = traffic("node:n1,front,,,60\nfront,cart,,,60\ncart,store,,,180");
    let [before, after] = ["n3", "n1"].map(|node| {
        let mut snapshot = shop();
        snapshot.pods[1].set_node(node);
        let mut evidence = Evidence::default();
        evidence.add_traffic(&snapshot, &edges, &[]);
        evidence
    });
    let delays = delays(3, |_, _| 20_000);
    let (verdict, why) = RoundComparison {
        delays: Some(&delays),
        ..comparison(&before, &after)
    }
    .judge();
    assert!(
        verdict.is_harmful() && why.contains("from 40.0 to 120.0 ms"),
        "{why}"
    );
}

#[test]
fn slower_calls_count_where_the_entry_shows_nothing() {
    for (caller, expected) in [
        ("front", RollbackVerdict::Slower),
        ("node:n3", RollbackVerdict::Inconclusive),
    ] {
        let [before, after] = [1.0, 200.0].map(|ms| {
            let mut edges = traffic(&format!("node:n1,front,,,60\n{caller},cart,,,60"));
            for (_, edge) in edges
                .edges
                .iter_mut()
                .filter(|((_, to), _)| to.local() == Some("cart"))
            {
                edge.samples.response_ms = crate::statistics::Moments::repeated(ms, 20.0);
            }
            let mut evidence = Evidence::default();
            evidence.add_traffic(&shop(), &edges, &["front".to_owned()]);
            evidence
        });
        let delays = delays(3, |_, _| 20_000);
        let (verdict, why) = RoundComparison {
            delays: Some(&delays),
            ..comparison(&before, &after)
        }
        .judge();
        assert!(
            verdict == expected && why.contains(&format!("the calls of {caller}")),
            "{why}"
        );
    }
}
