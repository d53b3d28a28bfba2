//! [`Claim`]: a validated claim of a plan.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use super::expectation::ExpectedResult;
use longhaul_report::statistics::DistributionAssumption;

/// A statement to test, for example from a paper.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Claim {
    /// Short identifier of the claim, such as a figure number in the publication.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<ClaimSource>,
    pub says: String,
    /// The result that the source reports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reported: Option<String>,
    /// How this experiment differs from the published one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deviation: Option<String>,
    pub expectation: ExpectedResult,
    /// Bounds on the difference between the means that `above` or `below` compares. A run stores
    /// them in `campaign.json`.
    #[serde(skip)]
    pub margin: Option<(f64, f64)>,
    /// Restricts the claim to this kind of request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
    /// Restricts the claim to this topology.
    pub topology: Option<String>,
    /// The sweep points at which the claim is judged; `None` for the plan as written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<SweepPointSelection>,
    /// Whether the bounds apply to the best sweep point.
    #[serde(default, rename = "upTo", skip_serializing_if = "std::ops::Not::not")]
    pub up_to: bool,
    /// True if the condition applies to every trial instead of the mean.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub invariant: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exceeded: Option<FavourableBoundSide>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assume: Option<DistributionAssumption>,
    /// Formulas and constants that the experimenter chose, because the publication has none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ours: Vec<String>,
}

impl Claim {
    /// Returns the metric's key in trial records, qualified by the claim's request kind, if any.
    pub(crate) fn metric_key<'a>(&self, metric: &'a str) -> Cow<'a, str> {
        match &self.request {
            Some(request) => Cow::Owned(format!("{metric} of {request}")),
            None => Cow::Borrowed(metric),
        }
    }
}

/// The publication that makes a claim.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimSource {
    pub paper: String,
    /// The section, figure or table that makes the claim.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub place: Option<String>,
}

/// A selection of sweep points.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum SweepPointSelection {
    /// The plan as written and all points of its sweep.
    Everywhere,
    /// The sweep points that match these `(axis label, value)` pairs.
    With(Vec<(String, String)>),
}

/// The side of its bounds on which a claim is exceeded instead of refuted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum FavourableBoundSide {
    Above,
    Below,
    Never,
}
