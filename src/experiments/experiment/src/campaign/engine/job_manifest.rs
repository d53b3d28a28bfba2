//! The manifest of a Kubernetes Job, and the settings that `--engine-option` adds to it.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::job::{EngineError, JobRequest, MAX_RETRIES};
use super::pod_shard_runner::{self, PLAN_VOLUME, WORK_VOLUME};

/// Name of the container that runs the shard.
pub(super) const CONTAINER: &str = "shard";

/// Settings of the Job's pods. The API server validates their values.
#[derive(Debug, Default)]
pub(super) struct PodOptions<'a> {
    requests: BTreeMap<&'a str, &'a str>,
    limits: BTreeMap<&'a str, &'a str>,
    node_selector: BTreeMap<&'a str, &'a str>,
    tolerations: Vec<Value>,
    pull_secrets: Vec<Value>,
}

impl<'a> PodOptions<'a> {
    pub(super) fn parse(options: &'a [String]) -> Result<Self, EngineError> {
        let mut parsed = Self::default();
        for option in options {
            parsed
                .add(option)
                .ok_or_else(|| EngineError::PodOption(option.clone()))?;
        }
        Ok(parsed)
    }

    fn add(&mut self, option: &'a str) -> Option<()> {
        let (key, value) = split(option, '=')?;
        match split(key, '.') {
            Some(("requests", resource)) => self.requests.extend([(resource, value)]),
            Some(("limits", resource)) => self.limits.extend([(resource, value)]),
            None if key == "node-selector" => self.node_selector.extend([value.split_once('=')?]),
            None if key == "toleration" => self.tolerations.push(toleration(value)),
            None if key == "pull-secret" => self.pull_secrets.push(json!({"name": value})),
            _ => return None,
        }
        Some(())
    }
}

/// Splits `text` into two parts that are not empty.
fn split(text: &str, separator: char) -> Option<(&str, &str)> {
    text.split_once(separator)
        .filter(|(left, right)| !left.is_empty() && !right.is_empty())
}

/// Returns the toleration of a taint in the syntax of `kubectl taint`: `KEY[=VALUE][:EFFECT]`.
fn toleration(taint: &str) -> Value {
    let (pair, effect) = taint.split_once(':').unwrap_or((taint, ""));
    match pair.split_once('=') {
        Some((key, value)) => json!({"key": key, "value": value, "effect": effect}),
        None => json!({"key": pair, "operator": "Exists", "effect": effect}),
    }
}

pub(super) fn job(name: &str, request: &JobRequest, options: &PodOptions) -> Value {
    json!({
        "apiVersion": "batch/v1", "kind": "Job",
        "metadata": {"name": name, "labels": {"app.kubernetes.io/name": "longhaul-run"}},
        "spec": {
            "completionMode": "Indexed",
            "completions": request.shards,
            "parallelism": request.shards,
            "backoffLimit": MAX_RETRIES * request.shards,
            "podFailurePolicy": {"rules": [
                {
                    "action": "Ignore",
                    "onPodConditions": [{"type": "DisruptionTarget", "status": "True"}],
                },
                // The input or the image is wrong, so a retry would not help.
                {
                    "action": "FailJob",
                    "onExitCodes": {"containerName": CONTAINER, "operator": "In", "values": [2]},
                },
            ]},
            "template": template(name, request, options),
        },
    })
}

fn template(name: &str, request: &JobRequest, options: &PodOptions) -> Value {
    json!({
        // A shard needs no network, and a mesh's proxy would keep its pod running.
        "metadata": {
            "labels": {"sidecar.istio.io/inject": "false", "kuma.io/sidecar-injection": "disabled"},
            "annotations": {
                "linkerd.io/inject": "disabled",
                "consul.hashicorp.com/connect-inject": "false",
            },
        },
        "spec": {
            "restartPolicy": "Never",
            "automountServiceAccountToken": false,
            "terminationGracePeriodSeconds": 1,
            "securityContext": {
                "runAsNonRoot": true,
                "runAsUser": 65532,
                "runAsGroup": 65532,
                "seccompProfile": {"type": "RuntimeDefault"},
            },
            "nodeSelector": options.node_selector,
            "tolerations": options.tolerations,
            "imagePullSecrets": options.pull_secrets,
            "containers": [container(request, options)],
            "volumes": [
                {"name": "plan", "configMap": {"name": name}},
                {"name": "work", "emptyDir": {}},
            ],
        },
    })
}

fn container(request: &JobRequest, options: &PodOptions) -> Value {
    let shards = request.shards.to_string();
    // Kubernetes expands `$(NAME)` in commands.
    let command: Vec<String> = ["longhaul", pod_shard_runner::COMMAND, "work", &shards]
        .into_iter()
        .chain(request.arguments.iter().map(String::as_str))
        .map(|word| word.replace('$', "$$"))
        .collect();
    let workers = request.workers.to_string();
    let mut requests = options.requests.clone();
    requests.entry("cpu").or_insert(&workers);
    json!({
        "name": CONTAINER,
        "image": request.image,
        "command": command,
        "resources": {"requests": requests, "limits": options.limits},
        "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
        "volumeMounts": [
            {"name": "plan", "mountPath": PLAN_VOLUME},
            {"name": "work", "mountPath": WORK_VOLUME},
        ],
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn rejects_unknown_and_incomplete_options() {
        for option in [
            "--mem=1G",
            "memory=1Gi",
            "limits.=1",
            "limits.cpu=",
            "node-selector=a",
            "",
        ] {
            assert!(PodOptions::parse(&[option.to_owned()]).is_err(), "{option}");
        }
    }

    proptest! {
        #[test]
        fn resources_keep_their_text(name in "[^=]+", amount in ".+") {
            let options = [format!("limits.{name}={amount}")];
            let parsed = PodOptions::parse(&options).expect("a valid option");
            prop_assert_eq!(parsed.limits, BTreeMap::from([(name.as_str(), amount.as_str())]));
        }
    }
}
