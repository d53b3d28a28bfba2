//! The cluster-wide part of snapshots, which the controllers of all namespaces share.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::snapshot::{PodUsageMap, read_usage};
use super::{Metadata, Node, Pod};
use crate::api::{
    self, ApiClient, ApiError, CollectionMirror, MirroredResource, ResourceKind, StreamingApi,
    list_map,
};

/// Term of the watches. It bounds the time until a silently lost connection is noticed.
const WATCH_TERM: Duration = Duration::from_secs(20);
/// Lifetime of measured usage, which cannot be watched. Kubelets sample it about this often.
const USAGE_LIFETIME: Duration = Duration::from_secs(15);

/// A cache of nodes, pods and their usage. Unless [`Self::watch_nodes`] and [`Self::watch_pods`]
/// are running, every read lists them.
#[derive(Debug)]
pub struct ClusterCache {
    nodes: CollectionMirror<Node>,
    pods: CollectionMirror<Pod>,
    usage: Mutex<Option<(Instant, Arc<PodUsageMap>)>>,
}

impl Default for ClusterCache {
    fn default() -> Self {
        Self {
            nodes: CollectionMirror::new(WATCH_TERM),
            pods: CollectionMirror::new(WATCH_TERM),
            usage: Mutex::default(),
        }
    }
}

impl ClusterCache {
    pub fn watch_nodes(&self, api: &dyn StreamingApi) -> ! {
        keep_current(&self.nodes, api)
    }

    pub fn watch_pods(&self, api: &dyn StreamingApi) -> ! {
        keep_current(&self.pods, api)
    }

    pub(super) fn nodes(&self, api: &dyn ApiClient) -> Result<Vec<Node>, ApiError> {
        self.nodes.read(api, &[])
    }

    /// Returns the pods of the cluster. Those of `namespace` come from the server: they decide
    /// whether a move is safe, and they reveal a watch that is behind.
    pub(crate) fn pods(&self, api: &dyn ApiClient, namespace: &str) -> Result<Vec<Pod>, ApiError> {
        let own = list_map(api, &api::PODS.path(Some(namespace)), Pod::compact)?;
        let mut pods = self.pods.read(api, &own)?;
        pods.retain(|pod| pod.metadata.namespace != namespace);
        pods.extend(own);
        Ok(pods)
    }

    pub(super) fn usage(&self, api: &dyn ApiClient) -> Arc<PodUsageMap> {
        let mut cached = self.usage.lock();
        cached.take_if(|(read_at, _)| read_at.elapsed() >= USAGE_LIFETIME);
        let (_, usage) = cached.get_or_insert_with(|| {
            let usage = read_usage(api);
            (Instant::now(), usage)
        });
        Arc::clone(usage)
    }
}

fn keep_current<T: MirroredResource>(mirror: &CollectionMirror<T>, api: &dyn StreamingApi) -> ! {
    loop {
        if let Err(error) = mirror.follow(api) {
            tracing::warn!(%error, "cannot watch {}; they will be listed at the next check instead", T::KIND.plural);
        }
    }
}

impl MirroredResource for Node {
    const KIND: ResourceKind = api::NODES;

    fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    fn summary(mut self) -> Self {
        self.metadata.compact();
        self
    }
}

impl MirroredResource for Pod {
    const KIND: ResourceKind = api::PODS;

    fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    fn summary(self) -> Self {
        self.into_foreign()
    }
}
