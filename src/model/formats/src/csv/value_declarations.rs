//! [`ValueDeclarations`]: the unit of a file's values and their kind (one-way or round-trip),
//! inferred from its comment lines, titles and headers.

use super::metadata_comments::{key_and_value, parse_kind};
use super::orientation::Orientation;
use crate::error::SheetErrorExt;
use crate::error::{Kind, Place, Problem, ReadError};
use crate::read_options::ReadOptions;
use longhaul_core::sanitize::excerpt;
use longhaul_core::units::DelayUnit;
use longhaul_matrix::Metadata;
use longhaul_sheet::{
    ColumnHeader, ColumnMeaning, DelayKind, DirectiveKey, HeaderRow, Row, Sheet, SheetErrorKind,
    SheetNote,
};

/// What a file declares about its values, such as their unit and whether they are round trips.
#[derive(Debug, Default)]
pub(crate) struct ValueDeclarations {
    unit: Option<(DelayUnit, u64)>,
    kind: Option<(Kind, u64)>,
    /// The header or title that implies round trips, if there is no `# kind:` line.
    round_trips: Option<String>,
    pub(crate) orientation: Orientation,
    pub(crate) metadata: Metadata,
}

/// The final unit of a file's values, and whether they are one-way delays or round trips.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ValueFormat {
    pub(crate) unit: DelayUnit,
    pub(crate) kind: Kind,
}

impl ValueDeclarations {
    /// Reads the unit and kind (one-way or round-trip) of a sheet's values: first from directives
    /// such as `# unit: ms`, then from titles.
    pub(crate) fn from_notes(sheet: &Sheet<'_>) -> Result<Self, ReadError> {
        let mut declarations = Self::default();
        if let Some(first) = sheet.rows().next()
            && let Some(header) = HeaderRow::from_row(&first)
            && header.find(ColumnMeaning::Latitude).is_some()
            && header.find(ColumnMeaning::Longitude).is_some()
            && header
                .find(ColumnMeaning::From)
                .and(header.find(ColumnMeaning::To))
                .is_none()
            && !sheet.repeats_names()
        {
            return Err(sheet.read_error(Place::Line(first.line), Problem::Coordinates));
        }
        for note in sheet.notes() {
            declarations
                .apply_note(note)
                .map_err(|problem| sheet.read_error(Place::Line(note.line), problem))?;
        }
        let has_unit = declarations.unit.is_some();
        // Captions below the table are considered as well.
        for note in sheet.notes() {
            // longhaul's own matrices always hold delays, and may have one-word comments such as
            // `bw`.
            if !sheet.is_own() {
                note.check_subject(ColumnMeaning::Delay)
                    .map_err(|problem| sheet.error(note.line, problem))?;
            }
            let mut column = note.title();
            // A `# unit:` line overrides units mentioned in other comments.
            if has_unit && note.is_comment {
                (column.unit, column.odd_unit) = (None, None);
            }
            if matches!(column.field, None | Some(ColumnMeaning::Rtt)) && note.stated().is_none() {
                declarations.apply_header(sheet, note.line, &column)?;
            }
        }
        Ok(declarations)
    }

    fn apply_note(&mut self, note: &SheetNote) -> Result<(), Problem> {
        match note.stated() {
            Some((DirectiveKey::Unit, _)) => {
                check_once("unit", note, self.unit.map(|(_, line)| line))?;
                self.unit = note.delay_unit()?.map(|unit| (unit, note.line));
                return Ok(());
            }
            Some((DirectiveKey::Kind, value)) => {
                check_once("kind", note, self.kind.map(|(_, line)| line))?;
                self.kind = Some((parse_kind(&excerpt(value))?, note.line));
                return Ok(());
            }
            // The decimal mark applies only to this file, so it is not kept as a comment.
            Some((DirectiveKey::Decimal, _)) => return Ok(()),
            _ => {}
        }
        if let Some(rows) = note.rows() {
            self.orientation.state(rows);
            return Ok(());
        }
        let (key, value) = key_and_value(&note.text).unwrap_or_default();
        let metadata = &mut self.metadata;
        match key {
            _ if !note.is_comment || note.text.is_empty() => {}
            "source" if metadata.source.is_none() => metadata.source = Some(value.to_owned()),
            "date" if metadata.date.is_none() => metadata.date = Some(value.to_owned()),
            _ => metadata.comments.push(note.text.clone()),
        }
        Ok(())
    }

    /// Records the unit, kind (one-way or round-trip) and row orientation stated in the table's
    /// top-left cell.
    pub(crate) fn apply_corner(&mut self, sheet: &Sheet<'_>, first: &Row) -> Result<(), ReadError> {
        let corner = first.get(0);
        self.orientation.apply_corner(corner);
        let note = SheetNote {
            line: first.line,
            text: corner.to_owned(),
            is_comment: true,
            is_above: true,
        };
        if let Some((DirectiveKey::Unit | DirectiveKey::Kind, _)) = note.stated() {
            return self
                .apply_note(&note)
                .map_err(|problem| sheet.read_error(Place::Line(first.line), problem));
        }
        let column = ColumnHeader::from_header(corner, 0);
        column
            .check_subject(ColumnMeaning::Delay)
            .map_err(|problem| sheet.error(first.line, problem))?;
        self.apply_header(sheet, first.line, &column)
    }

    /// Records the unit and kind (one-way or round-trip) implied by a column header, top-left cell
    /// or title.
    pub(crate) fn apply_header(
        &mut self,
        sheet: &Sheet<'_>,
        line: u64,
        column: &ColumnHeader,
    ) -> Result<(), ReadError> {
        // A declared unit also resolves an ambiguous header such as `Latency (US)`.
        let named = match column.delay_unit() {
            Err(SheetErrorKind::OddUnit { .. }) if self.unit.is_some() => None,
            named => named.map_err(|problem| sheet.read_error(Place::Line(line), problem))?,
        };
        if let Some(unit) = named {
            match self.unit {
                Some((first, at)) if first != unit => {
                    return Err(sheet.read_error(
                        Place::Line(line),
                        Problem::UnitsDiffer {
                            text: column.text.clone(),
                            first,
                            line: at,
                        },
                    ));
                }
                _ => self.unit = Some((unit, line)),
            }
        }
        let is_undeclared = self.kind.is_none() || self.round_trips.is_some();
        if column.way == Some(DelayKind::OneWay) && is_undeclared {
            self.kind = Some((Kind::OneWay, line));
            self.round_trips = None;
        } else if column.field == Some(ColumnMeaning::Rtt) && self.kind.is_none() {
            self.kind = Some((Kind::Rtt, line));
            self.round_trips = Some(column.text.clone());
        }
        Ok(())
    }

    /// Returns the unit, which defaults to milliseconds.
    pub(crate) fn unit(&self) -> DelayUnit {
        self.unit.map_or_default(|(unit, _)| unit)
    }

    /// Returns the unit declared in the file, with its line number.
    pub(crate) fn stated_unit(&self) -> Option<(DelayUnit, u64)> {
        self.unit
    }

    /// Returns `true` if the file declares or implies whether its values are one-way or round-trip.
    pub(crate) fn has_kind(&self) -> bool {
        self.kind.is_some()
    }

    /// Combines the file's declarations with `options`. The `--split-rtt` option is required if the
    /// file holds round trips, and is an error if it holds one-way delays. If the file does not
    /// say, the option marks the values as round trips.
    pub(crate) fn resolve(
        &self,
        sheet: &Sheet<'_>,
        options: ReadOptions,
    ) -> Result<ValueFormat, ReadError> {
        let kind = match (self.kind, options.split_rtt) {
            (Some((Kind::Rtt, line)), None) => {
                let problem = self
                    .round_trips
                    .clone()
                    .map_or(Problem::SplitNeeded, Problem::SaysRoundTrips);
                return Err(sheet.read_error(Place::Line(line), problem));
            }
            (Some((Kind::OneWay, line)), Some(_)) => {
                return Err(sheet.read_error(Place::Line(line), Problem::SplitOfOneWay));
            }
            (_, Some(_)) => Kind::Rtt,
            (_, None) => Kind::OneWay,
        };
        let unit = match (self.unit, options.latency_unit) {
            (Some((stated, line)), Some(given)) if given != stated => {
                return Err(
                    sheet.read_error(Place::Line(line), Problem::UnitOption { given, stated })
                );
            }
            (_, given) => given.unwrap_or(self.unit()),
        };
        Ok(ValueFormat { unit, kind })
    }
}

fn check_once(key: &'static str, note: &SheetNote, first: Option<u64>) -> Result<(), Problem> {
    match first {
        Some(first) => Err(Problem::KeyTwice { key, first }),
        None if !note.is_above => Err(Problem::KeyTooLate(key)),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::RttSplit;

    fn resolved(text: &str, split: bool) -> Result<(DelayUnit, Kind), String> {
        let sheet = Sheet::from_text("t.csv", text).unwrap();
        let options = ReadOptions {
            split_rtt: split.then_some(RttSplit::Halves),
            ..ReadOptions::default()
        };
        let scale = ValueDeclarations::from_notes(&sheet)
            .and_then(|declarations| declarations.resolve(&sheet, options));
        scale
            .map(|format| (format.unit, format.kind))
            .map_err(|error| error.to_string())
    }

    #[test]
    fn infers_unit_and_delay_kind_from_comment_lines() {
        let table = "a,b\n0,12\n13,0\n";
        for (notes, split, unit, kind) in [
            ("", false, DelayUnit::Ms, Kind::OneWay),
            ("", true, DelayUnit::Ms, Kind::Rtt),
            ("# unit: us\n# kind: rtt\n", true, DelayUnit::Us, Kind::Rtt),
            ("Unit: us,\n", false, DelayUnit::Us, Kind::OneWay),
            (
                "Latency of our sites (s)\n",
                false,
                DelayUnit::S,
                Kind::OneWay,
            ),
            ("# RTT in us\n", true, DelayUnit::Us, Kind::Rtt),
            (
                "# one-way, half of the RTT\n",
                false,
                DelayUnit::Ms,
                Kind::OneWay,
            ),
            (
                "Latency within the US\n",
                false,
                DelayUnit::Ms,
                Kind::OneWay,
            ),
        ] {
            let found = resolved(&format!("{notes}{table}"), split);
            assert_eq!(found, Ok((unit, kind)), "{notes}");
        }
        for (notes, unit) in [
            ("# unit: us\n# delays in ms before\n", DelayUnit::Us),
            (
                "# kind: one-way\n# half of the round trips\n# RTTs (us) of 2024\n",
                DelayUnit::Us,
            ),
            ("# bw\n# unit: us\n# kind: one-way\n", DelayUnit::Us),
            (
                "# pinged every 5 s\n# jitter (us) is left out\n",
                DelayUnit::Ms,
            ),
        ] {
            let found = resolved(&format!("{notes}{table}"), false);
            assert_eq!(found, Ok((unit, Kind::OneWay)), "{notes}");
        }
        let contradicted = resolved(&format!("# kind: one-way\n{table}"), true);
        assert_eq!(
            contradicted.unwrap_err(),
            "t.csv:1: the file holds one-way delays, but `--split-rtt` applies only to round-trip times; remove the option, or write `# kind: rtt`"
        );
    }
}
