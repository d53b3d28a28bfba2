//! Parses trace columns that set additional impairment fields, such as `duplicate` or
//! `burstLength`.

use longhaul_sheet::{HeaderRow, NumberFormatDetector, Row, SheetErrorKind, is_missing_value};

use super::super::trace_error::TraceErrorKind;
use super::link_columns::CellError;
use super::path_values::without_zero_fraction;
use crate::intended::{PathRule, RuleField};

/// Fields that are parsed elsewhere, because their headers may carry units.
const READ_ELSEWHERE: [&str; 5] = ["delay", "jitter", "loss", "rate", "queue"];

/// The trace's additional columns, each as its index and the rule field that it sets.
#[derive(Debug, Default)]
pub(super) struct ImpairmentColumns(Vec<(usize, RuleField)>);

impl ImpairmentColumns {
    /// Finds the columns in a header. Errors carry the column's index.
    pub(super) fn find(header_row: &HeaderRow) -> Result<Self, (usize, TraceErrorKind)> {
        let mut found: Vec<(usize, RuleField)> = Vec::new();
        for header in header_row.all() {
            let Some(field) = RuleField::named(&header.text)
                .filter(|field| !READ_ELSEWHERE.contains(&field.name))
            else {
                continue;
            };
            if let Some((first, _)) = found.iter().find(|(_, known)| *known == field) {
                let twice = SheetErrorKind::ColumnTwice {
                    column: header.text.clone(),
                    first: first + 1,
                };
                return Err((header.place, twice.into()));
            }
            found.push((header.place, field));
        }
        Ok(Self(found))
    }

    pub(super) fn indices(&self) -> impl Iterator<Item = usize> {
        self.0.iter().map(|(index, _)| *index)
    }

    /// Returns the fields of a line as a rule; `None` if all their cells are empty.
    pub(super) fn rule(
        &self,
        row: &Row,
        numbers: NumberFormatDetector,
    ) -> Result<Option<PathRule>, CellError> {
        let mut rule = None;
        for (index, field) in &self.0 {
            let cell = row.get(*index);
            if is_missing_value(cell) {
                continue;
            }
            // Only numbers follow the sheet's locale, such as a decimal comma.
            let plain = numbers
                .plain(cell)
                .ok()
                .flatten()
                .filter(|_| cell.starts_with(|first: char| first.is_ascii_digit()));
            rule.get_or_insert_with(PathRule::everywhere)
                .set(*field, plain.as_deref().map_or(cell, without_zero_fraction))
                .map_err(|problem| (Some((*index, field.name)), problem.into()))?;
        }
        Ok(rule)
    }
}
