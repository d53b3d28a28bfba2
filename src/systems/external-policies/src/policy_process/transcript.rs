//! [`Transcript`]: the transcript of the lines exchanged with a program.

/// Prefix of a line that longhaul sent.
pub const SENT_PREFIX: &str = "→ ";

/// Prefix of a line that the program sent.
pub const RECEIVED_PREFIX: &str = "← ";

/// Maximum size of a transcript.
const MAX_BYTES: usize = 256_000_000;

/// A size-limited transcript, plus the last question and answer.
#[derive(Debug, Default)]
pub(super) struct Transcript {
    text: Vec<u8>,
    is_disabled: bool,
    question: String,
    answer: Option<String>,
}

impl Transcript {
    pub(super) fn sent(&mut self, line: &str) {
        self.record(SENT_PREFIX, line);
        line.clone_into(&mut self.question);
        self.answer = None;
    }

    pub(super) fn received(&mut self, line: &str) {
        self.record(RECEIVED_PREFIX, line);
        self.answer = Some(line.to_owned());
    }

    fn record(&mut self, prefix: &str, line: &str) {
        if !self.is_disabled && self.text.len() + line.len() < MAX_BYTES {
            for part in [prefix, line, "\n"] {
                self.text.extend_from_slice(part.as_bytes());
            }
        }
    }

    pub(super) fn forget(&mut self) {
        self.is_disabled = true;
        self.text = Vec::new();
    }

    pub(super) fn text(&self) -> &[u8] {
        &self.text
    }

    /// Returns `true` if longhaul has sent anything.
    pub(super) fn has_begun(&self) -> bool {
        !self.question.is_empty()
    }

    /// Returns the last line sent and its answer, if any.
    pub(super) fn last(&self) -> (Option<String>, Option<String>) {
        let question = (!self.question.is_empty()).then(|| self.question.clone());
        (question, self.answer.clone())
    }
}
