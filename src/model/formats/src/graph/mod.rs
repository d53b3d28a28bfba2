//! Converts between delay matrices and GML or GraphML graphs with latencies on their edges.

mod bandwidth;
mod distance;
mod edge_batches;
mod edges;
mod error;
mod gml;
mod graphml;
mod ignored_items;
mod latency;
mod write;

pub(super) use edges::RawEdge;
pub(crate) use error::GraphProblem;
pub(super) use graphml::{LineEnds, parse as parse_xml};
pub(super) use ignored_items::{DEFAULTS, IgnoredItemKind};
pub(super) use latency::{EdgeAttributeKind, LatencyKey, LatencyParser};
pub use write::{to_gml, to_graphml};

use std::borrow::Cow;
use std::collections::HashMap;

use super::csv::delay_cell;
use super::error::{Place, Problem, ReadError};
use super::format_types::DetectedFormat;
use super::imported_network::{ImportScope, ImportedNetwork, NonDelayImpairments};
use super::interpretation_notes::drop_rates;
use super::read_options::ReadOptions;
use bandwidth::{AccessRates, BandwidthParser};
use distance::DistanceParser;
use edges::{RawEdgeList, ResolvedEdges};
use ignored_items::IgnoredItems;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_matrix::{DelayMatrix, MAX_NODES, Metadata};

/// An error and the line number where it occurred.
type ErrorAtLine = (u64, Problem);

#[derive(Debug, Default)]
pub(super) struct Graph<'a> {
    pub(super) vertices: Vec<Vertex<'a>>,
    pub(super) edges: RawEdgeList,
    /// True if edges are directed by default.
    pub(super) directed: bool,
    /// True if two nodes may have several edges, in either direction.
    pub(super) parallel: bool,
    /// True if each edge is an end-to-end path rather than a link, as written by [`to_gml`] and
    /// [`to_graphml`].
    pub(super) direct: bool,
    pub(super) metadata: Metadata,
    pub(super) ignored: IgnoredItems,
    pub(super) bandwidths: BandwidthParser,
    pub(super) distances: DistanceParser,
}

#[derive(Debug)]
pub(super) struct Vertex<'a> {
    pub(super) id: Cow<'a, str>,
    pub(super) label: Option<Cow<'a, str>>,
    pub(super) access: AccessRates,
    pub(super) line: u64,
}

impl Vertex<'_> {
    /// Returns the label, or the id if there is none.
    fn name(&self) -> &str {
        self.label.as_ref().unwrap_or(&self.id)
    }
}

/// The graph attribute with which [`to_gml`] and [`to_graphml`] mark edges as end-to-end paths.
const DIRECT: (&str, &str) = ("paths", "direct");

pub(super) const GML: DetectedFormat = DetectedFormat {
    recognises: gml::starts_as_gml,
    parse: |file, text, options, scope| {
        let mut latencies = latencies(file, options, scope)?;
        let graph = gml::parse(text, &mut latencies)
            .map_err(|(line, problem)| ReadError::new(file, Place::Line(line), problem))?;
        Ok(options.split(collapse(file, graph, &latencies, scope)?))
    },
};

pub(super) const GRAPHML: DetectedFormat = DetectedFormat {
    recognises: is_xml,
    parse: |file, text, options, scope| {
        let mut latencies = latencies(file, options, scope)?;
        let batches = edge_batches::EdgeBatches::new(text, edge_batches::BATCH_BYTES);
        let graph = graphml::read(&batches, &mut latencies)
            .map_err(|(line, problem)| ReadError::new(file, Place::Line(line), problem))?;
        Ok(options.split(collapse(file, graph, &latencies, scope)?))
    },
};

/// Detects XML by its first characters.
fn is_xml(text: &str) -> bool {
    let inside = text.trim_start().strip_prefix('<');
    inside.is_some_and(|inside| {
        inside.starts_with(|first: char| first.is_ascii_alphabetic() || "?!".contains(first))
    })
}

fn latencies(
    file: &str,
    options: ReadOptions,
    scope: ImportScope,
) -> Result<LatencyParser, ReadError> {
    if options.rows.is_some() {
        return Err(ReadError::new(file, Place::File, Problem::NoRows));
    }
    Ok(LatencyParser::for_graph(options, scope))
}

/// Converts a graph to the matrix of its shortest-path delays. If the graph is complete or marked
/// as direct, the delays of its edges are used as they are.
pub(super) fn collapse(
    file: &str,
    graph: Graph<'_>,
    latencies: &LatencyParser,
    scope: ImportScope,
) -> Result<ImportedNetwork, ReadError> {
    build(graph, latencies, scope)
        .map_err(|(line, problem)| ReadError::at_line(file, line, problem))
}

/// Implements [`collapse`]. Errors that concern the whole file have line number 0.
fn build(
    mut graph: Graph<'_>,
    latencies: &LatencyParser,
    scope: ImportScope,
) -> Result<ImportedNetwork, ErrorAtLine> {
    if graph.vertices.len() > MAX_NODES {
        return Err((0, Problem::TooManyNodes));
    }
    if !latencies.ignores_unsupported() {
        let checked = graph.ignored.require_complete(scope);
        checked.map_err(|problem| (0, problem.into()))?;
    }
    if graph.edges.lacks_latencies() {
        return Err((0, GraphProblem::NoLatencies.into()));
    }
    if graph.direct && latencies.splits() {
        return Err((0, GraphProblem::OneWay.into()));
    }
    if scope == ImportScope::All && !latencies.ignores_unsupported() {
        let checked = graph.bandwidths.check();
        checked.map_err(|problem| (0, problem.into()))?;
    }
    let list = std::mem::take(&mut graph.edges);
    let (names, indices) = names(&graph.vertices)?;
    let edges = ResolvedEdges::read(list, &graph, &indices)?;
    // A complete graph holds end-to-end measurements rather than links.
    let is_direct = graph.direct || edges.is_complete(names.len());
    let delays = edges
        .delays(&names, is_direct)
        .map_err(|problem| (0, Problem::from(problem)))?;
    let mut matrix = DelayMatrix::new(names, delays).map_err(|error| (0, Problem::from(error)))?;
    if !is_direct && let Some(detour) = edges.detour(&matrix) {
        matrix.remark(detour);
    }
    if let Some(parallel) = edges.parallel_note() {
        matrix.remark(parallel);
    }
    graph.ignored.add_latencies(latencies.unused());
    graph.ignored.remove_edge_attributes(&graph.distances.used);
    let notes = graph.ignored.notes().chain(graph.bandwidths.note());
    for note in notes.chain(graph.distances.note()) {
        matrix.remark(note);
    }
    matrix.metadata = graph.metadata;
    matrix.metadata.comments.extend_from_slice(&edges.notes);
    latencies
        .finish(&mut matrix.metadata)
        .map_err(|problem| (0, problem))?;
    let mut impairments = NonDelayImpairments::default();
    if scope == ImportScope::All {
        impairments = edges.quantities(&mut matrix, is_direct);
        for (node, Vertex { access, .. }) in graph.vertices.iter().enumerate() {
            impairments
                .uplinks
                .extend(access.up.map(|rate| (node, rate)));
            impairments
                .downlinks
                .extend(access.down.map(|rate| (node, rate)));
        }
    } else {
        if edges.has_rates() {
            drop_rates(&mut matrix, "edge bandwidths");
        }
        if graph
            .vertices
            .iter()
            .any(|vertex| vertex.access != AccessRates::default())
        {
            drop_rates(&mut matrix, "node bandwidths");
        }
    }
    Ok(ImportedNetwork {
        matrix,
        impairments,
    })
}

type VertexIds<'a> = HashMap<&'a str, NodeIndex>;

/// Returns the name of each vertex (its label, or else its id), and a map from ids to indices.
fn names<'a>(vertices: &'a [Vertex<'a>]) -> Result<(Vec<NodeName>, VertexIds<'a>), ErrorAtLine> {
    let mut names = Vec::with_capacity(vertices.len());
    let mut indices = VertexIds::new();
    let mut lines: HashMap<NodeName, u64> = HashMap::new();
    for (index, vertex) in vertices.iter().enumerate() {
        let name = vertex
            .name()
            .parse::<NodeName>()
            .map_err(|error| (vertex.line, Problem::Name(error)))?;
        if let Some(first) = indices.insert(&vertex.id, index) {
            let id = delay_cell::excerpt(&vertex.id);
            let first = vertices[first].line;
            return Err((vertex.line, GraphProblem::IdTwice { id, first }.into()));
        }
        if let Some(first) = lines.insert(name.clone(), vertex.line) {
            let problem = GraphProblem::LabelTwice { label: name, first };
            return Err((vertex.line, problem.into()));
        }
        names.push(name);
    }
    Ok((names, indices))
}

/// Chooses a vertex's label. `name` is preferred if `label` only repeats the id, as in files
/// written by `NetworkX`.
pub(super) fn label<'a>(
    id: &str,
    label: Option<Cow<'a, str>>,
    name: Option<Cow<'a, str>>,
) -> Option<Cow<'a, str>> {
    let label = label.filter(|text| !text.trim().is_empty());
    let name = name.filter(|text| !text.trim().is_empty());
    if label.as_deref().is_none_or(|label| label == id) {
        name.or(label)
    } else {
        label
    }
}

/// Parses the boolean attribute `key`.
fn flag(key: &'static str, value: &str, line: u64) -> Result<bool, ErrorAtLine> {
    match value.trim().to_lowercase().as_str() {
        "1" | "true" => Ok(true),
        "0" | "false" => Ok(false),
        _ => {
            let value = delay_cell::excerpt(value);
            Err((line, GraphProblem::Truth { key, value }.into()))
        }
    }
}

/// Returns `true` if an impairment's value is zero: `0.0`, `0 ms`, `0%`.
pub(super) fn is_zero(value: &str) -> bool {
    let number = value
        .trim()
        .trim_end_matches(|c: char| c.is_alphabetic() || c == '%' || c == ' ');
    number.bytes().all(|byte| b"0.+-".contains(&byte))
}

/// Abbreviates the long unit names that simulators and traffic tools write, if `text` has one.
pub(super) fn short_unit(text: &str) -> String {
    let text = text.trim();
    let start = text.find(|c: char| c.is_alphabetic()).unwrap_or(text.len());
    let (number, unit) = text.split_at(start);
    let short = match unit {
        "nsec" | "nsecs" | "nanosecond" | "nanoseconds" => "ns",
        "μs" | "usec" | "usecs" | "microsecond" | "microseconds" => "us",
        "msec" | "msecs" | "millisecond" | "milliseconds" => "ms",
        "sec" | "secs" | "second" | "seconds" => "s",
        "m" | "mins" | "minute" | "minutes" => "min",
        other => other,
    };
    format!("{number}{short}")
}

#[cfg(test)]
mod tests;
