//! A bounded connection pool for one client. Pools are never shared between clients.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::client::conn::{http1, http2};
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, SemaphorePermit};

/// Timeout for connecting to one address before the next is tried, as in RFC 8305.
const FALLBACK_DELAY: Duration = Duration::from_millis(250);
pub(super) type Body = Full<Bytes>;

/// Reason why a request got no response.
#[derive(Debug, thiserror::Error)]
pub(super) enum SendError {
    /// No connection could be opened.
    #[error("cannot connect: {0}")]
    Connect(io::Error),
    /// The request or response failed on an established connection.
    #[error("{0}")]
    Http(#[from] hyper::Error),
}

#[derive(Debug)]
pub(super) struct ConnectionPool {
    /// Addresses of the target, starting with the last one that accepted a connection.
    targets: Mutex<Vec<SocketAddr>>,
    http2: bool,
    permits: Semaphore,
    idle: Mutex<Vec<RequestSender>>,
}

#[derive(Debug)]
enum RequestSender {
    Http1(http1::SendRequest<Body>),
    Http2(http2::SendRequest<Body>),
}

/// A permit to use one connection. Release it after reading the response; dropping it closes the
/// connection.
#[derive(Debug)]
pub(super) struct ConnectionPermit<'a> {
    connections: &'a ConnectionPool,
    sender: Option<RequestSender>,
    _permit: SemaphorePermit<'a>,
}

impl ConnectionPool {
    /// Creates a pool for at most `limit` concurrent requests. With HTTP/2 they share one
    /// connection.
    pub(super) fn new(targets: Vec<SocketAddr>, http2: bool, limit: usize) -> Self {
        Self {
            targets: Mutex::new(targets),
            http2,
            permits: Semaphore::new(limit),
            idle: Mutex::default(),
        }
    }

    /// Waits until the pool has capacity. No connection is opened yet.
    pub(super) async fn acquire(&self) -> Option<ConnectionPermit<'_>> {
        let permit = self.permits.acquire().await.ok()?;
        Some(ConnectionPermit {
            connections: self,
            sender: None,
            _permit: permit,
        })
    }

    /// Connects to the first address that answers.
    async fn connect(&self) -> io::Result<TcpStream> {
        let targets = self.targets.lock().clone();
        let mut last_error = io::ErrorKind::AddrNotAvailable.into();
        for (index, target) in targets.iter().enumerate() {
            let is_last = index + 1 == targets.len();
            // An address that drops packets must not use up the time available for the other
            // addresses.
            let timeout = if is_last {
                Duration::MAX
            } else {
                FALLBACK_DELAY
            };
            match tokio::time::timeout(timeout, TcpStream::connect(target)).await {
                Ok(Ok(stream)) => {
                    if index > 0 {
                        self.targets.lock().sort_by_key(|other| other != target);
                    }
                    return Ok(stream);
                }
                Ok(Err(error)) => last_error = error,
                Err(_) => last_error = io::ErrorKind::TimedOut.into(),
            }
        }
        Err(last_error)
    }

    async fn open(&self) -> Result<RequestSender, SendError> {
        let stream = self.connect().await.map_err(SendError::Connect)?;
        stream.set_nodelay(true).map_err(SendError::Connect)?;
        let io = TokioIo::new(stream);
        if self.http2 {
            let (sender, connection) = http2::handshake(TokioExecutor::new(), io).await?;
            tokio::spawn(connection);
            return Ok(RequestSender::Http2(sender));
        }
        let (sender, connection) = http1::handshake(io).await?;
        tokio::spawn(connection);
        Ok(RequestSender::Http1(sender))
    }
}

impl ConnectionPermit<'_> {
    /// Sends a request, reusing an idle connection if there is one.
    pub(super) async fn send(
        &mut self,
        mut request: Request<Body>,
    ) -> Result<Response<Incoming>, SendError> {
        loop {
            let kept = self.connections.idle.lock().pop();
            let is_kept = kept.is_some();
            let mut sender = match kept {
                Some(sender) => sender,
                None => self.connections.open().await?,
            };
            let sent = match &mut sender {
                RequestSender::Http1(sender) => match sender.ready().await {
                    Ok(()) => sender.try_send_request(request).await,
                    Err(_) if is_kept => continue,
                    Err(error) => return Err(error.into()),
                },
                RequestSender::Http2(sender) => {
                    // All requests share one connection.
                    let shared = RequestSender::Http2(sender.clone());
                    self.connections.idle.lock().push(shared);
                    sender.try_send_request(request).await
                }
            };
            match sent {
                Ok(response) => {
                    self.sender =
                        Some(sender).filter(|sender| matches!(sender, RequestSender::Http1(_)));
                    return Ok(response);
                }
                Err(mut failed) => match failed.take_message() {
                    // The reused connection closed before the request was sent.
                    Some(back) if is_kept => {
                        request = back;
                        self.connections.idle.lock().retain(|sender| match sender {
                            RequestSender::Http1(sender) => !sender.is_closed(),
                            RequestSender::Http2(sender) => !sender.is_closed(),
                        });
                    }
                    _ => return Err(failed.into_error().into()),
                },
            }
        }
    }

    /// Returns the connection to the pool after the response has been read completely.
    pub(super) fn release(mut self) {
        if let Some(sender) = self.sender.take() {
            self.connections.idle.lock().push(sender);
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[tokio::test]
    async fn connect_falls_back_to_next_address() {
        let server = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let open_address = server.local_addr().unwrap();
        let closed_address = std::net::TcpListener::bind("127.0.0.1:0")
            .unwrap()
            .local_addr()
            .unwrap();
        let connections = ConnectionPool::new(vec![closed_address, open_address], false, 1);
        let stream = connections.connect().await.unwrap();
        assert_eq!(stream.peer_addr().unwrap(), open_address);
        let targets = connections.targets.lock().clone();
        assert_eq!(
            targets,
            [open_address, closed_address],
            "the next one begins with it"
        );
        assert!(
            ConnectionPool::new(vec![closed_address], false, 1)
                .connect()
                .await
                .is_err()
        );
    }
}
