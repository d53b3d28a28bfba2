//! Reads input files that may be recordings, without holding a recording in memory.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use super::{SplitRtt, shown};
use crate::cli::matrix::print_note;
use longhaul_formats::csv::{CsvOptions, to_csv};
use longhaul_formats::{ReadError, ReadOptions, RegionTable, open_regular_file};
use longhaul_network::timeline::{TraceInput, TraceOptions, TraceSample, TraceScan};

/// State that the copies of the options share.
#[derive(Debug, Default)]
pub(super) struct ReadState {
    has_read_trace: AtomicBool,
    /// A stream that turned out not to be a trace, and cannot be read again.
    stream: OnceLock<(PathBuf, Vec<u8>)>,
}

/// Opens `path` if it is a recording that can be read line by line.
pub(super) fn open(path: &Path) -> Option<TraceInput<'static>> {
    let recording = TraceInput::from_recording(open_regular_file(path)?)?;
    tracing::debug!("reading {} line by line, as a recording", path.display());
    Some(recording)
}

impl SplitRtt {
    /// Reads a file, or standard input for `-`. Returns a table for the selected sheet of an Excel
    /// workbook, and for the medians of a recording.
    pub(in crate::cli) fn read_file(&self, path: &Path) -> Result<Vec<u8>, ReadError> {
        let name = shown(path);
        let options = self.trace_options(&name);
        let mut bytes = Vec::new();
        let medians = if let Some(recording) = open(path) {
            recording.medians(&options)?
        } else {
            bytes = match self.state.stream.get() {
                Some((stream, kept)) if stream == path => kept.clone(),
                _ => self.sheet.read_matrix(path)?,
            };
            TraceInput::from_text(&String::from_utf8_lossy(&bytes)).medians(&options)?
        };
        let Some(medians) = medians else {
            return Ok(bytes);
        };
        self.state.has_read_trace.store(true, Ordering::Relaxed);
        for note in &medians.notes {
            print_note(note);
        }
        Ok(medians.list.into_bytes())
    }

    /// Reads the first input of a command as a table of regions, which may be a recording's nodes.
    pub(in crate::cli) fn region_table(&self, path: &Path) -> anyhow::Result<RegionTable> {
        let name = shown(path);
        let bytes = self.read_file(path)?;
        if !self.state.has_read_trace.load(Ordering::Relaxed) {
            return Ok(RegionTable::parse(&name, &bytes, self.options())?);
        }
        let medians = longhaul_formats::parse(&name, &bytes, self.options())?;
        let table = to_csv(&medians, CsvOptions::default());
        Ok(RegionTable::parse(
            &name,
            table.as_bytes(),
            ReadOptions::default(),
        )?)
    }

    /// Calls [`TraceInput::scan`] and prints the notes, if the file is a trace.
    pub(in crate::cli) fn scan(
        &self,
        path: &Path,
        each: &mut dyn FnMut(TraceSample),
    ) -> anyhow::Result<Option<(TraceScan, bool)>> {
        if let Some(recording) = open(path) {
            return self.scan_input(path, recording, each);
        }
        let bytes = if path.is_file() {
            self.sheet.read_table(path)?
        } else {
            self.sheet.read_matrix(path)?
        };
        let text = String::from_utf8_lossy(&bytes);
        let scanned = self.scan_input(path, TraceInput::from_text(&text), each)?;
        if scanned.is_none() && !path.is_file() {
            self.state
                .stream
                .get_or_init(|| (path.to_owned(), bytes.clone()));
        }
        Ok(scanned)
    }

    fn scan_input(
        &self,
        path: &Path,
        input: TraceInput<'_>,
        each: &mut dyn FnMut(TraceSample),
    ) -> anyhow::Result<Option<(TraceScan, bool)>> {
        if !input.is_trace() {
            return Ok(None);
        }
        let name = shown(path);
        let (scan, has_round_trips) = input.scan(&self.trace_options(&name), each)?;
        self.state.has_read_trace.store(true, Ordering::Relaxed);
        for note in &scan.notes {
            print_note(&format!("{name}: {note}"));
        }
        Ok(Some((scan, has_round_trips)))
    }

    fn trace_options<'a>(&self, file: &'a str) -> TraceOptions<'a> {
        TraceOptions {
            file,
            split: self.options().split_rtt,
            selection: self.selection.selection(),
            ..TraceOptions::default()
        }
    }

    pub(in crate::cli) fn check_selection_used(&self) -> anyhow::Result<()> {
        anyhow::ensure!(
            !self.selection.is_given() || self.state.has_read_trace.load(Ordering::Relaxed),
            "--since, --until and --path only apply to a recording or another CSV trace; remove them"
        );
        Ok(())
    }
}
