//! [`PlanFileCopies`]: copies of the files that a plan names, which make a run directory
//! self-contained.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Component, Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::directory::RunDirectory;
use super::error::DirectoryError;
use super::file_operations::{copy_file, file_error, read_json, write_atomic, write_like};
use super::program_files::needed;
use super::program_inputs::{INPUTS, InputDigests};
use crate::plan::PlanOverride;
use crate::trials::Plan;
use longhaul_core::formats::{self, WithFormat};
use longhaul_core::limited_reader::LimitedReader;
use longhaul_core::remedy;
use longhaul_core::text_decoding::TextReader;
use longhaul_formats::read_bytes;

/// Name of the file that lists the copies.
pub(super) const LIST: &str = "inputs.json";

/// Maps file names in the plan to their copies below `inputs/`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlanFileCopies {
    files: BTreeMap<PathBuf, PathBuf>,
}

impl PlanFileCopies {
    /// Copies the files that the plan names into a new run directory, and writes the list of
    /// copies.
    pub(super) fn keep(plan: &Plan, directory: &RunDirectory) -> Result<(), DirectoryError> {
        let folder = directory.path().join(INPUTS);
        let mut sources = Self::default();
        // Program files come first, since they must keep their names. Other files can be renamed.
        for file in programs(plan) {
            copy_file(&plan.folder.join(&file), &folder.join(&file))?;
        }
        for file in Self::program_files(plan)? {
            sources.files.insert(file.clone(), file);
        }
        // The plan of a repeat was read from the copies of its original.
        let earlier = match Self::origin(plan) {
            Some(run) => Self::beside(run)?.unwrap_or_default(),
            None => Self::default(),
        };
        for (name, bytes) in &plan.files {
            let copy = free_path(&folder, name, bytes);
            let path = folder.join(&copy);
            match fs::metadata(plan.folder.join(earlier.files.get(name).unwrap_or(name))) {
                Ok(original) if original.is_file() => {
                    write_like(&original, &path, bytes.as_slice())
                        .map_err(remedy::writing)
                        .map_err(file_error("write", &path))?;
                }
                _ => write_atomic(&path, bytes)?,
            }
            sources.files.insert(name.clone(), copy);
        }
        sources.write(directory.path())
    }

    fn write(&self, run: &Path) -> Result<(), DirectoryError> {
        let list = WithFormat {
            format: formats::EXPERIMENT_INPUTS,
            document: self,
        };
        write_atomic(&run.join(LIST), list.to_json().as_bytes())
    }

    /// Returns the files that a run copies for the plan's commands and policies.
    pub fn program_files(plan: &Plan) -> Result<BTreeSet<PathBuf>, DirectoryError> {
        let mut files = programs(plan);
        files.extend(InputDigests::named_files(plan)?);
        Ok(files)
    }

    /// Returns the run from which `plan` was loaded, if any.
    pub fn origin(plan: &Plan) -> Option<&Path> {
        let run = plan
            .folder
            .parent()
            .filter(|_| plan.folder.ends_with(INPUTS))?;
        let run = if run.as_os_str().is_empty() {
            Path::new(".")
        } else {
            run
        };
        (run.join(LIST).exists() && run.join("plan.json").exists()).then_some(run)
    }

    /// Returns the name of each copied file in the plan, with the path of its copy in `run`.
    pub(super) fn copies(&self, run: &Path) -> impl Iterator<Item = (&Path, PathBuf)> {
        let folder = Self::folder(run);
        self.files
            .iter()
            .map(move |(name, copy)| (name.as_path(), folder.join(copy)))
    }

    /// Reads the list of copies in `folder`. Returns `None` if the folder is not a run directory
    /// with such a list.
    pub fn beside(folder: &Path) -> Result<Option<Self>, DirectoryError> {
        let file = folder.join(LIST);
        if !file.exists() {
            return Ok(None);
        }
        // Users may have an unrelated file of this name.
        let Ok(list) = read_json::<Value>(&file) else {
            return Ok(None);
        };
        if list["format"] != formats::EXPERIMENT_INPUTS {
            return Ok(None);
        }
        read_json(&file).map(Some)
    }

    /// Returns a file of the plan that differs from the run's copy of it.
    pub(super) fn first_changed<'a>(
        plan: &'a Plan,
        run: &Path,
    ) -> Result<Option<&'a Path>, DirectoryError> {
        let Some(kept) = Self::beside(run)? else {
            return Ok(None);
        };
        let changed = plan.files.iter().find(|(name, bytes)| {
            kept.files.get(*name).is_some_and(|copy| {
                !read_bytes(&run.join(INPUTS).join(copy)).is_ok_and(|old| old == **bytes)
            })
        });
        Ok(changed.map(|(name, _)| name.as_path()))
    }

    /// Updates the copies of policies' files, whose provenance the caller has checked.
    pub(super) fn renew_programs(plan: &Plan, run: &Path) -> Result<(), DirectoryError> {
        let Some(mut sources) = Self::beside(run)? else {
            return Ok(());
        };
        for file in programs(plan) {
            let source = plan.folder.join(&file);
            let copy = Self::folder(run).join(&file);
            let is_taken = !sources.files.contains_key(&file) && copy.exists();
            if !is_taken && fs::read(&copy).ok() != fs::read(&source).ok() {
                copy_file(&source, &copy)?;
                sources.files.insert(file.clone(), file);
                sources.write(run)?;
            }
        }
        Ok(())
    }

    /// Loads the plan of the run directory `run` with the copies of its files. `text` replaces the
    /// content of `plan.yaml`.
    pub(crate) fn load_plan(
        run: &Path,
        text: Option<&str>,
        settings: &[(String, String)],
    ) -> anyhow::Result<Plan> {
        let overrides: Vec<_> = settings.iter().map(PlanOverride::from_words).collect();
        let sources = Self::beside(run)?.unwrap_or_default();
        let path = run.join("plan.yaml");
        let plan = Plan::load_with(&path, &overrides, |file: &Path| match text {
            _ if file != path => read_bytes(&sources.find(run, file)),
            Some(text) => Ok(text.as_bytes().to_vec()),
            None => read_bytes(file),
        })?;
        Ok(Plan {
            folder: Self::folder(run),
            ..plan
        })
    }

    /// Maps a file that the plan names to its copy in the run directory `folder`. Returns the
    /// original path if there is no copy.
    pub fn find(&self, folder: &Path, file: &Path) -> PathBuf {
        let name = file.strip_prefix(folder).unwrap_or(file);
        match self.files.get(name) {
            Some(copy) => Self::folder(folder).join(copy),
            None => file.to_path_buf(),
        }
    }

    /// Returns the folder that holds the copies. It is the working directory of external programs
    /// when the plan is loaded from the run directory.
    pub fn folder(run: &Path) -> PathBuf {
        run.join(INPUTS)
    }
}

impl RunDirectory {
    /// Reads the copy of the plan, which is decoded as its original is.
    pub fn plan_text(&self) -> Result<String, DirectoryError> {
        let file = self.path().join("plan.yaml");
        LimitedReader::open(&file)
            .and_then(|file| io::read_to_string(TextReader::new(file)))
            .map_err(file_error("read", &file))
    }
}

/// Returns the files of external policy programs. Files outside the plan's folder are not copied.
fn programs(plan: &Plan) -> BTreeSet<PathBuf> {
    commands(plan)
        .into_iter()
        .filter_map(|command| needed(&plan.folder, command).ok())
        .flatten()
        .collect()
}

/// Returns the distinct commands of external policy programs.
fn commands(plan: &Plan) -> BTreeSet<&[String]> {
    plan.points
        .iter()
        .flat_map(|point| &point.strategies)
        .filter_map(|strategy| strategy.program.as_deref())
        .collect()
}

/// Returns a relative path for the copy of `name` that is either unused or holds the same content.
/// It drops `..` components and adds a number if necessary.
fn free_path(folder: &Path, name: &Path, bytes: &[u8]) -> PathBuf {
    let down = name.components().filter_map(|part| match part {
        Component::Normal(part) => Some(part),
        _ => None,
    });
    let own: PathBuf = if name.is_absolute() {
        name.file_name().into_iter().collect()
    } else {
        down.collect()
    };
    let stem = own.file_stem().unwrap_or_default().to_string_lossy();
    let extension = own.extension().map_or_else(String::new, |extension| {
        format!(".{}", extension.to_string_lossy())
    });
    let mut path = own.clone();
    let mut number = 1u32;
    while fs::read(folder.join(&path)).is_ok_and(|existing| existing != bytes) {
        number += 1;
        path = own.with_file_name(format!("{stem}-{number}{extension}"));
    }
    path
}

#[cfg(test)]
mod tests {
    use super::*;

    fn free_path_in(folder: &Path, name: &str, bytes: &[u8]) -> PathBuf {
        free_path(folder, Path::new(name), bytes)
    }

    #[test]
    fn name_collisions_get_numbered_copies() {
        let folder = tempfile::tempdir().expect("a folder");
        fs::create_dir(folder.path().join("sub")).expect("made");
        fs::write(folder.path().join("sub/net.csv"), "one").expect("written");
        assert_eq!(
            free_path_in(folder.path(), "../../sub/net.csv", b"two"),
            Path::new("sub/net-2.csv")
        );
        assert_eq!(
            free_path_in(folder.path(), "./sub/net.csv", b"one"),
            Path::new("sub/net.csv")
        );
        assert_eq!(
            free_path_in(folder.path(), "/home/me/net.csv", b"two"),
            Path::new("net.csv")
        );
    }
}
