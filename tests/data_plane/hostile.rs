//! Checks that the proxy rejects malicious clients, shields its instances, and serves others.

use std::io::{Read, Write};
use std::net::SocketAddr;
use std::time::Instant;

use crate::fixture::{Files, Origin, get};
use crate::frames::frame;
use crate::programs::{Program, TIMEOUT, connect, read_response};

fn set_up(more: &str) -> (Origin, Program) {
    let origin = Origin::start();
    let proxy = Files::new(more, &[("i1", origin.address)]).run();
    (origin, proxy)
}

/// Sends `bytes`, and returns the status of every response until the connection closes.
fn statuses(address: SocketAddr, bytes: &[u8]) -> Vec<u16> {
    let mut stream = connect(address);
    let _ = stream.write_all(bytes);
    std::iter::from_fn(|| read_response(&mut stream))
        .map(|answer| answer.status)
        .collect()
}

/// Sends ambiguous requests, which lenient and strict servers would read differently.
#[test]
fn rejects_ambiguous_request_heads() {
    let (origin, proxy) = set_up("");
    let smuggled = "GET /smuggled HTTP/1.1\r\nHost: h\r\n\r\n";
    for headers in [
        "Content-Length: 4\r\nTransfer-Encoding: chunked\r\n",
        "Transfer-Encoding: chunked\r\nContent-Length: 4\r\n",
        "Content-Length: 0\r\nContent-Length: 44\r\n",
        "Content-Length: 4, 4\r\n",
        "Content-Length: +4\r\n",
        "Transfer-Encoding: xchunked\r\n",
        "Transfer-Encoding: chunked, identity\r\n",
        "Transfer-Encoding: chunked\r\nTransfer-Encoding: identity\r\n",
        "Transfer-Encoding : chunked\r\n",
        " Transfer-Encoding: chunked\r\n",
        "X: y\r\n Transfer-Encoding: chunked\r\n",
        "X: y\nTransfer-Encoding: chunked\r\n",
        "X: y\rTransfer-Encoding: chunked\r\n",
        "X: \0\r\n",
        "Host: other\r\n",
        "no colon\r\n",
        "Content-Length: 0x4\r\n",
        "Content-Length: -0\r\n",
        "Content-Length: 4 4\r\n",
        "Content-Length:\r\n",
        "Content-Length: 18446744073709551620\r\n",
        "Content-Length: \u{a0}4\r\n",
        "Content-Length\u{0}: 4\r\n",
        "Content_Length : 4\r\n",
        "Transfer-Encoding: chunked;q=1\r\n",
        "Transfer-Encoding: \"chunked\"\r\n",
        "Transfer-Encoding: chunked, chunked\r\n",
        "Transfer-Encoding: chunked,\r\n",
        "Transfer-Encoding: \u{b}chunked\r\n",
        "Transfer-Encoding: chunked\u{c}\r\n",
        "Transfer-Encoding:\r\n chunked\r\n",
        "Transfer-Encoding\t: chunked\r\n",
        "Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n",
        "X: y\r\r\n",
    ] {
        let bytes = format!("POST / HTTP/1.1\r\nHost: h\r\n{headers}\r\n0\r\n\r\n{smuggled}");
        assert_eq!(
            statuses(proxy.address(), bytes.as_bytes()),
            [400],
            "{headers:?}"
        );
    }
    for bytes in [
        "GET / HTTP/1.1\nHost: h\n\n",
        "GET / HTTP/1.1\r\n\r\n",
        "GET /\r\n\r\n",
        "GET / HTTP/3.0\r\nHost: h\r\n\r\n",
        "GET /\x01 HTTP/1.1\r\nHost: h\r\n\r\n",
        "\x16\x03\x01\x02\x00\x01\x00\x01\r\n\r\n",
        "POST / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
        "GET / HTTP/1.1 \r\nHost: h\r\n\r\n",
        "GET  / HTTP/1.1\r\nHost: h\r\n\r\n",
        "GET\t/ HTTP/1.1\r\nHost: h\r\n\r\n",
        "GET / http/1.1\r\nHost: h\r\n\r\n",
        "GET / HTTP/01.1\r\nHost: h\r\n\r\n",
        "GET / HTTP/1.1\r\r\nHost: h\r\n\r\n",
        "GET /\u{b}x HTTP/1.1\r\nHost: h\r\n\r\n",
        " GET / HTTP/1.1\r\nHost: h\r\n\r\n",
        "GET / HTTP/1.1\r\n: h\r\nHost: h\r\n\r\n",
    ] {
        assert_eq!(
            statuses(proxy.address(), bytes.as_bytes()),
            [400],
            "{bytes:?}"
        );
    }
    assert!(origin.heads().is_empty(), "{:?}", origin.heads());
    assert_eq!(get(proxy.address()).status, 200);
}

/// A valid request that is pipelined before an invalid one is still served.
#[test]
fn valid_request_pipelined_before_invalid_one_is_served() {
    let (origin, proxy) = set_up("");
    let good = "GET /good HTTP/1.1\r\nHost: h\r\n\r\n";
    let bad = "POST /bad HTTP/1.1\r\nHost: h\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nxx";
    assert_eq!(
        statuses(proxy.address(), format!("{good}{bad}{good}").as_bytes()),
        [200, 400]
    );
    assert_eq!(origin.heads().len(), 1);
}

#[test]
fn ambiguous_chunked_encoding_closes_connection() {
    let (origin, proxy) = set_up("");
    for body in [
        "5\nhello\r\n0\r\n\r\n",
        "5\r\nhello0\r\n\r\n",
        "5;a\nb\r\nhello\r\n0\r\n\r\n",
        "0x5\r\nhello\r\n0\r\n\r\n",
        "-1\r\n",
        "ffffffffffffffffff\r\n",
        "0\r\nTrailer: x\n\r\n",
        "5\r\r\nhello\r\n0\r\n\r\n",
        "\r\n5\r\nhello\r\n0\r\n\r\n",
        "5 \r\nhello\r\n0\r\n\r\n",
        "5\u{0}\r\nhello\r\n0\r\n\r\n",
        "5\r\nhello\n0\r\n\r\n",
        "5,5\r\nhello\r\n0\r\n\r\n",
        "00000000000000000000000000000000005\r\nhello\r\n0\r\n\r\n",
        "0\r\nno colon\r\n\r\n",
        "0\r\n folded: x\r\n\r\n",
        &format!("5;{}\r\nhello\r\n0\r\n\r\n", "x".repeat(5_000)),
        &format!("{}0\r\n\r\n", "1\r\nx\r\n".repeat(20_000)),
        &format!("0\r\n{}\r\n", "X: y\r\n".repeat(5_000)),
    ] {
        let smuggled = "GET /smuggled HTTP/1.1\r\nHost: h\r\n\r\n";
        let bytes = format!(
            "POST /x HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n{body}{smuggled}"
        );
        let answers = statuses(proxy.address(), bytes.as_bytes());
        assert!(
            answers.iter().all(|status| *status == 400) && answers.len() <= 1,
            "{answers:?} to {:?}",
            &body[..5]
        );
    }
    assert!(
        origin.heads().iter().all(|head| !head.contains("smuggled")),
        "{:?}",
        origin.heads()
    );
    assert_eq!(get(proxy.address()).status, 200);
}

#[test]
fn rejects_oversized_request_heads() {
    let (origin, proxy) = set_up("");
    let long = format!(
        "GET / HTTP/1.1\r\nHost: h\r\nX: {}\r\n\r\n",
        "x".repeat(200_000)
    );
    let many = format!(
        "GET / HTTP/1.1\r\nHost: h\r\n{}\r\n",
        "X: y\r\n".repeat(500)
    );
    let target = format!("GET /{} HTTP/1.1\r\nHost: h\r\n\r\n", "x".repeat(200_000));
    for bytes in [&long, &many, &target] {
        let answers = statuses(proxy.address(), bytes.as_bytes());
        assert!(
            answers.is_empty() || [414, 431].contains(&answers[0]),
            "{answers:?}"
        );
    }
    assert_eq!(statuses(proxy.address(), many.as_bytes()), [431]);
    assert_eq!(origin.heads(), [""; 0]);
    assert_eq!(get(proxy.address()).status, 200);
}

/// Clients that stall in the head or the body, or send nothing, are disconnected while others are
/// served.
#[test]
fn disconnects_slow_clients() {
    let (_origin, proxy) = set_up("timeouts: {head: 300ms, body: 300ms, idle: 300ms}");
    let start = Instant::now();
    let mut slow: Vec<_> = [
        "",
        "G",
        "PRI * HTTP/2.0",
        "GET / HTTP/1.1\r\nHost:",
        "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 9\r\n\r\n12",
    ]
    .into_iter()
    .flat_map(|bytes| std::iter::repeat_n(bytes, 20))
    .map(|bytes| {
        let mut stream = connect(proxy.address());
        stream.write_all(bytes.as_bytes()).unwrap();
        stream
    })
    .collect();
    assert_eq!(get(proxy.address()).status, 200);
    for stream in &mut slow {
        let mut rest = Vec::new();
        // Any error other than a read timeout also means that the connection was closed.
        let ended = stream.read_to_end(&mut rest);
        let waited = ended.is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock);
        assert!(!waited, "it still waits");
    }
    assert!(start.elapsed() < TIMEOUT);
    // Sending bytes slowly does not extend the timeout for the request head.
    let mut dripping = connect(proxy.address());
    let head = "GET / HTTP/1.1\r\nHost: h\r\nX: ".to_owned() + &"x".repeat(10_000);
    let start = Instant::now();
    let cut = head.bytes().any(|byte| {
        std::thread::sleep(std::time::Duration::from_millis(5));
        dripping.write_all(&[byte]).is_err()
    });
    assert!(cut && start.elapsed() < TIMEOUT, "{:?}", start.elapsed());
}

#[test]
fn huge_bodies_are_streamed() {
    let (origin, proxy) = set_up("");
    assert_eq!(get(proxy.address()).status, 200);
    let before = proxy.resident();
    let size: usize = 128 << 20;
    let mut stream = connect(proxy.address());
    write!(
        stream,
        "PUT /big HTTP/1.1\r\nHost: h\r\nContent-Length: {size}\r\n\r\n"
    )
    .unwrap();
    let piece = vec![b'x'; 1 << 20];
    let mut peak = before;
    for _ in 0..size / piece.len() {
        stream.write_all(&piece).unwrap();
        peak = peak.max(proxy.resident());
    }
    assert_eq!(read_response(&mut stream).unwrap().status, 200);
    assert_eq!(origin.heads().len(), 2);
    assert!(peak < before + 16 * 1024, "from {before} to {peak} kB");
}

/// Encodes a header as an HPACK literal without indexing.
fn literal(name: &str, value: &str) -> Vec<u8> {
    let [name, value] =
        [name, value].map(|text| [&[u8::try_from(text.len()).unwrap()], text.as_bytes()].concat());
    [vec![0], name, value].concat()
}

/// Returns the HTTP/2 preface and a GET request with the encoded header `extra`.
fn http2_request(extra: Vec<u8>) -> Vec<u8> {
    let headers = [
        literal(":method", "GET"),
        literal(":scheme", "http"),
        literal(":path", "/x"),
        literal(":authority", "h"),
        extra,
    ];
    let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    [
        &preface[..],
        &frame(4, 0, 0, &[]),
        &frame(1, 5, 1, &headers.concat()),
    ]
    .concat()
}

/// Sends `bytes`, and returns the types of the received frames up to the first response, reset or
/// GOAWAY.
fn frame_kinds(address: SocketAddr, bytes: &[u8]) -> Vec<u8> {
    let mut stream = connect(address);
    stream.write_all(bytes).unwrap();
    let mut kinds = Vec::new();
    let mut head = [0; 9];
    while stream.read_exact(&mut head).is_ok() {
        let mut rest = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
        stream.read_exact(&mut rest).unwrap();
        kinds.push(head[3]);
        if [0, 1, 3, 7].contains(&head[3]) {
            break;
        }
    }
    kinds
}

/// An HTTP/2 header can contain a line break, which would make two headers in HTTP/1.1.
#[test]
fn rejects_http2_header_injection() {
    let (origin, proxy) = set_up("");
    for extra in [
        literal("x-a", "b\r\nx-evil: 1"),
        literal("x-a", "b\nx-evil: 1"),
        literal("x-a\r\nx-evil", "1"),
        literal("x-a", "\0"),
        literal("transfer-encoding", "chunked"),
        literal("connection", "x-evil"),
    ] {
        let kinds = frame_kinds(proxy.address(), &http2_request(extra.clone()));
        assert!(
            !kinds.contains(&1),
            "answered: {:?}",
            String::from_utf8_lossy(&extra)
        );
    }
    assert!(origin.heads().is_empty(), "{:?}", origin.heads());
    assert!(frame_kinds(proxy.address(), &http2_request(literal("x-a", "b"))).contains(&1));
}

#[test]
fn refuses_tunnels_and_upgrades() {
    let (origin, proxy) = set_up("");
    assert_eq!(
        statuses(
            proxy.address(),
            b"CONNECT h:80 HTTP/1.1\r\nHost: h:80\r\nConnection: close\r\n\r\n"
        ),
        [501]
    );
    assert_eq!(origin.heads(), [""; 0]);
    let h2c = "GET / HTTP/1.1\r\nHost: h\r\nConnection: Upgrade, HTTP2-Settings, close\r\nUpgrade: h2c\r\nHTTP2-Settings: AA\r\n\r\n";
    assert_eq!(statuses(proxy.address(), h2c.as_bytes()), [200]);
    let seen = origin.heads().concat().to_lowercase();
    assert!(
        !seen.contains("h2c") && !seen.contains("http2-settings"),
        "{seen}"
    );
}
