//! Collects all errors in a YAML file. The parser stops at the first error, so the offending value
//! is skipped and the file is parsed again.
//!
//! A value is identified by its path: its index in each enclosing list or map.

use serde::de::DeserializeOwned;
use serde_saphyr::Error;
use serde_saphyr::options::DuplicateKeyPolicy;

use super::error_messages::{cause, describe_error};
use super::path_tracking::{ParsePass, Position, ValuePath};
use super::{YamlError, YamlErrorKind, options};
use crate::decode::{self, Seed, with_source};

/// Maximum number of errors reported for a file.
pub const MAX_ERRORS: usize = 20;

/// Maximum total number of bytes parsed, summed over the repeated passes that collect errors.
const MAX_TOTAL_BYTES: usize = 20_000_000;

/// The result of parsing a file that may contain errors.
#[derive(Debug)]
pub struct ParseOutcome<T> {
    /// The value without its invalid fields; `None` if it cannot be built without them.
    pub value: Option<T>,
    pub complaints: Vec<YamlError>,
}

/// Deserializes a YAML file and collects all of its errors.
pub fn check<T: DeserializeOwned>(bytes: &[u8]) -> ParseOutcome<T> {
    match super::parse_with_kind(bytes) {
        Ok(value) => ParseOutcome {
            value: Some(value),
            complaints: Vec::new(),
        },
        // Skipped values count too, so every further pass would reach the same limit.
        Err((error, YamlErrorKind::Limit)) => ParseOutcome {
            value: None,
            complaints: vec![error],
        },
        Err((first, _)) => search(bytes, first),
    }
}

fn search<T: DeserializeOwned>(bytes: &[u8], first: YamlError) -> ParseOutcome<T> {
    let mut excluded: Vec<ValuePath> = Vec::new();
    let mut invalid_fields: Vec<ValuePath> = Vec::new();
    let mut errors: Vec<YamlError> = Vec::new();
    let mut allow_duplicates = false;
    for _ in 0..=MAX_TOTAL_BYTES / bytes.len().max(MAX_TOTAL_BYTES / 200) {
        let (outcome, pass) = read::<T>(bytes, &excluded, allow_duplicates);
        let Err(error) = outcome else {
            break;
        };
        let next = describe_error(&error, bytes);
        let path = pass.failed.into_inner().unwrap_or_default();
        if matches!(cause(&error), Error::DuplicateMappingKey { .. }) && !allow_duplicates {
            // From now on, the parser skips duplicate keys.
            allow_duplicates = true;
            errors.push(next);
            continue;
        }
        let is_follow_up = excluded
            .iter()
            .any(|excluded_path| excluded_path.starts_with(&path))
            && !misses_other_field(&error, &pass.skipped.into_inner());
        if !is_follow_up {
            if errors.contains(&next) {
                // The syntax is malformed here, so the value cannot be skipped.
                break;
            }
            invalid_fields.extend(path.first().map(|field| vec![*field]));
            errors.push(next);
        }
        if path.is_empty() || errors.len() == MAX_ERRORS {
            break;
        }
        excluded.push(path);
    }
    if errors.is_empty() {
        errors.push(first);
    }
    ParseOutcome {
        value: read(bytes, &invalid_fields, allow_duplicates).0.ok(),
        complaints: errors,
    }
}

/// Returns `true` if `error` reports a missing field other than those `skipped` because of earlier
/// errors.
fn misses_other_field(error: &Error, skipped: &[String]) -> bool {
    match cause(error) {
        Error::SerdeMissingField { field, .. } => skipped.iter().all(|name| name != field),
        _ => false,
    }
}

/// Deserializes a file, skipping the values at the `excluded` paths.
pub(super) fn read<'a, T: DeserializeOwned>(
    bytes: &[u8],
    excluded: &'a [ValuePath],
    allow_duplicates: bool,
) -> (Result<T, Error>, ParsePass<'a>) {
    let pass = ParsePass::without(excluded);
    let result = decode::run(&mut |seed| run_parser(bytes, &pass, allow_duplicates, seed));
    (result, pass)
}

/// Runs the non-generic part of [`read`].
fn run_parser(
    bytes: &[u8],
    pass: &ParsePass,
    allow_duplicates: bool,
    seed: Seed<'_>,
) -> Result<(), Error> {
    let mut options = options();
    if allow_duplicates {
        options.duplicate_keys = DuplicateKeyPolicy::FirstWins;
    }
    serde_saphyr::with_deserializer_from_slice_with_options(bytes, options, |deserializer| {
        with_source(deserializer, &mut |source| {
            seed(&mut Position::root(pass).track(source))
        })
    })
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use serde::de::IgnoredAny;
    use serde::{Deserialize, Deserializer};

    use super::super::{FromStrValue, Located, MAX_VALUES, OrderedMap};
    use super::*;
    use crate::units::Span;

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[allow(dead_code)] // read for its mistakes
    struct Plan {
        name: Option<Located<String>>,
        seed: Option<Located<u64>>,
        entries: Option<Located<Vec<Located<Entry>>>>,
    }

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[allow(dead_code)]
    struct Entry {
        time: FromStrValue<Span>,
        ends: Option<(f64, f64)>,
        what: What,
        #[serde(default)]
        free: OrderedMap<Located<u32>>,
    }

    #[derive(Debug, Deserialize)]
    #[serde(rename_all = "camelCase")]
    #[allow(dead_code)]
    enum What {
        Nothing,
        Both { one: u32, other: u32 },
    }

    fn mistakes(text: &str) -> (bool, Vec<String>) {
        let checked = check::<Plan>(text.as_bytes());
        let words = checked
            .complaints
            .iter()
            .map(|error| format!("{} {}", error.spot, error.words));
        (checked.value.is_some(), words.collect())
    }

    #[test]
    fn reports_each_error_once() {
        let (has_value, found) = mistakes(
            "name: it\nseed: -1\ncolour: red\nentries:\n\
             - {time: long, ends: [0, x], what: nothing}\n\
             - {time: 5s, what: {both: {one: a, other: b}}, free: {x: 1, y: much}}\n\
             - {what: nothing}\n- {time: 5s, what: nothing}\n",
        );
        let positions: Vec<&str> = found
            .iter()
            .filter_map(|words| words.split(' ').next())
            .collect();
        assert_eq!(
            positions,
            [
                ":2:7", ":3:1", ":5:10", ":5:26", ":6:33", ":6:43", ":6:64", ":7:3"
            ],
            "{found:#?}"
        );
        assert!(has_value, "all fields are optional");
    }

    #[test]
    fn continues_after_duplicate_key() {
        let (_, found) = mistakes("name: a\nname: b\nseed: -1\n");
        assert_eq!(
            found,
            [
                ":2:1 duplicate key `name`; remove one",
                ":3:7 expected a whole number, 0 or more"
            ]
        );
    }

    #[test]
    fn syntax_error_is_reported_once() {
        assert_eq!(mistakes("name: [\nseed: -1\n").1.len(), 1);
        assert_eq!(mistakes("name: it\nseed: 1\n").1.len(), 0);
    }

    #[test]
    fn file_beyond_a_limit_is_parsed_once() {
        static PASSES: AtomicUsize = AtomicUsize::new(0);
        struct Counted;
        impl<'de> Deserialize<'de> for Counted {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                PASSES.fetch_add(1, Ordering::Relaxed);
                IgnoredAny::deserialize(deserializer).map(|_| Self)
            }
        }

        let checked = check::<Counted>("- 1\n".repeat(MAX_VALUES).as_bytes());

        assert!(checked.complaints[0].words.contains("250000 values"));
        assert_eq!(PASSES.load(Ordering::Relaxed), 1);
    }

    #[test]
    fn error_count_is_bounded() {
        let entries = "- {time: long, what: nothing}\n".repeat(3 * MAX_ERRORS);
        assert_eq!(
            mistakes(&format!("entries:\n{entries}")).1.len(),
            MAX_ERRORS
        );
    }
}
