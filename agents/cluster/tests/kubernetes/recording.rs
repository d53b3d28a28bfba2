//! Tests that `watch --kube --append` records through a rollout of the agents.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::process::{Child, Command};
use std::time::SystemTime;

use tempfile::TempDir;

use crate::cluster::{Cluster, program, start};
use crate::contract::toolbox;

const NODES: usize = 3;

struct Watch {
    child: Child,
    folder: TempDir,
}

impl Watch {
    fn start(cluster: &Cluster, target: &str) -> Self {
        Self::with_interval(cluster, target, "2s")
    }

    fn with_interval(cluster: &Cluster, target: &str, interval: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let log = File::create(folder.path().join("log")).unwrap();
        let child = Command::new(program("longhaul"))
            .args(["watch", target, "--every", interval, "--append=day.csv"])
            .env("LONGHAUL_KUBECTL", cluster.state.join("kubectl"))
            .current_dir(&folder)
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn()
            .unwrap();
        Self { child, folder }
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.folder.path().join(name)).unwrap_or_default()
    }

    /// Returns the cells of the complete lines.
    fn rows(&self) -> Vec<Vec<String>> {
        self.read("day.csv")
            .split_inclusive('\n')
            .filter(|line| line.starts_with('2') && line.ends_with('\n'))
            .map(|line| line.trim_end().split(',').map(str::to_owned).collect())
            .collect()
    }

    fn wait_for_all_paths(&mut self, cluster: &Cluster) {
        let since = humantime::format_rfc3339_millis(SystemTime::now()).to_string();
        cluster.eventually("every path has a new delay", || {
            assert_eq!(self.child.try_wait().unwrap(), None);
            let rows = self.rows();
            let paths: BTreeSet<_> = rows
                .iter()
                .filter(|row| row[0] > since && row[3] != "NaN")
                .map(|row| &row[1..3])
                .collect();
            paths.len() == NODES * (NODES - 1)
        });
    }

    fn assert_healthy(&self) {
        let mut seen = BTreeSet::new();
        for row in self.rows().into_iter().filter(|row| row[7] != "0") {
            assert_eq!(row[4], "0%", "{row:?}");
            let [min, median, max] = [5, 3, 6].map(|cell| row[cell].parse::<f64>().unwrap());
            assert!((min..=max).contains(&median) && min < 100.0, "{row:?}");
            // A repeated value would differ only in its milliseconds.
            let second = row[0].split('.').next().unwrap().to_owned();
            assert!(seen.insert((second, row[1..].to_vec())), "{row:?}");
        }
        for wrong in ["longhaul panic", "lost all probes"] {
            assert!(!self.read("log").contains(wrong), "{wrong}");
        }
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        println!("{}\n{}", self.read("log"), self.read("day.csv"));
    }
}

#[test]
fn watch_records_through_a_rollout() {
    let Some(cluster) = start(NODES, "routes", &[]) else {
        return;
    };
    cluster.install("measure --every 10s");
    cluster.eventually("the agents measure", || cluster.latencies().0 == Some(0));
    // This one keeps reading the measuring agents' results after the testbed is installed.
    let mut reading = Watch::start(&cluster, "--kube");
    cluster.eventually("the recording begins", || !reading.rows().is_empty());
    cluster.install("testbed");
    cluster.wait_for_testbed(NODES);
    let mut probing = Watch::start(&cluster, "--kube");
    probing.wait_for_all_paths(&cluster);

    for action in ["restart", "status --timeout=2m"] {
        for workload in [
            "--namespace=longhaul deployment/longhaul-refresh",
            "--namespace=longhaul daemonset/longhaul-agent",
        ] {
            cluster.kubectl(&format!("rollout {action} {workload}"));
        }
    }
    // The privileged agents are replaced only when their pods are deleted.
    cluster.kubectl("delete pods --all --namespace=longhaul-testbed");
    for watch in [&mut reading, &mut probing] {
        watch.wait_for_all_paths(&cluster);
        watch.assert_healthy();
    }
    assert!(probing.rows().iter().any(|row| row[7] == "0"), "no gap");
}

#[test]
fn first_round_after_the_return_of_the_agents_is_measured() {
    let Some(cluster) = start(NODES, "services", &[]) else {
        return;
    };
    cluster.install("testbed");
    cluster.wait_for_testbed(NODES);
    let mut watch = Watch::with_interval(&cluster, "--kube", "45s");
    cluster.eventually("the recording begins", || !watch.rows().is_empty());

    cluster.kubectl("delete pods --all --namespace=longhaul-testbed");
    watch.wait_for_all_paths(&cluster);
    cluster.kill_api_server();
    watch.wait_for_all_paths(&cluster);
    assert_eq!(watch.rows().len(), 3 * NODES * (NODES - 1));
}

#[test]
fn watch_follows_pods_and_their_agents() {
    let Some(busybox) = longhaul_harness::programs::find_or_skip("busybox") else {
        return;
    };
    let Some(cluster) = start(2, "services", &[("localhost/busybox:1", busybox)]) else {
        return;
    };
    cluster.install("pods");
    cluster.apply(toolbox("eu-0", 1, "eu"));
    cluster.apply(toolbox("us-0", 2, "us"));
    cluster.kubectl("wait --for=condition=Ready --timeout=120s pod/eu-0 pod/us-0");
    cluster
        .kubectl("wait --for=condition=Ready --timeout=120s pods --all --namespace=longhaul-pods");
    let mut watch = Watch::start(&cluster, "--pods=app=geth");
    cluster.eventually("the recording begins", || !watch.rows().is_empty());

    // Its name sorts between the others, which renumbers their sessions.
    cluster.apply(toolbox("eu-1", 2, "eu"));
    watch.wait_for_all_paths(&cluster);
    cluster.kubectl("delete pods --all --namespace=longhaul-pods");
    watch.wait_for_all_paths(&cluster);
    watch.assert_healthy();
}
