//! Parses the lines of a trace that change a link.

use super::super::link_columns::CellError;
use super::super::{LinkTraceLine, TraceLine};
use super::{Timestamp, TraceErrorKind, TraceReader};
use crate::intended::{PathRule, RuleField};
use longhaul_core::sheet::{ColumnMeaning, Row, is_missing_value};
use longhaul_core::units::{Probability, Rate, Span};

impl TraceReader<'_> {
    /// Returns the index of the cell that names a link, if the line is for one.
    pub(super) fn link_index(&self, row: &Row) -> Option<usize> {
        let index = self.links.link()?.index;
        let has_others = self.column(ColumnMeaning::To).is_some() || self.links.node().is_some();
        (!has_others || !row.get(index).is_empty()).then_some(index)
    }

    pub(super) fn link_line(
        &self,
        row: &Row,
        index: usize,
    ) -> Result<(Timestamp, TraceLine), CellError> {
        self.check_width(row, Some(index))
            .map_err(|problem| (None, problem))?;
        let when = self
            .when(row)
            .map_err(|problem| self.in_column(Some(ColumnMeaning::Time), problem))?;
        let mut others = (self
            .links
            .rate_indices()
            .chain(self.index(ColumnMeaning::To)))
        .chain(self.links.node().map(|column| column.index));
        if others.any(|index| !row.get(index).is_empty()) {
            return Err((None, TraceErrorKind::LinkAndOther));
        }
        let state = self
            .links
            .state()
            .filter(|state| !is_missing_value(row.get(state.index)));
        let state = state
            .map(|state| {
                row.get(state.index)
                    .parse()
                    .map_err(|problem| state.error(problem))
            })
            .transpose()?;
        let from = Some(self.text(row, ColumnMeaning::From)).filter(|from| !from.is_empty());
        let further = self.further.rule(row, self.numbers)?;
        let mut rule =
            further
                .unwrap_or_else(PathRule::everywhere)
                .for_link(row.get(index), from, state);
        let queue = self.links.queue(row, self.numbers)?;
        let mut texts = vec![("queue", queue.map(|queue| queue.to_string()))];
        for (name, field) in [
            ("delay", ColumnMeaning::Delay),
            ("jitter", ColumnMeaning::Jitter),
            ("loss", ColumnMeaning::Loss),
            ("rate", ColumnMeaning::Rate),
        ] {
            let text = self
                .link_value(row, field)
                .map_err(|problem| self.in_column(Some(field), problem))?;
            texts.push((name, text));
        }
        for (field, text) in texts
            .into_iter()
            .filter_map(|(name, text)| RuleField::named(name).zip(text))
        {
            rule.set(field, &text)
                .map_err(|problem| (None, problem.into()))?;
        }
        if rule.puts_back() {
            return Err((None, TraceErrorKind::LinkUnchanged));
        }
        let line = LinkTraceLine {
            line: row.line,
            at: Span::ZERO,
            rule,
        };
        Ok((when, TraceLine::Link(Box::new(line))))
    }

    /// Returns the value of a cell with its unit, or `None` if it is empty.
    fn link_value(
        &self,
        row: &Row,
        field: ColumnMeaning,
    ) -> Result<Option<String>, TraceErrorKind> {
        Ok(match field {
            ColumnMeaning::Rate if self.text(row, field).eq_ignore_ascii_case("none") => {
                Some("none".to_owned())
            }
            ColumnMeaning::Rate => self
                .quantity::<Rate>(row, field)?
                .map(|rate| rate.to_string()),
            ColumnMeaning::Loss => self
                .quantity::<Probability>(row, field)?
                .map(|loss| loss.to_string()),
            _ => self.span(row, field)?.map(|span| span.to_string()),
        })
    }
}
