//! Connects the interface of a lab's node to the central line and its links.

use super::{InstallMode, NodeError, ShapedInterface};
use crate::central_line::CentralLineAccess;
use longhaul_shaping::{Backend, Row};
use longhaul_tc::{ApplyError, CentralLine, KernelTc};

impl ShapedInterface {
    pub(super) fn central(&self) -> Option<&CentralLineAccess> {
        self.link.as_ref()?.central.as_ref()
    }

    /// Returns the central line for `row`, if it is to be used.
    pub(super) fn central_line(
        &self,
        row: &Row,
        mode: &InstallMode,
    ) -> Result<Option<CentralLine>, NodeError> {
        if row.shared_links().is_some() && self.central().is_none() {
            return Err(NodeError::NoCentralLine);
        }
        let central = self
            .central()
            .filter(|_| mode.decision.backend == Backend::Userspace);
        Ok(central.and_then(|central| central.for_row(row)))
    }

    /// Sets the links of `row`, and then runs `install` for its paths. If that fails, the links of
    /// the applied row are restored.
    pub(super) fn with_links<T>(
        &mut self,
        row: &Row,
        mode: &InstallMode,
        install: impl FnOnce(&mut KernelTc) -> Result<T, ApplyError>,
    ) -> Result<T, NodeError> {
        let central = self.central_line(row, mode)?;
        self.tc()?.set_central_line(central)?;
        let installed = install(self.tc()?);
        if installed.is_err() {
            let last = self.applied.as_ref();
            let previous = last.map(|last| self.central_line(last.intent.row(), &last.mode));
            let previous = previous.transpose()?.flatten();
            self.tc()?.set_central_line(previous)?;
        }
        Ok(installed?)
    }
}
