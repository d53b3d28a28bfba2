//! Tests of an application whose services call each other through their nodes' proxies in a lab.

use std::fmt::Write;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Stdio};

use longhaul_core::units::Span;
use longhaul_experiment_kinds::placement::ServiceGraph;

use super::user::User;

const NODES: usize = 9;
const WORK: Span = Span::from_millis(2);
/// How far the median latency may fall below the expected one. Services subtract an estimate of
/// their own CPU time, so responses can be early, but by less than one service time.
const MAX_EARLY_MS: f64 = 1.5;

/// Returns the node that runs a service. Services are placed round-robin, as in the example of the
/// `TraDE` paper.
fn node(service: usize) -> usize {
    service % NODES
}

fn read_shipped(folder: &str, name: &str) -> String {
    std::fs::read_to_string(
        Path::new(env!("CARGO_MANIFEST_DIR"))
            .join(folder)
            .join(name),
    )
    .unwrap()
}

/// Starts `longhaul` on a node and waits until it listens. It runs until the lab is taken down.
fn start(user: &User, node: usize, args: &[&str]) -> Child {
    let program = user.folder().join("longhaul");
    let exec = [
        "lab",
        "exec",
        &format!("n{}", node + 1),
        "--",
        program.to_str().unwrap(),
    ];
    let mut command = user.command(&[&exec[..], args].concat());
    let mut child = command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut line = String::new();
    BufReader::new(child.stdout.take().unwrap())
        .read_line(&mut line)
        .unwrap();
    assert!(line.contains("listening"), "{args:?}: {line}");
    child
}

#[test]
fn latency_is_sum_of_delays_and_service_times() {
    let user = User::all().pop().unwrap();
    let matrix = read_shipped("matrices", "trade.csv");
    // Keep each response in one packet: TCP pacing (BBR) would add latency to longer ones.
    let text = read_shipped("graphs", "social-network.yaml")
        .replace("responseBytes: 10000", "responseBytes: 1000");
    let graph = ServiceGraph::parse("social-network.yaml", text.as_bytes()).unwrap();
    // Skip comments and the header.
    let rows = matrix.lines().filter(|line| !line.starts_with('#')).skip(1);
    let delays: Vec<Vec<f64>> = rows
        .map(|row| {
            row.split(',')
                .filter_map(|cell| cell.trim().parse().ok())
                .collect()
        })
        .collect();
    assert!(
        delays.len() == NODES && delays.iter().all(|row| row.len() == NODES),
        "{delays:?}"
    );
    user.write("app.yaml", &text);
    user.write("net.csv", &matrix);
    user.succeed(&["lab", "up", "net.csv", "--detach"]);

    let (mut services, mut instances) = (String::new(), String::new());
    for (index, service) in graph.services.iter().enumerate() {
        let (name, address) = (
            &service.name,
            format!("10.77.0.{}:{}", node(index) + 1, 9000 + index),
        );
        writeln!(services, "  - {{name: {name}, policy: round-robin}}").unwrap();
        writeln!(
            instances,
            "  - {{name: {name}, service: {name}, address: '{address}'}}"
        )
        .unwrap();
    }
    let head = "apiVersion: longhaul/v1\n";
    user.write(
        "proxy.yaml",
        &format!("{head}listen: 127.0.0.1:8080\ninstances: instances.yaml\nservices:\n{services}"),
    );
    user.write("instances.yaml", &format!("{head}instances:\n{instances}"));
    let mut programs: Vec<Child> = (0..NODES)
        .map(|node| start(&user, node, &["proxy", "--config", "proxy.yaml"]))
        .collect();
    for (index, service) in graph.services.iter().enumerate() {
        let (listen, work) = (format!("0.0.0.0:{}", 9000 + index), WORK.to_string());
        let own = [
            "service",
            "--listen",
            &listen,
            "--time",
            &work,
            "--name",
            &service.name,
        ];
        let part = ["--application", "app.yaml", "--proxy", "127.0.0.1:8080"];
        programs.push(start(&user, node(index), &[&own[..], &part].concat()));
    }

    let entry = graph
        .services
        .iter()
        .position(|service| service.name == "nginx-thrift")
        .unwrap();
    let delayed: Vec<Vec<f64>> = graph
        .requests
        .iter()
        .map(|kind| latencies(&user, entry, &kind.name))
        .collect();
    user.succeed(&["clear"]);
    for (kind, delayed) in graph.requests.iter().zip(delayed) {
        let round_trip = |from: Option<usize>, to: usize| {
            let (from, to) = (node(from.unwrap_or(entry)), node(to));
            Span::from_millis_f64(delays[from][to] + delays[to][from]).unwrap()
        };
        let expected = kind.idle_time(round_trip, |_| WORK).as_secs_f64() * 1e3;
        let work = kind.idle_time(|_, _| Span::ZERO, |_| WORK).as_secs_f64() * 1e3;
        // Each call wakes a service and a proxy, which are unoptimised builds here. Measure that
        // overhead without delays; the service time includes some of it. With delays, each call
        // also wakes the delay lines.
        let overhead = latencies(&user, entry, &kind.name)[0] - work;
        let (fastest, median) = (delayed[0], delayed[delayed.len() / 2]);
        println!(
            "{}: {fastest:.1} ms, median {median:.1}, {overhead:.1} of them of the programs beside {work:.1} of work; {expected:.1} ms expected",
            kind.name
        );
        // Allow 1 ms per call for the programs, and 1 ms for the delay lines. A busy machine can
        // only increase the minimum latency.
        let lines = kind.calls.len() as f64;
        let max_error = expected * 0.02 + lines + overhead.clamp(0.0, lines);
        assert!(
            fastest - expected < max_error && median > expected - MAX_EARLY_MS,
            "{}: {delayed:?} ms with {overhead} of the programs, not {expected} ms",
            kind.name
        );
    }
    user.succeed(&["lab", "down"]);
    for mut program in programs {
        program.wait().unwrap();
    }
}

/// Returns the latencies of sequential requests in milliseconds, in ascending order.
fn latencies(user: &User, entry: usize, kind: &str) -> Vec<f64> {
    let (program, request) = (
        user.folder().join("longhaul"),
        format!("X-Longhaul-Request: {kind}"),
    );
    let node = format!("n{}", node(entry) + 1);
    let exec = [
        "lab",
        "exec",
        &node,
        "--",
        program.to_str().unwrap(),
        "load",
        "http://127.0.0.1:8080/",
    ];
    let load = [
        "--service",
        "nginx-thrift",
        "--header",
        &request,
        "--request-rate",
        "2/s",
        "--for",
        "5s",
        "--timeout",
        "5s",
    ];
    user.succeed(
        &[
            &exec[..],
            &load,
            &[
                "--slo",
                "5s",
                "--at-least",
                "1",
                "--lateness",
                "1s",
                "--csv",
                "load.csv",
            ],
        ]
        .concat(),
    );
    let table = std::fs::read_to_string(user.folder().join("load.csv")).unwrap();
    let mut lines = table
        .lines()
        .map(|line| line.split(',').collect::<Vec<_>>());
    let column = lines
        .next()
        .unwrap()
        .iter()
        .position(|name| *name == "latency_ms")
        .unwrap();
    let mut found: Vec<f64> = lines.map(|line| line[column].parse().unwrap()).collect();
    found.sort_by(f64::total_cmp);
    found
}
