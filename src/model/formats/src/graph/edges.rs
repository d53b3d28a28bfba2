//! Graph edges: collected compactly during parsing, then validated and converted to delays.

use std::borrow::Cow;
use std::collections::HashMap;
use std::num::NonZeroU64;

use super::{ErrorAtLine, Graph, GraphProblem, LatencyKey, LatencyParser, VertexIds};
use crate::csv::delay_cell;
use crate::generate::shortest_delays;
use crate::imported_network::NonDelayImpairments;
use crate::interpretation_notes::counted;
use crate::routes::{self, DirectedLink, LinkEffects, LinkGraph, MAX_DIRECTED_LINKS, Routing};
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::{Delay, Probability, Rate};
use longhaul_matrix::DelayMatrix;

/// An edge as written in the file.
#[derive(Debug)]
pub(crate) struct RawEdge<'a> {
    pub(crate) source: Cow<'a, str>,
    pub(crate) target: Cow<'a, str>,
    /// Overrides the graph's default: `Some(true)` if the edge is directed.
    pub(crate) directed: Option<bool>,
    /// The latency attribute's text, the unit and kind that its key implies, and its line number.
    pub(crate) latency: Option<(Cow<'a, str>, LatencyKey, u64)>,
    pub(crate) line: u64,
}

/// A list of edges that stores no per-edge strings, to save memory: a complete graph may have
/// millions of edges.
#[derive(Debug, Default)]
pub(crate) struct RawEdgeList {
    /// An interned number for each node id used by an edge. The node may be declared later in the
    /// file.
    numbers: HashMap<Box<str>, u32>,
    edges: Vec<ResolvedEdge>,
    has_latency: bool,
    /// The first error from parsing an edge's latency, deferred so that syntax and node errors are
    /// reported first.
    error: Option<ErrorAtLine>,
}

#[derive(Debug)]
struct ResolvedEdge {
    /// The interned source and target ids.
    ends: [u32; 2],
    directed: Option<bool>,
    delay: Delay,
    bits_per_second: Option<NonZeroU64>,
    loss: Probability,
    line: u64,
}

impl RawEdgeList {
    pub(crate) fn push(
        &mut self,
        edge: &RawEdge<'_>,
        rate: Option<Rate>,
        latencies: &mut LatencyParser,
    ) {
        self.has_latency |= edge.latency.is_some();
        if self.error.is_some() {
            return;
        }
        let ends = [self.number(&edge.source), self.number(&edge.target)];
        let mut delay = Delay::ZERO;
        if ends[0] != ends[1] {
            match latency(edge, latencies) {
                Ok(read) => delay = read,
                Err(failure) => self.error = Some(failure),
            }
        }
        self.edges.push(ResolvedEdge {
            ends,
            directed: edge.directed,
            delay,
            bits_per_second: rate.and_then(|rate| NonZeroU64::new(rate.bits_per_second())),
            loss: latencies.take_loss(),
            line: edge.line,
        });
    }

    /// Returns `true` if there are edges, and none has a latency.
    pub(super) fn lacks_latencies(&self) -> bool {
        !self.edges.is_empty() && !self.has_latency
    }

    fn number(&mut self, id: &str) -> u32 {
        if let Some(number) = self.numbers.get(id) {
            return *number;
        }
        // The file size limit keeps the number of ids below `u32::MAX`.
        let number = u32::try_from(self.numbers.len()).unwrap_or(u32::MAX);
        self.numbers.insert(id.into(), number);
        number
    }

    /// Maps each interned id to its node. Fails on the first edge with an unknown id.
    fn nodes(&self, indices: &VertexIds<'_>) -> Result<Vec<NodeIndex>, ErrorAtLine> {
        let mut ids = vec![""; self.numbers.len()];
        for (id, number) in &self.numbers {
            ids[*number as usize] = id;
        }
        // Ids are interned in file order.
        (0..)
            .zip(ids)
            .map(|(number, id)| {
                indices.get(id).copied().ok_or_else(|| {
                    let first = self.edges.iter().find(|link| link.ends.contains(&number));
                    let problem = GraphProblem::UnknownId(delay_cell::excerpt(id));
                    (first.map_or(0, |link| link.line), problem.into())
                })
            })
            .collect()
    }
}

fn latency(edge: &RawEdge<'_>, latencies: &mut LatencyParser) -> Result<Delay, ErrorAtLine> {
    let Some((text, meaning, line)) = &edge.latency else {
        let from = delay_cell::excerpt(&edge.source);
        let to = delay_cell::excerpt(&edge.target);
        return Err((edge.line, GraphProblem::NoLatency { from, to }.into()));
    };
    latencies
        .read(text, *meaning)
        .map_err(|problem| (*line, problem))
}

pub(super) struct ResolvedEdges {
    neighbours: Vec<Vec<(NodeIndex, Delay)>>,
    /// The edges with their rates. A large graph without rates has no use for them.
    links: Option<Vec<DirectedLink>>,
    has_rates: bool,
    has_losses: bool,
    pub(super) notes: Vec<String>,
    /// The number of edges that duplicate another edge but have a different delay or rate.
    parallel: usize,
}

impl ResolvedEdges {
    pub(super) fn read(
        list: RawEdgeList,
        graph: &Graph<'_>,
        indices: &VertexIds<'_>,
    ) -> Result<Self, ErrorAtLine> {
        let nodes = list.nodes(indices)?;
        if let Some(error) = list.error {
            return Err(error);
        }
        let mut resolved_edges = list.edges;
        let all = resolved_edges.len();
        resolved_edges.retain(|link| link.ends[0] != link.ends[1]);
        let loops = all - resolved_edges.len();
        let mut neighbours = vec![Vec::new(); graph.vertices.len()];
        let has_rates = resolved_edges
            .iter()
            .any(|link| link.bits_per_second.is_some());
        let has_losses = resolved_edges
            .iter()
            .any(|link| link.loss != Probability::ZERO);
        let mut directed =
            (has_rates || has_losses || resolved_edges.len() <= MAX_DIRECTED_LINKS).then(Vec::new);
        for link in &resolved_edges {
            let (source, target) = link.between(&nodes);
            let back = (!link.is_directed(graph)).then_some((target, source));
            for (from, to) in std::iter::once((source, target)).chain(back) {
                neighbours[from].push((to, link.delay));
                if let Some(directed) = &mut directed {
                    directed.push((from, to, link.effects()));
                }
            }
        }
        let mut edges = Self {
            neighbours,
            links: directed,
            has_rates,
            has_losses,
            notes: Vec::new(),
            parallel: check_repeated(resolved_edges, &nodes, graph)?,
        };
        edges.notes.extend(edges.parallel_note());
        if loops > 0 {
            let loops = counted(loops, "edge");
            edges
                .notes
                .push(format!("dropped: {loops} from a node to itself"));
        }
        Ok(edges)
    }

    pub(super) fn has_rates(&self) -> bool {
        self.has_rates
    }

    /// Returns the links, and the loss and the lowest rate on each path. Notes the shared edges in
    /// `matrix`.
    pub(super) fn quantities(&self, matrix: &mut DelayMatrix, direct: bool) -> NonDelayImpairments {
        let routing = if direct {
            Routing::Direct
        } else {
            Routing::ShortestDelay
        };
        let mut impairments = NonDelayImpairments::default();
        let Some(links) = &self.links else {
            return impairments;
        };
        impairments.links = LinkGraph::new(matrix.names(), links, routing);
        if self.has_rates || self.has_losses {
            let n = matrix.len();
            let routes = routes::between(links, [n, n], routing);
            impairments.rate = routes.grid(n, |effects| effects.rate);
            impairments.loss = routes.grid(n, |effects| {
                Some(effects.loss).filter(|loss| *loss != Probability::ZERO)
            });
            let remark = routes.link_loads.note(matrix.names());
            if let Some(graph) = &mut impairments.links {
                graph.unshared_remark.clone_from(&remark);
            }
            if let Some(remark) = remark {
                matrix.remark(remark);
            }
        }
        impairments
    }

    pub(super) fn parallel_note(&self) -> Option<String> {
        (self.parallel > 0).then(|| {
            let edges = counted(self.parallel, "parallel edge");
            format!("ignored {edges}; only the shortest edge between two nodes is used")
        })
    }

    pub(super) fn delays(
        &self,
        names: &[NodeName],
        direct: bool,
    ) -> Result<Vec<Delay>, GraphProblem> {
        let mut delays = Vec::with_capacity(names.len() * names.len());
        for from in 0..names.len() {
            let ways = if direct {
                self.direct_delays(from)
            } else {
                shortest_delays(&self.neighbours, from)
            };
            for (to, way) in ways.into_iter().enumerate().take(names.len()) {
                let from = &names[from];
                let to = &names[to];
                delays.push(way.ok_or_else(|| GraphProblem::NoWay {
                    from: from.clone(),
                    to: to.clone(),
                })?);
            }
        }
        Ok(delays)
    }

    /// Returns `true` if the graph is complete and has exactly `nodes` nodes.
    pub(super) fn is_complete(&self, nodes: usize) -> bool {
        self.neighbours.len() == nodes
            && (0..nodes).all(|from| self.direct_delays(from).iter().all(Option::is_some))
    }

    /// Returns a note if some multi-hop route is faster than the direct edge between its endpoints.
    pub(super) fn detour(&self, matrix: &DelayMatrix) -> Option<String> {
        let mut longer = Vec::new();
        for from in 0..matrix.len() {
            let edges = self.direct_delays(from).into_iter().take(matrix.len());
            for (to, edge) in edges.enumerate() {
                if let Some(edge) = edge.filter(|edge| *edge > matrix.delay(from, to)) {
                    longer.push((from, to, edge));
                }
            }
        }
        let (from, to, edge) = *longer.first()?;
        Some(format!(
            "{} paths use a route that is shorter than their direct edge, such as {} → {} ({} \
             instead of {edge}); to use only direct edges, give every pair of nodes an edge",
            longer.len(),
            delay_cell::excerpt(matrix.names()[from].as_str()),
            delay_cell::excerpt(matrix.names()[to].as_str()),
            matrix.delay(from, to)
        ))
    }

    fn direct_delays(&self, from: NodeIndex) -> Vec<Option<Delay>> {
        let mut ways = vec![None; self.neighbours.len()];
        ways[from] = Some(Delay::ZERO);
        for (to, delay) in &self.neighbours[from] {
            ways[*to] = Some(ways[*to].map_or(*delay, |known: Delay| known.min(*delay)));
        }
        ways
    }
}

impl ResolvedEdge {
    /// Returns the source and target nodes. `nodes` maps interned ids to node indices.
    fn between(&self, nodes: &[NodeIndex]) -> (NodeIndex, NodeIndex) {
        self.ends.map(|number| nodes[number as usize]).into()
    }

    fn effects(&self) -> LinkEffects {
        LinkEffects {
            delay: self.delay,
            loss: self.loss,
            rate: self
                .bits_per_second
                .map(|bits| Rate::from_bits_per_second(bits.get())),
            ..LinkEffects::default()
        }
    }

    fn is_directed(&self, graph: &Graph<'_>) -> bool {
        self.directed.unwrap_or(graph.directed)
    }

    /// Returns a key that is equal for all edges of one path; an undirected edge's endpoints are
    /// sorted.
    fn path(&self, nodes: &[NodeIndex], graph: &Graph<'_>) -> (NodeIndex, NodeIndex) {
        let (source, target) = self.between(nodes);
        if self.is_directed(graph) {
            (source, target)
        } else {
            (source.min(target), source.max(target))
        }
    }
}

/// Counts parallel edges, among which the lowest delay is used. Unless `graph.parallel` is set,
/// fails if an undirected edge is listed in both directions with different delays, which is
/// ambiguous.
fn check_repeated(
    mut edges: Vec<ResolvedEdge>,
    nodes: &[NodeIndex],
    graph: &Graph<'_>,
) -> Result<usize, ErrorAtLine> {
    edges.sort_unstable_by_key(|link| (link.path(nodes, graph), link.line));
    let mut parallel = 0;
    for pair in edges.windows(2) {
        let [first, second] = pair else {
            continue;
        };
        let (from, to) = first.path(nodes, graph);
        if (from, to) != second.path(nodes, graph) || first.effects() == second.effects() {
            continue;
        }
        if first.delay != second.delay && first.ends != second.ends && !graph.parallel {
            let problem = GraphProblem::BothWays {
                from: delay_cell::excerpt(graph.vertices[from].name()),
                to: delay_cell::excerpt(graph.vertices[to].name()),
                first: first.delay,
                second: second.delay,
            };
            return Err((second.line, problem.into()));
        }
        parallel += 1;
    }
    Ok(parallel)
}
