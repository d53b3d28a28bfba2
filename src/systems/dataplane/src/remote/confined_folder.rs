//! File access confined to a folder. Neither relative names nor symbolic links can escape it.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Component, Path, PathBuf};

use longhaul_core::storage;
use serde::{Deserialize, Serialize};

/// The owner's execute permission bit.
const EXECUTABLE: u32 = 0o100;

/// A file's path relative to the folder, and its executable flag.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileEntry {
    pub name: String,
    pub executable: bool,
}

/// A file that is created atomically: it appears under its name only when finished.
pub struct AtomicFile {
    pub file: File,
    temporary: PathBuf,
    path: PathBuf,
}

impl AtomicFile {
    /// Starts writing a file, creating its parent folders as needed.
    pub fn create(folder: &Path, name: &str, executable: bool) -> io::Result<Self> {
        let path = checked(folder, name)?;
        let parent = path.parent().unwrap_or(folder);
        make_folders(folder, parent)?;
        if path.is_dir() {
            return Err(refused(name, "is a folder"));
        }
        let temporary = path.with_file_name(format!(".{}.new", file_name(&path)));
        storage::discard_file(&temporary);
        let file = File::create_new(&temporary)?;
        let mode = if executable { 0o755 } else { 0o644 };
        // Ignore the umask, since programs may run as other users.
        file.set_permissions(Permissions::from_mode(mode))?;
        Ok(Self {
            file,
            temporary,
            path,
        })
    }

    /// Renames the file to its final name.
    pub fn finish(self) -> io::Result<()> {
        fs::rename(&self.temporary, &self.path)
    }
}

impl Drop for AtomicFile {
    fn drop(&mut self) {
        // The temporary file no longer exists after `finish`.
        storage::discard_file(&self.temporary);
    }
}

/// Opens a regular file below `folder`. Also returns whether it is executable.
pub fn open(folder: &Path, name: &str) -> io::Result<(File, bool)> {
    let path = checked(folder, name)?.canonicalize()?;
    if !path.starts_with(folder.canonicalize()?) {
        return Err(refused(name, "points outside the trial's folder"));
    }
    // Opening a FIFO would block until its other end is opened.
    if !path.is_file() {
        return Err(refused(name, "is not a regular file"));
    }
    let file = File::open(path)?;
    let executable = file.metadata()?.mode() & EXECUTABLE != 0;
    Ok((file, executable))
}

/// Lists the regular files below `folder/name` recursively, with paths relative to `folder`.
///
/// Links to files inside `folder` are included. A missing folder gives an empty list.
pub fn list(folder: &Path, name: &str) -> io::Result<Vec<FileEntry>> {
    let mut found = Vec::new();
    let mut names = vec![name.to_owned()];
    while let Some(name) = names.pop() {
        let path = checked(folder, &name)?;
        let entries = match fs::read_dir(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            entries => entries?,
        };
        for entry in entries {
            let entry = entry?;
            let Ok(own) = entry.file_name().into_string() else {
                continue;
            };
            let name = format!("{name}/{own}");
            if entry.file_type()?.is_dir() {
                names.push(name);
            } else if let Ok((_, executable)) = open(folder, &name) {
                found.push(FileEntry { name, executable });
            }
        }
    }
    found.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(found)
}

/// Joins `name` to `folder`, rejecting absolute paths, `..` and a leading `.`.
fn checked(folder: &Path, name: &str) -> io::Result<PathBuf> {
    let mut parts = Path::new(name).components();
    let is_down = !name.is_empty() && parts.all(|part| matches!(part, Component::Normal(_)));
    if is_down && !name.contains('\0') {
        Ok(folder.join(name))
    } else {
        Err(refused(
            name,
            "is not a valid file name in the trial's folder",
        ))
    }
}

/// Creates the folders from `top` down to `folder` without following links.
fn make_folders(top: &Path, folder: &Path) -> io::Result<()> {
    let below = folder.strip_prefix(top).unwrap_or(Path::new(""));
    let mut path = top.to_path_buf();
    for part in below {
        path.push(part);
        match fs::symlink_metadata(&path) {
            Ok(found) if found.is_dir() => {}
            Ok(_) => return Err(refused(&path.display().to_string(), "is not a folder")),
            Err(_) => {
                fs::create_dir(&path)?;
                fs::set_permissions(&path, Permissions::from_mode(0o755))?;
            }
        }
    }
    Ok(())
}

fn file_name(path: &Path) -> String {
    let name = path.file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}

fn refused(name: &str, why: &str) -> io::Error {
    io::Error::other(format!("`{name}` {why}"))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::io::{Read, Write};
    use std::os::unix::fs::symlink;

    use super::*;

    /// Writes a file, which is executable if its name contains `run`.
    fn write(folder: &Path, name: &str, text: &str) -> io::Result<()> {
        let mut new = AtomicFile::create(folder, name, name.contains("run"))?;
        new.file.write_all(text.as_bytes())?;
        new.finish()
    }

    fn names(folder: &Path, name: &str) -> Vec<String> {
        list(folder, name)
            .unwrap()
            .into_iter()
            .map(|file| file.name)
            .collect()
    }

    #[test]
    fn writes_atomically_with_executable_bit() {
        let top = tempfile::tempdir().unwrap();
        write(top.path(), "in/sub/run.sh", "one").unwrap();
        write(top.path(), "in/sub/run.sh", "two").unwrap();
        write(top.path(), "in/a", "").unwrap();
        drop(AtomicFile::create(top.path(), "in/half", false).unwrap());
        let (mut file, executable) = open(top.path(), "in/sub/run.sh").unwrap();
        let mut text = String::new();
        file.read_to_string(&mut text).unwrap();
        assert_eq!((text.as_str(), executable), ("two", true));
        assert!(!open(top.path(), "in/a").unwrap().1);
        assert_eq!(names(top.path(), "in"), ["in/a", "in/sub/run.sh"]);
        assert_eq!(names(top.path(), "none"), [""; 0]);
    }

    #[test]
    fn paths_cannot_escape_folder() {
        let top = tempfile::tempdir().unwrap();
        let outside = tempfile::tempdir().unwrap();
        fs::write(outside.path().join("secret"), "x").unwrap();
        symlink(outside.path(), top.path().join("out")).unwrap();
        symlink(outside.path().join("secret"), top.path().join("link")).unwrap();
        let absolute = outside.path().join("secret").display().to_string();
        for name in [
            "",
            "..",
            "../x",
            "a/../../x",
            "./x",
            "/etc/x",
            &absolute,
            "out/secret",
        ] {
            assert!(write(top.path(), name, "y").is_err(), "{name}");
            assert!(open(top.path(), name).is_err(), "{name}");
        }
        assert!(open(top.path(), "link").is_err());
        // A link is replaced, not followed.
        write(top.path(), "link", "y").unwrap();
        let secret = fs::read_to_string(outside.path().join("secret")).unwrap();
        assert_eq!(secret, "x");
    }

    #[test]
    fn listing_includes_internal_symlinks_without_looping() {
        let top = tempfile::tempdir().unwrap();
        write(top.path(), "results/1.csv", "x").unwrap();
        symlink("1.csv", top.path().join("results/latest.csv")).unwrap();
        symlink(".", top.path().join("results/loop")).unwrap();
        symlink("/etc/hostname", top.path().join("results/host")).unwrap();
        let expected = ["results/1.csv", "results/latest.csv"];
        assert_eq!(names(top.path(), "results"), expected);
    }
}
