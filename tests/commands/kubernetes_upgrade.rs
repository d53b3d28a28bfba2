//! Tests of commands that meet the agents of 0.8.0 in a cluster, with a stand-in for `kubectl`.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

/// With `sh` as kubectl, each verb is the name of a script.
const GET: &str = r#"case "$*" in
    pods*=longhaul-testbed*) cat longhaul-testbed;;
    pods*=longhaul-pods*) cat longhaul-pods;;
    pods*app=geth*) cat shop;;
    nodes*) cat nodes;;
    nodedelays*) cat nodedelays;;
    poddelays*) cat poddelays;;
    *) echo '{"items": []}';;
esac"#;
const PODS: &str = "--namespace shop --pods app=geth";

struct Cluster(TempDir);

impl Cluster {
    /// Returns a cluster with the stored objects of 0.8.0, whose agents have no label of a
    /// protocol.
    fn new() -> Self {
        let cluster = Self(tempfile::tempdir().unwrap());
        cluster.write("get", GET);
        for verb in ["create", "delete", "exec", "patch", "replace"] {
            cluster.write(verb, &format!("echo {verb} \"$@\" >> calls"));
        }
        cluster.write("net.csv", ",n1,n2,n3\nn1,0,1,2\nn2,1,0,3\nn3,2,3,0\n");
        for (kind, file) in [
            ("nodedelays", "nodedelays-rules"),
            ("poddelays", "poddelays"),
        ] {
            let stored = longhaul_harness::fixtures::text("0.8.0", &format!("cluster/{file}.json"));
            cluster.write(kind, &stored);
        }

        cluster.list("nodes", |node, address| {
            let addresses = json!([{"type": "InternalIP", "address": address}]);
            json!({"metadata": {"name": node}, "status": {"addresses": addresses}})
        });
        for namespace in ["longhaul-testbed", "longhaul-pods", "shop"] {
            cluster.list(namespace, |node, address| {
                let labels = json!({"longhaul.dev/region": node});
                json!({
                    "metadata": {"name": format!("on-{node}"), "namespace": namespace, "labels": labels},
                    "spec": {"nodeName": node},
                    "status": {"phase": "Running", "hostIP": address, "podIPs": [{"ip": address}]},
                })
            });
        }
        cluster
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.0.path().join(name), text).unwrap();
    }

    /// Writes a list with one object for each node.
    fn list(&self, name: &str, object: impl Fn(&str, &str) -> Value) {
        let items = [1, 2, 3].map(|n| object(&format!("n{n}"), &format!("10.77.0.1{n}")));
        self.write(name, &json!({"items": items}).to_string());
    }

    /// Runs longhaul. Returns its output, and its calls of `kubectl` that can change something.
    #[track_caller]
    fn run(&self, line: &str, code: i32) -> (String, String) {
        self.write("calls", "");
        let output = Command::new(env!("CARGO_BIN_EXE_longhaul"))
            .envs(longhaul_harness::ENVIRONMENT)
            .args(line.split_whitespace())
            .env("LONGHAUL_KUBECTL", "sh")
            .env("LONGHAUL_RUNTIME_DIR", self.0.path().join("runtime"))
            .current_dir(&self.0)
            .output()
            .unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(code), "{line}: {text}");
        (
            text,
            fs::read_to_string(self.0.path().join("calls")).unwrap(),
        )
    }
}

#[test]
fn commands_are_refused_with_the_upgrade_step() {
    let cluster = Cluster::new();
    for (selection, set) in [("", "longhaul-testbed"), (PODS, "longhaul-pods")] {
        for command in [
            "apply net.csv",
            "apply net.csv --for 1h",
            "apply net.csv --for 1h --refresh",
            "replay --every 1m net.csv net.csv --for 1h",
            "set n1 n2 --delay 5ms",
            "partition n1 n2",
            "heal",
            "status",
        ] {
            let line = format!("{command} --kube {selection}");
            let (text, calls) = cluster.run(&line, 2);
            let step = format!("kubectl --namespace {set} delete pods");
            assert!(text.contains(&step), "{line}: {text}");
            assert_eq!(calls, "", "{line}");
        }
    }
}

#[test]
fn clear_and_panic_need_no_session() {
    for command in ["clear", "panic"] {
        for (selection, kind) in [("", "nodedelays"), (PODS, "poddelays")] {
            let cluster = Cluster::new();
            if selection.is_empty() {
                cluster.write("poddelays", r#"{"items": []}"#);
            }
            let line = format!("{command} --kube {selection}");
            let (_, calls) = cluster.run(&line, 0);
            assert!(calls.starts_with(&format!("delete {kind}")), "{calls}");
            let sweeps = calls.lines().filter(|call| call.contains(" panic"));
            assert_eq!(sweeps.count(), 3, "{line}: {calls}");

            cluster.write("exec", "echo 'lh0 is left'; exit 2");
            let (text, _) = cluster.run(&line, 2);
            assert!(text.contains("lh0 is left"), "{line}: {text}");
        }
    }
}
