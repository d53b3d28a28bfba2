//! Serde types for the `chains:` section and its events.

use serde::Deserialize;

#[cfg(feature = "schema")]
use crate::shared_plan_fields::ARRIVALS;
use crate::shared_plan_fields::LoadStageDocument;
use longhaul_core::units::{Probability, Rate, Span};
use longhaul_core::yaml::{FromStrValue, Located};
use longhaul_dataplane::workload::RequestRate;
use longhaul_experiment::plan::TimelineEntryDocument;
use longhaul_network::intended::PathRule;

#[derive(Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub(super) struct PlanSections {
    /// Experiment in which requests are routed through a sequence of services.
    pub(super) chains: Located<ChainsDocument>,
    /// The engine validates these.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(skip))]
    pub(super) strategies: serde_json::Value,
    /// Events of each trial.
    #[serde(default)]
    pub(super) timeline: Vec<Located<TimelineEntryDocument<EventDocument>>>,
}

#[cfg(feature = "schema")]
longhaul_core::written_as!(super::ChainsScenario: PlanSections);

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) enum EventDocument {
    /// Changes paths or a shared link, like a rule of an impairment file.
    Link(Box<PathRule>),
    /// Takes down the central `scheduler`, some hosts or a region.
    Fail(FailureDocument),
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) enum FailureDocument {
    Scheduler,
    /// Number of hosts that fail.
    Hosts(usize),
    /// Region whose hosts fail.
    Region(String),
}

/// The `chains:` section: requests that visit a sequence of services.
#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct ChainsDocument {
    /// Number of services that a request visits.
    pub(super) services: Located<usize>,
    /// Number of hosts of each service.
    pub(super) replicas: Located<usize>,
    /// Cores of each host.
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
    /// Bandwidth between hosts, such as 1gbit.
    pub(super) bandwidth: Option<FromStrValue<Rate>>,
    /// Factor for the latency of messages. Default: 1.
    pub(super) latency_factor: Option<Located<f64>>,
    /// Fraction of the bandwidth that is available to messages.
    pub(super) bandwidth_factor: Option<FromStrValue<Probability>>,
    /// Maximum total latency of a request's route through the services.
    pub(super) within: Option<FromStrValue<Span>>,
    /// Requests that enter the chain.
    pub(super) load: LoadDocument,
    /// Duration of a trial, such as 60s.
    pub(super) duration: Located<FromStrValue<Span>>,
    /// Initial period that is excluded from the results.
    pub(super) warm_up: Option<Located<FromStrValue<Span>>>,
    /// Time until a host's failure or return is noticed.
    pub(super) detection: Option<Located<FromStrValue<Span>>>,
    /// Carbon intensity per region, in g/kWh.
    pub(super) carbon: Option<Located<Vec<f64>>>,
    /// Power draw of a busy core, in watts.
    pub(super) core_power: Option<f64>,
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct LoadDocument {
    /// Request rate, such as 100/s.
    pub(super) rate: FromStrValue<RequestRate>,
    /// Spacing of requests: `poisson` or `fixed`. Default: `poisson`.
    #[cfg_attr(feature = "schema", schemars(extend("words" = ARRIVALS.map(|it| it.0))))]
    pub(super) arrivals: Option<Located<String>>,
    /// Linear ramps of the rate, one after the other. The last rate stays.
    #[serde(default)]
    pub(super) stages: Vec<Located<LoadStageDocument>>,
}
