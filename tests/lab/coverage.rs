//! Measurements judge or name everything that a file asks for, and keep the notes of its reader.

use longhaul_harness::{accuracy, skip_without_namespaces};
use serde_json::{Value, json};

use super::user::User;

const HEAD: &str = "apiVersion: longhaul/v1\nregions: {all: [a, b]}\ndelays: {all: {all: 20ms}}";

/// Runs a measuring command that must pass, and returns its output and one of its JSON files.
fn measure(user: &User, command: &[&str], file: &str) -> (String, Value) {
    let options = ["--tolerance", accuracy::tolerance(), "--output", "out"];
    let printed = user.succeed(&[command, &options].concat());
    let text = std::fs::read_to_string(user.folder().join("out").join(file)).unwrap();
    (printed, serde_json::from_str(&text).unwrap())
}

#[test]
fn valid_links_pass_and_the_rest_is_named() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    for (fields, what, paths, nodes) in [
        (
            "nodes: {a: {up: 5mbit, down: 20mbit, queue: fq_codel}}",
            "queue discipline",
            0,
            1,
        ),
        (
            "defaults: {rate: 2mbit, queue: 50ms, reorder: 25%}",
            "queue limit",
            2,
            0,
        ),
        (
            "mtu: 9000\nnodes: {b: {down: 10mbit, queue: 5ms}}",
            "queue limit",
            0,
            1,
        ),
        ("nodes: {b: {down: 100kbit}}", "large packets", 1, 0),
    ] {
        user.write("net.yaml", &format!("{HEAD}\n{fields}\n"));
        let (printed, result) = measure(
            &user,
            &["verify", "net.yaml", "--probes", "40", "-v"],
            "result.json",
        );
        assert!(
            printed.contains(&format!("{what} on {}", paths + nodes)),
            "{printed}"
        );
        let listed = result["summary"]["not_judged"].as_array().unwrap();
        assert!(
            listed.contains(&json!({"what": what, "paths": paths, "nodes": nodes})),
            "{listed:?}"
        );
        assert_eq!(
            printed.contains("delivered from 2 nodes"),
            what != "large packets",
            "{printed}"
        );
    }
}

#[test]
fn notes_of_a_reader_reach_results_and_reports() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    user.write("net.csv", "from,to,delay,colour\na,b,20,red\nb,a,20,blue\n");
    let checked = String::from_utf8(user.run(&["matrix", "check", "net.csv"]).stderr).unwrap();
    let note = checked
        .lines()
        .find(|line| line.contains("colour"))
        .unwrap()
        .strip_prefix("note: ")
        .unwrap();
    let (_, record) = measure(&user, &["verify", "net.csv"], "run.json");
    assert!(
        record["notes"].as_array().unwrap().contains(&json!(note)),
        "{record}"
    );
    user.write(
        "plan.yaml",
        "apiVersion: longhaul/v1
name: notes
question: Are they kept?
testbed: simulation
topologies: [{name: net, matrix: net.csv, each: 2, scale: 2}]
strategies: [{policy: round-robin}]
balancing:
  duration: 2s
  service: {time: {fixed: 5ms}}
  instances: {on: [a-1]}
  clients: {each: 1, rate: 10/s, arrivals: fixed}
  qos: {within: 80ms, atLeast: 90%, window: 2s}
",
    );
    for command in [
        &["plan", "check", "plan.yaml"][..],
        &["run", "plan.yaml", "--output", "run"],
    ] {
        let printed = user.succeed(command);
        assert!(
            printed.contains(&format!("note: topology net: {note}")),
            "{printed}"
        );
    }
    let page = std::fs::read_to_string(user.folder().join("run/report.html")).unwrap();
    assert!(page.contains("topology net: "));
}
