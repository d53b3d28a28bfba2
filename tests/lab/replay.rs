//! Replays of timelines in a lab. Pings confirm that delays change when the agents report it.

use std::io::{BufRead, Read};
use std::process::Stdio;

use longhaul_harness::{accuracy, skip_without_namespaces};

use super::host::eventually;
use super::host::pause;
use super::ping::assert_round_trip;
use super::user::{User, describe};

/// Three one-way delay matrices for three nodes, in which the round trip n1 ⇄ n2 takes 60, 200 and
/// 100 ms respectively.
const MATRICES: [(&str, &str); 3] = [
    ("low.csv", "0,25,40\n35,0,40\n40,40,0\n"),
    ("high.csv", "0,90,40\n110,0,40\n40,40,0\n"),
    ("mid.csv", "0,50,40\n50,0,40\n40,40,0\n"),
];

/// Writes the matrices and starts a lab named `net`.
fn lab(user: &User) {
    for (name, text) in MATRICES {
        user.write(name, text);
    }
    user.write("net.csv", "0,25,25\n25,0,25\n25,25,0\n");
    user.succeed(&["lab", "up", "net.csv", "--detach"]);
}

/// Parses each output line that reports a delay change into the change's number and the text after
/// the `+`.
fn switches(printed: &str) -> Vec<(u64, String)> {
    printed
        .lines()
        .filter_map(|line| {
            let (number, rest) = line.trim_start().split_once("  +")?;
            Some((number.parse().ok()?, rest.to_owned()))
        })
        .collect()
}

fn status_json(user: &User) -> serde_json::Value {
    serde_json::from_str(&user.succeed(&["status", "--json"])).unwrap()
}

/// Reads a file from the output folder `out`.
fn read_output(user: &User, name: &str) -> String {
    std::fs::read_to_string(user.folder().join("out").join(name)).unwrap()
}

/// Parses the output of `ping -D` into send times and round-trip times in milliseconds.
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

#[test]
fn delays_change_at_reported_times() {
    skip_without_namespaces!();
    for user in User::all() {
        lab(&user);
        let ping = [
            "lab", "exec", "n1", "--", "ping", "-D", "-i", "0.02", "-c", "300", "n2",
        ];
        let mut pinging = user.command(&ping).stdout(Stdio::piped()).spawn().unwrap();
        let mut answers = std::io::BufReader::new(pinging.stdout.take().unwrap());
        let mut pinged = String::new();
        while !pinged.contains("time=") {
            assert!(answers.read_line(&mut pinged).unwrap() > 0, "{pinged}");
        }
        let arguments = [
            "replay",
            "--every",
            "1s",
            "low.csv",
            "high.csv",
            "mid.csv",
            "--json",
            "replay.json",
        ];
        let printed = user.succeed(&arguments);
        assert_eq!(switches(&printed).len(), 3, "{printed}");
        assert!(
            printed.contains("3 switches on 3 nodes") && printed.contains("none failed"),
            "{printed}"
        );
        answers.read_to_string(&mut pinged).unwrap();
        assert!(pinging.wait().unwrap().success(), "{pinged}");
        let pings = pings(&pinged);
        assert!(pings.len() > 100, "{pinged}");
        let record: serde_json::Value = serde_json::from_str(
            &std::fs::read_to_string(user.folder().join("replay.json")).unwrap(),
        )
        .unwrap();
        // A round trip is the sum of both one-way delays at the time each packet is sent. Use pings
        // from the start of a step: both nodes have switched, and the next switch cannot affect
        // them. A stall can make half of them late.
        for (number, expected) in [(0, 60.0), (1, 200.0), (2, 100.0)] {
            let from = switch_done_ms(&record, number, 0).max(switch_done_ms(&record, number, 1));
            let mut times: Vec<f64> = pings
                .iter()
                .filter(|(sent, _)| (from..from + 650.0).contains(sent))
                .map(|(_, rtt)| *rtt)
                .collect();
            times.sort_by(f64::total_cmp);
            assert!(!times.is_empty(), "no ping within step {number}: {pings:?}");
            let lower_quartile = times[times.len() / 4];
            assert!(
                (expected..expected + 45.0).contains(&lower_quartile),
                "step {number}: {times:?}\n{printed}"
            );
        }
        // Before the first switch, the lab's initial matrix applies.
        let begun = record["stamps"][0][0]["begun_ns"].as_f64().unwrap() / 1e6;
        assert!(
            pings
                .iter()
                .filter(|(sent, _)| *sent < begun - 60.0)
                .all(|(_, rtt)| *rtt >= 50.0),
            "{pings:?}"
        );
        // Nodes switch within milliseconds of each other, unless a stall falls between them.
        let switches = record["switches"].as_array().unwrap();
        let skewed = switches
            .iter()
            .filter(|switch| switch["skew_ms"].as_f64().unwrap() >= 200.0);
        assert!(skewed.count() <= 1, "{switches:?}");
        let status = status_json(&user);
        assert_eq!(
            status["nodes"]["n2"]["paths"][0]["delay_ms"], 50.0,
            "{status}"
        );
        assert_round_trip(&user, ("n1", "n2"), 100.0);
        user.succeed(&["lab", "down"]);
    }
}

#[test]
fn invalid_step_is_rejected_before_replay_starts() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    lab(&user);
    let before = user.succeed(&["status", "--json"]);
    user.write("trace.csv", "time,from,to,delay\n0,n1,n2,100\n1,n1,n4,20\n");
    let error = user.fail(&["replay", "trace.csv"], 2);
    assert!(
        error.contains("trace.csv:3: there is no node `n4`; known nodes: n1, n2, n3"),
        "{error}"
    );
    // An invalid rate in the last step is found when the file is read.
    user.write(
        "trace.csv",
        "time,from,to,delay,rate\n0,n1,n2,100,\n1,n1,n2,20,1bit\n",
    );
    let error = user.fail(&["replay", "trace.csv"], 2);
    assert!(
        error.contains("trace.csv:3: a rate of 1bit is below the minimum of 8bit"),
        "{error}"
    );
    let error = user.fail(&["replay", "low.csv", "high.csv"], 2);
    assert!(error.contains("several files need --every"), "{error}");
    let error = user.fail(&["replay", "low.csv"], 2);
    assert!(
        error.contains(
            "the file is not a trace; to replay matrices, set how long each lasts, such as --every"
        ),
        "{error}"
    );
    // A trace with a base matrix changes only the paths that it lists.
    user.write(
        "trace.csv",
        "# base: low.csv\ntime,from,to,delay\n0,n1,n2,100\n1,n1,n2,20\n",
    );
    let planned = user.succeed(&["replay", "trace.csv", "--dry-run"]);
    let changed = ["+0s", "+1s"].map(|step| {
        planned
            .lines()
            .find(|line| line.contains(step))
            .unwrap()
            .split_whitespace()
            .nth(5)
    });
    assert_eq!(changed, [Some("6"), Some("1")], "{planned}");
    assert_eq!(user.succeed(&["status", "--json"]), before);
    user.succeed(&["lab", "down"]);
}

/// Returns the current delay from `n1` to `n2` in milliseconds.
fn current_delay(user: &User) -> f64 {
    status_json(user)["nodes"]["n1"]["paths"][0]["delay_ms"]
        .as_f64()
        .unwrap()
}

#[test]
fn interrupted_replay_keeps_delays_of_last_step() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    lab(&user);
    let mut command = user.command(&[
        "replay", "--every", "200ms", "--repeat", "forever", "low.csv", "high.csv",
    ]);
    let replay = command.stdout(Stdio::piped()).spawn().unwrap();
    let pid = nix::unistd::Pid::from_raw(i32::try_from(replay.id()).unwrap());
    let begun = std::time::Instant::now();
    while (current_delay(&user) - 90.0).abs() > 1e-6 {
        assert!(
            begun.elapsed().as_secs() < 60,
            "no switch to the far matrix"
        );
        pause();
    }
    let text = user.succeed(&["status"]);
    assert!(
        text.contains("`low.csv high.csv` is running: step ") && text.contains(", next switch at "),
        "{text}"
    );
    let status = status_json(&user);
    let progress = &status["nodes"]["n2"]["replay"];
    assert_eq!(
        (&progress["timeline"], &progress["phase"]),
        (&"low.csv high.csv".into(), &"running".into()),
        "{progress}"
    );
    let step = usize::try_from(progress["step"].as_u64().unwrap()).unwrap();
    assert_eq!(
        (&progress["steps"], &progress["what"]),
        (&2.into(), &["low.csv", "high.csv"][step - 1].into()),
        "{progress}"
    );
    let [next_switch, since] = ["next_switch", "since"]
        .map(|key| humantime::parse_rfc3339(progress[key].as_str().unwrap()).unwrap());
    assert!(next_switch > since, "{progress}");
    nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGINT).unwrap();
    let ended = replay.wait_with_output().unwrap();
    assert_eq!(ended.status.code(), Some(130), "{}", describe(&ended));
    assert!(
        user.succeed(&["status"])
            .contains("`low.csv high.csv` was stopped: step ")
    );
    assert!(
        String::from_utf8_lossy(&ended.stdout).contains("stopped; the current delays remain"),
        "{}",
        describe(&ended)
    );
    // Every node has applied one of the two matrices completely.
    let left = current_delay(&user);
    assert!(
        [25.0, 90.0].iter().any(|known| (left - known).abs() < 1e-6),
        "{left}"
    );
    assert!(user.succeed(&["status"]).contains("PASS: all 3 nodes of "));
    user.succeed(&["lab", "down"]);
}

/// Parses `samples.csv` into rows keyed by column name.
fn samples(text: &str) -> Vec<std::collections::BTreeMap<String, String>> {
    let mut reader = csv::Reader::from_reader(text.as_bytes());
    reader.deserialize().map(Result::unwrap).collect()
}

#[test]
fn samples_are_tagged_with_replay_step() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap().with_all_pictures();
    for (name, text) in MATRICES {
        user.write(name, text);
    }
    user.write(
        "day.yaml",
        "apiVersion: longhaul/v1\ntimeline:\n  - {at: 0, matrix: low.csv}\n  - {at: 500ms, matrix: high.csv}\nlength: 1s\nrepeat: 2\n",
    );
    let arguments = [
        "replay",
        "--lab",
        "day.yaml",
        "--measure",
        "--output",
        "out",
        "--tolerance",
        accuracy::tolerance(),
    ];
    let printed = user.succeed(&arguments);
    assert!(
        printed.contains("PASS: 4 of 4 judged switches within tolerance"),
        "{printed}"
    );
    let record: serde_json::Value =
        serde_json::from_str(&read_output(&user, "replay.json")).unwrap();
    let samples = samples(&read_output(&user, "samples.csv"));
    assert!(samples.len() > 300, "{printed}");
    for sample in &samples {
        // The expected switch is the last one that the sender had completed when it sent the probe.
        let node = record["nodes"]
            .as_array()
            .unwrap()
            .iter()
            .position(|node| *node == *sample["from"])
            .unwrap();
        let sent: u64 = sample["sent_unix_ns"].parse().unwrap();
        let stamps = record["stamps"][node].as_array().unwrap();
        let number = stamps
            .iter()
            .filter(|stamp| stamp["error"].is_null() && stamp["done_ns"].as_u64().unwrap() <= sent)
            .map(|stamp| stamp["number"].as_u64().unwrap())
            .max()
            .unwrap_or(0);
        assert_eq!(sample["switch"], number.to_string(), "{sample:?}");
        let step = if number == 0 {
            String::new()
        } else {
            ((number - 1) % 2 + 1).to_string()
        };
        assert_eq!(sample["step"], step, "{sample:?}");
    }
    // On the path that changes, probes that overlap no switch have the delay of their step.
    let on_path: Vec<_> = samples
        .iter()
        .filter(|sample| sample["from"] == "n1" && sample["to"] == "n2")
        .collect();
    for (step, delay) in [("1", 25.0), ("2", 90.0)] {
        let mut delays: Vec<f64> = on_path
            .iter()
            .filter(|sample| sample["straddles"] == "0" && sample["step"] == step)
            .filter_map(|sample| sample["one_way_ms"].parse().ok())
            .collect();
        delays.sort_by(f64::total_cmp);
        accuracy::assert_minimum(&format!("step {step}"), delay, delays[0]);
    }
    assert!(on_path.iter().any(|sample| sample["straddles"] == "1"));
    assert!(read_output(&user, "delays.svg").contains("n1 → n2"));
    assert!(
        std::fs::read(user.folder().join("out/delays.png"))
            .unwrap()
            .starts_with(b"\x89PNG")
    );
    assert_eq!(user.succeed(&["lab", "list"]), "no lab is running\n");
}

/// Configured loss is not a failure, and leaves enough probes to judge the delay.
#[test]
fn configured_loss_passes_verification() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    user.write("net.csv", "0,25,25\n25,0,25\n25,25,0\n");
    user.write(
        "lossy.yaml",
        "apiVersion: longhaul/v1\nmatrix: net.csv\ndefaults: {loss: 60%, jitter: 5ms}\n",
    );
    let arguments = [
        "replay",
        "--lab",
        "--measure",
        "--every",
        "2s",
        "--output",
        "out",
        "--tolerance",
        accuracy::tolerance(),
        "net.csv",
        "lossy.yaml",
    ];
    let printed = user.succeed(&arguments);
    assert!(
        printed.contains("PASS: 2 of 2 judged switches within tolerance"),
        "{printed}"
    );
    // A path with 100 % loss passes, although no probe shows its delay.
    user.write(
        "lossy.yaml",
        "apiVersion: longhaul/v1\nmatrix: net.csv\ndefaults: {loss: 100%}\n",
    );
    let printed = user.succeed(&arguments);
    assert!(
        printed.contains("not judged: delay on 6 paths"),
        "{printed}"
    );
}

/// Pings `n2` from `n1` and returns the round-trip time in milliseconds.
fn ping_once(user: &User) -> f64 {
    let pinged = user.succeed(&[
        "lab", "exec", "n1", "--", "ping", "-n", "-c", "1", "-W", "5", "n2",
    ]);
    let (_, rest) = pinged.split_once("time=").unwrap();
    rest.split(' ').next().unwrap().parse().unwrap()
}

/// Returns the prefixes and delay of each path of `n1`, and asserts that they are applied.
fn selectors(user: &User) -> Vec<(String, f64)> {
    let status = status_json(user);
    assert_eq!(
        status["nodes"]["n1"]["differences"],
        serde_json::json!([]),
        "{status}"
    );
    status["nodes"]["n1"]["paths"]
        .as_array()
        .unwrap()
        .iter()
        .map(|path| {
            (
                path["prefixes"].to_string(),
                path["delay_ms"].as_f64().unwrap(),
            )
        })
        .collect()
}

/// Returns when `node` completed the delay change `number`, in milliseconds, and asserts that it
/// did not start early.
fn switch_done_ms(record: &serde_json::Value, number: usize, node: usize) -> f64 {
    let stamp = &record["stamps"][node][number];
    assert!(
        stamp["begun_ns"].as_u64() >= stamp["planned_ns"].as_u64(),
        "{stamp}"
    );
    stamp["done_ns"].as_f64().unwrap() / 1e6
}

fn packets_of_n3(user: &User) -> u64 {
    status_json(user)["nodes"]["n3"]["traffic"]["packets"]
        .as_u64()
        .unwrap()
}

#[test]
fn steps_support_services_exceptions_and_networks() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    lab(&user);
    // The first step exempts pings and slows TCP port 7. The second delays pings and adds a
    // network.
    user.write("first.yaml", "apiVersion: longhaul/v1\nmatrix: net.csv\ndefaults: {except: [icmp]}\npaths:\n  - {from: n1, to: n2, service: \"tcp:7\", delay: 300ms}\n");
    user.write("second.yaml", "apiVersion: longhaul/v1\nmatrix: net.csv\nnodes:\n  n2: {networks: [10.123.0.0/16]}\npaths:\n  - {from: n1, to: n2, delay: 200ms}\n");
    user.write(
        "day.yaml",
        "apiVersion: longhaul/v1\ntimeline:\n  - {at: 0, matrix: first.yaml}\n  - {at: 3s, matrix: second.yaml}\n",
    );
    let planned = user.succeed(&["replay", "day.yaml", "--dry-run"]);
    assert!(
        planned.contains("note: these values apply to pings"),
        "{planned}"
    );
    let mut replay = user
        .command(&["replay", "day.yaml"])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdout = std::io::BufReader::new(replay.stdout.take().unwrap());
    let mut printed = String::new();
    let mut until = |number: usize| {
        while switches(&printed).len() < number {
            assert!(stdout.read_line(&mut printed).unwrap() > 0, "{printed}");
        }
        assert!(!printed.contains("FAILED"), "{printed}");
    };
    until(1);
    let (first, exempt) = (selectors(&user), ping_once(&user));
    until(2);
    let (second, slow) = (selectors(&user), ping_once(&user));
    assert!(exempt < 25.0, "pings are left alone: {exempt} ms");
    assert!(
        first
            .iter()
            .any(|(to, ms)| to.contains("tcp:7") && (ms - 300.0).abs() < 1e-9),
        "{first:?}"
    );
    assert!((225.0..2_000.0).contains(&slow), "{slow} ms");
    assert!(
        second.iter().all(|(to, _)| !to.contains("tcp:7")),
        "{second:?}"
    );
    assert!(
        second
            .iter()
            .any(|(to, ms)| to.contains("10.123.0.0/16") && (ms - 200.0).abs() < 1e-9),
        "{second:?}"
    );
    assert!(replay.wait().unwrap().success());
    user.succeed(&["lab", "down"]);
}

#[test]
fn interrupted_measurement_saves_results_and_clears() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    lab(&user);
    let arguments = [
        "replay",
        "--every",
        "400ms",
        "--repeat",
        "1000",
        "low.csv",
        "high.csv",
        "--measure",
        "--output",
        "out",
    ];
    let mut replay = user
        .command(&arguments)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let pid = nix::unistd::Pid::from_raw(i32::try_from(replay.id()).unwrap());
    let mut stdout = std::io::BufReader::new(replay.stdout.take().unwrap());
    let mut printed = String::new();
    while switches(&printed).len() < 4 {
        assert!(stdout.read_line(&mut printed).unwrap() > 0, "{printed}");
    }
    nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGINT).unwrap();
    stdout.read_to_string(&mut printed).unwrap();
    replay
        .stderr
        .take()
        .unwrap()
        .read_to_string(&mut printed)
        .unwrap();
    assert_eq!(replay.wait().unwrap().code(), Some(130), "{printed}");
    assert!(
        printed.contains("stopped early at +")
            && printed.contains("stopped; removed the delays from every node\n"),
        "{printed}"
    );
    for name in ["replay.json", "run.json"] {
        let record: serde_json::Value = serde_json::from_str(&read_output(&user, name)).unwrap();
        let cut = record["cut_short_ms"].as_f64().unwrap();
        assert!((1_200.0..100_000.0).contains(&cut), "{name}: {cut}");
    }
    // Earlier results are complete, except for packets that may have been in flight.
    let record: serde_json::Value =
        serde_json::from_str(&read_output(&user, "replay.json")).unwrap();
    let (start, cut) = (
        record["start_unix_ns"].as_f64().unwrap() / 1e6,
        record["cut_short_ms"].as_f64().unwrap(),
    );
    let samples = samples(&read_output(&user, "samples.csv"));
    assert!(
        samples
            .iter()
            .map(|sample| sample["sent_unix_ns"].parse::<f64>().unwrap() / 1e6 - start)
            .all(|sent| (-1_000.0..cut).contains(&sent)),
        "{printed}"
    );
    for switch in ["1", "2"] {
        let of_switch = samples
            .iter()
            .filter(|sample| sample["switch"] == switch && !sample["one_way_ms"].is_empty());
        assert!(of_switch.count() > 20, "switch {switch}: {printed}");
    }
    assert!(read_output(&user, "delays.svg").contains("stopped early at +"));
    let status = status_json(&user);
    for node in ["n1", "n2", "n3"] {
        assert_eq!(
            status["nodes"][node]["paths"],
            serde_json::json!([]),
            "{status}"
        );
    }
    let links = user.succeed(&["lab", "exec", "n1", "--", "ip", "-o", "link", "show"]);
    // With the colon, as the alias of `lo` holds a folder with a random name.
    assert!(!links.contains(": lh0"), "{links}");
    user.succeed(&["lab", "down"]);
}

/// Lost and received probes are counted up to the same time. Otherwise an interruption would hide a
/// path that has just failed.
#[test]
fn interruption_keeps_recently_lost_probes() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    lab(&user);
    let arguments = [
        "replay",
        "--every",
        "10m",
        "low.csv",
        "high.csv",
        "--measure",
        "--output",
        "out",
    ];
    let mut replay = user
        .command(&arguments)
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdout = std::io::BufReader::new(replay.stdout.take().unwrap());
    let mut printed = String::new();
    while switches(&printed).is_empty() {
        assert!(stdout.read_line(&mut printed).unwrap() > 0, "{printed}");
    }
    let unused_mac = [
        "lladdr",
        "02:00:00:00:00:99",
        "dev",
        "eth0",
        "nud",
        "permanent",
    ];
    let replace = [
        "lab",
        "exec",
        "n1",
        "--",
        "ip",
        "neigh",
        "replace",
        "10.77.0.2",
    ];
    user.succeed(&[replace.as_slice(), &unused_mac].concat());
    let until = packets_of_n3(&user) + 150;
    super::host::eventually("more probes are sent", || packets_of_n3(&user) > until);
    let pid = nix::unistd::Pid::from_raw(i32::try_from(replay.id()).unwrap());
    nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGINT).unwrap();
    stdout.read_to_string(&mut printed).unwrap();
    assert_eq!(replay.wait().unwrap().code(), Some(130), "{printed}");
    let samples = samples(&std::fs::read_to_string(user.folder().join("out/samples.csv")).unwrap());
    let [dead, living] = ["n2", "n3"].map(|to| {
        samples
            .iter()
            .filter(|sample| sample["from"] == "n1" && sample["to"] == to)
            .count()
    });
    assert!(
        dead.abs_diff(living) <= 2,
        "{dead} and {living} probes: {printed}"
    );
    assert!(
        samples.iter().any(|sample| sample["from"] == "n1"
            && sample["to"] == "n2"
            && sample["rtt_ms"].is_empty()),
        "{printed}"
    );
    user.succeed(&["lab", "down"]);
}

#[test]
fn dry_run_predicts_number_of_kernel_writes() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    lab(&user);
    let dry = user.succeed(&["apply", "high.csv", "--dry-run", "--json"]);
    let dry: serde_json::Value = serde_json::from_str(&dry).unwrap();
    let writes: usize = dry["nodes"]
        .as_object()
        .unwrap()
        .values()
        .map(|node| node["operations"].as_array().unwrap().len())
        .sum();
    assert!(writes > 0, "{dry}");
    assert_eq!(
        dry["nodes"]["n1"]["destinations"]["changed"], 4,
        "two nodes, each by IPv4 and IPv6: {dry}"
    );
    assert!(
        user.succeed(&["apply", "high.csv", "--dry-run"])
            .contains(&format!("dry run: would make {writes} updates"))
    );
    assert!(
        user.succeed(&["apply", "net.csv"])
            .contains("nothing had to change"),
        "nothing was written"
    );
    assert!(
        user.succeed(&["apply", "-v", "high.csv"])
            .contains(&format!("{writes} updates, backend"))
    );
    assert!(
        user.succeed(&["apply", "high.csv", "--dry-run"])
            .contains("dry run: would make 0 updates")
    );
    // A replay on a named lab starts from its current state: a trace of one path removes the delays
    // of all others.
    let name = user.succeed(&["lab", "list", "--json"]);
    let name: serde_json::Value = serde_json::from_str(&name).unwrap();
    let name = name["labs"][0]["name"].as_str().unwrap();
    user.write("trace.csv", "time,from,to,delay\n0,n1,n2,1\n");
    let before = user.succeed(&["status", "--json"]);
    let planned = user.succeed(&["replay", "trace.csv", "--dry-run", "--name", name]);
    let step = planned.lines().find(|line| line.contains("+0s")).unwrap();
    assert_eq!(step.split_whitespace().nth(5), Some("6"), "{planned}");
    assert!(
        planned.contains(&format!(" updates to lab `{name}`")),
        "{planned}"
    );
    assert_eq!(user.succeed(&["status", "--json"]), before);
    user.write("trace.csv", "time,from,to,delay\n0,n1,oslo,20\n");
    let fail_on = |target: [&str; 2]| {
        user.fail(
            &["replay", "trace.csv", "--dry-run", target[0], target[1]],
            2,
        )
    };
    assert!(
        fail_on(["--name", name])
            .contains("trace.csv:2: there is no node `oslo`; known nodes: n1, n2, n3")
    );
    assert!(fail_on(["--name", "nosuchlab"]).contains("nosuchlab"));
    assert!(fail_on(["--hosts", "nosuch.yaml"]).contains("nosuch.yaml"));
    user.succeed(&["lab", "down"]);
}

#[test]
fn replay_without_measurement_needs_no_writable_directory() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    lab(&user);
    let matrix = user.folder().join("mid.csv");
    let mut replay = user.command(&["replay", "--every", "100ms", matrix.to_str().unwrap()]);
    let output = replay.current_dir("/proc").output().unwrap();
    user.succeed(&["lab", "down"]);
    assert!(output.status.success(), "{}", describe(&output));
}

#[test]
fn replay_ends_once_one_node_refuses_its_probes() {
    skip_without_namespaces!();
    let user = &User::all()[0];
    lab(user);
    let is_agent_of_n3 = |pid: &i32| {
        let line = std::fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        line.contains("agent-session") && line.replace('\0', " ").contains("--node 2 ")
    };
    let mut processes = super::host::processes_of(user.folder()).into_iter();
    let agent = processes.find(is_agent_of_n3).unwrap();
    // The agent can still change its delays, but cannot open a socket for probes.
    let limited = std::process::Command::new("prlimit")
        .args([&format!("--pid={agent}"), "--nofile=3:"])
        .status();
    assert!(limited.unwrap().success());

    let output = user.run(&[
        "replay",
        "--every=1h",
        "low.csv",
        "high.csv",
        "--measure",
        "--output=out",
    ]);

    let printed = describe(&output);
    assert_eq!(output.status.code(), Some(1), "{printed}");
    for part in ["stopped early", "missing: n3", "cannot open a"] {
        assert!(printed.contains(part), "{part}: {printed}");
    }
    user.succeed(&["lab", "down"]);
}

#[test]
fn replay_of_several_days_is_measured() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    lab(&user);
    let mut replay = user
        .command(&[
            "replay",
            "--every=40h",
            "low.csv",
            "high.csv",
            "--measure",
            "--output=out",
        ])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdout = std::io::BufReader::new(replay.stdout.take().unwrap());
    let mut printed = String::new();
    while switches(&printed).is_empty() {
        assert!(stdout.read_line(&mut printed).unwrap() > 0, "{printed}");
    }
    let packets = packets_of_n3(&user);
    eventually("probes are sent", || packets_of_n3(&user) >= packets + 6);

    let pid = nix::unistd::Pid::from_raw(i32::try_from(replay.id()).unwrap());
    nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGINT).unwrap();
    stdout.read_to_string(&mut printed).unwrap();

    assert_eq!(replay.wait().unwrap().code(), Some(130), "{printed}");
    assert_ne!(samples(&read_output(&user, "samples.csv")).len(), 0);
    user.succeed(&["lab", "down"]);
}
