//! Serde types for the `balancing:` section and its events. The fields are documented on the
//! validated types that are built from these.

use std::fmt;
use std::path::PathBuf;

use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{Deserializer, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, de};

use crate::shared_plan_fields::{LoadStageDocument, ServiceTimeDocument};
use longhaul_core::units::{Probability, Rtt, Span};
use longhaul_core::yaml::{FromStrValue, Located, OneOrMany, OrderedMap};
use longhaul_dataplane::workload::RequestRate;
use longhaul_experiment::plan::TimelineEntryDocument;
use longhaul_network::intended::PathRule;

#[derive(Deserialize)]
pub(super) struct PlanSections {
    pub(super) balancing: Located<BalancingDocument>,
    #[serde(default)]
    pub(super) timeline: Vec<Located<TimelineEntryDocument<EventDocument>>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct BalancingDocument {
    pub(super) duration: Located<FromStrValue<Span>>,
    pub(super) warm_up: Option<Located<FromStrValue<Span>>>,
    pub(super) service: ServiceDocument,
    pub(super) instances: Located<InstancesDocument>,
    pub(super) clients: Located<OneOrMany<ClientsDocument>>,
    pub(super) qos: QosDocument,
    pub(super) timeout: Option<FromStrValue<Span>>,
    pub(super) local_rtt: Option<FromStrValue<Rtt>>,
    pub(super) connections: Option<Located<String>>,
    pub(super) probe_every: Option<FromStrValue<Span>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct ServiceDocument {
    pub(super) time: Located<ServiceTimeDocument>,
    pub(super) cores: Option<Located<u32>>,
    pub(super) discipline: Option<Located<String>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) enum InstancesDocument {
    KCenter(KCenterDocument),
    On(InstanceNodesDocument),
}

/// A list of node names, or a map from node names to instance settings.
#[derive(Debug)]
pub(super) enum InstanceNodesDocument {
    Names(Vec<Located<String>>),
    Instances(OrderedMap<InstanceDocument>),
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct InstanceDocument {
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
#[serde(deny_unknown_fields)]
pub(super) struct KCenterDocument {
    pub(super) count: usize,
    pub(super) first: Located<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ClientsDocument {
    /// Nodes that host these clients; all nodes by default.
    pub(super) on: Option<Located<Vec<Located<String>>>>,
    pub(super) each: Option<Located<u32>>,
    pub(super) rate: Option<FromStrValue<RequestRate>>,
    pub(super) arrivals: Option<Located<String>>,
    #[serde(default)]
    pub(super) stages: Vec<Located<LoadStageDocument>>,
    /// A file of requests to replay, as an alternative to `each` and `rate`.
    pub(super) trace: Option<Located<PathBuf>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct QosDocument {
    pub(super) within: FromStrValue<Span>,
    pub(super) at_least: FromStrValue<Probability>,
    pub(super) window: Located<FromStrValue<Span>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) enum EventDocument {
    Join(ClientGroupDocument),
    Leave(ClientGroupDocument),
    Add(String),
    Remove(String),
    Fail(String),
    Cut(String),
    Rejoin(String),
    Matrix(PathBuf),
    Link(Box<PathRule>),
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct ClientGroupDocument {
    pub(super) nodes: Option<usize>,
    #[serde(default)]
    pub(super) on: Vec<String>,
    pub(super) each: u32,
}
