//! Copies a strategy's external program to nodes that do not share this machine's files.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::path::{Component, Path, PathBuf};

use anyhow::{Context, ensure};

use super::files::Files;
use longhaul_core::topology::NodeIndex;
use longhaul_core::wording::shown_path;

/// Subfolder of the trial's folder in which the program starts on a node.
const FOLDER: &str = "policy";

/// Maximum number of bytes copied to each node.
const MAX_BYTES: u64 = 256_000_000;

/// Maximum folder depth searched for a script's modules.
const MAX_DEPTH: u32 = 2;

/// Files that mark a folder as not containing a script's modules. They identify run directories,
/// virtual environments, caches and other projects.
const FOREIGN: [&str; 5] = [
    "plan.json",
    "pyvenv.cfg",
    "conda-meta",
    "CACHEDIR.TAG",
    ".git",
];

/// Copies a program's files to a remote node, and returns the folder to start the program in.
pub fn provide(
    files: &Files,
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
        "the files beside the program of the strategy have {} MB, and at most {} MB go to each node; put the program into a folder \
         of its own",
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

/// Returns the files that a command names and their siblings, relative to the plan's folder.
///
/// If the program is in a subfolder, that subfolder is included recursively. The plan's own folder
/// also holds run directories, so only [`modules`] are taken from below it. Hidden files are
/// skipped.
pub(crate) fn needed(folder: &Path, command: &[String]) -> anyhow::Result<BTreeSet<PathBuf>> {
    let mut files = BTreeSet::new();
    // `--table=a.csv` names a file, too.
    let values = command
        .iter()
        .filter_map(|arg| Some(arg.split_once('=')?.1));
    for arg in command.iter().map(String::as_str).chain(values) {
        if arg.is_empty() {
            continue;
        }
        let written = Path::new(arg);
        if written.is_absolute() || !folder.join(written).is_file() {
            continue;
        }
        let mut parts = written.components();
        ensure!(
            parts.all(|part| matches!(part, Component::Normal(_) | Component::CurDir)),
            "{} is not below the folder of the plan, and cannot go to other nodes; copy it beside the plan",
            shown_path(written)
        );
        let file: PathBuf = written
            .components()
            .filter(|part| *part != Component::CurDir)
            .collect();
        let beside = file.parent().unwrap_or(Path::new(""));
        collect(folder, beside, beside != Path::new(""), &mut files)?;
        files.insert(file);
    }
    files.extend(modules(folder, command));
    Ok(files)
}

/// Returns the files that a script may import: those with its extension, in its folder and up to
/// [`MAX_DEPTH`] levels below.
pub(crate) fn modules(folder: &Path, command: &[String]) -> BTreeSet<PathBuf> {
    let mut found = BTreeSet::new();
    for script in command.iter().map(Path::new) {
        let is_below = script
            .components()
            .all(|part| matches!(part, Component::Normal(_) | Component::CurDir));
        if let Some(extension) = script
            .extension()
            .filter(|_| is_below && folder.join(script).is_file())
        {
            let beside: PathBuf = script
                .parent()
                .into_iter()
                .flat_map(Path::components)
                .filter(|part| *part != Component::CurDir)
                .collect();
            collect_modules(folder, &beside, extension, MAX_DEPTH, &mut found);
        }
    }
    found
}

fn collect_modules(
    top: &Path,
    below: &Path,
    extension: &OsStr,
    depth: u32,
    found: &mut BTreeSet<PathBuf>,
) {
    let entries = fs::read_dir(Path::new(".").join(top).join(below));
    for entry in entries.into_iter().flatten().flatten() {
        let name = entry.file_name();
        let path = entry.path();
        if name.as_encoded_bytes().starts_with(b".") {
            continue;
        }
        if path.extension() == Some(extension) && path.is_file() {
            found.insert(below.join(name));
        } else if depth > 0
            && entry.file_type().is_ok_and(|kind| kind.is_dir())
            && !FOREIGN.iter().any(|mark| path.join(mark).exists())
        {
            collect_modules(top, &below.join(name), extension, depth - 1, found);
        }
    }
}

fn collect(
    top: &Path,
    below: &Path,
    with_folders: bool,
    files: &mut BTreeSet<PathBuf>,
) -> anyhow::Result<()> {
    let folder = Path::new(".").join(top).join(below);
    let entries = fs::read_dir(&folder);
    for entry in entries.with_context(|| format!("read {}", shown_path(&folder)))? {
        let name = entry?.file_name();
        if name.as_encoded_bytes().starts_with(b".") {
            continue;
        }
        let file = below.join(&name);
        // Follow symbolic links.
        let Ok(found) = fs::metadata(folder.join(&name)) else {
            continue;
        };
        if found.is_file() {
            files.insert(file);
        } else if found.is_dir() && with_folders && !folder.join(&name).is_symlink() {
            collect(top, &file, true, files)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn names(folder: &Path, command: &[&str]) -> Vec<String> {
        let command: Vec<String> = command.iter().map(ToString::to_string).collect();
        let files = needed(folder, &command).unwrap();
        files
            .iter()
            .map(|file| file.display().to_string())
            .collect()
    }

    #[test]
    fn needed_files_include_siblings() {
        let folder = tempfile::tempdir().unwrap();
        for file in [
            "plan.yaml",
            "mine.py",
            ".secret",
            "runs/old/trial.json",
            "runs/old/plan.json",
            "runs/old/inputs/mine.py",
            "lib/weights.py",
            "own/mine",
            "own/tables/a.csv",
        ] {
            let path = folder.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "x").unwrap();
        }
        let beside = names(folder.path(), &["python3", "./mine.py", "--fast"]);
        assert_eq!(beside, ["lib/weights.py", "mine.py", "plan.yaml"]);
        let own = names(folder.path(), &["own/mine"]);
        assert_eq!(own, ["own/mine", "own/tables/a.csv"]);
        assert_eq!(names(folder.path(), &["/usr/bin/true", "x"]), [""; 0]);
        let outside = needed(&folder.path().join("own"), &["../mine.py".to_owned()])
            .unwrap_err()
            .to_string();
        assert!(outside.contains("copy it beside the plan"), "{outside}");
    }

    #[test]
    fn local_nodes_use_plan_folder() {
        let folder = tempfile::tempdir().unwrap();
        let files = Files::new(folder.path().to_owned(), None).unwrap();
        let command = ["python3".to_owned(), "mine.py".to_owned()];
        let started = provide(&files, 0, Path::new("/plan"), &command).unwrap();
        assert_eq!(started, Path::new("/plan"));
    }
}
