//! Appends measurements to a trace, which a replay can play.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use super::PathSample;
use longhaul_core::csv_escape::escape_formula;
use longhaul_core::log::OrLog;
use longhaul_core::message::Message;

pub(super) const HEADER: &str = "time,from,to,delay_ms,loss,min_ms,max_ms,probes\n";

/// The header of files from earlier releases, which keep their columns.
const SHORT_HEADER: &str = "time,from,to,delay_ms,loss\n";

/// The comment above the header of a new file.
const COMMENT: &str = "# source: longhaul; medians, which are halves of round trips unless the hosts share a clock\n\
    # loss is per direction; where only replies are counted, both directions get an equal part\n";

/// Number of bytes that are read at each end of the file, more than any line has.
const WINDOW: u64 = 4_096;

#[derive(Debug, thiserror::Error)]
pub enum RecordingError {
    #[error("{} is not a trace with the header `{}`; append to another file", .0.display(), HEADER.trim_end())]
    OtherFile(PathBuf),
    #[error("cannot append to {file}: {cause}", file = .0.display(), cause = .1)]
    Io(PathBuf, io::Error),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Columns {
    Short,
    Full,
}

impl Columns {
    pub(super) fn line(self, time: &str, sample: &PathSample) -> String {
        let [from, to] = [&sample.from, &sample.to].map(|name| escape_formula(name));
        let [delay, min, max] = [sample.delay_ms, sample.min_ms, sample.max_ms]
            .map(|ms| format!("{:.3}", ms.unwrap_or(f64::NAN)));
        let loss = sample.loss.map_or_else(
            || "NaN".to_owned(),
            |share| format!("{}%", (share * 1e4).round() / 1e2),
        );
        let probes = sample.probes.to_string();
        let cells = [time, &from, &to, &delay, &loss, &min, &max, &probes];
        let width = match self {
            Self::Short => 5,
            Self::Full => cells.len(),
        };

        let mut writer = csv::Writer::from_writer(Vec::new());
        writer
            .write_record(&cells[..width])
            .expect("writing to memory cannot fail");
        let line = writer.into_inner().expect("writing to memory cannot fail");
        String::from_utf8(line).expect("the cells are text")
    }

    /// Returns `true` if the last line of `tail` lacks only its line break, as after an editor.
    fn is_last_line_whole(self, tail: &str) -> bool {
        let (earlier, last) = tail.rsplit_once('\n').unwrap_or_default();
        if last.starts_with('#') {
            return true;
        }
        match self {
            Self::Short => last.ends_with('%') || last.ends_with(",NaN,NaN"),
            // A count of 2 may be the start of 20, so the line before must confirm it.
            Self::Full => {
                last.ends_with(",NaN,NaN,NaN,NaN,0")
                    || probe_count(last).is_some_and(|count| {
                        count == "0" || earlier.lines().rev().find_map(probe_count) == Some(count)
                    })
            }
        }
    }
}

/// Returns the last field of a line that has all columns and is not a gap.
fn probe_count(line: &str) -> Option<&str> {
    line.rsplit_once("%,")?.1.split(',').nth(2)
}

/// A trace to which several processes may append at once.
#[derive(Debug, Clone)]
pub struct TraceRecorder(PathBuf);

impl TraceRecorder {
    /// Fails if the file exists and is not such a trace.
    pub fn new(path: &Path) -> Result<Self, RecordingError> {
        let recorder = Self(path.to_owned());
        match File::open(path) {
            Ok(file) => {
                file.lock_shared().map_err(|error| recorder.failed(error))?;
                recorder.columns(&file)?;
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                longhaul_core::storage::check(path)
                    .map_err(|error| recorder.failed(error.error))?;
            }
            Err(error) => return Err(recorder.failed(error)),
        }
        Ok(recorder)
    }

    pub(super) fn exists(&self) -> bool {
        self.0.exists()
    }

    pub(super) fn failed(&self, error: io::Error) -> RecordingError {
        RecordingError::Io(self.0.clone(), error)
    }

    /// Returns the columns of the file, or `None` if its header has yet to be written.
    fn columns(&self, file: &File) -> Result<Option<Columns>, RecordingError> {
        let length = file.metadata().map_err(|error| self.failed(error))?.len();
        let head = read_at(file, 0, length).map_err(|error| self.failed(error))?;
        let head = String::from_utf8_lossy(&head);
        let source = COMMENT.split_inclusive('\n').next().unwrap_or_default();
        let beginnings = [[COMMENT, HEADER].concat(), [source, SHORT_HEADER].concat()];
        if beginnings
            .iter()
            .any(|whole| whole.trim_end().starts_with(&*head))
        {
            return Ok(None);
        }
        let header = head
            .split_inclusive('\n')
            .find(|line| !line.starts_with('#'));
        match header
            .filter(|line| line.ends_with('\n'))
            .map(str::trim_end)
        {
            Some(line) if line == HEADER.trim_end() => Ok(Some(Columns::Full)),
            Some(line) if line == SHORT_HEADER.trim_end() => Ok(Some(Columns::Short)),
            _ => Err(RecordingError::OtherFile(self.0.clone())),
        }
    }

    /// Appends the `samples` of one measurement. Returns a note if a line of an earlier one was cut
    /// off, and has been removed.
    pub fn append(
        &self,
        at: SystemTime,
        samples: &[PathSample],
    ) -> Result<Option<Message>, RecordingError> {
        self.append_locked(&self.lock()?, at, samples)
    }

    /// Opens the file, and keeps other recorders out until it is closed.
    pub(super) fn lock(&self) -> Result<File, RecordingError> {
        let file = OpenOptions::new()
            .read(true)
            .append(true)
            .create(true)
            .open(&self.0)
            .map_err(|error| self.failed(error))?;
        file.lock().map_err(|error| self.failed(error))?;
        Ok(file)
    }

    pub(super) fn append_locked(
        &self,
        mut file: &File,
        mut at: SystemTime,
        samples: &[PathSample],
    ) -> Result<Option<Message>, RecordingError> {
        let failed = |error| self.failed(error);
        let columns = self.columns(file)?;
        let kept = columns
            .map_or(Ok(0), |columns| complete_length(file, columns))
            .map_err(failed)?;
        let columns = columns.unwrap_or(Columns::Full);
        let is_cut = kept < file.metadata().map_err(failed)?.len();
        let tail = read_at(file, kept.saturating_sub(WINDOW), kept).map_err(failed)?;
        let tail = String::from_utf8_lossy(&tail);
        // A path can have only one line for each time.
        while tail.contains(&humantime::format_rfc3339_millis(at).to_string()) {
            at += Duration::from_millis(1);
        }
        let time = humantime::format_rfc3339_millis(at).to_string();
        let mut text = match tail.chars().next_back() {
            None => [COMMENT, HEADER].concat(),
            Some('\n') => String::new(),
            Some(_) => "\n".to_owned(),
        };
        for sample in samples {
            // A comment also fits into the files of earlier releases, which keep their columns.
            text.extend(sample.cause.map(|cause| cause.comment() + "\n"));
            text += &columns.line(&time, sample);
        }
        if is_cut {
            file.set_len(kept).map_err(failed)?;
        }
        let written = file.write_all(text.as_bytes());
        if let Err(error) = written.and_then(|()| file.sync_data()) {
            // The next run removes a partial line if this fails too.
            file.set_len(kept).or_log("cannot remove a partial line");
            return Err(failed(error));
        }
        Ok(is_cut.then(|| {
            Message::warning(format!(
                "the last line of {} was incomplete, and is removed",
                self.0.display()
            ))
        }))
    }
}

/// Returns the length of the file without a last line that was cut off.
fn complete_length(file: &File, columns: Columns) -> io::Result<u64> {
    let mut end = file.metadata()?.len();
    let tail = read_at(file, end.saturating_sub(WINDOW), end)?;
    if columns.is_last_line_whole(&String::from_utf8_lossy(&tail)) {
        return Ok(end);
    }
    // A power failure can leave many blocks of zeros.
    while end > 0 {
        let start = end.saturating_sub(WINDOW);
        if let Some(at) = read_at(file, start, end)?
            .iter()
            .rposition(|byte| *byte == b'\n')
        {
            return Ok(start + at as u64 + 1);
        }
        end = start;
    }
    Ok(0)
}

/// Reads from `start` up to `end`, or as much as the window holds.
fn read_at(file: &File, start: u64, end: u64) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; usize::try_from((end - start).min(WINDOW)).unwrap_or_default()];
    file.read_exact_at(&mut bytes, start)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recording::ProbeTimes;

    fn samples() -> [PathSample; 3] {
        let times = ProbeTimes {
            median: Duration::from_millis(50),
            min: Some(Duration::from_millis(40)),
            max: None,
            is_round_trip: true,
        };
        [
            PathSample::measured("a", "b", 20, 0, Some(times)),
            PathSample::measured("a", "b", 20, 20, None),
            PathSample::gap("a", "b"),
        ]
    }

    #[test]
    fn lines_have_the_columns_of_their_file() {
        assert_eq!(
            samples().map(|sample| Columns::Full.line("t", &sample)),
            [
                "t,a,b,25.000,0%,20.000,NaN,20\n",
                "t,a,b,NaN,100%,NaN,NaN,20\n",
                "t,a,b,NaN,NaN,NaN,NaN,0\n"
            ]
        );
        assert_eq!(
            samples().map(|sample| Columns::Short.line("t", &sample)),
            ["t,a,b,25.000,0%\n", "t,a,b,NaN,100%\n", "t,a,b,NaN,NaN\n"]
        );
    }

    #[test]
    fn line_that_is_cut_anywhere_is_not_whole() {
        for columns in [Columns::Short, Columns::Full] {
            let lines = samples().map(|sample| columns.line("t", &sample));
            for line in &lines {
                for length in 1..line.len() {
                    let tail = lines.concat() + &line[..length];
                    assert_eq!(
                        columns.is_last_line_whole(&tail),
                        length == line.len() - 1,
                        "{tail}"
                    );
                }
            }
        }
    }
}
