//! Collects the names that claims and figures may refer to.

use super::{ParsedPlan, SweepPointParts, check_unique};
use crate::kind_traits::{ReportParameters, Scenario};
use crate::plan::Strategy;
use crate::plan::claim_bounds::SweepAxis;
use crate::plan::known_names::ReferenceableNames;

impl ParsedPlan<'_> {
    /// Returns the names that claims may refer to, taken from the valid parts of the plan.
    pub(super) fn names<'b>(
        &'b self,
        parts: &'b SweepPointParts,
        parameters: Option<&'b ReportParameters>,
    ) -> ReferenceableNames<'b> {
        let scenario = parts.scenario.as_deref();
        let metrics = scenario.map(Scenario::metrics);
        ReferenceableNames {
            metrics: metrics.or_else(|| parts.kind?.metrics()),
            strategies: self.strategy_names(&parts.strategies),
            topologies: self.topology_names(),
            has_scenario: parameters.is_some(),
            by_request: parameters.and_then(|parameters| parameters.sections().by_request()),
            axes: self.document.sweep.iter().map(SweepAxis::new).collect(),
        }
    }

    fn topology_names(&self) -> Option<Vec<String>> {
        let entries = &self.document.topologies.as_ref()?.value;
        let names: Vec<String> = entries
            .iter()
            .enumerate()
            .map(|(number, entry)| entry.name(number))
            .collect();
        (!names.is_empty() && check_unique(&names, "topologies").is_ok()).then_some(names)
    }

    fn strategy_names(&self, built: &[Option<Strategy>]) -> Option<Vec<String>> {
        let entries = &self.document.strategies.as_ref()?.value;
        // An unnamed strategy with an invalid policy has no known name.
        let is_hidden = entries
            .iter()
            .zip(built)
            .any(|(entry, built)| built.is_none() && entry.value.name.is_none());
        let names: Vec<String> = entries
            .iter()
            .filter_map(|entry| entry.value.name())
            .map(str::to_owned)
            .collect();
        let are_valid =
            !is_hidden && !names.is_empty() && check_unique(&names, "strategies").is_ok();
        are_valid.then_some(names)
    }
}
