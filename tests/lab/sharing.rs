//! Shared links in real time. `virtual_links.rs` has the tests that need exact times.

use longhaul_harness::shaping;
use serde_json::Value;

use super::traffic::{
    FIFO, ROW, TRIANGLE, UDP_IN_FIFO, UDP_IN_ROW, assert_near, megabits, results,
};
use super::user::{User, describe};

fn streams(user: &User, network: &str, body: &str) -> Vec<Value> {
    results(
        user,
        user.command(&["lab", "run", "--tolerance=1s"]),
        network,
        body,
    )
}

#[test]
fn streams_share_links_in_a_row() {
    let user = User::all().remove(0);
    let rates: Vec<f64> = streams(&user, ROW, UDP_IN_ROW)
        .iter()
        .map(megabits)
        .collect();
    assert_near(&rates, &[2.0, 5.0, 2.0], 0.1);
}

#[test]
fn full_fifo_delays_all_pairs_in_its_direction() {
    let user = User::all().pop().unwrap();
    let streams = streams(&user, FIFO, UDP_IN_FIFO);
    assert_near(
        &[megabits(&streams[0]) + megabits(&streams[1])],
        &[3.0],
        0.1,
    );
    let [there, back] = [2, 3].map(|index| streams[index]["median_ms"].as_f64().unwrap());
    assert!(
        (50.0..62.0).contains(&there) && back < 12.0,
        "{there} and {back} ms"
    );
}

#[test]
fn verify_names_a_link_whose_senders_have_a_queue_each() {
    let user = User::all().pop().unwrap();
    user.write("links.yaml", FIFO);
    user.succeed(&["lab", "up", "links.yaml", "--detach"]);
    user.succeed(&["apply", "--unshared", "links.yaml"]);
    let output = user.run(&[
        "lab",
        "verify",
        "links.yaml",
        "--probes=20",
        "--interval=60ms",
    ]);
    user.succeed(&["lab", "down"]);
    let text = describe(&output);
    assert_eq!(output.status.code(), Some(1), "{text}");
    assert!(
        text.contains("FAIL on link wire") && text.contains("link wire (left → right): FAIL"),
        "{text}"
    );
}

#[test]
fn receiver_that_is_down_does_not_hold_up_other_paths() {
    let body = "
server b 2001; on x ip link set eth0 down
udp a x 1001 500 5; udp c x 1002 500 5; on a iperf3 -4 -c b -p 2001 -b 200M -t 4 > /dev/null &
sink y 1003 0 3; udp c y 1003 100 3 fixed; wait";
    for user in User::all() {
        let stream = &streams(&user, FIFO, body)[0];
        assert_eq!(stream["count"], 300, "{stream}");
        assert!(stream["median_ms"].as_f64().unwrap() < 15.0, "{stream}");
    }
}

#[test]
fn set_fails_and_repairs_a_link_beside_other_changes() {
    let body = r#"
rtt() { on a ping -4 -q -c 3 -i 0.2 -W 1 b | sed -n 's|^rtt[^=]*= \([0-9.]*\)/.*|\1|p' | grep . > "$1.json" || echo 0 > "$1.json"; }
quiet() { longhaul "$@" > /dev/null; }
quiet set a b --delay +4ms; quiet set --link direct --fail; rtt 1
quiet partition a; quiet set --link direct --repair; rtt 2
quiet heal; rtt 3
quiet set --link out --fail; quiet set --link direct --fail; rtt 4
quiet set --clear; rtt 5; longhaul status --json > 6.json"#;
    for user in User::all() {
        let found = streams(&user, TRIANGLE, body);
        for (rtt, expected) in found.iter().zip([74.0, 0.0, 24.0, 0.0, 20.0]) {
            assert!(
                (expected..expected + 3.5).contains(&rtt.as_f64().unwrap()),
                "{rtt} for {expected}"
            );
        }
        assert_eq!(
            found[5]["links"][2]["traffic"]["packets"], 3,
            "{}",
            found[5]["links"]
        );
    }
}

#[test]
fn central_line_has_a_thread_for_each_cpu_and_respects_a_root_qdisc() {
    let script = format!(
        r#"PATH=$PWD:$PATH:/usr/sbin; on() {{ node=$1; shift; longhaul lab exec $node -- "$@"; }}
on a sh -c 'cat $(dirname $(grep -l "^lh-line$" /proc/[0-9]*/comm))/task/*/comm'
on a tc qdisc add dev eth0 root {}; longhaul status > /dev/null; on a {} b"#,
        shaping::QDISC,
        shaping::PING
    );
    let cpus = std::thread::available_parallelism().unwrap().get();
    for user in User::all() {
        user.write("net.csv", ",a,b,c\na,0,5,5\nb,5,0,5\nc,5,5,0\n");
        let command = [
            "lab",
            "run",
            "net.csv",
            "--line=central",
            "--tolerance=1s",
            "--",
            "sh",
            "-c",
            &script,
        ];
        let text = user.succeed(&command);
        assert_eq!(text.matches("longhaul-line").count(), cpus.min(3), "{text}");
        assert!(shaping::is_shaped(&text), "{text}");
    }
}

#[test]
fn lab_without_its_central_line_delivers_nothing_and_says_so() {
    let user = User::all().pop().unwrap();
    let body = r#"
on a sh -c 'kill -KILL $(grep -l "^lh-line$" /proc/[0-9]*/comm | cut -d / -f 3)'
on a ping -c 1 -W 1 b > /dev/null || echo '"silent"' > 1.json
longhaul status 2>&1 | grep -q 'central delay line' && echo '"reported"' > 2.json"#;
    user.write("links.yaml", TRIANGLE);
    let script = format!(
        "PATH=$PWD:$PATH; on() {{ node=$1; shift; longhaul lab exec $node -- \"$@\"; }}{body}; cat 1.json 2.json"
    );
    let output = user.run(&["lab", "run", "links.yaml", "--", "sh", "-c", &script]);
    let text = describe(&output);
    assert!(
        !output.status.success() && text.contains("\"silent\"\n\"reported\""),
        "{text}"
    );
}

#[test]
fn counters_that_a_firewall_has_flushed_are_no_traffic() {
    if longhaul_harness::programs::find_or_skip("nft").is_none() {
        return;
    }
    let user = User::all().pop().unwrap();
    user.write("net.csv", ",a,b\na,0,5\nb,5,0\n");
    for job in ["ci --tolerance 1s --lab", "lab run --tolerance 1s"] {
        for (traffic, code) in [("true", 2), ("echo > /dev/udp/b/9", 0)] {
            let line = format!("{job} net.csv -- ./longhaul lab exec a -- bash -ec");
            let script = format!("nft flush ruleset; {traffic}");
            let arguments: Vec<_> = line.split(' ').chain([&*script]).collect();
            let error = user.fail(&arguments, code);
            assert_eq!(
                error.contains("no packet was delayed"),
                code == 2,
                "{error}"
            );
        }
    }
}

#[test]
fn hole_punching_fails_only_between_symmetric_nats() {
    if longhaul_harness::programs::find_or_skip("nft").is_none() {
        return;
    }
    for user in User::all() {
        user.write("net.yaml", include_str!("../../examples/nat/net.yaml"));
        user.write("run.sh", include_str!("../../examples/nat/run.sh"));
        user.write("peer.py", include_str!("../../examples/nat/peer.py"));
        for (ports, outcome) in [("", "connected"), ("fully-random", "no connection")] {
            let script = format!("PATH=$PWD:$PATH sh run.sh {ports}");
            let text = user.succeed(&["lab", "run", "net.yaml", "--", "sh", "-c", &script]);
            for name in ["alice", "bob"] {
                assert!(text.contains(&format!("{name}: {outcome}")), "{text}");
            }
            // The peers finish in either order.
            let mut lines: Vec<&str> = text
                .lines()
                .filter(|line| line.ends_with(outcome))
                .collect();
            lines.sort_unstable();
            let printed = lines.join("\n");
            if ports.is_empty() {
                longhaul_harness::manual::assert_shown(
                    "docs/guides/nat.md",
                    "longhaul lab run net.yaml -- ./run.sh",
                    &printed,
                );
            } else {
                longhaul_harness::manual::assert_shown(
                    "docs/guides/nat.md",
                    "longhaul lab run net.yaml -- ./run.sh fully-random",
                    &printed,
                );
            }
        }
    }
}
