//! Parses the columns that only recordings have, and takes a shortcut for their usual lines.

use super::{ParsedLine, TraceReader};
use crate::timeline::timestamp::Timestamp;
use crate::timeline::trace::{PathLine, PathValues, TraceLine};
use longhaul_core::outage_cause::OutageCause;
use longhaul_core::units::{Delay, DelayUnit, Probability, Span, scaled_decimal};
use longhaul_matrix::MAX_DELAY;
use longhaul_sheet::{Row, is_missing_value};

const GAP: &str = "NaN";
const DELAY_COLUMN: usize = 3;
const LOSS_COLUMN: usize = 4;

/// The range and the number of the probes behind a measured delay.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct SampleSpread {
    pub(crate) min: Option<Delay>,
    pub(crate) max: Option<Delay>,
    pub(crate) probes: Option<u32>,
}

/// A cell that needs the full parser.
struct UnusualCell;

pub(super) fn spread_columns(header: &Row) -> [Option<usize>; 3] {
    ["min_ms", "max_ms", "probes"].map(|name| header.cells().position(|cell| cell == name))
}

fn milliseconds(text: &str) -> Option<Delay> {
    let ns = u64::try_from(scaled_decimal(text, DelayUnit::Ms.nanos())?).ok()?;
    (ns <= MAX_DELAY.as_nanos()).then_some(Delay::from_nanos(ns))
}

fn count(text: &str) -> Option<u32> {
    u32::try_from(scaled_decimal(text, 1)?).ok()
}

fn share(text: &str) -> Option<Probability> {
    let is_number = text.starts_with(|first: char| first.is_ascii_digit());
    text.parse().ok().filter(|_| is_number)
}

fn value_or_gap<T>(cell: &str, parse: fn(&str) -> Option<T>) -> Result<Option<T>, UnusualCell> {
    if cell == GAP {
        return Ok(None);
    }
    parse(cell).map(Some).ok_or(UnusualCell)
}

impl TraceReader<'_> {
    pub(super) fn spread(&mut self, row: &Row) -> SampleSpread {
        let [min, max, probes] = self.spread_columns;
        let directions = if self.has_round_trips { 2 } else { 1 };
        let [min, max] = [min, max].map(|column| {
            let delay = self.spread_cell(row, column, milliseconds)?;
            Some(Delay::from_nanos(delay.as_nanos() / directions))
        });
        let probes = self.spread_cell(row, probes, count);
        SampleSpread { min, max, probes }
    }

    /// An invalid cell only gets a note, as it cannot change a replay.
    fn spread_cell<T>(
        &mut self,
        row: &Row,
        column: Option<usize>,
        parse: fn(&str) -> Option<T>,
    ) -> Option<T> {
        let cell = row.get(column?);
        let plain = self.numbers.plain(cell).ok().flatten();
        let value = plain.as_deref().and_then(parse);
        if value.is_none() && !is_missing_value(cell) {
            self.invalid_spread.get_or_insert(row.line);
        }
        value
    }

    /// Parses a line exactly as longhaul writes it, between known nodes. [`Self::line`] defines the
    /// syntax: it gives the same result, and takes every line for which this returns `None`.
    pub(in crate::timeline::trace) fn recorded_line(
        &mut self,
        line: u64,
        text: &str,
        has_spread: bool,
    ) -> Option<ParsedLine> {
        let mut cells = text.split(',');
        let when = self.recorded_time(cells.next()?)?;
        let from = self.name_index.find_spelling(cells.next()?)?;
        let to = self.name_index.find_spelling(cells.next()?)?;
        let delay = value_or_gap(cells.next()?, milliseconds).ok()?;
        let loss = value_or_gap(cells.next()?, share).ok()?;
        let spread = if has_spread {
            SampleSpread {
                min: value_or_gap(cells.next()?, milliseconds).ok()?,
                max: value_or_gap(cells.next()?, milliseconds).ok()?,
                probes: value_or_gap(cells.next()?, count).ok()?,
            }
        } else {
            SampleSpread::default()
        };
        if from == to || cells.next().is_some() {
            return None;
        }
        if delay.is_none() {
            self.record_gap(DELAY_COLUMN, line);
        }
        if loss.is_none() {
            self.record_gap(LOSS_COLUMN, line);
        }
        let names = self.name_index.names();
        let path = PathLine {
            line,
            at: Span::ZERO,
            from: names[from].clone(),
            to: names[to].clone(),
            values: PathValues {
                delay,
                loss,
                ..PathValues::default()
            },
            is_implied: false,
        };
        Some(ParsedLine {
            when,
            line: TraceLine::Path(path),
            ends: [from, to],
            spread,
            is_round_trip: false,
            cause: self.cause.take(),
        })
    }

    /// Keeps the cause of an outage that a comment states for the next line.
    pub(in crate::timeline::trace) fn note_cause(&mut self, comment: &str) {
        self.cause = OutageCause::from_comment(comment);
    }

    fn recorded_time(&mut self, cell: &str) -> Option<Timestamp> {
        if let Some((text, when)) = &self.latest_time
            && text == cell
        {
            return Some(*when);
        }
        let plain = self.numbers.plain(cell).ok().flatten()?;
        let when = self.clock.parse(&plain, None).ok()?;
        self.latest_time = Some((cell.to_owned(), when));
        Some(when)
    }
}
