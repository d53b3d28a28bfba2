//! Renders the `cronjob` manifest set. Performs no I/O.

use serde_json::json;

use longhaul_core::units::Span;

use crate::manifests::{IMAGE, KubernetesVersion, image_field};

pub const DEFAULT_SCHEDULE: &str = "*/5 * * * *";

const JOB: &str = include_str!("../../manifests/cronjob/cronjob.yaml");
const RECORDING: &str = include_str!("../../manifests/cronjob/recording.yaml");
const POLICY: &str =
    include_str!("../../manifests/components/own-volume-only/own-volume-only.yaml");
const ARGUMENTS: &str = r#"args: ["refresh-job","--for=1h"]"#;
const CONTAINERS: &str = "          containers:\n            - name: refresh\n";

/// Runs the user's script. It succeeds even if that fails, so that the job can keep the last matrix.
const GENERATOR: &str = "          initContainers:
            - name: generate
              IMAGE
              imagePullPolicy: IfNotPresent
              workingDir: /matrix
              command:
                - sh
                - -c
                - sh -e generate.sh > /generated/part 2> /generated/errors && mv /generated/part /generated/matrix.csv; true
              env:
                - {name: HOME, value: /tmp}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities:
                  drop: [ALL]
              volumeMounts:
                - {name: matrix, mountPath: /matrix}
                - {name: generated, mountPath: /generated}
                - {name: generated, mountPath: /tmp, subPath: tmp}
";

#[derive(Debug, thiserror::Error)]
#[error(
    "the manifest set `cronjob` needs Kubernetes {} or later",
    KubernetesVersion::WITH_CRON_JOBS
)]
pub struct NoCronJobs;

/// A job that refreshes the nodes' delays, and one that records them.
#[derive(Debug, Clone, Copy)]
pub struct CronJob<'a> {
    pub image: &'a str,
    /// The times of the runs. The API server checks their syntax.
    pub schedule: &'a str,
    /// The time for which the delays outlast a run.
    pub duration: Span,
    /// The value of `apply --map`.
    pub map: Option<&'a str>,
    /// The image whose shell runs `generate.sh`.
    pub generator: Option<&'a str>,
    pub has_recording: bool,
}

impl CronJob<'_> {
    /// Renders the jobs, their accounts and the volume as one YAML stream.
    pub fn manifests(&self, version: KubernetesVersion) -> Result<String, NoCronJobs> {
        if version < KubernetesVersion::WITH_CRON_JOBS {
            return Err(NoCronJobs);
        }

        let mut files = vec![JOB];
        if self.has_recording {
            files.push(RECORDING);
            files.extend((version >= KubernetesVersion::WITH_ADMISSION_POLICIES).then_some(POLICY));
        }
        // The chart and the files for kustomize have the default in hours.
        let (nanos, hour) = (self.duration.as_nanos(), Span::from_secs(3_600).as_nanos());
        let duration = match nanos % hour {
            0 => format!("--for={}h", nanos / hour),
            _ => format!("--for={}", self.duration),
        };
        let mut arguments = vec!["refresh-job".to_owned(), duration];
        arguments.extend(self.map.map(|map| format!("--map={map}")));
        let generator = (self.generator)
            .map_or_default(|image| GENERATOR.replace("IMAGE", &image_field(image)));
        let schedule = |times| format!("schedule: {}", json!(times));
        Ok(files
            .join("---\n")
            .replace(IMAGE, &image_field(self.image))
            .replace(CONTAINERS, &(generator + CONTAINERS))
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

    const JOB: CronJob<'_> = CronJob {
        image: "registry.example/job:1",
        schedule: "@hourly",
        duration: Span::from_secs(90),
        map: Some("a=n1,b=n2"),
        generator: Some("python:3"),
        has_recording: true,
    };

    fn objects(job: CronJob<'_>) -> Vec<Value> {
        let options = PodOptions {
            pull_secrets: vec!["registry".to_owned()],
            tolerations: vec!["edge:NoSchedule".parse().unwrap()],
        };
        let text = options.add_to(&job.manifests(KubernetesVersion::CURRENT).unwrap());
        assert!(!text.contains(IMAGE));
        let objects = text.split("---\n");
        objects
            .map(|it| serde_saphyr::from_str(it).unwrap())
            .collect()
    }

    #[test]
    fn settings_reach_the_pods() {
        let mut jobs = objects(JOB);
        jobs.retain(|object| object["kind"] == "CronJob");
        let pod = |job: &Value| job["spec"]["jobTemplate"]["spec"]["template"]["spec"].clone();
        assert_eq!(jobs.len(), 2);
        for job in &jobs {
            assert_eq!(job["spec"]["schedule"], "@hourly");
            assert_eq!(pod(job)["containers"][0]["image"], JOB.image);
            assert_eq!(pod(job)["imagePullSecrets"][0]["name"], "registry");
            assert_eq!(pod(job)["tolerations"][0]["key"], "edge");
        }

        let refresh = pod(&jobs[0]);
        assert_eq!(
            refresh["containers"][0]["args"],
            json!(["refresh-job", "--for=90s", "--map=a=n1,b=n2"])
        );
        assert_eq!(refresh["initContainers"][0]["image"], "python:3");
        assert!(!refresh.to_string().contains("persistentVolumeClaim"));
    }

    #[test]
    fn set_keeps_to_its_namespace_and_no_tool_prunes_the_recording() {
        for object in objects(JOB) {
            let metadata = &object["metadata"];
            let namespace = metadata["namespace"].as_str();
            assert!(
                namespace.is_none_or(|name| name == "longhaul-cronjob"),
                "{object}"
            );
            if object["kind"] == "Namespace" || object["kind"] == "PersistentVolumeClaim" {
                assert_eq!(
                    metadata["annotations"].as_object().unwrap().len(),
                    3,
                    "{object}"
                );
            }
        }

        let without = objects(CronJob {
            has_recording: false,
            ..JOB
        });
        assert!(!json!(without).to_string().contains("recording"));
    }
}
