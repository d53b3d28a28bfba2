//! Runs the shards (parts) of a plan as a Kubernetes Indexed Job. The plan is passed in a
//! `ConfigMap`, so no shared volume is needed.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Value, json};

use super::folder_archive;
use super::job::{
    EngineError, JobEngine, JobHandle, JobRequest, JobStatus, LOGS, PLAN, SHARDS, SubmittedJob,
};
use super::job_manifest::{self, CONTAINER, PodOptions};
use super::pod_shard_runner::{self, END, PLAN_KEY, PROGRESS, RESULTS, WAITING};
use crate::run::{file_error, remove, write_atomic};
use longhaul_core::log::OrLog;
use longhaul_kubernetes::kubectl::{Kubectl, KubectlError};
use longhaul_rescheduler::api::ApiError;
use longhaul_rescheduler::cluster::{self, Metadata, PartialObject, Pod};

const MAX_PLAN_BYTES: usize = 1_000_000;
/// Timeout for a pod's whole log, which has at most 10 MiB.
const LOG_TIMEOUT: Duration = Duration::from_secs(300);
/// Timeout for results of any size.
const EXEC_TIMEOUT: Duration = Duration::from_mins(30);

pub(super) struct KubernetesEngine;

impl JobEngine for KubernetesEngine {
    fn name(&self) -> &'static str {
        "kubernetes"
    }

    fn check(&self, request: &JobRequest) -> Result<(), EngineError> {
        if request.is_real_time {
            return Err(EngineError::Unsupported(
                "the pods of a Kubernetes job cannot run real-time trials; use simulation or `testbed: virtual`, or set `testbed: \
                 kubernetes` and omit --engine",
            ));
        }
        PodOptions::parse(&request.engine_options)?;
        if request.image.is_none() {
            return Err(EngineError::Unsupported(
                "--engine kubernetes needs --image; the image must have `longhaul` and the plan's \
                 programs in its PATH (see docs/experiments/campaigns.md)",
            ));
        }
        Ok(())
    }

    fn submit(&self, run: &Path, request: &JobRequest) -> Result<JobHandle, EngineError> {
        let options = PodOptions::parse(&request.engine_options)?;
        let path = run.join(PLAN);
        let plan =
            folder_archive::pack(&path).map_err(|error| EngineError::Archive { path, error })?;
        if plan.len() > MAX_PLAN_BYTES {
            return Err(EngineError::TooLarge(plan.len() / 1_000));
        }
        let kubectl = &request.kubectl;
        let map = json!({
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": {"generateName": "longhaul-run-", "annotations": {"longhaul.dev/plan": request.name}},
            "data": {PLAN_KEY: plan},
        });
        let name = create(kubectl, &map)?.name;
        let created =
            create(kubectl, &job_manifest::job(&name, request, &options)).inspect_err(|_| {
                kubectl
                    .run(&["delete", "configmap", &name], None)
                    .or_log("cannot delete the plan");
            })?;
        // Make the job own the `ConfigMap`, so that deleting the job manually deletes the plan too.
        let owner = json!({"metadata": {"ownerReferences": [
            {"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": created.uid},
        ]}});
        kubectl
            .run(
                &["patch", "configmap", &name, "--patch", &owner.to_string()],
                None,
            )
            .or_log("cannot make the job own its plan");

        let mut scoped = kubectl.clone();
        if option(kubectl, "--context=").is_none()
            && let Ok(context) = output(kubectl, &["config", "current-context"])
        {
            scoped
                .arguments
                .push(format!("--context={}", context.trim()));
        }
        scoped
            .arguments
            .push(format!("--namespace={}", created.namespace));
        Ok(JobHandle {
            id: name,
            origin: origin(&scoped).ok(),
            scope: scoped.arguments,
            uid: Some(created.uid),
            shards: Some(request.shards),
        })
    }

    fn poll(&self, job: &SubmittedJob) -> Result<JobStatus, EngineError> {
        // Read the job first. If it has ended, the pod list that is read afterwards is final.
        let object = find(job)?;
        let pods = pods(job)?;
        let mut status = JobStatus::default();
        let mut ended = BTreeSet::new();
        for pod in &pods {
            if pod.follow(&mut status) {
                ended.insert(pod.number);
            }
        }
        // A sidecar keeps the Job active after its last shard has exited.
        status.is_active = object.is_some_and(|object| {
            let shards = job.handle.shards.or(object.completions());
            !object.has_finished() && shards.is_none_or(|count| ended.len() < count)
        });
        if status.is_active && pods.iter().all(ShardPod::has_exited) {
            let id = &job.handle.id;
            status.reason = Some(format!(
                "an unfinished shard of the job has no pod; see `kubectl describe job {id}`"
            ));
        }
        Ok(status)
    }

    fn cancel(&self, job: &SubmittedJob) -> Result<JobStatus, EngineError> {
        let mut notes = Vec::new();
        for pod in pods(job)?.iter().filter(|pod| pod.is_running()) {
            let partial = pod.folder().with_extension("partial");
            if let Err(error) = pod.fetch_by_exec(&partial) {
                notes.push(format!(
                    "cannot fetch the trials of running shard {}: {error}",
                    pod.number
                ));
            }
        }
        // More shards may have exited in the meantime.
        let mut status = self.poll(job)?;
        if status.unread.is_empty() {
            self.remove(job)?;
        } else if status.is_active {
            // Suspending stops the running pods, and keeps the logs of the finished ones.
            let patch = r#"--patch={"spec":{"suspend":true}}"#;
            scoped(job).run(&["patch", "job", &job.handle.id, patch], None)?;
        }
        status.is_active = false;
        status.notes.extend(notes);
        Ok(status)
    }

    fn remove(&self, job: &SubmittedJob) -> Result<(), EngineError> {
        if find(job)?.is_some() {
            let id = &job.handle.id;
            let delete = [
                "delete",
                "job,configmap",
                id,
                "--ignore-not-found",
                "--wait=false",
            ];
            scoped(job).run(&delete, None)?;
        }
        Ok(())
    }
}

/// Returns the Job, or `None` if it was deleted. Fails if `kubectl` looks in another place.
fn find(job: &SubmittedJob) -> Result<Option<cluster::Job>, EngineError> {
    let kubectl = scoped(job);
    let selector = format!("--field-selector=metadata.name={}", job.handle.id);
    let found = kubectl
        .list::<cluster::Job>(&["jobs", &selector])?
        .into_iter()
        .find(|object| !is_other_uid(job, &object.metadata.uid));
    if found.is_none() {
        job.check_origin(|| Ok(origin(&kubectl)?))?;
    }
    Ok(found)
}

/// Returns `true` if `uid` belongs to another Job with the same name.
fn is_other_uid(job: &SubmittedJob, uid: &str) -> bool {
    !uid.is_empty() && job.handle.uid.as_ref().is_some_and(|own| own != uid)
}

fn pods(job: &SubmittedJob) -> Result<Vec<ShardPod<'_>>, KubectlError> {
    let selector = format!("--selector=job-name={}", job.handle.id);
    let pods = scoped(job).list::<Pod>(&["pods", &selector])?;
    Ok(pods
        .into_iter()
        .filter_map(|pod| ShardPod::new(job, pod))
        .collect())
}

/// One attempt to run a shard.
struct ShardPod<'a> {
    job: &'a SubmittedJob,
    pod: Pod,
    /// The shard's number, from 1.
    number: usize,
}

impl<'a> ShardPod<'a> {
    fn new(job: &'a SubmittedJob, pod: Pod) -> Option<Self> {
        let metadata = &pod.metadata;
        if is_other_uid(job, metadata.label("controller-uid").unwrap_or_default()) {
            return None;
        }
        let index = metadata.annotation("batch.kubernetes.io/job-completion-index")?;
        let number = usize::from(index.parse::<u16>().ok()?) + 1;
        Some(Self { job, pod, number })
    }

    fn folder(&self) -> PathBuf {
        self.job.run.join(SHARDS).join(self.number.to_string())
    }

    fn has_exited(&self) -> bool {
        self.pod.has_finished() || self.pod.termination(CONTAINER).is_some()
    }

    fn has_succeeded(&self) -> bool {
        match self.pod.termination(CONTAINER) {
            Some(termination) => termination.exit_code == 0,
            None => self.pod.phase() == "Succeeded",
        }
    }

    fn is_running(&self) -> bool {
        self.pod.phase() == "Running" && !self.has_exited()
    }

    /// Returns `true` if the pod outlives its shard, so that Kubernetes does not replace it.
    fn is_held_by_sidecar(&self) -> bool {
        self.has_exited() && self.pod.is_active() && !self.pod.have_containers_exited()
    }

    /// Adds the pod to `status`, and fetches its results once they are available. Returns `true` if
    /// its shard will run no further trials.
    fn follow(&self, status: &mut JobStatus) -> bool {
        let fetched = if self.has_exited() {
            self.follow_exited(status)
        } else if self.is_running() {
            self.follow_running(status).map(|()| false)
        } else {
            let reason = self
                .pod
                .waiting_reasons()
                .find(|reason| !["ContainerCreating", "PodInitializing"].contains(reason))
                .or(self.pod.unschedulable());
            if let Some(reason) = reason {
                status.reason = Some(reason.to_owned());
            }
            Ok(false)
        };
        fetched.unwrap_or_else(|error| {
            let name = &self.pod.metadata.name;
            status.unread.push(format!(
                "cannot fetch the results of shard {} from pod {name}: {error}",
                self.number
            ));
            // A pod that is being deleted is replaced.
            !self.pod.is_terminating()
        })
    }

    fn follow_running(&self, status: &mut JobStatus) -> Result<(), EngineError> {
        let last = match self
            .run("logs", &["--tail=1"], None)
            .map_err(ApiError::from)
        {
            Ok(last) => last,
            Err(ApiError::NotFound(_)) => return Ok(()),
            Err(error) => {
                status.reason = Some(format!("cannot read the progress of a shard: {error}"));
                return Ok(());
            }
        };
        status.running += 1;
        if last.trim() == WAITING {
            self.fetch_by_exec(&self.folder())?;
            // The pod may exit before `exec` returns.
            self.run(
                "exec",
                &["--", "longhaul", pod_shard_runner::COMMAND, "release"],
                None,
            )
            .or_log("cannot signal a pod");
        } else if let Some(trials) = last.trim().strip_prefix(PROGRESS) {
            status.remote_trials += trials.parse().unwrap_or(0);
        }
        Ok(())
    }

    fn follow_exited(&self, status: &mut JobStatus) -> Result<bool, EngineError> {
        let name = format!("shard-{}-{}.log", self.number, self.pod.metadata.name);
        let log = self.job.run.join(LOGS).join(&name);
        if !log.exists() {
            write_atomic(&log, self.fetch_by_log()?.as_bytes())?;
        }
        if let Some(failure) = self
            .pod
            .termination(CONTAINER)
            .filter(|end| end.exit_code != 0)
        {
            status.add_exit(name, failure.exit_code);
            status.notes.push(format!(
                "shard {} exited with code {} ({})",
                self.number, failure.exit_code, failure.reason
            ));
        }
        Ok(self.has_succeeded() || self.is_held_by_sidecar())
    }

    /// Stores the results in the pod's log, and returns its other lines.
    fn fetch_by_log(&self) -> Result<String, EngineError> {
        let folder = self.folder();
        let expects_results = self.has_succeeded() && !folder.exists();
        let printed = match self.run("logs", &[], Some(LOG_TIMEOUT)) {
            Err(error) if !expects_results => error.to_string(),
            printed => printed?,
        };
        if expects_results || is_complete(&printed) && !folder.exists() {
            self.unpack(&printed, &folder)?;
        }
        let message = self
            .pod
            .termination(CONTAINER)
            .and_then(|termination| termination.message.as_ref())
            .map(|message| format!("error: {message}"));
        let lines: Vec<&str> = printed
            .lines()
            .filter(|line| !line.starts_with("longhaul-"))
            .chain(message.as_deref())
            .collect();
        Ok(lines.join("\n") + "\n")
    }

    /// Stores the trials that the running pod has finished, unless its shard is complete.
    fn fetch_by_exec(&self, folder: &Path) -> Result<(), EngineError> {
        if self.folder().exists() {
            return Ok(());
        }
        let command = ["--", "longhaul", pod_shard_runner::COMMAND, "results"];
        self.unpack(&self.run("exec", &command, Some(EXEC_TIMEOUT))?, folder)
    }

    /// Atomically unpacks the archive that the pod printed.
    fn unpack(&self, printed: &str, folder: &Path) -> Result<(), EngineError> {
        if !is_complete(printed) {
            return Err(EngineError::Truncated);
        }
        let results: String = printed
            .lines()
            .filter_map(|line| line.strip_prefix(RESULTS))
            .collect();
        let partial = self.job.run.join("job/partial");
        remove(&partial)?;
        fs::create_dir(&partial).map_err(file_error("create", &partial))?;
        folder_archive::unpack(&results, &partial).map_err(|error| EngineError::Archive {
            path: folder.to_path_buf(),
            error,
        })?;
        remove(folder)?;
        Ok(fs::rename(&partial, folder).map_err(file_error("move", &partial))?)
    }

    /// Runs `kubectl logs` or `kubectl exec` on the shard's container.
    fn run(
        &self,
        verb: &str,
        args: &[&str],
        timeout: Option<Duration>,
    ) -> Result<String, KubectlError> {
        let mut kubectl = scoped(self.job);
        kubectl.timeout = kubectl.timeout.max(timeout);
        let container = format!("--container={CONTAINER}");
        output(
            &kubectl,
            &[&[verb, &self.pod.metadata.name, &container], args].concat(),
        )
    }
}

fn is_complete(printed: &str) -> bool {
    printed.lines().any(|line| line == END)
}

fn scoped(job: &SubmittedJob) -> Kubectl {
    Kubectl {
        // Later arguments win, so the command line can name a configuration file that has moved.
        arguments: [&job.handle.scope[..], &job.kubectl.arguments].concat(),
        ..job.kubectl.clone()
    }
}

fn option<'a>(kubectl: &'a Kubectl, prefix: &str) -> Option<&'a str> {
    kubectl
        .arguments
        .iter()
        .rev()
        .find_map(|argument| argument.strip_prefix(prefix))
}

/// Describes the namespace and the cluster. Names of contexts, such as `default`, are not unique.
fn origin(kubectl: &Kubectl) -> Result<String, KubectlError> {
    let view = [
        "config",
        "view",
        "--minify",
        "--output=jsonpath={.clusters[0].cluster.server}",
    ];
    let server = output(kubectl, &view)?;
    let namespace = option(kubectl, "--namespace=").unwrap_or_default();
    Ok(format!("namespace {namespace} at {}", server.trim()))
}

fn output(kubectl: &Kubectl, args: &[&str]) -> Result<String, KubectlError> {
    Ok(String::from_utf8_lossy(&kubectl.run(args, None)?).into_owned())
}

fn create(kubectl: &Kubectl, object: &Value) -> Result<Metadata, KubectlError> {
    let args = ["create", "--filename=-", "--output=json"];
    let printed = kubectl.run(&args, Some(object.to_string()))?;
    let created: PartialObject =
        longhaul_core::json::from_slice(&printed).map_err(KubectlError::Malformed)?;
    Ok(created.metadata)
}
