//! Shortest routes through a directed graph. Performs no I/O.

use std::cmp::{Ordering, Reverse};
use std::collections::BinaryHeap;

use serde::{Deserialize, Serialize};

use crate::units::Delay;

/// The quantity that routes minimise. The other one breaks ties, and then the order of the edges.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum RoutingMetric {
    #[default]
    Delay,
    Hops,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RoutingEdge {
    pub from: usize,
    pub to: usize,
    pub delay: Delay,
}

#[derive(Debug)]
pub struct RoutingGraph {
    edges: Vec<RoutingEdge>,
    /// The indices of the edges that start at each vertex.
    outgoing: Vec<Vec<usize>>,
    metric: RoutingMetric,
}

/// The routes from one vertex to all others.
#[derive(Debug)]
pub struct ShortestPathTree {
    /// For each vertex but the root, the last edge of its route and the start of that edge.
    last: Vec<Option<(usize, usize)>>,
    reached: Vec<usize>,
    /// For each vertex, whether an equally good route ends with another edge.
    has_rival: Vec<bool>,
}

impl RoutingGraph {
    /// Creates a graph whose edges connect vertices below `vertices`.
    pub fn new(vertices: usize, edges: Vec<RoutingEdge>, metric: RoutingMetric) -> Self {
        let mut outgoing = vec![Vec::new(); vertices];
        for (index, edge) in edges.iter().enumerate() {
            outgoing[edge.from].push(index);
        }
        Self {
            edges,
            outgoing,
            metric,
        }
    }

    /// Returns the indices of the edges that start at `vertex`.
    pub fn outgoing(&self, vertex: usize) -> &[usize] {
        &self.outgoing[vertex]
    }

    /// Finds the shortest routes from `root`, with Dijkstra's algorithm.
    pub fn tree(&self, root: usize) -> ShortestPathTree {
        let mut tree = ShortestPathTree {
            last: vec![None; self.outgoing.len()],
            reached: Vec::new(),
            has_rival: vec![false; self.outgoing.len()],
        };
        let mut costs = vec![[u64::MAX; 2]; self.outgoing.len()];
        costs[root] = [0; 2];
        let mut queue = BinaryHeap::from([Reverse((costs[root], root))]);
        while let Some(Reverse((cost, from))) = queue.pop() {
            if cost != costs[from] {
                continue;
            }
            tree.reached.push(from);
            for &index in &self.outgoing[from] {
                let RoutingEdge { to, delay, .. } = self.edges[index];
                let longer = self.extended(cost, delay);
                if longer <= costs[to] {
                    tree.has_rival[to] = longer == costs[to];
                }
                match longer.cmp(&costs[to]) {
                    Ordering::Less => {
                        costs[to] = longer;
                        tree.last[to] = Some((index, from));
                        queue.push(Reverse((longer, to)));
                    }
                    Ordering::Equal if tree.prefers((index, from), to) => {
                        tree.last[to] = Some((index, from));
                    }
                    Ordering::Equal | Ordering::Greater => {}
                }
            }
        }
        tree
    }

    fn extended(&self, [first, second]: [u64; 2], delay: Delay) -> [u64; 2] {
        match self.metric {
            RoutingMetric::Delay => [first.saturating_add(delay.as_nanos()), second + 1],
            RoutingMetric::Hops => [first + 1, second.saturating_add(delay.as_nanos())],
        }
    }
}

impl ShortestPathTree {
    /// Returns the vertices that have a route, the root first and each after its predecessor.
    pub fn reached(&self) -> &[usize] {
        &self.reached
    }

    pub fn last_edge(&self, vertex: usize) -> Option<usize> {
        self.last[vertex].map(|(edge, _)| edge)
    }

    /// Returns the edges from the root to `vertex`. There are none if it has no route.
    pub fn route(&self, vertex: usize) -> Vec<usize> {
        let mut edges: Vec<usize> = self
            .backwards(self.last[vertex])
            .map(|(edge, _)| edge)
            .collect();
        edges.reverse();
        edges
    }

    /// Returns `true` if another route to `vertex` is as short and has as few edges.
    pub fn has_equal_route(&self, vertex: usize) -> bool {
        self.has_rival[vertex]
            || (self.backwards(self.last[vertex])).any(|(_, from)| self.has_rival[from])
    }

    fn backwards(&self, last: Option<(usize, usize)>) -> impl Iterator<Item = (usize, usize)> {
        std::iter::successors(last, |(_, from)| self.last[*from])
    }

    /// Returns `true` if the route that ends with `last` has the earliest edge that it does not
    /// share with the equally long route to `vertex`. This rule chooses the same links in both
    /// directions.
    fn prefers(&self, last: (usize, usize), vertex: usize) -> bool {
        let pairs = self
            .backwards(Some(last))
            .zip(self.backwards(self.last[vertex]));
        let mut earliest = [usize::MAX; 2];
        for (new, old) in pairs.take_while(|(new, old)| new != old) {
            earliest = [earliest[0].min(new.0), earliest[1].min(old.0)];
        }
        earliest[0] < earliest[1]
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Returns all routes from `from` to `to` that visit no vertex twice.
    fn all_routes(edges: &[RoutingEdge], from: usize, to: usize, seen: u32) -> Vec<Vec<usize>> {
        if from == to {
            return vec![Vec::new()];
        }
        let mut routes = Vec::new();
        for (index, edge) in edges.iter().enumerate() {
            if edge.from == from && seen & 1 << edge.to == 0 {
                for rest in all_routes(edges, edge.to, to, seen | 1 << edge.to) {
                    routes.push([vec![index], rest].concat());
                }
            }
        }
        routes
    }

    proptest! {
        #[test]
        fn routes_equal_those_of_exhaustive_search(
            links in prop::collection::vec((0..6usize, 0..6usize, 0..3u64), 0..11),
            by_hops: bool,
        ) {
            let mut edges = Vec::new();
            for (a, b, millis) in links {
                let delay = Delay::from_millis(millis);
                edges.extend([(a, b), (b, a)].map(|(from, to)| RoutingEdge { from, to, delay }));
            }
            let metric = if by_hops { RoutingMetric::Hops } else { RoutingMetric::Delay };
            let graph = RoutingGraph::new(6, edges.clone(), metric);
            let tree = graph.tree(0);
            for to in 1..6 {
                let best = all_routes(&edges, 0, to, 1).into_iter().min_by_key(|route| {
                    let delay: u64 = route.iter().map(|edge| edges[*edge].delay.as_nanos()).sum();
                    let hops = route.len() as u64;
                    let mut sorted = route.clone();
                    sorted.sort_unstable();
                    (if by_hops { [hops, delay] } else { [delay, hops] }, sorted)
                });
                prop_assert_eq!(tree.route(to), best.unwrap_or_default());
                let back: Vec<usize> =
                    graph.tree(to).route(0).into_iter().rev().map(|edge| edge ^ 1).collect();
                prop_assert_eq!(tree.route(to), back);
            }
        }
    }
}
