//! Reads the JSON of Jaeger's query service and web interface.

use std::collections::HashMap;

use serde::Deserialize;
use serde_json::Value;

use super::attributes::Attributes;
use super::json_values::{Id, Time, text_of};
use super::span_table::{SpanTable, TraceSpan};

#[derive(Default, Deserialize)]
pub(super) struct JaegerTrace {
    pub(super) spans: Vec<JaegerSpan>,
    #[serde(default)]
    pub(super) processes: Option<HashMap<String, Process>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Process {
    service_name: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct JaegerSpan {
    #[serde(rename = "traceID")]
    trace: Id,
    #[serde(rename = "spanID")]
    id: Id,
    /// The parent in old versions, which have no `references`.
    #[serde(default, rename = "parentSpanID")]
    parent: Id,
    references: Option<Vec<Reference>>,
    #[serde(default)]
    operation_name: String,
    #[serde(default)]
    start_time: Time,
    duration: Option<Time>,
    tags: Option<Tags>,
    #[serde(default, rename = "processID")]
    process_id: String,
    process: Option<Process>,
}

#[derive(Deserialize)]
struct Reference {
    #[serde(default, rename = "refType")]
    relation: String,
    #[serde(rename = "traceID")]
    trace: Option<Id>,
    #[serde(rename = "spanID")]
    span: Id,
}

impl Reference {
    fn follows(&self) -> bool {
        self.relation == "FOLLOWS_FROM"
    }
}

#[derive(Deserialize)]
struct Tag {
    key: String,
    #[serde(default)]
    value: Value,
}

#[derive(Default, Deserialize)]
#[serde(from = "Vec<Tag>")]
struct Tags(Attributes);

impl From<Vec<Tag>> for Tags {
    fn from(tags: Vec<Tag>) -> Self {
        let texts = tags
            .iter()
            .filter_map(|tag| Some((tag.key.as_str(), text_of(&tag.value)?)));
        Self(texts.collect())
    }
}

impl JaegerTrace {
    pub(super) fn add_to(self, table: &mut SpanTable) -> Result<(), &'static str> {
        let processes = self.processes.unwrap_or_default();
        for span in self.spans {
            let process = (span.process.as_ref())
                .or_else(|| processes.get(&span.process_id))
                .ok_or("a span's `processID` is not among the `processes` of its trace")?;
            // References to other traces are links.
            let parent = (span.references.iter().flatten())
                .filter(|reference| reference.trace.is_none_or(|trace| trace == span.trace))
                .min_by_key(|reference| reference.follows());

            let Tags(tags) = span.tags.unwrap_or_default();
            let common = TraceSpan {
                trace: span.trace.0,
                id: span.id.span(),
                parent: parent.map_or(span.parent, |parent| parent.span).parent(),
                kind: tags.kind,
                follows: parent.is_some_and(Reference::follows),
                start: span.start_time.micros_since_epoch(),
                duration: span.duration.map(Time::micros),
                ..TraceSpan::default()
            };
            let service = Some(process.service_name.as_str());
            table.add(common, service, &span.operation_name, None, &tags);
        }
        Ok(())
    }
}
