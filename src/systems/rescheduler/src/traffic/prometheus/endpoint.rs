//! The address of a Prometheus server.

use std::fmt;
use std::str::FromStr;

use crate::api::parse_name;

/// The address of a query API. `Display` and `Debug` omit its credentials.
#[derive(Clone, PartialEq, Eq)]
pub enum Endpoint {
    Url(String),
    /// A Service of the cluster, written `NAMESPACE/NAME:PORT[/PATH]`.
    Service {
        namespace: String,
        name: String,
        port: u16,
        /// Prefix of the API. It is empty, or starts with a slash.
        path: String,
    },
}

/// A malformed address. The message does not repeat it, as it may contain a password.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidEndpoint {
    #[error(
        "expected a URL such as http://localhost:9090, or a Service such as \
         monitoring/prometheus:9090"
    )]
    Form,
    #[error("percent-encode spaces and special characters, such as %23 for `#` and %3F for `?`")]
    Character,
}

impl FromStr for Endpoint {
    type Err = InvalidEndpoint;

    fn from_str(text: &str) -> Result<Self, InvalidEndpoint> {
        let text = text.trim_end_matches('/');
        if !text.starts_with("http://") && !text.starts_with("https://") {
            return parse_service(text).ok_or(InvalidEndpoint::Form);
        }
        if text.contains(|c: char| !c.is_ascii_graphic() || "\"\\?#".contains(c)) {
            return Err(InvalidEndpoint::Character);
        }
        Ok(Self::Url(text.to_owned()))
    }
}

fn parse_service(text: &str) -> Option<Endpoint> {
    let (namespace, rest) = text.split_once('/')?;
    let (name, rest) = rest.split_once(':')?;
    let (port, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    if !path.split('/').skip(1).all(is_segment) {
        return None;
    }
    Some(Endpoint::Service {
        namespace: parse_name(namespace).ok()?,
        name: parse_name(name).ok()?,
        port: port.parse().ok()?,
        path: path.to_owned(),
    })
}

/// Returns `true` if a path segment cannot lead out of the API server's proxy to the Service.
fn is_segment(text: &str) -> bool {
    !matches!(text, "" | "." | "..")
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_.:".contains(c))
}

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
                path,
            } => write!(f, "{namespace}/{name}:{port}{path}"),
        }
    }
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Endpoint {
    pub fn has_tls(&self) -> bool {
        matches!(self, Self::Url(url) if url.starts_with("https://"))
    }

    pub fn has_password(&self) -> bool {
        matches!(self, Self::Url(url) if url.contains('@'))
    }

    /// Returns the endpoint as a URL that a pod in the cluster can reach.
    #[must_use]
    pub fn from_inside(self) -> Self {
        match self {
            Self::Service {
                namespace,
                name,
                port,
                path,
            } => Self::Url(format!("http://{name}.{namespace}.svc:{port}{path}")),
            url @ Self::Url(_) => url,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn rejects_malformed_endpoints() {
        let texts = "prometheus:9090 a/b a/../b:1 a/b:1/../c a/b:1/%2e%2e a/b:1/c?d http://a\"b \
                     http://a?b http:// ftp://a";
        for text in texts.split(' ') {
            assert!(text.parse::<Endpoint>().is_err(), "{text}");
        }
    }

    proptest! {
        #[test]
        fn messages_omit_passwords(noise in "[ -~]{0,8}") {
            let text = format!("https://user:secret{noise}secret@prometheus.example/x/");
            match text.parse::<Endpoint>() {
                Ok(url) => prop_assert_eq!(format!("{url:?}"), "https://prometheus.example/x"),
                Err(error) => prop_assert_eq!(error, InvalidEndpoint::Character),
            }
        }

        #[test]
        fn service_keeps_its_path(path in "(/[a-z0-9:_-]{1,8}){0,3}") {
            let text = format!("mimir/gateway:80{path}");
            let endpoint: Endpoint = text.parse().unwrap();
            prop_assert_eq!(endpoint.to_string(), text);
            let url = format!("http://gateway.mimir.svc:80{path}");
            prop_assert_eq!(endpoint.from_inside(), Endpoint::Url(url));
        }
    }
}
