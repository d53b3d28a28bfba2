//! Builds the placement problem of a namespace. Performs no I/O.

mod replica_choice;

use std::collections::{BTreeMap, BTreeSet};

use longhaul_core::topology::NodeIndex;
use longhaul_policies::placement::problem::{Draft, Resource, Service, ServiceIndex};
use longhaul_policies::placement::{Objective, Problem};

use super::cost::CostScale;
use super::forecast::WorkloadTraffic;
use super::links::{self, CallerCalleeTraffic};
use super::node_distances::NodeDistances;
use super::outside_servers::OutsideServers;
use super::resources::{self, RESOURCES};
use super::{CostObjective, PodMoveBlockers, RecommendError, RecommendationRequest};
use crate::cluster::PodAssignment;
use crate::traffic::{ReplicaTraffic, TrafficEndpoint};

/// The replica of a workload that may move.
#[derive(Debug, Clone)]
pub(super) struct MovableReplica {
    pub(super) workload: String,
    pub(super) pod: usize,
}

/// The pods that a model lets move.
#[derive(Debug, Clone, Copy)]
pub(super) enum MovablePods<'a> {
    /// The most promising replica of each workload, unless it has one of these blockers.
    Unblocked(PodMoveBlockers),
    /// Like `Unblocked`, but prefers the replica that gains most and gets no further from a peer.
    Approaching(PodMoveBlockers),
    /// These pods, by their index in the snapshot, to any node.
    Given(&'a [usize]),
}

/// The weight of a replica's traffic with each node.
type NodeTrafficWeights = BTreeMap<NodeIndex, f64>;

pub(super) struct PlacementModel<'a> {
    pub(super) request: RecommendationRequest<'a>,
    pub(super) assignment: PodAssignment<'a>,
    pub(super) workloads: BTreeMap<String, Vec<usize>>,
    pub(super) scale: CostScale,
    /// For each node of the placement problem, its index in the cluster snapshot.
    pub(super) nodes: Vec<usize>,
    pub(super) movable: BTreeMap<ServiceIndex, MovableReplica>,
    /// For each workload of the namespace that has no movable replica, the reason why.
    pub(super) fixed: BTreeMap<String, String>,
    pub(super) notes: Vec<String>,
    pub(super) traffic: Vec<WorkloadTraffic<'a>>,
    pub(super) problem: Problem,
    pub(super) outside: OutsideServers<'a>,
    pub(super) response_ms: Option<f64>,
}

struct ModelBuilder<'a> {
    pods: MovablePods<'a>,
    request: RecommendationRequest<'a>,
    assignment: PodAssignment<'a>,
    workloads: BTreeMap<String, Vec<usize>>,
    distances: NodeDistances,
    outside: OutsideServers<'a>,
    /// The node of each replica of every caller and callee.
    positions: BTreeMap<&'a TrafficEndpoint, Vec<NodeIndex>>,
    services: Vec<Service>,
    movable: BTreeMap<ServiceIndex, MovableReplica>,
    fixed: BTreeMap<String, String>,
    notes: Vec<String>,
}

impl<'a> PlacementModel<'a> {
    pub(super) fn new(
        request: RecommendationRequest<'a>,
        pods: MovablePods<'a>,
    ) -> Result<Self, RecommendError> {
        let workloads = request.snapshot.workloads();
        if let Some(entry) = request
            .entries
            .iter()
            .find(|name| !workloads.contains_key(*name))
        {
            return Err(RecommendError::NoWorkload(entry.clone()));
        }
        let pinned = &request.restrictions.pinned;
        let scale = CostScale::new(
            request.objective,
            request.snapshot,
            request.traffic,
            request.entries,
            &|name| pinned.contains_key(name),
        );
        let mut distances = NodeDistances::new(request)?;
        let mut builder = ModelBuilder {
            pods,
            request,
            assignment: PodAssignment::new(request.snapshot),
            workloads,
            outside: OutsideServers::new(request, &scale, &mut distances),
            distances,
            positions: BTreeMap::new(),
            services: Vec::new(),
            movable: BTreeMap::new(),
            fixed: BTreeMap::new(),
            notes: Vec::new(),
        };
        let traffic = builder.routes(&scale)?;
        request
            .traffic
            .check_requests(scale.requests.expected, &scale.entries)?;
        let services = builder.add_services(&traffic, &scale);
        let traffic = links::links(&traffic, &services, request.traffic, &scale);
        let draft = Draft {
            resources: RESOURCES
                .map(|(name, _, unit)| Resource {
                    name: name.to_owned(),
                    unit,
                })
                .into(),
            hosts: resources::hosts(&builder.distances, &builder.assignment, &builder.services),
            services: builder.services,
            edges: links::edges(&traffic),
            delays: builder.distances.delays,
            objective: Objective {
                max_moves: request.restrictions.max_moves,
                ..Objective::default()
            },
            ..Draft::default()
        };
        let mut model = Self {
            request,
            outside: builder.outside,
            response_ms: None,
            assignment: builder.assignment,
            workloads: builder.workloads,
            scale,
            nodes: builder.distances.nodes,
            movable: builder.movable,
            fixed: builder.fixed,
            notes: builder.notes,
            traffic,
            problem: Problem::new(draft)?,
        };
        model.limit_to_response_time();
        Ok(model)
    }
}

impl<'a> ModelBuilder<'a> {
    /// Returns the edges whose caller and callee both run on nodes with known delays.
    fn routes(
        &mut self,
        scale: &CostScale,
    ) -> Result<Vec<CallerCalleeTraffic<'a>>, RecommendError> {
        let RecommendationRequest {
            snapshot,
            traffic,
            objective,
            ..
        } = self.request;
        let mut routes = Vec::new();
        let mut left_out = BTreeSet::new();
        let mut without_calls = Vec::new();
        for (from, to, edge) in traffic.assigned() {
            for endpoint in [from, to] {
                if !self.positions.contains_key(endpoint) {
                    match self.locate(endpoint) {
                        Ok(hosts) => _ = self.positions.insert(endpoint, hosts),
                        Err(error) if endpoint.local().is_some() => return Err(error),
                        // Their callers stay instead.
                        Err(_) if matches!(endpoint, TrafficEndpoint::Outside(_)) => {}
                        Err(_) => _ = left_out.insert(endpoint.to_string()),
                    }
                }
            }
            if self.positions.contains_key(from) && self.positions.contains_key(to) {
                if objective != CostObjective::Calls && edge.bytes().is_none() {
                    return Err(RecommendError::NoBytes {
                        from: from.to_string(),
                        to: to.to_string(),
                    });
                }
                let ends = (from.clone(), to.clone());
                routes.push((
                    from,
                    to,
                    ReplicaTraffic::new(snapshot, &self.workloads, traffic, &ends).by_location(),
                ));
                if scale.lacks_calls(edge) {
                    without_calls.push(format!("{from} → {to}"));
                }
            }
        }
        // Given moves can be assessed even if only nodes call their pods.
        let is_given = matches!(self.pods, MovablePods::Given(_));
        if !routes
            .iter()
            .any(|(from, _, _)| is_given || matches!(from, TrafficEndpoint::Workload(_)))
        {
            return Err(RecommendError::NoTraffic);
        }
        if !left_out.is_empty() {
            let names = Vec::from_iter(left_out).join(", ");
            self.notes.push(format!(
                "ignoring traffic with these peers, because the delay or zone of their nodes is \
                 unknown: {names}"
            ));
        }
        if !without_calls.is_empty() {
            let names = without_calls.join(", ");
            self.notes.push(format!(
                "call counts are estimated from byte counts for {names}"
            ));
        }
        Ok(routes)
    }

    fn locate(&self, endpoint: &TrafficEndpoint) -> Result<Vec<NodeIndex>, RecommendError> {
        if let Some(host) = self.outside.hosts.get(endpoint) {
            return Ok(vec![*host]);
        }
        let all = &self.request.snapshot.nodes;
        let nodes: Vec<usize> = match endpoint {
            TrafficEndpoint::Node(name) => all
                .iter()
                .position(|node| node.metadata.name == *name)
                .into_iter()
                .collect(),
            _ => self
                .workloads
                .get(&endpoint.to_string())
                .into_iter()
                .flatten()
                .filter_map(|pod| self.assignment.position(*pod))
                .collect(),
        };
        if nodes.is_empty() {
            return Err(RecommendError::NoWorkload(endpoint.to_string()));
        }
        nodes
            .into_iter()
            .map(|index| {
                self.distances.host(index).ok_or_else(|| {
                    let node = all[index].metadata.name.clone();
                    let workload = endpoint.to_string();
                    match self.request.objective {
                        CostObjective::Zones => RecommendError::NoZone { node, workload },
                        _ => RecommendError::NoDelay { node, workload },
                    }
                })
            })
            .collect()
    }

    /// Adds every caller and callee to the placement problem. Returns the service of each replica.
    fn add_services(
        &mut self,
        traffic: &[CallerCalleeTraffic<'a>],
        scale: &CostScale,
    ) -> BTreeMap<&'a TrafficEndpoint, Vec<ServiceIndex>> {
        let endpoints: BTreeSet<&TrafficEndpoint> = traffic
            .iter()
            .flat_map(|(from, to, _)| [*from, *to])
            .collect();
        let services = endpoints.into_iter().map(|endpoint| {
            let traffic_weights = self.pulls(endpoint, traffic, scale);
            (endpoint, self.add_peer(endpoint, &traffic_weights))
        });
        services.collect()
    }

    fn pulls(
        &self,
        endpoint: &TrafficEndpoint,
        traffic: &[CallerCalleeTraffic<'_>],
        scale: &CostScale,
    ) -> Vec<NodeTrafficWeights> {
        let mut pulls = vec![NodeTrafficWeights::new(); self.positions[endpoint].len()];
        for (from, to, split) in traffic {
            if *from == endpoint {
                for ((replica, host), edge) in
                    split.grouped(|own| own, |other| self.positions[to][other])
                {
                    *pulls[replica].entry(host).or_default() +=
                        scale.weight(&edge).kilobytes.expected;
                }
            }
            if *to == endpoint {
                for ((host, replica), edge) in
                    split.grouped(|other| self.positions[from][other], |own| own)
                {
                    *pulls[replica].entry(host).or_default() +=
                        scale.weight(&edge).kilobytes.expected;
                }
            }
        }
        pulls
    }

    /// Adds a caller or callee to the placement problem: one service for its movable replica, and
    /// one pinned service per node for its other replicas. Returns the service of each replica.
    fn add_peer(
        &mut self,
        endpoint: &TrafficEndpoint,
        traffic_weights: &[NodeTrafficWeights],
    ) -> Vec<ServiceIndex> {
        let hosts = self.positions[endpoint].clone();
        let is_single = hosts.len() == 1;
        let mut services = vec![0; hosts.len()];
        let mut pinned: Vec<usize> = (0..hosts.len()).collect();
        if let Some(workload) = endpoint.local() {
            let snapshot = self.request.snapshot;
            let mut chosen = Vec::new();
            match self.pods {
                MovablePods::Unblocked(kinds) | MovablePods::Approaching(kinds) => {
                    match self.choose_replica(workload, &hosts, traffic_weights, kinds) {
                        Ok((replica, allowed)) => {
                            chosen.push((replica, workload.to_owned(), Some(allowed)));
                        }
                        Err(why) => _ = self.fixed.insert(workload.to_owned(), why),
                    }
                }
                MovablePods::Given(pods) => {
                    for (replica, pod) in self.workloads[workload].iter().enumerate() {
                        if pods.contains(pod) {
                            chosen.push((replica, snapshot.pods[*pod].metadata.name.clone(), None));
                        }
                    }
                }
            }
            for (replica, name, allowed) in chosen {
                let pod = self.workloads[workload][replica];
                let demand = snapshot.demand(&snapshot.pods[pod]);
                let workload = workload.to_owned();
                services[replica] = self.services.len();
                pinned.retain(|other| *other != replica);
                self.services.push(Service {
                    name,
                    demand: RESOURCES
                        .map(|(name, scale, _)| demand.get(name) / scale)
                        .into(),
                    allowed,
                    current: Some(hosts[replica]),
                    group: 0,
                });
                self.movable
                    .insert(services[replica], MovableReplica { workload, pod });
            }
        }
        pinned.sort_by_key(|replica| hosts[*replica]);
        for replicas in pinned.chunk_by(|a, b| hosts[*a] == hosts[*b]) {
            let host = hosts[replicas[0]];
            for replica in replicas {
                services[*replica] = self.services.len();
            }
            self.services.push(Service {
                name: if is_single {
                    endpoint.to_string()
                } else {
                    format!("{endpoint}@{}", self.distances.names[host])
                },
                demand: vec![0; RESOURCES.len()],
                allowed: Some(vec![host]),
                current: Some(host),
                group: 0,
            });
        }
        services
    }
}
