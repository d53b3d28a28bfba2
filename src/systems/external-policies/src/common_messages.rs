//! Message types and helpers shared by the protocols of all external policies.

use longhaul_core::sanitize::short;
use longhaul_core::units::{Moment, Rtt, Span};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::{Number, Value};

use crate::ReplyError;

/// Protocol version, sent in the hello message.
pub const VERSION: &str = "longhaul/policy/v1";

/// Maximum length of the description of an invalid reply.
const MAX_ERROR_CHARS: usize = 200;

/// Maximum decision time that a program may report, in milliseconds.
const MAX_TOOK_MS: f64 = 60_000.0;

/// A policy's decision, and how long after the query it takes effect.
#[derive(Debug, Clone, PartialEq)]
pub struct PolicyDecision<T> {
    pub decided: T,
    pub took: Span,
}

/// A duration in milliseconds that serializes without decimals if it is a whole number.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Millis(f64);

impl From<f64> for Millis {
    fn from(ms: f64) -> Self {
        Self(ms)
    }
}

impl From<Span> for Millis {
    fn from(span: Span) -> Self {
        Self(span.as_millis_f64())
    }
}

impl From<Rtt> for Millis {
    fn from(rtt: Rtt) -> Self {
        Self(rtt.as_millis_f64())
    }
}

impl From<Moment> for Millis {
    fn from(moment: Moment) -> Self {
        moment.since(Moment::START).into()
    }
}

impl Serialize for Millis {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        plain(&self.0, serializer)
    }
}

/// Writes a number, without decimals if it is whole.
#[allow(clippy::cast_possible_truncation)] // whole and far below 2^53
#[allow(clippy::trivially_copy_pass_by_ref)] // as serde gives it
pub(crate) fn plain<S: Serializer>(number: &f64, serializer: S) -> Result<S::Ok, S::Error> {
    if number.fract() == 0.0 && number.abs() < 1e15 {
        serializer.serialize_i64(*number as i64)
    } else {
        serializer.serialize_f64(*number)
    }
}

/// An iterator of key-value pairs that serializes as a JSON object, in order.
#[derive(Debug, Clone, Copy)]
pub struct OrderedJsonObject<I>(pub I);

impl<K: Serialize, V: Serialize, I: Iterator<Item = (K, V)> + Clone> Serialize
    for OrderedJsonObject<I>
{
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.clone())
    }
}

/// Serializes a message as one line of JSON.
pub(crate) fn line(message: &impl Serialize) -> String {
    // Serialization cannot fail, because all map keys are strings.
    serde_json::to_string(message).unwrap_or_default()
}

/// Converts a plan's policy parameters to JSON. Values that parse as numbers or booleans get those
/// JSON types.
pub fn parameters(free: &[(String, String)]) -> Value {
    Value::Object(
        free.iter()
            .map(|(name, text)| (name.clone(), parameter(text)))
            .collect(),
    )
}

fn parameter(text: &str) -> Value {
    if let Ok(truth) = text.parse::<bool>() {
        return truth.into();
    }
    if let Ok(whole) = text.parse::<i64>() {
        return whole.into();
    }
    let number = text.parse().ok().and_then(Number::from_f64);
    number.map_or_else(|| text.into(), Value::Number)
}

/// Parses a reply as `T`.
pub(crate) fn answer<T: DeserializeOwned>(line: &str) -> Result<T, ReplyError> {
    serde_json::from_str(line).map_err(|error| {
        // A reply is a single line, so omit the line number.
        let problem = error.to_string().replace(" at line 1 column", " at column");
        ReplyError::Wrong(short(&problem, MAX_ERROR_CHARS))
    })
}

/// Validates a reply's `tookMs` field and returns it as the time until the decision takes effect.
pub(crate) fn took(ms: Option<f64>) -> Result<Span, ReplyError> {
    let ms = ms.unwrap_or(0.0);
    (0.0..=MAX_TOOK_MS)
        .contains(&ms)
        .then(|| Span::from_millis_f64(ms))
        .flatten()
        .ok_or_else(|| ReplyError::Wrong(format!("`tookMs` is {ms}; it must be from 0 to 60000")))
}

/// A program's reply to the hello message.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct HelloReply {
    pub(crate) ready: bool,
    pub(crate) asks: Option<String>,
    pub(crate) every_ms: Option<f64>,
}

impl HelloReply {
    pub(crate) fn parse(line: &str) -> Result<Self, ReplyError> {
        let ready: Self = answer(line)?;
        if ready.ready {
            Ok(ready)
        } else {
            Err(ReplyError::Wrong(
                "`ready` is false; the reply to `hello` must set it to true".to_owned(),
            ))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameter_types_are_inferred() {
        let written = ["2", "0.5", "1e3", "true", "80ms", "nan", "-3", ""];
        let free = written.map(|text| (text.to_owned(), text.to_owned()));
        let values = parameters(&free);
        let values = written.map(|name| values[name].to_string());
        let expected = [
            "2", "0.5", "1000.0", "true", "\"80ms\"", "\"nan\"", "-3", "\"\"",
        ];
        assert_eq!(values, expected);
    }

    fn format_nanos(nanos: u64) -> String {
        line(&Millis::from(Moment::from_nanos(nanos)))
    }

    #[test]
    fn whole_milliseconds_have_no_decimals() {
        assert_eq!(format_nanos(0), "0");
        assert_eq!(format_nanos(1_000_000_000), "1000");
        assert_eq!(format_nanos(1_017_300_000), "1017.3");
    }

    #[test]
    fn decision_time_is_at_most_one_minute() {
        assert_eq!(took(None), Ok(Span::ZERO));
        assert_eq!(took(Some(0.05)), Ok(Span::from_micros(50)));
        assert_eq!(took(Some(60_000.0)), Ok(Span::from_secs(60)));
        for ms in [-0.1, 60_000.1, f64::NAN, f64::INFINITY] {
            assert!(took(Some(ms)).is_err(), "{ms}");
        }
    }
}
