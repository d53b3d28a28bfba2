//! [`Problem`]: a validated placement problem, indexed for fast access by the policies.

use std::sync::Arc;

use longhaul_core::topology::NodeIndex;

use super::response_time::Workload;
use super::{Objective, Placement, ProblemError};

pub use super::problem_input::{
    Draft, Edge, Host, MAX_SERVICES, Resource, Service, ServiceIndex, Weights,
};

/// The weighted traffic between a service and one peer, summed over all edges between them.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Link {
    pub peer: ServiceIndex,
    /// Weighted kilobytes from this service to the peer.
    pub there: f64,
    /// Weighted kilobytes from the peer to this service.
    pub back: f64,
}

/// A validated placement problem. Services and nodes are identified by index.
#[derive(Debug, Clone, PartialEq)]
pub struct Problem {
    /// The input that the problem was built from. A subproblem created by the search shares the
    /// input of its parent or, if it has only some of the nodes, has an input without services.
    draft: Arc<Draft>,
    /// Services and edges of a subproblem created by the search, which replace those of the input.
    input: Option<SubproblemInput>,
    nodes: usize,
    resource_count: usize,
    /// The links of all services. Those of service u are `links[starts[u]..starts[u + 1]]`, sorted
    /// by peer.
    links: Vec<Link>,
    starts: Vec<usize>,
    delays: Arc<Delays>,
    /// Demands, indexed by service and resource.
    demands: Vec<u64>,
    /// Capacity minus external usage, by node and resource.
    free: Arc<[u64]>,
    /// True if a service may run on a node, indexed by service and node. Empty if there are no
    /// restrictions.
    allowed: Vec<bool>,
    /// Cost of a service's traffic with services outside the problem, by service and node, in
    /// kilobytes times milliseconds; empty if there are none outside.
    pulls: Vec<f64>,
    /// The requests behind the traffic, if they are known. Subproblems have none.
    workload: Option<Arc<Workload>>,
}

/// The services and edges of a subproblem created by the search.
#[derive(Debug, Clone, PartialEq)]
struct SubproblemInput {
    services: Vec<Service>,
    edges: Vec<Edge>,
}

/// One-way delays in milliseconds.
#[derive(Debug, PartialEq)]
struct Delays {
    /// The delay matrix in row-major order. `back` is its transpose, so that both rows and columns
    /// can be scanned sequentially.
    there: Vec<f64>,
    back: Vec<f64>,
    longest: f64,
}

impl Delays {
    fn new(draft: &Draft) -> Self {
        let nodes = draft.hosts.len();
        let there: Vec<f64> = draft
            .delays
            .iter()
            .map(|delay| delay.as_millis_f64())
            .collect();
        let back = (0..nodes * nodes)
            .map(|index| there[index % nodes * nodes + index / nodes])
            .collect();
        Self::from_rows(there, back)
    }

    fn from_rows(there: Vec<f64>, back: Vec<f64>) -> Self {
        let longest = there.iter().copied().fold(0.0, f64::max);
        Self {
            there,
            back,
            longest,
        }
    }

    /// Returns the submatrix for `nodes`, a subset of `count` nodes.
    fn between(&self, count: usize, nodes: &[NodeIndex]) -> Self {
        let [there, back] = [&self.there, &self.back].map(|delays| {
            nodes
                .iter()
                .flat_map(|from| nodes.iter().map(move |to| delays[from * count + to]))
                .collect()
        });
        Self::from_rows(there, back)
    }
}

impl Problem {
    /// Validates a draft and builds the problem.
    pub fn new(draft: Draft) -> Result<Self, ProblemError> {
        super::check::check(&draft)?;
        let delays = Arc::new(Delays::new(&draft));
        let demands = draft
            .services
            .iter()
            .flat_map(|service| service.demand.iter().copied())
            .collect();
        Ok(Self::build(Arc::new(draft), None, demands, None, delays))
    }

    /// Derives a problem with other services and traffic on the same nodes, without validating it.
    ///
    /// `demands` is indexed by service and resource and overrides the services' own demands.
    /// `pulls` is the cost of external traffic, as in [`with_nodes`](Self::with_nodes). All other
    /// data is shared rather than copied, because the search derives many problems.
    pub(super) fn with_services(
        &self,
        services: Vec<Service>,
        demands: Vec<u64>,
        edges: Vec<Edge>,
        pulls: Vec<f64>,
    ) -> Self {
        let draft = Arc::clone(&self.draft);
        let free = Some(Arc::clone(&self.free));
        let delays = Arc::clone(&self.delays);
        let input = Some(SubproblemInput { services, edges });
        Self {
            pulls,
            ..Self::build(draft, input, demands, free, delays)
        }
    }

    /// Like [`with_services`](Self::with_services), but on a subset of the nodes. `pulls` holds the
    /// cost of traffic with services outside the subproblem, by service and node, in kilobytes
    /// times milliseconds.
    pub(super) fn with_nodes(
        &self,
        nodes: &[NodeIndex],
        services: Vec<Service>,
        demands: Vec<u64>,
        edges: Vec<Edge>,
        pulls: Vec<f64>,
    ) -> Self {
        let hosts = nodes.iter().map(|node| self.draft.hosts[*node].clone());
        let draft = Arc::new(Draft {
            resources: self.draft.resources.clone(),
            hosts: hosts.collect(),
            weights: self.draft.weights,
            objective: self.draft.objective,
            ..Draft::default()
        });
        let delays = Arc::new(self.delays.between(self.nodes, nodes));
        let input = Some(SubproblemInput { services, edges });
        Self {
            pulls,
            ..Self::build(draft, input, demands, None, delays)
        }
    }

    fn build(
        draft: Arc<Draft>,
        input: Option<SubproblemInput>,
        demands: Vec<u64>,
        free: Option<Arc<[u64]>>,
        delays: Arc<Delays>,
    ) -> Self {
        let (services, edges) = match &input {
            Some(input) => (&input.services, &input.edges),
            None => (&draft.services, &draft.edges),
        };
        let (links, starts) = links(services.len(), edges, draft.weights);
        let allowed = allowed(services, draft.hosts.len());
        let free = free.unwrap_or_else(|| {
            draft
                .hosts
                .iter()
                .flat_map(|host| host.capacity.iter().zip(&host.used))
                .map(|(capacity, used)| capacity.saturating_sub(*used))
                .collect()
        });
        Self {
            nodes: draft.hosts.len(),
            resource_count: draft.resources.len(),
            draft,
            input,
            links,
            starts,
            delays,
            demands,
            free,
            allowed,
            pulls: Vec::new(),
            workload: None,
        }
    }

    /// Returns the problem with the requests that its services answer.
    #[must_use]
    pub fn with_workload(mut self, workload: Workload) -> Self {
        self.workload = Some(Arc::new(workload));
        self
    }

    pub fn workload(&self) -> Option<&Workload> {
        self.workload.as_deref()
    }

    /// Returns the problem with its objective replaced by `objective`.
    #[must_use]
    pub fn with_objective(mut self, objective: Objective) -> Self {
        Arc::make_mut(&mut self.draft).objective = objective;
        self
    }

    /// Returns the draft that the problem was built from.
    ///
    /// A problem derived by the search has the draft of the original problem, or a draft without
    /// services. Use [`services`](Self::services) and [`edges`](Self::edges) for its own data.
    pub fn draft(&self) -> &Draft {
        &self.draft
    }

    /// Returns the resources that capacities and demands refer to.
    pub fn resources(&self) -> &[Resource] {
        &self.draft.resources
    }

    pub fn hosts(&self) -> &[Host] {
        &self.draft.hosts
    }

    pub fn services(&self) -> &[Service] {
        match &self.input {
            Some(input) => &input.services,
            None => &self.draft.services,
        }
    }

    /// Returns the edges as given in the input, without merging or weighting.
    pub fn edges(&self) -> &[Edge] {
        match &self.input {
            Some(input) => &input.edges,
            None => &self.draft.edges,
        }
    }

    pub fn objective(&self) -> &Objective {
        &self.draft.objective
    }

    /// Returns a service's weighted traffic with each of its peers, sorted by peer.
    pub fn links(&self, service: ServiceIndex) -> &[Link] {
        &self.links[self.starts[service]..self.starts[service + 1]]
    }

    /// Returns the one-way delay in milliseconds.
    pub fn delay_ms(&self, from: NodeIndex, to: NodeIndex) -> f64 {
        self.delays.there[from * self.nodes + to]
    }

    /// Returns the longest one-way delay in milliseconds.
    pub fn longest_delay_ms(&self) -> f64 {
        self.delays.longest
    }

    /// Returns the one-way delays from `node` to every node, in milliseconds.
    pub fn delays_from(&self, node: NodeIndex) -> &[f64] {
        &self.delays.there[node * self.nodes..(node + 1) * self.nodes]
    }

    /// Returns the one-way delays from every node to `node`, in milliseconds.
    pub fn delays_to(&self, node: NodeIndex) -> &[f64] {
        &self.delays.back[node * self.nodes..(node + 1) * self.nodes]
    }

    /// Returns the demand of a service, by resource.
    pub fn demand(&self, service: ServiceIndex) -> &[u64] {
        &self.demands[service * self.resource_count..(service + 1) * self.resource_count]
    }

    /// Returns the free capacity of a node, by resource.
    pub fn free(&self, node: NodeIndex) -> &[u64] {
        &self.free[node * self.resource_count..(node + 1) * self.resource_count]
    }

    /// Returns `true` if a service may run on a node, regardless of capacity.
    pub fn allows(&self, service: ServiceIndex, node: NodeIndex) -> bool {
        self.allowed.is_empty() || self.allowed[service * self.nodes + node]
    }

    /// Returns the nodes that a service may run on, regardless of capacity.
    pub fn allowed_nodes(&self, service: ServiceIndex) -> impl Iterator<Item = NodeIndex> + '_ {
        (0..self.nodes).filter(move |node| self.allows(service, *node))
    }

    pub fn pinned(&self, service: ServiceIndex) -> Option<NodeIndex> {
        match self.services()[service].allowed.as_deref() {
            Some([node]) => Some(*node),
            _ => None,
        }
    }

    /// Returns `true` if the service is currently running on a node other than `node`.
    pub fn is_moved(&self, service: ServiceIndex, node: NodeIndex) -> bool {
        let current = self.services()[service].current;
        current.is_some_and(|current| current != node)
    }

    /// Returns the current placement, or `None` if any service is new.
    pub fn current(&self) -> Option<Placement> {
        let nodes = self.services().iter().map(|service| service.current);
        nodes.collect::<Option<_>>().map(Placement::new)
    }

    /// Returns the cost of a service's traffic with services outside the problem, by node, in
    /// kilobytes times milliseconds. Only subproblems of the search have any; others return `None`.
    pub(super) fn pulls(&self, service: ServiceIndex) -> Option<&[f64]> {
        let row = service * self.nodes..(service + 1) * self.nodes;
        (!self.pulls.is_empty()).then(|| &self.pulls[row])
    }

    /// Returns the cost of a link for a service on `node` whose peer is on `other`, in kilobytes
    /// times milliseconds.
    pub fn link_cost(&self, link: &Link, node: NodeIndex, other: NodeIndex) -> f64 {
        link.there * self.delay_ms(node, other) + link.back * self.delay_ms(other, node)
    }
}

/// Builds one link per service and peer. Also returns the offset of each service's links.
fn links(services: usize, edges: &[Edge], weights: Weights) -> (Vec<Link>, Vec<usize>) {
    let (mut unmerged, offsets) = unmerged_links(services, edges, weights);
    let mut starts = Vec::with_capacity(offsets.len());
    starts.push(0);
    let mut links: Vec<Link> = Vec::with_capacity(unmerged.len());
    for service in 0..services {
        let own = &mut unmerged[offsets[service]..offsets[service + 1]];
        own.sort_by_key(|link| link.peer);
        let first = links.len();
        for link in own {
            match links[first..].last_mut() {
                Some(last) if last.peer == link.peer => {
                    last.there += link.there;
                    last.back += link.back;
                }
                _ => links.push(*link),
            }
        }
        starts.push(links.len());
    }
    (links, starts)
}

/// Returns the weighted kilobytes of an edge in both directions, or `None` if it has no traffic.
fn weighted_traffic(edge: &Edge, weights: Weights) -> Option<(f64, f64)> {
    let there = edge.request as f64 / 1000.0 * weights.request;
    let back = edge.response as f64 / 1000.0 * weights.response;
    (there > 0.0 || back > 0.0).then_some((there, back))
}

/// Builds a link at both ends of every edge with traffic, sorted by service and then by edge. Also
/// returns the offset of each service's links.
fn unmerged_links(services: usize, edges: &[Edge], weights: Weights) -> (Vec<Link>, Vec<usize>) {
    // Counting sort: `offsets` first holds the end of each service's range. Filling the ranges
    // backwards leaves it holding their starts.
    let mut offsets = vec![0; services + 1];
    for edge in edges
        .iter()
        .filter(|edge| weighted_traffic(edge, weights).is_some())
    {
        offsets[edge.from] += 1;
        offsets[edge.to] += 1;
    }
    let mut sum = 0;
    for offset in &mut offsets {
        sum += *offset;
        *offset = sum;
    }
    let none = Link {
        peer: 0,
        there: 0.0,
        back: 0.0,
    };
    let mut links = vec![none; sum];
    for edge in edges.iter().rev() {
        if let Some((there, back)) = weighted_traffic(edge, weights) {
            for (service, peer, there, back) in [
                (edge.to, edge.from, back, there),
                (edge.from, edge.to, there, back),
            ] {
                offsets[service] -= 1;
                links[offsets[service]] = Link { peer, there, back };
            }
        }
    }
    (links, offsets)
}

fn allowed(services: &[Service], nodes: usize) -> Vec<bool> {
    if services.iter().all(|service| service.allowed.is_none()) {
        return Vec::new();
    }
    services
        .iter()
        .flat_map(|service| {
            let mut row = vec![service.allowed.is_none(); nodes];
            for node in service.allowed.iter().flatten() {
                row[*node] = true;
            }
            row
        })
        .collect()
}
