//! Copies a strategy's external program to remote nodes.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};

use crate::lab::trial_files::TrialFiles;
use crate::run::program_files::needed;
use longhaul_core::topology::NodeIndex;

/// Subfolder of the trial's folder in which the program starts on a node.
const FOLDER: &str = "policy";

/// Maximum number of bytes copied to each node.
const MAX_BYTES: u64 = 256_000_000;

/// Copies a program's files to a remote node, and returns the folder to start the program in.
pub fn provide(
    files: &TrialFiles,
    node: NodeIndex,
    plan_folder: &Path,
    command: &[String],
) -> anyhow::Result<PathBuf> {
    if files.are_local() {
        return Ok(plan_folder.to_path_buf());
    }
    let needed = needed(plan_folder, command)?;
    if needed.is_empty() {
        // A program that is installed on the node and needs no files starts in the trial's folder.
        return Ok(PathBuf::from("."));
    }
    let size: u64 = needed
        .iter()
        .flat_map(|file| fs::metadata(plan_folder.join(file)))
        .map(|found| found.len())
        .sum();
    ensure!(
        size <= MAX_BYTES,
        "the files next to the strategy's program take {} MB, but at most {} MB can be copied to \
         each node; put the program into a folder of its own",
        size / 1_000_000,
        MAX_BYTES / 1_000_000
    );
    for file in needed {
        let path = Path::new(FOLDER).join(&file);
        let name = path.to_str().context("a file name is not valid UTF-8")?;
        files.put(node, name, &plan_folder.join(&file))?;
    }
    Ok(FOLDER.into())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn local_nodes_use_plan_folder() {
        let folder = tempfile::tempdir().unwrap();
        let files = TrialFiles::new(folder.path().to_owned(), None).unwrap();
        let command = ["python3".to_owned(), "mine.py".to_owned()];
        let started = provide(&files, 0, Path::new("/plan"), &command).unwrap();
        assert_eq!(started, Path::new("/plan"));
    }
}
