//! Renders the `traffic` and `rescheduler` manifest sets. Performs no I/O.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use longhaul_rescheduler::traffic::prometheus::{ClusterSelector, Endpoint};

use crate::manifests::{IMAGE, KubernetesVersion, for_release};

const TRAFFIC: &str = include_str!("../../manifests/traffic/traffic.yaml");
const RESCHEDULER: [&str; 3] = [
    include_str!("../../manifests/rescheduler/podmoves.yaml"),
    include_str!("../../manifests/rescheduler/reschedulers.yaml"),
    include_str!("../../manifests/rescheduler/rescheduler.yaml"),
];
const BINDING: &str = include_str!("../../manifests/rescheduler/namespace.yaml");
const POLICY: &str =
    include_str!("../../manifests/components/own-webhook-only/own-webhook-only.yaml");
const NO_POLICY: &str = "# Before Kubernetes 1.30, nothing keeps the rescheduler from widening its \
                         webhook: see SECURITY.md.\n";

/// The start of the rescheduler's container, and the directory of its volumes.
const CONTAINER: &str = "      containers:\n        - name: rescheduler\n";
const MOUNTS: &str = "/etc/longhaul";

/// The rescheduler's access to Prometheus.
#[derive(Debug, Clone)]
pub struct PrometheusOptions {
    pub endpoint: Endpoint,
    pub cluster: Option<ClusterSelector>,
    /// Name of a Secret with credentials.
    pub secret: Option<String>,
    /// Name of a `ConfigMap` with the key `queries.yaml`.
    pub queries: Option<String>,
}

impl PrometheusOptions {
    fn arguments(&self) -> Vec<String> {
        let mut arguments = vec![format!("--prometheus={}", self.endpoint)];
        if let Some(cluster) = &self.cluster {
            arguments.push(format!("--prometheus-cluster={cluster}"));
        }
        if self.secret.is_some() {
            arguments.push(format!("--prometheus-credentials={MOUNTS}/credentials"));
        }
        if self.queries.is_some() {
            arguments.push(format!("--source={MOUNTS}/queries/queries.yaml"));
        }
        arguments
    }

    /// Returns [`CONTAINER`] with the volumes. They are mounted whole, because the kubelet does not
    /// update a `subPath`.
    fn container(&self) -> String {
        let mut volumes = Vec::new();
        let mut mounts = Vec::new();
        if let Some(name) = &self.secret {
            // A missing Secret must not keep the rescheduler from finishing or undoing a move.
            let secret = json!({"optional": true, "secretName": name});
            volumes.push(json!({"name": "credentials", "secret": secret}));
            mounts.push(mount("credentials"));
        }
        if let Some(name) = &self.queries {
            volumes.push(json!({"configMap": {"name": name}, "name": "queries"}));
            mounts.push(mount("queries"));
        }
        if volumes.is_empty() {
            return CONTAINER.to_owned();
        }
        format!(
            "      volumes: {}\n{CONTAINER}          volumeMounts: {}\n",
            Value::from(volumes),
            Value::from(mounts)
        )
    }
}

fn mount(name: &str) -> Value {
    json!({"mountPath": format!("{MOUNTS}/{name}"), "name": name})
}

#[derive(Debug, thiserror::Error)]
#[error(
    "observing and moving workloads needs Kubernetes {} or later",
    KubernetesVersion::WITH_MOVES
)]
pub struct UnsupportedVersion;

fn finish(
    text: &str,
    image: &str,
    version: KubernetesVersion,
) -> Result<String, UnsupportedVersion> {
    if version < KubernetesVersion::WITH_MOVES {
        return Err(UnsupportedVersion);
    }
    let text = text.replace(IMAGE, &format!("image: {}", Value::from(image)));
    Ok(for_release(&text, version))
}

pub fn traffic_manifests(
    image: &str,
    version: KubernetesVersion,
) -> Result<String, UnsupportedVersion> {
    finish(TRAFFIC, image, version)
}

/// Renders the rescheduler's manifests for `namespaces`, which must be valid names.
pub fn rescheduler_manifests(
    image: &str,
    version: KubernetesVersion,
    namespaces: &[String],
    prometheus: Option<&PrometheusOptions>,
) -> Result<String, UnsupportedVersion> {
    let namespaces = Vec::from_iter(
        namespaces
            .iter()
            .map(String::as_str)
            .collect::<BTreeSet<_>>(),
    );
    let mut arguments = vec![format!("--namespaces={}", namespaces.join(","))];
    arguments.extend(
        prometheus
            .into_iter()
            .flat_map(PrometheusOptions::arguments),
    );
    let container = prometheus.map_or(CONTAINER.to_owned(), PrometheusOptions::container);
    // Quote the arguments as JSON, so that YAML reads even a namespace such as `no` or `1` as a
    // string.
    let arguments: Vec<String> = arguments
        .into_iter()
        .map(|argument| Value::from(argument).to_string())
        .collect();
    let shared = RESCHEDULER
        .join("---\n")
        .replace(CONTAINER, &container)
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
    // The policy comes first, so that it is in place before the right that it limits.
    let policy = if version < KubernetesVersion::WITH_ADMISSION_POLICIES {
        NO_POLICY.to_owned()
    } else {
        format!("{POLICY}---\n")
    };
    finish(&(policy + &objects.join("---\n")), image, version)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn admission_policy_is_left_out_where_it_cannot_apply() {
        for (release, has_policy) in [("1.29", false), ("1.30", true)] {
            let namespaces = ["shop".to_owned()];
            let text =
                rescheduler_manifests("a:1", release.parse().unwrap(), &namespaces, None).unwrap();
            assert_eq!(text.contains("kind: ValidatingAdmissionPolicy"), has_policy);
            assert_eq!(text.contains(NO_POLICY), !has_policy);
        }
    }

    #[test]
    fn rescheduler_may_write_only_in_given_namespaces() {
        let namespaces = ["shop", "no", "shop"].map(str::to_owned);
        let text =
            rescheduler_manifests("a:1", KubernetesVersion::CURRENT, &namespaces, None).unwrap();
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
