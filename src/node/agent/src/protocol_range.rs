//! The range of protocol versions that a program supports.

use serde::{Deserialize, Serialize};

/// An inclusive range of protocol versions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProtocolRange {
    pub oldest: u32,
    pub newest: u32,
}

impl ProtocolRange {
    /// The versions that this program supports. Later releases keep `oldest` at 1 for as long as
    /// they can.
    pub const OWN: Self = Self {
        oldest: 1,
        newest: 12,
    };

    /// The range assumed for a program that does not report one.
    pub const FIRST: Self = Self {
        oldest: 1,
        newest: 1,
    };

    /// Returns `true` if the two ranges overlap.
    pub const fn meet(self, other: Self) -> bool {
        self.oldest <= other.newest && other.oldest <= self.newest
    }
}

impl Default for ProtocolRange {
    fn default() -> Self {
        Self::FIRST
    }
}
