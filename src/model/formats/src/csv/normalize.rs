//! Normalizes square tables whose row names are not in the first column, or that have free-text
//! comment columns.

use std::collections::{HashMap, HashSet};

use super::delay_cell::looks_like_number;
use crate::interpretation_notes;
use longhaul_sheet::{ColumnHeader, ColumnMeaning, Row, Sheet, SheetNote, is_missing_value};

/// Moves the row names to the first column and drops comment columns. Returns the sheet and notes
/// on how it was interpreted.
pub(crate) fn arrange(sheet: Sheet<'_>) -> (Sheet<'_>, Vec<String>) {
    let sample = sheet.sample();
    let [header, rows @ ..] = &sample[..] else {
        return (sheet, Vec::new());
    };
    if rows.len() < 2 {
        return (sheet, Vec::new());
    }
    let names = names_column(header, rows);
    let remarks = remark_columns(&sheet, header, rows, names);
    let mut notes = Vec::from_iter(interpretation_notes::unused_columns(
        &sheet,
        Some(header),
        &remarks,
    ));
    if let Some(names) = names
        && rows
            .iter()
            .any(|row| is_capitalised(header, row.get(names)))
    {
        notes.push(
            "the header row is in upper case; using the node names as spelled in the rows"
                .to_owned(),
        );
    }
    if remarks.is_empty() && names.unwrap_or(0) == 0 {
        return (sheet, notes);
    }
    let mut values: Vec<usize> = (0..sheet.width())
        .filter(|index| Some(*index) != names && remarks.binary_search(index).is_err())
        .collect();
    // If the column of names was moved, the other columns may be out of order too; sort them to
    // match the rows.
    if let Some(names @ 1..) = names {
        let lines: HashMap<String, u64> = sheet
            .rows()
            .skip(1)
            .map(|row| (row.get(names).to_uppercase(), row.line))
            .collect();
        values.sort_by_cached_key(|index| {
            let line = lines.get(&header.get(*index).to_uppercase());
            line.copied().unwrap_or(u64::MAX)
        });
    }
    let order = names.into_iter().chain(values).collect();
    (sheet.with_columns(order), notes)
}

/// Returns `true` if the header names are all uppercase. The top-left cell may have lowercase
/// letters.
fn is_in_capitals(header: &Row) -> bool {
    let mixed = header
        .cells()
        .filter(|cell| cell.contains(char::is_lowercase));
    mixed.count() <= 1
}

fn is_capitalised(header: &Row, name: &str) -> bool {
    let capitals = name.to_uppercase();
    is_in_capitals(header)
        && header.cells().all(|cell| cell != name)
        && header.cells().any(|cell| cell == capitals)
}

/// Finds the column whose cells repeat the names in the header.
pub(crate) fn names_column(header: &Row, rows: &[Row]) -> Option<usize> {
    let names: HashSet<String> = header.cells().map(str::to_uppercase).collect();
    let width = rows.first()?.len();
    (0..width).find(|index| {
        rows.iter().map(|row| row.get(*index)).all(|cell| {
            // Outside the first column, a number or placeholder is a value that merely happens to
            // match.
            let is_value = is_missing_value(cell) || looks_like_number(cell);
            !cell.is_empty() && (*index == 0 || !is_value) && names.contains(&cell.to_uppercase())
        })
    })
}

/// Finds the comment columns: text columns that belong to no node and do not affect the meaning of
/// the values.
fn remark_columns(
    sheet: &Sheet<'_>,
    header: &Row,
    sample: &[Row],
    names: Option<usize>,
) -> Vec<usize> {
    let mut candidates: Vec<CommentColumnCandidate> = (0..sheet.width())
        .filter(|index| Some(*index) != names)
        .filter(|index| !sample.iter().all(|row| looks_like_number(row.get(*index))))
        .map(|index| CommentColumnCandidate::new(header, index))
        // Without row names, only the header distinguishes a remark column from a node.
        .filter(|column| names.is_some() || column.is_titled_remark && column.place > 0)
        .collect();
    let sampled: HashSet<String> = names
        .iter()
        .flat_map(|names| sample.iter().map(|row| row.get(*names).to_uppercase()))
        .collect();
    candidates.retain(|column| !sampled.contains(&column.header));

    let mut row_names = HashSet::new();
    for row in sheet.rows().skip(1) {
        if candidates.is_empty() {
            break;
        }
        row_names.extend(names.map(|names| row.get(names).to_uppercase()));
        let len = row.len();
        for column in candidates
            .iter_mut()
            .take_while(|column| column.place < len)
        {
            column.observe(row.get(column.place));
        }
    }
    candidates
        .iter()
        .filter(|column| column.is_remark() && !row_names.contains(&column.header))
        .map(|column| column.place)
        .collect()
}

/// A column that may hold free-text comments rather than delays.
struct CommentColumnCandidate {
    place: usize,
    /// The header in uppercase.
    header: String,
    /// True if the header is a typical title of a comment column, such as `notes`.
    is_titled_remark: bool,
    texts: usize,
    numbers: usize,
    /// True if some cell mentions a unit, one-way delays or round trips.
    states_meaning: bool,
}

impl CommentColumnCandidate {
    fn new(header: &Row, index: usize) -> Self {
        let text = header.get(index);
        Self {
            place: index,
            header: text.to_uppercase(),
            is_titled_remark: ColumnHeader::from_header(text, index).field
                == Some(ColumnMeaning::Remark),
            texts: 0,
            numbers: 0,
            states_meaning: false,
        }
    }

    fn observe(&mut self, cell: &str) {
        if is_missing_value(cell) || self.numbers > 0 && !self.is_titled_remark {
            return;
        }
        if looks_like_number(cell) {
            self.numbers += 1;
            return;
        }
        let title = SheetNote::comment(0, cell).title();
        self.texts += 1;
        self.states_meaning |= title.unit.is_some() || title.way.is_some();
    }

    fn is_remark(&self) -> bool {
        match (self.texts > 0, self.numbers > 0) {
            _ if self.states_meaning => false,
            (true, false) => true,
            (false, true) => false,
            _ => self.is_titled_remark,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use crate::{Grid, ReadOptions, parse, parse_table};
    use longhaul_core::units::Span;

    #[test]
    fn row_name_and_comment_columns_are_detected() {
        for (table, note) in [
            ("oslo,rome,node\n0,3,oslo\n4,0,rome\n", ""),
            ("rome,oslo,\n3,0,oslo\n0,4,rome\n", ""),
            ("oslo,rome,\n0,3,oslo\n4,0,rome\n", ""),
            ("NODE,OSLO,ROME\noslo,0,3\nrome,4,0\n", "in upper case"),
            (",oslo,rome,notes\noslo,0,3,\nrome,4,0,new\n", "`notes`"),
            (
                ",oslo,rome,checked by\noslo,0,3,Ann\nrome,4,0\n",
                "`checked by`",
            ),
            ("owner,,oslo,rome\nAnn,oslo,0,3\nBob,rome,4,0\n", "`owner`"),
            (",oslo,rome,\noslo,0,3,new link\nrome,4,0,\n", "number 4"),
            ("oslo,rome,comment\n0,3,new link\n4,0,\n", "`comment`"),
        ] {
            let text = format!("# kind: one-way\n{table}");
            let options = ReadOptions::default();
            for read in [parse, parse_table] {
                let matrix = read("t", text.as_bytes(), options).unwrap();
                assert_eq!(matrix.names()[1].as_str(), "rome", "{table}");
                assert_eq!(matrix.millis(), [0.0, 3.0, 4.0, 0.0], "{table}");
                let notes = matrix.remarks().concat();
                assert!(notes.contains(note), "{table}: {notes}");
                assert_eq!(notes.is_empty(), note.is_empty(), "{table}: {notes}");
            }
            let grid = Grid::<Span>::parse("t", table.as_bytes(), None).unwrap();
            assert_eq!(grid.get(1, 0), Some(Span::from_millis(4)), "{table}");
            assert!(grid.notes().concat().contains(note), "{table}");
        }
    }

    #[test]
    fn rejects_ambiguous_extra_columns() {
        for case in [
            ",a,b,mean\na,0,3,3\nb,4,0,4\n => column `mean` has no row",
            ",a,b,notes\na,0,3,in us\nb,4,0,\n => t:2: column 4",
            ",a,b,notes\na,0,3,\nb,4,0,round trip\n => t:2: column 4",
            "a,b,node\n0,x,a\n4,0,b\n => t:2: column 2 (path `a` → `b`)",
        ] {
            let (table, message) = case.split_once(" => ").unwrap();
            let error = parse("t", table.as_bytes(), ReadOptions::default()).unwrap_err();
            assert!(error.to_string().contains(message), "{error}");
        }
    }
}
