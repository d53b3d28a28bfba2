//! The trials that a run lacks.

use super::{RunDescription, RunDirectory};
use crate::plan::TrialId;

/// Returns the trials of the plan that a run lacks.
pub(crate) fn missing_trials(
    directory: &RunDirectory,
    description: &RunDescription,
) -> Vec<TrialId> {
    description
        .trial_ids()
        .into_iter()
        .filter(|id| !directory.has(*id))
        .collect()
}

/// Formats the first few trial IDs, followed by a count of the rest.
pub(crate) fn list_trials(trials: &[TrialId]) -> String {
    const SHOWN: usize = 12;
    let names: Vec<String> = trials.iter().take(SHOWN).map(ToString::to_string).collect();
    match trials.len().saturating_sub(SHOWN) {
        0 => names.join(", "),
        more => format!("{}, and {more} more", names.join(", ")),
    }
}
