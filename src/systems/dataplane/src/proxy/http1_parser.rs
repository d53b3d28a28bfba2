//! Parses and rewrites plain HTTP/1.1 messages in one pass, for the fast path. Performs no I/O.
//!
//! A plain message is complete, has a fixed length and uses no unusual headers; nearly all messages
//! are plain. Nothing is rejected here: any other message goes to hyper, behind
//! [`crate::serving::FramingParser`]. Falling back only costs time, so every check is as strict as
//! possible.

use super::header_forwarding::VIA_HTTP_11;
use crate::serving::{HeaderLines, content_length};
use crate::workload::CALLER_HEADER;

/// Response header that names the instance. The proxy adds it unless the instance did.
pub(super) const INSTANCE_HEADER: &str = "x-longhaul-instance";
const MAX_FIELDS: usize = 64;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct SimpleHttp1Request<'a> {
    pub(super) method: &'a str,
    pub(super) target: &'a str,
    /// The value of the header that names the service.
    pub(super) service: Option<&'a [u8]>,
    /// The value of the header that names the calling service.
    pub(super) caller: Option<&'a [u8]>,
    /// Total length of the request in bytes. Anything after it belongs to the next request.
    pub(super) length: usize,
    /// Length of the body in bytes.
    pub(super) body: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SimpleHttp1Response {
    pub(super) status: u16,
    /// Length of the body in bytes.
    pub(super) body: usize,
    /// True if the client's connection closes after this response.
    pub(super) last: bool,
}

/// Headers that the proxy adds to a response.
#[derive(Debug, Clone, Copy)]
pub(super) struct AddedHeaders<'a> {
    pub(super) instance: &'a [u8],
    /// Produces the `Date` value if the instance sent none (RFC 9110, section 6.6.1).
    pub(super) date: fn() -> String,
    /// True if `Connection: close` should be added.
    pub(super) last: bool,
}

/// Classification of a header by how the fast path handles it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum HeaderKind {
    Ordinary,
    Host,
    Cookie,
    Length,
    Date,
    Instance,
    Caller,
    /// A keep-alive header, which is redundant in HTTP/1.1 and is dropped.
    KeepAlive,
    /// A header that takes the message off the fast path.
    Unsupported,
}

/// Parses the request at the start of `bytes`, if the fast path can handle it and its head has at
/// most `max_head` bytes. `header` is the lower-case name of the header that selects the service.
///
/// Appends the rewritten request to `output`. If `None` is returned, `output` may hold a partial
/// request.
pub(super) fn request<'a>(
    bytes: &'a [u8],
    header: &str,
    max_head: usize,
    output: &mut Vec<u8>,
) -> Option<SimpleHttp1Request<'a>> {
    let mut lines = HeaderLines(bytes);
    let line = lines.next()?.ok()?;
    let (method, target) = request_line(line)?;
    put(output, &[line, b"\r\n"]);
    let mut hosts = 0;
    let mut cookies = 0;
    let mut service = None;
    let mut caller = None;
    let mut length = None;
    for field in fields(&mut lines) {
        let (name, value) = field?;
        if name.eq_ignore_ascii_case(header.as_bytes()) && service.replace(value).is_some() {
            return None;
        }
        match kind(name, value) {
            HeaderKind::Unsupported => return None,
            HeaderKind::Length if length.replace(content_length(value).ok()?).is_some() => {
                return None;
            }
            HeaderKind::KeepAlive => continue,
            HeaderKind::Host => hosts += 1,
            // Multiple cookie headers must be joined, which only the hyper path does.
            HeaderKind::Cookie => cookies += 1,
            // The first caller header wins, as on the hyper path.
            HeaderKind::Caller => caller = caller.or(Some(value)),
            HeaderKind::Ordinary | HeaderKind::Length | HeaderKind::Date | HeaderKind::Instance => {
            }
        }
        put(output, &[name, b": ", value, b"\r\n"]);
    }
    let rest = lines.0;
    let head = bytes.len() - rest.len();
    if !bytes[..head].ends_with(b"\r\n\r\n") || head > max_head || hosts != 1 || cookies > 1 {
        return None;
    }
    if length.is_none() && !LENGTH_OPTIONAL.contains(&method) {
        return None;
    }
    let body = rest.get(..usize::try_from(length.unwrap_or(0)).ok()?)?;
    put(
        output,
        &[b"via: ", VIA_HTTP_11.as_bytes(), b"\r\n\r\n", body],
    );
    Some(SimpleHttp1Request {
        method,
        target,
        service,
        caller,
        length: head + body.len(),
        body: body.len(),
    })
}

/// Parses `bytes` as exactly one complete response that the fast path can handle.
///
/// Appends the rewritten response to `output`. If `None` is returned, `output` may hold a partial
/// response.
pub(super) fn response(
    bytes: &[u8],
    added: &AddedHeaders<'_>,
    output: &mut Vec<u8>,
) -> Option<SimpleHttp1Response> {
    let mut lines = HeaderLines(bytes);
    let line = lines.next()?.ok()?;
    let status = status_line(line)?;
    put(output, &[line, b"\r\n"]);
    let mut length = None;
    let mut is_dated = false;
    let mut is_named = false;
    for field in fields(&mut lines) {
        let (name, value) = field?;
        match kind(name, value) {
            HeaderKind::Unsupported => return None,
            HeaderKind::KeepAlive => continue,
            HeaderKind::Length if length.replace(content_length(value).ok()?).is_some() => {
                return None;
            }
            HeaderKind::Date => is_dated = true,
            HeaderKind::Instance => is_named = true,
            HeaderKind::Ordinary
            | HeaderKind::Length
            | HeaderKind::Host
            | HeaderKind::Cookie
            | HeaderKind::Caller => {}
        }
        put(output, &[name, b": ", value, b"\r\n"]);
    }
    let body = lines.0;
    if !bytes[..bytes.len() - body.len()].ends_with(b"\r\n\r\n") || length? != body.len() as u64 {
        return None;
    }
    put(output, &[b"via: ", VIA_HTTP_11.as_bytes(), b"\r\n"]);
    if !is_named {
        let name = INSTANCE_HEADER.as_bytes();
        put(output, &[name, b": ", added.instance, b"\r\n"]);
    }
    if !is_dated {
        put(output, &[b"date: ", (added.date)().as_bytes(), b"\r\n"]);
    }
    if added.last {
        put(output, &[b"connection: close\r\n"]);
    }
    put(output, &[b"\r\n", body]);
    Some(SimpleHttp1Response {
        status,
        body: body.len(),
        last: added.last,
    })
}

fn put(output: &mut Vec<u8>, pieces: &[&[u8]]) {
    for piece in pieces {
        output.extend_from_slice(piece);
    }
}

/// Methods for which an absent body is equivalent to an empty one.
const LENGTH_OPTIONAL: [&str; 3] = ["GET", "DELETE", "OPTIONS"];

/// Returns the method and target of a request line, if the fast path supports it. HEAD and CONNECT
/// are excluded, since their responses are framed differently.
fn request_line(line: &[u8]) -> Option<(&str, &str)> {
    let line = std::str::from_utf8(line).ok()?;
    let (method, rest) = line.split_once(' ')?;
    let target = rest.strip_suffix(" HTTP/1.1")?;
    let is_plain = matches!(
        method,
        "GET" | "DELETE" | "OPTIONS" | "POST" | "PUT" | "PATCH"
    ) && target.starts_with('/')
        && target
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"-._~!$&'()*+,;=:@%/?".contains(&byte));
    is_plain.then_some((method, target))
}

/// Returns the code in a status line, if the fast path supports it. Interim responses and statuses
/// that never have a body are excluded.
fn status_line(line: &[u8]) -> Option<u16> {
    let rest = line.strip_prefix(b"HTTP/1.1 ")?;
    let (digits, reason) = rest.split_at_checked(3)?;
    let status: u16 = std::str::from_utf8(digits).ok()?.parse().ok()?;
    let is_plain = digits.iter().all(u8::is_ascii_digit)
        && (200..600).contains(&status)
        && ![204, 205, 304].contains(&status)
        && reason.first() == Some(&b' ')
        && is_text(reason);
    is_plain.then_some(status)
}

/// Iterates over the headers and consumes the empty line after them. Yields `None` for a malformed
/// header, or for too many.
fn fields<'l, 'a>(
    lines: &'l mut HeaderLines<'a>,
) -> impl Iterator<Item = Option<(&'a [u8], &'a [u8])>> + use<'l, 'a> {
    lines
        .take_while(|line| !matches!(line, Ok([])))
        .enumerate()
        .map(|(index, line)| field(line.ok().filter(|_| index < MAX_FIELDS)?))
}

fn field(line: &[u8]) -> Option<(&[u8], &[u8])> {
    let colon = memchr::memchr(b':', line)?;
    let name = &line[..colon];
    let value = line[colon + 1..].trim_ascii();
    (!name.is_empty() && name.iter().all(|byte| is_token(*byte)) && is_text(value))
        .then_some((name, value))
}

/// Returns `true` if `byte` is a token character (RFC 9110, section 5.6.2).
fn is_token(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte)
}

/// Returns `true` if `value` is a valid field value in ASCII (RFC 9110, section 5.5).
fn is_text(value: &[u8]) -> bool {
    value.iter().all(|byte| matches!(byte, b' '..=b'~' | b'\t'))
}

fn kind(name: &[u8], value: &[u8]) -> HeaderKind {
    let is = |known: &str| name.eq_ignore_ascii_case(known.as_bytes());
    // Matching on the length first rules out most names cheaply.
    match name.len() {
        2 if is("te") => HeaderKind::Unsupported,
        4 if is("host") => HeaderKind::Host,
        4 if is("date") => HeaderKind::Date,
        6 if is("cookie") => HeaderKind::Cookie,
        6 if is("expect") => HeaderKind::Unsupported,
        7 if is("trailer") || is("upgrade") => HeaderKind::Unsupported,
        10 if is("keep-alive") => HeaderKind::KeepAlive,
        10 if is("connection") && value.eq_ignore_ascii_case(b"keep-alive") => {
            HeaderKind::KeepAlive
        }
        10 if is("connection") => HeaderKind::Unsupported,
        12 if is("max-forwards") => HeaderKind::Unsupported,
        14 if is("content-length") => HeaderKind::Length,
        16 if is("proxy-connection") => HeaderKind::Unsupported,
        17 if is("transfer-encoding") => HeaderKind::Unsupported,
        17 if is(CALLER_HEADER) => HeaderKind::Caller,
        18 if is("proxy-authenticate") => HeaderKind::Unsupported,
        19 if is("proxy-authorization") => HeaderKind::Unsupported,
        19 if is(INSTANCE_HEADER) => HeaderKind::Instance,
        _ => HeaderKind::Ordinary,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::serving::FramingParser;
    use proptest::prelude::*;

    fn passed(bytes: &str) -> Option<(SimpleHttp1Request<'_>, String)> {
        let mut output = Vec::new();
        let request = request(bytes.as_bytes(), "x-longhaul-service", 8_192, &mut output)?;
        Some((request, String::from_utf8(output).unwrap()))
    }

    fn answered(bytes: &str, last: bool) -> Option<(u16, String)> {
        let mut output = Vec::new();
        let added = AddedHeaders {
            instance: b"i1",
            date: || "today".to_owned(),
            last,
        };
        let response = response(bytes.as_bytes(), &added, &mut output)?;
        assert_eq!(response.last, last);
        Some((response.status, String::from_utf8(output).unwrap()))
    }

    #[test]
    fn fast_path_forwards_simple_request() {
        let head = "GET /a?b=c%20d HTTP/1.1\r\nHost: shop.example\r\nX-Longhaul-Service:s \r\nConnection: Keep-Alive\r\n\
            Keep-Alive: timeout=5\r\nCookie: a=1\r\nAccept:\t*/*\r\nX-Longhaul-Caller: c\r\nx-longhaul-caller: d\r\nX-Empty:\r\n\r\n";
        let bytes = format!("{head}GET /next");
        let (request, output) = passed(&bytes).unwrap();
        assert_eq!(
            request,
            SimpleHttp1Request {
                method: "GET",
                target: "/a?b=c%20d",
                service: Some(b"s"),
                caller: Some(b"c"),
                length: head.len(),
                body: 0
            }
        );
        let expected = "GET /a?b=c%20d HTTP/1.1\r\nHost: shop.example\r\nX-Longhaul-Service: s\r\nCookie: a=1\r\nAccept: */*\r\n\
            X-Longhaul-Caller: c\r\nx-longhaul-caller: d\r\nX-Empty: \r\nvia: 1.1 longhaul\r\n\r\n";
        assert_eq!(output, expected);
    }

    #[test]
    fn request_includes_its_body() {
        let head = "POST /a HTTP/1.1\r\nHost: h\r\nContent-Length: 5\r\n";
        let bytes = format!("{head}\r\nhelloGET /next");
        let (request, output) = passed(&bytes).unwrap();
        assert_eq!(request.method, "POST");
        assert_eq!((request.length, request.body), (head.len() + 7, 5));
        assert_eq!(output, format!("{head}via: 1.1 longhaul\r\n\r\nhello"));
        assert_eq!(passed(&format!("{head}\r\nhell")), None, "a part");
        assert!(passed("GET / HTTP/1.1\r\nHost: h\r\nContent-Length: 0\r\n\r\n").is_some());
    }

    #[test]
    fn unusual_requests_leave_fast_path() {
        let with = |headers: &str| {
            passed(&format!("GET / HTTP/1.1\r\nHost: h\r\n{headers}\r\n")).map(|(_, output)| output)
        };
        assert!(with("").is_some() && with("X: y\r\nX: z\r\n").is_some());
        for headers in [
            "content-length: 5\r\n",
            "Content-Length: +0\r\n",
            "Content-Length: 0\r\nContent-Length: 0\r\n",
            "Content-Length: 0\r\nTransfer-Encoding: chunked\r\n",
            "Transfer-Encoding: chunked\r\n",
            "Expect: 100-continue\r\n",
            "Upgrade: websocket\r\n",
            "TE: trailers\r\n",
            "Trailer: x\r\n",
            "Connection: close\r\n",
            "Connection: x\r\n",
            "Connection: keep-alive, x\r\n",
            "Proxy-Connection: keep-alive\r\n",
            "Proxy-Authorization: x\r\n",
            "Host: i\r\n",
            "Max-Forwards: 0\r\n",
            "Cookie: a=1\r\nCookie: b=2\r\n",
            "X-Longhaul-Service: s\r\nx-longhaul-service: t\r\n",
            "A: b\n",
            "A: b\rc\r\n",
            "A: \0\r\n",
            "A: \x7f\r\n",
            "A: \u{e9}\r\n",
            "A : b\r\n",
            "A\r\n",
            ": b\r\n",
            " A: b\r\n",
            "A: b\r\n c: d\r\n",
        ] {
            assert_eq!(with(headers), None, "{headers:?}");
        }
        assert_eq!(with(&"A: b\r\n".repeat(MAX_FIELDS)), None);
        assert_eq!(with(&format!("A: {}\r\n", "x".repeat(8_192))), None);
        for line in [
            "POST / HTTP/1.1",
            "HEAD / HTTP/1.1",
            "CONNECT h:1 HTTP/1.1",
            "get / HTTP/1.1",
            "GET / HTTP/1.0",
            "GET / HTTP/2.0",
            "GET  / HTTP/1.1",
            "GET /  HTTP/1.1",
            "GET /a b HTTP/1.1",
            "GET http://h/ HTTP/1.1",
            "OPTIONS * HTTP/1.1",
            "GET /",
            "GET /# HTTP/1.1",
            "GET /\u{e9} HTTP/1.1",
            "GET /\" HTTP/1.1",
            "GET",
            "",
        ] {
            let request = format!("{line}\r\nHost: h\r\n\r\n");
            assert_eq!(passed(&request), None, "{line:?}");
        }
        for bytes in [
            "",
            "GET / HTTP/1.1\r\n",
            "GET / HTTP/1.1\r\n\r\n",
            "GET / HTTP/1.1\r\nHost: h\r\n",
            "\r\nGET / HTTP/1.1",
        ] {
            assert_eq!(passed(bytes), None, "{bytes:?}");
        }
    }

    #[test]
    fn response_gains_proxy_headers() {
        let bytes = "HTTP/1.1 200 Fine so\r\nContent-Length: 5\r\nConnection: keep-alive\r\nKeep-Alive: timeout=9\r\nX:y\r\n\r\nhello";
        let added = "via: 1.1 longhaul\r\nx-longhaul-instance: i1\r\ndate: today\r\n";
        let expected =
            format!("HTTP/1.1 200 Fine so\r\nContent-Length: 5\r\nX: y\r\n{added}\r\nhello");
        assert_eq!(answered(bytes, false), Some((200, expected)));
        let own =
            "HTTP/1.1 404 \r\nDate: then\r\nX-Longhaul-Instance: me\r\ncontent-length: 0\r\n\r\n";
        let expected = "HTTP/1.1 404 \r\nDate: then\r\nX-Longhaul-Instance: me\r\ncontent-length: 0\r\nvia: 1.1 longhaul\r\n\
            connection: close\r\n\r\n";
        assert_eq!(answered(own, true), Some((404, expected.to_owned())));
    }

    #[test]
    fn unusual_responses_leave_fast_path() {
        let with = |headers: &str, body: &str| {
            answered(&format!("HTTP/1.1 200 OK\r\n{headers}\r\n{body}"), false)
        };
        assert!(with("Content-Length: 2\r\n", "ab").is_some());
        for (headers, body) in [
            ("", ""),
            ("Content-Length: 2\r\n", "a"),
            ("Content-Length: 2\r\n", "abc"),
            ("Content-Length: +2\r\n", "ab"),
            ("Content-Length: 2\r\nContent-Length: 2\r\n", "ab"),
            ("Content-Length: 2, 2\r\n", "ab"),
            ("Content-Length: 2\r\nTransfer-Encoding: chunked\r\n", "ab"),
            ("Content-Length: 2\r\nConnection: close\r\n", "ab"),
            ("Content-Length: 2\r\nTrailer: x\r\n", "ab"),
            ("Content-Length: 2\r\nUpgrade: x\r\n", "ab"),
            ("Content-Length: 2\nX: y\r\n", "ab"),
            ("Content-Length: 9999999999\r\n", "ab"),
            ("Content-Length:\r\n", ""),
        ] {
            assert_eq!(with(headers, body), None, "{headers:?}");
        }
        for line in [
            "HTTP/1.0 200 OK",
            "HTTP/1.1 200",
            "HTTP/1.1 100 Continue",
            "HTTP/1.1 101 Switching",
            "HTTP/1.1 204 No",
            "HTTP/1.1 205 No",
            "HTTP/1.1 304 No",
            "HTTP/1.1 600 X",
            "HTTP/1.1 20 X",
            "HTTP/1.1 +20 X",
            "HTTP/1.1 2000 X",
            "HTTP/1.1  200 OK",
            "ICY 200 OK",
        ] {
            let response = format!("{line}\r\nContent-Length: 0\r\n\r\n");
            assert_eq!(answered(&response, false), None, "{line:?}");
        }
        let whole = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nab";
        for end in 0..whole.len() {
            assert_eq!(answered(&whole[..end], false), None, "{end}");
        }
    }

    proptest! {
        /// Any request that the fast path accepts is also exactly one request to the strict framing
        /// validator, before and after rewriting.
        #[test]
        fn fast_path_requests_pass_strict_framing_check(
            line in prop::sample::select(vec!["GET / HTTP/1.1", "POST /a HTTP/1.1", "GET / HTTP/1.0", "GET /\t HTTP/1.1"]),
            parts in prop::collection::vec(prop::sample::select(vec![
                "Host: a\r\n", "Host:b\r\n", "X: y\r\n", "\r\n", "\n", "\r", " ", ":", "Content-Length: 3\r\n", "Cookie: c\r\n",
                "Connection: keep-alive\r\n", "Transfer-Encoding: chunked\r\n", "X-Longhaul-Service: s\r\n", "0\r\n\r\n", "\0", "\x0b",
            ]), 0..6),
            end in prop::sample::select(vec!["\r\n", "\r\n\r\n", "\n\n", ""]),
        ) {
            let bytes = format!("{line}\r\nHost: h\r\n{}{end}", parts.concat());
            if let Some((request, output)) = passed(&bytes) {
                for whole in [&bytes[..request.length], &output] {
                    let mut framing = FramingParser::default();
                    prop_assert_eq!(framing.feed(whole.as_bytes()), Ok(()), "{:?}", whole);
                    prop_assert!(!framing.is_in_head() && !framing.is_in_body(), "{:?}", whole);
                    let head = whole.len() - request.body;
                    prop_assert_eq!(whole.find("\r\n\r\n"), Some(head - 4), "{:?}", whole);
                }
            }
        }

        #[test]
        fn arbitrary_bytes_do_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
            let added = AddedHeaders { instance: b"i", date: String::new, last: false };
            for start in ["", "GET / HTTP/1.1\r\nHost: h\r\n", "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n"] {
                let bytes = [start.as_bytes(), &bytes].concat();
                let _ = request(&bytes, "x", 8_192, &mut Vec::new());
                let _ = response(&bytes, &added, &mut Vec::new());
            }
        }
    }
}
