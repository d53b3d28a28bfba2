//! The folders of a node's programs, on the machine and as the programs see them.
//!
//! ```text
//! at/scratch  at/files  at/tmp  at/results  at/inputs
//! ```

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use super::BindMount;

/// Folders that are writable by any user.
const WORLD_WRITABLE: [&str; 3] = ["scratch", "files", "tmp"];

/// Name of the directory with copies of the files in the plan's directory.
pub const INPUTS: &str = "inputs";

/// Name of the directory in which programs write their result files.
pub const RESULTS: &str = "results";

/// Name of the directory with the programs' log files.
pub const LOGS: &str = "logs";

/// Name of the hosts file that lists all nodes.
const HOSTS: &str = "hosts";

#[derive(Debug, Clone, Default)]
pub struct ProgramFolders {
    pub own: PathBuf,
    /// The path at which programs see the node's directory, [`own`](Self::own). The two are equal
    /// if programs have no mount namespace.
    pub at: PathBuf,
    pub results: PathBuf,
    pub inputs: PathBuf,
    pub logs: PathBuf,
    /// File that programs see as `/etc/hosts`.
    pub hosts: PathBuf,
}

impl ProgramFolders {
    /// Returns the directory layout of a node whose files are in `folder`, which programs see at
    /// `at`.
    pub fn of_node(folder: &Path, at: &Path) -> Self {
        Self {
            own: folder.to_path_buf(),
            at: at.to_path_buf(),
            results: folder.join(RESULTS),
            inputs: folder.join(INPUTS),
            logs: folder.join(LOGS),
            hosts: folder.join(HOSTS),
        }
    }

    /// Creates the folders, with a symlink in `files` for each input. Programs start in `files` and
    /// may write there without changing the inputs.
    pub fn make(&self) -> io::Result<()> {
        let mounts = [INPUTS, RESULTS].map(|mount| self.own.join(mount));
        for folder in mounts.iter().chain([&self.inputs, &self.logs]) {
            fs::create_dir_all(folder)?;
        }
        // Ignore the umask, as programs may run as other users.
        fs::set_permissions(&self.own, Permissions::from_mode(0o755))?;
        let open = WORLD_WRITABLE.map(|open| self.own.join(open));
        for open in open.iter().chain([&self.results]) {
            fs::create_dir_all(open)?;
            fs::set_permissions(open, Permissions::from_mode(0o777))?;
        }
        let seen = self.at.join(INPUTS);
        link_all(&self.inputs, &seen, &self.own.join("files"))
    }

    /// Returns the bind mounts that programs need.
    pub fn binds(&self) -> Vec<BindMount> {
        if self.own == self.at {
            return Vec::new();
        }
        vec![
            bind(&self.hosts, "/etc/hosts".into(), true),
            bind(&self.own, self.at.clone(), false),
            bind(&self.results, self.at.join(RESULTS), false),
            bind(&self.inputs, self.at.join(INPUTS), true),
        ]
    }
}

fn bind(from: &Path, to: PathBuf, read_only: bool) -> BindMount {
    BindMount {
        from: from.to_path_buf(),
        to,
        read_only,
    }
}

/// Mirrors the tree `from` in `to`, replacing each file by a symlink to its path below `seen`.
fn link_all(from: &Path, seen: &Path, to: &Path) -> io::Result<()> {
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let seen = seen.join(entry.file_name());
        let to = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            fs::create_dir(&to)?;
            fs::set_permissions(&to, Permissions::from_mode(0o777))?;
            link_all(&entry.path(), &seen, &to)?;
        } else {
            symlink(seen, to)?;
        }
    }
    Ok(())
}
