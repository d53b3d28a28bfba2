//! Hedged requests for `watch`. A request may go on hanging after the API server has recovered,
//! but a short timeout alone would never get the answer of a slow server.

use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

use super::{Kubectl, TIMEOUT};
use longhaul_core::log::OrLog;

const MIN_RETRY_TIMEOUT: Duration = Duration::from_secs(2);

fn retry_timeout(interval: Duration) -> Duration {
    interval.clamp(MIN_RETRY_TIMEOUT, TIMEOUT)
}

impl Kubectl {
    /// Returns a runner whose commands time out after about `interval`.
    pub(crate) fn limited_to(&self, interval: Duration) -> Self {
        Self {
            timeout: Some(retry_timeout(interval)),
            ..self.clone()
        }
    }

    /// Runs a read-only `query`. Until that returns, tries it again once per `interval`.
    pub fn hedged<T: Send + 'static, E: std::fmt::Display + Send + 'static>(
        &self,
        interval: Duration,
        query: impl Fn(&Self) -> Result<T, E> + Clone + Send + 'static,
    ) -> Result<T, E> {
        let (sender, answer) = channel();
        let kubectl = self.clone();
        let first = query.clone();
        thread::Builder::new()
            // Sending fails if a retry was faster.
            .spawn(move || drop(sender.send(first(&kubectl))))
            .or_log("cannot start a thread for kubectl");
        let mut asked = Instant::now();
        loop {
            match answer.recv_timeout(retry_timeout(interval).saturating_sub(asked.elapsed())) {
                Ok(result) => return result,
                Err(RecvTimeoutError::Disconnected) => return query(self),
                Err(RecvTimeoutError::Timeout) => asked = Instant::now(),
            }
            if let Some(found) = query(&self.limited_to(interval)).or_log("the retry has failed") {
                return Ok(found);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the result of a query whose first request `takes` this long.
    fn answer(
        takes: Duration,
        retry: Result<&'static str, &'static str>,
    ) -> Result<&'static str, &'static str> {
        Kubectl::default().hedged(Duration::ZERO, move |kubectl| {
            if kubectl.timeout.is_some() {
                return retry;
            }
            thread::sleep(takes);
            Ok("first")
        })
    }

    #[test]
    fn retry_overtakes_a_hanging_request() {
        assert_eq!(answer(TIMEOUT, Ok("retry")), Ok("retry"));
    }

    #[test]
    fn slow_request_outlasts_failed_retries() {
        assert_eq!(
            answer(MIN_RETRY_TIMEOUT * 5 / 4, Err("timeout")),
            Ok("first")
        );
    }
}
