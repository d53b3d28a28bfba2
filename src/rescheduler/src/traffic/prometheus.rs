//! Reads traffic from the HTTP API of Prometheus.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::io::Write as _;
use std::process::{Command, Stdio};
use std::str::FromStr;
use std::time::Duration;

use serde::Deserialize;

use longhaul_core::wording::{excerpt, short};

use super::series::{Names, Queries, Sample, Scope};
use super::{Traffic, TrafficError};
use crate::api::{Api, ApiError, SERVICES, parse_name};
use crate::http::{self, HttpError};
use crate::time::Period;

const TIMEOUT: Duration = Duration::from_secs(30);

/// The address of a Prometheus server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Endpoint {
    Url(String),
    /// A Service of the cluster, written `NAMESPACE/NAME:PORT`.
    Service {
        namespace: String,
        name: String,
        port: u16,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "write a URL such as http://localhost:9090, or a Service such as monitoring/prometheus:9090"
)]
pub struct InvalidEndpoint;

/// A query that failed.
#[derive(Debug, thiserror::Error)]
pub enum QueryError {
    #[error("HTTPS and passwords need curl, which cannot be run: {0}")]
    NoCurl(std::io::Error),
    /// `curl` failed. Holds the first line of its error output.
    #[error("{0}")]
    Curl(String),
    #[error("the answer is not that of a query API: `{0}`")]
    NotAnAnswer(String),
    /// The server rejected the query. Holds its error message.
    #[error("{0}")]
    Refused(String),
    #[error("`{0}` is no number")]
    NotANumber(String),
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error(transparent)]
    Api(#[from] ApiError),
}

impl FromStr for Endpoint {
    type Err = InvalidEndpoint;

    fn from_str(text: &str) -> Result<Self, InvalidEndpoint> {
        let is_plain = text
            .bytes()
            .all(|byte| byte.is_ascii_graphic() && !b"\"\\?#".contains(&byte));
        if is_plain && (text.starts_with("http://") || text.starts_with("https://")) {
            return Ok(Self::Url(text.trim_end_matches('/').to_owned()));
        }
        parse_service(text).ok_or(InvalidEndpoint)
    }
}

fn parse_service(text: &str) -> Option<Endpoint> {
    let (namespace, rest) = text.split_once('/')?;
    let (name, port) = rest.split_once(':')?;
    Some(Endpoint::Service {
        namespace: parse_name(namespace).ok()?,
        name: parse_name(name).ok()?,
        port: port.parse().ok()?,
    })
}

/// Formats the endpoint without its credentials.
impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Url(url) => match url.split_once("://").zip(url.rsplit_once('@')) {
                Some(((scheme, _), (_, rest))) => write!(f, "{scheme}://{rest}"),
                None => f.write_str(url),
            },
            Self::Service {
                namespace,
                name,
                port,
            } => write!(f, "{namespace}/{name}:{port}"),
        }
    }
}

impl Endpoint {
    /// Returns `true` if the endpoint is a URL with TLS or credentials, which requires `curl`.
    pub fn needs_curl(&self) -> bool {
        matches!(self, Self::Url(url) if url.starts_with("https://") || url.contains('@'))
    }

    /// Returns the endpoint as a URL that a pod in the cluster can reach.
    #[must_use]
    pub fn from_inside(self) -> Self {
        match self {
            Self::Service {
                namespace,
                name,
                port,
            } => Self::Url(format!("http://{name}.{namespace}.svc:{port}")),
            url @ Self::Url(_) => url,
        }
    }

    fn get(&self, api: &dyn Api, path: &str) -> Result<Vec<u8>, QueryError> {
        match self {
            Self::Url(url) if self.needs_curl() => curl(&format!("{url}{path}")),
            Self::Url(url) => Ok(http::get(&format!("{url}{path}"), TIMEOUT)?.body.into()),
            Self::Service {
                namespace,
                name,
                port,
            } => {
                let services = SERVICES.path(Some(namespace));
                Ok(api.get(&format!("{services}/{name}:{port}/proxy{path}"))?)
            }
        }
    }
}

/// Fetches a URL with `curl`. The URL is passed on standard input, because it may contain a
/// password.
fn curl(url: &str) -> Result<Vec<u8>, QueryError> {
    let mut child = Command::new("curl")
        .args([
            "--silent",
            "--show-error",
            "--globoff",
            "--netrc-optional",
            "--config",
            "-",
        ])
        .args(["--max-time", &TIMEOUT.as_secs().to_string()])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(QueryError::NoCurl)?;
    if let Some(mut input) = child.stdin.take() {
        // If the write fails, curl has exited, and its error output gives the reason.
        let _ = writeln!(input, "url = \"{url}\"");
    }
    let output = child.wait_with_output().map_err(QueryError::NoCurl)?;
    if output.status.success() {
        Ok(output.stdout)
    } else {
        let errors = String::from_utf8_lossy(&output.stderr);
        let first = errors.lines().next().unwrap_or("curl failed");
        Err(QueryError::Curl(first.to_owned()))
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
struct Answer {
    status: String,
    data: Option<Data>,
    error: Option<String>,
    #[serde(default)]
    warnings: Vec<String>,
}

#[derive(Debug, Deserialize)]
struct Data {
    result: Vec<Element>,
}

#[derive(Debug, Deserialize)]
struct Element {
    metric: BTreeMap<String, String>,
    value: (f64, String),
}

/// Parses the answer to an instant query, and collects its warnings.
fn samples(body: &[u8], warnings: &mut Vec<String>) -> Result<Vec<Sample>, QueryError> {
    let answer: Answer = serde_json::from_slice(body).map_err(|_| {
        let body = String::from_utf8_lossy(body);
        QueryError::NotAnAnswer(excerpt(body.trim()))
    })?;
    let Some(data) = answer.data.filter(|_| answer.status == "success") else {
        let message = answer.error.unwrap_or(answer.status);
        return Err(QueryError::Refused(short(&message, 300)));
    };
    warnings.extend(answer.warnings);
    data.result
        .into_iter()
        .map(|Element { metric, value }| {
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
pub struct Prometheus {
    pub endpoint: Endpoint,
    pub sources: Vec<Queries>,
    pub names: Names,
}

impl Prometheus {
    /// Returns the traffic from the first metric source that has time series for the namespace.
    pub fn observe(
        &self,
        api: &dyn Api,
        namespace: &str,
        window: Duration,
    ) -> Result<Traffic, TrafficError> {
        let scope = Scope {
            namespace,
            window,
            names: &self.names,
        };
        for source in &self.sources {
            let mut warnings = Vec::new();
            let found = source.evaluate(scope, |query| {
                let path = format!("/api/v1/query?query={}", percent_encoded(query));
                self.endpoint
                    .get(api, &path)
                    .and_then(|body| samples(&body, &mut warnings))
                    .map_err(|cause| TrafficError::Prometheus {
                        address: self.endpoint.to_string(),
                        cause,
                    })
            })?;
            if let Some(mut traffic) = found {
                // Thanos and remote reads report partial results as warnings.
                if let Some(warning) = warnings.first() {
                    traffic.is_incomplete = true;
                    traffic
                        .notes
                        .push(format!("Prometheus warns: {}", short(warning, 300)));
                }
                return Ok(traffic);
            }
        }
        let names: Vec<&str> = self
            .sources
            .iter()
            .map(|source| source.name.as_str())
            .collect();
        Err(TrafficError::NoSeries {
            sources: names.join(", "),
            namespace: namespace.to_owned(),
            window: Period(window).to_string(),
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn messages_omit_credentials() {
        let endpoint: Endpoint = "https://user:secret@prometheus.example/x/".parse().unwrap();
        assert_eq!(endpoint.to_string(), "https://prometheus.example/x");
        assert!(endpoint.needs_curl());
    }

    #[test]
    fn rejects_malformed_endpoints() {
        for text in [
            "prometheus:9090",
            "a/b",
            "a/../b:1",
            "http://a\"b",
            "http://a?b",
            "ftp://a",
        ] {
            assert!(text.parse::<Endpoint>().is_err(), "{text}");
        }
    }
}
