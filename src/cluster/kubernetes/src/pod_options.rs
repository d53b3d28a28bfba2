//! Adds pull secrets and tolerations to the pods of rendered manifests. Performs no I/O.

use std::str::FromStr;

use serde::Serialize;
use serde_json::json;

/// A line that every pod template has.
const NODE_SELECTOR: &str = "nodeSelector: {kubernetes.io/os: linux}\n";
const TOLERATIONS: &str = "tolerations:\n";

const EFFECTS: [&str; 3] = ["NoSchedule", "PreferNoSchedule", "NoExecute"];

/// A toleration, written like a taint of `kubectl taint`: `KEY[=VALUE][:EFFECT]`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Toleration {
    key: String,
    operator: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    effect: Option<String>,
}

#[derive(Debug, thiserror::Error)]
#[error("expected KEY[=VALUE][:EFFECT], such as dedicated=edge:NoSchedule")]
pub struct InvalidToleration;

impl FromStr for Toleration {
    type Err = InvalidToleration;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (taint, effect) = split(text, ':');
        let (key, value) = split(taint, '=');
        let is_name = !key.is_empty()
            && taint
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "-_./=".contains(c));
        if !is_name || effect.is_some_and(|effect| !EFFECTS.contains(&effect)) {
            return Err(InvalidToleration);
        }

        Ok(Self {
            key: key.to_owned(),
            operator: if value.is_some() { "Equal" } else { "Exists" },
            value: value.map(str::to_owned),
            effect: effect.map(str::to_owned),
        })
    }
}

fn split(text: &str, separator: char) -> (&str, Option<&str>) {
    match text.split_once(separator) {
        Some((before, after)) => (before, Some(after)),
        None => (text, None),
    }
}

/// Settings for all pods of a manifest set.
#[derive(Debug, Clone, Default)]
pub struct PodOptions {
    pub pull_secrets: Vec<String>,
    pub tolerations: Vec<Toleration>,
}

impl PodOptions {
    pub fn add_to(&self, manifests: &str) -> String {
        let objects: Vec<String> = manifests
            .split("---\n")
            .map(|object| self.add_to_object(object))
            .collect();
        objects.join("---\n")
    }

    fn add_to_object(&self, object: &str) -> String {
        let Some((before, _)) = object.split_once(NODE_SELECTOR) else {
            return object.to_owned();
        };
        let indent = &before[before.trim_end_matches(' ').len()..];

        let mut lines = vec![NODE_SELECTOR.to_owned()];
        if !self.pull_secrets.is_empty() {
            let names: Vec<_> = self
                .pull_secrets
                .iter()
                .map(|name| json!({"name": name}))
                .collect();
            lines.push(format!("{indent}imagePullSecrets: {}\n", json!(names)));
        }
        if !self.tolerations.is_empty() && !object.contains(TOLERATIONS) {
            lines.push(format!("{indent}{TOLERATIONS}"));
        }

        let mut tolerations = vec![TOLERATIONS.to_owned()];
        for toleration in &self.tolerations {
            tolerations.push(format!("{indent}  - {}\n", json!(toleration)));
        }
        object
            .replace(NODE_SELECTOR, &lines.concat())
            .replace(TOLERATIONS, &tolerations.concat())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::Value;

    use super::*;

    #[test]
    fn every_pod_gets_the_options_beside_its_own() {
        let options = PodOptions {
            pull_secrets: vec!["registry".to_owned()],
            tolerations: vec!["dedicated=edge:NoSchedule".parse().unwrap()],
        };
        let added = json!({"key": "dedicated", "operator": "Equal", "value": "edge", "effect": "NoSchedule"});
        for (text, tolerations) in [
            (include_str!("../manifests/testbed/testbed.yaml"), 1),
            (include_str!("../manifests/base/agent.yaml"), 2),
            (include_str!("../manifests/base/refresh.yaml"), 3),
            (include_str!("../manifests/pods/pods.yaml"), 2),
            (include_str!("../manifests/traffic/traffic.yaml"), 2),
            (include_str!("../manifests/scheduler/scheduler.yaml"), 1),
            (include_str!("../manifests/rescheduler/rescheduler.yaml"), 1),
            (include_str!("../manifests/components/proxy/proxy.yaml"), 1),
        ] {
            assert_eq!(PodOptions::default().add_to(text), text);

            let changed = options.add_to(text);
            let workload = changed
                .split("---\n")
                .find(|object| object.contains("containers:"));
            let workload: Value = serde_saphyr::from_str(workload.unwrap()).unwrap();
            let pod = &workload["spec"]["template"]["spec"];
            assert_eq!(pod["imagePullSecrets"], json!([{"name": "registry"}]));
            assert_eq!(pod["tolerations"][0], added);
            assert_eq!(pod["tolerations"].as_array().unwrap().len(), tolerations);
        }
    }

    #[test]
    fn invalid_tolerations_are_refused() {
        for text in ["", ":NoSchedule", "a:Never", "a b"] {
            assert!(text.parse::<Toleration>().is_err(), "{text}");
        }
    }
}
