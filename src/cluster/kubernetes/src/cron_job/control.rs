//! Finds and suspends the `CronJob` that refreshes the delays.

use serde_json::{Value, json};

use crate::kubectl::text;
use longhaul_rescheduler::api::{
    ApiClient, ApiError, ObjectAddress, PODS, PatchKind, ResourceKind, kind, list,
};
use longhaul_rescheduler::cluster::PartialObject;
use longhaul_testbed::port::CleanupReport;

const NAME: &str = "longhaul-cronjob";
const CRON_JOBS: ResourceKind = kind("batch", "v1", "cronjobs");

/// Marks a suspension by `panic`, which also stops the runs that have begun or are started by hand.
const STOPPED_ANNOTATION: &str = "longhaul.dev/stopped-by";

#[derive(Debug, serde::Deserialize)]
pub(crate) struct InstalledJob(Value);

impl InstalledJob {
    fn namespace(&self) -> &str {
        text(&self.0, "/metadata/namespace")
    }

    pub(crate) fn address(&self) -> ObjectAddress<'_> {
        CRON_JOBS.named(Some(self.namespace()), NAME)
    }

    fn is_suspended(&self) -> bool {
        self.0["spec"]["suspend"] == true
    }

    pub(crate) fn annotation(&self, key: &str) -> Option<&str> {
        self.0["metadata"]["annotations"][key].as_str()
    }

    /// Returns `true` if no run may write any object.
    pub(crate) fn is_stopped(&self) -> bool {
        self.is_suspended() && self.annotation(STOPPED_ANNOTATION).is_some()
    }

    /// Removes the mark of `panic` from a job that has been resumed.
    #[cfg(feature = "cluster")]
    pub(crate) fn forget_stop(&self, api: &dyn ApiClient) -> Result<(), ApiError> {
        if self.is_suspended() || self.annotation(STOPPED_ANNOTATION).is_none() {
            return Ok(());
        }
        // The version keeps this from undoing a new `panic`.
        let version = &self.0["metadata"]["resourceVersion"];
        let metadata =
            json!({"resourceVersion": version, "annotations": {STOPPED_ANNOTATION: null}});
        api.patch(
            self.address(),
            PatchKind::Merge,
            &json!({"metadata": metadata}),
        )
    }

    #[cfg(feature = "cluster")]
    pub(crate) fn is_running(&self) -> bool {
        let active = self.0["status"]["active"].as_array();
        active.is_some_and(|jobs| !jobs.is_empty())
    }

    /// Returns the command that sets `suspend`. It begins with `kubectl`.
    pub(crate) fn command(&self, kubectl: &str, suspend: bool) -> String {
        format!(
            "{kubectl} --namespace {} patch cronjob {NAME} --type=merge --patch '{}'",
            self.namespace(),
            json!({"spec": {"suspend": suspend}})
        )
    }
}

/// Returns the `CronJob` of a run in `namespace`.
#[cfg(feature = "cluster")]
pub(crate) fn own_job(
    api: &dyn ApiClient,
    namespace: &str,
) -> Result<Option<InstalledJob>, ApiError> {
    longhaul_rescheduler::api::find(api, CRON_JOBS.named(Some(namespace), NAME))
}

fn installed(api: &dyn ApiClient) -> Result<Vec<InstalledJob>, ApiError> {
    let path = format!(
        "{}?fieldSelector=metadata.name%3D{NAME}",
        CRON_JOBS.path(None)
    );
    let mut jobs: Vec<InstalledJob> = match list(api, &path) {
        Err(ApiError::NotFound(_)) => Vec::new(),
        Err(ApiError::Forbidden(_)) if !has_runs(api) => Vec::new(),
        jobs => jobs?,
    };
    jobs.retain(|job| job.0["metadata"]["name"] == NAME);
    Ok(jobs)
}

/// Returns `true` if the user can see a pod of the job.
fn has_runs(api: &dyn ApiClient) -> bool {
    let path = format!(
        "{}?labelSelector=app.kubernetes.io/name%3D{NAME}",
        PODS.path(None)
    );
    list::<PartialObject>(api, &path).is_ok_and(|pods| !pods.is_empty())
}

fn unknown(error: &ApiError) -> String {
    format!("cannot read the CronJob `{NAME}`, which may apply delays: {error}")
}

/// Describes each job that will apply delays. `kubectl` begins the suggested commands.
pub(crate) fn activity(api: &dyn ApiClient, kubectl: &str) -> Vec<String> {
    let jobs = match installed(api) {
        Ok(jobs) => jobs,
        Err(error) => return vec![unknown(&error)],
    };
    let active = jobs.iter().filter(|job| !job.is_suspended());
    let lines = active.map(|job| {
        let command = job.command(kubectl, true);
        format!("the CronJob `{NAME}` applies its matrix at each run; to suspend it: {command}")
    });
    lines.collect()
}

/// Stops all jobs, and adds the outcome to `report`.
pub(crate) fn suspend(
    api: &dyn ApiClient,
    kubectl: &str,
    dry_run: bool,
    report: &mut CleanupReport,
) {
    let jobs = installed(api).unwrap_or_else(|error| {
        report.remaining.push(unknown(&error));
        Vec::new()
    });
    let patch = json!({
        "metadata": {"annotations": {STOPPED_ANNOTATION: "panic"}},
        "spec": {"suspend": true},
    });
    for job in jobs.iter().filter(|job| !job.is_stopped()) {
        if dry_run {
            report
                .removed
                .push(format!("would suspend the CronJob `{NAME}`"));
            continue;
        }
        match api.patch(job.address(), PatchKind::Merge, &patch) {
            Ok(()) => report.removed.push(format!(
                "suspended the CronJob `{NAME}`; to resume it: {}",
                job.command(kubectl, false)
            )),
            Err(ApiError::NotFound(_)) => {}
            Err(error) => report.remaining.push(format!(
                "cannot suspend the CronJob `{NAME}`, so its next run brings the delays back: {error}"
            )),
        }
    }
}
