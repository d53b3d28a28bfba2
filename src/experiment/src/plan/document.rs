//! Serde types for a plan as written, with source locations and unresolved names.

use std::fmt;
use std::path::PathBuf;

use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use super::node_draws::DrawDefault;
use super::value_conversion::plain_text;
use longhaul_core::sanitize::excerpt;
use longhaul_core::units::{Delay, Probability, Rtt, Span};
use longhaul_core::yaml::{FromStrValue, Located, OrderedMap, YamlLocation};
use longhaul_network::intended::TcpSettings;
use longhaul_shaping::{BackendChoice, Distribution};

/// A plan's top-level fields, in the order in which error messages list them. The sections of the
/// experiment kinds are listed before [`TIMELINE`].
pub(super) const FIELDS: [&str; 21] = [
    "apiVersion",
    "name",
    "question",
    "testbed",
    "seed",
    "repetitions",
    "trial",
    "redraw",
    "timeScale",
    "tcp",
    "backend",
    "virtual",
    "topologies",
    "strategies",
    TIMELINE,
    FAULTS,
    "sweep",
    "crossCheck",
    "claims",
    "figures",
    "mainFigure",
];
/// Name of the field that holds the events, which each experiment kind parses itself.
pub(crate) const TIMELINE: &str = "timeline";

/// Name of the field for faults that each trial draws, which its experiment kind parses.
pub(crate) const FAULTS: &str = "faults";

/// Fields that every plan has.
pub(super) const REQUIRED: [&str; 5] =
    ["apiVersion", "name", "testbed", "topologies", "strategies"];

/// The kind-independent fields of a plan.
///
/// Unknown and missing fields are checked beforehand. An invalid field is left out, so that the
/// others can still be validated.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PlanDocument {
    #[serde(default, deserialize_with = "present")]
    pub(crate) api_version: Option<Located<String>>,
    #[serde(default, deserialize_with = "present")]
    pub(crate) name: Option<Located<String>>,
    #[serde(default, deserialize_with = "present")]
    pub(crate) question: Option<String>,
    #[serde(default, deserialize_with = "present")]
    pub(crate) testbed: Option<Located<String>>,
    pub(crate) seed: Option<Located<u64>>,
    pub(crate) repetitions: Option<Located<u32>>,
    /// The only trial that runs, unless the command line selects others.
    pub(crate) trial: Option<Located<String>>,
    /// False if all repetitions get the same random nodes.
    pub(crate) redraw: Option<Located<bool>>,
    #[serde(skip)]
    pub(crate) draws: DrawDefault,
    /// Plan seconds per testbed second, for testbeds that have their own clock.
    pub(crate) time_scale: Option<Located<f64>>,
    /// TCP settings of all topologies, which override those of their impairment files.
    pub(crate) tcp: Option<Located<TcpSettings>>,
    pub(super) backend: Option<Located<FromStrValue<BackendChoice>>>,
    #[serde(rename = "virtual")]
    pub(super) kernel: Option<Located<VirtualTimeDocument>>,
    #[serde(default, deserialize_with = "present")]
    pub(crate) topologies: Option<Located<Vec<TopologyDocument>>>,
    #[serde(default, deserialize_with = "present")]
    pub(crate) strategies: Option<Located<Vec<Located<StrategyDocument>>>>,
    #[serde(default)]
    pub(crate) sweep: Vec<SweepAxisDocument>,
    /// Maximum deviation of the lab's metrics from those of a simulation.
    pub(crate) cross_check: Option<Located<OrderedMap<Located<String>>>>,
    /// Claims that this run tests.
    #[serde(default)]
    pub(crate) claims: Vec<Located<ClaimDocument>>,
    #[serde(default)]
    pub(crate) figures: Vec<FigureDocument>,
    /// Name of the figure that the report shows beside its answer.
    pub(crate) main_figure: Option<String>,
}

/// Deserializes a field that may be absent but not null.
fn present<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    deserializer: D,
) -> Result<Option<T>, D::Error> {
    T::deserialize(deserializer).map(Some)
}

/// Values that a run overrides without rewriting the plan's text.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct PlanValueOverrides {
    pub(crate) seed: Option<u64>,
    pub(crate) repetitions: Option<u32>,
    pub(crate) redraw: Option<bool>,
    pub(crate) draws: DrawDefault,
}

impl PlanDocument {
    pub(crate) fn seed(&self) -> u64 {
        self.seed.as_ref().map_or(1, |at| at.value)
    }

    pub(crate) fn redraws(&self) -> bool {
        let default = self.draws != DrawDefault::Once;
        self.redraw.as_ref().map_or(default, |at| at.value)
    }

    /// Returns `true` if nodes are drawn as up to 0.4.0, where `redraw: true` affected only links,
    /// and existed only in virtual time.
    pub(crate) fn has_released_draws(&self) -> bool {
        let is_virtual = self
            .testbed
            .as_ref()
            .is_some_and(|at| at.value == "virtual");
        self.draws == DrawDefault::Once && (is_virtual || !self.redraws())
    }

    pub(crate) fn apply(&mut self, overrides: PlanValueOverrides) {
        let location = YamlLocation::File;
        self.draws = overrides.draws;
        if let Some(value) = overrides.redraw {
            self.redraw = Some(Located {
                value,
                spot: location,
            });
        }
        if let Some(value) = overrides.seed {
            self.seed = Some(Located {
                value,
                spot: location,
            });
        }
        if let Some(value) = overrides.repetitions {
            self.repetitions = Some(Located {
                value,
                spot: location,
            });
        }
    }
}

/// A topology as written in a plan: one source of delays, and options that modify them.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct TopologyDocument {
    pub(super) name: Option<Located<String>>,
    /// Path of a delay matrix file, relative to the plan.
    pub(super) matrix: Option<Located<PathBuf>>,
    /// Path of a file that lists cities, relative to the plan.
    pub(super) cities: Option<Located<PathBuf>>,
    pub(super) random: Option<Located<RandomMatrixDocument>>,
    pub(super) regions: Option<Located<RegionsMatrixDocument>>,
    pub(super) uniform: Option<Located<UniformMatrixDocument>>,
    /// Path of an impairment file, relative to the plan.
    pub(super) impairments: Option<Located<PathBuf>>,
    /// Standard deviation of the noise on the round trips between cities.
    pub(super) noise: Option<Located<FromStrValue<Rtt>>>,
    pub(super) seed: Option<Located<u64>>,
    /// Number of closely connected copies that replace each node of the matrix.
    pub(super) each: Option<Located<usize>>,
    pub(super) scale: Option<Located<f64>>,
    pub(super) add: Option<Located<FromStrValue<Delay>>>,
    pub(super) jitter: Option<Located<FromStrValue<Span>>>,
    pub(super) distribution: Option<Located<FromStrValue<Distribution>>>,
    pub(super) jitter_correlation: Option<Located<FromStrValue<Probability>>>,
    pub(super) loss: Option<Located<FromStrValue<Probability>>>,
    pub(super) loss_correlation: Option<Located<FromStrValue<Probability>>>,
    pub(super) burst_length: Option<Located<serde_json::Value>>,
    pub(super) per_packet: Option<Located<serde_json::Value>>,
    pub(super) rate: Option<Located<serde_json::Value>>,
    pub(super) queue: Option<Located<serde_json::Value>>,
    /// The access profile of all nodes, or a map from nodes to their profiles.
    pub(super) profile: Option<Located<serde_json::Value>>,
    /// TCP settings, which override those of the plan.
    pub(crate) tcp: Option<Located<TcpSettings>>,
    /// Overrides for values in the impairment file, keyed by their path in that file.
    pub(super) set: Option<Located<OrderedMap<serde_json::Value>>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RandomMatrixDocument {
    pub(super) nodes: usize,
    pub(super) base: FromStrValue<Delay>,
    pub(super) addition: FromStrValue<Delay>,
}

/// Parameters of the generator that places regions along a line.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RegionsMatrixDocument {
    pub(super) regions: usize,
    pub(super) nodes: usize,
}

/// A generated topology with the same delay between all nodes.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct UniformMatrixDocument {
    pub(super) nodes: usize,
    pub(super) delay: Option<FromStrValue<Delay>>,
    pub(super) rtt: Option<FromStrValue<Rtt>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct StrategyDocument {
    pub(crate) name: Option<Located<String>>,
    pub(crate) policy: Option<Located<String>>,
    /// Command line of an external program that replaces a built-in policy.
    pub(crate) program: Option<Located<Vec<String>>>,
    #[serde(default)]
    pub(crate) parameters: OrderedMap<Located<String>>,
}

impl StrategyDocument {
    /// Returns the strategy's display name, which defaults to the name of its policy.
    pub(crate) fn name(&self) -> Option<&str> {
        let name = self.name.as_ref().or(self.policy.as_ref());
        name.map(|at| at.value.as_str())
    }
}

/// A timeline entry: a one-time or periodic event.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TimelineEntryDocument<E> {
    pub at: Option<FromStrValue<Span>>,
    pub every: Option<Located<FromStrValue<Span>>>,
    /// Time of the first occurrence of a periodic event.
    pub from: Option<Located<FromStrValue<Span>>>,
    pub until: Option<Located<FromStrValue<Span>>>,
    /// Duration of a temporary link change.
    #[serde(rename = "for")]
    pub lasts: Option<Located<FromStrValue<Span>>>,
    #[serde(rename = "do")]
    pub event: Located<E>,
}

/// A sweep axis: a plan field and the values that it takes.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SweepAxisDocument {
    /// Dot-separated path of the varied value, made of field names and list indices.
    pub(crate) vary: Located<String>,
    pub(crate) over: Located<SweepValuesDocument>,
    pub(crate) label: Option<String>,
}

/// The named values of a sweep axis: either a list, in which each value is its own name, or a map
/// from names to values.
#[derive(Debug)]
pub(crate) struct SweepValuesDocument(pub(crate) Vec<(String, serde_json::Value)>);

impl<'de> Deserialize<'de> for SweepValuesDocument {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(SweepValuesVisitor)
    }
}

struct SweepValuesVisitor;

impl<'de> Visitor<'de> for SweepValuesVisitor {
    type Value = SweepValuesDocument;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of values, or a map from names to values")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<SweepValuesDocument, A::Error> {
        let mut values = Vec::new();
        while let Some(value) = list.next_element()? {
            values.push((plain_text(&value), value));
        }
        Ok(SweepValuesDocument(values))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<SweepValuesDocument, A::Error> {
        let named = OrderedMap::deserialize(MapAccessDeserializer::new(map))?;
        let values = named.0.into_iter().map(|(name, value)| (name.value, value));
        Ok(SweepValuesDocument(values.collect()))
    }
}

/// A lower and an upper bound as written in the plan, such as `0.9`, `90%` or `170ms`.
pub(super) type RawBounds = (String, String);

/// A claim: its statement and the expected result.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct ClaimDocument {
    /// Short identifier of the claim, such as a figure number in the publication.
    pub(super) id: Option<Located<String>>,
    pub(super) source: Option<ClaimSourceDocument>,
    pub(super) says: String,
    /// How this experiment differs from the published one.
    pub(super) deviation: Option<String>,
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
    pub(super) exceeded: Option<Located<super::FavourableBoundSide>>,
    pub(super) assume: Option<longhaul_report::statistics::DistributionAssumption>,
    #[serde(default)]
    pub(super) ours: Vec<String>,
    pub(super) at_least: Option<Located<String>>,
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
    /// The sweep points at which the claim is judged, instead of the plan as written.
    pub(super) at: Option<Located<PointSelectionDocument>>,
    /// The reason why the claim cannot be tested here.
    pub(super) not_testable: Option<String>,
}

/// The publication that makes a claim.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ClaimSourceDocument {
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
#[serde(deny_unknown_fields)]
pub(super) struct CurveCrossingDocument {
    pub(super) metric: Located<String>,
    pub(super) of: Located<String>,
    pub(super) with: Located<String>,
    pub(super) over: Located<String>,
    pub(super) between: Located<RawBounds>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct FigureDocument {
    pub(super) name: Option<Located<String>>,
    pub(super) x: Located<String>,
    pub(super) y: Located<String>,
    pub(super) series: Option<Located<FigureDimensions>>,
    pub(super) panels: Option<Located<String>>,
    #[serde(default)]
    pub(super) at: OrderedMap<serde_json::Value>,
    pub(super) x_scale: Option<AxisScaleDocument>,
    pub(super) y_scale: Option<AxisScaleDocument>,
    pub(super) y_range: Option<Located<RawBounds>>,
    #[serde(default)]
    pub(super) intervals: bool,
    pub(super) x_label: Option<String>,
    pub(super) y_label: Option<String>,
    pub(super) title: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(untagged, expecting = "expected a name, or a list of names")]
pub(super) enum FigureDimensions {
    One(String),
    Many(Vec<String>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum AxisScaleDocument {
    Linear,
    Log,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct VirtualTimeDocument {
    pub(super) memory: Option<Located<u32>>,
    pub(super) syscall_cost: Option<Located<FromStrValue<Span>>>,
    pub(super) fsync_cost: Option<Located<FromStrValue<Span>>>,
    #[serde(default)]
    pub(super) env: OrderedMap<Located<String>>,
}
