//! Request balancing: picks the instance of a service for each request. Performs no I/O.
//!
//! Time is an argument and randomness comes from a seeded stream, so the simulator and the proxy
//! run the same code.
//!
//! A policy implements [`Balancer`] and is described by a [`Policy`] (name, parameters,
//! constructor). Built-in policies are listed in [`POLICIES`]; a custom binary registers its own
//! with `longhaul::cli().balancer(…)`. [`Roster`] stores per-instance state, [`Flights`] stores
//! per-request state, and [`Setting`] provides the random stream for `longhaul::random`.

#[cfg(test)]
mod contract_tests;
mod dec_sarsa;
mod in_flight_requests;
mod instance_list;
mod kernel_density;
mod least_outstanding;
pub mod oracle;
mod p2c_ewma;
mod policy_registry;
mod proximity;
mod qedge;
mod request_shares;
mod round_robin;
mod smooth_weighted_round_robin;

pub use in_flight_requests::Flights;
pub use instance_list::{Roster, Ticket};
pub use policy_registry::{POLICIES, Policy, Setting, add, build, find, policies};
pub use request_shares::Shares;

use longhaul_core::units::{Moment, Rtt, Span};

/// ID of a service instance, unique within a run or the lifetime of a proxy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct InstanceId(pub u32);

/// ID of a request, unique per balancer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

/// A quality-of-service target: in any sliding `window`, a fraction `at_least` of each client's
/// requests must be answered within the latency `within` (W, ρ and τ in QEdgeProxy).
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Qos {
    /// Latency limit (τ), measured from sending a request to receiving its response.
    pub within: Span,
    /// Minimum fraction of requests that must meet the latency limit, from 0 to 1 (ρ).
    pub at_least: f64,
    /// Length of the sliding window (W).
    pub window: Span,
}

/// Result of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Answered,
    /// The instance or the network returned an error.
    Failed,
    /// No answer arrived before the timeout. The latency equals the timeout.
    TimedOut,
}

/// A completed request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Completion {
    pub request: RequestId,
    pub instance: InstanceId,
    /// Time from sending to completion, including the network (l in equation (3) of the QEdgeProxy
    /// paper).
    pub latency: Span,
    pub outcome: Outcome,
}

impl Completion {
    /// Returns `true` if the request was answered in time.
    pub fn is_good(&self, qos: &Qos) -> bool {
        self.outcome == Outcome::Answered && self.latency <= qos.within
    }

    /// Returns the latency. For a failed request it is at least `min`, so that an instance that
    /// fails quickly does not look fast.
    fn latency_or(&self, min: Span) -> Span {
        match self.outcome {
            Outcome::Answered => self.latency,
            Outcome::Failed | Outcome::TimedOut => self.latency.max(min),
        }
    }
}

/// Statistics of the queries to an external program that makes balancing decisions in real time.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Questions {
    pub asked: u64,
    /// Number of queries that were not answered in time.
    pub late: u64,
    /// The reason why the program stopped answering.
    pub failure: Option<String>,
    /// The queries and replies up to the failure, in the format that `longhaul policy try --replay`
    /// reads.
    pub conversation: Option<String>,
}

/// Chooses an instance for each request of one node.
///
/// The caller reports added and removed instances, their RTTs and completed requests. Time never
/// goes backwards.
pub trait Balancer: Send {
    /// Tells the balancer an instance's name before it is added, for policies that pass names to an
    /// external program.
    fn name(&mut self, _instance: InstanceId, _name: &str) {}

    /// Adds an instance. `rtt` is the round-trip time to its node, if known.
    fn add(&mut self, now: Moment, instance: InstanceId, rtt: Option<Rtt>);

    /// Removes an instance. Its in-flight requests may still complete.
    fn remove(&mut self, now: Moment, instance: InstanceId);

    /// Reports a measured round-trip time to an instance's node.
    fn measured(&mut self, _now: Moment, _instance: InstanceId, _rtt: Rtt) {}

    /// Returns the interval of [`maintain`](Self::maintain), or `None` if the policy only reacts to
    /// requests.
    fn interval(&self) -> Option<Span> {
        None
    }

    /// Performs periodic work. Called once per [`interval`](Self::interval).
    fn maintain(&mut self, _now: Moment) {}

    /// Picks the instance for a request, or returns `None` if there are no instances.
    fn pick(&mut self, now: Moment, request: RequestId) -> Option<InstanceId>;

    /// Reports a completed request.
    fn complete(&mut self, _now: Moment, _completion: &Completion) {}

    /// Returns each instance's current share of the requests, for plots and metrics.
    ///
    /// The shares are sorted by instance ID and sum to 1 unless empty. A policy without explicit
    /// weights returns an approximation.
    fn weights(&self) -> Vec<(InstanceId, f64)>;

    /// Returns the query statistics if an external program makes the decisions.
    fn questions(&self) -> Option<Questions> {
        None
    }
}

/// Pairs each instance with the share that `share` computes from its state.
fn weights<T>(
    instances: &instance_list::Roster<T>,
    share: impl Fn(&T) -> f64,
) -> Vec<(InstanceId, f64)> {
    let shares = instances.kept().iter().map(share);
    instances.ids().iter().copied().zip(shares).collect()
}
