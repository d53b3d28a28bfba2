//! Stands in for the `campaign.json` and the digests that runs up to 0.2.0 lack.
//!
//! A digest covers the files that the plan names, which these runs have not stored reliably. So
//! their outline is empty, and is derived when they meet a plan or another run.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use crate::kind_traits::TrialRecord;
use crate::run::description::RunDescription;
use crate::run::directory::RunDirectory;
use crate::run::error::DirectoryError;
use crate::run::file_operations::read_json;
use crate::run::layout::OUTLINE;
use crate::run::plan_file_copies::PlanFileCopies;
use crate::trials::{CampaignMetadata, Plan};
use longhaul_core::random::fnv1a;

/// Reads the `campaign.json` of `run`.
pub(in crate::run) fn outline(run: &Path) -> Result<CampaignMetadata, DirectoryError> {
    let file = run.join(OUTLINE);
    if file.exists() {
        read_json(&file)
    } else {
        Ok(CampaignMetadata::default())
    }
}

/// Returns `true` if the run can tell its own trials from others.
pub(crate) fn can_check_trials(outline: &CampaignMetadata) -> bool {
    !outline.digests.is_empty()
}

pub(in crate::run) fn can_check_trial(outline: &CampaignMetadata, record: &TrialRecord) -> bool {
    can_check_trials(outline) && record.digest.is_some()
}

/// Returns the outline of a run that `plan` resumes.
pub(in crate::run) fn resumed_outline(
    run: &RunDirectory,
    plan: &Plan,
    description: &RunDescription,
    scripts: &BTreeMap<String, String>,
) -> CampaignMetadata {
    if can_check_trials(run.metadata()) {
        return run.metadata().clone();
    }
    let mut stored = plan.clone();
    stored.text = run.plan_text().unwrap_or_default();
    stored.settings.clone_from(&description.settings);
    if stored.text != plan.text || stored.settings != plan.settings {
        // These runs had neither margins nor figures.
        stored.claims.clone_from(&description.claims);
        stored.figures.clear();
    }
    CampaignMetadata::new(&stored, scripts)
}

/// Returns outlines of two runs whose digests are comparable, or `None` if there are none.
pub(crate) fn comparable_outlines(
    runs: [(&RunDirectory, &RunDescription); 2],
) -> Option<[CampaignMetadata; 2]> {
    let stored = runs.map(|(run, _)| run.metadata().clone());
    if stored.iter().all(can_check_trials) {
        return Some(stored);
    }
    let [(first, own), (second, other)] = runs;
    // Runs of the same plan may differ in their files, since these runs also copied unrelated ones.
    let is_same = first.plan_text().ok()? == second.plan_text().ok()?
        && own.settings == other.settings
        && own.goes_on(other, true);
    if !is_same && !copies_agree(first.path(), second.path()).ok()? {
        return None;
    }
    Some([
        derived_outline(first, own)?,
        derived_outline(second, other)?,
    ])
}

/// Returns `true` if each file that both runs have copied has the same content in both.
fn copies_agree(first: &Path, second: &Path) -> Result<bool, DirectoryError> {
    let own = PlanFileCopies::beside(first)?.unwrap_or_default();
    let other = PlanFileCopies::beside(second)?.unwrap_or_default();
    let twins: BTreeMap<_, _> = other.copies(second).collect();
    Ok(own.copies(first).all(|(name, copy)| {
        twins
            .get(name)
            .is_none_or(|twin| fs::read(&copy).ok() == fs::read(twin).ok())
    }))
}

/// Derives digests from the plan's text and the delays, which every run has.
fn derived_outline(run: &RunDirectory, description: &RunDescription) -> Option<CampaignMetadata> {
    let plan = Plan {
        text: run.plan_text().ok()?,
        settings: description.settings.clone(),
        ..Plan::default()
    };
    let mut outline = CampaignMetadata::new(&plan, &BTreeMap::new());
    for (digest, point) in outline.digests.iter_mut().zip(&description.points) {
        for topology in &point.topologies {
            let matrix = run.text(&topology.file).ok()?;
            *digest = fnv1a(digest.bytes().chain(matrix.bytes())).to_string();
        }
    }
    Some(outline)
}
