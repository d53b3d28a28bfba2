//! The services in their domains before and after a trial (DREAMS paper, figure 2).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::metrics::CrossDomainAffinityRow;
use longhaul_consensus::{DomainModel, ServiceLocations};
use longhaul_experiment::kind_traits::{PointDescription, TrialTables};
use longhaul_experiment::plural::counted;
use longhaul_experiment::result_table::{ResultTable, TableRow};
use longhaul_report::page::PageFigure;
use longhaul_report::plot::{DomainMap, Picture};

/// Number of services beyond which the figure would be too large to read.
const MAX_SERVICES: usize = 100;

/// Maximum number of final placements shown for a strategy.
const MAX_OUTCOMES: usize = 3;

/// A table row with a service's initial and final domain.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct PlacementRow {
    pub(super) service: String,
    pub(super) before: String,
    pub(super) after: String,
}

impl TableRow for PlacementRow {
    const TABLE: &'static str = "placement";
}

pub(super) fn placement_table(domains: &DomainModel, after: &ServiceLocations) -> ResultTable {
    let services = domains.services.iter().enumerate();
    ResultTable::from_rows(services.map(|(index, name)| PlacementRow {
        service: name.clone(),
        before: domains.names[domains.homes.real[index]].clone(),
        after: domains.names[after.real[index]].clone(),
    }))
}

/// Draws the placements on the first topology. Returns `None` for a large application, and for
/// stored runs without the table.
pub(super) fn figure(point: &PointDescription, trials: &[TrialTables]) -> Option<PageFigure> {
    let trials: Vec<(&TrialTables, Vec<PlacementRow>)> = trials
        .iter()
        .filter(|trial| trial.record.topology == 0)
        .map(|trial| (trial, trial.rows::<PlacementRow>()))
        .filter(|(_, rows)| (1..=MAX_SERVICES).contains(&rows.len()))
        .collect();
    let (first, start) = trials.first()?;
    let (initial_cut, _) = cuts(first)?;
    let mut domains = Vec::new();
    let origins: Vec<usize> = start
        .iter()
        .map(|row| column(&mut domains, &row.before))
        .collect();
    let mut placements = vec![(format!("Before: affinity {initial_cut}"), origins.clone())];
    for (index, strategy) in point.strategies.iter().enumerate() {
        let mut counts: BTreeMap<(u64, Vec<usize>), usize> = BTreeMap::new();
        for (trial, rows) in trials
            .iter()
            .filter(|(trial, _)| trial.record.strategy == index)
        {
            let (before, after) = cuts(trial)?;
            // A generated application has other affinities in each repetition.
            if before == initial_cut {
                let homes = rows.iter().map(|row| column(&mut domains, &row.after));
                *counts.entry((after, homes.collect())).or_default() += 1;
            }
        }
        let total: usize = counts.values().sum();
        let mut outcomes: Vec<_> = counts.into_iter().collect();
        outcomes.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        for ((cut, homes), count) in outcomes.into_iter().take(MAX_OUTCOMES) {
            let name = &strategy.name;
            let title = format!(
                "After, {name}: affinity {cut} in {count} of {}",
                counted(total, "trial")
            );
            placements.push((title, homes));
        }
    }
    let map = DomainMap {
        title: "Services in their domains, before and after".to_owned(),
        subtitle: vec![
            point.topologies.first()?.name.clone(),
            "colour: the domain in which a service started".to_owned(),
        ],
        domains,
        services: start
            .iter()
            .map(|row| row.service.clone())
            .zip(origins)
            .collect(),
        placements,
    };
    Some(PageFigure {
        name: "placement".to_owned(),
        caption: "The initial placement and each strategy's most frequent final ones, with the \
            affinity between domains. Only trials with this initial affinity count."
            .to_owned(),
        picture: Picture::Domains(map),
    })
}

/// Returns a trial's initial and final affinity between domains.
fn cuts(trial: &TrialTables) -> Option<(u64, u64)> {
    let steps = trial.rows::<CrossDomainAffinityRow>();
    Some((steps.first()?.cut, steps.last()?.cut))
}

/// Returns the index of `name` in `domains`, and appends it if it is new.
fn column(domains: &mut Vec<String>, name: &str) -> usize {
    if let Some(index) = domains.iter().position(|domain| domain == name) {
        return index;
    }
    domains.push(name.to_owned());
    domains.len() - 1
}
