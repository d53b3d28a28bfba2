//! A small HTTP server.

use std::convert::Infallible;
use std::future::Future;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::time::timeout;

/// Limits on how long a client can hold a connection without starting a request.
#[derive(Debug, Clone, Copy)]
struct Timeouts {
    first_request: Duration,
    /// Counted from the start of the last request, so that it also ends a stalled body or response.
    next_request: Duration,
}

const TIMEOUTS: Timeouts = Timeouts {
    first_request: Duration::from_secs(10),
    // Kubernetes reuses idle connections for 90 s. Closing one earlier could lose a webhook call.
    next_request: Duration::from_secs(100),
};

/// Returns the wildcard address: dual-stack `::`, or `0.0.0.0` if the kernel lacks IPv6.
pub(super) fn any_address() -> IpAddr {
    match std::net::TcpListener::bind((Ipv6Addr::UNSPECIFIED, 0)) {
        Ok(_) => Ipv6Addr::UNSPECIFIED.into(),
        Err(_) => Ipv4Addr::UNSPECIFIED.into(),
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct TextResponse {
    pub(super) status: StatusCode,
    pub(super) media_type: &'static str,
    pub(super) text: String,
}

impl TextResponse {
    pub(super) fn json(text: String) -> Self {
        Self {
            status: StatusCode::OK,
            media_type: "application/json",
            text,
        }
    }

    /// Builds a one-line plain-text response.
    pub(super) fn line(status: StatusCode, line: impl Into<String>) -> Self {
        Self {
            status,
            media_type: "text/plain; charset=utf-8",
            text: line.into() + "\n",
        }
    }
}

pub(super) async fn serve<F, A>(listener: TcpListener, answer: F)
where
    F: Fn(Request<Incoming>) -> A + Clone + Send + 'static,
    A: Future<Output = TextResponse> + Send + 'static,
{
    loop {
        tokio::spawn(serve_connection(accept(&listener).await, answer.clone()));
    }
}

/// Waits for the next connection. Errors are logged.
pub(super) async fn accept(listener: &TcpListener) -> TcpStream {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => return stream,
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

pub(super) async fn serve_connection<S, F, A>(stream: S, answer: F)
where
    S: AsyncRead + AsyncWrite + Unpin,
    F: Fn(Request<Incoming>) -> A,
    A: Future<Output = TextResponse>,
{
    serve_within(TIMEOUTS, stream, answer).await;
}

async fn serve_within<S, F, A>(timeouts: Timeouts, stream: S, answer: F)
where
    S: AsyncRead + AsyncWrite + Unpin,
    F: Fn(Request<Incoming>) -> A,
    A: Future<Output = TextResponse>,
{
    let requests = &Notify::new();
    let service = service_fn(move |request| {
        requests.notify_one();
        let answer = answer(request);
        async move {
            let TextResponse {
                status,
                media_type,
                text,
            } = answer.await;
            let mut response = Response::new(Full::new(Bytes::from(text)));
            *response.status_mut() = status;
            response
                .headers_mut()
                .insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
            Ok::<_, Infallible>(response)
        }
    });
    let idle = async {
        let mut limit = timeouts.first_request;
        while timeout(limit, requests.notified()).await.is_ok() {
            limit = timeouts.next_request;
        }
    };
    tokio::select! {
        biased;
        result = http1::Builder::new().serve_connection(TokioIo::new(stream), service) => {
            if let Err(error) = result {
                tracing::debug!(%error, "an HTTP connection failed");
            }
        }
        () = idle => tracing::debug!("closed an idle connection"),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    #[tokio::test]
    async fn idle_and_stalled_connections_are_closed() {
        let short = Duration::from_millis(10);
        let long = Duration::from_secs(600);
        for (request, first_request, next_request, response_bytes) in [
            ("", short, long, 0),
            ("GET / HT", short, long, 0),
            ("GET / HTTP/1.1\r\n\r\n", long, short, 1),
            ("GET / HTTP/1.1\r\n\r\n", long, short, 10_000),
        ] {
            let (mut client, server) = duplex(1_000);
            client.write_all(request.as_bytes()).await.unwrap();
            let timeouts = Timeouts {
                first_request,
                next_request,
            };
            let connection = serve_within(timeouts, server, |_| {
                std::future::ready(TextResponse::json("1".repeat(response_bytes)))
            });
            timeout(long / 10, connection).await.unwrap();
            let mut response = String::new();
            client.read_to_string(&mut response).await.unwrap();
            assert_eq!(response.contains("200 OK"), response_bytes > 0);
        }
    }
}
