//! Skips the few invalid lines of a long log.

use crate::timeline::trace_error::TraceError;

/// Number of lines from which one may be invalid.
const MIN_LINES: u64 = 20;
/// Number of lines for each further one. More suggest that the file is misread.
const LINES_PER_ERROR: u64 = 100;

/// The invalid lines of a log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SkippedLines {
    pub count: u64,
    /// The place and the problem of the first one.
    pub first: String,
}

/// Returns `true` if a log with this many `lines` is still usable.
pub(super) fn are_few(invalid: u64, lines: u64) -> bool {
    invalid <= (lines / LINES_PER_ERROR).max(u64::from(lines >= MIN_LINES))
}

#[derive(Debug, Default)]
pub(super) struct BadLines {
    are_skipped: bool,
    lines: u64,
    pub(super) count: u64,
    pub(super) first: Option<TraceError>,
}

impl BadLines {
    pub(super) fn new(are_skipped: bool) -> Self {
        Self {
            are_skipped,
            ..Self::default()
        }
    }

    /// Returns `true` if the `outcome` of a line is that it is selected. Fails unless an error is
    /// confined to that line, and may be skipped.
    pub(super) fn check(
        &mut self,
        line: u64,
        outcome: Result<bool, TraceError>,
    ) -> Result<bool, TraceError> {
        self.lines += 1;
        match outcome {
            Err(error) if self.are_skipped && error.line == line => {
                self.count += 1;
                self.first.get_or_insert(error);
                Ok(false)
            }
            outcome => outcome,
        }
    }

    /// Fails with the first error if there are too many.
    pub(super) fn finish(mut self) -> Result<Self, TraceError> {
        match self.first.take_if(|_| !are_few(self.count, self.lines)) {
            Some(error) => Err(error),
            None => Ok(self),
        }
    }

    pub(super) fn into_skipped(self) -> Option<SkippedLines> {
        Some(SkippedLines {
            count: self.count,
            first: self.first?.to_string(),
        })
    }
}
