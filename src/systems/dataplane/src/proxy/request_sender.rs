//! [`RequestSender`]: sends a request over either HTTP version and classifies failures by whether a
//! retry is safe.

use std::io;
use std::task::Context;

use hyper::body::Incoming;
use hyper::client::conn::TrySendError;
use hyper::{Request, Response};

use super::http1_connection::Http1Connection;
use super::http2_pool::StreamGuard;
use super::request_body::{RequestBody, try_clone};

#[derive(Debug)]
pub(super) enum RequestSender {
    Http1(Box<Http1Connection>),
    Http2(StreamGuard),
}

/// Reason why a request got no response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SendFailure {
    /// The connection was closing and the request did not reach the instance. It can be sent on a
    /// new connection.
    Reconnect,
    /// The instance certainly did not process the request. It can be sent to another instance.
    RetryElsewhere,
    /// The client's request body was aborted.
    Body,
    /// The instance may have processed the request, so it must not be retried.
    Failed,
}

impl RequestSender {
    /// Takes the request out of `request`, sends it and waits for the response head. Puts it back
    /// if it can be retried.
    pub(super) async fn send(
        &mut self,
        request: &mut Option<Request<RequestBody>>,
    ) -> Result<Response<Incoming>, SendFailure> {
        match self {
            Self::Http1(connection) => {
                // A new connection has not been polled yet.
                if !connection.is_ready() && connection.ready().await.is_err() {
                    return Err(SendFailure::RetryElsewhere);
                }
                let sent = request.take().ok_or(SendFailure::Failed)?;
                let is_idempotent = sent.method().is_idempotent();
                // This happens at most once, as the retry uses a new connection.
                let may_resend = connection.is_kept && sent.method().is_safe();
                let copy = if may_resend {
                    try_clone(&sent).map(Box::new)
                } else {
                    None
                };
                connection
                    .send(sent)
                    .await
                    .map_err(|failed| classify_http1(failed, is_idempotent, copy, request))
            }
            Self::Http2(slot) => {
                let sent = request.take().ok_or(SendFailure::Failed)?;
                // Boxed because the copy is larger than all other fields together.
                let copy = try_clone(&sent).map(Box::new);
                Box::pin(slot.send(sent))
                    .await
                    .map_err(|failed| classify_http2(failed, copy, slot, request))
            }
        }
    }

    /// Drives the connection so that more of the response can arrive. Returns `false` for HTTP/2,
    /// which has its own task.
    pub(super) fn drive(&mut self, cx: &mut Context<'_>) -> bool {
        match self {
            Self::Http1(connection) => {
                connection.drive(cx);
                true
            }
            Self::Http2(_) => false,
        }
    }

    /// Stops further requests from using this connection, after it failed to deliver a response.
    pub(super) fn avoid(&self) {
        if let Self::Http2(slot) = self {
            slot.avoid();
        }
    }
}

/// Classifies an HTTP/1.1 failure, and stores the request in `returned` if it can be retried.
///
/// `copy` is a clone of the request, given if it has no body, its method is safe and the connection
/// was reused. The instance may have closed that connection before the request arrived, in which
/// case the request is repeated (RFC 9112, section 9.3.1).
fn classify_http1(
    mut failed: TrySendError<Request<RequestBody>>,
    is_idempotent: bool,
    copy: Option<Box<Request<RequestBody>>>,
    returned: &mut Option<Request<RequestBody>>,
) -> SendFailure {
    match failed.take_message() {
        Some(request) if is_idempotent => {
            *returned = Some(request);
            SendFailure::RetryElsewhere
        }
        _ if failed.error().is_user() => SendFailure::Body,
        _ if copy.is_some() && is_closed(failed.error()) => {
            *returned = copy.map(|copy| *copy);
            SendFailure::Reconnect
        }
        _ => SendFailure::Failed,
    }
}

/// Returns `true` if the connection closed before a response arrived.
fn is_closed(error: &hyper::Error) -> bool {
    let ends = [
        io::ErrorKind::ConnectionReset,
        io::ErrorKind::ConnectionAborted,
        io::ErrorKind::BrokenPipe,
    ];
    let source =
        std::error::Error::source(error).and_then(|source| source.downcast_ref::<io::Error>());
    error.is_incomplete_message()
        || error.is_closed()
        || source.is_some_and(|source| ends.contains(&source.kind()))
}

/// Classifies an HTTP/2 failure, and stores the request in `returned` if it can be retried.
///
/// A request was not processed if the connection never received settings, its stream was refused,
/// or its stream ID is above the last one in a GOAWAY (RFC 9113, section 8.7). That holds for every
/// method, but a streamed body cannot be replayed, so the clone `copy` exists only for requests
/// without a body.
fn classify_http2(
    mut failed: TrySendError<Request<RequestBody>>,
    copy: Option<Box<Request<RequestBody>>>,
    slot: &StreamGuard,
    returned: &mut Option<Request<RequestBody>>,
) -> SendFailure {
    if let Some(request) = failed.take_message() {
        slot.avoid();
        *returned = Some(request);
        return if slot.has_settings() {
            SendFailure::Reconnect
        } else {
            SendFailure::RetryElsewhere
        };
    }
    let failure = classify_http2_error(failed.error(), slot);
    if matches!(
        failure,
        SendFailure::Reconnect | SendFailure::RetryElsewhere
    ) {
        *returned = copy.map(|copy| *copy);
        if returned.is_none() {
            return SendFailure::Failed;
        }
    }
    failure
}

/// Decides from an HTTP/2 error whether a request without a body can be retried.
fn classify_http2_error(error: &hyper::Error, slot: &StreamGuard) -> SendFailure {
    if !slot.has_settings() {
        slot.avoid();
        return SendFailure::RetryElsewhere;
    }
    let source = std::error::Error::source(error);
    let Some(error) = source.and_then(|source| source.downcast_ref::<h2::Error>()) else {
        return SendFailure::Failed;
    };
    if error.is_go_away() {
        slot.avoid();
    }
    if error.is_remote() && error.is_go_away() {
        SendFailure::Reconnect
    } else if error.is_remote() && error.reason() == Some(h2::Reason::REFUSED_STREAM) {
        SendFailure::RetryElsewhere
    } else if error.is_reset() && !error.is_remote() && !error.is_library() {
        // The proxy itself reset the stream.
        SendFailure::Body
    } else {
        SendFailure::Failed
    }
}
