//! YAML files: values with their positions, maps in file order, parse errors, and writing.

mod error_collection;
mod error_messages;
mod located;
mod path_tracking;
mod remedies;

pub use error_collection::{MAX_ERRORS, ParseOutcome, check};
pub use remedies::{missing_field_remedy, unknown_field_remedy};
pub use serde_saphyr::{FlowMap, FlowSeq};

use std::fmt;
use std::marker::PhantomData;
use std::str::FromStr;

use serde::de::value::MapAccessDeserializer;
use serde::de::{DeserializeOwned, Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A location in a file: a 1-based line and column, a line, or the whole file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum YamlLocation {
    #[default]
    File,
    Line(u64),
    At {
        line: u64,
        column: u64,
    },
}

impl YamlLocation {
    pub const FILE: Self = Self::File;

    /// Converts a location reported by the YAML parser.
    pub fn from_location(location: serde_saphyr::Location) -> Self {
        if location == serde_saphyr::Location::UNKNOWN {
            return Self::File;
        }
        Self::At {
            line: location.line(),
            column: location.column(),
        }
    }

    /// Returns the line and column, each defaulting to 1 if unknown.
    pub const fn position(self) -> (u64, u64) {
        match self {
            Self::File => (1, 1),
            Self::Line(line) => (line, 1),
            Self::At { line, column } => (line, column),
        }
    }
}

impl fmt::Display for YamlLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File => Ok(()),
            Self::Line(line) => write!(f, ":{line}"),
            Self::At { line, column } => write!(f, ":{line}:{column}"),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct YamlError {
    pub spot: YamlLocation,
    /// The user-facing error message.
    pub words: String,
}

/// The errors that callers treat differently from the rest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum YamlErrorKind {
    UnknownField,
    /// A mapping was expected, and no slip in the syntax explains its absence.
    NotAMapping,
    /// The file is too large or too deeply nested.
    Limit,
    Other,
}

/// Maximum number of YAML nodes (keys, scalars, lists and maps) in a file.
pub const MAX_VALUES: usize = 250_000;

/// Maximum nesting depth of lists and maps. In unoptimised builds, the parser uses up to 60 KB of
/// stack per level.
pub const MAX_DEPTH: usize = 64;

/// Deserializes a YAML file, stopping at the first error.
pub fn parse<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, YamlError> {
    parse_with_kind(bytes).map_err(|(error, _)| error)
}

pub(crate) fn parse_with_kind<T: DeserializeOwned>(
    bytes: &[u8],
) -> Result<T, (YamlError, YamlErrorKind)> {
    let (result, _) = error_collection::read(bytes, &[], false);
    result.map_err(|error| error_messages::first_error(&error, bytes))
}

/// Serializes a value. Text that any YAML parser might read as another type, such as `no` or `1e3`,
/// is quoted. A [`FlowMap`] or [`FlowSeq`] stays on one line.
///
/// # Panics
///
/// Panics if the `Serialize` implementation of `value` fails.
pub fn to_string(value: &impl Serialize) -> String {
    let options = serde_saphyr::ser_options! {
        compact_list_indent: false,
        prefer_block_scalars: false,
    };
    serde_saphyr::to_string_with_options(value, options).expect("the value can be serialized")
}

/// Like [`to_string`], but on one line and without a line break, as in `{a: [1, 2]}`.
///
/// # Panics
///
/// Panics if [`to_string`] does.
pub fn to_line(value: &impl Serialize) -> String {
    let list = to_string(&FlowSeq([value]));
    let line = list.strip_circumfix("[", "]\n");
    line.expect("a flow sequence has brackets").to_owned()
}

fn options() -> serde_saphyr::Options {
    // `y`, `n`, `no` and `on` may be node names, so they must not parse as booleans.
    serde_saphyr::options! {
        strict_booleans: true,
        budget: serde_saphyr::budget! { max_nodes: MAX_VALUES, max_depth: MAX_DEPTH },
    }
}

/// A value with its position in the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Located<T> {
    pub value: T,
    pub spot: YamlLocation,
}

/// A value parsed from a string with `FromStr`, such as a quantity with its unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FromStrValue<T>(pub T);

impl<'de, T: FromStr<Err: fmt::Display>> Deserialize<'de> for FromStrValue<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?
            .parse()
            .map(Self)
            .map_err(Error::custom)
    }
}

impl<T: fmt::Display> Serialize for FromStrValue<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

/// A map that preserves file order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OrderedMap<V>(pub Vec<(Located<String>, V)>);

impl<V> Default for OrderedMap<V> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<'de, V: Deserialize<'de>> Deserialize<'de> for OrderedMap<V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(OrderedMapVisitor(PhantomData))
    }
}

/// A single mapping, or a list of mappings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OneOrMany<T>(pub Vec<T>);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for OneOrMany<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(OneOrManyVisitor(PhantomData))
    }
}

struct OneOrManyVisitor<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for OneOrManyVisitor<T> {
    type Value = OneOrMany<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a mapping, or a list of mappings")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Self::Value, A::Error> {
        let value = T::deserialize(MapAccessDeserializer::new(map))?;
        Ok(OneOrMany(vec![value]))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
        let mut entries = Vec::new();
        while let Some(entry) = list.next_element()? {
            entries.push(entry);
        }
        Ok(OneOrMany(entries))
    }
}

struct OrderedMapVisitor<V>(PhantomData<V>);

impl<'de, V: Deserialize<'de>> Visitor<'de> for OrderedMapVisitor<V> {
    type Value = OrderedMap<V>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a mapping of names to values")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut entries = Vec::new();
        while let Some(entry) = map.next_entry()? {
            entries.push(entry);
        }
        Ok(OrderedMap(entries))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::{Value, json};

    use super::*;

    proptest! {
        #[test]
        fn written_text_stays_text(
            name in "no|on|y|null|~|1e3|0x1f|1\\.10|a: b|<<|---|a #b|[ -~\n\té]{0,12}|[a ]{100}",
        ) {
            let value = json!({ &name: [&name, { &name: &name }] });
            for text in [to_string(&value), to_line(&value)] {
                prop_assert_eq!(parse::<Value>(text.as_bytes()), Ok(value.clone()), "{}", text);
            }
        }
    }

    #[test]
    fn words_of_yaml_1_1_are_quoted() {
        let text = to_line(&["no", "on", "1e3", "paris"]);
        assert_eq!(text, "[\"no\", \"on\", \"1e3\", paris]");
    }
}
