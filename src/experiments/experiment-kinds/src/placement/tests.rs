//! Tests with placement plans that are small enough to have known results.

use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use super::metrics::{PairLatencyRow, UsedNodeRow};
use longhaul_core::units::Span;
use longhaul_experiment::kind_traits::{Trial, TrialClockReading};
use longhaul_experiment::plan::PlanError;
use longhaul_experiment::result_table::TableRow;
use longhaul_experiment::trial_outcome::TrialOutcome;
use longhaul_experiment::trials::Plan;
use longhaul_formats::ReadError;

const SOCIAL: &str = include_str!("../../../../../graphs/social-network.yaml");
const TRADE: &str = include_str!("../../../../../matrices/trade.csv");

/// A service that sends 2 kB to one pinned store and 1 kB to another.
const STORES: &str = "apiVersion: longhaul/v1
services:
  - {name: db, cpu: 1, memory: 1, pinned: true}
  - {name: cache, cpu: 1, memory: 1, pinned: true}
  - {name: web, cpu: 1, memory: 1}
requests:
  get:
    to: web
    then: [{to: db, requestBytes: 2000}, {to: cache, requestBytes: 1000}]
";

fn load(text: &str) -> Result<Plan, PlanError> {
    Plan::load(
        Path::new("plan.yaml"),
        |path: &Path| -> Result<Vec<u8>, ReadError> {
            Ok(match path.to_str() {
                Some("plan.yaml") => text.as_bytes().to_vec(),
                Some("social.yaml") => SOCIAL.as_bytes().to_vec(),
                Some("stores.yaml") => STORES.as_bytes().to_vec(),
                Some("trade.csv") => TRADE.as_bytes().to_vec(),
                _ => b"0,10,20\n10,0,30\n20,30,0\n".to_vec(),
            })
        },
    )
}

fn text(topology: &str, strategies: &str, placement: &str) -> String {
    format!(
        "apiVersion: longhaul/v1\nname: it\nquestion: what\ntestbed: simulation\ntopologies: [{topology}]\n\
         strategies: [{strategies}]\nplacement:\n{placement}"
    )
}

/// Returns a clock that advances by a millisecond at each reading.
fn clock() -> impl Fn() -> TrialClockReading + Sync {
    let readings = AtomicU64::new(0);
    move || {
        let now = Span::from_millis(readings.fetch_add(1, Ordering::Relaxed));
        TrialClockReading {
            elapsed: now,
            processor: now,
        }
    }
}

fn run(trial: &Trial) -> TrialOutcome {
    let simulated = trial.point.scenario.simulate(trial, &clock());
    simulated.expect("a problem").outcome
}

fn first(text: &str) -> TrialOutcome {
    let plan = load(text).expect("a plan");
    run(&plan.trials().next().expect("one"))
}

fn check(outcome: &TrialOutcome, expected: &[(&str, f64)]) {
    for (name, value) in expected {
        let found = outcome.metrics[*name];
        assert!((found - value).abs() < 1e-6, "{name}: {found}, not {value}");
    }
}

fn rows<R: TableRow>(outcome: &TrialOutcome) -> Vec<R> {
    let table = outcome.tables.iter().find(|table| table.name == R::TABLE);
    table.expect("is there").read().expect("rows")
}

/// GOLDEN: the specification's example has an initial cost of 180,585 KB·ms with one-way delays,
/// and 355,866 with round trips.
#[test]
fn social_network_matches_golden_cost() {
    let there = "  weights: {request: 1, response: 0}\n";
    let and_back = format!("{there}  roundTrips: true\n");
    for (more, cost) in [
        (there, 180_585.0),
        (&and_back, 355_866.0),
        ("", 355_866.0 / 2.0),
    ] {
        let placement = format!(
            "  services: {{graph: social.yaml}}\n  nodes: {{cpu: 4000, memory: 16384}}\n{more}redraw: false\n"
        );
        let outcome = first(&text("{matrix: trade.csv}", "{policy: stay}", &placement));
        check(&outcome, &[("cost", cost), ("startCost", cost)]);
        check(
            &outcome,
            &[("moves", 0.0), ("nodes", 9.0), ("feasible", 1.0)],
        );
    }
}

/// Kubernetes spreads five pods, at most two per node, over three nodes that are 10, 20 and 30 ms
/// apart.
#[test]
fn pod_latencies_follow_node_delays() {
    let placement = "  services: {alike: {count: [5], cpu: 1000, memory: 1024}}\n\
                     \x20 nodes: {cpu: 2000, memory: 2048}\n  start: nowhere\n  sameNode: 0.5ms\nredraw: false\n";
    let outcome = first(&text("{matrix: m.csv}", "{policy: kubernetes}", placement));
    // Two nodes have two pods and one node has one. That gives 2 + 2 ordered pairs within nodes,
    // and 8, 4 and 4 between nodes.
    let pairs = rows::<PairLatencyRow>(&outcome).into_iter();
    let pairs: Vec<(f64, u64)> = pairs.map(|row| (row.latency_ms, row.pairs)).collect();
    assert_eq!(pairs, [(0.5, 4), (10.0, 8), (20.0, 4), (30.0, 4)]);
    let latency = (2.0 + 80.0 + 80.0 + 120.0) / 20.0;
    check(&outcome, &[("latency", latency), ("latencyMost", 30.0)]);
    check(&outcome, &[("cpuAllocated", 2.5 / 3.0)]);
    assert!(!outcome.metrics.contains_key("cost"));
}

const DRAWN: &str = "  services: {generated: {services: 12, callers: 2, kilobytes: 29, cpu: 400}}\n  nodes: {slack: 1.5}\n  start: random\n";

fn is_same_problem(first: f64, problem: f64) -> bool {
    (problem - first).abs() < 0.5
}

#[test]
fn strategies_of_a_repetition_get_same_problem() {
    let plan = text(
        "{matrix: m.csv}",
        "{policy: stay}, {name: again, policy: stay}, {policy: random}",
        DRAWN,
    );
    let plan = load(&format!("{plan}repetitions: 2\n")).expect("a plan");
    let outcomes: Vec<TrialOutcome> = plan.trials().map(|trial| run(&trial)).collect();
    let problems: Vec<f64> = outcomes
        .iter()
        .map(|outcome| outcome.metrics["problem"])
        .collect();
    assert!(
        problems[..3]
            .iter()
            .all(|problem| is_same_problem(problems[0], *problem)),
        "{problems:?}"
    );
    assert!(!is_same_problem(problems[0], problems[3]), "{problems:?}");
    assert_eq!(outcomes[0], outcomes[1]);
    assert_ne!(outcomes[0].tables, outcomes[3].tables);
    let again: Vec<TrialOutcome> = plan.trials().map(|trial| run(&trial)).collect();
    assert_eq!(outcomes, again);
    // Clock readings are kept out of the metrics.
    for outcome in outcomes {
        assert!(!outcome.metrics.contains_key("time") && outcome.clocked["time"] > 0.0);
    }
}

#[test]
fn slack_scales_total_capacity() {
    let outcome = first(&text(
        "{matrix: m.csv}",
        "{policy: kubernetes, parameters: {anew: true}}",
        DRAWN,
    ));
    let nodes = rows::<UsedNodeRow>(&outcome);
    let shares: f64 = nodes.iter().map(|node| node.cpu_share).sum();
    // The total capacity is 1.5 times the total demand.
    assert!((shares - 3.0 / 1.5).abs() < 0.01, "{nodes:?}");
}

fn error_after_replacing(plan: &str, from: &str, to: &str) -> String {
    assert!(plan.contains(from), "{from}");
    load(&plan.replace(from, to))
        .expect_err("wrong")
        .to_string()
}

#[test]
fn errors_have_source_locations() {
    let plan = text("{matrix: m.csv}", "{policy: stay}", DRAWN);
    let graph = "generated: {services: 12, callers: 2, kilobytes: 29, cpu: 400}";
    for (from, to, wanted) in [
        (
            "policy: stay",
            "policy: round-robin",
            "plan.yaml:6:23: unknown policy `round-robin`; expected one of ",
        ),
        (
            "slack: 1.5",
            "slack: 0.5",
            "plan.yaml:9:18: slack is 0.5; it has to be from 1 to 1000000",
        ),
        (
            "slack: 1.5",
            "slack: 2, cpu: 1",
            "plan.yaml:9:10: nodes need either `cpu` and `memory`, or only `slack`",
        ),
        (
            "callers: 2",
            "callers: none",
            "plan.yaml:8:49: invalid number of callers `none`; expected 1 to 1000, or `all`",
        ),
        (
            "services: 12",
            "services: 0",
            "plan.yaml:8:13: services is 0; it has to be from 1 to 100000",
        ),
        (
            "start: random",
            "start: here",
            "plan.yaml:10:10: there is no start `here`; expected spread, random, fitting or nowhere",
        ),
        (
            "start: random",
            "time: 0s",
            "plan.yaml:10:9: time is 0ms; it has to be from 1us to 86400s",
        ),
        (
            graph,
            "alike: {count: [1, 2], cpu: 1, memory: 1}",
            "plan.yaml:8:29: count is a list of 2; it has to be one number, or one for each topology",
        ),
        (graph, "graph: m.csv", "m.csv:1:1: "),
        (
            "testbed: simulation",
            "testbed: lab",
            "plan.yaml:4:10: this kind of experiment is only simulated and does not run on a testbed; set `testbed: simulation`",
        ),
        (
            "placement:",
            "timeline: [{at: 1s, do: {cut: n1}}]\nplacement:",
            "plan.yaml:7:12: timeline applies only to experiments that send traffic",
        ),
        (
            "matrix: m.csv",
            "matrix: m.csv, loss: 1%",
            "plan.yaml:5:13: jitter or loss applies only to experiments that send traffic",
        ),
    ] {
        let error = error_after_replacing(&plan, from, to);
        assert!(error.starts_with(wanted), "{error}\n{wanted}");
    }
}

/// If a problem is too large for the ILP solver, a fallback places the services. A caveat must say
/// so, or the report would attribute the results to the solver.
#[test]
fn oversized_ilp_adds_caveat() {
    assert_eq!(ilp_outcome(12).caveats, [""; 0]);
    let caveats = ilp_outcome(11).caveats;
    assert!(
        matches!(caveats.as_slice(), [caveat] if caveat.starts_with("Some services were placed one by one")),
        "{caveats:?}"
    );
}

fn ilp_outcome(max: u32) -> TrialOutcome {
    let strategy = format!("{{policy: ilp, parameters: {{mode: group, max_variables: {max}}}}}");
    let topology = "{name: t, random: {nodes: 3, base: 2ms, addition: 1ms}, seed: 1}";
    let alike = "  services: {alike: {count: [4], cpu: 100, memory: 64}}\n  nodes: {cpu: 1000, memory: 1024}\n  start: nowhere\n";
    first(&text(topology, &strategy, alike))
}

/// The stores start on different nodes, 10 ms apart. Packing all three services would cost nothing,
/// whereas `web` beside `db` costs 1 kB × 10 ms.
#[test]
fn pinned_services_stay_where_they_start() {
    for start in ["spread", "nowhere"] {
        let placement = format!(
            "  services: {{graph: stores.yaml}}\n  nodes: {{cpu: 10, memory: 10}}\n  \
             weights: {{request: 1, response: 0}}\n  start: {start}\nrepetitions: 3\n"
        );
        let topology = "{uniform: {nodes: 3, delay: 10ms}}";
        let plan = load(&text(topology, "{policy: search}", &placement)).expect("a plan");
        for trial in plan.trials() {
            check(&run(&trial), &[("cost", 10.0), ("nodes", 2.0)]);
        }
    }
}
