//! Tests of the controller's decisions in simulated time.
#![allow(clippy::unwrap_used)]

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use longhaul_matrix::DelayMatrix;
use longhaul_policies::placement::NO_DEADLINE;

use super::custom_resource::{Spec, Status};
use super::namespace_monitor::checkpoints;
use super::round_planner::{
    LAST_ROUND, MOVING, NamespaceMeasurements, NamespaceObservation, RoundPlanner,
};
use crate::cluster::ClusterSnapshot;
use crate::measured_delays::OutdatedDelays;
use crate::moves::Phase;
use crate::moves::rollback::RollbackProgress;
use crate::recommend::{RecommendationRequest, recommend};
use crate::test_fixtures::{CHAIN, at, cluster, delays, object, placer, pod, shop, traffic};
use crate::verdict::{
    Evidence, MeasurementWindow, ResponseStats, RollbackThresholds, RollbackVerdict, judge,
};

fn window(mean_ms: f64) -> MeasurementWindow {
    MeasurementWindow {
        responses: ResponseStats {
            good: 100.0,
            failed: 0.0,
            mean_ms,
            deviation_ms: 5.0,
        },
        load: 10.0,
        delay_ms: 20.0,
    }
}

/// A controller whose moves succeed at once.
struct Simulation {
    spec: Spec,
    status: Status,
    snapshot: ClusterSnapshot,
    edges: &'static str,
    delays: DelayMatrix,
    second: u64,
    moves: Vec<String>,
    /// The workload whose moves are refused.
    refused: &'static str,
    /// The delays have changed since their measurement.
    is_outdated: bool,
}

impl Simulation {
    fn new(patch: &Value) -> Self {
        Self {
            spec: object(
                json!({"mode": "Move", "trigger": {"target": "30ms"}}),
                patch,
            ),
            status: Status::default(),
            snapshot: shop(),
            edges: CHAIN,
            delays: delays(3, |_, _| 20_000),
            second: 0,
            refused: "",
            is_outdated: false,
            moves: Vec::new(),
        }
    }

    /// Runs the controller's periodic check 30 s after the previous one. Returns the reason of the
    /// `Moving` condition.
    fn check(&mut self, mean_ms: f64) -> String {
        self.second += 30;
        let mut rounds = RoundPlanner::new(&self.spec, &mut self.status, at(self.second));
        let entries = ["front".to_owned()];
        let mut traffic = traffic(self.edges);
        traffic.resolve(&self.snapshot);
        let request = RecommendationRequest {
            snapshot: &self.snapshot,
            traffic: &traffic,
            delays: Some(&self.delays),
            objective: self.spec.by,
            entries: &entries,
            restrictions: &rounds.restrictions(&entries),
        };
        let found = recommend(request, &mut *placer("exact", 1), NO_DEADLINE);
        // The traffic as a mesh would report it.
        for edge in traffic.edges.values_mut() {
            edge.milliseconds = edge.calls.map(|calls| calls * mean_ms);
        }
        let mut evidence = Evidence::default();
        evidence.add_traffic(&self.snapshot, &traffic, &entries);
        let measurements = NamespaceMeasurements {
            checkpoints: found
                .iter()
                .flat_map(|found| checkpoints(found, &self.snapshot))
                .collect(),
            window: Some(window(mean_ms)),
            evidence,
            has_traffic: true,
            ..NamespaceMeasurements::default()
        };
        let outdated = OutdatedDelays {
            changed_at: at(self.second).0,
            interval: std::time::Duration::from_secs(20),
        };
        rounds.check(&NamespaceObservation {
            measurements,
            recommendation: if self.is_outdated {
                Err(outdated.into())
            } else {
                found.map_err(Into::into)
            },
            is_full: self.second >= 300,
        });
        let reason = rounds.status.condition(MOVING).unwrap().reason.clone();
        let mut moves = Vec::new();
        while let Some(pod_move) = rounds.current_move() {
            if pod_move.workload == self.refused {
                rounds.finish_move(Phase::Refused, "");
                break;
            }
            moves.push((pod_move.workload.clone(), pod_move.to.clone()));
            rounds.finish_move(Phase::Done, "");
        }
        if let Some(round) = rounds
            .status
            .round
            .clone()
            .filter(|round| round.is_rollback)
        {
            assert_eq!(
                rounds.status.condition(LAST_ROUND).unwrap().reason,
                "RollingBack"
            );
            moves.extend(
                round
                    .checkpoints
                    .into_iter()
                    .rev()
                    .map(|back| (back.workload, back.from)),
            );
            for second in [self.second - 10, self.second] {
                rounds.now = at(second);
                let restored = RollbackProgress::Restored {
                    placement: String::new(),
                    is_ready: true,
                };
                rounds.follow_rollback(restored, round.baseline.map(|window| window.responses));
            }
        }
        for (workload, to) in moves {
            self.moves.push(format!("{workload} {to}"));
            let old = self
                .snapshot
                .pods
                .iter_mut()
                .find(|pod| pod.workload().1 == workload)
                .unwrap();
            *old = object(pod(&workload, 0, &to), &json!({}));
        }
        // The controller may restart at any time.
        self.status = longhaul_core::json::from_value(json!(self.status)).unwrap();
        reason
    }

    /// Runs `checks` periodic checks and returns the reasons of the `Moving` condition, without
    /// consecutive duplicates.
    fn run(&mut self, checks: usize, mean_ms: f64) -> Vec<String> {
        let mut reasons: Vec<String> = (0..checks).map(|_| self.check(mean_ms)).collect();
        reasons.dedup();
        reasons
    }
}

#[test]
fn moves_that_improve_response_time_are_kept() {
    let mut simulation = Simulation::new(&json!({}));
    assert_eq!(simulation.run(10, 80.0), ["Settling", "RoundStarted"]);
    assert_eq!(
        simulation.run(20, 2.0),
        ["Settling", "Kept", "NothingToGain"]
    );
    assert_eq!(simulation.moves, ["cart n1", "store n1"]);
    assert_eq!(simulation.status.budget.left, 4);
}

#[test]
fn moving_condition_explains_why_no_moves_start() {
    for (patch, mean_ms, expected) in [
        (json!({"mode": "Recommend"}), 80.0, "RecommendOnly"),
        (json!({}), 29.0, "WithinTarget"),
        (
            json!({"trigger": {"leastGain": "51%"}, "pinned": ["store"]}),
            80.0,
            "GainTooSmall",
        ),
        (json!({"budget": {"perHour": 0}}), 80.0, "BudgetSpent"),
    ] {
        let mut simulation = Simulation::new(&patch);
        assert_eq!(simulation.run(20, mean_ms), ["Settling", expected]);
    }
    let mut simulation = Simulation::new(&json!({}));
    simulation.edges = "front,cart,1,1,600\ngone,cart,1,1,200";
    assert_eq!(simulation.run(20, 80.0), ["Settling", "TrafficUnknown"]);
}

#[test]
fn caller_of_node_local_service_stays() {
    for (policy, expected) in [("Cluster", "RoundStarted"), ("Local", "NothingToGain")] {
        let mut simulation = Simulation::new(&json!({"pinned": ["store"]}));
        let spec = json!({"selector": {"app": "store"}, "internalTrafficPolicy": policy});
        simulation
            .snapshot
            .services
            .push(object(json!({"spec": spec}), &json!({})));
        assert_eq!(simulation.run(10, 80.0), ["Settling", expected]);
    }
}

#[test]
fn changed_recommendation_is_confirmed_before_moves_start() {
    let mut simulation = Simulation::new(&json!({}));
    simulation.run(9, 80.0);
    simulation.edges = "front,cart,1,1,600";
    assert_eq!(simulation.run(2, 80.0), ["Confirming", "RoundStarted"]);
}

#[test]
fn next_round_of_moves_waits_for_cool_down() {
    let mut simulation = Simulation::new(&json!({"budget": {"perRound": 1}}));
    simulation.edges = "node:n1,front,1,1,600\nfront,cart,1,1,600\nfront,store,1,1,500";
    simulation.run(10, 80.0);
    assert_eq!(
        simulation.run(29, 40.0),
        ["Settling", "Kept", "CoolingDown"]
    );
    let message = &simulation.status.condition(MOVING).unwrap().message;
    for part in ["33.3 ms", "trigger.coolDown", "until 1970-01-12T14:06:40Z"] {
        assert!(message.contains(part), "{message}");
    }
    assert_eq!(simulation.check(40.0), "RoundStarted");
    assert_eq!(simulation.moves, ["cart n1", "store n1"]);
}

#[test]
fn harmful_moves_are_rolled_back_and_not_repeated() {
    let patch = json!({"trigger": {"coolDown": "0s"}, "budget": {"samePodAfter": "0s"}});
    let mut simulation = Simulation::new(&patch);
    simulation.run(10, 80.0);
    assert_eq!(simulation.run(10, 200.0), ["Settling", "RollingBack"]);
    assert_eq!(
        simulation.moves,
        ["cart n1", "store n1", "store n3", "cart n2"]
    );
    assert_eq!(
        simulation.status.condition(LAST_ROUND).unwrap().reason,
        "RolledBack"
    );
    assert_eq!(simulation.run(10, 80.0), ["Settling", "RoundStarted"]);
    assert!(
        !simulation.moves[4].ends_with("n1"),
        "{:?}",
        simulation.moves
    );
    simulation.run(10, 200.0);
    assert_eq!(simulation.run(100, 80.0), ["Settling", "Suspended"]);
}

#[test]
fn change_of_the_delays_needs_two_new_checks() {
    let mut simulation = Simulation::new(&json!({}));
    assert_eq!(simulation.run(9, 80.0), ["Settling"]);

    simulation.is_outdated = true;
    assert_eq!(simulation.run(3, 80.0), ["Measuring"]);
    assert_eq!(simulation.moves, [""; 0]);

    simulation.is_outdated = false;
    assert_eq!(simulation.run(2, 80.0), ["Confirming", "RoundStarted"]);
}

#[test]
fn only_default_limits_end_with_a_change_of_the_delays() {
    for (patch, expected) in [
        (json!({}), "RoundStarted"),
        (json!({"trigger": {"coolDown": "15m"}}), "CoolingDown"),
        (json!({"budget": {"perHour": 2}}), "BudgetSpent"),
        (json!({"budget": {"samePodAfter": "1h"}}), "NothingToGain"),
    ] {
        let mut simulation = Simulation::new(&patch);
        simulation.run(10, 80.0);
        assert_eq!(simulation.run(10, 2.0), ["Settling", "Kept"]);

        simulation.snapshot = shop();
        assert_eq!(simulation.run(2, 80.0), ["NothingToGain"], "{patch}");
        simulation.status.record_change(at(simulation.second));
        assert_eq!(simulation.run(2, 80.0), ["Settling", expected], "{patch}");
    }
}

/// `cart` cannot move to n1, where `front` runs, and n2, n3 and n4 are equally far from n1. The
/// noise is just below the minimum gain.
#[test]
fn noisy_delays_cause_no_moves() {
    let mut simulation = Simulation::new(&json!({}));
    simulation.snapshot = cluster(&["a"; 4]);
    simulation.snapshot.nodes[0].spec.unschedulable = true;
    simulation.snapshot.deploy("front", &["n1"], &json!({}));
    simulation.snapshot.deploy("cart", &["n2"], &json!({}));
    simulation.edges = "front,cart,1,1,600";
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let mut reasons = Vec::new();
    for _ in 0..200 {
        let noise: Vec<u64> = (0..16).map(|_| rng.random_range(19_100..=20_900)).collect();
        simulation.delays = delays(4, |from, to| noise[4 * from.min(to) + from.max(to)]);
        reasons.push(simulation.check(80.0));
    }
    assert!(reasons.iter().any(|reason| reason == "GainTooSmall"));
    assert_eq!(simulation.moves, [""; 0]);
}

/// Returns the verdict on a rise in response time from 80 ms to 100 ms, after applying `change` to
/// the later window.
fn verdict(change: fn(&mut MeasurementWindow)) -> RollbackVerdict {
    let mut after = window(100.0);
    change(&mut after);
    judge(window(80.0), after, RollbackThresholds::default()).0
}

#[test]
fn rollback_decision_accounts_for_noise_and_load() {
    assert_eq!(verdict(|_| {}), RollbackVerdict::Slower);
    assert_eq!(
        verdict(|after| after.responses.mean_ms = 87.0),
        RollbackVerdict::Kept
    );
    assert_eq!(
        verdict(|after| after.responses.deviation_ms = 150.0),
        RollbackVerdict::Inconclusive
    );
    assert_eq!(
        verdict(|after| after.load = 13.0),
        RollbackVerdict::Inconclusive
    );
    assert_eq!(
        verdict(|after| after.delay_ms = 26.0),
        RollbackVerdict::Inconclusive
    );
    let fast_failures = verdict(|after| {
        after.responses.mean_ms = 1.0;
        after.responses.failed = 10.0;
        after.load = 100.0;
        after.delay_ms = 100.0;
    });
    assert_eq!(fast_failures, RollbackVerdict::Failing);
    let out_of_proportion = verdict(|after| {
        after.responses.mean_ms = 240.0;
        after.load = 15.0;
        after.delay_ms = 30.0;
    });
    assert_eq!(out_of_proportion, RollbackVerdict::Slower);
}

#[test]
fn burst_is_relative_to_earlier_failures() {
    for (earlier, good, failed, expected) in [
        (0.0, 7.0, 3.0, false),
        (0.0, 5.0, 5.0, true),
        (0.0, 0.0, 4.0, true),
        (0.0, 950.0, 50.0, false),
        (10.0, 6.0, 4.0, false),
        (10.0, 0.0, 10.0, true),
    ] {
        let before = ResponseStats {
            failed: earlier,
            ..window(80.0).responses
        };
        let latest = ResponseStats {
            good,
            failed,
            ..before
        };
        assert_eq!(
            latest.is_burst(before, RollbackThresholds::default()),
            expected,
            "{earlier} {latest:?}"
        );
    }
}

#[test]
fn rollback_of_release_0_3_continues() {
    let back = json!({"workload": "cart", "from": "n1", "to": "n2", "gain": -1.0});
    let round = json!({"pending": [back], "done": [], "attempts": 0, "isRequested": true, "isRollback": true});
    let status: Status = object(
        json!({"round": round, "placement": {"cart": ["n1"]}}),
        &json!({}),
    );
    assert!(status.kept.is_empty());
    let mut round = status.round.unwrap();
    round.migrate(at(0));
    round.migrate(at(1));
    assert_eq!((round.pending.len(), round.checkpoints.len()), (0, 1));
    assert_eq!(
        [&round.checkpoints[0].from, &round.checkpoints[0].to],
        ["n2", "n1"]
    );
}

/// Returns a controller for a shop in which `cart` shares n2 with `store`, which it rarely calls.
fn with_neighbours(patch: &Value) -> Simulation {
    let mut simulation = Simulation::new(patch);
    simulation.snapshot.pods[2].set_node("n2");
    simulation.edges = "node:n1,front,1,1,600\nfront,cart,1,1,600\ncart,store,1,1,1";
    simulation
}

#[test]
fn trade_off_needs_an_explicit_choice() {
    for (patch, expected) in [
        (json!({}), "RoundStarted"),
        (json!({"pinned": ["store"]}), "TradeOff"),
        (json!({"budget": {"perRound": 1}}), "TradeOff"),
        (
            json!({"pinned": ["store"], "allowTradeOffs": true}),
            "RoundStarted",
        ),
        (
            json!({"pinned": ["store"], "policy": "pga"}),
            "RoundStarted",
        ),
    ] {
        let mut simulation = with_neighbours(&patch);
        assert_eq!(simulation.run(10, 80.0), ["Settling", expected], "{patch}");
        let message = &simulation.status.condition(MOVING).unwrap().message;
        assert_eq!(message.contains("cart → store"), expected == "TradeOff");
    }
}

#[test]
fn round_that_stops_with_a_longer_edge_is_rolled_back() {
    let mut simulation = with_neighbours(&json!({}));
    simulation.refused = "store";
    simulation.run(10, 80.0);
    assert_eq!(simulation.moves, ["cart n1", "cart n2"]);
}
