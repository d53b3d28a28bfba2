//! Updates and reads the BPF capture program's maps and attachment, for `KernelTc`.

use super::KernelTc;
use super::link_layer::{self, Medium};
use super::read::TcSnapshot;
use crate::TcError;
use crate::bpf::{AttachmentState, CaptureProgram};
use longhaul_shaping::{
    CapabilityStatus, CapturePrefix, FilterTarget, KernelCapabilities, KernelObjectConfig,
    KernelObjectKey, KernelOperation, KernelState,
};

/// Disables BPF capture in `abilities` if other programs have egress filters on `interface`.
///
/// The capture program would redirect packets before those filters see them, although they may
/// translate addresses or do accounting. longhaul's tc filters run after them instead.
pub fn beside_others(interface: &str, mut abilities: KernelCapabilities) -> KernelCapabilities {
    let others = KernelTc::open(interface)
        .and_then(|mut tc| Ok(tc.snapshot()?.capture))
        .map_or(0, |book| book.others - book.passing);
    if abilities.tcx.is_present() && others > 0 {
        let why = format!(
            "`{interface}` has egress filters from other programs, which must see packets first"
        );
        abilities.tcx = CapabilityStatus::missing(
            why,
            "no action is needed: longhaul uses tc filters instead, which run after the existing ones",
        );
    }
    abilities
}

impl KernelTc {
    pub(super) fn program(
        &mut self,
        operation: &KernelOperation,
        snapshot: &TcSnapshot,
    ) -> Result<(), TcError> {
        if *operation.key() == KernelObjectKey::Program {
            self.let_kernel_segment(false);
        }
        if self.capture.is_none() {
            if matches!(operation, KernelOperation::Delete(_)) {
                return Ok(());
            }
            self.capture = Some(CaptureProgram::new()?);
        }
        let Some(capture) = &mut self.capture else {
            return Ok(());
        };
        let maps = &capture.maps;
        match (operation.key(), operation.setting()) {
            (KernelObjectKey::Caught(caught), Some(KernelObjectConfig::Caught(catch))) => {
                maps.set_prefix(caught.prefix(), Some(*catch))?;
            }
            (KernelObjectKey::Caught(caught), None) => maps.set_prefix(caught.prefix(), None)?,
            (
                KernelObjectKey::Service(profile, block),
                Some(KernelObjectConfig::Service(verdicts)),
            ) => {
                maps.set_service(*profile, *block, Some(*verdicts))?;
            }
            (KernelObjectKey::Service(profile, block), None) => {
                maps.set_service(*profile, *block, None)?;
            }
            (KernelObjectKey::Program, Some(KernelObjectConfig::Rule(FilterTarget::Detour))) => {
                let interface = snapshot.index_of(&self.interface)?;
                let device = snapshot.device.as_ref().ok_or_else(|| {
                    TcError::missing(operation, KernelObjectKey::Program.parents()[0])
                })?;
                let bare =
                    link_layer::detect(&mut self.connection, &self.interface)? == Medium::Bare;
                capture.attach(interface, device.link.index, bare)?;
                let is_direct = link_layer::is_direct(&mut self.connection, &self.interface)?;
                self.let_kernel_segment(is_direct);
            }
            (KernelObjectKey::Program, None) => capture.detach(),
            _ => {
                let why = "the capture program does not support this operation".to_owned();
                return Err(TcError::Conflict {
                    operation: operation.to_string(),
                    why,
                });
            }
        }
        Ok(())
    }

    /// Sets whether packets emitted by the delay line, including a line started later, may pass
    /// through the egress hook again. Capture filters would capture such packets a second time.
    fn let_kernel_segment(&mut self, is_allowed: bool) {
        self.kernel_segments = is_allowed;
        if let Some(running) = &self.line {
            running.line.let_kernel_segment(is_allowed);
        }
    }

    /// Adds the capture program's entries and attachment to `state`.
    pub(super) fn add_program(
        &self,
        snapshot: &TcSnapshot,
        state: &mut KernelState,
    ) -> Result<(), TcError> {
        let Some(capture) = &self.capture else {
            return Ok(());
        };
        let prefixes = capture.maps.prefixes()?.into_iter();
        state.extend(prefixes.map(|(prefix, catch)| {
            (
                KernelObjectKey::Caught(CapturePrefix::new(&prefix)),
                KernelObjectConfig::Caught(catch),
            )
        }));
        let services = capture.maps.services()?.into_iter();
        state.extend(services.map(|(profile, block, verdicts)| {
            (
                KernelObjectKey::Service(profile, block),
                KernelObjectConfig::Service(verdicts),
            )
        }));
        let target = match capture.place(
            snapshot.interface,
            snapshot.device.as_ref().map(|device| device.link.index),
        )? {
            AttachmentState::Nowhere => return Ok(()),
            AttachmentState::Here => FilterTarget::Detour,
            AttachmentState::Elsewhere => FilterTarget::Elsewhere,
        };
        state.insert(KernelObjectKey::Program, KernelObjectConfig::Rule(target));
        Ok(())
    }
}
