//! Tests of normal operation on hosts: holding, detaching, measuring, watching and removing delays.

use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use serde_json::Value;

use super::bridged_nodes::{v4, v6};
use super::fixture::{Fixture, by_v4, by_v6, in_own_namespaces, stderr_path};

const MATRIX: &str = "0,60,120\n40,0,80\n20,100,0\n";

/// Options for a wide tolerance, as verdicts use medians, which depend on the machine's load.
/// `Fixture::assert_round_trip` checks the accuracy.
const WIDE: [&str; 2] = ["--tolerance", "0%,45ms"];

/// Time after which a host must have cleared the delays of a dead client: the lease, plus a margin
/// for a busy machine.
const LEASE_TIMEOUT: Duration = Duration::from_secs(30);

fn addresses(host: usize) -> String {
    format!("addresses: [{}, \"{}\"]", v4(host), v6(host))
}

#[test]
fn delays_are_held_until_ctrl_c() {
    in_own_namespaces(|| {
        let fixture = Fixture::new(3);
        fixture.inventory("edge.yaml", by_v4, addresses);
        fixture.write("net.csv", MATRIX);
        let log = fixture.path("applied.txt");
        let mut holding = fixture.start(&["apply", "--hosts", "edge.yaml", "net.csv"], &log);
        let text = holding.wait_for_output(&log, "press Ctrl-C to remove the delays");
        assert!(text.starts_with("applied to testbed `edge`: "), "{text}");
        for (from, to, round_trip) in [(0, 1, 100.0), (0, 2, 140.0), (1, 2, 180.0)] {
            fixture.assert_round_trip(from, to, round_trip);
        }
        let (table, _) = fixture.run_expecting(&["status", "--hosts", "edge.yaml"], 0);
        assert!(
            table.contains("10.9.0.1") && table.contains("60ms–120ms"),
            "{table}"
        );
        let (json, _) = fixture.run_expecting(&["status", "--hosts", "edge.yaml", "--json"], 0);
        let status: Value = serde_json::from_str(&json).unwrap();
        assert_eq!(status["testbed"], "edge");
        assert_eq!(status["nodes"]["n3"]["paths"][1]["delay_ms"], 100.0);
        let (measured, _) = fixture.run_expecting(
            &[
                "measure",
                "-v",
                "--hosts",
                "edge.yaml",
                "--json",
                "m.json",
                WIDE[0],
                WIDE[1],
            ],
            0,
        );
        assert!(measured.contains("6 paths, 60 probes"), "{measured}");
        let (watched, _) = fixture.run_expecting(
            &[
                "watch",
                "--hosts",
                "edge.yaml",
                "--rounds",
                "1",
                "--json",
                "--ipv6",
                WIDE[0],
                WIDE[1],
            ],
            0,
        );
        let round: Value = serde_json::from_str(&watched).unwrap();
        assert_eq!(
            (&round["testbed"], &round["paths"], &round["verdict"]),
            (&"edge".into(), &6.into(), &"pass".into())
        );
        holding.signal(Signal::SIGINT);
        assert_eq!(holding.end(), Some(0));
        let text = std::fs::read_to_string(&log).unwrap();
        assert!(text.contains("cleared testbed `edge`\n"), "{text}");
        for host in 0..3 {
            assert!(
                fixture.is_clear_within(host, Duration::from_secs(1)),
                "host {host}"
            );
        }
    });
}

#[test]
fn detached_delays_can_be_managed_until_they_expire() {
    in_own_namespaces(|| {
        let fixture = Fixture::new(3);
        // Connect over IPv6, and use the addresses of the interface.
        fixture.inventory("edge.yaml", by_v6, |_| "interface: eth0".to_owned());
        fixture.write("net.csv", MATRIX);
        let (text, _) = fixture.run_expecting(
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
        assert!(
            text.contains("testbed `edge` keeps its delays at least until 2"),
            "{text}"
        );
        let (table, _) = fixture.run_expecting(&["status", "--hosts", "edge.yaml"], 0);
        assert!(
            table.contains("60ms–120ms") && table.contains("PASS: all 3 nodes of "),
            "{table}"
        );
        let set = |args: &[&str]| {
            let (text, _) =
                fixture.run_expecting(&[&["set", "--hosts", "edge.yaml"], args].concat(), 0);
            let done = if args.contains(&"--clear") {
                "undone"
            } else {
                "set"
            };
            assert!(
                text.contains(&format!("{done} on testbed `edge`")),
                "{text}"
            );
            let (table, _) = fixture.run_expecting(&["status", "-v", "--hosts", "edge.yaml"], 0);
            table
        };
        let table = set(&["n1", "n3", "--delay", "150ms"]);
        assert!(table.contains("n1 → n3  150ms (before: 120ms)"), "{table}");
        let table = set(&["--clear"]);
        assert!(!table.contains("150ms"), "{table}");
        // Measure from one of the hosts, so that the ssh sessions are delayed too.
        let measured = fixture.run_from(0, &["measure", "--hosts", "edge.yaml", WIDE[0], WIDE[1]]);
        assert_eq!(measured.status.code(), Some(0), "{measured:?}");
        fixture.run_expecting(&["clear", "--hosts", "edge.yaml"], 0);
        fixture.run_expecting(
            &[
                "apply",
                "--hosts",
                "edge.yaml",
                "net.csv",
                "--detach",
                "--for",
                "2s",
            ],
            0,
        );
        for host in 0..3 {
            assert!(
                fixture.is_clear_within(host, LEASE_TIMEOUT),
                "host {host} is not clear after the time is over"
            );
        }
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
        let (cleared, _) = fixture.run_expecting(&["clear", "--hosts", "edge.yaml"], 0);
        assert!(cleared.contains("cleared testbed `edge`\n"), "{cleared}");
        assert!(fixture.is_clear_within(2, Duration::from_secs(1)));
    });
}

#[test]
fn killed_client_leaves_no_delays() {
    in_own_namespaces(|| {
        let mut fixture = Fixture::new(2);
        fixture.inventory("edge.yaml", by_v4, addresses);
        fixture.write("net.csv", "0,30\n30,0\n");
        let log = fixture.path("applied.txt");
        let arguments = ["apply", "--hosts", "edge.yaml", "net.csv"];
        let mut holding = fixture.start(&arguments, &log);
        holding.wait_for_output(&log, "press Ctrl-C to remove the delays");
        holding.signal(Signal::SIGKILL);
        assert_eq!(holding.end(), None);
        for host in 0..2 {
            assert!(
                fixture.is_clear_within(host, LEASE_TIMEOUT),
                "host {host} is not clear after the program was killed"
            );
        }
        assert!(fixture.ping_ms(0, 1) < 25.0);
        let mut holding = fixture.start(&arguments, &log);
        holding.wait_for_output(&log, "press Ctrl-C to remove the delays");
        let all = holding.ssh_processes();
        assert_eq!(all.len(), 2);
        // Otherwise the holder would connect again.
        fixture.end_server(0);
        kill(all[0], Signal::SIGKILL).unwrap();
        let expected = "`n1` is unreachable: the connection was lost: ssh was killed; the other nodes continue\n";
        holding.wait_for_output(&stderr_path(&log), expected);
        assert!(
            fixture.is_clear_within(0, LEASE_TIMEOUT),
            "the host whose ssh was killed is not clear"
        );
        // The other host keeps its delay.
        fixture.assert_round_trip(1, 0, 30.0);
        // If the client hangs without exiting, its lease expires.
        holding.signal(Signal::SIGSTOP);
        assert!(
            fixture.is_clear_within(1, LEASE_TIMEOUT),
            "the host of a silent client is not clear: {:?}\n{}\n{}",
            fixture.processes(1),
            fixture.network_state(1),
            std::fs::read_to_string(stderr_path(&log)).unwrap()
        );
        holding.signal(Signal::SIGKILL);
        holding.end();
    });
}

#[test]
fn verify_writes_results_and_keeps_the_delays() {
    in_own_namespaces(|| {
        let fixture = Fixture::new(3);
        fixture.inventory("edge.yaml", by_v4, addresses);
        fixture.write("net.csv", MATRIX);
        fixture.run_expecting(
            &["apply", "--hosts", "edge.yaml", "net.csv", "--for", "1h"],
            0,
        );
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
        let (text, _) = fixture.run_expecting(&verify, 0);
        assert!(
            text.contains("6 paths, 30 probes") && text.contains("PASS"),
            "{text}"
        );
        let expected = "note: all hosts share one kernel and clock, so one-way delays are exact and the verdicts use them\n";
        assert!(text.contains(expected), "{text}");
        let result: Value =
            serde_json::from_str(&std::fs::read_to_string(fixture.path("v/result.json")).unwrap())
                .unwrap();
        assert_eq!(result["summary"]["basis"], "one_way");
        assert!(
            text.contains("large packets: delivered from 3 nodes"),
            "{text}"
        );
        assert!(text.ends_with("; on testbed `edge`\n"), "{text}");
        // Small probes still pass this MTU.
        fixture.on(1, "ip link set eth0 mtu 1300");
        let (text, _) = fixture.run_expecting(&verify, 1);
        assert!(
            text.contains("large packets do not get through: n1 → n2: 8 of 8 UDP datagrams lost"),
            "{text}"
        );
        fixture.on(1, "ip link set eth0 mtu 1500");
        fixture.assert_round_trip(0, 1, 100.0);
        fixture.run_expecting(&["clear", "--hosts", "edge.yaml"], 0);
    });
}

#[test]
fn hosts_with_separate_clocks_measure_round_trips() {
    in_own_namespaces(|| {
        let fixture = Fixture::with_separate_kernels(2);
        fixture.inventory("edge.yaml", by_v4, addresses);
        fixture.write("net.csv", "0,60\n10,0\n");
        fixture.run_expecting(
            &["apply", "--hosts", "edge.yaml", "net.csv", "--for", "1h"],
            0,
        );
        let (text, _) = fixture.run_expecting(
            &[
                "verify",
                "-v",
                "--hosts",
                "edge.yaml",
                "net.csv",
                "--output",
                "v",
                WIDE[0],
                WIDE[1],
            ],
            0,
        );
        assert!(
            text.contains("intended/measured round-trip time") && text.contains("|rtt error| p50 "),
            "{text}"
        );
        assert!(
            text.contains(
                "note: the hosts have separate clocks, so the verdicts use round-trip times"
            ),
            "{text}"
        );
        let result: Value =
            serde_json::from_str(&std::fs::read_to_string(fixture.path("v/result.json")).unwrap())
                .unwrap();
        assert_eq!(result["summary"]["basis"], "round_trip");
        for path in result["paths"].as_array().unwrap() {
            let number = |pointer: &str| path.pointer(pointer).unwrap().as_f64().unwrap();
            assert!((number("/rtt_ms/p50") - 70.0).abs() < 45.0, "{path}");
            // The hosts really share a clock, so the one-way error must be within the reported
            // clock bound.
            let (bound, error) = (
                number("/clock_bound_ms"),
                number("/one_way_ms/p50") - number("/intended_ms"),
            );
            assert!(bound > 0.0 && error.abs() < bound + 45.0, "{path}");
        }
    });
}
