//! Undoes a trial's changes to a pod, where programs cannot have private mounts.
//!
//! The changes are the node names in `/etc/hosts` and files left in shared memory.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::io;
use std::path::Path;

use crate::proxy_exceptions::END_OF_NODES;
use longhaul_core::log::OrLog;
use longhaul_core::storage::remove_all;

/// Marker lines around a trial's entries in `/etc/hosts`.
const MARKS: [&str; 2] = ["# longhaul: nodes of a trial\n", END_OF_NODES];

const HOSTS: &str = "/etc/hosts";

const SHARED_MEMORY: &str = "/dev/shm";

/// A guard that restores the pod's previous state on drop.
pub(super) struct PodRestoreGuard {
    /// The entries of `/dev/shm` before the trial.
    before: BTreeSet<OsString>,
}

impl PodRestoreGuard {
    /// Adds `names` to `/etc/hosts`. The file is written in place, as it is a mount point.
    pub(super) fn with_names(names: &str) -> io::Result<Self> {
        let before = entries(Path::new(SHARED_MEMORY))?;
        let text = fs::read_to_string(HOSTS)?;
        let [begin, end] = MARKS;
        fs::write(
            HOSTS,
            format!("{begin}{names}{end}{}", strip_trial_names(&text)),
        )?;
        Ok(Self { before })
    }
}

impl Drop for PodRestoreGuard {
    fn drop(&mut self) {
        if let Ok(text) = fs::read_to_string(HOSTS) {
            fs::write(HOSTS, strip_trial_names(&text))
                .or_log("cannot restore the pod's hosts file");
        }
        let folder = Path::new(SHARED_MEMORY);
        let now = entries(folder).or_log("cannot list the shared memory");
        for left in now.unwrap_or_default().difference(&self.before) {
            let path = folder.join(left);
            fs::remove_file(&path)
                .or_else(|_| remove_all(&path))
                .or_log("cannot remove shared memory");
        }
    }
}

fn entries(folder: &Path) -> io::Result<BTreeSet<OsString>> {
    match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeSet::new()),
        entries => entries?.map(|entry| Ok(entry?.file_name())).collect(),
    }
}

/// Removes trial entries from a hosts file, including those left behind by a killed process.
fn strip_trial_names(text: &str) -> String {
    let [begin, end] = MARKS;
    let parts = text.split_once(begin).and_then(|(before, rest)| {
        let (_, after) = rest.split_once(end)?;
        Some(format!("{before}{after}"))
    });
    parts.unwrap_or_else(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_file_is_restored() {
        let own = "127.0.0.1 localhost\n";
        let [begin, end] = MARKS;
        let changed = format!("{begin}10.0.0.1 n1\n{end}{own}");
        assert_eq!(strip_trial_names(&changed), own);
        assert_eq!(strip_trial_names(own), own);
    }
}
