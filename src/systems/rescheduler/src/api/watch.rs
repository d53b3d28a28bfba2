//! Watches of collections, and notifications of their changes.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::pagination::{list_with_version, with_parameter};
use super::{ApiClient, ApiError, decode};
use crate::cluster::PartialObject;

/// Time by which a watch may outlast its term before its connection counts as lost.
const GRACE: Duration = Duration::from_secs(3);
/// Term of a [`ChangeNotifier`]'s watches. A silently lost connection delays a notification this
/// long.
const NOTIFIER_TERM: Duration = Duration::from_secs(60);

/// The body of a response, in the pieces in which it arrives.
pub type ResponseChunks = Box<dyn Iterator<Item = Result<Vec<u8>, ApiError>>>;

/// An API server client that can stream responses.
pub trait StreamingApi: ApiClient {
    /// Returns once the server has accepted the request. The body ends with an error if it is not
    /// complete at `deadline`.
    fn stream(&self, path: &str, deadline: Instant) -> Result<ResponseChunks, ApiError>;
}

#[derive(Deserialize)]
#[serde(tag = "type", content = "object", rename_all = "UPPERCASE")]
enum WatchMessage<T> {
    Added(T),
    Modified(T),
    Deleted(T),
    Bookmark(Box<PartialObject>),
    Error { code: u16, message: String },
}

pub(crate) enum WatchEvent<T> {
    Applied(T),
    Deleted(T),
    /// Nothing else has changed up to this resource version.
    Bookmark(String),
}

/// One watch request. The server ends it after its term, which proves that the connection worked.
pub(crate) struct WatchRequest {
    chunks: ResponseChunks,
    buffer: Vec<u8>,
    earliest_end: Instant,
    pub(crate) deadline: Instant,
}

impl WatchRequest {
    /// Requests the changes of a collection after the resource version `version`.
    pub(crate) fn open(
        api: &dyn StreamingApi,
        path: &str,
        version: &str,
        term: Duration,
    ) -> Result<Self, ApiError> {
        let path = format!(
            "{}&watch=true&allowWatchBookmarks=true&timeoutSeconds={}",
            with_parameter(path, "resourceVersion", version),
            term.as_secs()
        );
        let start = Instant::now();
        let deadline = start + term + GRACE;
        Ok(Self {
            chunks: api.stream(&path, deadline)?,
            buffer: Vec::new(),
            earliest_end: start + term / 2,
            deadline,
        })
    }

    /// Waits for the next event. Returns `None` at the regular end of the term.
    pub(crate) fn next<T: DeserializeOwned>(&mut self) -> Result<Option<WatchEvent<T>>, ApiError> {
        let end = loop {
            if let Some(end) = self.buffer.iter().position(|byte| *byte == b'\n') {
                break end;
            }
            match self.chunks.next() {
                Some(chunk) => self.buffer.extend(chunk?),
                None if self.buffer.is_empty() && Instant::now() >= self.earliest_end => {
                    return Ok(None);
                }
                None => {
                    return Err(ApiError::Other(
                        "the API server ended the watch early".to_owned(),
                    ));
                }
            }
        };
        let message = decode("a watch request", &self.buffer[..end])?;
        self.buffer.drain(..=end);
        Ok(Some(match message {
            WatchMessage::Added(object) | WatchMessage::Modified(object) => {
                WatchEvent::Applied(object)
            }
            WatchMessage::Deleted(object) => WatchEvent::Deleted(object),
            WatchMessage::Bookmark(object) => {
                WatchEvent::Bookmark(object.metadata.resource_version)
            }
            WatchMessage::Error { code, message } => {
                return Err(ApiError::from_status(code, message));
            }
        }))
    }
}

/// Reports the changes of a small collection, so that a loop can sleep until it has work.
#[derive(Debug)]
pub struct ChangeNotifier {
    path: String,
    /// Resource versions by UID; `None` unless the last list succeeded.
    versions: Option<BTreeMap<String, String>>,
}

impl ChangeNotifier {
    pub fn new(path: String) -> Self {
        Self {
            path,
            versions: None,
        }
    }

    /// Calls `notify` with the number of objects whenever the collection changes, also for changes
    /// since the previous call. Returns when the watch breaks, and fails only if the list does.
    /// Repeated calls therefore poll a collection that cannot be watched.
    pub fn run(&mut self, api: &dyn StreamingApi, notify: &dyn Fn(usize)) -> Result<(), ApiError> {
        let previous = self.versions.take();
        let (entries, version) = list_with_version(api, &self.path, |object: PartialObject| {
            (object.metadata.uid, object.metadata.resource_version)
        })?;
        let versions = self.versions.insert(entries.into_iter().collect());
        if previous.as_ref() != Some(versions) {
            notify(versions.len());
        }
        if let Err(error) = self.watch(api, version, notify) {
            tracing::debug!(%error, self.path, "cannot watch Kubernetes objects");
        }
        Ok(())
    }

    fn watch(
        &mut self,
        api: &dyn StreamingApi,
        mut version: String,
        notify: &dyn Fn(usize),
    ) -> Result<(), ApiError> {
        let versions = self.versions.get_or_insert_default();
        loop {
            let mut watch = WatchRequest::open(api, &self.path, &version, NOTIFIER_TERM)?;
            while let Some(event) = watch.next()? {
                match event {
                    WatchEvent::Applied(PartialObject { metadata }) => {
                        version = metadata.resource_version;
                        versions.insert(metadata.uid, version.clone());
                        notify(versions.len());
                    }
                    WatchEvent::Deleted(PartialObject { metadata }) => {
                        version = metadata.resource_version;
                        versions.remove(&metadata.uid);
                        notify(versions.len());
                    }
                    WatchEvent::Bookmark(latest) => version = latest,
                }
            }
        }
    }
}
