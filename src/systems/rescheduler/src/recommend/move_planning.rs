//! Turns a policy's placement into moves that the cluster accepts, and explains why the other
//! workloads stay where they are. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_core::topology::NodeIndex;
use longhaul_policies::placement::problem::ServiceIndex;
use longhaul_policies::placement::{Evaluator, Placement, explain, start};

use super::forecast::{GainForecast, current_cost};
use super::outside_servers::describe_unknown;
use super::placement_model::{MovableReplica, PlacementModel};
use super::resources::FILL_PERCENT;
use super::{
    CostObjective, MoveDetails, MoveSafety, RangeEstimate, Recommendation, RecommendedMove,
    UnmovedWorkload,
};
use crate::cluster::{PodAssignment, SchedulingObstacle};
use crate::moves::MoveImpact;
use crate::traffic::TrafficEndpoint;

/// Relative differences of cost below this are rounding errors.
pub(super) const EPSILON: f64 = 1e-9;

/// The state of the cluster after simulating some of the moves.
struct SimulatedCluster<'a> {
    assignment: PodAssignment<'a>,
    evaluator: Evaluator<'a>,
    moves: Vec<(ServiceIndex, NodeIndex)>,
}

pub(super) fn cost(evaluator: &Evaluator<'_>) -> f64 {
    evaluator.valuation().traffic.as_kb_ms()
}

/// Returns zero for a value that is only a rounding error of `scale`.
fn without_noise(value: f64, scale: f64) -> f64 {
    if value.abs() <= scale * EPSILON {
        0.0
    } else {
        value
    }
}

impl PlacementModel<'_> {
    /// Plans the moves towards `wanted`, and adds those that could raise the cost to `risky`.
    pub(super) fn plan(
        &self,
        mut wanted: Placement,
        risky: &mut BTreeSet<(ServiceIndex, NodeIndex)>,
    ) -> Recommendation {
        let current = start(&self.problem);
        let before = cost(&Evaluator::new(&self.problem, current.clone()));
        // Dropping a move can make others pointless, so repeat until all remaining ones are kept.
        let cluster = loop {
            let useful = self.without_useless_moves(wanted, &current, before);
            let safe = self.without_risky_moves(useful.clone(), &current, before * EPSILON);
            risky.extend(
                useful
                    .iter()
                    .filter(|(service, host)| safe.node(*service) != *host),
            );
            let cluster = self.replay(&safe, &current);
            if *cluster.evaluator.placement() == useful {
                break cluster;
            }
            wanted = cluster.evaluator.into_placement();
        };
        self.describe(cluster)
    }

    /// Returns `true` if the cluster accepts all moves towards `wanted`.
    pub(super) fn is_reachable(&self, wanted: &Placement) -> bool {
        self.replay(wanted, &start(&self.problem))
            .evaluator
            .placement()
            == wanted
    }

    /// Returns the moves towards `wanted` that the cluster accepts, in order.
    pub(super) fn feasible_moves(&self, wanted: &Placement) -> Vec<(ServiceIndex, NodeIndex)> {
        self.replay(wanted, &start(&self.problem)).moves
    }

    /// Plans all moves towards a reachable placement. Dropping one could lengthen an edge.
    pub(super) fn plan_all(&self, wanted: &Placement) -> Recommendation {
        self.describe(self.replay(wanted, &start(&self.problem)))
    }

    fn describe<'a>(&'a self, mut cluster: SimulatedCluster<'a>) -> Recommendation {
        let current = start(&self.problem);
        let before = cost(&Evaluator::new(&self.problem, current.clone()));
        let mut outlook = self.forecast(cluster.evaluator.placement());
        if outlook.gain.expected <= before * EPSILON {
            outlook = GainForecast::default();
            cluster = self.replay(&current, &current);
        }
        let traffic = self.request.traffic;
        let cost = self
            .scale
            .convert(current_cost(&self.problem, &self.traffic));
        let gain = self.in_unit(outlook.gain, before);
        let (moves, details) = self.steps(&cluster, before);
        Recommendation {
            unit: self.scale.unit.clone(),
            before: cost.expected,
            after: without_noise(cost.expected - gain.expected, cost.expected),
            cost,
            gain,
            moves,
            details,
            is_mean: self.traffic.iter().any(|link| link.flows.len() > 1),
            lengthened: self.lengthened(cluster.evaluator.placement()),
            trade_off: None,
            unmoved: self.stays(&cluster, &outlook),
            entries: self.scale.entries.clone(),
            response_ms: self.response_ms,
            unknown_delays: self
                .movable
                .iter()
                .filter_map(|(service, movable)| {
                    Some(format!(
                        "{} stays, because it calls {}",
                        movable.workload,
                        self.unknown_delay(&cluster, *service)?
                    ))
                })
                .collect(),
            unassigned: traffic.unassigned_share(&self.scale.entries),
            notes: self
                .notes
                .iter()
                .cloned()
                .chain(self.routing_advice())
                .collect(),
            problem: self.problem.clone(),
        }
    }

    /// Converts a gain in KB·ms, from a cost of `before`, to the unit of the recommendation.
    fn in_unit(&self, gain: RangeEstimate, before: f64) -> RangeEstimate {
        let [low, expected, high] =
            [gain.low, gain.expected, gain.high].map(|value| without_noise(value, before));
        self.scale.convert(RangeEstimate {
            low,
            expected,
            high,
        })
    }

    fn steps(
        &self,
        cluster: &SimulatedCluster<'_>,
        before: f64,
    ) -> (Vec<RecommendedMove>, Vec<MoveDetails>) {
        let snapshot = self.request.snapshot;
        let mut evaluator = Evaluator::new(&self.problem, start(&self.problem));
        let mut gained = 0.0;
        let mut moves = Vec::new();
        let mut details = Vec::new();
        for (service, to) in cluster.moves.iter().copied() {
            let movable = &self.movable[&service];
            let pod = &snapshot.pods[movable.pod];
            let from = evaluator.node(service);
            evaluator.apply(service, to);
            let total_gain = self.in_unit(self.forecast(evaluator.placement()).gain, before);
            moves.push(RecommendedMove {
                workload: movable.workload.clone(),
                pod: Some(pod.metadata.name.clone()),
                from: self.name(from).to_owned(),
                to: self.name(to).to_owned(),
                gain: without_noise(total_gain.expected - gained, gained),
            });
            // A model of zones has no delays.
            let safety = if self.request.objective == CostObjective::Zones {
                MoveSafety::assess(snapshot, self.request.traffic, self.request.delays, &moves)
            } else {
                self.safety(evaluator.placement())
            };
            details.push(MoveDetails {
                safety,
                total_gain,
                local_data: snapshot.local_data(pod).map(|data| data.to_string()),
                impact: MoveImpact::new(snapshot, pod, self.name(to), Some(self.request.traffic)),
                blockers: self
                    .request
                    .blockers(pod, &self.workloads[&movable.workload]),
            });
            gained = total_gain.expected;
        }
        (moves, details)
    }

    /// Reverts each move that neither lowers the cost nor frees capacity for another move.
    fn without_useless_moves(
        &self,
        wanted: Placement,
        current: &Placement,
        scale: f64,
    ) -> Placement {
        let mut evaluator = Evaluator::new(&self.problem, wanted);
        for (service, home) in current.iter() {
            if evaluator.node(service) != home
                && evaluator.fits(service, home)
                && evaluator.valuation_after(service, home).traffic.as_kb_ms()
                    <= cost(&evaluator) + scale * EPSILON
            {
                evaluator.apply(service, home);
            }
        }
        evaluator.into_placement()
    }

    /// Applies the feasible moves towards the placement `wanted`, highest gain first.
    fn replay(&self, wanted: &Placement, current: &Placement) -> SimulatedCluster<'_> {
        let mut cluster = SimulatedCluster {
            assignment: self.assignment.clone(),
            evaluator: Evaluator::new(&self.problem, current.clone()),
            moves: Vec::new(),
        };
        let mut pending = explain::moves(&self.problem, wanted);
        // Not every policy respects the move limit.
        pending.truncate(self.request.restrictions.max_moves.unwrap_or(usize::MAX));
        loop {
            let count = pending.len();
            pending
                .retain(|candidate| !self.try_move(&mut cluster, candidate.service, candidate.to));
            if pending.len() == count {
                return cluster;
            }
        }
    }

    fn try_move(
        &self,
        cluster: &mut SimulatedCluster<'_>,
        service: ServiceIndex,
        to: NodeIndex,
    ) -> bool {
        let Some(movable) = self.movable.get(&service) else {
            return false;
        };
        if !self.problem.allows(service, to)
            || self.check(&cluster.assignment, movable, to).is_err()
        {
            return false;
        }
        cluster.evaluator.apply(service, to);
        cluster.assignment.apply(movable.pod, self.nodes[to]);
        cluster.moves.push((service, to));
        true
    }

    fn check(
        &self,
        assignment: &PodAssignment<'_>,
        movable: &MovableReplica,
        to: NodeIndex,
    ) -> Result<(), SchedulingObstacle> {
        let node = self.nodes[to];
        assignment
            .constraints(movable.pod)
            .check(&assignment.snapshot.nodes[node])?;
        assignment.check_diversity(movable.pod, &self.workloads[&movable.workload], node)?;
        assignment.check_room(movable.pod, node, FILL_PERCENT)
    }

    pub(super) fn name(&self, host: NodeIndex) -> &str {
        &self.request.snapshot.nodes[self.nodes[host]].metadata.name
    }

    fn stays(
        &self,
        cluster: &SimulatedCluster<'_>,
        outlook: &GainForecast,
    ) -> Vec<UnmovedWorkload> {
        let snapshot = self.request.snapshot;
        let services: BTreeMap<&str, (ServiceIndex, &MovableReplica)> = self
            .movable
            .iter()
            .map(|(service, movable)| (movable.workload.as_str(), (*service, movable)))
            .collect();
        let moved: BTreeSet<&String> = cluster
            .moves
            .iter()
            .map(|(service, _)| &self.movable[service].workload)
            .collect();
        self.workloads
            .iter()
            .filter(|(name, _)| !name.contains('/') && !moved.contains(name))
            .map(|(name, replicas)| {
                let pods = replicas.iter().map(|index| &snapshot.pods[*index]);
                let nodes: BTreeSet<&str> = pods.filter_map(|pod| pod.node()).collect();
                let why = match (services.get(name.as_str()), self.fixed.get(name)) {
                    (Some((service, movable)), _) => {
                        self.why_not_moved(cluster, outlook, *service, movable)
                    }
                    (None, Some(why)) => why.clone(),
                    (None, None) => {
                        match self
                            .request
                            .blockers(&snapshot.pods[replicas[0]], replicas)
                            .first()
                        {
                            None => "the workload has no traffic with other workloads".to_owned(),
                            Some(why) => why.to_string(),
                        }
                    }
                };
                UnmovedWorkload {
                    workload: name.clone(),
                    nodes: nodes.into_iter().map(str::to_owned).collect(),
                    why,
                }
            })
            .collect()
    }

    /// Describes the outside server that keeps an unmoved replica off the node of one of its peers.
    fn unknown_delay(
        &self,
        cluster: &SimulatedCluster<'_>,
        service: ServiceIndex,
    ) -> Option<String> {
        if cluster.moves.iter().any(|(moved, _)| *moved == service) {
            return None;
        }
        let edges = self
            .problem
            .edges()
            .iter()
            .filter(|edge| edge.from == service || edge.to == service);
        edges
            .flat_map(|edge| [edge.from, edge.to])
            .map(|endpoint| cluster.evaluator.node(endpoint))
            .filter(|host| *host < self.nodes.len() && *host != cluster.evaluator.node(service))
            .find_map(|host| {
                let server = self
                    .outside
                    .unknown_from(&self.movable[&service].workload, self.name(host))?;
                Some(describe_unknown(server, self.name(host)))
            })
    }

    /// Returns `true` if a service and the movable peers on its node have traffic with other nodes,
    /// but are too many for the remaining moves.
    fn may_need_more_moves(&self, cluster: &SimulatedCluster<'_>, service: ServiceIndex) -> bool {
        let Some(limit) = self.request.restrictions.max_moves else {
            return false;
        };
        let mut group = BTreeSet::from([service]);
        let mut pending = vec![service];
        let mut has_remote_peer = false;
        while let Some(member) = pending.pop() {
            let ends = self.problem.edges().iter().map(|edge| [edge.from, edge.to]);
            for peer in ends.filter(|ends| ends.contains(&member)).flatten() {
                if cluster.evaluator.node(peer) != cluster.evaluator.node(service) {
                    has_remote_peer = true;
                } else if self.movable.contains_key(&peer) && group.insert(peer) {
                    pending.push(peer);
                }
            }
        }
        has_remote_peer && group.len() > 1 && cluster.moves.len() + group.len() > limit
    }

    fn why_not_moved(
        &self,
        cluster: &SimulatedCluster<'_>,
        outlook: &GainForecast,
        service: ServiceIndex,
        movable: &MovableReplica,
    ) -> String {
        if let Some(server) = self.unknown_delay(cluster, service) {
            return format!("the workload calls {server}");
        }
        let mut costs = Vec::new();
        cluster.evaluator.traffic_row(service, None, &mut costs);
        let here = costs[cluster.evaluator.node(service)];
        let better = (0..self.nodes.len()).filter(|host| costs[*host] < here * (1.0 - EPSILON));
        let Some(best) = better.min_by(|a, b| costs[*a].total_cmp(&costs[*b])) else {
            let why = if self.may_need_more_moves(cluster, service) {
                "the workload gains nothing alone, and the maximum number of moves may rule out \
                 moving it with its neighbours"
            } else {
                "no other node is better for this workload"
            };
            return why.to_owned();
        };
        let limit = self.request.restrictions.max_moves;
        let but = match self.check(&cluster.assignment, movable, best) {
            Err(obstacle) => obstacle.to_string(),
            Ok(()) if self.request.is_barred(&movable.workload, self.nodes[best]) => {
                "that move was rolled back earlier".to_owned()
            }
            Ok(()) if limit.is_some_and(|limit| cluster.moves.len() >= limit) => {
                "the maximum number of moves has been reached".to_owned()
            }
            Ok(()) => {
                let mut moved =
                    Evaluator::new(&self.problem, cluster.evaluator.placement().clone());
                moved.apply(service, best);
                self.request
                    .restrictions
                    .forbids_trade_offs
                    .then(|| self.safety(moved.placement()))
                    .filter(|safety| !safety.is_safe())
                    .map(|safety| safety.to_string())
                    .or_else(|| self.added_risk(outlook, &self.forecast(moved.placement())))
                    .unwrap_or_else(|| {
                        "the policy did not choose that move in this round".to_owned()
                    })
            }
        };
        let gain = self.scale.convert(RangeEstimate::exact(here - costs[best]));
        let gain = self.scale.unit.amount(gain.expected);
        format!("{} would save {gain}, but {but}", self.name(best))
    }

    /// Suggests topology-aware routing if both ends of an edge already run in every zone.
    fn routing_advice(&self) -> Option<String> {
        let snapshot = self.request.snapshot;
        let zones: BTreeSet<&str> = snapshot
            .nodes
            .iter()
            .filter_map(|node| node.zone())
            .collect();
        let callees: BTreeSet<&str> = self
            .request
            .traffic
            .assigned()
            .filter(|(from, to, _)| {
                zones.len() > 1 && self.zones(from) == zones && self.zones(to) == zones
            })
            .filter_map(|(_, to, _)| to.local())
            .filter(|callee| {
                let labels = &snapshot.pods[self.workloads[*callee][0]].metadata.labels;
                !snapshot
                    .services
                    .iter()
                    .any(|service| service.routes_by_topology() && service.selects(labels))
            })
            .collect();
        (!callees.is_empty()).then(|| {
            format!(
                "these workloads and their callers run in every zone, so `trafficDistribution: \
                 PreferClose` on their Services would keep calls local without a move: {}",
                Vec::from_iter(callees).join(", ")
            )
        })
    }

    fn zones(&self, endpoint: &TrafficEndpoint) -> BTreeSet<&str> {
        let nodes = &self.request.snapshot.nodes;
        self.workloads
            .get(&endpoint.to_string())
            .into_iter()
            .flatten()
            .filter_map(|pod| nodes[self.assignment.position(*pod)?].zone())
            .collect()
    }
}
