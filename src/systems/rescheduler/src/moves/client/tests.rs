//! Tests against a small model of a cluster and its executor, in virtual time.
#![allow(clippy::unwrap_used)]

use parking_lot::Mutex;
use proptest::prelude::*;

use super::*;
use crate::api::{ObjectAddress, PatchKind};
use crate::cluster::{LEAVING, STEERED_TO, TEMPLATE_HASH};
use crate::moves::move_validation::admit;
use crate::moves::{Phase, zone_migration};
use crate::probe::{ProbeSample, ProbeSeries};
use crate::test_fixtures::{at, delays, deployment, object, pod, shop, traffic};
use crate::traffic::prometheus::MetricReadings;

const MOVE_SECONDS: u64 = 10;
const PROBES_PER_SECOND: u64 = 5;

/// A move of `cart`, which starts on n2.
fn cart(from: &str, to: &str) -> MoveSpec {
    MoveSpec {
        workload: "cart".to_owned(),
        from: from.to_owned(),
        to: to.to_owned(),
        ..MoveSpec::default()
    }
}

/// A response from a cluster that is 500 ms away.
fn answer(ms: f64) -> ProbeSample {
    ProbeSample::Answered {
        ms: 500.0 + ms,
        access_ms: 500.0,
    }
}

fn failure() -> ProbeSample {
    ProbeSample::Failed("status 503".to_owned())
}

fn released() -> Value {
    let patch = json!({"metadata": {
        "labels": {TEMPLATE_HASH: null, LEAVING: "h"},
        "ownerReferences": [{"kind": "Deployment", "name": "cart", "controller": true}],
    }});
    object(pod("cart", 0, "n2"), &patch)
}

#[derive(Default, PartialEq)]
enum Delays {
    #[default]
    Steady,
    Changed,
}

#[derive(Default)]
struct State {
    second: u64,
    /// The second at which the last move was requested.
    requested: u64,
    cart: Value,
    moves: Vec<Value>,
    reschedulers: Vec<Value>,
    cordoned: &'static str,
    /// The verb that is forbidden for Reschedulers.
    forbidden: &'static str,
    samples: Vec<ProbeSample>,
    /// True if the callers of `cart` are on n2, which it leaves.
    is_trade_off: bool,
    trade_offs: TradeOffPolicy,
    is_unprobed: bool,
    /// True if `cart` calls `store` on n2, whose move is refused.
    has_store: bool,
    delays: Delays,
}

impl State {
    fn has_moved(&self) -> bool {
        self.cart["spec"]["nodeName"] == "n1"
    }

    fn turn_unready(&mut self) {
        self.cart["status"]["conditions"] = json!([]);
    }
}

/// Answers a probe, and may change the cluster.
type Application = fn(&mut State) -> ProbeSample;

struct World(Mutex<State>, Application);

impl World {
    fn new(application: Application) -> Self {
        let state = State {
            cart: pod("cart", 0, "n2"),
            ..State::default()
        };
        Self(Mutex::new(state), application)
    }

    fn run(&self, moves: &[MoveSpec]) -> BatchReport {
        let mut batch = MoveBatch {
            api: self,
            namespace: "shop",
            clock: self,
            has_new_delays: &|| self.0.lock().delays == Delays::Changed,
            depends_on_delays: true,
            progress: &mut |_| {},
        };
        let caller = if self.0.lock().is_trade_off {
            "n2"
        } else {
            "n1"
        };
        let mut edges = format!("node:{caller},cart,60000,600000,600");
        if self.0.lock().has_store {
            edges.push_str("\ncart,store,60000,600000,600");
        }
        let users = traffic(&edges);
        let mut probes: Vec<&dyn ProbeSeries> = vec![self];
        if self.0.lock().is_unprobed {
            probes.clear();
        }
        let sensors = BatchSensors {
            probes,
            metrics: &|_| MetricReadings::default(),
            traffic: &|_, _, _| Ok(users.clone()),
            delays: Some(delays(2, |_, _| 20_000)),
            pinned: &[],
            trade_offs: self.0.lock().trade_offs,
            window: Duration::from_secs(30),
        };
        batch.run(moves, Some(&sensors))
    }

    fn judge(&self) -> BatchEvaluation {
        let report = self.run(&[cart("n2", "n1")]);
        assert!(report.error.is_none(), "{report:?}");
        report.evaluation.unwrap()
    }
}

impl Clock for World {
    fn now(&self) -> Timestamp {
        at(self.0.lock().second)
    }

    fn sleep(&self, time: Duration) {
        let state = &mut *self.0.lock();
        state.second += time.as_secs();
        if let Some(open) = state.moves.last_mut()
            && state.second == state.requested + MOVE_SECONDS
        {
            if open["spec"]["workload"] == "store" {
                open["status"] = json!({"phase": "Refused", "message": "no room"});
            } else {
                open["status"] = json!({"phase": "Done", "message": "moved"});
                let to = open["spec"]["to"].as_str().unwrap();
                state.cart = object(
                    pod("cart", 1, to),
                    &json!({"metadata": {"annotations": {STEERED_TO: to}}}),
                );
            }
        }
        for _ in 0..time.as_secs() * PROBES_PER_SECOND {
            let sample = self.1(state);
            state.samples.push(sample);
        }
    }
}

impl ProbeSeries for World {
    fn name(&self) -> &'static str {
        "/"
    }

    fn since(&self, start: Timestamp) -> Vec<ProbeSample> {
        let first = usize::try_from(start.since(at(0)).as_secs() * PROBES_PER_SECOND).unwrap();
        self.0.lock().samples.iter().skip(first).cloned().collect()
    }
}

impl ApiClient for World {
    fn get(&self, path: &str) -> Result<Vec<u8>, ApiError> {
        let state = self.0.lock();
        let node = |name| {
            json!({
                "metadata": {"name": name},
                "spec": {"unschedulable": name == state.cordoned},
                "status": {
                    "allocatable": {"cpu": "4", "pods": "9"},
                    "conditions": [{"type": "Ready", "status": "True"}],
                },
            })
        };
        let missing = || ApiError::NotFound(path.to_owned());
        let found = match path.split('?').next().unwrap().rsplit('/').next().unwrap() {
            "nodes" => json!({"items": [node("n1"), node("n2")]}),
            "pods" if path.starts_with("/api/") && state.has_store => {
                json!({"items": [state.cart, pod("store", 0, "n2")]})
            }
            "deployments" if state.has_store => {
                json!({"items": [deployment("cart", 1), deployment("store", 1)]})
            }
            "pods" if path.starts_with("/api/") => json!({"items": [state.cart]}),
            "deployments" => json!({"items": [deployment("cart", 1)]}),
            "podmoves" => json!({"items": state.moves}),
            "reschedulers" if state.forbidden == "list" => {
                return Err(ApiError::Forbidden("no".to_owned()));
            }
            "reschedulers" => json!({"items": state.reschedulers}),
            "v1alpha1" if state.reschedulers.is_empty() => return Err(missing()),
            "v1alpha1" => json!({"resources": [{"name": "reschedulers"}]}),
            name if path.contains("/podmoves/") => {
                let mut moves = state.moves.iter();
                moves
                    .find(|found| found["metadata"]["name"] == name)
                    .ok_or_else(missing)?
                    .clone()
            }
            _ => json!({}),
        };
        Ok(found.to_string().into_bytes())
    }

    fn create(&self, _: &str, new: &Value) -> Result<Vec<u8>, ApiError> {
        let mut state = self.0.lock();
        let name = format!(
            "{}{:05}",
            new["metadata"]["generateName"].as_str().unwrap(),
            state.second
        );
        let subject = admit(&cart("n2", "n1"), &shop()).unwrap();
        let patch = json!({
            "metadata": {"name": name, "namespace": "shop"},
            "status": {"phase": "Starting", "message": "releasing", "subject": subject},
        });
        let created: Value = object(new.clone(), &patch);
        state.requested = state.second;
        state.moves.push(created.clone());
        Ok(created.to_string().into_bytes())
    }

    fn patch(
        &self,
        address: ObjectAddress<'_>,
        patch: PatchKind,
        body: &Value,
    ) -> Result<(), ApiError> {
        let mut state = self.0.lock();
        if state.forbidden == "patch" {
            return Err(ApiError::Forbidden("no".to_owned()));
        }
        if address.kind != PODS {
            assert_eq!(patch, PatchKind::Merge);
            state.reschedulers[0] = object(state.reschedulers[0].clone(), body);
        }
        Ok(())
    }

    fn delete(&self, path: &str) -> Result<(), ApiError> {
        self.0
            .lock()
            .moves
            .retain(|found| !path.ends_with(found["metadata"]["name"].as_str().unwrap()));
        Ok(())
    }
}

#[test]
fn faster_move_is_kept_with_its_gain() {
    let world = World::new(|state| answer(if state.has_moved() { 1.0 } else { 41.0 }));
    let evaluation = world.judge();
    assert_eq!(
        (evaluation.outcome, evaluation.measured_gain_ms),
        (BatchOutcome::Kept, Some(40.0))
    );
    assert!(world.0.lock().has_moved());
}

#[test]
fn change_of_the_delays_in_the_baseline_prevents_moves() {
    let world = World::new(|state| {
        state.delays = Delays::Changed;
        answer(1.0)
    });
    let report = world.run(&[cart("n2", "n1")]);
    assert!(matches!(report.error, Some(MoveError::NewDelays(1))));
    assert_eq!(world.0.lock().moves, [Value::Null; 0]);
}

#[test]
fn only_failures_count_across_a_change_of_the_delays() {
    fn respond(state: &mut State, later: ProbeSample) -> ProbeSample {
        if !state.has_moved() {
            return answer(41.0);
        }
        state.delays = Delays::Changed;
        later
    }

    let cases: [(Application, _); 3] = [
        (
            |state| respond(state, answer(1.0)),
            BatchOutcome::Inconclusive,
        ),
        (
            |state| respond(state, answer(99.0)),
            BatchOutcome::Inconclusive,
        ),
        (|state| respond(state, failure()), BatchOutcome::RolledBack),
    ];
    for (application, outcome) in cases {
        let evaluation = World::new(application).judge();
        assert_eq!(
            (evaluation.outcome, evaluation.measured_gain_ms),
            (outcome, None)
        );
    }
}

#[test]
fn harmful_moves_are_rolled_back() {
    let slower: Application = |state| answer(if state.has_moved() { 41.0 } else { 0.6 });
    let fails_late: Application = |state| {
        if state.has_moved() && state.second > 70 {
            state.turn_unready();
            return failure();
        }
        answer(1.0)
    };
    let only_unready: Application = |state| {
        if state.has_moved() {
            state.turn_unready();
        }
        answer(1.0)
    };
    for application in [slower, fails_late, only_unready] {
        let world = World::new(application);
        assert_eq!(world.judge().outcome, BatchOutcome::RolledBack);
        let state = world.0.lock();
        assert!(!state.has_moved());
        assert_eq!(state.moves[1]["spec"]["rollback"], true);
    }
}

#[test]
fn burst_stops_the_running_move_and_the_later_ones() {
    let world = World::new(|state| {
        if state.moves.is_empty() {
            answer(1.0)
        } else {
            failure()
        }
    });
    let report = world.run(&[cart("n2", "n1"), cart("n1", "n2")]);
    assert_eq!(
        (report.moves.len(), report.moves[0].phase),
        (1, Phase::Starting)
    );
    assert_eq!(report.evaluation.unwrap().outcome, BatchOutcome::RolledBack);
    let samples = world.since(at(0));
    assert_eq!(
        samples
            .iter()
            .filter(|sample| **sample == failure())
            .count(),
        5
    );
}

#[test]
fn failing_probe_prevents_moves() {
    let world = World::new(|_| failure());
    assert!(matches!(
        world.run(&[cart("n2", "n1")]).error,
        Some(MoveError::ProbeFails(_))
    ));
    assert_eq!(world.0.lock().moves, [Value::Null; 0]);
}

#[test]
fn only_observed_outcomes_are_reported() {
    let world = World::new(|state| answer(if state.has_moved() { 41.0 } else { 1.0 }));
    world.0.lock().cordoned = "n2";
    let blocked = world.judge();
    assert_eq!(
        (blocked.outcome, blocked.unreversed.len()),
        (BatchOutcome::RollbackBlocked, 1)
    );
    assert!(blocked.message.contains("cordoned"), "{blocked:?}");

    let world = World::new(|state| answer(if state.moves.is_empty() { 1.0 } else { 41.0 }));
    assert_eq!(world.judge().outcome, BatchOutcome::NotRecovered);

    let world = World::new(|state| {
        if state.second > 55 {
            ProbeSample::Unknown(String::new())
        } else {
            answer(1.0)
        }
    });
    assert!(matches!(
        world.run(&[cart("n2", "n1")]).error,
        Some(MoveError::NotJudged)
    ));
}

#[test]
fn trade_off_without_the_times_of_users_is_inconclusive() {
    let world = World::new(|_| answer(1.0));
    world.0.lock().is_trade_off = true;
    let evaluation = world.judge();
    assert_eq!(evaluation.outcome, BatchOutcome::Inconclusive);
    assert!(evaluation.message.contains("95th percentile is unknown"));
}

#[test]
fn half_of_a_safe_set_is_rolled_back() {
    let world = World::new(|_| answer(1.0));
    world.0.lock().has_store = true;
    let store = MoveSpec {
        workload: "store".to_owned(),
        ..cart("n2", "n1")
    };
    let evaluation = world.run(&[cart("n2", "n1"), store]).evaluation.unwrap();
    assert_eq!(
        evaluation.outcome,
        BatchOutcome::RolledBack,
        "{evaluation:?}"
    );
    assert!(evaluation.message.contains("safe only together"));
    assert!(evaluation.before_ms.is_some());
    assert!(!world.0.lock().has_moved());
}

#[test]
fn moves_are_judged_without_probes() {
    let unready: Application = |state| {
        if state.has_moved() {
            state.turn_unready();
        }
        failure()
    };
    for (world, expected) in [
        (World::new(|_| failure()), BatchOutcome::Kept),
        (World::new(unready), BatchOutcome::RolledBack),
    ] {
        world.0.lock().is_unprobed = true;
        assert_eq!(world.judge().outcome, expected);
    }
}

#[test]
fn steady_failures_neither_prevent_nor_undo_a_move() {
    let world = World::new(|state| {
        if state.samples.len() % 50 == 0 {
            failure()
        } else {
            answer(1.0)
        }
    });
    assert_eq!(world.judge().outcome, BatchOutcome::Kept);
}

#[test]
fn deleted_move_reports_the_state_of_its_pod() {
    for (pod, expected) in [
        (released(), "cart-h-0 still runs outside its ReplicaSet"),
        (pod("cart", 0, "n2"), "cart-h-0 is back in its ReplicaSet"),
        (pod("cart", 1, "n1"), "cart-h-0 is gone"),
    ] {
        let world = World::new(|state| {
            state.moves.clear();
            answer(1.0)
        });
        world.0.lock().cart = pod;
        let name = request(&world, "shop", &cart("n2", "n1")).unwrap();
        let error = follow_until(&world, &world, "shop", &name, |_| {}, || false).unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    }
}

#[test]
fn clear_reports_the_state_of_each_pod() {
    let clear = |application: Application| {
        let world = World::new(application);
        world.0.lock().cart = released();
        clear_with(&world, &world, None, false).unwrap()
    };
    let adopted = clear(|state| {
        state.cart = pod("cart", 0, "n2");
        answer(1.0)
    });
    assert_eq!(
        adopted.undone,
        ["returned the pod shop/cart-h-0 to its Deployment"]
    );
    let deleted = clear(|state| {
        state.cart = pod("cart", 1, "n1");
        answer(1.0)
    });
    assert!(
        deleted.undone[0].contains("no longer exists"),
        "{deleted:?}"
    );
    let ignored = clear(|_| answer(1.0));
    assert_eq!((ignored.undone.len(), ignored.remaining.len()), (0, 1));
}

#[test]
fn reschedulers_are_listed_and_suspended() {
    let world = World::new(|_| answer(1.0));
    world.0.lock().forbidden = "list";
    assert_eq!(suspend(&world, "kubectl", false).remaining, [""; 0]);
    world.0.lock().reschedulers.push(json!({
        "metadata": {"name": "longhaul", "namespace": "shop"},
        "spec": {"mode": "Move"},
        "status": {
            "round": {"isRollback": true},
            "conditions": [{"type": "Degraded", "status": "True", "message": "blocked"}],
        },
    }));
    for verb in ["list", "patch"] {
        world.0.lock().forbidden = verb;
        let refused = suspend(&world, "kubectl", false);
        assert_eq!((refused.undone.len(), refused.remaining.len()), (0, 1));
    }
    world.0.lock().forbidden = "";
    world.0.lock().cart = released();
    request(&world, "shop", &cart("n2", "n1")).unwrap();
    assert!(suspend(&world, "kubectl", true).undone[0].starts_with("would suspend"));
    let before = activity(&world);
    for (index, text) in [
        "in Move mode",
        "Degraded: blocked",
        "is Starting",
        "is detached",
    ]
    .iter()
    .enumerate()
    {
        assert!(before[index].contains(text), "{before:?}");
    }
    let line = suspend(&world, "kubectl", false).undone.remove(0);
    assert!(
        line.contains("pauses its rollback") && line.ends_with(r#"'{"spec":{"mode":"Move"}}'"#),
        "{line}"
    );
    assert_eq!(activity(&world), before[1..]);
}

#[test]
fn each_check_assumes_the_earlier_moves() {
    let checks = check(
        shop(),
        None,
        &[cart("n2", "n1"), cart("n1", "n3"), cart("n2", "n1")],
    );
    let refused: Vec<bool> = checks.iter().map(|check| check.refusal.is_some()).collect();
    assert_eq!(refused, [false, false, true]);
}

#[test]
fn unready_workload_returns_to_its_zone_only_in_a_rollback() {
    let mut snapshot = shop();
    snapshot.deploy("api", &["n1"], &json!({"status": {"conditions": []}}));
    let refusal = zone_migration::next_move(&snapshot, "api", "b", false).unwrap_err();
    assert!(refusal.is_waived_by_rollback());
    let back = zone_migration::next_move(&snapshot, "api", "b", true)
        .unwrap()
        .unwrap();
    assert!(back.rollback && back.to == "n2");
}

#[test]
fn malformed_probe_targets_are_rejected() {
    for text in [
        "front",
        "https://user:secret@front/",
        "front:x/",
        "/a",
        "a/b c",
        "a//b",
        "a/../b",
        "a/%2e%2E/b",
    ] {
        assert!(text.parse::<ProbeTarget>().is_err(), "{text}");
    }
}

proptest! {
    #[test]
    fn probe_target_keeps_its_parts(
        name in "[a-z]{1,9}",
        port: u16,
        is_tls: bool,
        path in "(/[a-z%,]{1,5}){1,3}(\\?[a-z=/.]*)?",
    ) {
        let scheme = if is_tls { "https:" } else { "" };
        let parsed = format!("{scheme}{name}:{port}{path}").parse().ok();
        prop_assert_eq!(parsed, Some(ProbeTarget::Service { is_tls, name, port: Some(port), path }));
    }

    #[test]
    fn saved_recommendation_has_only_valid_names(name in "[a-c/ .-]{0,4}") {
        let step = json!({"workload": "a", "pod": name, "from": "b", "to": "c", "gain": 1});
        let text = json!({"namespace": "shop", "moves": [step]}).to_string();
        let is_valid = crate::api::parse_name(&name).is_ok();
        prop_assert_eq!(SavedRecommendation::parse(text.as_bytes()).is_ok(), is_valid);
    }
}

#[test]
fn forbidden_trade_off_stops_before_the_first_move() {
    for is_trade_off in [false, true] {
        let world = World::new(|_| answer(20.0));
        world.0.lock().is_trade_off = is_trade_off;
        world.0.lock().trade_offs = TradeOffPolicy::Forbid;

        let report = world.run(&[cart("n2", "n1")]);
        assert_eq!(world.0.lock().moves.is_empty(), is_trade_off);
        assert_eq!(report.trade_off.is_some(), is_trade_off);
    }
}
