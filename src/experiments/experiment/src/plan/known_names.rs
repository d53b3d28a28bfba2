//! The names to which claims and figures may refer.

use super::claim_bounds::{ClaimBounds, SweepAxis};
use super::error::{LocatedPlanError, PlanErrorKind};
use crate::trial_outcome::{MetricSpec, PerRequestMetrics};
use longhaul_core::yaml::Located;

/// The names that claims may refer to. A list that is unknown because of another error is `None`
/// and is not checked.
pub(crate) struct ReferenceableNames<'a> {
    /// The experiment's metrics.
    pub(crate) metrics: Option<&'a [MetricSpec]>,
    pub(crate) strategies: Option<Vec<String>>,
    pub(crate) topologies: Option<Vec<String>>,
    /// False if the scenario is invalid, so that its kinds of request are unknown.
    pub(crate) has_scenario: bool,
    pub(crate) by_request: Option<PerRequestMetrics<'a>>,
    pub(crate) axes: Vec<SweepAxis<'a>>,
}

impl ReferenceableNames<'_> {
    pub(super) fn metric(&self, at: &Located<String>) -> Result<String, LocatedPlanError> {
        let Some(metrics) = self.metrics else {
            return Ok(at.value.clone());
        };
        let names: Vec<&str> = metrics.iter().map(|metric| &*metric.name).collect();
        known(at, "metric", &names)
    }

    pub(super) fn strategy(&self, at: &Located<String>) -> Result<String, LocatedPlanError> {
        known_if(at, "strategy", self.strategies.as_deref())
    }

    pub(super) fn topology(&self, at: &Located<String>) -> Result<String, LocatedPlanError> {
        known_if(at, "topology", self.topologies.as_deref())
    }

    /// Parses a claim's bounds in the unit of `metric`. Returns infinite bounds if the experiment's
    /// metrics are unknown.
    pub(super) fn bounds(
        &self,
        given: &ClaimBounds,
        metric: &str,
    ) -> Result<(f64, f64), LocatedPlanError> {
        let Some(metrics) = self.metrics else {
            return Ok((f64::NEG_INFINITY, f64::INFINITY));
        };
        given.for_metric(metrics.iter().find(|known| known.name == metric))
    }

    pub(super) fn labels(&self) -> Vec<&str> {
        self.axes.iter().map(|axes| axes.label).collect()
    }
}

/// Checks that a name is valid, unless the valid names are unknown because of another error.
fn known_if(
    name: &Located<String>,
    what: &'static str,
    all: Option<&[String]>,
) -> Result<String, LocatedPlanError> {
    let Some(all) = all else {
        return Ok(name.value.clone());
    };
    let all: Vec<&str> = all.iter().map(String::as_str).collect();
    known(name, what, &all)
}

pub(super) fn known(
    name: &Located<String>,
    what: &'static str,
    all: &[&str],
) -> Result<String, LocatedPlanError> {
    if all.contains(&name.value.as_str()) {
        return Ok(name.value.clone());
    }
    let problem = PlanErrorKind::Unknown {
        what,
        name: name.value.clone(),
        known: format!("; expected one of {}", all.join(", ")),
    };
    Err((name.spot, problem))
}
