//! [`UpstreamProtocol`]: the HTTP version of a service's instances, and request conversion.
//! Performs no I/O.

use std::net::SocketAddr;

use hyper::header::{COOKIE, HOST, HeaderMap, HeaderValue, TE};
use hyper::http::uri::{Authority, PathAndQuery, Scheme};
use hyper::{Request, Uri, Version};

use super::header_forwarding::prepare_for_next_hop;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum UpstreamProtocol {
    /// HTTP/1.1, with one request at a time per connection.
    #[default]
    Http1,
    /// Cleartext HTTP/2 with prior knowledge, with many requests per connection.
    H2c,
}

/// Error for a request whose host or target cannot be forwarded to an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct InvalidRequestTarget;

impl UpstreamProtocol {
    pub const ALL: [Self; 2] = [Self::Http1, Self::H2c];
    pub const fn name(self) -> &'static str {
        match self {
            Self::Http1 => "http1",
            Self::H2c => "h2c",
        }
    }

    pub fn find(name: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|protocol| protocol.name() == name)
    }

    /// Rewrites a client's request, of any HTTP version, for an instance. `local` is the address
    /// that the client connected to.
    pub(super) fn prepare<B>(
        self,
        request: &mut Request<B>,
        local: SocketAddr,
    ) -> Result<(), InvalidRequestTarget> {
        // HTTP/2 requests, and requests to a forward proxy, have the host in the target.
        let host = match request.uri().authority() {
            Some(authority) => Some(authority.as_str().to_owned()),
            // HTTP/1.0 may omit the host but HTTP/1.1 may not (RFC 9112, section 3.2), so use the
            // address that the client connected to.
            None if !request.headers().contains_key(HOST) => {
                Some(SocketAddr::new(local.ip().to_canonical(), local.port()).to_string())
            }
            None => None,
        };
        if let Some(host) = host {
            request.headers_mut().insert(
                HOST,
                HeaderValue::try_from(host).map_err(|_| InvalidRequestTarget)?,
            );
        }
        let path = request
            .uri()
            .path_and_query()
            .cloned()
            .unwrap_or(PathAndQuery::from_static("/"));
        let takes_trailers = self == Self::H2c && accepts_trailers(request.headers());
        let received = request.version();
        prepare_for_next_hop(request.headers_mut(), received);
        *request.uri_mut() = Uri::from(path);
        *request.version_mut() = Version::HTTP_11;
        match self {
            Self::Http1 => join_cookies(request.headers_mut()),
            Self::H2c => {
                move_host_to_authority(request)?;
                if takes_trailers {
                    let trailers = HeaderValue::from_static("trailers");
                    request.headers_mut().insert(TE, trailers);
                }
            }
        }
        Ok(())
    }
}

/// Returns `true` if the client sent `TE: trailers`. The proxy forwards trailers between two HTTP/2
/// hops, and some instances check for this header.
fn accepts_trailers(headers: &HeaderMap) -> bool {
    headers
        .get_all(TE)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','))
        .any(|coding| coding.trim().eq_ignore_ascii_case("trailers"))
}

/// Moves `Host` into the URI's authority, as HTTP/2 requires. An empty host, which HTTP/1.1 allows,
/// is dropped.
fn move_host_to_authority<B>(request: &mut Request<B>) -> Result<(), InvalidRequestTarget> {
    let host = request.headers_mut().remove(HOST);
    let Some(host) = host.filter(|host| !host.is_empty()) else {
        return Ok(());
    };
    let authority = Authority::try_from(host.as_bytes()).map_err(|_| InvalidRequestTarget)?;
    // The authority must not contain user information (RFC 9113, section 8.3.1).
    if authority.as_str().contains('@') {
        return Err(InvalidRequestTarget);
    }
    let mut parts = std::mem::take(request.uri_mut()).into_parts();
    parts.scheme = Some(Scheme::HTTP);
    parts.authority = Some(authority);
    *request.uri_mut() = Uri::from_parts(parts).map_err(|_| InvalidRequestTarget)?;
    *request.version_mut() = Version::HTTP_2;
    Ok(())
}

/// Joins cookie headers, which HTTP/2 may split but HTTP/1.1 may not (RFC 9113, section 8.2.3).
fn join_cookies(headers: &mut HeaderMap) {
    let pieces: Vec<&[u8]> = headers
        .get_all(COOKIE)
        .iter()
        .map(HeaderValue::as_bytes)
        .collect();
    if pieces.len() < 2 {
        return;
    }
    // Joining valid header values always gives a valid one.
    if let Ok(joined) = HeaderValue::from_bytes(&pieces.join(&b"; "[..])) {
        headers.insert(COOKIE, joined);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn prepared(
        protocol: UpstreamProtocol,
        target: &str,
        lines: &[(&'static str, &'static str)],
    ) -> Result<Request<()>, InvalidRequestTarget> {
        let mut request = Request::get(target).body(()).unwrap();
        for (name, value) in lines {
            request
                .headers_mut()
                .append(*name, HeaderValue::from_static(value));
        }
        protocol
            .prepare(&mut request, "[::ffff:10.0.0.1]:80".parse().unwrap())
            .map(|()| request)
    }

    #[test]
    fn host_is_rewritten_for_each_protocol() {
        let old = prepared(
            UpstreamProtocol::Http1,
            "http://shop.example/a?b",
            &[("host", "other")],
        )
        .unwrap();
        assert_eq!(
            (old.uri().to_string(), &old.headers()[HOST]),
            ("/a?b".to_owned(), &"shop.example".parse().unwrap())
        );
        for (target, host) in [
            ("http://shop.example:8/a?b", "other"),
            ("/a?b", "shop.example:8"),
        ] {
            let new = prepared(UpstreamProtocol::H2c, target, &[("host", host)]).unwrap();
            assert_eq!(
                (new.uri().to_string(), new.version()),
                ("http://shop.example:8/a?b".to_owned(), Version::HTTP_2)
            );
            assert!(!new.headers().contains_key(HOST));
        }
        let without = prepared(UpstreamProtocol::H2c, "/a", &[]).unwrap();
        assert_eq!(without.uri(), "http://10.0.0.1:80/a");
        let without = prepared(UpstreamProtocol::Http1, "/a", &[]).unwrap();
        assert_eq!(
            (without.uri().to_string(), &without.headers()[HOST]),
            ("/a".to_owned(), &"10.0.0.1:80".parse().unwrap())
        );
        let empty = prepared(UpstreamProtocol::H2c, "/a", &[("host", "")]).unwrap();
        assert_eq!(
            (empty.uri().to_string(), empty.version()),
            ("/a".to_owned(), Version::HTTP_11)
        );
        for host in ["user@shop.example", "a b", "a/b", "[::1"] {
            assert_eq!(
                prepared(UpstreamProtocol::H2c, "/", &[("host", host)]).unwrap_err(),
                InvalidRequestTarget,
                "{host}"
            );
        }
    }

    #[test]
    fn forwards_te_trailers_only_over_http2() {
        let lines = [("te", "gzip, Trailers"), ("connection", "te")];
        assert_eq!(
            prepared(UpstreamProtocol::H2c, "/", &lines)
                .unwrap()
                .headers()[TE],
            "trailers"
        );
        assert!(
            !prepared(UpstreamProtocol::H2c, "/", &[("te", "gzip")])
                .unwrap()
                .headers()
                .contains_key(TE)
        );
        assert!(
            !prepared(UpstreamProtocol::Http1, "/", &lines)
                .unwrap()
                .headers()
                .contains_key(TE)
        );
    }

    #[test]
    fn joins_cookies_for_http1() {
        let lines = [("cookie", "a=1"), ("accept", "*/*"), ("cookie", "b=2; c=3")];
        let cookies = |protocol| {
            let request = prepared(protocol, "/", &lines).unwrap();
            request
                .headers()
                .get_all(COOKIE)
                .iter()
                .map(|cookie| cookie.to_str().unwrap().to_owned())
                .collect::<Vec<_>>()
        };
        assert_eq!(cookies(UpstreamProtocol::Http1), ["a=1; b=2; c=3"]);
        assert_eq!(cookies(UpstreamProtocol::H2c), ["a=1", "b=2; c=3"]);
    }
}
