//! [`apply`]: moves the kernel to a desired state, verifies it, and rolls back on failure.

use super::TcError;
use longhaul_shaping::{
    Backend, KernelCapabilities, KernelObjectConfig, KernelObjectKey, KernelOperation, KernelState,
    Row, ShapingError, desired, diff,
};

/// Access to a node's traffic control state: a real kernel or a fake.
pub trait TrafficControl {
    fn current(&mut self) -> Result<KernelState, TcError>;

    /// Executes the operations in order. After an error, any subset of them may have taken effect.
    fn execute(&mut self, operations: &[KernelOperation]) -> Result<(), TcError>;

    /// Reads the kernel state for the next [`execute`](Self::execute) in advance, so that it only
    /// has to write.
    fn get_ready(&mut self) -> Result<(), TcError> {
        Ok(())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ApplyReport {
    /// Number of objects added, changed or deleted; 0 if nothing had to change.
    pub operations: usize,
    pub objects: usize,
}

#[derive(Debug, thiserror::Error)]
pub enum ApplyError {
    #[error(transparent)]
    Shaping(#[from] ShapingError),
    #[error("cannot read the traffic control state: {0}")]
    Read(TcError),
    #[error("{0}; all changes were rolled back")]
    Undone(TcError),
    #[error("{cause}; the rollback failed too: {undo}")]
    RollbackFailed {
        cause: Box<TcError>,
        undo: Box<TcError>,
    },
}

/// Moves `tc` to `wanted` with the fewest operations. On failure the previous state is restored,
/// unless the error says otherwise.
pub fn apply(tc: &mut dyn TrafficControl, wanted: &KernelState) -> Result<ApplyReport, ApplyError> {
    let before = tc.current().map_err(ApplyError::Read)?;
    transition(tc, &before, wanted)
}

/// Applies the impairments in `row`, numbering HTB classes so that unchanged paths are undisturbed.
pub fn impair(
    tc: &mut dyn TrafficControl,
    row: &Row,
    backend: Backend,
    abilities: &KernelCapabilities,
) -> Result<ApplyReport, ApplyError> {
    let before = tc.current().map_err(ApplyError::Read)?;
    let desired = desired(row, backend, abilities, &before)?;
    transition(tc, &before, &desired)
}

/// Creates the objects for `row` that do not affect packets yet, such as the device, which is much
/// slower to create than filters.
///
/// Does nothing if longhaul objects already exist. Returns the resulting state.
pub fn prepare_device(
    tc: &mut dyn TrafficControl,
    row: &Row,
    backend: Backend,
    abilities: &KernelCapabilities,
) -> Result<KernelState, ApplyError> {
    let before = tc.current().map_err(ApplyError::Read)?;
    if !before.is_empty() {
        return Ok(before);
    }
    let desired = desired(row, backend, abilities, &before)?;
    let passive = passive_part(&desired, &[]);
    transition(tc, &before, &passive).map(|_| passive)
}

/// Lets all further packets pass, and leaves the backend to send those that it holds.
pub fn stop_capture(tc: &mut dyn TrafficControl) -> Result<ApplyReport, ApplyError> {
    let before = tc.current().map_err(ApplyError::Read)?;
    // Received packets need the hook on their way out of the line too.
    let passive = passive_part(&before, &[KernelObjectKey::Inbound]);
    transition(tc, &before, &passive)
}

/// Returns the objects of `state` that divert no packets, except those in `unwanted`.
fn passive_part(state: &KernelState, unwanted: &[KernelObjectKey]) -> KernelState {
    // The `clsact` qdisc may belong to another program, and is only recognised as longhaul's while
    // longhaul's rules are attached to it.
    state
        .iter()
        .filter(|(key, _)| {
            !key.takes_packets() && **key != KernelObjectKey::Clsact && !unwanted.contains(key)
        })
        .map(|(key, setting)| (*key, setting.clone()))
        .collect()
}

/// The precomputed kernel operations that apply a node's impairments, ready to be executed.
#[derive(Debug, Clone)]
pub struct PreparedChange {
    before: KernelState,
    wanted: KernelState,
    operations: Vec<KernelOperation>,
}

/// Reads the current state and computes the operations for `row`, leaving only the writes for
/// later.
pub fn prepare(
    tc: &mut dyn TrafficControl,
    row: &Row,
    backend: Backend,
    abilities: &KernelCapabilities,
) -> Result<PreparedChange, ApplyError> {
    let before = tc.current().map_err(ApplyError::Read)?;
    let desired = desired(row, backend, abilities, &before)?;
    let operations = diff(&before, &desired);
    if !operations.is_empty() {
        tc.get_ready().map_err(ApplyError::Read)?;
    }
    Ok(PreparedChange {
        before,
        wanted: desired,
        operations,
    })
}

impl PreparedChange {
    pub fn operations(&self) -> usize {
        self.operations.len()
    }

    /// Executes the operations and verifies the result. `written` is called after the last write is
    /// acknowledged, before verifying. On failure the previous state is restored, unless the error
    /// says otherwise.
    pub fn carry_out(
        &self,
        tc: &mut dyn TrafficControl,
        written: &mut dyn FnMut(),
    ) -> Result<(), ApplyError> {
        if self.operations.is_empty() {
            written();
            return Ok(());
        }
        execute_and_verify(tc, &self.operations, &self.wanted, written)
            .map_err(|cause| roll_back(tc, &self.before, cause))
    }
}

pub fn clear(tc: &mut dyn TrafficControl) -> Result<ApplyReport, ApplyError> {
    apply(tc, &KernelState::default())
}

fn transition(
    tc: &mut dyn TrafficControl,
    before: &KernelState,
    wanted: &KernelState,
) -> Result<ApplyReport, ApplyError> {
    let operations = diff(before, wanted);
    let applied = ApplyReport {
        operations: operations.len(),
        objects: wanted.len(),
    };
    if operations.is_empty() {
        return Ok(applied);
    }
    match execute_and_verify(tc, &operations, wanted, &mut || ()) {
        Ok(()) => Ok(applied),
        Err(cause) => Err(roll_back(tc, before, cause)),
    }
}

/// Restores `before` after a failure, and returns the error to report.
fn roll_back(tc: &mut dyn TrafficControl, before: &KernelState, cause: TcError) -> ApplyError {
    let undo = tc.current().and_then(|now| match diff(&now, before) {
        operations if operations.is_empty() => Ok(()),
        operations => execute_and_verify(tc, &operations, before, &mut || ()),
    });
    match undo {
        Ok(()) => ApplyError::Undone(cause),
        Err(undo) => ApplyError::RollbackFailed {
            cause: cause.into(),
            undo: undo.into(),
        },
    }
}

fn execute_and_verify(
    tc: &mut dyn TrafficControl,
    operations: &[KernelOperation],
    wanted: &KernelState,
    written: &mut dyn FnMut(),
) -> Result<(), TcError> {
    tc.execute(operations)?;
    written();
    let found = tc.current()?;
    match found.first_difference(wanted) {
        None => Ok(()),
        Some((key, found, wanted)) => Err(TcError::Differs {
            key: *key,
            found: describe(found).unwrap_or_else(|| "configured differently".to_owned()),
            wanted: describe(wanted).unwrap_or_else(|| "as requested".to_owned()),
        }),
    }
}

/// Describes a kernel setting in the vocabulary of impairment files. Returns `None` for kernel
/// details that have no equivalent there.
fn describe(config: Option<&KernelObjectConfig>) -> Option<String> {
    match config {
        None => Some("absent".to_owned()),
        Some(KernelObjectConfig::Present) => Some("present".to_owned()),
        Some(KernelObjectConfig::Line(impairment)) => Some(impairment.to_string()),
        Some(KernelObjectConfig::Downlink(link)) => Some(link.to_string()),
        Some(_) => None,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::fake::FakeTc;
    use longhaul_core::units::Delay;
    use longhaul_shaping::{Impairment, RowPath};

    #[test]
    fn prepare_device_diverts_no_packets() {
        let path = RowPath::to(
            &["10.77.0.2/32".parse().unwrap()],
            Impairment::delay(Delay::from_millis(10)),
        );
        let row = Row::from_iter([path]);
        let abilities = KernelCapabilities::all();
        for backend in [Backend::Netem, Backend::Userspace] {
            let mut tc = FakeTc::default();
            let passive = prepare_device(&mut tc, &row, backend, &abilities).unwrap();
            assert!(
                !passive.is_empty() && passive.iter().all(|(key, _)| !key.takes_packets()),
                "{passive:?}"
            );
            let left = prepare(&mut tc, &row, backend, &abilities).unwrap();
            assert!(
                left.operations
                    .iter()
                    .all(|operation| operation.key().takes_packets()
                        || *operation.key() == KernelObjectKey::Clsact),
                "{:?}",
                left.operations
            );
            left.carry_out(&mut tc, &mut || ()).unwrap();
            let expected = desired(&row, backend, &abilities, &KernelState::default()).unwrap();
            assert_eq!(tc.current().unwrap(), expected);
            let found = prepare_device(&mut tc, &Row::default(), backend, &abilities).unwrap();
            assert_eq!(found, tc.current().unwrap());
        }
    }

    #[test]
    fn describes_downlink() {
        let link = KernelObjectConfig::Downlink(longhaul_shaping::AccessLink {
            rate: "1mbit".parse().unwrap(),
            queue: "pie".parse().unwrap(),
        });
        assert_eq!(describe(Some(&link)).unwrap(), "1mbit queue pie");
    }
}
