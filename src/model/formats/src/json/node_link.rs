//! Reads node-link graphs, as `NetworkX` and D3 write them.

use std::borrow::Cow;

use super::ordered_value::OrderedJson;
use super::unit_annotations::latency;
use crate::error::Problem;
use crate::graph::{
    DEFAULTS, Graph, GraphProblem, IgnoredItemKind, LatencyParser, RawEdge, Vertex, label,
};

/// Reads the output of `NetworkX`'s `node_link_data`, whose edges are under `links` before version
/// 3.4 and under `edges` since.
pub(super) fn read<'a>(
    json: &'a OrderedJson,
    nodes: &'a OrderedJson,
    links: &'a OrderedJson,
    latencies: &mut LatencyParser,
) -> Result<Graph<'a>, Problem> {
    let mut graph = Graph {
        directed: json.get("directed") == Some(&OrderedJson::Bool(true)),
        parallel: json.get("multigraph") == Some(&OrderedJson::Bool(true)),
        ..Graph::default()
    };
    if let Some(attributes) = json.get("graph") {
        let defaults = DEFAULTS.iter().filter_map(|key| attributes.get(key));
        for object in defaults.chain([attributes]) {
            check_numbers(object, IgnoredItemKind::GraphAttribute, &mut graph);
        }
    }
    for (index, node) in nodes.elements().iter().enumerate() {
        // Without ids, as in D3 graphs, edges refer to nodes by index.
        let id = non_empty_text(node, "id").unwrap_or_else(|| Cow::Owned(index.to_string()));
        check_numbers(node, IgnoredItemKind::NodeAttribute, &mut graph);
        graph.vertices.push(Vertex {
            access: graph.bandwidths.access(attributes(node)),
            label: label(
                &id,
                non_empty_text(node, "label"),
                non_empty_text(node, "name"),
            ),
            id,
            line: 0,
        });
    }
    for link in links.elements() {
        let latency = latency(link, latencies)?;
        check_numbers(link, IgnoredItemKind::EdgeAttribute, &mut graph);
        let mut edge = RawEdge {
            source: endpoint(link, "source")?,
            target: endpoint(link, "target")?,
            directed: None,
            latency: latency
                .and_then(|(meaning, value)| Some((Cow::Owned(value.scalar()?), meaning, 0))),
            line: 0,
        };
        let distances = &mut graph.distances;
        distances.complete(&mut edge, attributes(link), latencies);
        graph
            .edges
            .push(&edge, graph.bandwidths.edge(attributes(link)), latencies);
    }
    Ok(graph)
}

fn non_empty_text(object: &OrderedJson, key: &str) -> Option<Cow<'static, str>> {
    object
        .get(key)
        .and_then(OrderedJson::scalar)
        .filter(|text| !text.is_empty())
        .map(Cow::Owned)
}

fn endpoint(link: &OrderedJson, key: &'static str) -> Result<Cow<'static, str>, GraphProblem> {
    let element = "an edge";
    link.get(key)
        .and_then(OrderedJson::scalar)
        .map(Cow::Owned)
        .ok_or(GraphProblem::Missing { element, key })
}

fn attributes(object: &OrderedJson) -> impl Iterator<Item = (&str, Cow<'_, str>)> {
    let entries = object.entries().iter();
    entries.filter_map(|(key, value)| Some((key.as_str(), value.scalar()?.into())))
}

/// Records the numbers of `object` that are not read. Its strings may be annotations such as a
/// unit.
fn check_numbers(object: &OrderedJson, kind: IgnoredItemKind, graph: &mut Graph<'_>) {
    for (key, value) in object
        .entries()
        .iter()
        .filter(|(_, value)| value.is_amount())
    {
        let text = value.scalar().unwrap_or_default();
        graph.ignored.check_value(kind, key, &text);
    }
}
