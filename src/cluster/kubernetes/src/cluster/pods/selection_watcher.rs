//! Watches the pods that a `PodDelays` object selects, along with their nodes, namespaces and
//! Services.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use futures_util::stream::{BoxStream, SelectAll};
use futures_util::{FutureExt, Stream, StreamExt};
use k8s_openapi::api::core::v1::{Namespace, Node, Pod, Service};
use kube::api::{ApiResource, DynamicObject, ListParams};
use kube::core::PartialObjectMeta;
use kube::runtime::WatchStreamExt;
use kube::runtime::watcher::{self, Event, watcher};
use kube::{Api, Client, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use longhaul_rescheduler::cluster as model;

use crate::cluster::endpoint_slices::slices;
use crate::cluster::node_resource_watch::watch_config;
use crate::cluster_ip_delays::{self, ClusterIpService};
use crate::kubectl::{by_name, node_name};
use crate::pod_delays_validation::{ALLOW_DELAYS, ValidatedPodDelays, not_allowed};
use crate::pod_discovery::{node_region, read_pod};
use crate::region_pod::RegionPod;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum WatchedKind {
    Pod,
    Node,
    Namespace,
    Service,
    Slice,
}

impl WatchedKind {
    /// Returns the name of `object` and the subset of its fields that is cached.
    fn entry<K: Resource + Serialize>(self, object: &K) -> (String, Value) {
        // Nodes change all the time, and only their labels matter.
        let value = if self == Self::Node {
            json!({"metadata": {"name": object.name_any(), "labels": object.labels()}})
        } else {
            json!(object)
        };
        (object.name_any(), value)
    }
}

/// A cache of the objects that one Kubernetes watch reports, by name.
#[derive(Debug)]
struct WatchCache {
    kind: WatchedKind,
    /// Current objects, or `None` until the initial list is complete.
    known: Option<BTreeMap<String, Value>>,
    listed: BTreeMap<String, Value>,
}

/// A watch event with the index of the [`WatchCache`] that it belongs to.
type StoreEvent = (usize, Event<(String, Value)>);

pub(super) struct SelectionWatcher {
    changes: SelectAll<BoxStream<'static, StoreEvent>>,
    caches: Vec<WatchCache>,
}

/// A snapshot of the selected pods.
#[derive(Debug, Default)]
pub(super) struct SelectionSnapshot {
    /// Pods that can be delayed, ordered by namespace and name.
    pub(super) pods: Vec<RegionPod>,
    /// Node name and error message for each pod that cannot be delayed.
    pub(super) problems: Vec<(String, String)>,
    /// Error messages for the namespaces that do not allow delays.
    pub(super) refusals: Vec<String>,
    pub(super) services: Vec<ClusterIpService>,
}

/// Returns an error message if the API server rejects the object's label selector.
pub(super) async fn selector_error(client: &Client, task: &ValidatedPodDelays) -> Option<String> {
    let labels = &task.labels;
    let api: Api<Pod> = Api::namespaced(client.clone(), &task.namespaces[0]);
    match api
        .list_metadata(&ListParams::default().labels(labels).limit(1))
        .await
    {
        Err(kube::Error::Api(status)) if status.code == 400 => Some(format!(
            "spec.pods: `{labels}` is not a label selector; expected a selector such as app=geth"
        )),
        _ => None,
    }
}

impl SelectionWatcher {
    pub(super) async fn watch(client: &Client, task: &ValidatedPodDelays) -> Self {
        let mut members = Self {
            changes: SelectAll::new(),
            caches: Vec::new(),
        };
        let nodes = Api::<PartialObjectMeta<Node>>::all(client.clone());
        members.add(WatchedKind::Node, watcher(nodes, watch_config()));
        if task.namespaces.len() > 1 {
            let namespaces = Api::<PartialObjectMeta<Namespace>>::all(client.clone());
            members.add(
                WatchedKind::Namespace,
                watcher(
                    namespaces,
                    watch_config().labels(&format!("{ALLOW_DELAYS}=true")),
                ),
            );
        }
        for namespace in &task.namespaces {
            let pods = Api::<Pod>::namespaced(client.clone(), namespace);
            members.add(
                WatchedKind::Pod,
                watcher(pods, watch_config().labels(&task.labels)),
            );
            let kind = ApiResource::erase::<Service>(&());
            let services = Api::<DynamicObject>::namespaced_with(client.clone(), namespace, &kind);
            members.add(WatchedKind::Service, watcher(services, watch_config()));
            match slices(client.clone(), Some(namespace)).await {
                Ok(slices) => members.add(WatchedKind::Slice, watcher(slices, watch_config())),
                Err(error) => tracing::warn!(
                    error = format!("{error:#}"),
                    "cannot list EndpointSlices, so requests to cluster IPs are not delayed, only \
                     their replies"
                ),
            }
        }
        members
    }

    fn add<K: Resource + Serialize + Debug>(
        &mut self,
        kind: WatchedKind,
        events: impl Stream<Item = Result<Event<K>, watcher::Error>> + Send + 'static,
    ) {
        let index = self.caches.len();
        self.caches.push(WatchCache {
            kind,
            known: None,
            listed: BTreeMap::new(),
        });
        let changes = events.default_backoff().filter_map(move |event| {
            let event = event
                .inspect_err(
                    |error| tracing::warn!(%error, ?kind, "cannot watch Kubernetes objects"),
                )
                .ok()
                .map(|event| match event {
                    Event::Apply(object) => Event::Apply(kind.entry(&object)),
                    Event::Delete(object) => Event::Delete(kind.entry(&object)),
                    Event::Init => Event::Init,
                    Event::InitApply(object) => Event::InitApply(kind.entry(&object)),
                    Event::InitDone => Event::InitDone,
                });
            std::future::ready(event.map(|event| (index, event)))
        });
        self.changes.push(changes.boxed());
    }

    /// Waits for a change, then applies all events that have already arrived.
    pub(super) async fn changed(&mut self) {
        loop {
            let Some((index, event)) = self.changes.next().await else {
                return std::future::pending().await;
            };
            if self.caches[index].apply(event) {
                break;
            }
        }
        while let Some(Some((index, event))) = self.changes.next().now_or_never() {
            self.caches[index].apply(event);
        }
    }

    fn all(&self, kind: WatchedKind) -> impl Iterator<Item = (&String, &Value)> {
        self.caches
            .iter()
            .filter(move |store| store.kind == kind)
            .flat_map(|store| store.known.iter().flatten())
    }

    fn parsed<T: DeserializeOwned>(&self, kind: WatchedKind) -> Vec<T> {
        self.all(kind)
            .filter_map(|(name, object)| {
                T::deserialize(object)
                    .inspect_err(|error| tracing::warn!(%error, ?kind, name, "cannot parse a Kubernetes object"))
                    .ok()
            })
            .collect()
    }

    /// Returns the current state of the selected pods, or `None` until every watch has delivered
    /// its initial list.
    pub(super) fn snapshot(&self, task: &ValidatedPodDelays) -> Option<SelectionSnapshot> {
        if self.caches.iter().any(|store| store.known.is_none()) {
            return None;
        }
        let nodes = self.parsed(WatchedKind::Node);
        let nodes = by_name(&nodes);
        let mut allowed: BTreeSet<&String> = self
            .all(WatchedKind::Namespace)
            .map(|(name, _)| name)
            .collect();
        allowed.insert(&task.namespaces[0]);
        let refused = task
            .namespaces
            .iter()
            .filter(|name| !allowed.contains(name));
        let mut snapshot = SelectionSnapshot {
            refusals: refused.map(|name| not_allowed(name)).collect(),
            services: cluster_ip_delays::frontends(
                &self.parsed(WatchedKind::Service),
                &self.parsed(WatchedKind::Slice),
            ),
            ..SelectionSnapshot::default()
        };
        for pod in &self.parsed::<model::Pod>(WatchedKind::Pod) {
            if pod.has_finished() || !allowed.contains(&pod.metadata.namespace) {
                continue;
            }
            let node = node_name(pod);
            match read_pod(pod, nodes.get(node).copied().and_then(node_region)) {
                Ok(Some(pod)) if !task.delays.knows(&pod.region) => {
                    let problem = format!(
                        "region `{}` of pod `{}` does not appear in `spec.paths`",
                        pod.region, pod.name
                    );
                    snapshot.problems.push((node.to_owned(), problem));
                }
                Ok(pod) => snapshot.pods.extend(pod),
                Err(error) => snapshot.problems.push((node.to_owned(), error.to_string())),
            }
        }
        Some(snapshot)
    }
}

impl WatchCache {
    /// Applies a watch event. Returns `true` if the stored objects have changed.
    fn apply(&mut self, event: Event<(String, Value)>) -> bool {
        match event {
            Event::Apply((name, object)) => {
                self.known
                    .get_or_insert_default()
                    .insert(name, object.clone())
                    != Some(object)
            }
            Event::Delete((name, _)) => self.known.get_or_insert_default().remove(&name).is_some(),
            Event::Init => {
                self.listed.clear();
                false
            }
            Event::InitApply((name, object)) => {
                self.listed.insert(name, object);
                false
            }
            Event::InitDone => {
                self.known = Some(std::mem::take(&mut self.listed));
                true
            }
        }
    }
}
