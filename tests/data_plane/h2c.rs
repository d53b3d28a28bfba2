//! Tests of `longhaul proxy` with HTTP/2 instances: nginx, hyper and a scripted server.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::convert::Infallible;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::os::fd::OwnedFd;
use std::pin::Pin;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::thread;

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::{Body, Frame, Incoming};
use hyper::client::conn::http2 as client;
use hyper::header::{HeaderMap, HeaderName, HeaderValue};
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use nix::sys::signal::Signal;
use tempfile::TempDir;
use tokio::sync::Barrier;

use crate::fixture::{Files, admin, get, wait_for};
use crate::frames::{Action, Scripted, frame};
use crate::programs::{Program, connect, send_request};

/// Writes the files of a proxy that uses HTTP/2 to reach its instances.
fn files(more: &str, instances: &[(&str, SocketAddr)]) -> Files {
    let files = Files::new(more, instances);
    let text = std::fs::read_to_string(files.path("proxy.yaml")).unwrap();
    std::fs::write(
        files.path("proxy.yaml"),
        text.replace("round-robin}", "round-robin, protocol: h2c}"),
    )
    .unwrap();
    files
}

/// Returns the proxy's count of requests to `instance` with this outcome.
fn counted(proxy: &Program, instance: &str, outcome: &str) -> u64 {
    let prefix = format!(
        "longhaul_proxy_requests_total{{service=\"s\",instance=\"{instance}\",outcome=\"{outcome}\"}} "
    );
    let metrics = admin(proxy, "/metrics");
    metrics
        .lines()
        .find_map(|line| line.strip_prefix(&prefix))
        .unwrap_or_else(|| panic!("{metrics}"))
        .parse()
        .unwrap()
}

/// An nginx instance. It inherits an already bound socket, so no other test can take its port.
struct Nginx {
    child: Child,
    address: SocketAddr,
    _folder: TempDir,
}

impl Drop for Nginx {
    fn drop(&mut self) {
        // `SIGTERM` also stops the worker process.
        let pid = nix::unistd::Pid::from_raw(i32::try_from(self.child.id()).unwrap());
        let _ = nix::sys::signal::kill(pid, Signal::SIGTERM);
        let _ = self.child.wait();
    }
}

impl Nginx {
    /// Starts nginx, which echoes each request and sends GOAWAY after `requests` requests on a
    /// connection.
    fn start(requests: u32) -> Option<Self> {
        longhaul_harness::programs::find_or_skip("nginx")?;
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let address = listener.local_addr().unwrap();
        let folder = tempfile::tempdir().unwrap();
        let here = folder.path().display();
        let echo = "$server_protocol $request_method $host $request_uri $http_x_kept $content_length $connection";
        let config = format!(
            "daemon off;\nuser root;\nworker_processes 1;\npid {here}/pid;\nerror_log {here}/error.log;\nevents {{}}\nhttp {{\n\
             access_log off;\nkeepalive_requests {requests};\nclient_body_temp_path {here}/a;\nproxy_temp_path {here}/b;\n\
             fastcgi_temp_path {here}/c;\nuwsgi_temp_path {here}/d;\nscgi_temp_path {here}/e;\n\
             server {{ listen {address} http2; location / {{ return 200 \"{echo}\"; }} }}\n}}\n"
        );
        std::fs::write(folder.path().join("nginx.conf"), config).unwrap();
        // Pass the listening socket as descriptor 3, as nginx does during a binary upgrade.
        let script = "exec nginx -p \"$0\" -c \"$0/nginx.conf\" 3<&0 < /dev/null";
        let mut command = Command::new("sh");
        command
            .args(["-c", script])
            .arg(folder.path())
            .env("NGINX", "3;")
            .stderr(Stdio::null());
        command.env(
            "PATH",
            format!("{}:/usr/sbin", std::env::var("PATH").unwrap()),
        );
        let child = command.stdin(OwnedFd::from(listener)).spawn().unwrap();
        Some(Self {
            child,
            address,
            _folder: folder,
        })
    }
}

#[test]
fn forwards_to_nginx_across_goaways() {
    let Some(nginx) = Nginx::start(5) else {
        return;
    };
    let proxy = files("", &[("i1", nginx.address)]).run();
    let request = "POST /a?b=c HTTP/1.1\r\nHost: shop.example\r\nX-Kept: yes\r\nContent-Length: 5\r\n\r\nhello";
    let answer = send_request(proxy.address(), request).unwrap();
    assert_eq!(
        (answer.status, answer.header("x-longhaul-instance")),
        (200, Some("i1"))
    );
    assert!(
        answer
            .text()
            .starts_with("HTTP/2.0 POST shop.example /a?b=c yes 5 "),
        "{}",
        answer.text()
    );
    // GOAWAY follows every five requests, and neither clients nor the policy may notice.
    let mut connections = BTreeMap::<String, u32>::new();
    for _ in 0..23 {
        let answer = get(proxy.address());
        assert_eq!(answer.status, 200);
        *connections
            .entry(answer.text().rsplit(' ').next().unwrap().to_owned())
            .or_default() += 1;
    }
    assert!(
        connections.len() >= 5 && connections.values().all(|requests| *requests <= 6),
        "{connections:?}"
    );
    assert_eq!(
        (
            counted(&proxy, "i1", "answered"),
            counted(&proxy, "i1", "failed")
        ),
        (24, 0)
    );
    thread::scope(|scope| {
        let clients: Vec<_> = (0..8)
            .map(|_| {
                scope.spawn(|| {
                    (0..20)
                        .map(|_| get(proxy.address()).status)
                        .collect::<Vec<_>>()
                })
            })
            .collect();
        let statuses: BTreeSet<u16> = clients
            .into_iter()
            .flat_map(|client| client.join().unwrap())
            .collect();
        assert_eq!(statuses, BTreeSet::from([200]));
    });
}

/// A hyper server that blocks requests to `/held` until `party` of them have arrived, and records
/// the concurrency per connection.
struct BarrierServer {
    address: SocketAddr,
    concurrency: Arc<Mutex<Concurrency>>,
}

/// The current and the peak number of concurrent requests, by connection.
type Concurrency = BTreeMap<SocketAddr, (usize, usize)>;

impl BarrierServer {
    fn start(streams: u32, party: usize) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let held = Self {
            address: listener.local_addr().unwrap(),
            concurrency: Arc::default(),
        };
        let concurrency = Arc::clone(&held.concurrency);
        thread::spawn(move || {
            longhaul_dataplane::serving::runtime()
                .unwrap()
                .block_on(async {
                    let listener = tokio::net::TcpListener::from_std(listener).unwrap();
                    let party = Arc::new(Barrier::new(party));
                    while let Ok((stream, peer)) = listener.accept().await {
                        let (party, concurrency) = (Arc::clone(&party), Arc::clone(&concurrency));
                        let service = service_fn(move |request| {
                            echo(request, peer, Arc::clone(&party), Arc::clone(&concurrency))
                        });
                        let mut builder =
                            hyper::server::conn::http2::Builder::new(TokioExecutor::new());
                        builder.max_concurrent_streams(streams);
                        tokio::spawn(builder.serve_connection(TokioIo::new(stream), service));
                    }
                });
        });
        held
    }
}

/// A body that yields a fixed list of frames.
struct Frames(VecDeque<Frame<Bytes>>);

impl Body for Frames {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        Poll::Ready(self.0.pop_front().map(Ok))
    }
}

/// Echoes the body and trailers of a request.
async fn echo(
    request: Request<Incoming>,
    peer: SocketAddr,
    party: Arc<Barrier>,
    concurrency: Arc<Mutex<Concurrency>>,
) -> Result<Response<Frames>, Infallible> {
    let count = |by: isize| {
        let mut concurrency = concurrency.lock().unwrap();
        let (now, highest) = concurrency.entry(peer).or_default();
        *now = now.checked_add_signed(by).unwrap();
        *highest = (*highest).max(*now);
    };
    count(1);
    if request.uri().path() == "/held" {
        party.wait().await;
    }
    let te = request.headers().get("te").cloned();
    let mut body = request.into_body();
    let mut frames = VecDeque::new();
    while let Some(Ok(frame)) = body.frame().await {
        frames.push_back(frame);
    }
    let mut response = Response::new(Frames(frames));
    response
        .headers_mut()
        .extend(te.map(|te| (HeaderName::from_static("x-te"), te)));
    count(-1);
    Ok(response)
}

/// Sends a request over HTTP/2, and returns the head, body and trailers of the response.
async fn send_http2(
    address: SocketAddr,
    request: Request<Frames>,
) -> (Response<()>, Bytes, Option<HeaderMap>) {
    let stream = tokio::net::TcpStream::connect(address).await.unwrap();
    let (mut sender, connection) = client::handshake(TokioExecutor::new(), TokioIo::new(stream))
        .await
        .unwrap();
    tokio::spawn(connection);
    let (head, body) = sender.send_request(request).await.unwrap().into_parts();
    let collected = body.collect().await.unwrap();
    let trailers = collected.trailers().cloned();
    (
        Response::from_parts(head, ()),
        collected.to_bytes(),
        trailers,
    )
}

#[test]
fn bodies_and_trailers_pass_both_ways() {
    let origin = BarrierServer::start(100, 1);
    let proxy = files("", &[("i1", origin.address)]).run();
    longhaul_dataplane::serving::runtime()
        .unwrap()
        .block_on(async {
            let trailers = HeaderMap::from_iter([(
                HeaderName::from_static("x-sum"),
                HeaderValue::from_static("7"),
            )]);
            let large = Bytes::from(vec![b'x'; 3_000_000]);
            let frames = [
                Frame::data(large.clone()),
                Frame::data("end".into()),
                Frame::trailers(trailers.clone()),
            ];
            let request = Request::post("http://shop.example/x")
                .header("te", "trailers")
                .body(Frames(frames.into()))
                .unwrap();
            let (head, body, back) = send_http2(proxy.address(), request).await;
            assert_eq!(
                (head.status().as_u16(), &head.headers()["x-te"]),
                (200, &"trailers".parse().unwrap())
            );
            assert!(
                body.len() == large.len() + 3 && body.ends_with(b"xend"),
                "{}",
                body.len()
            );
            assert_eq!(back, Some(trailers));
        });
    // An HTTP/1.1 client gets the body in chunks.
    let answer = send_request(
        proxy.address(),
        "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 2\r\n\r\nhi",
    )
    .unwrap();
    assert_eq!(
        (answer.header("transfer-encoding"), answer.text()),
        (Some("chunked"), "2\r\nhi\r\n0\r\n\r\n".to_owned())
    );
}

fn held_status(address: SocketAddr) -> u16 {
    send_request(address, "GET /held HTTP/1.1\r\nHost: h\r\n\r\n")
        .unwrap()
        .status
}

/// The instance allows four streams per connection, so twelve held requests need three connections.
#[test]
fn honours_max_concurrent_streams() {
    let origin = BarrierServer::start(4, 12);
    let proxy = files("", &[("i1", origin.address)]).run();
    assert_eq!(get(proxy.address()).status, 200);
    assert_eq!(origin.concurrency.lock().unwrap().len(), 1);
    thread::scope(|scope| {
        let clients: Vec<_> = (0..12)
            .map(|_| scope.spawn(|| held_status(proxy.address())))
            .collect();
        assert!(
            clients
                .into_iter()
                .all(|client| client.join().unwrap() == 200)
        );
    });
    let concurrency = origin.concurrency.lock().unwrap();
    assert_eq!(
        concurrency
            .values()
            .map(|(_, highest)| *highest)
            .collect::<Vec<_>>(),
        [4, 4, 4],
        "{concurrency:?}"
    );
}

/// Requests that arrive during an HTTP/2 handshake wait for that connection instead of opening
/// more.
#[test]
fn concurrent_requests_share_one_connection() {
    let origin = BarrierServer::start(100, 40);
    let proxy = files("", &[("i1", origin.address)]).run();
    thread::scope(|scope| {
        let clients: Vec<_> = (0..40)
            .map(|_| scope.spawn(|| held_status(proxy.address())))
            .collect();
        assert!(
            clients
                .into_iter()
                .all(|client| client.join().unwrap() == 200)
        );
    });
    assert_eq!(
        origin
            .concurrency
            .lock()
            .unwrap()
            .values()
            .map(|(_, highest)| *highest)
            .collect::<Vec<_>>(),
        [40]
    );
}

/// Instances of `longhaul service` are swapped under load, and requests in flight at shutdown are
/// answered.
#[test]
fn instance_swaps_and_shutdown_lose_no_request() {
    let (first, second) = (
        Program::start(&["service", "--time", "1ms"]),
        Program::start(&["service", "--time", "1ms"]),
    );
    let files = files("", &[("i1", first.address())]);
    let proxy = files.start();
    let address = proxy.address();
    thread::scope(|scope| {
        let clients: Vec<_> = (0..4)
            .map(|_| scope.spawn(move || (0..60).all(|_| get(address).status == 200)))
            .collect();
        for turn in 0..10 {
            let (name, service) = [("i1", &first), ("i2", &second)][turn % 2];
            files.instances(&[(name, service.address())]);
            wait_for(&proxy, "/instances", |text| text.contains(name));
        }
        assert!(clients.into_iter().all(|client| client.join().unwrap()));
    });
    // An instance that shuts down sends GOAWAY, and the other one takes over.
    files.instances(&[("i1", first.address()), ("i2", second.address())]);
    wait_for(&proxy, "/instances", |text| {
        text.contains("i1") && text.contains("i2")
    });
    thread::scope(|scope| {
        let clients = scope.spawn(move || {
            (0..300)
                .map(|_| get(address).status)
                .collect::<BTreeSet<u16>>()
        });
        first.signal(Signal::SIGTERM);
        assert_eq!(clients.join().unwrap(), BTreeSet::from([200]));
    });
    let slow = Program::start(&["service", "--time", "300ms"]);
    files.instances(&[("i3", slow.address())]);
    wait_for(&proxy, "/instances", |text| text.contains("i3"));
    thread::scope(|scope| {
        let clients = scope.spawn(move || get(address).status);
        wait_for(&proxy, "/metrics", |text| {
            text.contains("longhaul_proxy_in_flight 1")
        });
        proxy.signal(Signal::SIGTERM);
        assert_eq!(clients.join().unwrap(), 200);
    });
    assert!(proxy.wait().success());
}

const GET: &str = "GET / HTTP/1.1\r\nHost: h\r\n\r\n";
const POST: &str = "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 2\r\n\r\nhi";
const EMPTY_POST: &str = "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 0\r\n\r\n";

/// A refused stream was not processed, so any method may be retried, unless its body was already
/// sent.
#[test]
fn retries_refused_streams() {
    let refusing = Scripted::start(|request| {
        vec![Action::Frame(frame(
            3,
            0,
            request.stream,
            &7_u32.to_be_bytes(),
        ))]
    });
    let good = Scripted::start(|request| vec![Action::Frame(frame(1, 5, request.stream, &[0x88]))]);
    let proxy = files("", &[("i1", refusing.address), ("i2", good.address)]).run();
    for request in [GET, GET, EMPTY_POST, EMPTY_POST] {
        let answer = send_request(proxy.address(), request).unwrap();
        assert_eq!(
            (answer.status, answer.header("x-longhaul-instance")),
            (200, Some("i2")),
            "{request}"
        );
    }
    assert_eq!((refusing.heads().len(), good.heads().len()), (4, 4));
    assert_eq!(counted(&proxy, "i1", "failed"), 4, "the policy is notified");
    let answer = send_request(proxy.address(), POST).unwrap();
    assert_eq!(
        (answer.status, answer.header("x-longhaul-instance")),
        (502, Some("i1"))
    );
    assert_eq!(
        refusing.connections(),
        1,
        "it is the stream that was refused, not the connection"
    );
}

/// Streams above the last ID in a GOAWAY were not processed. They are retried on a new connection,
/// without counting as failures.
#[test]
fn retries_unprocessed_streams_after_goaway() {
    let leaving = |last: u32| {
        move |request: crate::frames::RequestId| {
            if request.connection > 0 {
                return vec![Action::Frame(frame(1, 5, request.stream, &[0x88]))];
            }
            vec![
                Action::Frame(frame(
                    7,
                    0,
                    0,
                    &[last.to_be_bytes(), 0_u32.to_be_bytes()].concat(),
                )),
                Action::End,
            ]
        }
    };
    let origin = Scripted::start(leaving(0));
    let proxy = files("", &[("i1", origin.address)]).run();
    assert_eq!(
        send_request(proxy.address(), EMPTY_POST).unwrap().status,
        200
    );
    assert_eq!(
        (
            origin.connections(),
            counted(&proxy, "i1", "failed"),
            counted(&proxy, "i1", "answered")
        ),
        (2, 0, 1)
    );
    // The stream with the last ID may have been processed.
    let origin = Scripted::start(leaving(1));
    let proxy = files("", &[("i1", origin.address)]).run();
    assert_eq!(send_request(proxy.address(), GET).unwrap().status, 502);
    assert_eq!(
        (origin.heads().len(), counted(&proxy, "i1", "failed")),
        (1, 1)
    );
    assert_eq!(send_request(proxy.address(), GET).unwrap().status, 200);
}

/// An instance that shuts down during the handshake sends its settings and GOAWAY together.
#[test]
fn goaway_during_handshake_loses_no_request() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let closing = thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        drop(listener);
        stream.read_exact(&mut [0; 24]).unwrap();
        let graceful = [i32::MAX.to_be_bytes(), [0; 4]].concat();
        let frames = [frame(4, 0, 0, &[]), frame(7, 0, 0, &graceful)];
        stream.write_all(&frames.concat()).unwrap();
        std::io::copy(&mut stream, &mut std::io::sink()).unwrap();
    });
    let good = Scripted::start(|request| vec![Action::Frame(frame(1, 5, request.stream, &[0x88]))]);
    let proxy = files("", &[("i1", address), ("i2", good.address)]).run();
    assert_eq!(send_request(proxy.address(), POST).unwrap().status, 200);
    assert_eq!(counted(&proxy, "i1", "failed"), 1);
    closing.join().unwrap();
}

/// Nothing is sent before the instance's SETTINGS, so a request can be retried if the instance
/// closes first or uses another protocol.
#[test]
fn retries_after_failed_handshake() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for (turn, stream) in listener.incoming().map_while(Result::ok).enumerate() {
            let mut stream = stream;
            let mut preface = [0; 24];
            let _ = stream.read_exact(&mut preface);
            if turn % 2 == 0 {
                let _ = stream.write_all(b"HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n");
            }
        }
    });
    let good = Scripted::start(|request| vec![Action::Frame(frame(1, 5, request.stream, &[0x88]))]);
    let proxy = files("", &[("i1", address), ("i2", good.address)]).run();
    for request in [GET, EMPTY_POST, GET, EMPTY_POST] {
        let answer = send_request(proxy.address(), request).unwrap();
        assert_eq!(
            (answer.status, answer.header("x-longhaul-instance")),
            (200, Some("i2")),
            "{request}"
        );
    }
    assert_eq!(
        (good.heads().len(), counted(&proxy, "i1", "failed")),
        (4, 4)
    );
    let proxy = files("", &[("i1", address)]).run();
    assert_eq!(get(proxy.address()).status, 502);
}

/// Requests that may have been processed are not retried, even idempotent ones.
#[test]
fn possibly_processed_requests_are_not_retried() {
    type Script = fn(u32) -> Vec<Action>;
    let scripts: [(&str, Script); 6] = [
        ("reset", |stream| {
            vec![Action::Frame(frame(3, 0, stream, &2_u32.to_be_bytes()))]
        }),
        ("hung up", |_| vec![Action::End]),
        ("no frame", |_| {
            vec![Action::Frame(
                b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n".to_vec(),
            )]
        }),
        ("a field of one hop", |stream| {
            vec![Action::Frame(frame(
                1,
                5,
                stream,
                b"\x88\x00\x0aconnection\x05close",
            ))]
        }),
        ("no status", |stream| {
            vec![Action::Frame(frame(1, 5, stream, &[0x86]))]
        }),
        ("a table beyond its size", |stream| {
            vec![Action::Frame(frame(
                1,
                5,
                stream,
                &[0x3f, 0xff, 0xff, 0xff, 0x0f, 0x88],
            ))]
        }),
    ];
    for (what, script) in scripts {
        let origin = Scripted::start(move |request| script(request.stream));
        let proxy = files("", &[("i1", origin.address)]).run();
        assert_eq!(
            send_request(proxy.address(), GET).unwrap().status,
            502,
            "{what}"
        );
        assert_eq!(
            (origin.heads().len(), counted(&proxy, "i1", "failed")),
            (1, 1),
            "{what}"
        );
    }
}

/// After a timeout the next request uses a new connection. A client that disconnects causes
/// `RST_STREAM`.
#[test]
fn handles_timeouts_and_client_disconnects() {
    let origin = Scripted::start(|request| match request.connection {
        0 => Vec::new(),
        _ => vec![Action::Frame(frame(1, 5, request.stream, &[0x88]))],
    });
    let proxy = files("timeouts: {request: 300ms}", &[("i1", origin.address)]).run();
    assert_eq!(get(proxy.address()).status, 504);
    assert_eq!(
        (get(proxy.address()).status, get(proxy.address()).status),
        (200, 200)
    );
    assert_eq!(
        (origin.connections(), counted(&proxy, "i1", "timed_out")),
        (2, 1)
    );
    let origin = Scripted::start(|_| Vec::new());
    let proxy = files("", &[("i1", origin.address)]).run();
    let mut stream = connect(proxy.address());
    stream.write_all(GET.as_bytes()).unwrap();
    origin.wait_for(|frames| frames.iter().any(|(kind, _)| *kind == 1));
    drop(stream);
    origin.wait_for(|frames| frames.contains(&(3, 8_u32.to_be_bytes().to_vec())));
}

/// HTTP/1.0 requests may lack a host. An invalid host is rejected before any instance sees it.
#[test]
fn host_header_becomes_http2_authority() {
    let Some(nginx) = Nginx::start(1_000) else {
        return;
    };
    let proxy = files("", &[("i1", nginx.address)]).run();
    let send = |request: &str| send_request(proxy.address(), request).unwrap();
    assert_eq!(send("GET / HTTP/1.1\r\nHost: a@b\r\n\r\n").status, 400);
    assert_eq!(send("GET / HTTP/1.1\r\nHost: a/b\r\n\r\n").status, 400);
    let text = send("OPTIONS http://shop.example:81 HTTP/1.1\r\nHost: other\r\n\r\n").text();
    assert!(
        text.starts_with("HTTP/2.0 OPTIONS shop.example / "),
        "{text}"
    );
    let origin =
        Scripted::start(|request| vec![Action::Frame(frame(1, 5, request.stream, &[0x88]))]);
    let proxy = files("", &[("i1", origin.address)]).run();
    assert_eq!(
        send_request(proxy.address(), "GET / HTTP/1.0\r\n\r\n")
            .unwrap()
            .status,
        200
    );
}
