//! A temporary working directory in which benchmarks invoke longhaul through its command line.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::Context;
use tempfile::TempDir;

use crate::setup::node_commands::output;
use longhaul_core::remedy;
use longhaul_uml::Kernel;

const TIMEOUT: Duration = Duration::from_mins(30);

pub(super) struct BenchWorkDir(TempDir);

impl BenchWorkDir {
    /// Creates the folder with `files`, given as names and contents.
    pub(super) fn new(files: &[(&str, &str)]) -> anyhow::Result<Self> {
        let folder = tempfile::tempdir().context("cannot create a temporary folder")?;
        for (name, text) in files {
            fs::write(folder.path().join(name), text)
                .map_err(remedy::writing)
                .with_context(|| format!("cannot write {name}"))?;
        }
        Ok(Self(folder))
    }

    /// Runs longhaul and returns its standard output.
    pub(super) fn longhaul(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let mut command =
            Command::new(std::env::current_exe().context("cannot find the longhaul executable")?);
        command
            .args(arguments)
            .env("LONGHAUL_KERNEL", Kernel::find()?.path())
            .current_dir(self.0.path());
        output(command, "", TIMEOUT)
    }

    /// Starts a lab of `network` in virtual time, and runs a shell script while it is up.
    pub(super) fn script(&self, network: &str, seed: u32, script: &str) -> anyhow::Result<String> {
        let command = format!(
            "lab run {network} --virtual --seed {seed} --memory 4096 --require-traffic=no -- sh -ec"
        );
        self.longhaul(&command.split(' ').chain([script]).collect::<Vec<_>>())
    }

    /// Disables the automatic removal of the directory and returns its path.
    pub(super) fn keep(self) -> PathBuf {
        self.0.keep()
    }

    pub(super) fn read(&self, name: &str) -> anyhow::Result<Vec<u8>> {
        fs::read(self.0.path().join(name)).with_context(|| format!("cannot read {name}"))
    }
}
