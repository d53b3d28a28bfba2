//! Compares the proxy's `/traffic` endpoint with the services' own byte counters.

use std::collections::BTreeMap;
use std::io::Write;
use std::net::TcpStream;

use nix::sys::signal::Signal;
use serde_json::Value;

use crate::fixture::{Files, admin, wait_for};
use crate::programs::{Program, connect, read_response, send_request};

/// The test application. Its `read` calls take the proxy's fast path; the largest `post` call goes
/// through hyper.
const APPLICATION: &str = "\
apiVersion: longhaul/v1
services: [{name: a, cpu: 1, memory: 1}, {name: b, cpu: 1, memory: 1}, {name: c, cpu: 1, memory: 1}]
calls: []
requests:
  read: {to: a, responseBytes: 101, then: [{to: b, responseBytes: 303, then: [{to: c}]}, {to: c, responseBytes: 5}]}
  post:
    to: a
    requestBytes: 1001
    responseBytes: 7
    then: [{together: [{to: b, requestBytes: 100003, responseBytes: 70001}, {to: c, requestBytes: 11}]}, {to: c}]
  trips: {weight: 0, to: a, then: [{together: [{to: b, roundTrips: 2.5}, {to: c, after: 1, roundTrips: 0}]}]}
";

/// Request and response byte counts, keyed by caller and service.
type Bytes = BTreeMap<(String, String), (u64, u64)>;

/// A proxy and the three services of the application, each with one instance.
pub(crate) struct Application {
    pub(crate) proxy: Program,
    services: Vec<(&'static str, Program)>,
    pub(crate) files: Files,
}

impl Application {
    pub(crate) fn start() -> Self {
        let files = Files::new("", &[]);
        let services = ["a", "b", "c", "nobody"]
            .map(|name| format!("{{name: {name}, policy: round-robin}}"))
            .join(", ");
        let config = format!(
            "apiVersion: longhaul/v1\nlisten: 127.0.0.1:0\nadmin: 127.0.0.1:0\ninstances: instances.yaml\n\
             services: [{services}]\n"
        );
        std::fs::write(files.path("proxy.yaml"), config).unwrap();
        std::fs::write(files.path("application.yaml"), APPLICATION).unwrap();
        let proxy = files.start();
        let (file, address) = (files.path("application.yaml"), proxy.address().to_string());
        let services = ["a", "b", "c"].map(|name| {
            let args = [
                "service",
                "--time",
                "0ms",
                "--name",
                name,
                "--application",
                &file,
                "--proxy",
                &address,
            ];
            (name, Program::start(&args))
        });
        let list = services
            .iter()
            .map(|(name, service)| {
                format!(
                    "{{name: {name}, service: {name}, address: '{}'}}",
                    service.address()
                )
            })
            .collect::<Vec<_>>()
            .join(", ");
        files.replace(&format!(
            "apiVersion: longhaul/v1\ngeneration: 1\ninstances: [{list}]\n"
        ));
        wait_for(&proxy, "/instances", |text| {
            text.matches("\"generation\":1").count() == 4
        });
        Self {
            proxy,
            services: services.into(),
            files,
        }
    }

    pub(crate) fn rows(&self) -> Vec<Value> {
        serde_json::from_str(&admin(&self.proxy, "/traffic")).unwrap()
    }

    fn counted_by_proxy(&self) -> Bytes {
        self.rows()
            .iter()
            .map(|row| {
                let ends = ["caller", "service"].map(|key| row[key].as_str().unwrap().to_owned());
                let sums = ["requestBytes", "responseBytes"].map(|key| row[key].as_u64().unwrap());
                (ends.into(), sums.into())
            })
            .collect()
    }

    fn fast_path_count(&self) -> u64 {
        let metrics = admin(&self.proxy, "/metrics");
        metrics
            .lines()
            .find_map(|line| line.strip_prefix("longhaul_proxy_plain_total "))
            .unwrap()
            .parse()
            .unwrap()
    }

    fn counted_by_services(&self) -> Bytes {
        let mut bytes = Bytes::new();
        for (name, service) in &self.services {
            let metrics = send_request(
                service.address(),
                "GET /metrics HTTP/1.1\r\nHost: s\r\n\r\n",
            )
            .unwrap()
            .text();
            let prefixes = ["request", "response"]
                .map(|way| format!("longhaul_service_{way}_bytes_total{{caller=\""));
            for line in metrics.lines() {
                for (index, prefix) in prefixes.iter().enumerate() {
                    let Some((caller, sum)) = line
                        .strip_prefix(prefix)
                        .and_then(|rest| rest.split_once("\"} "))
                    else {
                        continue;
                    };
                    let sums = bytes
                        .entry((caller.to_owned(), (*name).to_owned()))
                        .or_default();
                    *(if index == 0 { &mut sums.0 } else { &mut sums.1 }) = sum.parse().unwrap();
                }
            }
        }
        bytes
    }

    /// Returns the numbers of successful and failed requests for each caller and service, labelled
    /// `caller>service`.
    fn outcomes(&self) -> Vec<(String, u64, u64)> {
        self.rows()
            .iter()
            .map(|row| {
                let name = format!(
                    "{}>{}",
                    row["caller"].as_str().unwrap(),
                    row["service"].as_str().unwrap()
                );
                assert_eq!(row["good"] == 0, row["timeNs"] == 0, "{row}");
                (
                    name,
                    row["good"].as_u64().unwrap(),
                    row["failed"].as_u64().unwrap(),
                )
            })
            .collect()
    }
}

/// Sends an application request to service `a` over a persistent connection, and returns the
/// status.
fn send(stream: &mut TcpStream, method: &str, kind: &str, body: &str) -> u16 {
    let head = format!(
        "{method} / HTTP/1.1\r\nHost: a\r\nX-Longhaul-Service: a\r\nX-Longhaul-Request: {kind}\r\n"
    );
    // Use a single write, as a split head does not take the fast path.
    stream
        .write_all(format!("{head}{body}").as_bytes())
        .unwrap();
    read_response(stream).unwrap().status
}

fn outcomes(expected: &[(&str, u64, u64)]) -> Vec<(String, u64, u64)> {
    expected
        .iter()
        .map(|(name, good, failed)| ((*name).to_owned(), *good, *failed))
        .collect()
}

#[test]
fn round_trips_and_followers_are_real_requests() {
    let app = Application::start();
    let mut stream = connect(app.proxy.address());
    for _ in 0..4 {
        assert_eq!(send(&mut stream, "GET", "trips", "\r\n"), 200);
    }
    wait_for(&app.proxy, "/traffic", |text| {
        let rows: Vec<Value> = serde_json::from_str(text).unwrap();
        let calls = |service| rows.iter().find(|row| row["service"] == service)?["good"].as_u64();
        [calls("b"), calls("c")] == [Some(10), Some(4)]
    });
}

#[test]
fn proxy_and_service_byte_counts_match() {
    let mut app = Application::start();
    let mut stream = connect(app.proxy.address());
    let read = |stream: &mut TcpStream| send(stream, "GET", "read", "\r\n");
    for _ in 0..5 {
        assert_eq!(read(&mut stream), 200);
    }
    assert_eq!(app.fast_path_count(), 20);
    let bytes = |caller: &str, service: &str, sums| ((caller.to_owned(), service.to_owned()), sums);
    let expected = [
        bytes("", "a", (0, 505)),
        bytes("a", "b", (0, 1_515)),
        bytes("a", "c", (0, 25)),
        bytes("b", "c", (0, 0)),
    ];
    assert_eq!(app.counted_by_proxy(), expected.into());
    assert_eq!(app.counted_by_proxy(), app.counted_by_services());

    let whole = format!("Content-Length: 1001\r\n\r\n{}", "x".repeat(1_001));
    let chunks = "Transfer-Encoding: chunked\r\n\r\n5\r\nhello\r\nA\r\n0123456789\r\n0\r\n\r\n";
    for body in [&whole, chunks, &whole] {
        assert_eq!(send(&mut stream, "POST", "post", body), 200);
    }
    assert_eq!(read(&mut stream), 200);
    assert!(
        app.fast_path_count() < 30,
        "{} of 36 on the fast path",
        app.fast_path_count()
    );
    let sums = app.counted_by_proxy();
    assert_eq!(
        sums[&(String::new(), "a".to_owned())],
        (2 * 1_001 + 15, 6 * 101 + 3 * 7)
    );
    assert_eq!(
        sums[&("a".to_owned(), "b".to_owned())],
        (3 * 100_003, 6 * 303 + 3 * 70_001)
    );
    assert_eq!(sums, app.counted_by_services());
    assert_eq!(
        app.outcomes(),
        outcomes(&[(">a", 9, 0), ("a>b", 9, 0), ("a>c", 12, 0), ("b>c", 6, 0)])
    );

    // Calls to `c` fail: `read` gets a 502 response, whose bytes are counted as well.
    let (_, gone) = app.services.pop().unwrap();
    gone.signal(Signal::SIGTERM);
    assert!(gone.wait().success());
    assert_eq!(
        [read(&mut stream), read(&mut connect(app.proxy.address()))],
        [502, 502]
    );
    let mut remaining = app.counted_by_proxy();
    remaining.retain(|(_, service), _| service != "c");
    assert_eq!(remaining, app.counted_by_services());
    assert_eq!(
        app.outcomes(),
        outcomes(&[(">a", 9, 2), ("a>b", 9, 2), ("a>c", 12, 0), ("b>c", 6, 2)])
    );
}

#[test]
fn unanswered_requests_count_as_failed() {
    let app = Application::start();
    for headers in [
        "X-Longhaul-Caller: me\r\n",
        "X-Longhaul-Caller: me\r\nContent-Length: 0\r\n",
        "",
    ] {
        let request =
            format!("GET / HTTP/1.1\r\nHost: a\r\nX-Longhaul-Service: nobody\r\n{headers}\r\n");
        assert_eq!(
            send_request(app.proxy.address(), &request).unwrap().status,
            503
        );
    }
    let long = format!(
        "GET / HTTP/1.1\r\nHost: a\r\nX-Longhaul-Service: a\r\nX-Longhaul-Caller: {}\r\n\r\n",
        "x".repeat(999)
    );
    assert_eq!(
        send_request(app.proxy.address(), &long).unwrap().status,
        200
    );
    assert_eq!(
        app.outcomes(),
        outcomes(&[(">nobody", 0, 1), ("(others)>a", 1, 0), ("me>nobody", 0, 2)])
    );
}
