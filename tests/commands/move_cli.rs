//! Tests of `longhaul move`, with a stand-in for `kubectl`.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime};

use serde_json::{Value, json};
use tempfile::TempDir;

/// A namespace with one pod of `redis` on n2.
struct Cluster(TempDir);

impl Cluster {
    fn new(annotations: &Value, ready: &str) -> Self {
        let cluster = Self(tempfile::tempdir().unwrap());
        let conditions = json!([{"type": "Ready", "status": "True"}]);
        let status = json!({"allocatable": {"cpu": "4", "pods": "9"}, "conditions": conditions});
        let nodes = ["n1", "n2"].map(|name| json!({"metadata": {"name": name}, "status": status}));
        let container =
            json!({"resources": {"requests": {"cpu": "1"}}, "lifecycle": {"preStop": {}}});
        let pod = json!({
            "metadata": {
                "name": "redis-h-0",
                "namespace": "shop",
                "creationTimestamp": "2026-01-01T00:00:00Z",
                "labels": {"pod-template-hash": "h"},
                "ownerReferences": [{"kind": "ReplicaSet", "name": "redis-h", "controller": true}],
            },
            "spec": {"nodeName": "n2", "containers": [container]},
            "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": ready}]},
        });
        let deployment = json!({
            "metadata": {"name": "redis", "annotations": annotations},
            "spec": {"replicas": 1},
            "status": {"replicas": 1, "updatedReplicas": 1, "availableReplicas": 1},
        });
        let done = json!({
            "metadata": {"name": "move"},
            "spec": {"workload": "redis", "from": "n2", "to": "n1"},
            "status": {"phase": "Done", "message": "moved"},
        });
        cluster.write("nodes", &json!({"items": nodes}));
        cluster.write("pods", &json!({"items": [pod]}));
        cluster.write("deployments", &json!({"items": [deployment]}));
        cluster.write("move", &done);
        // With `sh` as kubectl, each verb is the name of a script.
        cluster.write(
            "get",
            &r#"echo "$2" >> paths; cat "$(basename "${2%%[?]*}")" || echo '{"items": []}'"#,
        );
        cluster.write("create", &"cat > created; cat move");
        cluster
    }

    fn with_consent(ready: &str) -> Self {
        Self::new(
            &json!({"longhaul.dev/local-data": "discard", "longhaul.dev/move": "safe"}),
            ready,
        )
    }

    fn write(&self, name: &str, content: &dyn ToString) {
        fs::write(self.0.path().join(name), content.to_string()).unwrap();
    }

    fn requested(&self) -> Option<Value> {
        let bytes = fs::read(self.0.path().join("created")).ok()?;
        Some(serde_json::from_slice::<Value>(&bytes).unwrap()["spec"].take())
    }

    /// Adds a workload that is like `redis`.
    fn add_workload(&self, name: &str, node: &str) {
        for kind in ["pods", "deployments"] {
            let bytes = fs::read(self.0.path().join(kind)).unwrap();
            let mut list: Value = serde_json::from_slice(&bytes).unwrap();
            let items = list["items"].as_array_mut().unwrap();
            let copy = items[0]
                .to_string()
                .replace("redis", name)
                .replace("n2", node);
            items.push(serde_json::from_str(&copy).unwrap());
            self.write(kind, &list);
        }
    }

    /// Lets the Service of Prometheus answer every query with these series.
    fn answer_queries(&self, values: &[&str]) {
        let series: Vec<Value> = values
            .iter()
            .map(|value| json!({"metric": {}, "value": [0, value]}))
            .collect();
        self.write(
            "query",
            &json!({"status": "success", "data": {"result": series}}),
        );
    }

    fn command(&self, verb: &str, options: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_longhaul"));
        command
            .args([verb, "--kube", "--namespace=shop"])
            .args(options.split(' '))
            .env("LONGHAUL_KUBECTL", "sh")
            .current_dir(&self.0);
        command
    }

    fn recommendation(&self, options: &str) -> Value {
        let output = self
            .command("place", options)
            .arg("--json")
            .output()
            .unwrap();
        assert!(output.status.success(), "{options}: {output:?}");
        serde_json::from_slice(&output.stdout).unwrap()
    }

    fn assert_move(&self, options: &str, code: i32, expected: &str) {
        let output = self.command("move", options).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(code), "{options}: {text}");
        assert!(text.contains(expected), "{options}: {text}");
    }
}

#[test]
fn data_is_discarded_only_with_consent_and_a_warning() {
    let cluster = Cluster::new(&json!({}), "True");
    let command = "kubectl --namespace shop annotate --overwrite deployment redis \
                   longhaul.dev/local-data=discard longhaul.dev/move=safe";
    cluster.assert_move("redis n2 n1", 1, command);
    assert_eq!(cluster.requested(), None);

    let cluster = Cluster::with_consent("True");
    cluster.assert_move("redis n2 n1 --dry-run", 0, "would discard the data");
    assert_eq!(cluster.requested(), None);
    cluster.assert_move("redis n2 n1", 0, "discards the data");
}

#[test]
fn saved_recommendation_is_carried_out_exactly_or_not_at_all() {
    let cluster = Cluster::with_consent("True");
    let step = |pod| json!({"workload": "redis", "pod": pod, "from": "n2", "to": "n1", "gain": 1});
    for (namespace, moves, code, expected) in [
        ("other", vec![step("redis-h-0")], 2, "namespace other"),
        ("shop", vec![step("../x")], 2, "invalid name"),
        ("shop", vec![step("redis-h-0"), step("gone")], 1, "is stale"),
        ("shop", vec![step("redis-h-0")], 0, "To move back"),
    ] {
        assert_eq!(cluster.requested(), None);
        cluster.write("saved", &json!({"namespace": namespace, "moves": moves}));
        cluster.assert_move("--recommendation saved", code, expected);
    }
    assert_eq!(cluster.requested().unwrap()["pod"], "redis-h-0");
}

/// The moves after the first are the argument `MORE`.
#[test]
fn several_moves_are_one_round() {
    let cluster = Cluster::with_consent("True");
    cluster.assert_move("redis n2 n1 cart n2", 2, "`cart n2` is incomplete");
    cluster.assert_move("redis n2 n1 gone n2 n1", 1, "Nothing was moved");
    assert_eq!(cluster.requested(), None);
    cluster.assert_move("redis n2 n1 redis n1 n2", 0, "redis n2 n1 redis n1 n2\n");
    assert_eq!(cluster.requested().unwrap()["to"], "n2");
}

#[test]
fn refusal_of_an_unready_pod_names_the_rollback() {
    let cluster = Cluster::with_consent("False");
    cluster.assert_move("redis n2 n1 --dry-run", 1, "redis n2 n1 --rollback");
    cluster.assert_move("redis n2 n1 --rollback", 0, "Done");
    assert_eq!(cluster.requested().unwrap()["rollback"], true);
}

#[test]
fn nothing_moves_without_the_proxy_for_probes() {
    let cluster = Cluster::with_consent("True");
    cluster.assert_move("redis n2 n1 --probe front/", 2, "no Service `front`");
    let service = json!({"metadata": {"name": "front"}, "spec": {"ports": [{"port": 80}]}});
    cluster.write("services", &json!({"items": [service]}));
    cluster.write("proxy", &"echo unknown flag >&2");
    cluster.assert_move("redis n2 n1 --probe front/", 2, "unknown flag");
    assert_eq!(cluster.requested(), None);
}

#[test]
fn probes_send_the_secret_and_need_the_given_status() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let options = format!(
        "redis n2 n1 --probe http://{}/ --probe-secret login --probe-status 202",
        listener.local_addr().unwrap()
    );
    std::thread::spawn(move || {
        for stream in listener.incoming().map_while(Result::ok) {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head: String = lines.take_while(|line| !line.is_empty()).collect();
            let status = if head.contains("Bearer abc") {
                204
            } else {
                401
            };
            let _ = write!(&stream, "HTTP/1.1 {status} X\r\nContent-Length: 0\r\n\r\n");
        }
    });
    let cluster = Cluster::with_consent("True");
    cluster.write("login", &json!({"data": {"token": "YWJj"}}));
    cluster.assert_move(&options, 2, "status 204");
    assert_eq!(cluster.requested(), None);
}

#[test]
fn edge_gets_longer_only_if_trade_offs_are_allowed() {
    let cluster = Cluster::with_consent("True");
    cluster.add_workload("front", "n1");
    cluster.add_workload("store", "n2");
    cluster.write("delays.csv", &",n1,n2\nn1,0,20\nn2,20,0\n");
    cluster.write(
        "traffic.csv",
        &"from,to,request,response,calls\n\
          front,redis,9000000,9000000,9000\n\
          redis,store,900000,900000,900\n",
    );
    let plain = "--traffic traffic.csv --matrix delays.csv --pin front,store";
    assert_eq!(cluster.recommendation(plain)["moves"], json!([]));
    cluster.assert_move(plain, 0, "--allow-trade-offs");
    assert_eq!(cluster.requested(), None);

    let allowed = format!("{plain} --allow-trade-offs");
    let found = cluster.recommendation(&allowed);
    assert_eq!(found["moves"][0]["workload"], "redis", "{found}");
    assert_eq!(found["safe"], false, "{found}");
    cluster.assert_move(&allowed, 0, "redis → store");
    assert_eq!(cluster.requested().unwrap()["to"], "n1");
}

/// Returns a cluster in which `front` calls `redis`, and so does `caller` from the node of `redis`.
fn with_second_caller(caller: &str) -> (Cluster, String) {
    let cluster = Cluster::with_consent("True");
    cluster.add_workload("front", "n1");
    cluster.add_workload(caller, "n2");
    cluster.write("delays.csv", &",n1,n2\nn1,0,20\nn2,20,0\n");
    cluster.write(
        "traffic.csv",
        &format!(
            "from,to,request,response,calls\nfront,redis,9000,9000,900\n{caller},redis,90,90,9\n"
        ),
    );
    let options = format!("--traffic traffic.csv --matrix delays.csv --pin front,{caller}");
    (cluster, options)
}

#[test]
fn collectors_and_ignored_callers_keep_no_workload_in_place() {
    for (caller, option, moves) in [
        ("prometheus", "", 1),
        ("prometheus", " --count-collectors", 0),
        ("backup", "", 0),
        ("backup", " --ignore-callers backup", 1),
    ] {
        let (cluster, options) = with_second_caller(caller);
        let options = options + option;
        let found = cluster.recommendation(&options);
        assert_eq!(found["moves"].as_array().unwrap().len(), moves, "{found}");

        // `move` judges the same move in the same way.
        let explicit = format!("redis n2 n1 --no-trade-offs {options}");
        let (code, expected) = if moves == 1 {
            (0, "left out")
        } else {
            (1, "trade-off")
        };
        cluster.assert_move(&explicit, code, expected);
        assert_eq!(cluster.requested().is_some(), moves == 1, "{explicit}");
    }
}

/// A verdict takes over a minute, so the rescheduler tests it with a simulated clock.
#[test]
fn judged_move_starts_with_a_baseline() {
    for (options, is_judged) in [("redis n2 n1", false), ("redis n2 n1 --judge", true)] {
        let cluster = Cluster::with_consent("True");
        let mut child = cluster
            .command("move", options)
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let observes = BufReader::new(child.stdout.take().unwrap())
            .lines()
            .any(|line| line.unwrap().ends_with("for 30 s before the moves"));
        child.kill().unwrap();
        child.wait().unwrap();
        assert_eq!(observes, is_judged, "{options}");
        assert_eq!(cluster.requested().is_none(), is_judged, "{options}");
    }
}

#[test]
fn nothing_moves_unless_each_query_has_a_usable_value() {
    let both = "--latency-query p95[$window] --error-query";
    for (options, values, expected) in [
        ("--latency-query", vec![], "the latency query has no data"),
        (
            "--error-query",
            vec!["0", "0"],
            "the error query returns 2 series",
        ),
        // 2 is a valid time, but not a valid share.
        (both, vec!["2"], "because the error query returns 2;"),
    ] {
        let cluster = Cluster::with_consent("True");
        cluster.answer_queries(&values);
        let options = format!(
            "redis n2 n1 --prometheus monitoring/prometheus:9090 {options} of_$namespace[$window]"
        );
        cluster.assert_move(&options, 2, expected);
        assert_eq!(cluster.requested(), None);
        let paths = fs::read_to_string(cluster.0.path().join("paths")).unwrap();
        assert!(paths.contains("?query=of_shop%5B60s%5D\n"), "{paths}");
    }
}

/// Returns a cluster in which `web` on n1 calls `redis` on n2, with this round trip between them.
fn measured_cluster(round_trip: &str, interval: &str, measured_at: SystemTime) -> Cluster {
    let cluster = Cluster::with_consent("True");
    cluster.add_workload("web", "n1");
    cluster.write("calls.csv", &"from,to,calls\nweb,redis,6000\n");
    cluster.measure(round_trip, interval, measured_at);
    cluster
}

impl Cluster {
    fn measure(&self, round_trip: &str, interval: &str, at: SystemTime) {
        let rows = [["n1", "n2"], ["n2", "n1"]].map(|[from, to]| {
            json!({
                "metadata": {"name": from},
                "spec": {"interval": interval, "probes": 10},
                "status": {
                    "measuredAt": humantime::format_rfc3339_seconds(at).to_string(),
                    "paths": [{"to": to, "p50": round_trip, "lost": 0}],
                },
            })
        });
        // A command may read the file at any moment.
        self.write("new", &json!({"items": rows}));
        let [new, file] = ["new", "nodelatencies"].map(|name| self.0.path().join(name));
        fs::rename(new, file).unwrap();
    }

    fn change_delays(&self, at: SystemTime) {
        let object = json!({
            "metadata": {"name": "n1", "creationTimestamp": "2026-01-01T00:00:00Z"},
            "spec": {"permanent": true},
            "status": {"changedAt": humantime::format_rfc3339_seconds(at).to_string()},
        });
        self.write("nodedelays", &json!({"items": [object]}));
    }
}

fn seconds_ago(seconds: u64) -> SystemTime {
    SystemTime::now() - Duration::from_secs(seconds)
}

#[test]
fn nothing_is_worth_moving_within_one_zone() {
    let options = "--traffic calls.csv --pin web";
    let distant = measured_cluster("20ms", "20s", seconds_ago(5)).recommendation(options);
    assert_eq!(distant["moves"][0]["workload"], "redis");

    let near = measured_cluster("60us", "20s", seconds_ago(5)).recommendation(options);
    assert_eq!(near["moves"], json!([]));
    assert_eq!(near["after"], near["before"]);
    assert_eq!(near["tooSmall"]["moves"][0]["workload"], "redis");
}

#[test]
fn measurement_from_before_a_change_is_refused() {
    let cluster = measured_cluster("20ms", "10m", seconds_ago(480));
    cluster.change_delays(seconds_ago(500));
    cluster.assert_move(
        "--traffic calls.csv --pin web --dry-run",
        0,
        "delays measured 8m",
    );

    cluster.change_delays(seconds_ago(240));
    for options in ["--pin web", "redis n2 n1 --no-trade-offs"] {
        let options = format!("{options} --traffic calls.csv");
        cluster.assert_move(&options, 2, "the last measurement is older");
    }
    assert_eq!(cluster.requested(), None);
}

#[test]
fn measurement_is_refused_while_a_port_has_its_own_delay() {
    let cluster = measured_cluster("20ms", "10m", seconds_ago(5));
    for (selector, code, text) in [
        ("10.0.0.2", 0, "delays measured"),
        ("10.0.0.2 tcp:6379", 2, "differ by port"),
    ] {
        let paths = json!([{"to": "n2", "selectors": [selector], "delay": "10ms"}]);
        let object = json!({
            "metadata": {"name": "n1", "creationTimestamp": "2026-01-01T00:00:00Z"},
            "spec": {"permanent": true, "paths": paths},
        });
        cluster.write("nodedelays", &json!({"items": [object]}));
        cluster.assert_move("--traffic calls.csv --pin web --dry-run", code, text);
    }
}

#[test]
fn place_waits_for_the_measurement_after_a_change() {
    let cluster = measured_cluster("20ms", "60s", seconds_ago(30));
    cluster.change_delays(seconds_ago(10));
    assert_waits_for_measurement(&cluster);
}

#[test]
fn place_waits_on_a_testbed_whose_delays_may_have_been_cleared() {
    let cluster = measured_cluster("20ms", "60s", seconds_ago(30));
    let pods = fs::read_to_string(cluster.0.path().join("pods")).unwrap();
    let mut pods: Value = pods.parse().unwrap();
    let labels = json!({"app.kubernetes.io/name": "longhaul-testbed"});
    let agent = json!({"metadata": {"name": "agent", "namespace": "other", "labels": labels}});
    pods["items"].as_array_mut().unwrap().push(agent);
    cluster.write("pods", &pods);
    assert_waits_for_measurement(&cluster);
}

fn assert_waits_for_measurement(cluster: &Cluster) {
    let advice = std::thread::scope(|scope| {
        let place = scope.spawn(|| cluster.recommendation("--traffic calls.csv --pin web"));
        let paths = cluster.0.path().join("paths");
        let has_looked = || fs::read_to_string(&paths).is_ok_and(|all| all.contains("nodedelays"));
        while !has_looked() && !place.is_finished() {
            std::thread::sleep(Duration::from_millis(20));
        }
        cluster.measure("80ms", "60s", SystemTime::now() + Duration::from_secs(2));
        place.join().unwrap()
    });
    assert_eq!(advice["before"], 80.0);
}
