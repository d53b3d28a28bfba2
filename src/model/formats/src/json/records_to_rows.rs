//! Converts JSON records to table rows, so that they are interpreted exactly like CSV.

use std::collections::HashMap;

use super::ordered_value::OrderedJson;
use super::parse_values;
use crate::error::{FormatProblem, Place, Problem, ReadError};
use crate::json_detection::is_json;
use crate::workbook::decimal;
use longhaul_core::units::{DeclaredUnit, DelayUnit};
use longhaul_sheet::{ColumnHeader, ColumnMeaning, Sheet, SheetNote, is_number};

/// Maximum number of distinct keys across all records. Each key adds a cell to every row.
pub const MAX_KEYS: usize = 256;

#[derive(Debug, thiserror::Error)]
enum JsonRecordError {
    #[error("the records have more than {MAX_KEYS} different keys; remove the unused ones")]
    TooManyKeys,
    #[error("the file is JSON, but not a list of records; expected one object per table row")]
    NoRecords,
    #[error("record {number}{key}: {problem}")]
    In {
        number: u64,
        key: String,
        problem: Problem,
    },
}

impl FormatProblem for JsonRecordError {}

/// Reads a list of records, or JSON Lines, as a table. Returns `None` if the text is not JSON. Line
/// `n + 1` of the table is record `n`.
pub fn parse_records(file: &str, text: &str) -> Result<Option<Sheet<'static>>, ReadError> {
    if !is_json(text) {
        return Ok(None);
    }
    let json = parse_values(text).map_err(|error| {
        let problem = SyntaxError(error);
        ReadError::new(file, Place::Line(problem.0.line() as u64), problem)
    })?;
    let mut records = Vec::new();
    let mut pending = vec![&json];
    while let Some(value) = pending.pop() {
        match value {
            OrderedJson::List(values) => pending.extend(values.iter().rev()),
            OrderedJson::Object(_) => records.push(value),
            _ => {
                return Err(ReadError::new(
                    file,
                    Place::File,
                    JsonRecordError::NoRecords,
                ));
            }
        }
    }
    to_sheet(file, records, Vec::new(), DelayUnit::default()).map(Some)
}

#[derive(Debug, thiserror::Error)]
#[error("invalid JSON: {0}")]
struct SyntaxError(serde_json::Error);

impl FormatProblem for SyntaxError {}

/// Builds a table with one column per key. `unit` applies to delays whose key has no unit.
pub(super) fn to_sheet<'j>(
    file: &str,
    records: impl IntoIterator<Item = &'j OrderedJson>,
    notes: Vec<SheetNote>,
    unit: DelayUnit,
) -> Result<Sheet<'static>, ReadError> {
    let mut keys = ColumnKeys::default();
    let mut rows = String::new();
    for record in records {
        let mut cells = Vec::new();
        for (key, value) in record.entries() {
            let (index, own_unit) = keys
                .column_for(key, record)
                .map_err(|problem| ReadError::new(file, Place::File, problem))?;
            let mut text = cell_text(value);
            if own_unit != keys.columns[index].unit && is_bare_number(&text) {
                text += &own_unit
                    .and_then(DeclaredUnit::time)
                    .unwrap_or(unit)
                    .to_string();
            }
            if cells.len() <= index {
                cells.resize(index + 1, String::new());
            }
            cells[index] = text;
        }
        push_row(&mut rows, cells.iter().map(String::as_str));
    }
    let mut text = String::new();
    push_row(&mut text, keys.headers.iter().copied());
    text.push_str(&rows);
    Ok(Sheet::exact(file, text, keys.headers.len(), notes))
}

/// Translates an error's location from table lines to record numbers.
pub(super) fn locate(error: ReadError, sheet: &Sheet<'_>) -> ReadError {
    let (line, column) = match error.place {
        Place::Line(line) => (line, None),
        Place::Column { line, column } => (line, Some(column)),
        _ => return error,
    };
    let problem = match *error.problem {
        // JSON cannot have a `# kind:` line, so do not suggest one.
        Problem::SaysRoundTrips(_) => Problem::SplitNeeded,
        problem if line < 2 => problem,
        problem => {
            let key = column
                .zip(sheet.rows().next())
                .map(|(column, header)| format!(", `{}`", header.get(column - 1)));
            let problem = JsonRecordError::In {
                number: line - 1,
                key: key.unwrap_or_default(),
                problem,
            };
            problem.into()
        }
    };
    ReadError::new(&error.file, Place::File, problem)
}

/// The table's columns, in order of first appearance.
#[derive(Default)]
struct ColumnKeys<'j> {
    headers: Vec<&'j str>,
    columns: Vec<ColumnHeader>,
    /// The column index and unit of each key.
    known: HashMap<&'j str, (usize, Option<DeclaredUnit>)>,
}

impl<'j> ColumnKeys<'j> {
    /// Returns the column index and unit for `key`. Records may use different keys for the same
    /// endpoint or delay field, so a new key shares the column of its synonym, unless one record
    /// has both keys.
    fn column_for(
        &mut self,
        key: &'j str,
        record: &OrderedJson,
    ) -> Result<(usize, Option<DeclaredUnit>), JsonRecordError> {
        let keys = record.entries().iter().map(|(key, _)| key.as_str());
        if let Some((index, unit)) = self.known.get(key).copied() {
            let header = self.headers[index];
            if header == key || keys.clone().all(|other| other != header) {
                return Ok((index, unit));
            }
        }
        if self.known.len().max(self.headers.len()) == MAX_KEYS {
            return Err(JsonRecordError::TooManyKeys);
        }
        let column = ColumnHeader::from_header(key, self.columns.len());
        let synonym = self.columns.iter().find(|other| {
            is_synonym(&column, other) && keys.clone().all(|key| key != self.headers[other.place])
        });
        let found = (synonym.unwrap_or(&column).place, column.unit);
        if synonym.is_none() {
            self.headers.push(key);
            self.columns.push(column);
        }
        self.known.insert(key, found);
        Ok(found)
    }
}

fn is_synonym(a: &ColumnHeader, other: &ColumnHeader) -> bool {
    a.field == other.field
        && match a.field {
            Some(ColumnMeaning::From | ColumnMeaning::To) => a.naming() == other.naming(),
            Some(ColumnMeaning::Delay | ColumnMeaning::Rtt) => [a, other]
                .iter()
                .all(|column| column.mentions_delays() && column.delay_unit().is_ok()),
            _ => false,
        }
}

fn is_bare_number(text: &str) -> bool {
    is_number(text) && text.ends_with(|c: char| c.is_ascii_digit())
}

fn cell_text(value: &OrderedJson) -> String {
    match value {
        OrderedJson::Null => String::new(),
        OrderedJson::Bool(truth) => truth.to_string(),
        OrderedJson::List(_) => "[…]".to_owned(),
        OrderedJson::Object(_) => "{…}".to_owned(),
        OrderedJson::Number(number) => decimal(*number),
        OrderedJson::Text(text) => text.clone(),
    }
}

fn push_row<'c>(text: &mut String, cells: impl Iterator<Item = &'c str>) {
    for (index, cell) in cells.enumerate() {
        if index > 0 {
            text.push(',');
        }
        if !cell.is_empty() {
            // A line break within a cell would shift the record numbers.
            let cell = cell.replace(['\n', '\r'], " ").replace('"', "\"\"");
            text.extend(["\"", &cell, "\""]);
        }
    }
    text.push('\n');
}
