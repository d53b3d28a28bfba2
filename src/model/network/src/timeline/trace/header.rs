//! Interprets the header of a trace and the comments above it.

use super::super::trace_error::{TraceError, TraceErrorKind};
use super::impairment_columns::ImpairmentColumns;
use super::link_columns::{self, LinkColumns};
use longhaul_core::units::DelayUnit;
use longhaul_formats::RttSplit;
use longhaul_sheet::{
    ColumnHeader, ColumnMeaning, DelayKind, DirectiveKey, HeaderRow, Row, Sheet, SheetErrorKind,
    SheetNote, way_of,
};

/// The columns of lines that set a path. The first three are required.
pub(super) const FIELDS: [ColumnMeaning; 7] = [
    ColumnMeaning::Time,
    ColumnMeaning::From,
    ColumnMeaning::To,
    ColumnMeaning::Delay,
    ColumnMeaning::Jitter,
    ColumnMeaning::Loss,
    ColumnMeaning::Rate,
];
const REQUIRED_FIELDS: usize = 3;

/// The columns of a trace, by purpose.
pub(super) struct TraceHeader {
    /// The columns of [`FIELDS`]. A column of round trips may take the place of the delays.
    pub(super) header: HeaderRow,
    pub(super) links: LinkColumns,
    pub(super) further: ImpairmentColumns,
    /// The indices of the columns that are ignored with a note.
    pub(super) unused: Vec<usize>,
}

/// Returns `true` if a text is a table with times and with values of paths or nodes.
pub fn is_trace(text: &str) -> bool {
    let Ok(sheet) = Sheet::from_text("", text) else {
        return false;
    };
    let header = sheet.rows().next();
    header
        .as_ref()
        .and_then(HeaderRow::from_row)
        .is_some_and(|header| {
            // In a list of `from,to,time`, the times are the delays.
            let has_paths =
                header.find(ColumnMeaning::From).is_some() && header.all().len() > REQUIRED_FIELDS;
            let has_nodes = LinkColumns::from_header(&header)
                .is_ok_and(|links| links.node().or(links.link()).is_some());
            header.find(ColumnMeaning::Time).is_some()
                && (has_paths || has_nodes)
                && !sheet.repeats_names()
        })
}

/// Returns `true` if a column describes a sample rather than an impairment.
fn is_remark(column: &ColumnHeader) -> bool {
    const WORDS: [&str; 8] = [
        "annotation",
        "event",
        "info",
        "label",
        "phase",
        "reason",
        "scenario",
        "tag",
    ];
    let header = column.text.to_lowercase();
    match column.field {
        // A protocol would select packets.
        Some(ColumnMeaning::Remark) => header != "protocol",
        Some(
            ColumnMeaning::Count
            | ColumnMeaning::Hops
            | ColumnMeaning::Extreme
            | ColumnMeaning::Latitude
            | ColumnMeaning::Longitude,
        ) => true,
        _ => WORDS.contains(&header.as_str()),
    }
}

pub(super) fn header_error(
    sheet: &Sheet<'_>,
    header: &Row,
    index: usize,
    problem: TraceErrorKind,
) -> TraceError {
    TraceError {
        column: Some((sheet.column(index), "header")),
        ..TraceError::at_line(sheet.file(), header.line, problem)
    }
}

fn missing_header(sheet: &Sheet<'_>, header: &Row, meaning: ColumnMeaning) -> TraceError {
    let problem = TraceErrorKind::NoHeader(meaning.name());
    TraceError::at_line(sheet.file(), header.line, problem)
}

/// Sorts the header's columns into those for paths, links and other rule fields. Fails on missing
/// or unknown columns. If the trace `has_target`, its lines name no path or link.
pub(super) fn parse_header(
    sheet: &Sheet<'_>,
    header: &Row,
    split: Option<RttSplit>,
    has_target: bool,
) -> Result<TraceHeader, TraceError> {
    let error = |(index, problem)| header_error(sheet, header, index, problem);
    let all = HeaderRow::from_row(header)
        .filter(|header| header.find(ColumnMeaning::Time).is_some() && !sheet.repeats_names())
        .ok_or_else(|| missing_header(sheet, header, ColumnMeaning::Time))?;
    let links = LinkColumns::from_header(&all).map_err(error)?;
    let owner = links.link().or(links.node()).map(|column| column.index);
    if has_target {
        let ends = [ColumnMeaning::From, ColumnMeaning::To].map(|meaning| all.find(meaning));
        if let Some(index) = owner.or(ends[0].or(ends[1]).map(|column| column.place)) {
            return Err(error((index, TraceErrorKind::NamedTwice)));
        }
    } else if let (Some(state), None) = (links.state(), owner) {
        return Err(error((state.index, TraceErrorKind::StateAlone)));
    }
    let further = ImpairmentColumns::find(&all).map_err(error)?;
    let taken: Vec<usize> = further.indices().chain(links.indices()).collect();
    let header_row = all.without(&taken);
    let mut unused: Vec<usize> = header_row
        .all()
        .iter()
        .filter(|column| is_remark(column))
        .map(|column| column.place)
        .collect();
    match (
        header_row.find(ColumnMeaning::Rtt),
        header_row.find(ColumnMeaning::Delay),
        split,
    ) {
        (Some(rtt), None, None) => {
            let problem = TraceErrorKind::RoundTripColumn(rtt.text.clone());
            return Err(error((rtt.place, problem)));
        }
        (Some(other), Some(_), None) | (Some(_), Some(other), Some(_)) => unused.push(other.place),
        _ => {}
    }
    let columns = header_row.without(&unused);
    let rtt = columns.find(ColumnMeaning::Rtt).map(|column| column.place);
    if let Err((index, mut problem)) = columns.without(rtt.as_slice()).check(&FIELDS) {
        if let SheetErrorKind::UnusedColumn { known, .. } = &mut problem {
            *known = format!("{known}, {}", link_columns::NAMES);
        }
        return Err(error((index, problem.into())));
    }
    all.check_unnamed(sheet)?;
    let has_paths = FIELDS[1..]
        .iter()
        .any(|field| columns.find(*field).is_some());
    // Lines of links use the columns of values too, and `from` for a direction.
    let needs_ends = match links.link() {
        Some(_) => columns.find(ColumnMeaning::To).is_some(),
        None => has_paths || links.node().is_none(),
    };
    if needs_ends {
        for needed in FIELDS[..REQUIRED_FIELDS].iter().filter(|_| !has_target) {
            columns
                .find(*needed)
                .ok_or_else(|| missing_header(sheet, header, *needed))?;
        }
        let has_values = FIELDS[REQUIRED_FIELDS..]
            .iter()
            .any(|field| columns.find(*field).is_some());
        if !has_values && rtt.is_none() && taken.is_empty() {
            return Err(missing_header(sheet, header, ColumnMeaning::Delay));
        }
    }
    Ok(TraceHeader {
        header: columns,
        links,
        further,
        unused,
    })
}

/// Returns `true` if a comment declares the unit of the time column, as in `times in ms`.
pub(super) fn gives_time_unit(note: &SheetNote) -> bool {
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
fn way(note: &SheetNote) -> Option<DelayKind> {
    match note.stated() {
        Some((DirectiveKey::Kind, kind)) => way_of(kind),
        _ => None,
    }
}

/// Returns the delay unit named by a title or comment above the table; the default is milliseconds.
pub(super) fn title_unit(sheet: &Sheet<'_>) -> Result<DelayUnit, TraceError> {
    let has_unit = sheet
        .notes()
        .iter()
        .any(|note| matches!(note.stated(), Some((DirectiveKey::Unit, _))));
    let mut unit = DelayUnit::default();
    for note in sheet.notes() {
        let title = note.title();
        if !has_unit
            && matches!(title.field, None | Some(ColumnMeaning::Rtt))
            && !gives_time_unit(note)
        {
            let named = title
                .delay_unit()
                .map_err(|problem| TraceError::at_line(sheet.file(), note.line, problem))?;
            unit = named.unwrap_or(unit);
        }
    }
    Ok(unit)
}

/// Returns the title or comment which says that the delays are round trips, if there is one.
pub(super) fn round_trip_note<'s>(sheet: &'s Sheet<'_>) -> Option<&'s SheetNote> {
    let notes = sheet.notes();
    let is_one_way = notes
        .iter()
        .any(|note| way(note) == Some(DelayKind::OneWay));
    notes.iter().find(|note| {
        way(note) == Some(DelayKind::RoundTrip)
            || note.title().field == Some(ColumnMeaning::Rtt) && !is_one_way
    })
}

/// Returns `true` if a comment cannot change the meaning of a recording, wherever it stands.
pub(super) fn is_neutral(note: &SheetNote) -> bool {
    let title = note.title();
    (note.stated().is_none() || way(note) == Some(DelayKind::OneWay))
        && title.field != Some(ColumnMeaning::Rtt)
        && title.delay_unit().is_ok()
        && !gives_time_unit(note)
}
