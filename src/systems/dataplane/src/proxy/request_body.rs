//! [`RequestBody`]: a request body that streams from a client to an instance.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use hyper::Request;
use hyper::body::{Body, Frame, Incoming, SizeHint};

use super::traffic_counters::CallerCounters;

/// The body of a forwarded request.
#[derive(Debug)]
pub(super) enum RequestBody {
    /// A body streamed from the client, with the traffic counters to add its size to, unless it has
    /// already been counted.
    Client(Incoming, Option<Arc<CallerCounters>>),
    Empty,
}

impl RequestBody {
    pub(super) fn new(body: Incoming, counters: Option<Arc<CallerCounters>>) -> Self {
        if body.is_end_stream() {
            Self::Empty
        } else {
            Self::Client(body, counters)
        }
    }
}

/// Clones a request if it has no body. Bodies are streamed and never buffered, so they cannot be
/// replayed.
pub(super) fn try_clone(request: &Request<RequestBody>) -> Option<Request<RequestBody>> {
    if !matches!(request.body(), RequestBody::Empty) {
        return None;
    }
    let mut copy = Request::new(RequestBody::Empty);
    *copy.method_mut() = request.method().clone();
    *copy.uri_mut() = request.uri().clone();
    *copy.version_mut() = request.version();
    *copy.headers_mut() = request.headers().clone();
    Some(copy)
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        match self.get_mut() {
            Self::Client(body, counters) => {
                let frame = Pin::new(body).poll_frame(cx);
                if let (Poll::Ready(Some(Ok(frame))), Some(counters)) = (&frame, counters) {
                    counters.add_request_bytes(frame.data_ref().map_or(0, Bytes::len));
                }
                frame
            }
            Self::Empty => Poll::Ready(None),
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Client(body, _) => body.is_end_stream(),
            Self::Empty => true,
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Client(body, _) => body.size_hint(),
            Self::Empty => SizeHint::with_exact(0),
        }
    }
}
