//! [`ReadError`]: an error reading a delay file, with its location and a suggested fix.

use std::error::Error;

use super::generate::GenerateError;
pub use super::place::{Kind, Place};
use longhaul_core::sheet::{Row, Sheet, SheetError, SheetProblem, TextProblem};
use longhaul_core::topology::{NameError, NodeName};
use longhaul_core::units::{Delay, Rtt, UnitError};
use longhaul_core::units::{DelayUnit, UnknownUnit};
use longhaul_core::wording::OneLine;
use longhaul_matrix::{MAX_DELAY, MAX_NODES, MatrixError};

/// An error reading a delay matrix from a file.
#[derive(Debug, thiserror::Error)]
#[error("{file}{}", OneLine(format_args!("{}: {}", .place, .problem)))]
pub struct ReadError {
    /// The path as given, or `<stdin>`.
    pub file: String,
    pub place: Place,
    pub problem: Box<Problem>,
}

impl ReadError {
    pub(super) fn new(file: &str, place: Place, problem: impl Into<Problem>) -> Self {
        Self {
            file: file.to_owned(),
            place,
            problem: Box::new(problem.into()),
        }
    }

    /// Creates an error for `line`, or for the whole file if `line` is 0.
    pub(super) fn at_line(file: &str, line: u64, problem: impl Into<Problem>) -> Self {
        let place = match line {
            0 => Place::File,
            line => Place::Line(line),
        };
        Self::new(file, place, problem)
    }
}

impl From<SheetError> for ReadError {
    fn from(error: SheetError) -> Self {
        let place = match (error.line, error.column) {
            (0, _) => Place::File,
            (line, 0) => Place::Line(line),
            (line, column) => Place::Column { line, column },
        };
        Self::new(&error.file, place, error.problem)
    }
}

impl From<SheetProblem> for Problem {
    fn from(problem: SheetProblem) -> Self {
        match problem {
            SheetProblem::Text(problem) => Self::Text(problem),
            SheetProblem::Name(problem) => Self::Name(problem),
            SheetProblem::Unit(problem) => Self::Unit(problem),
            problem => Self::Sheet(problem),
        }
    }
}

/// An error specific to one file format.
pub(crate) trait FormatProblem: Error + Send + Sync + 'static {}

impl<P: FormatProblem> From<P> for Problem {
    fn from(problem: P) -> Self {
        Self::Format(Box::new(problem))
    }
}

impl From<std::io::Error> for Problem {
    fn from(error: std::io::Error) -> Self {
        Self::Text(error.into())
    }
}

/// Extension trait for creating a [`ReadError`] that points to a position in a sheet.
pub(crate) trait SheetErrors {
    fn read_error(&self, place: Place, problem: impl Into<Problem>) -> ReadError;

    /// Creates an error for the cell at `index` in `line`.
    fn field_error(&self, line: u64, index: usize, problem: impl Into<Problem>) -> ReadError;

    /// Creates an error for a row whose field count does not match the `expected` layout.
    fn width_error(&self, row: &Row, expected: &'static str) -> ReadError {
        let found = row.len();
        self.read_error(Place::Line(row.line), Problem::Fields { found, expected })
    }
}

impl SheetErrors for Sheet<'_> {
    fn read_error(&self, place: Place, problem: impl Into<Problem>) -> ReadError {
        ReadError::new(self.file(), place, problem)
    }

    fn field_error(&self, line: u64, index: usize, problem: impl Into<Problem>) -> ReadError {
        let column = self.column(index);
        self.read_error(Place::Column { line, column }, problem)
    }
}

/// The cause of a [`ReadError`].
#[derive(Debug, thiserror::Error)]
pub enum Problem {
    #[error("is a directory; name a file in it")]
    Directory,
    #[error(transparent)]
    Text(#[from] TextProblem),
    #[error(transparent)]
    Sheet(SheetProblem),
    #[error("is empty; write one row of delays per node")]
    Empty,
    #[error("has a header but no delays; write one row of delays per node below it")]
    HeaderOnly,
    #[error(transparent)]
    Unit(#[from] UnknownUnit),
    #[error("unknown kind `{0}`; write one-way or rtt")]
    UnknownKind(String),
    #[error("`{key}` already appears in line {first}; keep one of the two")]
    KeyTwice { key: &'static str, first: u64 },
    #[error("`{0}` comes after the first row of data; move it to the top of the file")]
    KeyTooLate(&'static str),
    #[error(
        "holds round-trip times, and a delay matrix holds one-way delays; \
         add `--split-rtt halves` to give each way half of them"
    )]
    SplitNeeded,
    #[error(
        "`{0}` indicates round-trip times, but a delay matrix holds one-way delays; add `--split-rtt halves` to give each way \
         half of them, or a first line `# kind: one-way` if they are one-way"
    )]
    SaysRoundTrips(String),
    #[error(
        "holds one-way delays, and `--split-rtt` is for round-trip times; leave the option out, or write `# kind: rtt`"
    )]
    SplitOfOneWay,
    #[error("`{text}` contradicts the unit {first} of line {line}; correct one of the two")]
    UnitsDiffer {
        text: String,
        first: DelayUnit,
        line: u64,
    },
    #[error("has its numbers in {}, and `--latency-unit` says {}; leave the option out", .stated.plural(), .given.plural())]
    UnitOption { given: DelayUnit, stated: DelayUnit },
    #[error(
        "`{0}` can be the name of a node or a delay; write `0` into the first cell if this row has delays, `node` if it has names"
    )]
    NamesOrDelays(String),
    #[error(
        "the corner `{0}` does not say whether the rows or the columns are the receivers; add a first line `# rows: receivers` \
         or `# rows: senders`, or `--rows`"
    )]
    WhoSends(String),
    #[error("names both ends of each path, and `--rows` is for tables; leave the option out")]
    NoRows,
    #[error("does not say which columns are the ends of the paths; call them `from` and `to`")]
    EndsUnknown,
    #[error(
        "column `{0}` has no place in a delay matrix; remove it, or drop it with `matrix convert --from pairs \
         --ignore-unsupported`"
    )]
    ListColumn(String),
    #[error(
        "has coordinates and no delays; `longhaul matrix generate cities` makes a matrix of the distances"
    )]
    Coordinates,
    #[error(
        "is a list of {given} of {all} pairs, and a matrix needs them all; add the others, or let \
         `longhaul matrix generate pairs` derive them"
    )]
    PairsMissing { given: usize, all: usize },
    #[error(transparent)]
    List(#[from] GenerateError),
    #[error("`{0}` is one field; separate the delays by commas, semicolons or tabs")]
    NoSeparator(String),
    #[error("has more than {MAX_NODES} nodes, the limit for a delay matrix")]
    TooManyNodes,
    #[error("has {found} fields, {expected} are expected as in line {first}")]
    Ragged {
        found: usize,
        expected: usize,
        /// Number of the line that determines the expected field count.
        first: u64,
    },
    #[error(
        "is not square: {rows} rows of {columns} delays; give each node one row and one column"
    )]
    NotSquare { rows: usize, columns: usize },
    #[error("{0}; write a name")]
    Name(#[from] NameError),
    #[error(
        "node name `{name}` already appears in column {first}; give each node a name of its own"
    )]
    DuplicateName {
        name: NodeName,
        /// The column of the name's first occurrence.
        first: usize,
    },
    #[error(
        "row name `{found}` where `{expected}` is expected; rows must be in the order of the columns"
    )]
    RowOrder {
        found: String,
        /// The name of the column at the same index as the row.
        expected: NodeName,
    },
    #[error("row name `{found}` matches no column; expected `{expected}`")]
    RowName {
        found: String,
        /// The name of the column at the same index as the row.
        expected: NodeName,
    },
    #[error("the cell is empty; write the {0} in {unit}", unit = .1.plural())]
    MissingDelay(Kind, DelayUnit),
    #[error("`{0}` is not a number; write the measured {1} in {unit}", unit = .2.plural())]
    NotANumber(String, Kind, DelayUnit),
    #[error("`{0}` is infinite; a {1} is at most {limit}", limit = limit(*.1))]
    Infinite(String, Kind),
    #[error("`{0}` is negative; a {1} is 0 or more {unit}", unit = .2.plural())]
    Negative(String, Kind, DelayUnit),
    #[error("`{0}` is not a {1}; write a number of {unit} such as 1.5, or a number and a unit such as 20ms",
        unit = .2.plural())]
    NotADelay(String, Kind, DelayUnit),
    #[error(
        "`{text}` from `{name}` to itself; the diagonal must be 0 (`matrix convert --from table` drops it, given \
         `--split-rtt halves` or a first line `# kind: one-way`)"
    )]
    Diagonal { text: String, name: NodeName },
    #[error("`{0}` is a {1} over {limit}, the longest allowed; is the unit right (it is {unit})?",
        limit = limit(*.1), unit = .2.plural())]
    TooLong(String, Kind, DelayUnit),
    #[error("has {found} fields; a line is `{expected}`")]
    Fields {
        found: usize,
        expected: &'static str,
    },
    #[error("`{text}` is not a {what}; write decimal degrees from -{limit} to {limit}")]
    Coordinate {
        text: String,
        what: &'static str,
        /// The largest allowed absolute value.
        limit: u8,
    },
    #[error(
        "`{0}` is not a latitude, which is from -90 to 90; if longitudes come first, name the columns in a first line \
         `name,longitude,latitude`"
    )]
    Swapped(String),
    #[error("`{0}` is more than 180° east; subtract 360 from longitudes that go round the earth")]
    FullCircle(String),
    #[error("`{name}` already appears in line {first}; keep one of the two")]
    ListedTwice {
        /// The duplicated city name, address or host name.
        name: String,
        first: u64,
    },
    #[error("`{0}` already appears above; keep one of the two")]
    NodeTwice(String),
    #[error("`{0}` is not a region of the table; write one of its names")]
    UnknownRegion(String),
    #[error("is not a delay matrix in JSON: {0}")]
    Json(#[source] serde_json::Error),
    #[error("`delays_ns` has {rows} rows, `names` has {names} names; give each name one row")]
    JsonRows { rows: usize, names: usize },
    #[error(
        "`delays_ns[{row}]` has {found} delays, `names` has {names} names; give each name one delay"
    )]
    JsonRow {
        /// The 0-based row index.
        row: usize,
        found: usize,
        names: usize,
    },
    #[error(
        "unit `{0}` contradicts `delays_ns`; call that key `delays` if the numbers are in `{0}`, or else write \"unit\": \"ns\""
    )]
    JsonUnit(String),
    #[error("is {0}")]
    OtherFormat(&'static str),
    #[error(transparent)]
    Format(Box<dyn Error + Send + Sync>),
    #[error("`{0}` is not an IP address; write one such as 10.0.0.2 or fd00::2")]
    Address(String),
    #[error("{0}")]
    Quantity(UnitError),
    #[error(transparent)]
    Matrix(#[from] MatrixError),
}

/// Formats the largest allowed one-way delay or round trip, depending on `kind`.
pub(crate) fn limit(kind: Kind) -> String {
    match kind {
        Kind::OneWay => MAX_DELAY.to_string(),
        Kind::Rtt => max_rtt().to_string(),
    }
}

/// Returns the maximum round-trip time, twice [`MAX_DELAY`].
pub(crate) fn max_rtt() -> Rtt {
    Delay::round_trip(MAX_DELAY, MAX_DELAY)
}
