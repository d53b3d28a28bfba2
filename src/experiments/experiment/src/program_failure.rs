//! [`ProgramFailure`]: the failure of a user's program in a trial.

/// The failure of a user's program, which ends only its own trial.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{why}")]
pub struct ProgramFailure {
    /// The reason and any diagnostic details, possibly on several lines.
    pub why: String,
    /// The messages exchanged with the program so far, if they were recorded.
    pub conversation: Vec<u8>,
    /// The tail of the program's standard error.
    pub errors: String,
}

impl ProgramFailure {
    /// Creates a failure without a transcript, for programs that write logs instead.
    pub fn new(why: String) -> Self {
        Self {
            why,
            conversation: Vec::new(),
            errors: String::new(),
        }
    }
}
