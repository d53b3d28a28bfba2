//! [`ExecutionPlatform`]: where the trials of a command run, and `virtual.json`, which records it
//! for a run in virtual time.

use std::path::Path;

use serde::{Deserialize, Serialize};

use super::error::DirectoryError;
use super::file_operations::{file_error, read_json, write_atomic};
use crate::trials::Plan;
use longhaul_core::formats::WithFormat;
use longhaul_core::host_info;
use longhaul_core::remedy;
use longhaul_netns::program::digests;
use longhaul_uml::{GuestSettings, Kernel};

pub(super) const VIRTUAL: &str = "virtual.json";
const FORMAT: &str = "longhaul/virtual-run/v1";

#[derive(Debug, Clone, Default)]
pub struct ExecutionPlatform {
    pub guest: Option<GuestKernel>,
    /// True if a job runs the trials on other machines, which have their own programs.
    pub is_job: bool,
}

/// The kernel of a run in virtual time, and its settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GuestKernel {
    kernel: String,
    /// SHA-256 digest of the kernel image.
    pub(super) kernel_digest: String,
    processor: serde_json::Value,
    /// The settings of the plan as written.
    #[serde(flatten)]
    settings: GuestSettings,
    /// The settings without the plan's `virtual`, if they differ.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    defaults: Option<GuestSettings>,
    pub is_recorded: bool,
}

impl GuestKernel {
    /// Describes a kernel on this machine, with the default settings.
    pub fn new(kernel: &Kernel) -> Result<Self, DirectoryError> {
        let path = kernel.path();
        let digests = digests(&[path])
            .map_err(|error| remedy::reading(path, error))
            .map_err(file_error("read", path))?;
        Ok(Self {
            kernel: kernel.release().to_owned(),
            kernel_digest: digests.concat(),
            processor: host_info::machine().cpu.into(),
            settings: GuestSettings::inherited(),
            defaults: None,
            is_recorded: false,
        })
    }

    #[must_use]
    pub fn configured(self, plan: &Plan, mut defaults: GuestSettings, is_recorded: bool) -> Self {
        let mut settings = defaults.clone();
        if let Some(options) = plan.options.first() {
            settings = options.kernel.over(&defaults);
            // An inherited variable that every point overrides reaches no trial.
            for (name, value) in &options.kernel.environment {
                if GuestSettings::INHERITED.contains(&name.as_str())
                    && plan
                        .options
                        .iter()
                        .all(|other| other.kernel.environment.contains_key(name))
                {
                    defaults.environment.insert(name.clone(), value.clone());
                }
            }
        }
        Self {
            defaults: (defaults != settings).then_some(defaults),
            settings,
            is_recorded,
            ..self
        }
    }

    /// Returns the settings that apply wherever the plan specifies none.
    pub fn defaults(&self) -> &GuestSettings {
        self.defaults.as_ref().unwrap_or(&self.settings)
    }

    pub fn read(run: &Path) -> Result<Option<Self>, DirectoryError> {
        let file = run.join(VIRTUAL);
        file.exists().then(|| read_json(&file)).transpose()
    }

    pub(super) fn write(&self, run: &Path) -> Result<(), DirectoryError> {
        let named = WithFormat {
            format: FORMAT,
            document: self,
        };
        write_atomic(&run.join(VIRTUAL), named.to_json().as_bytes())
    }
}
