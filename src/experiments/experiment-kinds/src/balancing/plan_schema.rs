//! Serde types for the `balancing:` section and its events.

use std::fmt;
use std::path::PathBuf;

use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{Deserializer, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, de};

#[cfg(feature = "schema")]
use super::build_scenario::{CONNECTIONS, DISCIPLINES};
#[cfg(feature = "schema")]
use crate::shared_plan_fields::ARRIVALS;
use crate::shared_plan_fields::{LoadStageDocument, ServiceTimeDocument};
use longhaul_core::units::{Probability, Rtt, Span};
use longhaul_core::yaml::{FromStrValue, Located, OneOrMany, OrderedMap};
use longhaul_dataplane::workload::RequestRate;
use longhaul_experiment::plan::TimelineEntryDocument;
use longhaul_network::intended::PathRule;

#[derive(Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub(super) struct PlanSections {
    /// Experiment in which balancers choose an instance for each request.
    pub(super) balancing: Located<BalancingDocument>,
    /// Events of each trial.
    #[serde(default)]
    pub(super) timeline: Vec<Located<TimelineEntryDocument<EventDocument>>>,
}

#[cfg(feature = "schema")]
longhaul_core::written_as!(super::BalancingScenario: PlanSections);

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct BalancingDocument {
    /// Duration of a trial, such as 60s.
    pub(super) duration: Located<FromStrValue<Span>>,
    /// Initial period that is excluded from the results.
    pub(super) warm_up: Option<Located<FromStrValue<Span>>>,
    /// Speed of the instances.
    pub(super) service: ServiceDocument,
    /// Placement of the instances, which are named i1, i2 and so on.
    pub(super) instances: Located<InstancesDocument>,
    /// One group of clients, or a list of groups.
    pub(super) clients: Located<OneOrMany<ClientsDocument>>,
    /// Latency target of the clients.
    pub(super) qos: QosDocument,
    /// Time until a balancer gives up on a request.
    pub(super) timeout: Option<FromStrValue<Span>>,
    /// Round-trip time within a node.
    pub(super) local_rtt: Option<FromStrValue<Rtt>>,
    /// State of connections: `ready` or `opened`. Opening one takes a round trip.
    #[cfg_attr(feature = "schema", schemars(extend("words" = CONNECTIONS.map(|it| it.0))))]
    pub(super) connections: Option<Located<String>>,
    /// Time between measurements of round trips.
    pub(super) probe_every: Option<FromStrValue<Span>>,
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct ServiceDocument {
    /// Processing time of a request on one core.
    pub(super) time: Located<ServiceTimeDocument>,
    /// Cores of each instance. Default: 1.
    pub(super) cores: Option<Located<u32>>,
    /// Use of the cores by requests: `fifo` or `sharing`.
    #[cfg_attr(feature = "schema", schemars(extend("words" = DISCIPLINES.map(|it| it.0))))]
    pub(super) discipline: Option<Located<String>>,
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) enum InstancesDocument {
    /// Keeps adding the node that is farthest from any instance.
    KCenter(KCenterDocument),
    /// List of nodes, or a map such as `{n1: {cores: 4}}`.
    On(InstanceNodesDocument),
}

/// A list of node names, or a map from node names to instance settings.
#[derive(Debug)]
pub(super) enum InstanceNodesDocument {
    Names(Vec<Located<String>>),
    Instances(OrderedMap<InstanceDocument>),
}

#[cfg(feature = "schema")]
longhaul_core::written_as!(InstanceNodesDocument: Vec<String>, OrderedMap<InstanceDocument>);

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct InstanceDocument {
    /// Cores of this instance.
    pub(super) cores: Option<Located<u32>>,
}

impl<'de> Deserialize<'de> for InstanceNodesDocument {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(InstanceNodesVisitor)
    }
}

struct InstanceNodesVisitor;

impl<'de> Visitor<'de> for InstanceNodesVisitor {
    type Value = InstanceNodesDocument;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of nodes, or a map from nodes to their cores, such as {a: {cores: 4}}")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<InstanceNodesDocument, A::Error> {
        let names = de::Deserialize::deserialize(SeqAccessDeserializer::new(list))?;
        Ok(InstanceNodesDocument::Names(names))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<InstanceNodesDocument, A::Error> {
        let instances = de::Deserialize::deserialize(MapAccessDeserializer::new(map))?;
        Ok(InstanceNodesDocument::Instances(instances))
    }
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct KCenterDocument {
    /// Number of instances.
    pub(super) count: usize,
    /// Node of the first instance, or `random`.
    pub(super) first: Located<String>,
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct ClientsDocument {
    /// Nodes that host these clients; all nodes by default.
    pub(super) on: Option<Located<Vec<Located<String>>>>,
    /// Number of clients on each node.
    pub(super) each: Option<Located<u32>>,
    /// Request rate of each client, such as 10/s.
    pub(super) rate: Option<FromStrValue<RequestRate>>,
    /// Spacing of requests: `poisson` or `fixed`. Default: `poisson`.
    #[cfg_attr(feature = "schema", schemars(extend("words" = ARRIVALS.map(|it| it.0))))]
    pub(super) arrivals: Option<Located<String>>,
    /// Linear ramps of the rate, one after the other. The last rate stays.
    #[serde(default)]
    pub(super) stages: Vec<Located<LoadStageDocument>>,
    /// A file of requests to replay, as an alternative to `each` and `rate`.
    pub(super) trace: Option<Located<PathBuf>>,
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct QosDocument {
    /// Longest acceptable response time, such as 80ms.
    pub(super) within: FromStrValue<Span>,
    /// Share of requests that must meet `within`, such as 90%.
    pub(super) at_least: FromStrValue<Probability>,
    /// Period over which that share is counted, such as 10s.
    pub(super) window: Located<FromStrValue<Span>>,
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) enum EventDocument {
    /// Adds clients.
    Join(ClientGroupDocument),
    /// Removes clients.
    Leave(ClientGroupDocument),
    /// Starts an instance on this node.
    Add(String),
    /// Drains this instance.
    Remove(String),
    /// Crashes this instance, which loses its open requests.
    Fail(String),
    /// Drops the packets of this node.
    Cut(String),
    /// Ends the `cut` of this node.
    Rejoin(String),
    /// Replaces all delays with the matrix in this file.
    Matrix(PathBuf),
    /// Changes paths or a shared link, like a rule of an impairment file.
    Link(Box<PathRule>),
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct ClientGroupDocument {
    /// Number of nodes to draw, instead of `on`.
    pub(super) nodes: Option<usize>,
    /// Nodes of the clients.
    #[serde(default)]
    pub(super) on: Vec<String>,
    /// Number of clients on each node.
    pub(super) each: u32,
}
