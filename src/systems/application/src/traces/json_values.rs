//! Identifiers, times and values, which exporters write in several ways.

use std::borrow::Cow;
use std::hash::{DefaultHasher, Hash, Hasher};

use serde::Deserialize;
use serde_json::Value;

use longhaul_core::units::{Moment, Span};

/// Returns a string or a number as text.
pub(super) fn text_of(value: &Value) -> Option<Cow<'_, str>> {
    match value {
        Value::String(text) => Some(text.into()),
        Value::Number(number) => Some(number.to_string().into()),
        _ => None,
    }
}

/// The ID of a trace or span. It is zero if it is absent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(from = "Option<String>")]
pub(super) struct Id(pub(super) u128);

impl From<Option<String>> for Id {
    /// Parses hexadecimal digits, which may lack leading zeros. Other text, such as the Base64 of
    /// generic protobuf encoders, is hashed.
    fn from(text: Option<String>) -> Self {
        let Some(text) = text.filter(|text| !text.is_empty()) else {
            return Self(0);
        };
        Self(u128::from_str_radix(&text, 16).unwrap_or_else(|_| {
            let mut hasher = DefaultHasher::new();
            text.hash(&mut hasher);
            hasher.finish().into()
        }))
    }
}

impl Id {
    /// Returns the 64 bits that a span's ID has.
    #[allow(clippy::cast_possible_truncation)]
    pub(super) const fn span(self) -> u64 {
        self.0 as u64
    }

    pub(super) fn parent(self) -> Option<u64> {
        (self.0 != 0).then(|| self.span())
    }
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a time as a number")]
enum WrittenTime {
    Whole(u64),
    Other(f64),
    Text(String),
}

/// A time in the unit of its format. It is zero if it is absent or negative.
#[derive(Debug, Clone, Copy, Default, Deserialize)]
#[serde(try_from = "Option<WrittenTime>")]
pub(super) struct Time(pub(super) u64);

impl TryFrom<Option<WrittenTime>> for Time {
    type Error = &'static str;

    fn try_from(written: Option<WrittenTime>) -> Result<Self, Self::Error> {
        Ok(Self(match written {
            None => 0,
            Some(WrittenTime::Whole(number)) => number,
            #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // Saturates.
            Some(WrittenTime::Other(number)) => number as u64,
            Some(WrittenTime::Text(text)) => {
                text.parse().map_err(|_| "expected a time as a number")?
            }
        }))
    }
}

impl Time {
    pub(super) fn micros(self) -> Span {
        Span::from_nanos(self.0.saturating_mul(1_000))
    }

    pub(super) fn micros_since_epoch(self) -> Option<Moment> {
        (self.0 > 0).then(|| Moment::from_nanos(self.micros().as_nanos()))
    }
}
