//! Reads the JSON encoding of OpenTelemetry's protocol.
//!
//! The protocol's generated types would keep every attribute and event of a batch in memory. These
//! types declare only the fields that are used.

use serde::Deserialize;
use serde_json::Value;

use longhaul_core::units::{Moment, Span};

use super::attributes::Attributes;
use super::json_values::{Id, Time, text_of};
use super::span_table::{SpanKind, SpanTable, TraceSpan};

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ResourceSpans {
    resource: Resource,
    #[serde(alias = "scope_spans", alias = "instrumentationLibrarySpans")]
    scope_spans: Vec<ScopeSpans>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Resource {
    attributes: KeyValues,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ScopeSpans {
    spans: Vec<OtlpSpan>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct OtlpSpan {
    #[serde(alias = "trace_id")]
    trace_id: Id,
    #[serde(alias = "span_id")]
    span_id: Id,
    #[serde(default, alias = "parent_span_id")]
    parent_span_id: Id,
    #[serde(default)]
    name: String,
    kind: Option<Kind>,
    #[serde(default, alias = "start_time_unix_nano")]
    start_time_unix_nano: Time,
    #[serde(default, alias = "end_time_unix_nano")]
    end_time_unix_nano: Time,
    #[serde(default)]
    attributes: KeyValues,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a span's kind as a number or a name")]
enum Kind {
    Number(u8),
    Name(String),
}

impl From<Kind> for SpanKind {
    fn from(kind: Kind) -> Self {
        match kind {
            Kind::Number(2) => Self::Server,
            Kind::Number(3) => Self::Client,
            Kind::Number(4) => Self::Producer,
            Kind::Number(5) => Self::Consumer,
            Kind::Number(_) => Self::Internal,
            Kind::Name(name) => Self::from_name(&name),
        }
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct KeyValue {
    key: String,
    value: Option<AnyValue>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct AnyValue {
    #[serde(
        default,
        alias = "string_value",
        alias = "intValue",
        alias = "int_value"
    )]
    string_value: Value,
}

#[derive(Default, Deserialize)]
#[serde(from = "Option<Vec<KeyValue>>")]
struct KeyValues(Attributes);

impl From<Option<Vec<KeyValue>>> for KeyValues {
    fn from(pairs: Option<Vec<KeyValue>>) -> Self {
        let texts = pairs.iter().flatten().filter_map(|pair| {
            let text = text_of(&pair.value.as_ref()?.string_value)?;
            Some((pair.key.as_str(), text))
        });
        Self(texts.collect())
    }
}

impl ResourceSpans {
    pub(super) fn add_to(self, table: &mut SpanTable) -> Result<(), &'static str> {
        for span in self.scope_spans.into_iter().flat_map(|scope| scope.spans) {
            let service = (self.resource.attributes.0.service.as_deref())
                .ok_or("a resource has no attribute `service.name`")?;
            let Time(start) = span.start_time_unix_nano;
            let duration = span.end_time_unix_nano.0.checked_sub(start);

            let common = TraceSpan {
                trace: span.trace_id.0,
                id: span.span_id.span(),
                parent: span.parent_span_id.parent(),
                kind: span.kind.map_or_default(SpanKind::from),
                start: (start > 0).then(|| Moment::from_nanos(start)),
                duration: duration.filter(|_| start > 0).map(Span::from_nanos),
                ..TraceSpan::default()
            };
            table.add(common, Some(service), &span.name, None, &span.attributes.0);
        }
        Ok(())
    }
}
