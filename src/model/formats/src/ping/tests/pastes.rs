//! Tests for tool options, pasted terminal output, and multiple runs and files.

use super::{HALVES, addresses, log, read};
use crate::ping::ripe_atlas::parse_atlas;
use crate::{AddressList, parse_pings};
use longhaul_matrix::DelayMatrix;

const PING: &str = "PING b (10.77.0.2) 56(84) bytes of data.
64 bytes from b (10.77.0.2): icmp_seq=1 ttl=63 time=10.0 ms
64 bytes from b (10.77.0.2): icmp_seq=2 ttl=63 time=12.0 ms
64 bytes from b (10.77.0.2): icmp_seq=3 ttl=63 time=38.0 ms

--- b ping statistics ---
3 packets transmitted, 3 received, 0% packet loss, time 201ms
rtt min/avg/max/mdev = 10.000/20.000/38.000/0.047 ms
";

const QUIET: &str = "--- b ping statistics ---
3 packets transmitted, 3 received, 0% packet loss, time 9ms
rtt min/avg/max/mdev = 10.000/12.000/14.000/0.003 ms, ipg/ewma 8.992/0.061 ms
";

const TITLES: &str = "Start: 2026-01-02T04:42:26+0000
HOST: a                           Loss%   Snt   Last   Avg  Best  Wrst StDev
";

fn report(hops: &[&str]) -> String {
    let values = "  0.0%     2    9.0  12.0   9.0  15.0   0.2\n";
    let lines = hops.iter().map(|hop| format!("{hop:33}") + values);
    TITLES.to_owned() + &lines.collect::<String>()
}

/// Returns sample outputs for the target `b`, each with a round trip of 12 ms.
fn outputs() -> Vec<String> {
    let mut outputs = vec![
        PING.to_owned(),
        format!("ping: sock4.fd: 3 (socktype: SOCK_RAW)\n\nai->ai_family: AF_INET\n{PING}"),
        PING.replace(") 56(84)", ") from 10.77.0.1 eth0: 56(84)"),
        PING.replace(") 56(84)", ") from 10.77.0.1 : 56(84)"),
        PING.replace("\n--- b", "^C--- b"),
        PING.replace(
            " ms\n64",
            " ms\u{7}\nRR: \ta (10.77.0.1)\n\tb (10.77.0.2)\n\n64",
        ),
        PING.replace("b (10.77.0.2) 56(84)", "b(b.example (fd00::2)) 56")
            .replace("10.77.0.2", "fd00::2"),
        format!("PING b (10.77.0.2) 56(84) bytes of data.\n.\u{8} \u{8}\n{QUIET}"),
        QUIET.to_owned(),
        report(&["  1.|-- 10.77.0.254", "  2.|-- b.example (10.77.0.2)"]),
        report(&["  1. AS???    10.77.0.254", "  2. AS64496  10.77.0.2"]),
        report(&["  1. ??? 10.77.0.254", "  2. DE  10.77.0.2"]),
        report(&["  1.|-- 10.77.0.254", "  2.|-- 10.77.0.2"]).replace(
            "\n  2.",
            "\n        10.77.0.253\n    [MPLS: Lbl 16 TC 0]\n  2.",
        ),
    ];
    outputs.extend(
        [
            "Pinging b [fe80::2%12] with 32 bytes of data:\nReply from fe80::2%12: time=12ms\n",
            "HOST: a    Drop   Rcv   Avg\n  1.|-- 10.77.0.2    1     2  12.0\n",
            "Mtr_Version,Start_Time,Status,Host,Hop,Ip,Asn,Avg,\n\
             MTR.0.95,1798260149,OK,b,1,10.77.0.254,AS???,0.60\n\
             MTR.0.95,1798260149,OK,b,2,b.example (10.77.0.2),AS???,12.00\n",
            "{\n \"report\": {\n  \"mtr\": {\"dst\": \"b.example\"},\n  \"hubs\": [\n\
             {\"host\": \"b.example (10.77.0.2)\", \"ASN\": \"AS???\", \"Rcv\": 2, \"Avg\": 12.0}]}\n}\n",
            "<?xml version=\"1.0\"?>\n<MTR DST=\"b\">\n<HUB HOST=\"b.example\">\n\
             <Avg>  12.0</Avg>\n</HUB>\n</MTR>\n",
            "[1798260142.29159] b : [0], 64 bytes, 12.0 ms (12.0 avg, 0% loss)\n\n\
             b : xmt/rcv/%loss = 1/1/0%, min/avg/max = 12.0/12.0/12.0\n\n 1 targets\n\
             \x2099.0 ms (max round trip time)\n",
            "b.example (10.77.0.2)  : 10.0 - 12.0 38.0\n",
            "b : xmt/rcv/%loss = 2/2/0%, outage(ms) = 0, min/avg/max = 10.0/12.0/14.0\n",
            "b.example (10.77.0.2) is alive (12.0 ms)\n",
            "b (12.0 ms)\n",
            "[04:42:23]\nb : xmt/rcv/%loss = 1/1/0%, min/avg/max = 4.0/4.0/4.0\n\
             b : xmt/rcv/%loss = 2/2/0%, min/avg/max = 4.0/12.0/20.0\n",
            "{\"summary\": {\"host\": \"b\", \"xmt\": 2, \"rcv\": 2, \"rttAvg\": 12.0}}\n",
        ]
        .map(str::to_owned),
    );
    outputs
}

/// Returns variants of `text` as it might be pasted from a terminal.
fn pastes(text: &str) -> Vec<String> {
    let prompt = "\u{1b}]0;me@a\u{7}\u{1b}[01;32mme@a\u{1b}[00m:~$ ";
    vec![
        text.to_owned(),
        text.repeat(2),
        format!("{prompt}run\n\u{1b}[?2004l\r{text}{prompt}"),
        format!("[root@a ~]# ./measure\n{text}^C\n[root@a ~]# "),
        format!("PS C:\\> measure\n{text}PS C:\\> ").replace('\n', "\r\n"),
        format!("\n{text}").replace('\n', "\n    "),
        format!("\n{text}").replace('\n', "\n> "),
        text.replace('\n', "\u{1b}[0m\n\n\u{1b}[1m")
            .replace(' ', "\u{a0}"),
        format!(
            "From 10.77.0.1 on day 2:\nSeen at 10.77.0.9 on day 2:\n```console\n{text}```\n\
             ---\n1. About 5% less than RTT = 90 ms, with a=1 b=2 c=4\n"
        ),
    ]
}

#[test]
fn tool_options_and_terminal_noise_do_not_change_result() {
    for text in outputs().iter().flat_map(|output| pastes(output)) {
        for to in [None, Some("b")] {
            let delays = read(&[log("a", to, &text)]).map(|(ms, _)| ms);
            assert_eq!(delays, Ok(vec![0.0, 6.0, 6.0, 0.0]), "{text}");
        }
    }
}

#[test]
fn mixed_tool_logs_keep_targets_separate() {
    let to_c = log("b", None, "c : 2\n");
    for first in outputs() {
        for second in outputs() {
            let second = second
                .replace("12.0", "16.0")
                .replace("12ms", "16ms")
                .replace("10.77.0.2", "10.77.0.3")
                .replace("::2", "::3")
                .replace("b ", "c ")
                .replace("b(", "c(")
                .replace("b.", "c.")
                .replace("\"b\"", "\"c\"")
                .replace(",b,", ",c,");
            let text = format!("{first}{second}");
            let row = read(&[log("a", None, &text), to_c.clone()]).map(|(ms, _)| ms[..3].to_vec());
            assert_eq!(row, Ok(vec![0.0, 6.0, 8.0]), "{text}");
        }
    }
}

#[test]
fn logs_of_one_pair_are_pooled() {
    let slow = PING.replace("time=1", "time=5");
    let together = read(&[log("a", None, &format!("{PING}{slow}"))]).unwrap();
    // The median of 10, 12, 38, 38, 50 and 52.
    assert_eq!(together.0, [0.0, 19.0, 19.0, 0.0]);
    for [first, second] in [[PING, &slow], [&slow, PING]] {
        let apart = read(&[log("a", None, first), log("a", Some("b"), second)]);
        assert_eq!(apart.unwrap(), together);
    }
}

#[test]
fn counts_replies_without_headers() {
    let replies =
        [10, 30, 50].map(|ms| format!("64 bytes from 10.0.0.2: icmp_seq=1 time={ms} ms\n"));
    let (ms, _) = read(&[log("a", Some("b"), &replies.concat())]).unwrap();
    assert_eq!(ms, [0.0, 15.0, 15.0, 0.0]);
}

#[test]
fn interleaved_pings_keep_targets_separate() {
    let to_c = PING
        .replace("b ", "c ")
        .replace(".2)", ".3)")
        .replace("=12", "=16");
    let lines = PING.lines().zip(to_c.lines()).take(4);
    let mixed: Vec<&str> = lines.flat_map(<[&str; 2]>::from).collect();
    let logs = [log("a", None, &mixed.join("\n")), log("b", None, "c : 2\n")];
    assert_eq!(read(&logs).unwrap().0[..3], [0.0, 6.0, 8.0]);
}

#[test]
fn mtr_destination_is_taken_from_pasted_command() {
    let report = report(&["  1.|-- 10.0.0.1", "  2.|-- 10.0.0.2"]);
    let pasted = |command| read(&[log("a", Some("b"), &format!("$ {command}\n{report}"))]);
    assert_eq!(pasted("mtr -rn 10.0.0.2").unwrap().0, [0.0, 6.0, 6.0, 0.0]);
    let error = pasted("mtr -rn -c 10 -m 2 10.0.0.3").unwrap_err();
    assert!(
        error.contains("the last hop `10.0.0.2` is `b` or a router"),
        "{error}"
    );
}

#[test]
fn error_for_unsupported_output_suggests_option() {
    for (text, message) in [
        (
            "x 0 33000\nh 0 10.77.0.2\np 0 839 33000\n".to_owned(),
            "`--raw` output of mtr",
        ),
        (
            format!("{PING}  My traceroute  [v0.95]\n"),
            "run mtr with `--report-wide`",
        ),
        ("10.77.0.2\n".to_owned(), "`fping -C 10`"),
        (
            report(&["  1.|-- a-very-long-host-name-tha"]),
            "may have cut off",
        ),
        // The address is truncated; in full it is 10.77.0.25.
        (
            report(&["  1.|-- x.long.example (10.77.0.2"]),
            "`x.long.example` is not a known node",
        ),
        (
            r#"{"report": {"mtr": {"dst": "b"}, "hubs": [{"host": "b", "Best": 1}]}}"#.to_owned(),
            "has no column `Avg`",
        ),
    ] {
        super::assert_rejected(&text, message);
    }
}

#[test]
fn dropped_jitter_is_named() {
    for (text, varies) in [
        (PING, true),
        (QUIET, true),
        ("10.77.0.2 : 4 - 5\n", true),
        ("10.77.0.2 : 4 - 4\n", false),
    ] {
        let matrix = parse_pings(&[log("a", None, text)], &addresses(), HALVES).unwrap();
        let notes = matrix.remarks().concat();
        assert_eq!(notes.contains("jitter is dropped"), varies, "{text}");
    }
}

#[test]
fn incomplete_logs_and_assumed_addresses_are_reported() {
    let cut = PING.replace("3 packets transmitted, 3", "90 packets transmitted, 90");
    let lab = AddressList::assumed(addresses().entries().to_vec());
    for (text, note) in [
        (cut, "the logs show only 3 of the 90 replies from b to a"),
        (
            format!("{PING}{QUIET}"),
            "the logs show only 3 of the 6 replies",
        ),
        (
            "10.77.0.2 : 1\n".to_owned(),
            "assuming that 10.77.0.2 is `b`",
        ),
        (
            format!("{PING}b (fd00::2) : 1\n"),
            "pinged b at two addresses, 10.77.0.2 and fd00::2",
        ),
    ] {
        let matrix = parse_pings(&[log("a", None, &text)], &lab, HALVES).unwrap();
        assert!(matrix.remarks()[0].contains(note), "{:?}", matrix.remarks());
    }
}

fn atlas(texts: &[String]) -> Result<DelayMatrix, String> {
    let files: Vec<_> = texts
        .iter()
        .map(|text| ("r.json".to_owned(), text.clone().into_bytes()))
        .collect();
    parse_atlas(&files, &AddressList::default(), HALVES).map_err(|error| error.to_string())
}

#[test]
fn atlas_layouts_are_equivalent() {
    let results = [
        (2, 1, 10),
        (3, 1, 20),
        (1, 2, 12),
        (3, 2, 30),
        (1, 2, 16),
        (1, 3, 22),
    ];
    let results = results.map(|(from, to, rtt)| {
        serde_json::json!({
            "prb_id": from,
            "from": format!("192.0.2.{from}"),
            "dst_addr": format!("192.0.2.{to}"),
            "result": [{"rtt": rtt}],
        })
    });
    let list = serde_json::to_string(&results).unwrap();
    let whole = atlas(std::slice::from_ref(&list)).unwrap();
    assert_eq!(
        whole.millis(),
        [0.0, 7.0, 11.0, 5.0, 0.0, 15.0, 10.0, 15.0, 0.0]
    );

    let mut files = results.clone().map(|result| format!("{result}\n"));
    let pretty = serde_json::to_string_pretty(&results).unwrap() + "\n";
    for layout in [files.concat(), pretty, list.clone()] {
        for text in pastes(&layout) {
            assert_eq!(
                atlas(std::slice::from_ref(&text)).as_ref(),
                Ok(&whole),
                "{text}"
            );
        }
    }
    for _ in 0..files.len() {
        files.rotate_left(1);
        assert_eq!(atlas(&files).as_ref(), Ok(&whole));
    }
    for damaged in [&list[9..], &list[..list.len() - 9], "<html>"] {
        let error = atlas(&[damaged.to_owned()]).unwrap_err();
        assert!(error.contains("invalid RIPE Atlas JSON"), "{error}");
    }
}
