//! Tests of `longhaul load`.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::process::{Command, Output, Stdio};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::programs::Program;
use crate::traffic::Application;
use longhaul_harness::uninterrupted;

/// The value of each limit that a test is not about, as a busy machine exceeds the defaults.
const GENEROUS_LIMIT: &str = "60s";

fn load(address: SocketAddr, args: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_longhaul"));
    command
        .args(["load", &format!("http://{address}/x")])
        .args(args)
        .output()
        .unwrap()
}

fn figures(folder: &tempfile::TempDir) -> serde_json::Value {
    let text = std::fs::read_to_string(folder.path().join("load.json")).unwrap();
    serde_json::from_str::<serde_json::Value>(&text).unwrap()["figures"].take()
}

/// Starts a server that answers at once, except that request number `at` blocks all requests for
/// `pause`.
fn pausing_server(pause: Duration, at: u32) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let counter = Arc::new(Mutex::new(0));
    thread::spawn(move || {
        for mut stream in listener.incoming().map_while(Result::ok) {
            let counter = Arc::clone(&counter);
            thread::spawn(move || {
                let mut bytes = [0; 4_096];
                while uninterrupted(|| stream.read(&mut bytes)).is_ok_and(|length| length > 0) {
                    let mut count = counter.lock().unwrap();
                    *count += 1;
                    if *count == at {
                        thread::sleep(pause);
                    }
                    drop(count);
                    let _ = stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok");
                }
            });
        }
    });
    address
}

/// At 100 requests a second, a 600 ms pause delays about 60 requests, half of them by more than 300
/// ms. A closed-loop client would see only one slow request.
#[test]
fn avoids_coordinated_omission() {
    let address = pausing_server(Duration::from_millis(600), 50);
    let folder = tempfile::tempdir().unwrap();
    let (json, csv) = (
        folder.path().join("load.json"),
        folder.path().join("load.csv"),
    );
    let args = [
        "--request-rate",
        "100/s",
        "--for",
        "2s",
        "--timeout",
        GENEROUS_LIMIT,
        "--lateness",
        GENEROUS_LIMIT,
    ];
    let output = load(
        address,
        &[
            &args[..],
            &[
                "--json",
                json.to_str().unwrap(),
                "--csv",
                csv.to_str().unwrap(),
            ],
        ]
        .concat(),
    );
    assert_eq!(
        output.status.code(),
        Some(0),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let figures = figures(&folder);
    assert_eq!(
        (&figures["requests"], &figures["endings"]["ok"]),
        (&200.into(), &200.into())
    );
    let longest = figures["latency"]["max_ms"].as_f64().unwrap();
    assert!(longest >= 595.0, "{longest}");
    let mut rows = csv::Reader::from_path(&csv).unwrap();
    let columns =
        "client,intended_ms,lateness_ms,latency_ms,outcome,status,good,instance,processing_ms";
    assert_eq!(
        rows.headers().unwrap().iter().collect::<Vec<_>>().join(","),
        columns
    );
    assert!(figures.get("kinds").is_none(), "{figures}");
    let rows: Vec<csv::StringRecord> = rows.records().map(Result::unwrap).collect();
    assert_eq!(rows.len(), 200);
    let slow = rows
        .iter()
        .filter(|row| row[3].parse::<f64>().unwrap() >= 300.0)
        .count();
    assert!(slow >= 25, "{slow}");
    // Each request was scheduled 10 ms after the previous one, regardless of its outcome.
    let intended: Vec<f64> = rows.iter().map(|row| row[1].parse().unwrap()).collect();
    assert!(
        intended
            .windows(2)
            .all(|pair| (pair[1] - pair[0] - 10.0).abs() < 0.001)
    );
}

#[test]
fn sends_its_method_once_it_has_a_start_time() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/x", listener.local_addr().unwrap());
    let mut running = Command::new(env!("CARGO_BIN_EXE_longhaul"))
        .args(["load", &url, "--request-rate", "10/s", "--for", "1s"])
        .args(["--method", "PUT", "--start-on-input"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();

    let mut lines = BufReader::new(running.stdout.take().unwrap()).lines();
    let ready = lines.next().unwrap().unwrap();
    assert!(ready.contains(r#""ready":true"#), "{ready}");
    writeln!(running.stdin.take().unwrap(), "0").unwrap();

    let (stream, _) = listener.accept().unwrap();
    let request = BufReader::new(stream).lines().next().unwrap().unwrap();
    assert_eq!(request, "PUT /x HTTP/1.1");
    running.wait().unwrap();
}

#[test]
fn ctrl_c_reports_partial_results() {
    let folder = tempfile::tempdir().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let mut command = Command::new(env!("CARGO_BIN_EXE_longhaul"));
    command.args([
        "load",
        &url,
        "--request-rate",
        "100/s",
        "--for",
        "1h",
        "--json",
        "load.json",
        "--csv",
        "load.csv",
    ]);
    let running = command
        .current_dir(folder.path())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let (mut stream, _) = listener.accept().unwrap();
    let mut bytes = [0; 4_096];
    for _ in 0..20 {
        assert!(uninterrupted(|| stream.read(&mut bytes)).unwrap() > 0);
        stream
            .write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")
            .unwrap();
    }
    let process = Pid::from_raw(running.id().try_into().unwrap());
    // Two signals in a row, as `timeout(1)` signals the program and then its process group.
    kill(process, Signal::SIGINT).unwrap();
    kill(process, Signal::SIGTERM).unwrap();
    let output = running.wait_with_output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(130), "{text}");
    assert!(
        text.contains("\nincomplete: stopped by a signal after ") && text.contains(" of 3600s"),
        "{text}"
    );
    let read = |name: &str| std::fs::read_to_string(folder.path().join(name)).unwrap();
    let document: serde_json::Value = serde_json::from_str(&read("load.json")).unwrap();
    assert!(
        document["incomplete"]["after_ms"].as_f64().unwrap() > 0.0,
        "{document}"
    );
    assert!(
        document["figures"]["endings"]["ok"].as_u64().unwrap() >= 19,
        "{document}"
    );
    let rows = read("load.csv");
    assert!(
        rows.starts_with("# incomplete: stopped by a signal") && rows.lines().count() > 20,
        "{rows}"
    );
}

#[test]
fn reports_falling_behind_send_schedule() {
    let service = Program::start(&["service", "--time", "20ms"]);
    let output = load(
        service.address(),
        &[
            "--request-rate",
            "100/s",
            "--for",
            "1s",
            "--connections",
            "1",
            "--timeout",
            GENEROUS_LIMIT,
        ],
    );
    let text = String::from_utf8(output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(1), "{text}");
    assert!(
        text.contains("the schedule was NOT kept: requests were sent"),
        "{text}"
    );
    let output = load(
        service.address(),
        &[
            "--request-rate",
            "100/s",
            "--for",
            "500ms",
            "--in-flight",
            "1",
            "--lateness",
            GENEROUS_LIMIT,
        ],
    );
    assert_eq!(output.status.code(), Some(1));
    assert!(
        String::from_utf8(output.stdout)
            .unwrap()
            .contains("not sent")
    );
}

#[test]
fn measures_many_clients_over_http1_and_http2() {
    let service = Program::start(&["service", "--time", "500us", "--name", "i1"]);
    for version in [&[][..], &["--http2"]] {
        let folder = tempfile::tempdir().unwrap();
        let json = folder.path().join("load.json");
        let common = [
            "--clients",
            "20",
            "--request-rate",
            "10/s",
            "--for",
            "1s",
            "--arrivals",
            "poisson",
            "--lateness",
            GENEROUS_LIMIT,
        ];
        let judged = [
            "--slo",
            GENEROUS_LIMIT,
            "--at-least",
            "0.9",
            "--json",
            json.to_str().unwrap(),
        ];
        let output = load(service.address(), &[&common[..], &judged, version].concat());
        let text = String::from_utf8(output.stdout).unwrap();
        assert_eq!(output.status.code(), Some(0), "{text}");
        assert!(
            text.contains("20 of 20 clients had at least 90.0 % good"),
            "{text}"
        );
        let figures = figures(&folder);
        assert_eq!(figures["instances"][0]["instance"], "i1");
        let processing = figures["processing"]["p50_ms"].as_f64().unwrap();
        let latency = figures["latency"]["p50_ms"].as_f64().unwrap();
        assert!(
            processing >= 0.5 && latency >= processing,
            "{processing} {latency}"
        );
        let requests = figures["requests"].as_u64().unwrap();
        assert!(
            (140..260).contains(&requests),
            "20 clients with 10 requests each, more or less: {requests}"
        );
    }
}

#[test]
fn distinguishes_kinds_of_failure() {
    let service = Program::start(&["service", "--time", "30s", "--queue", "0"]);
    let folder = tempfile::tempdir().unwrap();
    let json = folder.path().join("load.json");
    let args = [
        "--request-rate",
        "20/s",
        "--for",
        "200ms",
        "--timeout",
        "300ms",
        "--json",
        json.to_str().unwrap(),
    ];
    let output = load(
        service.address(),
        &[
            &args[..],
            &["--lateness", GENEROUS_LIMIT, "--at-least", "0.5"],
        ]
        .concat(),
    );
    assert_eq!(output.status.code(), Some(1));
    let figures = figures(&folder);
    assert_eq!(
        figures["endings"],
        serde_json::json!({ "timed out": 1, "refused": 3 })
    );
    assert_eq!(figures["statuses"], serde_json::json!({ "503": 3 }));
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(
        text.contains("3 × status 503 Service Unavailable"),
        "{text}"
    );
    let closed = TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap();
    let output = load(
        closed,
        &[
            "--request-rate",
            "20/s",
            "--for",
            "200ms",
            "--lateness",
            GENEROUS_LIMIT,
        ],
    );
    assert_eq!(output.status.code(), Some(1));
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(text.contains("FAIL: no request succeeded"), "{text}");
    assert!(
        text.contains("4 failed") && text.contains("connect: Connection refused"),
        "{text}"
    );
}

/// Sends the load through a proxy to an application. The proxy's byte counts confirm the mix of
/// request kinds.
#[test]
fn reports_results_per_request_kind() {
    let app = Application::start();
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    let (application, json, csv) = (
        app.files.path("application.yaml"),
        path("load.json"),
        path("load.csv"),
    );
    let outputs = [
        "--json",
        &json,
        "--csv",
        &csv,
        "--lateness",
        GENEROUS_LIMIT,
        "--slo",
        GENEROUS_LIMIT,
        "--timeout",
        GENEROUS_LIMIT,
    ];
    let common = [&["--application", &application][..], &outputs].concat();
    let sent = |args: &[&str]| {
        let output = load(app.proxy.address(), &[&common[..], args].concat());
        let text = String::from_utf8(output.stdout).unwrap();
        assert_eq!(
            output.status.code(),
            Some(0),
            "{text}{}",
            String::from_utf8_lossy(&output.stderr)
        );
        let mut rows = csv::Reader::from_path(&csv).unwrap();
        assert_eq!(rows.headers().unwrap().get(9), Some("request"));
        let kinds: Vec<String> = rows
            .records()
            .map(|row| row.unwrap()[9].to_owned())
            .collect();
        let figures = figures(&folder);
        for kind in ["post", "read"] {
            let count = kinds.iter().filter(|known| *known == kind).count();
            let entry = figures["kinds"]
                .as_array()
                .unwrap()
                .iter()
                .find(|entry| entry["request"] == kind)
                .unwrap();
            assert_eq!(
                (&entry["requests"], &entry["good"]),
                (&count.into(), &1.0.into()),
                "{text}"
            );
            assert!(entry["latency"]["p95_ms"].as_f64().unwrap() > 0.0);
            assert!(
                text.lines().any(|line| line.trim_start().starts_with(kind)),
                "{text}"
            );
        }
        kinds
    };
    let mixed = [
        "--request-rate=100/s",
        "--for=1s",
        "--mix=read=3,post=1",
        "--seed=5",
    ];
    let drawn = sent(&mixed);
    let posts = drawn.iter().filter(|kind| *kind == "post").count();
    assert!((10..40).contains(&posts), "a quarter of 100: {posts}");
    let rows = app.rows();
    let clients = rows.iter().find(|row| row["caller"] == "").unwrap();
    let expected = [
        ("requestBytes", posts * 1_001),
        ("good", 100),
        ("responseBytes", posts * 7 + (100 - posts) * 101),
    ];
    for (field, sum) in expected {
        assert_eq!(clients[field], sum, "{field}");
    }
    assert_eq!(sent(&mixed), drawn);

    std::fs::write(
        path("trace.csv"),
        "at_ms,client,work_ms,request\n0,0,,read\n5,0,,post\n9,1,,post\n",
    )
    .unwrap();
    assert_eq!(
        sent(&["--trace", &path("trace.csv")]),
        ["read", "post", "post"]
    );
}

/// Asserts that `longhaul load` rejects `args`, and returns the error message.
fn error_for(args: &[&str]) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_longhaul"))
        .arg("load")
        .args(args)
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(2));
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn rejects_invalid_options() {
    assert!(error_for(&["ftp://a/"]).contains("`; expected http://HOST:PORT/PATH"));
    assert!(
        error_for(&[
            "http://127.0.0.1:1/",
            "--request-rate",
            "1e6/s",
            "--clients",
            "1000"
        ])
        .contains("can be recorded; lower --request-rate, --clients or --for")
    );
    assert!(
        error_for(&["http://127.0.0.1:1/", "--header", "a b: c"]).contains("invalid header name")
    );

    let folder = tempfile::tempdir().unwrap();
    let trace = folder.path().join("trace.csv").to_str().unwrap().to_owned();
    std::fs::write(
        &trace,
        "at_ms,client,work_ms,request\n0,0,,compose-post\n1,0,,wirte\n",
    )
    .unwrap();
    let social = concat!(env!("CARGO_MANIFEST_DIR"), "/graphs/social-network.yaml");
    let with = |args: &[&str]| error_for(&[&["http://127.0.0.1:1/"], args].concat());
    let known = "compose-post, read-home-timeline, read-user-timeline";
    let unknown = with(&["--application", social, "--mix", "compose=1"]);
    assert!(
        unknown.contains(&format!(
            "social-network.yaml has no request `compose`; expected one of: {known}"
        )),
        "{unknown}"
    );
    let weightless = with(&["--application", social, "--mix", "compose-post=0"]);
    assert!(
        weightless.contains("the weight of `compose-post` is `0`; expected a whole number from 1"),
        "{weightless}"
    );
    let none = with(&["--application", &trace]);
    assert!(none.starts_with(&format!("error: {trace}:1:1: ")), "{none}");
    let unknown = with(&["--application", social, "--trace", &trace]);
    assert!(
        unknown.contains(&format!(
            "line 3: the application has no request `wirte`; expected one of: {known}"
        )),
        "{unknown}"
    );
    let missing = with(&["--trace", &trace]);
    assert!(
        missing.contains("the column `request` needs an application file"),
        "{missing}"
    );
}
