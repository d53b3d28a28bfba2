//! Access links and queues, measured with UDP floods, `ping` and `iperf3`.

use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Child, Stdio};

use serde_json::Value;

use super::user::User;

const MATRIX: &str = ",a,b,c\na,0,10,10\nb,10,0,10\nc,10,10,0\n";

/// A script that sends datagrams of 1,042 bytes on the wire, or receives them and prints the last
/// arrival time and the count.
const DATAGRAMS: &str = "\
import random, socket, sys, time
link = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
if sys.argv[1] == 'sink':
    link.bind(('', 9000))
    print('ready', flush=True)
    last, count = 0, 0
    while True:
        try:
            link.recv(2000)
        except TimeoutError:
            break
        last, count = time.time(), count + 1
        link.settimeout(1)
    print(last, count)
else:
    to, seconds, pause = socket.gethostbyname(sys.argv[1]), float(sys.argv[2]), float(sys.argv[3])
    random.seed(1)
    due = time.time()
    end = due + seconds
    while time.time() < end:
        link.sendto(bytes(1000), (to, 9000))
        # With equal pauses, each ping could find the queue just refilled.
        due += pause * random.uniform(0.5, 1.5)
        time.sleep(max(0, due - time.time()))
    print(time.time())
";

/// Starts a program on a node and waits for its first line of output.
pub(crate) fn started(
    user: &User,
    node: &str,
    args: &[&str],
) -> (Child, BufReader<impl Read + use<>>) {
    let exec = ["lab", "exec", node, "--"];
    let mut child = user
        .command(&[&exec[..], args].concat())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut output = BufReader::new(child.stdout.take().unwrap());
    output.read_line(&mut String::new()).unwrap();
    (child, output)
}

pub(crate) fn up(user: &User, nodes_and_paths: &str) {
    user.write("net.csv", MATRIX);
    user.write("link.py", DATAGRAMS);
    let head = "apiVersion: longhaul/v1\nmatrix: net.csv\n";
    user.write("net.yaml", &format!("{head}{nodes_and_paths}"));
    user.succeed(&["lab", "up", "net.yaml", "--name", "net", "--detach"]);
}

/// Floods the path from `a` to `b`. Returns the seconds from the last send to the last arrival, and
/// the number of packets received.
fn drained(user: &User) -> (f64, u32) {
    let (mut sink, mut output) = started(user, "b", &["python3", "link.py", "sink"]);
    let flood = [
        "lab", "exec", "a", "--", "python3", "link.py", "b", "1", "0",
    ];
    let sent: f64 = user.succeed(&flood).trim().parse().unwrap();
    let mut text = String::new();
    output.read_to_string(&mut text).unwrap();
    sink.wait().unwrap();
    let (last, count) = text.trim().split_once(' ').unwrap();
    (last.parse::<f64>().unwrap() - sent, count.parse().unwrap())
}

#[test]
fn flood_drains_within_queue_limit() {
    for (links, shown) in [
        (
            "nodes: {a: {up: 1mbit, queue: 50ms}}\n",
            "uplink 1mbit queue 50ms",
        ),
        (
            "paths: [{from: a, to: b, rate: 1mbit, queue: 50ms}]\n",
            "packets dropped by full queues",
        ),
    ] {
        for user in User::all() {
            up(&user, links);
            let (seconds, count) = drained(&user);
            // Expect 10 ms of delay, 50 ms of queueing and 8 ms of transmission. The bound allows
            // for a busy machine, but not for a queue of a thousand packets.
            assert!((-0.1..0.5).contains(&seconds), "{links}: {seconds} s");
            // 1 Mbit/s is 120 of these packets per second.
            assert!((60..160).contains(&count), "{links}: {count} packets");
            let status = user.succeed(&["status"]);
            assert!(status.contains(shown), "{status}");
            user.succeed(&["lab", "down"]);
        }
    }
}

#[test]
fn saturated_link_adds_queueing_delay() {
    for user in User::all() {
        up(&user, "nodes: {a: {up: 1mbit, queue: 200ms}}\n");
        // Only 40 % more than the link carries, so that some pings fit in the queue.
        let flood = ["python3", "link.py", "b", "6", "0.006"];
        let exec = [&["lab", "exec", "a", "--"], &flood[..]].concat();
        let mut flood = user.command(&exec).stdout(Stdio::null()).spawn().unwrap();
        // The first second fills the queue. Packets to another node wait in it, too.
        let ping = "sleep 1; ping -n -c 20 -i 0.2 c";
        let pings = user.run(&["lab", "exec", "a", "--", "sh", "-c", ping]);
        let pings = String::from_utf8(pings.stdout).unwrap();
        flood.wait().unwrap();
        let mut times: Vec<f64> = pings
            .lines()
            .filter_map(|line| {
                let (_, time) = line.split_once("time=")?;
                time.split(' ').next()?.parse::<f64>().ok()
            })
            .collect();
        times.sort_by(f64::total_cmp);
        let median = times[times.len() / 2];
        assert!((190.0..260.0).contains(&median), "{median} ms of {times:?}");
        user.succeed(&["lab", "down"]);
    }
}

/// Returns the total throughput in Mbit/s of four TCP streams on each of the paths.
fn received(user: &User, paths: [[&str; 2]; 2]) -> f64 {
    let ports = ["5201", "5202"];
    let servers = [0, 1].map(|path| {
        let args = ["iperf3", "-s", "-1", "--forceflush", "-p", ports[path]];
        started(user, paths[path][1], &args)
    });
    // Start both clients at once: one that ran alone would get the whole link and inflate the sum.
    let clients = [0, 1].map(|path| {
        let [from, to] = paths[path];
        let stream = format!("iperf3 -J -c {to} -p {} -P 4 -t 5 -O 2", ports[path]);
        let wait = format!("echo ready; read go; exec {stream}");
        started(user, from, &["sh", "-c", &wait])
    });
    let clients = clients.map(|(mut client, output)| {
        client.stdin.take().unwrap().write_all(b"go\n").unwrap();
        (client, output)
    });
    let rates = clients.map(|(mut client, output)| {
        let report: Value = serde_json::from_reader(output).unwrap();
        client.wait().unwrap();
        let rate = &report["end"]["sum_received"]["bits_per_second"];
        rate.as_f64().unwrap_or_else(|| panic!("{report}")) / 1e6
    });
    for (mut server, mut output) in servers {
        output.read_to_string(&mut String::new()).unwrap();
        server.wait().unwrap();
    }
    rates.iter().sum()
}

#[test]
fn streams_share_adjustable_uplink() {
    const FROM_A: [[&str; 2]; 2] = [["a", "b"], ["a", "c"]];
    for user in User::all() {
        up(&user, "nodes: {a: {up: 20mbit}}\n");
        let sum = received(&user, FROM_A);
        assert!((18.0..22.0).contains(&sum), "{sum} Mbit/s");
        let set = user.succeed(&["set", "a", "--up", "5mbit", "--queue", "150kB"]);
        let line = "a → b  10ms uplink 5mbit queue 150kB (before: 10ms uplink 20mbit queue 100ms)";
        assert!(set.starts_with(line), "{set}");
        let sum = received(&user, FROM_A);
        assert!((4.5..5.5).contains(&sum), "{sum} Mbit/s");
        user.succeed(&["set", "--clear"]);
        let status = user.succeed(&["status"]);
        assert!(status.contains("a: uplink 20mbit queue 100ms"), "{status}");
        let refused = user.fail(&["set", "b", "--queue", "10ms"], 2);
        assert!(
            refused.contains("`queue` has no effect without"),
            "{refused}"
        );
        user.succeed(&["lab", "down"]);
    }
}

fn links_of_b(user: &User) -> String {
    user.succeed(&["lab", "exec", "b", "--", "ip", "-o", "link", "show"])
}

#[test]
fn senders_share_adjustable_downlink() {
    const TO_B: [[&str; 2]; 2] = [["a", "b"], ["c", "b"]];
    for user in User::all() {
        up(&user, "nodes: {b: {down: 20mbit}}\n");
        let sum = received(&user, TO_B);
        assert!((18.0..22.0).contains(&sum), "{sum} Mbit/s");
        let set = user.succeed(&["set", "b", "--down", "5mbit"]);
        let line = "b: downlink 5mbit queue 100ms (before: 20mbit queue 100ms)";
        assert!(set.contains(line), "{set}");
        let sum = received(&user, TO_B);
        assert!((4.5..5.5).contains(&sum), "{sum} Mbit/s");
        let status = user.succeed(&["status"]);
        assert!(status.contains("b: downlink 5mbit queue 100ms"), "{status}");
        assert!(links_of_b(&user).contains(": lhin0"));
        user.succeed(&["clear"]);
        assert!(
            !links_of_b(&user).contains(": lhin0"),
            "{}",
            links_of_b(&user)
        );
        user.succeed(&["lab", "down"]);
    }
}

#[test]
fn verify_checks_rates_by_measuring_throughput() {
    for user in User::all() {
        user.write("net.csv", MATRIX);
        let nodes = "nodes: {a: {up: 5mbit}, b: {down: 2mbit, queue: 50ms}}";
        let head = "apiVersion: longhaul/v1\nmatrix: net.csv\n";
        user.write("net.yaml", &format!("{head}{nodes}\n"));
        let verify = [
            "verify",
            "net.yaml",
            "--tolerance",
            "5%,45ms",
            "--output",
            "out",
        ];
        let output = user.succeed(&verify);
        let line = "rates: 2 saturated paths reach their intended rate within 10 %";
        assert!(output.contains(line), "{output}");
        let result = std::fs::read_to_string(user.folder().join("out/result.json")).unwrap();
        let result: Value = serde_json::from_str(&result).unwrap();
        let rates = result["rates"].as_array().unwrap();
        let intended: Vec<u64> = rates
            .iter()
            .filter_map(|rate| rate["intended_bits_per_second"].as_u64())
            .collect();
        assert_eq!(intended, [5_000_000, 2_000_000], "{result}");
    }
}

#[test]
fn replayed_trace_keeps_downlink_from_base_impairments() {
    let user = User::all().pop().unwrap();
    up(&user, "nodes: {b: {down: 1mbit, queue: 200ms}}\n");
    user.succeed(&["clear"]);
    user.write(
        "trace.csv",
        "# base: net.yaml\ntime,node,up,down\n100ms,a,2mbit,3mbit\n",
    );
    user.succeed(&["replay", "trace.csv"]);
    let status = user.succeed(&["status"]);
    for link in [
        "a: uplink 2mbit",
        "downlink 3mbit queue 100ms",
        "b: downlink 1mbit queue 200ms",
    ] {
        assert!(status.contains(link), "{status}");
    }
    user.succeed(&["lab", "down"]);
}

#[test]
fn set_command_prints_link_and_rate_changes() {
    let user = User::all().pop().unwrap();
    up(&user, "");
    let set = user.succeed(&["set", "a", "--down", "4mbit"]);
    assert!(
        set.starts_with("a: downlink 4mbit queue 100ms (before: none)\n"),
        "{set}"
    );
    user.succeed(&["set", "a", "--up", "8mbit"]);
    user.succeed(&["set", "a", "--queue", "20ms"]);
    let status = user.succeed(&["status", "-v"]);
    let (_, by_hand) = status.split_once("manual overrides").unwrap();
    for link in ["uplink 8mbit queue 20ms", "a: downlink 4mbit queue 20ms"] {
        assert!(by_hand.contains(link), "{status}");
    }
    user.succeed(&["lab", "down"]);
}
