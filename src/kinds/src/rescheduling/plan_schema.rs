//! Serde types for the `rescheduling:` section and its events. The fields are documented on the
//! validated types that are built from these.

use std::fmt;
use std::path::PathBuf;

use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::load_test::LoadTestDocument;
use crate::node_capacities::NodesDocument;
use crate::shared_plan_fields::{LoadStageDocument, ServiceTimeDocument};
use longhaul_core::units::{Probability, Rtt, Span};
use longhaul_core::yaml::{FromStrValue, Located, OrderedMap, YamlLocation};
use longhaul_dataplane::workload::RequestRate;
use longhaul_experiment::plan::{DocumentTree, TimelineEntryDocument};
use longhaul_network::intended::PathRule;

#[derive(Deserialize)]
pub(super) struct PlanSections {
    pub(super) rescheduling: Located<ReschedulingDocument>,
    #[serde(default)]
    pub(super) timeline: Vec<Located<TimelineEntryDocument<EventDocument>>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct ReschedulingDocument {
    pub(super) application: Located<ApplicationDocument>,
    pub(super) nodes: Located<NodesDocument>,
    #[serde(default)]
    pub(super) pinned: PinnedServices,
    #[serde(default)]
    pub(super) services: OrderedMap<ServiceSettingsDocument>,
    pub(super) clients: Option<Located<String>>,
    pub(super) start: Option<Located<String>>,
    pub(super) duration: Located<FromStrValue<Span>>,
    pub(super) warm_up: Option<Located<FromStrValue<Span>>>,
    pub(super) load: Located<LoadDocument>,
    pub(super) load_test: Option<Located<LoadTestDocument>>,
    pub(super) service: ServiceDocument,
    pub(super) timeout: Option<FromStrValue<Span>>,
    pub(super) local_rtt: Option<FromStrValue<Rtt>>,
    pub(super) start_time: Option<FromStrValue<Span>>,
    pub(super) trigger: TriggerDocument,
    pub(super) traffic: Option<Located<String>>,
}

/// The settings of one service.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ServiceSettingsDocument {
    pub(super) replicas: Option<Located<usize>>,
    pub(super) time: Option<Located<ServiceTimeDocument>>,
    pub(super) cores: Option<Located<u32>>,
    pub(super) start: Option<Located<OneOrMoreNames>>,
    #[serde(default)]
    pub(super) nodes: Vec<Located<String>>,
}

#[derive(Debug, Deserialize)]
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

/// Services that must not move: a list of names, or a map from names to nodes.
#[derive(Debug, Default)]
pub(super) struct PinnedServices(pub(super) Vec<(Located<String>, Option<Located<String>>)>);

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
#[serde(deny_unknown_fields)]
pub(super) struct LoadDocument {
    pub(super) rate: Option<FromStrValue<RequestRate>>,
    pub(super) arrivals: Option<Located<String>>,
    #[serde(default)]
    pub(super) stages: Vec<Located<LoadStageDocument>>,
    /// A trace file to replay instead of sending requests at `rate`.
    pub(super) trace: Option<Located<PathBuf>>,
    pub(super) mix: Option<Located<OrderedMap<f64>>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ServiceDocument {
    pub(super) time: Located<ServiceTimeDocument>,
    pub(super) cores: Option<Located<u32>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct TriggerDocument {
    pub(super) every: Located<FromStrValue<Span>>,
    pub(super) target: FromStrValue<Span>,
    pub(super) errors: Option<FromStrValue<Probability>>,
    pub(super) window: Located<FromStrValue<Span>>,
    pub(super) cool_down: Located<FromStrValue<Span>>,
    pub(super) least_gain: Option<FromStrValue<Probability>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) enum EventDocument {
    Matrix(PathBuf),
    FailMove(String),
    Link(Box<PathRule>),
}
