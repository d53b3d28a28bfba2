//! The error of [`Reader`](super::Reader), and its conversion to a parser's own error.

use std::fmt::{self, Display};

use serde::de::{self, Expected, Unexpected};

#[derive(Debug)]
pub(crate) struct DecodeError(Box<Cause>);

/// The arguments of the constructors of [`de::Error`]. Parsers word these errors themselves.
#[derive(Debug)]
enum Cause {
    /// The text of a parser's error. The adapter that received the original keeps it.
    Parser(String),
    Custom(String),
    InvalidType(Found, String),
    InvalidValue(Found, String),
    InvalidLength(usize, String),
    UnknownVariant(String, &'static [&'static str]),
    UnknownField(String, &'static [&'static str]),
    MissingField(&'static str),
    DuplicateField(&'static str),
}

/// An owned [`Unexpected`]. `serde_json` has its own words for null and for floats.
#[derive(Debug)]
enum Found {
    Unit,
    Float(f64),
    Other(String),
}

impl Found {
    fn new(found: Unexpected<'_>) -> Self {
        match found {
            Unexpected::Unit => Self::Unit,
            Unexpected::Float(number) => Self::Float(number),
            other => Self::Other(other.to_string()),
        }
    }

    fn borrowed(&self) -> Unexpected<'_> {
        match self {
            Self::Unit => Unexpected::Unit,
            Self::Float(number) => Unexpected::Float(*number),
            Self::Other(text) => Unexpected::Other(text),
        }
    }
}

impl DecodeError {
    fn new(cause: Cause) -> Self {
        Self(Box::new(cause))
    }

    /// Returns the error for a `Deserialize` implementation that breaks serde's order of calls.
    pub(super) fn out_of_order() -> Self {
        de::Error::custom("a value was requested out of order")
    }

    /// Moves a parser's error to `slot`, and returns a stand-in for it.
    pub(super) fn keep<E: de::Error>(error: E, slot: &mut Option<E>) -> Self {
        let stand_in = Self::new(Cause::Parser(error.to_string()));
        *slot = Some(error);
        stand_in
    }

    /// Returns the `original` that this error stands in for, or else converts this error.
    pub(super) fn restore<E: de::Error>(&self, original: Option<E>) -> E {
        match &*self.0 {
            Cause::Parser(text) => original.unwrap_or_else(|| E::custom(text)),
            Cause::Custom(text) => E::custom(text),
            Cause::InvalidType(found, expected) => {
                E::invalid_type(found.borrowed(), &expected.as_str())
            }
            Cause::InvalidValue(found, expected) => {
                E::invalid_value(found.borrowed(), &expected.as_str())
            }
            Cause::InvalidLength(length, expected) => {
                E::invalid_length(*length, &expected.as_str())
            }
            Cause::UnknownVariant(name, expected) => E::unknown_variant(name, expected),
            Cause::UnknownField(name, expected) => E::unknown_field(name, expected),
            Cause::MissingField(name) => E::missing_field(name),
            Cause::DuplicateField(name) => E::duplicate_field(name),
        }
    }
}

impl Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.restore::<de::value::Error>(None).fmt(f)
    }
}

impl std::error::Error for DecodeError {}

impl de::Error for DecodeError {
    fn custom<T: Display>(message: T) -> Self {
        Self::new(Cause::Custom(message.to_string()))
    }

    fn invalid_type(found: Unexpected<'_>, expected: &dyn Expected) -> Self {
        Self::new(Cause::InvalidType(Found::new(found), expected.to_string()))
    }

    fn invalid_value(found: Unexpected<'_>, expected: &dyn Expected) -> Self {
        Self::new(Cause::InvalidValue(Found::new(found), expected.to_string()))
    }

    fn invalid_length(length: usize, expected: &dyn Expected) -> Self {
        Self::new(Cause::InvalidLength(length, expected.to_string()))
    }

    fn unknown_variant(name: &str, expected: &'static [&'static str]) -> Self {
        Self::new(Cause::UnknownVariant(name.to_owned(), expected))
    }

    fn unknown_field(name: &str, expected: &'static [&'static str]) -> Self {
        Self::new(Cause::UnknownField(name.to_owned(), expected))
    }

    fn missing_field(name: &'static str) -> Self {
        Self::new(Cause::MissingField(name))
    }

    fn duplicate_field(name: &'static str) -> Self {
        Self::new(Cause::DuplicateField(name))
    }
}
