//! The limits on the size of a plan.

/// Maximum number of trials in a plan.
pub const MAX_TRIALS: u64 = 100_000;

/// Maximum number of sweep points. Each is held in memory as a separate plan.
pub const MAX_POINTS: u64 = 10_000;

/// Maximum number of repetitions of a plan or of a periodic event.
pub const MAX_REPETITIONS: u32 = 10_000;
