//! Serde types for the `chains:` section and its events.

use serde::Deserialize;

use crate::shared_plan_fields::LoadStageDocument;
use longhaul_core::units::{Probability, Rate, Span};
use longhaul_core::yaml::{FromStrValue, Located};
use longhaul_dataplane::workload::RequestRate;
use longhaul_experiment::plan::TimelineEntryDocument;
use longhaul_network::intended::PathRule;

#[derive(Deserialize)]
pub(super) struct PlanSections {
    pub(super) chains: Located<ChainsDocument>,
    /// The engine validates these.
    #[serde(default)]
    pub(super) strategies: serde_json::Value,
    #[serde(default)]
    pub(super) timeline: Vec<Located<TimelineEntryDocument<EventDocument>>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) enum EventDocument {
    Link(Box<PathRule>),
    Fail(FailureDocument),
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) enum FailureDocument {
    Scheduler,
    Hosts(usize),
    Region(String),
}

/// The `chains:` section: requests that visit a sequence of services.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct ChainsDocument {
    pub(super) services: Located<usize>,
    pub(super) replicas: Located<usize>,
    pub(super) cores: Located<usize>,
    /// Maximum number of concurrent requests per host.
    pub(super) actors: Option<Located<usize>>,
    /// Service time on one core.
    pub(super) work: FromStrValue<Span>,
    /// Size in bytes of a request between services.
    pub(super) message_bytes: u32,
    /// One-way latency between hosts in the same region. Defaults to the smallest delay between two
    /// regions.
    pub(super) within_region: Option<FromStrValue<Span>>,
    pub(super) bandwidth: Option<FromStrValue<Rate>>,
    pub(super) latency_factor: Option<Located<f64>>,
    /// Fraction of the bandwidth that is available to messages.
    pub(super) bandwidth_factor: Option<FromStrValue<Probability>>,
    /// Maximum total latency of a request's route through the services.
    pub(super) within: Option<FromStrValue<Span>>,
    pub(super) load: LoadDocument,
    pub(super) duration: Located<FromStrValue<Span>>,
    /// Initial period that is excluded from the results.
    pub(super) warm_up: Option<Located<FromStrValue<Span>>>,
    pub(super) detection: Option<Located<FromStrValue<Span>>>,
    /// Carbon intensity per region, in g/kWh.
    pub(super) carbon: Option<Located<Vec<f64>>>,
    /// Power draw of a busy core, in watts.
    pub(super) core_power: Option<f64>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct LoadDocument {
    pub(super) rate: FromStrValue<RequestRate>,
    pub(super) arrivals: Option<Located<String>>,
    #[serde(default)]
    pub(super) stages: Vec<Located<LoadStageDocument>>,
}
