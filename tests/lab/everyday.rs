//! Tests of the everyday jobs in a lab: built-in networks, changes for a time, and captures.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use longhaul_harness::{skip_without_namespaces, wait_until};
use serde_json::Value;

use super::ping::assert_round_trip;
use super::user::User;

const MATRIX: &str = ",paris,oslo\nparis,0,10\noslo,10,0\n";

fn is_answered(user: &User) -> bool {
    let ping = "lab exec paris -- ping -c 1 -W 0.5 oslo";
    user.run(&ping.split(' ').collect::<Vec<_>>())
        .status
        .success()
}

#[test]
fn cloud_regions_and_profiles_need_no_file() {
    skip_without_namespaces!();
    for user in User::all() {
        user.succeed(&[
            "lab",
            "up",
            "aws:us-east-1,eu-west-1,ap-northeast-1",
            "--detach",
        ]);
        // The published round trips are 69.558 ms from one end, and 69.644 ms from the other.
        assert_round_trip(&user, ("us-east-1", "eu-west-1"), 69.601);
        user.succeed(&["set", "eu-west-1", "--profile", "lte"]);
        let status: Value = serde_json::from_str(&user.succeed(&["status", "--json"])).unwrap();
        let path = &status["nodes"]["eu-west-1"]["paths"][0];
        assert_eq!(path["delay_ms"], 34.822 + 35.0, "{path}");
        assert!(
            path["does"].as_str().unwrap().contains("uplink 12mbit"),
            "{path}"
        );
        let named = user.succeed(&["lab", "list"]);
        assert!(named.contains("aws"), "{named}");
        user.succeed(&["lab", "down"]);
    }
}

#[test]
fn change_ends_by_itself_and_leaves_others() {
    skip_without_namespaces!();
    for user in User::all() {
        user.write("net.csv", MATRIX);
        user.succeed(&["lab", "up", "net.csv", "--detach"]);
        user.succeed(&["partition", "oslo", "--for", "1h"]);
        assert!(!is_answered(&user));
        user.succeed(&["heal"]);
        user.succeed(&["set", "paris", "oslo", "--delay", "+5ms", "--for", "1h"]);
        user.succeed(&["set", "paris", "oslo", "--rtt", "+40ms", "--for", "1s"]);
        let printed = user.succeed(&["partition", "oslo", "--for", "1s"]);
        assert!(
            printed.contains("2 paths are cut; ends after 1s\n"),
            "{printed}"
        );
        wait_until("the partition ends", || is_answered(&user));
        assert_round_trip(&user, ("paris", "oslo"), 25.0);
        user.succeed(&["lab", "down"]);
    }
}

/// Returns the time in milliseconds and the type of each ICMP packet in a pcap file.
fn icmp_packets(file: &[u8]) -> Vec<(f64, u8)> {
    let word = |bytes: &[u8], at: usize| u32::from_ne_bytes(bytes[at..at + 4].try_into().unwrap());
    let per_milli = match word(file, 0) {
        0xa1b2_c3d4 => 1e3,
        0xa1b2_3c4d => 1e6,
        magic => panic!("not a pcap file: {magic:x}"),
    };
    // Linux cooked capture, whose header has 16 bytes.
    assert_eq!(word(file, 20), 113);
    let (mut rest, mut packets) = (&file[24..], Vec::new());
    while !rest.is_empty() {
        let (record, later) = rest.split_at(16 + word(rest, 8) as usize);
        let time = f64::from(word(record, 0)) * 1e3 + f64::from(word(record, 4)) / per_milli;
        let ip = &record[32..];
        packets.extend((ip[0] == 0x45 && ip[9] == 1).then(|| (time, ip[20])));
        rest = later;
    }
    packets
}

#[test]
fn stopped_capture_keeps_the_times_of_packets() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    user.write("net.csv", MATRIX);
    // The pings span more than 32 bits of nanoseconds.
    let script = "./longhaul lab capture paris --output paris.pcap 2> notes &
        until grep -q capturing notes; do kill -0 $! || exit; sleep 0.05; done
        kill -STOP $!
        ./longhaul lab exec paris -- ping -D -c 2 -i 4.5 oslo
        kill $!; kill -CONT $!; wait $!";
    let printed = user.succeed(&["lab", "run", "net.csv", "--", "sh", "-c", script]);
    let seen: Vec<f64> = printed
        .lines()
        .filter_map(|line| line.strip_prefix('[')?.split_once(']')?.0.parse().ok())
        .collect();
    let mut replies = icmp_packets(&std::fs::read(user.folder().join("paris.pcap")).unwrap());
    replies.retain(|(_, kind)| *kind == 0);
    assert_eq!((seen.len(), replies.len()), (2, 2), "{printed}");
    for (seconds, (captured_ms, _)) in seen.iter().zip(replies) {
        assert!(
            (seconds - captured_ms / 1e3).abs() < 2.0,
            "{captured_ms} in {printed}"
        );
    }
}

#[test]
fn capture_has_each_packet_once() {
    skip_without_namespaces!();
    for user in User::all() {
        user.write("net.csv", MATRIX);
        user.succeed(&["lab", "up", "net.csv", "--detach"]);
        // A downlink makes tcpdump show packets twice.
        user.succeed(&["set", "paris", "--down", "100mbit"]);
        let captures = ["paris.pcap", "-"].map(|output| {
            let mut command = user.command(&["lab", "capture", "paris", "--output", output]);
            let mut child = command
                .stdout(Stdio::piped())
                .stderr(Stdio::piped())
                .spawn()
                .unwrap();
            let mut line = String::new();
            BufReader::new(child.stderr.as_mut().unwrap())
                .read_line(&mut line)
                .unwrap();
            assert!(line.starts_with("capturing on paris"), "{line}");
            child
        });
        for _ in 0..2 {
            user.succeed(&["lab", "exec", "paris", "--", "ping", "-c", "1", "oslo"]);
        }
        user.succeed(&[
            "lab",
            "capture",
            "oslo",
            "--output",
            "none.pcap",
            "--for",
            "1s",
        ]);
        let mut endless = user.command(&[
            "lab", "exec", "oslo", "--", "ping", "-6", "-i", "0.2", "paris",
        ]);
        let mut endless = endless.stdout(Stdio::null()).spawn().unwrap();
        let counted = user.run(&[
            "lab", "capture", "oslo", "--output", "two.pcap", "--count", "2",
        ]);
        assert!(counted.stderr.ends_with(b"captured packets: 2\n"));
        endless.kill().and_then(|()| endless.wait()).unwrap();
        user.succeed(&["lab", "down"]);
        let [to_file, to_pipe] = captures.map(|child| child.wait_with_output().unwrap());
        assert!(to_file.status.success() && to_pipe.status.success());
        for file in [
            std::fs::read(user.folder().join("paris.pcap")).unwrap(),
            to_pipe.stdout,
        ] {
            let (times, types): (Vec<f64>, Vec<u8>) = icmp_packets(&file).into_iter().unzip();
            assert_eq!(types, [8, 0, 8, 0]);
            assert!(times[1] - times[0] > 19.9, "{times:?}");
        }
    }
}

#[test]
fn watch_reports_delays_and_traffic() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    user.write("net.csv", MATRIX);
    user.succeed(&["lab", "up", "net.csv", "--detach"]);
    user.succeed(&["set", "paris", "--up", "1mbit", "--queue", "2"]);
    let flood = "lab exec paris -- ping -i 0.02 -s 20000 oslo";
    let mut flood = user.command(&flood.split(' ').collect::<Vec<_>>());
    let mut flood = flood.stdout(Stdio::null()).spawn().unwrap();
    let output = user.run(&["watch", "--rounds", "2", "--every", "1s", "--json"]);
    flood.kill().and_then(|()| flood.wait()).unwrap();
    let last = output.stdout.lines().last().unwrap().unwrap();
    let round: Value = serde_json::from_str(&last).unwrap();
    assert!(
        round["delays"][1]["measured_ms"].as_f64().unwrap() >= 10.0,
        "{round}"
    );
    let paris = &round["traffic"][0];
    assert!(
        paris["packets"].as_u64() > Some(0) && paris["queue_drops"].as_u64() > Some(0),
        "{round}"
    );
    user.succeed(&["lab", "down"]);
}

#[test]
fn clear_removes_whole_rules_and_names_those_that_stay() {
    skip_without_namespaces!();
    let user = &User::all()[0];
    user.write("net.csv", "0,1\n1,0\n");
    user.succeed(&["lab", "up", "net.csv", "--detach"]);
    let set = |words: &str, code: i32| {
        let output = user.run(&Vec::from_iter(format!("set {words}").split(' ')));
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(code), "{words}: {printed}");
        printed
    };
    let rules = || {
        let status: Value = user.succeed(&["status", "--json"]).parse().unwrap();
        status["rules"].to_string()
    };

    set("n1 n2 --rtt 9ms", 0);
    set("n2 n1 --clear", 0);
    assert_eq!(rules(), "[]");
    assert!(set("n2 n1 --clear", 0).starts_with("nothing to undo"));

    set("n2 --rtt 200ms", 0);
    let wider = rules();
    set("n1 --up 1mbit", 0);
    for code in [0, 1] {
        let printed = set("n1 --clear", code);
        assert!(
            printed.contains("`longhaul set 'n2' '*' --clear`"),
            "{printed}"
        );
        assert_eq!(rules(), wider);
    }

    // A later rule for all ports overrides the first value, but adds to the second.
    assert!(!set("n1 n2 --only 80 --delay 5ms", 0).contains("overrides"));
    set("n1 n2 --only 80 --clear", 0);
    assert_eq!(rules(), wider);
    set("n1 n2 --only 80 --delay 5ms", 0);
    for (change, is_noted) in [
        ("--delay +1ms", false),
        ("--loss 1%", false),
        ("--delay 9ms", true),
    ] {
        let printed = set(&format!("n1 n2 {change}"), 0);
        assert_eq!(
            printed.contains("overrides the earlier rule for tcp:80"),
            is_noted,
            "{printed}"
        );
    }
    set("--clear", 0);

    user.succeed(&["set", "n1", "--profile", "3g", "--rtt", "9ms"]);
    user.succeed(&["set", "n1", "--clear"]);
    let status = user.succeed(&["status"]);
    assert!(!status.contains("manual overrides"), "{status}");

    user.succeed(&["set", "n2", "--down", "1mbit"]);
    let said = user.succeed(&["set", "n1", "n2", "--rate", "20mbit"]);
    assert!(
        said.contains("1mbit in effect, from the downlink of n2"),
        "{said}"
    );
    user.succeed(&["lab", "down"]);
}
