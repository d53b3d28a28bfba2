//! Tests that equivalent CSV, JSON and workbook files give the same result.

#![allow(clippy::unwrap_used)]

use super::parse_pairs;
use crate::workbook::xlsx::tests::builder::{sheet, workbook};
use crate::{ReadError, ReadOptions, RttSplit, read_bytes_from, read_from};
use longhaul_matrix::DelayMatrix;

/// Converts CSV lines to JSON records. `gap` is the JSON for an empty cell, or `None` to omit its
/// key.
fn json(lines: &str, gap: Option<&str>) -> Vec<u8> {
    let (header, rows) = lines.split_once('\n').unwrap();
    let mut records = Vec::new();
    for row in rows.lines() {
        let mut fields = Vec::new();
        for (key, cell) in header.split(',').zip(row.split(',')) {
            let value = match cell {
                "" => gap.map(str::to_owned),
                _ if cell.parse::<f64>().is_ok() => Some(cell.to_owned()),
                _ => Some(format!("\"{cell}\"")),
            };
            fields.extend(value.map(|value| format!("\"{key}\": {value}")));
        }
        records.push(format!("{{{}}}", fields.join(", ")));
    }
    format!("[{}]", records.join(",\n")).into_bytes()
}

fn forms(lines: &str) -> [(&'static str, Vec<u8>); 6] {
    [
        ("CSV", lines.as_bytes().to_vec()),
        ("workbook", workbook(&[("a", sheet(lines))], "")),
        ("JSON with null", json(lines, Some("null"))),
        ("JSON with NaN", json(lines, Some("NaN"))),
        ("JSON with empty text", json(lines, Some("\"\""))),
        ("JSON without the key", json(lines, None)),
    ]
}

fn read(lines: &str, bytes: &[u8]) -> Result<DelayMatrix, ReadError> {
    let options = ReadOptions {
        split_rtt: lines.contains("rtt").then_some(RttSplit::Halves),
        ..ReadOptions::default()
    };
    read_from("t", bytes, options)
}

#[test]
fn all_formats_give_same_values_and_notes() {
    const FILLED: &str = "paths without a value use the value of the reverse path: `b` → `a`";
    for (lines, back, note) in [
        ("from,to,delay\na,b,10\nb,a,12", 12.0, ""),
        ("from,to,delay\na,b,10\nb,a,", 10.0, FILLED),
        ("from,to,delay\na,b,10\nb,a,NaN", 10.0, FILLED),
        ("from,to,delay\na,b,10", 10.0, FILLED),
        ("from,to,rtt\na,b,20\nb,a,", 10.0, FILLED),
        ("from,to,delay\na,b,\na,b,10\nb,a,12", 12.0, ""),
        ("from,to,there,back\na,b,10,12", 12.0, ""),
        ("FROM,TO,DELAY_US\na,b,10000\nb,a,12000", 12.0, ""),
        ("value,host,target\n10,a,b\n12,b,a", 12.0, ""),
        ("from,to,delay,unit\na,b,10000,us\nb,a,12,", 12.0, ""),
        ("from,to,metric,value\na,b,rtt,20\nb,a,rtt,24", 12.0, ""),
        (
            "src_id,src_name,dst_id,dst_name,delay\n1,a,2,b,10\n2,b,1,a,12",
            12.0,
            "ignored columns: `src_id`, `dst_id`",
        ),
        (
            "sending_region,receiving_region,bitrate_bps,avgrtt\na,b,300,20\nb,a,300,24",
            12.0,
            "ignored columns: `bitrate_bps`",
        ),
        (
            "from,to,delay,loss,checked by\na,b,10,0,Ann\nb,a,12,0,",
            12.0,
            "ignored columns: `loss`, `checked by`",
        ),
    ] {
        for (form, bytes) in forms(lines) {
            let matrix = read(lines, &bytes).unwrap_or_else(|error| panic!("{form}: {error}"));
            assert_eq!(matrix.names()[0].as_str(), "a", "{form}: {lines}");
            assert_eq!(matrix.millis(), [0.0, 10.0, back, 0.0], "{form}: {lines}");
            assert_eq!(matrix.remarks().join("\n"), note, "{form}: {lines}");
        }
    }
}

#[test]
fn all_formats_give_same_errors() {
    for case in [
        "from,to,delay\na,b,1\na,c,2 => add the missing ones (`b` – `c`)",
        "from,to,delay\na,b,1\na,c,2\nb,c, => add the missing ones (`b` – `c`)",
        "from,to,delay\na,b,-1 => `-1` is negative",
        "from,to,delay,jitter\na,b,1,2 => a delay matrix cannot store column `jitter`",
        "from,to,delay,latency\na,b,1,2 => `delay` and `latency` have different delays",
        "from,to,delay,scale\na,b,1,us => unknown column `scale` may change the meaning",
        "from,to,delay,method\na,b,1,ping => unknown column `method` may change the meaning",
        "from,to,delay,percentile\na,b,1,50\na,b,9,99 => unknown column `percentile` differs",
        "from,to,time,lateny\na,b,1,20 => unknown column `lateny` may hold the delays",
        "from,to,lateny\na,b,20 => no recognized delay column (unknown columns: `lateny`)",
    ] {
        let (lines, message) = case.split_once(" => ").unwrap();
        for (form, bytes) in forms(lines) {
            let error = read(lines, &bytes).unwrap_err().to_string();
            assert!(error.contains(message), "{form}: {error}");
        }
    }
}

#[test]
fn missing_delays_are_derived() {
    for (form, bytes) in forms("from,to,delay\na,b,1\nb,c,2\na,c,") {
        let text = read_bytes_from("t", &bytes[..]).unwrap();
        let pairs = parse_pairs("t", &text, ReadOptions::default()).unwrap();
        assert_eq!(
            pairs.generate().unwrap().millis()[..3],
            [0.0, 1.0, 3.0],
            "{form}"
        );
    }
}
