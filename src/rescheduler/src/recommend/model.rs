//! Builds the placement problem of a namespace. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::Delay;
use longhaul_policies::placement::problem::{Draft, Edge, Host, Resource, Service, ServiceIndex};
use longhaul_policies::placement::{Objective, Problem};

use super::cost::Scale;
use super::{By, RecommendError, Request};
use crate::cluster::{Layout, Obstacle};
use crate::moves;
use crate::traffic::Peer;

/// The share of a node's CPU and memory that moves may fill.
pub(super) const FILL_PERCENT: u64 = 80;

/// The resources that placement policies consider. Each entry holds the name, the divisor that
/// converts thousandths of the Kubernetes unit to the placement problem's amounts, and the
/// problem's unit.
const RESOURCES: [(&str, u64, u64); 3] = [
    ("cpu", 1, 1_000),
    ("memory", 1_000, 1 << 30),
    ("pods", 1, 1_000),
];

/// The replica of a workload that may move.
#[derive(Debug, Clone)]
pub(super) struct Free {
    pub(super) workload: String,
    pub(super) pod: usize,
}

/// A traffic edge with its request and response bytes.
type Flow<'a> = (&'a Peer, &'a Peer, [f64; 2]);

pub(super) struct Model<'a> {
    pub(super) request: Request<'a>,
    pub(super) layout: Layout<'a>,
    pub(super) workloads: BTreeMap<String, Vec<usize>>,
    pub(super) scale: Scale,
    /// For each node of the placement problem, its index in the cluster snapshot.
    pub(super) nodes: Vec<usize>,
    pub(super) free: BTreeMap<ServiceIndex, Free>,
    /// For each workload of the namespace that has no movable replica, the reason why.
    pub(super) fixed: BTreeMap<String, String>,
    pub(super) notes: Vec<String>,
    pub(super) problem: Problem,
}

/// The nodes for which delays are known.
struct Sites {
    nodes: Vec<usize>,
    names: Vec<NodeName>,
    delays: Vec<Delay>,
}

impl Sites {
    fn new(request: Request<'_>) -> Result<Self, RecommendError> {
        let all = &request.snapshot.nodes;
        let candidates = all.iter().enumerate().filter_map(|(index, node)| {
            Some((index, node.metadata.name.parse::<NodeName>().ok()?))
        });
        if request.by == By::Zones {
            let (nodes, names): (Vec<usize>, _) = candidates
                .filter(|(index, _)| all[*index].zone().is_some())
                .unzip();
            let delays = pairs(&nodes)
                .map(|(from, to)| Delay::from_millis((all[from].zone() != all[to].zone()).into()))
                .collect();
            return Ok(Self {
                nodes,
                names,
                delays,
            });
        }
        let matrix = request.delays.ok_or(RecommendError::NoDelays)?;
        let rows: BTreeMap<&NodeName, usize> = matrix.names().iter().zip(0..).collect();
        let (nodes, names): (_, Vec<NodeName>) = candidates
            .filter(|(_, name)| rows.contains_key(name))
            .unzip();
        let rows: Vec<usize> = names.iter().map(|name| rows[name]).collect();
        let delays = pairs(&rows)
            .map(|(from, to)| matrix.delay(from, to))
            .collect();
        Ok(Self {
            nodes,
            names,
            delays,
        })
    }

    fn host(&self, node: usize) -> Option<NodeIndex> {
        self.nodes.binary_search(&node).ok()
    }

    fn delay_ms(&self, from: NodeIndex, to: NodeIndex) -> f64 {
        self.delays[from * self.nodes.len() + to].as_millis_f64()
    }
}

fn pairs(items: &[usize]) -> impl Iterator<Item = (usize, usize)> {
    items
        .iter()
        .flat_map(|from| items.iter().map(|to| (*from, *to)))
}

struct Builder<'a> {
    request: Request<'a>,
    layout: Layout<'a>,
    workloads: BTreeMap<String, Vec<usize>>,
    sites: Sites,
    /// The node of each replica of every caller and callee.
    positions: BTreeMap<&'a Peer, Vec<NodeIndex>>,
    services: Vec<Service>,
    free: BTreeMap<ServiceIndex, Free>,
    fixed: BTreeMap<String, String>,
    notes: Vec<String>,
}

impl<'a> Model<'a> {
    pub(super) fn new(request: Request<'a>) -> Result<Self, RecommendError> {
        let workloads = request.snapshot.workloads();
        if let Some(entry) = request
            .entries
            .iter()
            .find(|name| !workloads.contains_key(*name))
        {
            return Err(RecommendError::NoWorkload(entry.clone()));
        }
        let scale = Scale::new(request.by, request.traffic, request.entries);
        let mut builder = Builder {
            request,
            layout: Layout::new(request.snapshot),
            workloads,
            sites: Sites::new(request)?,
            positions: BTreeMap::new(),
            services: Vec::new(),
            free: BTreeMap::new(),
            fixed: BTreeMap::new(),
            notes: Vec::new(),
        };
        let flows = builder.flows(&scale)?;
        let edges = builder.add_services(&flows);
        let draft = Draft {
            resources: RESOURCES
                .map(|(name, _, unit)| Resource {
                    name: name.to_owned(),
                    unit,
                })
                .into(),
            hosts: builder.hosts(),
            services: builder.services,
            edges,
            delays: builder.sites.delays,
            objective: Objective {
                max_moves: request.restrictions.max_moves,
                ..Objective::default()
            },
            ..Draft::default()
        };
        Ok(Self {
            request,
            layout: builder.layout,
            workloads: builder.workloads,
            scale,
            nodes: builder.sites.nodes,
            free: builder.free,
            fixed: builder.fixed,
            notes: builder.notes,
            problem: Problem::new(draft)?,
        })
    }
}

impl<'a> Builder<'a> {
    /// Returns the edges whose caller and callee both run on nodes with known delays.
    fn flows(&mut self, scale: &Scale) -> Result<Vec<Flow<'a>>, RecommendError> {
        let mut flows = Vec::new();
        let mut left_out = BTreeSet::new();
        let mut without_calls = Vec::new();
        for (from, to, edge) in self.request.traffic.assigned() {
            // The controller's own probes are not part of the application's traffic.
            if matches!(from, Peer::Workload(name) if name.rsplit('/').next() == Some(moves::NAME))
            {
                continue;
            }
            for peer in [from, to] {
                if !self.positions.contains_key(peer) {
                    match self.locate(peer) {
                        Ok(hosts) => _ = self.positions.insert(peer, hosts),
                        Err(error) if peer.local().is_some() => return Err(error),
                        Err(_) => _ = left_out.insert(peer.to_string()),
                    }
                }
            }
            if self.positions.contains_key(from) && self.positions.contains_key(to) {
                flows.push((from, to, scale.bytes(from, to, edge)?));
                if self.request.by == By::Calls && edge.calls.is_none() {
                    without_calls.push(format!("{from} → {to}"));
                }
            }
        }
        if !flows
            .iter()
            .any(|(from, _, _)| matches!(from, Peer::Workload(_)))
        {
            return Err(RecommendError::NoTraffic);
        }
        if !left_out.is_empty() {
            let names = Vec::from_iter(left_out).join(", ");
            self.notes.push(format!(
                "left out, as the distance of their nodes is unknown: {names}"
            ));
        }
        if !without_calls.is_empty() {
            let names = without_calls.join(", ");
            self.notes
                .push(format!("calls are estimated from bytes for {names}"));
        }
        Ok(flows)
    }

    fn locate(&self, peer: &Peer) -> Result<Vec<NodeIndex>, RecommendError> {
        let all = &self.request.snapshot.nodes;
        let nodes: Vec<usize> = match peer {
            Peer::Node(name) => all
                .iter()
                .position(|node| node.metadata.name == *name)
                .into_iter()
                .collect(),
            _ => self
                .workloads
                .get(&peer.to_string())
                .into_iter()
                .flatten()
                .filter_map(|pod| self.layout.position(*pod))
                .collect(),
        };
        if nodes.is_empty() {
            return Err(RecommendError::NoWorkload(peer.to_string()));
        }
        nodes
            .into_iter()
            .map(|index| {
                self.sites.host(index).ok_or_else(|| {
                    let node = all[index].metadata.name.clone();
                    let workload = peer.to_string();
                    match self.request.by {
                        By::Zones => RecommendError::NoZone { node, workload },
                        _ => RecommendError::NoDelay { node, workload },
                    }
                })
            })
            .collect()
    }

    /// Adds every caller and callee to the placement problem as services, and splits the traffic
    /// between two of them evenly over their pairs of replicas.
    fn add_services(&mut self, flows: &[Flow<'a>]) -> Vec<Edge> {
        let mut neighbours = BTreeMap::<&Peer, Vec<(&Peer, f64)>>::new();
        for (from, to, [request, response]) in flows {
            neighbours
                .entry(from)
                .or_default()
                .push((to, request + response));
            neighbours
                .entry(to)
                .or_default()
                .push((from, request + response));
        }
        let mut shares = BTreeMap::new();
        for (peer, links) in &neighbours {
            shares.insert(*peer, self.add_peer(peer, links));
        }
        let mut edges = Vec::new();
        for (from, to, bytes) in flows {
            for (caller, caller_share) in &shares[from] {
                for (callee, callee_share) in
                    shares[to].iter().filter(|(callee, _)| callee != caller)
                {
                    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // Saturates.
                    let [request, response] =
                        bytes.map(|bytes| (bytes * caller_share * callee_share).round() as u64);
                    edges.push(Edge {
                        from: *caller,
                        to: *callee,
                        request,
                        response,
                    });
                }
            }
        }
        edges
    }

    /// Adds a caller or callee to the placement problem: one service for its movable replica, and
    /// one pinned service per node for its other replicas. Returns these services, each with its
    /// fraction of the traffic.
    fn add_peer(&mut self, peer: &Peer, links: &[(&Peer, f64)]) -> Vec<(ServiceIndex, f64)> {
        let mut hosts = self.positions[peer].clone();
        let share = 1.0 / hosts.len() as f64;
        let is_single = hosts.len() == 1;
        let mut shares = Vec::new();
        if let Some(workload) = peer.local() {
            match self.choose_replica(workload, &hosts, links) {
                Ok((replica, allowed)) => {
                    let pod = self.workloads[workload][replica];
                    let snapshot = self.request.snapshot;
                    let demand = snapshot.demand(&snapshot.pods[pod]);
                    let workload = workload.to_owned();
                    shares.push((self.services.len(), share));
                    self.services.push(Service {
                        name: workload.clone(),
                        demand: RESOURCES
                            .map(|(name, scale, _)| demand.get(name) / scale)
                            .into(),
                        allowed: Some(allowed),
                        current: Some(hosts.remove(replica)),
                        group: 0,
                    });
                    self.free
                        .insert(self.services.len() - 1, Free { workload, pod });
                }
                Err(why) => _ = self.fixed.insert(workload.to_owned(), why),
            }
        }
        hosts.sort_unstable();
        for replicas in hosts.chunk_by(|a, b| a == b) {
            let host = replicas[0];
            shares.push((self.services.len(), share * replicas.len() as f64));
            self.services.push(Service {
                name: if is_single {
                    peer.to_string()
                } else {
                    format!("{peer}@{}", self.sites.names[host])
                },
                demand: vec![0; RESOURCES.len()],
                allowed: Some(vec![host]),
                current: Some(host),
                group: 0,
            });
        }
        shares
    }

    /// Chooses the replica whose move alone would reduce the cost most, or else the one with the
    /// highest cost. Returns its index among the replicas, and the nodes it may move to.
    fn choose_replica(
        &self,
        workload: &str,
        hosts: &[NodeIndex],
        links: &[(&Peer, f64)],
    ) -> Result<(usize, Vec<NodeIndex>), String> {
        let snapshot = self.request.snapshot;
        let replicas = &self.workloads[workload];
        if let Some(why) = self.request.restrictions.pinned.get(workload) {
            return Err(why.clone());
        }
        let costs: Vec<f64> = (0..self.sites.nodes.len())
            .map(|host| self.cost_at(host, links))
            .collect();
        let mut best = None;
        let mut refusal = String::new();
        let mut tried = BTreeSet::new();
        for (replica, (index, host)) in replicas.iter().zip(hosts).enumerate() {
            let pod = &snapshot.pods[*index];
            if tried.contains(host) {
                continue;
            }
            if let Err(why) = snapshot.check_movable(pod, replicas) {
                refusal = why.to_string();
                continue;
            }
            tried.insert(*host);
            let mut services = snapshot.services.iter().filter(|_| replicas.len() > 1);
            if let Some(service) = services.find(|service| {
                service.routes_by_topology() && service.selects(&pod.metadata.labels)
            }) {
                let name = &service.metadata.name;
                return Err(format!(
                    "the Service {name} already routes callers to nearby replicas"
                ));
            }
            let allowed = self.allowed_hosts(workload, *index, *host);
            let min_cost = allowed
                .iter()
                .map(|host| costs[*host])
                .fold(f64::MAX, f64::min);
            let rank = (costs[*host] - min_cost, costs[*host]);
            if best.as_ref().is_none_or(|(best, _)| rank > *best) {
                best = Some((rank, (replica, allowed)));
            }
        }
        best.map(|(_, choice)| choice).ok_or(refusal)
    }

    fn cost_at(&self, host: NodeIndex, links: &[(&Peer, f64)]) -> f64 {
        links
            .iter()
            .map(|(peer, bytes)| {
                let others = &self.positions[peer];
                let delays = others.iter().map(|other| self.sites.delay_ms(host, *other));
                bytes * delays.sum::<f64>() / others.len() as f64
            })
            .sum()
    }

    fn allowed_hosts(&self, workload: &str, pod: usize, current: NodeIndex) -> Vec<NodeIndex> {
        let constraints = self.layout.constraints(pod);
        let snapshot = self.request.snapshot;
        let demand = snapshot.demand(&snapshot.pods[pod]);
        let needs_devices = demand.iter().any(|(name, _)| !is_modelled(name));
        (0..self.sites.nodes.len())
            .filter(|host| {
                let node = self.sites.nodes[*host];
                // Other moves may free the resources that the policy models, but not other
                // resources such as devices.
                let lacks_devices = needs_devices
                    && matches!(
                        self.layout.check_room(pod, node, FILL_PERCENT),
                        Err(Obstacle::NoRoom(name)) if !is_modelled(&name)
                    );
                *host == current
                    || (!lacks_devices
                        && !self.request.is_barred(workload, node)
                        && constraints.check(&snapshot.nodes[node]).is_ok()
                        && self
                            .layout
                            .check_diversity(pod, &self.workloads[workload], node)
                            .is_ok())
            })
            .collect()
    }

    fn hosts(&self) -> Vec<Host> {
        let mut hosts: Vec<Host> = (self.sites.nodes.iter().zip(&self.sites.names))
            .map(|(node, name)| Host {
                name: name.clone(),
                // A node that is already filled beyond the limit must not count as overloaded.
                capacity: RESOURCES
                    .map(|(name, scale, _)| {
                        let limit = self.layout.capacity(*node, name, FILL_PERCENT);
                        limit.max(self.layout.load(*node, name)) / scale
                    })
                    .into(),
                used: RESOURCES
                    .map(|(name, scale, _)| self.layout.load(*node, name) / scale)
                    .into(),
            })
            .collect();
        for service in &self.services {
            let used = service.current.map(|host| &mut hosts[host].used);
            for (used, demand) in used.into_iter().flatten().zip(&service.demand) {
                *used = used.saturating_sub(*demand);
            }
        }
        hosts
    }
}

fn is_modelled(resource: &str) -> bool {
    RESOURCES.iter().any(|(name, ..)| *name == resource)
}

impl Request<'_> {
    pub(super) fn is_barred(&self, workload: &str, node: usize) -> bool {
        let node = &self.snapshot.nodes[node].metadata.name;
        self.restrictions
            .barred
            .iter()
            .any(|pair| pair.0 == workload && pair.1 == *node)
    }
}
