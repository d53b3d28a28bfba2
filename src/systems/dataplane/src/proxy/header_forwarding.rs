//! Selects the headers to forward. Performs no I/O.

use hyper::Version;
use hyper::header::{
    CONNECTION, CONTENT_LENGTH, EXPECT, HOST, HeaderMap, HeaderName, HeaderValue,
    PROXY_AUTHENTICATE, PROXY_AUTHORIZATION, TE, TRAILER, TRANSFER_ENCODING, UPGRADE, VIA,
};

/// `Via` value for a message received as HTTP/1.1.
pub(super) const VIA_HTTP_11: &str = "1.1 longhaul";

/// Returns the `Via` value for the HTTP version in which the proxy received the message (RFC 9110,
/// section 7.6.3).
fn via(received: Version) -> HeaderValue {
    HeaderValue::from_static(match received {
        Version::HTTP_10 => "1.0 longhaul",
        Version::HTTP_2 => "2.0 longhaul",
        _ => VIA_HTTP_11,
    })
}

/// Hop-by-hop headers (RFC 9110, section 7.6.1). `Expect` is not forwarded either; hyper answers
/// it.
const HOP_BY_HOP: [HeaderName; 9] = [
    CONNECTION,
    HeaderName::from_static("keep-alive"),
    HeaderName::from_static("proxy-connection"),
    PROXY_AUTHENTICATE,
    PROXY_AUTHORIZATION,
    TE,
    TRAILER,
    TRANSFER_ENCODING,
    UPGRADE,
];

/// Maximum number of header names listed in a `Connection` header that are honoured. Legitimate
/// clients list far fewer.
const MAX_CONNECTION_OPTIONS: usize = 32;

/// Removes hop-by-hop headers and adds the proxy to `Via`.
pub(super) fn prepare_for_next_hop(headers: &mut HeaderMap, received: Version) {
    // Chunked encoding determines the length, so `Content-Length` is an error or a smuggling
    // attempt (RFC 9112, section 6.3).
    if headers.contains_key(TRANSFER_ENCODING) {
        headers.remove(CONTENT_LENGTH);
    }
    // Most messages have no `Connection` header.
    if headers.contains_key(CONNECTION) {
        for name in listed(headers) {
            headers.remove(name);
        }
    }
    for name in &HOP_BY_HOP {
        headers.remove(name);
    }
    headers.remove(EXPECT);
    headers.append(VIA, via(received));
}

/// Returns the hop-by-hop header names that `Connection` lists, except `Content-Length` and `Host`,
/// which a peer must not be able to have removed.
fn listed(headers: &HeaderMap) -> Vec<HeaderName> {
    headers
        .get_all(CONNECTION)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','))
        .filter_map(|name| name.trim().parse().ok())
        .filter(|name| ![CONTENT_LENGTH, HOST].contains(name))
        .take(MAX_CONNECTION_OPTIONS)
        .collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn passed(lines: &[(&'static str, &'static str)]) -> Vec<String> {
        let mut headers = HeaderMap::new();
        for (name, value) in lines {
            headers.append(*name, HeaderValue::from_static(value));
        }
        prepare_for_next_hop(&mut headers, Version::HTTP_11);
        let mut names: Vec<String> = headers.keys().map(ToString::to_string).collect();
        names.sort();
        names
    }

    #[test]
    fn strips_hop_by_hop_headers() {
        let lines = [
            ("connection", "close, X-Private"),
            ("connection", "x-other , "),
            ("x-private", "1"),
            ("x-other", "2"),
            ("keep-alive", "timeout=5"),
            ("te", "trailers"),
            ("trailer", "x"),
            ("upgrade", "websocket"),
            ("proxy-authorization", "secret"),
            ("proxy-connection", "keep-alive"),
            ("transfer-encoding", "chunked"),
            ("expect", "100-continue"),
            ("accept", "*/*"),
        ];
        assert_eq!(passed(&lines), ["accept", "via"]);
    }

    #[test]
    fn strips_content_length_when_chunked() {
        let lines = [
            ("content-length", "2"),
            ("transfer-encoding", "chunked"),
            ("etag", "a"),
        ];
        assert_eq!(passed(&lines), ["etag", "via"]);
        assert_eq!(passed(&lines[..1]), ["content-length", "via"]);
    }

    #[test]
    fn connection_header_cannot_strip_length_or_host() {
        let lines = [
            ("connection", "content-length, host"),
            ("content-length", "5"),
            ("host", "a"),
        ];
        assert_eq!(passed(&lines), ["content-length", "host", "via"]);
    }
}
