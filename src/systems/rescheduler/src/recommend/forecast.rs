//! Predicts the gain of a placement, with a range. Performs no I/O.
//!
//! Connections open to any replica, so the gain of an edge is the mean over the pairs of its
//! replicas. The range covers uncertain call counts, and replicas whose roles are unknown.

use std::collections::BTreeSet;

use longhaul_policies::placement::problem::ServiceIndex;
use longhaul_policies::placement::{Placement, Problem, start};

use super::RangeEstimate;
use super::cost::TrafficWeight;
use crate::traffic::{ReplicaRouting, TrafficEndpoint};

/// The traffic between two services of the placement problem.
#[derive(Debug, Clone, Copy)]
pub(super) struct ServiceFlow {
    pub(super) from: ServiceIndex,
    pub(super) to: ServiceIndex,
    pub(super) weight: TrafficWeight,
    /// The probability of this flow if the routing is unknown, and otherwise 1.
    pub(super) probability: f64,
}

/// The traffic from one workload to another.
#[derive(Debug, Clone)]
pub(super) struct WorkloadTraffic<'a> {
    pub(super) from: &'a TrafficEndpoint,
    pub(super) to: &'a TrafficEndpoint,
    pub(super) routing: ReplicaRouting,
    pub(super) lacks_calls: bool,
    pub(super) callers: BTreeSet<ServiceIndex>,
    /// The service of each pod that a new connection may reach.
    pub(super) targets: Vec<ServiceIndex>,
    /// True if it makes no difference to a caller which of the targets is the nearer one.
    pub(super) may_swap_targets: bool,
    /// The parts of the traffic or, if the routing is unknown, the alternatives for all of it.
    pub(super) flows: Vec<ServiceFlow>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct GainForecast {
    /// The gain in KB·ms.
    pub(super) gain: RangeEstimate,
    /// The links whose cost may rise.
    pub(super) losing: Vec<usize>,
    /// The links without call counts that may become longer, so that the loss has no bound.
    pub(super) unbounded: Vec<usize>,
}

pub(super) fn forecast(
    problem: &Problem,
    traffic: &[WorkloadTraffic<'_>],
    after: &Placement,
) -> GainForecast {
    let before = start(problem);
    let mut forecast = GainForecast::default();
    for (index, traffic) in traffic.iter().enumerate() {
        if !traffic.is_moved(&before, after) {
            continue;
        }

        let gain =
            traffic.total(|flow| delay(problem, &before, flow) - delay(problem, after, flow));
        forecast.gain = forecast.gain.plus(gain);
        if gain.low < 0.0 {
            forecast.losing.push(index);
            forecast
                .unbounded
                .extend(traffic.lacks_calls.then_some(index));
        }
    }
    forecast
}

/// Returns the cost of the current placement in KB·ms.
pub(super) fn current_cost<'a>(
    problem: &Problem,
    traffic: impl IntoIterator<Item = &'a WorkloadTraffic<'a>>,
) -> RangeEstimate {
    let current = start(problem);
    let costs = traffic
        .into_iter()
        .map(|traffic| traffic.total(|flow| delay(problem, &current, flow)));
    costs.fold(RangeEstimate::default(), RangeEstimate::plus)
}

/// Returns the mean of the delays in both directions, weighted by their bytes.
fn delay(problem: &Problem, placement: &Placement, flow: &ServiceFlow) -> f64 {
    let from = placement.node(flow.from);
    let to = placement.node(flow.to);
    let hosts = problem.hosts().len();
    let delays = &problem.draft().delays;
    let forward = delays[from * hosts + to].as_millis_f64();
    let back = delays[to * hosts + from].as_millis_f64();
    back + flow.weight.request_share * (forward - back)
}

impl WorkloadTraffic<'_> {
    /// Returns `true` if a replica at either end changes its node.
    pub(super) fn is_moved(&self, before: &Placement, after: &Placement) -> bool {
        let mut services = self.callers.iter().chain(&self.targets);
        services.any(|service| before.node(*service) != after.node(*service))
    }

    /// Multiplies a delay of each flow by the flow's weight, and combines the results.
    fn total(&self, delay: impl Fn(&ServiceFlow) -> f64) -> RangeEstimate {
        if self.routing == ReplicaRouting::Unknown {
            let costs = self.flows.iter();
            return RangeEstimate::one_of(costs.map(|flow| {
                let cost = RangeEstimate::exact(delay(flow)).times(flow.weight.kilobytes);
                (cost, flow.probability)
            }));
        }

        // All flows of an edge share the error of its call count.
        let mut sums = [0.0; 3];
        for flow in &self.flows {
            let RangeEstimate {
                low,
                expected,
                high,
            } = flow.weight.kilobytes;
            let delay = delay(flow);
            for (sum, weight) in sums.iter_mut().zip([low, expected, high]) {
                *sum += weight * delay;
            }
        }
        RangeEstimate {
            low: sums.into_iter().fold(f64::INFINITY, f64::min),
            expected: sums[1],
            high: sums.into_iter().fold(f64::NEG_INFINITY, f64::max),
        }
    }
}
