//! Finds message boundaries on an HTTP/1.1 connection, using the strictest rules. Performs no I/O.
//!
//! A lenient parser can be made to see a different request than the next hop does, which is request
//! smuggling. Ambiguous messages are therefore rejected before hyper sees them (RFC 9112, sections
//! 2.2, 5, 6 and 11.2): bare LF line endings, folded lines, a length together with a transfer
//! coding, two lengths, codings other than `chunked`, two hosts, and long chunk extensions.

/// Maximum size of a message head in bytes. hyper's own limit is much lower.
const MAX_HEAD: usize = 256 * 1024;

/// Maximum size of a chunk extension in bytes. `MAX_TRAILERS` limits all trailers together.
const MAX_EXTENSION: usize = 128;
const MAX_TRAILERS: usize = 8 * 1024;

/// Maximum number of consecutive chunks of at most [`SMALL_CHUNK`] bytes. They are limited because
/// a small chunk costs as much to process as a large one.
const MAX_SMALL_CHUNKS: u32 = 10_000;
const SMALL_CHUNK: u64 = 8;

/// Maximum number of empty lines before a request. Old clients send one after a body (RFC 9112,
/// section 2.2).
const MAX_EMPTY_LINES: u32 = 8;

/// Rejection of an ambiguous or malformed message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{what}")]
pub struct FramingError {
    pub what: &'static str,
    /// Offset of the rejected message in the input passed to the validator. Everything before it is
    /// valid.
    pub at: usize,
    /// True if the error is in the head, where an error response is still possible, rather than in
    /// the body.
    pub in_head: bool,
}

/// Parser state: the part of a message that is expected next.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum ParserState {
    #[default]
    Head,
    Body(u64),
    Size {
        digits: u32,
        size: u64,
    },
    /// Whitespace before a chunk extension, which a recipient must accept (RFC 9110, section
    /// 5.6.3).
    Blanks {
        length: usize,
        size: u64,
    },
    Extension {
        length: usize,
        size: u64,
    },
    SizeEnd(u64),
    Data(u64),
    DataReturn,
    DataEnd,
    /// The start of a trailer or of the final empty line. Holds the size of the trailers so far.
    Trailer(usize),
    TrailerRest(usize),
    TrailerEnd(usize),
    LastEnd,
}

/// An incremental validator for the requests of one connection.
///
/// It must see every byte once and in order, in pieces of any size. Only an incomplete head is
/// buffered, and a head is validated when it is complete.
#[derive(Debug, Default)]
pub struct FramingParser {
    state: ParserState,
    /// The bytes received so far of an incomplete message head.
    head: Vec<u8>,
    small_chunks: u32,
    empty_lines: u32,
}

/// How the end of a body is determined.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum BodyLength {
    Known(u64),
    Chunked,
}

impl FramingParser {
    /// Validates the next bytes of the connection. After a rejection the connection must be closed.
    pub fn feed(&mut self, bytes: &[u8]) -> Result<(), FramingError> {
        let mut offset = 0;
        let mut start = 0;
        while offset < bytes.len() {
            let rest = &bytes[offset..];
            let in_head = self.state == ParserState::Head;
            let taken = if in_head {
                start = offset;
                self.head(rest)
            } else {
                self.body(rest)
            };
            offset += taken.map_err(|what| FramingError {
                what,
                at: start,
                in_head,
            })?;
        }
        Ok(())
    }

    /// Returns `true` if a head has started but not ended.
    pub fn is_in_head(&self) -> bool {
        self.state == ParserState::Head && !self.head.is_empty()
    }

    /// Returns `true` if more of a body is expected.
    pub fn is_in_body(&self) -> bool {
        self.state != ParserState::Head
    }

    /// Consumes bytes of a head and returns the number consumed.
    fn head(&mut self, bytes: &[u8]) -> Result<usize, &'static str> {
        if self.head.is_empty() {
            // Common case: a complete head, which is not copied.
            if let Some(length) = end_of_head(bytes, 0) {
                self.state = self.after(&bytes[..length])?;
                return Ok(length);
            }
        }
        let before = self.head.len();
        if before + bytes.len() > MAX_HEAD {
            return Err("request headers are too large");
        }
        self.head.extend_from_slice(bytes);
        let Some(length) = end_of_head(&self.head, before.saturating_sub(3)) else {
            return Ok(bytes.len());
        };
        let head = std::mem::take(&mut self.head);
        self.state = self.after(&head[..length])?;
        Ok(length - before)
    }

    /// Returns the parser state that follows `head`, which is a complete message head or an empty
    /// line before one.
    fn after(&mut self, head: &[u8]) -> Result<ParserState, &'static str> {
        if head != b"\r\n" {
            self.empty_lines = 0;
            return validate_head(head).map(first_part);
        }
        self.empty_lines += 1;
        if self.empty_lines > MAX_EMPTY_LINES {
            Err("too many empty lines before a request")
        } else {
            Ok(ParserState::Head)
        }
    }

    /// Consumes bytes of a body and returns the number consumed.
    fn body(&mut self, bytes: &[u8]) -> Result<usize, &'static str> {
        let (ParserState::Body(left) | ParserState::Data(left)) = &mut self.state else {
            return self.chunk_byte(bytes[0]).map(|()| 1);
        };
        let taken = bytes
            .len()
            .min(usize::try_from(*left).unwrap_or(usize::MAX));
        *left -= taken as u64;
        match self.state {
            ParserState::Body(0) => self.state = ParserState::Head,
            ParserState::Data(0) => self.state = ParserState::DataReturn,
            _ => {}
        }
        Ok(taken)
    }

    /// Consumes one byte of chunk framing.
    fn chunk_byte(&mut self, byte: u8) -> Result<(), &'static str> {
        self.state = match (self.state, byte) {
            (ParserState::Size { digits, size }, byte) if byte.is_ascii_hexdigit() => {
                let digit = u64::from(char::from(byte).to_digit(16).unwrap_or(0));
                if digits == 15 {
                    return Err("chunk size is too large");
                }
                ParserState::Size {
                    digits: digits + 1,
                    size: size * 16 + digit,
                }
            }
            (
                ParserState::Size { digits: 1.., size } | ParserState::Extension { size, .. },
                b'\r',
            ) => ParserState::SizeEnd(size),
            (ParserState::Size { digits: 1.., size } | ParserState::Blanks { size, .. }, b';') => {
                ParserState::Extension { length: 0, size }
            }
            (ParserState::Size { digits: 1.., size }, b'\t' | b' ') => {
                ParserState::Blanks { length: 1, size }
            }
            (ParserState::Blanks { length, size }, b'\t' | b' ') if length < MAX_EXTENSION => {
                ParserState::Blanks {
                    length: length + 1,
                    size,
                }
            }
            (ParserState::Extension { length, size }, b'\t' | b' '..=b'~')
                if length < MAX_EXTENSION =>
            {
                ParserState::Extension {
                    length: length + 1,
                    size,
                }
            }
            (ParserState::SizeEnd(0), b'\n') => {
                self.small_chunks = 0;
                ParserState::Trailer(0)
            }
            (ParserState::SizeEnd(size), b'\n') => {
                self.small_chunks = if size <= SMALL_CHUNK {
                    self.small_chunks + 1
                } else {
                    0
                };
                if self.small_chunks > MAX_SMALL_CHUNKS {
                    return Err("too many small chunks");
                }
                ParserState::Data(size)
            }
            (ParserState::DataReturn, b'\r') => ParserState::DataEnd,
            (ParserState::DataEnd, b'\n') => ParserState::Size { digits: 0, size: 0 },
            (ParserState::Trailer(_), b'\r') => ParserState::LastEnd,
            (ParserState::LastEnd, b'\n') => ParserState::Head,
            (ParserState::TrailerRest(total), b'\r') => ParserState::TrailerEnd(total),
            (ParserState::TrailerEnd(total), b'\n') => ParserState::Trailer(total),
            (ParserState::Trailer(total) | ParserState::TrailerRest(total), b'\t' | b' '..)
                if total < MAX_TRAILERS && byte != 0x7f =>
            {
                ParserState::TrailerRest(total + 1)
            }
            _ => return Err("malformed chunk"),
        };
        Ok(())
    }
}

/// Returns the length of the head at the start of `bytes`, including its empty line, or `None` if
/// it is incomplete. Bare line feeds also end a head, so that it gets validated and rejected.
fn end_of_head(bytes: &[u8], from: usize) -> Option<usize> {
    memchr::memchr_iter(b'\n', &bytes[from..])
        .map(|offset| from + offset)
        .find(|end| {
            let line = &bytes[..*end];
            let line = line.strip_suffix(b"\r").unwrap_or(line);
            // An empty line before a head is treated as a separate head.
            line.is_empty() || line.ends_with(b"\n")
        })
        .map(|end| end + 1)
}

fn first_part(length: BodyLength) -> ParserState {
    match length {
        BodyLength::Known(0) => ParserState::Head,
        BodyLength::Known(length) => ParserState::Body(length),
        BodyLength::Chunked => ParserState::Size { digits: 0, size: 0 },
    }
}

/// Validates a head and determines how its body is delimited.
fn validate_head(head: &[u8]) -> Result<BodyLength, &'static str> {
    let mut lines = HeaderLines(head);
    let request = lines.next().ok_or("missing request line")??;
    let is_http11 = match request {
        [.., b'H', b'T', b'T', b'P', b'/', b'1', b'.', minor] if b"01".contains(minor) => {
            *minor == b'1'
        }
        _ => return Err("malformed request line"),
    };
    let mut length = None;
    let mut is_chunked = false;
    let mut hosts = 0;
    for line in lines {
        let line = line?;
        if line.is_empty() {
            break;
        }
        let colon = memchr::memchr(b':', line).ok_or("header line has no colon")?;
        let name = &line[..colon];
        let value = line[colon + 1..].trim_ascii();
        if name.is_empty() || name.iter().any(u8::is_ascii_whitespace) {
            return Err("header is folded, or has a space in its name");
        }
        // Matching on the length first rules out most names cheaply.
        match name.len() {
            4 if name.eq_ignore_ascii_case(b"host") => hosts += 1,
            14 if name.eq_ignore_ascii_case(b"content-length")
                && length.replace(content_length(value)?).is_some() =>
            {
                return Err("duplicate Content-Length header");
            }
            17 if name.eq_ignore_ascii_case(b"transfer-encoding") => {
                if is_chunked || !is_http11 || !value.eq_ignore_ascii_case(b"chunked") {
                    return Err(
                        "unsupported Transfer-Encoding; expected a single `chunked` in HTTP/1.1",
                    );
                }
                is_chunked = true;
            }
            _ => {}
        }
    }
    match (length, is_chunked) {
        _ if hosts > 1 || (is_http11 && hosts == 0) => Err("missing or duplicate Host header"),
        (Some(_), true) => Err("request has both Content-Length and Transfer-Encoding"),
        (Some(length), false) => Ok(BodyLength::Known(length)),
        (None, true) => Ok(BodyLength::Chunked),
        (None, false) => Ok(BodyLength::Known(0)),
    }
}

/// An iterator over the lines of a head, without their line endings. The field holds the unread
/// bytes. A line that does not end with CRLF, or that contains CR or NUL, is an error.
#[derive(Debug)]
pub(crate) struct HeaderLines<'a>(pub(crate) &'a [u8]);

impl<'a> Iterator for HeaderLines<'a> {
    type Item = Result<&'a [u8], &'static str>;

    fn next(&mut self) -> Option<Self::Item> {
        let end = memchr::memchr(b'\n', self.0)?;
        let line = &self.0[..end];
        self.0 = &self.0[end + 1..];
        Some(match line.strip_suffix(b"\r") {
            Some(line) if memchr::memchr2(b'\r', 0, line).is_none() => Ok(line),
            _ => Err("line does not end with CRLF, or contains a control character"),
        })
    }
}

/// Parses a `Content-Length` value, allowing only digits.
pub(crate) fn content_length(value: &[u8]) -> Result<u64, &'static str> {
    let digits = !value.is_empty() && value.len() <= 18 && value.iter().all(u8::is_ascii_digit);
    let text = std::str::from_utf8(value).ok().filter(|_| digits);
    text.and_then(|text| text.parse().ok())
        .ok_or("malformed Content-Length")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    fn rejection(bytes: &str) -> Option<&'static str> {
        FramingParser::default()
            .feed(bytes.as_bytes())
            .err()
            .map(|refusal| refusal.what)
    }

    /// Validates a request that has a `Host` header plus `headers`, and returns the rejection
    /// reason, if any.
    fn with(headers: &str) -> Option<&'static str> {
        rejection(&format!("POST /x HTTP/1.1\r\nHost: a\r\n{headers}\r\n"))
    }

    #[test]
    fn accepts_pipelined_requests() {
        let mut framing = FramingParser::default();
        let requests = "GET / HTTP/1.1\r\nhost: a\r\n\r\nPOST / HTTP/1.1\r\nHost:a\r\nContent-Length: 5\r\n\r\nhello\
             PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: Chunked\r\n\r\n5;x=\"y\"\r\nhello\r\n0\r\nT: 1\r\n\r\n\
             GET / HTTP/1.0\r\n\r\n";
        assert_eq!(framing.feed(requests.as_bytes()), Ok(()));
        assert!(!framing.is_in_head() && !framing.is_in_body());
    }

    #[test]
    fn small_chunks_are_limited_for_each_request() {
        let head = "PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n";
        let chunks = "1\r\nx\r\n".repeat(MAX_SMALL_CHUNKS as usize);
        assert_eq!(
            rejection(&format!("{head}{chunks}0\r\n\r\n").repeat(2)),
            None
        );
        assert_eq!(
            rejection(&format!("{head}{chunks}1\r\n")),
            Some("too many small chunks")
        );
    }

    #[test]
    fn rejects_ambiguous_heads() {
        let folded = "header is folded, or has a space in its name";
        let coding = "unsupported Transfer-Encoding; expected a single `chunked` in HTTP/1.1";
        let number = "malformed Content-Length";
        let ending = "line does not end with CRLF, or contains a control character";
        let both = "request has both Content-Length and Transfer-Encoding";
        for (headers, what) in [
            ("Content-Length: 5\r\nTransfer-Encoding: chunked\r\n", both),
            ("Transfer-Encoding: chunked\r\nContent-Length: 5\r\n", both),
            (
                "Content-Length: 5\r\nContent-Length: 6\r\n",
                "duplicate Content-Length header",
            ),
            (
                "Content-Length: 5\r\nContent-Length: 5\r\n",
                "duplicate Content-Length header",
            ),
            ("Content-Length: 5, 5\r\n", number),
            ("Content-Length: +5\r\n", number),
            ("Content-Length: 0x5\r\n", number),
            ("Content-Length:\r\n", number),
            ("Content-Length: 9999999999999999999\r\n", number),
            ("Transfer-Encoding: xchunked\r\n", coding),
            ("Transfer-Encoding: gzip, chunked\r\n", coding),
            (
                "Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n",
                coding,
            ),
            ("Transfer-Encoding: \"chunked\"\r\n", coding),
            ("Transfer-Encoding : chunked\r\n", folded),
            ("A: b\r\n c\r\n", "header line has no colon"),
            ("A: b\r\n c: d\r\n", folded),
            ("A: b\nC: d\r\n", ending),
            ("A: b\rC: d\r\n", ending),
            ("A: b\0\r\n", ending),
            (": b\r\n", folded),
            ("Host: b\r\n", "missing or duplicate Host header"),
        ] {
            assert_eq!(with(headers), Some(what), "{headers:?}");
        }
        for (bytes, what) in [
            ("GET / HTTP/1.1\r\n\r\n", "missing or duplicate Host header"),
            ("GET / HTTP/1.1\nHost: a\n\n", ending),
            ("\nGET / HTTP/1.1\r\nHost: a\r\n\r\n", ending),
            ("GET /\r\n\r\n", "malformed request line"),
            (
                "POST / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n",
                coding,
            ),
        ] {
            assert_eq!(rejection(bytes), Some(what), "{bytes:?}");
        }
        let too_many = "too many empty lines before a request";
        for (lines, what) in [(1, None), (8, None), (9, Some(too_many))] {
            let bytes = "\r\n".repeat(lines) + "GET / HTTP/1.1\r\nHost: a\r\n\r\n";
            assert_eq!(rejection(&bytes), what, "{lines}");
        }
    }

    #[test]
    fn rejects_malformed_or_excessive_chunks() {
        let malformed = Some("malformed chunk");
        let long = "x".repeat(129);
        for (body, what) in [
            ("5\nhello\r\n0\r\n\r\n", malformed),
            ("5\r\nhello0\r\n\r\n", malformed),
            ("\r\n", malformed),
            ("-5\r\n", malformed),
            ("0x5\r\n", malformed),
            ("5 \r\n", malformed),
            ("5 6;a\r\n", malformed),
            ("5 \t;a=b\r\nhello\r\n0 ;c\r\n\r\n", None),
            ("5;a\nb\r\n", malformed),
            ("0\r\nT: 1\n\r\n", malformed),
            ("1000000000000000\r\n", Some("chunk size is too large")),
            (&format!("5;{}\r\nhello\r\n", &long[1..]), None),
            (&format!("5;{long}"), malformed),
            (&format!("0\r\nT: {}", "x".repeat(9000)), malformed),
            (&"1\r\nx\r\n".repeat(10_001), Some("too many small chunks")),
        ] {
            let head = "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n";
            assert_eq!(rejection(&format!("{head}{body}")), what, "{body:?}");
        }
    }

    #[test]
    fn rejection_reports_message_offset() {
        let good = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";
        let refusal = FramingParser::default()
            .feed(format!("{good}GET / HTTP/1.1\n\n").as_bytes())
            .unwrap_err();
        assert_eq!((refusal.at, refusal.in_head), (good.len(), true));
    }

    proptest! {
        #[test]
        fn result_is_independent_of_read_boundaries(
            parts in prop::collection::vec(prop::sample::select(vec![
                "GET / HTTP/1.1\r\nHost: a\r\n", "\r\n", "\n", "\r", "Content-Length: 3\r\n", "abc",
                "POST / HTTP/1.1\r\nHost: a\r\n", "Transfer-Encoding: chunked\r\n", "3\r\nabc\r\n", "0\r\n\r\n", "T: 1\r\n", " ",
            ]), 0..14),
            cut in 1usize..40,
        ) {
            let bytes = parts.concat();
            let whole = rejection(&bytes);
            let mut framing = FramingParser::default();
            let pieces = bytes.as_bytes().chunks(cut).try_for_each(|piece| framing.feed(piece));
            prop_assert_eq!(pieces.err().map(|refusal| refusal.what), whole, "{:?}", bytes);
        }
    }
}
