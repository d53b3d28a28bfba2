//! Tests with applications that are small enough to have known results.
#![allow(clippy::unwrap_used)]

use std::any::Any;
use std::path::Path;

use super::ReschedulingScenario;
use super::metrics::{HistoryRow, RequestKindRow};
use longhaul_core::units::Span;
use longhaul_experiment::kind_traits::TrialClockReading;
use longhaul_experiment::plan::PlanError;
use longhaul_experiment::trial_outcome::TrialOutcome;
use longhaul_experiment::trials::Plan;
use longhaul_formats::ReadError;

const SOCIAL: &str = include_str!("../../../../../graphs/social-network.yaml");
const LIGHT: &str = include_str!("../../../../../matrices/trade-light.csv");
const HEAVY: &str = include_str!("../../../../../matrices/trade-heavy.csv");

const PLAN: &str = "\
apiVersion: longhaul/v1
name: it
question: what
testbed: simulation
topologies: [{matrix: light.csv}]
strategies: [{name: stay, policy: stay}, {name: search, policy: search}]
rescheduling:
  application: social.yaml
  nodes: {cpu: 1000, memory: 8192}
  pinned: [nginx-thrift, jaeger]
  duration: 60s
  load: {rate: 20/s}
  service: {time: {fixed: 2ms}}
  localRtt: 0ms
  trigger: {every: 2s, target: 150ms, window: 5s, coolDown: 10s}
timeline:
  - {at: 20s, do: {matrix: heavy.csv}}
";

/// Sweeps and overrides rewrite the plan's text. This must preserve the order of the request kinds.
#[test]
fn inline_requests_keep_their_order() {
    let application = "application: {services: [{name: a, cpu: 1, memory: 1}, {name: b, cpu: 1, memory: 1}], \
                       requests: {write: {to: a, then: [{to: b}]}, read: {to: b}}}";
    let plan = PLAN
        .replace("application: social.yaml", application)
        .replace("  pinned: [nginx-thrift, jaeger]\n", "");
    let sweep = "sweep: [{vary: rescheduling.load.rate, over: [10/s]}]\n";
    let plan = load(&format!("{plan}{sweep}")).unwrap();
    assert_eq!(plan.points.len(), 2);
    for point in &plan.points {
        let scenario: &dyn Any = &*point.scenario;
        let rescheduling: &ReschedulingScenario = scenario.downcast_ref().unwrap();
        let names: Vec<&str> = rescheduling
            .application
            .requests
            .iter()
            .map(|kind| kind.name.as_str())
            .collect();
        assert_eq!(names, ["write", "read"]);
    }
}

pub(super) fn load(text: &str) -> Result<Plan, PlanError> {
    Plan::load(
        Path::new("plan.yaml"),
        |path: &Path| -> Result<Vec<u8>, ReadError> {
            Ok(match path.to_str().unwrap() {
            "plan.yaml" => text.as_bytes(),
            "social.yaml" => SOCIAL.as_bytes(),
            "still.yaml" => {
                b"apiVersion: longhaul/v1\nservices: [{name: a, cpu: 1, memory: 1}]\ncalls: []\n"
            }
            "kinds.csv" => {
                b"at_ms,client,request\n1,0,read-user-timeline\n2,0,read-home-timeline\n900,1,read-home-timeline\n"
            }
            "times.csv" => b"at_ms,client\n1,0\n2,0\n900,0\n",
            "three.csv" => b"0,10,10\n10,0,10\n10,10,0\n",
            "light.csv" => LIGHT.as_bytes(),
            "heavy.csv" => HEAVY.as_bytes(),
            _ => b"0,1\n1,0\n",
        }
        .to_vec())
        },
    )
}

/// Returns the outcomes of all trials.
pub(super) fn run(plan: &Plan) -> Vec<TrialOutcome> {
    plan.trials()
        .map(|trial| {
            let scenario = &trial.point.scenario;
            let simulated = scenario.simulate(&trial, &TrialClockReading::default);
            simulated.unwrap().outcome
        })
        .collect()
}

#[test]
fn failure_without_a_move_is_a_caveat() {
    let text = format!("{PLAN}  - {{at: 21s, do: {{failMove: jaeger}}}}\n");
    let outcomes = run(&load(&text).unwrap());
    let expected = "`failMove` at 21s had no effect, as no later move of jaeger failed";
    assert_eq!(outcomes[0].caveats, [expected]);
}

/// The links drop all packets for 10 s. Clients time out, and responses resume afterwards.
#[test]
fn total_packet_loss_fails_requests() {
    let lossy = PLAN.replace(
        "{matrix: heavy.csv}}",
        "{link: {loss: 100%}}}\n  - {at: 30s, do: {link: {}}}",
    );
    let quiet = PLAN.replace("  - {at: 20s, do: {matrix: heavy.csv}}\n", "  []\n");
    let quiet = &run(&load(&quiet).unwrap())[0];
    let stay = &run(&load(&lossy).unwrap())[0];
    // The load is 20 requests/s. Requests sent in the last 3 s of the loss may still be answered
    // after it ends.
    let lost = stay.metrics["lost"];
    assert!((100.0..=240.0).contains(&lost), "{lost}");
    assert!(quiet.metrics["lost"] < 0.5);
    let history: Vec<HistoryRow> = stay.rows();
    let links: Vec<_> = history
        .iter()
        .filter(|row| row.event == "links")
        .map(|row| (row.at_s, row.why.as_str()))
        .collect();
    assert_eq!(
        links,
        [
            (20.0, "links everywhere: loss 100%"),
            (30.0, "links everywhere: reset")
        ]
    );
}

#[test]
fn idle_latency_matches_model() {
    let alone = PLAN
        .replace("20/s", "1/s, arrivals: fixed")
        .replace("cpu: 1000", "cpu: 8000")
        .replace("  - {at: 20s, do: {matrix: heavy.csv}}\n", "  []\n");
    let plan = load(&format!("{alone}redraw: false\n")).unwrap();
    let outcome = &run(&plan)[0];
    let trial = plan.trials().next().unwrap();
    let scenario: &dyn Any = &*trial.point.scenario;
    let scenario: &ReschedulingScenario = scenario.downcast_ref().unwrap();
    let placement = super::initial_placement::begin(scenario, &trial).unwrap();
    let matrix = &trial.topology.matrix;
    let rows: Vec<RequestKindRow> = outcome.rows();
    for (kind, RequestKindRow { mean_ms: mean, .. }) in
        scenario.application.requests.iter().zip(rows)
    {
        let expected = kind
            .idle_time(
                |from: Option<usize>, to| {
                    let [from, to] =
                        [from.unwrap_or(to), to].map(|service| placement.node(service));
                    Span::from_nanos(matrix.round_trip(from, to).as_nanos())
                },
                |_| Span::from_millis(2),
            )
            .as_millis_f64();
        assert!(
            expected > 20.0 && (mean - expected).abs() < 0.001,
            "{}: {mean} for {expected} ms",
            kind.name
        );
    }
}

#[test]
fn migrations_restore_target_without_losing_requests() {
    let plan = load(&format!("{PLAN}redraw: false\n")).unwrap();
    let [stay, search] = &run(&plan)[..] else {
        panic!("two strategies")
    };
    assert!(stay.metrics["moves"] <= 0.0 && search.metrics["moves"] >= 1.0);
    assert!(
        search.metrics["meanTime"] < 0.8 * stay.metrics["meanTime"],
        "{:?}",
        search.metrics
    );
    assert!(
        stay.metrics["recovery"].is_infinite(),
        "it never keeps the target again"
    );
    assert!(
        (1_000.0..40_000.0).contains(&search.metrics["recovery"]),
        "{:?}",
        search.metrics
    );
    // All strategies receive the same requests, and every request is answered.
    let kinds = stay.rows::<RequestKindRow>().into_iter().zip(search.rows());
    let mut requests = 0;
    for (stay, search) in kinds {
        let search: RequestKindRow = search;
        assert_eq!(stay.requests, search.requests);
        assert_eq!(search.good, search.requests);
        requests += stay.requests;
    }
    assert!(requests > 1_000);
    let pinned = ["nginx-thrift", "jaeger"];
    let history: Vec<HistoryRow> = search.rows();
    assert!(
        history
            .iter()
            .all(|row| !pinned.contains(&row.service.as_str()))
    );
    assert_eq!(run(&plan), run(&plan), "the simulation is deterministic");
}

#[test]
fn initial_placement_respects_unequal_capacities() {
    let sizes = "{each: {cpu: 300, memory: 8192}, n3: {cpu: 9000}}";
    let plan = load(&PLAN.replace("{cpu: 1000, memory: 8192}", sizes)).unwrap();
    let trial = plan.trials().last().unwrap();
    let scenario: &dyn Any = &*trial.point.scenario;
    let scenario: &ReschedulingScenario = scenario.downcast_ref().unwrap();
    let placement = super::initial_placement::begin(scenario, &trial).unwrap();
    let mut used = vec![0; trial.topology.matrix.len()];
    for (service, node) in placement.iter() {
        used[node] += scenario.application.services[service].cpu;
    }
    for (node, used) in used.iter().enumerate() {
        let capacity = if node == 2 { 9_000 } else { 300 };
        assert!(*used <= capacity, "{used} on node {node}");
    }
    assert!(used[2] > 300, "{used:?}");
}

#[test]
fn load_follows_trace_and_stages() {
    assert_eq!(sent("trace: kinds.csv"), [0, 2, 1]);
    assert_eq!(sent("trace: times.csv, mix: {compose-post: 1}"), [3, 0, 0]);
    // From 20/s to 60/s within 30 s, then 0.001/s.
    let staged =
        sent("rate: 20/s, arrivals: fixed, stages: [{for: 30s, to: 60/s}, {for: 0s, to: 0.001/s}]");
    assert!(
        staged.iter().sum::<u32>().abs_diff(1_200) <= 1,
        "{staged:?}"
    );
}

fn sent(load: &str) -> Vec<u32> {
    let plan = load_plan_with(load);
    let outcome = run(&plan).remove(0);
    let rows: Vec<RequestKindRow> = outcome.rows();
    rows.iter().map(|row| row.requests).collect::<Vec<_>>()
}

fn load_plan_with(requests: &str) -> Plan {
    load(&PLAN.replace("rate: 20/s", requests)).unwrap()
}

#[test]
fn invalid_plans_are_rejected() {
    for (from, to, expected) in [
        (
            "pinned: [nginx-thrift",
            "pinned: [nginx",
            "plan.yaml:10:12: there is no service `nginx`",
        ),
        (
            "coolDown: 10s",
            "coolDown: 4s",
            "coolDown is 4s; it has to be at least as long as `window`",
        ),
        (
            "window: 5s",
            "window: 1s",
            "window is 1s; it has to be at least as long as `every`",
        ),
        (
            "rate: 20/s",
            "rate: 20/s, mix: {compose: 1}",
            "expected one of compose-post, read-home-timeline, read-user-timeline",
        ),
        (
            "rate: 20/s",
            "rate: 20/s, mix: {compose-post: 0}",
            "the sum of all weights is 0; it has to be more than 0",
        ),
        (
            "social.yaml",
            "still.yaml",
            "at least one request type in the application",
        ),
        (
            "heavy.csv",
            "small.csv",
            "there is no matrix `small.csv` with the same nodes as",
        ),
        ("at: 20s", "at: 61s", "after the end of the trial at 60s"),
        ("light.csv}", "light.csv, rate: 0bit}", "a rate of 0"),
    ] {
        let message = load(&PLAN.replacen(from, to, 1))
            .map(drop)
            .unwrap_err()
            .to_string();
        assert!(message.contains(expected), "{message}");
    }
}

/// Returns a plan in which `a` calls `b`, on three nodes that are 10 ms apart.
fn pair(fields: &str) -> Result<Plan, PlanError> {
    load(&format!(
        "apiVersion: longhaul/v1
name: it
question: what
testbed: simulation
topologies: [{{matrix: three.csv}}]
strategies: [{{name: stay, policy: stay}}, {{name: search, policy: search}}]
rescheduling:
  application:
    services: [{{name: a, cpu: 400, memory: 1}}, {{name: b, cpu: 400, memory: 1}}]
    requests: {{get: {{to: a, then: [{{to: b, requestBytes: 1000}}]}}}}
  nodes: {{cpu: 1000, memory: 100}}
  duration: 60s
  warmUp: 20s
  load: {{rate: 2/s, arrivals: fixed}}
  service: {{time: {{fixed: 1ms}}}}
  localRtt: 0ms
  trigger: {{every: 2s, target: 1ms, window: 4s, coolDown: 4s, leastGain: 1%}}
  {fields}
"
    ))
}

#[test]
fn per_service_settings_apply() {
    // The mean response times without moves, and with them.
    for (fields, expected) in [
        ("pinned: {a: n2}\n  services: {b: {start: n3}}", [22.0, 2.0]),
        (
            "pinned: {a: n2}\n  services: {b: {start: n2, time: {fixed: 7ms}}}\n  clients: n1",
            [28.0, 28.0],
        ),
        (
            "pinned: {a: n1}\n  services: {b: {nodes: [n2, n3]}}",
            [22.0, 22.0],
        ),
        // Only one replica fits on the node of `a`.
        (
            "pinned: {a: n1}\n  services: {b: {replicas: 2, start: [n2, n3]}}",
            [22.0, 12.0],
        ),
    ] {
        for (outcome, expected) in run(&pair(fields).unwrap()).iter().zip(expected) {
            let mean = outcome.metrics["meanTime"];
            assert!(
                (mean - expected).abs() < 0.2,
                "{fields}: {mean} for {expected} ms"
            );
            assert_eq!(outcome.caveats, [""; 0]);
        }
    }
}

#[test]
fn overloaded_initial_placement_adds_caveat() {
    let plan = pair("pinned: {a: n1}\n  services: {b: {replicas: 2, start: n1}}").unwrap();
    assert_eq!(
        run(&plan)[0].caveats,
        ["The initial placement exceeds the capacity of these nodes: n1."]
    );
}

#[test]
fn invalid_settings_are_rejected() {
    for (fields, expected) in [
        ("clients: n4", "n4"),
        ("pinned: {c: n1}", "`c`"),
        ("services: {b: {replicas: 0}}", "from 1 to 100"),
        (
            "services: {b: {start: [n1, n2]}}",
            "`start` lists more nodes than this service has replicas",
        ),
        (
            "services: {b: {start: n1, nodes: [n2]}}",
            "not among its allowed `nodes`",
        ),
    ] {
        let error = pair(fields).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn calls_without_sizes_attract_services() {
    let plan = load(include_str!("../../../../../tests/lab/pair.yaml")).unwrap();
    let outcome = &run(&plan)[0];
    let placement = outcome
        .evidence
        .iter()
        .find(|table| table.name == "placement");
    assert_eq!(
        placement.unwrap().rows,
        [["api", "n2", "n1"], ["web", "n1", "n1"]]
    );
}
