//! Tests of the fields that plans share with commands, and of the paths of sweeps and overrides.
#![allow(clippy::unwrap_used)]

use std::path::Path;

use longhaul_experiment::kind_traits::TrialClockReading;
use longhaul_experiment::plan::PlanOverride;
use longhaul_experiment::trials::Plan;

const HEAD: &str = "apiVersion: longhaul/v1\nname: it\nquestion: what\ntestbed: simulation\n\
                    topologies: [{name: one, matrix: net.csv}]\n";

const BALANCING: &str = "strategies: [{name: s, policy: qedgeproxy}]
balancing:
  duration: 3s
  warmUp: 1s
  service: {time: {fixed: 2ms}}
  instances: {on: [n1]}
  clients: {on: [n2], each: 1, rate: 5/s, arrivals: fixed}
  qos: {within: 500ms, atLeast: 90%, window: 1s}
";

const DOMAINS: &str = "strategies: [{policy: dreams}]
domains: {application: {generated: {each: 3, links: 2}}, duration: 5s, propose: {every: 2s, timeout: 1s}}
";

const PROGRAMS: &str = "strategies: [{name: s}]
programs: {duration: 5s, start: [{name: db, run: sleep 9}]}
";

const TWO: &str =
    "topologies=[{name: one, matrix: net.csv}, {name: far, matrix: net.csv, scale: 3}]";
const LAB: &str = "testbed=lab";

fn try_load(body: &str, settings: &[&str]) -> Result<Plan, String> {
    let text = format!("{HEAD}{body}");
    let overrides: Vec<PlanOverride> = settings.iter().map(|text| text.parse().unwrap()).collect();
    Plan::load_with(Path::new("plan.yaml"), &overrides, |path: &Path| {
        let content = match path.to_str().unwrap() {
            "net.csv" => "from,n1,n2\nn1,0,50\nn2,50,0\n",
            "mobile.yaml" => {
                "apiVersion: longhaul/v1\nmatrix: net.csv\nnodes: {n2: {profile: poor-wifi}}\n"
            }
            "rates.yaml" => {
                "apiVersion: longhaul/v1\nlinks: {sat: {between: [n1, n2], delay: 2ms, rate: 1mbit}}\n"
            }
            "mtu.yaml" => "apiVersion: longhaul/v1\nmatrix: net.csv\nmtu: 1400\n",
            "links.yaml" => {
                "apiVersion: longhaul/v1\nlinks: {sat: {between: [n1, n2], delay: 20ms}}\n"
            }
            _ => text.as_str(),
        };
        Ok(content.as_bytes().to_vec())
    })
    .map_err(|error| error.to_string())
}

fn load(body: &str, settings: &[&str]) -> Plan {
    try_load(body, settings).unwrap()
}

fn remarks(plan: &Plan) -> String {
    format!("{:?} {:?}", plan.notes(), plan.warnings())
}

/// Checks the median latency of each trial, in milliseconds.
fn assert_medians(plan: &Plan, expected: &[f64]) {
    assert_eq!(plan.trials().count(), expected.len());
    for (trial, expected) in plan.trials().zip(expected) {
        let result = trial
            .point
            .scenario
            .simulate(&trial, &TrialClockReading::default);
        let median = result.unwrap().outcome.metrics["p50"];
        assert!((median - expected).abs() < 3.0, "{}: {median}", trial.id);
    }
}

#[test]
fn matrix_events_are_scaled() {
    let settings = [
        TWO,
        "timeline=[{at: 0s, do: {matrix: net.csv}}]",
        "sweep=[{vary: topologies.*.add, over: [10ms]}]",
    ];
    assert_medians(&load(BALANCING, &settings), &[102.0, 302.0, 122.0, 322.0]);
}

#[test]
fn rtt_is_split_between_the_directions() {
    for setting in [
        "topologies.0={uniform: {nodes: 2, rtt: 40ms}}",
        "timeline=[{at: 0s, do: {link: {rtt: 40ms}}}]",
        "timeline=[{at: 0s, do: {link: {rtt: -60ms}}}]",
    ] {
        assert_medians(&load(BALANCING, &[setting]), &[42.0]);
    }
}

#[test]
fn profile_equals_that_of_an_impairment_file() {
    let [inline, file] = [
        "topologies.0.profile.n2=poor-wifi",
        "topologies.0={impairments: mobile.yaml}",
    ]
    .map(|setting| load(PROGRAMS, &[LAB, setting]))
    .map(|plan| plan.points[0].topologies[0].impaired.clone().unwrap());
    assert_eq!(inline.to_network(), file.to_network());
    assert_eq!(inline.matrix().delays(), file.matrix().delays());
}

#[test]
fn omitted_fields_are_added_and_mistakes_refused() {
    let plain = load(BALANCING, &[]);
    let changed = load(BALANCING, &["strategies.*.parameters.eta=0.123"]);
    assert_ne!(
        plain.points[0].strategies[0].parameters,
        changed.points[0].strategies[0].parameters
    );
    for (settings, message) in [
        (&["strategies.0.parameters.etta=0.1"][..], "etta"),
        (
            &["sweep=[{vary: topologies.*.los, over: [1%]}]"],
            "unknown field `los`",
        ),
        (&["timeline.0.at=1s"], "the plan has no `0`"),
        (
            &[
                "strategies.0={name: s, program: [own]}",
                "strategies.0.parameters.x=1",
            ],
            "the plan has no `x`",
        ),
        (&["topologies.0.profile.n3=lte"], "no node `n3`"),
        (&["topologies.0.profile=lte"], "set `testbed: lab`"),
        (&["timeline=[{at: 1s, do: {kill: i1}}]"], "use `fail`"),
        (&["timeline=[{at: 1s, do: {partition: n1}}]"], "use `cut`"),
        (
            &["timeline=[{at: 1s, do: {link: {profile: lte}}}]"],
            "`profile` belongs to",
        ),
        (
            &[
                "balancing.service.time.fixed=1ms",
                "balancing.service.time.exponential=1ms",
            ],
            "is set twice",
        ),
        (
            &["timeline=[{at: 0s, do: {link: {rtt: 4ms, delay: 1ms}}}]"],
            "remove one",
        ),
    ] {
        let error = try_load(BALANCING, settings).map(drop).unwrap_err();
        assert!(error.contains(message), "{error}");
    }
}

#[test]
fn claims_and_figures_follow_a_skipped_sweep() {
    let swept = "sweep: [{vary: topologies.0.loss, over: [1%, 2%], label: loss}]
figures: [{x: loss, y: p50}]
claims:
  - {says: all, metric: p50, of: s, atMost: 1s, at: everywhere}
  - {says: one, metric: p50, of: s, atMost: 1s, at: {loss: 2%}}
";
    let body = format!("{BALANCING}{swept}");
    assert_eq!(load(&body, &[]).claims.len(), 2);
    let plan = load(&body, &["sweep=[]"]);
    assert_eq!(plan.claims.len(), 1);
    assert!(remarks(&plan).contains("the sweep is skipped"));
}

#[test]
fn surprising_fields_get_a_remark() {
    for (body, settings, remark) in [
        (
            BALANCING,
            &[TWO, "sweep=[{vary: topologies.0.add, over: [1ms]}]"][..],
            "does not vary far",
        ),
        (
            DOMAINS,
            &[LAB, "topologies.0.loss=1%", "domains.disk=2ms"],
            "`disk` has no effect",
        ),
        (PROGRAMS, &[LAB, "topologies.0.profile=lte"], "at both ends"),
        (
            PROGRAMS,
            &[
                LAB,
                "topologies.0={impairments: links.yaml}",
                "timeline=[{at: 0s, do: {link: {delay: 50ms}}}]",
            ],
            "50ms + 20ms = 70ms",
        ),
    ] {
        let remarks = remarks(&load(body, settings));
        assert!(remarks.contains(remark), "{remarks}");
    }
    let verbs = "timeline=[{at: 1s, do: {pause: db}}, {at: 2s, do: {resume: db}}, {at: 3s, do: {restart: db}}]";
    assert_eq!(remarks(&load(PROGRAMS, &[LAB, verbs])), "[] []");
}

#[test]
fn misleading_fields_are_refused() {
    const SLOW: &str = "timeScale=0.5";
    const TIMERS: &str = "does not scale TCP's timers";
    for (body, settings, reason) in [
        (
            PROGRAMS,
            &[LAB, "timeline=[{at: 1s, do: {stop: db}}]"][..],
            "write `pause`",
        ),
        (
            PROGRAMS,
            &["testbed=hosts", "topologies.0={impairments: rates.yaml}"],
            "share the rates of links only",
        ),
        (BALANCING, &[LAB, SLOW, "topologies.0.loss=1%"], TIMERS),
        (
            BALANCING,
            &[LAB, SLOW, "sweep=[{vary: topologies.0.loss, over: [1%]}]"],
            TIMERS,
        ),
        (
            BALANCING,
            &[LAB, SLOW, "timeline=[{at: 1s, do: {cut: n1}}]"],
            TIMERS,
        ),
        (
            BALANCING,
            &[LAB, SLOW, "timeline=[{at: 1s, do: {link: {loss: 1%}}}]"],
            TIMERS,
        ),
        (
            BALANCING,
            &["topologies.0={impairments: mtu.yaml}"],
            "`mtu:` applies only",
        ),
    ] {
        let refusals = load(body, settings).refusals().concat();
        assert!(refusals.contains(reason), "{settings:?}: {refusals}");
    }
    for settings in [
        &[LAB, SLOW, "topologies.0.jitter=1ms"][..],
        &[LAB, "timeScale=1", "topologies.0.loss=1%"],
        &[LAB, "topologies.0={impairments: mtu.yaml}"],
    ] {
        assert_eq!(load(BALANCING, settings).refusals(), [""; 0]);
    }
}

#[test]
fn simulated_managers_meet_the_loss_of_their_topology() {
    let [plain, lossy] = ["topologies.0.loss=0%", "topologies.0.loss=100%"].map(|setting| {
        let plan = load(DOMAINS, &[setting]);
        let trial = plan.trials().next().unwrap();
        let result = trial
            .point
            .scenario
            .simulate(&trial, &TrialClockReading::default);
        result.unwrap().events
    });
    assert!(lossy < plain, "{lossy} of {plain} events");
}

#[test]
fn field_replaces_its_alternative() {
    let body = BALANCING.replace("fixed: 2ms", "exponential: 2ms");
    let settings = [
        "topologies.0={uniform: {nodes: 2, rtt: 40ms}}",
        "topologies.0.uniform.delay=5ms",
        "balancing.service.time.fixed=20ms",
    ];
    assert_medians(&load(&body, &settings), &[30.0]);
}
