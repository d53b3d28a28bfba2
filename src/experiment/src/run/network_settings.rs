//! [`TrialNetworkSettings`]: the backend and the TCP settings with which a trial ran.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::directory::{RunDirectory, TRIALS};
use super::error::DirectoryError;
use super::file_operations::read_json;
use super::tcp_record::{self, TcpRecord};
use crate::plan::TrialId;
use longhaul_core::formats::WithFormat;
use longhaul_shaping::Backend;

const FILE: &str = "backend.json";
const FORMAT: &str = "longhaul/backend/v1";

/// Simulated trials and those of earlier versions have neither field.
#[derive(Debug, Clone)]
pub(crate) struct TrialNetworkSettings {
    pub(crate) backends: Option<NodeBackends>,
    pub(crate) tcp: Option<TcpRecord>,
}

/// The backend of each node at the start of a trial.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeBackends {
    pub(crate) nodes: BTreeMap<String, Backend>,
}

impl fmt::Display for NodeBackends {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut names: BTreeSet<String> = self.nodes.values().map(Backend::to_string).collect();
        if names.len() > 1 {
            names = self
                .nodes
                .iter()
                .map(|(node, backend)| format!("{backend} on {node}"))
                .collect();
        }
        f.write_str(&Vec::from_iter(names).join(", "))
    }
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
        let tcp = folder.join(tcp_record::FILE);
        Ok(TrialNetworkSettings {
            backends: backends
                .exists()
                .then(|| read_json(&backends))
                .transpose()?,
            tcp: tcp.exists().then(|| read_json(&tcp)).transpose()?,
        })
    }
}
