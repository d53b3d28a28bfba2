//! Watches the custom resource that belongs to one node.
//!
//! Objects are watched untyped, because the `kube` crate drops events whose object it cannot
//! deserialize, including deletions.

use std::time::{Duration, Instant};

use futures_util::StreamExt;
use kube::api::{ApiResource, DynamicObject};
use kube::runtime::WatchStreamExt;
use kube::runtime::watcher::{self, Event, watcher};
use kube::{Api, Client, Resource};
use tokio::sync::watch;

/// Lifetime of a watch in seconds. It bounds the time until a silently dropped connection is
/// noticed.
const WATCH_SECONDS: u32 = 60;
/// How long the API server must report a resource kind as unknown before its CRD is considered
/// deleted. A starting server briefly reports existing kinds as unknown.
const UNKNOWN_KIND_GRACE: Duration = Duration::from_secs(30);

/// Returns the configuration of a watch that is renewed regularly.
pub(super) fn watch_config() -> watcher::Config {
    watcher::Config::default().timeout(WATCH_SECONDS)
}

/// Returns an untyped API for the objects of kind `K`, so that invalid objects are visible too.
pub(super) fn objects<K: Resource<DynamicType = ()>>(client: Client) -> Api<DynamicObject> {
    Api::all_with(client, &ApiResource::erase::<K>(&()))
}

/// Keeps `object` up to date. API errors are logged and the watch continues.
pub(super) async fn follow(
    api: Api<DynamicObject>,
    node: String,
    object: watch::Sender<Option<DynamicObject>>,
) {
    let config = watch_config().fields(&format!("metadata.name={node}"));
    let mut events = watcher(api, config).default_backoff().boxed();
    let mut listed = None;
    let mut unknown_kind = MissingCrdTimer::default();
    while let Some(event) = events.next().await {
        let is_kind_deleted = unknown_kind.record(event.as_ref().err());
        match event {
            Ok(Event::Apply(new)) => _ = object.send_replace(Some(new)),
            Ok(Event::Delete(_)) => _ = object.send_replace(None),
            Ok(Event::Init) => listed = None,
            Ok(Event::InitApply(new)) => listed = Some(new),
            Ok(Event::InitDone) => _ = object.send_replace(listed.take()),
            Err(error) => {
                tracing::warn!(%error, "cannot watch this node's custom resource");
                if is_kind_deleted {
                    object.send_if_modified(|object| object.take().is_some());
                }
            }
        }
    }
}

/// Tracks how long a watch has been failing because the API server does not know the watched
/// resource kind.
#[derive(Debug, Default)]
pub(super) struct MissingCrdTimer {
    since: Option<Instant>,
}

impl MissingCrdTimer {
    /// Records the error of a watch event, or `None` for a successful one. Returns `true` if the
    /// kind has been unknown for so long that its CRD is considered deleted.
    pub(super) fn record(&mut self, error: Option<&watcher::Error>) -> bool {
        if !error.is_some_and(is_unknown) {
            self.since = None;
            return false;
        }
        self.since.get_or_insert_with(Instant::now).elapsed() >= UNKNOWN_KIND_GRACE
    }
}

/// Returns `true` if `error` means that the server does not know the watched kind.
fn is_unknown(error: &watcher::Error) -> bool {
    let cause = match error {
        watcher::Error::InitialListFailed(cause) | watcher::Error::WatchStartFailed(cause) => cause,
        watcher::Error::WatchError(status) => return status.code == 404,
        _ => return false,
    };
    matches!(cause, kube::Error::Api(status) if status.code == 404)
}
