//! The size-limited log of a program. Excess output is discarded, so the program never blocks.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::path::Path;

/// Maximum size of a program's log, in bytes.
const MAX_LOG: usize = 16 << 20;

/// Maximum number of bytes buffered per line.
const MAX_LINE: usize = 4_096;

/// Prefix of metric lines, which are logged even after the log has reached its size limit.
const METRIC: &[u8] = b"{\"metric\"";

/// Maximum total size of the metric lines that are logged beyond the size limit, in bytes.
const MAX_METRICS: usize = 1 << 20;

/// Writes a program's output to its log.
pub(super) struct ProgramLog<W = File> {
    log: W,
    /// Remaining capacity of the log, in bytes.
    left: usize,
    left_for_metrics: usize,
    dropped: usize,
    has_failed: bool,
    /// The current line, truncated to [`MAX_LINE`].
    line: Vec<u8>,
    /// The last non-blank line.
    last: Vec<u8>,
}

impl ProgramLog {
    /// Opens the log at `path` for appending.
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let log = OpenOptions::new().create(true).append(true).open(path)?;
        let size = usize::try_from(log.metadata()?.len()).unwrap_or(usize::MAX);
        Ok(Self::new(log, MAX_LOG.saturating_sub(size)))
    }

    /// Finishes the log, noting any discarded output. If the program failed, also prints its last
    /// line to standard error.
    pub(super) fn finish(&mut self, code: i32) {
        let last = self.end();
        // Skip an empty line, as it would hide the preceding message on why the program did not
        // start.
        if code != 0 && !last.trim_ascii().is_empty() {
            let _ = writeln!(io::stderr(), "{}", String::from_utf8_lossy(&last));
        }
    }
}

impl<W: Write> ProgramLog<W> {
    fn new(log: W, left: usize) -> Self {
        Self {
            log,
            left,
            left_for_metrics: MAX_METRICS,
            dropped: 0,
            has_failed: false,
            line: Vec::new(),
            last: Vec::new(),
        }
    }

    pub(super) fn append(&mut self, bytes: &[u8]) {
        let kept = self.left.min(bytes.len());
        self.write(&bytes[..kept]);
        self.left -= kept;
        for (index, byte) in bytes.iter().enumerate() {
            if *byte == b'\n' {
                self.end_line(index >= kept);
            } else if self.line.len() < MAX_LINE {
                self.line.push(*byte);
            }
        }
        self.dropped += bytes.len() - kept;
    }

    fn end_line(&mut self, is_missing: bool) {
        let entry = std::mem::take(&mut self.line);
        if is_missing && entry.starts_with(METRIC) && entry.len() < self.left_for_metrics {
            self.left_for_metrics -= entry.len();
            self.write(b"\n");
            self.write(&entry);
        }
        if !entry.trim_ascii().is_empty() {
            self.last = entry;
        }
    }

    /// Finishes the log and returns the last non-blank line.
    fn end(&mut self) -> Vec<u8> {
        self.end_line(false);
        if self.dropped > 0 {
            let note = format!(
                "\n[longhaul: {} further bytes are left out]\n",
                self.dropped
            );
            self.write(note.as_bytes());
        }
        std::mem::take(&mut self.last)
    }

    /// Writes to the log. A full disk is reported once, and does not stop the program.
    fn write(&mut self, bytes: &[u8]) {
        if let Err(error) = self.log.write_all(bytes)
            && !std::mem::replace(&mut self.has_failed, true)
        {
            let _ = writeln!(
                io::stderr(),
                "warning: the program's log loses output: {error}"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncates_log_but_keeps_metrics() {
        let mut log = ProgramLog::new(Vec::new(), 8);
        log.append(b"one\ntwo\nthree\n{\"metric\": ");
        log.append(b"\"p99\"}\nfour");
        assert_eq!(log.end(), b"four");
        let text = String::from_utf8_lossy(&log.log).into_owned();
        let expected =
            "one\ntwo\n\n{\"metric\": \"p99\"}\n[longhaul: 28 further bytes are left out]\n";
        assert_eq!(text, expected);
    }

    #[test]
    fn short_log_is_unchanged() {
        let mut log = ProgramLog::new(Vec::new(), 100);
        log.append(b"fatal: no\n\n");
        assert_eq!(log.end(), b"fatal: no");
        assert_eq!(log.log, b"fatal: no\n\n");
    }
}
