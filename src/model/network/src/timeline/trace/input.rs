//! [`TraceInput`]: the lines of a trace, for replays, scans and medians alike.

use std::io::{BufRead, Cursor, Seek};

use super::bad_lines::BadLines;
use super::line_parser::{ParsedLine, TraceReader};
use super::recording::Recording;
use super::{TraceSelection, TraceTarget};
use crate::timeline::trace_error::{TraceError, TraceErrorKind};
use longhaul_core::topology::NodeName;
use longhaul_formats::RttSplit;
use longhaul_sheet::{Row, Sheet};

/// Returns `true` if the line is selected.
pub(super) type LineHandler<'a> = dyn FnMut(ParsedLine) -> Result<bool, TraceError> + 'a;

/// A trace that has not been read yet.
pub enum TraceInput<'a> {
    Recording(Recording<'a>),
    /// Any table, which is much slower to read.
    Table(&'a str),
}

#[derive(Debug, Clone, Default)]
pub struct TraceOptions<'a> {
    /// The name of the file in messages.
    pub file: &'a str,
    /// Round-trip times are refused without this.
    pub split: Option<RttSplit>,
    /// The path or link of all lines, if they name none.
    pub target: Option<&'a TraceTarget>,
    /// True if a base is given outside the file, so that names may be those of regions.
    pub has_given_base: bool,
    pub selection: TraceSelection,
    /// A few invalid lines are left out, instead of failing the whole file.
    pub skips_bad_lines: bool,
}

/// The properties of a whole file, regardless of any selection.
pub(super) struct TraceSummary {
    pub(super) names: Vec<NodeName>,
    pub(super) base: Option<String>,
    pub(super) has_round_trips: bool,
    pub(super) notes: Vec<String>,
    /// These alone cover only the selected lines.
    pub(super) gap_notes: Vec<String>,
    pub(super) bad_lines: BadLines,
}

impl TraceSummary {
    pub(super) fn new(reader: TraceReader<'_>, header: &Row, bad_lines: BadLines) -> Self {
        Self {
            bad_lines,
            notes: reader.remarks(header),
            gap_notes: reader.gap_notes(header),
            has_round_trips: reader.has_round_trips,
            names: reader.name_index.into_names(),
            base: reader.base,
        }
    }
}

impl<'a> TraceInput<'a> {
    pub fn from_text(text: &'a str) -> Self {
        Self::from_recording(Cursor::new(text)).unwrap_or(Self::Table(text))
    }

    /// Returns `None` unless the file can be read line by line, as longhaul's own recordings can.
    pub fn from_recording(reader: impl BufRead + Seek + 'a) -> Option<Self> {
        Recording::detect(reader, false).map(Self::Recording)
    }

    /// Returns `true` if the input has times, and values of paths or nodes.
    pub fn is_trace(&self) -> bool {
        match self {
            Self::Recording(_) => true,
            Self::Table(text) => super::is_trace(head(text)),
        }
    }

    /// Passes all lines to `each`, in the order of the file.
    pub(super) fn read(
        self,
        options: &TraceOptions<'_>,
        each: &mut LineHandler<'_>,
    ) -> Result<TraceSummary, TraceError> {
        let text = match self {
            Self::Recording(recording) => return recording.read(options, each),
            Self::Table(text) => text,
        };
        let sheet = Sheet::from_text(options.file, text)?;
        let mut rows = sheet.rows();
        let Some(header) = rows.next() else {
            return Err(TraceError::in_file(options.file, TraceErrorKind::Empty));
        };
        let mut reader = TraceReader::new(&sheet, &header, options)?;
        let mut bad_lines = BadLines::new(options.skips_bad_lines);
        // Concatenated files repeat their header.
        for row in rows.filter(|row| !row.cells().eq(header.cells())) {
            let outcome = reader.line(&row).and_then(&mut *each);
            reader.finish_line(bad_lines.check(row.line, outcome)?);
        }
        reader.check_last_notes()?;
        Ok(TraceSummary::new(reader, &header, bad_lines.finish()?))
    }
}

/// Returns enough of the first lines of a table to find its header.
pub(super) fn head(text: &str) -> &str {
    const MAX_ROW_BYTES: usize = 8 << 10;
    let mut row_bytes = 0;
    let lines = text.split_inclusive('\n').take_while(|line| {
        if !line.starts_with('#') {
            row_bytes += line.len();
        }
        row_bytes <= MAX_ROW_BYTES
    });
    let length: usize = lines.map(str::len).sum();
    &text[..length]
}
