//! Finds the calls that opened a connection, from the ports of their clients.

use super::span_table::{SpanKind, TraceSpan};

/// A port that recurs after more calls to its service belongs to another connection.
const MAX_IDLE_CALLS: usize = 500;

/// With fewer calls, a connection that stays open may also appear in only one trace.
const MIN_CALLS: usize = 5;

/// Marks the first server span of each connection that serves only one trace.
pub(super) fn mark_new(spans: &mut [TraceSpan]) {
    let is_served =
        |span: &&mut TraceSpan| span.kind == SpanKind::Server && span.peer_port.is_some();
    let mut served = Vec::from_iter(spans.iter_mut().filter(is_served));
    served.sort_by_key(|span| (span.service, span.start));

    for calls in served.chunk_by_mut(|one, other| one.service == other.service) {
        if calls.len() < MIN_CALLS || calls.iter().all(|span| span.trace == calls[0].trace) {
            continue;
        }
        let mut uses = Vec::from_iter(calls.iter_mut().enumerate());
        uses.sort_by_key(|(_, span)| span.peer_port);
        let connections = uses.chunk_by_mut(|(earlier, one), (later, other)| {
            one.peer_port == other.peer_port && later - earlier <= MAX_IDLE_CALLS
        });
        for uses in connections {
            let trace = uses[0].1.trace;
            uses[0].1.opens_connection = uses.iter().all(|(_, span)| span.trace == trace);
        }
    }
}
