//! Downstream calls that a service makes, through its node's proxy, before it responds.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, try_join_all};
use http_body_util::{BodyExt, Full};
use hyper::header::HeaderValue;
use hyper::{Request, StatusCode, Uri};

use crate::workload::connection_pool::{ConnectionPool, SendError};
use crate::workload::{CALLER_HEADER, REQUEST_HEADER, SERVICE_HEADER};
use longhaul_application::{RequestKind, ServiceCall, ServiceGraph};
use longhaul_core::units::Span;

/// Maximum number of connections to the proxy, and thus of concurrent calls.
const MAX_CONNECTIONS: usize = 4_096;

/// The path of the empty requests that stand for a call's further round trips.
pub(super) const ROUND_TRIP_PATH: &str = "/longhaul/round-trip";

/// The application that a service is part of.
#[derive(Debug, Clone)]
pub struct ApplicationContext {
    /// The services and the call tree of each request kind.
    pub graph: Arc<ServiceGraph>,
    /// Address of the proxy through which other services are called.
    pub proxy: SocketAddr,
    /// Timeout for each call.
    pub timeout: Span,
}

/// Identifies a call by its request kind and its index in that kind's call tree.
#[derive(Debug, Clone, Copy)]
pub(super) struct CallId {
    pub(super) kind: usize,
    pub(super) index: usize,
}

/// A downstream call that failed or returned an error status.
#[derive(Debug, thiserror::Error)]
#[error("{service}: {cause}")]
pub(super) struct CallError {
    service: String,
    cause: CallFailure,
}

/// Error for a request whose header names no call of the application. The message is sent as the
/// response body.
#[derive(Debug, thiserror::Error)]
#[error("the application has no request `{0}`\n")]
pub(super) struct UnknownCallError(String);

#[derive(Debug, thiserror::Error)]
enum CallFailure {
    #[error("{0}")]
    Send(#[from] SendError),
    #[error("{0}")]
    Read(#[from] hyper::Error),
    #[error("responded with status {0}")]
    Status(StatusCode),
    #[error("no answer within {0}")]
    Late(Span),
}

#[derive(Debug)]
pub(super) struct DownstreamCaller {
    application: ApplicationContext,
    connections: ConnectionPool,
    /// Padding from which bodies are sliced. Its length is that of the largest request or response.
    bytes: Bytes,
    /// The number of times that each call of each kind has been made.
    turns: Vec<Vec<AtomicU64>>,
}

impl DownstreamCaller {
    pub(super) fn new(application: ApplicationContext) -> Self {
        let max_len = application
            .graph
            .requests
            .iter()
            .flat_map(|kind| &kind.calls)
            .map(|call| call.request_bytes.max(call.response_bytes))
            .max();
        let bytes = vec![b'.'; max_len.unwrap_or_default() as usize].into();
        let counters = |kind: &RequestKind| kind.calls.iter().map(|_| AtomicU64::new(0)).collect();
        Self {
            turns: application.graph.requests.iter().map(counters).collect(),
            connections: ConnectionPool::new(vec![application.proxy], false, MAX_CONNECTIONS),
            application,
            bytes,
        }
    }

    /// Returns the position in the call tree that the request's header names, or `None` if the
    /// header is absent.
    pub(super) fn identify<B>(
        &self,
        request: &Request<B>,
    ) -> Result<Option<CallId>, UnknownCallError> {
        let Some(value) = request.headers().get(REQUEST_HEADER) else {
            return Ok(None);
        };
        let text = String::from_utf8_lossy(value.as_bytes());
        let (kind, index) = self
            .application
            .graph
            .call(&text)
            .ok_or_else(|| UnknownCallError(text.to_string()))?;
        Ok(Some(CallId { kind, index }))
    }

    /// Returns the response body for a call.
    pub(super) fn response(&self, id: CallId) -> Bytes {
        let (_, call) = self.lookup(id);
        self.bytes.slice(..call.response_bytes as usize)
    }

    /// Returns the number of direct downstream calls made while handling the call `id`.
    pub(super) fn downstream_calls(&self, id: CallId) -> usize {
        let (kind, call) = self.lookup(id);
        kind.inner_calls(call).count()
    }

    /// Makes the downstream calls for the call `id`. They are grouped into steps, which run in
    /// sequence; the calls within a step run concurrently.
    pub(super) async fn call_downstream(self: &Arc<Self>, id: CallId) -> Result<(), CallError> {
        for step in &self.lookup(id).1.steps {
            self.call_all(id, step).await?;
        }
        Ok(())
    }

    /// Makes the calls `indices` for `parent` at once, and then the followers of each.
    fn call_all<'a>(
        self: &'a Arc<Self>,
        parent: CallId,
        indices: &'a [usize],
    ) -> BoxFuture<'a, Result<(), CallError>> {
        let calls = indices.iter().map(move |&index| async move {
            let id = CallId { index, ..parent };
            self.call_with_round_trips(self.lookup(parent).1.to, id)
                .await?;
            self.call_all(parent, &self.lookup(id).1.followers).await
        });
        try_join_all(calls).map(|all| all.map(drop)).boxed()
    }

    async fn call_with_round_trips(
        self: &Arc<Self>,
        caller: usize,
        id: CallId,
    ) -> Result<(), CallError> {
        let turn = self.turns[id.kind][id.index].fetch_add(1, Ordering::Relaxed);
        let count = self.lookup(id).1.round_trips.in_turn(turn);
        if count == 0 {
            let this = Arc::clone(self);
            // Nothing waits for its result.
            tokio::spawn(async move { this.call(caller, id, false).await });
            return Ok(());
        }
        for left in (0..count).rev() {
            self.call(caller, id, left > 0).await?;
        }
        Ok(())
    }

    fn lookup(&self, CallId { kind, index }: CallId) -> (&RequestKind, &ServiceCall) {
        let kind = &self.application.graph.requests[kind];
        (kind, &kind.calls[index])
    }

    async fn call(&self, caller: usize, id: CallId, is_empty: bool) -> Result<(), CallError> {
        let services = &self.application.graph.services;
        let timeout = self.application.timeout;
        let (kind, call) = self.lookup(id);
        let service = &services[call.to].name;
        let mut request = Request::new(Full::default());
        if is_empty {
            *request.uri_mut() = Uri::from_static(ROUND_TRIP_PATH);
        } else {
            *request.body_mut() = Full::new(self.bytes.slice(..call.request_bytes as usize));
        }
        for (name, text) in [
            ("host", service),
            (SERVICE_HEADER, service),
            (REQUEST_HEADER, &format!("{}/{}", kind.name, id.index)),
            (CALLER_HEADER, &services[caller].name),
        ] {
            if let Ok(value) = HeaderValue::try_from(text) {
                request.headers_mut().insert(name, value);
            }
        }
        let answered = tokio::time::timeout(timeout.as_duration(), self.send(request)).await;
        answered
            .unwrap_or(Err(CallFailure::Late(timeout)))
            .map_err(|cause| {
                let service = service.clone();
                CallError { service, cause }
            })
    }

    async fn send(&self, request: Request<Full<Bytes>>) -> Result<(), CallFailure> {
        // The semaphore is never closed.
        let Some(mut lease) = self.connections.acquire().await else {
            return Ok(());
        };
        let response = lease.send(request).await?;
        let status = response.status();
        let mut body = response.into_body();
        while let Some(frame) = body.frame().await {
            frame?;
        }
        lease.release();
        if status.is_success() {
            Ok(())
        } else {
            Err(CallFailure::Status(status))
        }
    }
}
