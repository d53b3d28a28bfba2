//! Handles `Max-Forwards` in TRACE and OPTIONS requests (RFC 9110, section 7.6.2). Performs no I/O.

use std::fmt::Write;

use bytes::Bytes;
use hyper::header::{
    AUTHORIZATION, CONTENT_TYPE, COOKIE, HeaderValue, MAX_FORWARDS, PROXY_AUTHORIZATION,
};
use hyper::{Method, Request, Response};

/// Decrements `Max-Forwards`. Returns the response if the request must not be forwarded.
pub(super) fn count_hop<B>(request: &mut Request<B>) -> Option<Response<Bytes>> {
    if !matches!(*request.method(), Method::TRACE | Method::OPTIONS) {
        return None;
    }
    let left = request.headers().get(MAX_FORWARDS)?.to_str().ok()?;
    let left: u64 = left.trim().parse().ok()?;
    let Some(left) = left.checked_sub(1) else {
        return Some(final_response(request));
    };
    request
        .headers_mut()
        .insert(MAX_FORWARDS, HeaderValue::from(left));
    None
}

/// Builds the proxy's own response for when `Max-Forwards` is 0: an echo of the request for TRACE,
/// an empty body for OPTIONS.
fn final_response<B>(request: &Request<B>) -> Response<Bytes> {
    if request.method() == Method::OPTIONS {
        return Response::new(Bytes::new());
    }
    let mut echo = format!(
        "{} {} {:?}\r\n",
        request.method(),
        request.uri(),
        request.version()
    );
    let secret = [AUTHORIZATION, COOKIE, PROXY_AUTHORIZATION];
    for (name, value) in request.headers() {
        if !secret.contains(name) {
            let value = String::from_utf8_lossy(value.as_bytes());
            // Writing to a string cannot fail.
            let _ = write!(echo, "{name}: {value}\r\n");
        }
    }
    let mut response = Response::new(Bytes::from(echo + "\r\n"));
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static("message/http"));
    response
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Returns `Ok` with the body if the proxy responds itself, or `Err` with the forwarded
    /// `Max-Forwards` value.
    fn counted(method: &str, forwards: &str) -> Result<String, String> {
        let request = Request::builder()
            .method(method)
            .uri("/a")
            .header("cookie", "secret");
        let mut request = request.header("max-forwards", forwards).body(()).unwrap();
        match count_hop(&mut request) {
            Some(response) => Ok(String::from_utf8(response.into_body().to_vec()).unwrap()),
            None => Err(request.headers()[MAX_FORWARDS].to_str().unwrap().to_owned()),
        }
    }

    #[test]
    fn max_forwards_limits_trace_and_options() {
        assert_eq!(
            counted("TRACE", "0"),
            Ok("TRACE /a HTTP/1.1\r\nmax-forwards: 0\r\n\r\n".to_owned())
        );
        assert_eq!(counted("OPTIONS", "0"), Ok(String::new()));
        for (method, forwards, next) in [
            ("OPTIONS", "3", "2"),
            ("TRACE", "1", "0"),
            ("GET", "0", "0"),
            ("TRACE", "x", "x"),
        ] {
            assert_eq!(
                counted(method, forwards),
                Err(next.to_owned()),
                "{method} {forwards}"
            );
        }
    }
}
