//! A blocking API server client for threads outside the async runtime.

use std::time::Instant;

use http_body_util::BodyExt;
use hyper::header::CONTENT_TYPE;
use hyper::{Method, Request};
use kube::Client;
use kube::client::Body;
use serde_json::Value;
use tokio::runtime::Handle;
use tokio::sync::mpsc;

use longhaul_rescheduler::api::{
    ApiClient, ApiError, ObjectAddress, PatchKind, ResponseChunks, StreamingApi,
};
use longhaul_rescheduler::cluster::ClusterCache;

const JSON: &str = "application/json";

pub(super) struct BlockingClient {
    pub(super) client: Client,
    pub(super) runtime: Handle,
    pub(super) cache: ClusterCache,
}

impl BlockingClient {
    fn send(
        &self,
        method: Method,
        path: &str,
        media_type: &str,
        body: Option<&Value>,
    ) -> Result<Vec<u8>, ApiError> {
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header(CONTENT_TYPE, media_type)
            .body(body.map_or_default(Value::to_string).into_bytes())
            .map_err(|error| ApiError::Other(format!("{path}: {error}")))?;
        match self.runtime.block_on(self.client.request_text(request)) {
            Ok(text) => Ok(text.into_bytes()),
            Err(kube::Error::Api(status)) => {
                Err(ApiError::from_status(status.code, status.message))
            }
            Err(error) => Err(ApiError::Other(error.to_string())),
        }
    }
}

impl ApiClient for BlockingClient {
    fn get(&self, path: &str) -> Result<Vec<u8>, ApiError> {
        self.send(Method::GET, path, JSON, None)
    }

    fn create(&self, path: &str, object: &Value) -> Result<Vec<u8>, ApiError> {
        self.send(Method::POST, path, JSON, Some(object))
    }

    fn patch(
        &self,
        object: ObjectAddress<'_>,
        patch: PatchKind,
        body: &Value,
    ) -> Result<(), ApiError> {
        let (suffix, media_type) = match patch {
            PatchKind::Strategic => ("", "application/strategic-merge-patch+json"),
            PatchKind::Merge => ("", "application/merge-patch+json"),
            PatchKind::Json => ("", "application/json-patch+json"),
            PatchKind::Status => ("/status", "application/json-patch+json"),
            PatchKind::StatusDryRun => ("/status?dryRun=All", "application/json-patch+json"),
        };
        let target = object.path() + suffix;
        self.send(Method::PATCH, &target, media_type, Some(body))
            .map(drop)
    }

    fn delete(&self, path: &str) -> Result<(), ApiError> {
        self.send(Method::DELETE, path, JSON, None).map(drop)
    }

    /// Requests are cheap, and the controllers of all namespaces may hold a page at once.
    fn page_size(&self) -> usize {
        100
    }

    fn cache(&self) -> Option<&ClusterCache> {
        Some(&self.cache)
    }
}

impl StreamingApi for BlockingClient {
    fn stream(&self, path: &str, deadline: Instant) -> Result<ResponseChunks, ApiError> {
        let request = Request::get(path).body(Body::empty()).map_err(other)?;
        let client = self.client.clone();
        let (sender, mut receiver) = mpsc::channel(1);
        // A task ends quietly when the runtime shuts down, whereas a timer in `block_on` panics.
        self.runtime.spawn(async move {
            let result =
                tokio::time::timeout_at(deadline.into(), forward(client, request, &sender))
                    .await
                    .unwrap_or_else(|_| Err(other("the API server has stopped answering")));
            if let Err(error) = result {
                let _ = sender.send(Err(error)).await;
            }
        });
        let accepted = receiver.blocking_recv();
        accepted.unwrap_or_else(|| Err(other("the rescheduler is shutting down")))?;
        Ok(Box::new(std::iter::from_fn(move || {
            receiver.blocking_recv()
        })))
    }
}

/// Sends an empty chunk once the server has accepted `request`, and then the body of the response.
async fn forward(
    client: Client,
    request: Request<Body>,
    chunks: &mpsc::Sender<Result<Vec<u8>, ApiError>>,
) -> Result<(), ApiError> {
    let mut response = client.send(request).await.map_err(other)?;
    let status = response.status();
    if !status.is_success() {
        return Err(ApiError::from_status(status.as_u16(), status.to_string()));
    }
    chunks.send(Ok(Vec::new())).await.map_err(other)?;
    while let Some(frame) = response.body_mut().frame().await {
        if let Ok(data) = frame.map_err(other)?.into_data() {
            chunks.send(Ok(data.into())).await.map_err(other)?;
        }
    }
    Ok(())
}

fn other(error: impl std::fmt::Display) -> ApiError {
    ApiError::Other(format!("{error}"))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::time::Duration;

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    /// Streams from a server that sends `response` and keeps the connection open.
    async fn stream(response: &str, seconds: u64) -> Result<Vec<u8>, ApiError> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let api = BlockingClient {
            client: Client::try_from(kube::Config::new(url.parse().unwrap())).unwrap(),
            runtime: Handle::current(),
            cache: ClusterCache::default(),
        };
        let response = format!("HTTP/1.1 {response}");
        tokio::spawn(async move {
            let (mut connection, _) = listener.accept().await.unwrap();
            connection.read_buf(&mut Vec::new()).await.unwrap();
            connection.write_all(response.as_bytes()).await.unwrap();
            std::future::pending::<()>().await;
        });
        let deadline = Instant::now() + Duration::from_secs(seconds);
        let chunks: Result<Vec<_>, _> =
            tokio::task::spawn_blocking(move || api.stream("/", deadline)?.collect())
                .await
                .unwrap();
        Ok(chunks?.concat())
    }

    #[tokio::test]
    async fn stream_fails_unless_the_server_completes_it() {
        let complete = stream("200 OK\r\ncontent-length: 2\r\n\r\nab", 60).await;
        assert_eq!(complete.unwrap(), b"ab");
        let silent = stream("200 OK\r\ncontent-length: 3\r\n\r\nab", 1).await;
        assert_eq!(silent, Err(other("the API server has stopped answering")));
        let refused = stream("403 Forbidden\r\ncontent-length: 0\r\n\r\n", 60).await;
        assert!(matches!(refused, Err(ApiError::Forbidden(_))));
    }
}
