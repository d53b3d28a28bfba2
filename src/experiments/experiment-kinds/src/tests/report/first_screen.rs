//! Tests of the answer that the terminal and the top of the page give.

use longhaul_report::plot::Picture;

use super::*;

/// A plan without a question, claims or figures. A request takes a round trip and 2 ms.
const BARE: &str = "apiVersion: longhaul/v1
name: it
testbed: simulation
strategies: [{name: only, policy: round-robin}]
balancing:
  duration: 3s
  service: {time: {fixed: 2ms}}
  instances: {on: [n1]}
  clients: {on: [n2], each: 1, rate: 5/s, arrivals: fixed}
  qos: {within: 500ms, atLeast: 90%, window: 1s}
topologies:
  - {name: lan, uniform: {nodes: 2, delay: 20ms}}
";

/// Returns the terminal's output with single spaces, and the page.
fn outputs(more: &str) -> (String, String) {
    let folder = tempfile::tempdir().expect("a folder");
    run_plan(&format!("{BARE}{more}"), usize::MAX, folder.path());
    let (directory, description) = RunDirectory::existing(folder.path()).expect("a run");
    let report = make(&directory, &description).expect("a report");
    let text = report.summary(None) + &report.closing_lines(Path::new("out"));
    let words: Vec<&str> = text.split_whitespace().collect();
    (words.join(" "), html(&report.page))
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no `{part}` in:\n{text}");
    }
}

#[test]
fn sweep_opens_with_its_grid_and_curves() {
    let (terminal, page) = outputs(
        "sweep:
  - {label: delay, vary: topologies.0.uniform.delay, over: [20ms, 70ms]}
  - {label: work, vary: balancing.service.time.fixed, over: [2ms, 4ms]}
",
    );
    let (top, rest) = page.split_once("<nav").expect("contents");
    let answer = [
        "How do the results depend on delay and work?",
        "from 42.0 ms (delay 20ms, work 2ms) to 144.0 ms (delay 70ms, work 4ms)",
        "142.0",
    ];
    assert_has(top, &answer);
    assert_has(&terminal, &answer);
    assert_has(
        &terminal,
        &[
            "work 2ms work 4ms delay 20ms 42.0 44.0 delay 70ms 142.0 144.0",
            "main figure: out/figures/lines-p90-1.svg",
        ],
    );
    assert_has(rest, &["sweep of delay", "20ms, 70ms"]);
}

#[test]
fn claimed_metric_is_shown_for_each_named_topology() {
    let (terminal, _) = outputs(
        "  - {name: wan, uniform: {nodes: 2, delay: 70ms}}
mainFigure: clients
claims: [{says: under 1 s, source: {paper: P}, metric: p50, of: only, atMost: 1s}]
",
    );
    assert_has(
        &terminal,
        &[
            "lan 42.0 wan 142.0 mean",
            "claim: under 1 s (P)",
            "main figure: out/figures/clients.svg",
        ],
    );
    assert!(!terminal.contains("paper:"), "{terminal}");
}

#[test]
fn published_result_stands_beside_the_answer() {
    let (terminal, page) = outputs(
        "claims: [{says: fast, source: {paper: P}, reported: 40 ms, metric: p50, of: only, \
         atMost: 1s}]\n",
    );
    assert_has(&terminal, &["claim: fast (P) paper: 40 ms tested as: "]);
    assert_has(&page, &["Paper: 40 ms"]);
}

#[test]
fn label_replaces_the_description_of_an_event_in_figures() {
    let event = "timeline: [{at: 1s, for: 500ms, label: LABEL, do: {link: {delay: +5ms}}}]\n";
    let (_, labelled) = outputs(&event.replace("LABEL", "slow"));
    assert_has(&labelled, &[">slow<", ">end of slow<", "at 1s: slow"]);
}

#[test]
fn unknown_main_figure_is_reported() {
    let (terminal, page) = outputs("mainFigure: client\n");
    for text in [terminal, page] {
        assert_has(
            &text,
            &["has no chart `client`; set `mainFigure` to one of"],
        );
    }
}

#[test]
fn setup_has_the_values_of_impairments() {
    let (_, page) = outputs("  - {name: lossy, uniform: {nodes: 2, delay: 5ms}, loss: 1%}\n");
    assert_has(&page, &["2 paths with loss 1%", "one-way delays of lossy"]);
}

#[test]
fn tied_extremes_are_counted() {
    let (terminal, _) = outputs(
        "sweep:
  - {label: delay, vary: topologies.0.uniform.delay, over: [20ms, 70ms]}
  - {label: target, vary: balancing.qos.within, over: [500ms, 600ms]}
",
    );
    assert_has(
        &terminal,
        &[
            "from 42.0 ms (2 of 4 cases) to 142.0 ms (2 of 4 cases)",
            "the sweep reuses ",
        ],
    );
}

#[test]
fn refuted_claim_is_named_among_many() {
    let claims = [900, 800, 700, 600, 500, 1].map(|ms| {
        format!("{{says: under {ms} ms, metric: p50, of: only, atMost: {ms}ms, invariant: true}}")
    });
    let (terminal, page) = outputs(&format!("claims: [{}]\n", claims.join(", ")));
    let (top, _) = page.split_once("<nav").expect("contents");
    assert_has(top, &["✗ not held: under 1 ms"]);
    assert_has(&terminal, &["figures/claim-1.svg"]);
}

#[test]
fn held_main_claim_hides_neither_its_deviation_nor_other_verdicts() {
    let (terminal, page) = outputs(
        "  - {name: wan, uniform: {nodes: 2, delay: 70ms}}
repetitions: 2
claims:
  - {says: fast, source: {paper: P}, deviation: our bound, metric: p50, of: only, atMost: 1s, invariant: true}
  - {says: faster, metric: p50, of: only, atMost: 100ms, assume: deterministic}
",
    );
    let (top, _) = page.split_once("<nav").expect("contents");
    assert_has(
        top,
        &[
            "Tested here as: ",
            "deviates from P: our bound",
            "Other claims: 1 depends</h3>",
        ],
    );
    assert_has(
        &terminal,
        &[
            "✗ not held on wan",
            "the others: 1 depends ± depends: faster",
        ],
    );
}

/// Returns the last line of a run's output.
fn last_line(plan: &str) -> String {
    let folder = tempfile::tempdir().expect("a folder");
    run_plan(plan, usize::MAX, folder.path());
    let (directory, description) = RunDirectory::existing(folder.path()).expect("a run");
    let report = make(&directory, &description).expect("a report");
    report.answer().pop().expect("an answer").text
}

#[test]
fn last_line_ranks_the_strategies_and_counts_the_claims() {
    let plan = BARE
        .replace("{name: only, policy: round-robin}", "{name: any, policy: round-robin}, {name: near, policy: proximity, parameters: {alpha: 1, nearest: true}}")
        .replace("on: [n1]", "on: [n1, n2]")
        + "claims: [{says: fast, metric: p90, of: any, atMost: 1s, invariant: true}]\n";
    let sweep = |delays: &str| {
        last_line(&format!(
            "{plan}sweep: [{{label: delay, vary: topologies.0.uniform.delay, over: [{delays}]}}]\n"
        ))
    };

    assert_has(
        &last_line(&plan),
        &[": near 2.", " ms, any 42.0 ms; claims: 1 held"],
    );
    assert_has(
        &sweep("20ms, 70ms"),
        &[
            " for delay 20ms: near 2.",
            "any 42.0 ms; for delay 70ms: near 2.",
        ],
    );
    assert_has(
        &sweep("20ms, 30ms, 40ms, 50ms, 70ms"),
        &[
            " in 5 cases: near 2.",
            ", any 42.0 ms to 142.0 ms; claims: 1 held",
        ],
    );
}

#[test]
fn last_line_names_the_baseline_among_many_strategies() {
    let strategies: Vec<String> = (1..=13)
        .map(|number| format!("{{name: s{number}, policy: round-robin}}"))
        .collect();
    let plan = BARE.replace("{name: only, policy: round-robin}", &strategies.join(", "))
        + "claims: [{says: faster, metric: p90, of: s1, below: s10}]
sweep: [{label: delay, vary: topologies.0.uniform.delay, over: [20ms, 70ms]}]
";
    assert_has(
        &last_line(&plan),
        &["s7 42.0 ms to 142.0 ms, 2 more, s10 42.0 ms to 142.0 ms, 2 more, s13 "],
    );
}

/// Returns the whole milliseconds that the figure of a claim `at: everywhere` shows.
fn claimed_means(sweep: &str) -> Vec<String> {
    let plan = format!(
        "{BARE}sweep: [{sweep}]
claims: [{{says: fast, metric: p50, of: only, atMost: 1s, at: everywhere}}]
"
    );
    let folder = tempfile::tempdir().expect("a folder");
    run_plan(&plan, usize::MAX, folder.path());
    let (directory, description) = RunDirectory::existing(folder.path()).expect("a run");
    let report = make(&directory, &description).expect("a report");
    let figures = report.page.figures();
    let figure = figures.iter().find(|figure| figure.name == "claim-1");

    let mut means: Vec<f64> = match &figure.expect("a figure").picture {
        Picture::Lines(chart) => {
            let points = chart.lines.iter().flat_map(|line| &line.points);
            points.map(|point| point.at.1).collect()
        }
        Picture::Bars(chart) => {
            let bars = chart.groups.iter().flat_map(|group| &group.bars);
            bars.filter_map(|bar| bar.value).collect()
        }
        other => panic!("{other:?}"),
    };
    means.retain(|mean| mean.is_finite());
    means.sort_by(f64::total_cmp);
    let mut texts: Vec<String> = means.iter().map(|mean| format!("{mean:.0}")).collect();
    texts.dedup();
    texts
}

#[test]
fn figure_of_a_claim_shows_every_judged_point() {
    let delays = "{label: delay, vary: topologies.0.uniform.delay, over: [30ms, 70ms]}";
    let work = "{label: work, vary: balancing.service.time.fixed, over: [4ms, 6ms]}";
    assert_eq!(claimed_means(delays), ["42", "62", "142"]);
    // The plan as written lies on no curve of this sweep.
    assert_eq!(
        claimed_means(&format!("{delays}, {work}")),
        ["42", "64", "66", "144", "146"]
    );
}

#[test]
fn verdict_counts_copies_of_trials_once() {
    let plan = format!(
        "{BARE}sweep: [{{vary: topologies.0.uniform.delay, over: [20ms, 70ms]}}]
claims: [{{says: fast, metric: p50, of: only, atMost: 1s, at: everywhere}}]
"
    );
    let folder = tempfile::tempdir().expect("a folder");
    run_plan(&plan, usize::MAX, folder.path());
    let (judged, ..) = compose(folder.path());
    assert_eq!(judged[0].trials.planned, 2);
}

#[test]
fn cell_has_the_mean_and_range_of_trials_in_two_groups() {
    let plan = include_str!("../../balancing/template.yaml");
    let folder = tempfile::tempdir().expect("a folder");
    run_plan(plan, usize::MAX, folder.path());
    let (_, summary, _) = compose(folder.path());
    // Seven trials have 100 %, and one has 50 %.
    assert_has(&summary, &["93.8 (50.0–100.0)"]);
}

#[test]
fn copies_of_trials_are_not_counted() {
    let (terminal, _) =
        outputs("sweep: [{vary: topologies.0.uniform.delay, over: [20ms, 70ms]}]\n");
    assert_has(&terminal, &["it (2 of 2 trials)"]);
}

#[test]
fn claim_that_nothing_could_violate_is_unclear() {
    let domains = "apiVersion: longhaul/v1
name: it
testbed: simulation
topologies: [{uniform: {nodes: 3, delay: 5ms}}]
strategies: [{policy: dreams}]
claims: [{says: no decision is lost, metric: lost, of: dreams, atMost: 0, invariant: true}]
domains:
  application: {generated: {each: 4, links: 2}}
  duration: 10s
  propose: {every: 1s, timeout: 1s}
";
    let placement = "apiVersion: longhaul/v1
name: it
testbed: simulation
topologies: [{uniform: {nodes: 3, delay: 5ms}}]
strategies: [{policy: stay}]
claims: [{says: optimal, metric: ratio, of: stay, atMost: 1.05, invariant: true}]
placement:
  services: {generated: {services: 5, callers: 2, kilobytes: 10, cpu: 100}}
  nodes: {slack: 2}
";
    for (plan, verdict) in [
        (domains.to_owned(), "1 held"),
        (
            format!("{domains}  limits: [{{least: 4, most: 4}}]\n"),
            "1 unclear",
        ),
        (placement.to_owned(), "1 held"),
        (placement.replace("delay: 5ms", "delay: 0ms"), "1 unclear"),
    ] {
        assert_has(&last_line(&plan), &[verdict]);
    }
}

/// A plan without claims, in which the trigger never fires.
const RESCHEDULING: &str = "apiVersion: longhaul/v1
name: it
testbed: simulation
topologies: [{uniform: {nodes: 2, delay: 50ms}}]
strategies: [{policy: stay}, {policy: pga}]
rescheduling:
  application:
    services: [{name: a, cpu: 1, memory: 1}, {name: b, cpu: 1, memory: 1}]
    requests: {get: {to: a, then: [{to: b}]}}
  nodes: {cpu: 1000, memory: 10}
  start: spread
  service: {time: {fixed: 2ms}}
  duration: 6s
  load: {rate: 5/s}
  trigger: {every: 2s, window: 2s, target: 1s, coolDown: 2s}
";

#[test]
fn policy_that_moved_nothing_is_named() {
    for (target, is_named) in [("target: 1s", true), ("target: 10ms", false)] {
        let folder = tempfile::tempdir().expect("a folder");
        run_plan(
            &RESCHEDULING.replace("target: 1s", target),
            usize::MAX,
            folder.path(),
        );
        let (_, summary, page) = compose(folder.path());
        assert_eq!(
            summary.contains("warning: pga moved no service"),
            is_named,
            "{summary}"
        );
        assert_eq!(page.contains("pga moved no service"), is_named);
    }
}

#[test]
fn unanswered_requests_are_the_answer() {
    let line = last_line(&format!("{RESCHEDULING}  timeout: 1ms\n"));
    assert_has(&line, &["mean response time: stay (", "100 % unanswered"]);
}

/// Packed onto one core, the services answer nothing. Apart, they answer for a while.
#[test]
fn strategy_without_answers_is_not_ranked_first() {
    let plan = RESCHEDULING
        .replace(
            "{policy: stay}, {policy: pga}",
            "{policy: pga}, {policy: stay}",
        )
        .replace("fixed: 2ms", "fixed: 205ms")
        .replace("rate: 5/s", "rate: 5/s, arrivals: fixed")
        .replace("duration: 6s", "duration: 200s\n  warmUp: 20s")
        .replace("target: 1s", "target: 1ms");
    let line = last_line(&plan);
    assert_has(
        &line,
        &["mean response time: stay ", "pga (100 % unanswered)"],
    );
}

#[test]
fn ranking_over_many_cases_counts_the_leads() {
    let plan = BARE
        .replace("{name: only, policy: round-robin}", "{name: any, policy: round-robin}, {name: near, policy: proximity, parameters: {alpha: 1, nearest: true}}")
        .replace("on: [n1]", "on: [n1, n2]")
        .replace("fixed: 2ms", "fixed: 60ms")
        + "figures: [{x: rate, y: p90}]
sweep: [{label: rate, vary: balancing.clients.rate, over: [2/s, 3/s, 4/s, 5/s, 20/s]}]
";
    assert_has(
        &last_line(&plan),
        &["(best in 4 cases)", "(best in 1 case)"],
    );
}

#[test]
fn small_costs_keep_three_digits() {
    let plan = "apiVersion: longhaul/v1
name: it
testbed: simulation
topologies: [{uniform: {nodes: 2, delay: 1250us}}]
strategies: [{policy: stay}]
figures: [{x: strategy, y: cost}]
placement:
  services: {graph: graph.yaml}
  nodes: {cpu: 10, memory: 10}
";
    let graph = "apiVersion: longhaul/v1
services: [{name: a, cpu: 1, memory: 1}, {name: b, cpu: 1, memory: 1}]
requests: {get: {to: a, then: [{to: b, times: 2}]}}
";
    let read = |path: &Path| {
        Ok(if path.ends_with("graph.yaml") {
            graph
        } else {
            plan
        }
        .into())
    };
    let folder = tempfile::tempdir().expect("a folder");
    run_trials(
        &Plan::load(Path::new("plan.yaml"), read).expect("a plan"),
        1,
        folder.path(),
    );
    let (_, summary, _) = compose(folder.path());
    assert_has(&summary, &["traffic cost: 0.375 KB·ms"]);
}

#[test]
fn summary_says_what_a_partition_cuts() {
    let plan = "apiVersion: longhaul/v1
name: it
testbed: lab
topologies: [{regions: {regions: 2, nodes: 2}}]
strategies: [{name: only}]
programs: {duration: 5s, load: [{on: r1, run: 'true'}]}
timeline:
  - {at: 1s, do: {partition: r1}}
  - {at: 2s, do: {partition: [r2-n1, r2-n2]}}
";
    let folder = tempfile::tempdir().expect("a folder");
    run_plan(plan, 0, folder.path());
    let (_, summary, _) = compose(folder.path());
    assert_has(
        &summary,
        &[
            "at 1s: partition between r1-n1, r1-n2 and all others\n",
            "at 2s: partition between r2-n1 and r2-n2\n",
        ],
    );
}
