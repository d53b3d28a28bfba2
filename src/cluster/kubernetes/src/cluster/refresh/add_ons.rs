//! Optional add-ons of the refresh controller. Each is enabled by the presence of a `ConfigMap`,
//! which holds its settings.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::str::FromStr;

use anyhow::Context;
use futures_util::{StreamExt, stream};
use k8s_openapi::api::core::v1::{ConfigMap, Node};
use k8s_openapi::api::rbac::v1::ClusterRole;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams, PostParams};
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};

use crate::zone_latencies::LATENCY_GROUP;

/// Name of the `ConfigMap` that enables the metrics add-on, and of the metrics Service.
pub(super) const METRICS: &str = "longhaul-metrics";
pub(super) const TOPOLOGY: &str = "longhaul-network-topology";
pub(super) const LABELS: &str = "longhaul-node-labels";
/// Namespace of the add-ons. Every cluster has it, so an add-on does not need a dedicated
/// namespace.
pub(super) const ADDON_NAMESPACE: &str = "default";

/// Maximum number of nodes that are labelled concurrently.
const MAX_CONCURRENT_PATCHES: usize = 8;

/// Settings of an add-on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct AddOnSettings {
    /// Namespace and name of the `ConfigMap`, for error messages.
    origin: String,
    data: BTreeMap<String, String>,
}

impl AddOnSettings {
    /// Reads the settings of an add-on. Returns `None` if it is not installed.
    pub(super) async fn read(client: &Client, name: &str) -> kube::Result<Option<Self>> {
        // The field `namespace` of kustomize moves the add-ons with the controller.
        for namespace in [ADDON_NAMESPACE, client.default_namespace()] {
            let config_maps = Api::<ConfigMap>::namespaced(client.clone(), namespace);
            if let Some(found) = config_maps.get_opt(name).await? {
                let origin = format!("{namespace}/{name}");
                return Ok(Some(Self {
                    origin,
                    data: found.data.unwrap_or_default(),
                }));
            }
        }
        Ok(None)
    }

    /// Parses the value of `key`, if present.
    pub(super) fn value<T: FromStr<Err: Display>>(&self, key: &str) -> anyhow::Result<Option<T>> {
        let Some(text) = self.data.get(key) else {
            return Ok(None);
        };
        let value = text
            .trim()
            .parse()
            .map_err(|error| self.invalid(key, &format!("{error}")))?;
        Ok(Some(value))
    }

    /// Builds an error that names the `ConfigMap` and the key.
    pub(super) fn invalid(&self, key: &str, remedy: &str) -> anyhow::Error {
        let text = self.data.get(key).map_or("", String::as_str);
        anyhow::anyhow!("ConfigMap {}: `{key}: {text}`: {remedy}", self.origin)
    }

    /// Fails if the settings have a key that is not in `known`.
    pub(super) fn reject_unknown_keys(&self, known: &[&str]) -> anyhow::Result<()> {
        match self.data.keys().find(|key| !known.contains(&key.as_str())) {
            None => Ok(()),
            Some(key) => Err(self.invalid(
                key,
                &format!("unknown key; expected one of: {}", known.join(", ")),
            )),
        }
    }

    /// Returns the factor that converts milliseconds of delay to scheduler network costs (default
    /// 1).
    pub(super) fn scale(&self) -> anyhow::Result<f64> {
        let scale: Option<f64> = self
            .value("scale")
            .map_err(|_| self.invalid("scale", "expected a number, such as 1 or 0.5"))?;
        let is_valid = scale.is_none_or(|scale| scale.is_finite() && scale > 0.0);
        anyhow::ensure!(
            is_valid,
            self.invalid("scale", "expected a number above 0, such as 1 or 0.5")
        );
        Ok(scale.unwrap_or(1.0))
    }
}

/// Writes the `NetworkTopology` object that the network-aware plug-ins of scheduler-plugins read.
/// It is garbage-collected with the add-on.
pub(super) async fn write_topology(
    client: &Client,
    settings: &AddOnSettings,
    spec: Value,
) -> anyhow::Result<()> {
    let name: Option<String> = settings.value("name")?;
    let name = name.unwrap_or_else(|| "longhaul".to_owned());
    let namespace: Option<String> = settings.value("namespace")?;
    let namespace = namespace.unwrap_or_else(|| "default".to_owned());
    let kind = GroupVersionKind::gvk(
        "networktopology.diktyo.x-k8s.io",
        "v1alpha1",
        "NetworkTopology",
    );
    let resource = ApiResource::from_gvk_with_plural(&kind, "networktopologies");
    let api: Api<DynamicObject> = Api::namespaced_with(client.clone(), &namespace, &resource);
    let known = api
        .get_opt(&name)
        .await
        .map_err(|error| explain(error, settings, &namespace))?;
    let known = known.as_ref();
    let has_owner = known.is_some_and(|known| !known.owner_references().is_empty());
    if has_owner && known.is_some_and(|known| known.data["spec"] == spec) {
        return Ok(());
    }
    let mut changes = json!({ "spec": spec });
    if !has_owner {
        changes["metadata"] = json!({ "ownerReferences": [owner(client).await?] });
    }
    if known.is_some() {
        let params = PatchParams::default();
        match api.patch(&name, &params, &Patch::Merge(&changes)).await {
            // Under `OwnerReferencesPermissionEnforcement`, adding an owner needs `delete`.
            Err(kube::Error::Api(status)) if status.code == 403 && !has_owner => {
                let spec = json!({ "spec": changes["spec"] });
                api.patch(&name, &params, &Patch::Merge(spec)).await?
            }
            result => result?,
        };
        return Ok(());
    }
    let mut object = DynamicObject::new(&name, &resource).data(json!({ "spec": changes["spec"] }));
    object.metadata.owner_references =
        longhaul_core::json::from_value(changes["metadata"]["ownerReferences"].take())?;
    api.create(&PostParams::default(), &object)
        .await
        .map_err(|error| explain(error, settings, &namespace))?;
    Ok(())
}

/// Returns an owner reference to the add-on's `ClusterRole`.
async fn owner(client: &Client) -> kube::Result<Value> {
    let roles = Api::<ClusterRole>::all(client.clone());
    let role = roles.get_metadata(TOPOLOGY).await?;
    Ok(json!({
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "ClusterRole",
        "name": TOPOLOGY,
        "uid": role.uid(),
    }))
}

/// Turns a 404 into a helpful error. The server uses that code both for an unknown kind and for a
/// missing namespace.
fn explain(error: kube::Error, settings: &AddOnSettings, namespace: &str) -> anyhow::Error {
    match &error {
        kube::Error::Api(status)
            if status.code == 404 && status.message.starts_with("namespaces ") =>
        {
            settings.invalid(
                "namespace",
                &format!(
                    "the cluster has no namespace {namespace}; create it, or specify another one"
                ),
            )
        }
        kube::Error::Api(status) if status.code == 404 => anyhow::anyhow!(
            "the cluster has no kind NetworkTopology (networktopology.diktyo.x-k8s.io/v1alpha1); \
             install the CRDs of scheduler-plugins, or remove this add-on: longhaul manifests \
             network-topology | kubectl delete -f -"
        ),
        _ => error.into(),
    }
}

/// Sets each node's latency-group label, or removes it where the group is `None`.
pub(super) async fn label(
    nodes: &Api<Node>,
    groups: BTreeMap<String, Option<String>>,
) -> anyhow::Result<()> {
    let patches = groups.into_iter().map(|(node, group)| async move {
        let patch = Patch::Merge(json!({ "metadata": { "labels": { LATENCY_GROUP: group } } }));
        nodes
            .patch_metadata(&node, &PatchParams::default(), &patch)
            .await
            .with_context(|| format!("cannot update the label {LATENCY_GROUP} of node {node}"))
    });
    for patched in stream::iter(patches)
        .buffer_unordered(MAX_CONCURRENT_PATCHES)
        .collect::<Vec<_>>()
        .await
    {
        patched?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn settings(key: &str, value: &str) -> AddOnSettings {
        AddOnSettings {
            origin: format!("default/{TOPOLOGY}"),
            data: [(key.to_owned(), value.to_owned())].into(),
        }
    }

    #[test]
    fn errors_mention_config_map_and_key() {
        for (value, scale) in [("2", 2.0), (" 0.5\n", 0.5)] {
            assert!((settings("scale", value).scale().unwrap() - scale).abs() < 1e-9);
        }
        for value in ["ten", "", "0", "-1", "inf", "NaN"] {
            let message = settings("scale", value).scale().unwrap_err().to_string();
            let start = format!(
                "ConfigMap default/longhaul-network-topology: `scale: {value}`: expected a number"
            );
            assert!(message.starts_with(&start), "{message}");
        }
        assert!(
            settings("scale", "1")
                .reject_unknown_keys(&["scale"])
                .is_ok()
        );
        let message = settings("scael", "1")
            .reject_unknown_keys(&["name", "scale"])
            .unwrap_err()
            .to_string();
        assert!(
            message.ends_with("`scael: 1`: unknown key; expected one of: name, scale"),
            "{message}"
        );
    }
}
