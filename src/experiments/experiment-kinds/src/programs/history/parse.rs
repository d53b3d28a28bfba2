//! Parses the lines of a history. Performs no I/O.

mod clojure_literals;
mod jepsen;
mod jepsen_syntax;

use serde::Deserialize;
use serde_json::Value;

use super::{ClientOperation, JsonValue, MAX_OPERATIONS, OperationAction, Outcome};
use longhaul_core::sanitize::{OneLine, excerpt, short};
use longhaul_experiment::plan::plain_text;

/// Maximum length of a line, whose value takes many times as much memory while it is parsed.
const MAX_LINE_BYTES: usize = 16_000_000;

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum OperationKind {
    Read,
    Write,
    Cas,
    Add,
}

#[derive(Deserialize)]
struct HistoryLine {
    op: OperationKind,
    #[serde(default)]
    key: Value,
    #[serde(default, deserialize_with = "present")]
    value: Option<Value>,
    #[serde(default, deserialize_with = "present")]
    expected: Option<Value>,
    start: f64,
    end: Option<f64>,
    outcome: Outcome,
    node: Option<Value>,
    client: Option<Value>,
    /// Jepsen's name for the client.
    process: Option<Value>,
}

/// Tells `null` from an absent field.
fn present<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(deserializer).map(Some)
}

#[derive(Debug, thiserror::Error)]
#[error("line {line}: {problem}")]
pub struct HistoryError {
    pub line: usize,
    problem: HistoryLineError,
}

impl HistoryError {
    /// Returns `true` if the file may have another format altogether.
    pub const fn suggests_other_format(&self) -> bool {
        self.line == 1 && !matches!(self.problem, HistoryLineError::Jepsen(_))
    }
}

#[derive(Debug, thiserror::Error)]
enum HistoryLineError {
    #[error("{}", OneLine(short(&.0.to_string().replace(" at line 1 ", " at "), 160)))]
    Json(#[from] serde_json::Error),
    #[error("missing field `{0}`; add it to this operation, or rename the field that holds it")]
    Missing(&'static str),
    #[error("the operation ends before it starts; `end` is a time like `start`, not a duration")]
    Backwards,
    #[error("a number is too large to be compared exactly; write it as a string")]
    Inexact,
    #[error("the history has more than {MAX_OPERATIONS} operations")]
    TooMany,
    #[error("the line has more than {MAX_LINE_BYTES} bytes; spread the elements over more keys")]
    TooLong,
    #[error("invalid Jepsen event: {0}")]
    Jepsen(#[from] jepsen::JepsenError),
}

/// Parses a history, which may be Jepsen's. Blank lines and unknown fields are ignored.
pub fn parse(text: &str) -> Result<Vec<ClientOperation>, HistoryError> {
    let mut operations = Vec::new();
    if let Some(events) = jepsen_syntax::EventReader::detect(text) {
        return jepsen::operations(events);
    }
    for (line, text) in (1..).zip(text.lines()) {
        if operations.len() == MAX_OPERATIONS && !text.trim().is_empty() {
            let problem = HistoryLineError::TooMany;
            return Err(HistoryError { line, problem });
        }
        if !text.trim().is_empty() {
            operations.push(parse_line(text).map_err(|problem| HistoryError { line, problem })?);
        }
    }
    Ok(operations)
}

fn parse_line(text: &str) -> Result<ClientOperation, HistoryLineError> {
    if text.len() > MAX_LINE_BYTES {
        return Err(HistoryLineError::TooLong);
    }
    operation(serde_json::from_str(text)?)
}

fn operation(line: HistoryLine) -> Result<ClientOperation, HistoryLineError> {
    let values = line.value.iter().chain(&line.expected);
    if values.chain([&line.key]).any(is_inexact) {
        return Err(HistoryLineError::Inexact);
    }
    let is_ok = line.outcome == Outcome::Ok;
    let value = match (&line.op, line.value) {
        (OperationKind::Read, None) if !is_ok => Value::Null,
        (_, value) => value.ok_or(HistoryLineError::Missing("value"))?,
    };
    let end = line
        .end
        .or((!is_ok).then_some(line.start))
        .ok_or(HistoryLineError::Missing("end"))?;
    if end < line.start {
        return Err(HistoryLineError::Backwards);
    }
    let datum = JsonValue::new(&value);
    let action = match line.op {
        OperationKind::Read => OperationAction::Read(datum, value.as_array().map(Vec::len)),
        OperationKind::Write => OperationAction::Write(datum),
        OperationKind::Add => OperationAction::Add(datum),
        OperationKind::Cas => OperationAction::Cas {
            expected: JsonValue::new(&line.expected.ok_or(HistoryLineError::Missing("expected"))?),
            value: datum,
        },
    };
    Ok(ClientOperation {
        action,
        key: JsonValue::new(&line.key),
        start: line.start,
        end,
        outcome: line.outcome,
        client: line.client.or(line.process).as_ref().map(plain_text),
        node: line.node.as_ref().map(|node| excerpt(&plain_text(node))),
    })
}

/// Returns `true` if a value has an integer that was rounded because it needs more than 64 bits.
fn is_inexact(value: &Value) -> bool {
    const LIMIT: f64 = 9e18;
    match value {
        Value::Array(entries) => entries.iter().any(is_inexact),
        Value::Object(fields) => fields.values().any(is_inexact),
        _ => value.is_f64() && value.as_f64().is_some_and(|number| number.abs() > LIMIT),
    }
}
