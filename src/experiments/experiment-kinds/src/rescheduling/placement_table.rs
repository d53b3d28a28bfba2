//! The table with the first and the last placement of a trial.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::ReschedulingScenario;
use super::initial_placement::begin;
use super::rescheduler::ServicesAndNodes;
use super::trial_driver::{HistoryEntry, HistoryEvent};
use longhaul_experiment::kind_traits::Trial;
use longhaul_experiment::result_table::{ResultTable, TableRow};
use longhaul_policies::placement::ProblemError;

/// The nodes of each service's replicas.
pub(super) type ServiceNodes = BTreeMap<String, Vec<String>>;

/// A table row with the nodes of a service's replicas, separated by spaces.
#[derive(Debug, Default, Serialize, Deserialize)]
struct PlacementRow {
    service: String,
    before: String,
    after: String,
}

impl TableRow for PlacementRow {
    const TABLE: &'static str = "placement";
}

pub(super) fn table(before: &ServiceNodes, after: &ServiceNodes) -> ResultTable {
    ResultTable::from_rows(before.keys().map(|service| PlacementRow {
        service: service.clone(),
        before: node_list(before.get(service)),
        after: node_list(after.get(service)),
    }))
}

fn node_list(nodes: Option<&Vec<String>>) -> String {
    let mut nodes = nodes.cloned().unwrap_or_default();
    nodes.sort();
    nodes.join(" ")
}

/// Returns the table of a trial with synthetic services, which only the moves in `history` change.
pub(super) fn after_moves(
    plan: &ReschedulingScenario,
    trial: &Trial,
    history: &[HistoryEntry],
) -> Result<ResultTable, ProblemError> {
    let all = ServicesAndNodes::new(plan, trial);
    let mut before = ServiceNodes::new();
    for (replica, node) in all.replicas.iter().zip(begin(plan, trial)?.nodes()) {
        let name = all.services[replica.service].name.clone();
        let nodes = before.entry(name).or_default();
        nodes.push(all.nodes[*node].to_string());
    }

    let mut after = before.clone();
    for entry in history {
        if let HistoryEvent::Moved(moved) = &entry.what
            && let Some(nodes) = after.get_mut(&all.services[moved.service].name)
            && let Some(node) = nodes
                .iter_mut()
                .find(|node| *node == all.nodes[moved.from].as_str())
        {
            *node = all.nodes[moved.to].to_string();
        }
    }
    Ok(table(&before, &after))
}
