//! Tells a lab's folder from other folders. Users may keep their own beside those of labs.

use std::fs;
use std::io;
use std::os::unix::fs::FileTypeExt;
use std::path::Path;

use serde_json::Value;

use longhaul_core::storage::{self, remove_all};

pub(super) const MARKER: &str = "lab.json";
const LOCK: &str = "lock";

/// The beginning of the format in every version's [`MARKER`].
const FORMAT_PREFIX: &str = "longhaul/lab/";
const MAX_MARKER_BYTES: u64 = 64 << 10;

/// The files of a lab of the first release, which wrote no [`MARKER`].
const FIRST_FILES: [&str; 4] = ["control", "hosts", LOCK, "log"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FolderKind {
    Lab,
    /// The folder is missing or holds no data, as when a lab is killed as it starts or ends.
    Blank,
    Foreign,
}

impl FolderKind {
    pub(super) fn read(folder: &Path) -> Self {
        if folder.is_symlink() {
            return Self::Foreign;
        }
        if has_marker(folder) {
            return Self::Lab;
        }
        match Self::read_unmarked(folder) {
            Ok(kind) => kind,
            Err(_) if !folder.exists() => Self::Blank,
            Err(_) => Self::Foreign,
        }
    }

    fn read_unmarked(folder: &Path) -> io::Result<Self> {
        let mut is_blank = true;
        let mut has_socket = false;
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let name = entry.file_name();
            let metadata = entry.metadata()?;
            if name == LOCK || name == MARKER {
                if !metadata.is_file() || metadata.len() > 0 {
                    return Ok(Self::Foreign);
                }
                continue;
            }
            if metadata.is_dir() || !FIRST_FILES.iter().any(|file| name == *file) {
                return Ok(Self::Foreign);
            }
            is_blank = false;
            has_socket |= name == "control" && metadata.file_type().is_socket();
        }
        Ok(if is_blank {
            Self::Blank
        } else if has_socket && has_lab_hosts(folder) {
            Self::Lab
        } else {
            Self::Foreign
        })
    }
}

fn has_marker(folder: &Path) -> bool {
    let path = folder.join(MARKER);
    fs::metadata(&path).is_ok_and(|found| found.is_file() && found.len() <= MAX_MARKER_BYTES)
        && fs::read(path)
            .ok()
            .and_then(|bytes| longhaul_core::json::from_slice::<Value>(&bytes).ok())
            .is_some_and(|marker| {
                marker["format"]
                    .as_str()
                    .is_some_and(|format| format.starts_with(FORMAT_PREFIX))
            })
}

/// Returns `true` if the folder's hosts file lists the first node of a lab.
fn has_lab_hosts(folder: &Path) -> bool {
    let path = folder.join("hosts");
    path.is_file()
        && fs::read_to_string(path)
            .is_ok_and(|text| text.split_whitespace().any(|word| word == "10.77.0.1"))
}

/// Removes a lab's folder. The marker and the lock go last, so that the next command can finish an
/// interrupted removal.
pub(super) fn remove(folder: &Path) -> io::Result<()> {
    // A command that is still running may add a file meanwhile.
    while remove_contents(folder)? {}
    storage::discard_file(folder.join(MARKER));
    storage::discard_file(folder.join(LOCK));
    fs::remove_dir(folder)
}

/// Removes all but the marker and the lock. Returns `true` if there was anything.
pub(super) fn remove_contents(folder: &Path) -> io::Result<bool> {
    let mut has_removed = false;
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_name() == MARKER || entry.file_name() == LOCK {
            continue;
        }
        let removal = if entry.file_type()?.is_dir() {
            remove_all(&entry.path())
        } else {
            fs::remove_file(entry.path())
        };
        match removal {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => has_removed = true,
        }
    }
    Ok(has_removed)
}
