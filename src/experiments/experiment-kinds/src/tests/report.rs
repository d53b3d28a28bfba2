//! Tests that build reports of small runs and inspect their XML, figures and bytes.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::atomic::AtomicBool;

use roxmltree::{Document, ParsingOptions};
use serde_json::Value;

use longhaul_experiment::execute::{SimulationExecutor, run};
use longhaul_experiment::kind_traits::{Trial, TrialRecord};
use longhaul_experiment::report::{
    JudgedClaim, RunMetadata, RunResults, Verdict, make, terminal_summary, verdicts,
};
use longhaul_experiment::run::{RunDescription, RunDirectory};
use longhaul_experiment::trials::Plan;
use longhaul_formats::ReadError;
use longhaul_report::page::html;
use longhaul_report::plot::PageFormat;

mod first_screen;
mod lab;
mod recount;

const HEAD: &str = "apiVersion: longhaul/v1\nname: it\nquestion: Is <b>this</b> & that so?\ntestbed: simulation\n\
                    repetitions: 2\n\
                    topologies: [{name: \"one <i>\", random: {nodes: 4, base: 5ms, addition: 20ms}, seed: 1},\
                    \x20 {name: two, random: {nodes: 4, base: 5ms, addition: 30ms}, seed: 2}]\n\
                    strategies: [{policy: round-robin}, {name: \"<script>x\", policy: round-robin}]\nbalancing:\n\
                    \x20 duration: 20s\n  qos: {within: 80ms, atLeast: 90%, window: 5s}\n\
                    \x20 service: {time: {logNormal: {mean: 5ms, cv: 0.5}}}\n  instances: {on: [n1, n2]}\n\
                    \x20 clients: {each: 2, rate: 10/s, arrivals: poisson}\n\
                    timeline:\n  - {at: 10s, do: {remove: i2}}\n\
                    claims:\n  - {says: \"nearly all <u>\", metric: requestsOk, of: round-robin, between: [0.9, 1], assume: normal}\n\
                    \x20 - {says: better, metric: requestsOk, of: round-robin, above: \"<script>x\", assume: deterministic}\n\
                    \x20 - {says: elsewhere, notTestable: \"it has & no hardware\"}\n";

const ONE_AXIS: &str = "sweep: [{vary: balancing.service.time.logNormal.mean, over: [4ms, 6ms], label: service time}]\n";
const TWO_AXES: &str = "sweep: [{vary: balancing.service.time.logNormal.mean, over: [4ms, 6ms]},\
                        {vary: balancing.clients.each, over: [1, 2, 3]}]\n";

/// Runs the first `count` trials of a plan.
fn run_plan(text: &str, count: usize, folder: &Path) {
    let plan = Plan::load(Path::new("plan.yaml"), |_| Ok(text.as_bytes().to_vec()));
    run_trials(&plan.expect("a plan"), count, folder);
}

fn run_trials(plan: &Plan, count: usize, folder: &Path) {
    let description = RunDescription::new(plan, "0");
    let directory = RunDirectory::open(folder, plan, &description, false).expect("new");
    let trials: Vec<Trial> = plan.trials().take(count).collect();
    let simulation = SimulationExecutor::default();
    let stop = AtomicBool::new(false);
    run(&trials, &directory, &simulation, 2, &stop, &|_, _| {}).expect("runs");
}

fn run_sweep(sweep: &str, count: usize, folder: &Path) {
    run_plan(&format!("{HEAD}{sweep}"), count, folder);
}

/// Runs trials and writes the report. Returns the number of figures.
fn run_and_report(sweep: &str, count: usize, folder: &Path) -> usize {
    run_sweep(sweep, count, folder);
    write_report(folder, folder)
}

/// Builds a run's verdicts, summary and page without writing the figures, which is slow.
fn compose(folder: &Path) -> (Vec<JudgedClaim>, String, String) {
    let (directory, description) = RunDirectory::existing(folder).expect("a run");
    let report = make(&directory, &description).expect("a report");
    let summary = report.summary(None);
    (report.judged, summary, html(&report.page))
}

fn write_report(folder: &Path, output: &Path) -> usize {
    let (directory, description) = RunDirectory::existing(folder).expect("a run");
    make(&directory, &description)
        .and_then(|report| report.write(output, PageFormat::default()))
        .expect("a report")
}

fn page(folder: &Path) -> String {
    fs::read_to_string(folder.join("report.html")).expect("a page")
}

fn parsed(text: &str) -> Document<'_> {
    let options = ParsingOptions {
        allow_dtd: true,
        ..ParsingOptions::default()
    };
    Document::parse_with_options(text, options).expect("well-formed")
}

/// Asserts that the page needs no network or scripts, every figure has a title, and IDs are unique.
fn check(text: &str) {
    let document = parsed(text);
    let mut names = BTreeMap::new();
    for node in document.descendants().filter(roxmltree::Node::is_element) {
        let tag = node.tag_name().name();
        assert!(
            !["script", "link", "img", "iframe", "object", "image", "use"].contains(&tag),
            "{tag}"
        );
        for attribute in node.attributes() {
            let name = attribute.name();
            let value = attribute.value();
            assert!(!name.starts_with("on"), "{name}");
            assert!(
                !["href", "src"].contains(&name) || value.starts_with('#'),
                "{name}={value}"
            );
            assert!(
                !value.contains("url(") || value.contains("url(#"),
                "{name}={value}"
            );
            if name == "id" {
                *names.entry(value).or_insert(0) += 1;
            }
        }
        if tag == "svg" {
            let title = node
                .children()
                .find(|child| child.tag_name().name() == "title")
                .and_then(|title| title.text());
            assert!(
                title.is_some_and(|title| title.len() > 5),
                "a picture without a title"
            );
        }
    }
    assert!(names.values().all(|count| *count == 1), "{names:?}");
    for node in document.descendants() {
        let links = [
            node.attribute("href")
                .and_then(|value| value.strip_prefix('#')),
            node.attribute("aria-labelledby"),
        ];
        for link in links.into_iter().flatten() {
            assert!(names.contains_key(link), "{link} leads nowhere");
        }
    }
    let style = document
        .descendants()
        .find(|node| node.tag_name().name() == "style")
        .and_then(|node| node.text());
    assert!(style.is_some_and(|style| !style.contains("url(") && !style.contains("@import")));
}

#[test]
fn report_is_self_contained() {
    for (sweep, trials, figures) in [("", 8, 13), (ONE_AXIS, 24, 17), (TWO_AXES, 56, 21)] {
        let folder = tempfile::tempdir().expect("a folder");
        assert_eq!(run_and_report(sweep, trials, folder.path()), figures);
        let text = page(folder.path());
        check(&text);
        assert_eq!(
            text.matches("<figure").count(),
            figures + 1,
            "the main one twice"
        );
        assert!(!text.contains("NaN") && !text.contains("Infinity"));
        let pictures = fs::read_dir(folder.path().join("figures"))
            .expect("figures")
            .count();
        assert_eq!(pictures, 3 * figures, "each as SVG, PNG and PDF");
        let rows = fs::read_to_string(folder.path().join("metrics.csv"))
            .expect("metrics")
            .lines()
            .count();
        assert_eq!(rows, 1 + 18 * trials);
    }
}

#[test]
fn verdicts_appear_in_page_and_summary() {
    let folder = tempfile::tempdir().expect("a folder");
    run_sweep("", 8, folder.path());
    let (judged, summary, text) = compose(folder.path());
    let verdicts: Vec<Verdict> = judged.iter().map(|claim| claim.verdict).collect();
    // The same policy under two names sees the same requests, so the difference is exactly zero.
    assert_eq!(
        verdicts,
        [Verdict::Held, Verdict::NotHeld, Verdict::NotTestable]
    );
    assert!(
        judged[1]
            .seen
            .to_string()
            .starts_with("difference 0.0 ± 0.0 points"),
        "{}",
        judged[1].seen
    );
    let document = parsed(&text);
    let texts: Vec<&str> = document
        .descendants()
        .filter(|node| {
            ["yes", "no", "open"]
                .map(Some)
                .contains(&node.attribute("class"))
        })
        .filter_map(|node| node.text())
        .collect();
    assert_eq!(texts, ["✓ held", "✗ not held", "– not testable here"]);
    for texts in [
        "✓ held: nearly all <u>",
        "(minimum–maximum) over 2 repetitions",
    ] {
        assert!(summary.contains(texts), "{summary}");
    }
}

/// After a disturbance, one strategy never meets the target again, one always does, and one does in
/// one of its two trials.
#[test]
fn recovery_time_has_no_mean_if_target_is_never_reached() {
    let text = "apiVersion: longhaul/v1\nname: it\nquestion: who?\ntestbed: simulation\nrepetitions: 2\n\
                topologies: [{matrix: light.csv}]\n\
                strategies: [{name: never, policy: stay}, {name: always, policy: search}, {name: once, policy: search}]\n\
                rescheduling: {application: social.yaml, nodes: {cpu: 1000, memory: 8192}, duration: 60s, load: {rate: 20/s},\
                \x20 service: {time: {fixed: 2ms}}, trigger: {every: 2s, target: 150ms, window: 5s, coolDown: 10s}}\n\
                timeline: [{at: 20s, do: {matrix: light.csv}}]\nclaims:\n\
                \x20 - {says: soon, metric: recovery, of: never, between: [0s, 10s]}\n\
                \x20 - {says: soon, metric: recovery, of: once, between: [0s, 10s]}\n\
                \x20 - {says: later, metric: recovery, of: never, above: always}\n\
                \x20 - {says: later, metric: recovery, of: once, above: always}\n";
    let description = RunDescription::new(
        &Plan::load(
            Path::new("plan.yaml"),
            |path: &Path| -> Result<Vec<u8>, ReadError> {
                Ok(match path.to_str() {
                    Some("plan.yaml") => text.as_bytes(),
                    Some("social.yaml") => {
                        include_bytes!("../../../../../graphs/social-network.yaml")
                    }
                    _ => include_bytes!("../../../../../matrices/trade-light.csv"),
                }
                .to_vec())
            },
        )
        .expect("a plan"),
        "0",
    );
    let took = [
        [None, None],
        [Some(4_000.0), Some(4_000.0)],
        [None, Some(4_000.0)],
    ];
    let results = RunResults {
        metadata: RunMetadata::default(),
        description: &description,
        records: (0..6)
            .map(|index| TrialRecord {
                id: index.to_string(),
                version: None,
                point: 0,
                topology: 0,
                repetition: u32::from(index % 2 == 1),
                strategy: index / 2,
                metrics: BTreeMap::from([("recovery".to_owned(), took[index / 2][index % 2])]),
                caveats: Vec::new(),
                tables: Vec::new(),
                ..TrialRecord::default()
            })
            .collect(),
        simulated: Vec::new(),
    };
    let judged = verdicts(&results);
    let verdicts: Vec<Verdict> = judged.iter().map(|claim| claim.verdict).collect();
    assert_eq!(
        verdicts,
        [
            Verdict::NotHeld,
            Verdict::Unclear,
            Verdict::Held,
            Verdict::Unclear
        ]
    );
    let summary = terminal_summary::summary(&results, &judged).text(None);
    let line = summary
        .lines()
        .find(|line| line.contains("meet the target after a delay change (ms)"))
        .expect("a row");
    let cells: Vec<&str> = line
        .split("  ")
        .map(str::trim)
        .filter(|cell| !cell.is_empty())
        .skip(1)
        .collect();
    assert_eq!(
        cells,
        [
            "not reached",
            "4000.0",
            "4000.0; not reached in 1 of 2 trials"
        ]
    );
}

/// A claim about one request kind is judged on that kind alone, using the tables of the trials at
/// the claim's sweep point.
#[test]
fn claims_about_request_kind_use_trial_tables() {
    let text = "apiVersion: longhaul/v1\nname: it\nquestion: who?\ntestbed: simulation\nrepetitions: 2\n\
                topologies: [{matrix: light.csv}]\nstrategies: [{name: still, policy: stay}]\n\
                rescheduling: {application: social.yaml, nodes: {cpu: 1000, memory: 8192}, duration: 5s, load: {rate: 20/s},\
                \x20 service: {time: {fixed: 2ms}}, trigger: {every: 2s, target: 150ms, window: 5s, coolDown: 10s}}\n\
                sweep: [{vary: rescheduling.load.rate, over: [40/s], label: rate}]\nclaims:\n\
                \x20 - {id: F1, says: so, metric: good, request: compose-post, of: still, atLeast: 99%, assume: deterministic, at: {rate: 40/s},\
                \x20 source: {paper: TraDE, place: figure 1}}\n";
    let folder = tempfile::tempdir().expect("a folder");
    let plan = Plan::load(
        Path::new("plan.yaml"),
        |path: &Path| -> Result<Vec<u8>, ReadError> {
            Ok(match path.to_str() {
                Some("plan.yaml") => text.as_bytes(),
                Some("social.yaml") => include_bytes!("../../../../../graphs/social-network.yaml"),
                _ => include_bytes!("../../../../../matrices/trade-light.csv"),
            }
            .to_vec())
        },
    )
    .expect("a plan");
    run_trials(&plan, usize::MAX, folder.path());
    let (judged, summary, page) = compose(folder.path());
    assert_eq!(judged[0].verdict, Verdict::Held);
    assert_eq!(judged[0].seen.to_string(), "100.0 ± 0.0 % (n = 2)");
    assert!(
        summary.contains("✓ held: F1 so\n  source:     TraDE, figure 1\n"),
        "{summary}"
    );
    assert!(
        page.contains("<small>TraDE, figure 1</small>") && page.contains("class=\"short\">F1</th>")
    );
    check(&page);
}

#[test]
fn report_is_byte_reproducible() {
    let folder = tempfile::tempdir().expect("one");
    let other = tempfile::tempdir().expect("other");
    run_and_report(ONE_AXIS, 24, folder.path());
    let first = page(folder.path());
    write_report(folder.path(), folder.path());
    write_report(folder.path(), other.path());
    assert!(page(folder.path()) == first && page(other.path()) == first);
    assert_eq!(routing_figure(folder.path()), routing_figure(other.path()));
}

fn routing_figure(folder: &Path) -> Vec<u8> {
    fs::read(folder.join("figures/routing.png")).expect("a figure")
}

#[test]
fn unfinished_run_reports_progress() {
    for trials in [0, 1, 3] {
        let folder = tempfile::tempdir().expect("a folder");
        run_sweep(ONE_AXIS, trials, folder.path());
        let (judged, summary, text) = compose(folder.path());
        let progress = format!("{trials} of 24 trials finished");
        assert!(text.contains(&progress) && summary.contains(&progress));
        check(&text);
        let verdict = judged[0].verdict;
        assert!(
            trials > 1 || verdict == Verdict::Unclear,
            "one value is no interval"
        );
    }
}

/// With several workers, a later repetition can fail before the first one has finished.
#[test]
fn single_failure_finishes_a_run_only_if_the_plan_selects_it() {
    const PLAN: &str = "\
apiVersion: longhaul/v1
name: store
question: Does it survive?
testbed: virtual
repetitions: 3
topologies: [{uniform: {nodes: 2, delay: 1ms}}]
strategies: [{name: default}]
programs: {duration: 1s, load: [{on: n1, run: sleep 1}]}
";
    for (selection, repetition, is_finished) in [
        ("", 1, false),
        ("trial: p0-t0-r1-s0", 1, true),
        ("trial: p0-t0-r0-s0", 0, true),
        ("trial: p0-t0-r2-s0", 1, false),
    ] {
        let folder = tempfile::tempdir().expect("a folder");
        run_plan(&format!("{PLAN}{selection}\n"), 0, folder.path());
        let failed = folder.path().join(format!("failed/p0-t0-r{repetition}-s0"));
        fs::create_dir_all(&failed).expect("created");
        fs::write(failed.join("failure.txt"), "the load failed\n").expect("written");
        let page = compose(folder.path()).2;
        assert_eq!(
            page.contains("This run is not finished: 1 of 3"),
            !is_finished,
            "`{selection}`"
        );
    }
}

#[test]
fn report_notes_run_shorter_than_window() {
    let folder = tempfile::tempdir().expect("a folder");
    run_plan(&HEAD.replace("window: 5s", "window: 30s"), 1, folder.path());
    let page = compose(folder.path()).2;
    assert!(page.contains("is shorter than the rolling window of 30s"));
}

/// Strings from `run.json` are shell-quoted and HTML-escaped in the report.
#[test]
fn recorded_command_is_escaped() {
    let folder = tempfile::tempdir().expect("a folder");
    run_sweep("", 1, folder.path());
    let record = r#"{"command": ["longhaul", "run", "my plan.yaml", "</code><script>"], "hostNoise": {"load1": 1.5, "steal": 0.031}}"#;
    fs::write(folder.path().join("run.json"), record).expect("written");
    let text = compose(folder.path()).2;
    check(&text);
    assert!(
        text.contains("longhaul run &#39;my plan.yaml&#39; &#39;&lt;/code&gt;&lt;script&gt;&#39;")
    );
    assert!(
        !text.contains("3.1\u{a0}%"),
        "the load of the machine changes nothing in virtual time"
    );
}

/// A snapshot test is possible because all metrics except times are machine-independent.
#[test]
fn placement_report_matches_snapshot() {
    let folder = tempfile::tempdir().expect("a folder");
    let text = "apiVersion: longhaul/v1\nname: it\nquestion: what\ntestbed: simulation\nrepetitions: 3\n\
                topologies: [{name: small, regions: {regions: 2, nodes: 2}}, {name: large, regions: {regions: 3, nodes: 2}}]\n\
                strategies: [{policy: kubernetes}, {policy: random}]\nplacement:\n\
                \x20 services: {alike: {count: [4, 8], cpu: 1000, memory: 1024}}\n\
                \x20 nodes: {cpu: 4000, memory: 8192}\n  start: nowhere\n\
                redraw: false\nclaims:\n  - {says: farther, metric: latency, of: kubernetes, topology: large, relativeTo: small, between: [1, 9], assume: deterministic}\n";
    run_plan(text, usize::MAX, folder.path());
    write_report(folder.path(), folder.path());
    let judged = compose(folder.path()).0;
    assert_eq!(judged[0].verdict, Verdict::Held, "{judged:?}");
    check(&page(folder.path()));
    for name in [
        "time-by-topology",
        "pod-latency-1",
        "pod-latency-2",
        "cpu-allocation-2",
        "pods-by-region-1",
    ] {
        let file = folder.path().join(format!("figures/{name}.png"));
        assert!(file.exists(), "{name}");
    }
    let csv = fs::read_to_string(folder.path().join("metrics.csv")).expect("a file");
    let metrics: Vec<&str> = csv
        .lines()
        .filter(|line| line.contains(",0,kubernetes,"))
        .filter(|line| !line.contains("ime") && !line.contains("point,"))
        .collect();
    insta::assert_snapshot!(metrics.join("\n"), @"
    0,,small,0,kubernetes,cpuAllocated,0.25,share,
    0,,small,0,kubernetes,feasible,1,share,
    0,,small,0,kubernetes,latency,2.2333333333333334,ms,
    0,,small,0,kubernetes,latencyMost,3,ms,
    0,,small,0,kubernetes,memoryAllocated,0.125,share,
    0,,small,0,kubernetes,nodes,4,count,
    0,,small,0,kubernetes,regions,2,count,
    0,,large,0,kubernetes,cpuAllocated,0.3333333333333333,share,
    0,,large,0,kubernetes,feasible,1,share,
    0,,large,0,kubernetes,latency,2.8642857142857143,ms,
    0,,large,0,kubernetes,latencyMost,5,ms,
    0,,large,0,kubernetes,memoryAllocated,0.16666666666666666,share,
    0,,large,0,kubernetes,nodes,6,count,
    0,,large,0,kubernetes,regions,3,count,
    ");
}
