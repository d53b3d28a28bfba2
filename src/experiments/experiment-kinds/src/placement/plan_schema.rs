//! Serde types for the `placement:` section.

use std::path::PathBuf;

use serde::Deserialize;

#[cfg(feature = "schema")]
use super::build_scenario::STARTS;
use crate::node_capacities::NodesDocument;
use longhaul_core::units::{Delay, Span};
use longhaul_core::yaml::{FromStrValue, Located};

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct PlacementDocument {
    /// Services to place, and their traffic.
    pub(super) services: Located<ServicesDocument>,
    /// Capacities of the nodes, or the path of a file that lists them.
    pub(super) nodes: Located<NodesDocument>,
    /// Initial placement: `spread`, `random`, `fitting` or `nowhere`. Default: `spread`.
    #[cfg_attr(feature = "schema", schemars(extend("words" = STARTS.map(|it| it.0))))]
    pub(super) start: Option<Located<String>>,
    /// Wall-clock time limit for a policy. Without one, the policy decides when to stop.
    pub(super) time: Option<Located<FromStrValue<Span>>>,
    /// Cost of each overcommitted core, in kilobytes times milliseconds. By default, capacities
    /// must not be exceeded.
    pub(super) overload_price: Option<Located<f64>>,
    /// Weights of requests and responses in the cost.
    pub(super) weights: Option<Located<WeightsDocument>>,
    /// True if traffic in each direction is weighted by the full round-trip time instead of the
    /// one-way delay, as in the TraDE paper.
    #[serde(default)]
    pub(super) round_trips: bool,
    /// The delay between two services on the same node.
    pub(super) same_node: Option<FromStrValue<Delay>>,
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) enum ServicesDocument {
    /// Path of a file that lists the services and their traffic.
    Graph(PathBuf),
    /// Draws services and traffic in each repetition.
    Generated(RandomServicesDocument),
    /// One group of identical services.
    Alike(IdenticalServicesDocument),
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct RandomServicesDocument {
    /// Number of services.
    pub(super) services: usize,
    /// Number of callers per service, or `all`.
    pub(super) callers: FromStrValue<CallerCount>,
    /// Number of services per application. Services call only others in the same application. By
    /// default, all services form one application.
    pub(super) application: Option<usize>,
    /// Maximum traffic in each direction of a call, in kilobytes.
    pub(super) kilobytes: u32,
    /// Maximum CPU demand of a service, in thousandths of a core.
    pub(super) cpu: u32,
}

/// The number of callers per service as written in a plan: a number, or `all`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct CallerCount(pub(super) Option<usize>);

#[derive(Debug, thiserror::Error)]
#[error("invalid number of callers `{}`; expected 1 to 1000, or `all`", longhaul_core::sanitize::excerpt(.0))]
pub(super) struct InvalidCallers(String);

impl std::str::FromStr for CallerCount {
    type Err = InvalidCallers;

    fn from_str(text: &str) -> Result<Self, InvalidCallers> {
        match text.trim() {
            "all" => Ok(Self(None)),
            number => match number.parse() {
                Ok(callers @ 1..=1_000) => Ok(Self(Some(callers))),
                _ => Err(InvalidCallers(text.to_owned())),
            },
        }
    }
}

/// A group of identical services.
#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct IdenticalServicesDocument {
    /// Number of services: a single value for all topologies, or one per topology.
    pub(super) count: Located<ServiceCounts>,
    /// Requested millicores.
    pub(super) cpu: u64,
    /// Requested memory in mebibytes.
    pub(super) memory: u64,
    /// Traffic from each service to each other one, in kilobytes; 0 by default.
    #[serde(default)]
    pub(super) kilobytes: u32,
}

#[derive(Debug, Clone, Copy, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct WeightsDocument {
    /// Weight of the traffic to a called service, such as 0.5.
    pub(super) request: f64,
    /// Weight of the traffic back to the caller, such as 0.5.
    pub(super) response: f64,
}

/// The number of services on all topologies, or on each.
#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(
    untagged,
    expecting = "expected a number of services, or a list with one for each topology"
)]
pub(super) enum ServiceCounts {
    One(usize),
    Many(Vec<usize>),
}

impl ServiceCounts {
    pub(super) fn as_slice(&self) -> &[usize] {
        match self {
            Self::One(count) => std::slice::from_ref(count),
            Self::Many(counts) => counts,
        }
    }
}
