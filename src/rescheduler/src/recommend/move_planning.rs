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
use super::{MoveDetails, RangeEstimate, Recommendation, RecommendedMove, UnmovedWorkload};
use crate::cluster::{PodAssignment, SchedulingObstacle};
use crate::moves::MoveImpact;
use crate::traffic::TrafficEndpoint;

/// Relative differences of cost below this are rounding errors.
pub(super) const EPSILON: f64 = 1e-9;

/// The state of the cluster after simulating some of the moves.
struct SimulatedCluster<'a> {
    layout: PodAssignment<'a>,
    evaluator: Evaluator<'a>,
    moves: Vec<(ServiceIndex, NodeIndex)>,
}

fn cost(evaluator: &Evaluator<'_>) -> f64 {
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
        let mut replay = loop {
            let useful = self.without_useless_moves(wanted, &current, before);
            let safe = self.without_risky_moves(useful.clone(), &current, before * EPSILON);
            risky.extend(
                useful
                    .iter()
                    .filter(|(service, host)| safe.node(*service) != *host),
            );
            let replay = self.replay(&safe, &current);
            if *replay.evaluator.placement() == useful {
                break replay;
            }
            wanted = replay.evaluator.into_placement();
        };
        let mut outlook = self.forecast(replay.evaluator.placement());
        if outlook.gain.expected <= before * EPSILON {
            outlook = GainForecast::default();
            replay = self.replay(&current, &current);
        }
        let traffic = self.request.traffic;
        let cost = self.scale.convert(current_cost(&self.problem, &self.links));
        let gain = self.in_unit(outlook.gain, before);
        let (moves, details) = self.steps(&replay, before);
        Recommendation {
            unit: self.scale.unit.clone(),
            before: cost.expected,
            after: without_noise(cost.expected - gain.expected, cost.expected),
            cost,
            gain,
            moves,
            details,
            lengthened: self.lengthened(&outlook),
            stays: self.stays(&replay, &outlook),
            entries: self.scale.entries.clone(),
            response_ms: self.response_ms,
            unknown_delays: self
                .free
                .iter()
                .filter_map(|(service, free)| {
                    Some(format!(
                        "{} stays, because it calls {}",
                        free.workload,
                        self.unknown_delay(&replay, *service)?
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
        replay: &SimulatedCluster<'_>,
        before: f64,
    ) -> (Vec<RecommendedMove>, Vec<MoveDetails>) {
        let snapshot = self.request.snapshot;
        let mut evaluator = Evaluator::new(&self.problem, start(&self.problem));
        let mut gained = 0.0;
        let mut moves = Vec::new();
        let mut details = Vec::new();
        for (service, to) in replay.moves.iter().copied() {
            let free = &self.free[&service];
            let pod = &snapshot.pods[free.pod];
            let from = evaluator.node(service);
            evaluator.apply(service, to);
            let total_gain = self.in_unit(self.forecast(evaluator.placement()).gain, before);
            moves.push(RecommendedMove {
                workload: free.workload.clone(),
                pod: Some(pod.metadata.name.clone()),
                from: self.name(from).to_owned(),
                to: self.name(to).to_owned(),
                gain: without_noise(total_gain.expected - gained, gained),
            });
            details.push(MoveDetails {
                total_gain,
                local_data: snapshot.local_data(pod).map(|data| data.to_string()),
                impact: MoveImpact::new(snapshot, pod, self.name(to), Some(self.request.traffic)),
                blockers: self.request.blockers(pod, &self.workloads[&free.workload]),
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
        let mut replay = SimulatedCluster {
            layout: self.layout.clone(),
            evaluator: Evaluator::new(&self.problem, current.clone()),
            moves: Vec::new(),
        };
        let mut pending = explain::moves(&self.problem, wanted);
        // Not every policy respects the move limit.
        pending.truncate(self.request.restrictions.max_moves.unwrap_or(usize::MAX));
        loop {
            let count = pending.len();
            pending
                .retain(|candidate| !self.try_move(&mut replay, candidate.service, candidate.to));
            if pending.len() == count {
                return replay;
            }
        }
    }

    fn try_move(
        &self,
        replay: &mut SimulatedCluster<'_>,
        service: ServiceIndex,
        to: NodeIndex,
    ) -> bool {
        let Some(free) = self.free.get(&service) else {
            return false;
        };
        if !self.problem.allows(service, to) || self.check(&replay.layout, free, to).is_err() {
            return false;
        }
        replay.evaluator.apply(service, to);
        replay.layout.apply(free.pod, self.nodes[to]);
        replay.moves.push((service, to));
        true
    }

    fn check(
        &self,
        layout: &PodAssignment<'_>,
        free: &MovableReplica,
        to: NodeIndex,
    ) -> Result<(), SchedulingObstacle> {
        let node = self.nodes[to];
        layout
            .constraints(free.pod)
            .check(&layout.snapshot.nodes[node])?;
        layout.check_diversity(free.pod, &self.workloads[&free.workload], node)?;
        layout.check_room(free.pod, node, FILL_PERCENT)
    }

    fn name(&self, host: NodeIndex) -> &str {
        &self.request.snapshot.nodes[self.nodes[host]].metadata.name
    }

    fn stays(&self, replay: &SimulatedCluster<'_>, outlook: &GainForecast) -> Vec<UnmovedWorkload> {
        let snapshot = self.request.snapshot;
        let services: BTreeMap<&str, (ServiceIndex, &MovableReplica)> = self
            .free
            .iter()
            .map(|(service, free)| (free.workload.as_str(), (*service, free)))
            .collect();
        let moved: BTreeSet<&String> = replay
            .moves
            .iter()
            .map(|(service, _)| &self.free[service].workload)
            .collect();
        self.workloads
            .iter()
            .filter(|(name, _)| !name.contains('/') && !moved.contains(name))
            .map(|(name, replicas)| {
                let pods = replicas.iter().map(|index| &snapshot.pods[*index]);
                let nodes: BTreeSet<&str> = pods.filter_map(|pod| pod.node()).collect();
                let why = match (services.get(name.as_str()), self.fixed.get(name)) {
                    (Some((service, free)), _) => {
                        self.why_not_moved(replay, outlook, *service, free)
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
        replay: &SimulatedCluster<'_>,
        service: ServiceIndex,
    ) -> Option<String> {
        if replay.moves.iter().any(|(moved, _)| *moved == service) {
            return None;
        }
        let edges = self
            .problem
            .edges()
            .iter()
            .filter(|edge| edge.from == service || edge.to == service);
        edges
            .flat_map(|edge| [edge.from, edge.to])
            .map(|peer| replay.evaluator.node(peer))
            .filter(|host| *host < self.nodes.len() && *host != replay.evaluator.node(service))
            .find_map(|host| {
                let server = self
                    .outside
                    .unknown_from(&self.free[&service].workload, self.name(host))?;
                Some(describe_unknown(server, self.name(host)))
            })
    }

    fn why_not_moved(
        &self,
        replay: &SimulatedCluster<'_>,
        outlook: &GainForecast,
        service: ServiceIndex,
        free: &MovableReplica,
    ) -> String {
        if let Some(server) = self.unknown_delay(replay, service) {
            return format!("the workload calls {server}");
        }
        let mut costs = Vec::new();
        replay.evaluator.traffic_row(service, None, &mut costs);
        let here = costs[replay.evaluator.node(service)];
        let better = (0..self.nodes.len()).filter(|host| costs[*host] < here * (1.0 - EPSILON));
        let Some(best) = better.min_by(|a, b| costs[*a].total_cmp(&costs[*b])) else {
            return "no other node is better for this workload".to_owned();
        };
        let limit = self.request.restrictions.max_moves;
        let but = match self.check(&replay.layout, free, best) {
            Err(obstacle) => obstacle.to_string(),
            Ok(()) if self.request.is_barred(&free.workload, self.nodes[best]) => {
                "that move was rolled back earlier".to_owned()
            }
            Ok(()) if limit.is_some_and(|limit| replay.moves.len() >= limit) => {
                "the maximum number of moves has been reached".to_owned()
            }
            Ok(()) => {
                let mut moved = Evaluator::new(&self.problem, replay.evaluator.placement().clone());
                moved.apply(service, best);
                self.added_risk(outlook, &self.forecast(moved.placement()))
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

    fn zones(&self, peer: &TrafficEndpoint) -> BTreeSet<&str> {
        let nodes = &self.request.snapshot.nodes;
        self.workloads
            .get(&peer.to_string())
            .into_iter()
            .flatten()
            .filter_map(|pod| nodes[self.layout.position(*pod)?].zone())
            .collect()
    }
}
