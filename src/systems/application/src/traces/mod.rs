//! Derives an [`Application`] from distributed traces in Jaeger's, Zipkin's or OTLP's JSON.
//!
//! One reader per format fills a table of spans, which keeps only names and times. Each trace then
//! becomes a tree of calls, and trees with the same calls become one kind of request.

mod aliases;
mod attributes;
mod call_tree;
mod jaeger;
mod json_stream;
mod json_values;
mod names;
mod omissions;
mod otlp;
mod request_shapes;
mod span_table;
mod span_tree;
mod zipkin;

use std::io::Read;

use longhaul_core::sanitize::OneLine;
use longhaul_core::text_decoding::{TextDecodeError, TextReader};
use longhaul_core::units::Span;

use self::call_tree::TracedCall;
pub use self::omissions::Omissions;
use self::span_table::SpanTable;
use self::span_tree::SpanTree;
use crate::Application;

/// Maximum number of spans in a file.
pub const MAX_SPANS: usize = 2_000_000;

/// Number of leading bytes in which [`recognises`] looks for the keys of a format.
pub const HEAD_BYTES: usize = 64 << 10;

/// The reason why a file yields no application.
#[derive(Debug, thiserror::Error)]
pub enum TraceError {
    #[error("{0}")]
    Read(TextDecodeError),
    #[error(
        "the file ends in the middle of line {0}; remove that line, or export the traces again"
    )]
    Truncated(usize),
    #[error("expected Jaeger's JSON, Zipkin's v2 JSON or OTLP JSON: {}", OneLine(.0))]
    Format(String),
    #[error("the file has more than {MAX_SPANS} spans; export a shorter period")]
    TooManySpans,
    #[error("the file has no spans; expected Jaeger's JSON, Zipkin's v2 JSON or OTLP JSON")]
    NoSpans,
    #[error("no trace is a whole request that a client waits for. Left out: {0}")]
    NoTraces(Box<Omissions>),
    #[error(
        "no request waits for a call to another service; export the spans of all services{}",
        if .0.is_empty() { String::new() } else { format!(". Left out: {}", .0) }
    )]
    NoCalls(Box<Omissions>),
}

/// An application, and what is known of the traces from which it was derived.
#[derive(Debug, Clone, PartialEq)]
pub struct ImportedTraces {
    pub application: Application,
    /// Number of spans in the file.
    pub spans: usize,
    /// Response time of each usable trace.
    pub response_times: Vec<Span>,
    pub omissions: Omissions,
}

/// Returns `true` if text that starts with `head` has traces, judging by its keys.
pub fn recognises(head: &[u8]) -> bool {
    let decoded = String::from_utf8_lossy(&head[..head.len().min(HEAD_BYTES)]);
    let text = decoded.trim_start();
    let keys: &[&str] = match text.chars().next() {
        Some('[') => &["traceId"],
        Some('{') => &["spanID", "resourceSpans", "resource_spans", "scopeSpans"],
        _ => &[],
    };
    keys.iter().any(|key| text.contains(&format!("\"{key}\"")))
}

/// Reads traces, and derives their application.
pub fn import(input: impl Read) -> Result<ImportedTraces, TraceError> {
    derive(json_stream::read(&mut TextReader::new(input), MAX_SPANS)?)
}

fn derive(mut table: SpanTable) -> Result<ImportedTraces, TraceError> {
    if table.spans.is_empty() {
        return Err(TraceError::NoSpans);
    }
    aliases::resolve(&mut table);
    table.spans.sort_by_key(|span| (span.trace, span.id));

    let mut omissions = Omissions::default();
    let mut requests: Vec<TracedCall> = Vec::new();
    for spans in table.spans.chunk_by(|one, other| one.trace == other.trace) {
        let Some(tree) = SpanTree::new(spans) else {
            omissions.incomplete_traces += 1;
            continue;
        };
        requests.extend(call_tree::request(&tree, &table.names, &mut omissions));
    }
    if requests.is_empty() {
        return Err(TraceError::NoTraces(omissions.into()));
    }

    let response_times = requests.iter().map(|request| request.duration).collect();
    let application = request_shapes::application(requests, &table, &mut omissions);
    if application.graph.edges.is_empty() {
        return Err(TraceError::NoCalls(omissions.into()));
    }
    Ok(ImportedTraces {
        application,
        spans: table.spans.len(),
        response_times,
        omissions,
    })
}

impl ImportedTraces {
    /// Returns the application file.
    pub fn to_yaml(&self) -> String {
        format!(
            "# Derived from traces. Times include the network on which they were recorded.\n\
             # Traces have no resource requests or sizes, so `cpu` and `memory` are assumed.\n{}",
            self.application.to_yaml()
        )
    }
}

#[cfg(test)]
mod tests;
