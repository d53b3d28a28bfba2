//! Parameters as written in a plan ([`Given`]) and as passed to a policy ([`Parameters`]).

use std::collections::BTreeMap;

use serde::Serialize;

use longhaul_core::units::Span;

use super::{Definition, ParameterError, Value};

/// Unparsed parameter values, by name.
pub type Given = BTreeMap<String, String>;

/// The value of every parameter of one policy, by name.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(transparent)]
pub struct Parameters(BTreeMap<&'static str, Value>);

impl Parameters {
    /// Merges the given values with the defaults. Fails on the first unknown name or invalid value.
    pub fn new(
        policy: &'static str,
        definitions: &[Definition],
        given: &Given,
    ) -> Result<Self, ParameterError> {
        let mut values: BTreeMap<_, _> = definitions
            .iter()
            .map(|definition| (definition.name, definition.default))
            .collect();
        for (name, text) in given {
            let Some(definition) = definitions
                .iter()
                .find(|definition| definition.name == name)
            else {
                let mut known: Vec<&str> = definitions
                    .iter()
                    .map(|definition| definition.name)
                    .collect();
                if known.is_empty() {
                    known.push("none");
                }
                return Err(ParameterError::Unknown {
                    name: name.clone(),
                    policy,
                    known: known.join(", "),
                });
            };
            values.insert(definition.name, definition.parse(text)?);
        }
        Ok(Self(values))
    }

    pub fn iter(&self) -> impl Iterator<Item = (&'static str, Value)> {
        self.0.iter().map(|(name, value)| (*name, *value))
    }

    /// Returns a flag, or `false` if the policy defines no flag of that name.
    pub fn flag(&self, name: &str) -> bool {
        matches!(self.0.get(name), Some(Value::Flag(true)))
    }

    /// Returns an integer, or 0 if the policy defines no integer of that name.
    pub fn count(&self, name: &str) -> u64 {
        match self.0.get(name) {
            Some(Value::Count(count)) => *count,
            _ => 0,
        }
    }

    /// Returns a number, or 0 if the policy defines no number of that name.
    pub fn number(&self, name: &str) -> f64 {
        match self.0.get(name) {
            Some(Value::Number(number)) => *number,
            _ => 0.0,
        }
    }

    /// Returns a duration, or zero if the policy defines no duration of that name.
    pub fn time(&self, name: &str) -> Span {
        match self.0.get(name) {
            Some(Value::Time(span)) => *span,
            _ => Span::ZERO,
        }
    }

    /// Returns the selected choice, or `""` if the policy defines no choice of that name.
    pub fn choice(&self, name: &str) -> &'static str {
        match self.0.get(name) {
            Some(Value::Choice(word)) => word,
            _ => "",
        }
    }

    /// Builds parameters for a test. Panics if they are invalid.
    #[cfg(test)]
    pub(crate) fn for_test(
        policy: &'static str,
        definitions: &[Definition],
        given: &[(&str, &str)],
    ) -> Self {
        let given = given
            .iter()
            .map(|&(name, text)| (name.to_owned(), text.to_owned()))
            .collect();
        Self::new(policy, definitions, &given).expect("valid parameters")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parameters::Kind;

    const DEFINITIONS: [Definition; 2] = [
        Definition {
            name: "alpha",
            what: "",
            kind: Kind::Number(0.0, 1.0),
            default: Value::Number(0.5),
        },
        Definition {
            name: "nearest",
            what: "",
            kind: Kind::Flag,
            default: Value::Flag(false),
        },
    ];

    fn given(name: &str, text: &str) -> Given {
        Given::from([(name.to_owned(), text.to_owned())])
    }

    #[test]
    fn given_values_override_defaults() {
        let parameters =
            Parameters::new("it", &DEFINITIONS, &given("alpha", "0.9")).expect("valid parameters");
        assert!((parameters.number("alpha") - 0.9).abs() < 1e-12);
        assert!(!parameters.flag("nearest"));
        let json = serde_json::to_string(&parameters).expect("numbers and flags");
        assert_eq!(json, r#"{"alpha":0.9,"nearest":false}"#);
    }

    fn error_message(name: &str, text: &str) -> String {
        Parameters::new("it", &DEFINITIONS, &given(name, text))
            .expect_err("invalid parameter")
            .to_string()
    }

    #[test]
    fn rejects_unknown_names_and_bad_values() {
        assert_eq!(
            error_message("alfa", "1"),
            "`alfa` is not a parameter of it; its parameters: alpha, nearest"
        );
        assert_eq!(
            error_message("alpha", "2"),
            "invalid value `2` for alpha; expected a number from 0 to 1"
        );
    }
}
