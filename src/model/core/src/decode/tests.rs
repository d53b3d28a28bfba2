//! Compares values and errors with those of the parsers when they are called directly.
#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use proptest::prelude::*;
use serde::Deserialize;
use serde_json::Value;

use crate::{json, yaml};

#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Document {
    flag: bool,
    small: u8,
    signed: i32,
    wide: u128,
    ratio: f32,
    letter: char,
    address: Option<IpAddr>,
    pair: (u16, String),
    count: Count,
    duration: Duration,
    by_number: BTreeMap<u16, Option<f64>>,
    shapes: Vec<Shape>,
    either: Option<Either>,
    open: Option<Open>,
    anything: Value,
}

#[derive(Debug, Default, PartialEq, Deserialize)]
struct Count(u64);

#[derive(Debug, PartialEq, Deserialize)]
enum Shape {
    Point,
    Circle(f64),
    Line(i8, i8),
    Box { side: u8 },
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(untagged)]
enum Either {
    One(String),
    Many(Vec<String>),
}

#[derive(Debug, PartialEq, Deserialize)]
struct Open {
    name: String,
    #[serde(flatten)]
    others: BTreeMap<String, u8>,
}

const DOCUMENT: &str = r#"{"flag": true, "small": 200, "signed": -5, "wide": 7, "ratio": 0.1,
"letter": "é", "address": "10.0.0.1", "pair": [1, "a\n"], "count": 3,
"duration": {"secs": 1, "nanos": 2}, "by_number": {"1": null, "2": 2.5},
"shapes": ["Point", {"Circle": 1}, {"Line": [-1, 2]}, {"Box": {"side": 4, "other": [{}]}}],
"either": ["a"], "open": {"name": "n", "x": 1}, "anything": [null, {"a": -1.5}, false]}"#;

/// Values to put in the place of others. Structs are not read from lists, so these have none.
const REPLACEMENTS: [&str; 10] = [
    "null",
    "true",
    "-1",
    "300",
    "1.5",
    "1e400",
    "\"Point\"",
    "\"\"",
    "{}",
    "{\"a\": 1}",
];

/// Replaces one word, number or punctuation mark of the document.
fn mutated(position: prop::sample::Index, replacement: &str) -> String {
    let mut words: Vec<&str> = DOCUMENT.split_inclusive([' ', ',', ':']).collect();
    let word = position.get_mut(&mut words);
    let replaced = format!("{replacement}{}", &word[word.len() - 1..]);
    *word = &replaced;
    words.concat()
}

fn with_text<T>(result: serde_json::Result<T>) -> Result<T, String> {
    result.map_err(|error| format!("{:?}: {error}", error.classify()))
}

#[test]
fn reads_every_kind_of_value() {
    let expected: Document = serde_json::from_str(DOCUMENT).unwrap();
    assert_eq!(expected.shapes.len(), 4);
    assert_eq!(json::from_str::<Document>(DOCUMENT).unwrap(), expected);
    let read = json::from_reader::<Document>(DOCUMENT.as_bytes());
    assert_eq!(read.unwrap(), expected);
    let value: Value = json::from_str(DOCUMENT).unwrap();
    assert_eq!(json::from_value::<Document>(value).unwrap(), expected);
    let text = DOCUMENT.replace("\"1\"", "1").replace("\"2\"", "2");
    assert_eq!(yaml::parse::<Document>(text.as_bytes()).unwrap(), expected);
}

#[test]
fn rejects_trailing_text_and_structs_as_lists() {
    assert!(json::from_str::<u8>("1 2").unwrap_err().is_syntax());
    assert!(
        json::from_reader::<u8>(&b"1 2"[..])
            .unwrap_err()
            .is_syntax()
    );
    let error = json::from_str::<Document>("[true]").unwrap_err();
    assert!(error.to_string().starts_with("invalid type: sequence"));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn json_results_equal_those_of_serde_json(
        position: prop::sample::Index,
        replacement in prop::sample::select(&REPLACEMENTS[..]),
    ) {
        let text = mutated(position, replacement);
        prop_assert_eq!(
            with_text(json::from_str::<Document>(&text)),
            with_text(serde_json::from_str(&text))
        );
        if let Ok(value) = serde_json::from_str::<Value>(&text) {
            prop_assert_eq!(
                with_text(json::from_ref::<Document>(&value)),
                with_text(Document::deserialize(&value))
            );
        }
    }
}
