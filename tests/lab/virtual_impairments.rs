//! Judges each impairment, with its defaults, by what a UDP and a TCP program see.

use std::fmt::Write;
use std::ops::Range;

use serde_json::Value;

use super::{script, users};

/// The options of `set` for a path of 50 ms, and the figures that they change.
type Case = (&'static str, &'static [(&'static str, Range<f64>)]);

const NONE: Range<f64> = 0.0..1e-9;
const SOME: Range<f64> = 1.0..1e9;
const ANY: Range<f64> = 0.0..1e9;

/// The figures of a plain delay. Slow start takes six round trips of 80 ms.
const PLAIN: [(&str, Range<f64>); 7] = [
    ("lost", NONE),
    ("duplicated", NONE),
    ("reordered", NONE),
    ("mean", 49.0..51.0),
    ("deviation", 0.0..0.1),
    ("retransmissions", NONE),
    ("seconds", 0.4..1.0),
];

const LOSSY: &[(&str, Range<f64>)] = &[
    ("lost", 0.03..0.07),
    ("retransmissions", SOME),
    ("seconds", ANY),
];

const ON_BOTH_BACKENDS: [Case; 7] = [
    ("", &[]),
    ("--loss 5%", LOSSY),
    ("--loss 5% --loss-correlation 25%", LOSSY),
    ("--corrupt 5%", LOSSY),
    (
        "--duplicate 5%",
        &[("duplicated", 0.03..0.07), ("retransmissions", ANY)],
    ),
    (
        "--reorder 5%",
        &[
            ("reordered", 0.03..0.07),
            ("mean", 46.5..48.5),
            ("deviation", 9.0..13.0),
            ("retransmissions", ANY),
            ("seconds", ANY),
        ],
    ),
    (
        "--jitter 10ms --keep-order false",
        &[
            ("reordered", 0.3..0.6),
            ("deviation", 5.5..6.1),
            ("retransmissions", ANY),
            ("seconds", ANY),
        ],
    ),
];

const ONLY_ON_THE_LINE: [Case; 3] = [
    ("--jitter 10ms", &[("deviation", 5.2..6.4)]),
    ("--jitter 10ms --rate 100mbit", &[("deviation", 5.2..6.4)]),
    // The datagrams come at 10 Mbit/s, and 502 kB take 4.2 s with their headers.
    (
        "--rate 1mbit",
        &[
            ("lost", 0.88..0.91),
            ("mean", 150.0..161.0),
            ("deviation", ANY),
            ("retransmissions", ANY),
            ("seconds", 4.2..4.8),
        ],
    ),
];

fn check(backend: &str, cases: &[Case]) {
    let user = users().swap_remove(0);
    user.write("streams.py", include_str!("streams.py"));
    let mut steps = String::new();
    for (options, _) in cases {
        writeln!(
            steps,
            "longhaul apply net.csv --backend {backend} >&2
             longhaul set a b --delay 50ms {options} >&2
             longhaul lab exec b -- python3 streams.py receive &
             sleep 2
             longhaul lab exec a -- python3 streams.py send
             wait $!"
        )
        .unwrap();
    }
    let [printed, _] = script(&user, &["--virtual"], &steps, 0);

    assert_eq!(printed.lines().count(), cases.len(), "{printed}");
    for ((options, changed), line) in cases.iter().zip(printed.lines()) {
        let seen: Value = serde_json::from_str(line).unwrap();
        assert_eq!(seen["intact"], true, "{options}");
        for plain in &PLAIN {
            let own = changed.iter().find(|(figure, _)| *figure == plain.0);
            let (figure, range) = own.unwrap_or(plain);
            let value = seen[figure].as_f64().unwrap();
            assert!(range.contains(&value), "{figure} of `{options}`: {printed}");
        }
    }
}

#[test]
fn programs_see_each_impairment_by_default() {
    check("auto", &[&ON_BOTH_BACKENDS[..], &ONLY_ON_THE_LINE].concat());
}

#[test]
fn programs_see_each_impairment_that_netem_has() {
    check("netem", &ON_BOTH_BACKENDS);
}

#[test]
fn one_connection_fills_a_long_fast_path() {
    let user = users().swap_remove(0);
    let steps = "longhaul set a b --rtt 230ms --rate 500mbit >&2
        longhaul lab exec b -- iperf3 --server --one-off -i 0 > /dev/null &
        sleep 0.5
        longhaul lab exec a -- iperf3 -4 --client b --json -i 0 -O 10 -t 3";
    let [json, _] = script(&user, &["--virtual", "--memory", "2048"], steps, 0);
    let report: Value = serde_json::from_str(&json).unwrap();
    let rate = &report["end"]["sum_received"]["bits_per_second"];
    assert!((450e6..500e6).contains(&rate.as_f64().unwrap()), "{rate}");
}
