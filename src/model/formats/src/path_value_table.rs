//! [`Grid`]: a per-path table of jitter, loss or rate, laid out like a delay matrix.

use crate::error::SheetErrorExt;
use std::fmt;
use std::str::FromStr;

use super::csv::matrix_builder::{check_row_name, column_names};
use super::csv::name_layout::NameLayout;
use super::csv::normalize::arrange;
use super::csv::orientation::Orientation;
use super::error::{Place, Problem, ReadError};
use super::read_options::RowEnds;
use longhaul_core::sanitize::excerpt;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::{DeclaredUnit, Probability, Rate, Span, UnitError, scaled_decimal};
use longhaul_matrix::{MAX_NODES, MatrixError};
use longhaul_sheet::{
    ColumnHeader, ColumnMeaning, DirectiveKey, NumberFormatDetector, Row, Sheet, SheetErrorKind,
    SheetNote, stated_unit,
};

/// Value of a cell of a [`Grid`].
pub trait Quantity: Sized + Copy + PartialEq + FromStr<Err = UnitError> + fmt::Display {
    /// The quantity, as named in table headers, that values of this type represent.
    const FIELD: ColumnMeaning;

    /// Parses a bare number in the file's `unit`. Returns `None` if it is invalid or needs a unit.
    fn plain(text: &str, unit: Option<DeclaredUnit>) -> Option<Self>;
}

impl Quantity for Span {
    const FIELD: ColumnMeaning = ColumnMeaning::Jitter;

    fn plain(text: &str, unit: Option<DeclaredUnit>) -> Option<Self> {
        let unit = unit.and_then(DeclaredUnit::time).unwrap_or_default();
        let ns = scaled_decimal(text, unit.nanos())?;
        u64::try_from(ns).ok().map(Self::from_nanos)
    }
}

impl Quantity for Probability {
    const FIELD: ColumnMeaning = ColumnMeaning::Loss;

    fn plain(text: &str, unit: Option<DeclaredUnit>) -> Option<Self> {
        unit.filter(|unit| *unit == DeclaredUnit::PerCent)?;
        format!("{text}%").parse().ok()
    }
}

impl Quantity for Rate {
    const FIELD: ColumnMeaning = ColumnMeaning::Rate;

    fn plain(text: &str, unit: Option<DeclaredUnit>) -> Option<Self> {
        let Some(DeclaredUnit::Rate(scale)) = unit else {
            return None;
        };
        let bits = scaled_decimal(text, scale)?;
        u64::try_from(bits).ok().map(Self::from_bits_per_second)
    }
}

/// A table with an optional value, such as jitter, loss or rate, for each path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Grid<T> {
    /// The node names in order, or `None` if the file has no names.
    pub names: Option<Vec<NodeName>>,
    size: usize,
    cells: Vec<Option<T>>,
    notes: Vec<String>,
}

impl<T: Quantity> Grid<T> {
    pub(crate) fn from_paths(
        size: usize,
        values: impl Iterator<Item = ((NodeIndex, NodeIndex), T)>,
    ) -> Self {
        let mut cells = vec![None; size * size];
        for ((from, to), value) in values {
            cells[from * size + to] = Some(value);
        }
        Self {
            names: None,
            size,
            cells,
            notes: Vec::new(),
        }
    }

    /// Creates a table for `size` nodes in which every path has `value`.
    pub fn uniform(size: usize, value: T) -> Self {
        let paths = (0..size).flat_map(|from| (0..size).map(move |to| (from, to)));
        let paths = paths.filter(|(from, to)| from != to);
        Self::from_paths(size, paths.map(|path| (path, value)))
    }

    /// Parses CSV in any layout that is accepted for a delay matrix.
    ///
    /// The unit comes from the cell (`0.5%`, `10mbit`), the top-left cell, a title or a `# unit:`
    /// line; times without a unit are milliseconds. Empty cells, `-` and the diagonal have no
    /// value. `file` is the name used in errors, and `ends` overrides the table's row orientation.
    pub fn parse(file: &str, bytes: &[u8], ends: Option<RowEnds>) -> Result<Self, ReadError> {
        let (sheet, notes) = arrange(Sheet::parse(file, bytes)?);
        let rows: Vec<Row> = sheet.rows().take(MAX_NODES + 2).collect();
        if rows.len() > MAX_NODES + 1 {
            return Err(sheet.read_error(Place::File, Problem::TooManyNodes));
        }
        let grid = GridReader {
            sheet: &sheet,
            numbers: sheet.numbers(),
            unit: declared_unit(&sheet, T::FIELD)?,
        }
        .read(&rows, ends)?;
        Ok(Self { notes, ..grid })
    }

    /// Returns notes on how the table was interpreted.
    pub fn notes(&self) -> &[String] {
        &self.notes
    }

    pub fn len(&self) -> usize {
        self.size
    }

    /// Returns `true` if the grid has no nodes. A parsed grid always has some.
    pub fn is_empty(&self) -> bool {
        self.size == 0
    }

    /// Returns the value of a path. Panics if an index is out of range.
    pub fn get(&self, from: NodeIndex, to: NodeIndex) -> Option<T> {
        self.cells[from * self.size + to]
    }
}

/// Returns the unit that a table's comment lines or titles declare for `meaning`.
fn declared_unit(
    sheet: &Sheet<'_>,
    meaning: ColumnMeaning,
) -> Result<Option<DeclaredUnit>, ReadError> {
    sheet.notes().iter().try_fold(None, |unit, note| {
        apply_note(note, meaning, unit)
            .map_err(|problem| sheet.read_error(Place::Line(note.line), problem))
    })
}

/// Returns the unit that applies after reading `note`. A `# unit:` line replaces `unit`, while a
/// title only sets it if it is `None`.
fn apply_note(
    note: &SheetNote,
    meaning: ColumnMeaning,
    unit: Option<DeclaredUnit>,
) -> Result<Option<DeclaredUnit>, SheetErrorKind> {
    if let Some((DirectiveKey::Unit, value)) = note.stated() {
        return stated_unit(value)
            .filter(|unit| meaning.takes(*unit) == Some(true))
            .map(Some)
            .ok_or_else(|| SheetErrorKind::OddUnit {
                unit: excerpt(value),
                column: excerpt(&note.text),
                known: meaning.units(),
            });
    }
    note.check_subject(meaning)?;
    if unit.is_some() {
        return Ok(unit);
    }
    note.title().unit_for(meaning)
}

/// Returns the unit that the table's top-left cell declares for `meaning`.
fn unit_in_corner(
    corner: &str,
    meaning: ColumnMeaning,
) -> Result<Option<DeclaredUnit>, SheetErrorKind> {
    let column = ColumnHeader::from_header(corner, 0);
    column.check_subject(meaning)?;
    // An unknown quantity such as `delivery ratio (%)` may be the complement of a loss.
    if column.field.is_none() && column.unit.is_some() {
        return Err(SheetErrorKind::OtherQuantity {
            column: column.text,
            wanted: meaning.plural(),
        });
    }
    column.unit_for(meaning)
}

struct GridReader<'a> {
    sheet: &'a Sheet<'a>,
    numbers: NumberFormatDetector,
    unit: Option<DeclaredUnit>,
}

impl GridReader<'_> {
    fn read<T: Quantity>(
        mut self,
        rows: &[Row],
        ends: Option<RowEnds>,
    ) -> Result<Grid<T>, ReadError> {
        let sheet = self.sheet;
        let Some((first, rest)) = rows.split_first() else {
            return Err(sheet.read_error(Place::File, Problem::Empty));
        };
        let layout = NameLayout::detect(sheet, |text| {
            self.cell::<T>(text).is_ok_and(|cell| cell.is_some())
        })
        .map_err(|problem| sheet.read_error(Place::Line(first.line), problem))?;
        let skipped = layout.skipped_columns();
        let size = first.len() - layout.corner();
        if size < 2 {
            return Err(sheet.read_error(Place::File, MatrixError::TooFewNodes(size)));
        }
        let (names, data) = match layout {
            NameLayout::Unnamed => (None, rows),
            _ => (Some(column_names(sheet, first, layout.corner())?), rest),
        };
        if data.len() != size {
            let problem = Problem::NotSquare {
                rows: data.len(),
                columns: size,
            };
            return Err(sheet.read_error(Place::File, problem));
        }
        let mut orientation = Orientation::default();
        for rows in sheet.notes().iter().filter_map(SheetNote::rows) {
            orientation.state(rows);
        }
        if layout.corner() == 1 {
            orientation.apply_corner(first.get(0));
            let unit = unit_in_corner(first.get(0), T::FIELD)
                .map_err(|problem| sheet.read_error(Place::Line(first.line), problem))?;
            self.unit = self.unit.or(unit);
        }
        let mut cells = Vec::with_capacity(size * size);
        for (from, row) in data.iter().enumerate() {
            if row.len() != size + skipped {
                let problem = Problem::Ragged {
                    found: row.len(),
                    expected: size + skipped,
                    first: first.line,
                };
                return Err(sheet.read_error(Place::Line(row.line), problem));
            }
            if let (Some(names), 1) = (&names, skipped) {
                check_row_name(row.get(0), names, from)
                    .map_err(|problem| sheet.field_error(row.line, 0, problem))?;
            }
            cells.extend(self.row(row, skipped)?);
            cells[from * size + from] = None;
        }
        let cells = orientation
            .transpose_to_senders(cells, size, ends, |there, back| there == back)
            .map_err(|problem| sheet.read_error(Place::Line(first.line), problem))?;
        Ok(Grid {
            names,
            size,
            cells,
            notes: Vec::new(),
        })
    }

    fn row<T: Quantity>(&self, row: &Row, skipped: usize) -> Result<Vec<Option<T>>, ReadError> {
        row.cells()
            .enumerate()
            .skip(skipped)
            .map(|(index, text)| {
                self.cell(text)
                    .map_err(|problem| self.sheet.field_error(row.line, index, problem))
            })
            .collect()
    }

    fn cell<T: Quantity>(&self, text: &str) -> Result<Option<T>, Problem> {
        let Some(plain) = self.numbers.plain(text)? else {
            return Ok(None);
        };
        match T::plain(&plain, self.unit) {
            Some(value) => Ok(Some(value)),
            None => excerpt(&plain).parse().map(Some).map_err(Problem::Quantity),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_harness::messages::assert_message;
    use proptest::prelude::*;

    fn texts<T: Quantity>(text: &str) -> Result<Vec<String>, String> {
        let grid =
            Grid::<T>::parse("x.csv", text.as_bytes(), None).map_err(|error| error.to_string())?;
        let names = grid.names.iter().flatten().map(ToString::to_string);
        let cells = grid
            .cells
            .iter()
            .map(|cell| cell.map_or("-".to_owned(), |cell| cell.to_string()));
        Ok(names.chain(cells).collect())
    }

    #[test]
    fn accepts_delay_matrix_layouts() {
        for text in [
            "a,b\n0%,1%\n0.5%,0%\n",
            ",a,b\na,-,1%\nb,0.5%,\n",
            "from;a;b\n# c\na;0;1%\nb;0.5%;0\n",
            "loss (%),a,b\na,0,1\nb,0.5,0\n",
            "# unit: %\nTo \\ From,a,b\na,0,0.5\nb,1,0\n",
        ] {
            let texts = texts::<Probability>(text).unwrap();
            assert_eq!(texts, ["a", "b", "-", "1%", "0.5%", "-"], "{text}");
        }
        let unnamed = texts::<Probability>("0%,1%\n0.5%,0%\n").unwrap();
        assert_eq!(unnamed, ["-", "1%", "0.5%", "-"]);
        let rates = texts::<Rate>("rate (Mbit/s),a,b\na,,10\nb,5 Mbps,\n").unwrap();
        assert_eq!(rates, ["a", "b", "-", "10mbit", "5mbit", "-"]);
        let spans = texts::<Span>("# unit: us\n0,1500\n2ms,0\n").unwrap();
        assert_eq!(spans, ["-", "1.5ms", "2ms", "-"]);
    }

    #[test]
    fn cell_errors_include_location() {
        for case in [
            "# unit: us\na,b\n0%,4\n1%,0%\n => x.csv:1: `us` in `unit: us` is not a known unit; write % instead",
            "a,b\n0%,101%\n1%,0%\n => x.csv:2: column 2: `101%` is too large for a probability; write at most 100%",
            ",a,b\nb,0%,5%\na,1%,0%\n => x.csv:2: column 1: found row name `b`, expected `a` … same order",
            "a,b\n0%,1%\n => x.csv: the table is not square: 1 rows of 2 delays … one row and one column",
            "a,b\n0%,1%\n1%\n => x.csv:3: the line has 1 fields; expected 2, as in line 1",
            "# nothing\n => x.csv: the file is empty; write one row of delays per node",
        ] {
            let (text, message) = case.split_once(" => ").unwrap();
            assert_message(&texts::<Probability>(text).unwrap_err(), message);
        }
    }

    proptest! {
        #[test]
        fn arbitrary_input_does_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..200), text in "[#\"a01.,%;\t\r\n -]{0,60}") {
            let _ = Grid::<Rate>::parse("x", &bytes, None);
            let _ = Grid::<Probability>::parse("x", text.as_bytes(), None);
            let _ = Grid::<Span>::parse("x", text.as_bytes(), None);
        }
    }
}
