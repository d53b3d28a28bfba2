//! Reads traffic from the HTTP API of Prometheus.

mod cluster_filter;
mod endpoint;
mod metric_queries;

pub use cluster_filter::{ClusterError, ClusterSelector, InvalidCluster};
pub use endpoint::{Endpoint, InvalidEndpoint};
pub use metric_queries::{MetricQueries, MetricReadings};

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use hyper::StatusCode;
use serde::Deserialize;

use longhaul_core::sanitize::{excerpt, short};

use self::cluster_filter::ClusterFilter;
use super::promql::{MetricSourceQueries, QueryScope, Sample, WorkloadNameMap};
use super::{TrafficError, TrafficGraph};
use crate::api::{ApiClient, ApiError, SERVICES};
use crate::credentials::{Credentials, CredentialsError};
use crate::curl_client;
use crate::http_client::{self, HttpError, HttpsClient};
use crate::time::DurationWithUnit;

/// Time limit of one query.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A query that failed.
#[derive(Debug, thiserror::Error)]
pub enum QueryError {
    #[error(
        "{0}; check the host name, and add the server's CA certificate as `ca.crt` to \
         {CREDENTIALS}"
    )]
    Untrusted(String),
    /// The directory is not named, since a user may have passed the token in its place.
    #[error("--prometheus-credentials: {0}")]
    Credentials(#[from] CredentialsError),
    #[error(
        "the credentials include certificates, but the address does not use TLS; use https://HOST"
    )]
    NoTls,
    #[error(
        "credentials and headers cannot be sent through the API server; use a direct URL, such as \
         one from `kubectl port-forward`"
    )]
    Proxied,
    #[error("{}", explain(*status, message))]
    Status { status: u16, message: String },
    #[error("the response is not from a Prometheus query API: `{0}`")]
    NotAnAnswer(String),
    /// The server rejected the query. Holds its error message.
    #[error("{0}")]
    Refused(String),
    #[error("the sample value `{0}` is not a number")]
    NotANumber(String),
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error(transparent)]
    Api(#[from] ApiError),
}

const CREDENTIALS: &str = "--prometheus-credentials (for the rescheduler, --prometheus-secret)";

fn explain(status: u16, message: &str) -> String {
    let advice = match status {
        300..=399 => &format!(
            "redirects are not followed, so use the final address, or log in with {CREDENTIALS}"
        ),
        401 => &format!("pass a valid token, password or tenant header with {CREDENTIALS}"),
        403 => &format!(
            "pass an account and a tenant with permission to run queries, using {CREDENTIALS}"
        ),
        404 | 405 => {
            "the address must end with the path prefix that precedes /api/v1, such as /prometheus \
             for Mimir"
        }
        429 | 500.. => "try again later, or with a shorter window",
        _ => "check the queries, and whether the server expects https://",
    };
    let code = StatusCode::from_u16(status).ok();
    let reason = code
        .and_then(|code| code.canonical_reason())
        .unwrap_or("status");
    if message.is_empty() {
        format!("HTTP {status} {reason}; {advice}")
    } else {
        format!("HTTP {status} {reason} ({message}); {advice}")
    }
}

/// The status and the body of an HTTP response.
#[derive(Debug)]
struct HttpReply {
    status: u16,
    body: Vec<u8>,
}

impl From<http_client::Response> for HttpReply {
    fn from(response: http_client::Response) -> Self {
        Self {
            status: response.status,
            body: response.body.into(),
        }
    }
}

fn percent_encoded(text: &str) -> String {
    text.bytes().fold(String::new(), |mut encoded, byte| {
        if byte.is_ascii_alphanumeric() || byte == b'_' {
            encoded.push(byte.into());
        } else {
            // Writing to a string cannot fail.
            let _ = write!(encoded, "%{byte:02X}");
        }
        encoded
    })
}

#[derive(Debug, Deserialize)]
struct QueryResponse {
    status: String,
    data: Option<QueryData>,
    error: Option<String>,
    #[serde(default)]
    warnings: Vec<String>,
    /// True if `VictoriaMetrics` could not reach one of its storage nodes.
    #[serde(default, rename = "isPartial")]
    is_partial: bool,
}

#[derive(Debug, Deserialize)]
struct QueryData {
    result: Vec<VectorElement>,
}

#[derive(Debug, Deserialize)]
struct VectorElement {
    metric: BTreeMap<String, String>,
    value: (f64, String),
}

/// Parses the answer to an instant query, and collects its warnings.
fn samples(
    reply: &HttpReply,
    credentials: &Credentials,
    warnings: &mut Vec<String>,
) -> Result<Vec<Sample>, QueryError> {
    let answer = longhaul_core::json::from_slice::<QueryResponse>(&reply.body).ok();
    let body = String::from_utf8_lossy(&reply.body);
    if !(200..300).contains(&reply.status) {
        let message = match answer.and_then(|answer| answer.error) {
            Some(error) => short(&credentials.redact(&error), 300),
            None => excerpt(&credentials.redact(body.trim())),
        };
        return Err(QueryError::Status {
            status: reply.status,
            message,
        });
    }
    let Some(answer) = answer else {
        return Err(QueryError::NotAnAnswer(excerpt(
            &credentials.redact(body.trim()),
        )));
    };
    let Some(data) = answer.data.filter(|_| answer.status == "success") else {
        let message = credentials.redact(&answer.error.unwrap_or(answer.status));
        return Err(QueryError::Refused(short(&message, 300)));
    };

    // Prometheus 2 also lists its hints about a query here, although the answer is complete.
    let problems = answer
        .warnings
        .iter()
        .filter(|text| !text.starts_with("PromQL info:"));
    warnings.extend(problems.map(|text| credentials.redact(text)));
    if answer.is_partial {
        warnings.push("the response is partial, as some of the storage did not answer".to_owned());
    }
    data.result
        .into_iter()
        .map(|VectorElement { metric, value }| {
            let value = value
                .1
                .parse()
                .map_err(|_| QueryError::NotANumber(excerpt(&value.1)))?;
            Ok(Sample {
                labels: metric,
                value,
            })
        })
        .collect()
}

/// A Prometheus server, and the metric sources to look for in it.
#[derive(Debug, Clone)]
pub struct PrometheusClient {
    pub endpoint: Endpoint,
    pub sources: Vec<MetricSourceQueries>,
    pub names: WorkloadNameMap,
    /// Directory of the [`Credentials`]. Each observation reads it, so that they can rotate.
    pub credentials: Option<PathBuf>,
    pub cluster: Option<ClusterSelector>,
    /// Fetches a URL that has TLS or a password.
    pub https: HttpsClient,
}

impl PrometheusClient {
    pub fn new(endpoint: Endpoint, sources: Vec<MetricSourceQueries>) -> Self {
        Self {
            endpoint,
            sources,
            names: WorkloadNameMap::default(),
            credentials: None,
            cluster: None,
            https: curl_client::get,
        }
    }

    fn read_credentials(&self) -> Result<Credentials, QueryError> {
        let Some(directory) = &self.credentials else {
            return Ok(Credentials::default());
        };
        if matches!(self.endpoint, Endpoint::Service { .. }) {
            return Err(QueryError::Proxied);
        }
        let credentials = Credentials::read(directory)?;
        if credentials.has_certificates() && !self.endpoint.has_tls() {
            return Err(QueryError::NoTls);
        }
        Ok(credentials)
    }

    fn send(
        &self,
        api: &dyn ApiClient,
        credentials: &Credentials,
        query: &str,
    ) -> Result<HttpReply, QueryError> {
        let target = format!("/api/v1/query?query={}", percent_encoded(query));
        match &self.endpoint {
            Endpoint::Url(url) => {
                match http_client::get(&format!("{url}{target}"), credentials, TIMEOUT, self.https)
                {
                    Err(HttpError::Untrusted(cause)) => Err(QueryError::Untrusted(cause)),
                    response => Ok(response?.into()),
                }
            }
            Endpoint::Service {
                namespace,
                name,
                port,
                path,
            } => {
                let services = SERVICES.path(Some(namespace));
                let body = api.get(&format!("{services}/{name}:{port}/proxy{path}{target}"))?;
                Ok(HttpReply { status: 200, body })
            }
        }
    }

    fn error(&self, cause: QueryError) -> TrafficError {
        TrafficError::Prometheus {
            address: self.endpoint.to_string(),
            cause,
        }
    }

    /// Returns the traffic from the first metric source that has time series for the namespace.
    pub fn observe(
        &self,
        api: &dyn ApiClient,
        namespace: &str,
        window: Duration,
    ) -> Result<TrafficGraph, TrafficError> {
        let scope = QueryScope {
            namespace,
            window,
            names: &self.names,
        };
        let credentials = self.read_credentials().map_err(|cause| self.error(cause))?;
        let mut clusters = ClusterFilter::new(self.cluster.as_ref());
        for source in &self.sources {
            let mut source = source.clone();
            source.cluster_labels = clusters.labels();
            let mut warnings = Vec::new();
            let found = source.evaluate(scope, |query| {
                let mut samples = self
                    .send(api, &credentials, query)
                    .and_then(|reply| samples(&reply, &credentials, &mut warnings))
                    .map_err(|cause| self.error(cause))?;
                samples.retain(|sample| clusters.accepts(&sample.labels));
                Ok(samples)
            })?;
            if let Some(mut traffic) = found {
                traffic.notes.extend(clusters.check_accepted()?);
                // Thanos and remote reads report partial results as warnings.
                if let Some(warning) = warnings.first() {
                    traffic.mark_incomplete(format!("Prometheus warns: {}", short(warning, 300)));
                }
                traffic.remove_probes(0);
                return Ok(traffic);
            }
        }
        if let Some(error) = clusters.mismatch() {
            return Err(error.into());
        }
        let names: Vec<&str> = self
            .sources
            .iter()
            .map(|source| source.name.as_str())
            .collect();
        Err(TrafficError::NoSeries {
            sources: names.join(", "),
            namespace: namespace.to_owned(),
            window: DurationWithUnit(window).to_string(),
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;

    #[test]
    fn hints_about_a_query_are_not_warnings() {
        let answer = json!({
            "status": "success",
            "data": {"resultType": "vector", "result": []},
            "warnings": ["PromQL info: metric might not be a counter", "a store is down"],
        });
        let reply = HttpReply {
            status: 200,
            body: answer.to_string().into_bytes(),
        };

        let mut warnings = Vec::new();
        samples(&reply, &Credentials::default(), &mut warnings).unwrap();
        assert_eq!(warnings, ["a store is down"]);
    }
}
