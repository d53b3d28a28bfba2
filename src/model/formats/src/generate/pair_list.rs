//! Reads a list of node pairs, with or without a header, merging repeated samples.

use std::f64::consts::FRAC_1_SQRT_2;

use super::list_columns::{ListColumns, read_header};
use super::pair_matrix::{ListedPath, Pairs};
use crate::csv::delay_cell;
use crate::csv::normalize::names_column;
use crate::csv::value_declarations::{ValueDeclarations, ValueFormat};
use crate::error::SheetErrorExt;
use crate::format_types::{FormatReader, NamedFormat};
use crate::imported_network::{ImportScope, NonDelayImpairments};
use crate::{
    Grid, Kind, Place, Problem, ReadError, ReadOptions, interpretation_notes, json, json_detection,
};
use longhaul_core::percentiles::median_ns;
use longhaul_core::text_decoding;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{DeclaredUnit, Delay, DelayUnit, Rtt, Span, UnknownUnit};
use longhaul_sheet::{
    ColumnMeaning, HeaderRow, NodeNameIndex, NumberFormatDetector, Row, Sheet, SheetErrorKind,
    is_missing_value, is_number, stated_unit,
};

pub(crate) const PAIRS: NamedFormat = NamedFormat {
    name: "pairs",
    what: "A list of node pairs with their delays, such as `from,to,delay` lines",
    reader: FormatReader::File(|file, bytes, options| {
        Ok(parse_pairs(file, bytes, options)?.generate()?)
    }),
};

/// Parses a list of pairs. `file` is the name used in errors.
///
/// An optional header names the columns in any order; without one they are `from,to,there` or
/// `from,to,there,back`. Nodes are numbered in order of appearance. A path is symmetric unless its
/// reverse delay is given on the same or another line. Repeated samples are reduced to their
/// median. Lines without a value and pairs of a node with itself are dropped.
pub fn parse_pairs(file: &str, bytes: &[u8], options: ReadOptions) -> Result<Pairs, ReadError> {
    let text = text_decoding::decode(bytes)
        .map_err(|problem| ReadError::new(file, Place::File, problem))?;
    if json_detection::is_json(&text) {
        return json::parse_pairs(file, &text, options);
    }
    read_list(&Sheet::from_text(file, text)?, options, ImportScope::Delays)
}

/// Returns `true` if a sheet is a list of pairs rather than a matrix.
pub(crate) fn is_list(sheet: &Sheet<'_>) -> bool {
    let sample = sheet.sample();
    let Some((first, rows)) = sample.split_first() else {
        return false;
    };
    if sheet.repeats_names() {
        return false;
    }
    let Some(header) = HeaderRow::from_row(first) else {
        let head = &sample[..sample.len().min(2)];
        return head
            .iter()
            .all(|row| (3..=4).contains(&row.len()) && starts_with_names(row))
            && head.iter().any(|row| is_number(row.get(2)));
    };
    let has_delays = header
        .find(ColumnMeaning::Delay)
        .or(header.find(ColumnMeaning::Rtt))
        .is_some();
    if let (Some(from), Some(_)) = (
        header.find(ColumnMeaning::From),
        header.find(ColumnMeaning::To),
    ) {
        // If names follow the header, this is a list even without a delay column, although an
        // invalid one.
        let has_names = rows.first().is_some_and(|row| is_name(row.get(from.place)));
        return has_delays || first.len() > 2 && has_names;
    }
    // A list has two names in each row, under a header such as `Var1,Var2,value` or `delay,host
    // a,host b`.
    let has_two_names = rows.first().is_some_and(|row| {
        starts_with_names(row) && is_number(row.get(2))
            || has_delays && row.cells().filter(|cell| is_name(cell)).count() > 1
    });
    // A matrix with a column of remarks also has two text cells in each row.
    let is_matrix = rows.len() > 1 && names_column(first, rows).is_some();
    first.len() > 2 && has_two_names && !is_matrix
}

fn is_name(cell: &str) -> bool {
    !is_number(cell) && !is_missing_value(cell)
}

/// Returns `true` if a row starts with two names, followed by a number or a missing value.
fn starts_with_names(row: &Row) -> bool {
    is_name(row.get(0)) && is_name(row.get(1)) && !is_name(row.get(2))
}

pub(crate) fn read_list(
    sheet: &Sheet<'_>,
    options: ReadOptions,
    scope: ImportScope,
) -> Result<Pairs, ReadError> {
    let header = sheet
        .rows()
        .next()
        .filter(|first| first.len() > 2 && HeaderRow::from_row(first).is_some());
    read_within(sheet, header.as_ref(), options, scope)
}

/// Reads a list of node pairs whose first row is known to be its header.
pub(crate) fn read_records(
    sheet: &Sheet<'_>,
    options: ReadOptions,
    scope: ImportScope,
) -> Result<Pairs, ReadError> {
    read_within(sheet, sheet.rows().next().as_ref(), options, scope)
}

/// Reads the rows. A jitter column counts only if it has a value other than 0.
fn read_within(
    sheet: &Sheet<'_>,
    header: Option<&Row>,
    options: ReadOptions,
    scope: ImportScope,
) -> Result<Pairs, ReadError> {
    match read_rows(sheet, header, options, false) {
        Err(error)
            if scope == ImportScope::All && matches!(*error.problem, Problem::ListColumn(_)) =>
        {
            read_rows(sheet, header, options, true)
        }
        result => result,
    }
}

fn read_rows(
    sheet: &Sheet<'_>,
    header: Option<&Row>,
    options: ReadOptions,
    reads_jitter: bool,
) -> Result<Pairs, ReadError> {
    if options.rows.is_some() {
        return Err(sheet.read_error(Place::File, Problem::NoRows));
    }
    let mut declarations = ValueDeclarations::from_notes(sheet)?;
    let (layout, unused) = match header {
        Some(header) => read_header(sheet, header, options, reads_jitter, &mut declarations)?,
        None => (ListColumns::UNNAMED, None),
    };
    let mut rows = sheet.rows().skip(usize::from(header.is_some())).peekable();
    if let Some(first) = rows.next_if(|first| header.is_none() && is_numbered_header(first)) {
        let problem = SheetErrorKind::MissingColumn(ColumnMeaning::Delay.name());
        return Err(sheet.read_error(Place::Line(first.line), problem));
    }
    let format = declarations.resolve(sheet, options)?;
    let mut list = ListReader {
        sheet,
        numbers: sheet.numbers(),
        format,
        header_unit: declarations
            .stated_unit()
            .filter(|(_, line)| header.is_some_and(|header| header.line == *line)),
        layout,
        name_index: NodeNameIndex::default(),
        samples: vec![],
        jitters: vec![],
        gaps: 0,
        self_pairs: 0,
    };
    for row in rows {
        list.add(&row)?;
    }
    let edges = MergedSamples::from_samples(list.samples, format.kind);
    let mut metadata = declarations.metadata;
    let comments = &mut metadata.comments;
    if list.self_pairs > 0 {
        let pairs = interpretation_notes::counted(list.self_pairs, "pair");
        comments.push(format!("dropped: {pairs} from a node to itself"));
    }
    if list.gaps > 0 {
        let lines = interpretation_notes::counted(list.gaps, "line");
        comments.push(format!("dropped: {lines} without a number"));
    }
    if edges.sampled > 0 {
        let paths = interpretation_notes::counted(edges.sampled, "path");
        comments.push(format!("used the median for {paths} with several samples"));
    }
    let names = list.name_index.into_names();
    let filled = interpretation_notes::filled_paths(&names, &edges.filled);
    let has_times = header.and_then(HeaderRow::from_row).is_some_and(|header| {
        header
            .find(ColumnMeaning::Time)
            .is_some_and(|time| time.place != layout.there)
    });
    let flattened = (has_times && edges.sampled > 0).then(|| {
        "using each path's median delay over time; to replay the changes, use `longhaul replay`"
            .to_owned()
    });
    let jitter = header.zip(layout.jitter).map(|(header, (index, _))| {
        // The variances of independent directions add up.
        let factor = if format.kind == Kind::Rtt {
            FRAC_1_SQRT_2
        } else {
            1.0
        };
        let edges = MergedSamples::from_samples(list.jitters, Kind::OneWay)
            .all
            .into_iter();
        let spans = edges.filter_map(|(way, jitter)| {
            Some((way, Span::from_millis_f64(jitter.as_millis_f64() * factor)?))
        });
        NonDelayImpairments {
            jitter: Some(Grid::from_paths(names.len(), spans)),
            is_jitter_deviation: !header.get(index).to_lowercase().contains("jitter"),
            ..NonDelayImpairments::default()
        }
    });
    Ok(Pairs {
        names,
        given: edges.all,
        metadata,
        notes: unused.into_iter().chain(filled).chain(flattened).collect(),
        impairments: jitter.unwrap_or_default(),
    })
}

/// Returns `true` if a row is a header with a numeric column name, such as `from,to,2024`.
fn is_numbered_header(row: &Row) -> bool {
    ["from", "to"]
        .iter()
        .all(|word| (0..2).any(|index| row.get(index).eq_ignore_ascii_case(word)))
}

/// One delay or round-trip sample of a path. `is_back` is set if it came from the `back` column.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct PathSample {
    way: (NodeIndex, NodeIndex),
    ns: u64,
    is_back: bool,
}

/// State accumulated while reading a list of node pairs.
struct ListReader<'a> {
    sheet: &'a Sheet<'a>,
    numbers: NumberFormatDetector,
    format: ValueFormat,
    /// The unit in the delay column's header, and the header's line.
    header_unit: Option<(DelayUnit, u64)>,
    layout: ListColumns,
    name_index: NodeNameIndex,
    samples: Vec<PathSample>,
    jitters: Vec<PathSample>,
    /// Number of lines without a value.
    gaps: usize,
    /// Number of lines that pair a node with itself.
    self_pairs: usize,
}

impl ListReader<'_> {
    fn add(&mut self, row: &Row) -> Result<(), ReadError> {
        let layout = self.layout;
        let has_wrong_width = match layout.width {
            Some(width) => row.len() > width,
            None => !(3..=4).contains(&row.len()),
        };
        if has_wrong_width {
            return Err(self.width_error(row));
        }
        let from = self.node(row, layout.from)?;
        let to = self.node(row, layout.to)?;
        if from == to {
            self.self_pairs += 1;
            return Ok(());
        }
        let format = ValueFormat {
            unit: self.unit(row)?,
            ..self.format
        };
        let back = layout
            .back
            .filter(|index| !is_missing_value(row.get(*index)));
        if let Some(back) = back {
            let sample = PathSample {
                way: (to, from),
                ns: self.read_cell(row, back, format)?,
                is_back: true,
            };
            self.samples.push(sample);
        }
        if is_missing_value(row.get(layout.there)) {
            self.gaps += 1;
            return Ok(());
        }
        let sample = PathSample {
            way: (from, to),
            ns: self.read_cell(row, layout.there, format)?,
            is_back: false,
        };
        self.samples.push(sample);
        if let Some((index, unit)) = layout
            .jitter
            .filter(|(index, _)| !is_missing_value(row.get(*index)))
        {
            let unit = unit.unwrap_or(format.unit);
            let ns = self.read_cell(row, index, ValueFormat { unit, ..format })?;
            self.jitters.push(PathSample { ns, ..sample });
        }
        Ok(())
    }

    /// Returns the node named in the cell at `index`, adding it if it is new.
    fn node(&mut self, row: &Row, index: usize) -> Result<NodeIndex, ReadError> {
        self.name_index
            .get_or_insert(row.get(index), row.line)
            .map_err(|problem| self.sheet.cell_error(row.line, index, problem).into())
    }

    /// Parses the cell at `index` into nanoseconds.
    fn read_cell(&self, row: &Row, index: usize, format: ValueFormat) -> Result<u64, ReadError> {
        delay_cell::read(row.get(index), self.numbers, format.kind, format.unit)
            .map_err(|problem| self.sheet.field_error(row.line, index, problem))
    }

    fn width_error(&self, row: &Row) -> ReadError {
        let (Some(expected), Some(header)) = (self.layout.width, self.sheet.rows().next()) else {
            return self.sheet.width_error(row, "from,to,there,back");
        };
        let problem = Problem::Ragged {
            found: row.len(),
            expected,
            first: header.line,
        };
        self.sheet.read_error(Place::Line(row.line), problem)
    }

    /// Returns the default unit for the values in `row`.
    fn unit(&self, row: &Row) -> Result<DelayUnit, ReadError> {
        let Some(index) = self
            .layout
            .unit
            .filter(|index| !is_missing_value(row.get(*index)))
        else {
            return Ok(self.format.unit);
        };
        let text = delay_cell::excerpt(row.get(index));
        let problem = match (
            stated_unit(&text).and_then(DeclaredUnit::time),
            self.header_unit,
        ) {
            (Some(unit), Some((first, line))) if unit != first => {
                Problem::UnitsDiffer { text, first, line }
            }
            (Some(unit), _) => return Ok(unit),
            (None, _) => UnknownUnit(text).into(),
        };
        Err(self.sheet.field_error(row.line, index, problem))
    }
}

struct MergedSamples {
    /// The listed delays, with one edge for each direction of each pair, sorted.
    all: Vec<ListedPath>,
    /// The paths that are missing from the list, and so take the delay of their reverse path.
    filled: Vec<(NodeIndex, NodeIndex)>,
    /// The number of paths with more than one sample.
    sampled: usize,
}

impl MergedSamples {
    fn from_samples(mut samples: Vec<PathSample>, kind: Kind) -> Self {
        samples.sort_unstable();
        let by_path = samples.chunk_by(|a, b| a.way == b.way);
        let mut all: Vec<ListedPath> = by_path
            .clone()
            .map(|samples| (samples[0].way, median(samples, kind, samples[0].is_back)))
            .collect();
        let nodes = all
            .iter()
            .map(|((from, to), _)| from.max(to) + 1)
            .max()
            .unwrap_or(0);
        let mut missing = Vec::new();
        if all.len() < nodes * nodes.saturating_sub(1) {
            for samples in by_path.clone() {
                let (from, to) = samples[0].way;
                if all
                    .binary_search_by_key(&(to, from), |(way, _)| *way)
                    .is_err()
                {
                    missing.push(((to, from), median(samples, kind, true)));
                }
            }
            all.extend(&missing);
            all.sort_unstable();
        }
        Self {
            all,
            filled: missing.iter().map(|(way, _)| *way).collect(),
            sampled: by_path.filter(|samples| samples.len() > 1).count(),
        }
    }
}

/// Returns the median one-way delay. If a round trip is an odd number of nanoseconds, the reverse
/// direction gets the smaller half.
fn median(samples: &[PathSample], kind: Kind, is_back: bool) -> Delay {
    let ns = median_ns(samples, |sample| sample.ns);
    match kind {
        Kind::OneWay => Delay::from_nanos(ns),
        Kind::Rtt => {
            let (larger, smaller) = Rtt::from_nanos(ns).split_evenly();
            if is_back { smaller } else { larger }
        }
    }
}
