//! [`EdgeBatches`]: splits the edges of a GraphML file into small documents to limit DOM memory
//! use.
//!
//! The streaming reader, `quick-xml`, only locates the edges. It tolerates malformed XML, so
//! `roxmltree` still checks every byte.

use std::borrow::Cow;
use std::iter::repeat_n;
use std::ops::Range;

use quick_xml::Reader;
use quick_xml::events::{BytesStart, Event};

/// Target size of a batch, small enough for its tree to fit in the CPU cache.
pub(super) const BATCH_BYTES: usize = 32 * 1024;

/// Maximum size of the root and graph start tags, which are parsed again for each batch.
const MAX_HEAD_BYTES: usize = 4 * 1024;

pub(super) struct EdgeBatches<'a> {
    text: &'a str,
    /// The start tags of the root and the graph, joined into one line. They declare the XML
    /// namespaces.
    head: String,
    /// The end tags of the graph and root elements, appended to each batch.
    tail: String,
    /// Byte range of each batch of consecutive edges. Edges that are in no batch come after the
    /// last range.
    runs: Vec<Range<usize>>,
}

impl<'a> EdgeBatches<'a> {
    /// Finds the edges of the first graph and groups them into batches of about `bytes` bytes.
    pub(super) fn new(text: &'a str, bytes: usize) -> Self {
        let mut batches = Self {
            text,
            head: String::new(),
            tail: String::new(),
            runs: Vec::new(),
        };
        let mut reader = Reader::from_str(text);
        // The XML reader may skip other text before the first tag, without counting its bytes.
        if text.trim_ascii_start().starts_with('<')
            && batches.enter_graph(&mut reader).is_some()
            && batches.head.len() <= MAX_HEAD_BYTES
        {
            batches.find_runs(&mut reader, bytes);
        }
        batches
    }

    /// Returns each batch as a document, with the file line on which it starts.
    pub(super) fn iter(&self) -> impl Iterator<Item = (String, u64)> {
        let mut line = 1;
        let mut counted = 0;
        self.runs.iter().map(move |run| {
            line += line_ends(&self.text[counted..run.start]) as u64;
            counted = run.start;
            let edges = &self.text[run.clone()];
            ([&self.head, edges, &self.tail].concat(), line)
        })
    }

    /// Returns the file with its first `count` batches blanked out, preserving line and column
    /// numbers.
    pub(super) fn without(&self, count: usize) -> Cow<'a, str> {
        if self.runs.is_empty() {
            return Cow::Borrowed(self.text);
        }
        let mut rest = String::new();
        let mut copied = 0;
        for run in self.runs.iter().take(count) {
            let edges = &self.text[run.clone()];
            let last_line = edges.rsplit('\n').next().unwrap_or_default();
            rest.push_str(&self.text[copied..run.start]);
            rest.extend(repeat_n('\n', line_ends(edges)));
            rest.extend(repeat_n(' ', last_line.chars().count()));
            copied = run.end;
        }
        Cow::Owned(rest + &self.text[copied..])
    }

    /// Advances past the first graph's start tag. Returns `None` if the file must be parsed as a
    /// whole.
    fn enter_graph(&mut self, reader: &mut Reader<&[u8]>) -> Option<()> {
        loop {
            match reader.read_event().ok()? {
                Event::Start(root) if self.head.is_empty() => self.enter(&root),
                Event::Start(tag) if is_named(&tag, "graph") => {
                    self.enter(&tag);
                    return Some(());
                }
                Event::Start(other) => {
                    reader.read_to_end(other.name()).ok()?;
                }
                Event::Empty(tag) if is_named(&tag, "graph") => return None,
                // An entity may expand to edges, and would be undefined in a batch.
                Event::DocType(declared) if declared.contains("<!ENTITY") => return None,
                Event::End(_) | Event::Eof => return None,
                _ => {}
            }
        }
    }

    fn enter(&mut self, tag: &BytesStart<'_>) {
        self.head = format!("{}<{}>", self.head, tag.replace('\n', " "));
        self.tail = format!("</{}>{}", tag.name().into_inner(), self.tail);
    }

    /// Records the byte ranges of the batches, reading up to the end of the graph or the first
    /// error.
    fn find_runs(&mut self, reader: &mut Reader<&[u8]>, bytes: usize) {
        let mut follows_edge = false;
        loop {
            let start = position(reader);
            let tag = match reader.read_event() {
                Ok(Event::Start(tag)) if reader.read_to_end(tag.name()).is_ok() => tag,
                Ok(Event::Empty(tag)) => tag,
                Ok(Event::Start(_) | Event::End(_) | Event::Eof) | Err(_) => return,
                Ok(_) => continue,
            };
            let is_edge = is_named(&tag, "edge");
            match self.runs.last_mut() {
                _ if !is_edge => {}
                Some(run) if follows_edge && run.len() < bytes => run.end = position(reader),
                _ => self.runs.push(start..position(reader)),
            }
            follows_edge = is_edge;
        }
    }
}

fn is_named(tag: &BytesStart<'_>, name: &str) -> bool {
    tag.local_name().into_inner() == name
}

fn position(reader: &Reader<&[u8]>) -> usize {
    usize::try_from(reader.buffer_position()).unwrap_or(usize::MAX)
}

fn line_ends(text: &str) -> usize {
    text.matches('\n').count()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::ReadOptions;
    use crate::graph::{LatencyParser, collapse, graphml};
    use longhaul_matrix::DelayMatrix;

    const FILE: &str = r#"<?xml version="1.0"?>
<!DOCTYPE graphml SYSTEM "graphml.dtd">
<graphml xmlns="g"
  xmlns:y="y"><desc><graph/></desc>
<graph edgedefault='undirected'
  xmlns:z="z>"><edge source="ä" target="b"/><edge source="b" target="c"><y:a z:b=""/>
  <data key="d">2&#32;ms</data></edge> <!-- <edge/> --> &amp;
  <y:edge source="c" target="ä" directed="true"><data key="d"><![CDATA[7ms]]></data></y:edge>
  <node id="ä"><graph><edge source="x" target="y"/></graph></node><node id="b"/>
  <edge source="b" target="b"/><edge source="c" target="d"/><node id="c"/><node id="d"/>
</graph><graph><edge/></graph>
<key id="d" attr.name="delay"><default>1ms</default></key></graphml>"#;

    fn outcome(batches: &EdgeBatches<'_>) -> Result<DelayMatrix, String> {
        // The file has nested graphs, whose edges belong to no batch.
        let mut latencies = LatencyParser::new(ReadOptions {
            ignore_unsupported: true,
            ..ReadOptions::default()
        });
        let graph = graphml::read(batches, &mut latencies)
            .map_err(|(line, problem)| format!("{line}: {problem}"))?;
        collapse(
            "g",
            graph,
            &latencies,
            crate::imported_network::ImportScope::Delays,
        )
        .map(|import| import.matrix)
        .map_err(|error| error.to_string())
    }

    fn assert_same_as_whole(text: &str) {
        let mut whole = EdgeBatches::new(text, 1);
        whole.runs.clear();
        let expected = outcome(&whole);
        for bytes in [1, BATCH_BYTES] {
            assert_eq!(outcome(&EdgeBatches::new(text, bytes)), expected, "{text}");
        }
    }

    fn start_lines(bytes: usize) -> Vec<u64> {
        EdgeBatches::new(FILE, bytes)
            .iter()
            .map(|(_, line)| line)
            .collect()
    }

    #[test]
    fn batch_ends_at_size_limit_or_non_edge_element() {
        assert_eq!(start_lines(1), [6, 6, 8, 10, 10]);
        assert_eq!(start_lines(BATCH_BYTES), [6, 10]);
        let batches = EdgeBatches::new(FILE, 1);
        assert!(!batches.without(usize::MAX).contains("<data"));
        assert_eq!(
            outcome(&batches).unwrap().millis()[..4],
            [0.0, 1.0, 3.0, 4.0]
        );
    }

    #[test]
    fn batching_does_not_change_errors() {
        for (offset, character) in FILE.char_indices() {
            let (before, after) = FILE.split_at(offset);
            assert_same_as_whole(before);
            assert_same_as_whole(&[before, &after[character.len_utf8()..]].concat());
            for added in ["<", "\"", "\u{feff}"] {
                assert_same_as_whole(&[before, added, after].concat());
            }
        }
    }

    #[test]
    fn malformed_xml_is_reported_before_other_errors() {
        let text = FILE
            .replace("source=\"ä\"", "")
            .replace("target=\"d\"", "a='' a=''");
        let message = outcome(&EdgeBatches::new(&text, 1)).unwrap_err();
        assert_eq!(
            message,
            "10: invalid XML: attribute 'a' at 10:54 is already defined"
        );
    }

    #[test]
    fn dtd_entities_expand_in_edges() {
        let text = FILE
            .replace("SYSTEM \"graphml.dtd\"", "[<!ENTITY two '2 ms'>]")
            .replace("2&#32;ms", "&two;");
        assert_eq!(
            outcome(&EdgeBatches::new(&text, 1)),
            outcome(&EdgeBatches::new(FILE, 1))
        );
    }
}
