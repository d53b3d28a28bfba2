//! Sanitises untrusted text for messages: one line, no control characters, bounded length. Performs
//! no I/O.
//!
//! All user-visible text is filtered with [`is_terminal_control`]: single strings by [`excerpt`]
//! and [`OneLine`], whole outputs by `terminal::Shown`.

use std::fmt::{self, Display, Write};
use std::path::Path;

/// Maximum number of characters of user input that are quoted in a message.
const MAX_EXCERPT_CHARS: usize = 40;

/// Maximum length of a message, in characters: enough for two node names, some excerpts and a hint.
const MAX_MESSAGE_CHARS: usize = 800;

/// Maximum length of a path in a message, in characters.
const MAX_PATH_CHARS: usize = 160;

/// Maximum length of a word in a message, in characters: enough for a path with its line and
/// column.
const MAX_WORD_CHARS: usize = 400;

/// Escapes and truncates `text` for quoting in a message.
pub fn excerpt(text: &str) -> String {
    sanitize(&text, MAX_EXCERPT_CHARS)
}

/// Escapes `text` and truncates it to `max_chars` characters, for terminal tables and charts.
pub fn short(text: &str, max_chars: usize) -> String {
    let shown = sanitize(&text, usize::MAX);
    if shown.chars().count() <= max_chars {
        return shown;
    }
    shown
        .chars()
        .take(max_chars.saturating_sub(1))
        .chain(['…'])
        .collect()
}

/// Escapes `text` and truncates it to `max_bytes` bytes of UTF-8, which includes the ellipsis.
pub fn within_bytes(text: &str, max_bytes: usize) -> String {
    let mut shown = sanitize(&text, usize::MAX);
    if shown.len() > max_bytes {
        while !shown.is_empty() && shown.len() + '…'.len_utf8() > max_bytes {
            shown.pop();
        }
        shown.push('…');
    }
    shown
}

/// Escapes a path for a message. A long path is truncated at the front, since its end is most
/// informative.
pub fn shown_path(path: &Path) -> String {
    let text = path.to_string_lossy();
    let length = text.chars().count();
    if length <= MAX_PATH_CHARS {
        return sanitize(&text, usize::MAX);
    }
    let end: String = text.chars().skip(length - MAX_PATH_CHARS).collect();
    format!("…{}", sanitize(&end, usize::MAX))
}

/// Displays untrusted text on one line, escaping control characters and truncating very long text.
#[derive(Debug, Clone, Copy)]
pub struct OneLine<T>(pub T);

impl<T: Display> Display for OneLine<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&sanitize(&self.0, MAX_MESSAGE_CHARS))
    }
}

/// Elides the middle of every very long word in `text`, such as a path of thousands of characters.
pub fn elide_long_words(text: &str) -> String {
    text.split_inclusive(char::is_whitespace)
        .map(elide_middle)
        .collect()
}

fn elide_middle(word: &str) -> String {
    let length = word.chars().count();
    if length <= MAX_WORD_CHARS {
        return word.to_owned();
    }
    let begin: String = word.chars().take(MAX_EXCERPT_CHARS).collect();
    let end: String = word.chars().skip(length - MAX_PATH_CHARS).collect();
    format!("{begin}…{end}")
}

fn sanitize(text: &dyn Display, max_chars: usize) -> String {
    let mut line = BoundedLineWriter {
        text: String::new(),
        remaining: max_chars,
    };
    // Writing fails once the line is full, which drops the rest as intended.
    let _ = write!(line, "{text}");
    // A name that consists only of invisible characters would appear to be missing.
    if line
        .text
        .chars()
        .all(|c| c.is_whitespace() || is_invisible(c))
        && line.text.chars().any(is_invisible)
    {
        return line.text.chars().map(escape).collect();
    }
    line.text
}

/// A writer that escapes control characters and stops at a length limit.
struct BoundedLineWriter {
    text: String,
    remaining: usize,
}

impl Write for BoundedLineWriter {
    fn write_str(&mut self, part: &str) -> fmt::Result {
        for c in part.chars() {
            let escape = is_terminal_control(c).then(|| escape(c));
            let length = escape.as_ref().map_or(1, String::len);
            if self.remaining < length {
                self.text.push('…');
                return Err(fmt::Error);
            }
            self.remaining -= length;
            match escape {
                Some(escape) => self.text.push_str(&escape),
                None => self.text.push(c),
            }
        }
        Ok(())
    }
}

/// Returns `true` if a terminal interprets `c` instead of printing it: control characters, line
/// breaks, directional marks, and zero-width characters that no writing system needs.
pub fn is_terminal_control(c: char) -> bool {
    c.is_control()
        || matches!(
            c,
            '\u{61c}' | '\u{180e}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}'
        )
        || matches!(c, '\u{2060}'..='\u{206f}' | '\u{feff}' | '\u{fff9}'..='\u{fffb}' | '\u{e0000}'..='\u{e007f}')
}

/// Returns `true` if `c` is legitimate in text but invisible on its own: joiners, soft hyphens,
/// variation selectors and fillers.
fn is_invisible(c: char) -> bool {
    matches!(
        c,
        '\u{ad}' | '\u{34f}' | '\u{115f}' | '\u{1160}' | '\u{17b4}' | '\u{17b5}' | '\u{180b}'
            ..='\u{180d}'
    ) || matches!(
        c,
        '\u{200c}' | '\u{200d}' | '\u{2800}' | '\u{3164}' | '\u{fe00}'..='\u{fe0f}' | '\u{ffa0}'
    ) || matches!(c, '\u{e0100}'..='\u{e01ef}')
}

/// Returns the escape sequence for `c`, such as `\n` or `\u{202e}`.
pub fn escape(c: char) -> String {
    if matches!(c, '\n' | '\r' | '\t') {
        c.escape_default().to_string()
    } else {
        c.escape_unicode().to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn escapes_control_characters() {
        let found = excerpt("a\x1b[31m\r\n\tb\u{202e}c\u{85}é");
        assert_eq!(found, "a\\u{1b}[31m\\r\\n\\tb\\u{202e}c\\u{85}é");
    }

    #[test]
    fn byte_limit_holds_for_wide_characters() {
        assert_eq!(within_bytes(&"🌍".repeat(3), 12), "🌍🌍🌍");
        assert_eq!(within_bytes(&"🌍".repeat(4), 12), "🌍🌍…");
        assert_eq!(within_bytes("abcdef", 5), "ab…");
    }

    #[test]
    fn truncates_at_char_boundaries() {
        assert_eq!(excerpt(&"ß".repeat(40)), "ß".repeat(40));
        assert_eq!(excerpt(&"ß".repeat(41)), "ß".repeat(40) + "…");
        assert_eq!(
            excerpt(&"\u{7}".repeat(41)),
            "\\u{7}".repeat(8) + "…",
            "an escape is as long as it is shown"
        );
        let found = OneLine("x".repeat(100_000)).to_string().chars().count();
        assert_eq!(found, MAX_MESSAGE_CHARS + 1);
    }

    #[test]
    fn escapes_text_made_only_of_invisible_characters() {
        assert_eq!(OneLine("\u{200b}").to_string(), "\\u{200b}");
        let found = OneLine("\u{200d}\u{3164}").to_string();
        assert_eq!(found, "\\u{200d}\\u{3164}");
        // Persian text and emoji need their zero-width joiners and non-joiners.
        for whole in ["می\u{200c}خواهم", "👩\u{200d}🚀", "", " "] {
            assert_eq!(OneLine(whole).to_string(), whole);
        }
    }

    #[test]
    fn long_paths_are_truncated_at_front() {
        let long = format!("/{}/net.csv", "x".repeat(10_000));
        let shown = shown_path(Path::new(&long));
        assert!(
            shown.starts_with("…x")
                && shown.ends_with("x/net.csv")
                && shown.chars().count() == MAX_PATH_CHARS + 1
        );
        assert_eq!(shown_path(Path::new("a\x1b/b")), "a\\u{1b}/b");
    }

    #[test]
    fn long_words_are_elided_in_middle() {
        let long = format!(
            "cannot read {}/net.csv: there is no such file",
            "x".repeat(5_000)
        );
        let shown = elide_long_words(&long);
        assert!(
            shown.starts_with("cannot read xxx")
                && shown.ends_with("x/net.csv: there is no such file"),
            "{shown}"
        );
        assert!(shown.chars().count() < 300, "{shown}");
        let usual = "a: b\n  c";
        assert_eq!(elide_long_words(usual), usual);
    }

    proptest! {
        #[test]
        fn excerpt_is_single_line_of_limited_length(text in "(\\PC|\\pC){0,60}") {
            let shown = excerpt(&text);
            prop_assert!(!shown.chars().any(is_terminal_control) && shown.chars().count() <= MAX_EXCERPT_CHARS + 1);
            if text.chars().count() <= MAX_EXCERPT_CHARS && !text.chars().any(|c| is_terminal_control(c) || is_invisible(c)) {
                prop_assert_eq!(shown, text);
            }
        }
    }
}
