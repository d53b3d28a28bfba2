//! Reads and writes delay matrices as JSON with integer nanoseconds, and reads other tools' JSON.

mod error;
mod node_link;
mod ordered_value;
mod path_samples;
mod records_to_rows;
mod third_party;
mod unit_annotations;

pub use error::JsonProblem;
pub use records_to_rows::{MAX_KEYS, parse_records};

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use super::error::{FormatProblem, Kind, Place, Problem, ReadError};
use super::format_types::DetectedFormat;
use super::graph::GraphProblem;
use super::imported_network::ImportScope;
use super::json_detection::is_json;
use super::read_options::{ReadOptions, RowEnds};
use crate::generate::Pairs;
use longhaul_core::formats;
use longhaul_core::topology::NodeName;
use longhaul_core::units::{Delay, DelayUnit};
use longhaul_matrix::{DelayMatrix, Metadata};
pub(super) use ordered_value::OrderedJson;

/// Maximum size in bytes of another tool's JSON document. Its parsed tree needs many times that in
/// memory.
const MAX_FOREIGN_BYTES: usize = 256 << 20;

/// longhaul's own JSON document. `unit` is always `ns` and exists for human readers.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct MatrixDocument {
    /// The format identifier, which is absent in older and hand-written files.
    #[serde(default)]
    format: Option<String>,
    names: Vec<NodeName>,
    #[serde(default = "nanoseconds")]
    unit: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    source: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    date: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    comments: Vec<String>,
    /// The delays in nanoseconds, by row. They are signed so that a negative delay can be reported
    /// with its path.
    delays_ns: Vec<Vec<i64>>,
}

fn nanoseconds() -> String {
    "ns".to_owned()
}

/// Formats the matrix and its metadata as `{"names": […], "unit": "ns", "delays_ns": [[…]]}`, with
/// one matrix row per line.
pub fn to_json(matrix: &DelayMatrix) -> String {
    let mut rows = Vec::new();
    for row in matrix.delays().chunks(matrix.len()) {
        let cells = row.iter().map(|delay| delay.as_nanos().to_string());
        rows.push(format!("    [{}]", cells.collect::<Vec<_>>().join(", ")));
    }
    let mut fields = vec![
        field("format", formats::MATRIX),
        field("names", matrix.names()),
        field("unit", "ns"),
    ];
    let metadata = &matrix.metadata;
    for (key, value) in [("source", &metadata.source), ("date", &metadata.date)] {
        fields.extend(value.as_ref().map(|value| field(key, value)));
    }
    if !metadata.comments.is_empty() {
        fields.push(field("comments", &metadata.comments));
    }
    fields.push(format!("  \"delays_ns\": [\n{}\n  ]", rows.join(",\n")));
    format!("{{\n{}\n}}\n", fields.join(",\n"))
}

fn field<T: Serialize + ?Sized>(key: &str, value: &T) -> String {
    format!("  \"{key}\": {}", serde_json::json!(value))
}

pub(super) const FORMAT: DetectedFormat = DetectedFormat {
    recognises: is_json,
    parse: |file, text, options, scope| {
        let Some(document) = foreign_document(file, text)? else {
            return Ok(options.split(parse_own(file, text, options)?.into()));
        };
        match third_party::pairs(file, &document, options, scope)? {
            Some(pairs) => pairs
                .complete()
                .map_err(|problem| ReadError::new(file, Place::File, problem)),
            None => Ok(options.split(third_party::parse(file, &document, options, scope)?)),
        }
    },
};

#[derive(Debug, thiserror::Error)]
#[error(
    "the file is JSON, but not a list of pairs; read it with `matrix convert` without `--from`"
)]
struct NotPairListError;

impl FormatProblem for NotPairListError {}

/// Reads records such as `{"from": "a", "to": "b", "delay": 12}` as a list of pairs.
pub(super) fn parse_pairs(
    file: &str,
    text: &str,
    options: ReadOptions,
) -> Result<Pairs, ReadError> {
    let pairs = match foreign_document(file, text)? {
        Some(document) => third_party::pairs(file, &document, options, ImportScope::Delays)?,
        None => None,
    };
    pairs.ok_or_else(|| ReadError::new(file, Place::File, NotPairListError))
}

fn syntax_error(file: &str, error: serde_json::Error) -> ReadError {
    ReadError::new(file, Place::Line(error.line() as u64), Problem::Json(error))
}

/// Parses another tool's document. Returns `None` for the format that [`to_json`] writes.
fn foreign_document(file: &str, text: &str) -> Result<Option<OrderedJson>, ReadError> {
    if has_key(text, "delays_ns") {
        return Ok(None);
    }
    if has_key(text, "names") && !third_party::CONTENT.iter().any(|key| has_key(text, key)) {
        // With `names`, the document is foreign only if it also has a table under a key such as
        // `latency_us`.
        return Ok(parse_values(text)
            .ok()
            .filter(|json| json.entries().iter().any(third_party::is_table)));
    }
    if text.len() > MAX_FOREIGN_BYTES {
        let problem = JsonProblem::TooLarge(MAX_FOREIGN_BYTES >> 20);
        return Err(ReadError::new(file, Place::File, problem));
    }
    parse_values(text)
        .map(Some)
        .map_err(|error| syntax_error(file, error))
}

fn has_key(text: &str, key: &str) -> bool {
    text.contains(&format!("\"{key}\""))
}

fn parse_own(file: &str, text: &str, options: ReadOptions) -> Result<DelayMatrix, ReadError> {
    let document: MatrixDocument =
        serde_json::from_str(text).map_err(|error| syntax_error(file, error))?;
    if options.latency_unit.is_some() {
        return Err(ReadError::new(file, Place::File, GraphProblem::UnitUnused));
    }
    check_shape(&document).map_err(|problem| ReadError::new(file, Place::File, problem))?;
    let mut delays = Vec::with_capacity(document.names.len() * document.names.len());
    for (row, cells) in document.delays_ns.iter().enumerate() {
        for (column, ns) in cells.iter().enumerate() {
            let Ok(ns) = u64::try_from(*ns) else {
                let place = Place::Element {
                    index: (row, column),
                    from: document.names[row].clone(),
                    to: document.names[column].clone(),
                };
                let problem = Problem::Negative(ns.to_string(), Kind::OneWay, DelayUnit::Ns);
                return Err(ReadError::new(file, place, problem));
            };
            delays.push(Delay::from_nanos(ns));
        }
    }
    let mut matrix = DelayMatrix::new(document.names, delays)
        .map_err(|error| ReadError::new(file, Place::File, error))?;
    matrix.metadata = Metadata {
        source: document.source,
        date: document.date,
        comments: document.comments,
    };
    if options.rows == Some(RowEnds::Receivers) {
        matrix = matrix.transposed();
    }
    Ok(matrix)
}

/// Parses a JSON value. Several top-level values, as in JSON Lines, become a list.
fn parse_values(text: &str) -> Result<OrderedJson, serde_json::Error> {
    let text = without_nan(text);
    let values = serde_json::Deserializer::from_str(&text)
        .into_iter::<OrderedJson>()
        .collect::<Result<Vec<OrderedJson>, _>>()?;
    Ok(match <[OrderedJson; 1]>::try_from(values) {
        Ok([value]) => value,
        Err(values) => OrderedJson::List(values),
    })
}

/// Replaces Python's non-standard `NaN` with `null`, outside strings.
fn without_nan(text: &str) -> Cow<'_, str> {
    if !text.contains("NaN") {
        return Cow::Borrowed(text);
    }
    let mut result = String::with_capacity(text.len());
    let mut from = 0;
    while let Some((start, end)) = next_string(text, from) {
        result.push_str(&text[from..start].replace("NaN", "null"));
        result.push_str(&text[start..end]);
        from = end;
    }
    result.push_str(&text[from..].replace("NaN", "null"));
    Cow::Owned(result)
}

/// Returns the byte range of the next JSON string, including its quotation marks.
pub(super) fn next_string(json: &str, from: usize) -> Option<(usize, usize)> {
    let start = from + json[from..].find('"')?;
    let mut escaped = false;
    let end = json[start + 1..].bytes().position(|byte| {
        let closes = byte == b'"' && !escaped;
        escaped = byte == b'\\' && !escaped;
        closes
    })?;
    Some((start, start + 1 + end + 1))
}

fn check_shape(document: &MatrixDocument) -> Result<(), Problem> {
    let names = document.names.len();
    let rows = document.delays_ns.len();
    if document.unit != "ns" {
        return Err(Problem::JsonUnit(document.unit.clone()));
    }
    if rows != names {
        return Err(Problem::JsonRows { rows, names });
    }
    for (row, cells) in document.delays_ns.iter().enumerate() {
        let found = cells.len();
        if found != names {
            return Err(Problem::JsonRow { row, found, names });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
