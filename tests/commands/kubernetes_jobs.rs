//! Tests of `longhaul run --engine kubernetes` against a stand-in for `kubectl`.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Command, Output, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::campaigns::campaign::{PLAN, read};

const KUBECTL: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/commands/job_cluster.py");
const JOB: &str = "--output run --resume --engine kubernetes --image study:1 --shards 2";

/// A cluster with two pods, each of which has finished two trials.
struct Cluster(TempDir);

impl Cluster {
    fn new(pods: &str) -> Self {
        longhaul_harness::programs::require("python3");
        let cluster = Self(tempfile::tempdir().unwrap());
        cluster.write("plan.yaml", PLAN.split_once("sweep:").unwrap().0);
        cluster.write("pods", pods);
        for shard in 1..=2 {
            cluster.run(&format!("--shard {shard}/2 --output pod{shard}"), 0);
        }
        cluster
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.0.path().join(file), text).unwrap();
    }

    fn has(&self, file: &str) -> bool {
        self.0.path().join(file).exists()
    }

    fn trials(&self) -> usize {
        fs::read_dir(self.0.path().join("run/trials")).map_or(0, Iterator::count)
    }

    fn command(&self, options: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_longhaul"));
        command
            .args(["run", "plan.yaml"])
            .args(options.split(' '))
            .env("LONGHAUL_KUBECTL", KUBECTL)
            .current_dir(self.0.path());
        command
    }

    #[track_caller]
    fn run(&self, options: &str, code: i32) -> String {
        printed(self.command(options).output().unwrap(), code)
    }

    /// Submits the job and presses Ctrl-C.
    #[track_caller]
    fn interrupt(&self) {
        let mut child = self
            .command(JOB)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut submitted = String::new();
        BufReader::new(child.stdout.as_mut().unwrap())
            .read_line(&mut submitted)
            .unwrap();
        kill(Pid::from_raw(child.id().cast_signed()), Signal::SIGINT).unwrap();
        printed(child.wait_with_output().unwrap(), 1);
    }
}

#[track_caller]
fn printed(output: Output, code: i32) -> String {
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{text}");
    text
}

#[test]
fn job_ends_although_sidecars_run() {
    let cluster = Cluster::new("sidecar sidecar,killed");
    let printed = cluster.run(&format!("{JOB} --namespace study"), 1);
    assert!(printed.contains("--namespace=study"), "{printed}");
    assert!(
        printed.contains("shard 2 exited with code 137 (OOMKilled)"),
        "{printed}"
    );
    assert_eq!(cluster.trials(), 2);
    assert!(!cluster.has("Job.json"));
}

#[test]
fn exit_code_of_a_shard_decides_whether_the_job_has_an_error() {
    let cluster = Cluster::new("sidecar sidecar,refused");
    let printed = cluster.run(JOB, 2);
    assert!(
        printed.contains("shard-2-pod2.log ends with:\n  the plan needs python3"),
        "{printed}"
    );
    assert_eq!(cluster.trials(), 2);
}

#[test]
fn job_of_version_0_3_ends_although_sidecars_run() {
    let cluster = Cluster::new("sidecar sidecar");
    cluster.run(&format!("{JOB} --detach"), 0);
    let record = longhaul_harness::fixtures::text("0.3.0", "job-kubernetes/job/job.json");
    cluster.write("run/job/job.json", &record);
    cluster.run(JOB, 0);
    assert!(!cluster.has("Job.json"));
}

#[test]
fn unreadable_results_stay_in_the_cluster_until_they_are_fetched() {
    let cluster = Cluster::new("unreadable done");
    let printed = cluster.run(JOB, 1);
    assert!(printed.contains("the kubelet does not answer"), "{printed}");
    assert_eq!(cluster.trials(), 2);
    assert!(cluster.has("Job.json"));

    cluster.write("pods", "done done");
    cluster.run(&format!("{JOB} --detach"), 0);
    assert_eq!(cluster.trials(), 4);
    assert!(!cluster.has("Job.json") && !cluster.has("run/job"));
}

#[test]
fn unreadable_trials_can_run_again() {
    let cluster = Cluster::new("pruned large");
    cluster.interrupt();
    assert!(cluster.has("Job.json"));
    cluster.run("--output run --resume --shard 1/2", 0);
    let printed = cluster.run(&format!("{JOB} --detach"), 0);
    assert!(printed.contains("runs 2 trials"), "{printed}");
}

#[test]
fn interrupt_keeps_the_trials_of_running_shards() {
    for (pods, trials, is_kept) in [("running done", 3, false), ("running unreadable", 1, true)] {
        let cluster = Cluster::new(pods);
        fs::remove_dir_all(cluster.0.path().join("pod1/trials/p0-t0-r0-s1")).unwrap();
        cluster.interrupt();
        assert_eq!(cluster.trials(), trials, "{pods}");
        assert_eq!(cluster.has("Job.json"), is_kept, "{pods}");
        assert_eq!(cluster.has("job.patch"), is_kept, "{pods}");
    }
}

#[test]
fn other_clusters_and_jobs_are_left_alone() {
    let cluster = Cluster::new("done done");
    cluster.run(&format!("{JOB} --detach"), 0);
    let text = printed(
        cluster.command(JOB).env("SERVER", "west").output().unwrap(),
        2,
    );
    assert!(
        text.contains("submitted to namespace study at east"),
        "{text}"
    );
    assert!(cluster.has("run/job/job.json"));

    printed(
        cluster.command(JOB).env("JOB_UID", "2").output().unwrap(),
        1,
    );
    assert_eq!(cluster.trials(), 0);
    assert!(cluster.has("Job.json"));
}

#[test]
fn options_reach_the_pods() {
    let cluster = Cluster::new("");
    let printed = cluster.run(&format!("{JOB} --engine-option --mem=1G"), 2);
    assert!(printed.contains("limits.RESOURCE=AMOUNT"), "{printed}");
    assert!(!cluster.has("run"));

    let options = [
        "requests.memory=1Gi",
        "limits.example.com/gpu=1",
        "toleration=pool=batch:NoSchedule",
        "toleration=spot",
        "node-selector=pool=batch",
        "pull-secret=registry",
    ]
    .join(" --engine-option ");
    cluster.run(&format!("{JOB} --detach --engine-option {options}"), 0);
    let job: Value = serde_json::from_str(&read(cluster.0.path(), "Job.json")).unwrap();
    let template = &job["spec"]["template"];
    assert_eq!(
        template["metadata"]["labels"]["sidecar.istio.io/inject"],
        "false"
    );
    let spec = &template["spec"];
    assert_eq!(
        spec["containers"][0]["resources"],
        json!({"requests": {"cpu": "1", "memory": "1Gi"}, "limits": {"example.com/gpu": "1"}})
    );
    assert_eq!(
        spec["tolerations"],
        json!([
            {"key": "pool", "value": "batch", "effect": "NoSchedule"},
            {"key": "spot", "operator": "Exists", "effect": ""},
        ])
    );
    assert_eq!(spec["nodeSelector"], json!({"pool": "batch"}));
    assert_eq!(spec["imagePullSecrets"], json!([{"name": "registry"}]));
}
