//! [`Topology`]: the links of a network, and the routes over them.

use std::collections::HashMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::stream_ids::named_seed;
use crate::{Hop, PathImpairments, Route};
use longhaul_core::routing::{RoutingEdge, RoutingGraph, RoutingMetric};
use longhaul_core::topology::{Node, NodeIndex, NodeName};
use longhaul_core::units::Span;

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Topology {
    /// The directions of all links, in the order of the file.
    pub hops: Vec<Arc<Hop>>,
    /// All nodes of the network, in order.
    pub nodes: Arc<[NodeAttachment]>,
    pub metric: RoutingMetric,
    /// Time from a failure or repair until the routes change.
    pub convergence: Span,
    /// True if the links come from the file of another tool.
    pub is_imported: bool,
    /// True if each path gets the rates of its links for itself.
    pub is_unshared: bool,
}

/// The place of a node in a topology.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeAttachment {
    pub node: NodeName,
    /// The end of links that the node is or belongs to. Without one, its paths cross no link.
    pub end: Option<String>,
}

impl Topology {
    /// Returns `true` if the packets of all nodes pass the links in one delay line. Imported links
    /// need that only for their rates.
    pub fn is_shared(&self) -> bool {
        !self.is_unshared && (!self.is_imported || self.has_rates())
    }

    pub fn has_rates(&self) -> bool {
        self.hops.iter().any(|hop| hop.impairment.rate.is_some())
    }

    /// Returns the names of the links, in the order of the file.
    pub fn link_names(&self) -> Vec<&str> {
        let mut seen = std::collections::HashSet::new();
        let names = self.hops.iter().map(|hop| hop.link.as_str());
        names.filter(|name| seen.insert(*name)).collect()
    }

    /// Returns the directions that `before` lacks, or has with other settings or another state.
    pub fn changes_since(&self, before: Option<&Self>) -> Vec<Arc<Hop>> {
        let earlier = before.iter().flat_map(|before| &before.hops);
        let earlier: HashMap<_, _> = earlier.map(|hop| ((&hop.link, &hop.from), hop)).collect();
        let changed = self.hops.iter().filter(|hop| {
            earlier.get(&(&hop.link, &hop.from)).is_none_or(|old| {
                old.impairment != hop.impairment || old.is_failed != hop.is_failed
            })
        });
        changed.cloned().collect()
    }

    /// Gives each direction of each link a seed that depends only on `seed` and its name.
    pub fn seed(&mut self, seed: Option<u64>) {
        for hop in self.hops.iter_mut().map(Arc::make_mut) {
            let name = format!("link\0{}\0{}", hop.link, hop.from);
            hop.impairment.seed = seed.map(|seed| named_seed(seed, &name));
        }
    }

    /// Returns the topology for other nodes, each with the index of the node whose place it takes.
    #[must_use]
    pub fn for_nodes(&self, nodes: impl IntoIterator<Item = (NodeName, NodeIndex)>) -> Self {
        let nodes = nodes.into_iter().map(|(node, old)| NodeAttachment {
            node,
            end: self.nodes.get(old).and_then(|old| old.end.clone()),
        });
        Self {
            nodes: nodes.collect(),
            ..self.clone()
        }
    }

    /// Returns the topology with the names of `nodes`, as a file may list its nodes by position.
    pub fn named(self: &Arc<Self>, nodes: &[Node]) -> Arc<Self> {
        let names = nodes.iter().map(|node| &node.name);
        if names.clone().eq(self.nodes.iter().map(|known| &known.node)) {
            return Arc::clone(self);
        }
        Arc::new(self.for_nodes(names.cloned().zip(0..)))
    }

    pub fn router(&self) -> RouteFinder<'_> {
        let mut vertices: HashMap<&str, usize> = HashMap::new();
        let ends = self.hops.iter().flat_map(|hop| [&hop.from, &hop.to]);
        for end in ends.chain(self.nodes.iter().flat_map(|node| &node.end)) {
            let next = vertices.len();
            vertices.entry(end).or_insert(next);
        }
        let usable: Vec<&Arc<Hop>> = self.hops.iter().filter(|hop| !hop.is_avoided).collect();
        let edges = usable.iter().map(|hop| RoutingEdge {
            from: vertices[hop.from.as_str()],
            to: vertices[hop.to.as_str()],
            delay: hop.impairment.delay,
        });
        RouteFinder {
            graph: RoutingGraph::new(vertices.len(), edges.collect(), self.metric),
            usable,
            homes: (self.nodes.iter())
                .map(|node| node.end.as_deref().map(|end| vertices[end]))
                .collect(),
            is_shared: self.is_shared(),
            is_imported: self.is_imported,
        }
    }
}

/// Computes the routes of a [`Topology`].
#[derive(Debug)]
pub struct RouteFinder<'a> {
    graph: RoutingGraph,
    /// The hop of each edge.
    usable: Vec<&'a Arc<Hop>>,
    /// The vertex of each node.
    homes: Vec<Option<usize>>,
    is_shared: bool,
    is_imported: bool,
}

impl RouteFinder<'_> {
    /// Returns the route from a node to each node, or `None` where a path crosses no link.
    pub fn routes(&self, from: NodeIndex) -> Vec<Option<Route>> {
        let Some(root) = self.homes[from] else {
            return vec![None; self.homes.len()];
        };
        let tree = self.graph.tree(root);
        let mut by_vertex: HashMap<usize, Route> = HashMap::new();
        let routes = self.homes.iter().map(|home| {
            let vertex = home.filter(|vertex| *vertex != root)?;
            let route = by_vertex.entry(vertex).or_insert_with(|| Route {
                hops: (tree.route(vertex).into_iter())
                    .map(|edge| Arc::clone(self.usable[edge]))
                    .collect(),
                is_shared: self.is_shared,
                is_imported: self.is_imported,
            });
            Some(route.clone())
        });
        routes.collect()
    }

    /// Returns the nodes to which several equally good routes lead from `from`.
    pub fn with_equal_routes(&self, from: NodeIndex) -> Vec<NodeIndex> {
        let Some(root) = self.homes[from] else {
            return Vec::new();
        };
        let tree = self.graph.tree(root);
        (0..self.homes.len())
            .filter(|to| self.homes[*to].is_some_and(|vertex| tree.has_equal_route(vertex)))
            .collect()
    }
}

impl PathImpairments {
    /// Replaces the route of the path and of its services.
    #[must_use]
    pub fn rerouted(self, route: Option<&Route>) -> Self {
        self.map(|impairment| impairment.rerouted(route.cloned()))
    }

    /// Replaces the impairment of the path and of each service.
    #[must_use]
    pub fn map(self, change: impl Fn(crate::Impairment) -> crate::Impairment) -> Self {
        let ports = self.ports.into_iter();
        Self {
            all: change(self.all),
            ports: ports.map(|(service, own)| (service, change(own))).collect(),
            except: self.except,
        }
    }
}
