//! Cross-checks: bounds on how far a testbed's metrics may deviate from a simulation.

use serde::{Deserialize, Serialize};

use super::error::{LocatedPlanError, out_of_range};
use super::known_names;
use crate::trial_outcome::{MetricSpec, MetricUnit};
use longhaul_core::units::{Probability, Span};
use longhaul_core::yaml::{Located, OrderedMap};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct CrossCheckBound {
    pub metric: String,
    /// Maximum difference between the testbed's mean and the simulation's, in the metric's unit.
    pub most: f64,
}

/// Parses a plan's cross-check bounds, in order. `metrics` lists the metrics that they may refer
/// to.
pub(crate) fn bounds(
    document: &OrderedMap<Located<String>>,
    metrics: &[MetricSpec],
) -> Result<Vec<CrossCheckBound>, LocatedPlanError> {
    let mut bounds = Vec::new();
    for (name, Located { value: text, spot }) in &document.0 {
        let known: Vec<&str> = metrics.iter().map(|metric| &*metric.name).collect();
        let metric = known_names::known(name, "metric", &known)?;
        let unit = metrics.iter().find(|known| known.name == metric);
        let (max, wanted) = match unit.map(|metric| metric.unit) {
            Some(MetricUnit::Milliseconds) => (milliseconds(text), "a time, such as 3ms"),
            Some(MetricUnit::Share | MetricUnit::Index) => {
                (share(text), "a fraction, such as 0.05 or 5%")
            }
            _ => {
                let max = text.trim().parse().ok();
                (max.filter(|max| *max >= 0.0), "a number, such as 2")
            }
        };
        let what = "the bound of a cross-check";
        bounds.push(CrossCheckBound {
            metric,
            most: max.ok_or_else(|| out_of_range(*spot, what, text, wanted))?,
        });
    }
    Ok(bounds)
}

fn milliseconds(text: &str) -> Option<f64> {
    text.parse::<Span>().ok().map(Span::as_millis_f64)
}

fn share(text: &str) -> Option<f64> {
    let percent = text.parse::<Probability>().ok().map(Probability::as_f64);
    percent.or_else(|| {
        text.trim()
            .parse()
            .ok()
            .filter(|share| (0.0..=1.0).contains(share))
    })
}
