//! Runs the shards (parts) of a plan as a Kubernetes Indexed Job. The plan is passed in a
//! `ConfigMap`, so no shared volume is needed.

use std::fs;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};

use super::pod::{self, END, PLAN_KEY, PLAN_VOLUME, PROGRESS, RESULTS, WAITING, WORK_VOLUME};
use super::{
    Engine, EngineError, Handle, Job, LOGS, MAX_RETRIES, PLAN, Request, SHARDS, Status, archive,
};
use crate::run::{file_error, remove, write_atomic};
use longhaul_kubernetes::kubectl::{Kubectl, KubectlError};

const MAX_PLAN_BYTES: usize = 1_000_000;
const FETCH_TIMEOUT: Duration = Duration::from_secs(1_800);

pub(super) struct Kubernetes;

impl Engine for Kubernetes {
    fn name(&self) -> &'static str {
        "kubernetes"
    }

    fn check(&self, request: &Request) -> Result<(), EngineError> {
        if request.is_real_time {
            return Err(EngineError::Unsupported(
                "pods cannot start labs; use simulation or `testbed: virtual`, or write `testbed: kubernetes` and leave --on out",
            ));
        }
        if !request.engine_options.is_empty() {
            return Err(EngineError::Unsupported(
                "--engine-option is for --on slurm",
            ));
        }
        if request.image.is_none() {
            return Err(EngineError::Unsupported(
                "--on kubernetes needs --image: one with `longhaul` and the plan's programs in its PATH, as docs/campaigns.md shows",
            ));
        }
        Ok(())
    }

    fn submit(&self, run: &Path, request: &Request) -> Result<Handle, EngineError> {
        let path = run.join(PLAN);
        let plan = archive::pack(&path).map_err(|error| EngineError::Archive { path, error })?;
        if plan.len() > MAX_PLAN_BYTES {
            return Err(EngineError::TooLarge(plan.len() / 1_000));
        }
        let kubectl = &request.kubectl;
        let map = json!({
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": {"generateName": "longhaul-run-", "annotations": {"longhaul.dev/plan": request.name}},
            "data": {PLAN_KEY: plan},
        });
        let map = read(kubectl, &["create", "--filename=-"], Some(&map))?;
        let name = text(&map["metadata"]["name"]);
        let job = read(
            kubectl,
            &["create", "--filename=-"],
            Some(&manifest(name, request)),
        )
        .inspect_err(|_| drop(kubectl.run(&["delete", "configmap", name], None)))?;
        // Make the job own the `ConfigMap`, so that deleting the job manually deletes the plan too.
        // `remove` does not rely on this.
        let owner = json!({"metadata": {"ownerReferences": [
            {"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": job["metadata"]["uid"]},
        ]}});
        let _ = kubectl.run(
            &["patch", "configmap", name, "--patch", &owner.to_string()],
            None,
        );

        let mut scope = kubectl.arguments.clone();
        if !scope
            .iter()
            .any(|argument| argument.starts_with("--context"))
            && let Ok(context) = kubectl.run(&["config", "current-context"], None)
        {
            scope.push(format!(
                "--context={}",
                String::from_utf8_lossy(&context).trim()
            ));
        }
        scope.push(format!(
            "--namespace={}",
            text(&job["metadata"]["namespace"])
        ));
        Ok(Handle {
            id: name.to_owned(),
            scope,
        })
    }

    fn poll(&self, job: &Job) -> Result<Status, EngineError> {
        let kubectl = scoped(job);
        let id = &job.handle.id;
        // Read the job first. If it has ended, the pod list that is read afterwards is final.
        let jobs = read(
            &kubectl,
            &[
                "get",
                "jobs",
                &format!("--field-selector=metadata.name={id}"),
            ],
            None,
        )?;
        let has_ended = items(&jobs["items"][0]["status"]["conditions"]).any(|condition| {
            matches!(text(&condition["type"]), "Complete" | "Failed")
                && condition["status"] == "True"
        });
        let mut status = Status {
            is_active: !has_ended && items(&jobs["items"]).next().is_some(),
            ..Status::default()
        };
        let pods = read(
            &kubectl,
            &["get", "pods", &format!("--selector=job-name={id}")],
            None,
        )?;
        if status.is_active && items(&pods["items"]).next().is_none() {
            status.reason = Some(format!(
                "no pod was created; see `kubectl describe job {id}`"
            ));
        }
        for pod in items(&pods["items"]) {
            follow(job, &kubectl, pod, &mut status)?;
        }
        Ok(status)
    }

    fn remove(&self, job: &Job) -> Result<(), EngineError> {
        scoped(job).run(
            &[
                "delete",
                "job,configmap",
                &job.handle.id,
                "--ignore-not-found",
                "--wait=false",
            ],
            None,
        )?;
        Ok(())
    }
}

fn manifest(name: &str, request: &Request) -> Value {
    let mut command = vec![
        "longhaul".to_owned(),
        pod::COMMAND.to_owned(),
        "work".to_owned(),
        request.shards.to_string(),
    ];
    // Kubernetes expands `$(NAME)` in commands.
    command.extend(
        request
            .arguments
            .iter()
            .map(|argument| argument.replace('$', "$$")),
    );
    json!({
        "apiVersion": "batch/v1", "kind": "Job",
        "metadata": {"name": name, "labels": {"app.kubernetes.io/name": "longhaul-run"}},
        "spec": {
            "completionMode": "Indexed",
            "completions": request.shards,
            "parallelism": request.shards,
            "backoffLimit": MAX_RETRIES * request.shards,
            "podFailurePolicy": {"rules": [
                {"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget", "status": "True"}]},
                // The input or the image is wrong, so a retry would not help.
                {"action": "FailJob", "onExitCodes": {"operator": "In", "values": [2]}},
            ]},
            "template": {"spec": {
                "restartPolicy": "Never",
                "automountServiceAccountToken": false,
                "terminationGracePeriodSeconds": 1,
                "securityContext": {"runAsNonRoot": true, "runAsUser": 65532, "runAsGroup": 65532, "seccompProfile": {"type": "RuntimeDefault"}},
                "containers": [{
                    "name": "shard",
                    "image": request.image,
                    "command": command,
                    "resources": {"requests": {"cpu": request.workers.to_string()}},
                    "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
                    "volumeMounts": [{"name": "plan", "mountPath": PLAN_VOLUME}, {"name": "work", "mountPath": WORK_VOLUME}],
                }],
                "volumes": [{"name": "plan", "configMap": {"name": name}}, {"name": "work", "emptyDir": {}}],
            }},
        },
    })
}

/// Adds a pod to `status`, and fetches its log or results once they are available.
fn follow(
    job: &Job,
    kubectl: &Kubectl,
    pod: &Value,
    status: &mut Status,
) -> Result<(), EngineError> {
    let name = text(&pod["metadata"]["name"]);
    let index = text(&pod["metadata"]["annotations"]["batch.kubernetes.io/job-completion-index"]);
    let number = index.parse::<usize>().unwrap_or(0) + 1;
    let shard = job.run.join(SHARDS).join(number.to_string());
    let log = job
        .run
        .join(LOGS)
        .join(format!("shard-{number}-{name}.log"));
    let container = &pod["status"]["containerStatuses"][0]["state"];
    match text(&pod["status"]["phase"]) {
        "Running" => {
            status.running += 1;
            // The pod may be deleted at any time. The next poll will report its state.
            let last = output(kubectl, &["logs", name, "--tail=1"]).unwrap_or_default();
            if last.trim() == WAITING {
                if !shard.exists() {
                    unpack(
                        &output(
                            kubectl,
                            &["exec", name, "--", "longhaul", pod::COMMAND, "results"],
                        )?,
                        &shard,
                    )?;
                }
                // The pod may exit before `exec` returns.
                let _ = kubectl.run(
                    &["exec", name, "--", "longhaul", pod::COMMAND, "release"],
                    None,
                );
            } else if let Some(trials) = last.trim().strip_prefix(PROGRESS) {
                status.remote_trials += trials.parse().unwrap_or(0);
            }
        }
        phase @ ("Succeeded" | "Failed") if !log.exists() => {
            let printed = match output(kubectl, &["logs", name]) {
                Err(error) if phase == "Failed" => format!("{error}\n"),
                printed => printed?,
            };
            if printed.lines().any(|line| line == END) && !shard.exists() {
                unpack(&printed, &shard)?;
            }
            let mut lines: Vec<String> = printed
                .lines()
                .filter(|line| !line.starts_with("longhaul-"))
                .map(str::to_owned)
                .collect();
            lines.extend(
                container["terminated"]["message"]
                    .as_str()
                    .map(|message| format!("error: {message}")),
            );
            write_atomic(&log, (lines.join("\n") + "\n").as_bytes())?;
        }
        "Pending" => {
            let unschedulable = items(&pod["status"]["conditions"])
                .find(|condition| condition["reason"] == "Unschedulable");
            let reason = container["waiting"]["reason"]
                .as_str()
                .filter(|reason| *reason != "ContainerCreating");
            if let Some(reason) = reason.or(unschedulable.map(|_| "Unschedulable")) {
                status.reason = Some(reason.to_owned());
            }
        }
        _ => {}
    }
    Ok(())
}

/// Atomically unpacks the result archive that a pod printed, into the directory `shard`.
fn unpack(printed: &str, shard: &Path) -> Result<(), EngineError> {
    let results: String = printed
        .lines()
        .filter_map(|line| line.strip_prefix(RESULTS))
        .collect();
    let partial = shard.with_file_name("..").join("partial");
    remove(&partial)?;
    archive::unpack(&results, &partial).map_err(|error| EngineError::Archive {
        path: shard.to_path_buf(),
        error,
    })?;
    Ok(fs::rename(&partial, shard).map_err(file_error("move", &partial))?)
}

fn scoped(job: &Job) -> Kubectl {
    Kubectl {
        // Later arguments win, so the command line can name a configuration file that has moved.
        arguments: [&job.handle.scope[..], &job.kubectl.arguments].concat(),
        ..job.kubectl.clone()
    }
}

fn output(kubectl: &Kubectl, args: &[&str]) -> Result<String, KubectlError> {
    let with_timeout = Kubectl {
        timeout: Some(FETCH_TIMEOUT),
        ..kubectl.clone()
    };
    Ok(String::from_utf8_lossy(&with_timeout.run(args, None)?).into_owned())
}

fn read(kubectl: &Kubectl, args: &[&str], input: Option<&Value>) -> Result<Value, KubectlError> {
    let printed = kubectl.run(
        &[args, &["--output=json"]].concat(),
        input.map(Value::to_string),
    )?;
    serde_json::from_slice(&printed).map_err(KubectlError::Malformed)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
