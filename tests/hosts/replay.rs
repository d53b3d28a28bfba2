//! Tests of replays on hosts: synchronised, held, detached, interrupted, measured, with lost hosts.

use std::path::Path;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use serde_json::Value;

use super::bridged_nodes::{v4, v6};
use super::fixture::{Fixture, Running, by_v4, in_own_namespaces, stderr_path};

/// Two matrices in which the delay from each host to the next is 20 ms and 200 ms respectively, and
/// always 20 ms back. A ping to the next host thus reflects only its sender's delay changes.
const NEAR: &str = "0,20,20\n20,0,20\n20,20,0\n";
const FAR: &str = "0,200,20\n20,0,200\n200,20,0\n";

/// Expected round-trip times to the next host under each matrix, in milliseconds. The ranges are
/// wide enough for a busy machine.
const IS_NEAR: std::ops::Range<f64> = 39.0..130.0;
const IS_FAR: std::ops::Range<f64> = 219.0..400.0;

/// Options for a wide tolerance, as verdicts use medians, which depend on the machine's load.
/// `Fixture::assert_round_trip` checks the accuracy.
const WIDE: [&str; 2] = ["--tolerance", "0%,45ms"];

fn hosts(fixture: &Fixture) {
    fixture.inventory("edge.yaml", by_v4, |host| {
        let addresses = format!("addresses: [{}, \"{}\"]", v4(host), v6(host));
        format!("{addresses}, sshOptions: [ServerAliveInterval=1, ServerAliveCountMax=2, ConnectTimeout=5]")
    });
    fixture.write("near.csv", NEAR);
    fixture.write("far.csv", FAR);
}

fn replay<'a>(every: &'a str, more: &[&'a str]) -> Vec<&'a str> {
    [
        &[
            "replay",
            "--hosts",
            "edge.yaml",
            "--every",
            every,
            "near.csv",
            "far.csv",
        ],
        more,
    ]
    .concat()
}

fn json(fixture: &Fixture, file: &str) -> Value {
    serde_json::from_str(&std::fs::read_to_string(fixture.path(file)).unwrap()).unwrap()
}

/// Parses the output of `ping -D` into send times since the Unix epoch and round trips, both in
/// milliseconds.
fn pings(printed: &str) -> Vec<(f64, f64)> {
    printed
        .lines()
        .filter_map(|line| {
            let arrived: f64 = line.strip_prefix('[')?.split_once(']')?.0.parse().ok()?;
            let rtt: f64 = line
                .split_once("time=")?
                .1
                .split(' ')
                .next()?
                .parse()
                .ok()?;
            Some((arrived * 1_000.0 - rtt, rtt))
        })
        .collect()
}

/// Returns the send times of the last ping before the delay change and of the first ping after it.
fn switched(pings: &[(f64, f64)]) -> (f64, f64) {
    let near = pings.iter().rfind(|(_, rtt)| IS_NEAR.contains(rtt));
    let far = pings.iter().find(|(_, rtt)| IS_FAR.contains(rtt));
    let (near, far) = near.zip(far).expect("pings of both kinds");
    let before = pings.iter().take_while(|(at, _)| *at < far.0);
    let [all, fast] = [
        before.clone().count(),
        before.filter(|(_, rtt)| IS_NEAR.contains(rtt)).count(),
    ];
    assert!(fast > all / 2, "{fast} of {all} pings were near: {pings:?}");
    (near.0, far.0)
}

/// Formats one line per host, with the send time and round trip of each ping in milliseconds.
fn shown(pinged: &[Vec<(f64, f64)>]) -> String {
    pinged
        .iter()
        .map(|pings| {
            let took = pings.iter().map(|(at, rtt)| format!("{at:.0}: {rtt:.0}"));
            took.collect::<Vec<_>>().join(", ")
        })
        .collect::<Vec<_>>()
        .join("\n")
}

/// Waits until the round trip from the first host to the second is in `range`.
fn wait_for_round_trip(fixture: &Fixture, range: std::ops::Range<f64>) {
    let deadline = Instant::now() + Duration::from_secs(30);
    while !range.contains(&fixture.ping_ms(0, 1)) {
        assert!(
            Instant::now() < deadline,
            "no ping takes {range:?}: {}",
            fixture.ping_ms(0, 1)
        );
    }
}

fn interrupt(running: Running, log: &Path, code: i32) -> String {
    running.signal(Signal::SIGINT);
    let ended = running.end();
    let text = std::fs::read_to_string(log).unwrap();
    assert_eq!(
        ended,
        Some(code),
        "{text}\n{}",
        std::fs::read_to_string(stderr_path(log)).unwrap()
    );
    text
}

#[test]
fn hosts_switch_delays_simultaneously() {
    in_own_namespaces(|| {
        let fixture = Fixture::new(3);
        hosts(&fixture);
        let log = fixture.path("replay.txt");
        let mut replaying = fixture.start(&replay("5s", &["--json", "replay.json"]), &log);
        replaying.wait_for_output(&log, "   1  +0s");
        let pinging: Vec<_> = (0..3)
            .map(|host| {
                fixture.begin_on(
                    host,
                    &format!("ping -n -D -i 0.01 -c 900 {}", v4((host + 1) % 3)),
                )
            })
            .collect();
        let pinged: Vec<Vec<(f64, f64)>> = pinging.into_iter().map(|wait| pings(&wait())).collect();
        let text = replaying.wait_for_output(&log, "press Ctrl-C to remove the delays");
        assert!(
            text.contains("2 switches on 3 nodes: ") && text.contains("none failed"),
            "{text}"
        );
        let shown = || format!("{text}\n{}", shown(&pinged));
        // Pings are 10 ms apart. A busy machine may delay some, but must not lose them.
        let replies: usize = pinged.iter().map(Vec::len).sum();
        assert!(
            replies > 2_650,
            "{replies} of 2,700 pings came back: {}",
            shown()
        );
        let switched: Vec<(f64, f64)> = pinged.iter().map(|pings| switched(pings)).collect();
        let latest = switched.iter().map(|(near, _)| *near).fold(0.0, f64::max);
        let earliest = switched
            .iter()
            .map(|(_, far)| *far)
            .fold(f64::MAX, f64::min);
        assert!(
            latest - earliest < 200.0,
            "the hosts switched {} ms apart: {switched:?}\n{}",
            latest - earliest,
            shown()
        );
        // The observed switch times must match those that the hosts recorded.
        let record = json(&fixture, "replay.json");
        for (host, (near, far)) in switched.iter().enumerate() {
            let done = record["stamps"][host][1]["done_ns"].as_f64().unwrap() / 1e6;
            assert!(
                (near - 200.0..far + 200.0).contains(&done),
                "host {host} switched from {near} to {far}, and says at {done}: {}",
                shown()
            );
        }
        // This includes the first switch, since all slow preparation happens before it.
        for switch in 0..2 {
            assert!(
                record["switches"][switch]["skew_ms"].as_f64().unwrap() < 200.0,
                "{record}"
            );
        }
        // The last step stays in force, and `status` shows it.
        let (table, _) = fixture.run_expecting(&["status", "--hosts", "edge.yaml"], 0);
        assert!(
            table.contains(
                "replay `near.csv far.csv` has finished: step 2 of 2 (far.csv, switch 2)"
            ),
            "{table}"
        );
        wait_for_round_trip(&fixture, IS_FAR);
        let text = interrupt(replaying, &log, 0);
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
fn interrupted_replay_clears_hosts() {
    in_own_namespaces(|| {
        let fixture = Fixture::new(3);
        hosts(&fixture);
        let log = fixture.path("replay.txt");
        let mut replaying = fixture.start(&replay("1s", &["--repeat", "forever"]), &log);
        replaying.wait_for_output(&log, "   2  +1s");
        let text = interrupt(replaying, &log, 130);
        assert!(
            text.ends_with("stopped; removed the delays from every node\n"),
            "{text}"
        );
        for host in 0..3 {
            assert!(
                fixture.is_clear_within(host, Duration::from_secs(1)),
                "host {host}"
            );
        }
        // The hosts are also cleared if the client is killed.
        let mut replaying = fixture.start(&replay("1s", &["--repeat", "forever"]), &log);
        replaying.wait_for_output(&log, "   2  +1s");
        replaying.signal(Signal::SIGKILL);
        assert_eq!(replaying.end(), None);
        for host in 0..3 {
            assert!(
                fixture.is_clear_within(host, Duration::from_secs(30)),
                "host {host}"
            );
        }
    });
}

#[test]
fn detached_replay_continues_and_expires() {
    in_own_namespaces(|| {
        let fixture = Fixture::new(3);
        hosts(&fixture);
        let (_, error) = fixture.run_expecting(&replay("2s", &["--detach"]), 2);
        assert!(
            error.contains("needs a time limit; add one, such as --for 2h"),
            "{error}"
        );
        let start = Instant::now();
        let (text, _) = fixture.run_expecting(
            &replay("2s", &["--repeat", "100", "--detach", "--for", "20s"]),
            0,
        );
        assert!(
            text.contains("testbed `edge` keeps its delays at least until 2"),
            "{text}"
        );
        assert!(
            text.contains("note: the timeline is longer than --for, so the replay stops after 20s"),
            "{text}"
        );
        for _ in 0..2 {
            wait_for_round_trip(&fixture, IS_FAR);
            wait_for_round_trip(&fixture, IS_NEAR);
        }
        let (table, _) = fixture.run_expecting(&["status", "--hosts", "edge.yaml"], 0);
        assert!(
            table.contains("`near.csv far.csv` is running: step "),
            "{table}"
        );
        for host in 0..3 {
            assert!(
                fixture.is_clear_within(host, Duration::from_secs(60)),
                "host {host} is not clear when time is over"
            );
        }
        assert!(
            start.elapsed() >= Duration::from_secs(20),
            "it ended before its time"
        );
    });
}

#[test]
fn replay_continues_without_lost_hosts() {
    in_own_namespaces(|| {
        let fixture = Fixture::new(4);
        hosts(&fixture);
        for (name, long) in [("near.csv", 20), ("far.csv", 200)] {
            fixture.write(
                name,
                &format!("0,{long},20,20\n20,0,20,20\n20,20,0,20\n20,20,20,0\n"),
            );
        }
        let log = fixture.path("replay.txt");
        let arguments = replay("1s", &["--repeat", "6", "--json", "replay.json"]);
        let mut replaying = fixture.start(&arguments, &log);
        replaying.wait_for_output(&log, "   2  +1s");
        // Kill all processes of one host, and disconnect another.
        for pid in fixture.processes(2) {
            kill(pid, Signal::SIGKILL).unwrap();
        }
        fixture.on(3, "ip link set eth0 down");
        replaying.wait_for_output(&log, "press Ctrl-C to remove the delays");
        wait_for_round_trip(&fixture, IS_FAR);
        let text = interrupt(replaying, &log, 1);
        let (killed, silent) = (
            "the agent has ended: the agent daemon for this host exited",
            "ssh: Timeout, server 10.9.0.4 not responding",
        );
        for (node, why) in [("n3", killed), ("n4", silent)] {
            assert!(
                text.contains(&format!(" node `{node}` is lost: {why}")),
                "{text}"
            );
        }
        assert!(
            text.contains("not responding; the replay continues on the other nodes\n")
                && text.contains("; unreachable: n3, n4\n"),
            "{text}"
        );
        assert!(
            text.contains("12 switches on 4 nodes: ")
                && text.contains("note: node `n3` was lost at +"),
            "{text}"
        );
        assert!(
            text.contains("cleared testbed `edge`\n")
                && text.contains("note: `n4` is unreachable (ssh: "),
            "{text}"
        );
        let record = json(&fixture, "replay.json");
        assert_eq!(record["lost"]["n4"]["why"], silent, "{record}");
        let last_switch = &record["switches"][11];
        assert_eq!(
            (&last_switch["lost"], &last_switch["failed"]),
            (&serde_json::json!(["n3", "n4"]), &serde_json::json!([]))
        );
        assert!(
            (0..2).all(|node| record["stamps"][node].as_array().unwrap().len() == 12),
            "{record}"
        );
        for host in 0..2 {
            assert!(
                fixture.is_clear_within(host, Duration::from_secs(1)),
                "host {host}"
            );
        }
    });
}

#[test]
fn measurement_during_replay_uses_round_trip_times() {
    in_own_namespaces(|| {
        let fixture = Fixture::with_separate_kernels(3);
        hosts(&fixture);
        let (text, _) = fixture.run_expecting(
            &replay("3s", &["--measure", "--output", "m", WIDE[0], WIDE[1]]),
            0,
        );
        assert!(
            text.contains("PASS: 2 of 2 judged switches within tolerance"),
            "{text}"
        );
        assert!(
            text.contains(
                "note: the hosts have separate clocks, so the verdicts use round-trip times"
            ),
            "{text}"
        );
        assert!(text.contains("cleared testbed `edge`\n"), "{text}");
        let results = &json(&fixture, "m/replay.json")["results"];
        for (switch, long) in [(0, 40.0), (1, 220.0)] {
            let result = &results[switch];
            assert_eq!(
                (&result["basis"], &result["verdict"]),
                (&"round_trip".into(), &"pass".into())
            );
            for path in result["paths"].as_array().unwrap() {
                let rtt = path["rtt_p50_ms"].as_f64().unwrap();
                assert!((long..long + 45.0).contains(&rtt), "{path}");
            }
        }
        for host in 0..3 {
            assert!(
                fixture.is_clear_within(host, Duration::from_secs(1)),
                "host {host}"
            );
        }
    });
}

#[test]
fn measurement_during_replay_survives_lost_host() {
    in_own_namespaces(|| {
        let fixture = Fixture::new(3);
        hosts(&fixture);
        let log = fixture.path("replay.txt");
        let arguments = replay("4s", &["--measure", "--output", "m", WIDE[0], WIDE[1]]);
        let mut replaying = fixture.start(&arguments, &log);
        replaying.wait_for_output(&log, "   1  +0s");
        for pid in fixture.processes(2) {
            kill(pid, Signal::SIGKILL).unwrap();
        }
        assert_eq!(
            replaying.end(),
            Some(1),
            "{}",
            std::fs::read_to_string(stderr_path(&log)).unwrap()
        );
        let text = std::fs::read_to_string(&log).unwrap();
        assert!(
            text.contains("FAIL: 2 of 2 judged switches within tolerance"),
            "{text}"
        );
        let missing =
            "missing: n3 and the 4 paths to and from it: the agent daemon for this host exited";
        assert!(
            text.contains(missing) && text.contains("note: node `n3` was lost at +"),
            "{text}"
        );
        assert!(
            json(&fixture, "m/run.json")["missing"]["n3"]
                .as_str()
                .unwrap()
                .starts_with("the agent daemon for this host")
        );
        let paths: Vec<_> = json(&fixture, "m/replay.json")["results"][1]["paths"]
            .as_array()
            .unwrap()
            .clone();
        assert!(
            paths.len() == 2 && paths.iter().all(|path| path["verdict"] == "pass"),
            "{paths:?}"
        );
        for host in 0..2 {
            assert!(
                fixture.is_clear_within(host, Duration::from_secs(1)),
                "host {host}"
            );
        }
    });
}

#[test]
fn replay_ends_once_its_measurement_fails() {
    in_own_namespaces(|| {
        let fixture = Fixture::new(3);
        hosts(&fixture);
        fixture.inventory("edge.yaml", by_v4, |_| String::new());
        for host in 0..3 {
            fixture.on(host, "ip -6 address flush dev eth0");
        }

        let arguments = replay("1h", &["--measure", "--ipv6", "--output", "m"]);
        let (_, error) = fixture.run_expecting(&arguments, 2);

        assert!(
            error.contains("cannot measure during the replay"),
            "{error}"
        );
        for host in 0..3 {
            assert!(
                fixture.is_clear_within(host, Duration::from_secs(30)),
                "host {host}"
            );
        }
    });
}

#[test]
fn replay_ends_once_no_path_is_left_to_measure() {
    in_own_namespaces(|| {
        let fixture = Fixture::new(3);
        hosts(&fixture);
        let log = fixture.path("replay.txt");
        let mut replaying = fixture.start(&replay("1h", &["--measure", "--output", "m"]), &log);
        replaying.wait_for_output(&log, "   1  +0s");

        for pid in [1, 2].into_iter().flat_map(|host| fixture.processes(host)) {
            kill(pid, Signal::SIGKILL).unwrap();
        }

        assert!(matches!(replaying.end(), Some(1 | 2)));
        assert!(fixture.is_clear_within(0, Duration::from_secs(30)));
    });
}
