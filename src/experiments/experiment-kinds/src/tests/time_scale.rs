//! Tests of plans that run slower than real time.

use std::path::Path;
use std::time::Duration;

use longhaul_core::units::Span;
use longhaul_experiment::execute::{about, estimate};
use longhaul_experiment::kind_traits::Trial;
use longhaul_experiment::time_scale::TimeScale;
use longhaul_experiment::trials::Plan;
use longhaul_policies::parameters::{Given, Parameters, Value};

use crate::policies;

#[test]
fn estimate_is_trial_time_plus_overhead() {
    let text = "apiVersion: longhaul/v1\nname: it\nquestion: what\ntestbed: lab\ntimeScale: 0.25\nrepetitions: 3\n\
                topologies: [{random: {nodes: 4, base: 5ms, addition: 20ms}, seed: 1}]\n\
                strategies: [{policy: round-robin}, {policy: qedgeproxy}]\nbalancing:\n  duration: 20s\n\
                \x20 service: {time: {fixed: 5ms}}\n  instances: {on: [n1]}\n\
                \x20 clients: {each: 2, rate: 10/s, arrivals: fixed}\n  qos: {within: 80ms, atLeast: 90%, window: 10s}\n";
    let plan =
        Plan::load(Path::new("plan.yaml"), |_| Ok(text.as_bytes().to_vec())).expect("a plan");
    let trials: Vec<Trial> = plan.trials().collect();
    // 2 strategies × 3 repetitions × 20 s, stretched by a factor of four.
    let min = Duration::from_secs(480);
    let estimate = estimate(&plan, &trials);
    assert!(
        (min..min + Duration::from_secs(40)).contains(&estimate),
        "{estimate:?}"
    );
    assert_eq!(
        [about(estimate), about(Duration::from_millis(300))],
        ["about 8 min", "about 1 s"]
    );
}

#[test]
fn only_duration_parameters_are_scaled() {
    let quarter = TimeScale::new(0.25).expect("a scale");
    let [short, long] = [80, 320].map(Span::from_millis);
    assert_eq!(quarter.on_testbed(short), long);
    assert_eq!(quarter.in_plan(long), short);
    let policy = policies()
        .into_iter()
        .find(|policy| policy.name == "qedgeproxy")
        .expect("is there");
    let defaults = Parameters::new(policy.name, policy.parameters, &Given::new());
    let plan = defaults.expect("defaults");
    let live = quarter.parameters_on_testbed(policy, &plan);
    for ((name, plan), (_, live)) in plan.iter().zip(live.expect("within bounds").iter()) {
        match (plan, live) {
            (Value::Time(plan), Value::Time(live)) => {
                assert_eq!(live, quarter.on_testbed(plan), "{name}");
            }
            (plan, live) => assert_eq!(plan, live, "{name}"),
        }
    }
    // At this scale, ten seconds of plan time take hours.
    let slow = TimeScale::new(0.001).expect("a scale");
    let refused = slow
        .parameters_on_testbed(policy, &plan)
        .expect_err("too long")
        .to_string();
    assert!(refused.contains("invalid value"), "{refused}");
}
