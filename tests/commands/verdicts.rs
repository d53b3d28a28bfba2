//! Tests of verdicts and comparisons, on runs whose results are edited.

use std::fs;

use crate::program::expect_exit;
use serde_json::{Value, json};
use tempfile::TempDir;

const PLAN: &str = "apiVersion: longhaul/v1
name: edited
question: Is it so?
testbed: simulation
repetitions: 4
topologies: [{uniform: {nodes: 2, delay: 5ms}}]
strategies: [{name: a, policy: round-robin}, {name: b, policy: round-robin}]
balancing:
  duration: 1s
  service: {time: {exponential: 2ms}}
  instances: {on: [n1]}
  clients: {each: 1, rate: 10/s, arrivals: poisson}
  qos: {within: 80ms, atLeast: 90%, window: 1s}
";
const SWEEP: &str = "sweep: [{label: rate, vary: balancing.clients.rate, over: [20/s]}]\n";

struct Run(TempDir);

impl Run {
    fn planned(more: &str) -> Self {
        let run = Self(tempfile::tempdir().unwrap());
        fs::write(run.0.path().join("plan.yaml"), format!("{PLAN}{more}")).unwrap();
        run
    }

    fn new(more: &str) -> Self {
        let run = Self::planned(more);
        run.longhaul("run plan.yaml --shard 1/1 --output run", 0);
        run
    }

    #[track_caller]
    fn longhaul(&self, line: &str, code: i32) -> String {
        expect_exit(self.0.path(), line, code)
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.0.path().join(file)).unwrap()
    }

    /// Replaces a metric in the first repetitions. NaN is no value.
    fn set(&self, point: usize, strategy: usize, metric: &str, values: &[f64]) {
        self.set_on(0, point, strategy, metric, values);
    }

    fn set_on(&self, topology: usize, point: usize, strategy: usize, metric: &str, values: &[f64]) {
        for (repetition, value) in values.iter().enumerate() {
            let file =
                format!("run/trials/p{point}-t{topology}-r{repetition}-s{strategy}/trial.json");
            let mut trial: Value = serde_json::from_str(&self.read(&file)).unwrap();
            trial["metrics"][metric] = json!(value);
            fs::write(self.0.path().join(file), trial.to_string()).unwrap();
        }
    }

    /// Gives each trial of the first strategy a table.
    fn add_table(&self, name: &str, text: &str) {
        for repetition in 0..4 {
            let folder = format!("run/trials/p0-t0-r{repetition}-s0");
            let file = format!("{folder}/trial.json");
            let mut trial: Value = serde_json::from_str(&self.read(&file)).unwrap();
            trial["tables"].as_array_mut().unwrap().push(json!(name));
            fs::write(self.0.path().join(file), trial.to_string()).unwrap();
            fs::write(self.0.path().join(format!("{folder}/{name}.csv")), text).unwrap();
        }
    }

    /// Asserts that the row of a claim on the page of claims has these texts.
    #[track_caller]
    fn assert_claim(&self, says: &str, texts: &[&str]) {
        let page = self.longhaul("claims run", 0);
        let rows: String = page.lines().filter(|line| line.contains(says)).collect();
        assert_has(&rows, texts);
    }

    fn fail(&self, trial: &str) {
        fs::remove_dir_all(self.0.path().join("run/trials").join(trial)).unwrap();
        let folder = self.0.path().join("run/failed").join(trial);
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join("failure.txt"), "crashed").unwrap();
    }
}

#[track_caller]
fn assert_has(printed: &str, texts: &[&str]) {
    for text in texts {
        assert!(printed.contains(text), "no `{text}` in:\n{printed}");
    }
}

#[test]
fn failed_and_empty_trials_are_shown_and_prevent_a_verdict() {
    let run = Run::new(&format!(
        "{SWEEP}figures: [{{x: strategy, y: p99}}]
claims:
  - {{id: A, says: here, metric: p99, of: a, atMost: 9s}}
  - {{id: B, says: elsewhere, metric: p50, of: b, atMost: 9s}}
  - {{id: C, says: whole, metric: p99, of: b, atMost: 9s}}
  - {{says: digits, metric: p99, of: a, over: b, about: 1.2}}
"
    ));
    run.set(0, 0, "p99", &[f64::NAN]);
    run.fail("p0-t0-r3-s0");
    run.set(1, 1, "p50", &[f64::NAN]);
    run.set(1, 0, "failures", &[0.6; 4]);
    let printed = run.longhaul("report run", 0);
    assert_has(
        &printed,
        &[
            "? unclear: A",
            "? unclear: B",
            "✓ held: C",
            "warning: a: 1 of 8 trials failed",
            "1.08 to 1.32 times",
        ],
    );
    for text in [
        printed,
        run.read("run/report.html"),
        run.longhaul("claims run", 0),
    ] {
        assert_has(
            &text,
            &[
                "1 of 4 trials failed, 1 of 4 trials had no value",
                "moderate skew",
            ],
        );
    }
    let verdicts: Value = serde_json::from_str(&run.read("run/verdicts.json")).unwrap();
    assert_eq!(
        verdicts["claims"][0]["trials"],
        json!({"planned": 8, "failed": 1, "retried": 0, "empty": 1, "notRun": 0, "invalid": 4})
    );
    assert_eq!(verdicts["claims"][2]["assumes"], json!(["moderateSkew"]));
    let figure = run.read("run/figures/p99.svg");
    assert_has(
        &figure,
        &["60 % unanswered", ">invalid mean<", "class=\"invalid\""],
    );
    assert!(
        !figure
            .lines()
            .any(|line| line.contains("class=\"line\"") && line.contains('L')),
        "categories are joined"
    );
}

#[test]
fn retries_do_not_hide_a_failure() {
    let run = Run::new(&format!(
        "{SWEEP}claims: [{{id: A, says: so, metric: p99, of: a, atMost: 9s}}]"
    ));
    run.longhaul("merge run --output clean", 0);
    assert_has(&run.longhaul("claims clean", 0), &["✓ held"]);
    run.fail("p1-t0-r3-s0");
    run.longhaul("merge run clean --output first", 0);
    run.longhaul("merge clean run --output second", 0);
    // A new first value renumbers the point that has failed.
    let grown = run.read("plan.yaml").replace("[20/s]", "[15/s, 20/s]");
    fs::write(run.0.path().join("plan.yaml"), grown).unwrap();
    run.longhaul("run plan.yaml --shard 1/1 --output run --resume", 0);
    for (name, trials) in [("first", 8), ("second", 8), ("run", 12)] {
        let note = format!("1 of {trials} trials succeeded only when run again");
        assert_has(
            &run.longhaul(&format!("claims {name}"), 0),
            &["✓ held", &note],
        );
    }
    assert_eq!(
        run.read("run/trials/p2-t0-r3-s0/earlier-failure.txt"),
        "crashed"
    );
}

#[test]
fn advised_repetitions_decide_a_share() {
    let run = Run::new("claims: [{id: A, says: so, metric: clientsOk, of: a, atLeast: 90%}]");
    assert_has(
        &run.longhaul("claims run", 0),
        &["? unclear", "needs about 41 repetitions"],
    );
    for (repetitions, verdict) in [(40, "? unclear"), (41, "✓ held")] {
        run.longhaul(
            &format!("run plan.yaml --shard 1/1 --output run --resume --repetitions {repetitions}"),
            0,
        );
        assert_has(&run.longhaul("claims run", 0), &[verdict]);
    }
}

#[test]
fn better_results_exceed_a_published_figure() {
    // `a` takes 80 ms as written and 50 ms in the sweep; `b` takes 100 ms.
    let cases = [
        ("of: a, about: 200ms", "↑ exceeded"),
        ("of: a, about: 200ms, exceeded: never", "✗ not held"),
        ("of: a, about: 20ms", "✗ not held"),
        ("of: a, about: 20ms, exceeded: above", "↑ exceeded"),
        ("of: a, atLeast: 200ms", "✗ not held"),
        ("of: a, over: b, about: 0.7, at: {rate: 20/s}", "↑ exceeded"),
        ("of: b, over: a, about: 1.5, at: {rate: 20/s}", "✗ not held"),
        ("of: b, over: a, about: 1.1, exceeded: above", "↑ exceeded"),
        ("of: b, above: a, about: 5ms", "✗ not held"),
        ("of: b, over: a, about: 1.5, at: everywhere", "± depends"),
        ("of: a, below: b, about: 5ms", "↑ exceeded"),
        ("of: a, above: b, about: 5ms", "✗ not held"),
        ("of: a, over: b, upTo: 0.877", "↑ exceeded"),
        ("of: a, over: b, upTo: 0.5", "✓ held"),
        ("of: a, over: b, upTo: 0.3", "✗ not held"),
        (
            "of: b, over: b, upTo: 0.95, assume: deterministic",
            "✗ not held",
        ),
    ];
    let claims = cases.map(|(claim, _)| format!("{{id: A, says: '{claim}', source: {{paper: P}}, ours: [the load], metric: p50, {claim}}}"));
    let run = Run::new(&format!("{SWEEP}claims: [{}]", claims.join(", ")));
    for (point, strategy, mean) in [(0, 0, 80.0), (1, 0, 50.0), (0, 1, 100.0), (1, 1, 100.0)] {
        let noise = mean * mean / 1e5;
        run.set(
            point,
            strategy,
            "p50",
            &[mean - noise, mean, mean, mean + noise],
        );
    }
    let page = run.longhaul("claims run", 0);
    for (claim, verdict) in cases {
        assert_has(&page, &[&format!("| {claim} | {verdict} |")]);
    }
    assert_has(&page, &["constants ourselves:\n\n- the load (A)\n\n"]);
}

#[test]
fn meaningless_fields_of_claims_are_refused() {
    for (fields, message) in [
        ("upTo: 5ms", "use `atMost`"),
        ("over: b, upTo: 2, atLeast: 1", "`upTo` sets both bounds"),
        ("above: b, exceeded: above", "claims with `about`"),
        ("atMost: 5ms, assume: moderateSkew", "deterministic"),
    ] {
        let run = Run::planned(&format!(
            "claims: [{{says: so, metric: p50, of: a, {fields}}}]"
        ));
        assert_has(&run.longhaul("plan check plan.yaml", 2), &[message]);
    }
}

#[test]
fn compare_checks_every_metric_and_draws_many_rows() {
    let run = Run::new(&SWEEP.replace("20/s", "20/s, 21/s, 22/s, 23/s"));
    run.longhaul("run plan.yaml --shard 1/1 --output before", 0);
    assert_has(
        &run.longhaul("compare before run --tolerance 1ms", 0),
        &["same", "the tolerance is 0 for"],
    );
    run.longhaul("run plan.yaml --seed 2 --shard 1/1 --output other", 0);
    for (option, change) in [("", "unclear"), (" --assume deterministic", "same")] {
        assert_has(
            &run.longhaul(&format!("compare other run --metric failures{option}"), 0),
            &[change],
        );
    }
    run.set(4, 1, "failures", &[1.0; 4]);
    run.longhaul("compare before run --tolerance 5% --plot c.svg", 1);
    assert_has(
        &run.read("c.svg"),
        &[">REGRESSION<", "tolerance", "the worst 120 of"],
    );
    run.fail("p0-t0-r0-s0");
    assert_has(
        &run.longhaul("compare before run --metric p50 --tolerance 5%", 1),
        &["MISSING", "after: 1 of 4 trials failed"],
    );
}

#[test]
fn latency_without_its_unanswered_requests_wins_nothing() {
    let run = Run::new("claims: [{says: fast, metric: p99, of: a, below: b, assume: normal}]\n");
    run.set(0, 0, "p99", &[10.0, 10.1, 10.2, 10.3]);
    run.set(0, 1, "p99", &[50.0, 50.2, 50.1, 50.4]);
    let printed = run.longhaul("report run --output valid", 0);
    assert_has(&printed, &["✓ held"]);
    assert!(!printed.contains("cannot rule out"), "{printed}");
    assert_has(
        &run.read("valid/report.html"),
        &["4 trials cannot rule out an outcome that occurs in 53\u{a0}% of all trials"],
    );
    assert_has(&run.read("valid/tables/claimed.tex"), &["textbf"]);
    run.longhaul("merge run --output before", 0);

    run.set(0, 0, "failures", &[0.2; 4]);
    assert_has(
        &run.longhaul("report run", 0),
        &[
            "? unclear",
            "a: 20 % unanswered",
            "a claim on `failures`",
            "; 20 % unanswered  ",
        ],
    );
    assert_has(
        &run.read("run/metrics.csv"),
        &[",a,p99,10,ms,20 % unanswered\n", ",b,p99,50,ms,\n"],
    );
    assert_has(&run.read("run/tables/claims.tex"), &["unanswered"]);
    assert!(!run.read("run/tables/claimed.tex").contains("textbf"));
    assert_has(
        &run.longhaul("compare before run --metric p99 --tolerance 5%", 1),
        &["MISSING"],
    );

    // An invalid baseline compares with nothing, but must not hide further losses.
    run.longhaul("merge run --output lossy", 0);
    let compare = "compare lossy run --metric p99 --tolerance 5%";
    assert_has(
        &run.longhaul(compare, 0),
        &["no number of repetitions", "not comparable: 1"],
    );
    run.set(0, 0, "failures", &[0.4; 4]);
    assert_has(&run.longhaul(compare, 1), &["MISSING"]);

    // The export follows the mean, which one slightly lossy trial leaves valid.
    run.set(0, 0, "failures", &[0.02, 0.0, 0.0, 0.0]);
    assert_has(&run.longhaul("report run", 0), &["✓ held"]);
    assert!(!run.read("run/metrics.csv").contains("% unanswered"));
}

#[test]
fn tables_and_figures_show_the_trials_and_verdicts_an_interval() {
    let run = Run::new(
        "claims: [{says: fast, metric: p99, of: a, atMost: 1s, assume: normal}]
figures: [{x: strategy, y: p99}, {name: asked, x: strategy, y: p99, intervals: true}]
",
    );
    run.set(0, 0, "p99", &[40.0, 43.0, 44.0, 47.0]);
    assert_has(
        &run.longhaul("report run -v", 0),
        &["43.5 (40.0–47.0)", "43.5 ± 4.6 ms"],
    );
    for (name, dots, text) in [
        ("p99", 8, "maximum"),
        ("claim-1", 4, "(40.0–47.0)"),
        ("asked", 0, "95 % interval"),
    ] {
        let figure = run.read(&format!("run/figures/{name}.svg"));
        assert_eq!(figure.matches("class=\"dot\"").count(), dots, "{name}");
        assert_has(&figure, &[text]);
        assert!(!figure.contains("invalid"), "{name}");
    }
}

#[test]
fn verdict_names_a_point_that_points_the_other_way() {
    let run = Run::new(&format!(
        "{SWEEP}claims: [{{says: fast, metric: p99, of: a, atMost: 20ms}}]\n"
    ));
    run.set(0, 0, "p99", &[10.0, 10.1, 10.2, 10.3]);
    run.set(1, 0, "p99", &[21.0, 30.0, 60.0, 25.0]);
    assert_has(
        &run.longhaul("report run", 0),
        &[
            "✓ held",
            "unclear at rate 20/s, where the result points the other way",
        ],
    );
    let verdicts: Value = serde_json::from_str(&run.read("run/verdicts.json")).unwrap();
    let point = &verdicts["claims"][0]["points"][1];
    assert_eq!(
        (&point["value"], &point["reversed"]),
        (&json!(34.0), &json!(true))
    );
}

#[test]
fn replayed_run_is_the_same_in_every_metric() {
    let run = Run::new("");
    run.longhaul("run plan.yaml --shard 1/1 --output again", 0);
    let printed = run.longhaul("compare run again --metric clientsOk --tolerance 5%", 0);
    assert_has(&printed, &["same"]);
    assert!(!printed.contains("  unclear"), "{printed}");
}

#[test]
fn placements_are_judged_only_if_feasible_complete_and_measured() {
    const ONE_NODE: &str = "import json, sys
sys.stdin.readline()
print(json.dumps({'ready': True}), flush=True)
for line in sys.stdin:
    print(json.dumps({'placement': dict.fromkeys(json.loads(line)['services'], 'n1')}), flush=True)
";
    const PLACEMENT: &str = "apiVersion: longhaul/v1
name: placed
question: Is it so?
redraw: false
testbed: simulation
repetitions: 3
topologies: [{random: {nodes: 4, base: 1ms, addition: 20ms}}]
strategies:
  - {name: TraDE, policy: pga}
  - {name: one node, program: [python3, one.py]}
placement:
  services: {generated: {services: 8, callers: 2, kilobytes: 100, cpu: 400}}
  nodes: {slack: 1.5}
claims:
  - {says: near the best, metric: ratio, of: TraDE, atMost: 1.05, assume: deterministic}
  - {says: cheap, metric: cost, of: one node, atMost: 1, assume: deterministic}
  - {says: quick, metric: processorTime, of: one node, atMost: 1s, assume: normal}
";
    let run = Run::planned("");
    fs::write(run.0.path().join("plan.yaml"), PLACEMENT).unwrap();
    fs::write(run.0.path().join("one.py"), ONE_NODE).unwrap();
    assert_has(
        &run.longhaul("run plan.yaml --only TraDE --output run", 0),
        &["? unclear: near the best", "50 % of all trials missing"],
    );
    assert_has(
        &run.longhaul("run plan.yaml --output run --resume", 0),
        &[
            "✓ held: near the best",
            "? unclear: cheap",
            "100 % infeasible",
            "? unclear: quick",
            "not measured",
        ],
    );
}

#[test]
fn figures_have_limits_and_name_what_they_cut_off() {
    let run = Run::new(&format!(
        "{SWEEP}figures: [{{x: rate, y: requestsOk, yRange: [97%, 100%]}}]\n"
    ));
    run.set(1, 0, "requestsOk", &[0.5; 4]);
    run.longhaul("report run", 0);
    assert_has(&run.read("run/figures/requestsOk.svg"), &[">98", "cut off"]);
    let reversed = Run::planned("figures: [{x: strategy, y: p99, yRange: [9ms, 2ms]}]\n");
    assert_has(
        &reversed.longhaul("plan check plan.yaml", 2),
        &["yRange", "ascending"],
    );
}

#[test]
fn each_topology_is_judged() {
    let run = Run::planned("claims: [{id: speedy, says: speedy, metric: p99, of: a, below: b}]\n");
    let topologies = ["lan", "metro", "wan"]
        .map(|name| format!("{{name: {name}, uniform: {{nodes: 2, delay: 5ms}}}}"));
    let plan = run
        .read("plan.yaml")
        .replace("{uniform: {nodes: 2, delay: 5ms}}", &topologies.join(", "));
    fs::write(run.0.path().join("plan.yaml"), plan).unwrap();
    run.longhaul("run plan.yaml --shard 1/1 --output run", 0);
    for (topology, slower) in [20.0, 100.0, 900.0].into_iter().enumerate() {
        run.set_on(topology, 0, 0, "p99", &[10.0, 10.1, 10.2, 10.3]);
        run.set_on(topology, 0, 1, "p99", &[slower; 4]);
    }
    run.assert_claim("speedy", &["✓ held", "on each of the 3 topologies"]);
    run.set_on(0, 0, 1, "p99", &[10.4; 4]);
    run.assert_claim("speedy", &["? unclear", "repetitions or about"]);
    run.set_on(0, 0, 1, "p99", &[4.0; 4]);
    run.assert_claim("speedy", &["± depends", "not held on lan", "; held on wan"]);
}

#[test]
fn invariant_needs_every_trial_and_names_violations() {
    let run = Run::planned(
        "claims:
  - {id: capped, says: capped, metric: p99, of: a, atMost: 20ms, invariant: true}
  - {id: speedy, says: speedy, metric: p99, of: a, below: b, invariant: true}
",
    );
    run.longhaul("run plan.yaml --shard 1/1 --output run", 1);
    run.set(0, 0, "p99", &[20.0; 4]);
    run.set(0, 1, "p99", &[21.0, 21.0, 20.0, 90.0]);
    run.assert_claim(
        "capped",
        &["✓ held", "always 20.0 ms; 0 violations in 4 trials"],
    );
    run.assert_claim(
        "speedy",
        &[
            "✗ not held",
            "difference from",
            "1 violation in 4 trials: p0-t0-r2-s0",
        ],
    );
    run.set(0, 0, "p99", &[f64::NAN]);
    run.assert_claim("capped", &["? unclear", "1 of 4 trials had no value"]);
    run.set(0, 0, "p99", &[20.0]);
    run.fail("p0-t0-r3-s0");
    run.assert_claim("capped", &["? unclear", "0 violations in 3 trials"]);
    run.set(0, 0, "p99", &[25.0]);
    run.assert_claim("capped", &["✗ not held", "p0-t0-r0-s0"]);
    assert_has(
        &run.longhaul("plan check plan.yaml --set claims.0.assume=normal", 2),
        &["remove `assume` or `invariant`"],
    );
}

#[test]
fn only_a_violated_invariant_fails_the_run() {
    let run = Run::planned(
        "claims: [{says: instant, metric: p99, of: a, atMost: 1ms, invariant: true}]\n",
    );
    for line in [
        "run plan.yaml --output whole",
        "run plan.yaml --output whole --resume",
        "run plan.yaml --output decided --until-decided 8",
        "run plan.yaml --output one --trial p0-t0-r0-s0",
        "run plan.yaml --output first --shard 1/2",
        "merge whole first --output merged",
    ] {
        let printed = run.longhaul(&format!("{line} --quiet"), 1);
        assert_has(
            &printed,
            &["FAIL: the invariant “instant” is violated", "p0-t0-r"],
        );
    }

    run.longhaul("report whole", 0);
    run.longhaul("run plan.yaml --output other --only b", 0);
    run.longhaul("run plan.yaml --output empty --shard 99/99", 0);
    let line = "run plan.yaml --output mean --set claims.0.invariant=false";
    assert_has(&run.longhaul(line, 0), &["✗ not held: instant"]);
}

#[test]
fn undecidable_claims_are_noted_before_the_run() {
    let run = Run::planned(
        "claims:
  - {says: share, metric: requestsOk, of: a, atLeast: 90%}
  - {says: exact, metric: p99, of: a, between: [5ms, 5ms]}
  - {says: fine, metric: requestsOk, of: a, atLeast: 90%, assume: normal}
  - {says: fine, metric: failures, of: a, atMost: 0, invariant: true}
  - {says: fine, metric: p99, of: a, below: b}
",
    );
    for line in [
        "plan check plan.yaml",
        "run plan.yaml --shard 1/1 --output run",
    ] {
        let printed = run.longhaul(line, 0);
        assert_has(
            &printed,
            &[
                "“share” cannot",
                "at least 41 repetitions",
                "“exact” cannot",
                "at least 72 repetitions",
            ],
        );
        assert!(!printed.contains("“fine”"), "{printed}");
    }
}

#[test]
fn overload_withdraws_only_verdicts_that_it_could_change() {
    let run = Run::new(
        "claims:
  - {id: lenient, says: lenient, metric: requestsOk, of: a, atLeast: 90%, assume: normal}
  - {id: demanding, says: demanding, metric: requestsOk, of: a, atLeast: 99%, assume: normal}
",
    );
    run.set(0, 0, "requestsOk", &[0.97; 4]);
    let overloaded = &["? unclear", "machine overloaded"][..];
    for (row, lenient, demanding) in [
        ("requests_late,5", &["✓ held"][..], &["✗ not held"][..]),
        ("requests_late,30", &["✓ held"][..], overloaded),
        ("requests_late,300", overloaded, overloaded),
        ("overload_late_packets,300", overloaded, overloaded),
        ("overload_lost_packets,30", overloaded, overloaded),
    ] {
        let table = format!("what,value\nrequests,1000\npackets_delayed,1000\n{row}\n");
        run.add_table("conduct", &table);
        run.assert_claim("lenient", lenient);
        run.assert_claim("demanding", demanding);
    }
}

#[test]
fn excluded_rows_are_counted_in_the_verdict_and_the_table() {
    let run = Run::new("claims: [{id: capped, says: capped, metric: p99, of: a, atMost: 9s}]\n");
    run.add_table("excluded-rows", "metric,rows,excluded\np99,100,79\n");
    run.longhaul("report run", 0);
    for file in ["run/verdicts.json", "run/tables/results.tex"] {
        assert_has(&run.read(file), &["316 of 400 rows excluded"]);
    }
}
