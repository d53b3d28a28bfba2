//! Renders the `cronjob` manifest set. Performs no I/O.

use serde_json::json;

use longhaul_core::units::Span;

use crate::manifests::{KubernetesVersion, image_field};

/// Default image of the job, which holds `longhaul`, `kubectl` and a shell.
pub const DEFAULT_JOB_IMAGE: &str = concat!("longhaul-cronjob:", env!("CARGO_PKG_VERSION"));
pub const DEFAULT_SCHEDULE: &str = "*/5 * * * *";

const OBJECTS: &str = include_str!("../manifests/cronjob/cronjob.yaml");
const ARGUMENTS: &str = r#"args: ["--for=1h"]"#;

#[derive(Debug, thiserror::Error)]
#[error(
    "the manifest set `cronjob` needs Kubernetes {} or later",
    KubernetesVersion::WITH_CRON_JOBS
)]
pub struct NoCronJobs;

/// A job that refreshes the nodes' delays, and records a measurement.
#[derive(Debug, Clone, Copy)]
pub struct CronJob<'a> {
    pub image: &'a str,
    /// The times of the runs. The API server checks their syntax.
    pub schedule: &'a str,
    /// The time for which the delays outlast a run.
    pub duration: Span,
    /// The value of `apply --map`.
    pub map: Option<&'a str>,
}

impl CronJob<'_> {
    /// Renders the job, its account and its volume as one YAML stream.
    pub fn manifests(&self, version: KubernetesVersion) -> Result<String, NoCronJobs> {
        if version < KubernetesVersion::WITH_CRON_JOBS {
            return Err(NoCronJobs);
        }

        let mut arguments = vec![format!("--for={}", self.duration)];
        arguments.extend(self.map.map(|map| format!("--map={map}")));
        let schedule = |times| format!("schedule: {}", json!(times));
        Ok(OBJECTS
            .replace(
                &format!("image: {DEFAULT_JOB_IMAGE}"),
                &image_field(self.image),
            )
            .replace(ARGUMENTS, &format!("args: {}", json!(arguments)))
            .replace(&schedule(DEFAULT_SCHEDULE), &schedule(self.schedule)))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::Value;

    use super::*;
    use crate::pod_options::PodOptions;

    #[test]
    fn settings_reach_the_pod() {
        let job = CronJob {
            image: "registry.example/job:1",
            schedule: "@hourly",
            duration: Span::from_secs(90),
            map: Some("a=n1,b=n2"),
        };
        let options = PodOptions {
            pull_secrets: vec!["registry".to_owned()],
            tolerations: vec!["edge:NoSchedule".parse().unwrap()],
        };
        let text = options.add_to(&job.manifests(KubernetesVersion::CURRENT).unwrap());
        assert!(!text.contains(DEFAULT_JOB_IMAGE));

        let object = text
            .split("---\n")
            .find(|object| object.contains("kind: CronJob"));
        let object: Value = serde_saphyr::from_str(object.unwrap()).unwrap();
        let pod = &object["spec"]["jobTemplate"]["spec"]["template"]["spec"];
        assert_eq!(object["spec"]["schedule"], "@hourly");
        assert_eq!(
            pod["containers"][0]["args"],
            json!(["--for=90s", "--map=a=n1,b=n2"])
        );
        assert_eq!(pod["imagePullSecrets"][0]["name"], "registry");
        assert_eq!(pod["tolerations"][0]["key"], "edge");
    }
}
