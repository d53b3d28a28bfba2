//! Sets a value of a plan by its path, for sweeps and `--set`.

use serde_json::{Map, Value};

use super::document::FIELDS;
use super::document_tree::DocumentTree;
use longhaul_core::sanitize::excerpt;

/// Stands for all indices of a list.
pub(crate) const EVERY_ENTRY: &str = "*";

/// Splits `topologies.INDEX.impairments.PATH` into the index and the path within the file.
pub(crate) fn in_impairment_file(path: &str) -> Option<(&str, &str)> {
    let (index, rest) = path.strip_prefix("topologies.")?.split_once('.')?;
    Some((index, rest.strip_prefix("impairments.")?))
}

/// A component of a path that does not exist in the plan.
#[derive(Debug, thiserror::Error)]
#[error("the plan has no `{}`; {remedy}", excerpt(.part))]
pub(super) struct MissingField {
    part: String,
    remedy: String,
}

impl MissingField {
    /// Suggests the shortest path of the plan that ends in the same field as `path`.
    fn new(tree: &DocumentTree, path: &str, part: &str) -> Self {
        let field = path.rsplit('.').next().map(str::to_lowercase);
        let similar = (tree.paths().into_iter())
            .filter(|other| other.rsplit('.').next().map(str::to_lowercase) == field)
            .filter(|other| other != path)
            .min_by_key(String::len);
        let other = "correct the path, or add the field to the file with a default value";
        Self {
            part: part.to_owned(),
            remedy: similar.map_or_else(
                || other.to_owned(),
                |similar| format!("did you mean `{similar}`? Otherwise, {other}"),
            ),
        }
    }
}

/// Sets the value at `path`, and adds omitted fields. The validation of the plan refuses those that
/// are misspelt.
pub(super) fn set(tree: &mut DocumentTree, path: &str, value: &Value) -> Result<(), MissingField> {
    let parts: Vec<&str> = path.split('.').collect();
    set_below(tree, &parts, 0, value).map_err(|part| MissingField::new(tree, path, part))
}

/// Returns `true` if the mapping named `parent` can have only one of two fields.
fn are_alternatives(parent: &str, first: &str, second: &str) -> bool {
    let fields: &[&str] = match parent {
        "uniform" | "link" => &["delay", "rtt"],
        "time" => &["fixed", "logNormal", "exponential", "measured"],
        _ => &[],
    };
    first != second && fields.contains(&first) && fields.contains(&second)
}

/// Returns `true` if setting one path discards the value of the other.
pub(super) fn replaces(first: &str, second: &str) -> bool {
    let mut parent = "";
    for (own, other) in first.split('.').zip(second.split('.')) {
        if own != other {
            return are_alternatives(parent, own, other);
        }
        parent = own;
    }
    first == second
}

/// Maximum number of parts in a path, which bounds the recursion.
const MAX_DEPTH: usize = 64;

/// Follows `path` from `node`, to which its first `depth` parts lead. Fails with the missing part.
fn set_below<'a>(
    node: &mut DocumentTree,
    path: &[&'a str],
    depth: usize,
    value: &Value,
) -> Result<(), &'a str> {
    let Some(&part) = path.get(depth) else {
        *node = value.clone().into();
        return Ok(());
    };
    match (depth, path) {
        (MAX_DEPTH, _) => return Err(part),
        (0, _) if !FIELDS.contains(&part) && !has(node, &[part]) => return Err(part),
        // An external program does not declare its parameters, so a typo would go unnoticed.
        (2, ["strategies", _, "parameters", name])
            if has(node, &["program"]) && !has(node, &path[2..]) =>
        {
            return Err(*name);
        }
        (2, ["topologies", _, "impairments" | "set", first, ..])
            if part == "impairments" || !has(node, &["set", *first]) =>
        {
            // The keys of `set` are whole paths.
            let values = child(node, "set").ok_or(part)?;
            *child(values, &path[3..].join(".")).ok_or(part)? = value.clone().into();
            return Ok(());
        }
        _ => {}
    }
    if let DocumentTree::List(entries) = node
        && part == EVERY_ENTRY
        && !entries.is_empty()
    {
        return entries
            .iter_mut()
            .try_for_each(|entry| set_below(entry, path, depth + 1, value));
    }
    if let DocumentTree::Fields(fields) = node
        && let Some(parent) = path[..depth].last()
    {
        fields.retain(|(name, _)| !are_alternatives(parent, name, part));
    }
    set_below(child(node, part).ok_or(part)?, path, depth + 1, value)
}

fn has(node: &mut DocumentTree, path: &[&str]) -> bool {
    path.iter()
        .copied()
        .try_fold(node, DocumentTree::part_mut)
        .is_some()
}

/// Returns a list entry, or a field, which is added if it is missing.
fn child<'a>(node: &'a mut DocumentTree, part: &str) -> Option<&'a mut DocumentTree> {
    let is_index = part == EVERY_ENTRY || part.parse::<usize>().is_ok();
    if *node == DocumentTree::Scalar(Value::Null) && !is_index {
        *node = Value::Object(Map::new()).into();
    }
    if node.part_mut(part).is_none() {
        node.insert(part, Value::Null);
    }
    node.part_mut(part)
}
