//! Tests of `longhaul run` and `longhaul report`: files, exit codes and output.

use std::process::Output;

use crate::program::{longhaul, with_all_pictures};

const PLAN: &str = "apiVersion: longhaul/v1\nname: small\nquestion: Is it so?\ntestbed: simulation\nrepetitions: 2\n\
                    topologies: [{random: {nodes: 3, base: 5ms, addition: 20ms}, seed: 1}]\n\
                    strategies: [{policy: round-robin}]\nbalancing:\n  duration: 20s\n\
                    \x20 qos: {within: 80ms, atLeast: 90%, window: 5s}\n\
                    \x20 service: {time: {fixed: 5ms}}\n  instances: {on: [n1, n2]}\n\
                    \x20 clients: {each: 1, rate: 10/s, arrivals: poisson}\n\
                    claims: [{says: none is lost, metric: failures, of: round-robin, between: [0, 0.001], assume: deterministic},\n\
                    \x20 {says: all are, metric: failures, of: round-robin, between: [0.9, 1], assume: deterministic}]\n";

fn printed(output: &Output) -> String {
    String::from_utf8([output.stdout.as_slice(), &output.stderr].concat()).unwrap()
}

#[test]
fn report_is_reproducible() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("plan.yaml"), PLAN).unwrap();
    let output = with_all_pictures(folder.path(), &["run", "plan.yaml", "--output", "kept"]);
    assert!(output.status.success(), "{}", printed(&output));
    let read = |file: &str| std::fs::read(folder.path().join(file)).unwrap();
    let first = read("kept/report.html");
    // A claim that does not hold does not fail the command.
    let output = with_all_pictures(folder.path(), &["report", "kept", "--output", "elsewhere"]);
    assert_eq!(output.status.code(), Some(0), "{}", printed(&output));
    for expected in [
        "✓ held: none is lost",
        "✗ not held: all are",
        "elsewhere/report.html",
    ] {
        assert!(
            printed(&output).contains(expected),
            "{expected}: {}",
            printed(&output)
        );
    }
    assert!(
        first == read("elsewhere/report.html"),
        "made again, it differs"
    );
    assert_eq!(
        read("kept/figures/clients.png"),
        read("elsewhere/figures/clients.png")
    );
    assert!(read("kept/figures/clients.pdf").starts_with(b"%PDF"));
}

#[test]
fn report_rejects_directory_without_run() {
    let folder = tempfile::tempdir().unwrap();
    let output = longhaul(folder.path(), &["report", "nowhere"]);
    assert_eq!(output.status.code(), Some(2));
    assert!(
        printed(&output).contains("nowhere is not a run directory"),
        "{}",
        printed(&output)
    );
    std::fs::create_dir(folder.path().join("other")).unwrap();
    std::fs::write(folder.path().join("other/plan.json"), "{}").unwrap();
    let output = longhaul(folder.path(), &["report", "other"]);
    assert_eq!(output.status.code(), Some(2));
    assert!(
        printed(&output).contains("not in the format that longhaul writes"),
        "{}",
        printed(&output)
    );
}

/// A plan that refers to files in its own directory and in a sibling directory, as is common in a
/// repository.
const WITH_FILES: &str = "apiVersion: longhaul/v1\nname: files\nquestion: Is it so?\ntestbed: simulation\n\
                    topologies: [{name: net, matrix: ../shared/net.csv}]\n\
                    strategies: [{policy: round-robin}, {name: mine, program: [python3, mine.py, plan.yaml]}]\nbalancing:\n  duration: 20s\n\
                    \x20 qos: {within: 80ms, atLeast: 90%, window: 5s}\n\
                    \x20 service: {time: {fixed: 5ms}}\n  instances: {on: [a, b]}\n\
                    \x20 clients: {each: 1, rate: 10/s, arrivals: fixed}\n\
                    timeline: [{at: 10s, do: {matrix: net.csv}}]\n";

const MINE: &str = "import json, sys\nfor line in sys.stdin:\n    message = json.loads(line)\n    if 'hello' in message:\n\
                    \x20       print(json.dumps({'ready': True, 'asks': 'weights', 'everyMs': 1000}), flush=True)\n\
                    \x20   elif 'done' in message:\n        print(json.dumps({'weights': {'i1': 1}}), flush=True)\n";

#[test]
fn run_directory_is_self_contained() {
    let folder = tempfile::tempdir().unwrap();
    let write = |file: &str, text: &str| {
        let file = folder.path().join(file);
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, text).unwrap();
    };
    write("shared/net.csv", ",a,b\na,0,10\nb,10,0\n");
    write("plans/net.csv", ",a,b\na,0,30\nb,30,0\n");
    write("plans/files.yaml", WITH_FILES);
    // This file is copied along with the program, and has the same name as the run's own plan.
    write("plans/plan.yaml", PLAN);
    write("plans/mine.py", MINE);
    let run = |plan: &str, output: &str| {
        let output = longhaul(folder.path(), &["run", plan, "--output", output]);
        assert!(output.status.success(), "{}", printed(&output));
    };
    run("plans/files.yaml", "first");
    let page = std::fs::read_to_string(folder.path().join("first/report.html")).unwrap();
    assert!(page.contains("the delays of net.csv") && page.contains("net.csv, from 10s on"));
    std::fs::rename(folder.path().join("first"), folder.path().join("moved")).unwrap();
    for gone in ["plans", "shared"] {
        std::fs::remove_dir_all(folder.path().join(gone)).unwrap();
    }
    run("moved/plan.yaml", "again");
    let metrics = |run: &str| std::fs::read(folder.path().join(run).join("metrics.csv")).unwrap();
    assert_eq!(metrics("moved"), metrics("again"));
}

#[test]
fn run_restricted_by_only_option_counts_as_finished() {
    let folder = tempfile::tempdir().unwrap();
    let two = PLAN.replace(
        "[{policy: round-robin}]",
        "[{policy: round-robin}, {name: near, policy: proximity}]",
    );
    std::fs::write(folder.path().join("plan.yaml"), two).unwrap();
    let args = ["run", "plan.yaml", "--only", "near", "--output", "part"];
    let output = longhaul(folder.path(), &args);
    assert!(output.status.success(), "{}", printed(&output));
    assert!(
        !printed(&output).contains("not finished"),
        "{}",
        printed(&output)
    );
    let page = std::fs::read_to_string(folder.path().join("part/report.html")).unwrap();
    assert!(page.contains("Not run: round-robin."));
}

#[test]
fn figures_and_tables_fit_column_width() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("plan.yaml"), PLAN).unwrap();
    let output = longhaul(folder.path(), &["run", "plan.yaml", "--output", "kept"]);
    assert!(output.status.success(), "{}", printed(&output));
    let args = [
        "report",
        "kept",
        "--output",
        "paper",
        "--width",
        "85mm",
        "--no-titles",
    ];
    let output = longhaul(folder.path(), &args);
    assert!(output.status.success(), "{}", printed(&output));
    let read =
        |file: &str| std::fs::read_to_string(folder.path().join("paper").join(file)).unwrap();
    // 85 mm are 321.26 pixels of 1/96 inch.
    for picture in ["claim-1", "metric-jain", "delays-1", "latency"] {
        let svg = read(&format!("figures/{picture}.svg"));
        let width = svg
            .split('"')
            .nth(3)
            .and_then(|width| width.parse::<f64>().ok());
        assert!(
            width.is_some_and(|width| width <= 322.0),
            "{picture}: {width:?}"
        );
        assert!(!svg.contains("font-size=\"17\""), "{picture} has a title");
    }
    assert!(read("tables/claims.tex").contains("none is lost & \\raggedright held"));
    let results = read("tables/results.tex");
    let (_, columns) = results.split_once("\\begin{tabular}{@{}p{0.").unwrap();
    assert!(
        columns.lines().next().unwrap().ends_with("@{}}"),
        "{results}"
    );
    let output = longhaul(
        folder.path(),
        &["report", "kept", "--output", "paper", "--width", "85"],
    );
    assert_eq!(output.status.code(), Some(2));
    assert!(
        printed(&output).contains("such as 85mm"),
        "{}",
        printed(&output)
    );
}
