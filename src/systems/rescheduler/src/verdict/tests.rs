//! Tests of the verdict's error rates, with draws from known distributions.
#![allow(clippy::unwrap_used)]

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;
use crate::probe::ProbeSample;
use crate::test_fixtures::{CHAIN, shop, traffic};
use crate::traffic::TrafficEndpoint;

static SAFE: MoveSafety = MoveSafety::Safe;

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
        safety: &SAFE,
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
fn failures_above_the_threshold_are_rarely_kept() {
    let rng = &mut ChaCha8Rng::seed_from_u64(1);
    for (count, failures) in [(107, 0.03), (60, 0.05)] {
        let before = vec![answer(100.0, 0.0); count];
        let kept = (0..500)
            .filter(|_| compare(&before, &draw(rng, count, failures)) == RollbackVerdict::Kept)
            .count();
        assert!(kept <= 40, "{kept} of 500 rounds with {count} probes");
    }
}

/// Returns a window with `cart` on n2, and the given numbers of response times at `front`.
fn observed(edges: &str, times: &[(f64, u32)]) -> Evidence {
    let mut graph = traffic(edges);
    let ends = (TrafficEndpoint::Unknown, TrafficEndpoint::parse("front"));
    let histogram = graph.response_times.entry(ends).or_default();
    for (ms, count) in times {
        histogram.record(*ms, *count);
    }
    let mut evidence = Evidence::default();
    evidence.add_traffic(&shop(), &graph, &[]);
    // The controller stores the evidence in its status.
    longhaul_core::json::from_value(serde_json::json!(evidence)).unwrap()
}

fn lengthens(from: &str, to: &str) -> MoveSafety {
    MoveSafety::Lengthens(vec![[from, to].map(str::to_owned)])
}

#[track_caller]
fn assert_verdict(before: &Evidence, after: &Evidence, safety: &MoveSafety, expected: &str) {
    let (verdict, why) = RoundComparison {
        moves: &[WorkloadCheckpoint::new(&shop(), "cart", "n3", "n2")],
        safety,
        ..comparison(before, after)
    }
    .judge();
    let found = format!("{verdict:?}: {why}");
    assert!(found.starts_with(expected), "{found}");
}

#[test]
fn safe_move_of_a_worker_needs_only_its_traffic() {
    let busy = observed("cart,store,600,6000,600", &[]);
    assert_verdict(&busy, &busy, &SAFE, "Kept");
    let stalled = observed("cart,store,60,600,60", &[]);
    assert_verdict(&busy, &stalled, &SAFE, "Inconclusive: the traffic of cart");
    assert_verdict(&busy, &Evidence::default(), &SAFE, "Inconclusive: after");
}

#[test]
fn samples_refute_a_trade_off_but_never_prove_one() {
    let before = observed(CHAIN, &[(44.0, 200)]);
    for (times, expected) in [
        (vec![(20.0, 200)], "Inconclusive: the users' 95th"),
        (
            vec![(3.0, 180), (253.0, 20)],
            "Slower: the users' sampled 95th",
        ),
        (vec![(3.0, 29), (253.0, 1)], "Inconclusive: the users' 95th"),
        (
            vec![],
            "Inconclusive: the users' 95th percentile is unknown",
        ),
    ] {
        assert_verdict(
            &before,
            &observed(CHAIN, &times),
            &lengthens("cart", "store"),
            expected,
        );
    }
}

#[test]
fn move_that_a_rollout_reversed_is_not_kept() {
    let window = observed(CHAIN, &[]);
    let (verdict, why) = RoundComparison {
        moves: &[WorkloadCheckpoint::new(&shop(), "cart", "n2", "n1")],
        ..comparison(&window, &window)
    }
    .judge();
    assert_eq!(verdict, RollbackVerdict::Inconclusive);
    assert!(why.starts_with("cart no longer runs on n1"), "{why}");
}

#[test]
fn verdict_cites_the_calls_of_a_worker() {
    let window = observed("front,store,600,6000,600\ncart,store,120,1200,120", &[]);
    let expected = "Kept: no edge gets longer; the users' own response times could not be sampled; \
        the traffic of front went from 10.0 to 10.0 requests a second; cart went from 2.0 to 2.0";
    assert_verdict(&window, &window, &SAFE, expected);
}

#[test]
fn trade_off_needs_a_similar_load() {
    let mut before = observed(CHAIN, &[]);
    before.metrics.latency_ms = Some(1_000.0);
    for (calls, expected) in [("900", "Kept"), ("1600", "Inconclusive")] {
        let mut after = observed(&CHAIN.replace("600", calls), &[]);
        after.metrics.latency_ms = Some(300.0);
        assert_verdict(&before, &after, &lengthens("cart", "store"), expected);
        assert_verdict(&before, &after, &SAFE, "Kept");
    }
}

#[test]
fn queries_decide_a_trade_off() {
    let mut before = observed(CHAIN, &[]);
    before.metrics.latency_ms = Some(87.0);
    before.metrics.error_share = Some(0.0);
    for (latency_ms, errors, expected) in [
        (Some(90.0), 0.005, "Kept"),
        (Some(216.0), 0.0, "Slower"),
        (Some(10.0), 0.03, "Failing"),
        (None, 0.0, "Inconclusive"),
    ] {
        let mut after = before.clone();
        after.metrics.latency_ms = latency_ms;
        after.metrics.error_share = Some(errors);
        assert_verdict(&before, &after, &lengthens("cart", "store"), expected);
    }
}
