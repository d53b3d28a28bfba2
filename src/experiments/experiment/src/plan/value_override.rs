//! [`PlanOverride`]: overrides a value of a plan for one run, for example to shorten it.

use std::fmt;
use std::str::FromStr;

use serde_json::Value;

use super::document::PlanValueOverrides;
use super::document_tree::DocumentTree;
use super::error::PlanErrorKind;
use super::value_conversion::plain_text;
use super::{field_path, skipped_sweep};
use longhaul_core::sanitize::excerpt;
use longhaul_core::yaml;

/// An override of a plan value by its path, such as `balancing.duration=60s`.
#[derive(Debug, Clone, PartialEq)]
pub struct PlanOverride {
    path: String,
    value: Value,
}

impl PlanOverride {
    /// Creates a setting that overrides the field at `path`.
    pub fn new(path: &str, value: impl Into<Value>) -> Self {
        Self {
            path: path.to_owned(),
            value: value.into(),
        }
    }

    /// Returns path and value as text that [`Self::from_words`] can parse.
    pub(crate) fn words(&self) -> (String, String) {
        let plain = plain_text(&self.value);
        let is_exact =
            yaml::parse::<Value>(plain.as_bytes()).is_ok_and(|value| value == self.value);
        (
            self.path.clone(),
            if is_exact {
                plain
            } else {
                self.value.to_string()
            },
        )
    }

    /// Parses a setting that was recorded in a run directory.
    pub fn from_words((path, text): &(String, String)) -> Self {
        Self::new(
            path,
            yaml::parse(text.as_bytes()).unwrap_or_else(|_| Value::from(text.as_str())),
        )
    }

    pub fn path(&self) -> &str {
        &self.path
    }

    fn apply(&self, tree: &mut DocumentTree) -> Result<(), PlanErrorKind> {
        field_path::set(tree, &self.path, &self.value).map_err(|missing| {
            let path = self.path.clone();
            PlanErrorKind::NothingToSet {
                path,
                missing: missing.to_string(),
            }
        })
    }
}

impl FromStr for PlanOverride {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts = text.split_once('=');
        let (path, value) = parts
            .map(|(path, value)| (path.trim(), value.trim()))
            .filter(|(path, value)| !path.is_empty() && !value.is_empty())
            .ok_or("expected PATH=VALUE for a field of the plan, such as balancing.duration=60s")?;
        let value: Value = yaml::parse(value.as_bytes())
            .map_err(|error| format!("`{}`: {}", excerpt(value), error.words))?;
        Ok(Self::new(path, value))
    }
}

impl fmt::Display for PlanOverride {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.path, plain_text(&self.value))
    }
}

/// Converts the settings to [`PlanValueOverrides`] if all of them can be applied without rewriting
/// the plan's text. Rewriting could reformat numbers.
pub(crate) fn as_overrides(plan_overrides: &[PlanOverride]) -> Option<PlanValueOverrides> {
    let mut overrides = PlanValueOverrides::default();
    for PlanOverride { path, value } in plan_overrides {
        match path.as_str() {
            "seed" => overrides.seed = Some(value.as_u64()?),
            "repetitions" => overrides.repetitions = Some(u32::try_from(value.as_u64()?).ok()?),
            "redraw" => overrides.redraw = Some(value.as_bool()?),
            _ => return None,
        }
    }
    Some(overrides)
}

/// Returns the plan's text with `overrides` applied.
pub(crate) fn applied(
    plan: &DocumentTree,
    overrides: &[PlanOverride],
) -> Result<String, PlanErrorKind> {
    applied_with_note(plan, overrides).map(|(text, _)| text)
}

/// Like [`applied`], with a note if claims or figures had to follow the removal of the sweep.
pub(crate) fn applied_with_note(
    plan: &DocumentTree,
    overrides: &[PlanOverride],
) -> Result<(String, Option<&'static str>), PlanErrorKind> {
    let mut tree = plan.clone();
    for (number, plan_override) in overrides.iter().enumerate() {
        if overrides[..number]
            .iter()
            .any(|earlier| field_path::replaces(&earlier.path, &plan_override.path))
        {
            return Err(PlanErrorKind::SetTwice(plan_override.path.clone()));
        }
        plan_override.apply(&mut tree)?;
    }
    let skips_sweep = overrides.contains(&PlanOverride::new("sweep", Value::Array(Vec::new())));
    let note = if skips_sweep {
        skipped_sweep::remove_references(plan, &mut tree)
    } else {
        None
    };
    Ok((tree.to_string(), note))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;

    fn set(texts: &[&str]) -> Result<Value, String> {
        let plan = json!({"name": "it", "balancing": {"clients": [{"each": 1}]}});
        let overrides: Result<Vec<PlanOverride>, String> =
            texts.iter().map(|text| text.parse()).collect();
        let text = applied(&plan.into(), &overrides?).map_err(|problem| problem.to_string())?;
        Ok(longhaul_core::json::from_str(&text).expect("JSON"))
    }

    #[test]
    fn settings_replace_values_by_path() {
        let changed = set(&["balancing.clients.0.each=3", "seed=7"]);
        let expected = json!({"name": "it", "balancing": {"clients": [{"each": 3}]}, "seed": 7});
        assert_eq!(changed, Ok(expected));
        let listed = set(&["balancing.clients=[a, 5ms]"]).expect("a list");
        assert_eq!(listed["balancing"]["clients"], json!(["a", "5ms"]));
    }

    #[test]
    fn invalid_settings_are_rejected() {
        for (text, message) in [
            (
                "balancing.clients.1.each=3",
                "cannot set `balancing.clients.1.each`: the plan has no `1`",
            ),
            (
                "seed",
                "expected PATH=VALUE for a field of the plan, such as balancing.duration=60s",
            ),
            (
                "seed=",
                "expected PATH=VALUE for a field of the plan, such as balancing.duration=60s",
            ),
            (
                "each=3",
                "cannot set `each`: the plan has no `each`; did you mean `balancing.clients.0.each`?",
            ),
            ("seed=[", "`[`: unclosed bracket '['"),
        ] {
            let error = set(&[text]).unwrap_err();
            assert!(error.starts_with(message), "{text}: {error}");
        }
        let twice = set(&["seed=1", "seed=2"]);
        assert_eq!(twice, Err("`seed` is set twice; keep one value".to_owned()));
    }
}
