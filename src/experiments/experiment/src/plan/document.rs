//! Serde types for a plan as written, with source locations and unresolved names.

use std::fmt;
use std::path::PathBuf;

use serde::de::value::MapAccessDeserializer;
use serde::de::{MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use super::claim_document::ClaimDocument;
use super::value_conversion::plain_text;
use longhaul_core::units::{Delay, Probability, Rtt, Span};
use longhaul_core::yaml::{FromStrValue, Located, OrderedMap, YamlLocation};
#[cfg(feature = "schema")]
use longhaul_network::intended::AccessProfile;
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
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schema", schemars(extend("required" = REQUIRED)))]
pub(crate) struct PlanDocument {
    /// Version of the format: `longhaul/v1`.
    #[serde(default, deserialize_with = "present")]
    pub(crate) api_version: Option<Located<String>>,
    /// Name of the experiment.
    #[serde(default, deserialize_with = "present")]
    pub(crate) name: Option<Located<String>>,
    /// Question that the report answers.
    #[serde(default, deserialize_with = "present")]
    pub(crate) question: Option<String>,
    /// Testbed of the trials: `simulation`, `lab`, `virtual`, `hosts` or `kubernetes`.
    #[serde(default, deserialize_with = "present")]
    #[cfg_attr(feature = "schema", schemars(extend("words" = testbed_names())))]
    pub(crate) testbed: Option<Located<String>>,
    /// Seed of the repetitions' random draws. Default: 1.
    pub(crate) seed: Option<Located<u64>>,
    /// Number of trials of each strategy on each topology.
    pub(crate) repetitions: Option<Located<u32>>,
    /// The only trial that runs, unless the command line selects others.
    pub(crate) trial: Option<Located<String>>,
    /// False if all repetitions get the same random nodes.
    pub(crate) redraw: Option<Located<bool>>,
    /// Plan seconds per testbed second, for testbeds that have their own clock.
    pub(crate) time_scale: Option<Located<f64>>,
    /// TCP settings of all topologies, which override those of their impairment files.
    pub(crate) tcp: Option<Located<TcpSettings>>,
    /// Backend that delays packets: `auto`, `netem` or `userspace`. Default: `auto`.
    #[cfg_attr(feature = "schema", schemars(with = "Option<BackendChoice>"))]
    pub(super) backend: Option<Located<FromStrValue<BackendChoice>>>,
    /// Options of virtual time.
    #[serde(rename = "virtual")]
    pub(super) kernel: Option<Located<VirtualTimeDocument>>,
    /// Networks on which every strategy runs.
    #[serde(default, deserialize_with = "present")]
    pub(crate) topologies: Option<Located<Vec<TopologyDocument>>>,
    /// Policies or settings to compare.
    #[serde(default, deserialize_with = "present")]
    pub(crate) strategies: Option<Located<Vec<Located<StrategyDocument>>>>,
    /// Values to vary. Every combination runs, besides the plan as written.
    #[serde(default)]
    pub(crate) sweep: Vec<SweepAxisDocument>,
    /// Maximum deviation of the lab's metrics from those of a simulation.
    pub(crate) cross_check: Option<Located<OrderedMap<Located<String>>>>,
    /// Claims that this run tests.
    #[serde(default)]
    pub(crate) claims: Vec<Located<ClaimDocument>>,
    /// Further figures for the report.
    #[serde(default)]
    pub(crate) figures: Vec<FigureDocument>,
    /// Name of the figure that the report shows beside its answer.
    pub(crate) main_figure: Option<String>,
}

#[cfg(feature = "schema")]
longhaul_core::written_as!(super::ScenarioInput<'_>: PlanDocument);

#[cfg(feature = "schema")]
type ProfileForms = longhaul_core::schema::Either<AccessProfile, OrderedMap<AccessProfile>>;

#[cfg(feature = "schema")]
fn testbed_names() -> Vec<&'static str> {
    let testbeds = super::TestbedKind::ALL.iter();
    testbeds.map(|testbed| testbed.labels().name).collect()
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
}

impl PlanDocument {
    pub(crate) fn seed(&self) -> u64 {
        self.seed.as_ref().map_or(1, |at| at.value)
    }

    pub(crate) fn redraws(&self) -> bool {
        self.redraw.as_ref().is_none_or(|at| at.value)
    }

    pub(crate) fn apply(&mut self, overrides: PlanValueOverrides) {
        let location = YamlLocation::File;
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
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct TopologyDocument {
    /// Name of the topology in claims and reports.
    pub(super) name: Option<Located<String>>,
    /// Path of a delay matrix file, relative to the plan.
    pub(super) matrix: Option<Located<PathBuf>>,
    /// Path of a file that lists cities, relative to the plan.
    pub(super) cities: Option<Located<PathBuf>>,
    /// Generates random delays.
    pub(super) random: Option<Located<RandomMatrixDocument>>,
    /// Generates regions along a line.
    pub(super) regions: Option<Located<RegionsMatrixDocument>>,
    /// Generates the same delay between all nodes.
    pub(super) uniform: Option<Located<UniformMatrixDocument>>,
    /// Path of an impairment file, relative to the plan.
    pub(super) impairments: Option<Located<PathBuf>>,
    /// Standard deviation of the noise on the round trips between cities.
    pub(super) noise: Option<Located<FromStrValue<Rtt>>>,
    /// Seed of the topology's random delays or noise.
    pub(super) seed: Option<Located<u64>>,
    /// Number of closely connected copies that replace each node of the matrix.
    pub(super) each: Option<Located<usize>>,
    /// Factor for every delay.
    pub(super) scale: Option<Located<f64>>,
    /// Time that is added to every delay, such as 1ms.
    pub(super) add: Option<Located<FromStrValue<Delay>>>,
    /// Variation of every delay, such as 1ms.
    pub(super) jitter: Option<Located<FromStrValue<Span>>>,
    /// Distribution of the jitter: `uniform`, `normal`, `pareto` or `paretonormal`.
    #[cfg_attr(feature = "schema", schemars(extend("words" = Distribution::ALL.map(|it| it.to_string()))))]
    pub(super) distribution: Option<Located<FromStrValue<Distribution>>>,
    /// Chance that a packet gets the delay of the previous one.
    pub(super) jitter_correlation: Option<Located<FromStrValue<Probability>>>,
    /// Share of packets that every path loses, such as 0.5%.
    pub(super) loss: Option<Located<FromStrValue<Probability>>>,
    /// Correlation of each loss decision with the previous one.
    pub(super) loss_correlation: Option<Located<FromStrValue<Probability>>>,
    /// Mean number of packets that are lost in a row.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub(super) burst_length: Option<Located<serde_json::Value>>,
    /// Applies all impairments to single packets (true) or to whole segments (false).
    #[cfg_attr(feature = "schema", schemars(with = "Option<bool>"))]
    pub(super) per_packet: Option<Located<serde_json::Value>>,
    /// Bandwidth of every path, such as 50mbit.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub(super) rate: Option<Located<serde_json::Value>>,
    /// Size or discipline of the queue for `rate`, such as 100ms.
    #[cfg_attr(
        feature = "schema",
        schemars(with = "Option<longhaul_shaping::QueueDocument>")
    )]
    pub(super) queue: Option<Located<serde_json::Value>>,
    /// The access profile of all nodes, or a map from nodes to their profiles.
    #[cfg_attr(feature = "schema", schemars(with = "Option<ProfileForms>"))]
    pub(super) profile: Option<Located<serde_json::Value>>,
    /// TCP settings, which override those of the plan.
    pub(crate) tcp: Option<Located<TcpSettings>>,
    /// Overrides for values in the impairment file, keyed by their path in that file.
    pub(super) set: Option<Located<OrderedMap<serde_json::Value>>>,
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct RandomMatrixDocument {
    /// Number of nodes.
    pub(super) nodes: usize,
    /// Base delay of every path, such as 5ms.
    pub(super) base: FromStrValue<Delay>,
    /// Scale of the random delay that is added to `base`, such as 20ms.
    pub(super) addition: FromStrValue<Delay>,
}

/// Parameters of the generator that places regions along a line.
#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct RegionsMatrixDocument {
    /// Number of regions.
    pub(super) regions: usize,
    /// Number of nodes in each region.
    pub(super) nodes: usize,
}

/// A generated topology with the same delay between all nodes.
#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct UniformMatrixDocument {
    /// Number of nodes.
    pub(super) nodes: usize,
    /// One-way delay, such as 20ms.
    pub(super) delay: Option<FromStrValue<Delay>>,
    /// Round-trip time, instead of `delay`.
    pub(super) rtt: Option<FromStrValue<Rtt>>,
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct StrategyDocument {
    /// Name in claims and reports. Default: the name of the policy.
    pub(crate) name: Option<Located<String>>,
    /// Built-in policy, as listed by `longhaul policies`.
    pub(crate) policy: Option<Located<String>>,
    /// Command line of an external program that replaces a built-in policy.
    pub(crate) program: Option<Located<Vec<String>>>,
    /// Parameters of the policy, or values for the placeholders of commands.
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
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TimelineEntryDocument<E> {
    /// Time of a single event, such as 20s.
    pub at: Option<FromStrValue<Span>>,
    /// Period of an event that repeats.
    pub every: Option<Located<FromStrValue<Span>>>,
    /// Time of the first occurrence of a periodic event.
    pub from: Option<Located<FromStrValue<Span>>>,
    /// Time at which a periodic event stops repeating.
    pub until: Option<Located<FromStrValue<Span>>>,
    /// Time after which a link change or a fault ends.
    #[serde(rename = "for")]
    pub lasts: Option<Located<FromStrValue<Span>>>,
    /// Name of the event in figures, such as `heavy delays`.
    pub label: Option<Located<String>>,
    /// Action of the event.
    #[serde(rename = "do")]
    pub event: Located<E>,
}

/// A sweep axis: a plan field and the values that it takes.
#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct SweepAxisDocument {
    /// Dot-separated path of the varied value, made of field names and list indices.
    pub(crate) vary: Located<String>,
    /// List of values, or a map that names each value.
    pub(crate) over: Located<SweepValuesDocument>,
    /// Name of the axis in claims and figures.
    pub(crate) label: Option<String>,
}

/// The named values of a sweep axis: either a list, in which each value is its own name, or a map
/// from names to values.
#[derive(Debug)]
pub(crate) struct SweepValuesDocument(pub(crate) Vec<(String, serde_json::Value)>);

#[cfg(feature = "schema")]
longhaul_core::written_as!(SweepValuesDocument: Vec<serde_json::Value>, OrderedMap<serde_json::Value>);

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

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct FigureDocument {
    /// Name of the figure's file.
    pub(super) name: Option<Located<String>>,
    /// Dimension of the horizontal axis, such as `topology` or a label of the sweep.
    pub(super) x: Located<String>,
    /// Metric of the vertical axis.
    pub(super) y: Located<String>,
    /// Dimensions that tell lines apart, the first by colour.
    pub(super) series: Option<Located<FigureDimensions>>,
    /// Dimension with a panel for each value.
    pub(super) panels: Option<Located<String>>,
    /// Draws only these values, such as `{strategy: [mine]}`.
    #[serde(default)]
    pub(super) at: OrderedMap<serde_json::Value>,
    /// Scale of the horizontal axis: `linear` or `log`.
    pub(super) x_scale: Option<AxisScaleDocument>,
    /// Scale of the vertical axis: `linear` or `log`.
    pub(super) y_scale: Option<AxisScaleDocument>,
    /// Limits of the vertical axis, such as `[90%, 100%]`.
    pub(super) y_range: Option<Located<RawBounds>>,
    /// Draws the 95 % intervals of verdicts instead of the trials.
    #[serde(default)]
    pub(super) intervals: bool,
    /// Label of the horizontal axis.
    pub(super) x_label: Option<String>,
    /// Label of the vertical axis.
    pub(super) y_label: Option<String>,
    /// Title of the figure.
    pub(super) title: Option<String>,
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(untagged, expecting = "expected a name, or a list of names")]
pub(super) enum FigureDimensions {
    One(String),
    Many(Vec<String>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) enum AxisScaleDocument {
    Linear,
    Log,
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct VirtualTimeDocument {
    /// MiB for all programs and the files that they write. Default: 2048.
    pub(super) memory: Option<Located<u32>>,
    /// Time that a thread sleeps in each system call, such as 5us.
    pub(super) syscall_cost: Option<Located<FromStrValue<Span>>>,
    /// Time that a thread sleeps in `fsync` and in synchronous writes, such as 2ms.
    pub(super) fsync_cost: Option<Located<FromStrValue<Span>>>,
    /// Further environment variables.
    #[serde(default)]
    pub(super) env: OrderedMap<Located<String>>,
}
