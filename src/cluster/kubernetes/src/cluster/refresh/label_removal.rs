//! Watches for the removal of the node label add-on. This must be detected immediately, as
//! uninstalling the refresh controller revokes its permissions within a fraction of a second.

use std::fmt::Debug;
use std::time::Duration;

use futures_util::stream::select;
use futures_util::{Stream, StreamExt};
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Node};
use kube::api::{DeleteParams, ListParams};
use kube::runtime::WatchStreamExt;
use kube::runtime::watcher::{self, Event, watcher};
use kube::{Api, Client, Resource, ResourceExt};
use serde::de::DeserializeOwned;

use super::add_ons::{ADDON_NAMESPACE, LABELS, label};
use crate::zone_latencies::LATENCY_GROUP;

const SETTLE_TIME: Duration = Duration::from_secs(1);

/// Removes the node label add-on and its labels. The Helm chart runs this before uninstalling,
/// because Helm may revoke the refresh controller's permissions before the controller can clean up.
pub(in crate::cluster) async fn remove_labels(client: Client) -> anyhow::Result<()> {
    let additions = Api::<ConfigMap>::namespaced(client.clone(), ADDON_NAMESPACE);
    additions
        .delete_opt(LABELS, &DeleteParams::default())
        .await?;
    let nodes = Api::<Node>::all(client);
    // Run twice, as the refresh controller may be writing labels at the same time.
    for _ in 0..2 {
        tokio::time::sleep(SETTLE_TIME).await;
        let labelled = nodes
            .list_metadata(&ListParams::default().labels(LATENCY_GROUP))
            .await?;
        label(
            &nodes,
            labelled
                .iter()
                .map(|node| (node.name_any(), None))
                .collect(),
        )
        .await?;
    }
    Ok(())
}

/// Yields an item whenever the node label add-on, or the refresh controller's namespace, is
/// deleted.
pub(super) fn removals(client: &Client) -> impl Stream<Item = ()> + use<> {
    let own = client.default_namespace().to_owned();
    let addition = watch(
        Api::<ConfigMap>::namespaced(client.clone(), ADDON_NAMESPACE),
        LABELS,
    );
    select(addition, watch(Api::<Namespace>::all(client.clone()), &own))
}

fn watch<K>(api: Api<K>, name: &str) -> impl Stream<Item = ()> + use<K>
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + 'static,
{
    let config = watcher::Config::default().fields(&format!("metadata.name={name}"));
    watcher(api, config)
        .default_backoff()
        // The role names the namespace `longhaul`, even if kustomize has moved the controller.
        .take_while(|event| std::future::ready(!event.as_ref().is_err_and(is_forbidden)))
        .filter_map(|event| std::future::ready(event.ok().filter(is_removal).map(|_| ())))
}

fn is_removal<K: Resource>(event: &Event<K>) -> bool {
    match event {
        Event::Delete(_) => true,
        Event::Apply(object) | Event::InitApply(object) => {
            object.meta().deletion_timestamp.is_some()
        }
        Event::Init | Event::InitDone => false,
    }
}

fn is_forbidden(error: &watcher::Error) -> bool {
    matches!(error, watcher::Error::InitialListFailed(kube::Error::Api(status)) if status.is_forbidden())
}
