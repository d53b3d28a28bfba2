//! Reads the counters of a lab's links from its central line.

use std::path::{Path, PathBuf};

pub use longhaul_tc::line::{LinkLoad, LinkUsage};

use crate::TestbedError;
use longhaul_agent::central_line::SOCKET;
use longhaul_core::units::Span;
use longhaul_tc::line::central::{read_links, record_links};

/// The links of a running lab.
#[derive(Debug, Clone)]
pub struct SharedLinks {
    socket: PathBuf,
}

impl SharedLinks {
    pub fn in_folder(folder: &Path) -> Self {
        Self {
            socket: folder.join(SOCKET),
        }
    }

    /// Returns the counters of each direction of each link that the lab has had.
    pub fn usage(&self) -> Result<Vec<LinkUsage>, TestbedError> {
        Ok(read_links(&self.socket, false).map_err(|error| error.to_string())?)
    }

    /// Starts a new history of all links, in intervals of at least `step`.
    pub fn record(&self, step: Span) -> Result<(), TestbedError> {
        Ok(record_links(&self.socket, step).map_err(|error| error.to_string())?)
    }

    /// Like [`usage`](Self::usage), with the history since [`record`](Self::record).
    pub fn history(&self) -> Result<Vec<LinkUsage>, TestbedError> {
        Ok(read_links(&self.socket, true).map_err(|error| error.to_string())?)
    }
}
