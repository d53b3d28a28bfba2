//! The manifest set `cronjob`, as the manual describes it.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::sync::atomic::{AtomicUsize, Ordering};

use longhaul_harness::manual::assert_shown;
use serde_json::json;

use crate::cluster::{Cluster, root, start};
use crate::refreshes::assert_round_trip;

const NAMESPACE: &str = "--namespace=longhaul-cronjob";
/// No run starts on its own.
const OPTIONS: &str = "cronjob --schedule=@yearly --map=sorted";

/// Returns a matrix with `ms` from `paris` to `dallas`, and less on the other paths.
fn matrix(ms: u32) -> String {
    format!(",paris,oslo,dallas\nparis,0,5,{ms}\noslo,5,0,10\ndallas,{ms},10,0\n")
}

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
            "persistentVolumeReclaimPolicy": "Delete",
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

/// Runs a job now, asserts its final phase and a part of its log, and returns the log.
#[track_caller]
fn run(cluster: &Cluster, job: &str, phase: &str, text: &str) -> String {
    static NUMBER: AtomicUsize = AtomicUsize::new(0);
    let name = format!("run-{}", NUMBER.fetch_add(1, Ordering::Relaxed));
    cluster.kubectl(&format!(
        "{NAMESPACE} create job {name} --from=cronjob/longhaul-{job}"
    ));

    let pods = format!("pods {NAMESPACE} --selector=job-name={name}");
    let now = || cluster.field(&pods, ".items[0].status.phase");
    cluster.eventually("the run has ended", || {
        ["Succeeded", "Failed"].contains(&&*now())
    });
    let log = cluster.kubectl(&format!("logs {NAMESPACE} job/{name}"));
    assert!(now() == phase && log.contains(text), "{}: {log}", now());
    log
}

#[track_caller]
fn refresh(cluster: &Cluster) {
    run(cluster, "cronjob", "Succeeded", "refreshed testbed");
}

fn copy_recording(cluster: &Cluster) -> String {
    cluster.kubectl(&format!(
        "{NAMESPACE} scale deployment recording --replicas=1"
    ));
    cluster.kubectl(&format!(
        "{NAMESPACE} rollout status deployment recording --timeout=2m"
    ));
    let copy = cluster.kubectl(&format!(
        "{NAMESPACE} exec deployment/recording -- cat cluster.csv"
    ));
    cluster.kubectl(&format!(
        "{NAMESPACE} scale deployment recording --replicas=0"
    ));
    copy
}

/// Follows the first commands of the page, in a cluster without any volume.
fn schedule_applies_the_matrix(cluster: &Cluster) {
    let overlay = root().join("manifests/overlays/refresh");
    cluster.kubectl(&format!("apply -k {}", overlay.display()));
    configure(cluster, "matrix.csv", "0,5,40\n5,0,10\n40,10,0\n");
    cluster.wait_for_testbed(3);
    // The default schedule would take five minutes.
    let patch = json!({"spec": {"schedule": "* * * * *"}})
        .to_string()
        .replace(' ', "\\u0020");
    cluster.kubectl(&format!(
        "{NAMESPACE} patch cronjob longhaul-cronjob --patch={patch}"
    ));
    cluster.eventually("the schedule has applied the matrix", || {
        cluster.condition("n3", "Effective", "status") == "True"
    });
    cluster.install(OPTIONS);

    let log = run(cluster, "cronjob", "Succeeded", "refreshed");
    assert_shown(
        "docs/kubernetes/refresh.md",
        "kubectl -n longhaul-cronjob logs",
        &log,
    );
    assert_round_trip(cluster, "n1", "n3", 80.0);
}

fn invalid_input_keeps_the_delays(cluster: &Cluster) {
    let expiry = || cluster.field("nodedelays n1", ".spec.expires");
    for (key, text, why) in [
        ("matrix.csv", "0,x\n", "matrix.csv"),
        ("matrix.csv", "0,1\n1,0\n0,0\n", "matrix.csv"),
        ("matrix.csv", ",n1,n2\nn1,0,1\nn2,1,0\n", "not refreshed"),
        ("generate.sh", "true", "--generator"),
    ] {
        let before = expiry();
        configure(cluster, key, text);
        run(cluster, "cronjob", "Failed", why);
        assert!(expiry() > before);
    }

    cluster.install(&format!("{OPTIONS} --generator=localhost/busybox:1"));
    configure(
        cluster,
        "generate.sh",
        "echo ,n1,n2\necho broken >&2\nfalse",
    );
    run(cluster, "cronjob", "Failed", "generate.sh failed: broken");
    assert_round_trip(cluster, "n1", "n3", 80.0);

    let generator = format!("echo '{}' | sed s/77/20/g", matrix(77));
    configure(cluster, "generate.sh", &generator);
    refresh(cluster);
    assert_round_trip(cluster, "n1", "n3", 40.0);
}

fn stops_last(cluster: &Cluster) {
    let suspend = |value: bool| {
        format!(
            "--type=merge --patch={}",
            json!({"spec": {"suspend": value}})
        )
    };
    cluster.kubectl(&format!("patch nodedelays n1 {}", suspend(true)));
    run(cluster, "cronjob", "Failed", "its object is suspended");
    assert_round_trip(cluster, "n1", "n3", 20.0);

    let cleared = cluster.longhaul("clear --kube");
    assert!(
        cleared.code == Some(1) && cleared.stdout.contains("CronJob"),
        "{cleared:?}"
    );
    let stopped = cluster.longhaul("panic --kube").succeeded();
    assert_shown(
        "docs/kubernetes/refresh.md",
        "longhaul panic --kube",
        &stopped,
    );
    run(
        cluster,
        "cronjob",
        "Failed",
        "`longhaul panic` has stopped this job",
    );
    assert_eq!(cluster.kubectl("get nodedelays"), "");
    cluster.kubectl(&format!(
        "{NAMESPACE} patch cronjob longhaul-cronjob {}",
        suspend(false)
    ));
}

/// The objects are gone by now, so only the job knows the rows.
fn new_node_takes_the_free_row(cluster: &Cluster) {
    cluster.remove_node(2);
    cluster.restart_node(4);
    cluster.eventually("n4 has an agent", || {
        let pods = "pods --namespace=longhaul-testbed --field-selector=spec.nodeName=n4";
        cluster.field(pods, ".items[0].status.phase") == "Running"
    });
    run(
        cluster,
        "cronjob",
        "Succeeded",
        "`n4` takes the free row `oslo`",
    );
    assert_round_trip(cluster, "n1", "n3", 40.0);
    assert_round_trip(cluster, "n4", "n3", 20.0);

    let file = crate::cluster::file(&matrix(20));
    cluster.verify("--map=sorted", file.path()).succeeded();
}

fn recording_outlasts_the_set(cluster: &Cluster) {
    add_volume(cluster);
    run(cluster, "recorder", "Succeeded", "recorded 6 of 6 paths");
    let set = cluster.install(OPTIONS);
    cluster.kubectl_with_objects("delete", set).succeeded();

    let patch = json!([{"op": "remove", "path": "/spec/claimRef/uid"}]);
    cluster.kubectl(&format!(
        "patch persistentvolume volume --type=json --patch={patch}"
    ));
    cluster.install(OPTIONS);
    configure(cluster, "matrix.csv", &matrix(30));
    cluster.kubectl("cordon n3");
    cluster.kill_node(3);
    run(cluster, "cronjob", "Failed", "lost: `n3`");
    assert_round_trip(cluster, "n1", "n4", 10.0);
    run(cluster, "recorder", "Failed", "recorded 2 of 6 paths");

    let recording = copy_recording(cluster);
    let delays = recording
        .lines()
        .filter_map(|line| line.split_once(",n1,n3,"));
    let delays = Vec::from_iter(delays.map(|(_, cells)| &cells[..2]));
    assert!(
        matches!(delays[..], ["20" | "21" | "22", "Na"]),
        "{recording}"
    );

    let copy = cluster.state.join("cluster.csv");
    fs::write(&copy, recording).unwrap();
    let page = cluster.state.join("report.html");
    let report = format!("report {} --output {}", copy.display(), page.display());
    cluster.longhaul(&report).succeeded();
    assert!(fs::read_to_string(page).unwrap().contains("n3"));
}

#[test]
fn job_refreshes_and_records_through_edits_stops_and_new_nodes() {
    let Some(busybox) = longhaul_harness::programs::find_or_skip("busybox") else {
        return;
    };
    let Some(cluster) = start(4, "services", &[("localhost/busybox:1", busybox)]) else {
        return;
    };
    cluster.remove_node(4);

    schedule_applies_the_matrix(&cluster);
    invalid_input_keeps_the_delays(&cluster);
    stops_last(&cluster);
    new_node_takes_the_free_row(&cluster);
    recording_outlasts_the_set(&cluster);
}
