//! Parses hand-written specs of `NodeDelays` and `PodDelays`, with errors that name the field and
//! suggest a fix.

use serde::de::DeserializeOwned;
use serde_json::Value;

use longhaul_core::sanitize::excerpt;
use longhaul_shaping::ImpairmentError;

/// Maximum number of paths in a `NodeDelays` object. More would approach the API server's size
/// limits.
pub(crate) const MAX_PATHS: usize = 5_000;

/// Error in the spec of a `NodeDelays` or `PodDelays` object.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SpecError {
    #[error("{field}: {cause}{example}")]
    Field {
        field: String,
        cause: String,
        /// A suggested fix, or empty if `cause` already has one.
        example: String,
    },
    #[error("set either `expires` or `permanent: true`")]
    End,
    #[error("spec.expires: `{}` is not a timestamp; expected a time such as 2026-12-24T18:00:00Z", excerpt(.0))]
    Expires(String),
    #[error("`row` cannot be combined with `paths` or `except`; set either `paths` or `row`")]
    Forms,
    #[error("the spec has {0} paths, but the limit is {MAX_PATHS}")]
    TooMany(usize),
    #[error("path to `{to}`: {cause}")]
    Path { to: String, cause: ImpairmentError },
}

/// Example values of fields, for error messages.
const EXAMPLES: [(&str, &str); 13] = [
    ("expires", "2026-12-24T18:00:00Z"),
    ("permanent", "true"),
    ("suspend", "true"),
    ("backend", "netem"),
    (
        "paths",
        "[{to: worker-b, selectors: [10.0.1.8], delay: 8ms}]",
    ),
    ("to", "worker-b"),
    ("selectors", "[10.0.1.8, 10.42.2.0/24]"),
    ("delay", "8ms"),
    ("jitter", "500us"),
    ("loss", "0.5%"),
    ("rate", "100mbit"),
    ("except", "['10.0.1.8 tcp:22']"),
    ("spec", "{permanent: true, paths: []}"),
];

/// Deserializes the `spec` of an object. Unknown fields are rejected, as they may be typos.
pub(crate) fn parse_spec<T: DeserializeOwned>(spec: &Value) -> Result<T, SpecError> {
    let mut unknown = None;
    let mut on_unknown = |path: serde_ignored::Path<'_>| {
        // `serde_ignored` writes `?` for the content of an `Option`.
        unknown.get_or_insert_with(|| path.to_string().replace(".?", ""));
    };
    // As a trait object, the callback has the same type for every `T`.
    let mut on_unknown: &mut dyn FnMut(serde_ignored::Path<'_>) = &mut on_unknown;
    let deserializer = serde_ignored::Deserializer::new(spec, &mut on_unknown);
    let mut track = serde_path_to_error::Track::new();
    let deserializer = serde_path_to_error::Deserializer::new(deserializer, &mut track);
    let parsed = longhaul_core::decode::from_deserializer(deserializer).map_err(|error| {
        let field = field(&track.path().to_string());
        let cause = error.to_string();
        let example = example(&field, &cause);
        SpecError::Field {
            field,
            cause,
            example,
        }
    })?;
    match unknown {
        None => Ok(parsed),
        Some(path) => Err(SpecError::Field {
            field: field(&path),
            cause: "unknown field; remove it, or correct its name".to_owned(),
            example: String::new(),
        }),
    }
}

/// Like [`parse_spec`], for the content of a field while the spec around it is parsed.
pub(crate) fn parse_field<T: DeserializeOwned, E: serde::de::Error>(value: &Value) -> Result<T, E> {
    parse_spec(value).map_err(|error| {
        let text = error.to_string();
        E::custom(
            text.trim_start_matches("spec")
                .trim_start_matches(['.', ':', ' ']),
        )
    })
}

fn field(path: &str) -> String {
    if path == "." {
        "spec".to_owned()
    } else {
        format!("spec.{path}")
    }
}

/// Returns an example value for `field` if `cause` is serde's error for an invalid type or a
/// missing field, which suggests no fix. Returns `""` for other errors.
fn example(field: &str, cause: &str) -> String {
    let missing = cause
        .strip_prefix("missing field `")
        .and_then(|rest| rest.split('`').next());
    let is_about_types = cause.starts_with("invalid type") || missing.is_some();
    let last = missing
        .or_else(|| field.rsplit('.').next())
        .unwrap_or_default();
    let name = last.split('[').next().unwrap_or_default();
    // For a list element, the example is a list with one element.
    match EXAMPLES.iter().find(|(known, _)| *known == name) {
        Some((name, value)) if is_about_types => format!("; for example, write {name}: {value}"),
        _ => String::new(),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;
    use crate::node_delays::NodeDelaysSpec;

    /// Test cases, one per line: a JSON pointer into a valid spec, the invalid value to put there,
    /// the field that the error must name, and text that the error must contain.
    const MISTAKES: &str = r#"
        /paths/0/selectors | ["n1"] | spec.paths[0].selectors[0] | expected a value such as 10.0.0.2
        /paths/0/selectors | "10.0.0.2" | spec.paths[0].selectors | for example, write selectors: [10.0.1.8
        /paths/0/selectors | [7] | spec.paths[0].selectors[0] | for example, write selectors: [10.0.1.8
        /paths/0/delay | "8" | spec.paths[0].delay | `8` is not a delay; write a number and a unit
        /paths/0/delay | 8 | spec.paths[0].delay | `8` is not a delay; write a number and a unit
        /paths/0/delay | "8 parsec" | spec.paths[0].delay | `8 parsec` is not a delay
        /paths/0/delay | "40 msecs." | spec.paths[0].delay | `40 msecs.` is not a delay
        /paths/0/delay | ["8ms"] | spec.paths[0].delay | for example, write delay: 8ms
        /paths/0 | {"to": "b"} | spec.paths[0] | for example, write selectors: [10
        /paths/0 | {"to": "b", "jiter": 1} | spec.paths[0].jiter | unknown field `jiter`, expected one of `to`
        /paths/0 | {"loss": 0.5} | spec.paths[0].loss | `0.5` is not a probability; write a number and a unit
        /permanent | "yes" | spec.permanent | for example, write permanent: true
        | {"permanent": true, "path": []} | spec.path | unknown field `path`
        | {"permanent": true, "backend": "ebpf"} | spec.backend | `netem`
        | {"row": {"paths": [], "exclusion": []}} | spec.row | exclusion: unknown field; remove it, or correct its name
        | "none" | spec | for example, write spec: {permanent: true
        | null | spec | for example, write spec: {permanent: true"#;

    #[test]
    fn errors_include_field_and_fix() {
        for line in MISTAKES.trim().lines() {
            let mut parts = line.split('|').map(str::trim);
            let [pointer, value, field, fix] = [(); 4].map(|()| parts.next().unwrap());
            let path = json!({"to": "b", "selectors": ["10.0.0.2"], "delay": "8ms"});
            let mut spec = json!({"permanent": true, "paths": [path]});
            *spec.pointer_mut(pointer).unwrap() = longhaul_core::json::from_str(value).unwrap();
            let message = parse_spec::<NodeDelaysSpec>(&spec).unwrap_err().to_string();
            assert!(
                message.starts_with(&format!("{field}: ")) && message.contains(fix),
                "{line}: {message}"
            );
        }
    }
}
