//! Finds the measuring agents through the endpoint slices of their Service.

use std::sync::Arc;

use futures_util::StreamExt;
use kube::api::{DynamicObject, ListParams};
use kube::runtime::WatchStreamExt;
use kube::runtime::watcher::{Event, watcher};
use kube::{Api, Client};
use tokio::sync::Notify;

use super::endpoint_slices::slices;
use super::node_resource_watch::watch_config;
use crate::peer_selection::MeasuringAgent;
use crate::proxy_files::{is_ready, read_slice};

/// Label selector for the endpoint slices of the agents' headless Service.
const SERVICE: &str = "kubernetes.io/service-name=longhaul-agent";

/// Returns the API for the endpoint slices of this pod's namespace.
pub(super) async fn agent_slices(client: Client) -> anyhow::Result<Api<DynamicObject>> {
    slices(client.clone(), Some(client.default_namespace())).await
}

/// Lists the agents whose pods are ready and not terminating.
pub(super) async fn ready_agents(api: &Api<DynamicObject>) -> anyhow::Result<Vec<MeasuringAgent>> {
    let mut agents = Vec::new();
    for slice in api.list(&ListParams::default().labels(SERVICE)).await? {
        let slice = read_slice(serde_json::to_value(slice)?)?;
        for endpoint in slice.endpoints.into_iter().filter(is_ready) {
            let address = endpoint.addresses.first().map(|address| address.parse());
            if let (Some(node), Some(Ok(address))) = (endpoint.node_name, address) {
                agents.push(MeasuringAgent { node, address });
            }
        }
    }
    Ok(agents)
}

/// Raises `changed` whenever an agent comes or goes.
pub(super) async fn notify_changes(api: Api<DynamicObject>, changed: Arc<Notify>) {
    let mut events = watcher(api, watch_config().labels(SERVICE))
        .default_backoff()
        .boxed();
    while let Some(event) = events.next().await {
        match event {
            Ok(Event::Init | Event::InitApply(_)) => {}
            Ok(_) => changed.notify_one(),
            // The periodic refresh still finds the change.
            Err(error) => tracing::debug!(%error, "cannot watch the agents' endpoint slices"),
        }
    }
}
