//! Parses the times, durations and quantities in the cells of a trace.

use super::TraceReader;
use crate::timeline::TimeOffsetError;
use crate::timeline::timestamp::Timestamp;
use crate::timeline::trace::path_values::is_zero;
use crate::timeline::trace_error::TraceErrorKind;
use longhaul_core::units::{DeclaredUnit, DelayUnit, Span, scaled_decimal};
use longhaul_formats::Quantity;
use longhaul_matrix::MAX_DELAY;
use longhaul_sheet::{ColumnMeaning, Row};

impl TraceReader<'_> {
    pub(super) fn when(&mut self, row: &Row) -> Result<Timestamp, TraceErrorKind> {
        let (text, unit) = self.cell(row, ColumnMeaning::Time)?.unwrap_or_default();
        let scale = unit.and_then(DeclaredUnit::time).map(DelayUnit::nanos);
        // A trace with a start has only offsets, which must be the same on every machine.
        let parsed = match self.start {
            Some(_) => Timestamp::parse(&text, scale),
            None => self.clock.parse(&text, scale),
        };
        let when = match parsed {
            Ok(when) => when,
            Err(error)
                if text.contains([':', '/']) || matches!(error, TimeOffsetError::TooLate(_)) =>
            {
                return Err(TraceErrorKind::Clock(text.into_owned()));
            }
            Err(error) => return Err(error.into()),
        };

        let Some((start, from)) = &self.start else {
            return Ok(when);
        };
        match when.nanos().checked_sub(from.nanos()) {
            Some(since) => Ok(Timestamp::Since(since)),
            None => Err(TraceErrorKind::BeforeStart {
                time: text.into_owned(),
                start: start.clone(),
            }),
        }
    }

    pub(super) fn span(
        &self,
        row: &Row,
        meaning: ColumnMeaning,
    ) -> Result<Option<Span>, TraceErrorKind> {
        let Some((text, unit)) = self.cell(row, meaning)? else {
            return Ok(None);
        };
        let unit = unit.and_then(DeclaredUnit::time).unwrap_or(self.unit);
        let ns = match scaled_decimal(&text, unit.nanos()) {
            Some(ns) => ns,
            None if text.starts_with('-') => {
                return Err(TraceErrorKind::Negative(text.into_owned()));
            }
            None => match text.parse::<Span>() {
                Ok(span) => u128::from(span.as_nanos()),
                Err(_) => return Err(TraceErrorKind::Duration(text.into_owned())),
            },
        };
        match u64::try_from(ns) {
            Ok(ns) if ns <= MAX_DELAY.as_nanos() => Ok(Some(Span::from_nanos(ns))),
            _ => Err(TraceErrorKind::TooLong(self.text(row, meaning).to_owned())),
        }
    }

    /// Parses a loss or a rate; plain numbers take their unit from the header.
    pub(super) fn quantity<Q: Quantity>(
        &self,
        row: &Row,
        meaning: ColumnMeaning,
    ) -> Result<Option<Q>, TraceErrorKind> {
        let Some((text, unit)) = self.cell(row, meaning)? else {
            return Ok(None);
        };
        Ok(Some(match Q::plain(&text, unit) {
            Some(value) => value,
            None if is_zero(&text) && meaning == ColumnMeaning::Rate => "0bit".parse()?,
            None => text.parse()?,
        }))
    }
}
