//! Checks that the `NodeDelays` schema accepts what longhaul parses and rejects common mistakes.
#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;
use std::sync::Mutex;

use proptest::prelude::*;
use regex::Regex;
use serde_json::{Value, json};

use crate::node_delays::NodeDelaysSpec;
use crate::spec_parsing::parse_spec;

const SCHEMA: &str = include_str!("../../../../manifests/testbed/nodedelays.yaml");
/// Unit names that longhaul accepts, and some that it rejects.
const UNITS: &str = "(ns|nsec|nanos|us|µs|μs|usec|micros|ms|msec|millis|s|sec|secs|second|seconds|m|min|mins|minute|minutes|\
                     h|hr|hrs|hour|hours|d|day|days|w|wk|wks|week|weeks|M|parsec|msecs|Ms|)";

fn times() -> impl Strategy<Value = String> {
    let part = format!("[0-9]{{0,3}}\\.?[0-9]{{0,2}}[ \t]?{UNITS}\\.? ?");
    proptest::string::string_regex(&format!("[ \u{a0}]?({part}){{0,3}}")).unwrap()
}

#[test]
fn pod_and_node_schemas_agree() {
    let pods = include_str!("../../../../manifests/pods/poddelays.yaml");
    for field in ["delay", "jitter", "loss", "rate"] {
        let field = format!("/properties/paths/items/properties/{field}");
        assert_eq!(schema_of(pods, &field), schema(&field));
    }
}

fn schema(pointer: &str) -> Value {
    schema_of(SCHEMA, pointer)
}

fn schema_of(text: &str, pointer: &str) -> Value {
    let kind: Value = serde_saphyr::from_str(text).unwrap();
    let spec = &kind["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"];
    spec.pointer(pointer).unwrap().clone()
}

fn pattern(schema: &Value) -> Regex {
    Regex::new(schema["pattern"].as_str().unwrap()).unwrap()
}

/// Returns the regex with which the CRD schema validates a field of a path. It is cached because
/// property tests ask for it thousands of times.
fn field_pattern(field: &str) -> Regex {
    static PATTERNS: Mutex<BTreeMap<String, Regex>> = Mutex::new(BTreeMap::new());
    PATTERNS
        .lock()
        .unwrap()
        .entry(field.to_owned())
        .or_insert_with(|| {
            pattern(&schema(&format!(
                "/properties/paths/items/properties/{field}"
            )))
        })
        .clone()
}

fn selectors() -> [Regex; 2] {
    let paths = schema("/properties/paths/items/properties/selectors/items");
    [paths, schema("/properties/except/items")].map(|schema| pattern(&schema))
}

/// Returns `true` if longhaul accepts a path whose `field` has this value.
fn is_accepted(field: &str, value: &str) -> bool {
    let mut path = json!({"to": "b", "selectors": ["10.0.0.2"], "delay": "8ms"});
    path[field] = if field == "selectors" {
        json!([value])
    } else {
        json!(value)
    };
    parse_spec::<NodeDelaysSpec>(&json!({"permanent": true, "paths": [path]})).is_ok()
}

#[test]
fn schema_and_parser_agree_on_selectors() {
    for (text, is_valid) in [
        ("10.0.0.2", true),
        (" 10.0.0.2/24 ", true),
        ("fd00::2", true),
        ("::ffff:10.0.0.1/128", true),
        ("10.0.0.2/32 tcp:10250", true),
        ("10.0.0.0/24   udp:5000-5010", true),
        ("10.0.0.0/24 all", true),
        ("10.0.0.0/24 17:22-22", true),
        ("fd00::/64 58", true),
        ("n1", false),
        ("10.0.0", false),
        ("10.0.0.300", false),
        ("10.0.0.0/24 ssh", false),
        ("10.0.0.0/24 icmp:8", false),
        ("10.0.0.2,10.0.0.3", false),
        ("", false),
    ] {
        assert_eq!(is_accepted("selectors", text), is_valid, "{text}");
        assert_eq!(
            selectors().map(|pattern| pattern.is_match(text)),
            [is_valid; 2],
            "{text}"
        );
    }
}

/// The test values are in the formats that `longhaul apply` writes and the documentation shows.
#[test]
fn schema_accepts_generated_and_documented_values() {
    let path = json!({"to": "worker-b", "selectors": ["10.0.1.8/32", "10.42.2.0/24"], "delay": "8ms", "jitter": "1ms", "loss": "0.5%", "rate": "100mbit"});
    let spec = json!({"expires": "2026-12-24T18:00:00Z", "paths": [path], "except": ["10.0.1.8/32 tcp:10250"]});
    assert!(parse_spec::<NodeDelaysSpec>(&spec).is_ok());
    let known = schema("/properties");
    for field in spec.as_object().unwrap().keys() {
        assert!(known.get(field).is_some(), "{field}");
    }
    for field in ["delay", "jitter", "loss", "rate"] {
        assert!(
            field_pattern(field).is_match(path[field].as_str().unwrap()),
            "{field}"
        );
    }
    let all = [&path["selectors"], &spec["except"]].map(|list| list.as_array().unwrap());
    for selector in all.into_iter().flatten() {
        let text = selector.as_str().unwrap();
        assert!(
            selectors().iter().all(|pattern| pattern.is_match(text)),
            "{text}"
        );
    }
}

#[test]
fn schema_rejects_invalid_quantities() {
    for (field, wrong) in [
        ("delay", "8|8 parsec|40 msecs.|-3ms|1e3ms|1h30|ms|8Ms|"),
        ("jitter", "1|1 ms ms"),
        ("loss", "0.5|5%%|-1%|%|half"),
        ("rate", "100|100M|10 mbitt|-1mbit|fast"),
    ] {
        for text in wrong.split('|') {
            assert!(
                !field_pattern(field).is_match(text) && !is_accepted(field, text),
                "{field}: `{text}`"
            );
        }
    }
}

proptest! {
    #[test]
    fn schema_accepts_every_quantity_the_parser_accepts(
        time in times(),
        loss in "[ \u{2003}]?-?[0-9]{0,2}\\.?[0-9]{0,2} ?%?%? ?",
        rate in " ?[0-9]{0,3}\\.?[0-9]{0,2} ?[kKmMgGt]?([bB]it|bps|)s? ?",
    ) {
        for (field, text) in [("delay", &time), ("jitter", &time), ("loss", &loss), ("rate", &rate)] {
            prop_assert!(field_pattern(field).is_match(text) || !is_accepted(field, text), "{field}: `{text}`");
        }
    }
}
