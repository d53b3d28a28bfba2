//! The file `virtual.json`, which holds the settings needed to repeat a run in virtual time.

use anyhow::{Context, bail};
use serde::{Deserialize, Serialize};

use super::Recording;
use crate::run::{DirectoryError, RunDirectory, read_json};
use longhaul_core::formats::Named;
use longhaul_core::host;
use longhaul_testbed::lab::program::digests;
use longhaul_uml::{Machine, Settings};

const FILE: &str = "virtual.json";
const FORMAT: &str = "longhaul/virtual-run/v1";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Record {
    kernel: String,
    /// SHA-256 digest of the guest kernel image.
    kernel_digest: String,
    processor: serde_json::Value,
    #[serde(flatten)]
    settings: Settings,
    is_recorded: bool,
}

impl Record {
    pub fn new(machine: &Machine, recording: Recording) -> anyhow::Result<Self> {
        let digests =
            digests(&[machine.kernel().path()]).context("run sha256sum for the kernel")?;
        Ok(Self {
            kernel: machine.kernel().release().to_owned(),
            kernel_digest: digests.concat(),
            processor: serde_json::to_value(host::machine().cpu)?,
            settings: machine.settings().clone(),
            is_recorded: recording != Recording::None,
        })
    }

    /// Writes `virtual.json` for a new run, or checks that a resumed run has the same kernel and
    /// options.
    pub fn keep(&self, directory: &RunDirectory) -> anyhow::Result<()> {
        let Some(kept) = Self::read(directory)? else {
            let named = Named {
                format: FORMAT,
                document: self,
            };
            return Ok(directory.write(FILE, &named.to_json())?);
        };
        if let Some(what) = self.difference(&kept) {
            bail!(
                "{} began with another {what}, as its {FILE} shows; use the same, or name a new directory with --output",
                directory.path().display()
            );
        }
        Ok(())
    }

    pub(crate) fn read(directory: &RunDirectory) -> Result<Option<Self>, DirectoryError> {
        let file = directory.path().join(FILE);
        file.exists().then(|| read_json(&file)).transpose()
    }

    /// Returns the name of a setting that affects trials and differs from the stored record `kept`.
    pub(crate) fn difference(&self, kept: &Self) -> Option<&'static str> {
        let [old, new] = [&kept.settings, &self.settings];
        let differences = [
            ("kernel", kept.kernel_digest != self.kernel_digest),
            ("--memory", old.memory_mib != new.memory_mib),
            ("--syscall-cost", old.syscall_cost != new.syscall_cost),
            ("--fsync-cost", old.fsync_cost != new.fsync_cost),
            ("--record", kept.is_recorded != self.is_recorded),
        ];
        differences
            .into_iter()
            .find(|(_, differs)| *differs)
            .map(|(what, _)| what)
    }
}
