//! Takes every kind of input file through the encodings that users' tools write.

use std::fs;
use std::process::Command;

use longhaul_harness::{executable, fixtures};
use regex::Regex;

use crate::program::expect_exit;

/// A kind of file: its name, the command that reads it, and its content with a place called `CITY`.
type Input = (&'static str, &'static str, &'static str);

const RECORDING: &str = "time,from,to,delay_ms,loss,min_ms,max_ms,probes
2027-01-01T00:00:00.000Z,CITY,b,5.000,0%,4.000,6.000,10
2027-01-01T00:01:00.000Z,CITY,b,7.000,0%,6.000,8.000,10
";

const TIMED_PINGS: &str = "PING CITY (192.0.2.1) 56(84) bytes of data.
[1798761600.0] 64 bytes from 192.0.2.1: icmp_seq=1 ttl=57 time=20 ms
[1798761601.0] 64 bytes from 192.0.2.1: icmp_seq=2 ttl=57 time=22 ms
";

const TRACES: &str = r#"[
{"traceId": "1", "id": "1", "kind": "SERVER", "name": "get", "timestamp": 1000, "duration": 900,
 "localEndpoint": {"serviceName": "front"}},
{"traceId": "1", "id": "2", "parentId": "1", "kind": "SERVER", "name": "get", "timestamp": 1100,
 "duration": 300, "localEndpoint": {"serviceName": "CITY"}}]
"#;

const HISTORY: &str = r#"{"op": "write", "key": "CITY", "value": 1, "start": 1, "end": 2, "outcome": "ok"}
{"op": "read", "key": "CITY", "value": 1, "start": 3, "end": 4, "outcome": "ok"}"#;

const PLAN: &str = "apiVersion: longhaul/v1
name: p
testbed: simulation
topologies: [{name: CITY, matrix: net.csv}]
strategies: [{name: CITY, policy: round-robin}]
balancing:
  duration: 1s
  service: {time: {fixed: 5ms}}
  instances: {on: [b]}
  clients: {each: 1, rate: 10/s}
  qos: {within: 80ms, atLeast: 90%, window: 1s}
";

#[rustfmt::skip]
const INPUTS: &[Input] = &[
    ("m.csv", "matrix convert m.csv", ",CITY,b\nCITY,0,3\nb,4,0\n"),
    ("m.json", "matrix convert m.json", r#"[{"from": "CITY", "to": "b", "delay_ms": 3}, {"from": "b", "to": "CITY", "delay_ms": 4}]"#),
    ("m.gml", "matrix convert m.gml --latency-unit ms", "graph [ node [ id 0 label \"CITY\" ] node [ id 1 label \"b\" ] edge [ source 0 target 1 latency 3 ] ]"),
    ("cities.csv", "matrix generate cities cities.csv", "CITY,47,8\nb,48,2\n"),
    ("net.yaml", "matrix convert net.yaml", "apiVersion: longhaul/v1\nregions: {eu: [CITY, b]}\ndelays: {eu: {eu: 5ms}}\n"),
    ("day.yaml", "replay day.yaml --dry-run", "apiVersion: longhaul/v1\n# CITY\ntimeline: [{at: 0s, matrix: net.csv}]\n"),
    ("plan.yaml", "plan check plan.yaml", PLAN),
    ("t.csv", "replay t.csv --dry-run", "time,from,to,delay\n0,CITY,b,5\n0,b,CITY,5\n9,CITY,b,7\n"),
    ("r.csv", "report r.csv --json", RECORDING),
    ("r.csv.gz", "report r.csv.gz --json", RECORDING),
    ("ping.log", "report ping.log --json", TIMED_PINGS),
    ("ping.log.gz", "report ping.log.gz --json", TIMED_PINGS),
    ("ping.txt", "matrix convert --from ping a,b=ping.txt --split-rtt halves", TIMED_PINGS),
    ("tc.json", "matrix convert --from tcconfig a=tc.json b=none.json", r#"{"CITY": {"outgoing": {"dst_network=10.77.0.2/32": {"delay": "5ms"}}}}"#),
    ("z.json", "import z.json --output written", TRACES),
    ("z.json.gz", "import z.json.gz --output written", TRACES),
    ("h.jsonl", "history h.jsonl", HISTORY),
    ("traffic.csv", "place -t traffic.csv -m net.csv -N nodes.yaml -s services.yaml", "from,to,request,response\nCITY,db,1000,2000\n"),
    ("hosts.txt", "status --hosts hosts.txt", "CITY=web1\nb=web2\n"),
    ("hosts.yaml", "status --hosts hosts.yaml", "apiVersion: longhaul/v1\ntestbed: edge\nhosts:\n  - {name: CITY, ssh: web1, addresses: [192.0.2.1]}\n  - {name: b, ssh: web2, addresses: [192.0.2.2]}\n"),
];

/// Returns the exit code of an input's command, and all that it has printed and written.
fn run((name, command, _): Input, content: &[u8]) -> (Option<i32>, String) {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    fs::write(path("net.csv"), ",a,b\na,0,3\nb,3,0\n").unwrap();
    fs::write(path("none.json"), r#"{"eth0": {"outgoing": {}}}"#).unwrap();
    fs::write(
        path("nodes.yaml"),
        "apiVersion: longhaul/v1\nnodes: {a: {capacity: {cpu: 9}}, b: {capacity: {cpu: 9}}}\n",
    )
    .unwrap();
    fs::write(
        path("services.yaml"),
        "apiVersion: longhaul/v1\nservices: {Genève: {}, db: {}}\n",
    )
    .unwrap();
    executable::write(path("ssh"), "#!/bin/sh\nexit 255\n");
    let plain = path(name.trim_suffix(".gz"));
    fs::write(&plain, content).unwrap();
    if plain != path(name) {
        assert!(Command::new("gzip").arg(plain).status().unwrap().success());
    }

    let output = Command::new(env!("CARGO_BIN_EXE_longhaul"))
        .args(command.split(' '))
        .env("PATH", folder.path())
        .current_dir(&folder)
        .output()
        .unwrap();
    let written = fs::read(path("written")).unwrap_or_default();
    let text = String::from_utf8([output.stdout, output.stderr, written].concat());
    // `place` prints its computing time.
    let time = Regex::new(r"search \(.*\)").unwrap();
    (
        output.status.code(),
        time.replace(&text.unwrap(), "").into_owned(),
    )
}

fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(unit).collect()
}

#[test]
fn unicode_encodings_give_the_same_result() {
    for &input @ (_, command, content) in INPUTS {
        let text = content.replace("CITY", "Genève");
        let expected = run(input, text.as_bytes());
        // The hosts are named, although none answers.
        let has_read_hosts = command.contains("--hosts") && expected.1.contains("Genève");
        assert!(
            expected.0 == Some(0) || has_read_hosts,
            "{command}: {expected:?}"
        );

        let marked = format!("\u{feff}{text}");
        for (encoding, bytes) in [
            ("UTF-8", marked.as_bytes()),
            ("UTF-16LE", &utf16(&marked, u16::to_le_bytes)),
            ("UTF-16BE", &utf16(&marked, u16::to_be_bytes)),
        ] {
            assert_eq!(run(input, bytes), expected, "{command} in {encoding}");
        }
    }
}

#[test]
fn other_encodings_get_the_place_and_the_iconv_command() {
    for &input @ (name, command, content) in INPUTS {
        let assert_refused = |bytes: &[u8], cause: &str, encoding: &str| {
            let (code, message) = run(input, bytes);
            let remedy = format!("`iconv -f {encoding} -t UTF-8 OLD > NEW`");
            let is_explained = [name, cause, &remedy]
                .iter()
                .all(|part| message.contains(part));
            assert!(code == Some(2) && is_explained, "{command}: {message}");
        };

        let line = 1 + content
            .lines()
            .position(|line| line.contains("CITY"))
            .unwrap();
        for (city, shown) in [("Zürich", "Z\u{fffd}rich"), ("Genève", "Gen\u{fffd}ve")] {
            let text = content.replace("CITY", city);
            let western: Vec<u8> = text.chars().map(|c| c.try_into().unwrap()).collect();
            let cause = format!("line {line} is not UTF-8 (in `{shown}`)");
            assert_refused(&western, &cause, "WINDOWS-1252");
        }
        for unit in [u16::to_le_bytes, u16::to_be_bytes] {
            assert_refused(
                &utf16(content, unit),
                "without a byte-order mark",
                "UTF-16LE",
            );
        }
    }
}

#[test]
fn run_of_inputs_in_windows_1252_opens() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path();
    let stored = fixtures::folder("0.8.0").join("windows-1252/.");
    let copy = Command::new("cp").arg("-r").arg(stored).arg(path).status();
    assert!(copy.unwrap().success());

    assert!(expect_exit(path, "plan check plan.yaml", 2).contains("line 3 is not UTF-8"));
    let printed = expect_exit(path, "report run --output paper", 0);
    assert!(printed.contains("Does Zürich reach Malmö"), "{printed}");
    let [stored, reported] =
        ["run", "paper"].map(|run| fs::read_to_string(path.join(run).join("metrics.csv")).unwrap());
    assert_eq!(reported, stored);
    expect_exit(path, "compare run run", 0);
    expect_exit(path, "claims run", 0);
    expect_exit(path, "run run/plan.yaml --output again", 0);
}

#[test]
fn marks_in_the_copies_of_a_run_are_no_change() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path();
    let write =
        |file: &str, text: &str| fs::write(path.join(file), format!("\u{feff}{text}")).unwrap();
    let matrix = ",a,b\na,0,3\nb,3,0\n";
    write("plan.yaml", PLAN);
    write("net.csv", matrix);
    expect_exit(path, "run plan.yaml --output run", 0);

    write("run/plan.yaml", PLAN);
    write("run/inputs/net.csv", matrix);
    expect_exit(path, "run plan.yaml --output run --resume", 0);
}
