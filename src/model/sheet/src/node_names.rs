//! [`NodeNameIndex`]: the node names in an input table, in order of first occurrence.

use std::collections::HashMap;

use super::error::SheetErrorKind;
use super::is_formula_error;
use longhaul_core::sanitize::excerpt;
use longhaul_core::topology::{NodeIndex, NodeName};

pub fn node_name(cell: &str) -> Result<NodeName, SheetErrorKind> {
    if is_formula_error(cell) {
        return Err(SheetErrorKind::FormulaError(excerpt(cell)));
    }
    Ok(cell.parse()?)
}

/// The node names in an input table. Visually identical spellings are merged; names that differ
/// only in case or similar details are rejected.
#[derive(Debug, Clone, Default)]
pub struct NodeNameIndex {
    names: Vec<NodeName>,
    indices: HashMap<NodeName, NodeIndex>,
    /// Node index by raw cell text, so that each spelling is parsed only once in a table with
    /// millions of lines.
    spellings: HashMap<String, NodeIndex>,
    /// Node index and line of first occurrence, by case-folded name.
    folded: HashMap<String, (NodeIndex, u64)>,
}

impl NodeNameIndex {
    /// Returns the index of the node named `text`, adding the node if it is new.
    pub fn get_or_insert(&mut self, text: &str, line: u64) -> Result<NodeIndex, SheetErrorKind> {
        if let Some(index) = self.spellings.get(text) {
            return Ok(*index);
        }
        let index = self.insert(node_name(text)?, line)?;
        self.spellings.insert(text.to_owned(), index);
        Ok(index)
    }

    /// Returns the index of a node that has been added in exactly this spelling.
    pub fn find_spelling(&self, text: &str) -> Option<NodeIndex> {
        self.spellings.get(text).copied()
    }

    fn insert(&mut self, name: NodeName, line: u64) -> Result<NodeIndex, SheetErrorKind> {
        if let Some(index) = self.indices.get(&name) {
            return Ok(*index);
        }
        let next = self.names.len();
        if let Some((index, first)) = self.folded.insert(name.folded(), (next, line)) {
            let name = name.to_string();
            let other = self.names[index].to_string();
            return Err(SheetErrorKind::Alike {
                name,
                like: other,
                line: first,
            });
        }
        self.names.push(name.clone());
        self.indices.insert(name, next);
        Ok(next)
    }

    pub fn names(&self) -> &[NodeName] {
        &self.names
    }

    pub fn into_names(self) -> Vec<NodeName> {
        self.names
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn merges_spellings_and_rejects_lookalikes() {
        let mut name_index = NodeNameIndex::default();
        let indices: Vec<usize> = ["Paris", "Oslo", "Paris\u{a0}", "**Oslo**"]
            .iter()
            .map(|name| name_index.get_or_insert(name, 2).unwrap())
            .collect();
        assert_eq!(indices, [0, 1, 0, 1]);
        assert_eq!(
            name_index
                .get_or_insert("paris", 7)
                .unwrap_err()
                .to_string(),
            "node name `paris` is too similar to `Paris` in line 2; spell both the same way, or use clearly different names for different nodes"
        );
    }
}
