//! [`HttpListener`]: accepts clients, serves each in its own task, and drains them at shutdown.

use std::convert::Infallible;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::Duration;

use hyper::body::{Body, Incoming};
use hyper::header::{CONNECTION, HeaderValue};
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use socket2::SockRef;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;

use super::stall_tracking::{StallTracker, StallTrackingBody};
use super::validating_stream::{ConnectionActivity, ValidatingStream};
use super::{Clock, ShutdownReceiver};
use longhaul_core::log::OrLog;
use longhaul_core::units::Span;

/// Length of the accept queue. The kernel may allow less (`net.core.somaxconn`).
const BACKLOG: i32 = 4_096;

/// Pause after a failed accept, which is usually caused by a lack of file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConnectionLimits {
    /// Maximum number of concurrent connections; further ones wait in the kernel's queue.
    pub connections: usize,
    /// Maximum size of a request head in bytes; at least 8 KiB.
    pub head_bytes: usize,
    /// Timeout for a request head, from its first byte.
    pub head: Span,
    /// Timeout between two frames of a request body, and for the client to accept response data.
    pub piece: Span,
    /// Timeout between two requests on a connection.
    pub idle: Span,
    /// Grace period for requests in flight at shutdown.
    pub drain: Span,
}

impl Default for ConnectionLimits {
    fn default() -> Self {
        Self {
            connections: 4_096,
            head_bytes: 16 * 1024,
            head: Span::from_secs(10),
            piece: Span::from_secs(30),
            idle: Span::from_secs(75),
            drain: Span::from_secs(10),
        }
    }
}

impl ConnectionLimits {
    /// Returns the shortest of the client timeouts.
    pub(crate) fn shortest_timeout(&self) -> Span {
        self.head.min(self.piece).min(self.idle)
    }
}

/// Opens a listening socket; port 0 lets the kernel choose.
pub fn bind(address: SocketAddr) -> io::Result<std::net::TcpListener> {
    let listener = std::net::TcpListener::bind(address)?;
    // The standard library's backlog is 128, and a client that finds it full retries only after a
    // second. Calling `listen` again enlarges it.
    SockRef::from(&listener).listen(BACKLOG)?;
    listener.set_nonblocking(true)?;
    Ok(listener)
}

#[derive(Debug, Clone, Copy)]
pub struct HttpListener {
    pub bounds: ConnectionLimits,
    pub clock: Clock,
}

impl HttpListener {
    /// Serves until `shutdown`, then drains requests in flight. `answer` is called with each
    /// request and the client's address.
    pub async fn serve<A, F, B>(
        self,
        listener: std::net::TcpListener,
        shutdown: ShutdownReceiver,
        answer: A,
    ) -> io::Result<()>
    where
        A: Fn(Request<Incoming>, SocketAddr) -> F + Clone + Send + 'static,
        F: Future<Output = Response<B>> + Send + 'static,
        B: Body<Error: Into<Box<dyn std::error::Error + Send + Sync>>, Data: Send>
            + Send
            + Unpin
            + 'static,
    {
        self.accept(listener, shutdown, move |client: ClientConnection| {
            let answer = answer.clone();
            let peer = client.peer;
            client.serve(Vec::new(), move |request| answer(request, peer))
        })
        .await
    }

    /// Passes each client to `handle` until `shutdown_receiver`, then drains the open connections.
    pub async fn accept<H, F>(
        self,
        listener: std::net::TcpListener,
        shutdown_receiver: ShutdownReceiver,
        handle: H,
    ) -> io::Result<()>
    where
        H: Fn(ClientConnection) -> F,
        F: Future<Output = ()> + Send + 'static,
    {
        let listener = TcpListener::from_std(listener)?;
        let permits = Arc::new(Semaphore::new(self.bounds.connections));
        let mut shutdown = pin!(shutdown_receiver.clone().wait());
        loop {
            let accepted = async {
                // The semaphore is never closed.
                let permit = Arc::clone(&permits)
                    .acquire_owned()
                    .await
                    .map_err(io::Error::other)?;
                let (stream, peer) = listener.accept().await?;
                Ok::<_, io::Error>((stream, peer, permit))
            };
            tokio::select! {
                () = &mut shutdown => break,
                accepted = accepted => match accepted {
                    Ok((stream, peer, permit)) => {
                        // Responses are written in one piece, so Nagle's algorithm would only delay
                        // them. This fails only if the socket is already closed.
                        let _ = stream.set_nodelay(true);
                        let handled = handle(ClientConnection { listening: self, stream, peer, stop: shutdown_receiver.clone() });
                        tokio::spawn(async move {
                            handled.await;
                            drop(permit);
                        });
                    }
                    Err(_) => tokio::time::sleep(ACCEPT_BACKOFF).await,
                },
            }
        }
        drop(listener);
        let all_permits = u32::try_from(self.bounds.connections).unwrap_or(u32::MAX);
        // Remaining requests are cut off.
        tokio::time::timeout(
            self.bounds.drain.as_duration(),
            permits.acquire_many(all_permits),
        )
        .await
        .or_log("cannot finish all requests before the shutdown");
        Ok(())
    }
}

#[derive(Debug)]
pub struct ClientConnection {
    pub listening: HttpListener,
    pub stream: TcpStream,
    pub peer: SocketAddr,
    pub stop: ShutdownReceiver,
}

impl ClientConnection {
    /// Serves the client's requests, in either HTTP version, until its connection closes.
    /// `buffered` holds bytes that were already read.
    pub async fn serve<A, F, B>(self, buffered: Vec<u8>, answer: A)
    where
        A: Fn(Request<Incoming>) -> F + Send + 'static,
        F: Future<Output = Response<B>> + Send + 'static,
        B: Body<Error: Into<Box<dyn std::error::Error + Send + Sync>>, Data: Send>
            + Send
            + Unpin
            + 'static,
    {
        let HttpListener { bounds, clock } = self.listening;
        let opened =
            ValidatingStream::open(self.stream, buffered, clock, bounds.head.as_duration());
        let guarded = tokio::select! {
            biased;
            opened = opened => opened,
            () = self.stop.clone().wait() => return,
        };
        let Ok(guarded) = guarded else { return };
        let is_http2 = guarded.is_http2();
        let activity = Arc::clone(&guarded.activity);
        let stop = self.stop.clone();
        let service = service_fn(move |request| {
            let mut flight = RequestGuard::begin(&activity);
            let answered = answer(request);
            let shutdown = stop.clone();
            async move {
                let mut response = answered.await;
                flight.answered = true;
                if !is_http2 && shutdown.is_requested() {
                    let close = HeaderValue::from_static("close");
                    response.headers_mut().insert(CONNECTION, close);
                }
                let tracker = is_http2.then(|| StallTracker::new(&flight.activity, clock));
                Ok::<_, Infallible>(response.map(|body| StallTrackingBody::new(body, tracker)))
            }
        });
        let activity = Arc::clone(&guarded.activity);
        let io = TokioIo::new(guarded);
        if is_http2 {
            let mut builder = http2::Builder::new(TokioExecutor::new());
            builder
                .timer(TokioTimer::new())
                .max_concurrent_streams(256)
                .max_header_list_size(u32::try_from(bounds.head_bytes).unwrap_or(u32::MAX))
                .keep_alive_interval(bounds.piece.as_duration())
                .keep_alive_timeout(bounds.piece.as_duration());
            let connection = pin!(builder.serve_connection(io, service));
            let finish = http2::Connection::graceful_shutdown;
            supervise(connection, finish, self.listening, &activity, &self.stop).await;
        } else {
            let mut builder = http1::Builder::new();
            builder
                .max_buf_size(bounds.head_bytes.max(8_192))
                .half_close(false);
            let connection = pin!(builder.serve_connection(io, service));
            let finish = http1::Connection::graceful_shutdown;
            supervise(connection, finish, self.listening, &activity, &self.stop).await;
        }
    }
}

/// A guard that counts a request as in flight, and as cancelled if it is dropped without a
/// response.
struct RequestGuard {
    activity: Arc<ConnectionActivity>,
    answered: bool,
}

impl RequestGuard {
    fn begin(activity: &Arc<ConnectionActivity>) -> Self {
        activity.in_flight.fetch_add(1, Ordering::Relaxed);
        Self {
            activity: Arc::clone(activity),
            answered: false,
        }
    }
}

impl Drop for RequestGuard {
    fn drop(&mut self) {
        self.activity.in_flight.fetch_sub(1, Ordering::Relaxed);
        if !self.answered {
            self.activity.cancelled.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// Drives a connection until it closes or its client violates a limit. At shutdown, `finish` is
/// called to close it gracefully.
async fn supervise<C, E>(
    mut connection: Pin<&mut C>,
    finish: impl Fn(Pin<&mut C>),
    HttpListener { bounds, clock }: HttpListener,
    activity: &ConnectionActivity,
    shutdown_receiver: &ShutdownReceiver,
) where
    C: Future<Output = Result<(), E>>,
{
    let first = clock.now() + bounds.shortest_timeout();
    let mut alarm = pin!(tokio::time::sleep_until(clock.instant(first).into()));
    let mut shutdown = pin!(shutdown_receiver.clone().wait());
    let mut is_subscribed = false;
    let mut finishing = false;
    std::future::poll_fn(|cx| {
        // Polling the shutdown future is not free, so poll it once to register the waker, and again
        // only after shutdown was requested.
        if !finishing && (!is_subscribed || shutdown_receiver.is_requested()) {
            is_subscribed = true;
            if shutdown.as_mut().poll(cx).is_ready() {
                finishing = true;
                finish(connection.as_mut());
            }
        }
        if connection.as_mut().poll(cx).is_ready() || activity.is_rapid_reset() {
            return Poll::Ready(());
        }
        while alarm.as_mut().poll(cx).is_ready() {
            let Some(next) = activity.next_check(clock.now(), &bounds) else {
                // Dropping the connection closes it.
                return Poll::Ready(());
            };
            alarm.as_mut().reset(clock.instant(next).into());
        }
        Poll::Pending
    })
    .await;
}
