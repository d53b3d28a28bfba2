//! Serves the kubelet's liveness (`/livez`) and readiness (`/readyz`) probes.

use std::future::Future;

use anyhow::Context;
use hyper::body::Incoming;
use hyper::{Request, StatusCode};
use tokio::net::TcpListener;

use super::http_server::{TextResponse, any_address, serve};

/// Serves probes on `port`, if given, in a background task. The task shares the caller's thread, so
/// a hung program fails its probes.
pub(super) async fn answer_probes<R, F>(port: Option<u16>, is_ready: R) -> anyhow::Result<()>
where
    R: Fn() -> F + Clone + Send + 'static,
    F: Future<Output = bool> + Send + 'static,
{
    let Some(port) = port else { return Ok(()) };
    let address = (any_address(), port);
    let listener = TcpListener::bind(address)
        .await
        .with_context(|| format!("cannot listen for health probes on port {port}"))?;
    tokio::spawn(serve(listener, move |request: Request<Incoming>| {
        let is_ready = is_ready.clone();
        async move {
            match request.uri().path() {
                "/livez" => TextResponse::line(StatusCode::OK, "ok"),
                "/readyz" if is_ready().await => TextResponse::line(StatusCode::OK, "ok"),
                "/readyz" => TextResponse::line(
                    StatusCode::SERVICE_UNAVAILABLE,
                    "not ready: starting or shutting down",
                ),
                _ => TextResponse::line(
                    StatusCode::NOT_FOUND,
                    "not found; the endpoints are /livez and /readyz",
                ),
            }
        }
    }));
    Ok(())
}
