//! Errors in traces, with their location and a suggested fix.

use super::{TimeOffsetError, TimelineError};
use crate::intended::ImpairmentFileErrorKind;
use longhaul_core::sanitize::{OneLine, excerpt};
use longhaul_core::units::UnitError;
use longhaul_formats::UnknownUnit;
use longhaul_matrix::MAX_DELAY;
use longhaul_shaping::{ImpairmentError, QueueError};
use longhaul_sheet::{SheetError, SheetErrorKind};

#[derive(Debug, thiserror::Error)]
#[error("{file}{}: {}", location(*.line, *.column), OneLine(.problem))]
pub struct TraceError {
    pub file: String,
    /// One-based line number, or 0 for the whole file.
    pub line: u64,
    /// One-based column number and column name.
    pub column: Option<(usize, &'static str)>,
    pub problem: Box<TraceErrorKind>,
}

impl TraceError {
    pub(super) fn in_file(file: &str, problem: impl Into<TraceErrorKind>) -> Self {
        Self::at_line(file, 0, problem)
    }

    pub(super) fn at_line(file: &str, line: u64, problem: impl Into<TraceErrorKind>) -> Self {
        Self {
            file: file.to_owned(),
            line,
            column: None,
            problem: Box::new(problem.into()),
        }
    }

    /// Returns `true` if the selected window lies before or after the whole trace.
    pub fn is_outside_trace(&self) -> bool {
        matches!(
            *self.problem,
            TraceErrorKind::Selection(super::SelectionError::Nothing { .. })
        )
    }

    /// Returns `true` if the file lacks a time column, and thus is not a trace at all.
    pub fn is_no_trace(&self) -> bool {
        matches!(*self.problem, TraceErrorKind::NoHeader("time"))
    }

    /// Returns `true` if the trace lasts longer than a replay can.
    pub fn is_too_long(&self) -> bool {
        matches!(
            *self.problem,
            TraceErrorKind::Time(TimeOffsetError::TooLate(_))
        )
    }

    /// Returns `true` if the file has times, but does not say what changes at them.
    pub fn lacks_names(&self) -> bool {
        matches!(*self.problem, TraceErrorKind::NoHeader("from"))
    }
}

impl From<SheetError> for TraceError {
    fn from(
        SheetError {
            file,
            line,
            problem,
            ..
        }: SheetError,
    ) -> Self {
        Self::at_line(&file, line, problem)
    }
}

pub(crate) fn location(line: u64, column: Option<(usize, &'static str)>) -> String {
    match column {
        _ if line == 0 => String::new(),
        Some((number, name)) => format!(":{line}: column {number} ({name})"),
        None => format!(":{line}"),
    }
}

pub(crate) fn counting(is_clock: bool) -> &'static str {
    if is_clock {
        "is absolute"
    } else {
        "is relative to the start"
    }
}

#[derive(Debug, thiserror::Error)]
pub enum TraceErrorKind {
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
    #[error("the line is damaged")]
    Damaged,
    #[error("the line has {found} fields, but the header has {wanted}")]
    Fields { found: usize, wanted: usize },
    #[error(transparent)]
    Sheet(#[from] SheetErrorKind),
    #[error(
        "`{0}` holds round-trip times, but a trace needs one-way delays; add `--split-rtt halves` \
         to use half for each direction"
    )]
    RoundTripColumn(String),
    #[error(
        "`{0}` indicates round-trip times, but a trace needs one-way delays; add `--split-rtt halves`, or replace this \
         line with `# kind: one-way` if they are one-way"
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

    #[error(transparent)]
    Selection(#[from] super::SelectionError),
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
    /// An invalid value in a column such as `duplicate`.
    #[error(transparent)]
    Field(#[from] ImpairmentFileErrorKind),
    #[error(
        "this path also has a packet-delivery trace; leave its rate empty, or remove \
         `--rate-trace`"
    )]
    TwoRates,
    #[error("`queue` has no effect without `up` or `down`; add a rate limit with one of them")]
    QueueAlone,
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
    #[error(
        "a line can change only one link, path or node; leave `to`, `node`, `up` and `down` empty \
         when `link` is set"
    )]
    LinkAndOther,
    #[error("the lines of this trace name what they change; remove `--path` or `--link`")]
    NamedTwice,
    #[error("this line names a link but changes nothing; add a state or a value")]
    LinkUnchanged,
    #[error(
        "`state` applies only to links; name the link in a `link` column, or one of its ends under `node`"
    )]
    StateAlone,
    #[error(
        "link `{link}` already has different values for this time in line {first}; remove one of \
         the lines"
    )]
    LinkTwice { link: String, first: u64 },
    #[error(
        "the trace has no links to change; add a first line `# base: FILE` that names a file with \
         `links`, or pass that file with --base"
    )]
    NoLinks,
    #[error(transparent)]
    Timeline(#[from] TimelineError),
}
