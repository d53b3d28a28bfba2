//! Inputs of a plan's programs. Files next to the plan are copied into the run directory, and
//! installed programs are recorded with their digests. Neither may change when a run is resumed.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Component, Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::directory::RunDirectory;
use super::error::DirectoryError;
use super::file_operations::{copy_file, file_error, read_json, write_atomic};
use super::platform::ExecutionPlatform;
use super::program_files::is_program;
use crate::kind_traits::CommandDependencies;
use crate::trials::Plan;
use longhaul_core::formats::{self, WithFormat};
use longhaul_core::remedy;
use longhaul_netns::program;

pub use longhaul_netns::program::Executable;
/// Name of the folder that holds the copied files.
pub(crate) use longhaul_netns::program::INPUTS;

/// Name of the file that stores the digests of the inputs.
pub(super) const RECORD: &str = "programs.json";

/// The digests of the files and installed programs that a run uses.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct InputDigests {
    /// Digests of the copied files, keyed by their path relative to the plan.
    pub files: BTreeMap<String, String>,
    /// Installed programs, keyed by their name in commands. For a program on a remote node, the key
    /// also names the node, as in `etcd on a`.
    pub programs: BTreeMap<String, Executable>,
}

impl InputDigests {
    /// Collects the current inputs of all strategies of a plan.
    pub(super) fn from_plan(
        plan: &Plan,
        platform: &ExecutionPlatform,
    ) -> Result<Self, DirectoryError> {
        let mut all = Self::dependencies(plan);
        // Other machines have their own programs, which are looked up there.
        if plan.testbed.is_remote() || platform.is_job {
            all.programs.clear();
            return Self::find(&plan.folder, all);
        }
        let search_paths: Vec<String> = match &platform.guest {
            Some(guest) => plan
                .options
                .iter()
                .map(|options| options.kernel.over(guest.defaults()).search_path())
                .collect(),
            None => std::env::var("PATH").into_iter().collect(),
        };
        let started = find_all(&search_paths, &all.programs);
        // Other words name programs in a shell line, or after a wrapper such as `timeout`.
        let mut tools = find_all(&search_paths, &all.files);
        tools.retain(|_, path| is_program(path));
        tools.extend(started.clone());
        let mut inputs = Self::hash(&plan.folder, &files(&plan.folder, &all)?, tools)?;
        for (name, tool) in &mut inputs.programs {
            // A word may name a program by chance, so it must not be run to ask for its version.
            if !started.contains_key(name) {
                tool.version = Some(String::new());
            }
        }
        Ok(inputs)
    }

    /// Returns the files that a plan's commands name.
    pub(super) fn named_files(plan: &Plan) -> Result<Vec<PathBuf>, DirectoryError> {
        files(&plan.folder, &Self::dependencies(plan))
    }

    /// Checks that the files that a plan's commands name exist below its folder.
    pub fn check_files(plan: &Plan) -> Result<(), DirectoryError> {
        Self::named_files(plan).map(drop)
    }

    fn dependencies(plan: &Plan) -> CommandDependencies {
        let mut all = CommandDependencies::default();
        for point in &plan.points {
            for strategy in &point.strategies {
                let own = point.scenario.dependencies(strategy);
                all.files.extend(own.files);
                all.needed.extend(own.needed);
                all.programs.extend(own.programs);
            }
        }
        all
    }

    /// Resolves and hashes the mentioned programs, and the mentioned files in `folder`.
    pub fn find(folder: &Path, all: CommandDependencies) -> Result<Self, DirectoryError> {
        let files = files(folder, &all)?;
        let tools: BTreeMap<String, PathBuf> = all
            .programs
            .into_iter()
            .filter_map(|name| Some((name.clone(), program::find(&name)?)))
            .collect();
        Self::hash(folder, &files, tools)
    }

    fn hash(
        folder: &Path,
        files: &[PathBuf],
        tools: BTreeMap<String, PathBuf>,
    ) -> Result<Self, DirectoryError> {
        let sources: Vec<PathBuf> = files.iter().map(|file| folder.join(file)).collect();
        let paths: Vec<PathBuf> = tools.values().cloned().collect();
        let names = files.iter().map(|file| file.display().to_string());
        let tools = tools.into_iter().zip(digests(&paths)?);
        Ok(Self {
            files: names.zip(digests(&sources)?).collect(),
            programs: tools
                .map(|((name, path), digest)| {
                    let version = None;
                    let tool = Executable {
                        path,
                        digest,
                        version,
                    };
                    (name, tool)
                })
                .collect(),
        })
    }

    /// Copies and records the inputs of a new run, if it has any.
    pub(super) fn begin(
        plan: &Plan,
        platform: &ExecutionPlatform,
        directory: &RunDirectory,
    ) -> Result<(), DirectoryError> {
        let inputs = Self::from_plan(plan, platform)?;
        if inputs == Self::default() {
            return Ok(());
        }
        inputs.copy(&plan.folder, directory.path())
    }

    /// Copies the input files into the run directory and writes their digests there.
    pub fn copy(&self, from: &Path, run: &Path) -> Result<(), DirectoryError> {
        copy_all(self.files.keys(), from, run)?;
        self.write_in(run)
    }

    /// Copies the mentioned files without recording digests, which take long for large programs.
    pub fn copy_unrecorded(
        from: &Path,
        all: &CommandDependencies,
        run: &Path,
    ) -> Result<(), DirectoryError> {
        copy_all(files(from, all)?, from, run)
    }

    /// Reads a run's inputs, or returns `None` if its plan has no programs.
    pub fn read(directory: &RunDirectory) -> Result<Option<Self>, DirectoryError> {
        Self::read_in(directory.path())
    }

    pub fn read_in(run: &Path) -> Result<Option<Self>, DirectoryError> {
        let file = run.join(RECORD);
        if file.exists() {
            read_json(&file).map(Some)
        } else {
            Ok(None)
        }
    }

    pub fn write_in(&self, run: &Path) -> Result<(), DirectoryError> {
        let record = WithFormat {
            format: formats::PROGRAMS,
            document: self,
        };
        write_atomic(&run.join(RECORD), record.to_json().as_bytes())
    }
}

fn copy_all(
    files: impl IntoIterator<Item: AsRef<Path>>,
    from: &Path,
    run: &Path,
) -> Result<(), DirectoryError> {
    let folder = run.join(INPUTS);
    for file in files {
        let copy = folder.join(&file);
        let parent = copy.parent().unwrap_or(&folder);
        make_folder(parent, &folder).map_err(file_error("create", parent))?;
        copy_file(&from.join(file), &copy)?;
    }
    Ok(())
}

/// Looks up programs in each search path. A sweep over `PATH` may find several of one name; the
/// later ones have their path as the key.
fn find_all(search_paths: &[String], names: &[String]) -> BTreeMap<String, PathBuf> {
    let names = BTreeSet::from_iter(names);
    let mut searched = BTreeSet::new();
    let mut tools = BTreeMap::new();
    for search_path in search_paths.iter().filter(|path| searched.insert(*path)) {
        for name in &names {
            if let Some(path) = find_in(search_path, name)
                && *tools.entry((*name).clone()).or_insert(path.clone()) != path
            {
                tools.insert(path.display().to_string(), path);
            }
        }
    }
    tools
}

/// Looks up a program in `search_path` instead of the `PATH` of this process.
fn find_in(search_path: &str, name: &str) -> Option<PathBuf> {
    if name.contains('/') {
        return program::find(name);
    }
    std::env::split_paths(search_path)
        .map(|folder| folder.join(name))
        .find(|path| path.is_file())
}

/// Returns the files below `folder` that commands mention.
fn files(folder: &Path, all: &CommandDependencies) -> Result<Vec<PathBuf>, DirectoryError> {
    let mut files = BTreeSet::new();
    for word in &all.files {
        // `--config=a.yaml` names a file, too.
        let value = word.split_once('=').map_or("", |(_, value)| value);
        for name in [word.as_str(), value] {
            files.extend(beside(folder, name)?);
        }
    }
    for name in &all.needed {
        files.insert(needed(folder, name)?);
    }
    Ok(files.into_iter().collect())
}

/// Creates `folder` and makes it and its ancestors up to `top` world-readable, regardless of the
/// umask.
fn make_folder(folder: &Path, top: &Path) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    let between = folder
        .ancestors()
        .take_while(|ancestor| ancestor.starts_with(top));
    for ancestor in between {
        fs::set_permissions(ancestor, Permissions::from_mode(0o755))?;
    }
    Ok(())
}

/// Resolves a command argument to a file in the plan's folder, if it names one. Symbolic links must
/// not lead out of the folder.
fn beside(folder: &Path, word: &str) -> Result<Option<PathBuf>, DirectoryError> {
    let written = Path::new(word);
    if word.is_empty() || written.is_absolute() {
        return Ok(None);
    }
    let folder = if folder.as_os_str().is_empty() {
        Path::new(".")
    } else {
        folder
    };
    let Ok(file) = folder.join(written).canonicalize() else {
        return Ok(None);
    };
    if !file.is_file() {
        return Ok(None);
    }
    let root = folder.canonicalize().map_err(file_error("find", folder))?;
    let goes_up = written
        .components()
        .any(|part| part == Component::ParentDir);
    if goes_up || !file.starts_with(&root) {
        return Err(DirectoryError::OutsidePlan(written.to_path_buf()));
    }
    Ok(Some(
        written
            .components()
            .filter(|part| *part != Component::CurDir)
            .collect(),
    ))
}

/// Resolves a file that must exist in the plan's folder.
fn needed(folder: &Path, name: &str) -> Result<PathBuf, DirectoryError> {
    beside(folder, name)?.ok_or_else(|| DirectoryError::MissingInput(PathBuf::from(name)))
}

/// Returns the SHA-256 digest of each file.
fn digests(files: &[PathBuf]) -> Result<Vec<String>, DirectoryError> {
    let Some(first) = files.first() else {
        return Ok(Vec::new());
    };
    program::digests(files)
        .map_err(|error| remedy::reading(first, error))
        .map_err(file_error("read", first))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn inputs_must_be_inside_plan_folder() {
        let folder = tempfile::tempdir().expect("a folder");
        let plan = folder.path().join("plan");
        fs::create_dir_all(plan.join("sub")).expect("made");
        fs::write(folder.path().join("outside"), "x").expect("written");
        fs::write(plan.join("sub/put.py"), "x").expect("written");
        symlink("sub/put.py", plan.join("inner")).expect("linked");
        symlink("../outside", plan.join("outer")).expect("linked");
        let found = |word: &str| beside(&plan, word).map_err(|error| error.to_string());
        for (word, file) in [
            ("./sub/put.py", Some("sub/put.py")),
            ("inner", Some("inner")),
            ("sub", None),
            ("nothing", None),
            ("/etc/passwd", None),
            ("", None),
        ] {
            assert_eq!(found(word), Ok(file.map(PathBuf::from)), "{word}");
        }
        for word in ["outer", "../outside", "sub/../inner"] {
            let refused = found(word).expect_err(word);
            assert!(refused.ends_with("copy it into that folder"), "{refused}");
        }
        let file = needed(&plan, "./sub/put.py").expect("there");
        assert_eq!(file, Path::new("sub/put.py"));
        let missing = needed(&plan, "blob.bin").expect_err("missing").to_string();
        assert!(missing.starts_with("`files` lists blob.bin, "), "{missing}");
    }
}
