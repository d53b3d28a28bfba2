//! Tells whether the servers keep their data where a power loss reaches it.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::environment::TrialEnvironment;
use longhaul_core::processes;
use longhaul_core::topology::NodeIndex;
use longhaul_uml::guest_init::CHANGES;

/// The length and time of the last change of each file.
pub(super) type FileStates = BTreeMap<PathBuf, (u64, Option<SystemTime>)>;

/// Lists the regular files below `top`, except for Python's caches.
pub(super) fn list(top: &Path) -> FileStates {
    let mut files = FileStates::new();
    let mut folders = vec![top.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            match entry.metadata() {
                Ok(found) if found.is_file() => {
                    files.insert(entry.path(), (found.len(), found.modified().ok()));
                }
                Ok(found) if found.is_dir() && entry.file_name() != "__pycache__" => {
                    folders.push(entry.path());
                }
                _ => {}
            }
        }
    }
    files
}

/// Lists the files that the guest has written on top of the host's, such as those in `/var`.
pub(super) fn system_files() -> FileStates {
    let mut files = list(Path::new(CHANGES));
    // Every Java process keeps its counters in such a folder.
    files.retain(|file, (length, _)| {
        *length > 0 && !file.to_string_lossy().contains("/hsperfdata_")
    });
    files
}

/// Returns the files that are new or have changed.
pub(super) fn changed(now: FileStates, before: &FileStates) -> impl Iterator<Item = PathBuf> {
    now.into_iter()
        .filter(move |(file, state)| before.get(file) != Some(state))
        .map(|(file, _)| file)
}

/// Returns the name of a file outside `{scratch}` that was written in a node's other folders, that
/// any program has open for writing, or that differs from the earlier [`system_files`].
pub(super) fn file_elsewhere(
    environment: &TrialEnvironment,
    node: NodeIndex,
    earlier: &FileStates,
) -> Option<String> {
    let own = ["files", "tmp"]
        .into_iter()
        .flat_map(|name| list(&environment.scratch(node).with_file_name(name)));
    let written = own
        .filter(|(_, (length, _))| *length > 0)
        .map(|(file, _)| file);
    let open = open_files().filter(|file| !file.starts_with(environment.seen_folder(node)));
    written
        .chain(open)
        .chain(changed(system_files(), earlier))
        .find_map(|file| Some(file.file_name()?.display().to_string()))
}

/// Lists the files that other programs than longhaul may write to. The guest runs only this trial.
fn open_files() -> impl Iterator<Item = PathBuf> {
    let own = fs::read_link("/proc/self/exe").ok();
    processes::all()
        .filter(move |pid| fs::read_link(format!("/proc/{pid}/exe")).ok() != own)
        .flat_map(|pid| {
            fs::read_dir(format!("/proc/{pid}/fd"))
                .into_iter()
                .flatten()
                .flatten()
        })
        .filter(|link| {
            link.metadata()
                .is_ok_and(|link| link.permissions().mode() & 0o200 != 0)
        })
        .filter(|link| fs::metadata(link.path()).is_ok_and(|file| file.is_file() && file.len() > 0))
        .filter_map(|link| fs::read_link(link.path()).ok())
        .filter(|file| !file.starts_with("/dev") && !file.to_string_lossy().ends_with(" (deleted)"))
}
