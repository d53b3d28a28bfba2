//! [`Value`]: the value of a parameter.

use std::fmt;

use serde::{Serialize, Serializer};

use longhaul_core::units::Span;

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Value {
    Flag(bool),
    /// A whole number.
    Count(u64),
    /// A dimensionless number, such as a fraction, an exponent or a weight.
    Number(f64),
    Time(Span),
    /// One of the parameter's predefined choices.
    Choice(&'static str),
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Flag(flag) => flag.fmt(f),
            Self::Count(count) => count.fmt(f),
            Self::Number(number) => number.fmt(f),
            Self::Time(span) => span.fmt(f),
            Self::Choice(word) => word.fmt(f),
        }
    }
}

impl Serialize for Value {
    /// Serializes the value as written in a plan: `true`, `5`, `0.3`, `"80ms"`, `"nearest"`.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Flag(flag) => serializer.serialize_bool(*flag),
            Self::Count(count) => serializer.serialize_u64(*count),
            Self::Number(number) => serializer.serialize_f64(*number),
            Self::Time(_) | Self::Choice(_) => serializer.collect_str(self),
        }
    }
}
