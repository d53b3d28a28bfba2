//! [`ResumedStream`]: a connection to an instance on which hyper can take over a request that the
//! fast path has already sent.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// A TCP stream to an instance that lets hyper resume a request that the fast path has already
/// sent.
#[derive(Debug)]
pub(super) struct ResumedStream {
    stream: TcpStream,
    /// True if the connection came from the idle pool, in which case the instance may be closing
    /// it.
    pub(super) is_kept: bool,
    /// Set if the fast path already sent the request. The copy that hyper writes is then discarded.
    state: Option<ResumeState>,
}

/// State of a request that the fast path already sent.
#[derive(Debug)]
struct ResumeState {
    /// The part of the response that the fast path has read.
    response: Vec<u8>,
    /// True once hyper has written its copy of the request. Until then, hyper would reject the
    /// response as unsolicited.
    is_duplicated: bool,
    /// Waker of the task that waits for the response.
    reader: Option<Waker>,
}

impl ResumedStream {
    /// Wraps a stream on which no request has been sent.
    pub(super) fn new(stream: TcpStream, is_kept: bool) -> Self {
        Self {
            stream,
            is_kept,
            state: None,
        }
    }

    /// Wraps a stream whose request has been sent. `response` holds the bytes read so far. The
    /// stream cannot be reused.
    pub(super) fn with_sent_request(stream: TcpStream, is_kept: bool, response: Vec<u8>) -> Self {
        let state = ResumeState {
            response,
            is_duplicated: false,
            reader: None,
        };
        Self {
            state: Some(state),
            ..Self::new(stream, is_kept)
        }
    }

    /// Returns the underlying stream if it can be reused.
    pub(super) fn into_idle(self) -> Option<TcpStream> {
        self.state.is_none().then_some(self.stream)
    }

    fn discard_write(&mut self, length: usize) -> Option<Poll<io::Result<usize>>> {
        let state = self.state.as_mut()?;
        state.is_duplicated = true;
        if let Some(reader) = state.reader.take() {
            reader.wake();
        }
        Some(Poll::Ready(Ok(length)))
    }
}

impl AsyncRead for ResumedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if let Some(state) = &mut self.state {
            if !state.is_duplicated {
                state.reader = Some(cx.waker().clone());
                return Poll::Pending;
            }
            if !state.response.is_empty() {
                let length = state.response.len().min(buf.remaining());
                buf.put_slice(&state.response[..length]);
                state.response.drain(..length);
                return Poll::Ready(Ok(()));
            }
        }
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl AsyncWrite for ResumedStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.discard_write(bytes.len())
            .unwrap_or_else(|| Pin::new(&mut self.stream).poll_write(cx, bytes))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let length = slices.iter().map(|slice| slice.len()).sum();
        self.discard_write(length)
            .unwrap_or_else(|| Pin::new(&mut self.stream).poll_write_vectored(cx, slices))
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
