//! Tests for reading other tools' JSON.

#![allow(clippy::unwrap_used)]

use super::*;
use crate::{ReadOptions, RttSplit};

const IN_MS: ReadOptions = ReadOptions {
    split_rtt: None,
    latency_unit: Some(DelayUnit::Ms),
    ignore_unsupported: false,
    rows: None,
};
const HALVES: ReadOptions = ReadOptions {
    split_rtt: Some(RttSplit::Halves),
    ..IN_MS
};

/// Options that split round trips and take the unit from the file.
const SPLIT: ReadOptions = ReadOptions {
    latency_unit: None,
    ..HALVES
};

fn read(text: &str, options: ReadOptions) -> Result<(String, Vec<f64>), String> {
    let matrix =
        crate::parse("m.json", text.as_bytes(), options).map_err(|error| error.to_string())?;
    let names: Vec<&str> = matrix.names().iter().map(NodeName::as_str).collect();
    Ok((names.join(" "), matrix.millis()))
}

fn delays(text: &str) -> Vec<f64> {
    read(text, ReadOptions::default()).unwrap().1
}

fn assert_rejected(text: &str, options: ReadOptions, part: &str) {
    let error = read(text, options).unwrap_err();
    assert!(error.contains(part), "{error}\n{text}");
}

#[test]
fn all_json_layouts_give_same_matrix() {
    for text in [
        r#"[["", "b", "a"], ["b", 0, 12], ["a", "13.5", null]]"#,
        r#"[["", "b", "a"], ["b", NaN, 12], ["a", 13.5, NaN]]"#,
        r#"{"b": {"a": 12}, "a": {"b": 1.35e1, "a": 0.2}}"#,
        r#"{"b": {"a": {"latency": 12}}, "a": {"b": {"latency": 13.5}}}"#,
        r#"[{"from": "b", "to": "a", "latency": 12}, {"from": "a", "to": "b", "latency": 13.5, "loss": 0}]"#,
        r#"[{"b": 0, "a": 12}, {"b": 13.5, "a": 0}]"#,
        r#"[{"b": 0, "a": 12}, {"a": 0, "b": 13.5}]"#,
        r#"[{"from": "b", "to": "a", "latency": 12}, {"src": "a", "dst": "b", "delay_us": 13500}]"#,
        r#"[["b", 0, 12], ["a", 13.5, 0]]"#,
        r#"{"nodes": ["b", "a"], "matrix": [[0, 12], [13.5, 0]]}"#,
        "{\"src\": \"b\", \"dst\": \"a\", \"latency\": 12}\n{\"src\": \"a\", \"dst\": \"b\", \"latency\": 13.5}\n",
        r#"{"columns": ["b", "a"], "index": ["b", "a"], "data": [[0, 12], [13.5, 0]]}"#,
        r#"{"directed": true, "multigraph": false, "graph": {}, "nodes": [{"id": "b"}, {"id": "a"}],
            "links": [{"source": "b", "target": "a", "latency": 12}, {"source": "a", "target": "b", "latency": 13.5}]}"#,
    ] {
        let plain = read(text, IN_MS).unwrap();
        assert_eq!(
            plain,
            ("b a".to_owned(), vec![0.0, 12.0, 13.5, 0.0]),
            "{text}"
        );
        let halves = read(text, HALVES).unwrap();
        assert_eq!(halves.1, [0.0, 6.0, 6.75, 0.0], "{text}");
        if text.contains("links") {
            // Graphs have no default unit, because some programs write milliseconds and others
            // seconds.
            assert_rejected(text, ReadOptions::default(), "has no unit");
        } else {
            assert_eq!(delays(text), plain.1, "{text}");
        }
    }
    assert_eq!(read("[[0, 12], [13.5, 0]]", IN_MS).unwrap().0, "n1 n2");
    let numbered = r#"[["", "1", "2"], ["1", NaN, 12], ["2", 13.5, NaN]]"#;
    assert_eq!(read(numbered, IN_MS).unwrap().0, "1 2");
}

#[test]
fn reads_unit_and_kind_annotations() {
    let text = r#"{"metadata": {"unit": "milliseconds", "percentile": "p_50"}, "data": {"eu": {"eu": 5.2, "us": 80}, "us": {"us": 4}}}"#;
    let expected = ("eu us".to_owned(), vec![0.0, 40.0, 40.0, 0.0]);
    assert_eq!(read(text, SPLIT), Ok(expected));
    assert_rejected(
        text,
        ReadOptions::default(),
        "m.json: the file has no delay from `us` to `eu`; add it",
    );
    assert_rejected(text, HALVES, "`--latency-unit` has no effect");
    for text in [
        r#"[{"from": "a", "to": "b", "delay": 7000, "unit": "us"}, {"from": "b", "to": "a", "delay": 8}]"#,
        r#"[{"from": "a", "to": "b", "delay_id": 9, "delay": 7000, "delay_unit": "us"}, {"from": "b", "to": "a", "delay": 8}]"#,
        r#"{"meta": {"uom": "us"}, "data": [[0, 7000], [8000, 0]]}"#,
        r#"{"title": "Latency (us)", "data": [[0, 7000], [8000, 0]]}"#,
        r#"[["delay (us)", "a", "b"], ["a", 0, 7000], ["b", 8000, 0]]"#,
    ] {
        assert_eq!(delays(text), [0.0, 7.0, 8.0, 0.0], "{text}");
    }
    let rtt = r#"{"unit": "ms", "kind": "rtt", "data": [[0, 2], [2, 0]]}"#;
    assert_eq!(read(rtt, SPLIT).unwrap().1, [0.0, 1.0, 1.0, 0.0]);
    for text in [
        rtt,
        r#"[{"from": "a", "to": "b", "delay": 7, "kind": "rtt"}, {"from": "b", "to": "a", "delay": 8}]"#,
        r#"{"measurement": "ping", "data": [[0, 7], [8, 0]]}"#,
        r#"[["RTT (ms)", "a", "b"], ["a", 0, 7], ["b", 8, 0]]"#,
    ] {
        assert_rejected(text, ReadOptions::default(), "add `--split-rtt halves`");
    }
    let two = r#"[{"from": "a", "to": "b", "latency_ms": 7, "delay_ms": 9}]"#;
    let problem = "columns `latency_ms` and `delay_ms` have different delays";
    assert_rejected(two, ReadOptions::default(), problem);
}

fn rtt_record(ms: u8) -> String {
    format!(r#"{{"source": "a", "target": "b", "rtt_ms": {ms}}}"#)
}

#[test]
fn repeated_records_use_median() {
    let text = format!(
        "[{}, {}, {}]",
        rtt_record(10),
        rtt_record(90),
        rtt_record(12)
    );
    assert_eq!(read(&text, SPLIT).unwrap().1, [0.0, 6.0, 6.0, 0.0]);
    let lossy = text.replace("\"rtt_ms\": 90", "\"rtt_ms\": 90, \"loss\": 0.5");
    assert_rejected(&lossy, SPLIT, "a delay matrix cannot store column `loss`");
}
#[test]
fn rejects_invalid_documents() {
    for case in [
        "[[1], 2] => is JSON, but not a matrix",
        "{} => is JSON, but not a matrix",
        r#"{"a": 1} => is JSON, but not a matrix"#,
        "[] => at least 2 nodes",
        "[[0, 1], [2]] => row 2 has 1 values; expected 2",
        "[[0, 1, 2], [2, 0, 1]] => row 1 has 3 values; expected 2",
        r#"[{"from": "a", "to": "b"}] => the list has no recognized delay column"#,
        r#"[{"from": "a", "to": "b", "delay": 1}, {"from": "b", "to": "a", "delay": -2}] => m.json: record 2, `delay`: `-2` is negative"#,
        r#"[{"a": 0, "b": 1}, {"a": 1, "c": 0}] => record 2 has the key `c`"#,
        "[[0, -1], [2, 0]] => `-1` is negative",
        r#"{"a": {"A": 1}, "b": {"a": 1}} => node name `A` is too similar to `a`"#,
        r#"[["", "a", "a"], ["a", 0, 1], ["a", 1, 0]] => node name `a` already appears in column 1"#,
        r#"{"nodes": [{"id": 1, "lat": 4.5}, {"id": 2}], "links": [{"source": 1, "target": 2}]} => `matrix generate cities`"#,
        "[[0, 12], [13, 0] => the file is not a valid JSON delay matrix: EOF while parsing",
    ] {
        let (text, message) = case.split_once(" => ").unwrap();
        assert_rejected(text, IN_MS, message);
    }
    let own = r#"{"names": ["a", "b"], "delays_ns": [[0, 4], [4, 0]]}"#;
    assert_rejected(own, IN_MS, "`--latency-unit` has no effect");
    let receivers = ReadOptions {
        rows: Some(RowEnds::Receivers),
        ..ReadOptions::default()
    };
    let turned = read(&own.replace("[4, 0]", "[6, 0]"), receivers).unwrap();
    assert_eq!(turned.1, [0.0, 6e-6, 4e-6, 0.0]);
    assert_eq!(read(own, SPLIT).unwrap().1, [0.0, 2e-6, 2e-6, 0.0]);
}
