//! [`ReadError`]: an error reading a delay file, with its location and a suggested fix.

use std::error::Error;

use super::generate::GenerateError;
pub use super::location::{Kind, Place};
use longhaul_core::sanitize::OneLine;
use longhaul_core::text_decoding::TextDecodeError;
use longhaul_core::topology::{NameError, NodeName};
use longhaul_core::units::{Delay, Rtt, UnitError};
use longhaul_core::units::{DelayUnit, UnknownUnit};
use longhaul_matrix::{MAX_DELAY, MAX_NODES, MatrixError};
use longhaul_sheet::{Row, Sheet, SheetError, SheetErrorKind};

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

impl From<SheetErrorKind> for Problem {
    fn from(problem: SheetErrorKind) -> Self {
        match problem {
            SheetErrorKind::Text(problem) => Self::Text(problem),
            SheetErrorKind::Name(problem) => Self::Name(problem),
            SheetErrorKind::Unit(problem) => Self::Unit(problem),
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
pub(crate) trait SheetErrorExt {
    fn read_error(&self, place: Place, problem: impl Into<Problem>) -> ReadError;

    /// Creates an error for the cell at `index` in `line`.
    fn field_error(&self, line: u64, index: usize, problem: impl Into<Problem>) -> ReadError;

    /// Creates an error for a row whose field count does not match the `expected` layout.
    fn width_error(&self, row: &Row, expected: &'static str) -> ReadError {
        let found = row.len();
        self.read_error(Place::Line(row.line), Problem::Fields { found, expected })
    }
}

impl SheetErrorExt for Sheet<'_> {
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
    #[error("this is a directory; specify a file in it")]
    Directory,
    #[error(transparent)]
    Text(#[from] TextDecodeError),
    #[error(transparent)]
    Sheet(SheetErrorKind),
    #[error("the file is empty; write one row of delays per node")]
    Empty,
    #[error("the file has a header but no delays; write one row of delays per node below it")]
    HeaderOnly,
    #[error(transparent)]
    Unit(#[from] UnknownUnit),
    #[error("unknown kind `{0}`; write one-way or rtt")]
    UnknownKind(String),
    #[error("`{key}` already appears in line {first}; remove one of them")]
    KeyTwice { key: &'static str, first: u64 },
    #[error("`{0}` comes after the first row of data; move it to the top of the file")]
    KeyTooLate(&'static str),
    #[error(
        "the file holds round-trip times, but a delay matrix needs one-way delays; add \
         `--split-rtt halves` to use half for each direction"
    )]
    SplitNeeded,
    #[error(
        "`{0}` indicates round-trip times, but a delay matrix needs one-way delays; add \
         `--split-rtt halves` to use half for each direction, or a first line `# kind: one-way` \
         if they are one-way"
    )]
    SaysRoundTrips(String),
    #[error(
        "the file holds one-way delays, but `--split-rtt` applies only to round-trip times; \
         remove the option, or write `# kind: rtt`"
    )]
    SplitOfOneWay,
    #[error("`{text}` contradicts the unit {first} in line {line}; correct one of them")]
    UnitsDiffer {
        text: String,
        first: DelayUnit,
        line: u64,
    },
    #[error("the file's values are in {}, but `--latency-unit` specifies {}; remove the option", .stated.plural(), .given.plural())]
    UnitOption { given: DelayUnit, stated: DelayUnit },
    #[error(
        "`{0}` could be a node name or a delay; put `0` in the first cell if this row holds \
         delays, or `node` if it holds names"
    )]
    NamesOrDelays(String),
    #[error(
        "cannot tell from the top-left cell `{0}` whether rows or columns are the receivers; add \
         a first line `# rows: receivers` or `# rows: senders`, or pass `--rows`"
    )]
    WhoSends(String),
    #[error(
        "`--rows` applies only to square tables, but this file names both ends of each path; \
         remove the option"
    )]
    NoRows,
    #[error(
        "cannot tell which columns hold the sender and the receiver; name them `from` and `to`"
    )]
    EndsUnknown,
    #[error(
        "a delay matrix cannot store column `{0}`; remove it, or drop it with `matrix convert \
         --from pairs --ignore-unsupported`"
    )]
    ListColumn(String),
    #[error(
        "the file has coordinates but no delays; compute delays from the distances with `longhaul \
         matrix generate cities`"
    )]
    Coordinates,
    #[error(
        "the file lists {given} of {all} pairs, but a matrix needs them all; add the others, or \
         let `longhaul matrix generate pairs` derive them"
    )]
    PairsMissing { given: usize, all: usize },
    #[error(transparent)]
    List(#[from] GenerateError),
    #[error("`{0}` is read as a single field; separate the delays with commas, semicolons or tabs")]
    NoSeparator(String),
    #[error("the file has more than {MAX_NODES} nodes, the limit for a delay matrix")]
    TooManyNodes,
    #[error(
        "the line has {found} fields; expected {expected}, as in line {first}; give each line one value for every node"
    )]
    Ragged {
        found: usize,
        expected: usize,
        /// Number of the line that determines the expected field count.
        first: u64,
    },
    #[error(
        "the table is not square: {rows} rows of {columns} delays; give each node one row and one \
         column"
    )]
    NotSquare { rows: usize, columns: usize },
    #[error("{0}; enter a valid name")]
    Name(#[from] NameError),
    #[error("node name `{name}` already appears in column {first}; give each node a unique name")]
    DuplicateName {
        name: NodeName,
        /// The column of the name's first occurrence.
        first: usize,
    },
    #[error(
        "found row name `{found}`, expected `{expected}`; rows must be in the same order as the \
         columns"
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
    #[error("`{0}` is negative; a {1} must be 0 or more {unit}", unit = .2.plural())]
    Negative(String, Kind, DelayUnit),
    #[error("`{0}` is not a {1}; write a number of {unit} such as 1.5, or a number and a unit such as 20ms",
        unit = .2.plural())]
    NotADelay(String, Kind, DelayUnit),
    #[error(
        "the delay from `{name}` to itself is `{text}`; the diagonal must be 0, except \
         between the regions of containers or pods (to ignore it, use \
         `matrix convert --from table` with `--split-rtt halves` or a first line `# kind: \
         one-way`)"
    )]
    Diagonal { text: String, name: NodeName },
    #[error("`{0}` exceeds the maximum {1} of {limit}; check the unit (values are read as {unit})",
        limit = limit(*.1), unit = .2.plural())]
    TooLong(String, Kind, DelayUnit),
    #[error("the line has {found} fields; expected `{expected}`")]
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
        "`{0}` is not a latitude (-90 to 90); if longitudes come first, add the header line \
         `name,longitude,latitude`"
    )]
    Swapped(String),
    #[error(
        "`{0}` is more than 180° east; if your longitudes run from 0 to 360, subtract 360 from \
         those above 180"
    )]
    FullCircle(String),
    #[error("`{name}` already appears in line {first}; remove one of them")]
    ListedTwice {
        /// The duplicated city name, address or host name.
        name: String,
        first: u64,
    },
    #[error("node `{0}` already appears above; remove one of them")]
    NodeTwice(String),
    #[error("the table has no region `{0}`; use one of its region names")]
    UnknownRegion(String),
    #[error("the file is not a valid JSON delay matrix: {0}")]
    Json(#[source] serde_json::Error),
    #[error("`delays_ns` has {rows} rows, but `names` has {names} names; give each name one row")]
    JsonRows { rows: usize, names: usize },
    #[error(
        "`delays_ns[{row}]` has {found} delays, but `names` has {names} names; give each name one \
         delay"
    )]
    JsonRow {
        /// The 0-based row index.
        row: usize,
        found: usize,
        names: usize,
    },
    #[error(
        "unit `{0}` contradicts `delays_ns`; rename that key to `delays` if the values are in \
         `{0}`, or else write \"unit\": \"ns\""
    )]
    JsonUnit(String),
    #[error("the file is {0}")]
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
