//! Recorded sessions of the first release: `# ` marks a command, `> ` a request and `< ` a
//! response.
#![allow(clippy::unwrap_used)]

use serde_json::Value;

/// The requests of one command, each with its response.
pub(crate) type Session = Vec<(Value, Value)>;

/// Parses a recording into one session per command.
pub(crate) fn sessions(text: &str) -> Vec<Session> {
    text.split("\n# longhaul ").skip(1).map(session).collect()
}

fn session(text: &str) -> Session {
    let responses = messages(text, "< ");
    messages(text, "> ")
        .into_iter()
        .map(|request| {
            let response = responses
                .iter()
                .find(|response| response["id"] == request["id"])
                .unwrap()
                .clone();
            (request, response)
        })
        .collect()
}

/// Parses the lines that start with `mark` as JSON.
fn messages(text: &str, mark: &str) -> Vec<Value> {
    text.lines()
        .filter_map(|line| line.strip_prefix(mark))
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

/// Returns the variant name of a serialised enum: the string itself, or the object's first key.
pub(crate) fn name(value: &Value) -> &str {
    value
        .as_str()
        .or_else(|| value.as_object()?.keys().next().map(String::as_str))
        .unwrap_or_default()
}

/// Describes the first field of `recorded` that is missing from `found` or has a different type
/// there, if any.
pub(crate) fn missing(recorded: &Value, found: &Value) -> Option<String> {
    match (recorded, found) {
        (Value::Object(fields), Value::Object(_)) => fields.iter().find_map(|(key, value)| {
            let Some(found) = found.get(key) else {
                return Some(format!("{key} is missing"));
            };
            // The kernel capabilities of this machine may differ from the recorded ones.
            let inside = if key == "abilities" {
                None
            } else {
                missing(value, found)
            };
            inside.map(|what| format!("{key}: {what}"))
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
