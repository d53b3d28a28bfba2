//! `longhaul partition` and its proof, checked with the receivers' kernel counters.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use longhaul_harness::skip_without_namespaces;
use serde_json::{Value, json};

use super::user::User;

struct Lab(User);

impl Lab {
    fn start() -> Self {
        let lab = Self(User::all().pop().unwrap());
        lab.0
            .write("net.csv", ",a,b,c\na,0,0,5\nb,0,0,5\nc,5,5,0\n");
        lab.run("lab up net.csv --detach");
        lab
    }

    fn run(&self, command: &str) -> String {
        self.0.succeed(&command.split(' ').collect::<Vec<_>>())
    }

    /// Sends one datagram to a closed port.
    fn send(&self, from: &str, to: &str) {
        let script = format!("echo > /dev/udp/{to}/9");
        self.0
            .succeed(&["lab", "exec", from, "--", "bash", "-c", &script]);
    }

    /// Returns the number of datagrams that have reached closed ports of `node`.
    fn received(&self, node: &str) -> u32 {
        let counters = self.run(&format!(
            "lab exec {node} -- cat /proc/net/snmp /proc/net/snmp6"
        ));
        let values = counters.lines().filter_map(|line| {
            match line.split_whitespace().collect::<Vec<_>>()[..] {
                ["Udp:", _, value, ..] | ["Udp6NoPorts", value] => value.parse::<u32>().ok(),
                _ => None,
            }
        });
        values.sum()
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        self.0.run(&["lab", "down", "--all"]);
    }
}

#[test]
fn partition_cuts_both_directions() {
    skip_without_namespaces!();
    let lab = Lab::start();
    lab.run("partition a b");
    lab.send("a", "b");
    lab.send("b", "a");
    assert_eq!([lab.received("a"), lab.received("b")], [0, 0]);
    lab.run("heal");
    lab.send("a", "b");
    lab.send("b", "a");
    assert_eq!([lab.received("a"), lab.received("b")], [1, 1]);
}

#[test]
fn one_way_partition_cuts_one_direction_and_is_listed() {
    skip_without_namespaces!();
    let lab = Lab::start();
    let proof: Value = serde_json::from_str(&lab.run("partition a b --one-way --json")).unwrap();
    assert_eq!(
        proof["paths"],
        json!([{"from": "a", "to": "b", "state": "cut"}])
    );
    lab.send("a", "b");
    lab.send("b", "a");
    assert_eq!([lab.received("a"), lab.received("b")], [1, 0]);

    let status: Value = serde_json::from_str(&lab.run("status --json")).unwrap();
    assert_eq!(status["partitions"], json!([proof["partition"]]));
    assert_eq!(status["set_by_hand"], json!([]));
    let round = lab.0.run(&["watch", "--rounds", "1"]).stdout;
    let round = String::from_utf8(round).unwrap();
    assert!(round.contains("1 cut as intended"), "{round}");

    lab.0.fail(&["heal", "a", "b"], 2);
    lab.run("heal a b --one-way");
    assert!(!lab.run("status").contains("partition"));
}

#[test]
fn partition_waits_for_packets_of_an_earlier_delay() {
    skip_without_namespaces!();
    let lab = Lab::start();
    // After the reset, `a` has no path to `b`, and a short one to `c`.
    for to in ["b", "c"] {
        lab.run(&format!("set a {to} --delay 2s"));
        lab.send("a", to);
        lab.run("set --clear");
        lab.run(&format!("partition a {to}"));
        assert_eq!(lab.received(to), 1, "{to}");
    }
}

#[test]
fn partition_fails_if_packets_take_another_link() {
    skip_without_namespaces!();
    let lab = Lab::start();
    let mut holder = lab
        .0
        .command(&["lab", "exec", "b", "--", "sh", "-c", "echo $$; read _"]);
    let mut holder = holder
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(holder.stdout.take().unwrap()).lines();
    let pid = lines.next().unwrap().unwrap();
    lab.run(&format!(
        "lab exec a -- ip link add side type veth peer name side netns {pid}"
    ));
    holder.wait().unwrap();
    // The route back satisfies a reverse path filter.
    for (node, peer) in [("a", "b"), ("b", "a")] {
        let addresses = lab.run(&format!("lab exec {node} -- getent ahostsv4 {peer}"));
        let address = addresses.split(' ').next().unwrap();
        lab.run(&format!("lab exec {node} -- ip link set side up"));
        lab.run(&format!(
            "lab exec {node} -- ip route add {address} dev side"
        ));
    }
    let output = lab.0.run(&["partition", "a", "--one-way", "--json"]);
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    let proof: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(
        [0, 1].map(|path| &proof["paths"][path]["state"]),
        ["crossed", "cut"]
    );
}

#[test]
fn node_that_cannot_send_proves_nothing() {
    skip_without_namespaces!();
    let lab = Lab::start();
    lab.run("lab exec a -- ip rule add prohibit");
    let error = lab.0.fail(&["partition", "a", "b", "--one-way"], 2);
    assert!(
        error.contains("could not be verified from `a` to `b`: cannot send"),
        "{error}"
    );
}

#[test]
fn commands_name_what_they_replace() {
    skip_without_namespaces!();
    let lab = Lab::start();
    let notes = |command: &str| {
        let output = lab.0.run(&command.split(' ').collect::<Vec<_>>());
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stderr).unwrap()
    };
    let removed = "the cut on 2 paths, partition `between a and b`";
    lab.run("partition a b");
    assert!(notes("apply net.csv --dry-run").contains(&format!("would remove {removed}")));
    assert!(notes("apply net.csv --quiet").contains(&format!("warning: this removes {removed}")));
    lab.send("a", "b");
    assert_eq!(lab.received("b"), 1);
    assert!(!notes("apply net.csv --loss 1%").contains(removed));

    let replay = "replay --every 100ms net.csv net.csv";
    assert!(notes(replay).contains("removes loss on 6 paths"));
    assert!(!notes(replay).contains("removes"));
    lab.run("replay --every 1h --repeat forever net.csv net.csv --detach");
    assert!(notes("apply net.csv").contains("removes the running replay"));
}

#[test]
fn verdict_does_not_claim_delays_that_were_not_measured() {
    skip_without_namespaces!();
    let lab = Lab::start();
    lab.run("apply net.csv --loss 100%");
    let text = lab.run("measure");
    assert!(
        text.contains("PASS for the intended loss only; no delay was judged"),
        "{text}"
    );
}

#[test]
fn rules_do_not_count_as_required_delays() {
    skip_without_namespaces!();
    let lab = Lab::start();
    let has_no_delays = || {
        let output = lab.0.run(&["measure", "--require-delays", "--probes", "3"]);
        let text = String::from_utf8_lossy(&output.stdout);
        let has_note = text.contains("no delays are applied");
        assert!(!has_note || output.status.code() == Some(1), "{output:?}");
        has_note
    };
    lab.run("partition a b");
    assert!(!has_no_delays());
    for command in ["heal", "set --clear", "partition a b", "set a b --loss 1%"] {
        lab.run("clear");
        lab.run(command);
        assert!(has_no_delays(), "{command}");
    }
    lab.run("set a b --delay 5ms");
    assert!(!has_no_delays());
    lab.0
        .write("zero.csv", ",a,b,c\na,0,0,0\nb,0,0,0\nc,0,0,0\n");
    lab.run("apply zero.csv");
    assert!(!has_no_delays());
}
