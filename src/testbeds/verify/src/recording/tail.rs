//! Follows the end of a recording, for writers that must not repeat what it already has.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Seek, SeekFrom};
use std::time::SystemTime;

use super::{PathSample, RecordingError, TraceRecorder};
use longhaul_core::csv_escape::unescape_formula;
use longhaul_core::message::Message;

/// Number of bytes at the end of a file that the first read covers at least.
const MIN_TAIL: u64 = 64 * 1024;

/// The time and path of a line. Names that need quotes are not supported.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordedLine {
    pub at: SystemTime,
    pub from: String,
    pub to: String,
    pub is_gap: bool,
}

impl RecordedLine {
    /// Returns `None` for a header, a comment or a partial line.
    fn parse(line: &[u8]) -> Option<Self> {
        let mut cells = std::str::from_utf8(line).ok()?.trim_end().split(',');
        Some(Self {
            at: humantime::parse_rfc3339(cells.next()?).ok()?,
            from: unescape_formula(cells.next()?).to_owned(),
            to: unescape_formula(cells.next()?).to_owned(),
            is_gap: [cells.next()?, cells.next()?] == ["NaN"; 2],
        })
    }
}

/// A recording, and the position up to which it has been read.
#[derive(Debug)]
pub struct RecordingTail {
    recorder: TraceRecorder,
    position: Option<u64>,
}

/// A recording to which no other process can append.
#[derive(Debug)]
pub struct LockedTail<'a> {
    tail: &'a mut RecordingTail,
    file: File,
}

impl RecordingTail {
    pub const fn new(recorder: TraceRecorder) -> Self {
        Self {
            recorder,
            position: None,
        }
    }

    /// Returns `true` if the file does not exist and has never been read.
    pub fn is_unused(&self) -> bool {
        self.position.is_none() && !self.recorder.exists()
    }

    pub fn lock(&mut self) -> Result<LockedTail<'_>, RecordingError> {
        let file = self.recorder.lock()?;
        Ok(LockedTail { tail: self, file })
    }
}

impl LockedTail<'_> {
    /// Passes the lines that were added since the last call to `each`. The first call starts at a
    /// line before `since`.
    pub fn read(
        &mut self,
        since: SystemTime,
        each: impl FnMut(RecordedLine),
    ) -> Result<(), RecordingError> {
        let end = read_new(&self.file, self.tail.position, since, each)
            .map_err(|error| self.tail.recorder.failed(error))?;
        self.tail.position = Some(end);
        Ok(())
    }

    /// See [`TraceRecorder::append`].
    pub fn append(
        &self,
        at: SystemTime,
        samples: &[PathSample],
    ) -> Result<Option<Message>, RecordingError> {
        self.tail.recorder.append_locked(&self.file, at, samples)
    }
}

/// Returns the position after the last complete line.
fn read_new(
    file: &File,
    position: Option<u64>,
    since: SystemTime,
    mut each: impl FnMut(RecordedLine),
) -> io::Result<u64> {
    let length = file.metadata()?.len();
    let mut reader = BufReader::new(file);
    // A shorter file has been rotated.
    let mut position = match position.filter(|position| *position <= length) {
        Some(position) => position,
        None => position_before(&mut reader, length, since)?,
    };
    reader.seek(SeekFrom::Start(position))?;
    let mut line = Vec::new();
    while reader.read_until(b'\n', &mut line)? > 0 {
        if let Some(recorded) = RecordedLine::parse(&line) {
            each(recorded);
        }
        // The next append may remove an unfinished line.
        if line.ends_with(b"\n") {
            position += line.len() as u64;
        }
        line.clear();
    }
    Ok(position)
}

/// Steps back from the end, ever further, until it meets a line before `since`.
fn position_before(
    reader: &mut BufReader<&File>,
    length: u64,
    since: SystemTime,
) -> io::Result<u64> {
    let mut distance = MIN_TAIL;
    while distance < length {
        reader.seek(SeekFrom::Start(length - distance))?;
        reader.skip_until(b'\n')?;
        let mut line = Vec::new();
        reader.read_until(b'\n', &mut line)?;
        if RecordedLine::parse(&line).is_some_and(|line| line.at < since) {
            break;
        }
        distance *= 2;
    }
    Ok(length.saturating_sub(distance))
}
