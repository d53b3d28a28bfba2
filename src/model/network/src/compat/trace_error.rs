//! Errors in traces, with their released variants.

use super::QueueError;
use crate::timeline::trace_error::{counting, location};
use crate::timeline::{self as engine, TimeOffsetError, TimelineError};
use longhaul_core::sanitize::{OneLine, excerpt};
use longhaul_core::units::{Rate, UnitError};
use longhaul_formats::UnknownUnit;
use longhaul_matrix::MAX_DELAY;
use longhaul_shaping::ImpairmentError;
use longhaul_sheet::{SheetError, SheetErrorKind};

#[derive(Debug, thiserror::Error)]
#[error("{file}{}: {}", location(*.line, *.column), OneLine(.problem))]
pub struct TraceError {
    pub file: String,
    /// One-based line number, or 0 for the whole file.
    pub line: u64,
    /// One-based column number and column name.
    pub column: Option<(usize, &'static str)>,
    pub problem: Box<TraceProblem>,
}

impl TraceError {
    /// Returns `true` if the file lacks a time column, and thus is not a trace at all.
    pub fn is_no_trace(&self) -> bool {
        matches!(*self.problem, TraceProblem::NoHeader("time"))
    }
}

impl From<SheetError> for TraceError {
    fn from(error: SheetError) -> Self {
        engine::TraceError::from(error).into()
    }
}

impl From<engine::TraceError> for TraceError {
    fn from(error: engine::TraceError) -> Self {
        Self {
            file: error.file,
            line: error.line,
            column: error.column,
            problem: Box::new((*error.problem).into()),
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum TraceProblem {
    #[error(
        "invalid line `{}` in a packet-delivery trace; expected a whole number of milliseconds \
         that is not less than the previous one",
        excerpt(.0)
    )]
    Delivery(String),
    #[error(
        "the trace has no delivery after time 0; add one line for every 1,500 bytes that the link \
         delivers"
    )]
    NoDeliveries,
    #[error("the trace has no data after the header; add lines of the form time,from,to,delay")]
    Empty,
    #[error(
        "missing column `{0}`; the first line must name the columns time,from,to,delay and \
         optionally jitter,loss,rate"
    )]
    NoHeader(&'static str),
    #[error("the line has {found} fields, but the header has {wanted}")]
    Fields { found: usize, wanted: usize },
    #[error(transparent)]
    Sheet(#[from] SheetErrorKind),
    #[error(
        "`{0}` holds round-trip times, but a trace needs one-way delays; put the delay of each \
         direction in a `delay` column"
    )]
    RoundTripColumn(String),
    #[error(
        "`{0}` indicates round-trip times, but a trace needs one-way delays; write the delay of \
         each direction, and replace this line with `# kind: one-way`"
    )]
    RoundTrips(String),
    #[error(
        "`{}` sets the unit of the time column; remove this line, and put the unit in the header, \
         as in `time_ms`",
        excerpt(.0)
    )]
    UnitOfTimes(String),
    #[error("`{}` comes after the last line of data; move it to the top of the file", excerpt(.0))]
    TooLow(String),
    #[error(transparent)]
    Time(#[from] TimeOffsetError),
    #[error("`{}` is not a time; write seconds from the start, or date and time such as 2026-11-21T10:00:00Z", excerpt(.0))]
    Clock(String),
    #[error(
        "this timestamp {}, but the one in line {first} {}; use the same format for all timestamps",
        counting(*.is_clock), counting(!is_clock)
    )]
    TwoClocks {
        first: u64,
        /// True if this line's timestamp is absolute while the one in line `first` is relative.
        is_clock: bool,
    },
    #[error("timestamp `{time}` is before the start at `{start}`")]
    BeforeStart { time: String, start: String },
    #[error(transparent)]
    Unit(#[from] UnknownUnit),
    #[error(
        "`{0}` is not a duration; write a number in the unit of the column, or a number and a unit such as 20ms"
    )]
    Duration(String),
    #[error("`{0}` is not a delay; remove the line to keep the path's previous values")]
    NoValue(String),
    #[error("`{0}` is negative; a packet cannot arrive before it is sent")]
    Negative(String),
    #[error("`{0}` exceeds the maximum path delay of {MAX_DELAY}")]
    TooLong(String),
    #[error(transparent)]
    Quantity(#[from] UnitError),
    #[error(transparent)]
    Impairment(#[from] ImpairmentError),
    #[error(
        "this line is invalid together with the trace's base network: {0}; change this line or \
         the base, or add a column that overrides the value"
    )]
    WithBase(ImpairmentError),
    #[error(transparent)]
    Queue(#[from] QueueError),
    #[error("`queue` has no effect without `up` or `down`; add a rate limit with one of them")]
    QueueAlone,
    #[error("a downlink rate of {0} is below the minimum of 8kbit; use a higher rate")]
    SlowDownlink(Rate),
    #[error(
        "to set a node's uplink or downlink, a trace needs the column `node` together with `up`, \
         `down` or `queue`; add the missing column"
    )]
    LinkColumns,
    #[error(
        "this line has values for both a path and a node; write from,to,delay on one line, and \
         node,up,down on another"
    )]
    PathAndNode,
    #[error(
        "node `{node}` already has different values for this time in line {first}; remove one of \
         the lines"
    )]
    NodeTwice { node: String, first: u64 },
    #[error("the path from `{0}` to itself cannot be impaired")]
    Itself(String),
    #[error(
        "the path from `{from}` to `{to}` already has a different value for this time in line \
         {first}; remove one of the lines"
    )]
    Twice {
        from: String,
        to: String,
        first: u64,
    },
    #[error("there is no node `{name}`; known nodes: {nodes}")]
    UnknownNode { name: String, nodes: String },
    #[error(transparent)]
    Timeline(#[from] TimelineError),
}

impl From<engine::TraceErrorKind> for TraceProblem {
    fn from(problem: engine::TraceErrorKind) -> Self {
        use engine::TraceErrorKind as Engine;

        match problem {
            Engine::Delivery(value) => Self::Delivery(value),
            Engine::NoDeliveries => Self::NoDeliveries,
            Engine::Empty => Self::Empty,
            Engine::NoHeader(value) => Self::NoHeader(value),
            Engine::Fields { found, wanted } => Self::Fields { found, wanted },
            Engine::Sheet(value) => Self::Sheet(value),
            Engine::RoundTripColumn(value) => Self::RoundTripColumn(value),
            Engine::RoundTrips(value) => Self::RoundTrips(value),
            Engine::UnitOfTimes(value) => Self::UnitOfTimes(value),
            Engine::TooLow(value) => Self::TooLow(value),
            Engine::Time(value) => Self::Time(value),
            Engine::Clock(value) => Self::Clock(value),
            Engine::TwoClocks { first, is_clock } => Self::TwoClocks { first, is_clock },
            Engine::BeforeStart { time, start } => Self::BeforeStart { time, start },
            Engine::Unit(value) => Self::Unit(value),
            Engine::Duration(value) => Self::Duration(value),
            Engine::Negative(value) => Self::Negative(value),
            Engine::TooLong(value) => Self::TooLong(value),
            Engine::Quantity(value) => Self::Quantity(value),
            Engine::Impairment(value) => Self::Impairment(value),
            Engine::WithBase(value) => Self::WithBase(value),
            Engine::QueueAlone => Self::QueueAlone,
            Engine::LinkColumns => Self::LinkColumns,
            Engine::PathAndNode => Self::PathAndNode,
            Engine::NodeTwice { node, first } => Self::NodeTwice { node, first },
            Engine::Itself(value) => Self::Itself(value),
            Engine::Twice { from, to, first } => Self::Twice { from, to, first },
            Engine::UnknownNode { name, nodes } => Self::UnknownNode { name, nodes },
            Engine::Timeline(value) => Self::Timeline(value),
            // `Queue` is the only released variant that can carry any message.
            other => Self::Queue(QueueError(other.to_string())),
        }
    }
}
