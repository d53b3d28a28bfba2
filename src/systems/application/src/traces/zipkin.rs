//! Reads spans in Zipkin's v2 JSON.

use std::collections::HashMap;

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use super::attributes::Attributes;
use super::jaeger::{JaegerSpan, JaegerTrace, Process};
use super::json_values::{Id, Time};
use super::otlp::ResourceSpans;
use super::span_table::{SpanKind, SpanTable, TraceSpan};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ZipkinSpan {
    trace_id: Id,
    id: Id,
    #[serde(default)]
    parent_id: Id,
    name: Option<String>,
    kind: Option<String>,
    /// True for the server's half of a span that its client began.
    shared: Option<bool>,
    #[serde(default)]
    timestamp: Time,
    duration: Option<Time>,
    local_endpoint: Option<Endpoint>,
    remote_endpoint: Option<Endpoint>,
    tags: Option<HashMap<String, Value>>,
    /// Only version 1 has this field.
    binary_annotations: Option<IgnoredAny>,
    /// The fields of a trace of Jaeger and of a batch of OTLP, of which `jq` also makes lists.
    spans: Option<Vec<JaegerSpan>>,
    processes: Option<HashMap<String, Process>>,
    resource_spans: Option<Vec<ResourceSpans>>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Endpoint {
    service_name: Option<String>,
    port: Option<u32>,
}

impl ZipkinSpan {
    pub(super) fn add_to(self, table: &mut SpanTable) -> Result<(), &'static str> {
        if let Some(spans) = self.spans {
            let processes = self.processes;
            return JaegerTrace { spans, processes }.add_to(table);
        }
        if let Some(batches) = self.resource_spans {
            return batches.into_iter().try_for_each(|it| it.add_to(table));
        }
        if self.binary_annotations.is_some() {
            return Err("these spans are Zipkin's v1; export them from /api/v2/traces");
        }
        let kind = match (self.kind, self.shared) {
            (Some(kind), _) => SpanKind::from_name(&kind),
            (None, Some(true)) => SpanKind::Server,
            (None, _) => SpanKind::Internal,
        };
        let common = TraceSpan {
            trace: self.trace_id.0,
            id: self.id.span(),
            parent: self.parent_id.parent(),
            kind,
            start: self.timestamp.micros_since_epoch(),
            duration: self.duration.map(Time::micros),
            ..TraceSpan::default()
        };

        let service = self.local_endpoint.unwrap_or_default().service_name;
        let remote = self.remote_endpoint.unwrap_or_default();
        let remote_name = remote.service_name.filter(|name| !name.is_empty());
        let peer = match (remote_name, remote.port) {
            // Some tracers give a store the name of its caller.
            (Some(name), Some(port)) if Some(&name) == service.as_ref() => {
                Some(format!("{name}-{port}"))
            }
            (name, _) => name,
        };
        let mut tags: Attributes = (self.tags.iter().flatten())
            .filter_map(|(key, value)| Some((key.as_str(), value.as_str()?)))
            .collect();
        tags.peer_port = (tags.peer_port).or(remote.port.and_then(|port| port.try_into().ok()));

        let operation = self.name.unwrap_or_default();
        table.add(
            common,
            service.as_deref(),
            &operation,
            peer.as_deref(),
            &tags,
        );
        Ok(())
    }
}
