//! A trial's record: `trial.json`, and the file of wall-clock metrics next to it.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use super::error::{DirectoryError, UnusableFolderReason};
use super::file_operations::read_json;
use super::migrate;
use crate::kind_traits::TrialRecord;
use crate::trials::CampaignMetadata;
use longhaul_core::random::fnv1a;

/// Name of the file of wall-clock metrics.
pub(super) const CLOCK: &str = "clock.json";

/// Reads a trial's record, including its wall-clock metrics. Fails if its input digest does not
/// match `metadata`.
pub(super) fn read(
    folder: &Path,
    metadata: &CampaignMetadata,
) -> Result<TrialRecord, DirectoryError> {
    let mut record: TrialRecord = read_json(&folder.join("trial.json"))?;
    if migrate::can_check_trial(metadata, &record)
        && (record.digest != metadata.digest(record.trial_id()) || !folder.ends_with(&record.id))
    {
        return Err(UnusableFolderReason::OtherInputs.at(folder));
    }
    migrate::caveat_subjects(&mut record);
    let clock = folder.join(CLOCK);
    if clock.exists() {
        record
            .metrics
            .extend(read_json::<BTreeMap<String, Option<f64>>>(&clock)?);
    }
    Ok(record)
}

/// Hashes the files in the plan's folder that a command names.
pub(super) fn program_hash(folder: &Path, command: &[String]) -> String {
    let contents = command
        .iter()
        .filter(|word| Path::new(word).is_relative())
        .filter_map(|word| fs::read(folder.join(word)).ok());
    format!("{:016x}", fnv1a(contents.flatten()))
}

/// Finds a trial that ran a different version of its strategy's external program than an earlier
/// trial did.
pub(crate) fn with_other_program<'a>(
    records: impl IntoIterator<Item = &'a TrialRecord>,
) -> Option<&'a TrialRecord> {
    let mut programs = BTreeMap::new();
    records.into_iter().find(|record| {
        *programs
            .entry((record.point, record.strategy))
            .or_insert(&record.program)
            != &record.program
    })
}

/// Returns the longhaul versions that ran trials, with their trial counts. Records without a
/// version are attributed to the version `began`.
pub fn versions<'a>(
    began: &'a str,
    records: impl IntoIterator<Item = &'a TrialRecord>,
) -> Vec<(&'a str, usize)> {
    let versions = records.into_iter().map(|record| record.version.as_deref());
    occurrences(versions.map(|version| version.unwrap_or(began)))
}

/// Counts each distinct text, in order of first occurrence.
pub(crate) fn occurrences<'a>(texts: impl Iterator<Item = &'a str>) -> Vec<(&'a str, usize)> {
    let mut all: Vec<(&str, usize)> = Vec::new();
    for text in texts {
        match all.iter_mut().find(|(known, _)| *known == text) {
            Some((_, count)) => *count += 1,
            None => all.push((text, 1)),
        }
    }
    all
}
