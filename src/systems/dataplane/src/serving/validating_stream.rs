//! [`ValidatingStream`]: a client connection that validates every byte before hyper sees it, and
//! tracks how long the client has been stalled.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

use super::{Clock, ConnectionLimits, FramingParser};
use longhaul_core::units::Moment;

/// Preface of an HTTP/2 connection (RFC 9113, section 3.4).
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Bytes passed to hyper in place of a rejected request head, so that it answers the earlier
/// requests and then responds with 400. The NUL makes the head invalid, and the empty line makes
/// hyper parse it at once.
const INVALID_HEAD: &[u8] = b"\0\r\n\r\n";

/// Activity of a connection, recorded during I/O and read by the code that enforces timeouts. Times
/// are in nanoseconds, and 0 means not waiting.
#[derive(Debug, Default)]
pub(super) struct ConnectionActivity {
    /// Time since which the server has been waiting for the client's next bytes.
    reading: AtomicU64,
    /// Time since which the server has been waiting for the client to accept written data.
    writing: AtomicU64,
    /// Time at which the current, incomplete request head started.
    head: AtomicU64,
    /// 1 while a body is being read, otherwise 0.
    body: AtomicU32,
    /// Number of requests that have not been answered yet.
    pub(super) in_flight: AtomicU32,
    /// Number of requests that the client cancelled before their response.
    pub(super) cancelled: AtomicU64,
    pub(super) responses: AtomicU64,
    /// HTTP/2 responses whose next frame the client has yet to accept, with the start of each wait.
    pub(super) stalled: Mutex<BTreeMap<u64, Moment>>,
}

/// Number of requests that a client may cancel in excess of the responses it has received.
const CANCELLATION_ALLOWANCE: u64 = 256;

impl ConnectionActivity {
    /// Returns `true` if the client cancels suspiciously many requests, as in an HTTP/2 Rapid Reset
    /// attack. Each cancelled request still causes work for an instance.
    pub(super) fn is_rapid_reset(&self) -> bool {
        let responses = self.responses.load(Ordering::Relaxed);
        self.cancelled.load(Ordering::Relaxed) > CANCELLATION_ALLOWANCE + responses
    }

    /// Returns when the timeouts must next be checked, or `None` if the client has exceeded one.
    pub(super) fn next_check(&self, now: Moment, limits: &ConnectionLimits) -> Option<Moment> {
        let stalled = self.stalled.lock().values().min().copied();
        let reading = self.reading.load(Ordering::Relaxed);
        let head = self.head.load(Ordering::Relaxed);
        let mut waits = vec![
            (
                stalled.map_or(0, |since| since.as_nanos().max(1)),
                limits.piece,
            ),
            (self.writing.load(Ordering::Relaxed), limits.piece),
            (head, limits.head),
        ];
        if self.body.load(Ordering::Relaxed) > 0 {
            waits.push((reading, limits.piece));
        } else if self.in_flight.load(Ordering::Relaxed) == 0 && head == 0 {
            waits.push((reading, limits.idle));
        }
        let mut next = now + limits.shortest_timeout();
        for (since, timeout) in waits {
            if since > 0 {
                next = next.min(Moment::from_nanos(since) + timeout);
            }
        }
        (next > now).then_some(next)
    }
}

#[derive(Debug)]
pub(super) struct ValidatingStream {
    stream: TcpStream,
    /// Bytes to return before reading from the socket again: those read to detect the HTTP version,
    /// or the replacement for a rejected head.
    buffered: Vec<u8>,
    /// True if a head was rejected, so that nothing more is read from the client.
    is_rejected: bool,
    /// The HTTP/1.1 validator; `None` for HTTP/2, which has its own framing.
    framing: Option<FramingParser>,
    clock: Clock,
    pub(super) activity: Arc<ConnectionActivity>,
}

impl ValidatingStream {
    /// Wraps a client connection, reading for at most `limit` to detect its HTTP version.
    /// `buffered` holds bytes that were already read.
    pub(super) async fn open(
        stream: TcpStream,
        mut buffered: Vec<u8>,
        clock: Clock,
        limit: Duration,
    ) -> io::Result<Self> {
        let is_http2 = tokio::time::timeout(limit, is_http2(&stream, &mut buffered)).await??;
        Ok(Self {
            stream,
            buffered,
            is_rejected: false,
            framing: (!is_http2).then(FramingParser::default),
            clock,
            activity: Arc::default(),
        })
    }

    pub(super) fn is_http2(&self) -> bool {
        self.framing.is_none()
    }

    fn now(&self) -> u64 {
        self.clock.now().as_nanos().max(1)
    }

    /// Validates the newly read bytes, so that ambiguous messages never reach hyper.
    fn validate(&mut self, before: usize, buf: &mut ReadBuf<'_>) -> io::Result<()> {
        let Some(framing) = &mut self.framing else {
            return Ok(());
        };
        let verdict = framing.feed(&buf.filled()[before..]);
        let in_body = u32::from(framing.is_in_body());
        let in_head = framing.is_in_head();
        self.activity.body.store(in_body, Ordering::Relaxed);
        if in_head != (self.activity.head.load(Ordering::Relaxed) > 0) {
            let since = if in_head { self.now() } else { 0 };
            self.activity.head.store(since, Ordering::Relaxed);
        }
        match verdict {
            Ok(()) => Ok(()),
            Err(refusal) if refusal.in_head => {
                buf.set_filled(before + refusal.at);
                self.buffered = INVALID_HEAD.to_vec();
                self.is_rejected = true;
                self.replay(buf);
                Ok(())
            }
            Err(refusal) => Err(io::Error::new(io::ErrorKind::InvalidData, refusal)),
        }
    }

    /// Copies as many buffered bytes into `buf` as fit.
    fn replay(&mut self, buf: &mut ReadBuf<'_>) {
        let length = self.buffered.len().min(buf.remaining());
        buf.put_slice(&self.buffered[..length]);
        self.buffered.drain(..length);
    }

    /// Records whether a write is blocked by the client.
    fn track_write<T>(&self, written: Poll<T>) -> Poll<T> {
        let since = self.activity.writing.load(Ordering::Relaxed);
        if written.is_pending() && since == 0 {
            self.activity.writing.store(self.now(), Ordering::Relaxed);
        } else if written.is_ready() {
            self.activity.writing.store(0, Ordering::Relaxed);
            // A client that is being answered is not idle.
            if self.activity.reading.load(Ordering::Relaxed) > 0 {
                self.activity.reading.store(self.now(), Ordering::Relaxed);
            }
        }
        written
    }
}

/// Returns `true` if the connection starts with the HTTP/2 preface. The bytes read are appended to
/// `buffered`.
async fn is_http2(stream: &TcpStream, buffered: &mut Vec<u8>) -> io::Result<bool> {
    loop {
        if buffered.len() >= PREFACE.len() || !PREFACE.starts_with(buffered) {
            return Ok(buffered.starts_with(PREFACE));
        }
        stream.readable().await?;
        let mut piece = [0; PREFACE.len()];
        match stream.try_read(&mut piece[buffered.len()..]) {
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(length) => {
                let before = buffered.len();
                buffered.extend_from_slice(&piece[before..before + length]);
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }
    }
}

impl AsyncRead for ValidatingStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        if self.buffered.is_empty() {
            if self.is_rejected {
                return Poll::Ready(Ok(()));
            }
            let read = Pin::new(&mut self.stream).poll_read(cx, buf);
            if read.is_pending() && self.activity.reading.load(Ordering::Relaxed) == 0 {
                self.activity.reading.store(self.now(), Ordering::Relaxed);
            }
            ready!(read)?;
            self.activity.reading.store(0, Ordering::Relaxed);
        } else {
            self.replay(buf);
        }
        if self.is_rejected {
            return Poll::Ready(Ok(()));
        }
        Poll::Ready(self.validate(before, buf))
    }
}

impl AsyncWrite for ValidatingStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(cx, bytes);
        self.track_write(written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(cx, slices);
        self.track_write(written)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
