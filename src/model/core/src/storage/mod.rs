//! Atomic file writes: a file appears complete or not at all, and a failed write keeps the old
//! contents.

mod directory_removal;
pub mod output_directory;
pub mod overwrite_policy;
pub mod run_memory;
pub mod scratch_folder;

use std::fs::{File, Metadata, OpenOptions, Permissions};
use std::io::{self, BufWriter, Read, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use nix::unistd::{AccessFlags, access};

use crate::log::OrLog;
use crate::remedy;
use crate::sanitize::shown_path;

pub use directory_removal::remove_all;
pub use directory_removal::{discard_all, discard_file};

/// The path that denotes standard output.
pub const STDOUT: &str = "-";

/// Prefix and suffix of temporary file names.
const PARTIAL: (&str, &str) = (".longhaul-", ".part");

/// Maximum length of a symlink chain, as in Linux.
const MAX_SYMLINKS: usize = 40;

/// An error writing a file.
#[derive(Debug, thiserror::Error)]
#[error("cannot write {}", shown_path(.path))]
pub struct WriteError {
    /// The path as given by the caller.
    pub path: PathBuf,
    #[source]
    pub error: io::Error,
}

impl WriteError {
    fn new(path: &Path, error: io::Error) -> Self {
        let error = if remedy::is_kernel_file(path) {
            error
        } else {
            remedy::writing(error)
        };
        Self {
            path: path.to_path_buf(),
            error,
        }
    }
}

/// Writes a file. `-` is standard output.
pub fn write(path: &Path, bytes: impl AsRef<[u8]>) -> Result<(), WriteError> {
    write_with(path, |file| file.write_all(bytes.as_ref()))
}

/// Writes a file whose contents are produced by the callback `content`. The callback is called a
/// second time if the file must be overwritten in place.
pub fn write_with(
    path: &Path,
    content: impl Fn(&mut dyn Write) -> io::Result<()>,
) -> Result<(), WriteError> {
    tracing::debug!("writing {}", path.display());
    let written = match destination(path) {
        Ok(WriteTarget::Stdout) => content(&mut io::stdout()).and_then(|()| io::stdout().flush()),
        Ok(WriteTarget::Stderr) => content(&mut io::stderr()),
        Ok(WriteTarget::Stream) => stream(path, &content),
        Ok(WriteTarget::File { target, existing }) => replace(&target, existing.as_ref(), &content),
        Err(error) => Err(error),
    };
    written.map_err(|error| WriteError::new(path, error))
}

/// Appends to a file, creating it if needed. If the write fails, the file is truncated to its
/// previous length.
pub fn append(path: &Path, bytes: &[u8]) -> Result<(), WriteError> {
    let written = OpenOptions::new()
        .append(true)
        .create(true)
        .open(path)
        .and_then(|mut file| {
            let length = file.metadata()?.len();
            file.write_all(bytes).inspect_err(|_| {
                // This fails for pipes, which cannot be truncated.
                file.set_len(length).or_log("cannot remove a partial line");
            })
        });
    written.map_err(|error| WriteError::new(path, error))
}

/// Checks that `path` is writable, so that long-running commands can fail early. Does not open the
/// file, because a pipe's reader would see end of file.
pub fn check(path: &Path) -> Result<(), WriteError> {
    let WriteTarget::File { target, existing } =
        destination(path).map_err(|error| WriteError::new(path, error))?
    else {
        return Ok(());
    };
    let (checked, needed) = match existing {
        Some(_) => (target.as_path(), AccessFlags::W_OK),
        None => (folder_of(&target), AccessFlags::W_OK | AccessFlags::X_OK),
    };
    access(checked, needed).map_err(|error| {
        let error = remedy::writing(error.into());
        WriteError::new(
            path,
            io::Error::new(
                error.kind(),
                format!("cannot write to {}: {error}", shown_path(checked)),
            ),
        )
    })
}

/// Returns `true` if output of type `kind` may overwrite `path`. Pipes, devices and new files
/// can always be written.
pub fn may_replace(
    path: &Path,
    kind: overwrite_policy::OutputKind,
    force: bool,
) -> Result<bool, WriteError> {
    let WriteTarget::File { target, existing } =
        destination(path).map_err(|error| WriteError::new(path, error))?
    else {
        return Ok(true);
    };
    sweep(folder_of(&target));
    if force || existing.is_none_or(|existing| existing.len() == 0) {
        return Ok(true);
    }
    let mut bytes = Vec::new();
    File::open(&target)
        .and_then(|file| file.take(kind.sniff_len()).read_to_end(&mut bytes))
        .map_err(|error| WriteError::new(path, error))?;
    Ok(overwrite_policy::may_replace(&bytes, kind, force))
}

/// Returns `true` if `path` refers to standard output under any name.
pub fn is_output(path: &Path) -> bool {
    matches!(destination(path), Ok(WriteTarget::Stdout))
}

/// Destination of a file's bytes.
enum WriteTarget {
    /// Standard output, whichever path refers to it.
    Stdout,
    Stderr,
    /// A pipe, terminal or other device, which is written directly.
    Stream,
    /// A regular file, with symlinks resolved.
    File {
        target: PathBuf,
        existing: Option<Metadata>,
    },
}

fn destination(path: &Path) -> io::Result<WriteTarget> {
    if path == Path::new(STDOUT) {
        return Ok(WriteTarget::Stdout);
    }
    let existing = match std::fs::metadata(path) {
        Ok(existing) if existing.is_dir() => {
            return Err(io::Error::new(
                io::ErrorKind::IsADirectory,
                "it is a folder; specify a file",
            ));
        }
        Ok(existing) => Some(existing),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => return Err(error),
    };
    if let Some(file) = &existing {
        // With `/dev/stdout` redirected to a file, later output must follow in the same file.
        if is_same_file(io::stdout(), file) {
            return Ok(WriteTarget::Stdout);
        }
        if is_same_file(io::stderr(), file) {
            return Ok(WriteTarget::Stderr);
        }
        if !file.is_file() {
            return Ok(WriteTarget::Stream);
        }
    }
    let target = resolve_symlinks(path)?;
    let folder = folder_of(&target);
    if folder == Path::new("/dev") || folder.starts_with("/proc") || folder.starts_with("/sys") {
        return Ok(WriteTarget::Stream);
    }
    Ok(WriteTarget::File { target, existing })
}

fn is_same_file(stream: impl std::os::fd::AsFd, file: &Metadata) -> bool {
    stream
        .as_fd()
        .try_clone_to_owned()
        .and_then(|fd| File::from(fd).metadata())
        .is_ok_and(|open| (open.dev(), open.ino()) == (file.dev(), file.ino()))
}

/// Follows a chain of symlinks to its target, which need not exist.
fn resolve_symlinks(path: &Path) -> io::Result<PathBuf> {
    let mut path = path.to_path_buf();
    for _ in 0..MAX_SYMLINKS {
        match std::fs::read_link(&path) {
            // If the target is absolute, `join` discards the directory.
            Ok(next) => path = folder_of(&path).join(next),
            Err(_) => return Ok(path),
        }
    }
    Err(io::Error::other("too many symbolic links"))
}

fn folder_of(path: &Path) -> &Path {
    path.parent()
        .filter(|folder| *folder != Path::new(""))
        .unwrap_or(Path::new("."))
}

type WriteFn<'a> = &'a dyn Fn(&mut dyn Write) -> io::Result<()>;

fn stream(path: &Path, content: WriteFn<'_>) -> io::Result<()> {
    let mut file = BufWriter::new(OpenOptions::new().write(true).open(path)?);
    content(&mut file)?;
    file.flush()
}

/// Writes a temporary file next to `target`, then renames it.
fn replace(target: &Path, existing: Option<&Metadata>, content: WriteFn<'_>) -> io::Result<()> {
    if existing.is_some() {
        // Fail if the file is read-only, even though its directory would allow replacing it.
        OpenOptions::new().write(true).open(target)?;
    }
    let temp = match create_temp(folder_of(target)) {
        Ok(temp) => temp,
        // The file is writable, but its directory is not.
        Err(_) if existing.is_some() => return overwrite(target, content),
        Err(error) => {
            // Prefer the folder's error, which does not name the temporary file.
            access(folder_of(target), AccessFlags::W_OK | AccessFlags::X_OK)?;
            return Err(error);
        }
    };
    if let Some(old) = existing {
        // Only root can change the owner; otherwise the file now belongs to this user.
        std::os::unix::fs::fchown(temp.as_file(), Some(old.uid()), Some(old.gid()))
            .or_log("cannot keep the file's owner");
        temp.as_file().set_permissions(old.permissions())?;
    }
    // Hold the lock until the rename, because `sweep` removes unlocked files.
    let lock = temp.as_file().try_clone()?;
    let (file, temp) = temp.into_parts();
    let mut file = BufWriter::new(file);
    content(&mut file)?;
    let file = file.into_inner().map_err(io::IntoInnerError::into_error)?;
    // Network file systems and quotas report a full disk on close.
    nix::unistd::close(file)?;
    let persisted = temp.persist(target);
    drop(lock);
    match persisted {
        Ok(()) => Ok(()),
        // A mounted file, or another user's file in a shared folder, can be written but not
        // replaced.
        Err(_) if existing.is_some() => overwrite(target, content),
        Err(error) => Err(error.error),
    }
}

/// Creates a temporary file in `folder` and locks it, so that [`sweep`] does not remove it.
fn create_temp(folder: &Path) -> io::Result<tempfile::NamedTempFile> {
    let mut options = tempfile::Builder::new();
    options
        .prefix(PARTIAL.0)
        .suffix(PARTIAL.1)
        .permissions(Permissions::from_mode(0o666));
    loop {
        let temp = options.tempfile_in(folder)?;
        // Some network file systems have no locks; on those, `sweep` removes nothing.
        temp.as_file().lock().or_log("cannot lock a temporary file");
        // Retry if `sweep` removed the file before it was locked.
        if temp.as_file().metadata()?.nlink() > 0 {
            return Ok(temp);
        }
    }
}

/// Removes temporary files that killed writers left in `folder`. Files still being written are
/// locked and are kept.
pub fn sweep(folder: &Path) {
    for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
        let name = entry.file_name();
        if !name.to_str().is_some_and(is_partial)
            || !entry.file_type().is_ok_and(|kind| kind.is_file())
        {
            continue;
        }
        if let Ok(file) = File::open(entry.path())
            && file.try_lock().is_ok()
            // The file may have been renamed since it was opened, and its name used again.
            && std::fs::metadata(entry.path()).is_ok_and(|named| is_same_file(&file, &named))
        {
            discard_file(entry.path());
        }
    }
}

fn is_partial(name: &str) -> bool {
    name.starts_with(PARTIAL.0) && name.ends_with(PARTIAL.1)
}

/// Overwrites a file in place, restoring the old contents on failure.
fn overwrite(target: &Path, content: WriteFn<'_>) -> io::Result<()> {
    let old = std::fs::read(target)?;
    let mut file = BufWriter::new(OpenOptions::new().write(true).truncate(true).open(target)?);
    content(&mut file)
        .and_then(|()| file.flush())
        .map_err(|error| {
            // Discard the buffer, which would otherwise be flushed after the restored contents.
            drop(file.into_parts());
            match std::fs::write(target, &old) {
                Ok(()) => error,
                Err(_) => io::Error::new(
                    error.kind(),
                    format!("{error}, and its old content is lost"),
                ),
            }
        })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn failed_write_keeps_old_file() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("a.csv");
        write(&file, "old").unwrap();
        let failure = write_with(&file, |file| {
            file.write_all(&vec![b'x'; 100_000])?;
            Err(io::ErrorKind::StorageFull.into())
        });
        let reason = failure.unwrap_err().error.kind();
        assert_eq!(reason, io::ErrorKind::StorageFull);
        assert_eq!(fs::read_to_string(&file).unwrap(), "old");
        let files = fs::read_dir(folder.path()).unwrap().count();
        assert_eq!(files, 1, "nothing is left beside it");
    }

    #[test]
    fn cleanup_removes_only_abandoned_temp_files() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        fs::write(at(".longhaul-killed.part"), "").unwrap();
        fs::write(at(".longhaul-notes"), "").unwrap();
        write_with(&at("a.csv"), |file| {
            sweep(folder.path());
            file.write_all(b"whole")
        })
        .unwrap();
        assert_eq!(fs::read_to_string(at("a.csv")).unwrap(), "whole");
        assert!(!at(".longhaul-killed.part").exists() && at(".longhaul-notes").exists());
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 2);
    }

    #[test]
    fn write_preserves_links_and_permissions() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        fs::create_dir(at("data")).unwrap();
        fs::write(at("data/real"), "old").unwrap();
        fs::set_permissions(at("data/real"), Permissions::from_mode(0o640)).unwrap();
        symlink("data/real", at("link")).unwrap();
        symlink("data/new", at("dangling")).unwrap();
        for (name, target) in [("link", "data/real"), ("dangling", "data/new")] {
            write(&at(name), "new").unwrap();
            assert!(at(name).is_symlink());
            assert_eq!(fs::read_to_string(at(target)).unwrap(), "new");
        }

        fs::write(at("plain"), "").unwrap();
        let mode = |name| fs::metadata(at(name)).unwrap().mode();
        let found = mode("data/new");
        assert_eq!(found, mode("plain"), "as any program makes files");
        assert_eq!(mode("data/real") & 0o777, 0o640);
        symlink("round", at("round")).unwrap();
        write(&at("round"), "").unwrap_err();
    }

    #[test]
    fn writes_pipes_and_devices_directly() {
        let folder = tempfile::tempdir().unwrap();
        let pipe = folder.path().join("pipe");
        nix::unistd::mkfifo(&pipe, nix::sys::stat::Mode::S_IRWXU).unwrap();
        let reader = pipe.clone();
        let reader = std::thread::spawn(move || fs::read_to_string(reader).unwrap());
        check(&pipe).unwrap();
        write(&pipe, "through").unwrap();
        assert_eq!(reader.join().unwrap(), "through");
        write(Path::new("/dev/null"), "gone").unwrap();
        let full = write(Path::new("/dev/full"), "no room").unwrap_err();
        assert_eq!(full.error.kind(), io::ErrorKind::StorageFull);
        assert_eq!(full.to_string(), "cannot write /dev/full");
    }

    #[test]
    fn append_extends_file() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("rounds.jsonl");
        append(&file, b"1\n").unwrap();
        append(&file, b"2\n").unwrap();
        assert_eq!(fs::read_to_string(&file).unwrap(), "1\n2\n");
        append(folder.path(), b"").unwrap_err();
    }

    #[test]
    fn check_detects_unwritable_paths() {
        let folder = tempfile::tempdir().unwrap();
        check(&folder.path().join("new")).unwrap();
        for wrong in [folder.path().to_path_buf(), folder.path().join("none/new")] {
            check(&wrong).unwrap_err();
            write(&wrong, "").unwrap_err();
        }
    }

    #[test]
    fn failed_overwrite_restores_contents() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("a");
        fs::write(&file, "old").unwrap();
        overwrite(&file, &|file| file.write_all(b"new")).unwrap();
        assert_eq!(fs::read_to_string(&file).unwrap(), "new");
        let failure = overwrite(&file, &|file| {
            file.write_all(b"half")?;
            Err(io::ErrorKind::StorageFull.into())
        });
        failure.unwrap_err();
        assert_eq!(fs::read_to_string(&file).unwrap(), "new");
    }
}
