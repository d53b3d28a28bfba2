//! The operations that clients have recorded as JSON lines, and the checks on them. Performs no
//! I/O.

mod final_reads;
mod linearizable;
mod lost_writes;
mod order;
mod parse;
mod step_set;
mod unique_values;
mod verdict;

use std::collections::BTreeMap;
use std::fmt;

use longhaul_experiment::program_failure::FailureKind;
use serde::Deserialize;
use serde_json::Value;

pub use self::parse::{HistoryError, parse};
pub(super) use self::verdict::FaultPeriod;
pub use self::verdict::InvalidHistory;
pub use self::verdict::{History, HistoryVerdict};
use longhaul_core::sanitize::{OneLine, short};

/// Maximum number of operations in a trial.
pub const MAX_OPERATIONS: usize = 1_000_000;
/// Maximum size of all histories of a trial.
pub const MAX_BYTES: u64 = 256_000_000;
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
    /// The client, whose operations follow each other even if their times are equal.
    pub client: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OperationAction {
    /// The value, and its length if it is a list.
    Read(JsonValue, Option<usize>),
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
    #[serde(alias = "timeout", alias = "info")]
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

    /// Returns the elements of a list, which are not stored as they would take much more memory.
    fn elements(&self) -> Option<Vec<Self>> {
        let list: Option<Vec<Value>> = longhaul_core::json::from_str(&self.0).ok()?;
        Some(list.iter().flatten().map(Self::new).collect())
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

    const fn is_add(&self) -> bool {
        matches!(self.action, OperationAction::Add(_))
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
            OperationAction::Read(value, Some(length)) if value.0.len() > MAX_SHOWN_CHARS => {
                write!(f, "read a list of {length}")?;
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
    #[error("a read returned the value of a write that had failed")]
    FailedPresent { read: usize, writes: Vec<usize> },
    #[error("a read has an element more often than it was added")]
    Duplicate { read: usize, writes: Vec<usize> },
    #[error("an element that had been read is lost")]
    Vanished {
        read: usize,
        earlier_reads: Vec<usize>,
    },
    #[error("the system did not recover")]
    NotRecovered { operation: usize },
    #[error(
        "no operation succeeded after the last fault; end the faults earlier, or let the clients run longer"
    )]
    NoRecoveryShown,
    #[error(
        "the result depends on operations with equal times; record finer times, and the `client` of each operation"
    )]
    EqualTimes { operation: usize },
    #[error(
        "the last read of a node lacks writes, but others were still writing; read from every node at the end"
    )]
    EarlyLastRead { read: usize },
    #[error("a node was not read after the last write; retry its last read until it succeeds")]
    FailedLastRead { read: usize },
    #[error("a cas succeeded although the register had another value")]
    WrongCas { cas: usize, newer: Option<usize> },
    #[error("the history is empty")]
    Empty,
    #[error("the history has no acknowledged write; there is nothing to check")]
    NoWrite,
    #[error("no add was acknowledged; there is nothing to check in the sets")]
    NoAdd,
    #[error("no register was read after an acknowledged write; there is nothing to check")]
    NoRead,
    #[error(
        "no read follows the last acknowledged write; read each key at the end, and retry until the read succeeds"
    )]
    NoFinalRead { write: usize },
    #[error(
        "a key is used as a set and as a register; a set takes `add`, and its reads return lists"
    )]
    NotASet { operation: usize },
    #[error("too many operations overlap to decide; write unique values, or use more keys")]
    TooConcurrent { operation: usize },
}

impl ConsistencyViolation {
    /// Returns `true` if the history shows neither that the system is right nor that it is wrong.
    pub const fn is_undecided(&self) -> bool {
        matches!(
            self,
            Self::TooConcurrent { .. }
                | Self::EqualTimes { .. }
                | Self::EarlyLastRead { .. }
                | Self::FailedLastRead { .. }
                | Self::NoRecoveryShown
        )
    }

    /// A history that lacks evidence shows a fault of the test, not of the system.
    const fn failure_kind(&self) -> FailureKind {
        match self.rank() {
            0 | 1 => FailureKind::Violation,
            2 => FailureKind::Setup,
            _ => FailureKind::Undecided,
        }
    }

    /// Orders findings: proof of a bug, an outage, missing evidence, and then doubt.
    const fn rank(&self) -> u8 {
        match self {
            Self::NotRecovered { .. } => 1,
            Self::Empty | Self::NoWrite | Self::NoAdd | Self::NoRead | Self::NoFinalRead { .. } => {
                2
            }
            _ if self.is_undecided() => 3,
            _ => 0,
        }
    }

    /// Returns the operation at which the check has failed.
    pub fn offending(&self) -> Option<usize> {
        match *self {
            Self::Lost { read: index, .. }
            | Self::Stale { read: index, .. }
            | Self::Unwritten { read: index }
            | Self::FailedPresent { read: index, .. }
            | Self::Duplicate { read: index, .. }
            | Self::Vanished { read: index, .. }
            | Self::NotRecovered { operation: index }
            | Self::EqualTimes { operation: index }
            | Self::EarlyLastRead { read: index }
            | Self::FailedLastRead { read: index }
            | Self::WrongCas { cas: index, .. }
            | Self::NoFinalRead { write: index }
            | Self::NotASet { operation: index }
            | Self::TooConcurrent { operation: index } => Some(index),
            Self::Empty | Self::NoWrite | Self::NoAdd | Self::NoRead | Self::NoRecoveryShown => {
                None
            }
        }
    }

    /// Returns the operations that the offending one contradicts.
    pub fn contradicted(&self) -> &[usize] {
        match self {
            Self::Lost { writes, .. }
            | Self::FailedPresent { writes, .. }
            | Self::Duplicate { writes, .. } => writes,
            Self::Vanished { earlier_reads, .. } => earlier_reads,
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
    let is_set = writes.next().is_some_and(|(_, first)| first.is_add());
    match writes.find(|(_, other)| other.is_add() != is_set) {
        Some(&(operation, _)) => Err(ConsistencyViolation::NotASet { operation }),
        None => Ok(is_set),
    }
}

impl ConsistencyCheck {
    pub const ALL: [Self; 2] = [Self::NoLostWrites, Self::Linearizable];

    /// Returns all findings, the gravest first. A history that cannot show a violation has one too.
    pub fn findings(self, history: &[ClientOperation]) -> Vec<ConsistencyViolation> {
        if history.is_empty() {
            return vec![ConsistencyViolation::Empty];
        }
        let mut keys: BTreeMap<&JsonValue, KeyHistory> = BTreeMap::new();
        for (index, operation) in history.iter().enumerate() {
            keys.entry(&operation.key)
                .or_default()
                .push((index, operation));
        }
        let keys: Vec<KeyHistory> = keys.into_values().collect();
        let has_write = history.iter().any(ClientOperation::is_acknowledged_write);
        let mut findings = Vec::from_iter((!has_write).then_some(ConsistencyViolation::NoWrite));
        findings.extend(match self {
            Self::NoLostWrites => lost_writes::check(&keys),
            Self::Linearizable => linearizable::check(&keys),
        });
        findings.sort_by_key(ConsistencyViolation::rank);
        findings
    }

    /// Returns the gravest finding as an error.
    pub fn check(self, history: &[ClientOperation]) -> Result<(), ConsistencyViolation> {
        self.findings(history)
            .into_iter()
            .next()
            .map_or(Ok(()), Err)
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
