//! Wakes the rescheduler's loops when the objects that they act on change.

use std::collections::BTreeMap;
use std::sync::{Condvar, Mutex, PoisonError};
use std::thread::sleep;
use std::time::Duration;

use longhaul_rescheduler::api::{ChangeNotifier, POD_MOVES, RESCHEDULERS, StreamingApi};

/// Pause before a watch that has ended starts again.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// Longest sleep of a loop without work.
const RESYNC_INTERVAL: Duration = Duration::from_secs(300);

/// A wake-up call that stays pending until the loop next waits.
#[derive(Debug, Default)]
struct WakeupSignal {
    is_pending: Mutex<bool>,
    raised: Condvar,
}

impl WakeupSignal {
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
struct NamespaceSignals {
    executor: WakeupSignal,
    controller: WakeupSignal,
}

/// The signals of each namespace.
#[derive(Debug)]
pub(super) struct WakeupRegistry(BTreeMap<String, NamespaceSignals>);

impl WakeupRegistry {
    pub(super) fn new(namespaces: &[String]) -> Self {
        Self(
            namespaces
                .iter()
                .map(|name| (name.clone(), NamespaceSignals::default()))
                .collect(),
        )
    }

    /// Waits until a namespace's executor may have work.
    pub(super) fn wait_for_moves(&self, namespace: &str) {
        self.0[namespace].executor.wait(RESYNC_INTERVAL);
    }

    /// Waits until a namespace's `Rescheduler` or one of its moves changes, at most for `timeout`.
    pub(super) fn wait_for_change(&self, namespace: &str, timeout: Option<Duration>) {
        self.0[namespace]
            .controller
            .wait(timeout.unwrap_or(RESYNC_INTERVAL));
    }

    pub(super) fn watch_reschedulers(&self, api: &dyn StreamingApi, namespace: &str) -> ! {
        let controller = &self.0[namespace].controller;
        let mut notifier = ChangeNotifier::new(RESCHEDULERS.path(Some(namespace)));
        loop {
            if let Err(error) = notifier.run(api, &|_| controller.raise()) {
                tracing::debug!(%error, namespace, "cannot list the Rescheduler objects");
            }
            sleep(RETRY_INTERVAL);
        }
    }

    pub(super) fn watch_moves(&self, api: &dyn StreamingApi, namespace: &str) -> ! {
        let signals = &self.0[namespace];
        let mut notifier = ChangeNotifier::new(POD_MOVES.path(Some(namespace)));
        loop {
            let result = notifier.run(api, &|_| {
                signals.executor.raise();
                signals.controller.raise();
            });
            if let Err(error) = result {
                tracing::debug!(%error, namespace, "cannot list the PodMove objects");
            }
            sleep(RETRY_INTERVAL);
        }
    }
}
