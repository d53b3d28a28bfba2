//! Queries the cluster for `watch`, which must not wait for a hanging API server.

use std::sync::mpsc::{Receiver, RecvTimeoutError, TryRecvError, channel};
use std::thread;
use std::time::Duration;

use crate::kubectl::Kubectl;
use longhaul_testbed::TestbedError;
use longhaul_testbed::port::AdapterStatus;

/// Bounds on the time for which a round waits for a new lookup. A slower one serves a later round.
const MIN_WAIT: Duration = Duration::from_secs(1);
const MAX_WAIT: Duration = Duration::from_secs(3);

const NO_ANSWER: &str = "kubectl has not answered yet";

pub(super) struct BackgroundLookup<T> {
    pending: Option<Receiver<Result<T, TestbedError>>>,
    /// The interval between rounds; `None` for all other commands.
    interval: Option<Duration>,
    has_failed: bool,
}

impl<T: Send + 'static> BackgroundLookup<T> {
    pub(super) const fn new() -> Self {
        Self {
            pending: None,
            interval: None,
            has_failed: false,
        }
    }

    /// Returns the result of the pending query. Starts `query` in place of a missing or failed one.
    pub(super) fn poll(
        &mut self,
        kubectl: &Kubectl,
        interval: Duration,
        query: impl Fn(&Kubectl) -> Result<T, TestbedError> + Clone + Send + 'static,
    ) -> Result<T, TestbedError> {
        self.interval = Some(interval);
        self.has_failed = true;
        if let Some(answer) = self.pending.take() {
            match answer.try_recv() {
                Ok(Ok(found)) => {
                    self.has_failed = false;
                    return Ok(found);
                }
                Ok(Err(error)) => tracing::warn!("cannot look up the nodes; retrying: {error}"),
                Err(TryRecvError::Empty) => {
                    self.pending = Some(answer);
                    return Err(NO_ANSWER.to_owned().into());
                }
                Err(TryRecvError::Disconnected) => {}
            }
        }
        let (sender, answer) = channel();
        let kubectl = kubectl.clone();
        thread::Builder::new()
            // The command may have ended meanwhile.
            .spawn(move || drop(sender.send(kubectl.hedged(interval, query))))
            .map_err(|error| format!("cannot start a thread: {error}"))?;
        let found = answer
            .recv_timeout(interval.clamp(MIN_WAIT, MAX_WAIT))
            .map_err(|error| {
                self.pending = (error == RecvTimeoutError::Timeout).then_some(answer);
                NO_ANSWER.to_owned()
            })?;
        self.has_failed = found.is_err();
        found
    }

    /// Runs `query`. `watch` goes on if it fails or hangs, as its sessions may still work.
    pub(super) fn survey(
        &self,
        kubectl: &Kubectl,
        query: impl FnOnce(&Kubectl) -> Result<AdapterStatus, TestbedError>,
    ) -> Result<AdapterStatus, TestbedError> {
        let Some(interval) = self.interval else {
            return query(kubectl);
        };
        // `watch` has reported the failure.
        if self.has_failed {
            return Ok(AdapterStatus::default());
        }
        Ok(
            query(&kubectl.limited_to(interval / 2)).unwrap_or_else(|error| {
                tracing::warn!("cannot check for nodes that lack their delays: {error}");
                AdapterStatus::default()
            }),
        )
    }
}
