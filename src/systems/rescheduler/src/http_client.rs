//! A blocking HTTP/1.1 client for single requests. The caller supplies TLS.
//!
//! Probes need the time of each handshake and a Unix socket, and the controller needs its own check
//! of certificates. So this module opens the connection, and hyper does the rest.

use std::path::Path;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::{BodyExt, Empty, Limited};
use hyper::client::conn::http1;
use hyper::header::{CONNECTION, HOST, HeaderMap, LOCATION, USER_AGENT};
use hyper::{Request, Uri};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};

use crate::credentials::Credentials;

pub(crate) const MAX_BODY_BYTES: usize = 64 << 20;

/// A function that fetches a URL with TLS or a password within a timeout.
pub type HttpsClient = fn(&str, &Credentials, Duration) -> Result<Response, HttpError>;

#[derive(Debug, Clone)]
pub struct Response {
    pub status: u16,
    pub body: Bytes,
    /// The target of a redirect.
    pub location: Option<String>,
    /// Duration of the TCP handshake, which is one round trip.
    pub connect_time: Duration,
    /// Time from the end of all handshakes to the end of the response.
    pub exchange_time: Duration,
}

#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    #[error("expected a URL such as http://HOST:9090")]
    Url,
    #[error("no answer within {} s", .0.as_secs())]
    Timeout(Duration),
    #[error("cannot connect: {0}")]
    Connect(String),
    /// The server's certificate was rejected.
    #[error("{0}")]
    Untrusted(String),
    #[error("cannot run curl, which is needed for HTTPS and passwords: {0}")]
    NoCurl(std::io::Error),
    /// The HTTPS client failed. Holds its message.
    #[error("{0}")]
    Transport(String),
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error(transparent)]
    Protocol(#[from] hyper::Error),
    #[error("cannot read the response: {0}")]
    Body(String),
}

/// Sends a GET request over a new connection. Redirects are not followed.
pub(crate) fn get(
    url: &str,
    credentials: &Credentials,
    timeout: Duration,
    https: HttpsClient,
) -> Result<Response, HttpError> {
    let uri: Uri = url.parse().map_err(|_| HttpError::Url)?;
    let has_password = uri.authority().is_some_and(|it| it.as_str().contains('@'));
    match uri.scheme_str() {
        Some("http") if !has_password => {
            get_over(url, &credentials.headers, timeout, async |_, tcp| Ok(tcp))
        }
        Some("http" | "https") => https(url, credentials, timeout),
        _ => Err(HttpError::Url),
    }
}

/// Sends a GET request over the stream that `wrap` makes from the host's name and the connection.
pub fn get_over<S: AsyncRead + AsyncWrite + Unpin + Send + 'static>(
    url: &str,
    headers: &HeaderMap,
    timeout: Duration,
    wrap: impl AsyncFnOnce(String, TcpStream) -> std::io::Result<S>,
) -> Result<Response, HttpError> {
    send(url, headers, timeout, async |host: String, port| {
        // This timeout must expire before that of the whole request.
        let stream =
            tokio::time::timeout(timeout * 9 / 10, TcpStream::connect((host.as_str(), port)))
                .await
                .unwrap_or_else(|_| Err(std::io::ErrorKind::TimedOut.into()))
                .map_err(|error| HttpError::Connect(error.to_string()))?;
        let connected = Instant::now();
        stream.set_nodelay(true)?;
        Ok((wrap(host, stream).await?, connected))
    })
}

/// Sends a GET request to a server on a Unix socket.
pub(crate) fn get_unix(
    socket: &Path,
    path: &str,
    headers: &HeaderMap,
    timeout: Duration,
) -> Result<Response, HttpError> {
    let url = format!("http://localhost{path}");
    send(&url, headers, timeout, async |_, _| {
        Ok((UnixStream::connect(socket).await?, Instant::now()))
    })
}

/// Sends a request. `connect` returns a stream to a host and port, and the end of its handshake.
fn send<S: AsyncRead + AsyncWrite + Unpin + Send + 'static>(
    url: &str,
    headers: &HeaderMap,
    timeout: Duration,
    connect: impl AsyncFnOnce(String, u16) -> Result<(S, Instant), HttpError>,
) -> Result<Response, HttpError> {
    let uri: Uri = url.parse().map_err(|_| HttpError::Url)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let response = runtime
        .block_on(async { tokio::time::timeout(timeout, exchange(&uri, headers, connect)).await });
    // A name look-up may still be running.
    runtime.shutdown_background();
    response.map_err(|_| HttpError::Timeout(timeout))?
}

async fn exchange<S: AsyncRead + AsyncWrite + Unpin + Send + 'static>(
    uri: &Uri,
    headers: &HeaderMap,
    connect: impl AsyncFnOnce(String, u16) -> Result<(S, Instant), HttpError>,
) -> Result<Response, HttpError> {
    let authority = uri.authority().ok_or(HttpError::Url)?;
    let default_port = if uri.scheme_str() == Some("https") {
        443
    } else {
        80
    };
    let mut request = Request::get(uri.path_and_query().map_or("/", |path| path.as_str()))
        .header(HOST, authority.as_str())
        .header(USER_AGENT, "longhaul")
        .header(CONNECTION, "close")
        .body(Empty::<Bytes>::new())
        .map_err(|_| HttpError::Url)?;
    request.headers_mut().extend(headers.clone());
    let host = authority.host().trim_matches(['[', ']']);
    let start = Instant::now();
    let port = authority.port_u16().unwrap_or(default_port);
    let (stream, connected) = connect(host.to_owned(), port).await?;
    let ready = Instant::now();
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    let (head, body) = sender.send_request(request).await?.into_parts();
    let body = Limited::new(body, MAX_BODY_BYTES)
        .collect()
        .await
        .map_err(|error| HttpError::Body(error.to_string()))?;
    Ok(Response {
        status: head.status.as_u16(),
        body: body.to_bytes(),
        connect_time: connected - start,
        exchange_time: ready.elapsed(),
        location: head
            .headers
            .get(LOCATION)
            .map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned()),
    })
}
