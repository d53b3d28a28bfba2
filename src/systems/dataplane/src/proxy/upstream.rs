//! [`UpstreamInstance`]: an instance and its connection pool.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};

use hyper::header::HeaderValue;
use parking_lot::Mutex;
use tokio::net::TcpStream;

use super::http_version::UpstreamProtocol;
use super::http1_connection::Http1Connection;
use super::http2_pool::Http2Pool;
use super::instance_file::InstanceEntry;
use super::metrics::InstanceMetrics;
use super::request_sender::RequestSender;
use super::resumed_stream::ResumedStream;
use longhaul_core::units::{Moment, Span};
use longhaul_policies::balance::InstanceId;

/// Maximum number of idle HTTP/1.1 connections per instance.
const MAX_IDLE_CONNECTIONS: usize = 256;

/// Maximum time that a connection may stay idle before it is closed.
const MAX_IDLE_TIME: Span = Span::from_secs(30);

#[derive(Debug)]
pub(super) struct UpstreamInstance {
    pub(super) id: InstanceId,
    pub(super) name: String,
    /// The instance's name as a response header value.
    pub(super) header: HeaderValue,
    pub(super) address: SocketAddr,
    pub(super) probe: Option<SocketAddr>,
    pub(super) metrics: InstanceMetrics,
    /// Number of requests assigned to the instance whose responses have not ended.
    in_flight: AtomicUsize,
    pool: UpstreamConnectionPool,
}

/// The connections to an instance.
#[derive(Debug)]
enum UpstreamConnectionPool {
    Http1(Mutex<IdleConnection>),
    Http2(Http2Pool),
}

#[derive(Debug, Default)]
struct IdleConnection {
    /// Idle connections with their time of last use, most recent last.
    connections: Vec<(Moment, TcpStream)>,
    /// True if the instance was removed, so that connections are no longer kept.
    is_retired: bool,
}

impl IdleConnection {
    /// Takes the most recently used connection that is still open.
    fn take(&mut self) -> Option<TcpStream> {
        while let Some((_, stream)) = self.connections.pop() {
            if is_silent(&stream) {
                return Some(stream);
            }
        }
        None
    }
}

/// Returns `true` if an idle connection has received neither an end of stream nor unexpected data.
fn is_silent(stream: &TcpStream) -> bool {
    matches!(stream.try_read(&mut [0]), Err(error) if error.kind() == io::ErrorKind::WouldBlock)
}

impl UpstreamInstance {
    pub(super) fn new(
        id: InstanceId,
        instance: &InstanceEntry,
        protocol: UpstreamProtocol,
        metrics: InstanceMetrics,
    ) -> Self {
        let header = HeaderValue::try_from(&instance.name);
        let pool = match protocol {
            UpstreamProtocol::Http1 => UpstreamConnectionPool::Http1(Mutex::default()),
            UpstreamProtocol::H2c => UpstreamConnectionPool::Http2(Http2Pool::default()),
        };
        Self {
            id,
            name: instance.name.clone(),
            // Names are validated, so they are always valid header values.
            header: header.unwrap_or(HeaderValue::from_static("instance")),
            address: instance.address,
            probe: instance.probe,
            metrics,
            in_flight: AtomicUsize::new(0),
            pool,
        }
    }

    /// Increments the number of requests in flight.
    pub(super) fn enter(&self) {
        self.in_flight.fetch_add(1, Ordering::Relaxed);
    }

    /// Decrements the number of requests in flight.
    pub(super) fn leave(&self) {
        self.in_flight.fetch_sub(1, Ordering::Relaxed);
    }

    pub(super) fn in_flight(&self) -> usize {
        self.in_flight.load(Ordering::Relaxed)
    }

    /// Reserves a stream on an open HTTP/2 connection, if possible. Always `None` for HTTP/1.1.
    pub(super) fn http2_sender(&self) -> Option<RequestSender> {
        match &self.pool {
            UpstreamConnectionPool::Http1(_) => None,
            UpstreamConnectionPool::Http2(pool) => pool.slot().map(RequestSender::Http2),
        }
    }

    /// Takes an idle HTTP/1.1 connection, if there is one.
    pub(super) fn take_idle(&self) -> Option<TcpStream> {
        match &self.pool {
            UpstreamConnectionPool::Http1(idle) => idle.lock().take(),
            UpstreamConnectionPool::Http2(_) => None,
        }
    }

    /// Returns a connection to the pool after its response has been read. A connection that is
    /// still sending its request is dropped instead.
    pub(super) fn release(&self, now: Moment, sender: RequestSender) {
        match sender {
            RequestSender::Http1(connection) => {
                if let Some(stream) = connection.into_idle() {
                    self.put_idle(now, stream);
                }
            }
            RequestSender::Http2(slot) => slot.leave(now),
        }
    }

    /// Adds an idle HTTP/1.1 connection to the pool.
    pub(super) fn put_idle(&self, now: Moment, stream: TcpStream) {
        if let UpstreamConnectionPool::Http1(idle) = &self.pool {
            let mut idle = idle.lock();
            if !idle.is_retired && idle.connections.len() < MAX_IDLE_CONNECTIONS {
                idle.connections.push((now, stream));
            }
        }
    }

    /// Closes connections that have been idle for too long.
    pub(super) fn tidy(&self, now: Moment) {
        match &self.pool {
            UpstreamConnectionPool::Http1(idle) => {
                idle.lock().connections.retain(|(since, stream)| {
                    now.since(*since) < MAX_IDLE_TIME && is_silent(stream)
                });
            }
            UpstreamConnectionPool::Http2(pool) => pool.tidy(now, MAX_IDLE_TIME),
        }
    }

    /// Closes idle connections and stops pooling. Requests in flight continue.
    pub(super) fn retire(&self) {
        match &self.pool {
            UpstreamConnectionPool::Http1(idle) => {
                let mut idle = idle.lock();
                idle.is_retired = true;
                idle.connections.clear();
            }
            UpstreamConnectionPool::Http2(pool) => pool.retire(),
        }
    }

    /// Opens a connection that can take a request.
    pub(super) async fn connect(&self, now: Moment) -> io::Result<RequestSender> {
        match &self.pool {
            UpstreamConnectionPool::Http1(_) => {
                handshake(ResumedStream::new(self.dial().await?, false)).await
            }
            UpstreamConnectionPool::Http2(pool) => {
                pool.open(now, self.dial()).await.map(RequestSender::Http2)
            }
        }
    }

    pub(super) async fn dial(&self) -> io::Result<TcpStream> {
        let stream = TcpStream::connect(self.address).await?;
        stream.set_nodelay(true)?;
        Ok(stream)
    }
}

/// Hands an HTTP/1.1 connection to hyper.
pub(super) async fn handshake(connection: ResumedStream) -> io::Result<RequestSender> {
    let connection = Http1Connection::open(connection)
        .await
        .map_err(io::Error::other)?;
    Ok(RequestSender::Http1(Box::new(connection)))
}
