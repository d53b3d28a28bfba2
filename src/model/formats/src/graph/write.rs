//! Writes a delay matrix as a complete directed graph in GML or GraphML.

use std::fmt::Write as _;

use super::DIRECT;
use crate::DelayUnit;
use longhaul_matrix::DelayMatrix;

/// Formats the matrix as GML, with a labelled node for each name and an edge with a `latency` for
/// each path. The `paths "direct"` attribute disables shortest-path routing on import, so the
/// matrix round-trips exactly.
pub fn to_gml(matrix: &DelayMatrix) -> String {
    let mut text = format!("graph [\n  directed 1\n  {} \"{}\"\n", DIRECT.0, DIRECT.1);
    let metadata = &matrix.metadata;
    let source = metadata.source.iter().map(|source| ("source", source));
    let date = metadata.date.iter().map(|date| ("date", date));
    let comments = metadata.comments.iter().map(|comment| ("comment", comment));
    for (key, value) in source.chain(date).chain(comments) {
        // Writing to a `String` cannot fail.
        let _ = writeln!(text, "  {key} \"{}\"", escape_gml(value));
    }
    for (id, name) in matrix.names().iter().enumerate() {
        let label = escape_gml(name.as_str());
        let _ = writeln!(text, "  node [\n    id {id}\n    label \"{label}\"\n  ]");
    }
    for (from, to) in matrix.paths() {
        let latency = DelayUnit::Ms.format(matrix.delay(from, to).as_nanos());
        let _ = writeln!(
            text,
            "  edge [\n    source {from}\n    target {to}\n    latency \"{latency} ms\"\n    packet_loss 0.0\n  ]"
        );
    }
    text.push_str("]\n");
    text
}

/// Formats the matrix as GraphML, with the same content as [`to_gml`].
pub fn to_graphml(matrix: &DelayMatrix) -> String {
    let mut text =
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<graphml xmlns=\"http://graphml.graphdrawing.org/xmlns\">\n"
            .to_owned();
    let metadata = &matrix.metadata;
    let mut attributes = vec![(DIRECT.0, DIRECT.1.to_owned())];
    attributes.extend(
        metadata
            .source
            .iter()
            .map(|source| ("source", source.clone())),
    );
    attributes.extend(metadata.date.iter().map(|date| ("date", date.clone())));
    if !metadata.comments.is_empty() {
        attributes.push(("comment", metadata.comments.join("\n")));
    }
    let keys = attributes.iter().map(|(key, _)| ("graph", *key));
    for (target, key) in keys.chain([("node", "label"), ("edge", "latency")]) {
        // Writing to a `String` cannot fail.
        let _ = writeln!(
            text,
            "  <key id=\"{key}\" for=\"{target}\" attr.name=\"{key}\" attr.type=\"string\"/>"
        );
    }
    text.push_str("  <graph edgedefault=\"directed\">\n");
    for (key, value) in &attributes {
        let _ = writeln!(text, "    <data key=\"{key}\">{}</data>", escape_xml(value));
    }
    for (id, name) in matrix.names().iter().enumerate() {
        let label = escape_xml(name.as_str());
        let data = format!("<data key=\"label\">{label}</data>");
        let _ = writeln!(text, "    <node id=\"{id}\">{data}</node>");
    }
    for (from, to) in matrix.paths() {
        let latency = DelayUnit::Ms.format(matrix.delay(from, to).as_nanos());
        let data = format!("<data key=\"latency\">{latency} ms</data>");
        let ends = format!("source=\"{from}\" target=\"{to}\"");
        let _ = writeln!(text, "    <edge {ends}>{data}</edge>");
    }
    text.push_str("  </graph>\n</graphml>\n");
    text
}

fn escape_xml(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
}

/// Escapes `text` to the 7-bit ASCII that GML allows.
fn escape_gml(text: &str) -> String {
    let mut result = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '"' => result.push_str("&quot;"),
            '&' => result.push_str("&amp;"),
            ' '..='~' => result.push(c),
            _ => {
                let _ = write!(result, "&#{};", u32::from(c));
            }
        }
    }
    result
}
