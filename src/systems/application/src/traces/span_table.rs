//! [`SpanTable`]: the spans of a file in a form that is the same for all formats.

use longhaul_core::units::{Moment, Span};

use super::attributes::Attributes;
use super::names::{self, Name, Names};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum SpanKind {
    /// Work within a service, or a span whose tracer records no kinds.
    #[default]
    Internal,
    Server,
    Client,
    Producer,
    Consumer,
}

impl SpanKind {
    /// Parses a kind as any of the formats spells it.
    pub(super) fn from_name(name: &str) -> Self {
        let name = name.trim_start_matches("SPAN_KIND_").to_ascii_lowercase();
        match name.as_str() {
            "server" => Self::Server,
            "client" => Self::Client,
            "producer" => Self::Producer,
            "consumer" => Self::Consumer,
            _ => Self::Internal,
        }
    }
}

/// A span, or a part of one that its tracer reported separately.
#[derive(Debug, Clone, Copy, Default)]
#[allow(clippy::struct_excessive_bools)] // They are independent.
pub(super) struct TraceSpan {
    /// Position in the file. Tracers write spans as they end.
    pub(super) position: u32,
    pub(super) trace: u128,
    pub(super) id: u64,
    pub(super) parent: Option<u64>,
    pub(super) kind: SpanKind,
    /// True if the tracer marks the span as one that its parent need not wait for.
    pub(super) follows: bool,
    pub(super) service: Option<Name>,
    pub(super) operation: Option<Name>,
    /// The service or store at the other end.
    pub(super) peer: Option<Name>,
    /// The kind of store at the other end.
    pub(super) system: Option<Name>,
    /// True if the span names the host at the other end.
    pub(super) has_host: bool,
    pub(super) peer_port: Option<u16>,
    pub(super) has_tls: bool,
    pub(super) opens_connection: bool,
    /// True for a health check or a scrape.
    pub(super) is_probe: bool,
    /// True for a span of a service mesh.
    pub(super) is_proxy: bool,
    /// Time since the Unix epoch, on the clock of the span's own machine.
    pub(super) start: Option<Moment>,
    /// `None` if the span is unfinished.
    pub(super) duration: Option<Span>,
}

#[derive(Debug)]
pub(super) struct SpanTable {
    pub(super) spans: Vec<TraceSpan>,
    pub(super) names: Names,
    limit: usize,
}

impl SpanTable {
    pub(super) fn new(limit: usize, names: Names) -> Self {
        Self {
            spans: Vec::new(),
            names,
            limit,
        }
    }

    pub(super) fn is_over_limit(&self) -> bool {
        self.spans.len() > self.limit
    }

    /// Adds a span with the names that its file gives. `peer` goes before that of `attributes`.
    pub(super) fn add(
        &mut self,
        span: TraceSpan,
        service: Option<&str>,
        operation: &str,
        peer: Option<&str>,
        attributes: &Attributes,
    ) {
        self.spans.push(TraceSpan {
            service: self.names.intern(service.and_then(names::service)),
            operation: self.names.intern(names::operation(operation)),
            peer: self
                .names
                .intern(peer.or(attributes.peer()).and_then(names::service)),
            system: self
                .names
                .intern(attributes.system.as_deref().and_then(names::service)),
            position: self.spans.len().try_into().unwrap_or(u32::MAX),
            has_host: peer.or(attributes.peer()).is_some(),
            peer_port: attributes.peer_port,
            has_tls: attributes.has_tls,
            is_probe: attributes.is_probe(operation),
            is_proxy: attributes.is_proxy,
            ..span
        });
    }
}
