//! [`NetworkConsistencyCheck`]: keeps the networks of new trials equal to those that a run has
//! recorded.

use std::path::Path;

use super::description::RunDescription;
use super::directory::RunDirectory;
use super::error::DirectoryError;
use super::network_settings::TrialNetworkSettings;
use super::provenance::{Provenance, TrialScopes};
use crate::plan::TrialId;
use longhaul_shaping::BackendChoice;

/// Keeps comparable trials of a run on the same backend and TCP settings.
///
/// `recorded` covers the stored trials and all that have been admitted since. The original run only
/// guides the choice of backend, and never causes a trial to be refused.
pub(crate) struct NetworkConsistencyCheck {
    run: RunDirectory,
    description: RunDescription,
    recorded: Provenance,
    /// The provenance of the run that this one repeats.
    original: Provenance,
}

impl NetworkConsistencyCheck {
    pub(crate) fn new(run: &RunDirectory, original: Option<&Path>) -> Result<Self, DirectoryError> {
        Ok(Self {
            run: run.clone(),
            description: run.description()?,
            recorded: Provenance::read(run)?,
            // The comparison after the run reports an original that cannot be read.
            original: original
                .and_then(|path| Provenance::read(&RunDirectory::existing(path).ok()?.0).ok())
                .unwrap_or_default(),
        })
    }

    /// Returns the backend to request for a trial whose plan says `planned`.
    pub(crate) fn backend(&self, id: TrialId, planned: BackendChoice) -> BackendChoice {
        let scopes = TrialScopes::new(&self.run, &self.description, id);
        let recorded = self
            .recorded
            .backend(&scopes)
            .or(self.original.backend(&scopes));
        // A recorded netem is not requested by name: the automatic choice prefers it anyway, and
        // must remain free to leave it for an event that needs the line.
        match (planned, recorded) {
            (BackendChoice::Auto, Some("userspace")) => BackendChoice::Userspace,
            _ => planned,
        }
    }

    /// Fails if a trial is about to run on another network than earlier ones.
    pub(crate) fn admit(
        &mut self,
        id: TrialId,
        network: &TrialNetworkSettings,
    ) -> Result<(), DirectoryError> {
        let scopes = TrialScopes::new(&self.run, &self.description, id);
        self.recorded
            .join(Provenance::from_network(scopes, network))
            .map_err(|found| found.in_run(self.run.path()))
    }
}
