//! [`FixedFault`]: a drawn fault as an entry of a timeline.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::document_tree::DocumentTree;
use longhaul_core::units::Span;
use longhaul_core::yaml;

/// A fault that a trial has drawn, as an entry of a timeline.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct FixedFault {
    pub at: Span,
    pub lasts: Span,
    pub event: Value,
}

impl FixedFault {
    pub(crate) fn entry(&self) -> DocumentTree {
        let fields = [
            ("at", self.at.to_string().into()),
            ("for", self.lasts.to_string().into()),
            ("do", self.event.clone()),
        ];
        let mut fields = fields.map(|(name, value): (_, Value)| (name.to_owned(), value.into()));
        if let [.., (_, DocumentTree::Fields(event))] = &mut fields {
            // The action comes before its options.
            event.sort_by_key(|(name, _)| name == "on" || name == "oneWay");
        }
        DocumentTree::Fields(fields.into())
    }
}

impl std::fmt::Display for FixedFault {
    /// Formats the fault as it is written in a timeline.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&yaml::to_line(&self.entry()))
    }
}
