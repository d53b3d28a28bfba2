//! [`Graph`]: a compact service graph for annealing, and its coarsening.

use std::collections::HashMap;
use std::sync::OnceLock;

use super::node_data::NodeData;
use crate::placement::Problem;
use crate::placement::search::anneal::to_signed;
use crate::placement::search::delay_table::FastRng;
use longhaul_core::topology::NodeIndex;

/// A service's traffic to and from one other service, in kilobytes.
#[derive(Debug, Clone, Copy)]
pub(super) struct PeerTraffic {
    pub(super) peer: u32,
    pub(super) there: f32,
    pub(super) back: f32,
}

/// Two communicating services, and the reciprocal of their total traffic.
#[derive(Debug, Clone, Copy)]
pub(super) struct ServicePair {
    pub(super) ends: (u32, u32),
    pub(super) per_traffic: f32,
}

/// The traffic graph: services with their resource demands, and links between those that
/// communicate.
#[derive(Debug)]
pub(in super::super) struct Graph {
    pub(super) services: usize,
    resource_count: usize,
    /// Offset of each service's first link, followed by the end offset of the last service.
    first: Vec<u32>,
    traffic: Vec<PeerTraffic>,
    /// The service at the other end of each link, stored separately because drawing a trial needs
    /// no other link data.
    peers: Vec<u32>,
    /// Demand by service and resource.
    demand: Vec<i64>,
    /// Class of each service. Services of one class have the same allowed nodes.
    class: Vec<u32>,
    /// Cost of traffic with services outside this graph, by service and node; infinite on forbidden
    /// nodes. Empty if there is no such traffic and all nodes are allowed.
    pulls: Vec<f32>,
    /// Services whose node affects the cost.
    pub(super) active: Vec<u32>,
    /// Cache for [`pairs`](Self::pairs).
    pairs: OnceLock<Vec<ServicePair>>,
}

#[allow(clippy::cast_possible_truncation)] // There are fewer than 2^32 services and links; seven digits of traffic are enough.
impl Graph {
    pub(in super::super) fn new(problem: &Problem, nodes: &NodeData) -> Self {
        let services = problem.services().len();
        let mut first = vec![0];
        let mut links = Vec::new();
        for service in 0..services {
            links.extend(problem.links(service).iter().map(|link| PeerTraffic {
                peer: link.peer as u32,
                there: link.there as f32,
                back: link.back as f32,
            }));
            first.push(links.len() as u32);
        }
        let demand = (0..services)
            .flat_map(|service| problem.demand(service))
            .map(|amount| to_signed(*amount))
            .collect();
        let class = classes(problem);
        let is_bound = class.iter().any(|class| *class > 0);
        let is_pulled = (0..services).any(|service| problem.pulls(service).is_some());
        let mut pulls = vec![
            0.0;
            if is_bound || is_pulled {
                services * nodes.width
            } else {
                0
            }
        ];
        for (service, row) in pulls.chunks_exact_mut(nodes.width).enumerate() {
            if let Some(own) = problem.pulls(service) {
                row.iter_mut()
                    .zip(own)
                    .for_each(|(pull, own)| *pull = *own as f32);
            }
            let forbidden = (0..nodes.count).filter(|node| !problem.allows(service, *node));
            forbidden.for_each(|node| row[node] = f32::INFINITY);
        }
        Self::from_parts((nodes.resource_count, demand), (first, links), class, pulls)
    }

    fn from_parts(
        (resource_count, demand): (usize, Vec<i64>),
        (first, traffic): (Vec<u32>, Vec<PeerTraffic>),
        class: Vec<u32>,
        pulls: Vec<f32>,
    ) -> Self {
        let services = class.len();
        let active = (0..services as u32)
            .filter(|&service| {
                !pulls.is_empty() || first[service as usize] < first[service as usize + 1]
            })
            .collect();
        let peers = traffic.iter().map(|link| link.peer).collect();
        Self {
            services,
            resource_count,
            first,
            traffic,
            peers,
            demand,
            class,
            pulls,
            active,
            pairs: OnceLock::new(),
        }
    }

    pub(super) fn links(&self, service: u32) -> &[PeerTraffic] {
        &self.traffic
            [self.first[service as usize] as usize..self.first[service as usize + 1] as usize]
    }

    /// Returns each pair of communicating services once.
    pub(super) fn pairs(&self) -> &[ServicePair] {
        self.pairs.get_or_init(|| {
            (0..self.services as u32)
                .flat_map(|service| {
                    self.links(service)
                        .iter()
                        .filter(move |link| link.peer > service)
                        .map(move |link| ServicePair {
                            ends: (service, link.peer),
                            per_traffic: 1.0 / (link.there + link.back),
                        })
                })
                .collect()
        })
    }

    /// Selects a neighbour of `service` using `random`, a number below 2^`bits`. Returns `None` if
    /// it has no links.
    pub(super) fn peer(&self, service: u32, random: usize, bits: u32) -> Option<u32> {
        let first = self.first[service as usize] as usize;
        let end = self.first[service as usize + 1] as usize;
        (first < end).then(|| self.peers[first + ((random * (end - first)) >> bits)])
    }

    pub(super) fn demand(&self, service: u32) -> &[i64] {
        &self.demand
            [service as usize * self.resource_count..(service as usize + 1) * self.resource_count]
    }

    /// Returns the demands by service and resource.
    pub(super) fn demands(&self) -> &[i64] {
        &self.demand
    }

    pub(super) fn class(&self, service: u32) -> u32 {
        self.class[service as usize]
    }

    /// Returns the cost of traffic with services outside this graph, by service and node. The slice
    /// may be empty.
    pub(super) fn pulls(&self) -> &[f32] {
        &self.pulls
    }

    /// Returns `true` if a service may run on a node.
    pub(super) fn allows(&self, service: u32, node: u32) -> bool {
        let width = self.pulls.len() / self.services.max(1);
        self.pulls
            .get(service as usize * width + node as usize)
            .is_none_or(|pull| pull.is_finite())
    }

    /// Returns a coarser graph with `parts` services, in which service `i` is merged into service
    /// `part_of[i]`. Merged services must have the same allowed nodes.
    pub(super) fn contract(&self, part_of: &[u32], parts: usize) -> Self {
        let (offsets, order) = by_part(part_of, parts);
        let mut demand = vec![0i64; parts * self.resource_count];
        let mut class = vec![0; parts];
        // The buffer has one spare entry for the speculative write below.
        let none = PeerTraffic {
            peer: 0,
            there: 0.0,
            back: 0.0,
        };
        let mut first = Vec::with_capacity(parts + 1);
        let mut links = vec![none; self.traffic.len() + 1];
        // Index of the current part's link to each other part, if it has one.
        let mut tie_to = vec![u32::MAX; parts];
        let mut next = 0u32;
        for part in 0..parts {
            let begin = next;
            first.push(begin);
            for service in &order[offsets[part]..offsets[part + 1]] {
                class[part] = self.class(*service);
                let sums =
                    &mut demand[part * self.resource_count..(part + 1) * self.resource_count];
                sums.iter_mut()
                    .zip(self.demand(*service))
                    .for_each(|(sum, asked)| *sum = sum.saturating_add(*asked));
                for link in self.links(*service) {
                    // Branches would be unpredictable here. A possibly new link is written past the
                    // end, and kept only if it leads to another part.
                    let peer = part_of[link.peer as usize];
                    let known = tie_to[peer as usize];
                    let is_own = peer as usize == part;
                    let is_known = known.wrapping_sub(begin) < next - begin;
                    let index = if is_known { known } else { next };
                    tie_to[peer as usize] = if is_own { u32::MAX } else { index };
                    let sum = &mut links[index as usize];
                    let (there, back) = if is_known {
                        (sum.there, sum.back)
                    } else {
                        (0.0, 0.0)
                    };
                    *sum = PeerTraffic {
                        peer,
                        there: there + link.there,
                        back: back + link.back,
                    };
                    next += u32::from(!(is_known || is_own));
                }
            }
        }
        first.push(next);
        links.truncate(next as usize);
        let pulls = self.pulls_of_parts(part_of, parts);
        Self::from_parts((self.resource_count, demand), (first, links), class, pulls)
    }

    /// Returns the cost of traffic with services outside this graph, summed for each group of
    /// merged services and each node.
    fn pulls_of_parts(&self, part_of: &[u32], parts: usize) -> Vec<f32> {
        let width = self.pulls.len() / self.services.max(1);
        let mut pulls = vec![0.0; parts * width];
        if width > 0 {
            for (part, own) in part_of.iter().zip(self.pulls.chunks_exact(width)) {
                let sums = &mut pulls[*part as usize * width..(*part as usize + 1) * width];
                sums.iter_mut()
                    .zip(own)
                    .for_each(|(sum, pull)| *sum += *pull);
            }
        }
        pulls
    }

    /// Pairs up co-located services, heaviest traffic first with random perturbation, keeping each
    /// pair's demand within `max_demand`. Returns each service's group index and the number of
    /// groups, or `None` if the graph would barely shrink.
    pub(super) fn match_pairs(
        &self,
        at: &[u32],
        max_demand: &[i64],
        rng: &mut FastRng,
    ) -> Option<(Vec<u32>, usize)> {
        let mut pairs: Vec<(u32, u32)> = Vec::with_capacity(self.traffic.len() / 2);
        // The heaviest pair gets the smallest key. Sorting integers is several times faster than
        // sorting by weight.
        let mut keys: Vec<u64> = Vec::with_capacity(self.traffic.len() / 2);
        for a in 0..self.services as u32 {
            for link in self.links(a).iter().filter(|link| link.peer > a) {
                if at[a as usize] == at[link.peer as usize] {
                    let weight = (link.there + link.back) * (0.5 + rng.unit() as f32);
                    keys.push((u64::from(!weight.to_bits()) << 32) | pairs.len() as u64);
                    pairs.push((a, link.peer));
                }
            }
        }
        keys.sort_unstable();
        let mut part_of = vec![u32::MAX; self.services];
        let mut parts = 0;
        for key in keys {
            let (a, b) = pairs[(key & 0xFFFF_FFFF) as usize];
            let are_free = part_of[a as usize] == u32::MAX && part_of[b as usize] == u32::MAX;
            if are_free && self.class(a) == self.class(b) && self.is_within(a, b, max_demand) {
                (part_of[a as usize], part_of[b as usize]) = (parts, parts);
                parts += 1;
            }
        }
        for part in part_of.iter_mut().filter(|part| **part == u32::MAX) {
            *part = parts;
            parts += 1;
        }
        let parts = parts as usize;
        (parts * 20 <= self.services * 19).then_some((part_of, parts))
    }

    fn is_within(&self, a: u32, b: u32, max_demand: &[i64]) -> bool {
        let both = self
            .demand(a)
            .iter()
            .zip(self.demand(b))
            .map(|(a, b)| a.saturating_add(*b));
        both.zip(max_demand)
            .all(|(both, max_demand)| both <= *max_demand)
    }
}

/// Sorts services by their group in `part_of`. Returns each group's start offset followed by the
/// end offset, and the sorted services.
#[allow(clippy::cast_possible_truncation)] // There are fewer than 2^32 services.
fn by_part(part_of: &[u32], parts: usize) -> (Vec<usize>, Vec<u32>) {
    let mut offsets = vec![0; parts + 1];
    for part in part_of {
        offsets[*part as usize + 1] += 1;
    }
    for part in 0..parts {
        offsets[part + 1] += offsets[part];
    }
    let mut next = offsets.clone();
    let mut order = vec![0; part_of.len()];
    for (service, part) in part_of.iter().enumerate() {
        order[next[*part as usize]] = service as u32;
        next[*part as usize] += 1;
    }
    (offsets, order)
}

/// Returns a class for each service. Services with the same allowed nodes share a class, and
/// unrestricted ones have class 0.
#[allow(clippy::cast_possible_truncation)] // There are fewer than 2^32 services.
fn classes(problem: &Problem) -> Vec<u32> {
    let mut known: HashMap<&[NodeIndex], u32> = HashMap::new();
    let mut classes = Vec::with_capacity(problem.services().len());
    for service in problem.services() {
        let next = known.len() as u32 + 1;
        classes.push(
            service
                .allowed
                .as_deref()
                .map_or(0, |allowed| *known.entry(allowed).or_insert(next)),
        );
    }
    classes
}
