//! Tests of the proxy's fast path for simple HTTP/1.1 requests, and of every fallback to the
//! general path.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread;

use nix::sys::signal::Signal;

use crate::fixture::{Files, admin, wait_for};
use crate::programs::{HttpResponse, Program, connect, read_response};
use longhaul_harness::uninterrupted;

/// An HTTP/1.1 server that answers each request target with scripted raw bytes.
struct Scripted {
    address: SocketAddr,
    heads: Arc<Mutex<Vec<String>>>,
    connections: Arc<Mutex<u32>>,
}

/// The pieces of a response, each written separately; `None` closes the connection.
type Script = Vec<Option<String>>;

impl Scripted {
    fn start(scripts: &[(&str, Script)]) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let scripted = Self {
            address: listener.local_addr().unwrap(),
            heads: Arc::default(),
            connections: Arc::default(),
        };
        let scripts: BTreeMap<String, Script> = scripts
            .iter()
            .map(|(target, script)| ((*target).to_owned(), script.clone()))
            .collect();
        let (heads, connections) = (
            Arc::clone(&scripted.heads),
            Arc::clone(&scripted.connections),
        );
        thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                *connections.lock().unwrap() += 1;
                let (scripts, heads) = (scripts.clone(), Arc::clone(&heads));
                thread::spawn(move || serve(stream, &scripts, &heads));
            }
        });
        scripted
    }

    fn targets(&self) -> Vec<String> {
        let heads = self.heads.lock().unwrap();
        heads
            .iter()
            .map(|head| head.split(' ').nth(1).unwrap().to_owned())
            .collect()
    }
}

fn serve(mut stream: TcpStream, scripts: &BTreeMap<String, Script>, heads: &Mutex<Vec<String>>) {
    stream.set_nodelay(true).unwrap();
    let mut head = Vec::new();
    loop {
        let mut byte = [0];
        if uninterrupted(|| stream.read(&mut byte)).unwrap_or(0) == 0 {
            return;
        }
        head.push(byte[0]);
        if !head.ends_with(b"\r\n\r\n") {
            continue;
        }
        let mut text = String::from_utf8(std::mem::take(&mut head)).unwrap();
        let target = text.split(' ').nth(1).unwrap().to_owned();
        let length = text.lines().find_map(|line| {
            line.to_lowercase()
                .strip_prefix("content-length: ")?
                .parse()
                .ok()
        });
        let mut body = vec![0; length.unwrap_or(0)];
        if stream.read_exact(&mut body).is_err() {
            return;
        }
        text.push_str(std::str::from_utf8(&body).unwrap());
        heads.lock().unwrap().push(text);
        for piece in &scripts[&target] {
            let Some(piece) = piece else { return };
            if stream.write_all(piece.as_bytes()).is_err() {
                return;
            }
        }
    }
}

fn script_of(pieces: &[&str]) -> Script {
    pieces
        .iter()
        .map(|piece| Some((*piece).to_owned()))
        .collect()
}

const PLAIN: &str = "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nplain";

fn send_get(stream: &mut TcpStream, target: &str) -> HttpResponse {
    send(stream, "GET", target, "")
}

/// Sends head and body in a single write, and reads the response.
fn send(stream: &mut TcpStream, method: &str, target: &str, body: &str) -> HttpResponse {
    let length = if method == "GET" {
        String::new()
    } else {
        format!("Content-Length: {}\r\n", body.len())
    };
    let request = format!("{method} {target} HTTP/1.1\r\nHost: h\r\n{length}\r\n{body}");
    stream.write_all(request.as_bytes()).unwrap();
    read_response(stream).unwrap()
}

/// Returns the number of requests that took the fast path.
fn fast_path_count(proxy: &Program) -> u64 {
    let metrics = admin(proxy, "/metrics");
    let line = metrics
        .lines()
        .find_map(|line| line.strip_prefix("longhaul_proxy_plain_total "));
    line.unwrap().parse().unwrap()
}

#[test]
fn forwards_plain_requests_unchanged() {
    let instance = Scripted::start(&[("/a?b", script_of(&[PLAIN]))]);
    let files = Files::new("accessLog: access.jsonl", &[("i1", instance.address)]);
    let proxy = files.start();
    let mut stream = connect(proxy.address());
    for _ in 0..3 {
        stream
            .write_all(
                b"GET /a?b HTTP/1.1\r\nHost: h\r\nX-Kept: Yes\r\nConnection: keep-alive\r\n\r\n",
            )
            .unwrap();
        let answer = read_response(&mut stream).unwrap();
        assert_eq!((answer.status, answer.text().as_str()), (200, "plain"));
        assert_eq!(
            (answer.header("via"), answer.header("x-longhaul-instance")),
            (Some("1.1 longhaul"), Some("i1"))
        );
        let date = answer.header("date").unwrap();
        assert!(date.len() == 29 && date.ends_with(" GMT"), "{date}");
    }
    let expected = "GET /a?b HTTP/1.1\r\nHost: h\r\nX-Kept: Yes\r\nvia: 1.1 longhaul\r\n\r\n";
    assert_eq!(*instance.heads.lock().unwrap(), [expected; 3]);
    assert_eq!(
        (
            fast_path_count(&proxy),
            *instance.connections.lock().unwrap()
        ),
        (3, 1),
        "by one connection"
    );
    assert!(admin(&proxy, "/metrics").contains("outcome=\"answered\"} 3"));
    proxy.signal(Signal::SIGTERM);
    assert!(proxy.wait().success());
    let log = std::fs::read_to_string(files.path("access.jsonl")).unwrap();
    assert_eq!(log.lines().count(), 3);
    let line: serde_json::Value = serde_json::from_str(log.lines().last().unwrap()).unwrap();
    assert_eq!(
        (&line["target"], &line["status"], &line["instance"]),
        (&"/a?b".into(), &200.into(), &"i1".into())
    );
}

#[test]
fn small_bodies_take_fast_path() {
    let instance = Scripted::start(&[("/", script_of(&[PLAIN]))]);
    let proxy = Files::new("", &[("i1", instance.address)]).run();
    let mut stream = connect(proxy.address());
    for (method, body) in [
        ("POST", "hello"),
        ("PUT", ""),
        ("PATCH", "GET / HTTP/1.1\r\nHost: h\r\n\r\n"),
        ("DELETE", "x"),
    ] {
        assert_eq!(send(&mut stream, method, "/", body).text(), "plain");
        let head = format!(
            "{method} / HTTP/1.1\r\nHost: h\r\nContent-Length: {}\r\nvia: 1.1 longhaul\r\n\r\n",
            body.len()
        );
        assert_eq!(instance.heads.lock().unwrap().pop(), Some(head + body));
    }
    assert_eq!(fast_path_count(&proxy), 4);
    // This body arrives in two parts.
    stream
        .write_all(b"POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 5\r\n\r\nhe")
        .unwrap();
    wait_for(&proxy, "/metrics", |text| {
        text.contains("longhaul_proxy_in_flight 1")
    });
    stream.write_all(b"llo").unwrap();
    assert_eq!(read_response(&mut stream).unwrap().text(), "plain");
    assert!(
        instance
            .heads
            .lock()
            .unwrap()
            .pop()
            .unwrap()
            .ends_with("\r\n\r\nhello")
    );
    assert_eq!(fast_path_count(&proxy), 4);
}

/// Tries each unusual response as a connection's first and second request, followed by a plain one.
#[test]
fn unusual_response_affects_only_its_request() {
    let large = "x".repeat(1_000_000);
    let long = format!("HTTP/1.1 200 OK\r\nContent-Length: 1000000\r\n\r\n{large}");
    let chunked = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";
    let mut to_the_end = script_of(&["HTTP/1.1 200 OK\r\n\r\n", "to the end"]);
    to_the_end.push(None);
    let mut last =
        script_of(&["HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 4\r\n\r\nlast"]);
    last.push(None);
    let scripts = [
        ("/plain", script_of(&[PLAIN])),
        ("/chunks", script_of(&[chunked, "5\r\nhello\r\n0\r\n\r\n"])),
        (
            "/at-once",
            script_of(&[&format!("{chunked}5\r\nhello\r\n0\r\n\r\n")]),
        ),
        (
            "/two-pieces",
            script_of(&["HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n", "plain"]),
        ),
        (
            "/head-in-two",
            script_of(&["HTTP/1.1 200 OK\r\nConte", "nt-Length: 5\r\n\r\nplain"]),
        ),
        ("/long", script_of(&[&long])),
        (
            "/early",
            script_of(&["HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\n", PLAIN]),
        ),
        ("/nothing", script_of(&["HTTP/1.1 204 No Content\r\n\r\n"])),
        (
            "/same",
            script_of(&["HTTP/1.1 304 Not Modified\r\nETag: \"a\"\r\n\r\n"]),
        ),
        ("/last", last),
        ("/end", to_the_end),
        ("/none", vec![None]),
        ("/garbage", script_of(&["SSH-2.0-OpenSSH\r\n"])),
        ("/broken", vec![Some("HTTP/1.1 200 O".to_owned()), None]),
    ];
    let instance = Scripted::start(&scripts);
    let proxy = Files::new("", &[("i1", instance.address)]).run();
    let mut expected = Vec::new();
    for (target, status, body) in [
        ("/chunks", 200, "5\r\nhello\r\n0\r\n\r\n"),
        ("/at-once", 200, "5\r\nhello\r\n0\r\n\r\n"),
        ("/two-pieces", 200, "plain"),
        ("/head-in-two", 200, "plain"),
        ("/long", 200, large.as_str()),
        ("/early", 200, "plain"),
        ("/nothing", 204, ""),
        ("/same", 304, ""),
        ("/last", 200, "last"),
        ("/end", 200, "A\r\nto the end\r\n0\r\n\r\n"),
        ("/none", 502, "the instance failed\n"),
        ("/garbage", 502, "the instance failed\n"),
        ("/broken", 502, "the instance failed\n"),
    ] {
        for (before, method) in [(0, "GET"), (1, "GET"), (0, "POST"), (1, "POST")] {
            let mut stream = connect(proxy.address());
            let mut targets = vec!["/plain"; before];
            targets.extend([target, "/plain"]);
            for current in targets {
                let answer = send(&mut stream, method, current, "");
                let wanted = if current == target {
                    (status, body)
                } else {
                    (200, "plain")
                };
                assert_eq!(
                    (answer.status, answer.text().as_str()),
                    wanted,
                    "{current} after {before} for {target}"
                );
                assert_eq!(
                    answer.header("x-longhaul-instance"),
                    Some("i1"),
                    "{current}"
                );
                expected.push(current.to_owned());
                // A GET on a reused connection is retried once, as the server may have closed the
                // connection while the request was in flight.
                if method == "GET" && ["/none", "/broken"].contains(&current) {
                    expected.push(current.to_owned());
                }
            }
        }
    }
    assert_eq!(
        instance.targets(),
        expected,
        "each was asked as often as it may be"
    );
    assert!(admin(&proxy, "/metrics").contains("longhaul_proxy_in_flight 0"));
}

/// The start of a response is forwarded before the rest has arrived.
#[test]
fn responses_are_streamed() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let (sender, receiver): (Sender<()>, Receiver<()>) = channel();
    let serving = thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        assert!(uninterrupted(|| stream.read(&mut [0; 1_000])).unwrap() > 0);
        stream
            .write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nfirst")
            .unwrap();
        receiver.recv().unwrap();
        stream.write_all(b" last").unwrap();
        stream
    });
    let proxy = Files::new("", &[("i1", address)]).run();
    let mut stream = connect(proxy.address());
    stream
        .write_all(b"GET / HTTP/1.1\r\nHost: h\r\n\r\n")
        .unwrap();
    let mut bytes = Vec::new();
    while !bytes.ends_with(b"first") {
        let mut piece = [0; 1_000];
        let length = uninterrupted(|| stream.read(&mut piece)).unwrap();
        assert!(length > 0, "{bytes:?}");
        bytes.extend_from_slice(&piece[..length]);
    }
    sender.send(()).unwrap();
    let mut rest = [0; 5];
    stream.read_exact(&mut rest).unwrap();
    assert_eq!(&rest, b" last");
    drop(serving.join().unwrap());
}

#[test]
fn pipelined_requests_keep_order() {
    let names: Vec<String> = (0..20).map(|number| format!("/{number}")).collect();
    let scripts: Vec<(&str, Script)> = names
        .iter()
        .map(|name| {
            (
                name.as_str(),
                script_of(&[&format!(
                    "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{name}",
                    name.len()
                )]),
            )
        })
        .collect();
    let instance = Scripted::start(&scripts);
    let proxy = Files::new("", &[("i1", instance.address)]).run();
    let all: String = names
        .iter()
        .flat_map(|name| ["GET ", name, " HTTP/1.1\r\nHost: h\r\n\r\n"])
        .collect();
    // The order holds wherever the stream is split. A split inside a head leaves the fast path.
    for cut in [all.len(), 1, 40, 33, all.len() - 1] {
        let mut stream = connect(proxy.address());
        stream.set_nodelay(true).unwrap();
        stream.write_all(&all.as_bytes()[..cut]).unwrap();
        stream.write_all(&all.as_bytes()[cut..]).unwrap();
        for name in &names {
            assert_eq!(read_response(&mut stream).unwrap().text(), *name);
        }
    }
    assert_eq!(instance.targets().len(), 5 * names.len());
    assert!(
        fast_path_count(&proxy) >= 20,
        "all of those that came in one piece"
    );
}

#[test]
fn client_disconnect_closes_upstream() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let proxy = Files::new("", &[("i1", listener.local_addr().unwrap())]).run();
    for how in [Shutdown::Both, Shutdown::Write] {
        let mut stream = connect(proxy.address());
        stream
            .write_all(b"GET / HTTP/1.1\r\nHost: h\r\n\r\n")
            .unwrap();
        let (mut instance, _) = listener.accept().unwrap();
        assert!(uninterrupted(|| instance.read(&mut [0; 1_000])).unwrap() > 0);
        stream.shutdown(how).unwrap();
        assert_eq!(
            uninterrupted(|| instance.read(&mut [0])).unwrap_or(0),
            0,
            "its connection ends"
        );
    }
    wait_for(&proxy, "/metrics", |text| {
        text.contains("longhaul_proxy_in_flight 0") && text.contains("outcome=\"timed_out\"} 2")
    });
}

/// Clients do not notice when an instance closes an idle connection.
#[test]
fn closed_idle_upstream_causes_no_error() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let proxy = Files::new("", &[("i1", listener.local_addr().unwrap())]).run();
    let mut stream = connect(proxy.address());
    for _ in 0..5 {
        stream
            .write_all(b"GET / HTTP/1.1\r\nHost: h\r\n\r\n")
            .unwrap();
        let (mut instance, _) = listener.accept().unwrap();
        assert!(uninterrupted(|| instance.read(&mut [0; 1_000])).unwrap() > 0);
        instance.write_all(PLAIN.as_bytes()).unwrap();
        assert_eq!(read_response(&mut stream).unwrap().text(), "plain");
        instance.shutdown(Shutdown::Both).unwrap();
    }
    assert_eq!(fast_path_count(&proxy), 5);
}

#[test]
fn fast_path_retries_request_that_was_never_sent() {
    let closed_port = TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap();
    let instance = Scripted::start(&[("/", script_of(&[PLAIN]))]);
    let proxy = Files::new("", &[("i1", closed_port), ("i2", instance.address)]).run();
    for _ in 0..4 {
        let answer = send_get(&mut connect(proxy.address()), "/");
        assert_eq!(
            (answer.status, answer.header("x-longhaul-instance")),
            (200, Some("i2"))
        );
    }
    assert_eq!(instance.targets().len(), 4);
    let metrics = admin(&proxy, "/metrics");
    let failed = metrics.lines().find_map(|line| {
        line.strip_prefix(
            "longhaul_proxy_requests_total{service=\"s\",instance=\"i1\",outcome=\"failed\"} ",
        )
    });
    let failed: u64 = failed.unwrap().parse().unwrap();
    assert!(
        failed > 0 && metrics.contains(&format!("longhaul_proxy_retries_total {failed}")),
        "{metrics}"
    );
}

#[test]
fn response_during_shutdown_has_connection_close_header() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let proxy = Files::new("", &[("i1", listener.local_addr().unwrap())]).run();
    let mut stream = connect(proxy.address());
    stream
        .write_all(b"GET / HTTP/1.1\r\nHost: h\r\n\r\n")
        .unwrap();
    let (mut instance, _) = listener.accept().unwrap();
    assert!(uninterrupted(|| instance.read(&mut [0; 1_000])).unwrap() > 0);
    proxy.signal(Signal::SIGTERM);
    let address = proxy.address();
    while TcpStream::connect(address).is_ok() {
        thread::yield_now();
    }
    instance.write_all(PLAIN.as_bytes()).unwrap();
    let answer = read_response(&mut stream).unwrap();
    assert_eq!(
        (answer.text().as_str(), answer.header("connection")),
        ("plain", Some("close"))
    );
    assert!(proxy.wait().success());
}

#[test]
fn closes_idle_clients() {
    let instance = Scripted::start(&[("/", script_of(&[PLAIN]))]);
    let proxy = Files::new(
        "timeouts: {idle: 2s, request: 10m}",
        &[("i1", instance.address)],
    )
    .run();
    let mut stream = connect(proxy.address());
    assert_eq!(send_get(&mut stream, "/").text(), "plain");
    let start = std::time::Instant::now();
    assert_eq!(send_get(&mut stream, "/").text(), "plain");
    assert_eq!(uninterrupted(|| stream.read(&mut [0])).unwrap(), 0);
    let waited = start.elapsed().as_millis();
    assert!(waited >= 1_000, "{waited} ms");
}

/// A response that is sent before the request has been fully uploaded reaches the client, and the
/// upstream connection is then closed.
#[test]
fn forwards_response_sent_before_request_ends() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let proxy = Files::new("", &[("i1", listener.local_addr().unwrap())]).run();
    let mut stream = connect(proxy.address());
    stream
        .write_all(b"POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 100000\r\n\r\nhello")
        .unwrap();
    let (mut instance, _) = listener.accept().unwrap();
    assert!(uninterrupted(|| instance.read(&mut [0; 1_000])).unwrap() > 0);
    instance
        .write_all(b"HTTP/1.1 413 Too Much\r\nContent-Length: 4\r\n\r\nmuch")
        .unwrap();
    let answer = read_response(&mut stream).unwrap();
    assert_eq!((answer.status, answer.text().as_str()), (413, "much"));
    let mut rest = [0; 1_000];
    while uninterrupted(|| instance.read(&mut rest)).unwrap_or(0) > 0 {}
    let mut stream = connect(proxy.address());
    stream
        .write_all(b"GET / HTTP/1.1\r\nHost: h\r\n\r\n")
        .unwrap();
    let (mut instance, _) = listener.accept().unwrap();
    assert!(uninterrupted(|| instance.read(&mut [0; 1_000])).unwrap() > 0);
    instance.write_all(PLAIN.as_bytes()).unwrap();
    assert_eq!(read_response(&mut stream).unwrap().text(), "plain");
}
