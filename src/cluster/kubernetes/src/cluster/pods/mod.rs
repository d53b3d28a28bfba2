//! The agent that delays the pods of a node, each from inside its own network namespace.
//!
//! ```text
//! each PodDelays ──► group ──► a session in each pod of this node
//!                    group ──► status: the report of this node, and the conditions
//! ```

mod delayed_pods;
mod reconciler;
mod selection_watcher;
mod status;
mod status_writer;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::StreamExt;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind};
use kube::runtime::WatchStreamExt;
use kube::runtime::watcher::{Event, watcher};
use kube::{Api, Client, ResourceExt};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use self::reconciler::{DelayedNamespaces, PodDelaysReconciler};
use super::delay_cleanup::sweep_pods;
use super::node_resource_watch::{MissingCrdTimer, watch_config};
use crate::node_latencies::{GROUP, VERSION};
use crate::pod_delays::{POD_DELAYS_KIND, POD_DELAYS_PLURAL};

/// Timeout for removing all delays at shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(20);

/// The namespace and name of an object.
type ObjectKey = (String, String);

pub(super) fn kind() -> ApiResource {
    let kind = GroupVersionKind::gvk(GROUP, VERSION, POD_DELAYS_KIND);
    ApiResource::from_gvk_with_plural(&kind, POD_DELAYS_PLURAL)
}

fn key(object: &DynamicObject) -> ObjectKey {
    (object.namespace().unwrap_or_default(), object.name_any())
}

/// Applies the delays of all `PodDelays` objects until `shutdown` completes. CLI commands may open
/// their own agent sessions in the same container meanwhile.
pub(super) async fn run(
    client: Client,
    node: &str,
    shutdown: impl Future<Output = ()>,
) -> anyhow::Result<()> {
    // A previous agent that was killed may have left delays behind.
    sweep_pods();
    let mut groups = ReconcilerTasks {
        client,
        node: node.to_owned(),
        all: BTreeMap::new(),
        active: DelayedNamespaces::default(),
    };
    tokio::select! {
        () = groups.follow() => anyhow::bail!("the watch on {POD_DELAYS_PLURAL} ended unexpectedly"),
        () = shutdown => {}
    }
    groups.shut_down().await;
    Ok(())
}

/// One reconciler task for each `PodDelays` object.
struct ReconcilerTasks {
    client: Client,
    node: String,
    all: BTreeMap<ObjectKey, (watch::Sender<Option<DynamicObject>>, JoinHandle<()>)>,
    active: DelayedNamespaces,
}

impl ReconcilerTasks {
    /// Forwards each change of a `PodDelays` object to its reconciler task. API errors are logged
    /// and the watch continues.
    async fn follow(&mut self) {
        let api: Api<DynamicObject> = Api::all_with(self.client.clone(), &kind());
        let mut events = watcher(api, watch_config()).default_backoff().boxed();
        let mut listed = BTreeSet::new();
        let mut unknown_kind = MissingCrdTimer::default();
        while let Some(event) = events.next().await {
            let is_kind_deleted = unknown_kind.record(event.as_ref().err());
            match event {
                Ok(Event::Apply(object)) => self.set(object),
                Ok(Event::Delete(object)) => self.unset(&key(&object)),
                Ok(Event::Init) => listed.clear(),
                Ok(Event::InitApply(object)) => {
                    listed.insert(key(&object));
                    self.set(object);
                }
                Ok(Event::InitDone) => self.keep_only(&listed),
                Err(error) => {
                    tracing::warn!(%error, "cannot watch {POD_DELAYS_PLURAL}");
                    if is_kind_deleted {
                        self.keep_only(&BTreeSet::new());
                    }
                }
            }
        }
    }

    fn set(&mut self, object: DynamicObject) {
        let key = key(&object);
        if let Some((sender, _)) = self.all.get(&key) {
            sender.send_replace(Some(object));
            return;
        }
        let (sender, receiver) = watch::channel(Some(object));
        let group = PodDelaysReconciler::new(
            self.client.clone(),
            &self.node,
            key.clone(),
            self.active.clone(),
        );
        let task = tokio::spawn(group.run(receiver));
        self.all.insert(key, (sender, task));
    }

    fn unset(&self, key: &ObjectKey) {
        if let Some((sender, _)) = self.all.get(key) {
            sender.send_if_modified(|object| object.take().is_some());
        }
    }

    fn keep_only(&self, listed: &BTreeSet<ObjectKey>) {
        for key in self.all.keys().filter(|key| !listed.contains(*key)) {
            self.unset(key);
        }
    }

    /// Removes all delays and records that in each object's status, because there may be no
    /// successor agent to do so.
    async fn shut_down(self) {
        let tasks: Vec<_> = self.all.into_values().map(|(_, task)| task).collect();
        let all = futures_util::future::join_all(tasks);
        if tokio::time::timeout(SHUTDOWN_TIMEOUT, all).await.is_err() {
            tracing::warn!("timed out while removing the delays at shutdown");
        }
    }
}
