//! A trial's `hosts.json`, which stores its [`NodeHosts`].

use std::path::Path;

use super::description::RunDescription;
use super::directory::RunDirectory;
use super::error::DirectoryError;
use super::file_operations::{read_json, write_atomic};
use super::layout::TRIALS;
use crate::lab::NodeHosts;
use crate::plan::TestbedKind;
use longhaul_core::formats::WithFormat;

const FILE: &str = "hosts.json";

const FORMAT: &str = "longhaul/hosts/v1";

impl NodeHosts {
    /// Writes the file into a folder whose content a trial keeps, whether it passes or fails.
    pub(crate) fn keep_in(&self, folder: &Path) -> Result<(), DirectoryError> {
        let named = WithFormat {
            format: FORMAT,
            document: self,
        };
        write_atomic(&folder.join(FILE), named.to_json().as_bytes())
    }
}

impl RunDirectory {
    /// Returns the distinct assignments of nodes to hosts that the trials have recorded.
    pub(crate) fn host_assignments(
        &self,
        description: &RunDescription,
    ) -> Result<Vec<NodeHosts>, DirectoryError> {
        let mut all = Vec::new();
        if !TestbedKind::named(&description.testbed).is_some_and(TestbedKind::is_remote) {
            return Ok(all);
        }
        for id in description.trial_ids() {
            let passed = self.path().join(TRIALS).join(id.to_string());
            let files = [passed, self.failure_folder(id)].map(|folder| folder.join(FILE));
            let Some(file) = files.iter().find(|file| file.exists()) else {
                continue;
            };
            let hosts = read_json(file)?;
            if !all.contains(&hosts) {
                all.push(hosts);
            }
        }
        Ok(all)
    }
}
