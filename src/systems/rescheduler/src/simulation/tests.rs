//! The seeded runs, and named scenarios.

use std::collections::BTreeMap;
use std::ops::Range;
use std::panic::catch_unwind;

use super::cluster::Cluster;
use super::run::run;
use super::scenario::{API, Data, Defect, Disturbance, HUB, ProbePath, Scenario, Sensor, Workload};

const VARIABLE: &str = "LONGHAUL_RESCHEDULER_SEEDS";
const SEEDS: Range<u64> = 0..2_000;

/// The number of seeds of a full run that must show each fact, and each disturbance at each stage.
const MIN_COVERAGE: usize = 3;
const FACTS: &[&str] = &[
    "conflict",
    "crash",
    "drained",
    "ended blocked",
    "eviction refused",
    "move Done",
    "move Failed",
    "move Refused",
    "move Undone",
    "move interrupted",
    "preference lost",
    "rejoined",
    "released with data Discardable",
    "request failed",
    "response lost",
    "reversed Failing with sensor Mesh",
    "reversed Failing with sensor Probe",
    "reversed Slow with sensor Mesh",
    "reversed Slow with sensor Probe",
    "reversed Unready with sensor Mesh",
    "reversed Unready with sensor None",
    "reversed Unready with sensor Probe",
    "rollback Done",
    "rollback Undone",
    "round Inconclusive",
    "round after a change",
    "round Kept",
    "round NotRecovered",
    "round RolledBack",
    "state Barred",
    "state MovedRecently",
    "state NeedsConsent",
    "state OutsideServer",
    "steered to a kept placement",
    "webhook failed",
];
const DISTURBANCES: &[&str] = &[
    "ApiErrorsFor",
    "Cordon",
    "Crash",
    "Delays",
    "DeleteMove",
    "DeletePod",
    "Load",
    "MarkNever",
    "Mode",
    "Rollout",
    "Scale",
    "UnreadyFor",
    "UserMove",
    "WebhookDownFor",
];

fn seeds() -> Range<u64> {
    let Ok(text) = std::env::var(VARIABLE) else {
        return SEEDS.start..longhaul_harness::seeds::scaled(SEEDS.end);
    };
    let parse =
        |number: &str| -> u64 { number.parse().expect("a seed, or a range such as 0..9000") };
    match text.split_once("..") {
        Some((start, end)) => parse(start)..parse(end),
        None => parse(&text)..parse(&text) + 1,
    }
}

fn report(cluster: &Cluster) -> String {
    format!(
        "{:?}\n{}",
        cluster.scenario,
        cluster.audit.history.join("\n")
    )
}

#[test]
fn seeded_runs_keep_the_invariants() {
    let mut coverage = BTreeMap::<String, usize>::new();
    let mut failures = BTreeMap::<String, Vec<u64>>::new();
    for seed in seeds() {
        let cluster = catch_unwind(|| run(&Scenario::draw(seed)))
            .unwrap_or_else(|_| panic!("{VARIABLE}={seed} panicked"));
        if let Some(invariant) = &cluster.audit.violation {
            if !failures.contains_key(invariant) {
                println!("{VARIABLE}={seed}\n{}\n", report(&cluster));
            }
            failures.entry(invariant.clone()).or_default().push(seed);
        }
        for fact in cluster.audit.facts.into_keys() {
            *coverage.entry(fact).or_default() += 1;
        }
    }
    assert!(
        failures.is_empty(),
        "violated invariants, with their seeds: {failures:?}"
    );
    println!("seeds by fact: {coverage:?}");
    if seeds() == SEEDS {
        let staged = DISTURBANCES.iter().flat_map(|kind| {
            ["in a move", "in a rollback", "between moves"].map(|stage| format!("{kind} {stage}"))
        });
        let rare: Vec<String> = (FACTS.iter().map(ToString::to_string))
            .chain(staged)
            .filter(|fact| coverage.get(fact) < Some(&MIN_COVERAGE))
            .collect();
        assert!(rare.is_empty(), "too few seeds cover {rare:?}");
    }
}

/// Runs a scenario, and checks the invariants and how often each fact occurs.
#[track_caller]
fn check(scenario: &Scenario, expected: &[(&str, usize)]) -> Cluster {
    let cluster = run(scenario);
    println!("{}", report(&cluster));
    assert_eq!(cluster.audit.violation, None);
    for (fact, count) in expected {
        assert_eq!(cluster.audit.times(fact).len(), *count, "{fact}");
    }
    cluster
}

#[test]
fn a_seed_repeats_its_history() {
    for scenario in (0..5).map(Scenario::draw) {
        assert_eq!(report(&run(&scenario)), report(&run(&scenario)));
    }
}

#[test]
fn a_good_move_loses_no_request_and_survives_a_rollout() {
    let mut scenario = Scenario::plain(Defect::None);
    scenario.workloads[API].has_hook = false;
    let cluster = check(&scenario, &[("drained", 1), ("round Kept", 1)]);
    assert!(
        cluster
            .application
            .last(cluster.now)
            .iter()
            .all(|second| second.failure_share <= 0.0)
    );
    let scenario = scenario.with("round Kept", 1, Disturbance::Rollout(API));
    let cluster = check(&scenario, &[("steered to a kept placement", 1)]);
    assert_eq!(cluster.count_on(API, Some(HUB)), 1);
}

#[test]
fn a_pod_that_turns_unready_moves_back() {
    for sensor in [Sensor::Probe, Sensor::Mesh, Sensor::None] {
        let scenario = Scenario {
            sensor,
            onset: 20,
            ..Scenario::plain(Defect::Unready)
        };
        let cluster = check(&scenario, &[("rollback Done", 1), ("round RolledBack", 1)]);
        assert_eq!(cluster.count_on(API, Some("n2")), 1);
    }
}

#[test]
fn scaling_does_not_end_a_rollback() {
    for delay in 0..8 {
        let scenario = Scenario::plain(Defect::Slow).with(
            "rollback Starting",
            delay,
            Disturbance::Scale(API, 2),
        );
        let cluster = check(&scenario, &[("round RolledBack", 1)]);
        assert_eq!(cluster.count_on(API, Some(HUB)), 0);
    }
}

#[test]
fn neither_retries_nor_load_excuse_an_outage() {
    for sensor in [Sensor::Probe, Sensor::Mesh] {
        let scenario = Scenario {
            sensor,
            window: 120,
            ..Scenario::plain(Defect::Failing)
        }
        .with("move Evicting", 0, Disturbance::Load(2.0))
        .with("rollback Done", 0, Disturbance::Load(1.0));
        let cluster = check(
            &scenario,
            &[("round RolledBack", 1), ("round Inconclusive", 0)],
        );
        assert!(cluster.status()["lastGain"].is_null());
    }
}

#[test]
fn recreated_pods_are_not_steered_to_a_harmful_node() {
    for fix in [Disturbance::DeletePod(API), Disturbance::Rollout(API)] {
        let unjudged = Scenario::plain(Defect::Slow).with("move Done", 12, fix);
        check(
            &unjudged,
            &[("move Done", 1), ("steered to a kept placement", 0)],
        );
        let late = Scenario {
            onset: 70,
            ..Scenario::plain(Defect::Failing)
        }
        .with("round Kept", 70, fix);
        check(
            &late,
            &[("round Kept", 1), ("steered to a kept placement", 0)],
        );
    }
}

#[test]
fn an_accidental_placement_is_not_preserved() {
    let mut scenario = Scenario::plain(Defect::None)
        .with("start", 1, Disturbance::Rollout(API))
        .with("start", 60, Disturbance::Rollout(API));
    for node in ["n2", "n3"] {
        scenario = scenario
            .with("start", 0, Disturbance::Cordon(node, true))
            .with("start", 50, Disturbance::Cordon(node, false));
    }
    scenario.workloads[API].replicas = 2;
    scenario.workloads[API].is_marked_never = true;
    let cluster = check(
        &scenario,
        &[("scheduled", 4), ("steered to a kept placement", 0)],
    );
    assert_eq!(cluster.count_on(API, Some(HUB)), 0);
}

#[test]
fn pods_added_during_a_move_spread() {
    for delay in 0..3 {
        let mut scenario = Scenario::plain(Defect::None).with(
            "released with data None",
            delay,
            Disturbance::Scale(API, 8),
        );
        scenario.workloads[API].replicas = 2;
        // The new pods then appear before the executor has seen the replacement.
        scenario.step = 3;
        let cluster = check(&scenario, &[("move Undone", 1), ("steered for a move", 1)]);
        assert!(cluster.count_on(API, Some(HUB)) <= 3);
    }
}

#[test]
fn a_blocked_rollback_is_reported_and_resumes() {
    let blocked =
        Scenario::plain(Defect::Slow).with("move Done", 0, Disturbance::Cordon("n2", true));
    check(&blocked, &[("ended blocked", 1), ("round RolledBack", 0)]);
    let freed = blocked.with(
        "state RollbackBlocked",
        300,
        Disturbance::Cordon("n2", false),
    );
    check(&freed, &[("rollback Done", 1), ("round RolledBack", 1)]);
}

#[test]
fn an_undo_during_the_drain_loses_no_endpoint() {
    let mut scenario = Scenario::plain(Defect::None).with("drained", 5, Disturbance::DeleteMove);
    scenario.workloads[API].has_hook = false;
    scenario.endpoint_lag = 4;
    check(&scenario, &[("rejoined", 1), ("surplus deleted", 1)]);
}

#[test]
fn a_replacement_that_outlives_its_deleted_move_is_unmarked() {
    let scenario = Scenario::plain(Defect::None)
        .with("ready", 1, Disturbance::DeleteMove)
        .with("ready", 1, Disturbance::Scale(API, 2));
    let cluster = check(&scenario, &[("restored", 1)]);
    assert_eq!(cluster.count_on(API, Some(HUB)), 1);
}

#[test]
fn a_rollout_does_not_stall_a_rollback() {
    for delay in 0..8 {
        let mut scenario = Scenario {
            onset: 16,
            ..Scenario::plain(Defect::Failing)
        }
        .with("move Done", delay, Disturbance::Rollout(API));
        scenario.workloads[API].start_time = 12;
        check(&scenario, &[("round RolledBack", 1)]);
    }
}

#[test]
fn a_rollback_preempts_the_move_of_another_replica() {
    let is_preempted = (0..4).any(|seed| {
        let mut scenario = Scenario {
            seed,
            onset: 16,
            ..Scenario::plain(Defect::Failing)
        }
        .with("move Done", 1, Disturbance::UserMove(API, HUB));
        scenario.workloads[API].replicas = 2;
        scenario.workloads[API].start_time = 20;
        report(&check(&scenario, &[("round RolledBack", 1)])).contains("takes priority")
    });
    assert!(is_preempted);
}

#[test]
fn local_data_moves_only_with_consent() {
    let mut scenario = Scenario::plain(Defect::None);
    scenario.workloads[API].data = Data::Discardable;
    let cluster = check(&scenario, &[("move Done", 1)]);
    assert!(report(&cluster).contains("discarding the files in its local volume `rows`"));
    scenario.workloads[API].data = Data::Protected;
    let scenario = scenario.with("start", 60, Disturbance::UserMove(API, HUB));
    check(&scenario, &[("requested", 1), ("move Refused", 1)]);
}

#[test]
fn a_gain_survives_a_rollout_of_the_entry() {
    let scenario = Scenario::plain(Defect::None).with("round Kept", 1, Disturbance::Rollout(0));
    let cluster = check(&scenario, &[("steered to a kept placement", 1)]);
    assert_eq!(cluster.count_on(0, Some(HUB)), 1);
}

#[test]
fn an_outside_server_holds_its_caller_unless_the_move_is_known_to_pay() {
    for (is_database_shared, queries, fact) in [
        (false, 0.2, "state OutsideServer"),
        (true, 3.0, "state NothingToGain"),
        (true, 0.2, "state TradeOff"),
        (true, 0.2, "round Kept"),
    ] {
        let scenario = Scenario {
            is_database_shared,
            has_samples: true,
            allows_trade_offs: fact == "round Kept",
            latency_query: Some("p95"),
            ..Scenario::plain(Defect::None)
        }
        .with("start", 0, Disturbance::Queries(queries));
        check(
            &scenario,
            &[(fact, 1), ("requested", usize::from(fact == "round Kept"))],
        );
    }
}

#[test]
fn users_outvote_a_faster_probe() {
    let longer_round_trips = Scenario {
        has_samples: true,
        ..Scenario::plain(Defect::None)
    }
    .with("move Starting", 0, Disturbance::Queries(3.0));
    let [slow, failing] = [Defect::Slow, Defect::Failing].map(|defect| Scenario {
        probe_path: ProbePath::Shallow,
        has_samples: true,
        ..Scenario::plain(defect)
    });
    for scenario in [longer_round_trips, slow, failing] {
        check(&scenario, &[("round RolledBack", 1), ("round Kept", 0)]);
    }
}

#[test]
fn only_a_trade_off_needs_a_latency_query() {
    let safe = Scenario {
        sensor: Sensor::None,
        ..Scenario::plain(Defect::None)
    };
    check(&safe, &[("round Kept", 1)]);
    let trade_off = Scenario {
        is_database_shared: true,
        allows_trade_offs: true,
        has_samples: true,
        ..Scenario::plain(Defect::None)
    }
    .with("start", 0, Disturbance::Queries(0.2));
    let cluster = check(&trade_off, &[("round Inconclusive", 1), ("round Kept", 0)]);
    assert!(cluster.status()["lastGain"].is_null());
    let history = report(&cluster);
    assert!(
        history.contains("longhaul move --kube api n1 n"),
        "{history}"
    );
    assert!(!history.contains("for users"), "{history}");
}

#[test]
fn sampled_times_make_a_rollback_available() {
    let scenario = Scenario {
        sensor: Sensor::None,
        has_samples: true,
        ..Scenario::plain(Defect::Slow)
    };
    let cluster = check(&scenario, &[("round RolledBack", 1)]);
    assert!(
        cluster
            .status()
            .to_string()
            .contains("ResponseTimesSampled")
    );
}

#[test]
fn a_blocked_probe_starts_no_round() {
    let scenario = Scenario {
        probe_path: ProbePath::Blocked,
        ..Scenario::plain(Defect::Failing)
    };
    let cluster = check(&scenario, &[("state ProbeFailing", 1), ("requested", 0)]);
    assert!(report(&cluster).contains("cannot connect"));
}

#[test]
fn a_single_replica_overlaps_only_as_long_as_in_its_rollout() {
    for min_ready in [0, 400] {
        let mut scenario = Scenario::plain(Defect::None);
        scenario.endpoint_lag = 2;
        let api = &mut scenario.workloads[API];
        api.has_hook = false;
        api.accepts_overlap = false;
        api.min_ready = min_ready;
        let cluster = check(&scenario, &[("drained", 0), ("round Kept", 1)]);
        let overlap = cluster.audit.times("move Evicting")[0] - cluster.audit.times("ready")[0];
        // The model takes long steps while nothing happens.
        let limit = min_ready + min_ready / 10 + scenario.endpoint_lag;
        assert!((min_ready..=limit).contains(&overlap), "{overlap}");
    }
}

/// Returns a scenario with the default window, in which `api` can run only on n2 and n3.
fn with_switches(count: u64, period: u64) -> Scenario {
    let mut scenario = Scenario {
        window: 300,
        ..Scenario::plain(Defect::None)
    }
    .with("start", 0, Disturbance::Cordon(HUB, true));
    for switch in 0..count {
        let round_trips = if switch % 2 == 0 {
            [90, 10, 20]
        } else {
            [10, 90, 20]
        };
        scenario = scenario.with(
            "start",
            7 + switch * period,
            Disturbance::Delays(round_trips),
        );
    }
    scenario
}

#[test]
fn users_recover_soon_after_each_switch() {
    for period in [130, 240] {
        let cluster = check(
            &with_switches(7, period),
            &[("move Done", 7), ("round RollingBack", 0)],
        );

        let switches = cluster.audit.times("Delays between moves");
        for (switch, done) in switches.iter().zip(cluster.audit.times("move Done")) {
            assert!((60..120).contains(&(done - switch)), "{switch} {done}");
        }
    }
}

#[test]
fn switch_during_a_round_ends_it_without_a_rollback() {
    let mut scenario =
        with_switches(1, 0).with("move Starting", 1, Disturbance::Delays([10, 90, 20]));
    scenario.workloads.push(Workload {
        name: "cart",
        ..scenario.workloads[API].clone()
    });

    let cluster = check(
        &scenario,
        &[
            ("move Done", 2),
            ("round Inconclusive", 1),
            ("round Kept", 1),
        ],
    );
    assert_eq!(
        cluster
            .pods
            .iter()
            .filter(|pod| pod.node == Some("n2"))
            .count(),
        2
    );
}
