//! [`Http1Connection`]: an HTTP/1.1 connection to an instance that makes progress only while its
//! user polls it.
//!
//! The task that reads a client's request also writes it to the instance, and the task that
//! receives the response also writes it to the client. With a separate task per connection, each
//! request in a burst would wait twice for the scheduler to run the tasks of all the others.

use std::future::Future;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};

use hyper::body::Incoming;
use hyper::client::conn::{TrySendError, http1};
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;

use super::request_body::RequestBody;
use super::resumed_stream::ResumedStream;

/// A hyper connection together with its request sender.
#[derive(Debug)]
pub(super) struct Http1Connection {
    sender: http1::SendRequest<RequestBody>,
    connection: http1::Connection<TokioIo<ResumedStream>, RequestBody>,
    /// True if the connection came from the idle pool, in which case the instance may be closing
    /// it.
    pub(super) is_kept: bool,
    /// True if the connection has finished. Its errors surface through the sender or the response
    /// body.
    is_closed: bool,
}

impl Http1Connection {
    pub(super) async fn open(connection: ResumedStream) -> hyper::Result<Self> {
        let is_kept = connection.is_kept;
        let (sender, connection) = http1::Builder::new()
            .handshake(TokioIo::new(connection))
            .await?;
        Ok(Self {
            sender,
            connection,
            is_kept,
            is_closed: false,
        })
    }

    /// Performs all I/O that is possible now, and registers `cx` to be woken for more.
    pub(super) fn drive(&mut self, cx: &mut Context<'_>) {
        self.is_closed = self.is_closed || Pin::new(&mut self.connection).poll(cx).is_ready();
    }

    /// Returns the stream for reuse if it is still open and ready for a request, after processing
    /// pending input.
    pub(super) fn into_idle(mut self) -> Option<TcpStream> {
        self.drive(&mut Context::from_waker(Waker::noop()));
        if self.is_closed || !self.sender.is_ready() {
            return None;
        }
        let parts = self.connection.into_parts();
        parts
            .io
            .into_inner()
            .into_idle()
            .filter(|_| parts.read_buf.is_empty())
    }

    /// Sends a request and waits for the response head.
    #[expect(clippy::result_large_err, reason = "hyper returns the unsent request")]
    pub(super) async fn send(
        &mut self,
        request: Request<RequestBody>,
    ) -> Result<Response<Incoming>, TrySendError<Request<RequestBody>>> {
        let mut response = pin!(self.sender.try_send_request(request));
        std::future::poll_fn(|cx| {
            self.drive(cx);
            response.as_mut().poll(cx)
        })
        .await
    }

    /// Waits until the connection can take a request. Fails if it has closed.
    pub(super) async fn ready(&mut self) -> hyper::Result<()> {
        std::future::poll_fn(|cx| -> Poll<hyper::Result<()>> {
            self.drive(cx);
            self.sender.poll_ready(cx)
        })
        .await
    }

    pub(super) fn is_ready(&self) -> bool {
        self.sender.is_ready()
    }
}
