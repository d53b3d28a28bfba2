//! Splits runs over machines, merges them, and adds repetitions until each of the plan's claims is
//! confirmed or refuted.

pub mod engine;
mod merge;
mod rerun_comparison;
pub mod run_history;
mod shard;

pub use merge::{MergeError, MergeSummary, merge};
pub use rerun_comparison::RerunComparison;
pub use shard::Shard;

use std::collections::BTreeSet;
use std::path::Path;

use crate::kind_traits::Trial;
use crate::plan::MAX_REPETITIONS;
use crate::report::{JudgedClaim, ReportError, Verdict, judged};
use crate::run::{DirectoryError, RunDescription, RunDirectory};
use crate::trials::CampaignMetadata;

/// Returns the trials that still have to run, keeping only the first of those with identical
/// inputs.
pub fn pending<'a>(
    directory: &RunDirectory,
    trials: &[Trial<'a>],
) -> Result<Vec<Trial<'a>>, DirectoryError> {
    directory.copy_twins()?;
    let mut seen = BTreeSet::new();
    Ok(trials
        .iter()
        .filter(|trial| {
            !directory.has(trial.id) && seen.insert(directory.metadata().original(trial.id))
        })
        .copied()
        .collect())
}

/// Copies results to the duplicate trials that [`pending`] skipped because their inputs are
/// identical.
pub fn complete(directory: &RunDirectory) -> Result<(), DirectoryError> {
    directory.copy_twins()
}

/// Marks a run as a sequential test, in which interim results decide whether more repetitions
/// follow. This widens its confidence intervals.
pub fn start_looking(directory: &mut RunDirectory) -> Result<(), DirectoryError> {
    let metadata = directory.metadata().clone();
    directory.write_outline(CampaignMetadata {
        look: metadata.look.max(1),
        ..metadata
    })
}

/// Gives the repeat of a sequential test the intervals of its original, whose results have decided
/// the number of repetitions.
pub fn inherit_looks(repeat: &mut RunDirectory, original: &Path) -> Result<(), DirectoryError> {
    // A damaged original does not invalidate the repeat.
    let Ok((original, description)) = RunDirectory::existing(original) else {
        return Ok(());
    };
    let metadata = repeat.metadata().clone();
    let look = original.metadata().look;
    if look <= metadata.look || metadata.digests.first() != original.metadata().digests.first() {
        return Ok(());
    }
    let has_more = repeat.description()?.repetitions > description.repetitions;
    repeat.write_outline(CampaignMetadata {
        look: look + u32::from(has_more),
        ..metadata
    })
}

/// Returns the repetitions to which a sequential test in `run` has grown.
pub fn reached_repetitions(run: &Path) -> Option<u32> {
    let (directory, description) = RunDirectory::existing(run).ok()?;
    (directory.metadata().look > 0).then_some(description.repetitions)
}

/// The claims that the results neither confirm nor refute yet.
#[derive(Debug, Clone, Copy)]
pub struct UndecidedClaims {
    pub count: usize,
    /// `false` if each of them has failed, empty or invalid trials, which more trials cannot fix.
    pub needs_trials: bool,
}

impl UndecidedClaims {
    pub(crate) fn among(judged: &[JudgedClaim]) -> Self {
        let mut unclear = judged
            .iter()
            .filter(|claim| claim.verdict == Verdict::Unclear);
        Self {
            count: unclear.clone().count(),
            needs_trials: unclear.any(|claim| !claim.trials.has_losses()),
        }
    }
}

pub fn undecided(
    directory: &RunDirectory,
    description: &RunDescription,
) -> Result<UndecidedClaims, ReportError> {
    Ok(UndecidedClaims::among(&judged(directory, description)?))
}

/// Returns the repetition count at which the results are next evaluated. Doubling it keeps the
/// interim analyses few, and thus the confidence intervals narrow.
pub fn next_repetitions(current: u32, limit: u32) -> Option<u32> {
    Some((2 * current).max(4).min(limit).min(MAX_REPETITIONS)).filter(|next| *next > current)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repetitions_double_up_to_the_limit() {
        let looks: Vec<u32> =
            std::iter::successors(Some(1), |current| next_repetitions(*current, 20)).collect();
        assert_eq!(looks, [1, 4, 8, 16, 20]);
        assert_eq!(next_repetitions(30, 20), None);
    }
}
