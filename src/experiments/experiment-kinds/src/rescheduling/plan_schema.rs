//! Serde types for the `rescheduling:` section and its events.

use std::fmt;
use std::path::PathBuf;

use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

#[cfg(feature = "schema")]
use super::build_scenario::{STARTS, TRAFFIC_UNITS};
use super::load_test::LoadTestDocument;
#[cfg(feature = "schema")]
use super::service_layout::ROUTINGS;
use crate::node_capacities::NodesDocument;
#[cfg(feature = "schema")]
use crate::shared_plan_fields::ARRIVALS;
use crate::shared_plan_fields::{LoadStageDocument, ServiceTimeDocument};
use longhaul_core::units::{Probability, Rtt, Span};
use longhaul_core::yaml::{FromStrValue, Located, OrderedMap, YamlLocation};
use longhaul_dataplane::workload::RequestRate;
use longhaul_experiment::plan::{DocumentTree, TimelineEntryDocument};
use longhaul_network::intended::PathRule;

#[cfg(feature = "schema")]
type SectionForms =
    longhaul_core::schema::Either<ReschedulingDocument, super::cluster::ClusterSectionDocument>;

#[derive(Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub(super) struct PlanSections {
    /// Experiment in which services move while delays change.
    #[cfg_attr(feature = "schema", schemars(with = "SectionForms"))]
    pub(super) rescheduling: Located<ReschedulingDocument>,
    /// Events of each trial.
    #[serde(default)]
    pub(super) timeline: Vec<Located<TimelineEntryDocument<EventDocument>>>,
}

#[cfg(feature = "schema")]
longhaul_core::written_as!(super::ReschedulingScenario: PlanSections);

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct ReschedulingDocument {
    /// Service graph, inline or as the path of a file, or the path of a file with traces.
    pub(super) application: Located<ApplicationDocument>,
    /// Capacities of the nodes, or the path of a file that lists them.
    pub(super) nodes: Located<NodesDocument>,
    /// Services that must not move, as a list or with their nodes, such as `{shop: n1}`.
    #[serde(default)]
    pub(super) pinned: PinnedServices,
    /// Settings of single services, by name.
    #[serde(default)]
    pub(super) services: OrderedMap<ServiceSettingsDocument>,
    /// Node of the clients, or several nodes with their weights, such as `{n1: 3, n2: 1}`.
    pub(super) clients: Option<Located<ClientsDocument>>,
    /// Replica that receives a call: `round-robin` or `nearest`. Default: `round-robin`.
    #[cfg_attr(feature = "schema", schemars(extend("words" = ROUTINGS.map(|it| it.0))))]
    pub(super) routing: Option<Located<String>>,
    /// Initial placement: `kubernetes`, `spread` or `random`. Default: `kubernetes`.
    #[cfg_attr(feature = "schema", schemars(extend("words" = STARTS.map(|it| it.0))))]
    pub(super) start: Option<Located<String>>,
    /// Duration of a trial, such as 60s.
    pub(super) duration: Located<FromStrValue<Span>>,
    /// Initial period that is excluded from the results.
    pub(super) warm_up: Option<Located<FromStrValue<Span>>>,
    /// Requests that the clients send.
    pub(super) load: Located<LoadDocument>,
    /// Steps of load that measure the throughput after `duration`.
    pub(super) load_test: Option<Located<LoadTestDocument>>,
    /// Speed of all services. Optional if every call of the application has a `time`.
    pub(super) service: Option<ServiceDocument>,
    /// Share of the times of the application's calls that is computing. Default: 0%.
    pub(super) cpu_share: Option<Located<FromStrValue<Probability>>>,
    /// Time until a client gives up on a request.
    pub(super) timeout: Option<FromStrValue<Span>>,
    /// Round-trip time within a node.
    pub(super) local_rtt: Option<FromStrValue<Rtt>>,
    /// Time until a new instance answers.
    pub(super) start_time: Option<FromStrValue<Span>>,
    /// Conditions under which the policy runs.
    pub(super) trigger: TriggerDocument,
    /// Measure of the traffic that policies see: `bytes` or `calls`.
    #[cfg_attr(feature = "schema", schemars(extend("words" = TRAFFIC_UNITS.map(|it| it.0))))]
    pub(super) traffic: Option<Located<String>>,
}

/// The settings of one service.
#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct ServiceSettingsDocument {
    /// Number of instances.
    pub(super) replicas: Option<Located<usize>>,
    /// Processing time of a call on one core.
    pub(super) time: Option<Located<ServiceTimeDocument>>,
    /// Cores of each instance.
    pub(super) cores: Option<Located<u32>>,
    /// Share of the times of its calls that is computing.
    pub(super) cpu_share: Option<Located<FromStrValue<Probability>>>,
    /// Nodes on which the replicas start.
    pub(super) start: Option<Located<OneOrMoreNames>>,
    /// Nodes on which the service may run.
    #[serde(default)]
    pub(super) nodes: Vec<Located<String>>,
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(untagged, expecting = "expected a name, or a list of names")]
pub(super) enum OneOrMoreNames {
    One(String),
    Many(Vec<String>),
}

impl OneOrMoreNames {
    pub(super) fn names(&self, location: YamlLocation) -> impl Iterator<Item = Located<String>> {
        let names = match self {
            Self::One(name) => std::slice::from_ref(name),
            Self::Many(names) => names,
        };
        names.iter().cloned().map(move |value| Located {
            value,
            spot: location,
        })
    }
}

/// The nodes of the clients, each with its weight.
#[derive(Debug)]
pub(super) struct ClientsDocument(pub(super) Vec<(String, f64)>);

#[cfg(feature = "schema")]
longhaul_core::written_as!(ClientsDocument: String, Vec<String>, OrderedMap<f64>);

impl<'de> Deserialize<'de> for ClientsDocument {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ClientsVisitor)
    }
}

struct ClientsVisitor;

impl<'de> Visitor<'de> for ClientsVisitor {
    type Value = ClientsDocument;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a node, a list of nodes, or nodes with weights, such as {n1: 3, n2: 1}")
    }

    fn visit_str<E: Error>(self, name: &str) -> Result<ClientsDocument, E> {
        Ok(ClientsDocument(vec![(name.to_owned(), 1.0)]))
    }

    /// Nodes may have numbers as their names.
    fn visit_u64<E: Error>(self, number: u64) -> Result<ClientsDocument, E> {
        self.visit_str(&number.to_string())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<ClientsDocument, A::Error> {
        let names = Vec::<String>::deserialize(SeqAccessDeserializer::new(list))?;
        Ok(ClientsDocument(
            names.into_iter().map(|name| (name, 1.0)).collect(),
        ))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<ClientsDocument, A::Error> {
        let weights = OrderedMap::<f64>::deserialize(MapAccessDeserializer::new(map))?.0;
        let weights = weights
            .into_iter()
            .map(|(name, weight)| (name.value, weight));
        Ok(ClientsDocument(weights.collect()))
    }
}

/// Services that must not move: a list of names, or a map from names to nodes.
#[derive(Debug, Default)]
pub(super) struct PinnedServices(pub(super) Vec<(Located<String>, Option<Located<String>>)>);

#[cfg(feature = "schema")]
longhaul_core::written_as!(PinnedServices: Vec<String>, OrderedMap<Option<String>>, ());

impl<'de> Deserialize<'de> for PinnedServices {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(PinnedVisitor)
    }
}

struct PinnedVisitor;

impl<'de> Visitor<'de> for PinnedVisitor {
    type Value = PinnedServices;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of services, or a map from services to nodes, such as {shop: n1}")
    }

    fn visit_unit<E: Error>(self) -> Result<PinnedServices, E> {
        Ok(PinnedServices::default())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<PinnedServices, A::Error> {
        let names = Vec::<Located<String>>::deserialize(SeqAccessDeserializer::new(list))?;
        Ok(PinnedServices(
            names.into_iter().map(|name| (name, None)).collect(),
        ))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<PinnedServices, A::Error> {
        Ok(PinnedServices(
            OrderedMap::deserialize(MapAccessDeserializer::new(map))?.0,
        ))
    }
}

/// The application's services and request kinds, either in a file or inline in the plan.
#[derive(Debug)]
pub(super) enum ApplicationDocument {
    File(PathBuf),
    Inline(DocumentTree),
}

#[cfg(feature = "schema")]
longhaul_core::written_as!(ApplicationDocument: PathBuf, longhaul_application::ServiceGraph);

impl<'de> Deserialize<'de> for ApplicationDocument {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ApplicationVisitor)
    }
}

struct ApplicationVisitor;

impl<'de> Visitor<'de> for ApplicationVisitor {
    type Value = ApplicationDocument;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a file name, or a map with `services`, `calls` and `requests`")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<ApplicationDocument, E> {
        Ok(ApplicationDocument::File(text.into()))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<ApplicationDocument, A::Error> {
        DocumentTree::deserialize(MapAccessDeserializer::new(map)).map(ApplicationDocument::Inline)
    }
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct LoadDocument {
    /// Request rate, such as 50/s.
    pub(super) rate: Option<FromStrValue<RequestRate>>,
    /// Spacing of requests: `poisson` or `fixed`. Default: `poisson`.
    #[cfg_attr(feature = "schema", schemars(extend("words" = ARRIVALS.map(|it| it.0))))]
    pub(super) arrivals: Option<Located<String>>,
    /// Linear ramps of the rate, one after the other. The last rate stays.
    #[serde(default)]
    pub(super) stages: Vec<Located<LoadStageDocument>>,
    /// A trace file to replay instead of sending requests at `rate`.
    pub(super) trace: Option<Located<PathBuf>>,
    /// Weight of each kind of request.
    pub(super) mix: Option<Located<OrderedMap<f64>>>,
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct ServiceDocument {
    /// Processing time of a call on one core.
    pub(super) time: Located<ServiceTimeDocument>,
    /// Cores of each instance. Default: 1.
    pub(super) cores: Option<Located<u32>>,
    /// Millicores that each instance requests. Default: those in the application.
    pub(super) cpu: Option<u32>,
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct TriggerDocument {
    /// Time between checks.
    pub(super) every: Located<FromStrValue<Span>>,
    /// Mean response time above which the policy runs.
    pub(super) target: FromStrValue<Span>,
    /// Share of failed requests above which the policy runs.
    pub(super) errors: Option<FromStrValue<Probability>>,
    /// Period that each check looks back on.
    pub(super) window: Located<FromStrValue<Span>>,
    /// Minimum time before the policy runs again.
    pub(super) cool_down: Located<FromStrValue<Span>>,
    /// Share of the cost or predicted response time that a new placement must save.
    pub(super) least_gain: Option<FromStrValue<Probability>>,
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) enum EventDocument {
    /// Replaces all delays with the matrix in this file.
    Matrix(PathBuf),
    /// Makes the next new instance of this service fail.
    FailMove(String),
    /// Changes paths or a shared link, like a rule of an impairment file.
    Link(Box<PathRule>),
}
