//! Finds the sender, receiver and delay columns in a list of node pairs, and checks that the other
//! columns can safely be ignored.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use crate::csv::value_declarations::ValueDeclarations;
use crate::error::{FormatProblem, SheetErrorExt};
use crate::graph::is_zero;
use crate::{Place, Problem, ReadError, ReadOptions, interpretation_notes};
use longhaul_core::units::{DeclaredUnit, DelayUnit};
use longhaul_sheet::{
    ColumnHeader, ColumnMeaning, DelayKind, DirectiveKey, HeaderRow, Row, Sheet, SheetErrorKind,
    SheetNote, is_missing_value, is_number, stated_unit, way_of,
};

/// Headers of columns whose cells say which quantity a row measures.
const QUANTITIES: [&str; 8] = [
    "metric",
    "measure",
    "measurement",
    "quantity",
    "variable",
    "statistic",
    "kind",
    "type",
];

const DROP_IT: &str = "drop it with `matrix convert --from pairs --ignore-unsupported`";

#[derive(Debug, thiserror::Error)]
enum ListColumnError {
    #[error(
        "the list has no recognized delay column{0}; name that column `delay` or `rtt`, with its \
         unit as in `delay_us`"
    )]
    NoDelays(String),
    #[error("columns `{0}` and `{1}` have different delays; remove one of the two")]
    TwoDelays(String, String),
    #[error(
        "unknown column `{0}` may hold the delays instead of `{1}`; name the delay column `delay` \
         or `rtt`"
    )]
    MayBeDelays(String, String),
    #[error(
        "unknown column `{0}` may change the meaning of the values; name it `unit` or `kind` if \
         it holds their unit or kind (one-way or rtt), or else {DROP_IT}"
    )]
    MayBeMeaning(String),
    #[error(
        "unknown column `{0}` differs between lines for the same path; keep one line per path or, \
         to use their median, {DROP_IT}"
    )]
    SelectsLines(String),
}

impl FormatProblem for ListColumnError {}

#[derive(Debug, Clone, Copy)]
pub(super) struct ListColumns {
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) there: usize,
    pub(super) back: Option<usize>,
    /// The column that gives each row's unit.
    pub(super) unit: Option<usize>,
    /// The jitter column, and the unit in its header if any.
    pub(super) jitter: Option<(usize, Option<DelayUnit>)>,
    /// The number of cells per row; `None` for a headerless list, whose fourth cell is optional.
    pub(super) width: Option<usize>,
}

impl ListColumns {
    pub(super) const UNNAMED: Self = Self {
        from: 0,
        to: 1,
        there: 2,
        back: Some(3),
        unit: None,
        jitter: None,
        width: None,
    };

    fn named(columns: &[ColumnHeader], options: ReadOptions) -> Result<Self, Problem> {
        // If the file has both delays and round trips, `--split-rtt` selects between them.
        let fields = match options.split_rtt {
            Some(_) => [
                ColumnMeaning::Rtt,
                ColumnMeaning::Delay,
                ColumnMeaning::Time,
            ],
            None => [
                ColumnMeaning::Delay,
                ColumnMeaning::Rtt,
                ColumnMeaning::Time,
            ],
        };
        let there = fields
            .into_iter()
            .find_map(|meaning| with_field(columns, meaning).min_by_key(|column| vagueness(column)))
            .ok_or_else(|| no_delays(columns))?
            .place;
        let (from, to) = ends(columns, there)?;
        let back = with_field(columns, ColumnMeaning::Back).next();
        let unit =
            with_field(columns, ColumnMeaning::Unit).find(|column| is_unit_of_delays(column));
        Ok(Self {
            from,
            to,
            there,
            back: back.map(|column| column.place),
            unit: unit.map(|column| column.place),
            jitter: None,
            width: Some(columns.len()),
        })
    }

    fn contains(&self, index: usize) -> bool {
        [self.from, self.to, self.there].contains(&index)
            || [self.back, self.unit, self.jitter.map(|(index, _)| index)].contains(&Some(index))
    }
}

/// Identifies the columns from the header, and records the delays' unit and kind (one-way or
/// round-trip) in `declarations`. Also returns a note that lists the unused columns. A jitter
/// column is unused unless `reads_jitter` is set.
pub(super) fn read_header(
    sheet: &Sheet<'_>,
    header: &Row,
    options: ReadOptions,
    reads_jitter: bool,
    declarations: &mut ValueDeclarations,
) -> Result<(ListColumns, Option<String>), ReadError> {
    let columns: Vec<ColumnHeader> = header
        .cells()
        .enumerate()
        .map(|(index, text)| ColumnHeader::from_header(text, index))
        .collect();
    let quantities = read_quantities(sheet, &columns, declarations)?;
    let mut layout = ListColumns::named(&columns, options)
        .map_err(|problem| sheet.read_error(Place::Line(header.line), problem))?;
    if let Some(column) = with_field(&columns, ColumnMeaning::Jitter)
        .find(|column| reads_jitter && is_delay_jitter(column))
    {
        let unit = column
            .unit_for(ColumnMeaning::Jitter)
            .map_err(|problem| sheet.cell_error(header.line, column.place, problem))?;
        layout.jitter = Some((column.place, unit.and_then(DeclaredUnit::time)));
    }
    if let Some(header) = HeaderRow::from_row(header) {
        header.check_unnamed(sheet)?;
    }
    let value = &columns[layout.there];
    let unused: Vec<&ColumnHeader> = columns
        .iter()
        .filter(|column| !column.text.is_empty() && !layout.contains(column.place))
        .filter(|column| !quantities.contains(&column.place))
        .collect();
    if !options.ignore_unsupported {
        check_unused(sheet, &unused, value, layout, options)
            .map_err(|(index, problem)| sheet.field_error(header.line, index, problem))?;
    }
    for index in [Some(layout.there), layout.back].into_iter().flatten() {
        declarations.apply_header(sheet, header.line, &columns[index])?;
    }
    // Only tools that measure round trips call their deviation `mdev`.
    let mdev = columns
        .iter()
        .find(|column| column.text.to_lowercase().contains("mdev"));
    if let Some(mdev) = mdev
        && value.way.is_none()
    {
        let round_trips = ColumnHeader {
            field: Some(ColumnMeaning::Rtt),
            unit: None,
            strange: None,
            ..mdev.clone()
        };
        declarations.apply_header(sheet, header.line, &round_trips)?;
    }
    if !unused.is_empty() {
        let comment = format!("dropped: columns {}", list_headers(unused.iter().copied()));
        declarations.metadata.comments.push(comment);
    }
    let unused: Vec<usize> = unused.iter().map(|column| column.place).collect();
    Ok((
        layout,
        interpretation_notes::unused_columns(sheet, Some(header), &unused),
    ))
}

/// Returns `true` if a jitter column holds durations. This excludes variances, which are squared
/// durations, and headers with unknown words, which may denote another quantity.
fn is_delay_jitter(column: &ColumnHeader) -> bool {
    column.strange.is_none() && !column.text.to_lowercase().contains("varia")
}

fn with_field(
    columns: &[ColumnHeader],
    meaning: ColumnMeaning,
) -> impl Iterator<Item = &ColumnHeader> {
    columns
        .iter()
        .filter(move |column| column.field == Some(meaning))
}

fn list_headers<'c>(columns: impl Iterator<Item = &'c ColumnHeader>) -> String {
    let headers: Vec<String> = columns.map(|column| format!("`{}`", column.text)).collect();
    headers.join(", ")
}

fn no_delays(columns: &[ColumnHeader]) -> ListColumnError {
    let unknown = columns
        .iter()
        .filter(|column| column.field.is_none() && !column.text.is_empty());
    ListColumnError::NoDelays(match list_headers(unknown) {
        headers if headers.is_empty() => headers,
        headers => format!(" (unknown columns: {headers})"),
    })
}

/// Returns the priority of a candidate delay column, based on its header. Lower is preferred:
/// `latency`, then `value`, then `latency_rank`.
fn vagueness(column: &ColumnHeader) -> u8 {
    if column.strange.is_some() || column.odd_unit.is_some() {
        2
    } else {
        u8::from(!column.mentions_delays() && column.way.is_none())
    }
}

/// Returns `true` if a column gives the unit of the delays, as `unit` and `delay_unit` do but
/// `rate_unit` does not.
fn is_unit_of_delays(column: &ColumnHeader) -> bool {
    let statement = SheetNote::comment(0, &format!("{}: x", column.text));
    matches!(statement.stated(), Some((DirectiveKey::Unit, _)))
}

/// Records in `declarations` the quantity named by a column such as `metric`, and fails if rows
/// name different quantities. Returns the indices of such columns that are constant.
fn read_quantities(
    sheet: &Sheet<'_>,
    columns: &[ColumnHeader],
    declarations: &mut ValueDeclarations,
) -> Result<Vec<usize>, ReadError> {
    let mut used = Vec::new();
    for column in columns {
        if !QUANTITIES.contains(&column.text.to_lowercase().as_str()) {
            continue;
        }
        let mut first: Option<ColumnHeader> = None;
        let mut is_constant = true;
        for row in sheet.rows().skip(1) {
            let text = row.get(column.place);
            if text.is_empty() || first.as_ref().is_some_and(|first| first.text == text) {
                continue;
            }
            let cell = ColumnHeader::from_header(text, 0);
            is_constant &= first.is_none();
            if quantity(&cell) != quantity(first.get_or_insert_with(|| cell.clone())) {
                let problem = SheetErrorKind::Quantities(column.text.clone());
                return Err(sheet.error(row.line, problem).into());
            }
        }
        if let Some(first) = first.filter(|first| quantity(first).is_some()) {
            first
                .check_subject(ColumnMeaning::Delay)
                .map_err(|problem| sheet.error(0, problem))?;
            declarations.apply_header(sheet, 0, &first)?;
            used.extend(is_constant.then_some(column.place));
        }
    }
    Ok(used)
}

/// Returns the measured quantity that a cell names, or `None` for other labels such as `fibre` or
/// `cloud`.
fn quantity(cell: &ColumnHeader) -> Option<ColumnMeaning> {
    cell.field.filter(|meaning| {
        matches!(meaning, ColumnMeaning::Hops | ColumnMeaning::Count)
            || meaning.takes(DeclaredUnit::PerCent).is_some()
    })
}

/// The kind of data in an unused column, which determines whether it can be ignored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum UnusedColumnKind {
    /// Metadata, or a quantity that does not affect the delay.
    Remark,
    /// Jitter or loss, which a matrix cannot hold.
    Impairment,
    /// A second delay column whose header has the same priority as the chosen one.
    Rival,
    Unknown,
}

fn role(column: &ColumnHeader, value: &ColumnHeader) -> UnusedColumnKind {
    match column.field {
        Some(ColumnMeaning::Jitter | ColumnMeaning::Loss) => UnusedColumnKind::Impairment,
        // In a trace of rates, the time column does not hold delays.
        Some(ColumnMeaning::Rate) if value.field == Some(ColumnMeaning::Time) => {
            UnusedColumnKind::Unknown
        }
        Some(ColumnMeaning::Delay | ColumnMeaning::Rtt)
            if column.field == value.field && vagueness(column) == vagueness(value) =>
        {
            UnusedColumnKind::Rival
        }
        // An alternative name for an endpoint, such as `src_id`.
        Some(ColumnMeaning::From | ColumnMeaning::To) if column.naming() > Some(0) => {
            UnusedColumnKind::Remark
        }
        Some(
            ColumnMeaning::Delay
            | ColumnMeaning::Rtt
            | ColumnMeaning::Rate
            | ColumnMeaning::Time
            | ColumnMeaning::Count
            | ColumnMeaning::Hops
            | ColumnMeaning::Extreme
            | ColumnMeaning::Address
            | ColumnMeaning::Remark,
        ) => UnusedColumnKind::Remark,
        _ => UnusedColumnKind::Unknown,
    }
}

/// Checks that the unused columns can be ignored. Fails with the index of the first one that could
/// affect the delays.
fn check_unused(
    sheet: &Sheet<'_>,
    unused: &[&ColumnHeader],
    value: &ColumnHeader,
    layout: ListColumns,
    options: ReadOptions,
) -> Result<(), (usize, Problem)> {
    let kinds: Vec<(&ColumnHeader, UnusedColumnKind)> = unused
        .iter()
        .map(|column| (*column, role(column, value)))
        .filter(|(_, role)| *role != UnusedColumnKind::Remark)
        .collect();
    if kinds.is_empty() {
        return Ok(());
    }
    let way = match options.split_rtt {
        Some(_) => DelayKind::RoundTrip,
        None => DelayKind::OneWay,
    };
    // For each unknown column, `true` if every cell is a unit or names the kind (one-way or
    // round-trip) opposite to `way`, and `None` if the column is empty.
    let mut states_meaning = vec![None; kinds.len()];
    let mut first_lines: HashMap<(String, String), Row> = HashMap::new();
    let has_unknown = kinds
        .iter()
        .any(|(_, role)| *role == UnusedColumnKind::Unknown);
    for row in sheet.rows().skip(1) {
        let mut first = None;
        if has_unknown {
            let path = (row.get(layout.from).into(), row.get(layout.to).into());
            match first_lines.entry(path) {
                Entry::Occupied(entry) => first = Some(&*entry.into_mut()),
                Entry::Vacant(entry) => _ = entry.insert(row.clone()),
            }
        }
        let len = row.len().max(first.map_or(0, Row::len));
        let present = kinds.iter().take_while(|(column, _)| column.place < len);
        for ((column, role), states_meaning) in present.zip(&mut states_meaning) {
            let cell = row.get(column.place);
            if let Some(problem) = cell_problem(column, *role, value, &row, first) {
                return Err((column.place, problem));
            }
            if *role == UnusedColumnKind::Unknown
                && !is_missing_value(cell)
                && *states_meaning != Some(false)
            {
                let is_unit =
                    cell != "US" && stated_unit(cell).and_then(DeclaredUnit::time).is_some();
                *states_meaning = Some(is_unit || way_of(cell).is_some_and(|other| other != way));
            }
        }
    }
    match states_meaning.iter().position(|all| *all == Some(true)) {
        Some(index) => {
            let (column, _) = kinds[index];
            let problem = ListColumnError::MayBeMeaning(column.text.clone());
            Err((column.place, problem.into()))
        }
        None => Ok(()),
    }
}

/// Returns an error if the cell in `row` shows that the unused `column` cannot be ignored. `value`
/// is the delay column, and `first` is an earlier row for the same path.
fn cell_problem(
    column: &ColumnHeader,
    kind: UnusedColumnKind,
    value: &ColumnHeader,
    row: &Row,
    first: Option<&Row>,
) -> Option<Problem> {
    let cell = row.get(column.place);
    let is_filled = !is_missing_value(cell);
    let header = &column.text;
    Some(match kind {
        UnusedColumnKind::Impairment if is_filled && !is_zero(cell) => {
            Problem::ListColumn(header.clone())
        }
        UnusedColumnKind::Rival
            if is_filled && (cell != row.get(value.place) || column.unit != value.unit) =>
        {
            ListColumnError::TwoDelays(value.text.clone(), header.clone()).into()
        }
        UnusedColumnKind::Unknown
            if value.field == Some(ColumnMeaning::Time)
                || is_number(cell) && vagueness(value) == 1 =>
        {
            ListColumnError::MayBeDelays(header.clone(), value.text.clone()).into()
        }
        UnusedColumnKind::Unknown if first.is_some_and(|first| first.get(column.place) != cell) => {
            ListColumnError::SelectsLines(header.clone()).into()
        }
        _ => return None,
    })
}

/// Returns the indices of the sender and receiver columns. Among several candidates, those with the
/// least ambiguous headers are chosen.
fn ends(columns: &[ColumnHeader], there: usize) -> Result<(usize, usize), Problem> {
    let best = with_field(columns, ColumnMeaning::From)
        .flat_map(|from| with_field(columns, ColumnMeaning::To).map(move |to| (from, to)))
        .min_by_key(|(from, to)| {
            (
                from.naming() != to.naming(),
                from.naming().max(to.naming()),
                ambiguity(from) + ambiguity(to),
            )
        });
    if let Some((from, to)) = best {
        return Ok((from.place, to.place));
    }
    // Two columns of names, such as `city a,city b`.
    let names: Vec<usize> = columns
        .iter()
        .filter(|column| column.place != there && !column.text.is_empty())
        .filter(|column| {
            matches!(
                column.field,
                None | Some(ColumnMeaning::Name | ColumnMeaning::Region)
            )
        })
        .map(|column| column.place)
        .collect();
    // The header may identify only one of the two ends, as in `host,target`.
    let from = with_field(columns, ColumnMeaning::From).next();
    let to = with_field(columns, ColumnMeaning::To).next();
    match (from, to, &names[..]) {
        (Some(from), _, [to]) => Ok((from.place, *to)),
        (_, Some(to), [from]) => Ok((*from, to.place)),
        (None, None, [from, to]) => Ok((*from, *to)),
        _ => Err(Problem::EndsUnknown),
    }
}

/// Returns the priority of a candidate sender or receiver column. Lower is preferred. Ambiguous
/// headers come last: `source` may also mean the data's origin, and `start` a time.
fn ambiguity(column: &ColumnHeader) -> u8 {
    match column.text.to_lowercase().as_str() {
        "from" | "to" => 0,
        "start" | "end" => 2,
        _ => 1,
    }
}
