//! Finds the kind of experiment whose section a plan has.

use crate::kind_registry::kinds;
use crate::kind_traits::ExperimentKind;
use crate::plan::kind_section::TopLevelFields;
use crate::plan::{LocatedPlanError, PlanErrorKind};
use longhaul_core::yaml::YamlLocation;

impl TopLevelFields {
    /// Returns the plan's experiment kind. If there is none, the error points to the source
    /// location `name`.
    pub(super) fn kind(
        &self,
        name: YamlLocation,
    ) -> Result<&'static dyn ExperimentKind, LocatedPlanError> {
        let found: Vec<(&dyn ExperimentKind, YamlLocation)> = kinds()
            .filter_map(|kind| Some((kind, self.value(kind.name())?)))
            .collect();
        match found.as_slice() {
            [(kind, _)] => Ok(*kind),
            [] => {
                let names: Vec<_> = kinds().map(|kind| format!("`{}:`", kind.name())).collect();
                Err((name, PlanErrorKind::NoKind(listed(&names, "or"))))
            }
            [.., (_, location)] => {
                let names: Vec<_> = kinds().map(|kind| kind.name().to_owned()).collect();
                Err((*location, PlanErrorKind::Kinds(listed(&names, "and"))))
            }
        }
    }
}

/// Joins names as in `a, b and c`.
pub(super) fn listed(names: &[String], last: &str) -> String {
    match names {
        [before @ .., end] if !before.is_empty() => format!("{} {last} {end}", before.join(", ")),
        names => names.concat(),
    }
}
