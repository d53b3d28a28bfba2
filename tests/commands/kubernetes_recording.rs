//! Tests of `measure --kube` and `watch --kube`, with a stand-in for `kubectl`.

use std::fs;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, SystemTime};

use longhaul_harness::wait_within;
use serde_json::{Value, json};
use tempfile::TempDir;

/// With `sh` as kubectl, each verb is the name of a script.
const GET: &str = r#"case "$(cat fault) $*" in
    refuse*) echo 'The connection to the server was refused' >&2; exit 1;;
    unset*) echo 'The connection to the server localhost:8080 was refused' >&2; exit 1;;
    hang*) exec sleep 20;;
    *nodelatencies*) cat objects;;
    *pool=edge*) echo '{"items": [{"metadata": {"name": "a"}}, {"metadata": {"name": "b"}}]}';;
    *) echo '{"items": []}';;
esac"#;
const APPEND: &str = "measure --kube --append day.csv";
/// Three quarters of the round trips are lost if each direction loses half.
const VALUE: &str = "20.000,50%,19.000,22.000,20";
const GAP: &str = "NaN,NaN,NaN,NaN,0";

struct Cluster {
    folder: TempDir,
    start: SystemTime,
    watch: Option<Child>,
}

impl Cluster {
    fn new() -> Self {
        let cluster = Self {
            folder: tempfile::tempdir().unwrap(),
            start: SystemTime::now(),
            watch: None,
        };
        cluster.write("get", GET);
        cluster.write("fault", "");
        cluster.publish(&cluster.objects([60; 3]));
        cluster
    }

    fn write(&self, name: &str, text: &str) {
        let folder = self.folder.path();
        fs::write(folder.join("new"), text).unwrap();
        fs::rename(folder.join("new"), folder.join(name)).unwrap();
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.folder.path().join(name)).unwrap_or_default()
    }

    /// Returns the objects of the nodes a, b and c, with these ages in seconds.
    fn objects(&self, ages: [u64; 3]) -> Value {
        let nodes = ["a", "b", "c"];
        nodes.into_iter().zip(ages).map(|(node, age)| {
            let paths: Value = nodes.iter().filter(|to| **to != node)
                .map(|to| json!({"to": to, "p50": "40ms", "min": "38ms", "max": "44ms", "lost": 15, "probes": 20}))
                .collect();
            let at = humantime::format_rfc3339_seconds(self.start - Duration::from_secs(age));
            json!({
                "metadata": {"name": node},
                "spec": {"interval": "10m", "probes": 100},
                "status": {"measuredAt": at.to_string(), "paths": paths},
            })
        }).collect()
    }

    fn publish(&self, objects: &Value) {
        self.write("objects", &json!({"items": objects}).to_string());
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_longhaul"));
        command
            .args(line.split(' '))
            .env("LONGHAUL_KUBECTL", "sh")
            .current_dir(&self.folder);
        command
    }

    fn assert_run(&self, line: &str, code: i32, expected: &str) {
        let output = self.command(line).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(code), "{line}: {text}");
        assert!(text.contains(expected), "{line}: {text}");
    }

    /// Returns the recorded values of a path, such as `a,b`.
    fn recorded(&self, path: &str) -> Vec<String> {
        let path = format!("Z,{path},");
        self.read("day.csv")
            .lines()
            .filter_map(|line| Some(line.split_once(path.as_str())?.1.to_owned()))
            .collect()
    }

    fn wait_for(&self, value: &str) {
        wait_within(Duration::from_secs(60), value, || {
            self.recorded("a,b")
                .last()
                .is_some_and(|last| last == value)
        });
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if let Some(watch) = &mut self.watch {
            let _ = watch.kill();
            let _ = watch.wait();
        }
    }
}

#[test]
fn each_measurement_is_recorded_once() {
    let cluster = Cluster::new();
    std::thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| cluster.assert_run(APPEND, 0, "3 nodes"));
        }
    });
    // Other paths push these lines far from the end of the file.
    let now = humantime::format_rfc3339_millis(cluster.start);
    let others = format!("{now},x,y,{VALUE}\n").repeat(3_000);
    cluster.write("day.csv", &[cluster.read("day.csv"), others].concat());
    cluster.assert_run(APPEND, 0, "nothing was appended");
    cluster.publish(&cluster.objects([30, 60, 1_800]));
    cluster.assert_run(APPEND, 1, "measurement of c");
    assert_eq!(cluster.recorded("a,b"), [VALUE, VALUE]);
    assert_eq!(cluster.recorded("c,a"), [VALUE, GAP]);
    cluster.write("fault", "refuse");
    cluster.assert_run(APPEND, 2, "refused");
    cluster.write("fault", "");
    cluster.assert_run(APPEND, 1, "2 nodes");
    assert_eq!(cluster.recorded("b,a"), [VALUE, GAP]);
}

#[test]
fn outages_gaps_and_statuses_without_counts_are_distinguished() {
    let cluster = Cluster::new();
    let mut objects = cluster.objects([60; 3]);
    objects[0]["status"]["paths"][1] = json!({"to": "c", "lost": 20, "probes": 20});
    objects[1]["status"]["paths"] = json!([{"to": "a", "p50": "40ms", "lost": 19}]);
    cluster.publish(&objects);
    cluster.assert_run(&format!("{APPEND} --csv m.csv"), 1, "leaves out c");
    assert_eq!(cluster.recorded("a,c"), ["NaN,100%,NaN,NaN,20"]);
    assert_eq!(cluster.recorded("b,a"), ["20.000,10%,NaN,NaN,100"]);
    assert_eq!(cluster.recorded("b,c"), [GAP]);
    assert!(cluster.read("m.csv").contains("a,b\n"));
}

#[test]
fn selector_chooses_the_nodes() {
    let cluster = Cluster::new();
    for command in [APPEND, "watch --rounds 1"] {
        cluster.assert_run(&format!("{command} -l pool=edge"), 0, "2 nodes, 2 paths");
        cluster.assert_run(&format!("{command} -l pool=x"), 2, "matches `pool=x`");
    }
    assert!(!cluster.read("day.csv").contains(",c,"));
}

#[test]
fn watch_outlasts_a_failing_and_a_hanging_server() {
    let mut cluster = Cluster::new();
    let mut watch = cluster.command("watch --kube --every 200ms --append day.csv");
    cluster.watch = Some(
        watch
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap(),
    );
    cluster.wait_for(VALUE);
    for (fault, age) in [("refuse", 40), ("hang", 20)] {
        cluster.write("fault", fault);
        cluster.wait_for(GAP);
        cluster.write("fault", "");
        cluster.publish(&cluster.objects([age, 60, 60]));
        cluster.wait_for(VALUE);
    }
    assert_eq!(cluster.recorded("a,b"), [VALUE, GAP, VALUE, GAP, VALUE]);
    assert_eq!(cluster.recorded("b,a"), [VALUE, GAP]);
}

#[test]
fn recording_may_start_during_an_outage() {
    let mut cluster = Cluster::new();
    let line = "watch --kube --every 200ms --append day.csv";
    cluster.assert_run(APPEND, 0, "3 nodes");
    cluster.write("fault", "unset");
    cluster.assert_run(line, 2, "refused");
    cluster.write("fault", "refuse");
    cluster.assert_run("watch --kube", 2, "refused");
    cluster.watch = Some(
        cluster
            .command(line)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap(),
    );
    cluster.wait_for(GAP);
    cluster.publish(&cluster.objects([20; 3]));
    cluster.write("fault", "");
    cluster.wait_for(VALUE);
    assert_eq!(cluster.recorded("a,b"), [VALUE, GAP, VALUE]);
}
