//! Merges several runs of the same plan into a single run.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use super::{history, missing};
use crate::lab::virtual_time::Record;
use crate::plan::{Outline, TrialId};
use crate::run::{
    Description, DirectoryError, Inputs, RunDirectory, TrialRecord, with_other_program,
};
use longhaul_core::storage::folder;
use longhaul_core::wording::{excerpt, shown_path};

#[derive(Debug, thiserror::Error)]
pub enum MergeError {
    #[error("name the runs to merge")]
    Empty,
    #[error("{} is a run of another plan than {}, or has another seed, --set value or file; leave one of them out", shown_path(.0), shown_path(.1))]
    OtherPlan(PathBuf, PathBuf),
    #[error("{} ran with another {} than {}; leave one of them out", shown_path(.0), .2, shown_path(.1))]
    OtherMachine(PathBuf, PathBuf, &'static str),
    #[error("{} has trials with another version of a strategy's program; leave it out", shown_path(.0))]
    OtherProgram(PathBuf),
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    #[error(transparent)]
    Other(#[from] anyhow::Error),
}

#[derive(Debug, Default)]
pub struct Merged {
    pub missing: Vec<TrialId>,
    pub notes: Vec<String>,
}

struct Run {
    directory: RunDirectory,
    description: Description,
}

impl Run {
    fn open(path: &Path) -> Result<Self, DirectoryError> {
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
        let [own, other] = [self, whole].map(|run| run.directory.outline());
        if own.digests.is_empty() || other.digests.is_empty() {
            // Runs of earlier versions have no digests.
            let is_same = self.directory.text("plan.yaml").ok()?
                == whole.directory.text("plan.yaml").ok()?
                && self.description.settings == whole.description.settings
                && self.description.goes_on(&whole.description, true);
            return is_same.then(|| {
                (0..self.description.points.len())
                    .map(|point| vec![point])
                    .collect()
            });
        }
        own.points_in(other).filter(|points| {
            points.len() == self.description.points.len()
                && self.description.repetitions <= whole.description.repetitions
        })
    }
}

/// Copies the trials of `sources` into `output`: a new folder, or a run of the same plan.
///
/// Nothing is written unless all sources are compatible. For duplicate trials, the first one wins.
pub fn merge(sources: &[PathBuf], output: &Path) -> Result<Merged, MergeError> {
    let is_run = output.join("plan.json").exists();
    if !is_run
        && !folder::is_empty(output).unwrap_or_else(|error| error.kind() == io::ErrorKind::NotFound)
    {
        return Err(DirectoryError::Taken(output.to_path_buf()).into());
    }
    let runs = is_run
        .then_some(output)
        .into_iter()
        .chain(sources.iter().map(PathBuf::as_path))
        .map(Run::open)
        .collect::<Result<Vec<_>, _>>()?;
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
    let mut notes = check_trials(&runs, &points)?;
    let machine = common_machine(&runs)?;
    notes.extend(differing_programs(&runs)?);

    let mut target = if is_run {
        whole.directory.clone()
    } else {
        whole.directory.copy_plan(output)?
    };
    if let Some(machine) = machine {
        machine.keep(&target)?;
    }
    let look = runs
        .iter()
        .map(|run| run.directory.outline().look)
        .max()
        .unwrap_or(0);
    if look > target.outline().look {
        target.write_outline(Outline {
            look,
            ..target.outline().clone()
        })?;
    }
    for (run, points) in runs.iter().zip(&points) {
        target.copy_trials(&run.directory, points)?;
        target.copy_measurements(&run.directory, points)?;
    }
    let missing = missing(&target, &whole.description);
    let records = runs.iter().filter_map(|run| history::read(&run.directory));
    history::add(&target, records.collect(), missing.len())?;
    Ok(Merged { missing, notes })
}

/// Checks the digests and programs recorded for all trials. Returns a note for the user if copies
/// of the same trial differ.
fn check_trials(runs: &[Run], points: &[Vec<Vec<usize>>]) -> Result<Vec<String>, MergeError> {
    let mut all: BTreeMap<TrialId, TrialRecord> = BTreeMap::new();
    let mut differing = 0;
    for (run, points) in runs.iter().zip(points) {
        let mut records = run.directory.records()?;
        for record in &mut records {
            record.point = points
                .get(record.point)
                .map_or(record.point, |points| points[0]);
        }
        if with_other_program(all.values().chain(&records)).is_some() {
            return Err(MergeError::OtherProgram(run.path()));
        }
        for record in records {
            let first = all
                .entry(record.trial_id())
                .or_insert_with(|| record.clone());
            differing += usize::from(first.metrics != record.metrics);
        }
    }
    let note = format!(
        "{differing} trials ran more than once with different results; the first of each counts"
    );
    Ok(Vec::from_iter((differing > 0).then_some(note)))
}

/// Returns the virtual-time settings, which all runs must share.
fn common_machine(runs: &[Run]) -> Result<Option<Record>, MergeError> {
    let mut first: Option<(&Run, Record)> = None;
    for run in runs {
        if let Some(record) = Record::read(&run.directory)? {
            let (other, kept) = first.get_or_insert_with(|| (run, record.clone()));
            if let Some(what) = record.difference(kept) {
                return Err(MergeError::OtherMachine(run.path(), other.path(), what));
            }
        }
    }
    Ok(first.map(|(_, record)| record))
}

/// Returns a note for each installed program whose binary differs between machines.
fn differing_programs(runs: &[Run]) -> Result<Vec<String>, DirectoryError> {
    let mut digests = BTreeMap::new();
    let mut notes = BTreeMap::new();
    for run in runs
        .iter()
        .filter(|run| history::read(&run.directory).is_some())
    {
        for (name, tool) in Inputs::read(&run.directory)?.unwrap_or_default().programs {
            if *digests
                .entry(name.clone())
                .or_insert_with(|| tool.digest.clone())
                != tool.digest
            {
                let note = format!(
                    "`{}` is not the same program on all machines; run.json has each under `parts`",
                    excerpt(&name)
                );
                notes.insert(name, note);
            }
        }
    }
    Ok(notes.into_values().collect())
}
