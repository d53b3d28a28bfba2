//! Assertions on parser errors: each is one printable line of bounded length, with a position
//! inside the file.

use longhaul_formats::{Place, ReadError};

/// Maximum length of a message in characters: enough for two long names, an excerpt and advice.
const MAX_MESSAGE_CHARS: usize = 1_000;

/// Asserts that a message is one non-empty line of bounded length, without control characters.
pub(crate) fn message(error: &dyn std::fmt::Display) {
    let text = error.to_string();
    assert!(!text.is_empty(), "an error without words");
    let bad = text
        .chars()
        .find(|c| c.is_control() || ('\u{2028}'..='\u{202e}').contains(c));
    assert!(bad.is_none(), "{bad:?} in the message {text:?}");
    let length = text.chars().count();
    assert!(
        length <= MAX_MESSAGE_CHARS,
        "a message of {length} characters: {text}"
    );
}

/// Returns an upper bound on the number of lines, whichever line endings a parser accepts.
fn lines(bytes: &[u8]) -> u64 {
    bytes.split(|byte| *byte == b'\n' || *byte == b'\r').count() as u64
}

/// Asserts that the one-based `line` exists in `bytes`.
pub(crate) fn line_within(line: u64, bytes: &[u8]) {
    assert!(
        (1..=lines(bytes)).contains(&line),
        "line {line} of {}",
        lines(bytes)
    );
}

/// Asserts that `error` has a printable message and a position inside `bytes`.
pub(crate) fn refusal(error: &ReadError, bytes: &[u8]) {
    message(error);
    match error.place {
        Place::File | Place::Element { .. } => {}
        Place::Line(line) | Place::Column { line, .. } | Place::Path { line, .. } => {
            line_within(line, bytes);
        }
    }
}
