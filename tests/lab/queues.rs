//! Changing bottleneck rates, delivery traces and queue disciplines, measured with datagrams.

use std::fmt::Write;
use std::io::Read;
use std::process::{Child, Stdio};
use std::time::Instant;

use super::links::{started, up};
use super::user::User;

const CONGESTION_EXPERIENCED: u8 = 3;

struct Datagram {
    number: u32,
    delay_ms: f64,
    ecn: u8,
}

fn lab(user: &User, nodes_and_paths: &str) {
    user.write("datagrams.py", include_str!("datagrams.py"));
    up(user, nodes_and_paths);
}

/// Starts `datagrams.py` on node `a` with these arguments.
fn send(user: &User, arguments: &str) -> Child {
    let command = format!("lab exec a -- python3 datagrams.py {arguments}");
    user.command(&command.split(' ').collect::<Vec<_>>())
        .spawn()
        .unwrap()
}

/// Returns the datagrams that `b` receives on `port` during `work`, and afterwards until none
/// arrives for `silence` seconds.
fn receive(user: &User, port: &str, silence: &str, work: impl FnOnce()) -> Vec<Datagram> {
    let (mut sink, mut output) = started(
        user,
        "b",
        &["python3", "datagrams.py", "sink", port, silence],
    );
    work();
    let mut text = String::new();
    output.read_to_string(&mut text).unwrap();
    assert!(sink.wait().unwrap().success());
    let lines = text
        .lines()
        .filter_map(|line| line.split(' ').collect::<Vec<_>>().try_into().ok());
    lines
        .map(|[number, delay, ecn]: [&str; 3]| Datagram {
            number: number.parse().unwrap(),
            delay_ms: delay.parse().unwrap(),
            ecn: ecn.parse().unwrap(),
        })
        .collect()
}

fn quantile_ms(datagrams: &[Datagram], percent: usize) -> f64 {
    let mut delays: Vec<f64> = datagrams.iter().map(|datagram| datagram.delay_ms).collect();
    delays.sort_by(f64::total_cmp);
    delays[(delays.len() - 1) * percent / 100]
}

/// Returns the longest delay in a 1 Mbit/s stream, in milliseconds, during a replay that repeats
/// every 4 s.
fn longest_delay_ms(user: &User, arguments: &[&str]) -> f64 {
    lab(user, "");
    let datagrams = receive(user, "9000", "3", || {
        let mut sender = send(user, "send b 9000 100 900 0");
        let mut replay = user.command(&[&["replay", "--repeat", "2"], arguments].concat());
        let start = Instant::now();
        assert!(replay.stdout(Stdio::null()).status().unwrap().success());
        let elapsed = start.elapsed();
        assert!(elapsed.as_secs() >= 6, "it ended early, after {elapsed:?}");
        assert!(sender.wait().unwrap().success());
    });
    let changed = user.succeed(&["set", "a", "b", "--rate", "5mbit"]);
    let (now, _) = changed.split_once("(before").unwrap();
    assert!(
        now.contains("rate 5mbit") && !now.contains("trace"),
        "{changed}"
    );
    user.succeed(&["lab", "down"]);
    quantile_ms(&datagrams, 100)
}

#[test]
fn queued_packets_drain_at_new_rate() {
    let user = User::all().pop().unwrap();
    user.write(
        "dip.csv",
        "time,from,to,delay,rate\n0,a,b,20,10mbit\n1,a,b,20,100kbit\n2,a,b,20,10mbit\n",
    );
    let longest = longest_delay_ms(&user, &["dip.csv", "--length", "4s"]);
    // The longest wait in the queue should be 0.92 s. It would be 9 s if the queue kept draining at
    // the old rate.
    assert!((500.0..2_500.0).contains(&longest), "{longest} ms");
}

#[test]
fn pause_in_delivery_trace_delays_packets() {
    let user = User::all().pop().unwrap();
    let mut trace = String::new();
    for millis in (1..=1_000).chain(3_001..=4_000) {
        writeln!(trace, "{millis}").unwrap();
    }
    user.write("up.trace", &trace);
    user.write("constant.trace", "1\n");
    let traces = [
        "net.csv",
        "--rate-trace",
        "a,b=up.trace",
        "--rate-trace",
        "b,a=constant.trace",
    ];
    let longest = longest_delay_ms(&user, &traces);
    assert!((1_500.0..3_000.0).contains(&longest), "{longest} ms");
}

#[test]
fn fq_codel_marks_flood_and_isolates_flows() {
    for user in User::all() {
        lab(
            &user,
            "nodes: {a: {up: 1mbit, queue: {kind: fq_codel, ecn: true}}}\n",
        );
        let mut sparse = Vec::new();
        let flood = receive(&user, "9000", "1", || {
            sparse = receive(&user, "9001", "2", || {
                for mut sender in ["send b 9000 200 400 2", "send b 9001 10 20 2"]
                    .map(|arguments| send(&user, arguments))
                {
                    assert!(sender.wait().unwrap().success());
                }
            });
        });
        assert_eq!((flood.len(), sparse.len()), (400, 20));
        let [flood_ms, sparse_ms] = [&flood, &sparse].map(|datagrams| quantile_ms(datagrams, 50));
        assert!(
            flood_ms > 800.0 && sparse_ms < 200.0,
            "{flood_ms} ms, {sparse_ms} ms"
        );
        let marked = flood
            .iter()
            .filter(|datagram| datagram.ecn == CONGESTION_EXPERIENCED);
        assert!(marked.count() > 100);
        assert!(
            user.succeed(&["status"])
                .contains("uplink 1mbit queue fq_codel")
        );
        user.succeed(&["set", "a", "--up", "none"]);
        user.succeed(&["set", "b", "--down", "1mbit", "--queue", "codel"]);
        let flood = receive(&user, "9000", "1", || {
            assert!(
                send(&user, "send b 9000 200 400 2")
                    .wait()
                    .unwrap()
                    .success()
            );
        });
        let status = user.succeed(&["status"]);
        let early = format!(
            "0 packets dropped by full queues, {} dropped early",
            400 - flood.len()
        );
        assert!(
            status.contains(&early) && status.contains("marked with ECN"),
            "{status}"
        );
        user.succeed(&["lab", "down"]);
    }
}

#[test]
fn short_downlink_queue_splits_gso_packets() {
    let user = User::all().pop().unwrap();
    lab(&user, "");
    for rate in ["10mbit", "1gbit"] {
        user.succeed(&["set", "b", "--down", rate, "--queue", "5"]);
        let datagrams = receive(&user, "9000", "1", || {
            assert!(send(&user, "segment b 9000").wait().unwrap().success());
        });
        // The queue holds five full frames, which is six of these datagrams.
        assert!(datagrams.len() >= 6, "{rate}: {}", datagrams.len());
    }
    user.succeed(&["lab", "down"]);
}

#[test]
fn addresses_and_delays_survive_link_flap() {
    for user in User::all() {
        lab(&user, "");
        user.succeed(&[
            "lab",
            "exec",
            "b",
            "--",
            "sh",
            "-c",
            "ip link set eth0 down && ip link set eth0 up",
        ]);
        for family in ["-4", "-6"] {
            let pings = user.succeed(&[
                "lab", "exec", "a", "--", "ping", family, "-n", "-c", "2", "-i", "0.2", "-w", "20",
                "b",
            ]);
            let fastest: f64 = pings
                .rsplit_once(" = ")
                .unwrap()
                .1
                .split('/')
                .next()
                .unwrap()
                .parse()
                .unwrap();
            assert!(fastest >= 20.0, "{pings}");
        }
        user.succeed(&["lab", "down"]);
    }
}

/// Returns what `b` receives of `count` datagrams from `a`.
fn stream(user: &User, per_second: u32, count: usize) -> Vec<Datagram> {
    receive(user, "9000", "1", || {
        let mut sender = send(user, &format!("send b 9000 {per_second} {count} 0"));
        assert!(sender.wait().unwrap().success());
    })
}

#[test]
fn jitter_keeps_order_mean_and_spread_unless_it_is_independent() {
    let user = User::all().pop().unwrap();
    lab(&user, "paths: [{from: a, delay: 50ms, jitter: 10ms}]\n");
    for (options, keeps_order) in [
        ("--jitter 10ms", true),
        ("--rate 100mbit", true),
        ("--keep-order false", false),
    ] {
        let command = format!("set a b {options}");
        user.succeed(&command.split(' ').collect::<Vec<_>>());
        let datagrams = stream(&user, 1_000, 3_000);
        assert_eq!(datagrams.len(), 3_000);
        let is_sorted = datagrams.is_sorted_by_key(|datagram| datagram.number);
        assert_eq!(is_sorted, keeps_order, "{options}");
        // Holding packets back to keep their order would give 53, 56 and 58 ms.
        for (percent, expected) in [(10, 40.0..45.0), (50, 47.0..54.0), (90, 55.0..80.0)] {
            let quantile = quantile_ms(&datagrams, percent);
            assert!(
                expected.contains(&quantile),
                "{options}, {percent}: {quantile}"
            );
        }
    }
    user.succeed(&["lab", "down"]);
}

#[test]
fn default_queue_holds_a_tenth_of_a_second_or_four_packets() {
    let user = User::all().pop().unwrap();
    lab(&user, "paths: [{from: a, delay: 1ms}]\n");
    // A datagram takes 10 ms at 1 Mbit/s. The queue is full after less than 20 of them.
    for (rate, expected) in [("1mbit", 100.0..160.0), ("200kbit", 240.0..340.0)] {
        user.succeed(&["set", "a", "b", "--rate", rate]);
        let wait = quantile_ms(&stream(&user, 500, 1_000), 50);
        assert!(expected.contains(&wait), "{rate}: {wait}");
    }
    user.succeed(&["lab", "down"]);
}

#[test]
fn per_packet_loss_splits_gso_packets() {
    let user = User::all().pop().unwrap();
    lab(&user, "seed: 1\npaths: [{from: a, loss: 30%}]\n");
    for option in [None, Some("false"), Some("true")] {
        if let Some(value) = option {
            user.succeed(&["set", "a", "b", "--per-packet", value]);
        }
        let datagrams = receive(&user, "9000", "5", || {
            for _ in 0..6 {
                assert!(send(&user, "segment b 9000").wait().unwrap().success());
            }
        });
        // If only whole segments are lost, all numbers arrive equally often.
        let counts: Vec<usize> = (0..10)
            .map(|number| {
                datagrams
                    .iter()
                    .filter(|datagram| datagram.number == number)
                    .count()
            })
            .collect();
        assert!(!datagrams.is_empty());
        assert_eq!(
            counts.iter().any(|count| *count != counts[0]),
            option != Some("false"),
            "{counts:?}"
        );
    }
    user.succeed(&["lab", "down"]);
}
