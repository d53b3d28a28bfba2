//! [`TrialId`]: the position of a trial in its plan.

use std::fmt;

/// Identifies a trial within a plan. All indices are zero-based.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TrialId {
    /// Index of the sweep point.
    pub point: usize,
    pub topology: usize,
    pub repetition: u32,
    pub strategy: usize,
}

impl fmt::Display for TrialId {
    /// Formats the ID as its folder name, such as `p0-t1-r2-s3`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "p{}-t{}-r{}-s{}",
            self.point, self.topology, self.repetition, self.strategy
        )
    }
}
