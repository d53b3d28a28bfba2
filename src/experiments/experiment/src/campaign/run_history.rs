//! Combines the `run.json` records of all commands and machines that contributed to a run.

use serde_json::{Value, json};

use crate::run::{DirectoryError, RunDirectory};

const FILE: &str = "run.json";

pub(super) fn read(directory: &RunDirectory) -> Option<Value> {
    longhaul_core::json::from_str(&directory.text(FILE).ok()?)
        .ok()
        .filter(Value::is_object)
}

/// Merges `records` into the run's `run.json`. `left` is the number of requested trials that are
/// missing.
pub fn add(
    directory: &RunDirectory,
    records: Vec<Value>,
    left: usize,
) -> Result<(), DirectoryError> {
    let Some(mut record) = combine(read(directory).into_iter().chain(records)) else {
        return Ok(());
    };
    record["left"] = json!(left);
    record["versions"] = json!(directory.versions()?);
    directory.write(FILE, &format!("{record:#}\n"))
}

/// Combines `run.json` records into one. It is based on the last record with trials, sums the
/// totals, and lists the individual records under `parts`.
fn combine(records: impl Iterator<Item = Value>) -> Option<Value> {
    let mut parts: Vec<Value> = Vec::new();
    for record in records {
        for part in record["parts"]
            .as_array()
            .cloned()
            .unwrap_or_else(|| vec![record])
        {
            if part.is_object() && !parts.contains(&part) {
                parts.push(part);
            }
        }
    }
    let last = parts.last()?.clone();
    parts.retain(|part| part["trials"] != 0);
    let mut whole = parts.last().unwrap_or(&last).clone();
    // Keep the last command, because it has the run's current settings.
    whole["command"] = last["command"].clone();
    if parts.len() < 2 {
        return Some(whole);
    }
    let seconds: f64 = parts
        .iter()
        .filter_map(|part| part["seconds"].as_f64())
        .sum();
    let [trials, events] = ["trials", "events"].map(|field| {
        parts
            .iter()
            .filter_map(|part| part[field].as_u64())
            .sum::<u64>()
    });
    whole["started"] = json!(
        parts
            .iter()
            .filter_map(|part| part["started"].as_str())
            .min()
    );
    whole["seconds"] = json!(seconds);
    whole["trials"] = json!(trials);
    whole["events"] = json!(events);
    whole["eventsPerSecond"] = json!(events as f64 / seconds);
    for field in ["load1", "steal"] {
        let worst = parts
            .iter()
            .filter_map(|part| part["hostNoise"][field].as_f64())
            .reduce(f64::max);
        if let (Some(worst), Some(noise)) = (worst, whole["hostNoise"].as_object_mut()) {
            noise.insert(field.to_owned(), json!(worst));
        }
    }
    whole["parts"] = json!(parts);
    Some(whole)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(started: &str, trials: u64, steal: f64) -> Value {
        json!({"started": started, "seconds": 2.5, "trials": trials, "command": [started], "hostNoise": {"steal": steal}})
    }

    #[test]
    fn duplicate_records_are_counted_once() {
        let first = combine([part("a", 3, 0.2), part("b", 4, 0.0)].into_iter()).expect("a record");
        let whole =
            combine([first, part("b", 4, 0.0), part("c", 0, 0.9)].into_iter()).expect("a record");
        assert_eq!(whole["started"], "a");
        assert_eq!(whole["seconds"], 5.0);
        assert_eq!(whole["trials"], 7);
        assert_eq!(whole["hostNoise"]["steal"], 0.2);
        assert_eq!(whole["command"], json!(["c"]));
    }
}
