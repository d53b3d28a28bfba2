//! Computes routes through a topology and combines the impairments of the links along each route.

mod sharing;

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use crate::grid::{Grid, Quantity};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Delay, Probability, Rate, Span};
use sharing::Sharing;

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
            jitter: add_variances(self.jitter, next.jitter),
            loss: either(self.loss, next.loss),
            corrupt: either(self.corrupt, next.corrupt),
            rate: rates.min(),
        }
    }
}

/// Returns the standard deviation of the sum of two independent variables.
fn add_variances(a: Span, b: Span) -> Span {
    let [a, b] = [a, b].map(|span| u128::from(span.as_nanos()).pow(2));
    Span::from_nanos(u64::try_from(a.saturating_add(b).isqrt()).unwrap_or(u64::MAX))
}

/// Returns the probability that at least one of two independent events occurs.
fn either(a: Probability, b: Probability) -> Probability {
    let whole = u64::from(Probability::ONE.billionths());
    let neither =
        u64::from(a.complement().billionths()) * u64::from(b.complement().billionths()) + whole / 2;
    u32::try_from(neither / whole)
        .ok()
        .and_then(Probability::from_billionths)
        .unwrap_or_default()
        .complement()
}

/// The routes between all hosts of a topology.
pub(super) struct Routes {
    /// The combined impairments of each path in row-major order; `None` if unreachable.
    pub(super) effects: Vec<Option<LinkEffects>>,
    /// A pair that has several minimum-hop routes with different delays.
    pub(super) ambiguous: Option<(NodeIndex, NodeIndex)>,
    pub(super) sharing: Sharing,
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

/// Finds the routes between the first `hosts` nodes.
pub(super) fn between(
    neighbours: &[Vec<(NodeIndex, LinkEffects)>],
    hosts: usize,
    routing: Routing,
) -> Routes {
    let mut found = Routes {
        effects: Vec::with_capacity(hosts * hosts),
        ambiguous: None,
        sharing: Sharing::default(),
    };
    for from in 0..hosts {
        let routes = match routing {
            Routing::FewestLinks => min_hop_routes(neighbours, from),
            Routing::ShortestDelay => min_delay_routes(neighbours, from),
            Routing::Direct => direct_routes(neighbours, from),
        };
        found.sharing.add(&routes, hosts);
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

/// Finds the link with the lowest delay from `start` to each of its neighbours.
fn direct_routes(
    neighbours: &[Vec<(NodeIndex, LinkEffects)>],
    start: NodeIndex,
) -> Vec<Option<Route>> {
    let mut routes = vec![None; neighbours.len()];
    routes[start] = Some(Route::default());
    for (to, link) in &neighbours[start] {
        let route = Route::default().then(start, *link);
        routes[*to].get_or_insert(route).merge(route);
    }
    routes
}

/// Finds the minimum-delay routes from `start`, breaking ties by hop count.
fn min_delay_routes(
    neighbours: &[Vec<(NodeIndex, LinkEffects)>],
    start: NodeIndex,
) -> Vec<Option<Route>> {
    let mut routes = vec![None; neighbours.len()];
    routes[start] = Some(Route::default());
    let mut queue = BinaryHeap::from([Reverse((Route::default().cost(), start))]);
    while let Some(Reverse((cost, from))) = queue.pop() {
        let Some(route) = routes[from].filter(|route| route.cost() == cost) else {
            continue;
        };
        for (to, link) in &neighbours[from] {
            let longer = route.then(from, *link);
            if routes[*to].is_none_or(|known| longer.cost() < known.cost()) {
                routes[*to] = Some(longer);
                queue.push(Reverse((longer.cost(), *to)));
            }
        }
    }
    routes
}

/// Finds the minimum-hop routes from `start`, breaking ties by delay.
fn min_hop_routes(
    neighbours: &[Vec<(NodeIndex, LinkEffects)>],
    start: NodeIndex,
) -> Vec<Option<Route>> {
    let mut routes = vec![None; neighbours.len()];
    routes[start] = Some(Route::default());
    let mut layer = vec![start];
    while !layer.is_empty() {
        let mut next = Vec::new();
        for from in layer {
            let Some(route): Option<Route> = routes[from] else {
                continue;
            };
            for (to, link) in &neighbours[from] {
                let longer = route.then(from, *link);
                match &mut routes[*to] {
                    None => {
                        routes[*to] = Some(longer);
                        next.push(*to);
                    }
                    Some(known) if known.links == longer.links => known.merge(longer),
                    Some(_) => {}
                }
            }
        }
        layer = next;
    }
    routes
}

impl Route {
    fn cost(&self) -> (Delay, usize) {
        (self.effects.delay, self.links)
    }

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
