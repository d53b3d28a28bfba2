//! Resolves the sweep points that a claim refers to.

use super::definition::SweepPointSelection;
use crate::plan::claim_document::{ClaimDocument, PointSelectionDocument};
use crate::plan::error::{LocatedPlanError, PlanErrorKind};
use crate::plan::known_names::{ReferenceableNames, known};
use crate::plan::value_conversion::plain_text;
use longhaul_core::sanitize::excerpt;
use longhaul_core::yaml::{Located, OrderedMap, YamlLocation};

/// Resolves the sweep points that a claim's `at` selects.
pub(super) fn points(
    claim: &ClaimDocument,
    all: &ReferenceableNames,
) -> Result<Option<SweepPointSelection>, LocatedPlanError> {
    let Some(Located { value, spot }) = &claim.at else {
        return Ok(None);
    };
    if claim.crossing.is_some() || claim.not_testable.is_some() {
        let field = "`at`";
        let to = "claims about the means of strategies";
        return Err((*spot, PlanErrorKind::Belongs { field, to }));
    }
    match value {
        PointSelectionDocument::Everywhere if all.axes.is_empty() => {
            Err((*spot, PlanErrorKind::NoSweep))
        }
        PointSelectionDocument::Everywhere => Ok(Some(SweepPointSelection::Everywhere)),
        PointSelectionDocument::With(values) => {
            point(values, *spot, all).map(|found| Some(SweepPointSelection::With(found)))
        }
    }
}

/// Validates the `(label, value)` pairs of a sweep point.
pub(super) fn point(
    values: &OrderedMap<serde_json::Value>,
    location: YamlLocation,
    all: &ReferenceableNames,
) -> Result<Vec<(String, String)>, LocatedPlanError> {
    if all.axes.is_empty() {
        return Err((location, PlanErrorKind::NoSweep));
    }
    if values.0.is_empty() {
        return Err((location, PlanErrorKind::NoneOf("sweep label with a value")));
    }
    let mut found = Vec::new();
    for (label, value) in &values.0 {
        let name = known(label, "sweep label", &all.labels())?;
        let text = plain_text(value);
        let varied = all.axes.iter().find(|varied| varied.label == name);
        let values = varied.map_or(&[][..], |varied| &varied.values);
        if !values.contains(&text) {
            let problem = PlanErrorKind::Unknown {
                what: "value",
                name: text,
                known: format!(
                    " of {}; expected one of {}",
                    excerpt(&name),
                    values.join(", ")
                ),
            };
            return Err((label.spot, problem));
        }
        found.push((name, text));
    }
    Ok(found)
}
