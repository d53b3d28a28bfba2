//! Sweeps, which vary any values of a plan. Each combination becomes a whole plan and is validated
//! as such.

use serde_json::Value;

use longhaul_core::sanitize::excerpt;
use longhaul_core::yaml::YamlLocation;

use super::document::SweepAxisDocument;
use super::document_tree::DocumentTree;
use super::error::{LocatedPlanError, PlanBuildError, PlanErrorKind, joined};
use super::limits::MAX_POINTS;

/// One combination of swept values: its `(label, value)` pairs and the resulting plan text.
pub(crate) struct SweepVariant {
    pub(crate) values: Vec<(String, String)>,
    pub(crate) text: String,
}

/// Returns all combinations of the axes' values, with the last axis varying fastest.
pub(crate) fn varied(
    plan: &DocumentTree,
    axes: &[SweepAxisDocument],
) -> Result<Vec<SweepVariant>, PlanBuildError> {
    let count = axes.iter().fold(1u64, |count, axis| {
        count.saturating_mul(axis.over.value.0.len() as u64)
    });
    if count > MAX_POINTS {
        let location = axes
            .last()
            .map_or(YamlLocation::File, |axis| axis.over.spot);
        return Err((location, PlanErrorKind::TooManyPoints(count)).into());
    }
    let errors = (axes.iter().enumerate()).filter_map(|(index, axis)| {
        check_effect(axis, &axes[index + 1..])
            .and_then(|()| check(plan, axis))
            .err()
    });
    if let Some(error) = joined(errors.map(PlanBuildError::from)) {
        return Err(error);
    }
    // Drop the sweep itself: a copy in every point would take quadratic memory.
    let mut plan = plan.clone();
    if let DocumentTree::Fields(fields) = &mut plan {
        fields.retain(|(name, _)| name != "sweep");
    }
    let mut combinations = vec![(plan, Vec::new())];
    for axis in axes {
        let label = axis.label.as_ref().unwrap_or(&axis.vary.value);
        let mut next = Vec::new();
        for (tree, values) in &combinations {
            for (name, value) in &axis.over.value.0 {
                let mut tree = tree.clone();
                set(&mut tree, &axis.vary.value, value).map_err(|missing| {
                    let path = axis.vary.value.clone();
                    (
                        axis.vary.spot,
                        PlanErrorKind::NothingToVary {
                            path,
                            missing: missing.to_string(),
                        },
                    )
                })?;
                let mut values: Vec<(String, String)> = values.clone();
                values.push((label.clone(), name.clone()));
                next.push((tree, values));
            }
        }
        combinations = next;
    }
    Ok(combinations
        .into_iter()
        .map(|(tree, values)| SweepVariant {
            values,
            text: tree.to_string(),
        })
        .collect())
}

/// Returns a warning if an axis varies only a description, on which no result depends.
pub(crate) fn warning(axis: &SweepAxisDocument) -> Option<String> {
    let path = &axis.vary.value;
    let parts: Vec<&str> = path.split('.').collect();
    let is_description = matches!(
        parts[..],
        ["apiVersion" | "name" | "question" | "figures", ..]
            | ["strategies" | "topologies", _, "name"]
    );
    is_description.then(|| format!("the sweep of `{}` has no effect on trials", excerpt(path)))
}

/// Returns what to do instead of varying `path`, if its value cannot differ between sweep points.
fn shared_by_all_points(path: &str) -> Option<&'static str> {
    Some(match path.split('.').collect::<Vec<_>>()[..] {
        ["seed"] => "each repetition has its own random numbers, so raise `repetitions` instead",
        ["testbed"] => "run the plan once for each testbed with --set, or add `crossCheck`",
        ["repetitions" | "redraw" | "timeScale" | "trial"] => {
            "run the plan once for each value with --set"
        }
        ["sweep" | "crossCheck" | "claims", ..] => "it does not affect trials",
        _ => return None,
    })
}

/// Checks that the values of an axis reach the trials, and that no `later` axis replaces them.
fn check_effect(
    axis: &SweepAxisDocument,
    later: &[SweepAxisDocument],
) -> Result<(), LocatedPlanError> {
    let path = &axis.vary.value;
    let replaces = |other: &&SweepAxisDocument| {
        let rest = path.strip_prefix(&other.vary.value);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    let missing = match (shared_by_all_points(path), later.iter().find(replaces)) {
        (Some(advice), _) => format!("all points of a sweep share it; {advice}"),
        (None, Some(other)) => format!(
            "the sweep of `{}` replaces its values; remove one of them, or swap them",
            excerpt(&other.vary.value)
        ),
        (None, None) => return Ok(()),
    };
    let path = path.clone();
    Err((
        axis.vary.spot,
        PlanErrorKind::NothingToVary { path, missing },
    ))
}

/// Checks that an axis has values and that its path exists.
fn check(plan: &DocumentTree, axis: &SweepAxisDocument) -> Result<(), LocatedPlanError> {
    let Some((_, value)) = axis.over.value.0.first() else {
        return Err((axis.over.spot, PlanErrorKind::NoneOf("value in `over`")));
    };
    let path = &axis.vary.value;
    set(&mut plan.clone(), path, value).map_err(|missing| {
        let path = path.clone();
        (
            axis.vary.spot,
            PlanErrorKind::NothingToVary {
                path,
                missing: missing.to_string(),
            },
        )
    })
}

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

/// Sets the value at `path`. The path must exist, so that a typo is not silently ignored.
pub(super) fn set(tree: &mut DocumentTree, path: &str, value: &Value) -> Result<(), MissingField> {
    if let Some((index, inner)) = in_impairment_file(path)
        && let Some(topology) = tree
            .part_mut("topologies")
            .and_then(|list| list.part_mut(index))
        && topology.part_mut("impairments").is_some()
    {
        if topology.part_mut("set").is_none() {
            topology.insert("set", Value::Object(serde_json::Map::new()));
        }
        let Some(values) = topology.part_mut("set") else {
            return Err(MissingField::new(tree, path, "set"));
        };
        values.insert(inner, value.clone());
        return Ok(());
    }
    match path
        .split('.')
        .try_fold(&mut *tree, |node, part| node.part_mut(part).ok_or(part))
    {
        Ok(node) => *node = value.clone().into(),
        Err(part) => return Err(MissingField::new(tree, path, part)),
    }
    Ok(())
}
