//! Describes the networks and the sweep of a run by their values, for the section “Setup”.

use super::delay_heat_maps::TopologyDelays;
use super::optional;
use super::results::RunResults;
use crate::plural::counted;
use crate::result_table::ResultTable;
use crate::run::{DirectoryError, RunDirectory, occurrences};

/// Maximum number of different impairments that are listed for a topology.
const MAX_LISTED: usize = 6;

/// Returns names and values for the topologies of the plan as written, and for each sweep axis.
pub(super) fn rows(
    directory: &RunDirectory,
    results: &RunResults,
    delays: &[TopologyDelays],
) -> Result<Vec<(String, String)>, DirectoryError> {
    let mut rows = Vec::new();
    for (topology, delays) in results.written().topologies.iter().zip(delays) {
        let name = &topology.name;
        rows.extend(delay_range(delays).map(|range| (format!("one-way delays of {name}"), range)));
        if let Some(counts) = &topology.beyond {
            let file = topology.file.replacen("matrices/", "impairments/", 1);
            let mut parts = vec![counts.clone()];
            parts.extend(impairments(directory, &file)?);
            rows.push((format!("impairments of {name}"), parts.join("; ")));
        }
    }
    let mut axes: Vec<(&str, Vec<&str>)> = Vec::new();
    for point in &results.description.points {
        for (axis, (label, value)) in point.varied.iter().enumerate() {
            if axis == axes.len() {
                axes.push((label.as_str(), Vec::new()));
            }
            if !axes[axis].1.contains(&value.as_str()) {
                axes[axis].1.push(value);
            }
        }
    }
    for (label, values) in axes {
        rows.push((format!("sweep of {label}"), values.join(", ")));
    }
    Ok(rows)
}

fn delay_range(delays: &TopologyDelays) -> Option<String> {
    let matrix = &delays.intended;
    let all: Vec<_> = matrix
        .paths()
        .map(|(from, to)| matrix.delay(from, to))
        .collect();
    let low = all.iter().min()?;
    let high = all.iter().max()?;
    Some(if low == high {
        low.to_string()
    } else {
        format!("{low} to {high}")
    })
}

/// Reads the distinct impairments other than delay, each with its number of paths.
fn impairments(directory: &RunDirectory, file: &str) -> Result<Vec<String>, DirectoryError> {
    let Some(text) = optional(directory, file)? else {
        return Ok(Vec::new());
    };
    let table = ResultTable::from_csv(file, &text).map_err(|error| DirectoryError::Content {
        path: directory.path().join(file),
        what: error.to_string(),
    })?;
    // The first word of an impairment is its delay.
    let values = table
        .rows
        .iter()
        .filter_map(|row| Some(row.last()?.split_once(' ')?.1));
    let mut listed: Vec<String> = occurrences(values)
        .into_iter()
        .map(|(value, count)| format!("{} with {value}", counted(count, "path")))
        .collect();
    if listed.len() > MAX_LISTED {
        listed.truncate(MAX_LISTED);
        listed.push(format!("more in {file}"));
    }
    Ok(listed)
}
