//! The server of the agent that counts the traffic of a node's pods.

use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::Context;
use hyper::{StatusCode, Uri};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use tokio::net::TcpListener;

use longhaul_core::remedy;
use longhaul_core::units::Span;
use longhaul_rescheduler::api::parse_name;
use longhaul_rescheduler::traffic::sockets::{PORT, TrafficAgent};

use super::http_server::{TextResponse, any_address, serve};

/// The directory in which containerd and CRI-O bind-mount the network namespaces of pods.
const NAMESPACES: &str = "/run/netns";

pub(super) async fn run() -> anyhow::Result<()> {
    // Raise the open file limit, as each pod needs two descriptors.
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, hard, hard)?;
    let agent = TrafficAgent::start(Path::new(NAMESPACES)).with_context(|| {
        format!("cannot read {NAMESPACES}, which the manifest set `traffic` mounts from the node")
    })?;
    let observer = Arc::new(Mutex::new(agent));
    let listener = TcpListener::bind((any_address(), PORT))
        .await
        .map_err(remedy::listening)
        .with_context(|| format!("cannot listen on port {PORT}"))?;
    let shared = Arc::clone(&observer);
    tokio::spawn(serve(listener, move |request| {
        std::future::ready(answer(request.uri(), &shared))
    }));
    loop {
        let pause = observer
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .tick()?;
        tokio::time::sleep(pause).await;
    }
}

fn answer(uri: &Uri, agent: &Mutex<TrafficAgent>) -> TextResponse {
    let window = parameter(uri, "seconds=")
        .and_then(|seconds| seconds.parse::<u32>().ok())
        .map(|seconds| Span::from_secs(seconds.into()));
    let probed = parameter(uri, "probed=").and_then(|name| parse_name(name).ok());
    let mut agent = agent.lock().unwrap_or_else(PoisonError::into_inner);
    let report = match (uri.path(), window, probed) {
        ("/readyz", ..) => return TextResponse::line(StatusCode::OK, "ok"),
        ("/flows", Some(window), None) => agent.report(window),
        ("/slots", _, Some(namespace)) => agent.report_slots(&namespace),
        _ => {
            return TextResponse::line(
                StatusCode::NOT_FOUND,
                "not found; use /flows?seconds=N, /slots?probed=NAMESPACE or /readyz",
            );
        }
    };
    match report {
        Ok(report) => TextResponse::json(report),
        Err(error) => TextResponse::line(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()),
    }
}

fn parameter<'a>(uri: &'a Uri, prefix: &str) -> Option<&'a str> {
    uri.query()?
        .split('&')
        .find_map(|pair| pair.strip_prefix(prefix))
}
