//! Reads matrices from other tools' JSON: nested lists, nested objects (as cloud latency APIs
//! return), lists of records, and `NetworkX` node-link graphs.

use std::collections::{BTreeSet, HashMap};

use super::error::JsonProblem;
use super::node_link;
use super::ordered_value::OrderedJson;
use super::path_samples::PathSamples;
use super::records_to_rows;
use super::unit_annotations::ValueAnnotations;
use crate::csv::delay_cell::{excerpt, looks_like_number};
use crate::error::{FormatProblem, Place, Problem, ReadError};
use crate::generate::{Pairs, read_records};
use crate::graph::{self, LatencyKey, LatencyParser};
use crate::imported_network::{ImportScope, ImportedNetwork};
use crate::interpretation_notes;
use crate::read_options::{ReadOptions, RowEnds};
use longhaul_matrix::DelayMatrix;
use longhaul_matrix::statistics::asymmetry;
use longhaul_sheet::{ColumnHeader, ColumnMeaning, SheetNote, is_missing_value};

fn nodes_and_links(json: &OrderedJson) -> Option<(&OrderedJson, &OrderedJson)> {
    let links = json.get("links").or_else(|| json.get("edges"));
    json.get("nodes").zip(links)
}

/// Reads a document with a record for each path as a list of pairs; `None` for other documents.
pub(super) fn pairs(
    file: &str,
    json: &OrderedJson,
    options: ReadOptions,
    scope: ImportScope,
) -> Result<Option<Pairs>, ReadError> {
    if nodes_and_links(json).is_some() {
        return Ok(None);
    }
    let matrix = if is_path(json) {
        JsonDelayMatrix::plain(json)
    } else {
        JsonDelayMatrix::extract(json)
            .map_err(|problem| ReadError::new(file, Place::File, problem))?
    };
    let rows = match matrix.content {
        OrderedJson::List(rows) if are_records(rows) && !are_matrix_rows(rows) => rows,
        // A JSON Lines file may consist of a single record.
        record if is_path(record) => std::slice::from_ref(record),
        _ => return Ok(None),
    };
    let LatencyKey {
        unit, round_trip, ..
    } = matrix.latency_key;
    let notes = unit
        .map(|unit| format!("unit: {unit}"))
        .into_iter()
        .chain(round_trip.then(|| "kind: rtt".to_owned()))
        .map(|text| SheetNote::comment(0, &text))
        .collect();
    let unit = unit.or(options.latency_unit).unwrap_or_default();
    let sheet = records_to_rows::to_sheet(file, rows, notes, unit)?;
    let mut pairs = read_records(&sheet, options, scope)
        .map_err(|error| records_to_rows::locate(error, &sheet))?;
    pairs.notes.extend(unused_keys(&matrix.unused));
    Ok(Some(pairs))
}

fn unused_keys(keys: &BTreeSet<String>) -> Option<String> {
    let names = keys.iter().map(|key| format!("`{}`", excerpt(key)));
    (!keys.is_empty()).then(|| {
        format!(
            "ignored keys: {}",
            interpretation_notes::first_few(names, keys.len())
        )
    })
}

fn are_records(rows: &[OrderedJson]) -> bool {
    !rows.is_empty() && rows.iter().all(|row| matches!(row, OrderedJson::Object(_)))
}

fn has_end(record: &OrderedJson, end: ColumnMeaning) -> bool {
    record.entries().iter().any(|(key, value)| {
        value.scalar().is_some() && ColumnHeader::from_header(key, 0).field == Some(end)
    })
}

/// Returns `true` if an object is the record of one path, rather than a document that contains
/// records.
fn is_path(json: &OrderedJson) -> bool {
    json.entries()
        .iter()
        .all(|(_, value)| !matches!(value, OrderedJson::List(_) | OrderedJson::Object(_)))
        && has_end(json, ColumnMeaning::From)
        && has_end(json, ColumnMeaning::To)
}

/// Returns `true` if the records are matrix rows as pandas writes them: keyed by node name,
/// optionally after a row name.
fn are_matrix_rows(records: &[OrderedJson]) -> bool {
    let first = records[0].entries();
    let is_named = matches!(first.first(), Some((_, OrderedJson::Text(_))));
    first.len() == records.len() + usize::from(is_named)
        && !has_end(&records[0], ColumnMeaning::From)
        && !first.iter().skip(1).any(|(_, value)| is_name(value))
}

/// Reads a matrix. `file` is the name used in errors.
pub(super) fn parse(
    file: &str,
    json: &OrderedJson,
    options: ReadOptions,
    scope: ImportScope,
) -> Result<ImportedNetwork, ReadError> {
    if let Some((nodes, links)) = nodes_and_links(json) {
        let mut latencies = LatencyParser::for_graph(options, scope);
        let graph = node_link::read(json, nodes, links, &mut latencies)
            .map_err(|problem| ReadError::new(file, Place::File, problem))?;
        return graph::collapse(file, graph, &latencies, scope);
    }
    parse_table(json, options)
        .map(ImportedNetwork::from)
        .map_err(|problem| ReadError::new(file, Place::File, problem))
}

fn parse_table(json: &OrderedJson, options: ReadOptions) -> Result<DelayMatrix, Problem> {
    let json_delay_matrix = JsonDelayMatrix::extract(json)?;
    let mut latencies = LatencyParser::for_table(options);
    let mut paths = PathSamples::default();
    read(&json_delay_matrix, &mut paths, &mut latencies)?;
    let round_trips = options.split_rtt.is_some();
    let unused = &json_delay_matrix.unused | &paths.unused;
    let mut matrix = paths.matrix(round_trips)?;
    latencies.finish(&mut matrix.metadata)?;
    if let Some(note) = unused_keys(&(&unused | latencies.unused())) {
        matrix.remark(note);
    }
    if options.rows == Some(RowEnds::Receivers) {
        matrix = matrix.transposed();
    }
    if json_delay_matrix.content.get("columns").is_none()
        && matches!(json_delay_matrix.content, OrderedJson::Object(_))
    {
        let outer = match options.rows {
            Some(RowEnds::Receivers) => "receivers",
            _ => "senders",
        };
        let comment = format!("the outer JSON keys were read as the {outer}");
        matrix.metadata.comments.push(comment);
        if options.rows.is_none() && asymmetry(&matrix).is_some() {
            let remark = "assuming that the outer keys are the senders; add `--rows receivers` if they are \
                 the receivers, as in the output of pandas' `to_json()`";
            matrix.remark(remark.to_owned());
        }
    }
    if !round_trips {
        let comment =
            "read as one-way delays; if the values are round trips, use `--split-rtt halves`";
        matrix.metadata.comments.push(comment.to_owned());
    }
    Ok(matrix)
}

/// Keys under which a wrapper object may hold the values.
pub(super) const CONTENT: [&str; 9] = [
    "data",
    "matrix",
    "delays",
    "delay",
    "latencies",
    "latency",
    "rtts",
    "rtt",
    "values",
];

/// Keys under which a wrapper object may hold the node names.
const NAMES: [&str; 5] = ["names", "nodes", "labels", "regions", "hosts"];

/// The part of a JSON document that holds the delays, with their node names, unit and kind (one-way
/// or round-trip).
struct JsonDelayMatrix<'a> {
    content: &'a OrderedJson,
    /// The nodes in the order of rows and columns.
    names: Option<&'a [OrderedJson]>,
    latency_key: LatencyKey,
    /// The keys beside `content` that hold other quantities.
    unused: BTreeSet<String>,
}

impl<'a> JsonDelayMatrix<'a> {
    fn plain(content: &'a OrderedJson) -> Self {
        Self {
            content,
            names: None,
            latency_key: LatencyKey::default(),
            unused: BTreeSet::new(),
        }
    }

    fn extract(json: &'a OrderedJson) -> Result<Self, Problem> {
        let entries = json.entries();
        // A node may also be called `data`, in which case all values are objects. `columns` marks
        // pandas' split format.
        let is_wrapped = entries.len() == 1
            || json.get("metadata").is_some()
            || !entries
                .iter()
                .all(|(_, value)| matches!(value, OrderedJson::Object(_)));
        let content = CONTENT
            .iter()
            .filter_map(|key| json.entry(key))
            .chain(entries.iter().filter(|entry| is_table(entry)))
            .find(|(_, value)| !is_empty(value));
        let Some((key, content)) = content.filter(|_| is_wrapped && json.get("columns").is_none())
        else {
            return Ok(Self::plain(json));
        };
        let annotations = ValueAnnotations::from_document(json)?;
        let by_key = ValueAnnotations::from_column(&ColumnHeader::from_header(key, 0));
        // An unknown unit in the key is tolerated if the unit is declared separately.
        let by_key = match annotations.unit {
            Some(_) => by_key.unwrap_or_default(),
            None => by_key?,
        };
        let names = NAMES.iter().find_map(|key| json.get(key));
        Ok(Self {
            content,
            names: names.map(OrderedJson::elements),
            unused: entries
                .iter()
                .filter(|(other, value)| {
                    other != key
                        && interpretation_notes::is_quantity(other)
                        && !is_empty(value)
                        && (value.is_amount() || !is_name(value))
                })
                .map(|(other, _)| other.clone())
                .collect(),
            latency_key: LatencyKey {
                rank: 0,
                round_trip: annotations.round_trip.or(by_key.round_trip) == Some(true),
                unit: annotations.unit.or(by_key.unit),
            },
        })
    }
}

fn read(
    matrix: &JsonDelayMatrix<'_>,
    paths: &mut PathSamples,
    latencies: &mut LatencyParser,
) -> Result<(), Problem> {
    let json = matrix.content;
    let latency_key = matrix.latency_key;
    if let (Some(columns), Some(rows)) = (json.get("columns"), json.get("data")) {
        // This is the layout that pandas writes with `to_json(orient="split")`.
        let index = json
            .get("index")
            .map(OrderedJson::elements)
            .filter(|index| index.iter().all(is_name));
        let names = (Some(columns.elements()), index);
        return square(names, rows.elements(), latency_key, paths, latencies);
    }
    match json {
        OrderedJson::List(rows) if rows.iter().all(|row| matches!(row, OrderedJson::List(_))) => {
            let (header, rows) = match rows.split_first() {
                Some((first, others)) if is_header(first, others) => {
                    (Some(first.elements()), others)
                }
                _ => (None, &rows[..]),
            };
            let names = (matrix.names.or(header), None);
            square(names, rows, latency_key, paths, latencies)
        }
        OrderedJson::List(rows) if are_records(rows) => {
            matrix_rows(rows, latency_key, paths, latencies)
        }
        OrderedJson::Object(rows)
            if !rows.is_empty()
                && rows
                    .iter()
                    .all(|(_, row)| matches!(row, OrderedJson::Object(_))) =>
        {
            for (from, _) in rows {
                paths.place(from)?;
            }
            for (from, row) in rows {
                for (to, value) in row.entries() {
                    let ends = (paths.place(from)?, paths.place(to)?);
                    paths.add(ends, value, latency_key, latencies)?;
                }
            }
            Ok(())
        }
        _ => Err(JsonProblem::Shape.into()),
    }
}

/// Returns `true` if an entry holds a table under a key such as `latency_us` or `ping_latency`.
pub(super) fn is_table((key, value): &(String, OrderedJson)) -> bool {
    let column = ColumnHeader::from_header(key, 0);
    let is_stated = column.unit.is_some() || column.odd_unit.is_some() || column.way.is_some();
    is_stated
        && matches!(
            column.field,
            Some(ColumnMeaning::Delay | ColumnMeaning::Rtt)
        )
        && (!value.entries().is_empty() || !value.elements().is_empty())
}

fn is_empty(value: &OrderedJson) -> bool {
    matches!(value, OrderedJson::List(elements) if elements.is_empty())
}

/// Returns `true` if an element is a name rather than a value.
fn is_name(element: &OrderedJson) -> bool {
    matches!(element, OrderedJson::Text(text) if !looks_like_number(text) && !is_missing_value(text))
}

/// Returns `true` if the first row is a header: strings above numbers, or non-numeric strings.
fn is_header(first: &OrderedJson, others: &[OrderedJson]) -> bool {
    let cells = first.elements();
    !has_number(first)
        && (cells.iter().any(is_name)
            || others.iter().any(has_number)
                && cells
                    .iter()
                    .any(|cell| matches!(cell, OrderedJson::Text(text) if !is_missing_value(text))))
}

fn has_number(row: &OrderedJson) -> bool {
    row.elements()
        .iter()
        .any(|element| matches!(element, OrderedJson::Number(_)))
}

fn first_cell(row: &OrderedJson) -> Option<String> {
    row.elements().first().and_then(OrderedJson::scalar)
}

/// Reads a square table, with optional column `names` and row names in `index`.
fn square(
    (names, index): (Option<&[OrderedJson]>, Option<&[OrderedJson]>),
    rows: &[OrderedJson],
    latency_key: LatencyKey,
    paths: &mut PathSamples,
    latencies: &mut LatencyParser,
) -> Result<(), Problem> {
    let corner = names
        .filter(|names| names.len() > rows.len())
        .and_then(|names| names[0].scalar())
        .unwrap_or_default();
    let corner = ValueAnnotations::from_column(&ColumnHeader::from_header(&corner, 0))?;
    let latency_key = LatencyKey {
        unit: latency_key.unit.or(corner.unit),
        round_trip: latency_key.round_trip || corner.round_trip == Some(true),
        ..latency_key
    };
    let names: Vec<String> = match names {
        Some(names) => {
            // Skip the corner cell above the row names.
            let corner = names.len().saturating_sub(rows.len());
            names[corner..]
                .iter()
                .filter_map(OrderedJson::scalar)
                .collect()
        }
        None if rows
            .iter()
            .all(|row| row.elements().first().is_some_and(is_name)) =>
        {
            rows.iter().filter_map(first_cell).collect()
        }
        None => (1..=rows.len()).map(|n| format!("n{n}")).collect(),
    };
    let nodes = names.len();
    if rows.len() != nodes {
        let rows = rows.len();
        return Err(JsonProblem::Rows { rows, nodes }.into());
    }
    let named_rows = rows.first().is_some_and(|row| row.elements().len() > nodes)
        && rows
            .iter()
            .all(|row| matches!(row.elements().first(), Some(OrderedJson::Text(_))));
    let columns = paths.columns(&names)?;
    for (row_index, row) in rows.iter().enumerate() {
        let elements = &row.elements()[usize::from(named_rows)..];
        if elements.len() != nodes {
            let problem = JsonProblem::Row {
                row: row_index + 1,
                found: elements.len(),
                expected: nodes,
            };
            return Err(problem.into());
        }
        let name = if named_rows {
            first_cell(row)
        } else {
            index.and_then(|index| index.get(row_index)?.scalar())
        };
        let from = name.map_or(Ok(columns[row_index]), |name| paths.place(&name))?;
        for (to, value) in columns.iter().zip(elements) {
            paths.add((from, *to), value, latency_key, latencies)?;
        }
    }
    Ok(())
}

/// Reads a matrix from one JSON object per row, whose keys are node names.
fn matrix_rows(
    records: &[OrderedJson],
    latency_key: LatencyKey,
    paths: &mut PathSamples,
    latencies: &mut LatencyParser,
) -> Result<(), Problem> {
    let keys = records[0].entries();
    let names: Vec<OrderedJson> = keys
        .iter()
        .map(|(name, _)| OrderedJson::Text(name.clone()))
        .collect();
    let mut rows = Vec::new();
    for (record, row) in records.iter().zip(1..) {
        // Key order may differ between records, and an absent key is a missing value.
        let mut values: HashMap<&str, &OrderedJson> = record
            .entries()
            .iter()
            .map(|(key, value)| (key.as_str(), value))
            .collect();
        let cells = keys
            .iter()
            .map(|(key, _)| {
                values
                    .remove(key.as_str())
                    .map_or(OrderedJson::Null, Clone::clone)
            })
            .collect();
        if let Some(key) = values.keys().min() {
            return Err(UnknownKey {
                row,
                key: excerpt(key),
            }
            .into());
        }
        rows.push(OrderedJson::List(cells));
    }
    square((Some(&names), None), &rows, latency_key, paths, latencies)
}

#[derive(Debug, thiserror::Error)]
#[error(
    "record {row} has the key `{key}`, but the first record does not; all records must have the \
     same keys"
)]
struct UnknownKey {
    row: usize,
    key: String,
}

impl FormatProblem for UnknownKey {}
