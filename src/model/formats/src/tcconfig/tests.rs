//! Tests for reading and writing tcconfig files.

#![allow(clippy::unwrap_used)]

use proptest::prelude::*;

use super::*;
use crate::{ReadError, ReadOptions};
use longhaul_matrix::MAX_DELAY;

fn addresses() -> AddressList {
    let list = b"a,10.0.0.1\nb,10.0.0.2\nb,fd00::2\nc,192.168.7.3\n";
    AddressList::parse("a.csv", list).unwrap()
}

fn read(texts: [&str; 3], options: ReadOptions) -> Result<DelayMatrix, ReadError> {
    let mut files = Vec::new();
    for (name, text) in ["a", "b", "c"].iter().zip(texts) {
        let bytes = text.as_bytes().to_vec();
        files.push((name.parse().unwrap(), format!("{name}.json"), bytes));
    }
    parse_tcconfig(&files, &addresses(), options)
}

fn assert_rejected(rule: &str, part: &str) {
    let text = format!("{{\n  \"eth0\": {{\n    \"outgoing\": {{\n      {rule}\n    }}\n  }}\n}}");
    let error = read([&text, "{}", "{}"], ReadOptions::default()).unwrap_err();
    assert!(error.to_string().contains(part), "{error}");
}

const DROPPING: ReadOptions = ReadOptions {
    split_rtt: None,
    latency_unit: None,
    ignore_unsupported: true,
    rows: None,
};

const SHOWN: &str = r#"{
    "eth0": {
        "outgoing": {
            "dst-network=10.0.0.2/32, protocol=ip": {
                "filter_id": "800::800",
                "delay": "10.0ms",
                "rate": "250Kbps"
            },
            "dst_network=192.168.0.0/16, protocol=ip": { "delay": "1.000001ms", "rate": "32Gbps" },
            "dst-network=192.168.7.0/24, protocol=ip": { "delay": "2500usec" },
            "dst-network=10.9.9.9/32, dst-port=80, protocol=ip": { "delay": "7ms" },
            "network=0.0.0.0/0": {}
        },
        "incoming": {
            "protocol=ip": { "filter_id": "800::800", "delay": "1.0ms" }
        }
    }
}"#;

#[test]
fn uses_longest_prefix_and_notes_dropped_settings() {
    let other = r#"{"eth1": {"outgoing": {"protocol=ip": {"delay": 5}}}}"#;
    let matrix = read([SHOWN, "{}", other], DROPPING).unwrap();
    let expected = [0.0, 10.0, 2.5, 0.0, 0.0, 0.0, 5.0, 5.0, 0.0];
    assert_eq!(matrix.millis(), expected);
    let dropped = [
        "rate (1 rule)",
        "rules for incoming packets (1 rule)",
        "rules with dst-port (1 rule)",
    ];
    assert_eq!(
        matrix.metadata.comments,
        dropped.map(|what| format!("dropped from a: {what}"))
    );
}

#[test]
fn unsupported_rules_report_line_number() {
    let error = read([SHOWN, "{}", "{}"], ReadOptions::default()).unwrap_err();
    assert_eq!(
        error.to_string(),
        "a.json:4: rule `dst-network=10.0.0.2/32, protocol=ip` has `rate`, but a delay matrix holds only delays; \
         remove it, or drop it with `--ignore-unsupported`"
    );
    for case in [
        r#""dst-network=10.0.0.300/32": {"delay": "1ms"} => a.json:4: `10.0.0.300/32` in rule `dst-network=10.0.0.300/32` is no"#,
        r#""dst-port=80": {"delay": "1ms"} => a.json:4: rule `dst-port=80` filters by `dst-port`"#,
        r#""protocol=ip": {"delay": "fast"} => a.json:4: `fast` is not a one-way delay"#,
        r#""protocol=ip": {"delay": true} => a.json:4: the delay of rule `protocol=ip` is neither a string nor a number"#,
        r#""protocol=ip": {"delay": 1}, "network=0.0.0.0/0": {"delay": 2} => a.json:4: 0.0.0.0/0 has two rules, with delays of 1ms and 2ms"#,
        r#""protocol=ip": {"delay": 1}, "protocol=ipv6": {"delay": 2} => a.json: the addresses of `b` have different delays"#,
    ] {
        let (rule, message) = case.split_once(" => ").unwrap();
        assert_rejected(rule, message);
    }
    let list = read(["[]", "{}", "{}"], ReadOptions::default()).unwrap_err();
    assert!(
        list.to_string()
            .starts_with("a.json:1: invalid tcconfig JSON"),
        "{list}"
    );
}

#[test]
fn output_matches_tcshow_format() {
    let matrix = read([SHOWN, "{}", "{}"], DROPPING).unwrap();
    insta::assert_snapshot!(to_tcconfig(&matrix, 0, &addresses(), "eth0").unwrap(), @r#"
    {
        "eth0": {
            "outgoing": {
                "dst_network=10.0.0.2/32, protocol=ip": {
                    "delay": "10ms"
                },
                "dst_network=192.168.7.3/32, protocol=ip": {
                    "delay": "2.5ms"
                }
            },
            "incoming": {}
        }
    }
    "#);
    let empty = to_tcconfig(&matrix, 1, &addresses(), "eth0").unwrap();
    assert!(empty.contains("\"outgoing\": {},"));
    let ipv6 = AddressList::parse("a.csv", b"b,fd00::2\n").unwrap();
    let error = to_tcconfig(&matrix, 0, &ipv6, "eth0").unwrap_err();
    assert_eq!(
        error.to_string(),
        "`b` has only the IPv6 address fd00::2, but `tcset --import-setting` reads only IPv4 networks; \
         add an IPv4 address for `b` to the address list"
    );
    let unknown = to_tcconfig(&matrix, 0, &AddressList::default(), "eth0").unwrap_err();
    assert_eq!(
        unknown.to_string(),
        "node `b` has no address; add a line `b,ADDRESS` to the address list"
    );
}

#[test]
fn unused_rules_and_multiple_interfaces_are_reported() {
    let text = r#"{"eth0": {"outgoing": {"dst-network=10.0.0.2/32": {"delay": "5ms"}}},
                   "eth1": {"outgoing": {"dst-network=10.0.0.9/32": {"delay": "7ms"}}}}"#;
    let matrix = read([text, "{}", "{}"], ReadOptions::default()).unwrap();
    let [unused, devices] = matrix.remarks() else {
        panic!("{:?}", matrix.remarks());
    };
    assert!(unused.ends_with(
        "ignored 1 rule matching no other node's address, such as the one for 10.0.0.9/32"
    ));
    assert!(devices.contains("`eth0` and `eth1`"));
}

#[test]
fn ignores_unset_attributes() {
    let nothing = r#""loss": "None", "corrupt": null, "reorder": "0%", "delay-distro": "0us", "direct_qlen": 1000, "limit": "1000""#;
    let rates = ["32G", "32Gbps", "32000M", "34359Mbps", "10Gbps", "None"];
    for rate in rates {
        let rule = format!(
            r#"{{"eth0": {{"outgoing": {{"dst-network=10.0.0.2/32, protocol=ip": {{{nothing}, "delay": "20.0ms", "rate": "{rate}"}},
                 "dst-network=192.168.0.0/16, protocol=ip": {{"delay": "9ms"}},
                 "dst-network=192.168.7.3/32, protocol=ip": {{"delay": "None", "rate": "{rate}"}}}},
               "incoming": {{"protocol=ip": {{"delay": "None", "rate": "{rate}"}}}}}}}}"#
        );
        let matrix = read([&rule, "{}", "{}"], ReadOptions::default()).unwrap();
        assert_eq!(matrix.millis()[1..3], [20.0, 0.0], "{rate}");
    }
    for set in [
        r#""rate": "9Gbps""#,
        r#""rate": "250K""#,
        r#""loss": "0.1%""#,
        r#""limit": "10""#,
        r#""loss": "some""#,
    ] {
        let rule = format!(r#""protocol=ip": {{"delay": "1ms", {set}}}"#);
        assert_rejected(&rule, "a delay matrix holds only delays");
    }
}

#[test]
fn locates_rules_with_escaped_keys() {
    let rule = r#""a\"b\\": {}, "network=10.0.0.0/8": {"filter_id": "\"protocol=ip"},
"protocol=\u0069p": {"delay": "fast"}"#;
    assert_rejected(rule, "a.json:5: `fast` is not");
}

#[test]
fn errors_escape_control_characters() {
    let rule = r#""dst-network=\u001b/32": {"delay": "1ms"}"#;
    assert_rejected(
        rule,
        "a.json:4: `\\u{1b}/32` in rule `dst-network=\\u{1b}/32` is not a network",
    );
}

proptest! {
    #[test]
    fn rows_round_trip_exactly(mut ns in prop::collection::vec(0u64..=MAX_DELAY.as_nanos(), 9)) {
        (0..3).for_each(|node| ns[node * 4] = 0);
        let names = ["a", "b", "c"].map(|name| name.parse().unwrap()).to_vec();
        let matrix = DelayMatrix::new(names, ns.into_iter().map(Delay::from_nanos).collect()).unwrap();
        let rows = [0, 1, 2].map(|from| to_tcconfig(&matrix, from, &addresses(), "eth0").unwrap());
        prop_assert_eq!(read([&rows[0], &rows[1], &rows[2]], ReadOptions::default()).unwrap(), matrix);
    }


}
