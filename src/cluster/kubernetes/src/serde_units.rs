//! Serde helpers that store quantities as strings with a unit, such as `10m` or `412us`.

use std::fmt::Display;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serializer, de};
use serde_json::Value;

/// Serde helpers for optional quantities.
pub(crate) mod optional {
    use super::{Deserialize, Deserializer, Display, FromStr, Serializer, Value, read};

    #[allow(clippy::ref_option)] // `serde` requires this signature
    pub(crate) fn serialize<T: Display, S: Serializer>(
        value: &Option<T>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        match value {
            Some(value) => serializer.collect_str(value),
            None => serializer.serialize_none(),
        }
    }

    pub(crate) fn deserialize<'a, T: FromStr<Err: Display>, D: Deserializer<'a>>(
        deserializer: D,
    ) -> Result<Option<T>, D::Error> {
        let value = Option::<Value>::deserialize(deserializer)?;
        value.map(read).transpose()
    }
}

pub(crate) fn serialize<T: Display, S: Serializer>(
    value: &T,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_str(value)
}

pub(crate) fn deserialize<'a, T: FromStr<Err: Display>, D: Deserializer<'a>>(
    deserializer: D,
) -> Result<T, D::Error> {
    read(Value::deserialize(deserializer)?)
}

/// Parses a quantity. Bare numbers are parsed as text too, so that the error names the missing
/// unit.
fn read<T: FromStr<Err: Display>, E: de::Error>(value: Value) -> Result<T, E> {
    let text = match value {
        Value::String(text) => text,
        Value::Number(number) => number.to_string(),
        _ => return Err(E::custom("invalid type: expected a number with a unit")),
    };
    text.parse().map_err(E::custom)
}
