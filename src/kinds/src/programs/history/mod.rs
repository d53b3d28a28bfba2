//! The operations that clients have recorded as JSON lines, and the checks on them. Performs no
//! I/O.

mod linearizable;
mod lost_writes;

use std::collections::BTreeMap;
use std::fmt;

use serde::Deserialize;
use serde_json::Value;

use longhaul_core::sanitize::{OneLine, excerpt, short};
use longhaul_experiment::plan::plain_text;

/// Maximum number of operations in a trial.
pub const MAX_OPERATIONS: usize = 1_000_000;
/// Maximum length of a key or value in a message.
const MAX_SHOWN_CHARS: usize = 40;

#[derive(Debug, Clone, PartialEq)]
pub struct ClientOperation {
    pub action: OperationAction,
    pub key: JsonValue,
    /// Unix times in seconds.
    pub start: f64,
    pub end: f64,
    pub outcome: Outcome,
    /// The node that the client has asked, if it says so.
    pub node: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OperationAction {
    /// The value, and its elements if it is a list.
    Read(JsonValue, Option<Vec<JsonValue>>),
    Write(JsonValue),
    /// Compare-and-set: writes `value` if the register has `expected`.
    Cas {
        expected: JsonValue,
        value: JsonValue,
    },
    /// Adds an element to a set.
    Add(JsonValue),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    Ok,
    /// The operation has certainly had no effect.
    #[serde(alias = "fail")]
    Failed,
    /// The operation may take effect at any time after its start, or never.
    #[serde(alias = "timeout")]
    Unknown,
}

/// A key or value as canonical JSON.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct JsonValue(String);

impl JsonValue {
    fn new(value: &Value) -> Self {
        match value.as_f64().filter(|_| value.is_f64()) {
            // This prints 1.0 as 1.
            Some(number) => Self(number.to_string()),
            None => Self(value.to_string()),
        }
    }

    fn is_null(&self) -> bool {
        self.0 == "null"
    }
}

impl fmt::Display for JsonValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        OneLine(short(&self.0, MAX_SHOWN_CHARS)).fmt(f)
    }
}

impl ClientOperation {
    /// Returns the value that the operation writes or adds.
    fn written(&self) -> Option<&JsonValue> {
        match &self.action {
            OperationAction::Write(value)
            | OperationAction::Add(value)
            | OperationAction::Cas { value, .. } => Some(value),
            OperationAction::Read(..) => None,
        }
    }

    fn is_acknowledged_write(&self) -> bool {
        self.outcome == Outcome::Ok && self.written().is_some()
    }

    fn is_successful_read(&self) -> bool {
        self.outcome == Outcome::Ok && self.written().is_none()
    }
}

impl fmt::Display for ClientOperation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.action {
            OperationAction::Read(..) if self.outcome != Outcome::Ok => f.write_str("read")?,
            OperationAction::Read(value, Some(elements)) if value.0.len() > MAX_SHOWN_CHARS => {
                write!(f, "read a list of {}", elements.len())?;
            }
            OperationAction::Read(value, _) => write!(f, "read {value}")?,
            OperationAction::Write(value) => write!(f, "write {value}")?,
            OperationAction::Cas { expected, value } => write!(f, "cas {expected} to {value}")?,
            OperationAction::Add(value) => write!(f, "add {value}")?,
        }
        if !self.key.is_null() {
            write!(f, " (key {})", self.key)?;
        }
        Ok(())
    }
}

#[derive(Deserialize)]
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

#[derive(Debug, thiserror::Error)]
enum HistoryLineError {
    #[error("{}", OneLine(short(&.0.to_string().replace(" at line 1 ", " at "), 160)))]
    Json(#[from] serde_json::Error),
    #[error("missing field `{0}`")]
    Missing(&'static str),
    #[error("the operation ends before it starts")]
    Backwards,
    #[error("a number is too large to be compared exactly; write it as a string")]
    Inexact,
    #[error("the history has more than {MAX_OPERATIONS} operations")]
    TooMany,
}

/// Parses a history. Blank lines and unknown fields are ignored.
pub fn parse(text: &str) -> Result<Vec<ClientOperation>, HistoryError> {
    let mut operations = Vec::new();
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    for (line, text) in (1..).zip(text.lines()) {
        if operations.len() == MAX_OPERATIONS {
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
    let line: HistoryLine = serde_json::from_str(text)?;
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
        OperationKind::Read => {
            let elements = value
                .as_array()
                .map(|list| list.iter().map(JsonValue::new).collect());
            OperationAction::Read(datum, elements)
        }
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

/// A built-in check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConsistencyCheck {
    NoLostWrites,
    Linearizable,
}

/// The reason why a history does not pass a check. Operations are given by their indices.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConsistencyViolation {
    #[error("an acknowledged write is lost")]
    Lost { writes: Vec<usize>, read: usize },
    #[error("a read returned a stale value")]
    Stale { read: usize, newer: Option<usize> },
    #[error("a read returned a value that no write can have stored by then")]
    Unwritten { read: usize },
    #[error("a cas succeeded although the register had another value")]
    WrongCas { cas: usize, newer: Option<usize> },
    #[error("the history is empty; clients must write history.jsonl into {{results}}")]
    Empty,
    #[error("the history has no acknowledged write; there is nothing to check")]
    NoWrite,
    #[error("no register was read after a write; there is nothing to check")]
    NoRead,
    #[error(
        "no read follows the last acknowledged write; read each key at the end, and retry until the read succeeds"
    )]
    NoFinalRead { write: usize },
    #[error(
        "a key is used as a set and as a register; a set takes `add`, and its reads return lists"
    )]
    NotASet { operation: usize },
    #[error("too many operations overlap to decide; use fewer clients, or more keys")]
    TooConcurrent { operation: usize },
}

impl ConsistencyViolation {
    /// Returns the operation at which the check has failed.
    pub fn offending(&self) -> Option<usize> {
        match *self {
            Self::Lost { read: index, .. }
            | Self::Stale { read: index, .. }
            | Self::Unwritten { read: index }
            | Self::WrongCas { cas: index, .. }
            | Self::NoFinalRead { write: index }
            | Self::NotASet { operation: index }
            | Self::TooConcurrent { operation: index } => Some(index),
            Self::Empty | Self::NoWrite | Self::NoRead => None,
        }
    }

    /// Returns the acknowledged writes that the offending operation has missed.
    pub fn contradicted(&self) -> &[usize] {
        match self {
            Self::Lost { writes, .. } => writes,
            Self::Stale { newer, .. } | Self::WrongCas { newer, .. } => newer.as_slice(),
            _ => &[],
        }
    }
}

/// The operations on one key, with their indices in the history.
type KeyHistory<'a> = Vec<(usize, &'a ClientOperation)>;

/// Returns `true` for the operations on a set, and `false` for those on a register.
fn is_set(operations: &KeyHistory) -> Result<bool, ConsistencyViolation> {
    let mut writes = operations.iter().filter(|(_, one)| one.written().is_some());
    let is_add = |operation: &ClientOperation| matches!(operation.action, OperationAction::Add(_));
    let is_set = writes.next().is_some_and(|(_, first)| is_add(first));
    match writes.find(|(_, other)| is_add(other) != is_set) {
        Some(&(operation, _)) => Err(ConsistencyViolation::NotASet { operation }),
        None => Ok(is_set),
    }
}

impl ConsistencyCheck {
    pub const ALL: [Self; 2] = [Self::NoLostWrites, Self::Linearizable];

    /// Checks a history. One that cannot show a violation does not pass.
    pub fn check(self, history: &[ClientOperation]) -> Result<(), ConsistencyViolation> {
        if history.is_empty() {
            return Err(ConsistencyViolation::Empty);
        }
        let mut keys: BTreeMap<&JsonValue, KeyHistory> = BTreeMap::new();
        for (index, operation) in history.iter().enumerate() {
            let operations = keys.entry(&operation.key).or_default();
            operations.push((index, operation));
        }
        let keys: Vec<KeyHistory> = keys.into_values().collect();
        match self {
            Self::NoLostWrites => lost_writes::check(&keys)?,
            Self::Linearizable => linearizable::check(&keys)?,
        }
        if history.iter().any(ClientOperation::is_acknowledged_write) {
            Ok(())
        } else {
            Err(ConsistencyViolation::NoWrite)
        }
    }
}

impl fmt::Display for ConsistencyCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoLostWrites => "noLostWrites",
            Self::Linearizable => "linearizable",
        })
    }
}

#[cfg(test)]
mod tests;
