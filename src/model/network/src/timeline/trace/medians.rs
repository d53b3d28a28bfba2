//! Reduces a recording to the median delay of each path, so that it can stand for a matrix.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use super::collect::unmeasured_note;
use super::input::{TraceInput, TraceOptions, head};
use super::median_sketch::MedianSketch;
use super::recording::has_recorded_columns;
use super::{SelectionError, TraceSelection};
use crate::timeline::trace_error::TraceError;
use longhaul_core::topology::NodeName;
use longhaul_core::units::DelayUnit;
use longhaul_formats::{Place, Problem, ReadError};
use longhaul_sheet::{ColumnMeaning, HeaderRow, Row, Sheet, quoted};

/// The number of distinct delays that are kept for all paths together, and at least for each.
const TOTAL_CAPACITY: usize = 1 << 20;
const MIN_CAPACITY: usize = 256;

/// Medians in nanoseconds, by sender and receiver.
type PathMedians<'a> = BTreeMap<[&'a NodeName; 2], u64>;

#[derive(Debug)]
pub struct RecordedMedians {
    /// A list of pairs as CSV, which every reader of matrices takes.
    pub list: String,
    /// Notes that start with the name of the file.
    pub notes: Vec<String>,
    is_measured: bool,
}

impl TraceInput<'_> {
    /// Returns the medians in the window, between the nodes that the filters name. Returns `None`
    /// for a file that the readers of matrices should get unchanged.
    pub fn medians(self, options: &TraceOptions<'_>) -> Result<Option<RecordedMedians>, ReadError> {
        match self {
            // A list of pairs may have times too. Its reader keeps jitter, but refuses loss.
            Self::Table(text) if !options.selection.is_given() => {
                let Some(header) = header_with_loss(text).filter(|_| self.is_trace()) else {
                    return Ok(None);
                };
                match self.reduce(options) {
                    Ok(medians) => Ok(medians.is_measured.then_some(medians)),
                    Err(error) if has_recorded_columns(&header) => Err(read_error(error)),
                    Err(_) => Ok(None),
                }
            }
            _ if self.is_trace() => self.reduce(options).map(Some).map_err(read_error),
            _ => Ok(None),
        }
    }

    fn reduce(self, options: &TraceOptions<'_>) -> Result<RecordedMedians, TraceError> {
        let file = options.file;
        let is_recording = matches!(self, Self::Recording(_));
        let mut all_paths = options.clone();
        all_paths.selection.paths.clear();
        let mut sketches: BTreeMap<[usize; 2], MedianSketch> = BTreeMap::new();
        let mut senders = BTreeSet::new();
        let (scan, summary) = self.scan_with_summary(&all_paths, &mut |sample| {
            if sample.probes != Some(0) {
                senders.insert(sample.from);
            }
            if let Some(delay) = sample.delay {
                let capacity = (TOTAL_CAPACITY / (sketches.len() + 1)).max(MIN_CAPACITY);
                let sketch = sketches.entry([sample.from, sample.to]).or_default();
                sketch.add(delay.as_nanos(), capacity);
            }
        })?;
        if summary.base.is_some() {
            return Err(TraceError::in_file(file, SelectionError::Base));
        }
        let mut medians = PathMedians::new();
        for (ends, sketch) in sketches {
            let path = ends.map(|node| &scan.names[node]);
            medians.extend(sketch.median().map(|median| (path, median)));
        }
        let mut remarks = scan.notes;
        remarks.push(
            "using each path's median delay; loss and changes over time are left out, but \
             `longhaul replay` plays them"
                .to_owned(),
        );
        let (header, factor) = match (summary.has_round_trips, is_recording) {
            (true, _) => ("from,to,rtt_ms", 2),
            (false, true) => ("# kind: one-way\nfrom,to,delay_ms", 1),
            (false, false) => ("from,to,delay_ms", 1),
        };
        let nodes = choose_nodes(&summary.names, &medians, &options.selection, &mut remarks)
            .map_err(|problem| TraceError::in_file(file, problem))?;
        if scan.is_measured {
            let targets = (0..scan.names.len()).filter(|node| !senders.contains(node));
            let targets = targets
                .map(|node| &scan.names[node])
                .filter(|name| nodes.contains(name));
            remarks.extend(connect_targets(&targets.collect::<Vec<_>>(), &mut medians));
        }
        let rows = write_rows(&nodes, &medians, factor, &mut remarks)
            .map_err(|problem| TraceError::in_file(file, problem))?;
        Ok(RecordedMedians {
            list: format!("# decimal: point\n{header}\n{rows}"),
            notes: remarks
                .iter()
                .map(|note| format!("{file}: {note}"))
                .collect(),
            is_measured: scan.is_measured,
        })
    }
}

/// Adds the paths between nodes that only answered probes. Returns a note if there are any.
fn connect_targets<'a>(targets: &[&'a NodeName], medians: &mut PathMedians<'a>) -> Option<String> {
    for &from in targets {
        for &to in targets.iter().filter(|to| **to != from) {
            medians.entry([from, to]).or_insert(0);
        }
    }

    (targets.len() > 1).then(|| {
        format!(
            "the paths among the {} targets were not measured, and have no delay",
            targets.len()
        )
    })
}

fn header_with_loss(text: &str) -> Option<Row> {
    let header = Sheet::from_text("", head(text))
        .ok()
        .and_then(|sheet| sheet.rows().next());
    let columns = header.as_ref().and_then(HeaderRow::from_row);
    let has_loss = columns.is_some_and(|columns| columns.find(ColumnMeaning::Loss).is_some());
    header.filter(|_| has_loss)
}

/// Returns the nodes that the filters name, or else those with any delay.
fn choose_nodes<'a>(
    names: &'a [NodeName],
    medians: &PathMedians<'_>,
    selection: &TraceSelection,
    remarks: &mut Vec<String>,
) -> Result<Vec<&'a NodeName>, SelectionError> {
    if selection.paths.is_empty() {
        let measured: BTreeSet<&NodeName> = medians.keys().flatten().copied().collect();
        // Without any delay, the error names the first pair.
        let (kept, others): (Vec<&NodeName>, Vec<&NodeName>) = names
            .iter()
            .partition(|name| measured.is_empty() || measured.contains(*name));
        remarks.extend(unmeasured_note(&others));
        return Ok(kept);
    }
    let wanted = selection.named_nodes(names)?;
    let kept: Vec<&NodeName> = names.iter().filter(|name| wanted.contains(name)).collect();
    if kept.len() < 2 {
        return Err(SelectionError::SingleNode);
    }
    Ok(kept)
}

/// Writes a row for each path between `nodes`, with its median times `factor`.
fn write_rows<'a>(
    nodes: &[&'a NodeName],
    medians: &PathMedians<'a>,
    factor: u64,
    remarks: &mut Vec<String>,
) -> Result<String, SelectionError> {
    let mut rows = String::new();
    let mut mirrored = Vec::new();
    for &from in nodes {
        for &to in nodes.iter().filter(|to| **to != from) {
            let own = medians.get(&[from, to]);
            let Some(median) = own.or_else(|| medians.get(&[to, from])) else {
                return Err(SelectionError::NoDelay(from.clone(), to.clone()));
            };
            if own.is_none() {
                mirrored.push([from, to]);
            }
            let delay = DelayUnit::Ms.format(median * factor);
            // Writing to a `String` cannot fail.
            let _ = writeln!(
                rows,
                "{},{},{delay}",
                quoted(from.as_str()),
                quoted(to.as_str())
            );
        }
    }
    if let Some([from, to]) = mirrored.first() {
        remarks.push(format!(
            "paths without a measured delay use that of the reverse path: `{from}` → `{to}` ({} in all)",
            mirrored.len()
        ));
    }
    Ok(rows)
}

fn read_error(error: TraceError) -> ReadError {
    let place = match (error.line, error.column) {
        (0, _) => Place::File,
        (line, None) => Place::Line(line),
        (line, Some((column, _))) => Place::Column { line, column },
    };
    ReadError {
        file: error.file,
        place,
        problem: Box::new(Problem::Format(error.problem)),
    }
}
