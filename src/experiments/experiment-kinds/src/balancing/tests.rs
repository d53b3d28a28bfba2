//! Simulations that are small enough to have known results.

use std::any::Any;
use std::collections::BTreeMap;
use std::f64::consts::LN_2;
use std::path::Path;
use std::sync::Arc;

use super::table_rows::{ClientRow, InstanceRow};
use super::{BalancingScenario, InstancePlacement, simulate};
use longhaul_core::units::Span;
use longhaul_experiment::kind_traits::SimulationResult;
use longhaul_experiment::trials::Plan;

/// Returns a plan with two nodes 10 ms apart. `balancing` and `rest` are YAML fragments for the
/// `balancing:` section and the top level.
pub(super) fn plan(balancing: &str, rest: &str) -> Plan {
    plan_on("matrix: m.csv", balancing, rest)
}

/// Like [`plan`], but on the given topology.
pub(super) fn plan_on(topology: &str, balancing: &str, rest: &str) -> Plan {
    let text = format!(
        "apiVersion: longhaul/v1\nname: it\nquestion: what\ntestbed: simulation\ntopologies: [{{{topology}}}]\n\
         strategies: [{{policy: round-robin}}]\nbalancing:\n  duration: 20s\n  qos: {{within: 80ms, atLeast: 90%, window: 10s}}\n\
         {balancing}{rest}"
    );
    Plan::load(Path::new("plan.yaml"), |path: &Path| {
        Ok(match path.to_str() {
            Some("plan.yaml") => text.clone().into_bytes(),
            Some("bursts.yaml") => BURSTS.as_bytes().to_vec(),
            Some("times.csv") => b"work_ms\n2\n2\n2\n10\n".to_vec(),
            Some("trace.csv") => b"at_ms,client\n100,0\n200,1\n5000,0\n20000,1\n".to_vec(),
            _ => b"0,10\n10,0\n".to_vec(),
        })
    })
    .expect("a plan")
}

/// Modifies the scenario of a plan.
pub(super) fn change(plan: &mut Plan, modify: impl FnOnce(&mut BalancingScenario)) {
    let scenario: &dyn Any = &*plan.points[0].scenario;
    let balancing: Option<&BalancingScenario> = scenario.downcast_ref();
    let mut balancing = balancing.expect("of this kind").clone();
    modify(&mut balancing);
    plan.points[0].scenario = Arc::new(balancing);
}

/// Runs a plan for `seconds`.
fn run_for(mut plan: Plan, seconds: u64) -> SimulationResult {
    let duration = Span::from_secs(seconds);
    change(&mut plan, |balancing| balancing.duration = duration);
    run(&plan)
}

fn run(plan: &Plan) -> SimulationResult {
    let trial = plan.trials().next().expect("one");
    let (balancing, policy) = BalancingScenario::from_trial(&trial).expect("of this kind");
    simulate(balancing, policy, &trial)
}

/// Impairments that drop packets from n2 to n1 in bursts, and no others.
const BURSTS: &str = "apiVersion: longhaul/v1\nmatrix: m.csv\npaths:\n\
                      \x20 - {from: n2, to: n1, bursts: {toBad: 10%, toGood: 50%, badLoss: 100%}}\n";

const STEADY: &str = "  service: {time: {fixed: 5ms}}\n  instances: {on: [n1, n2]}\n\
                      \x20 clients: {each: 1, rate: 10/s, arrivals: fixed}\n";

/// Instances given as a map are sorted by node name. This must match overrides and parameter
/// sweeps, which sort map keys.
#[test]
fn instance_map_is_sorted_by_name() {
    let unequal = STEADY.replace("[n1, n2]", "{n2: {cores: 4}, n1: {cores: 1}}");
    change(&mut plan(&unequal, ""), |balancing| {
        let InstancePlacement::On(instances) = &balancing.instances else {
            panic!("on nodes");
        };
        let placed = instances
            .iter()
            .map(|(node, cores)| (node.as_str(), *cores));
        assert_eq!(placed.collect::<Vec<_>>(), [("n1", 1), ("n2", 4)]);
    });
}

/// Both clients send to n2. One direction of the link between n1 and n2 drops all packets from 5 s
/// to 10 s.
#[test]
fn link_loss_lasts_until_reset() {
    let on_n2 = STEADY.replace("[n1, n2]", "[n2]");
    // Count each client's late or unanswered requests.
    for link in [
        "{from: n1, to: n2, loss: 100%}",
        "{from: n2, to: n1, loss: 100%}",
    ] {
        let bad = bad_requests_with_link(&on_n2, link);
        // The client sends ten requests per second, and one may be in flight when the loss starts.
        assert!(
            (50..=51).contains(&bad[0]) && bad[1] == 0,
            "{link}: {bad:?}"
        );
    }
    assert_eq!(bad_requests_with_link(&on_n2, "{delay: 20ms}"), [0, 0]);
}

fn bad_requests_with_link(on_n2: &str, link: &str) -> Vec<u32> {
    let events = format!(
        "timeline: [{{at: 10s, do: {{link: {{between: [n1, n2]}}}}}}, {{at: 5s, do: {{link: {link}}}}}]\n"
    );
    let clients: Vec<ClientRow> = run(&plan(on_n2, &events)).outcome.rows();
    clients
        .iter()
        .map(|client| client.requests - client.good)
        .collect::<Vec<_>>()
}

#[test]
fn previous_state_is_restored_after_temporary_change() {
    let on_n2 = STEADY.replace("[n1, n2]", "[n2]");
    // Half a second of loss at 5, 10 and 15 s affects five or six requests each time.
    let repeated = "{every: 5s, until: 19s, for: 500ms, do: {link: {between: random, loss: 100%}}}";
    let lost = bad_requests_of_first_client(&on_n2, repeated);
    assert!((15..=18).contains(&lost), "{lost}");
    // From 3 s on, the delay makes every request late, even after the temporary loss has ended.
    let far = "{at: 3s, do: {link: {delay: 40ms}}}";
    let late = bad_requests_of_first_client(&on_n2, &format!("{repeated}, {far}"));
    assert!((169..=171).contains(&late), "{late}");
    // Two changes overlap. When the first ends, the second stays in effect until 8 s.
    let two =
        "{at: 5s, for: 2s, do: {link: {loss: 100%}}}, {at: 6s, for: 2s, do: {link: {delay: 40ms}}}";
    let lost = bad_requests_of_first_client(&on_n2, two);
    assert!((30..=31).contains(&lost), "{lost}");
}

fn bad_requests_of_first_client(on_n2: &str, events: &str) -> u32 {
    let simulated = run(&plan(on_n2, &format!("timeline: [{events}]\n")));
    let clients: Vec<ClientRow> = simulated.outcome.rows();
    clients[0].requests - clients[0].good
}

#[test]
fn later_event_overrides_earlier_one_on_same_path() {
    let on_n2 = STEADY.replace("[n1, n2]", "[n2]");
    let link = "{at: 0s, do: {link: {between: [n1, n2], delay: +20ms}}}";
    let matrix = "{at: 0s, do: {matrix: m.csv}}";
    // 10 ms in each direction, plus 5 ms of service time.
    assert_p99(&on_n2, "", 25.0);
    assert_p99(&on_n2, link, 65.0);
    assert_p99(&on_n2, &format!("{link}, {matrix}"), 25.0);
    assert_p99(&on_n2, &format!("{matrix}, {link}, {link}"), 105.0);
}

fn assert_p99(on_n2: &str, events: &str, ms: f64) {
    let simulated = run(&plan(on_n2, &format!("timeline: [{events}]\n")));
    let slowest = simulated.outcome.metrics["p99"];
    assert!((slowest - ms).abs() < 0.5, "{events}: {slowest}");
}

#[test]
fn unloaded_latency_is_rtt_plus_service_time() {
    let simulated = run(&plan(STEADY, ""));
    let metrics = &simulated.outcome.metrics;
    assert!((metrics["requestsOk"] - 1.0).abs() < 1e-12);
    assert!((metrics["jain"] - 1.0).abs() < 1e-3);
    // Half of the requests go to the local instance (0.5 + 5 ms), and half to the remote one (20 +
    // 5 ms).
    assert!((metrics["p50"] - 5.5).abs() < 1e-9, "{metrics:?}");
    // A request may also queue behind one that arrived just before it.
    assert!((25.0..=30.0).contains(&metrics["p90"]), "{metrics:?}");
    // 2 clients, 200 requests each, round robin.
    let instances: Vec<InstanceRow> = simulated.outcome.rows();
    assert!(instances.iter().all(|instance| instance.requests == 200));
}

/// A request pays an extra round trip only if it finds no idle connection.
#[test]
fn new_connection_costs_one_round_trip() {
    let opened = "  connections: opened\n";
    let ready = "  connections: ready\n";
    // Two of the 20 requests open a connection to the other node. They take 20 + 20 + 5 ms, plus up
    // to 5 ms of queueing.
    let (p99, _) = p99_and_events(opened, 1);
    assert!((45.0..=50.0).contains(&p99), "{p99}");
    let (p99, events) = p99_and_events(ready, 1);
    assert!((25.0..=30.0).contains(&p99), "{p99}");
    assert_eq!(p99_and_events("", 1), (p99, events));
    // Each of the four node-instance pairs opens one connection, which adds one event.
    assert_eq!(p99_and_events(opened, 1).1, events + 4);
    assert_eq!(
        p99_and_events(opened, 19).1,
        p99_and_events(ready, 19).1 + 4
    );
}

fn p99_and_events(more: &str, seconds: u64) -> (f64, u64) {
    let simulated = run_for(plan(&format!("{STEADY}{more}"), ""), seconds);
    (simulated.outcome.metrics["p99"], simulated.events)
}

/// 400 requests/s is twice the capacity of one core, and half that of four cores.
#[test]
fn instance_cores_override_default() {
    let text = STEADY.replace("each: 1, rate: 10/s", "each: 20, rate: 10/s");
    assert!(good_share_on(&text, "{n1: {cores: 4}}") > 0.999);
    assert!(good_share_on(&text, "{n1: {}}") < 0.6);
}

fn good_share_on(text: &str, on: &str) -> f64 {
    let text = text.replace("[n1, n2]", on);
    run(&plan(&text, "")).outcome.metrics["requestsOk"]
}

#[test]
fn client_rates_vary_by_node_and_time() {
    let text = "  service: {time: {fixed: 5ms}}\n  instances: {on: [n1]}\n  clients:\n\
                \x20   - {each: 1, rate: 10/s, arrivals: fixed}\n\
                \x20   - {on: [n2], each: 2, rate: 10/s, arrivals: fixed, stages: [{for: 10s, to: 30/s}, {for: 0s, to: 1/s}]}\n\
                \x20   - {on: [n1], trace: trace.csv}\n";
    let clients: Vec<ClientRow> = run(&plan(text, "")).outcome.rows();
    let clients: Vec<_> = clients
        .iter()
        .map(|client| (client.node.as_str(), client.requests))
        .collect();
    // A steady client sends 200 requests in 20 s. A staged client sends 200 in the first 10 s and
    // 10 afterwards. A traced client sends the requests that fall within the 20 s.
    let expected = [
        ("n1", 200),
        ("n1", 2),
        ("n1", 1),
        ("n2", 200),
        ("n2", 210),
        ("n2", 210),
    ];
    assert_eq!(clients.len(), expected.len());
    for ((node, requests), (expected_node, expected)) in clients.into_iter().zip(expected) {
        assert_eq!(node, expected_node);
        assert!(
            requests.abs_diff(expected) <= 1,
            "{requests}, not {expected}"
        );
    }
}

#[test]
fn simulation_is_deterministic() {
    let text = STEADY
        .replace("fixed: 5ms", "logNormal: {mean: 5ms, cv: 0.5}")
        .replace("arrivals: fixed", "arrivals: poisson");
    let plan = plan(&text, "");
    assert_eq!(run(&plan), run(&plan));
}

/// With Poisson arrivals, exponential service, one core and load 0.8, the mean sojourn time is 1 /
/// (μ − λ) = 25 ms, and the median is ln 2 times that.
#[test]
fn instance_matches_mm1_queue() {
    let text = "  service: {time: {exponential: 5ms}}\n  instances: {on: [n1]}\n\
                \x20 clients: {each: 80, rate: 1/s, arrivals: poisson}\n";
    let outcome = run_for(plan(text, ""), 1_000).outcome;
    let median = outcome.rows::<InstanceRow>()[0].processing_p50_ms;
    assert!((median - 25.0 * LN_2).abs() < 2.0, "{median}");
}

/// M/G/1-PS has the same mean sojourn time as M/M/1 for any service distribution, so all requests
/// are answered.
#[test]
fn processor_sharing_answers_all_requests() {
    let text = STEADY
        .replace("{fixed: 5ms}}", "{fixed: 5ms}, discipline: sharing}")
        .replace("each: 1", "each: 8");
    let metrics = run(&plan(&text, "")).outcome.metrics;
    assert!((metrics["failures"]).abs() < 1e-12, "{metrics:?}");
    assert!((metrics["requestsOk"] - 1.0).abs() < 1e-12, "{metrics:?}");
}

#[test]
fn node_and_client_events_change_failure_and_request_counts() {
    // Requests in flight to a removed instance are still answered.
    assert!(failures("  - {at: 10s, do: {remove: i2}}\n") <= 0.0);
    // When a node is cut off, each client can reach only its local instance, which gets half of its
    // requests.
    let cut = failures("  - {at: 10s, do: {cut: n2}}\n");
    assert!((cut - 0.25).abs() < 0.01, "{cut}");
    let back = failures("  - {at: 10s, do: {cut: n2}}\n  - {at: 15s, do: {rejoin: n2}}\n");
    assert!((back - 0.125).abs() < 0.01, "{back}");
    // 1 client on each of 2 nodes for 20 s; 5 more on one of them from 10 s on, until 15 s.
    let joined = "  - {at: 10s, do: {join: {nodes: 1, each: 5}}}\n  - {at: 15s, do: {leave: {on: [n1, n2], each: 5}}}\n";
    let clients: Vec<ClientRow> = run(&plan(STEADY, &timeline(joined))).outcome.rows();
    let requests: u32 = clients.iter().map(|client| client.requests).sum();
    assert!((440..=660).contains(&requests), "{requests}");
}

fn timeline(events: &str) -> String {
    format!("timeline:\n{events}")
}

fn failures(rest: &str) -> f64 {
    run(&plan(STEADY, &timeline(rest))).outcome.metrics["failures"]
}

#[test]
fn strategies_of_one_repetition_get_identical_requests() {
    let text = STEADY.replace("arrivals: fixed", "arrivals: poisson");
    let mut plan = plan(&text, "");
    plan.repetitions = 2;
    let again = plan.points[0].strategies[0].clone();
    plan.points[0].strategies.push(again);
    let mut trials = Vec::new();
    for trial in plan.trials() {
        let (balancing, policy) = BalancingScenario::from_trial(&trial).expect("of this kind");
        let seconds = simulate(balancing, policy, &trial).outcome.tables[1].clone();
        trials.push((trial.id.repetition, seconds));
    }
    for (repetition, seconds) in &trials {
        for (other, others) in &trials {
            assert_eq!(repetition == other, seconds == others);
        }
    }
}

/// Plan fragment with a single instance on n2, so every request from n1 crosses the network.
const REMOTE_INSTANCE: &str = "  service: {time: {fixed: 5ms}}\n  instances: {on: [n2]}\n  timeout: 10s\n\
                    \x20 clients: {each: 1, rate: 10/s, arrivals: poisson}\n";

/// Asserts the fraction of requests answered in time. Half come from n2 and are never lost; the
/// fraction `share` of the rest succeed at the first attempt.
fn assert_good(metrics: &BTreeMap<String, f64>, share: f64) {
    let good = metrics["requestsOk"] - (0.5 + 0.5 * share);
    assert!(good.abs() < 0.01, "{metrics:?}");
    assert!(metrics["failures"] < 1e-3, "{metrics:?}");
}

#[test]
fn lost_packet_is_retransmitted_after_rtt_plus_200ms() {
    for (discipline, max) in [("", 255.0), (", discipline: sharing", 260.0)] {
        let text = REMOTE_INSTANCE.replace("{fixed: 5ms}", &format!("{{fixed: 5ms}}{discipline}"));
        let plan = plan_on("matrix: m.csv, loss: 20%", &text, "");
        let metrics = run_for(plan, 2_000).outcome.metrics;
        // A request is good if neither it nor its response is lost.
        assert_good(&metrics, 0.64);
        // A single loss of the request or the response adds 20 + 200 ms to the usual 20 + 5 ms and
        // any queueing.
        assert!((245.0..=max).contains(&metrics["p90"]), "{metrics:?}");
    }
}

#[test]
fn burst_loss_rate_matches_stationary_probability() {
    // A burst starts with probability 10 % and ends with 50 %, so 1 / 6 of the responses are lost.
    let plan = plan_on("impairments: bursts.yaml", REMOTE_INSTANCE, "");
    assert_good(&run_for(plan, 2_000).outcome.metrics, 5.0 / 6.0);
}

#[test]
fn requests_time_out_when_all_packets_are_lost() {
    let plan = plan_on("matrix: m.csv, loss: 100%", REMOTE_INSTANCE, "");
    let metrics = run(&plan).outcome.metrics;
    assert!((metrics["failures"] - 0.5).abs() < 0.05, "{metrics:?}");
}

#[test]
fn jitter_is_bounded_and_reproducible() {
    let plan = plan_on("matrix: m.csv, jitter: 5ms", REMOTE_INSTANCE, "");
    let first = run(&plan);
    assert_eq!(first, run(&plan));
    let metrics = &first.outcome.metrics;
    // The delay is at most 15 ms each way, and a request may queue behind one from the other node.
    assert!((25.5..=40.0).contains(&metrics["p99"]), "{metrics:?}");
    let mut other = plan.clone();
    other.seed += 1;
    assert_ne!(run(&other), first);
    let oracle = metrics.get("regret");
    assert_eq!(oracle, None, "it knows no jitter");
}

#[test]
fn measured_service_times_keep_their_shape() {
    for (mean, factor) in [("", 1.0), (", mean: 8ms", 2.0)] {
        let section = format!(
            "  service: {{time: {{measured: {{file: times.csv{mean}}}}}}}\n  instances: {{on: [n1]}}\n  localRtt: 0ms\n\
             \x20 clients: {{on: [n1], each: 1, rate: 20/s, arrivals: fixed}}\n"
        );
        let metrics = run(&plan(&section, "")).outcome.metrics;
        assert_eq!(
            (metrics["p50"], metrics["p90"]),
            (2.0 * factor, 10.0 * factor)
        );
    }
}

#[test]
fn satisfied_clients_are_counted_before_and_after_events() {
    let events = timeline("  - {at: 10s, do: {fail: i1}}\n  - {at: 10s, do: {fail: i2}}\n");
    let metrics = run(&plan(STEADY, &events)).outcome.metrics;
    assert!(metrics["clientsOkBefore"] > 0.99, "{metrics:?}");
    assert!(metrics["clientsOkAfter"] < 0.01, "{metrics:?}");
    let steady = run(&plan(STEADY, "")).outcome.metrics;
    assert!(!steady.contains_key("clientsOkAfter"));
}
