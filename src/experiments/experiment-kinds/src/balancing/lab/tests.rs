//! Tests that a trial's lab schedule matches its simulation, and that the generated files are
//! valid.

use std::path::Path;

use longhaul_core::topology::{Node, NodeName};
use longhaul_core::units::{Delay, Moment, Probability, Span};
use longhaul_dataplane::proxy::{BalancerConfig, parse, parse_instances};
use longhaul_dataplane::workload::load::RequestTrace;
use longhaul_shaping::{CorrelatedProbability, Impairment, LossModel, PathImpairments};
use serde_json::{Value, json};

use super::request_records::RecordedRequest;
use super::*;
use crate::balancing::simulate;
use crate::balancing::steps::StepAction;
use crate::balancing::table_rows::{ClientRow, InstanceRow, PerSecondRow};
use longhaul_experiment::lab::desired_network::DesiredNetwork;
use longhaul_experiment::lab::trial_programs::{RequestRecord, parse_records};
use longhaul_experiment::trials::Plan;

const POLICIES: [&str; 6] = [
    "round-robin",
    "least-outstanding",
    "p2c-ewma",
    "proximity",
    "dec-sarsa",
    "qedgeproxy",
];

const EVENTS: &str = "  - {at: 4s, do: {join: {nodes: 2, each: 3}}}\n  - {at: 6s, do: {fail: i2}}\n\
                      \x20 - {at: 9s, do: {leave: {on: [n1, n2], each: 2}}}\n  - {at: 8s, do: {add: n3}}\n\
                      \x20 - {at: 10s, do: {cut: n2}}\n  - {at: 12s, do: {rejoin: n2}}\n  - {at: 13s, do: {remove: i1}}\n";

/// Plan fragment in which all clients and all instances are identical.
const ALIKE: &str = "  instances: {kCenter: {count: 2, first: random}}\n  clients: {each: 2, rate: 10/s, arrivals: poisson}\n";

/// Plan fragment with two clients per node, plus one with a changing rate and two that replay a
/// trace.
const UNEQUAL: &str = "  instances: {on: {n1: {cores: 4}, n3: {}}}\n  clients:\n    - {each: 2, rate: 10/s}\n\
                       \x20   - {on: [n3], each: 1, rate: 5/s, stages: [{for: 10s, to: 20/s}]}\n    - {on: [n2], trace: trace.csv}\n";

const TRACE: &str = "at_ms,client,work_ms\n3000,0,2\n3500,1,\n19000,0,4\n25000,0,1\n";

/// Returns a plan at quarter speed with one trial per policy.
fn plan() -> Plan {
    plan_of(ALIKE)
}

fn plan_of(layout: &str) -> Plan {
    let policies = POLICIES
        .map(|name| format!("{{policy: {name}}}"))
        .join(", ");
    let text = format!(
        "apiVersion: longhaul/v1\nname: it\nquestion: what\ntestbed: lab\ntimeScale: 0.25\n\
         topologies: [{{random: {{nodes: 4, base: 5ms, addition: 20ms}}, seed: 1, jitter: 1ms}}]\n\
         strategies: [{policies}]\nbalancing:\n  duration: 20s\n  warmUp: 2s\n\
         \x20 service: {{time: {{logNormal: {{mean: 5ms, cv: 0.5}}}}}}\n{layout}  qos: {{within: 80ms, atLeast: 90%, window: 10s}}\n\
         timeline:\n{EVENTS}"
    );
    Plan::load(Path::new("plan.yaml"), |path: &Path| {
        let is_trace = path.ends_with("trace.csv");
        let text = if is_trace { TRACE } else { text.as_str() };
        Ok(text.as_bytes().to_vec())
    })
    .expect("a plan")
}

/// Returns the scenario, trial and lab schedule for the plan's last policy, `qedgeproxy`.
fn trial(plan: &Plan) -> (&BalancingScenario, Trial<'_>, TrialSchedule) {
    let trial = plan.trials().last().expect("some");
    let (balancing, _) = BalancingScenario::from_trial(&trial).expect("requests are balanced");
    let schedule = TrialSchedule::new(balancing, &trial, plan.time_scale);
    (balancing, trial, schedule)
}

fn nodes() -> Vec<Node> {
    (1..=4)
        .map(|number| Node {
            name: NodeName::numbered(usize::from(number)),
            ipv4: Some([10, 77, 0, number].into()),
            ipv6: None,
            networks: Vec::new(),
        })
        .collect()
}

/// Returns a record for every scheduled request, as if the first instance had answered it after 10
/// ms.
fn answered(schedule: &TrialSchedule, scale: TimeScale, lateness: Span) -> Vec<RecordedRequest> {
    let mut requests = Vec::new();
    for (trace, members) in schedule.traces.iter().zip(&schedule.members) {
        requests.extend(trace.slots().iter().map(|request| RecordedRequest {
            client: members[request.client as usize],
            instance: Some(0),
            record: RequestRecord {
                client: request.client as usize,
                intended: Moment::START + scale.in_plan(request.at.since(Moment::START)),
                lateness,
                latency: Span::from_millis(10),
                outcome: "ok".to_owned(),
                instance: Some("i1".to_owned()),
                processing: Some(Span::from_millis(5)),
                request: None,
            },
        }));
    }
    requests
}

#[test]
fn lab_schedule_matches_simulated_requests() {
    for (layout, clients) in [(ALIKE, 4 * 2), (UNEQUAL, 4 * 2 + 1 + 2)] {
        compare_with_simulation(&plan_of(layout), clients);
    }
}

/// Asserts that a trial's lab schedule matches its simulation. The trial starts with `clients`
/// clients.
fn compare_with_simulation(plan: &Plan, clients: usize) {
    let (balancing, trial, schedule) = trial(plan);
    let (_, policy) = BalancingScenario::from_trial(&trial).expect("requests are balanced");
    let simulated = simulate(balancing, policy, &trial).outcome;
    let requests = answered(&schedule, plan.time_scale, Span::ZERO);
    let live = outcome(balancing, &trial, &schedule, &requests);
    // Requests by client, node and second, without the warm-up.
    let [lab, virtual_time] = [&live, &simulated].map(|outcome| {
        let clients = outcome
            .rows()
            .into_iter()
            .map(|item: ClientRow| (item.client, item.node, item.requests));
        let seconds = outcome
            .rows()
            .into_iter()
            .map(|item: PerSecondRow| item.requests);
        let instances = outcome
            .rows()
            .into_iter()
            .map(|item: InstanceRow| item.node);
        (
            clients.collect::<Vec<_>>(),
            seconds.collect::<Vec<_>>(),
            instances.collect::<Vec<_>>(),
        )
    });
    assert_eq!(lab, virtual_time);
    assert_eq!(schedule.clients.len(), clients + 2 * 3);
    // The outcome stores every individual request in addition to the tables.
    assert_eq!(live.evidence[0].rows.len(), requests.len());
    // The drawn service times are stretched by a factor of four, to a mean of 20 ms.
    let mean = schedule
        .traces
        .iter()
        .flat_map(RequestTrace::slots)
        .map(|slot| slot.work.expect("each brings its work").as_millis_f64())
        .sum::<f64>()
        / requests.len() as f64;
    assert!((mean - 20.0).abs() < 1.5, "{mean}");
}

#[test]
fn instances_use_configured_core_counts() {
    let plan = plan_of(UNEQUAL);
    let (balancing, _, schedule) = trial(&plan);
    let cores = [0, 1].map(|number| {
        let args = service(balancing, &schedule, number, &nodes(), plan.time_scale);
        let index = args.iter().position(|arg| arg == "--cores");
        args[index.expect("cores") + 1].clone()
    });
    assert_eq!(cores, ["4", "1"]);
}

#[test]
fn instances_start_before_balancers_learn_of_them() {
    let plan = plan();
    let (_, _, schedule) = trial(&plan);
    let steps: Vec<_> = schedule
        .steps
        .iter()
        .map(|step| (step.at.as_nanos() / 1_000_000, step.action))
        .collect();
    let expected = [
        (4_000, StepAction::Load(0)),
        (6_000, StepAction::Fail(1)),
        (7_750, StepAction::Deploy(2)),
        (8_000, StepAction::Announce(2, 2)),
        (9_000, StepAction::Load(3)),
        (10_000, StepAction::Cut(1, true)),
        (12_000, StepAction::Cut(1, false)),
        (13_000, StepAction::Withdraw(0)),
    ];
    assert_eq!(steps, expected);
    let instances: Vec<_> = schedule
        .instances
        .iter()
        .map(|item| (item.name.as_str(), item.started, item.announced))
        .collect();
    assert_eq!(
        instances,
        [("i1", true, true), ("i2", true, true), ("i3", false, false)]
    );
}

#[test]
fn delays_follow_time_scale_and_cut_off_nodes_lose_all_packets() {
    let plan = plan();
    let (_, trial, _) = trial(&plan);
    let mut network = DesiredNetwork::new(trial.topology, plan.time_scale).expect("delays");
    let delay = trial.topology.matrix.delay(0, 1);
    let path = network.path(0, 1).all;
    assert_eq!(path.delay.as_nanos(), 4 * delay.as_nanos());
    assert_eq!(path.jitter.span, Span::from_millis(4));
    let slower = Impairment::delay(Delay::from_millis(30)).with_loss(LossModel::Random(
        CorrelatedProbability::new(Probability::ONE),
    ));
    let changed = [((0, 3), PathImpairments::all(slower.clone()))];
    network.set_paths(&changed).expect("delays");
    assert_eq!(network.path(0, 3).all.to_string(), "120ms loss 100%");
    network.set_delays(&trial.topology.matrix).expect("delays");
    let back = network.path(0, 3).all;
    assert_eq!(back.delay, network.matrix.delay(0, 3));
    assert_eq!(back.loss, slower.loss);
    network.cut = vec![1];
    for (from, to) in [(0, 1), (1, 0), (1, 3)] {
        let path = network.path(from, to).all.to_string();
        assert_eq!(path, "0ms loss 100%", "{from} to {to}");
    }
    assert_eq!(network.path(0, 2).all.jitter, path.jitter);
}

#[test]
fn generated_configs_apply_time_scale() {
    let plan = plan();
    let (balancing, trial, schedule) = trial(&plan);
    let scale = plan.time_scale;
    let nodes = nodes();
    assert_eq!(
        service(balancing, &schedule, 0, &nodes, scale).join(" "),
        format!(
            "service --listen 10.77.0.{}:10000 --name i1 --time 20ms --cores 1 --queue 1000000 --asked-work",
            schedule.instances[0].node + 1
        )
    );
    let args = load_args(0, Span::from_secs(4), Span::from_millis(320)).join(" ");
    let expected = "--trace trace-1.csv --csv records-1.csv --timeout 9s --slo 320ms";
    assert!(args.contains(expected), "{args}");
    let configs: Vec<Value> = (0..4)
        .map(|node| proxy(balancing, &trial, scale, node, Path::new("/")).expect("within bounds"))
        .collect();
    let config = &configs[0];
    let service = &config["services"][0];
    for (value, expected) in [
        (&service["qos"]["within"], "320ms"),
        (&service["qos"]["window"], "40s"),
        (&service["parameters"]["interval"], "20s"),
        (&config["timeouts"]["request"], "4s"),
        // Five probes per 5 s of plan time.
        (&config["probes"]["interval"], "4s"),
    ] {
        assert_eq!(value, expected);
    }
    let phase = service["phase"].as_str().expect("it has an interval");
    assert!(phase.parse::<Span>().expect("a time") < Span::from_secs(20));
    let mut seeds: Vec<_> = configs.iter().map(|item| item["seed"].as_u64()).collect();
    seeds.sort_unstable();
    seeds.dedup();
    assert_eq!(seeds.len(), 4, "each balancer has its own seed");
}

#[test]
fn proxy_accepts_generated_files() {
    let plan = plan();
    for trial in plan.trials() {
        let (balancing, policy) =
            BalancingScenario::from_trial(&trial).expect("requests are balanced");
        let config =
            proxy(balancing, &trial, plan.time_scale, 1, Path::new("/")).expect("within bounds");
        let config = parse("p", &config.to_string()).expect("a configuration");
        let service = &config.services["service"];
        assert_eq!(service.qos, plan.time_scale.qos_on_testbed(balancing.qos));
        let slowed = plan
            .time_scale
            .parameters_on_testbed(trial.strategy.policy, &trial.strategy.parameters);
        let balancer = BalancerConfig::Policy(policy, slowed.expect("within bounds"));
        assert_eq!(service.decider, balancer);
        let schedule = TrialSchedule::new(balancing, &trial, plan.time_scale);
        for (is_open, name) in [(true, "service"), (false, "rehearsal")] {
            let listed = instances(&schedule, &[1], &nodes(), is_open);
            let file = json!({"apiVersion": "longhaul/v1", "instances": listed});
            let listed = parse_instances("i", &file.to_string()).expect("instances");
            let [item] = &listed[..] else {
                panic!("{file}")
            };
            assert_eq!((item.name.as_str(), item.service.as_str()), ("i2", name));
            assert!(item.probe.is_some());
        }
    }
}

#[test]
fn request_records_are_validated_and_time_scale_is_undone() {
    let plan = plan();
    let (_, _, schedule) = trial(&plan);
    let head =
        "client,intended_ms,lateness_ms,latency_ms,outcome,status,good,instance,processing_ms\n";
    let read = |line: &str| {
        let records = parse_records(plan.time_scale, &format!("{head}{line}\n"))?;
        requests(
            &schedule,
            records.into_iter().map(|item| (2, item)).collect(),
        )
    };
    let request = &read("1,1000.5,4,80,ok,200,true,i2,20").expect("a record")[0];
    assert_eq!(request.client, schedule.members[2][1]);
    assert_eq!(request.instance, Some(1));
    let record = &request.record;
    assert_eq!(record.intended, Moment::START + Span::from_micros(250_125));
    assert_eq!(record.departure(), Some(Span::from_millis(1)));
    assert_eq!(record.latency, Span::from_millis(20));
    assert_eq!(record.processing, Some(Span::from_millis(5)));
    let lost = &read("0,1,0,4000,not sent,504,false,,").expect("a record")[0];
    assert_eq!((lost.instance, lost.record.processing), (None, None));
    assert_eq!(lost.record.departure(), None);
    for line in [
        "99,1,0,1,ok,200,true,i1,1",
        "0,-1,0,1,ok,200,true,i1,1",
        "0,x,0,1,ok,200,true,i1,1",
    ] {
        assert!(read(line).is_err(), "{line}");
    }
}
