//! A local copy of a collection, which a watch keeps current.
//!
//! Only readers list, and they do so whenever no working watch covers the copy. The watch continues
//! from their last list. A collection that is never read therefore costs nothing, and one that
//! cannot be watched costs a list per read.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use serde::de::DeserializeOwned;

use super::pagination::list_with_version;
use super::watch::{WatchEvent, WatchRequest};
use super::{ApiClient, ApiError, ResourceKind, StreamingApi};
use crate::cluster::Metadata;

/// Time that a reader waits for a watch that is starting or behind, before it lists.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) trait MirroredResource: Clone + DeserializeOwned {
    const KIND: ResourceKind;

    fn metadata(&self) -> &Metadata;

    /// Drops the fields that the copy does not need.
    fn summary(self) -> Self;

    /// Returns a key that sorts in the order of the server's lists.
    fn key(&self) -> String {
        format!("{}/{}", self.metadata().namespace, self.metadata().name)
    }
}

#[derive(Debug)]
pub(crate) struct CollectionMirror<T> {
    term: Duration,
    state: Mutex<MirrorState<T>>,
    changed: Condvar,
}

#[derive(Debug)]
struct MirrorState<T> {
    objects: BTreeMap<String, T>,
    version: String,
    /// Start of the last successful list.
    listed_at: Option<Instant>,
    phase: SyncPhase,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SyncPhase {
    Stale,
    /// A list is complete, and no watch continues from it yet.
    Listed,
    Connecting,
    Watching {
        deadline: Instant,
    },
}

impl<T> MirrorState<T> {
    fn is_watched(&self) -> bool {
        matches!(self.phase, SyncPhase::Watching { deadline } if Instant::now() < deadline)
    }

    /// Returns `true` if a reader has listed since the current watch began.
    fn is_watch_obsolete(&self) -> bool {
        matches!(self.phase, SyncPhase::Stale | SyncPhase::Listed)
    }

    fn has_reached(&self, revision: u64) -> bool {
        self.version.parse().is_ok_and(|own: u64| own >= revision)
    }
}

impl<T: MirroredResource> CollectionMirror<T> {
    /// Creates an empty copy whose watch is renewed after each `term`.
    pub(crate) fn new(term: Duration) -> Self {
        Self {
            term,
            state: Mutex::new(MirrorState {
                objects: BTreeMap::new(),
                version: String::new(),
                listed_at: None,
                phase: SyncPhase::Stale,
            }),
            changed: Condvar::new(),
        }
    }

    /// Returns the collection in a state that is at least as new as the objects `seen`.
    pub(crate) fn read(&self, api: &dyn ApiClient, seen: &[T]) -> Result<Vec<T>, ApiError> {
        let asked_at = Instant::now();
        let revision = seen
            .iter()
            .filter_map(|object| object.metadata().resource_version.parse().ok())
            .max()
            .unwrap_or(0);
        let mut state = self.state.lock();
        self.changed.wait_while_for(
            &mut state,
            |state| match state.phase {
                SyncPhase::Listed | SyncPhase::Connecting => true,
                _ => state.is_watched() && !state.has_reached(revision),
            },
            CATCH_UP_TIMEOUT,
        );
        let is_current = state.is_watched() && state.has_reached(revision);
        // Readers that waited for the lock together share one list.
        if !is_current && state.listed_at <= Some(asked_at) {
            Self::list(api, &mut state)?;
            self.changed.notify_all();
        }
        Ok(state.objects.values().cloned().collect())
    }

    fn list(api: &dyn ApiClient, state: &mut MirrorState<T>) -> Result<(), ApiError> {
        let start = Instant::now();
        state.phase = SyncPhase::Stale;
        let (entries, version) = list_with_version(api, &T::KIND.path(None), |object: T| {
            let key = object.key();
            // Reusing unchanged objects avoids a second copy of the collection in memory.
            let unchanged = state.objects.get(&key).filter(|known| {
                known.metadata().resource_version == object.metadata().resource_version
            });
            (key, unchanged.cloned().unwrap_or_else(|| object.summary()))
        })?;
        *state = MirrorState {
            objects: entries.into_iter().collect(),
            version,
            listed_at: Some(start),
            phase: SyncPhase::Listed,
        };
        Ok(())
    }

    /// Waits for a reader's list, then applies changes until the watch breaks or becomes obsolete.
    pub(crate) fn follow(&self, api: &dyn StreamingApi) -> Result<(), ApiError> {
        let mut state = self.state.lock();
        self.changed
            .wait_while(&mut state, |state| state.phase != SyncPhase::Listed);
        state.phase = SyncPhase::Connecting;
        drop(state);
        let result = self.watch(api);
        self.update(|state| state.phase = SyncPhase::Stale);
        result
    }

    fn watch(&self, api: &dyn StreamingApi) -> Result<(), ApiError> {
        while let Some(version) = self.update(|state| state.version.clone()) {
            let mut watch = WatchRequest::open(api, &T::KIND.path(None), &version, self.term)?;
            let deadline = watch.deadline;
            let mut updated = self.update(|state| state.phase = SyncPhase::Watching { deadline });
            while updated.is_some()
                && let Some(event) = watch.next()?
            {
                updated = self.update(|state| Self::apply(state, event));
            }
        }
        Ok(())
    }

    /// Changes the state on behalf of the watch. Returns `None` if the watch is obsolete.
    fn update<R>(&self, change: impl FnOnce(&mut MirrorState<T>) -> R) -> Option<R> {
        let mut state = self.state.lock();
        if state.is_watch_obsolete() {
            return None;
        }
        let result = change(&mut state);
        self.changed.notify_all();
        Some(result)
    }

    fn apply(state: &mut MirrorState<T>, event: WatchEvent<T>) {
        match event {
            WatchEvent::Applied(object) => {
                state
                    .version
                    .clone_from(&object.metadata().resource_version);
                state.objects.insert(object.key(), object.summary());
            }
            WatchEvent::Deleted(object) => {
                state
                    .version
                    .clone_from(&object.metadata().resource_version);
                state.objects.remove(&object.key());
            }
            WatchEvent::Bookmark(version) => state.version = version,
        }
    }
}
