//! Wakes the rescheduler's loops when the objects that they act on change.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Condvar, Mutex, PoisonError};
use std::thread::sleep;
use std::time::Duration;

use longhaul_rescheduler::api::{Notifier, POD_MOVES, PODS, RESCHEDULERS, StreamingApi};
use longhaul_rescheduler::cluster::LEAVING;

/// Polling interval for objects that cannot be watched.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Longest sleep of a loop without work.
const RESYNC_INTERVAL: Duration = Duration::from_secs(300);

/// A wake-up call that stays pending until the loop next waits.
#[derive(Debug, Default)]
struct Signal {
    is_pending: Mutex<bool>,
    raised: Condvar,
}

impl Signal {
    fn raise(&self) {
        *self
            .is_pending
            .lock()
            .unwrap_or_else(PoisonError::into_inner) = true;
        self.raised.notify_one();
    }

    fn wait(&self, timeout: Duration) {
        let is_pending = self
            .is_pending
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let (mut is_pending, _) = self
            .raised
            .wait_timeout_while(is_pending, timeout, |is_pending| !*is_pending)
            .unwrap_or_else(PoisonError::into_inner);
        *is_pending = false;
    }
}

#[derive(Debug, Default)]
pub(super) struct Wakeups {
    executor: Signal,
    controllers: BTreeMap<String, Signal>,
    has_released_pods: AtomicBool,
}

impl Wakeups {
    pub(super) fn new(namespaces: &[String]) -> Self {
        Self {
            controllers: namespaces
                .iter()
                .map(|name| (name.clone(), Signal::default()))
                .collect(),
            ..Self::default()
        }
    }

    /// Waits until the executor may have work.
    pub(super) fn wait_for_moves(&self) {
        // A failed attempt to return a released pod changes no object, but must be repeated.
        if self.has_released_pods.load(Ordering::SeqCst) {
            self.executor.wait(POLL_INTERVAL);
        } else {
            self.executor.wait(RESYNC_INTERVAL);
        }
    }

    /// Waits until a namespace's `Rescheduler` or one of its moves changes, at most for `timeout`.
    pub(super) fn wait_for_change(&self, namespace: &str, timeout: Option<Duration>) {
        self.controllers[namespace].wait(timeout.unwrap_or(RESYNC_INTERVAL));
    }

    pub(super) fn watch_reschedulers(&self, api: &dyn StreamingApi, namespace: &str) -> ! {
        let controller = &self.controllers[namespace];
        let mut notifier = Notifier::new(RESCHEDULERS.path(Some(namespace)));
        loop {
            // The role of release 0.3.0 may only get the object, so the controller has to look.
            if notifier.run(api, &|_| controller.raise()).is_err() {
                controller.raise();
            }
            sleep(POLL_INTERVAL);
        }
    }

    pub(super) fn watch_moves(&self, api: &dyn StreamingApi, namespace: &str) -> ! {
        follow(api, &POD_MOVES.path(Some(namespace)), &|_| {
            self.executor.raise();
            self.controllers[namespace].raise();
        })
    }

    pub(super) fn watch_released_pods(&self, api: &dyn StreamingApi) -> ! {
        let path = format!("{}?labelSelector={LEAVING}", PODS.path(None));
        follow(api, &path, &|count| {
            self.has_released_pods.store(count > 0, Ordering::SeqCst);
            self.executor.raise();
        })
    }
}

fn follow(api: &dyn StreamingApi, path: &str, notify: &dyn Fn(usize)) -> ! {
    let mut notifier = Notifier::new(path.to_owned());
    loop {
        if let Err(error) = notifier.run(api, notify) {
            tracing::debug!(%error, path, "cannot list");
        }
        sleep(POLL_INTERVAL);
    }
}
