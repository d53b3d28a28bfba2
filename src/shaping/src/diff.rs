//! Computes the operations that turn one kernel state into another ([`diff`]).

use std::fmt;

use super::{Key, Setting, State};

/// One change of a kernel's state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Operation {
    /// Create a new object.
    Add(Key, Setting),
    /// Update an existing object in place.
    Change(Key, Setting),
    Delete(Key),
}

impl Operation {
    pub const fn key(&self) -> &Key {
        match self {
            Self::Add(key, _) | Self::Change(key, _) | Self::Delete(key) => key,
        }
    }

    /// Returns the object's new setting, or `None` for a deletion.
    pub const fn setting(&self) -> Option<&Setting> {
        match self {
            Self::Add(_, setting) | Self::Change(_, setting) => Some(setting),
            Self::Delete(_) => None,
        }
    }
}

impl fmt::Display for Operation {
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
pub fn diff(current: &State, wanted: &State) -> Vec<Operation> {
    if replaces_device(current, wanted) {
        let mut operations = diff(current, &State::default());
        operations.extend(diff(&State::default(), wanted));
        return operations;
    }
    let mut operations = Vec::new();
    for (key, setting) in wanted.iter() {
        match current.get(key) {
            None => operations.push(Operation::Add(*key, setting.clone())),
            Some(now) if now == setting => {}
            Some(_) => operations.push(Operation::Change(*key, setting.clone())),
        }
    }
    for (key, _) in current.iter().rev() {
        if !wanted.contains(key) {
            operations.push(Operation::Delete(*key));
        }
    }
    operations
}

/// Returns `true` if longhaul's network device must be replaced by one of another type. Both have
/// the same name, so they cannot coexist.
fn replaces_device(current: &State, wanted: &State) -> bool {
    match (current.device_kind(), wanted.device_kind()) {
        (Some(old), Some(new)) => old != new,
        _ => false,
    }
}
