//! Explains a count, sum or share that no row contributes to. Performs no I/O.

use std::collections::BTreeSet;

use super::{ColumnError, ResultFileColumn, Statistic, boolean, is_same};
use longhaul_core::sanitize::excerpt;
use longhaul_experiment::result_table::ResultTable;

/// Maximum number of a column's values in a message.
const MAX_LISTED: usize = 6;

pub(in crate::programs) struct UnmatchedRows {
    pub(in crate::programs) reason: String,
    /// False if the files do not show that the metric is 0.
    pub(in crate::programs) is_zero: bool,
}

impl ResultFileColumn {
    /// Returns the reason why no row matches, which a value of 0 would hide. Boolean conditions on
    /// Boolean cells need none, as they cannot be misspelt.
    pub(in crate::programs) fn unmatched_rows(
        &self,
        take: &Statistic,
        tables: &[ResultTable],
    ) -> Result<Option<UnmatchedRows>, ColumnError> {
        let file = &self.file;
        let mut conditions = self.only.clone();
        match take {
            Statistic::Count | Statistic::Sum => {}
            Statistic::Share(value) => conditions.push((self.name.clone(), value.clone())),
            _ => return Ok(None),
        }
        if tables.iter().all(|table| table.rows.is_empty()) {
            return Ok(Some(UnmatchedRows {
                reason: format!("{file} has no rows"),
                // Without a condition, the file may list only errors.
                is_zero: conditions.is_empty(),
            }));
        }
        if self.has_row(tables, &conditions, is_same)? {
            return Ok(None);
        }
        let mut is_boolean = true;
        let mut parts = Vec::new();
        for (name, value) in &conditions {
            let mut seen = BTreeSet::new();
            for table in tables {
                let index = self.column_index(table, name)?;
                seen.extend(table.rows.iter().map(|row| row[index].trim()));
            }
            is_boolean &=
                boolean(value).is_some() && seen.iter().all(|cell| boolean(cell).is_some());
            parts.push(format!("`{name}: {value}` (seen: {})", list(seen, value)));
        }
        let is_near_miss = self.has_row(tables, &conditions, is_similar)?;
        let advice = if is_near_miss {
            "; spell the value as the file does"
        } else {
            ""
        };
        Ok((!is_boolean).then(|| UnmatchedRows {
            reason: format!("no row of {file} has {}{advice}", parts.join(" and ")),
            is_zero: !is_near_miss,
        }))
    }

    fn has_row(
        &self,
        tables: &[ResultTable],
        conditions: &[(String, String)],
        matches: fn(&str, &str) -> bool,
    ) -> Result<bool, ColumnError> {
        for table in tables {
            let mut wanted = Vec::new();
            for (name, value) in conditions {
                wanted.push((self.column_index(table, name)?, value));
            }
            if table.rows.iter().any(|row| {
                wanted
                    .iter()
                    .all(|(index, value)| matches(&row[*index], value))
            }) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Returns `true` if a cell equals `value` except for case, quotes, or details after a colon.
fn is_similar(cell: &str, value: &str) -> bool {
    let bare = cell.trim().trim_matches(['"', '\'']).to_lowercase();
    let lower = value.trim().to_lowercase();
    is_same(cell, value) || is_same(&bare, &lower) || bare.starts_with(&format!("{lower}:"))
}

/// Lists a column's values, beginning with those that resemble `wanted`.
fn list(seen: BTreeSet<&str>, wanted: &str) -> String {
    let mut cells = Vec::from_iter(seen);
    cells.sort_by_cached_key(|cell| !is_similar(cell, wanted));
    let mut shown: Vec<String> = cells
        .iter()
        .take(MAX_LISTED)
        .map(|cell| format!("`{}`", excerpt(cell)))
        .collect();
    shown.extend((cells.len() > MAX_LISTED).then(|| "…".to_owned()));
    shown.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unmatched(take: &Statistic, only: Option<&str>, rows: &str) -> Option<UnmatchedRows> {
        let column = ResultFileColumn {
            file: "r.csv".to_owned(),
            name: "st".to_owned(),
            is_json: false,
            over: None,
            only: Vec::from_iter(only.map(|value| ("st".to_owned(), value.to_owned()))),
        };
        let table = ResultTable::from_csv("r", &format!("st\n{rows}")).expect("a table");
        column.unmatched_rows(take, &[table]).expect("columns")
    }

    #[test]
    fn zero_needs_rows_and_no_near_miss() {
        for (value, rows, expected) in [
            ("error", "", Some(false)),
            ("error", "ok\nERROR\n", Some(false)),
            ("error", "'error'\n", Some(false)),
            ("error", "Error: refused\n", Some(false)),
            ("error", "ok\n", Some(true)),
            ("undone", "done\n", Some(true)),
            ("error", "ok\nerror\n", None),
            ("0", "True\n", None),
        ] {
            for found in [
                unmatched(&Statistic::Count, Some(value), rows),
                unmatched(&Statistic::Share(value.to_owned()), None, rows),
            ] {
                assert_eq!(
                    found.map(|found| found.is_zero),
                    expected,
                    "{value}: {rows}"
                );
            }
        }
        assert!(unmatched(&Statistic::Count, None, "").is_some_and(|found| found.is_zero));
    }
}
