//! The lifetime fields of `NodeDelays` and `PodDelays` specs. Performs no I/O.
//!
//! `duration` counts from the creation of the object, so the same file can be applied at any time.

use std::time::SystemTime;

use serde_json::{Value, json};

use crate::spec_parsing::SpecError;
use longhaul_core::units::Span;
use longhaul_testbed::port::DelayExpiry;

/// Returns an object's spec with any relative `duration` converted to an absolute `expires` time.
/// A timeline without a start gets the creation of the object.
pub(crate) fn resolved_spec(object: &Value) -> Result<Value, SpecError> {
    let mut spec = object["spec"].clone();
    if let Some(timeline) = spec.get_mut("timeline").and_then(Value::as_object_mut) {
        let created = &object["metadata"]["creationTimestamp"];
        timeline.entry("start").or_insert_with(|| created.clone());
    }

    let Some(duration) = spec
        .as_object_mut()
        .and_then(|spec| spec.remove("duration"))
    else {
        return Ok(spec);
    };
    if !spec["expires"].is_null() || spec["permanent"] == true {
        return Err(invalid_duration(
            "set only one of `duration`, `expires` and `permanent: true`".to_owned(),
        ));
    }
    let duration = duration
        .as_str()
        .unwrap_or_default()
        .parse::<Span>()
        .map_err(|error| invalid_duration(error.to_string()))?;
    let created = object["metadata"]["creationTimestamp"]
        .as_str()
        .and_then(instant)
        .ok_or_else(|| invalid_duration("the object has no creationTimestamp".to_owned()))?;
    spec["expires"] =
        json!(humantime::format_rfc3339_seconds(created + duration.as_duration()).to_string());
    Ok(spec)
}

fn invalid_duration(cause: String) -> SpecError {
    SpecError::Field {
        field: "spec.duration".to_owned(),
        cause,
        example: String::new(),
    }
}

/// Returns the expiry time given by a spec's `expires` and `permanent` fields, or `None` if the
/// delays are permanent.
pub(crate) fn end(expires: Option<&str>, permanent: bool) -> Result<Option<SystemTime>, SpecError> {
    match (expires, permanent) {
        (Some(text), false) => {
            let end = instant(text).ok_or_else(|| SpecError::Expires(text.to_owned()))?;
            Ok(Some(end))
        }
        (None, true) => Ok(None),
        _ => Err(SpecError::End),
    }
}

/// Parses an RFC 3339 timestamp in any time zone.
pub fn instant(text: &str) -> Option<SystemTime> {
    text.parse::<jiff::Timestamp>().ok()?.try_into().ok()
}

/// Sets the `expires` or `duration` field of an object's spec.
pub(crate) fn set_end(object: &mut Value, expiry: DelayExpiry) {
    let Some(spec) = object["spec"].as_object_mut() else {
        return;
    };
    let (field, value) = match expiry {
        DelayExpiry::Until(end) => (
            "expires",
            humantime::format_rfc3339_seconds(end).to_string(),
        ),
        DelayExpiry::For(duration) => ("duration", Span::from_secs(duration.as_secs()).to_string()),
    };
    spec.remove("expires");
    spec.insert(field.to_owned(), json!(value));
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::time::Duration;

    use super::*;

    #[test]
    fn duration_counts_from_creation() {
        let mut object =
            json!({"metadata": {"creationTimestamp": "2026-12-24T10:00:00Z"}, "spec": {}});
        set_end(&mut object, DelayExpiry::For(Duration::from_mins(90)));
        assert_eq!(
            resolved_spec(&object).unwrap(),
            json!({"expires": "2026-12-24T11:30:00Z"})
        );
        object["spec"]["permanent"] = json!(true);
        assert!(
            resolved_spec(&object)
                .unwrap_err()
                .to_string()
                .contains("only one of")
        );
    }
}
