//! Folds the spans of a trace into the calls that its request waited for.
//!
//! A call is a change of service, since many tracers record no kinds. Its time is that of the
//! caller's client span, as the gap to the server span often holds half of all time. The clocks of
//! services differ, so only durations are compared between them.

use std::collections::BTreeSet;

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
pub(super) const CLOCK_RESOLUTION: Span = Span::from_millis(1);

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

/// Databases that run in their caller's process, unless a span names their host.
const EMBEDDED: [&str; 6] = ["sqlite", "sqlite3", "h2", "hsqldb", "derby", "duckdb"];

/// Last words of the names of a driver's spans that send nothing.
const LOCAL_WORDS: [&str; 7] = [
    "acquire",
    "checkout",
    "connect",
    "connection",
    "getconnection",
    "reset_session",
    "rows",
];

/// The round trips of a new connection to a store: those of TCP and of the login.
const CONNECT_ROUND_TRIPS: f64 = 2.0;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CallRole {
    /// A call with spans at both ends.
    Service,
    /// A call with only the span of its server.
    ServerOnly,
    /// A call with only the span of its client.
    Store,
    /// The publication of a message.
    Message,
}

#[derive(Debug)]
pub(super) struct TracedCall {
    pub(super) service: Name,
    pub(super) operation: Option<Name>,
    pub(super) role: CallRole,
    pub(super) start: Moment,
    pub(super) duration: Span,
    /// The start and duration of the server's span.
    pub(super) served: Option<(Moment, Span)>,
    /// Position of its span in the file.
    position: u32,
    pub(super) round_trips: f64,
    pub(super) is_awaited: bool,
    /// True if the spans prove that the call leaves its process.
    pub(super) is_remote: bool,
    pub(super) calls: Vec<TracedCall>,
    /// Equal for calls that reach the same services in the same way. It is set when the calls of
    /// all traces are compared.
    pub(super) shape: usize,
}

impl TracedCall {
    /// Returns a call of one round trip to a store.
    fn new(service: Name, span: &TraceSpan) -> Self {
        Self {
            service,
            operation: span.operation,
            role: CallRole::Store,
            start: span.start.unwrap_or(Moment::START),
            duration: span.duration.unwrap_or_default(),
            served: None,
            position: span.position,
            round_trips: 1.0,
            is_awaited: true,
            is_remote: false,
            calls: Vec::new(),
            shape: 0,
        }
    }

    /// Adds round trips that have no span, after all other calls.
    pub(super) fn add_wait(&mut self, peer: Name, round_trips: f64) {
        let last = self.calls.iter().map(Self::end).max().unwrap_or(self.start);
        let whole = CLOCK_RESOLUTION.as_nanos();
        let start = (last.as_nanos() / whole + 2).saturating_mul(whole);
        self.calls.push(Self {
            start: Moment::from_nanos(start),
            round_trips,
            ..Self::new(peer, &TraceSpan::default())
        });
    }

    pub(super) fn end(&self) -> Moment {
        end(self.start, self.duration)
    }

    pub(super) fn millis(&self) -> f64 {
        self.duration.as_millis_f64()
    }

    /// Returns the time that the client saw beyond that of the server, if the client has a span.
    pub(super) fn millis_outside_server(&self) -> Option<f64> {
        let served = self.served.map_or_default(|(_, duration)| duration);
        (self.role != CallRole::ServerOnly)
            .then(|| self.duration.saturating_sub(served).as_millis_f64())
    }

    /// Returns the milliseconds from `other` to the start, which may be negative.
    pub(super) fn starts_after(&self, other: Moment) -> f64 {
        let [own, other] = [self.start, other].map(|at| i128::from(at.as_nanos()));
        (own - other) as f64 / 1e6
    }

    pub(super) const fn time_order(&self) -> (Moment, u32) {
        (self.start, self.position)
    }

    pub(super) fn has_whole_start(&self) -> bool {
        (self.start.as_nanos()).is_multiple_of(CLOCK_RESOLUTION.as_nanos())
    }

    /// Returns `true` if the call sends nothing.
    pub(super) fn is_local(&self) -> bool {
        self.role == CallRole::Store && self.round_trips == 0.0
    }

    pub(super) fn is_remote_store(&self) -> bool {
        self.role == CallRole::Store && self.round_trips > 0.0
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
                .all(|call| !call.is_awaited || call.is_within_limits(depth + 1))
    }
}

pub(super) fn end(start: Moment, duration: Span) -> Moment {
    let start = start.since(Moment::START).as_nanos();
    Moment::from_nanos(start.saturating_add(duration.as_nanos()))
}

/// Returns the client's call that starts at the span `index`, or `None` if it is no user's request
/// or exceeds a limit of the model. `servers` are the services that have server spans.
pub(super) fn request(
    tree: &SpanTree,
    index: usize,
    servers: &BTreeSet<Name>,
    names: &Names,
    omissions: &mut Omissions,
) -> Option<TracedCall> {
    let root = &tree.spans[index];
    let is_background = match root.kind {
        SpanKind::Client => tree.sizes[index] == 1 || servers.contains(&root.service?),
        SpanKind::Consumer | SpanKind::Producer => true,
        SpanKind::Server | SpanKind::Internal => false,
    };
    if is_background || root.is_probe {
        omissions.probe_traces += usize::from(root.is_probe);
        omissions.background_traces += usize::from(!root.is_probe);
        return None;
    }

    let mut folder = SpanFolder {
        tree,
        names,
        omissions,
    };
    let request = (tree.depth <= MAX_SPAN_DEPTH)
        .then(|| folder.call(index, None))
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
        // Some tracers give a client's span the name of the store as its service.
        let role = match client {
            _ if server.kind == SpanKind::Client && calls.is_empty() => CallRole::Store,
            Some(span) if span.duration.is_some() => CallRole::Service,
            _ => CallRole::ServerOnly,
        };
        let has_tls = client.unwrap_or(server).has_tls;
        let handshakes = f64::from(server.opens_connection) * (1.0 + f64::from(has_tls));
        Some(TracedCall {
            operation: server.operation,
            role,
            start: timed.start.or(first).unwrap_or(Moment::START),
            duration: timed.duration.or(extent).unwrap_or_default(),
            served: (server.start.zip(entry.duration)).filter(|_| role != CallRole::Store),
            round_trips: 1.0 + handshakes,
            is_remote: role == CallRole::Service && server.kind == SpanKind::Server,
            calls,
            ..TracedCall::new(server.service?, timed)
        })
    }

    /// Adds the calls that are made at or below the span `index`, which belongs to `entry`.
    fn collect(&mut self, entry: Entry, index: usize, calls: &mut Vec<TracedCall>) {
        let tree = self.tree;
        let span = &tree.spans[index];
        if let Some(server) = self.server_of(entry, index) {
            if outlives(span, entry) {
                self.omissions.unawaited_spans += tree.sizes[index];
                let server = &tree.spans[server];
                calls.extend(server.service.map(|service| TracedCall {
                    operation: server.operation,
                    is_awaited: false,
                    ..TracedCall::new(service, span)
                }));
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
        } else if let [inner] = &mut calls[before..]
            && inner.is_local()
            && self.last_word(span) == "connect"
            && self.last_word(&tree.spans[tree.children[index][0]]) == "connect"
        {
            // The pool has no open connection.
            inner.round_trips = CONNECT_ROUND_TRIPS;
        }
    }

    fn last_word(&self, span: &TraceSpan) -> String {
        let operation = span.operation.map_or("", |name| self.names.text(name));
        let word = operation.rsplit('-').next().unwrap_or_default();
        word.to_ascii_lowercase()
    }

    /// Returns the round trips of a span with a store, as far as one recording shows them.
    fn estimate(&self, span: &TraceSpan) -> f64 {
        let system = span.system.map(|name| self.names.text(name));
        let operation = span.operation.map_or("", |name| self.names.text(name));
        let is_statement = operation.split('-').next().is_some_and(|word| {
            word.len() > 1 && word.bytes().all(|byte| byte.is_ascii_uppercase())
        });
        let is_local = system.is_some_and(|system| {
            !span.has_host && EMBEDDED.contains(&system)
                || !is_statement && LOCAL_WORDS.contains(&self.last_word(span).as_str())
        });
        f64::from(!is_local && span.kind != SpanKind::Producer)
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
            let is_call =
                is_outgoing && span.kind != SpanKind::Producer || suggests_store(operation);
            if is_call && index != entry.index && self.tree.children[index].is_empty() {
                self.omissions.add_unnamed_peer(operation);
            }
            return None;
        };
        let is_awaited = !outlives(span, entry);
        self.omissions.unawaited_spans += usize::from(!is_awaited);
        let round_trips = self.estimate(span);
        Some(TracedCall {
            role: match span.kind {
                SpanKind::Producer => CallRole::Message,
                _ => CallRole::Store,
            },
            round_trips,
            is_awaited,
            is_remote: span.has_host && span.system.is_some() && round_trips > 0.0,
            ..TracedCall::new(store, span)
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
