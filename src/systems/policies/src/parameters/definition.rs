//! [`Definition`]: the declaration of a policy parameter.

use std::str::FromStr;

use longhaul_core::units::Span;

use super::{ParameterError, Value};

/// Type and bounds of a parameter; bounds are inclusive.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Kind {
    /// `true` or `false`. The default may be a keyword instead, which leaves the choice to the
    /// policy.
    Flag,
    /// An integer between two inclusive bounds.
    Count(u64, u64),
    /// A number between two bounds.
    Number(f64, f64),
    /// A duration between two bounds.
    Time(Span, Span),
    /// One of a fixed list of keywords.
    Choice(&'static [&'static str]),
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Definition {
    /// Name used in plans.
    pub name: &'static str,
    /// Description of the parameter, including its symbol in the paper.
    pub what: &'static str,
    pub kind: Kind,
    pub default: Value,
}

impl Definition {
    /// Parses `text` as a value of this parameter.
    pub fn parse(&self, text: &str) -> Result<Value, ParameterError> {
        let trimmed = text.trim();
        let value = match self.kind {
            Kind::Flag if matches!(self.default, Value::Choice(word) if word == trimmed) => {
                Some(self.default)
            }
            Kind::Flag => trimmed.parse().ok().map(Value::Flag),
            Kind::Count(min, max) => parse_in_range(trimmed, min, max).map(Value::Count),
            Kind::Number(min, max) => parse_in_range(trimmed, min, max).map(Value::Number),
            Kind::Time(min, max) => parse_in_range(trimmed, min, max).map(Value::Time),
            Kind::Choice(choices) => {
                let choice = choices.iter().find(|choice| **choice == trimmed);
                choice.map(|choice| Value::Choice(choice))
            }
        };
        value.ok_or_else(|| ParameterError::Value {
            name: self.name,
            text: text.to_owned(),
            wanted: self.wanted(),
        })
    }

    /// Describes the valid values.
    pub fn wanted(&self) -> String {
        match self.kind {
            Kind::Flag => match self.default {
                Value::Choice(word) => format!("true, false or {word}"),
                _ => "true or false".to_owned(),
            },
            Kind::Count(min, max) => format!("a whole number from {min} to {max}"),
            Kind::Number(min, max) => format!("a number from {min} to {max}"),
            Kind::Time(min, max) => format!("a time from {min} to {max}"),
            Kind::Choice(choices) => choices.join(" or "),
        }
    }
}

fn parse_in_range<T: FromStr + PartialOrd>(text: &str, min: T, max: T) -> Option<T> {
    let value = text.parse().ok()?;
    (min..=max).contains(&value).then_some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn definition(kind: Kind) -> Definition {
        Definition {
            name: "it",
            what: "",
            kind,
            default: Value::Flag(false),
        }
    }

    #[test]
    fn parse_checks_kind_and_bounds() {
        let time = definition(Kind::Time(Span::from_millis(1), Span::from_secs(1)));
        for (definition, text, wanted) in [
            (definition(Kind::Flag), "true", Ok(Value::Flag(true))),
            (definition(Kind::Count(1, 5)), "5", Ok(Value::Count(5))),
            (
                definition(Kind::Count(1, 5)),
                "6",
                Err("invalid value `6` for it; expected a whole number from 1 to 5"),
            ),
            (
                definition(Kind::Number(0.0, 1.0)),
                "0.25",
                Ok(Value::Number(0.25)),
            ),
            (
                definition(Kind::Number(0.0, 1.0)),
                "nan",
                Err("invalid value `nan` for it; expected a number from 0 to 1"),
            ),
            (time, "80ms", Ok(Value::Time(Span::from_millis(80)))),
            (
                time,
                "80",
                Err("invalid value `80` for it; expected a time from 1ms to 1s"),
            ),
            (
                definition(Kind::Choice(&["a", "b"])),
                "b",
                Ok(Value::Choice("b")),
            ),
            (
                definition(Kind::Choice(&["a", "b"])),
                "c",
                Err("invalid value `c` for it; expected a or b"),
            ),
        ] {
            assert_eq!(
                definition.parse(text).map_err(|error| error.to_string()),
                wanted.map_err(str::to_owned)
            );
        }
    }
}
