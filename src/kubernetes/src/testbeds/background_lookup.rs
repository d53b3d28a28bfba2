//! Queries the cluster for `watch`, which must not wait for a hanging API server.

use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

use longhaul_testbed::TestbedError;

/// Time for which a round waits for a new lookup. A slower one serves a later round.
const MAX_WAIT: Duration = Duration::from_secs(3);

pub(super) struct BackgroundLookup<T> {
    pending: Option<Receiver<Result<T, TestbedError>>>,
    pub(super) has_failed: bool,
}

impl<T: Send + 'static> BackgroundLookup<T> {
    pub(super) const fn new() -> Self {
        Self {
            pending: None,
            has_failed: false,
        }
    }

    /// Returns the result of the pending query, or else starts `query`.
    pub(super) fn poll(
        &mut self,
        query: impl FnOnce() -> Result<T, TestbedError> + Send + 'static,
    ) -> Result<T, TestbedError> {
        self.has_failed = true;
        let (answer, wait) = if let Some(answer) = self.pending.take() {
            (answer, Duration::ZERO)
        } else {
            let (sender, answer) = channel();
            thread::Builder::new()
                // The command may have ended meanwhile.
                .spawn(move || drop(sender.send(query())))
                .map_err(|error| format!("cannot start a thread: {error}"))?;
            (answer, MAX_WAIT)
        };
        let found = answer.recv_timeout(wait).map_err(|error| {
            self.pending = (error == RecvTimeoutError::Timeout).then_some(answer);
            "kubectl has not answered yet".to_owned()
        })?;
        self.has_failed = found.is_err();
        found
    }
}
