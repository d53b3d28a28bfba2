//! Tests of `longhaul service`.

use std::io::Write;
use std::net::SocketAddr;
use std::thread;

use http_body_util::{BodyExt, Empty};
use hyper_util::rt::{TokioExecutor, TokioIo};
use longhaul_core::units::Span;
use nix::sys::signal::Signal;

use crate::programs::{Program, connect, read_response, send_request};

const GET: &str = "GET /x HTTP/1.1\r\nHost: s\r\n\r\n";

/// Sends a request, and returns the processing time that the service reports, in milliseconds.
fn processing(address: SocketAddr) -> f64 {
    let answer = send_request(address, GET).unwrap();
    assert_eq!(
        (answer.status, answer.header("x-longhaul-instance")),
        (200, Some("i1"))
    );
    answer
        .header("x-longhaul-processing")
        .unwrap()
        .parse::<Span>()
        .unwrap()
        .as_millis_f64()
}

#[test]
fn processing_time_includes_queueing() {
    let service = Program::start(&["service", "--time", "40ms", "--name", "i1"]);
    let address = service.address();
    let mut times: Vec<f64> = thread::scope(|scope| {
        let clients: Vec<_> = (0..3)
            .map(|_| scope.spawn(|| processing(address)))
            .collect();
        clients
            .into_iter()
            .map(|client| client.join().unwrap())
            .collect()
    });
    times.sort_by(f64::total_cmp);
    assert!(
        times[0] >= 40.0 && times[2] > times[0] + 40.0,
        "one after the other: {times:?}"
    );
    let metrics = send_request(address, "GET /metrics HTTP/1.1\r\nHost: s\r\n\r\n")
        .unwrap()
        .text();
    for line in [
        "longhaul_service_answered_total 3",
        "longhaul_service_present 0",
    ] {
        assert!(
            metrics.lines().any(|found| found == line),
            "{line} in {metrics}"
        );
    }
}

#[test]
fn cores_do_the_asked_work_side_by_side() {
    const REQUEST: &str = "GET / HTTP/1.1\r\nHost: s\r\nX-Longhaul-Work: 1s\r\n\r\n";
    let service = Program::start(&["service", "--time", "1ms", "--asked-work", "--cores", "3"]);
    let address = service.address();

    let clients = [(); 3].map(|()| thread::spawn(move || send_request(address, REQUEST).unwrap()));

    for client in clients {
        let answer = client.join().unwrap();
        let took: Span = answer
            .header("x-longhaul-processing")
            .unwrap()
            .parse()
            .unwrap();
        assert!(
            (Span::from_secs(1)..Span::from_secs(2)).contains(&took),
            "{took}"
        );
    }
}

#[test]
fn call_timeout_decides_whether_a_slow_dependency_fails_the_request() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let text = "\
apiVersion: longhaul/v1
services: [{name: a, cpu: 1, memory: 1}, {name: b, cpu: 1, memory: 1}]
calls: []
requests: {post: {to: a, then: [{to: b}]}}
";
    std::fs::write(file.path(), text).unwrap();
    let slow = Program::start(&["service", "--time", "1s", "--cores", "2"]);
    let proxy = slow.address().to_string();

    for (timeout, succeeds) in [("100ms", false), ("1m", true)] {
        let application = [
            "--application",
            file.path().to_str().unwrap(),
            "--proxy",
            &proxy,
        ];
        let options = ["service", "--time", "0ms", "--call-timeout", timeout];
        let service = Program::start(&[&options[..], &application].concat());

        let request = "GET / HTTP/1.1\r\nHost: s\r\nX-Longhaul-Request: post\r\n\r\n";
        let answer = send_request(service.address(), request).unwrap();
        assert_eq!(
            answer.status == 200,
            succeeds,
            "{timeout}: {}",
            answer.text()
        );
    }
}

#[test]
fn application_service_calls_dependencies() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let text = "\
apiVersion: longhaul/v1
services: [{name: a, cpu: 1, memory: 1}, {name: b, cpu: 1, memory: 1}]
calls: []
requests: {post: {to: a, responseBytes: 7, then: [{to: b}, {together: [{to: b}, {to: b}]}]}}
";
    std::fs::write(file.path(), text).unwrap();
    // This service stands in for the proxy.
    let other = Program::start(&["service", "--time", "20ms"]);
    let args = [
        "--application",
        file.path().to_str().unwrap(),
        "--proxy",
        &other.address().to_string(),
    ];
    let service = Program::start(&[&["service", "--time", "0ms"], &args[..]].concat());
    let send = |kind: &str| {
        let request = format!("GET / HTTP/1.1\r\nHost: s\r\nX-Longhaul-Request: {kind}\r\n\r\n");
        send_request(service.address(), &request).unwrap()
    };
    let answer = send("post");
    assert_eq!((answer.status, answer.text().as_str()), (200, "......."));
    let took = answer
        .header("x-longhaul-processing")
        .unwrap()
        .parse::<Span>()
        .unwrap()
        .as_millis_f64();
    assert!(took >= 60.0, "three calls on one core: {took}");
    let metrics = send_request(other.address(), "GET /metrics HTTP/1.1\r\nHost: s\r\n\r\n")
        .unwrap()
        .text();
    assert!(
        metrics.contains("longhaul_service_answered_total 3"),
        "{metrics}"
    );
    let unknown = send("read");
    assert_eq!(
        (unknown.status, unknown.text().trim()),
        (400, "the application has no request `read`")
    );
    other.signal(Signal::SIGTERM);
    other.wait();
    let failed = send("post");
    assert!(
        failed.status == 502 && failed.text().starts_with("b: cannot connect: "),
        "{}",
        failed.text()
    );
}

#[test]
fn full_queue_rejects_requests_immediately() {
    let service = Program::start(&["service", "--time", "30s", "--queue", "0"]);
    let mut first = connect(service.address());
    first.write_all(GET.as_bytes()).unwrap();
    // Once the first request occupies the core, all others are rejected.
    let refused = loop {
        let answer = send_request(
            service.address(),
            "GET /metrics HTTP/1.1\r\nHost: s\r\n\r\n",
        )
        .unwrap();
        if answer.text().contains("longhaul_service_present 1") {
            break send_request(service.address(), GET).unwrap();
        }
    };
    assert_eq!(
        (refused.status, refused.header("retry-after")),
        (503, Some("1"))
    );
}

#[test]
fn shutdown_drains_requests() {
    let service = Program::start(&["service", "--time", "300ms"]);
    let address = service.address();
    let mut stream = connect(address);
    stream.write_all(GET.as_bytes()).unwrap();
    while !send_request(address, "GET /metrics HTTP/1.1\r\nHost: s\r\n\r\n")
        .unwrap()
        .text()
        .contains("present 1")
    {}
    service.signal(Signal::SIGTERM);
    assert_eq!(read_response(&mut stream).unwrap().status, 200);
    assert!(service.wait().success());
}

#[test]
fn cpu_workload_consumes_real_cpu_time() {
    let service = Program::start(&["service", "--time", "50ms", "--work", "cpu"]);
    assert_eq!(send_request(service.address(), GET).unwrap().status, 200);
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", service.child.id())).unwrap();
    // User time in hundredths of a second is field 14, the twelfth after the process name.
    let ticks: u64 = stat
        .rsplit(')')
        .next()
        .unwrap()
        .split_whitespace()
        .nth(11)
        .unwrap()
        .parse()
        .unwrap();
    assert!((3..30).contains(&ticks), "{ticks}");
}

#[test]
fn accepts_http2_prior_knowledge() {
    let service = Program::start(&["service", "--time", "1ms", "--body", "10"]);
    let address = service.address();
    let runtime = longhaul_dataplane::serving::runtime().unwrap();
    runtime.block_on(async {
        let stream = tokio::net::TcpStream::connect(address).await.unwrap();
        let io = TokioIo::new(stream);
        let (mut sender, connection) =
            hyper::client::conn::http2::handshake(TokioExecutor::new(), io)
                .await
                .unwrap();
        tokio::spawn(connection);
        let request = hyper::Request::get("http://s/x")
            .body(Empty::<bytes::Bytes>::new())
            .unwrap();
        let response = sender.send_request(request).await.unwrap();
        assert_eq!(response.status(), 200);
        assert_eq!(
            response
                .into_body()
                .collect()
                .await
                .unwrap()
                .to_bytes()
                .len(),
            10
        );
    });
}

/// With the default backlog of 128, a burst of clients would have to retry after a second.
#[test]
fn listen_backlog_is_large() {
    let service = Program::start(&["service", "--time", "1ms"]);
    let output = longhaul_harness::programs::command("ss")
        .args(["-Hltn", "src", &service.address().to_string()])
        .output()
        .unwrap();
    let line = String::from_utf8(output.stdout).unwrap();
    let queue: u32 = line.split_whitespace().nth(2).unwrap().parse().unwrap();
    let allowed: u32 = std::fs::read_to_string("/proc/sys/net/core/somaxconn")
        .unwrap()
        .trim()
        .parse()
        .unwrap();
    assert_eq!(queue, allowed.min(4_096), "{line}");
}

/// Asserts that `longhaul service` rejects `args`, and returns the error message.
fn error_for(args: &[&str]) -> String {
    let output = std::process::Command::new(env!("CARGO_BIN_EXE_longhaul"))
        .arg("service")
        .args(args)
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(2));
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn reports_start_up_errors() {
    assert!(error_for(&["--time", "soon"]).contains("number and a unit"));
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let message = error_for(&["--listen", &address]);
    assert!(
        message.starts_with(&format!(
            "error: cannot listen on {address}: Address already in use"
        )),
        "{message}"
    );
}

/// The call's time is all computing, which takes four times as long on a quarter of a core.
#[test]
fn computing_share_of_a_call_runs_on_the_nodes_cpu() {
    let folder = tempfile::tempdir().unwrap();
    let [application, cpu] = ["app.yaml", "cpu"].map(|name| folder.path().join(name));
    let text = "apiVersion: longhaul/v1\nservices: [{name: a, cpu: 1, memory: 1}]\n\
                requests: {get: {to: a, time: 100ms}}\n";
    std::fs::write(&application, text).unwrap();
    let line = format!(
        "service --time 0ms --application {} --proxy 127.0.0.1:9 --cpu-share 100% \
         --node-cpu {} --millicores 250",
        application.display(),
        cpu.display()
    );
    let service = Program::start(&Vec::from_iter(line.split_whitespace()));

    let request = "GET / HTTP/1.1\r\nHost: s\r\nX-Longhaul-Request: get\r\n\r\n";
    let begun = std::time::Instant::now();
    assert_eq!(
        send_request(service.address(), request).unwrap().status,
        200
    );
    assert!(begun.elapsed().as_millis() >= 399, "{:?}", begun.elapsed());
}
