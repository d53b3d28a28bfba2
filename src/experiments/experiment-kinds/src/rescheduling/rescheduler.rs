//! [`Rescheduler`]: TraDE's adaptive scheduler, which decides when services move, and where.
//! Performs no I/O.

use std::collections::{BTreeMap, VecDeque};

use longhaul_application::{CallTraffic, GraphService, HTTP_HEADER_BYTES, KILOBYTE};
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::{Delay, Moment, Span};
use longhaul_external_policies::placement_protocol::{QueryContext, ReschedulingTrigger};
use longhaul_policies::placement::problem::{Draft, Service, ServiceIndex};
use longhaul_policies::placement::response_time::Workload;
use longhaul_policies::placement::trade::rescheduling_decision::{ReschedulingDecision, decide};
use longhaul_policies::placement::trade::rescheduling_trigger::{Reason, Seen, Trigger};
use longhaul_policies::placement::trade::stress::{Counters, StressGraph};
use longhaul_policies::placement::{NO_DEADLINE, Placement, Placer, Problem, ProblemError};

use super::observed_workload::WindowCounts;
use super::replica_traffic::ReplicaTraffic;
use super::service_layout::{Replica, Routing};
use super::{NodeCapacities, ReschedulingScenario, TrafficUnit, TriggerSettings};
use crate::drawn_order::TrialOrder;
use crate::node_capacities::resources;
use longhaul_experiment::kind_traits::Trial;

/// Traffic by caller and service. Clients count as callers if policies see them.
pub(super) type ServiceTrafficMap = BTreeMap<(ServiceIndex, ServiceIndex), CallTraffic>;

/// Request and traffic counters, accumulated since the start of the load.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct LoadCounters {
    pub seen: Seen,
    pub traffic: ServiceTrafficMap,
}

/// The services and nodes, which are constant during a trial.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ServicesAndNodes<'a> {
    pub services: &'a [GraphService],
    pub pinned: &'a [ServiceIndex],
    pub nodes: &'a [NodeName],
    pub capacities: &'a NodeCapacities,
    pub replicas: Vec<Replica>,
    pub routing: Routing,
    /// The order for the initial placement, which all strategies share.
    pub order: TrialOrder,
    pub policy_order: TrialOrder,
}

impl<'a> ServicesAndNodes<'a> {
    pub(super) fn new(plan: &'a ReschedulingScenario, trial: &Trial<'a>) -> Self {
        let services = &plan.application.services;
        let nodes = trial.topology.matrix.names();
        let order = TrialOrder::new(trial);
        Self {
            services,
            pinned: &plan.pinned,
            nodes,
            capacities: &plan.capacities,
            replicas: plan.layout.replicas(services.len(), nodes),
            routing: plan.layout.routing,
            order,
            policy_order: order.for_policy(trial),
        }
    }

    /// Converts a replica to a service in a placement problem.
    pub(super) fn service(&self, replica: &Replica, current: Option<NodeIndex>) -> Service {
        let service = &self.services[replica.service];
        let pinned = current.filter(|_| self.pinned.contains(&replica.service));
        Service {
            name: match replica.number {
                0 => service.name.clone(),
                number => format!("{}#{}", service.name, number + 1),
            },
            demand: vec![service.cpu, service.memory],
            allowed: pinned
                .map(|node| vec![node])
                .or_else(|| replica.allowed.clone()),
            current,
            group: 0,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ServiceMove {
    pub service: ServiceIndex,
    pub from: NodeIndex,
    pub to: NodeIndex,
}

/// The result of running the placement policy once.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct PlacementDecision {
    /// Services to move. Empty if the policy keeps the placement or the gain is too small.
    pub moves: Vec<ServiceMove>,
    /// The change of the policy's objective, in words.
    pub gain: String,
}

#[derive(Debug)]
pub(super) struct Rescheduler {
    trigger_settings: TriggerSettings,
    trigger: Trigger,
    /// Counter snapshots within the sliding window, oldest first.
    counters: VecDeque<LoadCounters>,
}

impl Rescheduler {
    pub(super) fn for_scenario(plan: &ReschedulingScenario) -> Self {
        let mut rescheduler = Self::new(plan.trigger);
        rescheduler.trigger = rescheduler.trigger.with_timeout(plan.timeout);
        rescheduler
    }

    fn new(trigger_settings: TriggerSettings) -> Self {
        Self {
            trigger_settings,
            trigger: Trigger::new(trigger_settings.rule),
            counters: VecDeque::from([LoadCounters::default()]),
        }
    }

    /// Records a periodic counter snapshot, and returns the reason if a new placement is due. No
    /// placement is triggered if `must_wait` is set, as while services are moving.
    pub(super) fn observe(
        &mut self,
        now: Moment,
        counters: LoadCounters,
        must_wait: bool,
    ) -> Option<Reason> {
        let intervals = self
            .trigger_settings
            .window
            .as_nanos()
            .div_ceil(self.trigger_settings.every.as_nanos().max(1));
        while self.counters.len() as u64 > intervals {
            self.counters.pop_front();
        }
        self.counters.push_back(counters);
        if must_wait {
            None
        } else {
            self.trigger.look(now, self.seen())
        }
    }

    /// Returns the request statistics over the sliding window.
    fn seen(&self) -> Seen {
        let first = self
            .counters
            .front()
            .map_or(Seen::default(), |counters| counters.seen);
        let last = self
            .counters
            .back()
            .map_or(Seen::default(), |counters| counters.seen);
        Seen {
            good: last.good.saturating_sub(first.good),
            failed: last.failed.saturating_sub(first.failed),
            time: last.time.saturating_sub(first.time),
        }
    }

    /// Returns the context that is sent to an external program along with the placement problem.
    pub(super) fn situation(&self, now: Moment, reason: Reason) -> QueryContext {
        let seen = self.seen();
        let mean = seen.time.as_millis_f64() / seen.good as f64;
        let why = ReschedulingTrigger {
            mean_ms: (seen.good > 0).then(|| mean.into()),
            target_ms: self.trigger_settings.rule.target.into(),
            failed: match reason {
                Reason::Slow(_) => None,
                Reason::Failing(share) => Some(share),
            },
        };
        // Like bytes, calls are averaged per interval.
        let intervals = self.intervals();
        let calls = self.window_counts().calls.into_iter();
        QueryContext {
            at: now,
            why: Some(why),
            calls: calls
                .map(|(pair, calls)| (pair, (calls + intervals / 2) / intervals))
                .collect(),
        }
    }

    /// Returns the number of monitoring intervals in the sliding window.
    fn intervals(&self) -> u64 {
        (self.counters.len() as u64).saturating_sub(1).max(1)
    }

    pub(super) fn window_counts(&self) -> WindowCounts {
        let first = self.counters.front();
        let last = self.counters.back().into_iter();
        let calls = last.flat_map(|last| &last.traffic).map(|(pair, flow)| {
            let before = first.and_then(|first| first.traffic.get(pair));
            (*pair, flow.calls - before.map_or(0, |flow| flow.calls))
        });
        let seen = self.seen();
        WindowCounts {
            length: Span::from_nanos(self.trigger_settings.every.as_nanos() * self.intervals()),
            requests: seen.good + seen.failed,
            calls: calls.collect(),
        }
    }

    /// Returns the mean traffic between services per monitoring interval, over the sliding window.
    pub(super) fn traffic(&self) -> StressGraph {
        let mut counters = Vec::new();
        for (pair, total) in self.counters.back().iter().flat_map(|last| &last.traffic) {
            let message_bytes = match self.trigger_settings.traffic {
                TrafficUnit::Calls => Some(KILOBYTE),
                TrafficUnit::Bytes => total.is_without_sizes().then_some(HTTP_HEADER_BYTES),
            };
            let (received, sent) = self
                .counters
                .iter()
                .map(|counters| counters.traffic.get(pair).copied().unwrap_or_default())
                .map(|flow| flow.bytes(message_bytes))
                .unzip();
            counters.push(Counters {
                from: pair.0,
                to: pair.1,
                received,
                sent,
            });
        }

        let mut graph = StressGraph::default();
        graph.update(Some(&counters));
        graph
    }

    /// Returns the split of the counted traffic under the row-major matrix `delays`.
    pub(super) fn replica_traffic<'a>(
        &self,
        services_and_nodes: &'a ServicesAndNodes<'a>,
        running: &'a Placement,
        delays: &'a [Delay],
    ) -> ReplicaTraffic<'a> {
        let pairs = self
            .counters
            .back()
            .into_iter()
            .flat_map(|last| last.traffic.keys());
        ReplicaTraffic::new(
            services_and_nodes,
            running,
            delays,
            pairs.map(|(from, _)| *from),
        )
    }

    /// Computes a placement from the traffic in the sliding window, the row-major matrix
    /// `delays`, and the workload.
    pub(super) fn decide(
        &self,
        services_and_nodes: &ServicesAndNodes,
        running: &Placement,
        (delays, workload): (Vec<Delay>, Option<Workload>),
        placer: &mut dyn Placer,
    ) -> Result<PlacementDecision, ProblemError> {
        let replicas = self.replica_traffic(services_and_nodes, running, &delays);
        let mut problem = Problem::new(Draft {
            services: replicas.services(),
            edges: replicas.split_edges(self.traffic().edges()),
            delays,
            ..empty(services_and_nodes)
        })?;
        if let Some(workload) = workload {
            problem = problem.with_workload(workload);
        }
        let ordered = services_and_nodes.policy_order.apply(&problem)?;
        let decision = decide(&ordered.problem, placer, NO_DEADLINE);
        let found = ordered.restore(&decision.placement);
        let mut moves = Vec::new();
        if decision.is_worth(self.trigger_settings.rule.least_gain) {
            for (service, from) in running.iter() {
                let to = found.node(service);
                if from != to {
                    moves.push(ServiceMove { service, from, to });
                }
            }
        }
        Ok(PlacementDecision {
            moves,
            gain: describe_gain(&decision),
        })
    }
}

pub(super) fn describe_gain(decision: &ReschedulingDecision) -> String {
    match decision.times {
        Some([before, after]) => format!("predicted response time goes from {before} to {after}"),
        None => format!("cost goes from {} to {}", decision.before, decision.after),
    }
}

/// Returns an incomplete placement problem that has the nodes but no services yet.
pub(super) fn empty(services_and_nodes: &ServicesAndNodes) -> Draft {
    let hosts = services_and_nodes
        .nodes
        .iter()
        .map(|name| services_and_nodes.capacities.host(name));
    Draft {
        resources: resources(),
        hosts: hosts.collect(),
        delays: vec![Delay::ZERO; services_and_nodes.nodes.len() * services_and_nodes.nodes.len()],
        ..Draft::default()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::node_capacities::NodeCapacity;
    use longhaul_policies::parameters::{Given, Parameters};
    use longhaul_policies::placement::trade::rescheduling_trigger::Rule;
    use longhaul_policies::placement::{Setting, build, find};
    use longhaul_sim::RandomStreams;

    fn watch(least_gain: f64) -> TriggerSettings {
        TriggerSettings {
            every: Span::from_secs(5),
            window: Span::from_secs(10),
            rule: Rule {
                target: Span::from_millis(100),
                errors: 0.05,
                cool_down: Span::from_secs(10),
                least_gain,
            },
            traffic: TrafficUnit::Bytes,
        }
    }

    fn counted(requests: u64, mean_ms: u64) -> LoadCounters {
        let flow = CallTraffic {
            calls: requests,
            request: requests * 5_000,
            response: requests * 3_000,
        };
        LoadCounters {
            seen: Seen {
                good: requests,
                failed: 0,
                time: Span::from_millis(mean_ms * requests),
            },
            traffic: ServiceTrafficMap::from([((0, 1), flow)]),
        }
    }

    fn placer(name: &str) -> Box<dyn Placer> {
        let policy = find(name).unwrap();
        let parameters = Parameters::new(policy.name, policy.parameters, &Given::new());
        let setting = Setting {
            parameters: parameters.unwrap(),
            stream: RandomStreams::new(1).stream("policy", 0),
        };
        build(policy, setting)
    }

    #[test]
    fn trigger_uses_sliding_window() {
        let mut rescheduler = Rescheduler::new(watch(0.0));
        assert_eq!(rescheduler.observe(at(5), counted(100, 50), false), None);
        // 100 more requests, with a total response time of 30 s.
        assert_eq!(
            rescheduler.observe(at(10), counted(200, 175), true),
            None,
            "services move"
        );
        assert_eq!(
            rescheduler.observe(at(15), counted(200, 175), false),
            Some(Reason::Slow(Span::from_millis(300)))
        );
        assert_eq!(
            rescheduler.traffic().edges()[0].request,
            250_000,
            "bytes of a look, over two of them"
        );
        rescheduler.trigger_settings.traffic = TrafficUnit::Calls;
        assert_eq!(rescheduler.traffic().edges()[0].request, 50_000, "50 calls");
        assert_eq!(
            rescheduler.observe(at(20), counted(300, 400), false),
            None,
            "it has triggered just now"
        );
    }

    fn at(seconds: u64) -> Moment {
        Moment::START + Span::from_secs(seconds)
    }

    #[test]
    fn decision_colocates_services_but_keeps_pinned_ones() {
        let services = [service("a"), service("b")];
        let nodes = ["n1".parse().unwrap(), "n2".parse().unwrap()];
        let running = Placement::new(vec![0, 1]);
        let capacities = NodeCapacities {
            each: Some(NodeCapacity {
                cpu: 1_000,
                memory: 1_000,
                used: (0, 0),
            }),
            own: Vec::new(),
        };
        let decide = |pinned: &[usize], least_gain, policy| {
            let mut rescheduler = Rescheduler::new(watch(least_gain));
            let now = Moment::from_millis(5_000);
            rescheduler.observe(now, counted(100, 500), false).unwrap();
            let services_and_nodes = ServicesAndNodes {
                services: &services,
                pinned,
                nodes: &nodes,
                capacities: &capacities,
                replicas: crate::rescheduling::ServiceLayout::default().replicas(2, &nodes),
                routing: Routing::InTurn,
                order: TrialOrder::Listed,
                policy_order: TrialOrder::Listed,
            };
            let delays = [0, 8, 8, 0].map(Delay::from_millis).to_vec();
            let found = rescheduler.decide(
                &services_and_nodes,
                &running,
                (delays, None),
                &mut *placer(policy),
            );
            found.unwrap()
        };
        let found = decide(&[0], 0.1, "search");
        assert_eq!(
            found.moves,
            [ServiceMove {
                service: 1,
                from: 1,
                to: 0
            }]
        );
        assert_eq!(found.gain, "cost goes from 3200 KB·ms to 0 KB·ms");
        assert_eq!(decide(&[0, 1], 0.0, "search").moves, []);
        assert_eq!(decide(&[], 0.0, "stay").moves, []);
        assert_eq!(
            decide(&[], 1.1, "search").moves,
            [],
            "nothing saves more than all"
        );
    }

    fn service(name: &str) -> GraphService {
        GraphService {
            name: name.to_owned(),
            cpu: 100,
            memory: 64,
        }
    }
}
