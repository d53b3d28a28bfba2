//! [`JsonProblem`]: errors in another tool's JSON.

use crate::error::FormatProblem;

/// An error in a matrix in another program's JSON format.
#[derive(Debug, thiserror::Error)]
pub enum JsonProblem {
    #[error(
        "is JSON, but not a matrix; supported forms: {{\"names\": […], \"delays_ns\": [[…]]}}, a list of lists, \
         {{\"from\": {{\"to\": 12}}}}, [{{\"from\": …, \"to\": …, \"latency\": …}}] and node-link graphs of NetworkX"
    )]
    Shape,
    #[error("is JSON of more than {0} MiB; save the table as CSV")]
    TooLarge(usize),
    #[error("row {row} has {found} values, {expected} are expected: one for each node")]
    Row {
        row: usize,
        found: usize,
        expected: usize,
    },
    #[error("has {rows} rows for {nodes} nodes; give each node one row")]
    Rows { rows: usize, nodes: usize },
    #[error("record {0} has no `from`, `to` or `latency`; give it all three")]
    Record(usize),
    #[error("has no delay from `{from}` to `{to}`; add it")]
    Missing { from: String, to: String },
    #[error(
        "node `{name}` is like `{like}`; write both the same way, or give different nodes different names"
    )]
    Alike { name: String, like: String },
    #[error("unknown kind `{0}`; write one-way or rtt")]
    Kind(String),
}

impl FormatProblem for JsonProblem {}
