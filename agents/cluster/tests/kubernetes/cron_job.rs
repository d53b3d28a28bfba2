//! The manifest set `cronjob`, as the manual describes it.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use longhaul_harness::contract::uniform_matrix;
use serde_json::json;

use crate::cluster::{Cluster, start_with_job_image};
use crate::refreshes::assert_round_trip;

const NAMESPACE: &str = "--namespace=longhaul-cronjob";
const NODES: [&str; 3] = ["n1", "n2", "n3"];

/// Adds a volume that every node can mount, as the cluster has no storage class.
fn add_volume(cluster: &Cluster) {
    let folder = cluster.state.join("volume");
    fs::create_dir(&folder).unwrap();
    fs::set_permissions(&folder, Permissions::from_mode(0o777)).unwrap();
    cluster.apply(json!({
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": "volume"},
        "spec": {
            "accessModes": ["ReadWriteOnce"],
            "capacity": {"storage": "5Gi"},
            "hostPath": {"path": folder},
        },
    }));
}

fn configure(cluster: &Cluster, key: &str, text: &str) {
    cluster.apply(json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "matrix", "namespace": "longhaul-cronjob"},
        "data": {key: text},
    }));
}

/// Returns the names and phases of the job's pods.
fn runs(cluster: &Cluster) -> Vec<(String, String)> {
    let columns = "--no-headers --output=custom-columns=A:.metadata.name,B:.status.phase";
    let pods = cluster.kubectl(&format!("get pods {NAMESPACE} {columns}"));
    let rows = pods.lines().filter_map(|line| line.split_once(' '));
    rows.map(|(name, phase)| (name.to_owned(), phase.trim().to_owned()))
        .collect()
}

/// Waits for a run that starts after this call, and returns its final phase and its log.
fn next_run(cluster: &Cluster) -> (String, String) {
    let known = runs(cluster);
    let mut finished = None;
    cluster.within(240, "a new run has ended", || {
        finished = runs(cluster).into_iter().find(|(name, phase)| {
            known.iter().all(|(old, _)| old != name) && ["Succeeded", "Failed"].contains(&&**phase)
        });
        finished.is_some()
    });

    let (name, phase) = finished.unwrap();
    let log = cluster.kubectl(&format!("logs {NAMESPACE} {name}"));
    println!("{name}: {phase}\n{log}");
    (phase, log)
}

fn copy_recording(cluster: &Cluster) -> String {
    cluster.kubectl(&format!(
        "{NAMESPACE} scale deployment recording --replicas=1"
    ));
    cluster.kubectl(&format!(
        "{NAMESPACE} rollout status deployment recording --timeout=2m"
    ));
    cluster.kubectl(&format!(
        "{NAMESPACE} exec deployment/recording -- cat cluster.csv"
    ))
}

#[test]
fn job_refreshes_and_records_through_edits_and_a_dead_node() {
    let Some(cluster) = start_with_job_image(NODES.len()) else {
        return;
    };
    cluster.install("testbed");
    cluster.wait_for_testbed(NODES.len());
    add_volume(&cluster);
    // The default schedule would take half an hour.
    let objects = cluster.longhaul("manifests cronjob").succeeded();
    cluster.apply(objects.replace("*/5 * * * *", "* * * * *"));

    configure(&cluster, "matrix.csv", &uniform_matrix(&NODES, 10.0));
    assert_eq!(next_run(&cluster).0, "Succeeded");
    assert_round_trip(&cluster, "n1", "n3", 20.0);

    configure(&cluster, "generate.sh", "echo ,n1,n2\nfalse");
    let (phase, log) = next_run(&cluster);
    assert!(phase == "Failed" && log.contains("generate.sh"), "{log}");
    assert_round_trip(&cluster, "n1", "n3", 20.0);

    let generator = format!("echo '{}' | sed s/77/20/g", uniform_matrix(&NODES, 77.0));
    configure(&cluster, "generate.sh", &generator);
    assert_eq!(next_run(&cluster).0, "Succeeded");
    assert_round_trip(&cluster, "n1", "n3", 40.0);

    cluster.kill_node(3);
    configure(&cluster, "matrix.csv", &uniform_matrix(&NODES, 30.0));
    let (phase, log) = next_run(&cluster);
    assert!(phase == "Failed" && log.contains("`n3`"), "{log}");
    assert_round_trip(&cluster, "n1", "n2", 60.0);

    let recording = copy_recording(&cluster);
    let delays = recording
        .lines()
        .filter_map(|line| line.split_once(",n1,n2,"));
    let mut tens: Vec<_> = delays.map(|(_, cells)| &cells[..1]).collect();
    assert!(tens.len() >= 4, "{recording}");
    tens.dedup();
    assert_eq!(tens, ["1", "2", "3"], "{recording}");

    let copy = cluster.state.join("cluster.csv");
    fs::write(&copy, recording).unwrap();
    let page = cluster.state.join("report.html");
    let report = format!("report {} --output {}", copy.display(), page.display());
    cluster.longhaul(&report).succeeded();
    assert!(fs::read_to_string(page).unwrap().contains("n3"));
}
