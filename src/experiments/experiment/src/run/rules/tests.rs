//! Tests that each error affects a plan that shows it, and spares a similar one.

use super::*;
use crate::plan::kind_section::parse;

/// Returns the errors of a run with these rules, on `testbed`.
fn errors(rules: u32, testbed: &str, plan: &str) -> String {
    let description = RunDescription {
        rules: Rules(rules),
        testbed: testbed.to_owned(),
        ..RunDescription::default()
    };
    let plan = StoredPlan {
        description: &description,
        points: vec![parse(format!("{{{plan}}}").as_bytes()).expect("a plan")],
        files: Vec::new(),
        has_netem: false,
        has_unterminated_results: false,
    };
    KnownErrors::in_plan(&plan).to_string()
}

#[test]
fn corrections_are_in_order_and_leave_out_no_number() {
    for [first, second] in CORRECTIONS.array_windows() {
        assert!(
            (0..=1).contains(&(second.rules.0 - first.rules.0)),
            "{second:?}"
        );
    }
}

/// The rules, a part of the error, the plan, and the replacement that spares it.
const AFFECTED: &[(u32, &str, &str, [&str; 2])] = &[
    (
        1,
        "same instance",
        "strategies: [{policy: least-outstanding}]",
        ["least-outstanding", "proximity"],
    ),
    (
        2,
        "cooldown",
        "strategies: [{policy: qedgeproxy}], timeline: [{do: {remove: i1}}]",
        ["remove", "fail"],
    ),
    (
        3,
        "failed no trial",
        "programs: {start: [db]}",
        ["start", "load"],
    ),
    (
        4,
        "one draw",
        "balancing: {instances: {kCenter: {first: random}}}",
        ["random", "n1"],
    ),
    (
        4,
        "one draw",
        "timeline: [{do: {join: {nodes: 2}}}]",
        ["timeline", "redraw: false, timeline"],
    ),
    (
        4,
        "one draw",
        "timeline: [{do: {link: {between: random}}}]",
        ["random", "[a, b]"],
    ),
    (
        4,
        "stale reads",
        "programs: {check: [linearizable]}",
        ["linearizable", "./check"],
    ),
    (
        5,
        "order of services",
        "placement: {}",
        ["placement", "redraw: false, placement"],
    ),
    (
        5,
        "`scale`",
        "topologies: [{scale: 2}], timeline: [{do: {matrix: a.csv}}]",
        ["2", "1"],
    ),
    (
        5,
        "whole segments",
        "timeline: [{do: {link: {loss: 1%}}}]",
        ["1%", "1%, perPacket: false"],
    ),
    (
        5,
        "whole segments",
        "timeline: [{do: {link: {loss: 1%}}}]",
        ["1%", "100%"],
    ),
    (
        6,
        "DREAMS",
        "strategies: [{policy: dreams}], timeline: [{do: {cut: a}}]",
        ["cut", "link"],
    ),
    (
        6,
        "without sizes",
        "rescheduling: {application: {requests: {get: {to: a, then: [{to: b}]}}}}",
        ["to: b", "to: b, requestBytes: 9"],
    ),
    (
        7,
        "`anew`",
        "placement: {}, strategies: [{policy: ilp}]",
        ["ilp", "ilp, parameters: {anew: false}"],
    ),
    (
        7,
        "`anew`",
        "placement: {}, strategies: [{policy: ilp}]",
        ["{}", "{start: nowhere}"],
    ),
    (
        7,
        "timeouts",
        "rescheduling: {application: a.yaml}",
        ["a.yaml", "{manifests: a}"],
    ),
    (
        7,
        "`within`",
        "chains: {}, strategies: [{parameters: {solver: milp}}]",
        ["milp", "assumed"],
    ),
    (
        8,
        "correlation",
        "topologies: [{loss: 5%, lossCorrelation: 25%}]",
        ["lossCorrelation", "jitter"],
    ),
    (
        8,
        "moved pinned",
        "placement: {services: [{pinned: true}]}",
        ["true", "false"],
    ),
    (8, "host of another", "testbed: hosts", ["hosts", "lab"]),
];

#[test]
fn errors_affect_only_the_plans_that_show_them() {
    for &(rules, error, plan, [from, to]) in AFFECTED {
        assert!(errors(rules, "lab", plan).contains(error), "{plan}");
        assert!(!errors(rules + 1, "lab", plan).contains(error), "{plan}");
        let spared = plan.replace(from, to);
        assert!(!errors(rules, "lab", &spared).contains(error), "{spared}");
    }
}

#[test]
fn errors_of_packets_spare_simulations() {
    let plan = "timeline: [{do: {link: {loss: 1%, rate: 1mbit}}}]";
    assert_ne!(errors(3, "lab", plan), "");
    assert_eq!(errors(3, "simulation", plan), "");
}
