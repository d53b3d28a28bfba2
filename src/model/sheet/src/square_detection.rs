//! Detects square tables, which name their nodes in both the first row and the first column.

use super::{Row, Sheet};

/// Number of data rows inspected to detect the layout.
const SAMPLE_ROWS: usize = 64;

impl Sheet<'_> {
    /// Returns the first rows, enough to detect the layout of the table.
    pub fn sample(&self) -> Vec<Row> {
        self.rows().take(SAMPLE_ROWS + 1).collect()
    }

    /// Returns `true` if the first column repeats the names in the first row. This identifies a
    /// matrix even if its nodes are called `from`, `to` and `delay`.
    pub fn repeats_names(&self) -> bool {
        let mut rows = self.rows().take(SAMPLE_ROWS + 1);
        let Some(first) = rows.next().filter(|first| first.get(0).is_empty()) else {
            return false;
        };
        let mut others = rows.zip(first.cells().skip(1)).peekable();
        others.peek().is_some() && others.all(|(row, name)| row.get(0) == name)
    }
}
