//! [`SheetError`]: a table parsing error and its location.

use super::text::TextProblem;
use crate::topology::NameError;
use crate::units::UnknownUnit;
use crate::wording::OneLine;

/// An error in a table, with its location.
#[derive(Debug, thiserror::Error)]
#[error("{file}{}", OneLine(format_args!("{}: {problem}", location(*.line, *.column))))]
pub struct SheetError {
    /// The path as given, or `<stdin>`.
    pub file: String,
    /// The 1-based line number; 0 for the whole file.
    pub line: u64,
    /// The 1-based column number; 0 for the whole line.
    pub column: usize,
    pub problem: SheetProblem,
}

fn location(line: u64, column: usize) -> String {
    match (line, column) {
        (0, _) => String::new(),
        (line, 0) => format!(":{line}"),
        (line, column) => format!(":{line}: column {column}"),
    }
}

/// The cause of a [`SheetError`].
#[derive(Debug, thiserror::Error)]
pub enum SheetProblem {
    #[error(transparent)]
    Text(#[from] TextProblem),
    #[error("a quoted field continues past the end of the line; close the quotation mark")]
    OpenQuote,
    #[error(
        "`{text}` can mean {decimal} or {thousands}, and no other number of the file shows which; \
         add a first line `# decimal: point` or `# decimal: comma`"
    )]
    TwoReadings {
        text: String,
        /// The number's value if its point or comma is a decimal separator.
        decimal: String,
        /// The number's value if its point or comma is a thousands separator.
        thousands: String,
    },
    #[error("unknown decimal mark `{0}`; write point or comma")]
    UnknownMark(String),
    #[error("{0}; write a name")]
    Name(#[from] NameError),
    #[error(
        "`{name}` is like `{like}` in line {line}; write both the same way, or give different nodes different names"
    )]
    Alike {
        name: String,
        like: String,
        line: u64,
    },
    #[error("column `{column}` is not used here; remove it (known columns: {known})")]
    UnusedColumn {
        column: String,
        /// The accepted column names.
        known: String,
    },
    #[error("column `{column}` means the same as column {first}; keep one of the two")]
    ColumnTwice { column: String, first: usize },
    #[error("has no column `{0}`; add it, and name all columns in the first row")]
    MissingColumn(&'static str),
    #[error("`{unit}` in `{column}` is not a known unit; write {known} instead")]
    OddUnit {
        unit: String,
        column: String,
        known: &'static str,
    },
    #[error(
        "`{word}` in `{column}` is not known, and it may say what the numbers are; write the quantity and its unit alone, as in \
         `{example}`"
    )]
    StrangeWord {
        word: String,
        column: String,
        example: &'static str,
    },
    #[error(
        "`{column}` names a quantity other than {wanted}; give the file with {wanted}, or correct this text"
    )]
    OtherQuantity {
        column: String,
        wanted: &'static str,
    },
    #[error(
        "column {0} has no header, and its cells may change what the others mean; name the column, or remove it"
    )]
    Unnamed(usize),
    #[error(
        "column `{0}` says that the lines have different quantities; keep the lines with delays, and remove the column"
    )]
    Quantities(String),
    #[error(
        "column `{0}` has a unit for each line, which is not read; write it into the header, as in `delay_us`, or into the \
         cells, as in `250us`"
    )]
    UnitColumn(String),
    #[error(
        "a row of units is not read; write them into the header, as in `delay_ms`, or as a first line `# unit: ms`, and remove this row"
    )]
    UnitRow,
    #[error(
        "`{0}` is the error of a formula; write the name, or fix the formula and save the file again"
    )]
    FormulaError(String),
    #[error(transparent)]
    Unit(#[from] UnknownUnit),
}
