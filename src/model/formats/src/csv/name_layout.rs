//! Infers from the first rows where a CSV matrix has its node names.

use crate::error::Problem;
use longhaul_sheet::{Row, Sheet, is_missing_value};

/// The position of the node names in a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NameLayout {
    Unnamed,
    Header,
    /// Names are in the first row and first column; the top-left cell is empty or free text.
    HeaderAndColumn,
    /// Names are in the first row and first column, and the header omits the top-left cell.
    NoCorner,
}

impl NameLayout {
    /// Detects where a sheet has its node names. `is_cell` must return `true` for text that is a
    /// value rather than a name.
    pub(crate) fn detect(
        sheet: &Sheet<'_>,
        is_cell: impl Fn(&str) -> bool,
    ) -> Result<Self, Problem> {
        let rows = sheet.sample();
        let Some((first, others)) = rows.split_first() else {
            return Ok(Self::Unnamed);
        };
        let corner = first.get(0);
        let has_numbers = first.cells().skip(1).all(&is_cell) && first.len() > 1;
        if has_numbers && is_missing_value(corner) {
            if others.is_empty() || sheet.is_own() && corner.is_empty() {
                return Ok(Self::HeaderAndColumn);
            }
            return NumericHeader { first, others }.layout();
        }
        if corner.is_empty() && first.len() > 1 {
            return Ok(Self::HeaderAndColumn);
        }
        let numbers = first.cells().filter(|text| is_cell(text)).count();
        let second = others.first();
        if is_cell(corner) && 2 * numbers >= first.len() {
            return Ok(Self::Unnamed);
        }
        if has_numbers {
            // The first row holds numeric names if they recur in the first column. Otherwise it
            // holds delays, and the corner cell is an invalid value.
            return Ok(match second {
                Some(row) if row.get(0) == first.get(1) => Self::HeaderAndColumn,
                _ => Self::Unnamed,
            });
        }
        Ok(match second {
            Some(row) if is_cell(row.get(0)) || is_missing_value(row.get(0)) => Self::Header,
            Some(row) if row.len() == first.len() + 1 => Self::NoCorner,
            Some(_) => Self::HeaderAndColumn,
            None => Self::Header,
        })
    }

    /// Returns the number of fields before the delays in each row.
    pub(crate) fn skipped_columns(self) -> usize {
        usize::from(matches!(self, Self::HeaderAndColumn | Self::NoCorner))
    }

    /// Returns the number of fields before the names in the first row.
    pub(crate) fn corner(self) -> usize {
        usize::from(self == Self::HeaderAndColumn)
    }
}

/// A table whose first row is a blank cell followed by numbers, which may be node names or the
/// first node's delays.
struct NumericHeader<'r> {
    first: &'r Row,
    others: &'r [Row],
}

impl NumericHeader<'_> {
    fn layout(&self) -> Result<NameLayout, Problem> {
        let corner = self.first.get(0);
        if !self
            .others
            .iter()
            .zip(self.first.cells().skip(1))
            .all(|(row, name)| row.get(0) == name)
        {
            return Ok(NameLayout::Unnamed);
        }
        // Programs number the rows and columns of an unnamed table from 0 when saving it.
        if self.count_from(0) {
            return Ok(NameLayout::HeaderAndColumn);
        }
        let mut diagonal = (0..self.others.len()).map(|node| self.cell(node, node));
        // Consecutive numbers suggest names, such as nodes numbered from 1, or hosts 101, 102 and
        // 103.
        let start = self.first.get(1);
        let counts = self.count_from(1)
            || self.first.len() > 3 && start.parse().is_ok_and(|start| self.count_from(start));
        if corner.is_empty() {
            let differs = diagonal.any(|cell| !cell.is_empty());
            return if differs || self.contradict_delays() {
                Ok(NameLayout::HeaderAndColumn)
            } else {
                Err(Problem::NamesOrDelays(start.to_owned()))
            };
        }
        match (diagonal.all(is_missing_value), counts) {
            (false, true) => Ok(NameLayout::HeaderAndColumn),
            (true, false) if !self.contradict_delays() => Ok(NameLayout::Unnamed),
            _ => Err(Problem::NamesOrDelays(start.to_owned())),
        }
    }

    fn count_from(&self, start: usize) -> bool {
        self.first
            .cells()
            .skip(1)
            .zip(start..)
            .all(|(text, number)| text == number.to_string())
    }

    /// Returns the cell for a path, assuming that the first row holds names.
    fn cell(&self, from: usize, to: usize) -> &str {
        self.others[from].get(to + 1)
    }

    /// Returns `true` if the first row's numbers are implausible as delays: they are symmetric
    /// while the rest of the table is not, or they differ far more than the delays between their
    /// nodes.
    fn contradict_delays(&self) -> bool {
        let nodes = self.others.len().min(self.first.len() - 1);
        let mut pairs = (0..nodes).flat_map(|from| (0..from).map(move |to| (from, to)));
        pairs
            .clone()
            .any(|(from, to)| self.cell(from, to) != self.cell(to, from))
            || nodes > 1 && pairs.all(|(from, to)| self.labels_differ_widely(from, to))
    }

    fn labels_differ_widely(&self, from: usize, to: usize) -> bool {
        let cells = [
            self.first.get(from + 1),
            self.first.get(to + 1),
            self.cell(from, to),
        ];
        match cells.map(str::parse::<f64>) {
            [Ok(a), Ok(b), Ok(delay)] => (a - b).abs() > 10.0 * delay,
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::csv::delay_cell::looks_like_number;
    use longhaul_sheet::Sheet;

    #[test]
    fn detects_position_of_node_names() {
        for (text, expected) in [
            ("0,3\n4,0", Some(NameLayout::Unnamed)),
            ("0,nan\n4,0", Some(NameLayout::Unnamed)),
            ("0,oops,3\n4,0,1", Some(NameLayout::Unnamed)),
            ("oops,3\n4,0", Some(NameLayout::Unnamed)),
            ("a,b\n0,3", Some(NameLayout::Header)),
            ("a,b\n-,3", Some(NameLayout::Header)),
            ("10.0.0.1,10.0.0.2\n0,3", Some(NameLayout::Header)),
            (",a,b\na,0,3", Some(NameLayout::HeaderAndColumn)),
            ("from,a,b\na,0,3", Some(NameLayout::HeaderAndColumn)),
            ("a,b\na,0,3", Some(NameLayout::NoCorner)),
            (",1,2\n1,0,3", Some(NameLayout::HeaderAndColumn)),
            (",0,1\n0,,3", Some(NameLayout::HeaderAndColumn)),
            ("node,1,2\n1,0,3", Some(NameLayout::HeaderAndColumn)),
            (
                ",10,20\n10,-,13\n20,13,-",
                Some(NameLayout::HeaderAndColumn),
            ),
            ("-,12,13\n12,-,14\n13,14,-", Some(NameLayout::Unnamed)),
            (",12,13\n15,,14\n13,14,", Some(NameLayout::Unnamed)),
            // Ambiguous: either three nodes without names, or two nodes named 12 and 13.
            (",12,13\n12,,14\n13,14,", None),
            (",1,2\n1,,3\n2,3,", None),
            ("-,12,13\n12,0,14\n13,14,0", None),
            ("-,3320,1299\n3320,-,13\n1299,20,-", None),
        ] {
            let sheet = Sheet::from_text("t.csv", text).unwrap();
            let layout = NameLayout::detect(&sheet, looks_like_number);
            assert_eq!(layout.ok(), expected, "{text}");
        }
        for numbered in [
            ",3320,1299,6939\n3320,-,13,20\n1299,20,-,25\n6939,9,23,-",
            ",3320,1299,6939\n3320,,13,20\n1299,13,,25\n6939,20,25,",
            ",101,102,103\n101,,13,20\n102,20,,25\n103,9,23,",
        ] {
            let sheet = Sheet::from_text("t.csv", numbered).unwrap();
            let layout = NameLayout::detect(&sheet, looks_like_number);
            assert_eq!(layout.ok(), Some(NameLayout::HeaderAndColumn), "{numbered}");
        }
    }
}
