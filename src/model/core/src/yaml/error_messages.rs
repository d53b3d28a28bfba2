//! Turns the YAML parser's errors into messages for the author of a file.

use serde::de::IgnoredAny;
use serde_saphyr::budget::BudgetBreach;
use serde_saphyr::{DefaultMessageFormatter, Error, MessageFormatter};

use super::error_collection::read;
use super::remedies::remedy;
use super::{MAX_DEPTH, MAX_VALUES, YamlError, YamlErrorKind, YamlLocation};

/// Like [`describe_error`], but prefers a syntax error that may have caused `error`. After a
/// missing comma or a wrong indentation, a value runs into the next key, as in `1% jitter`, and is
/// rejected before the parser sees the colon.
pub(super) fn first_error(error: &Error, bytes: &[u8]) -> (YamlError, YamlErrorKind) {
    let (first, kind) = describe_with_kind(error, bytes);
    // serde passes on a rejected value only as a quotation in the error's text.
    let value = first.words.split('`').nth(1).unwrap_or_default();
    if value.contains(' ')
        && let Err(later) = read::<IgnoredAny>(bytes, &[], false).0
        && matches!(cause(&later), Error::ExternalMessage { .. })
    {
        return describe_with_kind(&later, bytes);
    }
    (first, kind)
}

/// Converts a parser error into a user-facing message with its position. `bytes` is the file's
/// contents.
pub(super) fn describe_error(error: &Error, bytes: &[u8]) -> YamlError {
    describe_with_kind(error, bytes).0
}

fn describe_with_kind(error: &Error, bytes: &[u8]) -> (YamlError, YamlErrorKind) {
    let location = error.location();
    if let Some(error) = location.and_then(|at| special_space(bytes, at.line())) {
        return (error, YamlErrorKind::Other);
    }
    let spot = location.map_or(YamlLocation::File, YamlLocation::from_location);
    if let Some(words) = location.and_then(|at| decimal_comma(bytes, at.line(), at.column())) {
        return (YamlError { spot, words }, YamlErrorKind::Other);
    }
    let error = cause(error);
    let remedy = remedy(error, bytes);
    let kind = match error {
        Error::Budget { .. } => YamlErrorKind::Limit,
        Error::SerdeUnknownField { .. } => YamlErrorKind::UnknownField,
        Error::Unexpected {
            expected: "mapping start",
            ..
        } if remedy.is_none() => YamlErrorKind::NotAMapping,
        _ => YamlErrorKind::Other,
    };
    let words = match remedy {
        Some(remedy) => format!("{}; {remedy}", describe(error)),
        None => describe(error),
    };
    (YamlError { spot, words }, kind)
}

/// Returns the error without the wrappers that add a snippet or the position of an alias.
pub(super) fn cause(error: &Error) -> &Error {
    match error.without_snippet() {
        Error::AliasError { error, .. } => cause(error),
        error => error,
    }
}

/// Rewords the parser messages that are aimed at Rust programmers, and keeps the others.
fn describe(error: &Error) -> String {
    let message = match error {
        Error::Budget { breach, .. } => return describe_limit(breach),
        Error::DuplicateMappingKey { key: Some(key), .. } => {
            return format!("duplicate key `{key}`; remove one");
        }
        Error::DuplicateMappingKey { key: None, .. } => "duplicate key; remove one",
        Error::Unexpected { expected, .. } => match *expected {
            "mapping start" => "expected a mapping, as in {name: value}",
            "sequence start" => "expected a list, as in [a, b]",
            "string scalar" => "expected a string",
            _ => return format!("expected {expected}"),
        },
        Error::SerdeUnknownField {
            field, expected, ..
        } if !expected.is_empty() => {
            return format!(
                "unknown field `{field}`, expected one of {}",
                expected.join(", ")
            );
        }
        Error::SerdeUnknownVariant {
            variant, expected, ..
        } => {
            return format!(
                "unknown variant `{variant}`, expected one of {}",
                expected.join(", ")
            );
        }
        Error::Eof { .. } => "unexpected end of file",
        Error::ExpectedMappingEndAfterEnumVariantValue { .. } => "only one variant is allowed here",
        Error::UnexpectedValueForUnitEnumVariant { .. } => {
            "this keyword takes no value; remove what follows it"
        }
        Error::ExternallyTaggedEnumExpectedScalarOrMapping { .. } => {
            "expected a single `name` or `name: value`"
        }
        Error::ExpectedStringKeyForExternallyTaggedEnum { .. } => {
            "expected a name before the colon"
        }
        Error::NullIntoString { .. } => "a value is missing; write it after the colon",
        Error::TaggedScalarCannotDeserializeIntoString { .. } => {
            "expected a string without a tag; remove the `!…` before it"
        }
        Error::UnknownAnchor { .. } => {
            "unknown anchor; define it by writing `&name` before the value that it refers to"
        }
        Error::InvalidBooleanStrict { .. } => "expected true or false",
        Error::InvalidScalar {
            ty: "floating point",
            ..
        } => "expected a number, as in 1.5",
        Error::InvalidScalar {
            ty: "u8" | "u16" | "u32" | "u64" | "u128" | "usize",
            ..
        } => "expected a whole number, 0 or more",
        Error::InvalidUtf8Input => "the file is not UTF-8; save it as UTF-8",
        Error::SerdeInvalidLength { expected, .. } if expected == "a tuple of size 2" => {
            "expected two values, as in [0, 1]"
        }
        Error::MultipleDocuments { .. } => "the file has several documents; keep one",
        _ => return DefaultMessageFormatter.format_message(error).into_owned(),
    };
    message.to_owned()
}

fn describe_limit(breach: &BudgetBreach) -> String {
    match breach {
        BudgetBreach::Depth { .. } => format!(
            "lists and maps are nested more than {MAX_DEPTH} levels deep, the limit for a YAML \
             file; reduce the nesting"
        ),
        BudgetBreach::Nodes { .. } | BudgetBreach::Events { .. } => format!(
            "the file has more than {MAX_VALUES} values, the limit for a YAML file; split it, or \
             use a CSV table where possible"
        ),
        _ => "the file exceeds a limit of the YAML parser; use fewer anchors and aliases, or split it"
            .to_owned(),
    }
}

/// Explains an error that is caused by a space which YAML treats as text, such as a no-break space
/// after a key. The parser may notice it only in the next line that has content.
fn special_space(bytes: &[u8], error_line: u64) -> Option<YamlError> {
    let lines: Vec<(u64, &str)> = (1..=error_line)
        .zip(std::str::from_utf8(bytes).ok()?.lines())
        .filter(|(_, text)| !text.trim_ascii().is_empty() && !text.trim_ascii().starts_with('#'))
        .collect();
    lines.into_iter().rev().take(2).find_map(|(line, text)| {
        let (column, space) = find_special_space(text)?;
        let name = match space {
            '\u{a0}' | '\u{2007}' | '\u{202f}' => "no-break space",
            _ => "Unicode space",
        };
        Some(YamlError {
            spot: YamlLocation::At { line, column },
            words: format!(
                "YAML reads this {name} (U+{:04X}) as text; replace it with an ordinary space",
                u32::from(space)
            ),
        })
    })
}

/// Finds a non-ASCII space in the indentation or beside a key, and returns it with its column.
fn find_special_space(line: &str) -> Option<(u64, char)> {
    let mut quote = None;
    let mut key_start = 0;
    let mut is_in_braces = false;
    for ((offset, c), column) in line.char_indices().zip(1..) {
        match c {
            _ if quote == Some(c) => quote = None,
            _ if quote.is_some() => {}
            '"' | '\'' => quote = Some(c),
            '#' => break,
            '{' => {
                is_in_braces = true;
                key_start = offset + 1;
            }
            ',' if is_in_braces => key_start = offset + 1,
            _ if c.is_whitespace() && !c.is_ascii() => {
                let key = line[key_start..offset].trim_start_matches([' ', '-']);
                let is_at_colon =
                    key.ends_with(':') || line[offset + c.len_utf8()..].starts_with(':');
                if key.is_empty() || is_at_colon && !key.contains(": ") {
                    return Some((column, c));
                }
            }
            _ => {}
        }
    }
    None
}

/// Explains an error at a number such as `1,5` inside braces, where the comma ends the value.
fn decimal_comma(bytes: &[u8], line: u64, column: u64) -> Option<String> {
    let line = std::str::from_utf8(bytes)
        .ok()?
        .lines()
        .nth(usize::try_from(line).ok()?.checked_sub(1)?)?;
    let chars: Vec<char> = line.chars().collect();
    let index = usize::try_from(column)
        .ok()?
        .checked_sub(1)?
        .min(chars.len());
    let start = index - digits_and_commas(chars[..index].iter().rev());
    let end = index + digits_and_commas(chars[index..].iter());
    let number: String = chars[start..end].iter().collect();
    let number = number.trim_end_matches(',');
    let (whole, fraction) = number.split_once(',')?;
    let is_decimal = !whole.is_empty() && !fraction.is_empty() && !fraction.contains(',');
    let bracket = chars[..start].iter().rev().find(|c| "{}[]".contains(**c));
    (is_decimal && bracket == Some(&'{')).then(|| {
        format!(
            "`{number}` is read as two values, because a comma separates values inside braces; \
             use a decimal point, as in {whole}.{fraction}"
        )
    })
}

/// Counts the leading digits and commas.
fn digits_and_commas<'a>(chars: impl Iterator<Item = &'a char>) -> usize {
    chars
        .take_while(|c| c.is_ascii_digit() || **c == ',')
        .count()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde::Deserialize;

    use crate::yaml::{Located, parse};

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[allow(dead_code)] // Only its errors are of interest.
    struct Document {
        name: Option<Located<String>>,
        count: Option<Located<u32>>,
        share: Option<Located<f64>>,
        enabled: Option<bool>,
        range: Option<(f64, f64)>,
        names: Option<Vec<String>>,
        inner: Option<Box<Located<Document>>>,
    }

    #[test]
    fn errors_have_position_and_message() {
        #[rustfmt::skip]
        let cases = [
            ("name: a\nname: b", ":2:1 duplicate key `name`; remove one"),
            ("inner: 5", ":1:8 expected a mapping, as in {name: value}"),
            ("names: a", ":1:8 expected a list, as in [a, b]"),
            ("name: [a]", ":1:7 expected a string; write one value instead of a list, and a command as one line in quotes"),
            ("count: -1", ":1:8 expected a whole number, 0 or more"),
            ("inner: {share: x}", ":1:16 expected a number, as in 1.5"),
            ("inner: {x: 1}", ":1:9 unknown field `x`, expected one of name, count, share, enabled, range, names, inner"),
            ("enabled: yes", ":1:10 expected true or false"),
            ("range: [1]", ":1:1 expected two values, as in [0, 1]"),
            ("name: &a x\ncount: *a", ":2:8 expected a whole number, 0 or more"),
            ("name: a\n---\nname: b", ":3:1 the file has several documents; keep one"),
        ];
        for (text, expected) in cases {
            let error = parse::<Document>(text.as_bytes()).unwrap_err();
            assert_eq!(format!("{} {}", error.spot, error.words), expected);
        }
    }

    #[test]
    fn error_position_is_not_taken_from_quoted_input() {
        let error = parse::<Document>(b"name: a\nx at line 7, column 9: 1").unwrap_err();
        assert_eq!(error.spot.position(), (2, 1));
        assert!(error.words.contains("`x at line 7, column 9`"));
    }

    #[test]
    fn names_no_break_spaces_that_cause_an_error() {
        for (text, location) in [
            ("name:~a", Some(":1:6")),
            ("name~: a", Some(":1:5")),
            ("name:~a\n\ncount: 1", Some(":1:6")),
            ("count: 1\nname:~a\nshare: 1", Some(":2:6")),
            ("inner:\n  name:~a", Some(":2:8")),
            ("inner:\n~~name: a", Some(":2:1")),
            ("inner: {count: 1, name:~a}", Some(":1:24")),
            ("name: a:~b\ncount: x", None),
            ("name: '{a:~b}'\ncount: x # c:~d", None),
        ] {
            let error = parse::<Document>(text.replace('~', "\u{a0}").as_bytes()).unwrap_err();
            let is_named = error.words.contains("no-break space (U+00A0)");
            let found = is_named.then(|| error.spot.to_string());
            assert_eq!(found.as_deref(), location, "{text}: {error:?}");
        }
    }
}
