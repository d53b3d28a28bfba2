//! Label selectors, node selector terms and tolerations, as the scheduler matches them. Performs no
//! I/O.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::Node;

pub(crate) type Labels = BTreeMap<String, String>;

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct SelectorRequirement {
    key: String,
    operator: String,
    values: Vec<String>,
}

impl SelectorRequirement {
    fn matches(&self, value: Option<&String>) -> bool {
        let is_listed = value.is_some_and(|value| self.values.contains(value));
        match self.operator.as_str() {
            "In" => is_listed,
            "NotIn" => !is_listed,
            "Exists" => value.is_some(),
            "DoesNotExist" => value.is_none(),
            "Gt" | "Lt" => match (integer(value), integer(self.values.first())) {
                (Some(value), Some(bound)) if self.operator == "Gt" => value > bound,
                (Some(value), Some(bound)) => value < bound,
                _ => false,
            },
            _ => false,
        }
    }
}

fn integer(text: Option<&String>) -> Option<i64> {
    text?.parse().ok()
}

/// Returns `true` if `labels` contains all of `wanted`.
pub(crate) fn contains_all(labels: &Labels, wanted: &Labels) -> bool {
    wanted
        .iter()
        .all(|(key, value)| labels.get(key) == Some(value))
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct LabelSelector {
    match_labels: Labels,
    match_expressions: Vec<SelectorRequirement>,
}

impl LabelSelector {
    pub(crate) fn matches(&self, labels: &Labels) -> bool {
        contains_all(labels, &self.match_labels)
            && self
                .match_expressions
                .iter()
                .all(|requirement| requirement.matches(labels.get(&requirement.key)))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.match_labels.is_empty() && self.match_expressions.is_empty()
    }
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct NodeSelectorTerm {
    match_expressions: Vec<SelectorRequirement>,
    match_fields: Vec<SelectorRequirement>,
}

impl NodeSelectorTerm {
    /// Returns `true` if the term matches `node`. If `is_steered` is set, the last `matchFields`
    /// requirement was added by longhaul's admission webhook and is ignored.
    pub(crate) fn matches(&self, node: &Node, is_steered: bool) -> bool {
        if self.match_expressions.is_empty() && self.match_fields.is_empty() {
            return false;
        }
        let fields = self
            .match_fields
            .len()
            .saturating_sub(usize::from(is_steered));
        self.match_expressions
            .iter()
            .all(|requirement| requirement.matches(node.metadata.labels.get(&requirement.key)))
            && self.match_fields[..fields]
                .iter()
                .all(|requirement| requirement.matches(Some(&node.metadata.name)))
    }
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct Taint {
    pub key: String,
    value: String,
    pub effect: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct Toleration {
    key: String,
    operator: String,
    value: String,
    effect: String,
}

impl Toleration {
    pub fn tolerates(&self, taint: &Taint) -> bool {
        (self.effect.is_empty() || self.effect == taint.effect)
            && (self.key.is_empty() || self.key == taint.key)
            && match self.operator.as_str() {
                "Exists" => true,
                "" | "Equal" => self.value == taint.value,
                _ => false,
            }
    }
}
