//! Renders the `traffic` and `rescheduler` manifest sets. Performs no I/O.

use std::collections::BTreeSet;

use serde_json::Value;

use longhaul_rescheduler::traffic::prometheus::Endpoint;

use crate::manifests::{IMAGE, Release, for_release};

const TRAFFIC: &str = include_str!("../../manifests/traffic/traffic.yaml");
const RESCHEDULER: [&str; 3] = [
    include_str!("../../manifests/rescheduler/podmoves.yaml"),
    include_str!("../../manifests/rescheduler/reschedulers.yaml"),
    include_str!("../../manifests/rescheduler/rescheduler.yaml"),
];
const BINDING: &str = include_str!("../../manifests/rescheduler/namespace.yaml");

#[derive(Debug, thiserror::Error)]
#[error(
    "observing and moving workloads needs Kubernetes {} or later",
    Release::WITH_MOVES
)]
pub struct TooOld;

fn finish(text: &str, image: &str, release: Release) -> Result<String, TooOld> {
    if release < Release::WITH_MOVES {
        return Err(TooOld);
    }
    let text = text.replace(IMAGE, &format!("image: {}", Value::from(image)));
    Ok(for_release(&text, release))
}

pub fn traffic_manifests(image: &str, release: Release) -> Result<String, TooOld> {
    finish(TRAFFIC, image, release)
}

/// Renders the rescheduler's manifests for `namespaces`, which must be valid names.
pub fn rescheduler_manifests(
    image: &str,
    release: Release,
    namespaces: &[String],
    prometheus: Option<&Endpoint>,
) -> Result<String, TooOld> {
    let namespaces = Vec::from_iter(
        namespaces
            .iter()
            .map(String::as_str)
            .collect::<BTreeSet<_>>(),
    );
    let mut arguments = vec![format!("--namespaces={}", namespaces.join(","))];
    arguments.extend(prometheus.map(|endpoint| format!("--prometheus={endpoint}")));
    // Quote the arguments as JSON, so that YAML reads even a namespace such as `no` or `1` as a
    // string.
    let arguments: Vec<String> = arguments
        .into_iter()
        .map(|argument| Value::from(argument).to_string())
        .collect();
    let shared = RESCHEDULER
        .join("---\n")
        .replace(r#""--namespaces=default""#, &arguments.join(", "))
        .replace(
            r#""default"]"#,
            &Value::from(namespaces.clone()).to_string()[1..],
        );
    let bindings = namespaces.iter().map(|name| {
        BINDING.replace(
            "namespace: default",
            &format!("namespace: {}", Value::from(*name)),
        )
    });
    let objects: Vec<String> = std::iter::once(shared).chain(bindings).collect();
    finish(&objects.join("---\n"), image, release)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn rescheduler_may_write_only_in_given_namespaces() {
        let namespaces = ["shop", "no", "shop"].map(str::to_owned);
        let text = rescheduler_manifests("a:1", Release::CURRENT, &namespaces, None).unwrap();
        let objects: Vec<Value> = text
            .split("---\n")
            .map(|object| serde_saphyr::from_str(object).unwrap())
            .collect();
        let bound: Vec<&Value> = objects
            .iter()
            .filter(|object| object["roleRef"]["name"] == "longhaul-rescheduler-namespace")
            .map(|object| &object["metadata"]["namespace"])
            .collect();
        assert_eq!(bound, ["no", "shop"]);
        assert_eq!(
            text.matches(r#"values: [longhaul-trial, "no","shop"]"#)
                .count(),
            2
        );
        assert!(text.contains("--namespaces=no,shop") && text.contains("image: \"a:1\""));
    }
}
