//! Serde types for a plan's claims as written.

use std::fmt;

use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::document::RawBounds;
use longhaul_core::sanitize::excerpt;
use longhaul_core::yaml::{Located, OrderedMap};

/// A claim: its statement and the expected result.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct ClaimDocument {
    /// Short identifier of the claim, such as a figure number in the publication.
    pub(super) id: Option<Located<String>>,
    /// Publication that makes the claim.
    pub(super) source: Option<ClaimSourceDocument>,
    /// The claim in words.
    pub(super) says: String,
    /// Result that the publication reports, such as `95 to 100 % of the clients`.
    pub(super) reported: Option<Located<String>>,
    /// Differences between this experiment and the published one.
    pub(super) deviation: Option<String>,
    /// Metric that the claim is about.
    pub(super) metric: Option<Located<String>>,
    /// Restricts the metric to this kind of request.
    pub(super) request: Option<Located<String>>,
    /// The strategy that the claim is about.
    pub(super) of: Option<Located<String>>,
    /// Inclusive bounds of the mean.
    pub(super) between: Option<Located<RawBounds>>,
    /// Expected mean, with a tolerance of 10 %.
    pub(super) about: Option<Located<String>>,
    /// Expected gain at the best sweep point.
    pub(super) up_to: Option<Located<String>>,
    /// Applies the condition to every trial instead of the mean.
    pub(super) invariant: Option<Located<bool>>,
    /// Side of the bounds that is better than claimed: `above`, `below` or `never`.
    pub(super) exceeded: Option<Located<super::FavourableBoundSide>>,
    /// Assumption that narrows the interval: `normal` or `deterministic`.
    pub(super) assume: Option<longhaul_report::statistics::DistributionAssumption>,
    /// Formulas and constants that the paper does not give.
    #[serde(default)]
    pub(super) ours: Vec<String>,
    /// Lower bound of the mean, such as 90%.
    pub(super) at_least: Option<Located<String>>,
    /// Upper bound of the mean, such as 170ms.
    pub(super) at_most: Option<Located<String>>,
    /// Claims that the mean is greater than the mean of the strategy named here.
    pub(super) above: Option<Located<String>>,
    /// Claims that the mean is less than the mean of the strategy named here.
    pub(super) below: Option<Located<String>>,
    /// A baseline strategy. If set, the bounds apply to the ratio of the mean to the baseline's
    /// mean.
    pub(super) over: Option<Located<String>>,
    /// The range of a sweep axis in which the means of two strategies cross.
    pub(super) crossing: Option<Located<CurveCrossingDocument>>,
    /// Restricts the claim to this topology.
    pub(super) topology: Option<Located<String>>,
    /// A baseline topology or sweep point. If set, the bounds apply to the ratio of the mean to the
    /// baseline's mean.
    pub(super) relative_to: Option<Located<RatioBaselineDocument>>,
    /// Sweep points at which the claim is judged, such as `{work: 6ms}` or `everywhere`.
    pub(super) at: Option<Located<PointSelectionDocument>>,
    /// The reason why the claim cannot be tested here.
    pub(super) not_testable: Option<String>,
}

/// The publication that makes a claim.
#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct ClaimSourceDocument {
    /// Name of the publication.
    pub(super) paper: Located<String>,
    /// The section, figure or table that makes the claim.
    pub(super) place: Option<Located<String>>,
}

/// A selection of sweep points: `everywhere`, or the points that match the given value for each
/// label.
#[derive(Debug)]
pub(super) enum PointSelectionDocument {
    Everywhere,
    With(OrderedMap<serde_json::Value>),
}

#[cfg(feature = "schema")]
longhaul_core::written_as!(PointSelectionDocument: String, OrderedMap<serde_json::Value>);

impl<'de> Deserialize<'de> for PointSelectionDocument {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(PointSelectionVisitor)
    }
}

/// The baseline of a ratio: another topology or another sweep point.
#[derive(Debug)]
pub(super) enum RatioBaselineDocument {
    Topology(String),
    Point(OrderedMap<serde_json::Value>),
}

#[cfg(feature = "schema")]
longhaul_core::written_as!(RatioBaselineDocument: String, OrderedMap<serde_json::Value>);

impl<'de> Deserialize<'de> for RatioBaselineDocument {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(RatioBaselineVisitor)
    }
}

struct RatioBaselineVisitor;

impl<'de> Visitor<'de> for RatioBaselineVisitor {
    type Value = RatioBaselineDocument;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a topology name, or a sweep label with its value")
    }

    fn visit_str<E: Error>(self, name: &str) -> Result<RatioBaselineDocument, E> {
        Ok(RatioBaselineDocument::Topology(name.to_owned()))
    }

    /// Accepts a numeric topology name.
    fn visit_u64<E: Error>(self, name: u64) -> Result<RatioBaselineDocument, E> {
        self.visit_str(&name.to_string())
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<RatioBaselineDocument, A::Error> {
        OrderedMap::deserialize(MapAccessDeserializer::new(map)).map(RatioBaselineDocument::Point)
    }
}

struct PointSelectionVisitor;

impl<'de> Visitor<'de> for PointSelectionVisitor {
    type Value = PointSelectionDocument;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("`everywhere`, or a sweep label with its value")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<PointSelectionDocument, E> {
        match text {
            "everywhere" => Ok(PointSelectionDocument::Everywhere),
            _ => Err(E::custom(format_args!(
                "`{}` is not a point of the sweep; expected `everywhere`, or a label with its \
                 value, such as {{rate: 400/s}}",
                excerpt(text)
            ))),
        }
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<PointSelectionDocument, A::Error> {
        OrderedMap::deserialize(MapAccessDeserializer::new(map)).map(PointSelectionDocument::With)
    }
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct CurveCrossingDocument {
    /// Metric of both curves.
    pub(super) metric: Located<String>,
    /// Strategy of the first curve.
    pub(super) of: Located<String>,
    /// Strategy of the second curve.
    pub(super) with: Located<String>,
    /// Label of the sweep axis.
    pub(super) over: Located<String>,
    /// Swept values between which the curves cross.
    pub(super) between: Located<RawBounds>,
}
