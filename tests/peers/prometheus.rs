//! Tests of traffic and of the queries for verdicts, against a real Prometheus with synthetic
//! series. No service mesh is run.

use std::fmt::Write;
use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant, SystemTime};

use longhaul_kubernetes::kubectl::Kubectl;
use longhaul_rescheduler::traffic::prometheus::{MetricQueries, PrometheusClient};
use serde_json::Value;

/// A counter: its name, its labels, and its growth per second.
type Series = (&'static str, String, u64);

fn istio(from: &str, to: &str, more: &str) -> String {
    let [(from_namespace, from), (to_namespace, to)] =
        [from, to].map(|name| name.split_once('/').unwrap());
    format!(
        r#"source_workload="{from}",source_workload_namespace="{from_namespace}",destination_workload="{to}",destination_workload_namespace="{to_namespace}",{more}"#
    )
}

fn series() -> Vec<Series> {
    let mut all = Vec::new();
    for reporter in ["source", "destination"] {
        let labels =
            |from, to, more: &str| istio(from, to, &format!(r#"reporter="{reporter}"{more}"#));
        let cart = |more| labels("shop/front", "shop/cart", more);
        all.extend([
            (
                "istio_requests_total",
                cart(r#",response_code="200",grpc_response_status="0""#),
                40,
            ),
            (
                "istio_requests_total",
                cart(r#",response_code="200",grpc_response_status="14""#),
                4,
            ),
            (
                "istio_requests_total",
                cart(r#",response_code="503",grpc_response_status="14""#),
                1,
            ),
            ("istio_requests_total", cart(r#",response_code="404""#), 5),
            ("istio_request_duration_milliseconds_sum", cart(""), 600),
            ("istio_request_bytes_sum", cart(""), 10_000),
            ("istio_response_bytes_sum", cart(""), 250_000),
            (
                "istio_tcp_received_bytes_total",
                labels("shop/cart", "data/redis", ""),
                300,
            ),
            (
                "istio_tcp_sent_bytes_total",
                labels("shop/cart", "data/redis", ""),
                700,
            ),
            ("istio_requests_total", labels("else/a", "else/b", ""), 999),
        ]);
    }
    let unknown = istio("unknown/unknown", "shop/front", r#"reporter="destination""#);
    let linkerd = |direction, more| {
        format!(
            r#"direction="{direction}",namespace="books",deployment="web",dst_namespace="books",dst_statefulset="db"{more}"#
        )
    };
    let spans = r#"client="Check Out",server="=pay""#.to_owned();
    all.extend([
        ("istio_requests_total", unknown, 50),
        (
            "response_total",
            linkerd("outbound", r#",classification="success""#),
            9,
        ),
        (
            "response_total",
            linkerd("outbound", r#",classification="failure""#),
            1,
        ),
        ("response_total", linkerd("inbound", ""), 10),
        (
            "tcp_write_bytes_total",
            linkerd("outbound", r#",peer="dst""#),
            100,
        ),
        (
            "tcp_read_bytes_total",
            linkerd("outbound", r#",peer="dst""#),
            200,
        ),
        (
            "tcp_read_bytes_total",
            linkerd("outbound", r#",peer="src""#),
            100,
        ),
        ("traces_service_graph_request_total", spans, 2),
        ("seconds_bucket", r#"le="0.1""#.to_owned(), 90),
        ("seconds_bucket", r#"le="0.3""#.to_owned(), 100),
        ("seconds_bucket", r#"le="+Inf""#.to_owned(), 100),
        ("idle_total", r#"job="a""#.to_owned(), 0),
    ]);
    all
}

/// Returns samples every 5 s from five minutes ago to ten minutes ahead. Every counter is reset
/// every 40 s, as by a restart.
fn open_metrics() -> String {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let mut all = series();
    all.sort();
    let mut text = String::new();
    for (name, labels, rate) in all {
        for step in 0..180 {
            let value = rate * 5 * (1 + step % 8);
            writeln!(text, "{name}{{{labels}}} {value} {}", now - 300 + 5 * step).unwrap();
        }
    }
    writeln!(text, "stopped_seconds 0.1 {}", now - 90).unwrap();
    text + "# EOF\n"
}

struct Prometheus {
    process: Child,
    url: String,
}

impl Prometheus {
    fn start(folder: &Path) -> Option<Self> {
        fs::write(folder.join("series"), open_metrics()).unwrap();
        fs::write(folder.join("prometheus.yml"), "").unwrap();
        let Ok(backfill) = Command::new("promtool")
            .args([
                "tsdb",
                "create-blocks-from",
                "openmetrics",
                "series",
                "data",
            ])
            .current_dir(folder)
            .output()
        else {
            longhaul_harness::skip("prometheus is missing");
            return None;
        };
        assert!(backfill.status.success(), "{backfill:?}");
        let address = TcpListener::bind("127.0.0.1:0")
            .unwrap()
            .local_addr()
            .unwrap();
        let process = Command::new("prometheus")
            .args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"])
            .arg(format!("--web.listen-address={address}"))
            .current_dir(folder)
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let server = Self {
            process,
            url: format!("http://{address}"),
        };
        let deadline = Instant::now() + Duration::from_secs(120);
        let mut ready = Command::new("curl");
        ready.args(["-sf", &format!("{}/-/ready", server.url)]);
        while !ready.output().unwrap().status.success() {
            assert!(Instant::now() < deadline, "Prometheus does not start");
            std::thread::sleep(Duration::from_millis(100));
        }
        Some(server)
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn traffic(folder: &Path, url: &str, options: &str) -> Output {
    Command::new(env!("CARGO_BIN_EXE_longhaul"))
        .args([
            "traffic",
            "--prometheus",
            url,
            "--over",
            "1m",
            "--output",
            "edges.csv",
            "--force",
        ])
        .args(options.split(' '))
        .env("LONGHAUL_KUBECTL", "/nonexistent")
        .current_dir(folder)
        .output()
        .unwrap()
}

#[test]
fn each_metrics_source_yields_call_graph_edges() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let Some(server) = Prometheus::start(folder) else {
        return;
    };
    fs::write(
        folder.join("names.csv"),
        "name,workload\nCheck Out,checkout\n",
    )
    .unwrap();
    let own = "apiVersion: longhaul/v1\nname: own\nlabels: {from: deployment, to: dst_statefulset}\n\
               calls: ['increase(response_total{namespace=\"$namespace\"}[$window])']\n";
    fs::write(folder.join("own.yaml"), own).unwrap();
    let with_password = server.url.replace("//", "//user:secret@");
    for (url, options, expected) in [
        (
            &server.url,
            "--namespace shop",
            "cart,data/redis,18000,42000,\nfront,cart,600000,15000000,3000\n",
        ),
        (
            &with_password,
            "--namespace books",
            "web,db,6000,12000,600\n",
        ),
        (
            &server.url,
            "--namespace a --metrics opentelemetry --names names.csv",
            "checkout,'=pay,,,120\n",
        ),
        (
            &server.url,
            "--namespace books --metrics own.yaml",
            "web,db,,,1200\n",
        ),
    ] {
        let output = traffic(folder, url, options);
        assert!(output.status.success(), "{output:?}");
        let edges = fs::read_to_string(folder.join("edges.csv")).unwrap();
        assert_eq!(edges, format!("from,to,request,response,calls\n{expected}"));
    }

    let output = traffic(
        folder,
        &server.url,
        "--namespace shop --plot traffic.svg --json",
    );
    let document: Value = serde_json::from_slice(&output.stdout).unwrap();
    let edges = document["edges"].as_array().unwrap();
    let cart = edges.iter().find(|edge| edge["to"] == "cart").unwrap();
    for (found, expected) in [
        (&cart["failed"], 300.0),
        (&cart["timeMs"], 36_000.0),
        (&document["unassigned"], 0.5),
    ] {
        assert!(
            (found.as_f64().unwrap() - expected).abs() < 1e-3,
            "{document}"
        );
    }
    assert!(
        fs::read_to_string(folder.join("traffic.svg"))
            .unwrap()
            .contains(">data/redis<")
    );

    let before = fs::read(folder.join("edges.csv")).unwrap();
    let output = traffic(folder, &server.url, "--namespace empty --metrics istio");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.code() == Some(2) && errors.contains("no series from istio"),
        "{output:?}"
    );
    assert_eq!(fs::read(folder.join("edges.csv")).unwrap(), before);
}

#[test]
fn only_fresh_single_values_of_queries_are_evidence() {
    let folder = tempfile::tempdir().unwrap();
    let Some(server) = Prometheus::start(folder.path()) else {
        return;
    };
    let client = PrometheusClient::new(server.url.parse().unwrap(), Vec::new());
    let errors = r#"sum(rate(response_total{classification="failure"}[1m]))
        / sum(rate(response_total{namespace="$namespace",direction="outbound"}[$window]))"#;
    for (latency, expected) in [
        (
            "histogram_quantile(0.95, rate(seconds_bucket[$window]))",
            "200 ms",
        ),
        ("missing_seconds", "has no data"),
        ("rate(idle_total[$window]) / 0", "has no data"),
        ("avg_over_time(stopped_seconds[$window])", "has no data"),
        ("stopped_seconds", "is stale"),
        ("max(stopped_seconds)", "hides the age"),
        ("avg_over_time(stopped_seconds[5m])", "use [$window]"),
        ("rate(seconds_bucket[$window])", "returns 3 series"),
        ("vector(-1)", "returns -1"),
        ("rate(", "parse error"),
    ] {
        let queries = MetricQueries {
            latency: Some(latency.to_owned()),
            errors: Some(errors.to_owned()),
        };
        let readings = queries.read(
            &Kubectl::default(),
            Some(&client),
            "books",
            Duration::from_secs(60),
        );
        let found = match readings.latency_ms {
            Some(ms) => format!("{ms:.0} ms"),
            None => readings.problem().unwrap(),
        };
        assert!(found.contains(expected), "{latency}: {found}");
        assert!((readings.error_share.unwrap() - 0.1).abs() < 1e-6);
    }
}
