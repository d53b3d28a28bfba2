//! Writes a [`DocumentTree`] as YAML, in the layout of hand-written plans.

use serde_json::Value;

use super::document_tree::DocumentTree;
use longhaul_core::yaml;

/// Maximum length of a list or a map that stays on one line.
const MAX_INLINE: usize = 90;

pub(crate) fn document(fields: &[(String, DocumentTree)]) -> String {
    let mut text = String::new();
    write_fields(&mut text, fields, "");
    text
}

fn write_fields(text: &mut String, fields: &[(String, DocumentTree)], indent: &str) {
    let deeper = format!("{indent}  ");
    for (name, value) in fields {
        text.extend([indent, &string(name), ":"]);
        let line = inline(value);
        match value {
            DocumentTree::Fields(fields) if line.len() > MAX_INLINE => {
                text.push('\n');
                write_fields(text, fields, &deeper);
            }
            DocumentTree::List(entries)
                if entries
                    .iter()
                    .any(|entry| matches!(entry, DocumentTree::Fields(_))) =>
            {
                text.push('\n');
                for entry in entries {
                    write_entry(text, entry, &deeper);
                }
            }
            _ => text.extend([" ", &line, "\n"]),
        }
    }
}

fn write_entry(text: &mut String, entry: &DocumentTree, indent: &str) {
    text.extend([indent, "- "]);
    let line = inline(entry);
    match entry {
        DocumentTree::Fields(fields) if line.len() > MAX_INLINE => {
            let mut block = String::new();
            write_fields(&mut block, fields, &format!("{indent}  "));
            text.push_str(block.trim_start());
        }
        _ => text.extend([&line, "\n"]),
    }
}

/// Formats a tree on one line.
pub(super) fn inline(tree: &DocumentTree) -> String {
    match tree {
        DocumentTree::Scalar(Value::String(text)) => string(text),
        DocumentTree::Scalar(value) => value.to_string(),
        DocumentTree::List(entries) => {
            let entries: Vec<String> = entries.iter().map(inline).collect();
            format!("[{}]", entries.join(", "))
        }
        DocumentTree::Fields(fields) => {
            let fields: Vec<String> = fields
                .iter()
                .map(|(name, value)| format!("{}: {}", string(name), inline(value)))
                .collect();
            format!("{{{}}}", fields.join(", "))
        }
    }
}

/// Formats a string, in quotation marks unless it reads the same without them.
fn string(text: &str) -> String {
    let quoted = Value::from(text);
    let is_plain = text
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || " ./_+-%".contains(c))
        && text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && yaml::parse::<Value>(text.as_bytes()).is_ok_and(|value| value == quoted);
    if is_plain {
        text.to_owned()
    } else {
        quoted.to_string()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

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
