//! [`SheetError`]: a table parsing error and its location.

use longhaul_core::sanitize::OneLine;
use longhaul_core::text_decoding::TextDecodeError;
use longhaul_core::topology::NameError;
use longhaul_core::units::UnknownUnit;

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
    pub problem: SheetErrorKind,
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
pub enum SheetErrorKind {
    #[error(transparent)]
    Text(#[from] TextDecodeError),
    #[error("a quoted field continues past the end of the line; close the quotation mark")]
    OpenQuote,
    #[error(
        "`{text}` can mean {decimal} or {thousands}, and no other number in the file shows which; \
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
    #[error("{0}; enter a valid name")]
    Name(#[from] NameError),
    #[error(
        "node name `{name}` is too similar to `{like}` in line {line}; spell both the same way, \
         or use clearly different names for different nodes"
    )]
    Alike {
        name: String,
        like: String,
        line: u64,
    },
    #[error("column `{column}` is not supported in this file; remove it (known columns: {known})")]
    UnusedColumn {
        column: String,
        /// The accepted column names.
        known: String,
    },
    #[error("column `{column}` means the same as column {first}; remove one of them")]
    ColumnTwice { column: String, first: usize },
    #[error("missing column `{0}`; add it, and name all columns in the first row")]
    MissingColumn(&'static str),
    #[error("`{unit}` in `{column}` is not a known unit; write {known} instead")]
    OddUnit {
        unit: String,
        column: String,
        known: &'static str,
    },
    #[error(
        "unknown word `{word}` in the label `{column}` may change the meaning of the values; use \
         only the quantity and its unit, such as `{example}`"
    )]
    StrangeWord {
        word: String,
        column: String,
        example: &'static str,
    },
    #[error(
        "`{column}` names a quantity other than {wanted}; use a file that contains {wanted}, or \
         correct this label"
    )]
    OtherQuantity {
        column: String,
        wanted: &'static str,
    },
    #[error(
        "column {0} has no header, and it may change the meaning of the other columns; name the \
         column, or remove it"
    )]
    Unnamed(usize),
    #[error(
        "column `{0}` suggests that the table mixes different metrics; keep only the rows with \
         delays, and remove the column"
    )]
    Quantities(String),
    #[error(
        "column `{0}` gives a unit per row, which is not supported; put the unit in the header, \
         as in `delay_us`, or in the cells, as in `250us`"
    )]
    UnitColumn(String),
    #[error(
        "a row of units is not supported; remove it, and put the units in the header, as in \
         `delay_ms`, or in a first line `# unit: ms`"
    )]
    UnitRow,
    #[error(
        "`{0}` is a spreadsheet formula error; enter the node name, or fix the formula and save \
         the file again"
    )]
    FormulaError(String),
    #[error(transparent)]
    Unit(#[from] UnknownUnit),
}
