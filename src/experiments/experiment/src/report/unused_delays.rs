//! Detects a run whose programs have bypassed the network.

use std::collections::BTreeSet;

use crate::run::{DirectoryError, RunDescription, RunDirectory};
use crate::trial_outcome::CaveatSubject;

/// Returns `true` if every strategy has run, and no trial has used the delays.
///
/// Single trials prove nothing, as a strategy may use a local server for comparison.
pub fn has_unused_delays(
    directory: &RunDirectory,
    description: &RunDescription,
) -> Result<bool, DirectoryError> {
    let mut idle = BTreeSet::new();
    for record in directory.records()? {
        let mut subjects = record.caveat_subjects.iter();
        if !subjects.any(|(_, subject)| *subject == CaveatSubject::UnusedDelays) {
            return Ok(false);
        }
        idle.insert((record.point, record.strategy));
    }

    let points = description.points.iter();
    let planned: usize = points.map(|point| point.strategies.len()).sum();
    Ok(idle.len() == planned)
}
