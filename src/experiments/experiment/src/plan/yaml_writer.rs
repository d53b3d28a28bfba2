//! Writes a [`DocumentTree`] as YAML, in the layout of hand-written plans.

use serde::{Serialize, Serializer};

use super::document_tree::DocumentTree;
use longhaul_core::yaml::{self, FlowMap, FlowSeq};

/// Maximum length of a map that stays on one line.
const MAX_INLINE: usize = 90;

pub(crate) fn document(fields: &[(String, DocumentTree)]) -> String {
    yaml::to_string(&Block(fields))
}

/// A map with one field a line.
struct Block<'a>(&'a [(String, DocumentTree)]);

impl Serialize for Block<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(name, value)| (name, Compact(value))))
    }
}

/// A value on one line, unless it is a long map or a list of maps.
struct Compact<'a>(&'a DocumentTree);

impl Serialize for Compact<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let is_map = |entry| matches!(entry, &DocumentTree::Fields(_));
        match self.0 {
            DocumentTree::Scalar(value) => value.serialize(serializer),
            DocumentTree::List(entries) if entries.iter().any(is_map) => {
                serializer.collect_seq(entries.iter().map(Compact))
            }
            DocumentTree::List(_) => FlowSeq(self.0).serialize(serializer),
            DocumentTree::Fields(fields) if yaml::to_line(self.0).len() > MAX_INLINE => {
                Block(fields).serialize(serializer)
            }
            DocumentTree::Fields(_) => FlowMap(self.0).serialize(serializer),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::Value;

    use super::*;

    fn fields(
        tree: impl Strategy<Value = DocumentTree>,
    ) -> impl Strategy<Value = Vec<(String, DocumentTree)>> {
        prop::collection::btree_map("[a-z]{1,3}|on|1|a: b", tree, 1..5).prop_map(Vec::from_iter)
    }

    fn tree() -> impl Strategy<Value = DocumentTree> {
        let scalar = prop_oneof![
            "[ -~\n]{0,60}|true|no|null|1\\.10|0x1f|5s|-5s|1%|a ".prop_map(Value::from),
            any::<i32>().prop_map(Value::from),
            any::<bool>().prop_map(Value::from),
        ];
        scalar
            .prop_map(DocumentTree::Scalar)
            .prop_recursive(4, 40, 4, |inner| {
                prop_oneof![
                    prop::collection::vec(inner.clone(), 0..4).prop_map(DocumentTree::List),
                    fields(inner).prop_map(DocumentTree::Fields),
                ]
            })
    }

    proptest! {
        #[test]
        fn text_parses_to_the_same_tree(fields in fields(tree())) {
            let text = document(&fields);
            let parsed = yaml::parse::<DocumentTree>(text.as_bytes()).ok();
            prop_assert_eq!(parsed, Some(DocumentTree::Fields(fields)), "{}", text);
        }
    }
}
