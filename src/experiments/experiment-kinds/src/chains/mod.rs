//! Service chains that span many hosts, modelled on a published study of service mesh scheduling.
//!
//! Either a central scheduler chooses each request's whole path, or a sidecar at every service
//! chooses the next hop from its own, possibly stale, view of the loads.

mod build_scenario;
mod experiment_kind;
mod failures;
mod figures;
mod metrics;
mod plan_schema;
mod replica_host;
mod scheduler_inputs;
mod simulate;

pub use build_scenario::MAX_HOSTS;
pub(crate) use experiment_kind::ChainsReportParameters;
pub(crate) use experiment_kind::KIND;
pub(crate) use metrics::METRICS;

use longhaul_core::units::{Moment, Rate, Span};
use longhaul_dataplane::workload::RateProfile;
use longhaul_experiment::link_change_event::LinkChangeEvent as LinkEvent;

/// The service chain scenario of a plan. Each topology node is a region, and hosts are spread
/// evenly over the regions.
#[derive(Debug, Clone, PartialEq)]
pub struct ChainsScenario {
    /// Number of services in a chain, which a request visits in order.
    pub services: usize,
    pub replicas: usize,
    pub cores: usize,
    /// Maximum number of concurrent requests per host; further ones wait.
    pub actors: usize,
    /// Time to process one request on one core.
    pub work: Span,
    /// Size of the message that carries a request from one service to the next.
    pub message: u32,
    pub link: LinkSettings,
    /// Maximum total latency of a path, for policies that enforce a bound.
    pub within: Span,
    pub load: RateProfile,
    /// Length of the period in which requests are sent.
    pub duration: Span,
    /// Initial period that is excluded from the results.
    pub warm_up: Span,
    /// Carbon intensity per region, in g/kWh.
    pub carbon: Vec<f64>,
    /// Power draw of a busy core, in watts.
    pub core_power: f64,
    /// Scheduled changes to the links between regions.
    pub(crate) events: Vec<(Moment, LinkEvent)>,
    pub(crate) failures: Vec<(Moment, failures::Failure)>,
    /// Time until the schedulers notice that a host has failed or is back.
    pub(crate) detection: Span,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct LinkSettings {
    /// One-way latency between hosts of a region.
    pub within_region: Span,
    pub rate: Rate,
    /// Multiplier for all latencies. `SimGrid`'s default model uses 13.01 to account for TCP
    /// overhead.
    pub latency_factor: f64,
    /// Fraction of the bandwidth that is available to messages. `SimGrid` uses 0.97.
    pub bandwidth_factor: f64,
}

impl ChainsScenario {
    /// Returns the transfer time of a message over a path with this one-way latency.
    pub fn transfer(&self, latency: Span) -> Span {
        let bytes = f64::from(self.message) * 8.0
            / (self.link.rate.bits_per_second() as f64 * self.link.bandwidth_factor);
        Span::from_millis_f64(latency.as_millis_f64() * self.link.latency_factor + bytes * 1_000.0)
            .unwrap_or_default()
    }
}

#[cfg(test)]
mod tests;
