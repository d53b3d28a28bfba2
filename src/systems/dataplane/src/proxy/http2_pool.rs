//! [`Http2Pool`]: a small pool of multiplexed HTTP/2 connections to an instance.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use hyper::body::Incoming;
use hyper::client::conn::{TrySendError, http2};
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, Join, ReadBuf};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::oneshot;

use super::request_body::RequestBody;
use longhaul_core::units::{Moment, Span};

/// Maximum number of concurrent requests per connection, even if the instance allows more. This
/// limits how many requests fail when a connection is lost.
const MAX_STREAMS: usize = 256;

/// Maximum number of connections to an instance. Beyond that, requests queue.
const MAX_CONNECTIONS: usize = 16;

/// Flow-control window of one response in bytes.
const STREAM_WINDOW: u32 = 256 * 1024;

/// Flow-control window of a connection in bytes. It is the sum of all stream windows, so that
/// stalled clients do not hold up others.
const CONNECTION_WINDOW: u32 = 256 * STREAM_WINDOW;

/// Maximum size of a response head in bytes.
const MAX_HEADER_BYTES: u32 = 64 * 1024;

/// Idle time after which a connection with open requests is pinged. Also the timeout for that ping.
const KEEP_ALIVE: Duration = Duration::from_secs(5);

/// The connections to an instance.
#[derive(Debug, Default)]
pub(super) struct Http2Pool {
    state: Mutex<PoolState>,
    /// Held while a connection is opened, so that concurrent requests share the new connection.
    opening: tokio::sync::Mutex<()>,
}

/// The connections that may take new requests, oldest first.
///
/// Each `StreamGuard` keeps its connection alive, so removing one from `open` interrupts no
/// request. Such connections no longer count towards `MAX_CONNECTIONS`.
#[derive(Debug, Default)]
struct PoolState {
    open: Vec<Arc<PooledConnection>>,
    /// The stream limit that the instance last advertised, or 0 if unknown.
    max_streams: usize,
    /// True if the instance was removed, so that new connections are not pooled.
    is_retired: bool,
}

#[derive(Debug)]
struct PooledConnection {
    sender: http2::SendRequest<RequestBody>,
    /// Stream limit that the instance advertised on this connection or, failing that, on an earlier
    /// one; 0 if unknown.
    max_streams: Arc<AtomicUsize>,
    /// True once the peer's settings have arrived. No request is sent before then.
    has_settings: Arc<AtomicBool>,
    streams: AtomicUsize,
    /// True if the connection accepts no new requests. Requests in flight continue.
    avoided: AtomicBool,
    last_used: Mutex<Moment>,
}

/// A guard for one stream of a connection, held until the response has ended.
#[derive(Debug)]
pub(super) struct StreamGuard(Arc<PooledConnection>);

impl PooledConnection {
    fn is_usable(&self) -> bool {
        !self.sender.is_closed() && !self.avoided.load(Ordering::Relaxed)
    }

    fn is_idle(&self, now: Moment, max_idle: Span) -> bool {
        self.streams.load(Ordering::Relaxed) == 0 && now.since(*self.last_used.lock()) >= max_idle
    }

    fn has_capacity(&self) -> bool {
        let max_streams = match self.max_streams.load(Ordering::Relaxed) {
            0 => MAX_STREAMS,
            advertised => advertised.min(MAX_STREAMS),
        };
        self.streams.load(Ordering::Relaxed) < max_streams
    }

    fn slot(self: &Arc<Self>) -> StreamGuard {
        self.streams.fetch_add(1, Ordering::Relaxed);
        StreamGuard(Arc::clone(self))
    }
}

impl StreamGuard {
    #[expect(clippy::result_large_err, reason = "hyper returns the unsent request")]
    pub(super) async fn send(
        &mut self,
        request: Request<RequestBody>,
    ) -> Result<Response<Incoming>, TrySendError<Request<RequestBody>>> {
        self.0.sender.clone().try_send_request(request).await
    }

    /// Returns `true` if the peer's SETTINGS frame has arrived. No request is sent on the
    /// connection before then.
    pub(super) fn has_settings(&self) -> bool {
        self.0.has_settings.load(Ordering::Relaxed)
    }

    pub(super) fn avoid(&self) {
        self.0.avoided.store(true, Ordering::Relaxed);
    }

    /// Releases the stream after the response has been read.
    pub(super) fn leave(self, now: Moment) {
        *self.0.last_used.lock() = now;
    }
}

impl Drop for StreamGuard {
    fn drop(&mut self) {
        self.0.streams.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Http2Pool {
    /// Reserves a stream on an open connection, or returns `None` if a new one should be opened.
    /// Older connections are preferred, so that surplus ones fall idle.
    pub(super) fn slot(&self) -> Option<StreamGuard> {
        let mut state = self.state.lock();
        state.open.retain(|pooled| pooled.is_usable());
        let advertised = state
            .open
            .iter()
            .map(|pooled| pooled.max_streams.load(Ordering::Relaxed))
            .find(|max_streams| *max_streams > 0);
        state.max_streams = advertised.unwrap_or(state.max_streams);
        let free = state.open.iter().find(|pooled| pooled.has_capacity());
        if free.is_some() || state.open.len() < MAX_CONNECTIONS {
            return free.map(PooledConnection::slot);
        }
        state
            .open
            .iter()
            .min_by_key(|pooled| pooled.streams.load(Ordering::Relaxed))
            .map(PooledConnection::slot)
    }

    /// Reserves a stream, opening a new connection with `dial` if the existing ones are full.
    pub(super) async fn open(
        &self,
        now: Moment,
        dial: impl Future<Output = io::Result<TcpStream>>,
    ) -> io::Result<StreamGuard> {
        let _guard = self.opening.lock().await;
        // An earlier request may have opened a connection.
        if let Some(slot) = self.slot() {
            return Ok(slot);
        }
        let mut builder = http2::Builder::new(TokioExecutor::new());
        builder
            .timer(TokioTimer::new())
            .keep_alive_interval(KEEP_ALIVE)
            .keep_alive_timeout(KEEP_ALIVE)
            .initial_stream_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW)
            // Send nothing until the instance has advertised its stream limit.
            .initial_max_send_streams(0)
            .max_header_list_size(MAX_HEADER_BYTES);
        let (half, writer) = dial.await?.into_split();
        let (unread, first_read) = oneshot::channel();
        let reader = NotifyingReader {
            half,
            unread: Some(unread),
        };
        let (sender, connection) = builder
            .handshake(TokioIo::new(tokio::io::join(reader, writer)))
            .await
            .map_err(io::Error::other)?;
        let max_streams = Arc::new(AtomicUsize::new(self.state.lock().max_streams));
        let has_settings = Arc::new(AtomicBool::new(false));
        tokio::spawn(drive(
            connection,
            first_read,
            Arc::clone(&max_streams),
            Arc::clone(&has_settings),
        ));
        let pooled = Arc::new(PooledConnection {
            sender,
            max_streams,
            has_settings,
            streams: AtomicUsize::new(0),
            avoided: AtomicBool::new(false),
            last_used: Mutex::new(now),
        });
        let slot = pooled.slot();
        let mut state = self.state.lock();
        if !state.is_retired {
            state.open.push(pooled);
        }
        Ok(slot)
    }

    /// Closes connections that have been idle for `max_idle`.
    pub(super) fn tidy(&self, now: Moment, max_idle: Span) {
        self.state
            .lock()
            .open
            .retain(|pooled| pooled.is_usable() && !pooled.is_idle(now, max_idle));
    }

    /// Stops pooling connections. Each one closes after its last request.
    pub(super) fn retire(&self) {
        let mut state = self.state.lock();
        state.is_retired = true;
        state.open.clear();
    }
}

/// The read half of a connection, which sends a notification when its first read completes.
#[derive(Debug)]
struct NotifyingReader {
    half: OwnedReadHalf,
    /// A channel sender that is dropped after the first read, which notifies its receiver.
    unread: Option<oneshot::Sender<()>>,
}

impl AsyncRead for NotifyingReader {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = ready!(Pin::new(&mut self.half).poll_read(cx, buf));
        drop(self.unread.take());
        Poll::Ready(read)
    }
}

type Connection =
    http2::Connection<TokioIo<Join<NotifyingReader, OwnedWriteHalf>>, RequestBody, TokioExecutor>;

/// Drives a connection until it closes, and keeps `max_streams` at the instance's stream limit.
async fn drive(
    mut connection: Connection,
    first_read: oneshot::Receiver<()>,
    max_streams: Arc<AtomicUsize>,
    has_settings: Arc<AtomicBool>,
) {
    // Requests stay in hyper's queue until the instance's settings have been read. If GOAWAY
    // follows the settings at once, hyper returns queued requests, but abandons one that is
    // already waiting for a stream. hyper's keep-alive handles an instance that stays silent.
    let _ = tokio::time::timeout(KEEP_ALIVE, first_read).await;
    std::future::poll_fn(|cx| {
        let polled = Pin::new(&mut connection).poll(cx);
        let advertised = connection.current_max_send_streams();
        if advertised > 0 {
            max_streams.store(advertised, Ordering::Relaxed);
            has_settings.store(true, Ordering::Relaxed);
        }
        // Connection errors reach the requests through their own futures.
        polled.map(drop)
    })
    .await;
}
