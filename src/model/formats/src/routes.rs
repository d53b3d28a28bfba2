//! Computes routes through a topology and combines the impairments of the links along each route.

mod oversubscribed_links;

use crate::path_value_table::{Grid, Quantity};
use longhaul_core::routing::{RoutingEdge, RoutingGraph, RoutingMetric};
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::{Delay, Probability, Rate, Span};
use oversubscribed_links::LinkLoads;

/// The rule for choosing a path's route.
#[derive(Debug, Clone, Copy, Default)]
pub(super) enum Routing {
    #[default]
    FewestLinks,
    ShortestDelay,
    /// Every path is a single link.
    Direct,
}

/// The impairments that a link, or a sequence of links, applies to packets in one direction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LinkEffects {
    pub delay: Delay,
    pub jitter: Span,
    pub loss: Probability,
    pub corrupt: Probability,
    pub rate: Option<Rate>,
}

impl LinkEffects {
    /// Combines this link with the next: delays add, jitter variances add, and the lower rate
    /// applies.
    fn then(self, next: Self) -> Self {
        let rates = [self.rate, next.rate].into_iter().flatten();
        Self {
            delay: Delay::from_nanos(self.delay.as_nanos().saturating_add(next.delay.as_nanos())),
            jitter: self.jitter.hypot(next.jitter),
            loss: self.loss.either(next.loss),
            corrupt: self.corrupt.either(next.corrupt),
            rate: rates.min(),
        }
    }
}

/// One direction of a link: the nodes at its start and its end, and its impairments.
pub type DirectedLink = (NodeIndex, NodeIndex, LinkEffects);

/// Maximum number of directions of links in a [`LinkGraph`].
pub const MAX_DIRECTED_LINKS: usize = 4_096;

/// The links of a file, for testbeds that emulate them one by one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LinkGraph {
    /// The nodes of the file's matrix, followed by those that only forward.
    pub names: Vec<NodeName>,
    pub links: Vec<DirectedLink>,
    pub metric: RoutingMetric,
    pub is_jitter_normal: bool,
    /// The remark of the file's matrix that holds only where paths do not share the links.
    pub unshared_remark: Option<String>,
}

impl LinkGraph {
    /// Returns `None` if paths are single links, or if there are too many.
    pub(super) fn new(
        names: &[NodeName],
        links: &[DirectedLink],
        routing: Routing,
    ) -> Option<Self> {
        let metric = routing
            .metric()
            .filter(|_| links.len() <= MAX_DIRECTED_LINKS)?;
        Some(Self {
            names: names.to_vec(),
            links: links.to_vec(),
            metric,
            is_jitter_normal: false,
            unshared_remark: None,
        })
    }
}

impl Routing {
    fn metric(self) -> Option<RoutingMetric> {
        match self {
            Self::FewestLinks => Some(RoutingMetric::Hops),
            Self::ShortestDelay => Some(RoutingMetric::Delay),
            Self::Direct => None,
        }
    }
}

/// The routes between all hosts of a topology.
pub(super) struct Routes {
    /// The combined impairments of each path in row-major order; `None` if unreachable.
    pub(super) effects: Vec<Option<LinkEffects>>,
    /// A pair that has several minimum-hop routes with different delays.
    pub(super) ambiguous: Option<(NodeIndex, NodeIndex)>,
    pub(super) link_loads: LinkLoads,
}

impl Routes {
    /// Returns one quantity of the paths between `hosts` nodes, or `None` if no path has it.
    pub(super) fn grid<T: Quantity>(
        &self,
        hosts: usize,
        quantity: impl Fn(LinkEffects) -> Option<T>,
    ) -> Option<Grid<T>> {
        let mut values = self
            .effects_or_cut()
            .enumerate()
            .filter_map(|(index, effects)| {
                Some(((index / hosts, index % hosts), quantity(effects)?))
            })
            .peekable();
        values.peek()?;
        Some(Grid::from_paths(hosts, values))
    }

    /// Returns the impairments of all paths. A path without a route has 100% loss.
    pub(super) fn effects_or_cut(&self) -> impl Iterator<Item = LinkEffects> {
        self.effects.iter().map(|route| {
            route.unwrap_or(LinkEffects {
                loss: Probability::ONE,
                ..LinkEffects::default()
            })
        })
    }
}

/// A candidate route from the start node to another node, with its combined impairments.
#[derive(Debug, Clone, Copy, Default)]
struct Route {
    effects: LinkEffects,
    links: usize,
    /// The node at which the last link starts, and the rate of that link.
    last: Option<(NodeIndex, Option<Rate>)>,
    /// The longest delay among the routes with the same hop count.
    longest: Delay,
}

/// Finds the routes between the first `hosts` of `nodes` nodes.
pub(super) fn between(
    links: &[DirectedLink],
    [nodes, hosts]: [usize; 2],
    routing: Routing,
) -> Routes {
    let edges = links.iter().map(|&(from, to, effects)| RoutingEdge {
        from,
        to,
        delay: effects.delay,
    });
    let graph = RoutingGraph::new(nodes, edges.collect(), routing.metric().unwrap_or_default());
    let mut found = Routes {
        effects: Vec::with_capacity(hosts * hosts),
        ambiguous: None,
        link_loads: LinkLoads::default(),
    };
    for from in 0..hosts {
        let mut routes = vec![None; nodes];
        routes[from] = Some(Route::default());
        match routing.metric() {
            Some(metric) => add_shortest_routes(&mut routes, from, &graph, links, metric),
            None => add_direct_routes(&mut routes, from, &graph, links),
        }
        found.link_loads.add(&routes, hosts);
        for (to, route) in routes.iter().enumerate().take(hosts) {
            found.effects.push(route.map(|route| route.effects));
            if found.ambiguous.is_none()
                && route.is_some_and(|route| route.longest != route.effects.delay)
            {
                found.ambiguous = Some((from, to));
            }
        }
    }
    found
}

/// Adds the link with the lowest delay from `start` to each of its neighbours.
fn add_direct_routes(
    routes: &mut [Option<Route>],
    start: NodeIndex,
    graph: &RoutingGraph,
    links: &[DirectedLink],
) {
    for (_, to, link) in graph.outgoing(start).iter().map(|edge| links[*edge]) {
        let route = Route::default().then(start, link);
        routes[to].get_or_insert(route).merge(route);
    }
}

fn add_shortest_routes(
    routes: &mut [Option<Route>],
    start: NodeIndex,
    graph: &RoutingGraph,
    links: &[DirectedLink],
    metric: RoutingMetric,
) {
    let tree = graph.tree(start);
    for edge in tree
        .reached()
        .iter()
        .filter_map(|node| tree.last_edge(*node))
    {
        let (from, to, link) = links[edge];
        routes[to] = routes[from].map(|route| route.then(from, link));
    }
    if metric != RoutingMetric::Hops {
        return;
    }
    // Find the longest of the routes that have equally few links.
    let edges = tree.reached().iter().flat_map(|node| graph.outgoing(*node));
    for (from, to, link) in edges.map(|edge| links[*edge]) {
        if let Some(other) = routes[from].map(|route| route.then(from, link))
            && let Some(known) = routes[to]
                .as_mut()
                .filter(|known| known.links == other.links)
        {
            known.merge(other);
        }
    }
}

impl Route {
    fn then(self, from: NodeIndex, link: LinkEffects) -> Self {
        let effects = self.effects.then(link);
        let longest = self
            .longest
            .as_nanos()
            .saturating_add(link.delay.as_nanos());
        Self {
            effects,
            links: self.links + 1,
            last: Some((from, link.rate)),
            longest: Delay::from_nanos(longest),
        }
    }

    /// Merges an alternative route with the same hop count, keeping the faster one.
    fn merge(&mut self, other: Self) {
        if other.effects.delay < self.effects.delay {
            self.effects = other.effects;
            self.last = other.last;
        }
        self.longest = self.longest.max(other.longest);
    }
}
