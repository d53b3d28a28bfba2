//! [`InFlightRequest`]: a request assigned to an instance. Its outcome is reported to the policy
//! exactly once.

use std::io;
use std::sync::Arc;
use std::time::Instant;

use super::balanced_service::BalancedService;
use super::upstream::UpstreamInstance;
use crate::serving::Clock;
use longhaul_core::units::Moment;
use longhaul_policies::balance::{InstanceId, Outcome, RequestId};

pub(super) struct InFlightRequest {
    service: Arc<BalancedService>,
    pub(super) upstream: Arc<UpstreamInstance>,
    /// The ID under which the policy tracks the request, or `None` if the policy did not choose the
    /// instance.
    request: Option<RequestId>,
    clock: Clock,
    start: Moment,
    is_reported: bool,
}

impl InFlightRequest {
    /// Picks an instance with the policy, or returns `None` if there is none. Instances in `tried`
    /// are used only if there is no other.
    pub(super) fn begin(
        service: &Arc<BalancedService>,
        clock: Clock,
        tried: &[InstanceId],
    ) -> Option<Self> {
        let start = clock.now();
        let (request, upstream) = service.pick(start, tried)?;
        Some(Self::new(service, upstream, request, clock, start))
    }

    /// Like [`Self::begin`], but also supports external balancing programs, which are queried
    /// without blocking other requests.
    pub(super) async fn begin_async(
        service: &Arc<BalancedService>,
        clock: Clock,
        tried: &[InstanceId],
    ) -> Option<Self> {
        if !service.picks_asynchronously() {
            return Self::begin(service, clock, tried);
        }
        // The task outlives a client that disconnects meanwhile, so the program still learns the
        // outcome.
        let service = Arc::clone(service);
        let tried = tried.to_vec();
        let task = tokio::spawn(async move {
            let start = clock.now();
            let (request, upstream) = service.ask(clock, &tried).await?;
            Some(Self::new(&service, upstream, request, clock, start))
        });
        task.await.ok().flatten()
    }

    fn new(
        service: &Arc<BalancedService>,
        upstream: Arc<UpstreamInstance>,
        request: Option<RequestId>,
        clock: Clock,
        start: Moment,
    ) -> Self {
        Self {
            service: Arc::clone(service),
            upstream,
            request,
            clock,
            start,
            is_reported: false,
        }
    }

    /// Reports the outcome to the policy; later calls have no effect. Returns the current time.
    pub(super) fn end(&mut self, outcome: Outcome) -> Moment {
        let now = self.clock.now();
        if !self.is_reported {
            self.is_reported = true;
            let latency = now.since(self.start);
            self.service
                .complete(now, self.request, latency, outcome, &self.upstream);
        }
        now
    }

    /// Waits until `limit` for a connection to the instance. A failure is reported to the policy.
    pub(super) async fn connected<C>(
        &mut self,
        limit: Instant,
        connecting: impl Future<Output = io::Result<C>>,
    ) -> Result<C, ()> {
        let outcome = match tokio::time::timeout_at(limit.into(), connecting).await {
            Ok(Ok(connection)) => return Ok(connection),
            Ok(Err(error)) if error.kind() != io::ErrorKind::TimedOut => Outcome::Failed,
            _ => Outcome::TimedOut,
        };
        self.end(outcome);
        Err(())
    }

    pub(super) fn now(&self) -> Moment {
        self.clock.now()
    }
}

impl Drop for InFlightRequest {
    /// Reports the request as timed out if no outcome has been reported. This happens when the
    /// client disconnects or the proxy shuts down.
    fn drop(&mut self) {
        self.end(Outcome::TimedOut);
        self.upstream.leave();
    }
}
