//! Requests to the API server through the user's `kubectl`.

use std::path::Path;

use serde_json::Value;

use longhaul_core::units::Span;
use longhaul_rescheduler::api::{ApiClient, ApiError, ObjectAddress, PatchKind};

use crate::kubectl::{Kubectl, KubectlError};

/// Environment variable that overrides the path of `kubectl`.
const KUBECTL_VARIABLE: &str = "LONGHAUL_KUBECTL";
/// Environment variable that overrides the timeout of `kubectl`.
const TIMEOUT_VARIABLE: &str = "LONGHAUL_KUBECTL_TIMEOUT";

#[derive(Debug, thiserror::Error)]
#[error("{TIMEOUT_VARIABLE}: {0}")]
pub struct InvalidTimeout(String);

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

impl Kubectl {
    /// Returns the user's `kubectl` for a context and a configuration file. Environment variables
    /// may override the program and the timeout.
    pub fn from_environment(
        context: Option<&str>,
        kubeconfig: Option<&Path>,
    ) -> Result<Self, InvalidTimeout> {
        let timeout = variable(TIMEOUT_VARIABLE)
            .map(|time| time.parse::<Span>())
            .transpose()
            .map_err(|error| InvalidTimeout(error.to_string()))?;
        let context = context.map(|context| format!("--context={context}"));
        let file = kubeconfig.map(|file| format!("--kubeconfig={}", file.display()));
        Ok(Self {
            program: variable(KUBECTL_VARIABLE),
            arguments: context.into_iter().chain(file).collect(),
            timeout: timeout.map(Span::as_duration),
        })
    }

    /// Returns the start of a suggested `kubectl` command for the same cluster.
    pub fn command_line(&self) -> String {
        let options = self
            .arguments
            .iter()
            .map(|word| format!(" '{}'", word.replace('\'', r"'\''")));
        std::iter::once("kubectl".to_owned())
            .chain(options)
            .collect()
    }

    fn request(&self, args: &[&str], input: Option<String>) -> Result<Vec<u8>, ApiError> {
        Ok(self.run(args, input)?)
    }

    /// Returns the namespace of the current context.
    pub fn context_namespace(&self) -> Result<String, KubectlError> {
        let args = [
            "config",
            "view",
            "--minify",
            "--output=jsonpath={..namespace}",
        ];
        Ok(
            match String::from_utf8_lossy(&self.run(&args, None)?).trim() {
                "" => "default".to_owned(),
                namespace => namespace.to_owned(),
            },
        )
    }
}

impl ApiClient for Kubectl {
    fn get(&self, path: &str) -> Result<Vec<u8>, ApiError> {
        self.request(&["get", "--raw", path], None)
    }

    fn create(&self, path: &str, object: &Value) -> Result<Vec<u8>, ApiError> {
        self.request(
            &["create", "--raw", path, "--filename=-"],
            Some(object.to_string()),
        )
    }

    fn patch(
        &self,
        object: ObjectAddress<'_>,
        patch: PatchKind,
        body: &Value,
    ) -> Result<(), ApiError> {
        let kind = format!("{}.{}", object.kind.plural, object.kind.group);
        let body = body.to_string();
        let mut args = vec![
            "patch",
            kind.trim_end_matches('.'),
            object.name,
            "--patch",
            &body,
        ];
        if let Some(namespace) = object.namespace {
            args.extend(["--namespace", namespace]);
        }
        match patch {
            PatchKind::Strategic => {}
            PatchKind::Merge => args.push("--type=merge"),
            PatchKind::Json => args.push("--type=json"),
            PatchKind::Status | PatchKind::StatusDryRun => {
                args.extend(["--type=json", "--subresource=status"]);
            }
        }
        if patch == PatchKind::StatusDryRun {
            args.push("--dry-run=server");
        }
        self.request(&args, None).map(drop)
    }

    fn delete(&self, path: &str) -> Result<(), ApiError> {
        self.request(&["delete", "--raw", path], None).map(drop)
    }
}
