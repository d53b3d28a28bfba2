//! Merges several runs of the same plan into a single run.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::run_history;
use crate::kind_traits::TrialRecord;
use crate::plan::TrialId;
use crate::plural::counted;
use crate::run::{
    DirectoryError, GuestKernel, InputDigests, KnownErrors, Provenance, ProvenanceMismatch, Rules,
    RunDescription, RunDirectory, migrate, missing_trials,
};
use crate::trials::CampaignMetadata;
use longhaul_core::sanitize::shown_path;

#[derive(Debug, thiserror::Error)]
pub enum MergeError {
    #[error("no runs to merge; name at least one run directory")]
    Empty,
    #[error("{} and {} differ in their plan, seed, --set values or input files; leave one of them out", shown_path(.0), shown_path(.1))]
    OtherPlan(PathBuf, PathBuf),
    #[error("{} ran with {} than {}; leave one of them out", shown_path(.0), .2, shown_path(.1))]
    OtherProvenance(PathBuf, PathBuf, Box<ProvenanceMismatch>),
    #[error("{} ran by rules that {} has corrected ({errors}); leave it out, and complete the other run with --resume", shown_path(.earlier), shown_path(.later))]
    OtherRules {
        earlier: PathBuf,
        later: PathBuf,
        errors: KnownErrors,
    },
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    #[error(transparent)]
    Other(#[from] anyhow::Error),
}

#[derive(Debug, Default)]
pub struct MergeSummary {
    pub missing: Vec<TrialId>,
    pub notes: Vec<String>,
    /// The log of a job's first shard that has ended with an error, relative to the run.
    pub error_log: Option<PathBuf>,
}

pub(super) struct SourceRun {
    pub(super) directory: RunDirectory,
    pub(super) description: RunDescription,
}

impl SourceRun {
    pub(super) fn open(path: &Path) -> Result<Self, DirectoryError> {
        RunDirectory::existing(path).map(|(directory, description)| Self {
            directory,
            description,
        })
    }

    fn path(&self) -> PathBuf {
        self.directory.path().to_path_buf()
    }

    /// Maps each of this run's parameter combinations (points) to its indices in `whole`. Returns
    /// `None` if `whole` lacks any of this run's trials.
    fn points_in(&self, whole: &Self) -> Option<Vec<Vec<usize>>> {
        let [own, other] = self.outlines(whole)?;
        own.points_in(&other).filter(|points| {
            points.len() == self.description.points.len()
                && self.description.repetitions <= whole.description.repetitions
        })
    }

    /// Returns outlines of both runs whose digests are comparable, or `None` if there are none.
    pub(super) fn outlines(&self, other: &Self) -> Option<[CampaignMetadata; 2]> {
        migrate::comparable_outlines([self, other].map(|run| (&run.directory, &run.description)))
    }
}

/// Copies the trials of `sources` into `output`: a new folder, or a run of the same plan.
///
/// Nothing is written unless all sources are compatible. For duplicate trials, a violation wins,
/// and else the first one.
pub fn merge(sources: &[PathBuf], output: &Path) -> Result<MergeSummary, MergeError> {
    let is_run = output.join("plan.json").exists();
    let runs = is_run
        .then_some(output)
        .into_iter()
        .chain(sources.iter().map(PathBuf::as_path))
        .map(SourceRun::open)
        .collect::<Result<Vec<_>, _>>()?;
    check_rules(&runs)?;
    // For a new output folder, use the largest plan, or the first of them if there is a tie.
    let largest = runs
        .iter()
        .rev()
        .max_by_key(|run| run.description.planned());
    let whole = if is_run { runs.first() } else { largest }.ok_or(MergeError::Empty)?;
    let points = runs
        .iter()
        .map(|run| {
            run.points_in(whole)
                .ok_or_else(|| MergeError::OtherPlan(run.path(), whole.path()))
        })
        .collect::<Result<Vec<_>, _>>()?;
    check_provenance(&runs)?;
    let notes = check_trials(&runs, &points)?;

    let mut target = if is_run {
        whole.directory.clone()
    } else {
        whole.directory.copy_plan(output)?
    };
    let look = runs
        .iter()
        .map(|run| run.directory.metadata().look)
        .max()
        .unwrap_or(0);
    if look > target.metadata().look {
        target.write_outline(CampaignMetadata {
            look,
            ..target.metadata().clone()
        })?;
    }
    for (run, points) in runs.iter().zip(&points) {
        if run.directory.has_attempts() {
            let inputs = InputDigests::read(&run.directory)?.unwrap_or_default();
            target.record_machine(inputs, GuestKernel::read(&run.path())?.as_ref())?;
        }
        target.copy_trials(&run.directory, points)?;
        target.copy_measurements(&run.directory, points)?;
    }
    let missing = missing_trials(&target, &whole.description);
    let records = runs
        .iter()
        .filter_map(|run| run_history::read(&run.directory));
    run_history::add(&target, records.collect(), missing.len())?;
    Ok(MergeSummary {
        missing,
        notes,
        error_log: None,
    })
}

/// Fails if a run has an error that the rules of another one have corrected.
fn check_rules(runs: &[SourceRun]) -> Result<(), MergeError> {
    let Some(latest) = runs.iter().max_by_key(|run| run.description.rules) else {
        return Ok(());
    };
    let rules = latest.description.rules;
    if rules > Rules::CURRENT {
        return Err(DirectoryError::Newer(latest.path()).into());
    }
    for run in runs {
        let errors = run.directory.known_errors(&run.description);
        let errors = errors.corrected_in(rules);
        if !errors.is_empty() {
            return Err(MergeError::OtherRules {
                earlier: run.path(),
                later: latest.path(),
                errors,
            });
        }
    }
    Ok(())
}

/// Checks the digests of all trials. Returns notes if copies of the same trial differ.
fn check_trials(runs: &[SourceRun], points: &[Vec<Vec<usize>>]) -> Result<Vec<String>, MergeError> {
    let mut all: BTreeMap<TrialId, TrialRecord> = BTreeMap::new();
    let mut differing = 0;
    let mut violations = BTreeSet::new();
    for (run, points) in runs.iter().zip(points) {
        for id in missing_trials(&run.directory, &run.description) {
            if run.directory.violation(id).is_some() {
                violations.insert(TrialId {
                    point: points[id.point][0],
                    ..id
                });
            }
        }
        let mut records = run.directory.records()?;
        for record in &mut records {
            record.point = points
                .get(record.point)
                .map_or(record.point, |points| points[0]);
        }
        for record in records {
            let first = all
                .entry(record.trial_id())
                .or_insert_with(|| record.clone());
            differing += usize::from(first.metrics != record.metrics);
        }
    }
    let note = format!(
        "{} ran more than once with different results; the first result of each is kept",
        counted(differing, "trial")
    );
    let mut notes = Vec::from_iter((differing > 0).then_some(note));
    violations.retain(|id| all.contains_key(id));
    if !violations.is_empty() {
        notes.push(format!(
            "{} passed in one run and showed a violation in another; the violation is kept",
            counted(violations.len(), "trial")
        ));
    }
    Ok(notes)
}

fn check_provenance(runs: &[SourceRun]) -> Result<(), MergeError> {
    let mut whole = Provenance::default();
    let mut earlier: Vec<(&SourceRun, Provenance)> = Vec::new();
    for run in runs {
        let own = Provenance::read(&run.directory)?;
        if let Err(difference) = whole.join(own.clone()) {
            let source = earlier
                .iter()
                .find(|(_, other)| other.differences(&own).contains(&difference))
                .map_or(run, |(source, _)| source);
            return Err(MergeError::OtherProvenance(
                source.path(),
                run.path(),
                difference,
            ));
        }
        earlier.push((run, own));
    }
    Ok(())
}
