//! [`HeaderRow`]: the parsed header row of a sheet.

use super::column_header::{ColumnHeader, ColumnMeaning};
use super::error::{SheetError, SheetErrorKind};
use super::{Row, Sheet, is_missing_value, is_number};

/// The parsed header row of a sheet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeaderRow(Vec<ColumnHeader>);

impl HeaderRow {
    /// Parses a header row. Returns `None` if the row contains a value and is therefore data.
    pub fn from_row(row: &Row) -> Option<Self> {
        Self::from_cells(row.cells())
    }

    pub(crate) fn from_cells<'c>(cells: impl Iterator<Item = &'c str> + Clone) -> Option<Self> {
        if cells
            .clone()
            .any(|cell| is_number(cell) || cell.len() > 1 && is_missing_value(cell))
        {
            return None;
        }
        let columns = cells
            .zip(0..)
            .map(|(text, index)| ColumnHeader::from_header(text, index));
        Some(Self(columns.collect()))
    }

    /// Returns all columns in file order.
    pub fn all(&self) -> &[ColumnHeader] {
        &self.0
    }

    /// Returns a copy with the columns at `indices` blanked, for callers that interpret them
    /// separately.
    #[must_use]
    pub fn without(&self, indices: &[usize]) -> Self {
        let mut columns = self.0.clone();
        for index in indices {
            columns[*index] = ColumnHeader::from_header("", *index);
        }
        Self(columns)
    }

    /// Finds the column for `meaning`, preferring its canonical name over synonyms (`region` over
    /// `zone`).
    pub fn find(&self, meaning: ColumnMeaning) -> Option<&ColumnHeader> {
        let mut candidates = self.0.iter().filter(|column| column.field == Some(meaning));
        candidates
            .clone()
            .find(|column| column.text.eq_ignore_ascii_case(meaning.name()))
            .or_else(|| candidates.next())
    }

    /// Finds the column for `meaning`, or fails if it is missing.
    pub fn need(&self, meaning: ColumnMeaning) -> Result<&ColumnHeader, SheetErrorKind> {
        self.find(meaning)
            .ok_or(SheetErrorKind::MissingColumn(meaning.name()))
    }

    /// Fails if a column without a header contains anything but row numbers and empty cells.
    pub fn check_unnamed(&self, sheet: &Sheet<'_>) -> Result<(), SheetError> {
        for ColumnHeader { place, .. } in self.0.iter().filter(|column| column.text.is_empty()) {
            if let Some(row) = sheet
                .rows()
                .skip(1)
                .find(|row| !row.get(*place).is_empty() && row.get(*place).parse::<u64>().is_err())
            {
                return Err(sheet.error(row.line, SheetErrorKind::Unnamed(sheet.column(*place))));
            }
        }
        Ok(())
    }

    /// Checks that every column is in `used` and that none duplicates an earlier one. The error
    /// holds the 0-based index of the first offending column. Columns without a header, such as row
    /// numbers, are ignored.
    pub fn check(&self, used: &[ColumnMeaning]) -> Result<(), (usize, SheetErrorKind)> {
        for (index, header) in self.0.iter().enumerate() {
            let column = header.text.clone();
            if column.is_empty() {
                continue;
            }
            if header.field == Some(ColumnMeaning::Unit) {
                return Err((index, SheetErrorKind::UnitColumn(column)));
            }
            if !header.field.is_some_and(|field| used.contains(&field)) {
                let known = used
                    .iter()
                    .map(|meaning| meaning.name())
                    .collect::<Vec<_>>()
                    .join(", ");
                return Err((index, SheetErrorKind::UnusedColumn { column, known }));
            }
            if let Some(first) = self.0[..index]
                .iter()
                .position(|other| other.field == header.field)
            {
                let first = first + 1;
                return Err((index, SheetErrorKind::ColumnTwice { column, first }));
            }
        }
        Ok(())
    }
}
