//! Parses GraphML into a [`Graph`]. Attributes are `<data>` elements named by a `<key>`.

use std::borrow::Cow;
use std::collections::HashMap;

use roxmltree::{Document, Node, ParsingOptions};

use super::bandwidth::{AccessRates, is_bandwidth};
use super::edge_batches::EdgeBatches;
use super::{
    DIRECT, EdgeAttributeKind, ErrorAtLine, Graph, GraphProblem, IgnoredItemKind, IgnoredItems,
    LatencyParser, RawEdge, Vertex, flag, label,
};
use crate::csv::delay_cell::excerpt;
use crate::error::Problem;
use crate::format_hints;

/// Parses XML, allowing a DTD. The parser loads no external resources and limits entity expansion.
pub(crate) fn parse(text: &str) -> Result<Document<'_>, ErrorAtLine> {
    let options = ParsingOptions {
        allow_dtd: true,
        ..ParsingOptions::default()
    };
    Document::parse_with_options(text, options).map_err(|error| {
        let problem = GraphProblem::Xml(error.to_string());
        (u64::from(error.pos().row), problem.into())
    })
}

/// Reads the graph. Malformed XML anywhere in the file is reported before any other error.
pub(super) fn read(
    batches: &EdgeBatches<'_>,
    latencies: &mut LatencyParser,
) -> Result<Graph<'static>, ErrorAtLine> {
    build_graph(batches, latencies).map_err(|failure| {
        let valid = batches.iter().take_while(|(text, _)| parse(text).is_ok());
        let rest = batches.without(valid.count());
        parse(&rest).err().unwrap_or(failure)
    })
}

fn build_graph(
    batches: &EdgeBatches<'_>,
    latencies: &mut LatencyParser,
) -> Result<Graph<'static>, ErrorAtLine> {
    let frame = batches.without(usize::MAX);
    let document = parse(&frame)?;
    let root = document.root_element();
    let reader = GraphmlReader::new(&frame, root);
    if root.tag_name().name() != "graphml" {
        let name = root.tag_name().name();
        let other = format_hints::by_root(name).map(Problem::OtherFormat);
        let problem = other.unwrap_or_else(|| GraphProblem::NotGraphMl(excerpt(name)).into());
        return Err((reader.line(root), problem));
    }
    let Some(list) = elements(root, "graph").next() else {
        return Err((reader.line(root), GraphProblem::NoGraph.into()));
    };
    let mut graph = Graph {
        direct: reader.text(list, DIRECT.0) == Some(DIRECT.1),
        directed: match list.attribute("edgedefault") {
            None | Some("directed") => true,
            Some("undirected") => false,
            Some(other) => {
                let problem = GraphProblem::EdgeDefault(excerpt(other));
                return Err((reader.line(list), problem.into()));
            }
        },
        ..Graph::default()
    };
    graph.metadata.source = reader.text(list, "source").map(ToOwned::to_owned);
    graph.metadata.date = reader.text(list, "date").map(ToOwned::to_owned);
    if let Some(comments) = reader.text(list, "comment") {
        graph.metadata.comments = comments.split('\n').map(ToOwned::to_owned).collect();
    }
    for node in elements(list, "node") {
        let vertex = reader.vertex(node, graph.bandwidths.access(reader.attributes(node)))?;
        reader.check(node, IgnoredItemKind::NodeAttribute, &mut graph.ignored);
        if vertex
            .label
            .as_ref()
            .is_none_or(|label| *label == vertex.id)
        {
            reader.check(node, IgnoredItemKind::NodeName, &mut graph.ignored);
        }
        graph.vertices.push(vertex);
    }
    reader.check_frame(root, list, &mut graph.ignored);
    let mut add_edges = |parent: Node<'_, '_>, lines: &LineEnds| {
        elements(parent, "edge").try_for_each(|edge| {
            reader.check(edge, IgnoredItemKind::EdgeAttribute, &mut graph.ignored);
            let rate = graph.bandwidths.edge(reader.attributes(edge));
            let mut raw = reader.edge(edge, lines, latencies)?;
            let distances = &mut graph.distances;
            distances.complete(&mut raw, reader.attributes(edge), latencies);
            graph.edges.push(&raw, rate, latencies);
            Ok::<_, ErrorAtLine>(())
        })
    };
    for (text, line) in batches.iter() {
        let batch = parse(&text)?;
        for parent in elements(batch.root_element(), "graph") {
            add_edges(parent, &LineEnds::from_line(&text, line))?;
        }
    }
    add_edges(list, &reader.lines)?;
    Ok(graph)
}

/// State for reading a GraphML document: its `<key>` declarations, default values and line index.
struct GraphmlReader<'a> {
    /// Maps each `<key>` id to its attribute name and, if it is relevant to edges, its
    /// classification.
    keys: HashMap<&'a str, (&'a str, Option<EdgeAttributeKind>)>,
    /// Default latencies and impairments, for edges that do not specify any.
    defaults: Vec<DataElement<'a>>,
    /// The element, name and value of each default bandwidth.
    default_bandwidths: Vec<(&'a str, &'a str, Cow<'a, str>)>,
    lines: LineEnds,
}

/// An edge attribute: its name, its classification, and its text with the line number.
type DataElement<'a> = (&'a str, EdgeAttributeKind, (Cow<'a, str>, u64));

impl<'a> GraphmlReader<'a> {
    fn new(text: &str, root: Node<'a, '_>) -> Self {
        let mut reader = Self {
            keys: elements(root, "key").filter_map(parse_key).collect(),
            defaults: Vec::new(),
            default_bandwidths: elements(root, "key")
                .filter_map(|key| {
                    let (_, (name, _)) = parse_key(key)?;
                    let value = trimmed(elements(key, "default").next()?);
                    is_bandwidth(name).then_some((
                        key.attribute("for").unwrap_or("all"),
                        name,
                        value,
                    ))
                })
                .collect(),
            lines: LineEnds::new(text),
        };
        let edge_keys = elements(root, "key")
            .filter(|key| matches!(key.attribute("for"), Some("edge" | "all") | None));
        for key in edge_keys {
            let (Some(text), Some((_, (name, Some(attribute))))) =
                (elements(key, "default").next(), parse_key(key))
            else {
                continue;
            };
            let default = (name, attribute, (trimmed(text), reader.line(text)));
            reader.defaults.push(default);
        }
        reader
    }

    fn line(&self, node: Node<'_, '_>) -> u64 {
        self.lines.line(node)
    }

    /// Records in `ignored` what the parser ignores in the root element, its `<key>` elements and
    /// the first `<graph>`.
    fn check_frame(&self, root: Node<'_, '_>, graph: Node<'_, '_>, ignored: &mut IgnoredItems) {
        for parent in [root, graph] {
            self.check(parent, IgnoredItemKind::GraphAttribute, ignored);
        }
        for key in elements(root, "key") {
            let Some(default) = elements(key, "default").next() else {
                continue;
            };
            let name = key.attribute("attr.name").or(key.attribute("id"));
            let kind = match key.attribute("for") {
                Some("node") => IgnoredItemKind::NodeAttribute,
                Some("graph" | "graphml") => IgnoredItemKind::GraphAttribute,
                _ => IgnoredItemKind::EdgeAttribute,
            };
            ignored.check_value(kind, name.unwrap_or_default(), &trimmed(default));
        }
        if elements(root, "graph").count() > 1 {
            ignored.check(IgnoredItemKind::Element, "graph");
        }
    }

    /// Records the attributes and child elements of `element` that the parser ignores.
    fn check(&self, element: Node<'_, '_>, kind: IgnoredItemKind, ignored: &mut IgnoredItems) {
        let parent = element.tag_name().name();
        // `<edge latency="5ms">` is not valid GraphML, but is an easy mistake to make.
        for attribute in element.attributes() {
            if !["id", "source", "target"].contains(&attribute.name())
                && (EdgeAttributeKind::from_key(attribute.name()).is_some()
                    || is_bandwidth(attribute.name()))
            {
                let key = format!("{}=", attribute.name());
                ignored.check_value(IgnoredItemKind::Element, &key, attribute.value());
            }
        }
        for child in element.children().filter(Node::is_element) {
            match (parent, child.tag_name().name()) {
                // yEd stores drawing data as nested elements under unnamed keys.
                (_, "data") if child.first_element_child().is_some() => {}
                (_, "data") => {
                    let id = child.attribute("key").unwrap_or_default();
                    let name = self.keys.get(id).map_or(id, |(name, _)| name);
                    ignored.check_value(kind, name, child.text().unwrap_or_default());
                }
                (_, "desc")
                | ("graphml", "key" | "graph")
                | ("graph", "node" | "edge")
                | ("node", "port") => {}
                (_, other) => ignored.check(IgnoredItemKind::Element, other),
            }
        }
    }

    /// Returns the names and values of an element's attributes, including default bandwidths.
    fn attributes<'n>(
        &'n self,
        element: Node<'n, '_>,
    ) -> impl Iterator<Item = (&'n str, Cow<'n, str>)> {
        let own = elements(element, "data").map(|data| {
            let id = data.attribute("key").unwrap_or_default();
            (
                self.keys.get(id).map_or(id, |(name, _)| *name),
                trimmed(data),
            )
        });
        let defaults = self
            .default_bandwidths
            .iter()
            .filter(move |(owner, name, _)| {
                ["all", element.tag_name().name()].contains(owner)
                    && self.element(element, name).is_none()
            });
        own.chain(defaults.map(|(_, name, value)| (*name, Cow::Borrowed(value.as_ref()))))
    }

    fn vertex(
        &self,
        node: Node<'_, '_>,
        access: AccessRates,
    ) -> Result<Vertex<'static>, ErrorAtLine> {
        let id = required(node, &self.lines, "a node", "id")?;
        let name = self
            .element(node, "name")
            // yEd stores the name in its own drawing element.
            .or_else(|| {
                node.descendants()
                    .find(|inner| inner.tag_name().name() == "NodeLabel")
            });
        let label = label(
            &id,
            self.element(node, "label").map(trimmed),
            name.map(trimmed),
        );
        Ok(Vertex {
            id: id.into_owned().into(),
            label: label.map(|label| label.into_owned().into()),
            access,
            line: self.line(node),
        })
    }

    fn edge<'n>(
        &'n self,
        edge: Node<'n, '_>,
        lines: &LineEnds,
        latencies: &mut LatencyParser,
    ) -> Result<RawEdge<'n>, ErrorAtLine> {
        let line = lines.line(edge);
        let own: Vec<DataElement<'n>> = elements(edge, "data")
            .filter_map(|data| {
                let id = data.attribute("key").unwrap_or_default();
                let known = self.keys.get(id).copied();
                let (name, attribute) =
                    known.unwrap_or_else(|| (id, EdgeAttributeKind::from_key(id)));
                Some((name, attribute?, (trimmed(data), lines.line(data))))
            })
            .collect();
        let mut all: Vec<DataElement<'n>> = self.defaults.clone();
        all.retain(|default| !own.iter().any(|own| replaces(own, default)));
        all.extend(own);
        let latency = latencies
            .choose(all.into_iter(), |(text, _)| Some(text.as_ref().into()))
            .map_err(|problem| (line, problem))?;
        Ok(RawEdge {
            source: required(edge, lines, "an edge", "source")?,
            target: required(edge, lines, "an edge", "target")?,
            directed: edge
                .attribute("directed")
                .map(|text| flag("directed", text, line))
                .transpose()?,
            latency: latency.map(|(meaning, (text, line))| (text, meaning, line)),
            line,
        })
    }

    /// Returns the untrimmed text of the attribute `name`.
    fn text<'n>(&self, node: Node<'n, '_>, name: &str) -> Option<&'n str> {
        let found = self.element(node, name)?;
        Some(found.text().unwrap_or_default())
    }

    fn element<'n, 'i>(&self, node: Node<'n, 'i>, name: &str) -> Option<Node<'n, 'i>> {
        elements(node, "data").find(|data| {
            let key = data.attribute("key").unwrap_or_default();
            self.keys.get(key).map_or(key, |(name, _)| *name) == name
        })
    }
}

/// Returns the id of a `<key>` element, with the name and classification of the attribute that it
/// declares.
fn parse_key<'a>(key: Node<'a, '_>) -> Option<(&'a str, (&'a str, Option<EdgeAttributeKind>))> {
    let id = key.attribute("id")?;
    let name = key.attribute("attr.name").unwrap_or(id);
    Some((id, (name, EdgeAttributeKind::from_key(name))))
}

/// The offsets of a document's line ends, for fast line number lookups. `roxmltree` would rescan
/// the text for each lookup.
pub(crate) struct LineEnds {
    ends: Vec<usize>,
    first_line: u64,
}

impl LineEnds {
    pub(crate) fn new(text: &str) -> Self {
        Self::from_line(text, 1)
    }

    /// Indexes a file fragment that starts on `first_line`.
    fn from_line(text: &str, first_line: u64) -> Self {
        let ends = text.match_indices('\n').map(|(offset, _)| offset).collect();
        Self { ends, first_line }
    }

    /// Returns the line on which `node` starts.
    pub(crate) fn line(&self, node: Node<'_, '_>) -> u64 {
        self.ends.partition_point(|end| *end < node.range().start) as u64 + self.first_line
    }
}

/// Returns the required XML attribute `key`. `element` describes the node in the error.
pub(super) fn required<'n>(
    node: Node<'n, '_>,
    lines: &LineEnds,
    element: &'static str,
    key: &'static str,
) -> Result<Cow<'n, str>, ErrorAtLine> {
    node.attribute(key).map(Cow::Borrowed).ok_or_else(|| {
        (
            lines.line(node),
            GraphProblem::Missing { element, key }.into(),
        )
    })
}

/// Returns `true` if an edge's attribute overrides a default. Any latency attribute overrides any
/// default latency.
fn replaces(own: &DataElement<'_>, default: &DataElement<'_>) -> bool {
    own.0 == default.0
        || matches!(
            (own.1, default.1),
            (EdgeAttributeKind::Latency(_), EdgeAttributeKind::Latency(_))
        )
}

fn trimmed<'n>(element: Node<'n, '_>) -> Cow<'n, str> {
    Cow::Borrowed(element.text().unwrap_or_default().trim())
}

fn elements<'a, 'input>(
    parent: Node<'a, 'input>,
    name: &'static str,
) -> impl Iterator<Item = Node<'a, 'input>> {
    parent
        .children()
        .filter(Node::is_element)
        .filter(move |child| child.tag_name().name() == name)
}
