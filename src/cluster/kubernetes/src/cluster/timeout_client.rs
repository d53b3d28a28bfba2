//! An API server client whose requests time out.
//!
//! By default the `kube` crate waits for a response indefinitely, even for the initial list of a
//! watch, which has no idle timeout.

use std::io;
use std::time::Duration;

use http_body_util::BodyExt;
use hyper::{Request, Response};
use kube::api::{DynamicObject, Patch, PatchParams};
use kube::client::Body;
use kube::{Api, Client, Config, Error};
use serde_json::Value;

/// Timeout for a complete response, including kube's retries. For a watch it covers only the
/// response head.
pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Timeout for writing the status of a `NodeDelays` or `PodDelays` object.
const STATUS_TIMEOUT: Duration = Duration::from_secs(10);

/// Connection errors that prove that the peer is reachable.
const PEER_ERRORS: [io::ErrorKind; 6] = [
    io::ErrorKind::BrokenPipe,
    io::ErrorKind::ConnectionAborted,
    io::ErrorKind::ConnectionRefused,
    io::ErrorKind::ConnectionReset,
    io::ErrorKind::InvalidData,
    io::ErrorKind::UnexpectedEof,
];

/// The API server did not respond in time.
#[derive(Debug, thiserror::Error)]
#[error("the API server did not respond within {} s", .0.as_secs())]
pub(super) struct ResponseTimeout(Duration);

/// How to handle responses of a busy server, such as 429 Too Many Requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ThrottlingPolicy {
    /// Let the `kube` client retry the request with backoff.
    Retry,
    /// Return the error response to the caller without retrying.
    Return,
}

/// Creates a client for the cluster that this process runs in, or for kubectl's current context.
pub(super) async fn client(throttling: ThrottlingPolicy) -> Result<Client, Error> {
    let mut config = Config::infer().await.map_err(Error::InferConfig)?;
    config.default_retry = throttling == ThrottlingPolicy::Retry;
    let unbounded = Client::try_from(config)?;
    let namespace = unbounded.default_namespace().to_owned();
    let bounded = tower::service_fn(move |request| send_with_timeout(unbounded.clone(), request));
    Ok(Client::new(bounded, namespace))
}

async fn send_with_timeout(
    client: Client,
    request: Request<Body>,
) -> Result<Response<Body>, Error> {
    let is_watch = request
        .uri()
        .query()
        .is_some_and(|query| query.split('&').any(|part| part == "watch=true"));
    let whole = async {
        let response = client.send(request).await?;
        if is_watch {
            return Ok(response);
        }
        let (head, body) = response.into_parts();
        let body = body.collect().await?.to_bytes();
        Ok(Response::from_parts(head, Body::from(body)))
    };
    let answered = tokio::time::timeout(RESPONSE_TIMEOUT, whole).await;
    answered.unwrap_or_else(|_| Err(Error::Service(Box::new(ResponseTimeout(RESPONSE_TIMEOUT)))))
}

/// How to handle a status write that the server rejects with 409 Conflict.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ConflictPolicy {
    Log,
    /// Ignore the conflict. Use this for objects that several agents write, where conflicts are
    /// normal.
    Ignore,
}

/// Applies a merge patch to an object's status. Returns `true` if it succeeded; failures are
/// logged.
pub(super) async fn patch_status(
    api: &Api<DynamicObject>,
    name: &str,
    patch: Value,
    conflicts: ConflictPolicy,
) -> bool {
    let patch = Patch::Merge(patch);
    let parameters = PatchParams::default();
    match tokio::time::timeout(STATUS_TIMEOUT, api.patch_status(name, &parameters, &patch)).await {
        Ok(Ok(_)) => return true,
        Ok(Err(Error::Api(status)))
            if status.code == 409 && conflicts == ConflictPolicy::Ignore => {}
        Ok(Err(error)) => tracing::warn!(%error, "cannot update the object's status"),
        Err(_) => {
            tracing::warn!("cannot update the object's status: the API server did not respond");
        }
    }
    false
}

/// Returns `true` if `error` proves that the API server is reachable, because it refused the
/// connection or the request.
pub(super) fn is_answer(error: &Error) -> bool {
    if matches!(
        error,
        Error::Api(_) | Error::SerdeError(_) | Error::FromUtf8(_)
    ) {
        return true;
    }
    std::iter::successors(Some(error as &dyn std::error::Error), |error| {
        error.source()
    })
    .any(|cause| {
        let connection = cause.downcast_ref::<io::Error>();
        let protocol = cause.downcast_ref::<hyper::Error>();
        connection.is_some_and(|error| PEER_ERRORS.contains(&error.kind()))
            || protocol.is_some_and(|error| error.is_incomplete_message() || error.is_parse())
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    /// Sends a request to a server on loopback and returns its error.
    async fn refusal(port: u16) -> Error {
        let address = format!("http://127.0.0.1:{port}").parse().unwrap();
        let mut config = Config::new(address);
        config.default_retry = false;
        let client = Client::try_from(config).unwrap();
        client.apiserver_version().await.unwrap_err()
    }

    #[tokio::test]
    async fn refused_connection_or_request_proves_server_reachable() {
        let closed = std::net::TcpListener::bind("127.0.0.1:0")
            .unwrap()
            .local_addr()
            .unwrap()
            .port();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let busy = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.read_buf(&mut Vec::with_capacity(1)).await.unwrap();
            let answer =
                b"HTTP/1.1 429 Too Many Requests\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
            stream.write_all(answer).await.unwrap();
            drop(listener.accept().await.unwrap());
        };
        let errors = async {
            [
                refusal(closed).await,
                refusal(port).await,
                refusal(port).await,
            ]
        };
        for error in tokio::join!(errors, busy).0 {
            assert!(is_answer(&error), "{error:?}");
        }
        let silence = Error::Service(Box::new(io::Error::from(io::ErrorKind::TimedOut)));
        assert!(
            !is_answer(&silence)
                && !is_answer(&Error::Service(Box::new(ResponseTimeout(RESPONSE_TIMEOUT))))
        );
    }
}
