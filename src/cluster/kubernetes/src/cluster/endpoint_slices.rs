//! Access to `EndpointSlice`s, which list the pod addresses of Services.

use anyhow::Context;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, ListParams};
use kube::{Api, Client};

/// Returns the API for the `EndpointSlice`s of one namespace or of all. Falls back to `v1beta1` on
/// Kubernetes before 1.21.
pub(super) async fn slices(
    client: Client,
    namespace: Option<&str>,
) -> anyhow::Result<Api<DynamicObject>> {
    let current = api(&client, namespace, "v1");
    match current.list_metadata(&ListParams::default().limit(1)).await {
        Ok(_) => Ok(current),
        Err(kube::Error::Api(status)) if status.code == 404 => {
            Ok(api(&client, namespace, "v1beta1"))
        }
        Err(error) => Err(error).context("cannot list EndpointSlices"),
    }
}

fn api(client: &Client, namespace: Option<&str>, version: &str) -> Api<DynamicObject> {
    let kind = GroupVersionKind::gvk("discovery.k8s.io", version, "EndpointSlice");
    let resource = ApiResource::from_gvk_with_plural(&kind, "endpointslices");
    match namespace {
        Some(namespace) => Api::namespaced_with(client.clone(), namespace, &resource),
        None => Api::all_with(client.clone(), &resource),
    }
}
