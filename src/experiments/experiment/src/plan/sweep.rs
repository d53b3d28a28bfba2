//! Sweeps, which vary any values of a plan. Each combination becomes a whole plan and is validated
//! as such.

use longhaul_core::sanitize::excerpt;
use longhaul_core::yaml::YamlLocation;

use super::document::SweepAxisDocument;
use super::document_tree::DocumentTree;
use super::error::{LocatedPlanError, PlanBuildError, PlanErrorKind, joined};
use super::field_path::{EVERY_ENTRY, set};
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
        [
            "apiVersion" | "name" | "question" | "figures" | "mainFigure",
            ..
        ] | ["strategies" | "topologies", _, "name"]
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
    let replacing = later.iter().find(|other| covers(&other.vary.value, path));
    let missing = match (shared_by_all_points(path), replacing) {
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

/// Checks that an axis has values and that its path can be set.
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

/// Returns `true` if setting `outer` replaces all values at `inner`.
fn covers(outer: &str, inner: &str) -> bool {
    let mut inner = inner.split('.');
    outer.split('.').all(|part| {
        inner
            .next()
            .is_some_and(|other| part == other || part == EVERY_ENTRY)
    })
}

/// Returns a note if the axes vary some of a plan's topologies, whose names are `names`, but not
/// all.
pub(crate) fn unswept_note(axes: &[SweepAxisDocument], names: &[String]) -> Option<String> {
    let swept: Vec<&str> = axes
        .iter()
        .filter_map(|axis| {
            axis.vary
                .value
                .strip_prefix("topologies.")?
                .split('.')
                .next()
        })
        .filter(|index| *index != EVERY_ENTRY)
        .collect();
    let first = swept.first()?;
    let unswept: Vec<&str> = names
        .iter()
        .enumerate()
        .filter(|(index, _)| !swept.contains(&index.to_string().as_str()))
        .map(|(_, name)| name.as_str())
        .collect();
    (!unswept.is_empty()).then(|| {
        format!(
            "the sweep of `topologies.{first}` does not vary {}; write `topologies.*` to vary all",
            unswept.join(", ")
        )
    })
}
