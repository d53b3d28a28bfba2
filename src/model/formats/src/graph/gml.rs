//! Parses GML, a format of keys with numbers, strings and bracketed lists, into a [`Graph`].

use std::borrow::Cow;
use std::collections::HashMap;

use super::{
    DEFAULTS, DIRECT, EdgeAttributeKind, ErrorAtLine, Graph, GraphProblem, IgnoredItemKind,
    LatencyParser, RawEdge, Vertex, flag, label,
};
use crate::csv::delay_cell::excerpt;

/// Maximum nesting of lists; graphs with drawing attributes need four.
const MAX_DEPTH: usize = 16;

struct GmlEntry<'a> {
    key: &'a str,
    value: GmlValue<'a>,
    line: u64,
}

enum GmlValue<'a> {
    Scalar(Cow<'a, str>),
    List(Vec<GmlEntry<'a>>),
}

impl<'a> GmlValue<'a> {
    fn text(&self) -> Option<Cow<'a, str>> {
        match self {
            Self::Scalar(text) => Some(text.clone()),
            Self::List(_) => None,
        }
    }
}

pub(super) fn starts_as_gml(text: &str) -> bool {
    let mut lines = text
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty() && !line.starts_with('#'));
    while let Some(line) = lines.next() {
        if let Some(rest) = line.strip_prefix("graph") {
            let rest = rest.trim_start();
            return rest.starts_with('[')
                || rest.is_empty() && lines.next().is_some_and(|next| next.starts_with('['));
        }
        let (key, _) = line.split_once([' ', '\t']).unwrap_or_default();
        if !["Creator", "Version", "Vendor", "comment"].contains(&key) {
            return false;
        }
    }
    false
}

pub(super) fn parse<'a>(
    text: &'a str,
    latencies: &mut LatencyParser,
) -> Result<Graph<'a>, ErrorAtLine> {
    let mut reader = GmlParser {
        rest: text,
        line: 1,
        graph: Graph::default(),
        graphs: 0,
        keys: HashMap::new(),
        latencies,
    };
    let entries = reader.entries(0, "")?;
    for entry in &entries {
        if matches!(entry.value, GmlValue::List(_)) && entry.key != "graph" {
            reader
                .graph
                .ignored
                .check(IgnoredItemKind::Element, entry.key);
        }
    }
    if reader.graphs > 1 {
        reader
            .graph
            .ignored
            .check(IgnoredItemKind::Element, "graph");
    }
    let graph = entries.into_iter().find_map(|entry| match entry.value {
        GmlValue::List(list) if entry.key == "graph" => Some(list),
        _ => None,
    });
    let Some(list) = graph else {
        return Err((1, GraphProblem::NoGraph.into()));
    };
    let mut graph = reader.graph;
    graph.directed = flag_in(&list, "directed")?.unwrap_or(false);
    graph.parallel = flag_in(&list, "multigraph")?.unwrap_or(false);
    graph.direct = attribute(&list, DIRECT.0)?.is_some_and(|value| value == DIRECT.1);
    for entry in &list {
        match entry.key {
            "source" => graph.metadata.source = entry.value.text().map(Cow::into_owned),
            "date" => graph.metadata.date = entry.value.text().map(Cow::into_owned),
            "comment" => graph
                .metadata
                .comments
                .extend(entry.value.text().map(Cow::into_owned)),
            "graphics" | "LabelGraphics" => {}
            key => match &entry.value {
                GmlValue::List(defaults) if DEFAULTS.contains(&key) => {
                    check_graph_attributes(defaults, &mut graph);
                }
                GmlValue::List(_) => graph.ignored.check(IgnoredItemKind::Element, key),
                GmlValue::Scalar(_) => {
                    check_graph_attributes(std::slice::from_ref(entry), &mut graph);
                }
            },
        }
    }
    Ok(graph)
}

fn check_graph_attributes(list: &[GmlEntry<'_>], graph: &mut Graph<'_>) {
    for (key, value) in attributes(list) {
        let kind = IgnoredItemKind::GraphAttribute;
        graph.ignored.check_value(kind, key, &value);
    }
}

fn attribute<'a>(
    list: &[GmlEntry<'a>],
    key: &'static str,
) -> Result<Option<Cow<'a, str>>, ErrorAtLine> {
    let mut entries = list.iter().filter(|entry| entry.key == key);
    let text = entries.next().and_then(|entry| entry.value.text());
    match entries.find(|entry| entry.value.text() != text) {
        Some(second) => Err((second.line, GraphProblem::Repeated(key).into())),
        None => Ok(text),
    }
}

fn attributes<'a>(list: &[GmlEntry<'a>]) -> impl Iterator<Item = (&'a str, Cow<'a, str>)> {
    list.iter()
        .map(|entry| (entry.key, entry.value.text().unwrap_or_default()))
}

fn flag_in(list: &[GmlEntry<'_>], key: &'static str) -> Result<Option<bool>, ErrorAtLine> {
    let Some(entry) = list.iter().find(|entry| entry.key == key) else {
        return Ok(None);
    };
    flag(key, &attribute(list, key)?.unwrap_or_default(), entry.line).map(Some)
}

fn required<'a>(
    list: &[GmlEntry<'a>],
    line: u64,
    element: &'static str,
    key: &'static str,
) -> Result<Cow<'a, str>, ErrorAtLine> {
    attribute(list, key)?.ok_or_else(|| (line, GraphProblem::Missing { element, key }.into()))
}

struct GmlParser<'a, 'l> {
    rest: &'a str,
    line: u64,
    /// The nodes and edges of the first graph. They are converted while parsing, because keeping
    /// their raw entries would need several times the memory.
    graph: Graph<'a>,
    graphs: usize,
    /// Cached classification of each edge attribute key, such as latency or impairment.
    keys: HashMap<&'a str, Option<EdgeAttributeKind>>,
    latencies: &'l mut LatencyParser,
}

impl<'a> GmlParser<'a, '_> {
    /// Parses the entries of `parent` up to its closing bracket, or to the end of input at the top
    /// level.
    fn entries(&mut self, depth: usize, parent: &str) -> Result<Vec<GmlEntry<'a>>, ErrorAtLine> {
        if depth > MAX_DEPTH {
            return Err((self.line, GraphProblem::TooDeep(MAX_DEPTH).into()));
        }
        let mut entries = Vec::new();
        loop {
            self.skip_whitespace();
            match self.rest.chars().next() {
                None if depth == 0 => return Ok(entries),
                None => return Err(self.unexpected("a key or `]`")),
                Some(']') if depth > 0 => {
                    self.rest = &self.rest[1..];
                    return Ok(entries);
                }
                Some(c) if c.is_ascii_alphabetic() || c == '_' => {}
                Some(_) => {
                    return Err(self.unexpected(if depth > 0 { "a key or `]`" } else { "a key" }));
                }
            }
            let line = self.line;
            let key = self.take_while(|c| c.is_ascii_alphanumeric() || c == '_');
            self.graphs += usize::from(depth == 0 && key == "graph");
            let value = self.value(depth, key)?;
            let in_graph = depth == 1 && parent == "graph" && self.graphs == 1;
            match (key, &value) {
                ("node", GmlValue::List(list)) if in_graph => {
                    let vertex = self.vertex(list, line)?;
                    self.graph.vertices.push(vertex);
                }
                ("edge", GmlValue::List(list)) if in_graph => {
                    let mut edge = self.edge(list, line)?;
                    let distances = &mut self.graph.distances;
                    distances.complete(&mut edge, attributes(list), self.latencies);
                    let rate = self.graph.bandwidths.edge(attributes(list));
                    self.graph.edges.push(&edge, rate, self.latencies);
                }
                _ => entries.push(GmlEntry { key, value, line }),
            }
        }
    }

    fn vertex(&mut self, list: &[GmlEntry<'a>], line: u64) -> Result<Vertex<'a>, ErrorAtLine> {
        let id = required(list, line, "a node", "id")?;
        let label = label(&id, attribute(list, "label")?, attribute(list, "name")?);
        let ignored = &mut self.graph.ignored;
        for GmlEntry { key, value, .. } in list {
            if matches!(value, GmlValue::List(_)) && ["graph", "node", "edge"].contains(key) {
                ignored.check(IgnoredItemKind::Element, key);
            }
            let text = value.text().unwrap_or_default();
            ignored.check_value(IgnoredItemKind::NodeAttribute, key, &text);
            if label.as_ref().is_none_or(|label| *label == id) {
                ignored.check(IgnoredItemKind::NodeName, key);
            }
        }
        let access = self.graph.bandwidths.access(attributes(list));
        Ok(Vertex {
            id,
            label,
            access,
            line,
        })
    }

    fn edge(&mut self, list: &[GmlEntry<'a>], line: u64) -> Result<RawEdge<'a>, ErrorAtLine> {
        for entry in list {
            self.graph
                .ignored
                .check(IgnoredItemKind::EdgeAttribute, entry.key);
        }
        let keys = &mut self.keys;
        let known = list.iter().filter_map(|entry| {
            let attribute = *keys
                .entry(entry.key)
                .or_insert_with(|| EdgeAttributeKind::from_key(entry.key));
            Some((entry.key, attribute?, entry))
        });
        let latency = self
            .latencies
            .choose(known, |entry| entry.value.text())
            .map_err(|problem| (line, problem))?;
        Ok(RawEdge {
            source: required(list, line, "an edge", "source")?,
            target: required(list, line, "an edge", "target")?,
            directed: flag_in(list, "directed")?,
            latency: latency
                .and_then(|(meaning, entry)| Some((entry.value.text()?, meaning, entry.line))),
            line,
        })
    }

    fn value(&mut self, depth: usize, key: &str) -> Result<GmlValue<'a>, ErrorAtLine> {
        self.skip_whitespace();
        match self.rest.chars().next() {
            Some('[') => {
                self.rest = &self.rest[1..];
                self.entries(depth + 1, key).map(GmlValue::List)
            }
            Some('"') => self.text().map(GmlValue::Scalar),
            Some(c) if c.is_ascii_digit() || "+-.".contains(c) => {
                let number = self.take_while(|c| c.is_ascii_alphanumeric() || "+-.".contains(c));
                Ok(GmlValue::Scalar(number.into()))
            }
            // Some writers do not quote infinities and similar values.
            Some(c) if c.is_ascii_alphabetic() => {
                let word = self.take_while(|c| c.is_ascii_alphanumeric() || c == '_');
                Ok(GmlValue::Scalar(word.into()))
            }
            _ => Err(self.unexpected("a number, a quoted string or `[`")),
        }
    }

    fn text(&mut self) -> Result<Cow<'a, str>, ErrorAtLine> {
        let inside = &self.rest[1..];
        let Some(end) = inside.find('"') else {
            let problem = GraphProblem::Syntax {
                found: "the end of the file".to_owned(),
                expected: "a closing `\"`",
            };
            return Err((self.line, problem.into()));
        };
        let text = &inside[..end];
        self.line += text.bytes().filter(|byte| *byte == b'\n').count() as u64;
        self.rest = &inside[end + 1..];
        Ok(unescaped(text))
    }

    fn take_while(&mut self, predicate: impl Fn(char) -> bool) -> &'a str {
        let end = self.rest.find(|c| !predicate(c)).unwrap_or(self.rest.len());
        let (taken, rest) = self.rest.split_at(end);
        self.rest = rest;
        taken
    }

    fn skip_whitespace(&mut self) {
        loop {
            let blanks = self.take_while(char::is_whitespace);
            self.line += blanks.bytes().filter(|byte| *byte == b'\n').count() as u64;
            if !self.rest.starts_with('#') {
                return;
            }
            self.take_while(|c| c != '\n');
        }
    }

    fn unexpected(&self, expected: &'static str) -> ErrorAtLine {
        let found = match self.rest.split_whitespace().next() {
            Some(word) => format!("`{}`", excerpt(word)),
            None => "the end of the file".to_owned(),
        };
        (self.line, GraphProblem::Syntax { found, expected }.into())
    }
}

/// Length of the longest entity, `&#1114111;`. It bounds the search for a semicolon after `&`.
const MAX_ENTITY_LEN: usize = 10;

/// Decodes entities such as `&quot;`, `&amp;` and `&#233;`. Unknown entities are kept as they are.
fn unescaped(text: &str) -> Cow<'_, str> {
    if !text.contains('&') {
        return Cow::Borrowed(text);
    }
    let mut result = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(start) = rest.find('&') {
        result.push_str(&rest[..start]);
        rest = &rest[start..];
        let mut near = rest.bytes().take(MAX_ENTITY_LEN);
        let mut length = 1;
        let mut decoded = '&';
        if let Some(end) = near.position(|byte| byte == b';')
            && let Some(character) = entity(&rest[1..end])
        {
            length = end + 1;
            decoded = character;
        }
        result.push(decoded);
        rest = &rest[length..];
    }
    result.push_str(rest);
    Cow::Owned(result)
}

/// Decodes an entity name: `#246`, `#xF6` or, as in HTML, `ouml`.
fn entity(name: &str) -> Option<char> {
    if let Some(number) = name.strip_prefix('#') {
        let code = match number.strip_prefix(['x', 'X']) {
            Some(digits) => u32::from_str_radix(digits, 16),
            None => number.parse(),
        };
        return char::from_u32(code.ok()?);
    }
    let whole = format!("&{name};");
    let text = html_escape::decode_html_entities(&whole);
    let mut characters = text.chars();
    let first = characters.next()?;
    (text != whole && characters.next().is_none()).then_some(first)
}
