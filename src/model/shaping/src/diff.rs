//! Computes the operations that turn one kernel state into another ([`diff`]).

use std::fmt;

use super::{KernelObjectConfig, KernelObjectKey, KernelState};

/// One change of a kernel's state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KernelOperation {
    /// Create a new object.
    Add(KernelObjectKey, KernelObjectConfig),
    /// Update an existing object in place.
    Change(KernelObjectKey, KernelObjectConfig),
    Delete(KernelObjectKey),
}

impl KernelOperation {
    pub const fn key(&self) -> &KernelObjectKey {
        match self {
            Self::Add(key, _) | Self::Change(key, _) | Self::Delete(key) => key,
        }
    }

    /// Returns the object's new setting, or `None` for a deletion.
    pub const fn setting(&self) -> Option<&KernelObjectConfig> {
        match self {
            Self::Add(_, setting) | Self::Change(_, setting) => Some(setting),
            Self::Delete(_) => None,
        }
    }
}

impl fmt::Display for KernelOperation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = match self {
            Self::Add(..) => "add",
            Self::Change(..) => "change",
            Self::Delete(_) => "delete",
        };
        write!(f, "{verb} {}", self.key())
    }
}

/// Returns the operations that turn `current` into `wanted`, skipping unchanged objects.
///
/// Additions and changes come first, in ascending key order, then deletions in descending order. A
/// rule that moves to another table is thus added before it is removed, and a destination that is
/// impaired before and after stays impaired throughout. Only a change of the device kind removes
/// everything first.
pub fn diff(current: &KernelState, wanted: &KernelState) -> Vec<KernelOperation> {
    if replaces_device(current, wanted) {
        let mut operations = diff(current, &KernelState::default());
        operations.extend(diff(&KernelState::default(), wanted));
        return operations;
    }
    let mut operations = Vec::new();
    for (key, setting) in wanted.iter() {
        match current.get(key) {
            None => operations.push(KernelOperation::Add(*key, setting.clone())),
            Some(now) if now == setting => {}
            Some(_) => operations.push(KernelOperation::Change(*key, setting.clone())),
        }
    }
    for (key, _) in current.iter().rev() {
        if !wanted.contains(key) {
            operations.push(KernelOperation::Delete(*key));
        }
    }
    operations
}

/// Returns `true` if longhaul's network device must be replaced by one of another type. Both have
/// the same name, so they cannot coexist.
fn replaces_device(current: &KernelState, wanted: &KernelState) -> bool {
    match (current.device_kind(), wanted.device_kind()) {
        (Some(old), Some(new)) => old != new,
        _ => false,
    }
}
