//! Parses the lines of a trace according to its header.

mod cells;
mod gaps;
mod recorded;

pub(super) use recorded::SampleSpread;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::f64::consts::FRAC_1_SQRT_2;
use std::iter::Peekable;
use std::slice::Iter;

use super::super::timestamp::{LogClock, Timestamp};
use super::super::trace_error::{TraceError, TraceErrorKind};
use super::header::{
    FIELDS, TraceHeader, gives_time_unit, header_error, parse_header, round_trip_note, title_unit,
};
use super::impairment_columns::ImpairmentColumns;
use super::link_columns::{CellError, LinkColumns};
use super::path_values::{is_gap, keeps_rate};
use super::{LinkTraceLine, NodeEntry, PathLine, PathValues, TraceLine, TraceOptions, TraceTarget};
use crate::intended::{LinkState, PathRule, RateOrNone};
use longhaul_core::outage_cause::OutageCause;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{self, DeclaredUnit, DelayUnit, Span};
use longhaul_formats::unused_columns;
use longhaul_sheet::{
    ColumnHeader, ColumnMeaning, DirectiveKey, NodeNameIndex, NumberFormatDetector, Row, Sheet,
    SheetErrorKind, SheetNote, is_missing_value,
};

/// The number of [`FIELDS`] whose cells a line of a path cannot leave out.
const REQUIRED_CELLS: usize = 4;

/// The text of a numeric cell, and the default unit from its header.
type NumericCell<'r> = (Cow<'r, str>, Option<DeclaredUnit>);

/// A line whose `at` is not set yet.
pub(super) struct ParsedLine {
    pub(super) when: Timestamp,
    pub(super) line: TraceLine,
    /// The sender and the receiver, if the line is for a path.
    pub(super) ends: [NodeIndex; 2],
    pub(super) spread: SampleSpread,
    pub(super) is_round_trip: bool,
    pub(super) cause: Option<OutageCause>,
}

/// Parser state for a trace file.
pub(super) struct TraceReader<'s> {
    sheet: &'s Sheet<'s>,
    /// The path or link of all lines, if they name none.
    target: Option<&'s TraceTarget>,
    numbers: NumberFormatDetector,
    notes: Peekable<Iter<'s, SheetNote>>,
    /// Default unit of delays and jitters whose header has none.
    unit: DelayUnit,
    /// The `# start:` time, as text and parsed, which is subtracted from all timestamps.
    start: Option<(String, Timestamp)>,
    pub(super) base: Option<String>,
    /// True if a base is given outside the file.
    has_given_base: bool,
    /// Column of each of [`FIELDS`], with the unit from its header.
    columns: Vec<Option<(ColumnHeader, Option<DeclaredUnit>)>>,
    links: LinkColumns,
    further: ImpairmentColumns,
    /// The columns that set no impairment.
    unused: Vec<usize>,
    /// The columns `min_ms`, `max_ms` and `probes`.
    spread_columns: [Option<usize>; 3],
    /// The first line with an invalid value in one of them.
    invalid_spread: Option<u64>,
    /// The ends of the latest path.
    ends: [NodeIndex; 2],
    /// The latest time of a recording, which all lines of one measurement share.
    latest_time: Option<(String, Timestamp)>,
    /// The cause of an outage that a comment states for the next line.
    cause: Option<OutageCause>,
    pub(super) has_round_trips: bool,
    clock: LogClock,
    is_jitter_deviation: bool,
    /// The first line and the number of the missing samples, by column.
    gaps: BTreeMap<usize, (u64, usize)>,
    /// The column and line of each missing sample that is not yet known to be selected.
    pending_gaps: Vec<(usize, u64)>,
    pub(super) name_index: NodeNameIndex,
}

impl<'s> TraceReader<'s> {
    /// Creates a parser from the header row and the `#` comment directives above it.
    pub(super) fn new(
        sheet: &'s Sheet<'s>,
        header: &Row,
        options: &TraceOptions<'s>,
    ) -> Result<Self, TraceError> {
        let TraceOptions { split, target, .. } = *options;
        let round_trips = round_trip_note(sheet);
        if let (Some(note), None) = (round_trips, split) {
            let problem = TraceErrorKind::RoundTrips(note.title().text);
            return Err(TraceError::at_line(sheet.file(), note.line, problem));
        }
        let TraceHeader {
            header: columns,
            links,
            further,
            unused,
        } = parse_header(sheet, header, split, target.is_some())?;
        let rtt = columns.find(ColumnMeaning::Rtt);
        let jitter = columns
            .find(ColumnMeaning::Jitter)
            .map(|column| column.text.to_lowercase());
        let mut reader = Self {
            sheet,
            target,
            numbers: sheet.numbers(),
            notes: sheet.notes().iter().peekable(),
            unit: title_unit(sheet)?,
            start: None,
            base: None,
            has_given_base: options.has_given_base,
            columns: vec![],
            links,
            further,
            unused,
            spread_columns: recorded::spread_columns(header),
            invalid_spread: None,
            ends: [0; 2],
            latest_time: None,
            cause: None,
            has_round_trips: round_trips.is_some() || rtt.is_some(),
            clock: LogClock::new(options.selection.zone.clone()),
            is_jitter_deviation: jitter
                .is_some_and(|text| !text.contains("jitter") && !text.contains("varia")),
            gaps: BTreeMap::new(),
            pending_gaps: Vec::new(),
            name_index: NodeNameIndex::default(),
        };
        reader.apply_notes_before(header.line)?;

        for field in FIELDS {
            let meaning = if field == ColumnMeaning::Delay && rtt.is_some() {
                ColumnMeaning::Rtt
            } else {
                field
            };
            let Some(column) = columns.find(meaning).cloned() else {
                reader.columns.push(None);
                continue;
            };
            let unit = column
                .unit_for(meaning)
                .map_err(|problem| header_error(sheet, header, column.place, problem.into()))?;
            if meaning == ColumnMeaning::Time
                && unit.is_none()
                && let Some(note) = sheet
                    .notes()
                    .iter()
                    .find(|note| note.stated().is_none() && gives_time_unit(note))
            {
                let problem = TraceErrorKind::UnitOfTimes(note.text.clone());
                return Err(TraceError::at_line(sheet.file(), note.line, problem));
            }
            reader.columns.push(Some((column, unit)));
        }
        Ok(reader)
    }

    /// Returns the notes on the columns and cells that were ignored.
    pub(super) fn remarks(&self, header: &Row) -> Vec<String> {
        let mut unused = self.unused.clone();
        unused.retain(|index| !self.spread_columns.contains(&Some(*index)));
        let mut remarks = Vec::from_iter(unused_columns(self.sheet, Some(header), &unused));
        if let Some(line) = self.invalid_spread {
            remarks.push(format!(
                "invalid values of `min_ms`, `max_ms` or `probes` are ignored, starting at line {line}"
            ));
        }
        remarks
    }

    fn index(&self, meaning: ColumnMeaning) -> Option<usize> {
        self.column(meaning).map(|(column, _)| column.place)
    }

    /// Fails if a directive such as `# unit:` follows the last line.
    pub(super) fn check_last_notes(&mut self) -> Result<(), TraceError> {
        if let Some(note) = self.notes.find(|note| {
            matches!(
                note.stated(),
                Some((
                    DirectiveKey::Unit | DirectiveKey::Start | DirectiveKey::Base,
                    _
                ))
            )
        }) {
            let problem = TraceErrorKind::TooLow(note.text.clone());
            return Err(TraceError::at_line(self.sheet.file(), note.line, problem));
        }
        Ok(())
    }

    /// Applies the `#` comment directives, such as `# unit:`, that precede `line`.
    fn apply_notes_before(&mut self, line: u64) -> Result<(), TraceError> {
        while let Some(note) = self.notes.next_if(|note| note.line < line) {
            self.apply_note(note)
                .map_err(|problem| TraceError::at_line(self.sheet.file(), note.line, problem))?;
        }
        Ok(())
    }

    fn apply_note(&mut self, note: &SheetNote) -> Result<(), TraceErrorKind> {
        match note.stated() {
            Some((DirectiveKey::Unit, _)) => self.unit = note.delay_unit()?.unwrap_or(self.unit),
            Some((DirectiveKey::Start, value)) => {
                self.start = Some((value.to_owned(), Timestamp::parse(value, None)?));
            }
            Some((DirectiveKey::Base, value)) => self.base = Some(value.to_owned()),
            _ => self.note_cause(&note.text),
        }
        Ok(())
    }

    pub(super) fn line(&mut self, row: &Row) -> Result<ParsedLine, TraceError> {
        self.apply_notes_before(row.line)?;
        let (when, line) = self
            .path_or_node(row)
            .map_err(|(column, problem)| TraceError {
                column: column.map(|(index, name)| (self.sheet.column(index), name)),
                ..TraceError::at_line(self.sheet.file(), row.line, problem)
            })?;
        self.record_gaps(row, &line);
        Ok(ParsedLine {
            when,
            line,
            ends: self.ends,
            spread: self.spread(row),
            is_round_trip: self.has_round_trips,
            cause: self.cause.take(),
        })
    }

    fn path_or_node(&mut self, row: &Row) -> Result<(Timestamp, TraceLine), CellError> {
        if let Some(rule) = self.link(row)? {
            return self.link_line(row, rule);
        }
        let has_paths = self.column(ColumnMeaning::To).is_some();
        let node = self
            .links
            .node()
            .map(|column| column.index)
            .filter(|index| !has_paths || !row.get(*index).is_empty());
        self.check_width(row, node)
            .map_err(|problem| (None, problem))?;
        let when = self
            .when(row)
            .map_err(|problem| self.in_column(Some(ColumnMeaning::Time), problem))?;
        let up = self.links.rate("up", row, self.numbers)?;
        let down = self.links.rate("down", row, self.numbers)?;
        let queue = self.links.queue(row, self.numbers)?;
        let rule = self.further.rule(row, self.numbers)?;
        let Some(index) = node else {
            if [up, down].iter().flatten().any(|rate| rate.0.is_some()) {
                return Err((None, TraceErrorKind::PathAndNode));
            }
            let mut entry = self.entry(row)?;
            entry.values.queue = queue;
            entry.values.rule = rule.map(Box::new);
            return Ok((when, TraceLine::Path(entry)));
        };
        if rule.is_some()
            || FIELDS[1..]
                .iter()
                .any(|field| !is_missing_value(self.text(row, *field)))
        {
            return Err((None, TraceErrorKind::PathAndNode));
        }
        let node = self
            .name_index
            .get_or_insert(row.get(index), row.line)
            .map_err(|problem| (Some((index, "node")), TraceErrorKind::from(problem)))?;
        let entry = NodeEntry {
            line: row.line,
            at: Span::ZERO,
            node: self.name_index.names()[node].clone(),
            up,
            down,
            queue,
        };
        Ok((when, TraceLine::Node(entry)))
    }

    /// Returns a rule with the link and the state that a line names, if it is for a link. A state
    /// beside a node is that of all its links.
    fn link(&self, row: &Row) -> Result<Option<PathRule>, CellError> {
        let column = (self.links.state()).filter(|state| !is_missing_value(row.get(state.index)));
        let state = column
            .map(|column| {
                row.get(column.index)
                    .parse::<LinkState>()
                    .map_err(|error| column.error(error))
            })
            .transpose()?;
        let [link, node] = [self.links.link(), self.links.node()]
            .map(|column| column.map(|column| row.get(column.index)));
        let has_others = self.column(ColumnMeaning::To).is_some() || node.is_some();
        let link = link.filter(|link| !has_others || !link.is_empty());
        let node = node.filter(|node| !node.is_empty());
        let from = Some(self.text(row, ColumnMeaning::From)).filter(|from| !from.is_empty());
        let rule = match (self.target, link, node.zip(state)) {
            (Some(TraceTarget::Link { name, from }), ..) => {
                PathRule::everywhere().for_link(name, from.as_deref(), state)
            }
            (_, Some(_), _) if node.is_some() => return Err((None, TraceErrorKind::LinkAndOther)),
            (_, Some(link), _) => PathRule::everywhere().for_link(link, from, state),
            (_, None, Some((node, state))) => PathRule::for_ends(node, state),
            (_, None, None) => {
                return column.map_or(Ok(None), |state| {
                    Err(state.error(TraceErrorKind::StateAlone))
                });
            }
        };
        Ok(Some(rule))
    }

    fn link_line(
        &mut self,
        row: &Row,
        target: PathRule,
    ) -> Result<(Timestamp, TraceLine), CellError> {
        let named = self.links.link().or(self.links.node());
        self.check_width(row, named.map(|column| column.index))
            .map_err(|problem| (None, problem))?;
        let when = self
            .when(row)
            .map_err(|problem| self.in_column(Some(ColumnMeaning::Time), problem))?;
        let mut others = self
            .links
            .rate_indices()
            .chain(self.index(ColumnMeaning::To));
        if others.any(|index| !row.get(index).is_empty()) {
            return Err((None, TraceErrorKind::LinkAndOther));
        }
        // An empty cell keeps the value of a link, as lines that only set a state have many.
        let values = PathValues {
            queue: self.links.queue(row, self.numbers)?,
            rule: self.further.rule(row, self.numbers)?.map(Box::new),
            ..self.values(row, |cell| !cell.is_empty() && !is_gap(cell))?
        };
        let is_recording =
            self.links.state().is_none() && self.index(ColumnMeaning::Delay).is_some();
        let may_be_gap = is_recording || self.target.is_some() || row.cells().any(is_gap);
        if values.is_empty() && target.puts_back() && !may_be_gap {
            return Err((None, TraceErrorKind::LinkUnchanged));
        }
        let line = LinkTraceLine {
            line: row.line,
            at: Span::ZERO,
            target,
            values,
            is_round_trip: self.has_round_trips,
        };
        Ok((when, TraceLine::Link(Box::new(line))))
    }

    /// Returns the column indices of the first `count` of [`FIELDS`].
    fn indices(&self, count: usize) -> impl Iterator<Item = usize> {
        self.columns[..count]
            .iter()
            .flatten()
            .map(|(column, _)| column.place)
    }

    /// Checks the number of cells; those after the last required column may be missing. `node` is
    /// the index of the node's name, if the line has one.
    fn check_width(&self, row: &Row, node: Option<usize>) -> Result<(), TraceErrorKind> {
        let last = self
            .indices(FIELDS.len())
            .chain(self.links.indices())
            .chain(self.further.indices())
            .chain(self.unused.iter().copied())
            .max();
        let last_needed = self
            .indices(if node.is_some() { 1 } else { REQUIRED_CELLS })
            .chain(node)
            .max();
        let [needed, wanted] = [last_needed, last].map(|index| index.map_or(0, |index| index + 1));
        let found = row.len();
        if !(needed..=wanted).contains(&found) {
            return Err(TraceErrorKind::Fields { found, wanted });
        }
        Ok(())
    }

    fn in_column(&self, meaning: Option<ColumnMeaning>, problem: TraceErrorKind) -> CellError {
        let column =
            meaning.and_then(|meaning| Some((self.column(meaning)?.0.place, meaning.name())));
        (column, problem)
    }

    fn column(&self, meaning: ColumnMeaning) -> Option<&(ColumnHeader, Option<DeclaredUnit>)> {
        self.columns[FIELDS.iter().position(|known| *known == meaning)?].as_ref()
    }

    fn entry(&mut self, row: &Row) -> Result<PathLine, CellError> {
        let from = self.node(row, ColumnMeaning::From)?;
        let to = self.node(row, ColumnMeaning::To)?;
        self.ends = [from, to];
        let [from, to] = self.ends.map(|node| self.name_index.names()[node].clone());
        // With a base, the name may be that of a region.
        if from == to && self.base.is_none() && !self.has_given_base {
            let problem = TraceErrorKind::Itself(to.to_string());
            return Err(self.in_column(Some(ColumnMeaning::To), problem));
        }
        let values = self.values(row, |cell| !is_gap(cell))?;
        // Without a delay, only the base shows whether the line is valid.
        if values.delay.is_some() {
            values
                .impairment()
                .checked_with_outage()
                .map_err(|error| (None, error.into()))?;
        }
        Ok(PathLine {
            line: row.line,
            at: Span::ZERO,
            from,
            to,
            values,
            is_implied: false,
        })
    }

    /// Parses the delay, jitter, loss and rate of a path or link. A cell that is a sample but has
    /// no number switches its value off.
    fn values(&self, row: &Row, is_sample: fn(&str) -> bool) -> Result<PathValues, CellError> {
        use ColumnMeaning::{Delay, Jitter, Loss, Rate};
        let mut delay = self.span(row, Delay).map_err(self.in_field(Delay))?;
        let loss = self.quantity(row, Loss).map_err(self.in_field(Loss))?;
        let mut jitter = self.span(row, Jitter).map_err(self.in_field(Jitter))?;
        let rate = self.quantity(row, Rate).map_err(self.in_field(Rate))?;
        if self.has_round_trips {
            delay = delay.map(|rtt| Span::from_nanos(rtt.as_nanos() / 2));
            // The variances of independent directions add up.
            jitter =
                jitter.and_then(|span| Span::from_millis_f64(span.as_millis_f64() * FRAC_1_SQRT_2));
        }
        let [has_jitter, has_loss] = [Jitter, Loss].map(|meaning| {
            self.index(meaning)
                .is_some_and(|index| is_sample(row.get(index)))
        });
        let has_rate = !keeps_rate(self.text(row, Rate));
        Ok(PathValues {
            delay: delay.map(|span| units::Delay::from_nanos(span.as_nanos())),
            jitter: has_jitter.then(|| jitter.unwrap_or_default()),
            is_jitter_deviation: self.is_jitter_deviation,
            loss: has_loss.then(|| loss.unwrap_or_default()),
            rate: has_rate.then_some(RateOrNone(rate)),
            ..PathValues::default()
        })
    }

    fn in_field(&self, meaning: ColumnMeaning) -> impl Fn(TraceErrorKind) -> CellError {
        move |problem| self.in_column(Some(meaning), problem)
    }

    /// Returns the numeric cell for `meaning`, or `None` if it is empty or has no column.
    fn cell<'r>(
        &self,
        row: &'r Row,
        meaning: ColumnMeaning,
    ) -> Result<Option<NumericCell<'r>>, SheetErrorKind> {
        let Some((column, scale)) = self.column(meaning) else {
            return Ok(None);
        };
        let text = self.numbers.plain(row.get(column.place))?;
        Ok(text.map(|text| (text, *scale)))
    }

    fn text<'r>(&self, row: &'r Row, meaning: ColumnMeaning) -> &'r str {
        self.column(meaning)
            .map_or("", |(column, _)| row.get(column.place))
    }

    fn node(&mut self, row: &Row, meaning: ColumnMeaning) -> Result<NodeIndex, CellError> {
        let text = match self.target {
            Some(TraceTarget::Path(from, _)) if meaning == ColumnMeaning::From => from.as_str(),
            Some(TraceTarget::Path(_, to)) => to.as_str(),
            _ => self.text(row, meaning),
        };
        let index = self.name_index.get_or_insert(text, row.line);
        index.map_err(|problem| self.in_column(Some(meaning), problem.into()))
    }
}
