//! Parses the lines of a trace according to its header.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::iter::Peekable;
use std::slice::Iter;

use super::super::clock::Timestamp;
use super::super::trace_error::{TraceError, TraceProblem};
use super::fields::FieldColumns;
use super::links::{self, CellProblem, LinkColumns};
use super::{Line, NodeEntry, TraceEntry};
use crate::intended::PathRule;
use longhaul_core::sheet::{
    Column, Columns, Field, Key, Note, Numbers, Roster, Row, Sheet, SheetProblem, Way,
    is_missing_value, way_of,
};
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::{Delay, DelayUnit, Probability, Span, Unit, scaled_decimal};
use longhaul_formats::Quantity;
use longhaul_matrix::MAX_DELAY;
use longhaul_shaping::Impairment;

/// The columns of lines that set a path. The first four are required.
const FIELDS: [Field; 7] = [
    Field::Time,
    Field::From,
    Field::To,
    Field::Delay,
    Field::Jitter,
    Field::Loss,
    Field::Rate,
];
const REQUIRED_FIELDS: usize = 4;

/// The text of a numeric cell, and the default unit from its header.
type Cell<'r> = (Cow<'r, str>, Option<Unit>);

/// Parser state for a trace file.
pub(super) struct Reader<'s> {
    sheet: &'s Sheet<'s>,
    numbers: Numbers,
    notes: Peekable<Iter<'s, Note>>,
    /// Default unit of delays and jitters whose header has none.
    unit: DelayUnit,
    /// The `# start:` time, as text and parsed, which is subtracted from all timestamps.
    start: Option<(String, Timestamp)>,
    base: Option<String>,
    /// Column of each of [`FIELDS`], with the unit from its header.
    columns: Vec<Option<(Column, Option<Unit>)>>,
    links: LinkColumns,
    further: FieldColumns,
    /// Values from additional columns such as `duplicate`, as one rule per line number.
    pub(super) rules: BTreeMap<u64, PathRule>,
    roster: Roster,
}

fn in_field(field: Field) -> impl Fn(TraceProblem) -> (Option<Field>, TraceProblem) {
    move |problem: TraceProblem| (Some(field), problem)
}

impl<'s> Reader<'s> {
    /// Creates a parser from the header row and the `#` comment directives above it.
    pub(super) fn new(sheet: &'s Sheet<'s>, header: &Row) -> Result<Self, TraceError> {
        let mut reader = Self {
            sheet,
            numbers: sheet.numbers(),
            notes: sheet.notes().iter().peekable(),
            unit: title_unit(sheet)?,
            start: None,
            base: None,
            columns: vec![],
            links: LinkColumns::default(),
            further: FieldColumns::default(),
            rules: BTreeMap::new(),
            roster: Roster::default(),
        };
        reader.apply_notes_before(header.line)?;
        let (columns, links, further) = parse_header(sheet, header)?;
        reader.links = links;
        reader.further = further;
        for field in FIELDS {
            let Some(column) = columns.find(field).cloned() else {
                reader.columns.push(None);
                continue;
            };
            let unit = column
                .unit_for(field)
                .map_err(|problem| header_error(sheet, header, column.place, problem.into()))?;
            if field == Field::Time
                && unit.is_none()
                && let Some(note) = sheet
                    .notes()
                    .iter()
                    .find(|note| note.stated().is_none() && gives_time_unit(note))
            {
                let problem = TraceProblem::UnitOfTimes(note.text.clone());
                return Err(TraceError::at_line(sheet.file(), note.line, problem));
            }
            reader.columns.push(Some((column, unit)));
        }
        Ok(reader)
    }

    /// Returns the path fields that the trace has columns for.
    pub(super) fn fields(&self) -> Vec<Field> {
        FIELDS
            .into_iter()
            .filter(|field| self.column(*field).is_some())
            .collect()
    }

    /// Returns the node names in order of first mention, and the path of the base matrix.
    pub(super) fn finish(mut self) -> Result<(Vec<NodeName>, Option<String>), TraceError> {
        if let Some(note) = self
            .notes
            .find(|note| matches!(note.stated(), Some((Key::Unit | Key::Start | Key::Base, _))))
        {
            let problem = TraceProblem::TooLow(note.text.clone());
            return Err(TraceError::at_line(self.sheet.file(), note.line, problem));
        }
        Ok((self.roster.into_names(), self.base))
    }

    /// Applies the `#` comment directives, such as `# unit:`, that precede `line`.
    fn apply_notes_before(&mut self, line: u64) -> Result<(), TraceError> {
        while let Some(note) = self.notes.next_if(|note| note.line < line) {
            self.apply_note(note)
                .map_err(|problem| TraceError::at_line(self.sheet.file(), note.line, problem))?;
        }
        Ok(())
    }

    fn apply_note(&mut self, note: &Note) -> Result<(), TraceProblem> {
        match note.stated() {
            Some((Key::Unit, _)) => self.unit = note.delay_unit()?.unwrap_or(self.unit),
            Some((Key::Start, value)) => {
                self.start = Some((value.to_owned(), Timestamp::parse(value, None)?));
            }
            Some((Key::Base, value)) => self.base = Some(value.to_owned()),
            _ => {}
        }
        Ok(())
    }

    /// Parses a trace line. The caller sets the line's `at` field from the returned timestamp.
    pub(super) fn line(&mut self, row: &Row) -> Result<(Timestamp, Line), TraceError> {
        self.apply_notes_before(row.line)?;
        self.path_or_node(row)
            .map_err(|(column, problem)| TraceError {
                column: column.map(|(index, name)| (self.sheet.column(index), name)),
                ..TraceError::at_line(self.sheet.file(), row.line, problem)
            })
    }

    fn path_or_node(&mut self, row: &Row) -> Result<(Timestamp, Line), CellProblem> {
        let has_paths = self.column(Field::From).is_some();
        let node = self
            .links
            .node()
            .map(|column| column.index)
            .filter(|index| !has_paths || !row.get(*index).is_empty());
        self.check_width(row, node)
            .map_err(|problem| (None, problem))?;
        let when = self
            .when(row)
            .map_err(|problem| self.in_column(Some(Field::Time), problem))?;
        let up = self.links.rate("up", row, self.numbers)?;
        let down = self.links.rate("down", row, self.numbers)?;
        let queue = self.links.queue(row, self.numbers)?;
        let rule = self.further.rule(row, self.numbers)?;
        let Some(index) = node else {
            if [up, down].iter().flatten().any(|rate| rate.0.is_some()) {
                return Err((None, TraceProblem::PathAndNode));
            }
            let mut entry = self
                .entry(row)
                .map_err(|(field, problem)| self.in_column(field, problem))?;
            entry.does.queue = queue;
            self.rules.extend(rule.map(|rule| (row.line, rule)));
            return Ok((when, Line::Path(entry)));
        };
        if rule.is_some()
            || FIELDS[1..]
                .iter()
                .any(|field| !is_missing_value(self.text(row, *field)))
        {
            return Err((None, TraceProblem::PathAndNode));
        }
        let node = self
            .roster
            .get_or_insert(row.get(index), row.line)
            .map_err(|problem| (Some((index, "node")), TraceProblem::from(problem)))?;
        let entry = NodeEntry {
            line: row.line,
            at: Span::ZERO,
            node: self.roster.names()[node].clone(),
            up,
            down,
            queue,
        };
        Ok((when, Line::Node(entry)))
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
    fn check_width(&self, row: &Row, node: Option<usize>) -> Result<(), TraceProblem> {
        let last = self
            .indices(FIELDS.len())
            .chain(self.links.indices())
            .chain(self.further.indices())
            .max();
        let last_needed = self
            .indices(if node.is_some() { 1 } else { REQUIRED_FIELDS })
            .chain(node)
            .max();
        let [needed, wanted] = [last_needed, last].map(|index| index.map_or(0, |index| index + 1));
        let found = row.len();
        if !(needed..=wanted).contains(&found) {
            return Err(TraceProblem::Fields { found, wanted });
        }
        Ok(())
    }

    fn in_column(&self, field: Option<Field>, problem: TraceProblem) -> CellProblem {
        let column = field.and_then(|field| Some((self.column(field)?.0.place, field.name())));
        (column, problem)
    }

    fn column(&self, field: Field) -> Option<&(Column, Option<Unit>)> {
        self.columns[FIELDS.iter().position(|known| *known == field)?].as_ref()
    }

    fn entry(&mut self, row: &Row) -> Result<TraceEntry, (Option<Field>, TraceProblem)> {
        let from = self.node(row, Field::From).map_err(in_field(Field::From))?;
        let to = self.node(row, Field::To).map_err(in_field(Field::To))?;
        let name = |index: NodeIndex| self.roster.names()[index].clone();
        if from == to {
            return Err((Some(Field::To), TraceProblem::Itself(name(to).to_string())));
        }
        let delay = self
            .span(row, Field::Delay)
            .map_err(in_field(Field::Delay))?;
        let delay = delay.ok_or_else(|| (Some(Field::Delay), self.no_delay(row)))?;
        let loss: Option<Probability> = self
            .quantity(row, Field::Loss)
            .map_err(in_field(Field::Loss))?;
        let jitter = self
            .span(row, Field::Jitter)
            .map_err(in_field(Field::Jitter))?;
        let mut does = Impairment::delay(Delay::from_nanos(delay.as_nanos()));
        does.jitter.span = jitter.unwrap_or_default();
        does.loss = loss.unwrap_or_default().into();
        does.rate = self
            .quantity(row, Field::Rate)
            .map_err(in_field(Field::Rate))?;
        Ok(TraceEntry {
            line: row.line,
            at: Span::ZERO,
            from: name(from),
            to: name(to),
            does: does.checked().map_err(|error| (None, error.into()))?,
        })
    }

    /// Returns the numeric cell for `field`, or `None` if it is empty or has no column.
    fn cell<'r>(&self, row: &'r Row, field: Field) -> Result<Option<Cell<'r>>, SheetProblem> {
        let Some((column, scale)) = self.column(field) else {
            return Ok(None);
        };
        let text = self.numbers.plain(row.get(column.place))?;
        Ok(text.map(|text| (text, *scale)))
    }

    fn text<'r>(&self, row: &'r Row, field: Field) -> &'r str {
        self.column(field)
            .map_or("", |(column, _)| row.get(column.place))
    }

    fn node(&mut self, row: &Row, field: Field) -> Result<NodeIndex, TraceProblem> {
        let text = self.text(row, field);
        Ok(self.roster.get_or_insert(text, row.line)?)
    }

    fn when(&self, row: &Row) -> Result<Timestamp, TraceProblem> {
        let (text, unit) = self.cell(row, Field::Time)?.unwrap_or_default();
        let scale = unit.and_then(Unit::time).map(DelayUnit::nanos);
        let when = match Timestamp::parse(&text, scale) {
            Ok(when) => when,
            Err(_) if text.contains([':', '/']) => {
                return Err(TraceProblem::Clock(text.into_owned()));
            }
            Err(error) => return Err(error.into()),
        };
        let Some((start, from)) = &self.start else {
            return Ok(when);
        };
        match when.nanos().checked_sub(from.nanos()) {
            Some(since) => Ok(Timestamp::Since(since)),
            None => Err(TraceProblem::BeforeStart {
                time: text.into_owned(),
                start: start.clone(),
            }),
        }
    }

    fn no_delay(&self, row: &Row) -> TraceProblem {
        match self.text(row, Field::Delay) {
            "" => TraceProblem::Duration(String::new()),
            text => TraceProblem::NoValue(text.to_owned()),
        }
    }

    fn span(&self, row: &Row, field: Field) -> Result<Option<Span>, TraceProblem> {
        let Some((text, unit)) = self.cell(row, field)? else {
            return Ok(None);
        };
        let unit = unit.and_then(Unit::time).unwrap_or(self.unit);
        let ns = match scaled_decimal(&text, unit.nanos()) {
            Some(ns) => ns,
            None if text.starts_with('-') => return Err(TraceProblem::Negative(text.into_owned())),
            None => match text.parse::<Span>() {
                Ok(span) => u128::from(span.as_nanos()),
                Err(_) => return Err(TraceProblem::Duration(text.into_owned())),
            },
        };
        match u64::try_from(ns) {
            Ok(ns) if ns <= MAX_DELAY.as_nanos() => Ok(Some(Span::from_nanos(ns))),
            _ => Err(TraceProblem::TooLong(self.text(row, field).to_owned())),
        }
    }

    /// Parses a loss or a rate; plain numbers take their unit from the header.
    fn quantity<Q: Quantity>(&self, row: &Row, field: Field) -> Result<Option<Q>, TraceProblem> {
        let Some((text, unit)) = self.cell(row, field)? else {
            return Ok(None);
        };
        Ok(Some(match Q::plain(&text, unit) {
            Some(value) => value,
            None => text.parse()?,
        }))
    }
}

fn header_error(
    sheet: &Sheet<'_>,
    header: &Row,
    index: usize,
    problem: TraceProblem,
) -> TraceError {
    TraceError {
        column: Some((sheet.column(index), "header")),
        ..TraceError::at_line(sheet.file(), header.line, problem)
    }
}

fn missing_header(sheet: &Sheet<'_>, header: &Row, field: Field) -> TraceError {
    let problem = TraceProblem::NoHeader(field.name());
    TraceError::at_line(sheet.file(), header.line, problem)
}

/// Sorts the header's columns into those for paths, links and other rule fields. Fails on missing
/// or unknown columns.
fn parse_header(
    sheet: &Sheet<'_>,
    header: &Row,
) -> Result<(Columns, LinkColumns, FieldColumns), TraceError> {
    let error = |(index, problem)| header_error(sheet, header, index, problem);
    let all = Columns::from_row(header)
        .filter(|columns| columns.find(Field::Time).is_some() && !sheet.repeats_names())
        .ok_or_else(|| missing_header(sheet, header, Field::Time))?;
    let links = LinkColumns::from_header(&all).map_err(error)?;
    let further = FieldColumns::find(&all).map_err(error)?;
    let taken: Vec<usize> = further.indices().chain(links.indices()).collect();
    let columns = all.without(&taken);
    if let Some(column) = columns.find(Field::Rtt) {
        let problem = TraceProblem::RoundTripColumn(column.text.clone());
        return Err(error((column.place, problem)));
    }
    if let Err((index, mut problem)) = columns.check(&FIELDS) {
        if let SheetProblem::UnusedColumn { known, .. } = &mut problem {
            *known = format!("{known}, {}", links::NAMES);
        }
        return Err(error((index, problem.into())));
    }
    all.check_unnamed(sheet)?;
    let has_paths = FIELDS[1..]
        .iter()
        .any(|field| columns.find(*field).is_some());
    if has_paths || links.node().is_none() {
        for needed in &FIELDS[..REQUIRED_FIELDS] {
            columns
                .find(*needed)
                .ok_or_else(|| missing_header(sheet, header, *needed))?;
        }
    }
    Ok((columns, links, further))
}

/// Returns `true` if a comment declares the unit of the time column, as in `times in ms`.
fn gives_time_unit(note: &Note) -> bool {
    let title = note.title();
    title.unit.is_some()
        && !title.mentions_delays()
        && note
            .text
            .split(|c: char| !c.is_alphabetic())
            .any(|word| TIMES.contains(&word.to_lowercase().as_str()))
}

const TIMES: [&str; 4] = ["time", "times", "timestamp", "timestamps"];

/// Returns the kind of delay (one-way or round-trip) that a `# kind:` comment declares.
fn way(note: &Note) -> Option<Way> {
    match note.stated() {
        Some((Key::Kind, kind)) => way_of(kind),
        _ => None,
    }
}

/// Returns the delay unit named by a title or comment above the table; the default is milliseconds.
fn title_unit(sheet: &Sheet<'_>) -> Result<DelayUnit, TraceError> {
    let is_one_way = sheet
        .notes()
        .iter()
        .any(|note| way(note) == Some(Way::OneWay));
    let has_unit = sheet
        .notes()
        .iter()
        .any(|note| matches!(note.stated(), Some((Key::Unit, _))));
    let mut unit = DelayUnit::default();
    for note in sheet.notes() {
        let error = |problem| TraceError::at_line(sheet.file(), note.line, problem);
        let title = note.title();
        if way(note) == Some(Way::RoundTrip) || title.field == Some(Field::Rtt) && !is_one_way {
            return Err(error(TraceProblem::RoundTrips(title.text)));
        }
        if !has_unit && title.field.is_none() && !gives_time_unit(note) {
            let named = title
                .delay_unit()
                .map_err(|problem| error(problem.into()))?;
            unit = named.unwrap_or(unit);
        }
    }
    Ok(unit)
}
