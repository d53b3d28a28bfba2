//! `longhaul apply --dry-run`: shows what would change, and changes nothing.

use std::io::Write;
use std::process::ExitCode;

use serde_json::{Value, json};

use super::json_option::JsonOutputArgs;
use super::output_formatting::{self, json_instead};
use longhaul_agent::protocol::RowDiff;
use longhaul_console::output;
use longhaul_core::formats;
use longhaul_network::intended::IntendedNetwork;
use longhaul_shaping::{BackendChoice, Row};
use longhaul_testbed::port::ConnectedTestbed;

/// Compares the state of every node with `intended`, and prints the differences.
pub(super) fn run(
    testbed: &mut ConnectedTestbed,
    intended: &IntendedNetwork,
    choices: &[BackendChoice],
    as_json: &JsonOutputArgs,
    out: &mut dyn Write,
) -> anyhow::Result<ExitCode> {
    let rows = intended.to_rows(testbed.nodes());
    let row_diff = testbed.testbed().compare(rows.clone(), choices)?;
    let changes = testbed.changes_to(&rows)?;
    output::eprint(changes.notes(true));
    if json_instead(as_json, out, formats::CHANGES, || {
        let mut document = document(testbed, &rows, &row_diff);
        document["changes"] = json!(changes);
        document
    })? {
        return Ok(ExitCode::SUCCESS);
    }
    writeln!(out, "{}", table(testbed, &rows, &row_diff))?;
    let applied = row_diff
        .iter()
        .find_map(|diff| diff.applied.as_ref()?.topology.as_deref());
    for hop in intended
        .topology()
        .iter()
        .flat_map(|links| links.changes_since(applied))
    {
        writeln!(out, "link {hop} would change to {}", hop.settings())?;
    }
    let writes: usize = row_diff.iter().map(|diff| diff.operations.len()).sum();
    writeln!(out, "dry run: would make {writes} updates to {testbed}")?;
    Ok(ExitCode::SUCCESS)
}

fn document(testbed: &ConnectedTestbed, rows: &[Row], row_diff: &[RowDiff]) -> Value {
    let nodes: serde_json::Map<String, Value> = testbed
        .nodes()
        .iter()
        .zip(rows.iter().zip(row_diff))
        .map(|(node, (row, diff))| (node.name.to_string(), node_document(row, diff)))
        .collect();
    json!({ testbed.identity.kind: testbed.identity.name, "nodes": nodes })
}

fn node_document(row: &Row, diff: &RowDiff) -> Value {
    json!({
        "backend": diff.backend,
        "reason": diff.reason,
        "desired": row,
        "actual": diff.applied,
        "destinations": diff.destinations,
        "operations": diff.operations,
        "differences_now": diff.differences,
    })
}

fn table(testbed: &ConnectedTestbed, rows: &[Row], row_diff: &[RowDiff]) -> String {
    let mut table = output_formatting::table([
        "NODE",
        "BACKEND",
        "PATHS NOW",
        "DESIRED",
        "ADDRESSES ADDED",
        "CHANGED",
        "REMOVED",
        "OPERATIONS",
        "DRIFT",
    ]);
    for (node, (row, diff)) in testbed.nodes().iter().zip(rows.iter().zip(row_diff)) {
        let now = diff.applied.as_ref().map_or(0, |row| row.paths.len());
        let destinations = diff.destinations;
        table.add_row([
            node.name.to_string(),
            diff.backend.to_string(),
            now.to_string(),
            row.paths.len().to_string(),
            destinations.added.to_string(),
            destinations.changed.to_string(),
            destinations.removed.to_string(),
            diff.operations.len().to_string(),
            if diff.differences.is_empty() {
                "none".to_owned()
            } else {
                diff.differences.len().to_string()
            },
        ]);
    }
    table.trim_fmt()
}
