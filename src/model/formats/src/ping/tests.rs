//! Tests for parsing the logs of ping and related tools.

#![allow(clippy::unwrap_used)]

mod languages;
mod pastes;

use proptest::prelude::*;

use super::*;
use crate::{DelayUnit, RttSplit};
use longhaul_core::topology::NodeName;
use longhaul_core::units::Rtt;
use longhaul_matrix::MAX_NODES;

const IPUTILS: &str = "PING n2 (10.77.0.2) 56(84) bytes of data.
[1795304584.250619] 64 bytes from n2 (10.77.0.2): icmp_seq=1 ttl=64 time=10.0 ms
[1795304585.250619] 64 bytes from n2 (10.77.0.2): icmp_seq=2 ttl=64 time=30.0 ms
[1795304585.250620] 64 bytes from n2 (10.77.0.2): icmp_seq=2 ttl=64 time=99.0 ms (DUP!)
From 10.77.0.1 icmp_seq=3 Destination Host Unreachable
[1795304587.250619] 64 bytes from n2 (10.77.0.2): icmp_seq=4 ttl=64 time=12.0 ms

--- n2 ping statistics ---
4 packets transmitted, 3 received, +1 duplicates, 25% packet loss, time 3004ms
rtt min/avg/max/mdev = 10.000/17.333/30.000/0.000 ms
";

const BUSYBOX: &str = "PING fd4c:48::1 (fd4c:48::1): 56 data bytes
64 bytes from fd4c:48::1: seq=0 ttl=64 time=14.000 ms
64 bytes from fd4c:48::1: seq=1 ttl=64 time=14.001 ms

--- fd4c:48::1 ping statistics ---
2 packets transmitted, 2 packets received, 0% packet loss
round-trip min/avg/max = 14.000/14.000/14.001 ms
";

fn addresses() -> AddressList {
    let list = b"a,10.77.0.1\na,fd4c:48::1\nb,10.77.0.2\nc,10.77.0.3\n";
    AddressList::parse("a.csv", list).unwrap()
}

fn log(from: &str, to: Option<&str>, text: &str) -> PingLog {
    let to = to.map(|to| to.parse().unwrap());
    PingLog {
        from: from.parse().unwrap(),
        to,
        file: format!("{from}.log"),
        bytes: text.as_bytes().to_vec(),
    }
}

const HALVES: ReadOptions = ReadOptions {
    split_rtt: Some(RttSplit::Halves),
    latency_unit: None,
    ignore_unsupported: false,
    rows: None,
};

fn read(logs: &[PingLog]) -> Result<(Vec<f64>, Vec<String>), String> {
    let matrix = parse_pings(logs, &addresses(), HALVES).map_err(|error| error.to_string())?;
    Ok((matrix.millis(), matrix.metadata.comments))
}

fn delays(log: PingLog) -> Vec<f64> {
    read(&[log]).unwrap().0
}

fn assert_rejected(text: &str, part: &str) {
    let error = read(&[log("a", None, text)]).unwrap_err();
    assert!(error.contains(part), "{error}");
}

#[test]
fn log_of_single_pair_needs_no_header() {
    let replies: String = IPUTILS.split_inclusive('\n').skip(1).collect();
    let two_runs = format!("{replies}{IPUTILS}");
    for text in [replies, two_runs] {
        assert_eq!(delays(log("a", Some("b"), &text)), [0.0, 6.0, 6.0, 0.0]);
    }
}

#[test]
fn reads_cisco_and_reports_unsupported_tools() {
    let cisco = "R1#ping 10.77.0.2\nType escape sequence to abort.\n\
                 Sending 5, 100-byte ICMP Echos to 10.77.0.2, timeout is 2 seconds:\n!!!!.\n\
                 Success rate is 80 percent (4/5), round-trip min/avg/max = 12/20/40 ms\n";
    for to in [None, Some("b")] {
        let (ms, comments) = read(&[log("a", to, cisco)]).unwrap();
        assert_eq!(ms, [0.0, 10.0, 10.0, 0.0]);
        assert!(
            comments[1].starts_with("logs with only min/avg/max have no median, so their average")
        );
        assert_eq!(comments[2], "probes lost from a to b: 1 of 5");
    }
    let (head, _) = cisco.split_once("80 percent").unwrap();
    let silent = format!("{head}0 percent (0/5)\n");
    assert_rejected(&silent, "has no reply from `b` to `a` (5 probes sent)");
    for case in [
        "PsPing v2.12 - PsPing - ping, latency utility\nTCP connect to 10.77.0.2:80:\n => PsPing",
        "Probing 10.77.0.2:443/tcp - Port is open - time=8.1ms\n => tcping",
    ] {
        let (text, program) = case.split_once(" => ").unwrap();
        assert_rejected(text, &format!("logs of {program} are not supported"));
    }
}

fn quiet_run(answered: u32, average: &str) -> String {
    let lost = 100 - 10 * answered;
    format!(
        "PING b (10.77.0.2) 56(84) bytes of data.\n\n--- b ping statistics ---\n10 packets transmitted, {answered} received, \
             {lost}% packet loss, time 9012ms\nrtt min/avg/max/mdev = 9.1/{average}/40.2/1.2 ms\n"
    )
}

#[test]
fn quiet_logs_use_averages() {
    let once = quiet_run(9, "20.5");
    let twice = format!("{}{}", quiet_run(10, "20.0"), quiet_run(9, "21.0"));
    let mac = once.replace("rtt min/avg/max/mdev", "round-trip min/avg/max/stddev");
    let fping = "10.77.0.2 : xmt/rcv/%loss = 10/9/10%, min/avg/max = 9.10/20.5/40.2\n";
    for (text, lost) in [
        (once.as_str(), "1 of 10"),
        (&mac, "1 of 10"),
        (fping, "1 of 10"),
        (&twice, "1 of 20"),
    ] {
        let (ms, comments) = read(&[log("a", None, text)]).unwrap();
        assert_eq!(ms, [0.0, 10.25, 10.25, 0.0], "{text}");
        assert!(comments[1].starts_with("logs with only min/avg/max"));
        assert_eq!(comments[2], format!("probes lost from a to b: {lost}"));
    }
}

#[test]
fn halves_median_and_reports_losses() {
    let (ms, comments) = read(&[log("a", None, IPUTILS), log("b", None, BUSYBOX)]).unwrap();
    // The busybox log has an even number of replies, so the median is the mean of 14.000 and
    // 14.001.
    assert_eq!(ms, [0.0, 6.0, 7.000_25, 0.0]);
    assert_eq!(comments[1..], ["probes lost from a to b: 1 of 4"]);
}

#[test]
fn fping_log_needs_only_one_direction_per_pair() {
    let per_probe = "10.77.0.2 : [0], 64 bytes, 4.00 ms (4.00 avg, 0% loss)\n\
                     [1795304582.24189] 10.77.0.3 : [0], 64 bytes, 8.00 ms (8.00 avg, 0% loss)\n\
                     10.77.0.2 : [1], timed out (4.00 avg, 50% loss)\n\n\
                     10.77.0.2 : xmt/rcv/%loss = 2/1/50%, min/avg/max = 4.00/4.00/4.00\n\
                     10.77.0.3 : 8.00\n";
    let summary = log("b", None, "10.77.0.3 : - 6.02 6.00\n");
    let (ms, comments) = read(&[log("a", None, per_probe), summary]).unwrap();
    assert_eq!(ms, [0.0, 2.0, 4.0, 2.0, 0.0, 3.005, 4.0, 3.005, 0.0]);
    for comment in [
        "probes lost from a to b: 1 of 2",
        "probes lost from b to c: 1 of 3",
        "not measured from c to a: copied from the reverse path",
    ] {
        assert!(
            comments.iter().any(|known| known == comment),
            "{comments:?}"
        );
    }
}

#[test]
fn log_of_single_pair_accepts_unknown_address() {
    let log = log("x", Some("y"), "192.0.2.1 : 5.000001\n");
    assert_eq!(delays(log), [0.0, 2.500_001, 2.5, 0.0]);
}

#[test]
fn log_errors_include_location() {
    for case in [
        " => : the file contains no ping or fping output; pass the log of a finished run",
        "hello\n => :1: `hello` is not a line of ping, fping, hping or mtr output; pass the output of `LC_ALL=C ping`, \
         `fping -C 10` or `mtr --report-wide`",
        "64 bytes from 10.77.0.2: icmp_seq=1 ttl=64 time=1 ms\n => :1: a reply comes before any `PING …` line; keep \
         the whole output of ping, or name both ends as FROM,TO=FILE",
        "PING b (10.77.0.2) 8(36) bytes of data.\n16 bytes from 10.77.0.2: icmp_seq=1 ttl=64\n => :2: the reply has no \
         time in milliseconds; ping with at least 16 bytes of data, as in `LC_ALL=C ping -s 16 …`",
        "\n10.77.0.2 : xmt/rcv/%loss = 2/2/0%\n => :2: the log has no round-trip time to `10.77.0.2`; pass the complete output \
         of `LC_ALL=C ping`, including its last line",
        "192.0.2.9 : 1.0\n => :1: ping target `192.0.2.9` is not a known node; add a line `NAME,192.0.2.9` to the address list \
         (`--addresses FILE`), or, with `--from ping`, name both nodes as `FROM,TO=FILE`",
        "10.77.0.2 : 1.0 -3\n => :1: `-3` is negative; a round-trip time must be 0 or more milliseconds",
        "10.77.0.2 : 1\n10.77.0.3 : 2\n => : no log covers the pair `b` and `c`; add one as `b,c=FILE`",
    ] {
        let (text, message) = case.split_once(" => ").unwrap();
        assert_rejected(text, &format!("a.log{message}"));
    }
    let again = log("a", Some("b"), "x : 1\n");
    let twice = read(&[log("a", None, "10.77.0.2 : 1\n"), again]).unwrap_err();
    assert!(
        twice.starts_with("a.log:1: the path from `a` to `b` was already measured"),
        "{twice}"
    );
    let two = read(&[log("a", Some("b"), "x : 1\ny : 2\n")]).unwrap_err();
    assert!(
        two.starts_with("a.log:2: the log has a second target, `y`"),
        "{two}"
    );
}

#[test]
fn rejects_too_many_targets_early() {
    let many = MAX_NODES + 1;
    let list = AddressList::new(
        (0..many)
            .map(|number| {
                (
                    NodeName::numbered(number),
                    std::net::Ipv4Addr::from(u32::try_from(number).unwrap()).into(),
                )
            })
            .collect(),
    );
    let lines: Vec<String> = (0..many).map(|number| format!("n{number} : 1")).collect();
    let text = lines.join("\n");
    let error = parse_pings(&[log("a", None, &text)], &list, HALVES).unwrap_err();
    assert!(
        error
            .to_string()
            .starts_with("a.log: the file has more than 8192 nodes"),
        "{error}"
    );
}

#[test]
fn errors_escape_control_characters() {
    assert_rejected(
        "hello\u{9b}31m\n",
        "a.log:1: `hello\\u{9b}31m` is not a line of ping",
    );
}

proptest! {
    #[test]
    fn median_is_middle_sample(mut us in prop::collection::vec(0u64..1_000_000, 1..20)) {
        let list: Vec<String> = us.iter().map(|us| DelayUnit::Ms.format(us * 1_000)).collect();
        let targets = log_reader::read(&format!("x : {}\n", list.join(" ")), false).unwrap();
        us.sort_unstable();
        let lower = us[(us.len() - 1) / 2];
        let upper = us[us.len() / 2];
        prop_assert_eq!(targets[0].results.median(), Some(Rtt::from_nanos((lower + upper) * 500)));
    }
}

#[test]
fn reads_macos_windows_and_hping() {
    let mac = "PING n2 (10.77.0.2): 56 data bytes
64 bytes from 10.77.0.2: icmp_seq=0 ttl=64 time=10.000 ms
Request timeout for icmp_seq 1
64 bytes from 10.77.0.2: icmp_seq=2 ttl=64 time=12.000 ms (DUP!)
92 bytes from 10.0.0.1: Time to live exceeded
Vr HL TOS  Len   ID Flg  off TTL Pro  cks      Src      Dst
 4  5  00 5400 7a1c   0 0000  01  01 1a2b 10.0.0.9  10.77.0.2

--- n2 ping statistics ---
4 packets transmitted, 1 packets received, +1 duplicates, 75.0% packet loss
round-trip min/avg/max/stddev = 10.000/10.000/10.000/0.000 ms
";
    let mac6 = "PING6(56=40+8+8 bytes) fd4c:48::9 --> fd4c:48::2
16 bytes from fd4c:48::2, icmp_seq=0 hlim=64 time=10.000 ms

--- n2 ping6 statistics ---
4 packets transmitted, 1 packets received, 75.0% packet loss
round-trip min/avg/max/std-dev = 10.000/10.000/10.000/0.000 ms
";
    let windows = "\r
Pinging n2 [10.77.0.2] with 32 bytes of data:\r
Reply from 10.77.0.2: bytes=32 time=10ms TTL=64\r
Request timed out.\r
Reply from 10.77.0.1: Destination host unreachable.\r
Request timed out.\r
\r
Ping statistics for 10.77.0.2:\r
    Packets: Sent = 4, Received = 2, Lost = 2 (50% loss),\r
Approximate round trip times in milli-seconds:\r
    Minimum = 10ms, Maximum = 10ms, Average = 10ms\r
Control-C\r
";
    let hping = "HPING 10.77.0.2 (eth0 10.77.0.2): S set, 40 headers + 0 data bytes
len=44 ip=10.77.0.2 ttl=64 DF id=0 sport=80 flags=SA seq=0 win=64240 rtt=10.0 ms
DUP! len=44 ip=10.77.0.2 ttl=64 DF id=0 sport=80 flags=SA seq=0 win=64240 rtt=99.0 ms

--- 10.77.0.2 hping statistic ---
4 packets transmitted, 1 packets received, 75% packet loss
round-trip min/avg/max = 10.0/10.0/10.0 ms
";
    for text in [mac, mac6, windows, hping] {
        let (ms, comments) = read(&[log("a", Some("b"), text)]).unwrap();
        assert_eq!(ms, [0.0, 5.0, 5.0, 0.0], "{text}");
        assert_eq!(comments[1], "probes lost from a to b: 3 of 4", "{text}");
    }
    let quick = "Pinging b [10.77.0.2] with 32 bytes of data:\nReply from 10.77.0.2: bytes=32 time<1ms TTL=64\n";
    assert_eq!(delays(log("a", None, quick)), [0.0, 0.25, 0.25, 0.0]);
    let alive = "b is alive (10.0 ms)\nc is unreachable\n";
    assert_rejected(alive, "no reply from `c` to `a` (1 probes sent)");
    assert_rejected("b is alive\n", "run fping with -e");
}

#[test]
fn reports_unanswered_and_broadcast_targets() {
    let lost = "PING b (10.77.0.2) 56(84) bytes of data.\n[1596585008.591169] no answer yet for icmp_seq=1\n\n--- b ping statistics ---\n2 packets transmitted, 0 received, 100% packet loss, time 1001ms\npipe 2\n";
    assert_rejected(
        lost,
        "a.log:1: the log has no reply from `b` to `a` (2 probes sent)",
    );
    let back = log("b", None, "10.77.0.1 : 4 4\n");
    let (ms, comments) = read(&[log("a", None, lost), back]).unwrap();
    assert_eq!(ms, [0.0, 2.0, 2.0, 0.0]);
    assert_eq!(
        comments[1],
        "all probes lost from a to b: copied from the reverse path"
    );
    let broadcast = "PING b (10.77.0.2): 56 data bytes\n64 bytes from 10.77.0.8: icmp_seq=0 ttl=64 time=1 ms\n64 bytes from 10.77.0.9: icmp_seq=0 ttl=64 time=9 ms\n";
    for text in [broadcast, &broadcast.replace("=9 ms", "=9 ms (DUP!)")] {
        assert_rejected(text, "both 10.77.0.8 and 10.77.0.9 answer pings to `b`");
    }
}

#[test]
fn reads_fping_json() {
    let text = r#"{"resp": {"timestamp": "1797573302.59388", "host": "10.77.0.2", "seq": 0, "size": 64, "rtt": 4.00}}
{"timeout": {"host": "10.77.0.2", "seq": 1}}
{"vSum": {"host": "10.77.0.3", "values": [8.00, null, 8.02]}}
{"summary": {"host": "10.77.0.2", "xmt": 2, "rcv": 1, "loss": 50, "rttMin": 4.00, "rttAvg": 4.00, "rttMax": 4.00}}
"#;
    let (ms, comments) = read(&[log("a", None, text), log("b", None, "10.77.0.3 : 6\n")]).unwrap();
    assert_eq!(ms, [0.0, 2.0, 4.005, 2.0, 0.0, 3.0, 4.005, 3.0, 0.0]);
    assert_eq!(comments[2], "probes lost from a to c: 1 of 3");
}

const MTR: &str = "Start: 2026-12-18T05:57:34+0000
HOST: a                           Loss%   Snt   Last   Avg  Best  Wrst StDev
  1.|-- gateway                    0.0%     4    0.1   0.1   0.1   0.1   0.0
  2.|-- 10.77.0.2                 25.0%     4    9.0  10.4   9.0  12.0   0.0
";

fn mtr_csv(hop: &str) -> String {
    format!(
        "Mtr_Version,Start_Time,Status,Host,Hop,Ip,Loss%,Snt, ,Last,Avg,Best,Wrst,StDev,\n\
         MTR.0.95,1797573467,OK,10.77.0.2,1,10.77.0.254,0.00,4,0,0.06,0.06,0.06,0.06,0.00\n\
         MTR.0.95,1797573467,OK,10.77.0.2,2,{hop},25.00,4,0,9.0,10.40,9.0,12.0,0.00\n"
    )
}

fn mtr_json(hubs: &str) -> String {
    format!(
        "{{\n \"report\": {{\n  \"mtr\": {{\"src\": \"a\", \"dst\": \"10.77.0.2\", \"tests\": 4}},\n  \"hubs\": [{hubs}]\n }}\n}}\n"
    )
}

#[test]
fn mtr_last_hop_must_be_destination() {
    let hub = r#"{"count": 2, "host": "b.example.org (10.77.0.2)", "Loss%": 25.0, "Snt": 4, "Avg": 10.4}"#;
    for text in [MTR, &mtr_csv("10.77.0.2"), &mtr_json(hub)] {
        for to in [None, Some("b")] {
            let (ms, comments) = read(&[log("a", to, text)]).unwrap();
            assert_eq!(ms, [0.0, 5.2, 5.2, 0.0], "{text}");
            assert!(comments[1].starts_with("mtr reports have no median, so their average"));
            assert_eq!(comments[2], "probes lost from a to b: 1 of 4");
        }
    }
    let ended = |hop: &str| format!("mtr did not reach `10.77.0.2` (the last hop is `{hop}`)");
    let unnamed = MTR.replace("10.77.0.2", "core.example");
    let router = MTR.replace("gateway  ", "10.77.0.2");
    let silent = MTR.replace("10.77.0.2", "???      ");
    for (text, message) in [
        (&mtr_csv("???"), &ended("???")[..]),
        (&mtr_csv("10.77.0.254"), &ended("10.77.0.254")),
        (&mtr_json(""), &ended("???")),
        (&silent, "mtr did not reach `b`"),
        (&router, "mtr did not reach `b`"),
        (
            &unnamed,
            "cannot tell whether the last hop `core.example` is `b`",
        ),
    ] {
        let error = read(&[log("a", Some("b"), text)]).unwrap_err();
        assert!(error.contains(message), "{error}\n{text}");
    }
    assert_rejected(&silent, "mtr did not reach its destination");
}

#[test]
fn ignores_surrounding_terminal_output() {
    let text = "a$ ping -R b
PING b (10.77.0.2) 56(124) bytes of data.
64 bytes from 10.77.0.2: icmp_seq=1 ident=18472 ttl=63 time=10.0 ms
RR: \t10.77.1.1
\t10.77.2.2

64 bytes from 10.77.0.2: icmp_seq=2 ident=18472 ttl=63 time=10.0 ms\t(same route)
2/2 packets, 0% loss, min/avg/ewma/max = 10.0/10.0/10.0/10.0 ms
^C
--- b ping statistics ---
2 packets transmitted, 2 received, 0% packet loss, time 415ms
rtt min/avg/max/mdev = 10.0/10.0/10.0/0.0 ms
a$
";
    assert_eq!(delays(log("a", None, text)), [0.0, 5.0, 5.0, 0.0]);
    let flood = "PING b (10.77.0.2) 56(84) bytes of data.\n.\u{8} .\u{8} \n--- b ping statistics ---\n2 packets transmitted, 2 received, 0% packet loss, time 4ms\n";
    assert_rejected(flood, "the log has no round-trip time to `b`");
}

#[test]
fn reports_unresolved_hosts() {
    for text in [
        "b: Name or service not known\n10.77.0.3 : 1.0\n",
        "ping: b: Temporary failure in name resolution\n",
    ] {
        let error = read(&[log("a", None, text), log("c", Some("a"), "x : 1\n")]).unwrap_err();
        assert!(error.contains("no reply from `b` to `a`"), "{error}");
    }
}

#[test]
fn unreached_mtr_destination_gets_reverse_path_delay() {
    let lost = log("a", None, &mtr_json(""));
    let (ms, comments) = read(&[lost, log("b", None, "10.77.0.1 : 4\n")]).unwrap();
    assert_eq!(ms, [0.0, 2.0, 2.0, 0.0]);
    assert_eq!(
        comments[1],
        "all probes lost from a to b: copied from the reverse path"
    );
    let xml = "<?xml version=\"1.0\"?>\n<MTR SRC=\"a\" DST=\"10.77.0.2\" TESTS=\"2\">\n<HUB COUNT=\"1\" HOST=\"10.77.0.2\">\n<Loss> 50.0%</Loss><Snt>     2</Snt><Avg>   8.0</Avg></HUB></MTR>\n";
    assert_eq!(delays(log("a", None, xml)), [0.0, 4.0, 4.0, 0.0]);
}

fn atlas_result(probe: u32, from: &str, to: &str, replies: &str) -> String {
    format!(
        "{{\"type\":\"ping\",\"prb_id\":{probe},\"from\":\"{from}\",\"dst_addr\":\"{to}\",\"dst_name\":\"x\",\"sent\":3,\
             \"rcvd\":2,\"avg\":99,\"result\":[{replies}]}}"
    )
}

fn read_atlas(
    text: &str,
    list: &[(&str, &str)],
    options: ReadOptions,
) -> Result<DelayMatrix, String> {
    let list = AddressList::new(
        list.iter()
            .map(|(name, address)| (name.parse().unwrap(), address.parse().unwrap()))
            .collect(),
    );
    let files = [("r.json".to_owned(), text.as_bytes().to_vec())];
    ripe_atlas::parse_atlas(&files, &list, options).map_err(|error| error.to_string())
}

#[test]
fn atlas_probes_map_to_nodes() {
    let there = atlas_result(
        11,
        "192.0.2.1",
        "192.0.2.2",
        r#"{"rtt":20},{"rtt":22.5},{"x":"*"}"#,
    );
    let later = atlas_result(
        11,
        "192.0.2.1",
        "192.0.2.2",
        r#"{"rtt":21},{"rtt":90,"dup":1},{"rtt":24},{"x":"*"}"#,
    );
    let back = r#"{"fw":1,"prb_id":12,"from":"192.0.2.2","addr":"192.0.2.1","name":"x","sent":3,"rcvd":3,"avg":30.5}"#;
    let halves = ReadOptions {
        split_rtt: Some(crate::RttSplit::Halves),
        ..ReadOptions::default()
    };
    for text in [
        format!("[{there},{later},{back}]"),
        format!("{there}\n{later}\n{back}\n"),
    ] {
        let matrix = read_atlas(&text, &[("paris", "192.0.2.1")], halves).unwrap();
        let names: Vec<&str> = matrix.names().iter().map(NodeName::as_str).collect();
        assert_eq!(names, ["paris", "probe-12"]);
        // The median of 20, 21, 22.5 and 24.
        assert_eq!(matrix.millis(), [0.0, 10.875, 15.25, 0.0]);
        assert!(
            matrix
                .metadata
                .comments
                .contains(&"probes lost from paris to probe-12: 2 of 6".to_owned())
        );
    }
    let failed =
        r#"{"prb_id":12,"dst_name":"x.example","dnserr":"failure","result":[{"error":"dns"}]}"#;
    let rest = read_atlas(&format!("[{there},{back},{failed}]"), &[], halves).unwrap();
    assert!(rest.remarks().last().unwrap().ends_with(
        "ignored 1 result whose target could not be resolved, such as `x.example` from probe 12"
    ));
    let alone = read_atlas(&there, &[], halves).unwrap_err();
    assert!(alone.contains("target `x` is not a known node"), "{alone}");
    let whole = read_atlas(&there, &[], ReadOptions::default()).unwrap_err();
    assert!(whole.contains("--split-rtt halves"), "{whole}");
    let route = read_atlas(&there.replace("\"ping\"", "\"traceroute\""), &[], halves).unwrap_err();
    assert!(
        route.contains("a result has the type `traceroute`"),
        "{route}"
    );
}
