//! Adapts the claims and figures of a plan to `--set 'sweep=[]'`.

use serde_json::Value;

use super::document_tree::DocumentTree;

const NOTE: &str = "the sweep is skipped, so `at: everywhere` covers only the plan as written, and \
                    claims and figures that name its points or axes are left out";

/// Removes from `plan` all references to the sweep of `original`. Returns a note if it had any.
pub(super) fn remove_references(
    original: &DocumentTree,
    plan: &mut DocumentTree,
) -> Option<&'static str> {
    let Some(DocumentTree::List(axes)) = field(original, "sweep") else {
        return None;
    };
    let labels: Vec<&str> = axes
        .iter()
        .filter_map(|axis| field(axis, "label").or_else(|| field(axis, "vary")))
        .flat_map(names)
        .collect();
    let before = plan.clone();
    if let Some(DocumentTree::List(claims)) = plan.part_mut("claims") {
        claims.retain(|claim| !needs_points(claim));
        for claim in claims {
            if let DocumentTree::Fields(fields) = claim {
                fields.retain(|(name, value)| name != "at" || names(value) != ["everywhere"]);
            }
        }
    }
    if let Some(DocumentTree::List(figures)) = plan.part_mut("figures") {
        figures.retain(|figure| {
            ["x", "series", "panels", "at"]
                .into_iter()
                .filter_map(|name| field(figure, name))
                .flat_map(names)
                .all(|dimension| !labels.contains(&dimension))
        });
    }
    (*plan != before).then_some(NOTE)
}

fn needs_points(claim: &DocumentTree) -> bool {
    ["at", "relativeTo", "crossing"]
        .into_iter()
        .any(|name| matches!(field(claim, name), Some(DocumentTree::Fields(_))))
}

fn field<'a>(tree: &'a DocumentTree, name: &str) -> Option<&'a DocumentTree> {
    let DocumentTree::Fields(fields) = tree else {
        return None;
    };
    fields
        .iter()
        .find(|(own, _)| own == name)
        .map(|(_, value)| value)
}

/// Returns a single name, the names in a list, or the keys of a map.
fn names(tree: &DocumentTree) -> Vec<&str> {
    match tree {
        DocumentTree::Scalar(Value::String(name)) => vec![name.as_str()],
        DocumentTree::Scalar(_) => Vec::new(),
        DocumentTree::List(entries) => entries.iter().flat_map(names).collect(),
        DocumentTree::Fields(fields) => fields.iter().map(|(name, _)| name.as_str()).collect(),
    }
}
