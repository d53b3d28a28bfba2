//! Tests of `longhaul proxy` with malicious HTTP/2 clients.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use crate::fixture::{Files, Origin, get};
use crate::frames::frame;
use crate::programs::{Program, TIMEOUT, connect};

/// The HPACK-encoded head of `GET /` to the host `h`.
const HEAD: &[u8] = &[0x82, 0x86, 0x84, 0x41, 1, b'h'];

/// Maximum growth of the proxy's resident memory, in kB.
const MAX_GROWTH_KB: u64 = 24 * 1024;

fn set_up(more: &str) -> (Origin, Program) {
    let origin = Origin::start();
    let proxy = Files::new(more, &[("i1", origin.address)]).run();
    assert_eq!(get(proxy.address()).status, 200);
    (origin, proxy)
}

/// Opens an HTTP/2 connection, and sends the preface with these settings.
fn handshake(address: SocketAddr, settings: &[u8]) -> TcpStream {
    let mut stream = connect(address);
    stream
        .write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        .unwrap();
    stream.write_all(&frame(4, 0, 0, settings)).unwrap();
    stream
}

/// Writes `pieces` until a write fails. Returns `true` if the proxy closed the connection first.
fn flood(stream: &mut TcpStream, pieces: impl Iterator<Item = Vec<u8>>) -> bool {
    pieces
        .into_iter()
        .any(|piece| stream.write_all(&piece).is_err())
}

/// Returns the type and payload of each frame until the proxy closes the connection.
fn read_to_close(stream: &mut TcpStream) -> Vec<(u8, Vec<u8>)> {
    std::iter::from_fn(|| read_frame(stream)).collect()
}

/// Reads the next frame, or returns `None` if the connection is closed. Panics on a timeout.
fn read_frame(stream: &mut TcpStream) -> Option<(u8, Vec<u8>)> {
    let mut head = [0; 9];
    match stream.read_exact(&mut head) {
        Ok(()) => {}
        Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => panic!("nothing comes"),
        Err(_) => return None,
    }
    let mut bytes = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
    stream
        .read_exact(&mut bytes)
        .ok()
        .map(|()| (head[3], bytes))
}

/// A client that resets each request right after sending it is disconnected, and few of its
/// requests reach the instance.
#[test]
fn rapid_resets_close_connection() {
    let (origin, proxy) = set_up("");
    let before = proxy.resident();
    let reset = |number: u32| {
        let stream = 2 * number + 1;
        [
            frame(1, 5, stream, HEAD),
            frame(3, 0, stream, &8_u32.to_be_bytes()),
        ]
        .concat()
    };
    let mut stream = handshake(proxy.address(), &[]);
    let cut = flood(&mut stream, (0..200_000).map(reset));
    assert!(cut, "two hundred thousand were taken");
    assert!(
        origin.heads().len() < 20_000,
        "{} reached the instance",
        origin.heads().len()
    );
    // Send more slowly, so that each request can reach the instance before it is reset.
    let mut stream = handshake(proxy.address(), &[]);
    let slow = (0..200_000).map(|number| {
        std::thread::yield_now();
        reset(number)
    });
    assert!(flood(&mut stream, slow), "two hundred thousand were taken");
    assert!(
        proxy.resident() < before + MAX_GROWTH_KB,
        "from {before} to {} kB",
        proxy.resident()
    );
    assert_eq!(get(proxy.address()).status, 200);
}

/// The client sends an endless sequence of CONTINUATION frames.
#[test]
fn continuation_flood_closes_connection() {
    let (origin, proxy) = set_up("");
    let before = proxy.resident();
    for piece in [
        Vec::new(),
        vec![0; 1],
        [&[0, 1, b'x', 0x7f, 0x80, 0x7e][..], &[b'y'; 16_000]].concat(),
    ] {
        let mut stream = handshake(proxy.address(), &[]);
        stream.write_all(&frame(1, 1, 1, HEAD)).unwrap();
        assert!(
            flood(&mut stream, (0..400_000).map(|_| frame(9, 0, 1, &piece))),
            "{} bytes each",
            piece.len()
        );
    }
    assert!(
        proxy.resident() < before + MAX_GROWTH_KB,
        "from {before} to {} kB",
        proxy.resident()
    );
    assert_eq!(
        (origin.heads().len(), get(proxy.address()).status),
        (1, 200)
    );
}

/// The client sends headers that expand enormously when decoded, and oversized dynamic tables.
#[test]
fn rejects_hpack_bombs() {
    let (origin, proxy) = set_up("");
    let before = proxy.resident();
    // A 4,000-byte field enters the dynamic table, and each following byte refers to it.
    let large = [&[0x40, 1, b'x', 0x7f, 0xa1, 0x1e][..], &[b'y'; 4_000]].concat();
    let bomb = [HEAD, &large, &[0xbe; 8_000]].concat();
    let mut stream = handshake(proxy.address(), &[]);
    for number in 0..200 {
        if stream
            .write_all(&frame(1, 5, 2 * number + 1, &bomb))
            .is_err()
        {
            break;
        }
    }
    let _ = stream.shutdown(std::net::Shutdown::Write);
    let frames = read_to_close(&mut stream);
    assert!(
        frames
            .iter()
            .all(|(kind, bytes)| *kind != 1 || !bytes.starts_with(&[0x88])),
        "an answer of 200"
    );
    // A table larger than negotiated is a connection error.
    let mut stream = handshake(proxy.address(), &[]);
    stream
        .write_all(&frame(
            1,
            5,
            1,
            &[&[0x3f, 0xff, 0xff, 0xff, 0x07][..], HEAD].concat(),
        ))
        .unwrap();
    let frames = read_to_close(&mut stream);
    let last = frames
        .iter()
        .find(|(kind, _)| *kind == 7)
        .unwrap_or_else(|| panic!("{frames:?}"));
    // PROTOCOL_ERROR or COMPRESSION_ERROR.
    assert!([1, 9].contains(&last.1[7]), "{frames:?}");
    // A huge table that the client offers to the proxy is not allocated.
    let mut stream = handshake(proxy.address(), &[0, 1, 0xff, 0xff, 0xff, 0xff]);
    stream.write_all(&frame(1, 5, 1, HEAD)).unwrap();
    let kinds = std::iter::from_fn(|| read_frame(&mut stream).map(|(kind, _)| kind));
    assert!(kinds.into_iter().any(|kind| kind == 1));
    assert_eq!(origin.heads().len(), 2);
    assert!(
        proxy.resident() < before + MAX_GROWTH_KB,
        "from {before} to {} kB",
        proxy.resident()
    );
}

/// The client floods the proxy with PING and SETTINGS frames, and never reads the acknowledgements.
#[test]
fn ping_and_settings_floods_use_bounded_memory() {
    let (_origin, proxy) = set_up("timeouts: {body: 300ms}");
    let before = proxy.resident();
    for question in [frame(6, 0, 0, &[7; 8]), frame(4, 0, 0, &[0, 3, 0, 0, 0, 9])] {
        let mut stream = handshake(proxy.address(), &[]);
        let many = question.repeat(1_000);
        assert!(
            flood(&mut stream, (0..20_000).map(|_| many.clone())),
            "{question:?}"
        );
    }
    assert!(
        proxy.resident() < before + MAX_GROWTH_KB,
        "from {before} to {} kB",
        proxy.resident()
    );
    assert_eq!(get(proxy.address()).status, 200);
}

/// Clients that keep pinging but never read a response or send a body do not count against the
/// in-flight request limit forever.
#[test]
fn stalled_clients_do_not_exhaust_in_flight_limit() {
    let (_origin, proxy) = set_up("limits: {inFlight: 4}\ntimeouts: {body: 300ms, request: 600ms}");
    // First a zero flow-control window, then requests whose body never arrives.
    for (settings, flags) in [(&[0, 4, 0, 0, 0, 0][..], 5), (&[], 4)] {
        let mut stream = handshake(proxy.address(), settings);
        for number in 0..4 {
            stream
                .write_all(&frame(1, flags, 2 * number + 1, HEAD))
                .unwrap();
        }
        let start = Instant::now();
        let mut refused = false;
        loop {
            // Keep the connection alive.
            let _ = stream.write_all(&frame(6, 0, 0, &[7; 8]));
            match get(proxy.address()).status {
                200 if refused || start.elapsed() > Duration::from_secs(1) => break,
                503 => refused = true,
                _ => {}
            }
            assert!(start.elapsed() < TIMEOUT, "places are still held");
        }
    }
}
