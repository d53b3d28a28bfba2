//! Node names, normalized to one canonical spelling.

use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use unicode_normalization::UnicodeNormalization;

use crate::csv_escape::unescape_formula;

/// Maximum length of a node name, the same as for a DNS host name.
const MAX_LENGTH: usize = 253;

/// An invalid node name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    #[error("a node name is empty")]
    Empty,
    #[error("node name `{0}…` is longer than {MAX_LENGTH} characters")]
    TooLong(String),
    #[error("node name {0:?} has a control character")]
    Control(String),
}

/// A node's name: not empty, without control characters, in canonical spelling.
///
/// Names that look the same compare equal: whitespace is collapsed, zero-width characters are
/// removed, accents are composed (Unicode NFC), and Markdown emphasis and links are stripped.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct NodeName(Arc<str>);

impl NodeName {
    /// Returns the default name for the 1-based node `number`: `n1`, `n2` and so on.
    pub fn numbered(number: usize) -> Self {
        Self(format!("n{number}").into())
    }

    /// Returns the name in lowercase NFKC form without trailing dots, for detecting names that
    /// probably denote the same node.
    pub fn folded(&self) -> String {
        self.0
            .trim_end_matches('.')
            .nfkc()
            .flat_map(char::to_lowercase)
            .collect()
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Converts the name to a host name: lowercase, with anything outside `a-z0-9.-` replaced by
    /// `-`.
    pub fn as_host_name(&self) -> String {
        let replaced = self
            .0
            .to_ascii_lowercase()
            .replace(|c: char| !c.is_ascii_alphanumeric() && c != '.', "-");
        match replaced.trim_matches(['-', '.']) {
            "" => "node".to_owned(),
            name => name.to_owned(),
        }
    }
}

/// Normalizes `text` repeatedly until no invisible characters or emphasis remain.
fn canonical(text: &str) -> Cow<'_, str> {
    if text.is_ascii() && !text.contains("  ") && without_emphasis(text) == text {
        return Cow::Borrowed(text);
    }
    let mut name = text.to_owned();
    loop {
        let composed: String = name.chars().filter(|c| !is_invisible(*c)).nfc().collect();
        let words: Vec<&str> = composed
            .split(|c: char| c.is_whitespace() && !c.is_control())
            .filter(|word| !word.is_empty())
            .collect();
        let next = without_emphasis(&words.join(" ")).trim().to_owned();
        if next == name {
            return Cow::Owned(name);
        }
        name = next;
    }
}

/// Returns `true` if `c` is a zero-width space, soft hyphen or directional mark.
pub fn is_invisible(c: char) -> bool {
    matches!(c, '\u{ad}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}' | '\u{2066}'..='\u{2069}' | '\u{feff}')
}

/// Strips Markdown emphasis (`**x**`, `__x__`, `` `x` ``) or a link (`[x](…)`) from around `text`.
pub fn without_emphasis(text: &str) -> &str {
    ["**", "__", "`"]
        .into_iter()
        .find_map(|mark| {
            text.strip_prefix(mark)?
                .strip_suffix(mark)
                .filter(|inner| !inner.is_empty())
        })
        .or_else(|| {
            text.strip_prefix('[')?
                .strip_suffix(')')?
                .split_once("](")
                .map(|(inner, _)| inner)
        })
        .filter(|inner| !inner.is_empty())
        .unwrap_or(text)
}

impl FromStr for NodeName {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        let canonical = canonical(text.trim());
        // Strip all formula-escaping apostrophes, so that a name is stable across repeated writing
        // and reading.
        let mut name = &*canonical;
        while unescape_formula(name) != name {
            name = unescape_formula(name);
        }
        if name.is_empty() {
            return Err(NameError::Empty);
        }
        if name.chars().count() > MAX_LENGTH {
            return Err(NameError::TooLong(name.chars().take(24).collect()));
        }
        if name.chars().any(char::is_control) {
            return Err(NameError::Control(name.to_owned()));
        }
        Ok(Self(name.into()))
    }
}

impl TryFrom<String> for NodeName {
    type Error = NameError;

    fn try_from(text: String) -> Result<Self, NameError> {
        text.parse()
    }
}

impl From<NodeName> for String {
    fn from(name: NodeName) -> Self {
        name.as_str().to_owned()
    }
}

impl fmt::Display for NodeName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(text: &str) -> Result<String, NameError> {
        text.parse().map(NodeName::into)
    }

    #[test]
    fn names_are_trimmed_and_validated() {
        assert_eq!(parsed(" Frankfurt "), Ok("Frankfurt".to_owned()));
        assert_eq!(parsed("  "), Err(NameError::Empty));
        assert_eq!(parsed("a\tb"), Err(NameError::Control("a\tb".to_owned())));
        let long = parsed(&"x".repeat(254));
        assert!(matches!(long, Err(NameError::TooLong(_))));
    }

    fn folded(text: &str) -> Result<String, NameError> {
        text.parse::<NodeName>().map(|name| name.folded())
    }

    #[test]
    fn lookalike_names_are_equal() {
        for text in [
            "Mal\u{e1}ga  Sur",
            "Mala\u{301}ga\u{a0}Sur",
            "\u{feff}Mal\u{e1}\u{200b}ga Sur\u{a0}",
            "**Mal\u{e1}ga Sur**",
            "[`Mal\u{e1}ga Sur`](https://example.org/a_b)",
        ] {
            assert_eq!(parsed(text), Ok("Mal\u{e1}ga Sur".to_owned()), "{text:?}");
        }
        for text in ["a*", "*", "**", "__", "_a_", "[a]", "a (b)", "'t Hart"] {
            assert_eq!(parsed(text), Ok(text.to_owned()));
        }
        assert_eq!(parsed("'-a"), Ok("-a".to_owned()));
        assert_eq!(parsed("''=1"), Ok("=1".to_owned()));
        assert_eq!(folded("PARIS."), folded("paris"));
    }

    fn host_name(name: &str) -> Result<String, NameError> {
        name.parse::<NodeName>().map(|name| name.as_host_name())
    }

    #[test]
    fn converts_to_host_name() {
        assert_eq!(host_name("São Paulo"), Ok("s-o-paulo".to_owned()));
        assert_eq!(host_name("us-east4"), Ok("us-east4".to_owned()));
        assert_eq!(host_name("東京"), Ok("node".to_owned()));
    }
}
