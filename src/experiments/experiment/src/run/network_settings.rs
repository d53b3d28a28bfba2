//! [`TrialNetworkSettings`]: the backend and the TCP settings with which a trial ran.

use super::directory::RunDirectory;
use super::error::DirectoryError;
use super::file_operations::read_json;
use super::layout::TRIALS;
use super::tcp_file;
use crate::lab::{NodeBackends, TcpRecord};
use crate::plan::TrialId;
use longhaul_core::formats::WithFormat;

const FILE: &str = "backend.json";
const FORMAT: &str = "longhaul/backend/v1";

/// A field is `None` if the trial has not recorded it, as in a simulation.
#[derive(Debug, Clone)]
pub(crate) struct TrialNetworkSettings {
    pub(crate) backends: Option<NodeBackends>,
    pub(crate) tcp: Option<TcpRecord>,
}

impl RunDirectory {
    pub(crate) fn keep_network(
        &self,
        id: TrialId,
        network: &TrialNetworkSettings,
    ) -> Result<(), DirectoryError> {
        if let Some(document) = &network.backends {
            let named = WithFormat {
                format: FORMAT,
                document,
            };
            self.write(&format!("{TRIALS}/{id}/{FILE}"), &named.to_json())?;
        }
        network
            .tcp
            .as_ref()
            .map_or(Ok(()), |tcp| self.keep_tcp(id, tcp))
    }

    pub(crate) fn network(&self, id: TrialId) -> Result<TrialNetworkSettings, DirectoryError> {
        let folder = self.path().join(TRIALS).join(id.to_string());
        let backends = folder.join(FILE);
        let tcp = folder.join(tcp_file::FILE);
        Ok(TrialNetworkSettings {
            backends: backends
                .exists()
                .then(|| read_json(&backends))
                .transpose()?,
            tcp: tcp.exists().then(|| read_json(&tcp)).transpose()?,
        })
    }
}
