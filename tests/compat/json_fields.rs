//! Compares JSON that a release wrote with that of this version.

use serde_json::Value;

/// Describes the first field of `recorded` that is missing from `found` or has a different type
/// there, if any.
pub(crate) fn missing(recorded: &Value, found: &Value) -> Option<String> {
    match (recorded, found) {
        (Value::Object(fields), Value::Object(_)) => fields.iter().find_map(|(key, value)| {
            let Some(found) = found.get(key) else {
                return Some(format!("{key} is missing"));
            };
            missing(value, found).map(|what| format!("{key}: {what}"))
        }),
        (Value::Array(recorded), Value::Array(found)) => recorded
            .first()
            .zip(found.first())
            .and_then(|(recorded, found)| missing(recorded, found)),
        (Value::Null, _) => None,
        _ if std::mem::discriminant(recorded) == std::mem::discriminant(found) => None,
        _ => Some(format!("{found} in place of {recorded}")),
    }
}
