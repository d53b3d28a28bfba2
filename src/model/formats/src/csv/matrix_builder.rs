//! Reads and validates the names and delays of a CSV matrix, row by row.

use crate::error::SheetErrorExt;
use std::collections::HashMap;

use super::delay_cell;
use super::name_layout::NameLayout;
use super::value_declarations::{ValueDeclarations, ValueFormat};
use crate::error::{FormatProblem, Kind, Place, Problem, ReadError};
use crate::read_options::ReadOptions;
use longhaul_core::topology::NodeName;
use longhaul_core::units::{Delay, Rtt};
use longhaul_matrix::{MAX_NODES, MatrixError, half};
use longhaul_sheet::{NumberFormatDetector, Row, Sheet, is_missing_value, node_name};

#[derive(Debug, thiserror::Error)]
#[error(
    "the table is not square: column `{0}` has no row; add the row, or remove the column if it is \
     not a node"
)]
struct ColumnWithoutRow(String);

impl FormatProblem for ColumnWithoutRow {}

/// Reads names and row-major delays from the rows of a sheet.
pub(super) fn read(
    sheet: &Sheet<'_>,
    declarations: &mut ValueDeclarations,
    options: ReadOptions,
) -> Result<(Vec<NodeName>, Vec<Delay>), ReadError> {
    let mut rows = sheet.rows();
    let Some(first) = rows.next() else {
        return Err(sheet.read_error(Place::File, Problem::Empty));
    };
    let second = rows.next();
    let layout = NameLayout::detect(sheet, delay_cell::looks_like_number)
        .map_err(|problem| sheet.read_error(Place::Line(first.line), problem))?;
    if layout.corner() == 1 {
        declarations.apply_corner(sheet, &first)?;
    }
    let format = declarations.resolve(sheet, options)?;
    let columns = first.len() - layout.corner();
    check_size(sheet, &first, columns)?;
    let mut table = MatrixBuilder {
        sheet,
        numbers: sheet.numbers(),
        format,
        layout,
        first_line: first.line,
        names: vec![],
        rows: 0,
        delays: vec![],
    };
    if layout == NameLayout::Unnamed {
        table.names = (1..=columns).map(NodeName::numbered).collect();
        table.add(&first)?;
    } else {
        table.names = column_names(sheet, &first, layout.corner())?;
    }
    for row in second.into_iter().chain(rows) {
        table.add(&row)?;
    }
    table.finish()
}

fn check_size(sheet: &Sheet<'_>, first: &Row, columns: usize) -> Result<(), ReadError> {
    let text = first.get(0);
    if columns == 1 && first.len() == 1 && text.contains([' ', '|', ':']) {
        let problem = Problem::NoSeparator(delay_cell::excerpt(text));
        return Err(sheet.read_error(Place::Line(first.line), problem));
    }
    match columns {
        0 | 1 => Err(sheet.read_error(Place::File, MatrixError::TooFewNodes(columns))),
        2..=MAX_NODES => Ok(()),
        _ => Err(sheet.read_error(Place::Line(first.line), Problem::TooManyNodes)),
    }
}

/// Parses the node names in the header, skipping the first `skipped` cells.
pub(crate) fn column_names(
    sheet: &Sheet<'_>,
    first: &Row,
    skipped: usize,
) -> Result<Vec<NodeName>, ReadError> {
    let mut names = Vec::new();
    let mut seen = HashMap::new();
    let spellings = row_spellings(sheet, first, skipped);
    for (index, text) in first.cells().enumerate().skip(skipped) {
        let line = first.line;
        let text = spellings.get(text).map_or(text, String::as_str);
        let name = node_name(text).map_err(|error| sheet.field_error(line, index, error))?;
        if let Some(first) = seen.insert(name.clone(), sheet.column(index)) {
            let problem = Problem::DuplicateName { name, first };
            return Err(sheet.field_error(line, index, problem));
        }
        names.push(name);
    }
    Ok(names)
}

/// Maps the node names in an all-uppercase header to their spelling in the first column.
fn row_spellings(sheet: &Sheet<'_>, first: &Row, skipped: usize) -> HashMap<String, String> {
    let mut spellings = HashMap::new();
    let differs = sheet
        .sample()
        .iter()
        .skip(1)
        .any(|row| row.get(0).contains(char::is_lowercase));
    let has_lowercase = first
        .cells()
        .skip(skipped)
        .any(|name| name.contains(char::is_lowercase));
    if differs && !has_lowercase {
        for row in sheet.rows().skip(1) {
            let name = row.get(0);
            spellings
                .entry(name.to_uppercase())
                .or_insert_with(|| name.to_owned());
        }
    }
    spellings
}

/// Checks that the row name `text` equals `names[expected]`.
pub(crate) fn check_row_name(
    text: &str,
    names: &[NodeName],
    expected: usize,
) -> Result<(), Problem> {
    let name = node_name(text)?;
    if name == names[expected] {
        return Ok(());
    }
    let expected = names[expected].clone();
    let found = delay_cell::excerpt(name.as_str());
    Err(if names.contains(&name) {
        Problem::RowOrder { found, expected }
    } else {
        Problem::RowName { found, expected }
    })
}

/// A partially read matrix.
struct MatrixBuilder<'a> {
    sheet: &'a Sheet<'a>,
    numbers: NumberFormatDetector,
    format: ValueFormat,
    layout: NameLayout,
    first_line: u64,
    names: Vec<NodeName>,
    rows: usize,
    delays: Vec<Delay>,
}

impl MatrixBuilder<'_> {
    fn add(&mut self, row: &Row) -> Result<(), ReadError> {
        let found = row.len();
        let expected = self.names.len() + self.layout.skipped_columns();
        if found != expected {
            let problem = Problem::Ragged {
                found,
                expected,
                first: self.first_line,
            };
            return Err(self.sheet.read_error(Place::Line(row.line), problem));
        }
        if self.rows == MAX_NODES {
            let place = Place::Line(row.line);
            return Err(self.sheet.read_error(place, Problem::TooManyNodes));
        }
        // Surplus rows are only counted, for the error message at the end.
        if self.rows < self.names.len() {
            if self.layout.skipped_columns() == 1 {
                check_row_name(row.get(0), &self.names, self.rows)
                    .map_err(|problem| self.sheet.field_error(row.line, 0, problem))?;
            }
            self.add_delays(row)?;
        }
        self.rows += 1;
        Ok(())
    }

    fn add_delays(&mut self, row: &Row) -> Result<(), ReadError> {
        let skipped = self.layout.skipped_columns();
        for (to, text) in row.cells().skip(skipped).enumerate() {
            let delay = self.delay(to, text).map_err(|problem| {
                if self.rows == to {
                    return self.sheet.field_error(row.line, to + skipped, problem);
                }
                let place = Place::Path {
                    line: row.line,
                    column: self.sheet.column(to + skipped),
                    from: self.names[self.rows].clone(),
                    to: self.names[to].clone(),
                };
                self.sheet.read_error(place, problem)
            })?;
            self.delays.push(delay);
        }
        Ok(())
    }

    fn delay(&self, to: usize, text: &str) -> Result<Delay, Problem> {
        // Many tables leave out the delay of a node to itself.
        if self.rows == to && is_missing_value(text) {
            return Ok(Delay::ZERO);
        }
        let ns = delay_cell::read(text, self.numbers, self.format.kind, self.format.unit)?;
        if self.rows == to && ns != 0 {
            let text = delay_cell::excerpt(text);
            let name = self.names[to].clone();
            return Err(Problem::Diagonal { text, name });
        }
        Ok(match self.format.kind {
            Kind::OneWay => Delay::from_nanos(ns),
            Kind::Rtt => half(Rtt::from_nanos(ns), self.rows < to),
        })
    }

    fn finish(self) -> Result<(Vec<NodeName>, Vec<Delay>), ReadError> {
        let columns = self.names.len();
        let problem = match self.rows {
            rows if rows == columns => return Ok((self.names, self.delays)),
            0 => Problem::HeaderOnly,
            rows if rows < columns && self.layout.skipped_columns() == 1 => {
                ColumnWithoutRow(delay_cell::excerpt(self.names[rows].as_str())).into()
            }
            rows => Problem::NotSquare { rows, columns },
        };
        Err(self.sheet.read_error(Place::File, problem))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn halved_round_trips_sum_to_original() {
        let rtt = Rtt::from_nanos(25);
        assert_eq!(half(rtt, true).round_trip(half(rtt, false)), rtt);
    }
}
