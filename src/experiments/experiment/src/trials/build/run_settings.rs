//! Validates the fields that say where and how often a plan's trials run.

use crate::plan::document::PlanDocument;
use crate::plan::{LocatedPlanError, MAX_REPETITIONS, PlanErrorKind, TestbedKind, out_of_range};
use crate::time_scale::TimeScale;
use crate::trials::kind_lookup::listed;
use longhaul_core::yaml::Located;

impl PlanDocument {
    /// Returns the testbed, or `None` if the plan does not name one.
    pub(in crate::trials) fn testbed(&self) -> Result<Option<TestbedKind>, LocatedPlanError> {
        let Some(Located { value: name, spot }) = &self.testbed else {
            return Ok(None);
        };
        TestbedKind::named(name).map(Some).ok_or_else(|| {
            let name = name.clone();
            let known = listed(
                &TestbedKind::ALL
                    .iter()
                    .map(|testbed| testbed.labels().name.to_owned())
                    .collect::<Vec<_>>(),
                "or",
            );
            (*spot, PlanErrorKind::Testbed { name, known })
        })
    }
}

pub(super) fn repetitions(document: &PlanDocument) -> Result<u32, LocatedPlanError> {
    match &document.repetitions {
        Some(Located { value, spot }) if !(1..=MAX_REPETITIONS).contains(value) => {
            Err(out_of_range(*spot, "repetitions", value, "from 1 to 10000"))
        }
        at => Ok(at.as_ref().map_or(1, |at| at.value)),
    }
}

pub(super) fn time_scale(document: &PlanDocument) -> Result<TimeScale, LocatedPlanError> {
    match &document.time_scale {
        None => Ok(TimeScale::ONE),
        Some(Located { value, spot }) => TimeScale::new(*value)
            .ok_or_else(|| out_of_range(*spot, "timeScale", value, "from 0.001 to 1000")),
    }
}
