//! Distinguishes comments from data rows that start with `#`, such as a node `#1` or a formula
//! error.

use std::collections::HashSet;

use super::separator::Separator;
use super::{ColumnMeaning, HeaderRow, is_number, trimmed};

/// Quotes leading `#` cells that are names or formula errors, so that their rows are not parsed as
/// comments, and uncomments a `#` header. Returns `None` if all `#` lines are comments.
pub(crate) fn with_names_quoted(text: &str, separator: Separator) -> Option<String> {
    if !text.lines().any(|line| line.starts_with('#')) {
        return None;
    }
    let table = DataRowProfile::scan(text, separator)?;
    let header = table.header(text);
    let mut is_changed = false;
    let mut result = String::with_capacity(text.len() + 64);
    for (index, line) in text.split_inclusive('\n').enumerate() {
        if header == Some(index) {
            result.push(' ');
            result.push_str(line.trim_start_matches('#'));
            is_changed = true;
        } else if line.starts_with('#') && table.has_row(line) {
            let end = line.find(|sign| table.is_separator(sign));
            let (name, rest) = line.split_at(end.unwrap_or(line.len()));
            result.extend(["\"", name.trim_end(), "\"", rest]);
            is_changed = true;
        } else {
            result.push_str(line);
        }
    }
    is_changed.then_some(result)
}

/// Returns `true` if a cell is the result of a formula that failed: `#VALUE!`, `#N/A`, `#NAME?`.
pub fn is_formula_error(cell: &str) -> bool {
    let Some(name) = cell.strip_prefix('#') else {
        return false;
    };
    ["N/A", "NV", "N/D", "N/B"].contains(&name)
        || name.strip_suffix(['!', '?']).is_some_and(|name| {
            name.len() > 2
                && name
                    .chars()
                    .all(|c| c.is_uppercase() || "/0123456789_".contains(c))
        })
}

/// Properties of the lines that do not start with `#`, used to decide whether the others are data
/// or comments.
struct DataRowProfile<'t> {
    separator: Separator,
    /// For each cell of the first data row, true if it is a number.
    shape: Vec<bool>,
    /// The 0-based line number of the first non-comment row.
    first: usize,
    /// First cells of rows starting with `#` whose text also occurs elsewhere in the table, with or
    /// without the `#`.
    known: HashSet<&'t str>,
    /// Number of non-comment rows that contain numbers.
    rows: usize,
    /// True if commas in the data are followed by spaces, as in prose.
    has_space_after_comma: bool,
}

impl<'t> DataRowProfile<'t> {
    fn scan(text: &'t str, separator: Separator) -> Option<Self> {
        let mut table = Self {
            separator,
            shape: vec![],
            first: usize::MAX,
            known: HashSet::new(),
            rows: 0,
            has_space_after_comma: false,
        };
        let wanted: HashSet<&str> = text
            .lines()
            .filter(|line| line.starts_with('#'))
            .flat_map(|line| {
                let first = split(line, separator).next().unwrap_or_default();
                [first, trimmed(&first[1..])]
            })
            .collect();
        for (index, line) in text
            .lines()
            .enumerate()
            .filter(|(_, line)| !trimmed(line).is_empty())
        {
            let is_comment = line.starts_with('#');
            let elsewhere = split(line, separator)
                .skip(usize::from(is_comment))
                .filter(|cell| wanted.contains(cell));
            table.known.extend(elsewhere);
            if is_comment {
                continue;
            }
            table.first = table.first.min(index);
            let shape: Vec<bool> = split(line, separator).map(is_number).collect();
            if shape.contains(&true) {
                table.rows += 1;
                if table.shape.is_empty() {
                    table.shape = shape;
                    table.has_space_after_comma = line.contains(", ");
                }
            }
        }
        (table.first < usize::MAX).then_some(table)
    }

    fn is_separator(&self, c: char) -> bool {
        match self.separator {
            Separator::Sign(sign) => c == char::from(sign),
            Separator::Blanks => c.is_whitespace(),
        }
    }

    /// Returns `true` if a `#` line is a data row rather than a comment or a commented-out row.
    fn has_row(&self, line: &str) -> bool {
        let cells: Vec<&str> = split(line, self.separator).collect();
        let name = cells[0];
        if cells.len() < 2 || name.contains('"') {
            return false;
        }
        if is_formula_error(name) {
            return true;
        }
        let inside = &name[1..];
        if inside.is_empty() || inside.starts_with(['#', ' ', '\t']) {
            return false;
        }
        if cells
            .iter()
            .all(|cell| cell.len() > 1 && cell.starts_with('#'))
        {
            return true;
        }
        let shape: Vec<bool> = cells.iter().map(|cell| is_number(cell)).collect();
        if self.rows == 0 {
            return shape.contains(&true);
        }
        if line.contains(", ") && !self.has_space_after_comma {
            return false;
        }
        // Without its `#`, a commented-out row starts like the other rows.
        let is_commented_out = self.known.contains(inside) || is_number(inside) && self.shape[0];
        shape == self.shape && (self.known.contains(name) || !is_commented_out)
    }

    /// Returns the 0-based line number of a header row written as a comment directly above the
    /// data, as numpy and gnuplot do.
    fn header(&self, text: &str) -> Option<usize> {
        let first = text.lines().nth(self.first)?;
        if self.shape.is_empty() || !split(first, self.separator).any(is_number) {
            return None;
        }
        let index = self.first.checked_sub(1)?;
        let line = text.lines().nth(index)?.strip_prefix('#')?;
        let cells: Vec<&str> = split(line, self.separator).collect();
        let header = HeaderRow::from_cells(cells.iter().copied())?;
        let has_ends =
            header.find(ColumnMeaning::From).is_some() && header.find(ColumnMeaning::To).is_some();
        (has_ends && cells.len() == self.shape.len()).then_some(index)
    }
}

/// Splits a line into trimmed, unquoted cells.
fn split(line: &str, separator: Separator) -> impl Iterator<Item = &str> {
    let mut is_quoted = false;
    let cells = line.split(move |c: char| {
        is_quoted ^= c == '"';
        !is_quoted
            && match separator {
                Separator::Sign(sign) => c == char::from(sign),
                Separator::Blanks => c.is_whitespace(),
            }
    });
    cells.map(|cell| trimmed(trimmed(cell).trim_matches('"')))
}
