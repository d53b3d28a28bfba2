//! Terminal output: escaping of control characters, and line wrapping.

use std::io::{self, Write};

use crate::sanitize::{escape, is_terminal_control};

/// A writer that escapes terminal control characters. Newlines, tabs and the output of [`json`]
/// pass through unchanged.
pub struct EscapingWriter<W: Write> {
    out: W,
    /// The leading bytes of an incomplete UTF-8 character.
    pending: Vec<u8>,
}

impl<W: Write> EscapingWriter<W> {
    /// Creates a writer that escapes control characters and writes to `out`.
    pub fn new(out: W) -> Self {
        Self {
            out,
            pending: Vec::new(),
        }
    }
}

pub fn errors() -> EscapingWriter<io::Stderr> {
    EscapingWriter::new(io::stderr())
}

impl<W: Write> Write for EscapingWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.pending.is_empty()
            && bytes
                .iter()
                .all(|byte| matches!(byte, b' '..=b'~' | b'\n' | b'\t'))
        {
            self.out.write_all(bytes)?;
            return Ok(bytes.len());
        }
        let text = [std::mem::take(&mut self.pending).as_slice(), bytes].concat();
        let mut shown = String::with_capacity(text.len());
        let mut rest = text.as_slice();
        while !rest.is_empty() {
            let (valid, invalid_len) = match std::str::from_utf8(rest) {
                Ok(_) => (rest.len(), Some(0)),
                Err(error) => (error.valid_up_to(), error.error_len()),
            };
            let (whole, tail) = rest.split_at(valid);
            for c in String::from_utf8_lossy(whole).chars() {
                if is_terminal_control(c) && !matches!(c, '\n' | '\t') {
                    shown.push_str(&escape(c));
                } else {
                    shown.push(c);
                }
            }
            let Some(invalid_len) = invalid_len else {
                self.pending = tail.to_vec();
                break;
            };
            if invalid_len > 0 {
                shown.push(char::REPLACEMENT_CHARACTER);
            }
            rest = &tail[invalid_len..];
        }
        self.out.write_all(shown.as_bytes())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// Replaces non-ASCII control characters in JSON text with `\u` escapes. The document is equivalent
/// and safe to print.
pub fn json(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    for c in text.chars() {
        if is_terminal_control(c) && !c.is_ascii() {
            let mut units = [0; 2];
            safe.extend(
                c.encode_utf16(&mut units)
                    .iter()
                    .map(|unit| format!("\\u{unit:04x}")),
            );
        } else {
            safe.push(c);
        }
    }
    safe
}

/// Returns the terminal width of `stream`, or `None` if it is not a terminal.
#[cfg(feature = "program")]
pub fn columns(stream: impl std::os::fd::AsFd) -> Option<usize> {
    terminal_size::terminal_size_of(stream).map(|(terminal_size::Width(columns), _)| columns.into())
}

/// Returns `head` followed by `text`, wrapped into lines of at most `columns` characters with a
/// hanging indent of `indent` spaces. Overlong words, such as paths, are not split.
pub fn hanging(head: &str, text: &str, indent: usize, columns: usize) -> String {
    let mut lines = vec![format!("{head:indent$}")];
    let mut empty = true;
    for word in text.split_whitespace() {
        let line = lines.last().map_or(0, |line| line.chars().count());
        if !empty && line + 1 + word.chars().count() > columns {
            lines.push(" ".repeat(indent));
            empty = true;
        }
        if let Some(line) = lines.last_mut() {
            line.push_str(if empty { "" } else { " " });
            line.push_str(word);
        }
        empty = false;
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn escapes_characters_split_across_writes() {
        let text = "a\x1b[31m \u{9b}é\u{202e}\u{200b}👩\u{200d}🚀\tz\r\n".as_bytes();
        let expected = "a\\u{1b}[31m \\u{9b}é\\u{202e}\\u{200b}👩\u{200d}🚀\tz\\r\n";
        for split in 0..=text.len() {
            let mut shown = EscapingWriter::new(Vec::new());
            shown.write_all(&text[..split]).unwrap();
            shown.write_all(&text[split..]).unwrap();
            let found = String::from_utf8(shown.out).unwrap();
            assert_eq!(found, expected, "cut at {split}");
        }
        let mut shown = EscapingWriter::new(Vec::new());
        shown.write_all(b"\x9b31m\xff.").unwrap();
        assert_eq!(shown.out, "\u{fffd}31m\u{fffd}.".as_bytes());
    }

    #[test]
    fn json_escaping_preserves_value() {
        let value = serde_json::json!({ "a\u{202e}b": "\u{9b}\u{e0041}\n\u{1b}é" });
        let shown = json(&value.to_string());
        let found = crate::json::from_str::<serde_json::Value>(&shown).unwrap();
        assert_eq!(found, value);
        assert!(!shown.chars().any(is_terminal_control), "{shown}");
    }

    #[test]
    fn wrap_uses_hanging_indent() {
        let found = hanging("a: ", "one two three", 4, 12);
        assert_eq!(found, "a:  one two\n    three");
        assert_eq!(hanging("", "one two", 0, usize::MAX), "one two");
        assert_eq!(hanging("a", "unbreakable", 2, 5), "a unbreakable");
    }

    proptest! {
        #[test]
        fn wrapping_preserves_words_and_respects_width(text in "([a-zé]{1,9} ){0,30}", columns in 20usize..80) {
            let broken = hanging("head", &text, 6, columns);
            let words: Vec<&str> = broken.split_whitespace().skip(1).collect();
            prop_assert_eq!(words, text.split_whitespace().collect::<Vec<_>>());
            prop_assert!(broken.lines().all(|line| line.chars().count() <= columns), "{}", broken);
        }
    }
}
