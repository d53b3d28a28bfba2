//! Runs the contract tests that every testbed must pass against a cluster's nodes and pods.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use longhaul_harness::contract::sequences::{self, Hold, Mesh, Step};
use longhaul_harness::contract::{self, Subject};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::cluster::{Cluster, list, program, start};
use crate::pods::pod;
use crate::shared;

fn spawn(cluster: &Cluster, arguments: &[&str], output: File) -> Child {
    Command::new(program("longhaul"))
        .env("LONGHAUL_KUBECTL", cluster.state.join("kubectl"))
        .env("XDG_STATE_HOME", &cluster.state)
        .args(arguments)
        .stdin(Stdio::null())
        .stdout(output.try_clone().unwrap())
        .stderr(output)
        .spawn()
        .unwrap()
}

struct Nodes<'a>(&'a Cluster, TempDir);

impl Subject for Nodes<'_> {
    fn folder(&self) -> PathBuf {
        self.1.path().to_owned()
    }

    fn start(&self, arguments: &[&str], output: File) -> Child {
        spawn(self.0, arguments, output)
    }

    fn options(&self) -> &'static str {
        "--selector pool=edge"
    }

    fn other_options(&self) -> &'static str {
        "--selector kubernetes.io/hostname!=n3"
    }

    fn entries(&self) -> &'static [&'static str] {
        &["n1", "n2"]
    }

    fn ping(&self, options: &str) -> String {
        self.0
            .on("n1", &format!("ping {options} 10.77.0.12"))
            .stdout
    }

    fn plan_testbed(&self) -> Option<&'static str> {
        Some("kubernetes")
    }

    fn add_member(&mut self) -> bool {
        self.0.kubectl("label node n3 pool=edge");
        true
    }
}

struct Pods<'a>(&'a Cluster, TempDir);

impl Subject for Pods<'_> {
    fn folder(&self) -> PathBuf {
        self.1.path().to_owned()
    }

    fn start(&self, arguments: &[&str], output: File) -> Child {
        spawn(self.0, arguments, output)
    }

    fn options(&self) -> &'static str {
        "--pods app=geth"
    }

    fn other_options(&self) -> &'static str {
        "--pods longhaul.dev/region"
    }

    fn entries(&self) -> &'static [&'static str] {
        &["eu", "us"]
    }

    fn ping(&self, options: &str) -> String {
        let to = self.0.field("pod us-0", ".status.podIP");
        self.0.kubectl_in("eu-0", &format!("ping {options} {to}"))
    }

    fn add_member(&mut self) -> bool {
        self.0.apply(toolbox("eu-1", 3, "eu"));
        self.0
            .kubectl("wait --for=condition=Ready --timeout=120s pod/eu-1");
        true
    }
}

impl Mesh for Nodes<'_> {
    fn nodes(&self) -> [(&'static str, &'static str); 3] {
        ["n1", "n2", "n3"].map(|name| (name, name))
    }

    fn ping_command(&self, from: usize, to: usize) -> (Command, String) {
        let namespace = self.0.namespace(self.nodes()[from].0);
        let mut command = Command::new("nsenter");
        command.args([&format!("--net={}", namespace.display()), "ping"]);
        (command, format!("10.77.0.1{}", to + 1))
    }
}

impl Mesh for Pods<'_> {
    fn nodes(&self) -> [(&'static str, &'static str); 3] {
        [("eu-0", "eu"), ("us-0", "us"), ("eu-1", "eu")]
    }

    fn ping_command(&self, from: usize, to: usize) -> (Command, String) {
        let [from, to] = [from, to].map(|node| self.nodes()[node].0);
        let mut command = Command::new(self.0.state.join("kubectl"));
        command.args(["exec", from, "--", "busybox", "ping"]);
        (command, self.0.field(&format!("pod {to}"), ".status.podIP"))
    }

    fn set_running(&mut self, node: usize, is_running: bool) {
        let (name, region) = self.nodes()[node];
        if is_running {
            self.0.apply(toolbox(name, node + 1, region));
            self.0.kubectl(&format!(
                "wait --for=condition=Ready --timeout=120s pod/{name}"
            ));
        } else {
            self.0
                .kubectl(&format!("delete pod {name} --grace-period=1"));
        }
    }
}

/// Builds a busybox pod that listens on port 8080.
pub(crate) fn toolbox(name: &str, node: usize, region: &str) -> Value {
    let mut pod = pod(name, node, Some(region));
    pod["metadata"]["labels"]["name"] = json!(name);
    pod["spec"]["containers"] = json!([{
        "name": "busybox", "image": "localhost/busybox:1", "imagePullPolicy": "Never",
        "args": ["httpd", "-f", "-p", "8080"],
    }]);
    pod
}

impl Cluster {
    /// Runs a busybox command in a [`toolbox`] pod, and returns its output.
    pub(crate) fn kubectl_in(&self, pod: &str, command: &str) -> String {
        let finished = self.try_kubectl(&format!("exec {pod} -- busybox {command}"));
        finished.stdout + &finished.stderr
    }
}

/// `is_rejecting` tells whether the second node refuses connections to port 7000.
fn timed_rules_end(cluster: &Cluster, subject: &impl Mesh, is_rejecting: impl Fn() -> bool) {
    let run = |command: &str| {
        cluster
            .longhaul(&format!("{command} {}", subject.options()))
            .succeeded();
    };
    let round_trip = || contract::fastest_ms(&subject.ping("-c 1 -W 2"));
    let sides = subject.entries().join(" ");
    let matrix = subject.folder().join("timed.csv");
    let names: BTreeSet<&str> = subject
        .nodes()
        .into_iter()
        .map(|(_, entry)| entry)
        .collect();
    let names = Vec::from_iter(names);
    let mut lines = vec![format!(",{}", names.join(","))];
    for from in &names {
        let delays: Vec<_> = names
            .iter()
            .map(|to| if to == from { "0" } else { "20" })
            .collect();
        lines.push(format!("{from},{}", delays.join(",")));
    }
    std::fs::write(&matrix, lines.join("\n")).unwrap();
    run(&format!("apply {} --for 10m", matrix.display()));
    run(&format!("partition {sides} --for 20s"));
    assert!(round_trip().is_infinite());
    cluster.within(25, "the partition ends", || round_trip().is_finite());
    assert!(round_trip() >= 40.0);
    // The objects still contain the partition, which a later change must not bring back.
    run(&format!("set {sides} --delay +30ms"));
    assert!((70.0..2000.0).contains(&round_trip()));

    let server = subject.entries()[1];
    run(&format!("reject {server}:7000"));
    assert!(is_rejecting());
    run("heal");
    assert!(!is_rejecting());
    run(&format!("reject {server}:7000 --for 15s"));
    assert!(is_rejecting());
    cluster.within(25, "the rejection ends", || !is_rejecting());
    run("clear");
}

#[test]
fn nodes_satisfy_contract() {
    let Some(cluster) = start(3, "services", &[]) else {
        return;
    };
    cluster.install("testbed");
    cluster.kubectl("label node n1 n2 pool=edge");
    cluster.wait_for_testbed(3);

    let mut nodes = Nodes(&cluster, TempDir::new().unwrap());
    contract::check(&mut nodes);
    sequences::check(&mut nodes, Hold::Detached, &[], 1);
    timed_rules_end(&cluster, &nodes, || {
        let rules = cluster.on("n2", "nft list ruleset").stdout;
        rules.contains("longhaul-reject")
    });
}

#[test]
fn pods_satisfy_contract() {
    let Some(busybox) = longhaul_harness::programs::find_or_skip("busybox") else {
        return;
    };
    let Some(cluster) = start(3, "services", &[("localhost/busybox:1", busybox)]) else {
        return;
    };
    cluster.install("testbed");
    cluster.install("pods");
    cluster.wait_for_testbed(3);
    cluster.apply(list(
        [toolbox("eu-0", 1, "eu"), toolbox("us-0", 2, "us")].into_iter(),
    ));
    cluster.kubectl("wait --for=condition=Ready --timeout=120s pod/eu-0 pod/us-0");
    cluster
        .kubectl("wait --for=condition=Ready --timeout=120s pods --all --namespace=longhaul-pods");

    let folder = TempDir::new().unwrap();
    let matrix = folder.path().join("far.csv");
    let mut pods = Pods(&cluster, folder);
    contract::check(&mut pods);
    sequences::check(&mut pods, Hold::Detached, &[Step::Restart], 1);
    cluster.kubectl_in("us-0", "httpd -p 7000");
    let server = cluster.field("pod us-0", ".status.podIP");
    timed_rules_end(&cluster, &pods, || {
        let mut client = Command::new(cluster.state.join("kubectl"));
        client.args(["exec", "eu-0", "--", "busybox", "nc", &server, "7000"]);
        let output = client.stdin(Stdio::null()).output().unwrap();
        String::from_utf8_lossy(&output.stderr).contains("refused")
    });
    shared::check(&cluster, &matrix);
}
