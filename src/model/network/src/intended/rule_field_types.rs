//! Value types of rule fields that have their own YAML syntax.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use serde::de::value::MapAccessDeserializer;
use serde::de::{IgnoredAny, MapAccess, SeqAccess, Unexpected, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use longhaul_core::units::{Probability, Rate, UnitError};
use longhaul_core::yaml::{FromStrValue, Located};
use longhaul_shaping::{Distribution, FlowDelaySpread, FourStateLoss, GilbertElliott};

/// The nodes at one end of a rule: a name, a pattern with one `*`, a region, or a list of these.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum NodeSelector {
    One(String),
    Several(Vec<Located<String>>),
}

#[cfg(feature = "schema")]
longhaul_core::written_as!(NodeSelector: String, Vec<String>);

impl<'de> Deserialize<'de> for NodeSelector {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(NodeSelectorVisitor)
    }
}

struct NodeSelectorVisitor;

impl<'de> Visitor<'de> for NodeSelectorVisitor {
    type Value = NodeSelector;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a node, a pattern such as `a*`, a region, or a list of them")
    }

    fn visit_str<E>(self, text: &str) -> Result<NodeSelector, E> {
        Ok(NodeSelector::One(text.to_owned()))
    }

    // Names may be numbers.
    fn visit_u64<E>(self, number: u64) -> Result<NodeSelector, E> {
        Ok(NodeSelector::One(number.to_string()))
    }

    fn visit_i64<E>(self, number: i64) -> Result<NodeSelector, E> {
        Ok(NodeSelector::One(number.to_string()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<NodeSelector, A::Error> {
        let mut ends = Vec::new();
        while let Some(end) = list.next_element()? {
            ends.push(end);
        }
        Ok(NodeSelector::Several(ends))
    }
}

/// The endpoints of a rule that applies in both directions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum EndpointPair {
    Ends(Located<NodeSelector>, Located<NodeSelector>),
    /// Two randomly chosen nodes.
    Random,
}

#[cfg(feature = "schema")]
longhaul_core::written_as!(EndpointPair: String, [NodeSelector; 2]);

impl<'de> Deserialize<'de> for EndpointPair {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(EndpointPairVisitor)
    }
}

struct EndpointPairVisitor;

impl<'de> Visitor<'de> for EndpointPairVisitor {
    type Value = EndpointPair;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("two endpoints, as in [a, b] or [a, [b, c]]")
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<EndpointPair, E> {
        if text == "random" {
            return Ok(EndpointPair::Random);
        }
        Err(E::invalid_value(Unexpected::Str(text), &self))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<EndpointPair, A::Error> {
        let ends = (list.next_element()?, list.next_element()?);
        match (ends, list.next_element::<IgnoredAny>()?) {
            ((Some(first), Some(second)), None) => Ok(EndpointPair::Ends(first, second)),
            _ => Err(serde::de::Error::custom(
                "expected two endpoints, as in [a, b] or [a, [b, c]]",
            )),
        }
    }
}

/// A jitter distribution, given by name or by file.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(untagged))]
#[cfg_attr(feature = "schema", schemars(extend("words" = Distribution::ALL.map(|it| it.to_string()))))]
pub(super) enum DistributionSpec {
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    Named(Distribution),
    #[cfg_attr(feature = "schema", schemars(with = "DistributionFields"))]
    File(DistributionFile),
}

/// A file of quantiles, or of samples.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum DistributionFile {
    /// Quantiles in the format of `tc`'s `.dist` files.
    Table(PathBuf),
    Samples(PathBuf),
}

/// The YAML map form of a jitter distribution ([`DistributionSpec`]); exactly one field must be
/// set.
#[derive(Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct DistributionFields {
    /// File of quantiles in the format of `tc`'s `.dist` files.
    table: Option<PathBuf>,
    /// File of measured delays.
    samples: Option<PathBuf>,
}

impl<'de> Deserialize<'de> for DistributionSpec {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(DistributionVisitor)
    }
}

struct DistributionVisitor;

impl<'de> Visitor<'de> for DistributionVisitor {
    type Value = DistributionSpec;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("uniform, normal, pareto or paretonormal, or a file as {table: FILE} or {samples: FILE}")
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<DistributionSpec, E> {
        text.parse().map(DistributionSpec::Named).map_err(E::custom)
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<DistributionSpec, A::Error> {
        let fields = DistributionFields::deserialize(MapAccessDeserializer::new(map))?;
        match (fields.table, fields.samples) {
            (Some(table), None) => Ok(DistributionSpec::File(DistributionFile::Table(table))),
            (None, Some(samples)) => Ok(DistributionSpec::File(DistributionFile::Samples(samples))),
            _ => Err(serde::de::Error::custom(
                "write either {table: FILE} or {samples: FILE}",
            )),
        }
    }
}

/// The offsets of flows: a width, a list of quantiles, or a file of measured delays.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum FlowSpread {
    Offsets(FlowDelaySpread),
    Samples(PathBuf),
}

#[cfg(feature = "schema")]
longhaul_core::written_as!(FlowSpread: String, Vec<String>, SpreadFields);

#[derive(Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct SpreadFields {
    /// File of measured delays.
    samples: PathBuf,
}

impl<'de> Deserialize<'de> for FlowSpread {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(FlowSpreadVisitor)
    }
}

struct FlowSpreadVisitor;

impl<'de> Visitor<'de> for FlowSpreadVisitor {
    type Value = FlowSpread;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a duration such as 3ms, a list of offsets, or {samples: FILE}")
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<FlowSpread, E> {
        text.parse().map(FlowSpread::Offsets).map_err(E::custom)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<FlowSpread, A::Error> {
        let mut offsets: Vec<String> = Vec::new();
        while let Some(offset) = list.next_element()? {
            offsets.push(offset);
        }
        self.visit_str(&format!("[{}]", offsets.join(",")))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<FlowSpread, A::Error> {
        let fields = SpreadFields::deserialize(MapAccessDeserializer::new(map))?;
        Ok(FlowSpread::Samples(fields.samples))
    }
}

/// A rate, or `none` for no limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RateOrNone(pub Option<Rate>);

#[cfg(feature = "schema")]
longhaul_core::written_as!(RateOrNone: String);

impl<'de> Deserialize<'de> for RateOrNone {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}

impl FromStr for RateOrNone {
    type Err = UnitError;

    fn from_str(text: &str) -> Result<Self, UnitError> {
        match text {
            "none" => Ok(Self(None)),
            rate => rate.parse().map(|rate| Self(Some(rate))),
        }
    }
}

/// Loss by the Gilbert–Elliott model.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct GilbertElliottSpec {
    /// Probability per packet of entering the bad state (p).
    to_bad: FromStrValue<Probability>,
    /// Probability per packet of leaving the bad state (r).
    to_good: FromStrValue<Probability>,
    /// Loss in the bad state.
    bad_loss: FromStrValue<Probability>,
    /// Loss in the good state. Default: 0%.
    #[serde(default = "never")]
    good_loss: FromStrValue<Probability>,
}

impl GilbertElliottSpec {
    pub(super) fn model(self) -> GilbertElliott {
        GilbertElliott {
            to_bad: self.to_bad.0,
            to_good: self.to_good.0,
            bad_loss: self.bad_loss.0,
            good_loss: self.good_loss.0,
        }
    }
}

/// Loss by the four-state model, with netem's parameter names and `tc`'s defaults.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct FourStateSpec {
    /// Probability that a burst of losses begins.
    p13: FromStrValue<Probability>,
    /// Probability that a burst ends. Default: 100% minus `p13`.
    #[serde(skip_serializing_if = "Option::is_none")]
    p31: Option<FromStrValue<Probability>>,
    /// Probability of a good packet after a lost one within a burst. Default: 0%.
    #[serde(default = "never")]
    p32: FromStrValue<Probability>,
    /// Probability of a lost packet after a good one within a burst. Default: 100%.
    #[serde(default = "always")]
    p23: FromStrValue<Probability>,
    /// Probability of a single loss outside a burst. Default: 0%.
    #[serde(default = "never")]
    p14: FromStrValue<Probability>,
}

impl FourStateSpec {
    pub(super) fn model(self) -> FourStateLoss {
        FourStateLoss {
            p13: self.p13.0,
            p31: self.p31.map_or(self.p13.0.complement(), |p31| p31.0),
            p32: self.p32.0,
            p23: self.p23.0,
            p14: self.p14.0,
        }
    }
}

fn never() -> FromStrValue<Probability> {
    FromStrValue(Probability::ZERO)
}

fn always() -> FromStrValue<Probability> {
    FromStrValue(Probability::ONE)
}
