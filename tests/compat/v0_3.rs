//! Tests with files that release 0.3.0 (commit 279beea7) wrote or read. `fixtures/0.3.0.tar.gz`
//! holds them unchanged, without images, HTML pages and LaTeX tables.
//!
//! Unit tests beside the code compare `ci.json` and `junit.xml`, and read the `Rescheduler` object
//! and the traffic agent's answer.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::os::unix::fs::symlink;
use std::path::PathBuf;

use longhaul_core::storage::output_directory::{OutputCommand, made_by};
use longhaul_harness::{fixtures, programs, skip_without_namespaces};
use longhaul_rescheduler::moves::{Phase, PodMove};
use serde_json::{Value, json};

use crate::files::copy;
use crate::json_fields::missing;
use crate::release_folder::{Folder, contents, read};
use crate::v0_2::{assert_same_fields, text};

const RELEASE: &str = "0.3.0";

fn stored(name: &str) -> PathBuf {
    fixtures::folder(RELEASE).join(name)
}

#[test]
fn shards_are_merged() {
    let folder = Folder::with(RELEASE, &["shards"]);
    folder.run(0, "merge shards/1 shards/2 --output all");
    folder.assert_metrics("all", "merged");
}

#[test]
fn finished_runs_are_reported() {
    for name in ["merged", "decided", "virtual", "virtual-failed"] {
        let folder = Folder::with(RELEASE, &[name]);
        folder.run(0, &format!("report {name} --output paper"));
        folder.assert_metrics("paper", name);
    }
}

#[test]
fn plan_gives_the_same_results_again() {
    let folder = Folder::with(RELEASE, &["files", "merged"]);
    folder.run(0, "run files/plan.yaml --output new");
    folder.assert_metrics("new", "merged");
    folder.assert_fields("compare merged new", "files/compare.json");
}

#[test]
fn interrupted_run_is_resumed() {
    let folder = Folder::with(RELEASE, &["interrupted"]);
    // The trial that was running; git keeps no empty directories.
    fs::create_dir(folder.join("interrupted/trials/p2-t0-r0-s1")).unwrap();
    let printed = folder.resume(0, "interrupted", "");
    assert!(printed.contains("\n7 trials run"), "{printed}");
    folder.assert_metrics("interrupted", "merged");
}

#[test]
fn interrupted_extension_is_reported_and_finished() {
    let folder = Folder::with(RELEASE, &["extending", "files"]);
    let before = contents(&folder.join("extending"));
    let printed = folder.run(0, "report extending --output paper");
    assert!(printed.contains("(12 of 16 trials)"), "{printed}");
    assert!(
        contents(&folder.join("extending")) == before,
        "the run has changed"
    );

    let printed = folder.run(
        0,
        "run files/extended-plan.yaml --output extending --resume",
    );
    assert!(printed.contains("\n4 trials run"), "{printed}");
    let whole = text(folder.join("extending/metrics.csv"));
    for row in text(folder.join("paper/metrics.csv")).lines() {
        assert!(whole.contains(row), "{row}");
    }
}

#[test]
fn interrupted_extension_resumes_with_its_own_plan() {
    let folder = Folder::with(RELEASE, &["extending"]);
    let printed = folder.run(0, "report extending --output paper");
    assert!(printed.contains("not finished: 12 of 16"), "{printed}");

    let printed = folder.resume(2, "extending", "");
    assert!(printed.contains("resume it with that plan"), "{printed}");
    let printed = folder.resume(0, "extending", "");
    assert!(printed.contains("\n4 trials run"), "{printed}");
}

#[test]
fn decided_run_stays_decided() {
    let folder = Folder::with(RELEASE, &["decided"]);
    let printed = folder.resume(0, "decided", "--until-decided 8");
    assert!(printed.contains("\n0 trials run"), "{printed}");
    folder.assert_metrics("decided", "decided");
}

#[test]
fn finished_slurm_job_is_merged() {
    let folder = Folder::with(RELEASE, &["job-slurm"]);
    for program in ["sbatch", "scancel", "squeue"] {
        symlink("/bin/true", folder.join(program)).unwrap();
    }
    folder.resume(0, "job-slurm", "--engine slurm");
    folder.assert_metrics("job-slurm", "merged");
}

#[test]
fn kubernetes_job_is_looked_up_in_its_cluster() {
    let folder = Folder::with(RELEASE, &["job-kubernetes"]);
    symlink(stored("empty-cluster"), folder.join("kubectl")).unwrap();
    let printed = folder.resume(1, "job-kubernetes", "--engine kubernetes");
    assert!(printed.contains("16 trials left"), "{printed}");
    let calls = text(folder.join("calls.txt"));
    let lookup = "--context=test --namespace=study get jobs --field-selector=metadata.name=job";
    assert!(calls.contains(lookup), "{calls}");
}

#[test]
fn verification_in_virtual_time_is_read() {
    assert_eq!(
        made_by(&stored("verify-virtual")),
        Some(OutputCommand::Verify)
    );
    let printed = Folder::with(RELEASE, &["verify-virtual"])
        .run(0, "matrix check verify-virtual/measured.csv");
    assert!(
        printed.contains("3 nodes, 6 paths, 5.000448–20.000256 ms"),
        "{printed}"
    );
}

#[test]
fn measurements_keep_released_fields() {
    skip_without_namespaces!();
    let folder = Folder::with(RELEASE, &["verify-virtual"]);
    // Ignore the verdict, which depends on the machine's load.
    folder.run(
        0,
        "verify verify-virtual/intended.csv --backend userspace --tolerance 1s --output new",
    );
    assert_same_fields(&stored("verify-virtual"), &folder.join("new"));
    let result = read(&folder.join("new/result.json"));
    for job in ["ci/passed", "ci/gap"] {
        assert_eq!(
            missing(&read(&stored(job).join("measure.json")), &result),
            None
        );
    }
}

#[test]
fn saved_traffic_gives_a_recommendation_with_released_fields() {
    programs::require("python3");
    let folder = Folder::with(RELEASE, &[]);
    for name in ["kubectl", "pods.txt", "edges.csv", "delays.csv"] {
        symlink(stored("traffic").join(name), folder.join(name)).unwrap();
    }
    let released = "traffic/recommendation.json";
    let line =
        "place --kube --namespace shop --traffic edges.csv --matrix delays.csv --pin gateway";
    // The released move took cart away from redis, although the calls between them are unknown.
    let current = folder.assert_fields(line, released);
    assert_eq!(current["before"], read(&stored(released))["before"]);
    assert_eq!(current["moves"], json!([]));
    assert_eq!(current["possibleGainRange"], json!([10.0, 10.0]));
    let command = current["blocked"][0]["command"].as_str().unwrap();
    assert!(
        command.contains("deployment redis longhaul.dev/"),
        "{command}"
    );
    let by_bytes = folder.assert_fields(&format!("{line} --by bytes --save saved"), released);
    assert_eq!(by_bytes["moves"][0]["pod"], "cart-abc-1");
    assert_eq!(read(&folder.join("saved/recommendation.json")), by_bytes);
    folder.run(0, &format!("{line} --by bytes --patch patch"));
    let patch = std::fs::read_to_string(folder.join("patch/cart-affinity.yaml")).unwrap();
    assert!(
        patch.contains(by_bytes["moves"][0]["to"].as_str().unwrap()),
        "{patch}"
    );
}

#[test]
fn saved_placement_problem_is_solved() {
    let folder = Folder::with(RELEASE, &[]);
    copy(&stored("traffic/saved"), &folder.join(""));
    let line = "place --traffic traffic.csv --matrix delays.csv --capacities nodes.yaml --services services.yaml --current current.yaml";
    let printed = folder.run(0, line);
    assert!(printed.contains("300000 KB·ms → 34615 KB·ms"), "{printed}");
}

/// Starts a stand-in for Prometheus that answers every query with one series, and returns its URL.
fn prometheus(labels: &Value) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let series = json!({"metric": labels, "value": [0, "300"]});
    let body = json!({"status": "success", "data": {"resultType": "vector", "result": [series]}});
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map(Result::unwrap) {
            BufReader::new(&stream)
                .lines()
                .map(Result::unwrap)
                .find(String::is_empty);
            let length = body.to_string().len();
            let head = format!("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {length}");
            stream
                .write_all(format!("{head}\r\n\r\n{body}").as_bytes())
                .unwrap();
        }
    });
    url
}

#[test]
fn traffic_reads_released_queries_and_names() {
    let url = prometheus(&json!({
        "reporter": "source",
        "source_workload": "front",
        "source_workload_namespace": "shop",
        "destination_workload": "cart-service",
        "destination_workload_namespace": "shop",
    }));
    let files = "--metrics traffic/queries.yaml --names traffic/names.csv";
    let line = format!("traffic --namespace shop --prometheus {url} {files}");
    let traffic = Folder::with(RELEASE, &["traffic"]).assert_fields(&line, "traffic/traffic.json");
    assert_eq!(traffic["edges"][0]["to"], "cart");
}

fn definitions(yaml: &str) -> Vec<Value> {
    yaml.split("\n---\n")
        .filter(|object| object.contains("kind: CustomResourceDefinition"))
        .map(|object| longhaul_core::yaml::parse(object.as_bytes()).unwrap())
        .collect()
}

/// Asserts that the schema `current` keeps the fields and values that `released` accepts.
fn assert_accepts(released: &Value, current: &Value, path: &str) {
    let list = |schema: &Value, key: &str| schema[key].as_array().cloned().unwrap_or_default();
    for key in ["type", "x-kubernetes-preserve-unknown-fields"] {
        assert_eq!(released[key], current[key], "{path}: {key}");
    }
    for field in list(current, "required") {
        assert!(
            list(released, "required").contains(&field),
            "{path} requires {field}"
        );
    }
    for value in list(released, "enum") {
        assert!(
            list(current, "enum").contains(&value),
            "{path} rejects {value}"
        );
    }
    for (name, field) in released["properties"].as_object().into_iter().flatten() {
        assert_accepts(
            field,
            &current["properties"][name],
            &format!("{path}.{name}"),
        );
    }
    for key in ["items", "additionalProperties"] {
        if let Some(inner) = released.get(key) {
            assert_accepts(inner, &current[key], path);
        }
    }
}

#[test]
fn custom_resource_definitions_accept_released_objects() {
    let folder = Folder::with(RELEASE, &[]);
    let current: Vec<Value> = ["measure", "testbed", "pods", "rescheduler"]
        .iter()
        .flat_map(|set| definitions(&folder.run(0, &format!("manifests {set}"))))
        .collect();
    let released = definitions(&text(stored("kubernetes/crds.yaml")));
    assert_eq!(released.len(), 5);
    for old in &released {
        let name = old["metadata"]["name"].as_str().unwrap();
        let new = current
            .iter()
            .find(|new| new["metadata"]["name"] == name)
            .unwrap();
        assert_eq!(old["spec"]["scope"], new["spec"]["scope"], "{name}");
        let [old, new] = [old, new].map(|definition| &definition["spec"]["versions"][0]);
        assert_eq!(old["name"], new["name"], "{name}");
        let [old, new] = [old, new].map(|version| &version["schema"]["openAPIV3Schema"]);
        assert_eq!(old["type"], "object");
        assert_accepts(old, new, name);
    }
}

#[test]
fn move_in_progress_keeps_its_status() {
    let objects: Value =
        longhaul_core::yaml::parse(text(stored("kubernetes/objects.yaml")).as_bytes()).unwrap();
    let object = &objects["items"][0];
    let pod_move: PodMove = serde_json::from_value(object.clone()).unwrap();
    assert_eq!(pod_move.status.phase, Phase::Starting);
    assert_eq!(missing(&object["spec"], &json!(pod_move.spec)), None);
    assert_eq!(missing(&object["status"], &json!(pod_move.status)), None);
}
