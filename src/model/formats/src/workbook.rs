//! Converts one sheet of an Excel workbook to CSV text for the table readers. Numbers keep their
//! full precision and the unit shown by their number format.

#[cfg(feature = "excel")]
pub(crate) mod xlsx;

use std::io::Read;

use super::error::Problem;
#[cfg(feature = "excel")]
use xlsx::table;

/// Signature of a ZIP archive, and so of an `.xlsx` file.
const ZIP: &[u8] = b"PK\x03\x04";

/// Signature of a pre-2007 or password-protected workbook.
const OLD: &[u8] = b"\xd0\xcf\x11\xe0";

/// Number of leading bytes needed to detect a workbook.
pub(super) const HEAD_BYTES: u64 = 4;

/// Size limit of a workbook.
pub const MAX_BYTES: u64 = 64 << 20;

/// Size limit in bytes for a workbook's decompressed contents, and for the CSV text of a sheet.
pub const MAX_UNPACKED: u64 = 1 << 30;

/// Maximum number of cells in a sheet's used range, including empty ones; enough for 3,000 nodes.
pub const MAX_CELLS: u64 = 10_000_000;

#[derive(Debug, thiserror::Error)]
#[cfg_attr(not(feature = "excel"), allow(dead_code))]
pub(crate) enum WorkbookProblem {
    #[error(
        "the workbook is in Excel 97-2003 format or is password-protected; save it as .xlsx \
         without a password"
    )]
    Old,
    #[error("the file is not a readable Excel workbook ({0}); save it as .xlsx or CSV")]
    Broken(String),
    #[error("the workbook exceeds the size limit ({} MiB, {} MiB unpacked); save the sheet as CSV", MAX_BYTES >> 20, MAX_UNPACKED >> 20)]
    TooLarge,
    #[error(
        "the sheet spans {rows} rows and {columns} columns, which exceeds the limit for a table; \
         delete stray cells, or save it as CSV"
    )]
    TooManyCells { rows: u64, columns: u64 },
    #[error("the workbook has no sheet with data")]
    Empty,
    #[error("the workbook has several sheets; choose one with `--sheet NAME`: {0}")]
    Several(String),
    #[error("the workbook has no sheet `{name}`; available sheets: {sheets}")]
    Unknown { name: String, sheets: String },
    #[error(
        "cell {0} is a date or time of day; Excel converts text such as 1-2 to dates, so format the cell as a number or as text and write it again"
    )]
    Date(String),
    #[error(
        "cell {cell} has the number format `{code}`, which scales the number or chooses its unit; \
         format the cells as plain numbers and put their unit in the top-left cell"
    )]
    Format { cell: String, code: String },
    #[error(
        "the workbook has several sheets ({0}), but no sheet can be selected for this input; hide \
         the others, or save the sheet as CSV"
    )]
    NoChoice(String),
    #[error("sheet `{0}` is empty; choose another with `--sheet`")]
    EmptySheet(String),
    #[error(
        "cell {0} has a formula without a computed value; write the value instead, or recalculate \
         the workbook in Excel or LibreOffice (Ctrl+Shift+F9) and save it"
    )]
    Uncomputed(String),
    #[error(
        "the sheet has entire table rows in a single column; split them with Text to Columns, or \
         save them as a text file"
    )]
    Unsplit,
}

impl crate::error::FormatProblem for WorkbookProblem {}

/// Specifies which sheet of a workbook to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SheetChoice<'a> {
    /// Use the only non-empty sheet, preferring visible sheets to hidden ones. The user has no
    /// option to select another.
    Only,
    /// Use the sheet named by `--sheet`, or the only non-empty sheet if the option is absent.
    Option(Option<&'a str>),
}

/// Converts a workbook that starts with `head` to CSV. Returns `None` for other files.
pub(super) fn read(
    head: &[u8],
    rest: impl Read,
    choice: SheetChoice<'_>,
) -> Result<Option<String>, Problem> {
    if head.starts_with(OLD) {
        return Err(WorkbookProblem::Old.into());
    }
    if !head.starts_with(ZIP) {
        return Ok(None);
    }
    let mut bytes = head.to_vec();
    rest.take(MAX_BYTES).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_BYTES {
        return Err(WorkbookProblem::TooLarge.into());
    }
    table(&bytes, choice).map(Some)
}

#[cfg(not(feature = "excel"))]
fn table(_: &[u8], _: SheetChoice<'_>) -> Result<String, Problem> {
    Err(Problem::OtherFormat(
        "an Excel workbook; enable the Cargo feature `excel`, or save the sheet as CSV",
    ))
}

/// Formats a number so that its decimal point cannot be mistaken for a thousands separator: `1.125`
/// becomes `1.1250`.
pub(crate) fn decimal(number: f64) -> String {
    let text = number.to_string();
    match text.split_once('.') {
        Some((_, fraction)) if fraction.len() == 3 => text + "0",
        _ => text,
    }
}
