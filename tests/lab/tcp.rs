//! The TCP settings of labs, as programs in the nodes see them and as runs record them.

use std::fs;

use longhaul_harness::{accuracy, skip_without_namespaces};
use serde_json::Value;

use super::user::{User, describe};

/// Prints the congestion control of the routes or else of the namespace, and the buffer sizes.
const SHOW: &str = "cd /proc/sys/net/ipv4; \
    for family in -4 -6; do ip $family route | grep -om1 'congctl [a-z_]*' || cat tcp_congestion_control; done; \
    cut -f3 tcp_wmem tcp_rmem";

fn write_network(user: &User, tcp: &str) {
    let head = "apiVersion: longhaul/v1\nregions: {all: [a, b]}\ndelays: {all: {all: 20ms}}";
    user.write("net.yaml", &format!("{head}\ntcp: {{{tcp}}}\n"));
}

fn read(user: &User, file: &str) -> String {
    fs::read_to_string(user.folder().join(file)).unwrap()
}

fn json(user: &User, file: &str) -> Value {
    serde_json::from_str(&read(user, file)).unwrap()
}

fn refusal(user: &User, arguments: &[&str]) -> String {
    let output = user.run(arguments);
    assert_eq!(output.status.code(), Some(2), "{}", describe(&output));
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn nodes_get_every_available_algorithm_and_the_buffers() {
    skip_without_namespaces!();
    let available =
        fs::read_to_string("/proc/sys/net/ipv4/tcp_available_congestion_control").unwrap();
    for user in User::all() {
        for name in available.split_whitespace() {
            write_network(
                &user,
                &format!("congestion: {name}, sendBuffer: 200MB, receiveBuffer: 64KiB"),
            );
            let up = user.succeed(&["lab", "up", "-v", "net.yaml", "--detach"]);
            assert!(up.contains(&format!("TCP: {name}")), "{up}");
            let seen = user.succeed(&["lab", "exec", "b", "--", "sh", "-c", SHOW]);
            assert_eq!(
                seen.replace("congctl ", ""),
                format!("{name}\n{name}\n200000000\n65536\n")
            );
            user.succeed(&["lab", "down"]);
        }
    }
}

#[test]
fn buffers_fill_the_longest_fast_path_unless_they_are_set() {
    const SHOW: &str = "cd /proc/sys/net/ipv4; cut -f3 tcp_wmem tcp_rmem tcp_no_metrics_save";
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    let seen = |start: &str| {
        let words: Vec<_> = start.split(' ').chain(["sh", "-c", SHOW]).collect();
        user.succeed(&words)
    };
    let in_lab = |network: &str| {
        let up = format!("lab up {network} --detach");
        user.succeed(&up.split(' ').collect::<Vec<_>>());
        let printed = seen("lab exec b --");
        user.succeed(&["lab", "down"]);
        printed
    };

    let usual = in_lab("a,b --rtt 230ms");
    assert!(usual.ends_with("\n1\n"), "{usual}");
    assert_eq!(in_lab("a,b --rtt 230ms --rate 1mbit"), usual);
    // 500 Mbit/s for 230 ms are 14.4 MB.
    let raised = "58000000\n58000000\n1\n";
    assert_eq!(in_lab("a,b --rtt 230ms --rate 500mbit"), raised);
    assert_eq!(seen("wrap --rtt 230ms --down 500mbit --"), raised);

    user.write("long.csv", ",a,b\na,0,115\nb,115,0\n");
    let trace =
        "time,from,to,delay,rate\n0,a,b,115ms,1mbit\n0,b,a,115ms,1mbit\n1,a,b,115ms,500mbit\n";
    user.write("trace.csv", trace);
    assert_eq!(seen("wrap --trace trace.csv --"), raised);
    for change in [
        "set a b --rate 500mbit",
        "apply long.csv --rate 500mbit",
        "replay trace.csv",
    ] {
        user.succeed(&["lab", "up", "long.csv", "--detach"]);
        user.succeed(&change.split(' ').collect::<Vec<_>>());
        assert_eq!(seen("lab exec b --"), raised, "{change}");
        user.succeed(&["lab", "down"]);
    }

    let network = "apiVersion: longhaul/v1\nregions: {all: [a, b]}\ndelays: {all: {all: 115ms}}\n\
        nodes: {a: {down: 500mbit}}\ntcp: {sendBuffer: 1MB}\n";
    user.write("net.yaml", network);
    assert_eq!(in_lab("net.yaml"), "1000000\n58000000\n1\n");

    // A change that needs no larger buffers leaves a node's own settings alone.
    user.succeed(&["lab", "up", "long.csv", "--detach"]);
    let shrink = "echo 4096 16384 70000 > /proc/sys/net/ipv4/tcp_wmem";
    user.succeed(&["lab", "exec", "a", "--", "sh", "-c", shrink]);
    user.succeed(&["set", "a", "b", "--rate", "1mbit"]);
    assert!(seen("lab exec a --").starts_with("70000\n"));
    assert_eq!(seen("lab exec b --"), usual);
    user.succeed(&["lab", "down"]);
}

#[test]
fn settings_that_cannot_be_applied_are_named() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    write_network(&user, "congestion: nonesuch");
    let error = refusal(&user, &["lab", "run", "net.yaml", "--", "true"]);
    assert!(
        error.contains("no TCP congestion control `nonesuch`; choose one of reno"),
        "{error}"
    );
    write_network(&user, "sendBuffer: 1MB");
    user.succeed(&["lab", "up", "net.yaml", "--detach"]);
    user.succeed(&["apply", "net.yaml"]);
    user.write("net.csv", ",a,b\na,0,5\nb,5,0\n");
    for (field, expected) in [
        ("tcp: {sendBuffer: 2MB}", "`tcp` differs from this lab"),
        ("mtu: 1400", "`mtu` is 1400, but this lab started with 1500"),
    ] {
        let text = format!("apiVersion: longhaul/v1\nmatrix: net.csv\n{field}\n");
        user.write("other.yaml", &text);
        for command in [
            &["apply"][..],
            &["apply", "--refresh"],
            &["replay", "--every=1s"],
        ] {
            let error = user.fail(&[command, &["other.yaml"]].concat(), 2);
            assert!(error.contains(expected), "{command:?}: {error}");
        }
    }
    user.succeed(&["lab", "down"]);
}

#[test]
fn measurements_record_the_settings() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    write_network(&user, "congestion: reno, sendBuffer: 3MB");
    for command in [
        &["verify"][..],
        &["replay", "--lab", "--measure", "--every", "1s", "net.yaml"],
    ] {
        let options = [
            "net.yaml",
            "--tolerance",
            accuracy::tolerance(),
            "-v",
            "--output",
            command[0],
        ];
        let printed = user.succeed(&[command, &options].concat());
        assert!(
            printed.contains("TCP: reno, send buffer up to 3MB"),
            "{printed}"
        );
        let record = json(&user, &format!("{}/run.json", command[0]));
        assert_eq!(record["tcp"]["sendBuffer"], 3_000_000);
    }
}

#[test]
fn plan_overrides_its_file_and_defaults_to_reno() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    write_network(&user, "sendBuffer: 1MB, receiveBuffer: 2MB");
    user.write(
        "plan.yaml",
        r#"apiVersion: longhaul/v1
name: tcp
question: Which TCP do programs get?
testbed: lab
tcp: {sendBuffer: 3MB}
topologies: [{name: two, impairments: net.yaml}]
strategies: [{name: one}]
programs:
  duration: 1s
  load:
    - on: a
      shell: true
      run: |
        (cd /proc/sys/net/ipv4; cut -f3 tcp_congestion_control tcp_wmem tcp_rmem) > "$results/seen"
        echo '{"metric": "done", "value": 1}'
  metrics: [{name: done, what: runs}]
"#,
    );
    let run = ["run", "-v", "plan.yaml", "--output", "out"];
    let printed = user.succeed(&run);
    assert_eq!(
        read(&user, "out/trials/p0-t0-r0-s0/results/a/seen"),
        "reno\n3000000\n2000000\n"
    );
    for text in [printed, read(&user, "out/report.html")] {
        assert!(
            text.contains("reno, send buffer up to 3MB, receive buffer up to 2MB (1 trial)"),
            "{text}"
        );
    }
    assert_eq!(json(&user, "out/run.json")["tcp"][0]["congestion"], "reno");
    // A trial from a machine with another network is not mixed with new ones.
    let backend = json(&user, "out/trials/p0-t0-r0-s0/backend.json")["nodes"]["a"].clone();
    let backend = backend.as_str().unwrap();
    let other = if backend == "netem" {
        "userspace"
    } else {
        "netem"
    };
    let more = [&run[..], &["--resume", "--repetitions", "2"]].concat();
    for (name, old, new, message) in [
        (
            "tcp",
            "reno",
            "cubic",
            "was started with different TCP settings (cubic",
        ),
        (
            "backend",
            backend,
            other,
            "was started with a different backend",
        ),
    ] {
        let file = format!("out/trials/p0-t0-r0-s0/{name}.json");
        let text = read(&user, &file);
        user.write(
            &file,
            &text.replacen(&format!("\"{old}"), &format!("\"{new}"), 1),
        );
        let error = refusal(&user, &more);
        assert!(error.contains(message), "{error}");
        user.write(&file, &text);
    }
    user.succeed(&more);
    let error = refusal(
        &user,
        &["plan", "check", "plan.yaml", "--set", "testbed=hosts"],
    );
    assert!(
        error.contains("tcp applies only to the testbeds `lab` and `virtual`"),
        "{error}"
    );
    user.write("plan.yaml", &read(&user, "plan.yaml").replace("3MB", "4MB"));
    let error = refusal(&user, &more);
    assert!(error.contains("a different plan"), "{error}");
}
