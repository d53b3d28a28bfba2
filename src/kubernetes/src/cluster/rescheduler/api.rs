//! A blocking API server client for threads outside the async runtime.

use hyper::header::CONTENT_TYPE;
use hyper::{Method, Request};
use kube::Client;
use serde_json::Value;
use tokio::runtime::Handle;

use longhaul_rescheduler::api::{Address, Api, ApiError, Patch};

const JSON: &str = "application/json";

pub(super) struct BlockingClient {
    pub(super) client: Client,
    pub(super) runtime: Handle,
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
            .body(body.map(Value::to_string).unwrap_or_default().into_bytes())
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

impl Api for BlockingClient {
    fn get(&self, path: &str) -> Result<Vec<u8>, ApiError> {
        self.send(Method::GET, path, JSON, None)
    }

    fn create(&self, path: &str, object: &Value) -> Result<Vec<u8>, ApiError> {
        self.send(Method::POST, path, JSON, Some(object))
    }

    fn patch(&self, object: Address<'_>, patch: Patch, body: &Value) -> Result<(), ApiError> {
        let (suffix, media_type) = match patch {
            Patch::Strategic => ("", "application/strategic-merge-patch+json"),
            Patch::Status => ("/status", "application/json-patch+json"),
            Patch::StatusDryRun => ("/status?dryRun=All", "application/json-patch+json"),
        };
        let target = object.path() + suffix;
        self.send(Method::PATCH, &target, media_type, Some(body))
            .map(drop)
    }

    fn delete(&self, path: &str) -> Result<(), ApiError> {
        self.send(Method::DELETE, path, JSON, None).map(drop)
    }
}
