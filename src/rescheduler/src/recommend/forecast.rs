//! Predicts the gain of a placement, with a range. Performs no I/O.
//!
//! Placement policies assume that traffic follows a pod. In fact a move breaks the pod's
//! connections, and each may reopen to any replica. That replica then also makes the calls that
//! result from them, so the uncertainty spreads down the call graph. The range covers all of these
//! outcomes, and the uncertainty of the call counts.

use std::collections::BTreeMap;

use longhaul_core::topology::NodeIndex;
use longhaul_policies::placement::problem::ServiceIndex;
use longhaul_policies::placement::{Placement, Problem, start};

use super::RangeEstimate;
use super::cost::TrafficWeight;
use crate::traffic::{ReplicaRouting, TrafficEndpoint};

/// The resolution of measured round trips.
const MIN_NOISE_MS: f64 = 0.1;

/// Beyond either limit, a path's directions differ by asymmetry or a change, and not by noise.
const MAX_NOISE_SHARE: f64 = 0.05;
const MAX_NOISE_MS: f64 = 1.0;

/// Services of the placement problem, each with its share of a workload's replicas.
pub(super) type ReplicaShares = BTreeMap<ServiceIndex, f64>;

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
    /// The number of pods that a new connection may reach.
    pub(super) target_pods: usize,
    /// False if the link is a negligible part of the callee's load, such as a metrics scrape.
    pub(super) carries_load: bool,
    /// True if the caller receives requests that no link describes.
    pub(super) has_outside_load: bool,
    pub(super) callers: ReplicaShares,
    /// The callees that a new connection may reach.
    pub(super) targets: ReplicaShares,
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

/// The transition from the current placement to another one.
struct PlacementChange<'a> {
    problem: &'a Problem,
    before: Placement,
    after: &'a Placement,
    /// For each service, whether other replicas may take over its load.
    unloaded: Vec<bool>,
}

pub(super) fn forecast(
    problem: &Problem,
    traffic: &[WorkloadTraffic<'_>],
    after: &Placement,
) -> GainForecast {
    let change = PlacementChange::new(problem, traffic, after, |link| link.carries_load);
    let mut forecast = GainForecast::default();
    for (index, traffic) in traffic.iter().enumerate() {
        if !change.affects(traffic) {
            continue;
        }
        let gain = change.gain(traffic);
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

/// Returns the links on which any call may have a longer round trip, however rare it is.
pub(super) fn lengthened_links<'a>(
    problem: &Problem,
    traffic: &'a [WorkloadTraffic<'a>],
    after: &Placement,
) -> Vec<&'a WorkloadTraffic<'a>> {
    let change = PlacementChange::new(problem, traffic, after, |_| true);
    traffic
        .iter()
        .filter(|link| change.affects(link) && change.lengthens(link))
        .collect()
}

pub(super) fn round_trip_ms(problem: &Problem, from: NodeIndex, to: NodeIndex) -> f64 {
    problem.delay_ms(from, to) + problem.delay_ms(to, from)
}

/// Returns the longest round trip that does not count as longer than a flow's current one.
pub(super) fn round_trip_limit_ms(
    problem: &Problem,
    current: &Placement,
    flow: &ServiceFlow,
) -> f64 {
    let from = current.node(flow.from);
    let to = current.node(flow.to);
    round_trip_ms(problem, from, to)
        + noise_ms(problem.delay_ms(from, to), problem.delay_ms(to, from))
}

/// Returns the noise of a round trip. Both ends measure it, and each delay is half of one result.
pub(super) fn noise_ms(forward_ms: f64, back_ms: f64) -> f64 {
    (2.0 * (forward_ms - back_ms).abs())
        .min(MAX_NOISE_SHARE * (forward_ms + back_ms))
        .clamp(MIN_NOISE_MS, MAX_NOISE_MS)
}

/// Returns the cost of the current placement in KB·ms.
pub(super) fn current_cost<'a>(
    problem: &Problem,
    traffic: impl IntoIterator<Item = &'a WorkloadTraffic<'a>>,
) -> RangeEstimate {
    let current = start(problem);
    let costs = traffic.into_iter().map(|traffic| {
        traffic.total(|flow| {
            RangeEstimate::exact(delay(problem, &current, flow.from, flow.to, flow.weight))
        })
    });
    costs.fold(RangeEstimate::default(), RangeEstimate::plus)
}

/// Returns the mean of the delays in both directions, weighted by their bytes.
fn delay(
    problem: &Problem,
    placement: &Placement,
    from: ServiceIndex,
    to: ServiceIndex,
    weight: TrafficWeight,
) -> f64 {
    let from = placement.node(from);
    let to = placement.node(to);
    let hosts = problem.hosts().len();
    let delays = &problem.draft().delays;
    let forward = delays[from * hosts + to].as_millis_f64();
    let back = delays[to * hosts + from].as_millis_f64();
    back + weight.request_share * (forward - back)
}

impl WorkloadTraffic<'_> {
    /// Multiplies a delay of each flow by the flow's weight, and combines the results.
    fn total(&self, mut delay: impl FnMut(&ServiceFlow) -> RangeEstimate) -> RangeEstimate {
        let costs = (self.flows.iter())
            .map(|flow| (delay(flow).times(flow.weight.kilobytes), flow.probability));
        if self.routing == ReplicaRouting::Unknown {
            RangeEstimate::one_of(costs)
        } else {
            costs.fold(RangeEstimate::default(), |sum, (cost, _)| sum.plus(cost))
        }
    }
}

impl<'a> PlacementChange<'a> {
    /// Follows reopened connections along the links for which `shifts_load` holds.
    fn new(
        problem: &'a Problem,
        traffic: &[WorkloadTraffic<'_>],
        after: &'a Placement,
        shifts_load: fn(&WorkloadTraffic<'_>) -> bool,
    ) -> Self {
        let mut change = Self {
            problem,
            before: start(problem),
            after,
            unloaded: vec![false; after.len()],
        };
        while change.spread_load(traffic, shifts_load) {}
        change
    }

    fn affects(&self, traffic: &WorkloadTraffic<'_>) -> bool {
        let mut services = traffic.callers.keys().chain(traffic.targets.keys());
        services.any(|service| self.moves(*service) || self.unloaded[*service])
    }

    fn lengthens(&self, traffic: &WorkloadTraffic<'_>) -> bool {
        traffic.flows.iter().any(|flow| {
            let limit = round_trip_limit_ms(self.problem, &self.before, flow);
            let from = (!self.may_change_caller(traffic, flow)).then_some(flow.from);
            let to = (!self.may_change_callee(traffic, flow)).then_some(flow.to);
            choices(from, &traffic.callers).any(|(from, _)| {
                choices(to, &traffic.targets).any(|(to, _)| {
                    round_trip_ms(self.problem, self.after.node(from), self.after.node(to)) > limit
                })
            })
        })
    }

    fn moves(&self, service: ServiceIndex) -> bool {
        self.before.node(service) != self.after.node(service)
    }

    fn may_change_caller(&self, traffic: &WorkloadTraffic<'_>, flow: &ServiceFlow) -> bool {
        traffic.callers.len() > 1
            && (self.unloaded[flow.from] || traffic.has_outside_load && self.moves(flow.from))
    }

    fn may_change_callee(&self, traffic: &WorkloadTraffic<'_>, flow: &ServiceFlow) -> bool {
        traffic.routing != ReplicaRouting::Balanced
            && traffic.target_pods > 1
            && (self.unloaded[flow.from] || self.moves(flow.from) || self.moves(flow.to))
    }

    /// Marks the callees that may lose load. Returns `true` if it found a new one.
    fn spread_load(
        &mut self,
        traffic: &[WorkloadTraffic<'_>],
        shifts_load: fn(&WorkloadTraffic<'_>) -> bool,
    ) -> bool {
        let mut has_spread = false;
        for traffic in traffic.iter().filter(|traffic| shifts_load(traffic)) {
            for flow in &traffic.flows {
                if !self.unloaded[flow.to] && self.may_change_callee(traffic, flow) {
                    self.unloaded[flow.to] = true;
                    has_spread = true;
                }
            }
        }
        has_spread
    }

    fn gain(&self, traffic: &WorkloadTraffic<'_>) -> RangeEstimate {
        let mut known = BTreeMap::new();
        traffic.total(|flow| {
            let from = (!self.may_change_caller(traffic, flow)).then_some(flow.from);
            let to = (!self.may_change_callee(traffic, flow)).then_some(flow.to);
            if from.is_some() && to.is_some() && !self.moves(flow.from) && !self.moves(flow.to) {
                return RangeEstimate::default();
            }
            let after = known
                .entry((from, to, flow.weight.request_share.to_bits()))
                .or_insert_with(|| {
                    RangeEstimate::one_of(choices(from, &traffic.callers).flat_map(
                        |(from, share)| {
                            choices(to, &traffic.targets).map(move |(to, other)| {
                                let delay = delay(self.problem, self.after, from, to, flow.weight);
                                (RangeEstimate::exact(delay), share * other)
                            })
                        },
                    ))
                });
            let before = delay(self.problem, &self.before, flow.from, flow.to, flow.weight);
            RangeEstimate::exact(before).minus(*after)
        })
    }
}

/// Returns the `certain` service if there is one, and otherwise `all`, with their probabilities.
fn choices(
    certain: Option<ServiceIndex>,
    all: &ReplicaShares,
) -> impl Iterator<Item = (ServiceIndex, f64)> {
    let open = all.iter().take_while(move |_| certain.is_none());
    open.map(|(service, share)| (*service, *share))
        .chain(certain.map(|service| (service, 1.0)))
}
