//! The interface to a cluster's API server.

mod collection_mirror;
mod pagination;
#[cfg(test)]
mod tests;
mod watch;

use std::panic::resume_unwind;
use std::thread::Scope;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

pub(crate) use self::collection_mirror::{CollectionMirror, MirroredResource};
pub use self::pagination::{list, list_map};
pub use self::watch::{ChangeNotifier, ResponseChunks, StreamingApi};
use crate::cluster::{ClusterCache, Metadata};

/// A Kubernetes resource type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ResourceKind {
    /// API group; empty for the core group.
    pub group: &'static str,
    pub version: &'static str,
    pub plural: &'static str,
}

pub const fn kind(
    group: &'static str,
    version: &'static str,
    plural: &'static str,
) -> ResourceKind {
    ResourceKind {
        group,
        version,
        plural,
    }
}

pub const NODES: ResourceKind = kind("", "v1", "nodes");
pub const PODS: ResourceKind = kind("", "v1", "pods");
pub(crate) const SERVICES: ResourceKind = kind("", "v1", "services");
pub(crate) const SECRETS: ResourceKind = kind("", "v1", "secrets");
pub const CLAIMS: ResourceKind = kind("", "v1", "persistentvolumeclaims");
pub(crate) const DEPLOYMENTS: ResourceKind = kind("apps", "v1", "deployments");
pub(crate) const REPLICA_SETS: ResourceKind = kind("apps", "v1", "replicasets");
pub(crate) const BUDGETS: ResourceKind = kind("policy", "v1", "poddisruptionbudgets");
pub(crate) const NETWORK_POLICIES: ResourceKind =
    kind("networking.k8s.io", "v1", "networkpolicies");
pub(crate) const SLICES: ResourceKind = kind("discovery.k8s.io", "v1", "endpointslices");
pub(crate) const POD_METRICS: ResourceKind = kind("metrics.k8s.io", "v1beta1", "pods");
pub(crate) const LEASES: ResourceKind = kind("coordination.k8s.io", "v1", "leases");
pub(crate) const EVENTS: ResourceKind = kind("events.k8s.io", "v1", "events");
pub(crate) const ROLE_BINDINGS: ResourceKind =
    kind("rbac.authorization.k8s.io", "v1", "rolebindings");
pub const WEBHOOKS: ResourceKind = kind(
    "admissionregistration.k8s.io",
    "v1",
    "mutatingwebhookconfigurations",
);
pub const POD_MOVES: ResourceKind = kind("longhaul.dev", "v1alpha1", "podmoves");
pub const RESCHEDULERS: ResourceKind = kind("longhaul.dev", "v1alpha1", "reschedulers");

impl ResourceKind {
    /// Returns the URL path for listing this resource type in a namespace, or in the whole cluster.
    pub fn path(self, namespace: Option<&str>) -> String {
        let root = match self.group {
            "" => format!("/api/{}", self.version),
            group => format!("/apis/{group}/{}", self.version),
        };
        match namespace {
            Some(namespace) => format!("{root}/namespaces/{namespace}/{}", self.plural),
            None => format!("{root}/{}", self.plural),
        }
    }

    pub fn named<'a>(self, namespace: Option<&'a str>, name: &'a str) -> ObjectAddress<'a> {
        ObjectAddress {
            kind: self,
            namespace,
            name,
        }
    }

    pub(crate) fn at(self, metadata: &Metadata) -> ObjectAddress<'_> {
        self.named(Some(&metadata.namespace), &metadata.name)
    }
}

/// The location of one object in the Kubernetes API.
#[derive(Debug, Clone, Copy)]
pub struct ObjectAddress<'a> {
    pub kind: ResourceKind,
    pub namespace: Option<&'a str>,
    pub name: &'a str,
}

impl ObjectAddress<'_> {
    pub fn path(&self) -> String {
        format!("{}/{}", self.kind.path(self.namespace), self.name)
    }
}

/// The format and the target of a patch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PatchKind {
    /// A strategic merge patch of the object.
    Strategic,
    /// A JSON merge patch. Custom resources accept no strategic one.
    Merge,
    /// A JSON patch of the object.
    Json,
    /// A JSON patch of the status subresource.
    Status,
    /// Like [`Self::Status`], but as a dry run.
    StatusDryRun,
}

/// A failed request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ApiError {
    #[error("{0}")]
    NotFound(String),
    #[error("{0}")]
    Forbidden(String),
    /// The object has changed, or exists already.
    #[error("{0}")]
    Conflict(String),
    /// The server is busy, or a disruption budget forbids an eviction.
    #[error("{0}")]
    TooManyRequests(String),
    /// The server no longer has the version that a page of a list, or a watch, continues from.
    #[error("{0}")]
    Expired(String),
    #[error("{0}")]
    Other(String),
}

impl ApiError {
    /// Classifies a response by its HTTP status code.
    pub fn from_status(code: u16, message: String) -> Self {
        match code {
            403 => Self::Forbidden(message),
            404 => Self::NotFound(message),
            409 => Self::Conflict(message),
            410 => Self::Expired(message),
            429 => Self::TooManyRequests(message),
            _ => Self::Other(message),
        }
    }
}

/// Blocking requests to an API server. Each one has a timeout.
pub trait ApiClient: Send + Sync {
    fn get(&self, path: &str) -> Result<Vec<u8>, ApiError>;
    fn create(&self, path: &str, object: &Value) -> Result<Vec<u8>, ApiError>;
    fn patch(
        &self,
        object: ObjectAddress<'_>,
        patch: PatchKind,
        body: &Value,
    ) -> Result<(), ApiError>;
    fn delete(&self, path: &str) -> Result<(), ApiError>;

    /// Returns `true` if requests must come from the calling thread, in a fixed order.
    fn is_sequential(&self) -> bool {
        false
    }

    /// Returns the number of objects per page of a list.
    fn page_size(&self) -> usize {
        500
    }

    /// Returns the cache for the cluster-wide part of snapshots. No other read uses it.
    fn cache(&self) -> Option<&ClusterCache> {
        None
    }
}

pub(crate) fn decode<T: DeserializeOwned>(path: &str, bytes: &[u8]) -> Result<T, ApiError> {
    longhaul_core::json::from_slice(bytes).map_err(|error| {
        ApiError::Other(format!(
            "cannot parse the API server's response to {path}: {error}"
        ))
    })
}

/// Lists a kind in all namespaces. Returns an empty list if the cluster lacks the kind.
pub fn list_if_installed<T: DeserializeOwned>(
    api: &dyn ApiClient,
    kind: ResourceKind,
) -> Result<Vec<T>, ApiError> {
    match list(api, &kind.path(None)) {
        Err(ApiError::NotFound(_)) => Ok(Vec::new()),
        // The server checks rights before it checks that the kind exists.
        Err(ApiError::Forbidden(_)) if !is_installed(api, kind)? => Ok(Vec::new()),
        objects => objects,
    }
}

fn is_installed(api: &dyn ApiClient, kind: ResourceKind) -> Result<bool, ApiError> {
    let path = format!("/apis/{}/{}", kind.group, kind.version);
    let group: Value = match api.get(&path) {
        Err(ApiError::NotFound(_)) => return Ok(false),
        answer => decode(&path, &answer?)?,
    };
    let mut kinds = group["resources"].as_array().into_iter().flatten();
    Ok(kinds.any(|known| known["name"] == kind.plural))
}

/// Reads an object. Returns `None` if it does not exist.
pub fn find<T: DeserializeOwned>(
    api: &dyn ApiClient,
    object: ObjectAddress<'_>,
) -> Result<Option<T>, ApiError> {
    let path = object.path();
    match api.get(&path) {
        Ok(bytes) => decode(&path, &bytes).map(Some),
        Err(ApiError::NotFound(_)) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns a JSON patch that replaces an object's status, provided that the object still has the
/// UID in `metadata`.
pub(crate) fn status_patch(metadata: &Metadata, status: &impl serde::Serialize) -> Value {
    json!([
        {"op": "test", "path": "/metadata/uid", "value": metadata.uid},
        {"op": "add", "path": "/status", "value": status},
    ])
}

/// Starts `request` on a thread, and returns a function that waits for its result. For a sequential
/// `api`, that function makes the request itself.
pub(crate) fn start<'scope, T: Send + 'scope>(
    api: &dyn ApiClient,
    scope: &'scope Scope<'scope, '_>,
    request: impl FnOnce() -> T + Send + 'scope,
) -> Box<dyn FnOnce() -> T + 'scope> {
    if api.is_sequential() {
        return Box::new(request);
    }
    let thread = scope.spawn(request);
    Box::new(move || thread.join().unwrap_or_else(|panic| resume_unwind(panic)))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a Kubernetes name may contain only lower-case letters, digits, `-` and `.`")]
pub struct InvalidName;

fn is_alphanumeric(c: char) -> bool {
    c.is_ascii_lowercase() || c.is_ascii_digit()
}

/// Checks that `text` is a valid Kubernetes object name, and therefore safe in paths and queries.
pub fn parse_name(text: &str) -> Result<String, InvalidName> {
    let is_name = text.len() <= 253
        && text.starts_with(is_alphanumeric)
        && text.ends_with(is_alphanumeric)
        && text
            .chars()
            .all(|c| is_alphanumeric(c) || c == '-' || c == '.');
    if is_name {
        Ok(text.to_owned())
    } else {
        Err(InvalidName)
    }
}
