//! Appends measurements to a trace, which a replay can play.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use longhaul_core::csv_escape::escape_formula;
use longhaul_core::log::OrLog;
use longhaul_core::topology::NodeName;
use longhaul_measure::{ComparisonBasis, DelayComparison, Verdict};

const HEADER: &str = "time,from,to,delay_ms,loss\n";

/// The comment above the header of a new file.
const COMMENT: &str =
    "# source: longhaul; medians, which are halves of round trips unless the hosts share a clock\n";

/// Number of bytes that are read at each end of the file, more than any line has.
const WINDOW: u64 = 4_096;

#[derive(Debug, thiserror::Error)]
pub enum RecordingError {
    #[error("{} is not a trace with the header `{}`; append to another file", .0.display(), HEADER.trim_end())]
    OtherFile(PathBuf),
    #[error("cannot append to {file}: {cause}", file = .0.display(), cause = .1)]
    Io(PathBuf, io::Error),
}

/// What one measurement has found on a path. `None` leaves a gap.
#[derive(Debug, Clone, PartialEq)]
pub struct PathSample {
    pub from: String,
    pub to: String,
    pub delay_ms: Option<f64>,
    /// The lost share of the probes, from 0 to 1.
    pub loss: Option<f64>,
}

impl PathSample {
    /// Returns a sample for each path between `names`.
    pub fn from_comparison(names: &[NodeName], comparison: &DelayComparison) -> Vec<Self> {
        let samples = comparison.paths.iter().map(|path| {
            let delay_ms = match comparison.basis {
                ComparisonBasis::OneWay => path.one_way.map(|delays| delays.p50.as_millis_f64()),
                ComparisonBasis::RoundTrip => path.rtt.map(|times| times.p50.as_millis_f64() / 2.0),
            };
            // A machine that was too busy to probe says nothing about the network.
            let is_unmeasured = path.verdict == Verdict::NotMeasured && delay_ms.is_none();
            let is_known = path.sent > 0 && !comparison.lacks(path) && !is_unmeasured;
            Self {
                from: names[path.from].to_string(),
                to: names[path.to].to_string(),
                delay_ms: delay_ms.filter(|_| is_known),
                loss: is_known.then(|| f64::from(path.lost) / f64::from(path.sent)),
            }
        });
        samples.collect()
    }

    /// Returns a sample without values for each path between `names`.
    pub fn gaps(names: &[String]) -> Vec<Self> {
        names
            .iter()
            .flat_map(|from| names.iter().map(move |to| (from, to)))
            .filter(|(from, to)| from != to)
            .map(|(from, to)| Self {
                from: from.clone(),
                to: to.clone(),
                delay_ms: None,
                loss: None,
            })
            .collect()
    }

    fn line(&self, time: &str) -> String {
        let [from, to] = [&self.from, &self.to].map(|name| {
            let name = escape_formula(name);
            if name.contains([',', '"']) {
                format!("\"{}\"", name.replace('"', "\"\""))
            } else {
                name.into_owned()
            }
        });
        let missing = || "NaN".to_owned();
        let delay = self.delay_ms.map_or_else(missing, |ms| format!("{ms:.3}"));
        let loss = self
            .loss
            .map_or_else(missing, |share| format!("{}%", (share * 1e4).round() / 1e2));
        format!("{time},{from},{to},{delay},{loss}\n")
    }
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
                recorder.complete_length(&file)?;
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                longhaul_core::storage::check(path)
                    .map_err(|error| recorder.failed(error.error))?;
            }
            Err(error) => return Err(recorder.failed(error)),
        }
        Ok(recorder)
    }

    fn failed(&self, error: io::Error) -> RecordingError {
        RecordingError::Io(self.0.clone(), error)
    }

    /// Returns the length of the file without a last line that was cut off.
    fn complete_length(&self, file: &File) -> Result<u64, RecordingError> {
        let length = file.metadata().map_err(|error| self.failed(error))?.len();
        let head = read_at(file, 0, length).map_err(|error| self.failed(error))?;
        let head = String::from_utf8_lossy(&head);
        let whole = [COMMENT, HEADER].concat();
        if head.len() < whole.len() && whole.starts_with(&*head) {
            return Ok(0);
        }
        let header = head
            .split_inclusive('\n')
            .find(|line| !line.starts_with('#'));
        if header.is_none_or(|line| !line.ends_with('\n') || line.trim_end() != HEADER.trim_end()) {
            return Err(RecordingError::OtherFile(self.0.clone()));
        }
        let start = length.saturating_sub(WINDOW);
        let tail = read_at(file, start, length).map_err(|error| self.failed(error))?;
        let last = tail
            .rsplit(|byte| *byte == b'\n')
            .next()
            .unwrap_or_default();
        // An editor may have removed only the last line break.
        let is_complete =
            last.ends_with(b"%") || last.ends_with(b"NaN,NaN") || last.starts_with(b"#");
        Ok(if is_complete {
            length
        } else {
            length - last.len() as u64
        })
    }

    /// Appends the `samples` of one measurement. Returns a note if a line of an earlier one was cut
    /// off, and has been removed.
    pub fn append(
        &self,
        mut at: SystemTime,
        samples: &[PathSample],
    ) -> Result<Option<String>, RecordingError> {
        let failed = |error| self.failed(error);
        let mut file = OpenOptions::new()
            .read(true)
            .append(true)
            .create(true)
            .open(&self.0)
            .map_err(failed)?;
        file.lock().map_err(failed)?;
        let kept = self.complete_length(&file)?;
        let is_cut = kept < file.metadata().map_err(failed)?.len();
        let tail = read_at(&file, kept.saturating_sub(WINDOW), kept).map_err(failed)?;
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
        text.extend(samples.iter().map(|sample| sample.line(&time)));
        let written = file
            .set_len(kept)
            .and_then(|()| file.write_all(text.as_bytes()));
        if let Err(error) = written.and_then(|()| file.sync_data()) {
            // The next run removes a partial line if this fails too.
            file.set_len(kept).or_log("cannot remove a partial line");
            return Err(failed(error));
        }
        Ok(is_cut.then(|| {
            format!(
                "note: the last line of {} was incomplete, and is removed",
                self.0.display()
            )
        }))
    }
}

/// Reads from `start` up to `end`, or as much as the window holds.
fn read_at(file: &File, start: u64, end: u64) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; usize::try_from((end - start).min(WINDOW)).unwrap_or_default()];
    file.read_exact_at(&mut bytes, start)?;
    Ok(bytes)
}
