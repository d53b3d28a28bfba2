//! Table rows for the faults of a trial, and for the clients' operations in a failed one.

use serde::{Deserialize, Serialize};

use crate::plan::FixedFault;
use crate::result_table::{FixedDecimals, TableRow};

/// Name of a failed trial's file with its [`SampledFaults`].
pub(crate) const DRAWN: &str = "drawn.json";

/// The line of the timeline's log from which all times of a trial count.
pub const CLOCK_STARTS: &str = "the clock of the trial starts";

/// The evidence of a trial whose history has passed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperationCounts {
    pub ok: usize,
    pub failed: usize,
    pub unknown: usize,
    /// The successful operations that started after the last fault.
    pub ok_after_faults: usize,
}

impl TableRow for OperationCounts {
    const TABLE: &'static str = "outcomes";
}

impl std::fmt::Display for OperationCounts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{} ok, {} failed, {} unknown",
            self.ok, self.failed, self.unknown
        )
    }
}

/// A fault on one node. Times are counted from the start of the load.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct FaultRow {
    /// The rows of one fault share this number.
    pub fault: usize,
    /// The kind in the singular, such as `partition`.
    pub kind: String,
    pub node: String,
    pub what: String,
    #[serde(with = "FixedDecimals::<3>")]
    pub from_s: f64,
    #[serde(with = "FixedDecimals::<3>")]
    pub until_s: f64,
    /// The packets that the fault dropped. Each count is empty unless it was taken.
    #[serde(default)]
    pub packets: Option<u64>,
    /// The programs whose state or clock it changed.
    #[serde(default)]
    pub programs: Option<u64>,
    /// The files that were written since the last power loss, or the start of the load.
    #[serde(default)]
    pub files: Option<u64>,
}

impl TableRow for FaultRow {
    const TABLE: &'static str = "faults";
}

impl FaultRow {
    pub(crate) fn is_unmeasured(&self) -> bool {
        self.packets.or(self.programs).or(self.files).is_none()
    }

    /// Returns `true` if the counts show that the fault affected nothing on this node.
    pub(crate) fn is_ineffective(&self) -> bool {
        self.packets.max(self.programs).max(self.files) == Some(0)
    }
}

/// A program that `restart: on-failure` has started again.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestartRow {
    pub program: String,
    pub node: String,
    pub restarts: usize,
    pub last_code: i32,
}

impl TableRow for RestartRow {
    const TABLE: &'static str = "restarts";
}

/// An operation of a client, or the end of a program.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct OperationRow {
    pub node: String,
    pub what: String,
    #[serde(with = "FixedDecimals::<6>")]
    pub from_s: f64,
    #[serde(with = "FixedDecimals::<6>")]
    pub until_s: f64,
    pub mark: OperationOutcome,
}

impl TableRow for OperationRow {
    const TABLE: &'static str = "operations";
}

/// The outcome of an operation, or its part in a failure.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum OperationOutcome {
    #[default]
    Ok,
    Failed,
    Unknown,
    Contradicted,
    Offending,
}

/// The faults that a trial has drawn from its seed.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct SampledFaults {
    pub faults: Vec<FixedFault>,
    /// Those that began, with the nodes that their roles stood for.
    pub resolved: Vec<FixedFault>,
}
