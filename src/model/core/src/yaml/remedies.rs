//! Remedies for common slips in YAML files.

use serde_saphyr::Error;

use crate::topology::lookup;

const ALIGN: &str = "indent the keys of a mapping equally, and likewise the `-` of a list";
const SPACES: &str = "indent with spaces";
const SEPARATE: &str = "put a comma between the entries, and close each bracket";
const QUOTE: &str = "put the whole value in single quotes";

/// Phrases of the parser's syntax errors, with their remedies. The first match applies.
const SYNTAX: [(&str, &str); 20] = [
    ("tabs ", SPACES),
    ("tab cannot", SPACES),
    ("a tab", SPACES),
    ("unclosed bracket", "add the closing bracket"),
    (
        "bracket",
        "pair the brackets, or quote the value if it is text",
    ),
    ("unclosed quote", "add the closing quote"),
    ("multiline quoted", "add the closing quote"),
    (
        "simple key",
        "write `key: value`, with a space after the colon",
    ),
    (
        "anchor or alias",
        "quote a value that starts with `*` or `&`, as in '*'",
    ),
    (
        "mapping values",
        "check the indentation and the colon of the previous key, or quote a value that contains `: `",
    ),
    ("placement of ':'", SEPARATE),
    ("flow ", SEPARATE),
    ("sequence entries", "start the list on a new line"),
    ("block mapping", ALIGN),
    ("block collection", ALIGN),
    (
        "invalid indentation",
        "check the indentation, and close any open bracket above",
    ),
    ("comment intercepting", ALIGN),
    ("trailing content", QUOTE),
    ("unknown escape", QUOTE),
    ("unexpected character", QUOTE),
];

/// Names of fields in other tools, with their equivalents.
const SYNONYMS: [(&str, &str); 7] = [
    ("latency", "delay"),
    ("bandwidth", "rate"),
    ("packetLoss", "loss"),
    ("command", "run"),
    ("cmd", "run"),
    ("src", "from"),
    ("dst", "to"),
];

/// Returns the remedy for `error` in the file `bytes`, unless its message needs none.
pub(super) fn remedy(error: &Error, bytes: &[u8]) -> Option<String> {
    let remedy = match error {
        Error::ExternalMessage { msg, .. } => {
            SYNTAX.iter().find(|(phrase, _)| msg.contains(phrase))?.1
        }
        Error::SerdeMissingField { field, .. } => return Some(missing_field_remedy(field)),
        Error::SerdeUnknownField {
            field, expected, ..
        } => return unknown_field_remedy(field, expected),
        Error::SerdeUnknownVariant {
            variant, expected, ..
        } => match variant.as_str() {
            "kill" if expected.contains(&"fail") => "use `fail` instead",
            "partition" if expected.contains(&"cut") => "use `cut` to isolate a node",
            "heal" if expected.contains(&"rejoin") => "use `rejoin` instead",
            "partition" if expected.contains(&"link") => "use `link` with `loss: 100%`",
            _ => return None,
        },
        Error::Eof { .. } if bytes.trim_ascii().is_empty() => {
            "it is empty, so start from a file that `longhaul example DIR` writes"
        }
        Error::Unexpected { expected, .. } => {
            let (before, value) = split_line(error, bytes)?;
            let word = value.split(' ').next()?;
            match *expected {
                "mapping start" if before.ends_with("ready: ") => "write `ready: {port: 8080}`",
                "mapping start" if before.trim().is_empty() && lacks_space(word) => {
                    "put a space after the colon"
                }
                "mapping start"
                    if word == "-" && previous_line(error, bytes) == Some("programs:") =>
                {
                    "put the list under a field, such as `start:`"
                }
                "sequence start" if before.trim().is_empty() => "start each entry with `- `",
                "string scalar" if value.starts_with('[') => {
                    "write one value instead of a list, and a command as one line in quotes"
                }
                "string scalar" if value.starts_with('{') => "if this is text, put it in quotes",
                _ => return None,
            }
        }
        _ => return None,
    };
    Some(remedy.to_owned())
}

/// Says how to add a required field.
pub fn missing_field_remedy(field: &str) -> String {
    if field == "apiVersion" {
        return "start the file with `apiVersion: longhaul/v1`".to_owned();
    }
    format!("add `{field}:` and its value at this level")
}

/// Says how to correct an unknown field, if it resembles one of the `known` fields.
pub fn unknown_field_remedy(field: &str, known: &[&str]) -> Option<String> {
    if lacks_space(field) {
        return Some("put a space after the colon".to_owned());
    }
    if known == ["apiVersion", "nodes"] && matches!(field, "services" | "requests") {
        return Some("this file describes services, so pass it with --services".to_owned());
    }
    if known == ["at", "matrix"] && lookup::suggest(field, known.iter().copied()).is_none() {
        return Some("a schedule switches whole files; change single paths with a trace, `longhaul set` or `longhaul partition`".to_owned());
    }
    if field == "profile" && known.contains(&"between") {
        return Some("`profile` belongs to a node or a plan's topology; here, set `delay`, `jitter`, `loss` and `rate`".to_owned());
    }
    let synonym = SYNONYMS
        .iter()
        .find(|(other, own)| *other == field && known.contains(own));
    lookup::suggest(synonym.map_or(field, |(_, own)| own), known.iter().copied())
}

/// Returns `true` for a word such as `loss:1%`.
fn lacks_space(word: &str) -> bool {
    word.split_once(':')
        .is_some_and(|(key, value)| !value.is_empty() && key.chars().all(char::is_alphanumeric))
}

/// Returns the line above that of the error, without surrounding spaces.
fn previous_line<'a>(error: &Error, bytes: &'a [u8]) -> Option<&'a str> {
    let index = usize::try_from(error.location()?.line())
        .ok()?
        .checked_sub(2)?;
    Some(std::str::from_utf8(bytes).ok()?.lines().nth(index)?.trim())
}

/// Returns the text of the error's line before and from its column.
fn split_line<'a>(error: &Error, bytes: &'a [u8]) -> Option<(&'a str, &'a str)> {
    let location = error.location()?;
    let line = usize::try_from(location.line()).ok()?.checked_sub(1)?;
    let column = usize::try_from(location.column()).ok()?.checked_sub(1)?;
    let text = std::str::from_utf8(bytes).ok()?.lines().nth(line)?;
    let (offset, _) = text.char_indices().nth(column)?;
    Some(text.split_at(offset))
}
