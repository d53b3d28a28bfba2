//! Converts the record of a submitted job.

use std::path::Path;

use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::run::error::DirectoryError;
use crate::run::file_operations::read_json;

/// Reads a job's record.
pub(crate) fn job_record<T: DeserializeOwned>(file: &Path) -> Result<T, DirectoryError> {
    let mut record: Value = read_json(file)?;
    // 0.3.0 stored no shards, and the whole output of `sbatch` as the ID.
    if record["engine"] == "slurm"
        && record["shards"].is_null()
        && let Some(id) = record["id"].as_str().and_then(slurm_id)
    {
        record["id"] = id.to_string().into();
    }
    longhaul_core::json::from_value(record).map_err(|error| DirectoryError::Content {
        path: file.to_path_buf(),
        what: error.to_string(),
    })
}

/// Finds the only line that is an ID, among those of a site's plugins.
fn slurm_id(printed: &str) -> Option<u64> {
    let mut ids = printed.lines().filter_map(|line| {
        let line = line.trim().trim_start_matches("Submitted batch job ");
        line.split(';').next()?.parse().ok()
    });
    let id = ids.next()?;
    ids.next().is_none().then_some(id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn id_is_found_in_the_output_of_sbatch() {
        assert_eq!(slurm_id("42"), Some(42));
        assert_eq!(slurm_id("sbatch: your quota is low\n42;east\n"), Some(42));
        assert_eq!(slurm_id("no ID"), None);
    }
}
