//! Generates the delay and impairment files of a run directory. Performs no I/O.

use serde::{Deserialize, Serialize};

use super::description::{later_file, matrix_file};
use crate::result_table::{ResultTable, TableRow};
use crate::trials::Plan;
use longhaul_formats::csv::{CsvOptions, to_csv};
use longhaul_network::intended::IntendedNetwork;

/// Returns the name and content of each delay and impairment file.
pub(super) fn matrices(plan: &Plan) -> Vec<(String, String)> {
    let mut files = Vec::new();
    for (number, point) in plan.points.iter().enumerate() {
        for (index, topology) in point.topologies.iter().enumerate() {
            let delays = to_csv(&topology.matrix, CsvOptions::default());
            files.push((matrix_file(number, index), delays));
            if let Some(intended) = &topology.impaired
                && (topology.has_impairments()
                    || topology.tcp().is_some()
                    || intended.mtu().is_some())
            {
                let file = format!("impairments/p{number}-t{index}.csv");
                files.push((file, impairments(intended).to_csv()));
            }
        }
    }
    files
}

/// Returns the file name and content of each delay matrix that the timeline applies in the plan as
/// written.
pub(super) fn later(plan: &Plan) -> Vec<(String, String)> {
    let written = plan.points.first();
    written
        .map_or_else(Vec::new, |point| point.scenario.later_delays())
        .into_iter()
        .enumerate()
        .map(|(index, (_, matrix))| (later_file(index), to_csv(matrix, CsvOptions::default())))
        .collect()
}

/// A row of an impairment file.
#[derive(Default, Serialize, Deserialize)]
struct ImpairedPath {
    from: String,
    to: String,
    impairment: String,
}

impl TableRow for ImpairedPath {
    const TABLE: &'static str = "impairments";
}

fn impairments(intended: &IntendedNetwork) -> ResultTable {
    let names = intended.matrix().names();
    ResultTable::from_rows(intended.matrix().paths().map(|(from, to)| ImpairedPath {
        from: names[from].to_string(),
        to: names[to].to_string(),
        impairment: intended.impairment(from, to).to_string(),
    }))
}
