//! The admin socket, which serves metrics and the proxy's state to local clients only.

use std::convert::Infallible;
use std::io;
use std::os::unix::fs::FileTypeExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, UnixListener};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::balanced_service::InstanceStatus;
use super::config::AdminAddress;
use super::shared_state::ProxyState;

/// Time limit for an admin connection, covering both the request and the response.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum number of concurrent clients.
const MAX_CLIENTS: usize = 16;

/// A listening admin socket.
pub(super) enum AdminSocket {
    Tcp(TcpListener),
    Unix(UnixListener),
}

/// Opens the admin socket. Also returns its address, formatted for display.
pub(super) fn open(admin: &AdminAddress) -> io::Result<(AdminSocket, String)> {
    match admin {
        AdminAddress::Tcp(address) => {
            let listener = TcpListener::from_std(crate::serving::bind(*address)?)?;
            let address = listener.local_addr()?.to_string();
            Ok((AdminSocket::Tcp(listener), address))
        }
        AdminAddress::Unix(path) => {
            remove_stale(path)?;
            let listener = UnixListener::bind(path)?;
            Ok((AdminSocket::Unix(listener), admin.to_string()))
        }
    }
}

/// Removes a stale socket file that has no listener. Any other file is kept, so that binding fails.
fn remove_stale(path: &Path) -> io::Result<()> {
    let is_socket =
        std::fs::symlink_metadata(path).is_ok_and(|found| found.file_type().is_socket());
    if is_socket
        && std::os::unix::net::UnixStream::connect(path)
            .is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
    {
        std::fs::remove_file(path)?;
    }
    Ok(())
}

pub(super) async fn serve(socket: AdminSocket, proxy: Arc<ProxyState>) {
    let permits = Arc::new(Semaphore::new(MAX_CLIENTS));
    loop {
        let Ok(permit) = Arc::clone(&permits).acquire_owned().await else {
            return;
        };
        let proxy = Arc::clone(&proxy);
        let accepted = match &socket {
            AdminSocket::Tcp(listener) => listener
                .accept()
                .await
                .map(|(stream, _)| tokio::spawn(connection(stream, proxy, permit))),
            AdminSocket::Unix(listener) => listener
                .accept()
                .await
                .map(|(stream, _)| tokio::spawn(connection(stream, proxy, permit))),
        };
        if accepted.is_err() {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

async fn connection(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    proxy: Arc<ProxyState>,
    _permit: OwnedSemaphorePermit,
) {
    let service = service_fn(move |request: Request<Incoming>| {
        let response = answer(&request, &proxy);
        async move { Ok::<_, Infallible>(response) }
    });
    let mut builder = http1::Builder::new();
    builder
        .timer(TokioTimer::new())
        .header_read_timeout(TIMEOUT)
        .keep_alive(false);
    // Clients that disconnect are dropped.
    let served = builder.serve_connection(TokioIo::new(stream), service);
    let _ = tokio::time::timeout(TIMEOUT, served).await;
}

fn answer<B>(request: &Request<B>, proxy: &ProxyState) -> Response<Full<Bytes>> {
    let (status, content_type, text) = match (request.method(), request.uri().path()) {
        (&Method::GET, "/metrics") => {
            for service in proxy.routes().services.values() {
                service.tidy(proxy.clock.now(), &proxy.metrics);
            }
            let content_type = "application/openmetrics-text; version=1.0.0; charset=utf-8";
            (StatusCode::OK, content_type, proxy.metrics.registry.text())
        }
        (&Method::GET, "/healthz") => (StatusCode::OK, "text/plain", "ok\n".to_owned()),
        (&Method::GET, "/instances") => json_response(&instances(proxy)),
        (&Method::GET, "/traffic") => json_response(&json!(proxy.metrics.traffic.rows())),
        _ => {
            let paths =
                "not found; the endpoints are /metrics, /healthz, /instances and /traffic\n";
            (StatusCode::NOT_FOUND, "text/plain", paths.to_owned())
        }
    };
    let mut response = Response::new(Full::new(text.into()));
    *response.status_mut() = status;
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

fn json_response(value: &Value) -> (StatusCode, &'static str, String) {
    (StatusCode::OK, "application/json", format!("{value}\n"))
}

/// Lists the instances of each service with their weights and requests in flight.
fn instances(proxy: &ProxyState) -> Value {
    let routes = proxy.routes();
    routes
        .services
        .values()
        .map(|service| {
            let (generation, statuses) = service.statuses();
            let mut entry = json!({
                "service": service.config.name,
                "policy": service.config.decider.name(),
                "generation": generation,
                "instances": statuses.iter().map(instance).collect::<Value>(),
            });
            if let Some(queries) = service.questions() {
                entry["questions"] = json!({
                    "asked": queries.asked,
                    "late": queries.late,
                    "failure": queries.failure,
                });
                if let Some(conversation) = queries.conversation {
                    entry["questions"]["conversation"] = conversation.into();
                }
            }
            entry
        })
        .collect()
}

fn instance(status: &InstanceStatus) -> Value {
    let upstream = &status.upstream;
    json!({
        "name": upstream.name,
        "address": upstream.address,
        "probe": upstream.probe,
        "weight": status.weight,
        "rtt_ms": upstream.metrics.rtt.get() * 1e3,
        "inFlight": upstream.in_flight(),
        "retired": status.is_retired,
    })
}
