//! [`JsonProblem`]: errors in another tool's JSON.

use crate::error::FormatProblem;

/// An error in a matrix in another program's JSON format.
#[derive(Debug, thiserror::Error)]
pub enum JsonProblem {
    #[error(
        "the file is JSON, but not a matrix; supported forms: {{\"names\": […], \"delays_ns\": \
         [[…]]}}, a list of lists, {{\"from\": {{\"to\": 12}}}}, [{{\"from\": …, \"to\": …, \
         \"latency\": …}}] and NetworkX node-link graphs"
    )]
    Shape,
    #[error("the JSON file is larger than {0} MiB; save the table as CSV")]
    TooLarge(usize),
    #[error("row {row} has {found} values; expected {expected}, one for each node")]
    Row {
        row: usize,
        found: usize,
        expected: usize,
    },
    #[error("the table has {rows} rows for {nodes} nodes; give each node one row")]
    Rows { rows: usize, nodes: usize },
    #[error("record {0} is missing `from`, `to` or `latency`; each record needs all three")]
    Record(usize),
    #[error("the file has no delay from `{from}` to `{to}`; add it")]
    Missing { from: String, to: String },
    #[error(
        "node name `{name}` is too similar to `{like}`; spell both the same way, or use clearly \
         different names for different nodes"
    )]
    Alike { name: String, like: String },
    #[error("unknown kind `{0}`; write one-way or rtt")]
    Kind(String),
}

impl FormatProblem for JsonProblem {}
