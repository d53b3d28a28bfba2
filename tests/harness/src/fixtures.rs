//! Unpacks the files that earlier releases wrote or read, from `tests/compat/fixtures/`.

use std::fs::{self, Permissions};
use std::hash::{DefaultHasher, Hasher};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::programs;

const ARCHIVES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../compat/fixtures");

/// Returns the folder with the files of a release, such as `0.3.0`. All tests and users share it,
/// so copy a file before you change it.
pub fn folder(release: &str) -> PathBuf {
    let archive = Path::new(ARCHIVES).join(format!("{release}.tar.gz"));
    unpack(&archive, &std::env::temp_dir())
}

/// Returns the content of one file of a release.
pub fn text(release: &str, name: &str) -> String {
    fs::read_to_string(folder(release).join(name))
        .unwrap_or_else(|error| panic!("{name} of {release}: {error}"))
}

/// Unpacks an archive into a new folder in `parent`, unless that folder exists. Its name has the
/// archive's hash, so a changed archive gets another folder.
fn unpack(archive: &Path, parent: &Path) -> PathBuf {
    let bytes = fs::read(archive).unwrap_or_else(|error| panic!("{}: {error}", archive.display()));
    let mut hasher = DefaultHasher::new();
    hasher.write(&bytes);
    let folder = parent.join(format!("longhaul-fixtures-{:016x}", hasher.finish()));
    if folder.exists() {
        return folder;
    }

    let staging = tempfile::tempdir_in(parent).expect("a temporary folder");
    let mut tar = programs::command("tar");
    tar.args(["--extract", "--touch", "--no-same-owner"]);
    tar.args(["--same-permissions", "--file"]).arg(archive);
    let output = tar.arg("--directory").arg(staging.path()).output();
    let output = output.expect("tar starts");
    assert!(output.status.success(), "{output:?}");
    fs::set_permissions(&staging, Permissions::from_mode(0o755)).expect("an own folder");

    // The rename is atomic, and fails if another test was faster.
    let renamed = fs::rename(&staging, &folder);
    assert!(folder.exists(), "{}: {renamed:?}", folder.display());
    folder
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    fn copy_archive(release: &str, to: &Path) {
        fs::copy(format!("{ARCHIVES}/{release}.tar.gz"), to).expect("an archive");
    }

    #[test]
    fn parallel_tests_get_one_complete_folder_that_all_users_can_read() {
        let parent = tempfile::tempdir().expect("a folder");
        let archive = Path::new(ARCHIVES).join("0.3.0.tar.gz");
        thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    let folder = unpack(&archive, parent.path());
                    for (name, mode) in [
                        ("", 0o755),
                        ("traffic/kubectl", 0o755),
                        ("virtual/run.json", 0o644),
                    ] {
                        let file = fs::metadata(folder.join(name)).expect(name);
                        assert_eq!(file.permissions().mode() & 0o777, mode, "{name}");
                    }
                });
            }
        });
        assert_eq!(fs::read_dir(&parent).expect("a folder").count(), 1);
    }

    #[test]
    fn changed_archive_is_unpacked_again() {
        let parent = tempfile::tempdir().expect("a folder");
        let archive = parent.path().join("release.tar.gz");
        copy_archive("0.1.0", &archive);
        assert!(!unpack(&archive, parent.path()).join("manager").exists());

        copy_archive("0.2.0", &archive);
        assert!(unpack(&archive, parent.path()).join("manager").exists());
    }
}
