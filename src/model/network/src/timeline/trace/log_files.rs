//! Reads the files of a report: recordings, other tables of measurements, or logs of `ping -D`.

use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use super::bad_lines::SkippedLines;
use super::input::{TraceInput, TraceOptions, TraceSummary};
use super::ping_logs::PingLogReader;
use super::recording::Recording;
use super::{TraceSample, TraceScan, TraceSelection, TraceTarget};
use crate::timeline::timestamp::LogClock;
use crate::timeline::trace_error::{TraceError, TraceErrorKind};
use longhaul_core::limited_reader::MAX_FILE_BYTES;
use longhaul_core::sanitize::shown_path;
use longhaul_core::text_decoding::{self, TextDecodeError};
use longhaul_core::topology::NodeName;
use longhaul_formats::{
    ReadError, RereadableFile, RttSplit, SheetChoice, TooManyProbes, is_ping_log, open_rereadable,
    read_matrix_file, read_table_file,
};

/// The ends of a path that neither the file nor the selection names.
pub(super) const DEFAULT_ENDS: [&str; 2] = ["here", "target"];
/// Number of bytes without a NUL that show a file to be text in an 8-bit encoding.
const TEXT_START: usize = 256;

#[derive(Debug, thiserror::Error)]
pub enum LogError {
    #[error(
        "{0} is not a recording; expected the columns time,rtt or time,from,to,delay, or the \
         output of `ping -D`. `longhaul measure --append FILE` makes one"
    )]
    NoLog(String),
    #[error("{0} has no samples yet; add some with `longhaul measure --append FILE`")]
    Empty(String),
    #[error(
        "{file} is damaged, or has other columns than {other}; leave it out, or report it alone"
    )]
    Mixed { file: String, other: String },
    #[error("the replies in {0} have no times; record with `ping -D`")]
    Untimed(String),
    #[error("{0} is damaged ({1}); leave it out")]
    Damaged(String, io::Error),
    #[error("{0}: {1}")]
    Text(String, TextDecodeError),
    #[error(transparent)]
    TooManyProbes(#[from] TooManyProbes),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Trace(#[from] TraceError),
}

/// The properties of the logs whose samples have been passed on.
#[derive(Debug)]
pub struct LogScan {
    pub trace: TraceScan,
    /// The delays are halves of round trips, and the losses are those of whole ones.
    pub has_round_trips: bool,
    pub skipped: Option<SkippedLines>,
    /// The error of each rotated file that is left out.
    pub unreadable: Vec<LogError>,
}

/// The content of a file that is not empty.
enum Content {
    Recording(Recording<'static>),
    Pings(Box<dyn BufRead>),
    Table(String),
}

/// The files that have been read, which are of one kind.
#[derive(Default)]
struct Logs {
    recordings: Vec<(String, Recording<'static>)>,
    pings: PingLogReader,
    tables: Vec<(String, String)>,
}

impl Logs {
    fn first_file(&self) -> Option<&String> {
        let recording = self.recordings.first().map(|(name, _)| name);
        let table = self.tables.first().map(|(name, _)| name);
        recording.or(table).or(self.pings.first_file())
    }

    fn fits(&self, content: &Content) -> bool {
        match content {
            Content::Recording(_) => !self.recordings.is_empty(),
            Content::Pings(_) => self.pings.first_file().is_some(),
            Content::Table(text) => {
                (self.tables.first()).is_some_and(|(_, first)| header(first) == header(text))
            }
        }
    }

    fn add(&mut self, path: &Path, selection: &TraceSelection) -> Result<(), LogError> {
        let Some(content) = read(path)? else {
            return Ok(());
        };
        let file = shown(path);
        if let Some(other) = self.first_file()
            && !self.fits(&content)
        {
            let other = other.clone();
            return Err(LogError::Mixed { file, other });
        }

        match content {
            Content::Recording(recording) => self.recordings.push((file, recording)),
            Content::Table(text) => self.tables.push((file, text)),
            Content::Pings(log) => {
                let clock = LogClock::new(selection.zone.clone());
                self.pings.read(&file, log, clock)?;
            }
        }
        Ok(())
    }
}

fn header(table: &str) -> Option<&str> {
    let mut rows = table.lines().filter(|line| !line.starts_with('#'));
    rows.next().map(str::trim)
}

/// Passes the selected samples in `files` to `each`. The files are of one kind, in any order. Those
/// that are also in `rotated` are left out if they cannot be read.
pub fn scan_logs(
    files: &[PathBuf],
    rotated: &[PathBuf],
    selection: TraceSelection,
    each: &mut dyn FnMut(TraceSample),
) -> Result<LogScan, LogError> {
    let name = files.first().map_or_default(|file| shown(file));
    let options = TraceOptions {
        file: &name,
        split: Some(RttSplit::Halves),
        selection,
        skips_bad_lines: true,
        ..TraceOptions::default()
    };

    let mut logs = Logs::default();
    for file in files.iter().filter(|file| !rotated.contains(file)) {
        logs.add(file, &options.selection)?;
    }
    let mut unreadable = Vec::new();
    for file in rotated {
        unreadable.extend(logs.add(file, &options.selection).err());
    }

    let scan = if logs.first_file().is_none() {
        let first = unreadable.into_iter().next();
        return Err(first.unwrap_or_else(|| LogError::Empty(name.clone())));
    } else if !logs.tables.is_empty() {
        scan_tables(logs.tables, &options, each)?
    } else if logs.recordings.is_empty() {
        logs.pings.scan(&options, each)?
    } else {
        let recording = match <[_; 1]>::try_from(logs.recordings) {
            Ok([(_, only)]) if files.len() == 1 => only,
            Ok(one) => Recording::join(one),
            Err(several) => Recording::join(several),
        };
        LogScan::new(TraceInput::Recording(recording).scan_with_summary(&options, each)?)
    };
    Ok(LogScan { unreadable, ..scan })
}

impl LogScan {
    pub(super) fn new((trace, summary): (TraceScan, TraceSummary)) -> Self {
        Self {
            trace,
            has_round_trips: summary.has_round_trips,
            skipped: summary.bad_lines.into_skipped(),
            unreadable: Vec::new(),
        }
    }
}

fn shown(path: &Path) -> String {
    if path == Path::new("-") {
        "<stdin>".to_owned()
    } else {
        shown_path(path)
    }
}

/// Returns `None` for an empty file, which a rotation may leave.
fn read(path: &Path) -> Result<Option<Content>, LogError> {
    let failed = |error| match error {
        TextDecodeError::Io(error) => LogError::Damaged(shown(path), error),
        error => LogError::Text(shown(path), error),
    };
    if path == Path::new("-") || !path.is_file() {
        return Ok(from_text(read_matrix_file(path, SheetChoice::Only)?.text));
    }

    let mut file = open_rereadable(path)?;
    let has_hole = skip_zeros(&mut file).map_err(|error| failed(error.into()))?;
    let head = file.fill_buf().map_err(|error| failed(error.into()))?;
    if head.is_empty() {
        return Ok(None);
    }
    if is_ping_log(&String::from_utf8_lossy(head)) {
        return Ok(Some(Content::Pings(Box::new(file))));
    }

    // The reader of tables knows workbooks and UTF-16, and explains other binary files.
    let is_text = !has_hole && !head[..head.len().min(TEXT_START)].contains(&0);
    if let Some(recording) = Recording::detect(file, true) {
        return Ok(Some(Content::Recording(recording)));
    }
    let text = if is_text {
        read_text(open_rereadable(path)?).map_err(failed)?
    } else {
        read_table_file(path, SheetChoice::Only)?.text
    };
    Ok(from_text(text))
}

/// Skips the hole that a file starts with if it was truncated while a program wrote to it.
fn skip_zeros(file: &mut impl BufRead) -> io::Result<bool> {
    let mut has_hole = false;
    loop {
        let zeros = file
            .fill_buf()?
            .iter()
            .take_while(|byte| **byte == 0)
            .count();
        if zeros == 0 {
            return Ok(has_hole);
        }
        has_hole = true;
        file.consume(zeros);
    }
}

/// Reads a table. The NUL bytes that a power failure leaves make only their own line invalid.
fn read_text(file: BufReader<RereadableFile>) -> Result<String, TextDecodeError> {
    let mut bytes = Vec::new();
    file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_FILE_BYTES {
        return Err(TextDecodeError::TooLarge(MAX_FILE_BYTES));
    }

    bytes.dedup_by(|later, earlier| *later == 0 && *earlier == 0);
    for byte in bytes.iter_mut().filter(|byte| **byte == 0) {
        *byte = b'?';
    }
    Ok(text_decoding::decode(&bytes)?.into_owned())
}

fn from_text(text: String) -> Option<Content> {
    if text.trim().is_empty() {
        return None;
    }
    if is_ping_log(super::input::head(&text)) {
        return Some(Content::Pings(Box::new(io::Cursor::new(text))));
    }
    Some(
        match Recording::detect(io::Cursor::new(text.clone()), true) {
            Some(recording) => Content::Recording(recording),
            None => Content::Table(text),
        },
    )
}

/// Returns the ends of the path of `--path FROM,TO`.
pub(super) fn selected_ends(selection: &TraceSelection) -> Option<[&NodeName; 2]> {
    match selection.paths.as_slice() {
        [filter] => filter.direction(),
        _ => None,
    }
}

/// Scans `tables` as one text, in which the header may repeat.
fn scan_tables(
    tables: Vec<(String, String)>,
    options: &TraceOptions<'_>,
    each: &mut dyn FnMut(TraceSample),
) -> Result<LogScan, LogError> {
    let mut text = String::new();
    let mut lines = 0;
    let mut starts: Vec<(u64, String)> = Vec::new();
    for (file, mut part) in tables {
        if !part.ends_with(['\n', '\r']) {
            part.push('\n');
        }
        starts.push((lines, file));
        lines += part.lines().count() as u64;
        text += &part;
    }
    let place = |error: &mut TraceError| {
        if let Some((start, file)) = starts.iter().rfind(|(start, _)| *start < error.line) {
            error.line -= start;
            error.file.clone_from(file);
        }
    };

    let input = TraceInput::Table(&text);
    let [from, to] = selected_ends(&options.selection).map_or_else(
        || DEFAULT_ENDS.map(|name| name.parse().expect("the default names are valid")),
        |ends| ends.map(NodeName::clone),
    );
    let only_path = TraceTarget::Path(from, to);
    let is_nameless = !input.is_trace();
    let options = TraceOptions {
        target: is_nameless.then_some(&only_path),
        ..options.clone()
    };

    match input.scan_with_summary(&options, each) {
        Ok((trace, mut summary)) => {
            summary.bad_lines.first.iter_mut().for_each(place);
            Ok(LogScan::new((trace, summary)))
        }
        Err(error) if is_nameless && is_other_table(&error) => {
            Err(LogError::NoLog(options.file.to_owned()))
        }
        Err(mut error) => {
            place(&mut error);
            Err(error.into())
        }
    }
}

fn is_other_table(error: &TraceError) -> bool {
    error.is_no_trace() || matches!(*error.problem, TraceErrorKind::NamedTwice)
}
