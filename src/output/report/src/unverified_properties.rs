//! Extends a measurement's JSON result with the properties that it could not verify.

use serde::Serialize;
use serde_json::{Value, json};

use crate::link_results::links_json;
use longhaul_core::formats::WithFormat;
use longhaul_measure::LinkVerdict;

/// Appends `unjudged` to `summary.not_judged` in the JSON text `result`, and adds the `notes` on
/// the input and the verdicts on `links`.
pub fn with_unjudged(
    format: &'static str,
    result: String,
    unjudged: &[impl Serialize],
    notes: &[String],
    links: &[LinkVerdict],
) -> String {
    if unjudged.is_empty() && notes.is_empty() && links.is_empty() {
        return result;
    }
    // The text was just serialised, so parsing should not fail.
    let Ok(mut document) = longhaul_core::json::from_str::<Value>(&result) else {
        return result;
    };
    let summary = &mut document["summary"];
    let known = summary["not_judged"]
        .as_array()
        .cloned()
        .unwrap_or_default();
    summary["not_judged"] = known
        .into_iter()
        .chain(unjudged.iter().map(|property| json!(property)))
        .collect();
    if !notes.is_empty() {
        document["notes"] = json!(notes);
    }
    if !links.is_empty() {
        document["links"] = links_json(links);
    }
    if let Some(fields) = document.as_object_mut() {
        // `WithFormat` adds this field back as the first one.
        fields.remove("format");
    }
    WithFormat { format, document }.to_json()
}
