//! [`StallTrackingBody`]: an HTTP/2 response body that tracks how long its client has been stalled.
//!
//! For HTTP/1.1 a blocked socket reveals a stall. An HTTP/2 client can drain the socket and still
//! stall a response, because each stream has its own flow-control window and its body is not polled
//! while that is exhausted.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};

use hyper::body::{Body, Frame, SizeHint};

use super::Clock;
use super::validating_stream::ConnectionActivity;

/// A response body that can track how long the client has stalled it. With tracking disabled, it
/// behaves like the inner body.
pub(super) struct StallTrackingBody<B> {
    body: B,
    tracker: Option<StallTracker>,
}

pub(super) struct StallTracker {
    activity: Arc<ConnectionActivity>,
    clock: Clock,
    id: u64,
}

impl StallTracker {
    pub(super) fn new(activity: &Arc<ConnectionActivity>, clock: Clock) -> Self {
        let id = activity.responses.fetch_add(1, Ordering::Relaxed);
        let tracker = Self {
            activity: Arc::clone(activity),
            clock,
            id,
        };
        tracker.start_waiting();
        tracker
    }

    /// Records that the response is now waiting for the client.
    fn start_waiting(&self) {
        let now = self.clock.now();
        self.activity.stalled.lock().insert(self.id, now);
    }

    fn stop_waiting(&self) {
        self.activity.stalled.lock().remove(&self.id);
    }
}

impl Drop for StallTracker {
    fn drop(&mut self) {
        self.stop_waiting();
    }
}

impl<B> StallTrackingBody<B> {
    pub(super) fn new(body: B, tracker: Option<StallTracker>) -> Self {
        Self { body, tracker }
    }
}

impl<B: Body + Unpin> Body for StallTrackingBody<B> {
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<B::Data>, B::Error>>> {
        if let Some(tracker) = &self.tracker {
            tracker.stop_waiting();
        }
        let frame = Pin::new(&mut self.body).poll_frame(cx);
        if let (Some(tracker), Poll::Ready(Some(Ok(_)))) = (&self.tracker, &frame) {
            tracker.start_waiting();
        }
        frame
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
