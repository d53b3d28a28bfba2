//! [`ProgramError`]: the error of an external program, with the context needed to debug it.

use std::fmt;
use std::time::Duration;

use longhaul_core::sanitize::short;
use longhaul_core::units::Span;

/// Number of trailing lines of standard error to include in a message.
const LAST_LINES: usize = 10;

/// Maximum characters per line quoted in a message. Control characters are escaped when it is
/// printed.
pub(crate) const MAX_LINE_CHARS: usize = 400;

/// The reason why a query got no usable reply.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReplyError {
    #[error("cannot be started: {0}")]
    Start(String),
    #[error(
        "gave no answer within {0}; a program that buffers its output must flush it after each answer"
    )]
    Silent(Span),
    #[error("{0} instead of answering")]
    Ended(String),
    #[error("printed more than 1 MB without a newline")]
    Endless,
    #[error("gave an invalid answer: {0}")]
    Wrong(String),
}

impl ReplyError {
    /// Creates the error for a program that did not reply within `timeout`.
    pub(crate) fn silent(timeout: Duration) -> Self {
        let nanos = u64::try_from(timeout.as_nanos()).unwrap_or(u64::MAX);
        Self::Silent(Span::from_nanos(nanos))
    }
}

/// The failure of an external program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProgramError {
    /// The program's command line.
    pub program: String,
    pub cause: ReplyError,
    /// The last line sent to the program, which may be a notification. For a live balancer with
    /// unanswered queries, it is the oldest of those.
    pub question: Option<String>,
    /// The reply to the last query, if any.
    pub answer: Option<String>,
    /// The tail of the program's standard error.
    pub errors: String,
}

impl std::error::Error for ProgramError {}

impl fmt::Display for ProgramError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "`{}` {}",
            short(&self.program, MAX_LINE_CHARS),
            self.cause
        )?;
        if let Some(question) = &self.question {
            write!(f, "\n  question: {}", short(question, MAX_LINE_CHARS))?;
        }
        if let Some(answer) = &self.answer {
            write!(f, "\n  answer: {}", short(answer, MAX_LINE_CHARS))?;
        }
        let lines: Vec<&str> = self.errors.lines().collect();
        let last = &lines[lines.len().saturating_sub(LAST_LINES)..];
        if last.is_empty() {
            return write!(f, "\n  its standard error is empty");
        }
        write!(f, "\n  last lines of its standard error:")?;
        last.iter()
            .try_for_each(|line| write!(f, "\n    {}", short(line, MAX_LINE_CHARS)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn display_includes_query_and_stderr_tail() {
        let errors = (1..=12)
            .map(|line| format!("line {line}\n"))
            .collect::<Vec<_>>()
            .concat();
        let error = ProgramError {
            program: "python3 mine.py".to_owned(),
            cause: ReplyError::Silent(Span::from_secs(10)),
            question: Some("{\"atMs\":0}".to_owned()),
            answer: None,
            errors,
        };
        let text = error.to_string();
        let expected = "`python3 mine.py` gave no answer within 10s; a program that buffers its output must flush it after each \
                        answer\n  question: {\"atMs\":0}\n  last lines of its standard error:\n    line 3\n";
        assert!(text.starts_with(expected), "{text}");
        assert!(text.ends_with("\n    line 12"), "{text}");
    }
}
