//! Checks that the other hosts are still measured if one is lost before or during a measurement.

use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use serde_json::Value;

use super::bridged_nodes::{v4, v6};
use super::fixture::{Fixture, by_v4, in_own_namespaces, stderr_path};

const MATRIX: &str = "0,30,30,30\n30,0,30,30\n30,30,0,30\n30,30,30,0\n";
/// Options for a wide tolerance, as verdicts use medians, which depend on the machine's load.
/// `Fixture::assert_round_trip` checks the accuracy.
const WIDE: [&str; 2] = ["--tolerance", "0%,45ms"];

/// Creates four hosts on which a dead connection is noticed within two seconds.
fn four_hosts() -> Fixture {
    let fixture = Fixture::new(4);
    fixture.inventory("edge.yaml", by_v4, |host| {
        let addresses = format!("addresses: [{}, \"{}\"]", v4(host), v6(host));
        format!("{addresses}, sshOptions: [ServerAliveInterval=1, ServerAliveCountMax=2, ConnectTimeout=5]")
    });
    fixture.write("net.csv", MATRIX);
    fixture
}

fn json(fixture: &Fixture, file: &str) -> Value {
    serde_json::from_str(&std::fs::read_to_string(fixture.path(file)).unwrap()).unwrap()
}

/// Returns the names of the missing paths and of the passing paths in a result.
fn paths(result: &Value) -> (Vec<String>, Vec<String>) {
    let name = |path: &Value| {
        format!(
            "{}{}",
            path["from"].as_str().unwrap(),
            path["to"].as_str().unwrap()
        )
    };
    let all = result["paths"].as_array().unwrap();
    let (missing, others): (Vec<_>, Vec<_>) = all.iter().partition(|path| path["missing"] == true);
    assert!(
        missing.iter().all(|path| path["verdict"] == "fail"),
        "{result}"
    );
    let passed = others.iter().filter(|path| path["verdict"] == "pass");
    (
        missing.into_iter().map(name).collect(),
        passed.map(|path| name(path)).collect(),
    )
}

#[test]
fn unreachable_host_fails_only_its_paths() {
    in_own_namespaces(|| {
        let mut fixture = four_hosts();
        fixture.run_expecting(
            &[
                "apply",
                "--hosts",
                "edge.yaml",
                "net.csv",
                "--detach",
                "--for",
                "1h",
            ],
            0,
        );
        fixture.end_server(3);
        let reason = "ssh: connect to host 10.9.0.4 port 22: Connection refused; check that the \
                      host is up and runs sshd";
        measures_the_others(&fixture, reason);
        watches_the_others(&fixture, reason);

        // A matrix is applied either to all hosts or to none.
        fixture.write("other.csv", &MATRIX.replace("30", "60"));
        let (_, error) = fixture.run_expecting(
            &[
                "apply",
                "--hosts",
                "edge.yaml",
                "other.csv",
                "--detach",
                "--for",
                "1h",
            ],
            2,
        );
        assert!(
            error.starts_with(&format!("error: node `n4`: {reason}")),
            "{error}"
        );
        // Nothing was changed.
        fixture.assert_round_trip(0, 1, 60.0);

        // Reachable hosts are cleared, and the message says so.
        let (_, error) = fixture.run_expecting(&["clear", "--hosts", "edge.yaml"], 2);
        assert_eq!(
            error,
            format!(
                "error: node `n4`: {reason}; the other 3 nodes were cleared
"
            )
        );
        for host in 0..3 {
            assert!(
                fixture.is_clear_within(host, Duration::from_secs(1)),
                "host {host}"
            );
        }
    });
}

/// Asserts that `longhaul measure` measures the other hosts when ssh cannot reach `n4` for
/// `reason`.
fn measures_the_others(fixture: &Fixture, reason: &str) {
    let (its, others) = (
        ["n1n4", "n2n4", "n3n4", "n4n1", "n4n2", "n4n3"],
        ["n1n2", "n1n3", "n2n1", "n2n3", "n3n1", "n3n2"],
    );

    let measure = [
        "measure",
        "-v",
        "--hosts",
        "edge.yaml",
        "--csv",
        "m.csv",
        "--force",
        "--json",
        "m.json",
        WIDE[0],
        WIDE[1],
    ];
    let (table, _) = fixture.run_expecting(&measure, 1);
    assert!(
        table.contains(&format!(
            "missing: n4 and the 6 paths to and from it: {reason}\n"
        )),
        "{table}"
    );
    let row = table
        .lines()
        .find(|line| line.starts_with("n4    n1 "))
        .unwrap();
    assert!(row.contains(" ? ") && row.ends_with("missing"), "{table}");
    // The others still ping n4.
    assert!(table.contains("12 paths, 90 probes, 0 lost"), "{table}");
    let result = json(fixture, "m.json");
    assert_eq!(
        paths(&result),
        (
            its.map(str::to_owned).to_vec(),
            others.map(str::to_owned).to_vec()
        )
    );
    assert_eq!(
        (&result["missing"]["n4"], &result["summary"]["verdict"]),
        (&reason.into(), &"fail".into())
    );
    assert_eq!(
        result["paths"][2]["intended_ms"], 30.0,
        "what goes to it is known"
    );
    assert_eq!(
        result["paths"][9]["intended_ms"],
        Value::Null,
        "what comes from it is not"
    );
    let matrix = std::fs::read_to_string(fixture.path("m.csv")).unwrap();
    assert!(
        matrix.contains("without n4 (ssh: connect") && !matrix.contains("\nn4,"),
        "{matrix}"
    );
    fixture.run_expecting(&["matrix", "check", "m.csv"], 0);
}

fn watches_the_others(fixture: &Fixture, reason: &str) {
    let (round, _) = fixture.run_expecting(
        &[
            "watch",
            "--hosts",
            "edge.yaml",
            "--rounds",
            "1",
            "--json",
            WIDE[0],
            WIDE[1],
        ],
        1,
    );
    let round: Value = serde_json::from_str(&round).unwrap();
    assert_eq!(
        (
            &round["missing"]["n4"],
            round["outside"].as_array().unwrap().len()
        ),
        (&reason.into(), 6)
    );
    let (lines, _) = fixture.run_expecting(
        &[
            "watch",
            "--hosts",
            "edge.yaml",
            "--rounds",
            "1",
            WIDE[0],
            WIDE[1],
        ],
        1,
    );
    assert!(
        lines.contains("out of tolerance: n4→n1 not measured: one of the nodes is missing\n"),
        "{lines}"
    );
    assert!(
        lines.contains(&format!(
            "missing: n4 and the 6 paths to and from it: {reason}\n"
        )),
        "{lines}"
    );
}

#[test]
fn verify_measures_remaining_hosts() {
    in_own_namespaces(|| {
        let mut fixture = four_hosts();
        fixture.run_expecting(
            &["apply", "--hosts", "edge.yaml", "net.csv", "--for", "1h"],
            0,
        );
        // Stop the first host, to show that it has no special role.
        fixture.end_server(0);
        let verify = [
            "verify",
            "-v",
            "--hosts",
            "edge.yaml",
            "net.csv",
            "--output",
            "v",
            "--probes",
            "5",
            WIDE[0],
            WIDE[1],
        ];
        let (text, _) = fixture.run_expecting(&verify, 1);
        let reason = "ssh: connect to host 10.9.0.1 port 22: Connection refused; check that the \
                      host is up and runs sshd";
        assert!(
            text.contains(&format!(
                "missing: n1 and the 6 paths to and from it: {reason}\n"
            )),
            "{text}"
        );
        assert!(
            text.contains("30/x") && text.contains("x not measured: one of the nodes is missing"),
            "{text}"
        );
        assert!(
            text.contains("one-way delays are exact and the verdicts use them"),
            "{text}"
        );
        let (missing, passed) = paths(&json(&fixture, "v/result.json"));
        assert_eq!((missing.len(), passed.len()), (6, 6));
        assert_eq!(json(&fixture, "v/run.json")["missing"]["n1"], reason);
        let samples = std::fs::read_to_string(fixture.path("v/samples.csv")).unwrap();
        assert_eq!(
            samples.lines().count(),
            1 + (6 + 3) * 5,
            "the missing host is pinged, but its unsent probes are not samples"
        );
        fixture.assert_round_trip(1, 2, 60.0);
    });
}

/// Returns the number of ICMP echo requests that a host's kernel has received.
fn echo_count(fixture: &Fixture, host: usize) -> u64 {
    let table = fixture.on(host, "cat /proc/net/snmp");
    let mut lines = table.lines().filter(|line| line.starts_with("Icmp:"));
    let (names, values) = (lines.next().unwrap(), lines.next().unwrap());
    let (_, count) = names
        .split(' ')
        .zip(values.split(' '))
        .find(|(name, _)| *name == "InEchos")
        .unwrap();
    count.parse().unwrap()
}

/// Waits until a host's kernel has counted `count` ICMP echo requests.
fn wait_for_echoes(fixture: &Fixture, host: usize, count: u64) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while echo_count(fixture, host) < count {
        assert!(
            Instant::now() < deadline,
            "only {} echoes came to host {host}",
            echo_count(fixture, host)
        );
        std::thread::sleep(Duration::from_millis(10));
    }
}

#[test]
fn lost_hosts_fail_only_their_paths() {
    in_own_namespaces(|| {
        let fixture = four_hosts();
        fixture.run_expecting(
            &["apply", "--hosts", "edge.yaml", "net.csv", "--for", "1h"],
            0,
        );
        let echoes = echo_count(&fixture, 0);
        let log = fixture.path("verify.txt");
        let arguments = [
            "verify",
            "--hosts",
            "edge.yaml",
            "net.csv",
            "--output",
            "v",
            "--probes",
            "60",
            "--interval",
            "100ms",
        ];
        let verifying = fixture.start(&[&arguments[..], &WIDE].concat(), &log);
        wait_for_echoes(&fixture, 0, echoes + 18);
        // Kill all processes of one host, and disconnect another.
        for pid in fixture.processes(2) {
            kill(pid, Signal::SIGKILL).unwrap();
        }
        fixture.on(3, "ip link set eth0 down");
        assert_eq!(
            verifying.end(),
            Some(1),
            "{}",
            std::fs::read_to_string(stderr_path(&log)).unwrap()
        );
        let text = std::fs::read_to_string(&log).unwrap();
        // The exact message depends on which process is found dead first.
        let killed = text.lines().any(|line| {
            line.starts_with("missing: n3 and the 6 paths to and from it: ")
                && line.contains("the agent daemon for this host exited")
        });
        let silent = "missing: n4 and the 6 paths to and from it: ssh: Timeout, server 10.9.0.4 not responding";
        assert!(killed && text.contains(silent), "{text}");
        let (missing, passed) = paths(&json(&fixture, "v/result.json"));
        assert_eq!(
            (missing.len(), passed),
            (10, vec!["n1n2".to_owned(), "n2n1".to_owned()])
        );
        fixture.assert_round_trip(0, 1, 60.0);
    });
}
