//! Lenient parser for user-supplied tables, shared by all list and matrix readers. Performs no I/O.
//!
//! A [`Sheet`] is parsed from bytes. It holds the notes above and below the table and the rows
//! between them, without empty rows and columns. [`NumberFormatDetector`] parses its cells,
//! [`HeaderRow`] its header, and a [`NodeNameIndex`] collects its nodes.
//!
//! ```
//! use longhaul_sheet::{HeaderRow, ColumnMeaning, Sheet};
//! use longhaul_core::units::DelayUnit;
//!
//! let sheet = Sheet::parse("paths.csv", b"Our sites;;\nto;from;delay (us)\nparis;oslo;1.250\noslo;paris;12,5\n")?;
//! let mut rows = sheet.rows();
//! let header = rows.next().and_then(|row| HeaderRow::from_row(&row)).expect("a header");
//! let (from, delay) = (header.need(ColumnMeaning::From)?.place, header.need(ColumnMeaning::Delay)?);
//! let first = rows.next().expect("a row");
//! assert_eq!((first.line, first.get(from), delay.delay_unit()?), (3, "oslo", Some(DelayUnit::Us)));
//! assert_eq!(sheet.numbers().plain(first.get(delay.place))?.as_deref(), Some("1250"));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod column_header;
mod comment_lines;
mod directives;
mod error;
mod header_keywords;
mod header_row;
mod node_names;
mod number_format;
mod row_reader;
mod separator;
mod square_detection;
mod table_bounds;
mod words;

pub use column_header::{ColumnHeader, ColumnMeaning};
pub use comment_lines::is_formula_error;
pub use directives::{DirectiveKey, SheetNote, rows_by_corner, stated_unit};
pub use error::{SheetError, SheetErrorKind};
pub use header_keywords::{DelayKind, way_of};
pub use header_row::HeaderRow;
pub use node_names::{NodeNameIndex, node_name};
pub use number_format::{DecimalMark, NumberFormatDetector, is_missing_value, is_number};
pub use row_reader::{Row, Rows};
pub use table_bounds::Sheet;

use std::borrow::Cow;

use longhaul_core::topology::is_invisible;

/// Returns `true` if a character is blank or invisible.
fn is_blank(c: char) -> bool {
    c.is_whitespace() || is_invisible(c)
}

/// Quotes `text` as a CSV cell if it contains a possible separator, quote or comment character.
pub fn quoted(text: &str) -> Cow<'_, str> {
    if text.contains([',', ';', '"', '#', '|', '\t']) {
        Cow::Owned(format!("\"{}\"", text.replace('"', "\"\"")))
    } else {
        Cow::Borrowed(text)
    }
}

/// Trims whitespace from a cell, including no-break and zero-width spaces.
pub fn trimmed(cell: &str) -> &str {
    cell.trim_matches(is_blank)
}
