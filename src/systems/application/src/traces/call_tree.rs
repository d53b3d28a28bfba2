//! Folds the spans of a trace into the calls that its request waited for.
//!
//! A call is a change of service, since many tracers record no kinds. Its time is that of the
//! caller's client span, as the gap to the server span often holds half of all time. The clocks of
//! services differ, so only durations are compared between them.

use longhaul_core::units::{Moment, Span};

use super::names::{Name, Names};
use super::omissions::Omissions;
use super::span_table::{SpanKind, TraceSpan};
use super::span_tree::SpanTree;
use crate::CallTime;
use crate::request_kind::MAX_CALLS;

/// Maximum number of calls that are nested below a request. Deeper ones exceed the limit of YAML.
pub(super) const MAX_CALL_DEPTH: usize = 15;

/// Maximum length of a chain of spans, which bounds the recursion.
const MAX_SPAN_DEPTH: usize = 500;

/// Some tracers round start times to milliseconds.
const CLOCK_RESOLUTION: Span = Span::from_millis(1);

/// Parts of operation names that suggest a call to a store.
const STORE_WORDS: [&str; 9] = [
    "mongo",
    "redis",
    "memcache",
    "mmc",
    "sql",
    "postgres",
    "select-",
    "insert-",
    "cassandra",
];

#[derive(Debug)]
pub(super) struct TracedCall {
    pub(super) service: Name,
    pub(super) operation: Option<Name>,
    pub(super) start: Moment,
    pub(super) duration: Span,
    pub(super) calls: Vec<TracedCall>,
    /// Equal for calls that reach the same services in the same way. It is set when the calls of
    /// all traces are compared.
    pub(super) shape: usize,
}

impl TracedCall {
    pub(super) fn end(&self) -> Moment {
        end(self.start, self.duration)
    }

    /// Returns the number of calls, including this one.
    pub(super) fn count(&self) -> usize {
        1 + self.calls.iter().map(Self::count).sum::<usize>()
    }

    fn is_within_limits(&self, depth: usize) -> bool {
        self.duration <= CallTime::MAX_MEAN
            && depth <= MAX_CALL_DEPTH
            && self
                .calls
                .iter()
                .all(|call| call.is_within_limits(depth + 1))
    }
}

fn end(start: Moment, duration: Span) -> Moment {
    let start = start.since(Moment::START).as_nanos();
    Moment::from_nanos(start.saturating_add(duration.as_nanos()))
}

/// Returns the client's call, or `None` if the trace is no request or exceeds a limit of the model.
pub(super) fn request(
    tree: &SpanTree,
    names: &Names,
    omissions: &mut Omissions,
) -> Option<TracedCall> {
    let root = &tree.spans[tree.root];
    let is_lone_query = root.kind == SpanKind::Client && tree.spans.len() == 1;
    if is_lone_query || matches!(root.kind, SpanKind::Consumer | SpanKind::Producer) {
        omissions.background_traces += 1;
        return None;
    }

    let mut folder = SpanFolder {
        tree,
        names,
        omissions,
    };
    let request = (tree.depth <= MAX_SPAN_DEPTH)
        .then(|| folder.call(tree.root, None))
        .flatten()
        .filter(|call| call.count() <= MAX_CALLS && call.is_within_limits(0));
    omissions.oversized_traces += usize::from(request.is_none());
    request
}

/// The span with which a service began to serve a call.
#[derive(Debug, Clone, Copy)]
struct Entry {
    index: usize,
    start: Option<Moment>,
    /// The time for which the caller waited. It is shorter than the span after a timeout.
    duration: Option<Span>,
}

struct SpanFolder<'a> {
    tree: &'a SpanTree,
    names: &'a Names,
    omissions: &'a mut Omissions,
}

impl SpanFolder<'_> {
    /// Returns the call that a service began to serve with the span `index`.
    fn call(&mut self, index: usize, client: Option<&TraceSpan>) -> Option<TracedCall> {
        let server = &self.tree.spans[index];
        let durations = [server.duration, client.and_then(|span| span.duration)];
        let entry = Entry {
            index,
            start: server.start,
            duration: durations.into_iter().flatten().min(),
        };
        let mut calls = Vec::new();
        self.collect(entry, index, &mut calls);

        let timed = client
            .filter(|span| span.duration.is_some())
            .unwrap_or(server);
        let first = calls.iter().map(|call| call.start).min();
        let last = calls.iter().map(TracedCall::end).max();
        let extent = first.zip(last).map(|(first, last)| last.since(first));
        Some(TracedCall {
            service: server.service?,
            operation: server.operation,
            start: timed.start.or(first).unwrap_or(Moment::START),
            duration: timed.duration.or(extent).unwrap_or_default(),
            calls,
            shape: 0,
        })
    }

    /// Adds the calls that are made at or below the span `index`, which belongs to `entry`.
    fn collect(&mut self, entry: Entry, index: usize, calls: &mut Vec<TracedCall>) {
        let tree = self.tree;
        let span = &tree.spans[index];
        if let Some(server) = self.server_of(entry, index) {
            if outlives(span, entry) {
                self.omissions.unawaited_spans += tree.sizes[index];
            } else {
                calls.extend(self.call(server, Some(span)));
            }
            return;
        }

        let before = calls.len();
        let mut calls_itself = false;
        for child in tree.children[index].iter().copied() {
            let inner = &tree.spans[child];
            if inner.kind == SpanKind::Consumer
                || span.kind == SpanKind::Producer && self.is_foreign(child, index)
            {
                self.omissions.unawaited_spans += tree.sizes[child];
            } else if !self.is_foreign(child, index) {
                calls_itself |= inner.kind == SpanKind::Server;
                self.collect(entry, child, calls);
            } else if is_awaited_without_client(inner, entry) {
                calls.extend(self.call(child, None));
            } else {
                self.omissions.unawaited_spans += tree.sizes[child];
            }
        }
        // Drivers nest the spans of one query, so only the innermost counts.
        if calls.len() == before && !calls_itself {
            calls.extend(self.store_call(entry, index));
        }
    }

    fn is_foreign(&self, child: usize, parent: usize) -> bool {
        self.tree.spans[child].service != self.tree.spans[parent].service
    }

    /// Returns the span of the called service if `index` is the client span of one call.
    fn server_of(&self, entry: Entry, index: usize) -> Option<usize> {
        let children = &self.tree.children[index];
        let mut foreign = children
            .iter()
            .filter(|child| self.is_foreign(**child, index));
        let server = *foreign.next()?;

        let is_client = match self.tree.spans[index].kind {
            SpanKind::Client => foreign.next().is_none(),
            SpanKind::Internal => index != entry.index && children.len() == 1,
            _ => false,
        };
        (is_client && self.tree.spans[server].kind != SpanKind::Consumer).then_some(server)
    }

    /// Returns the call to a peer that records no spans, if the span `index` names one.
    fn store_call(&mut self, entry: Entry, index: usize) -> Option<TracedCall> {
        let span = &self.tree.spans[index];
        let is_outgoing = match span.kind {
            SpanKind::Client | SpanKind::Producer => true,
            SpanKind::Internal if index != entry.index => false,
            _ => return None,
        };

        let Some(store) = span.peer.filter(|peer| Some(*peer) != span.service) else {
            let operation = span.operation.map_or("", |name| self.names.text(name));
            if self.tree.children[index].is_empty() && (is_outgoing || suggests_store(operation)) {
                self.omissions.add_unnamed_peer(operation);
            }
            return None;
        };
        if outlives(span, entry) {
            self.omissions.unawaited_spans += 1;
            return None;
        }
        Some(TracedCall {
            service: store,
            operation: None,
            start: span.start.unwrap_or(Moment::START),
            duration: span.duration.unwrap_or_default(),
            calls: Vec::new(),
            shape: 0,
        })
    }
}

fn suggests_store(operation: &str) -> bool {
    let operation = operation.to_ascii_lowercase();
    STORE_WORDS.iter().any(|word| operation.contains(word))
}

/// Returns `true` if `span` ends after its service has answered.
fn outlives(span: &TraceSpan, entry: Entry) -> bool {
    let answered = (entry.start.zip(entry.duration))
        .map(|(start, duration)| end(end(start, duration), CLOCK_RESOLUTION));
    let ended = (span.start).map(|start| end(start, span.duration.unwrap_or_default()));
    ended
        .zip(answered)
        .is_some_and(|(ended, answered)| ended > answered)
}

fn is_awaited_without_client(server: &TraceSpan, entry: Entry) -> bool {
    let durations = server.duration.zip(entry.duration);
    let is_longer =
        durations.is_some_and(|(own, callers)| own.saturating_sub(callers) > CLOCK_RESOLUTION);
    !(is_longer || server.follows && outlives(server, entry))
}
