//! Remedies for failures that all commands share: missing files, unwritable folders, busy ports and
//! programs that cannot start.
//!
//! A remedy is attached where the operation fails, by [`reading`], [`writing`] or [`listening`]. It
//! is then part of the error's message, and survives any wrapper and any process boundary. The
//! error keeps its [`io::ErrorKind`], and never gets a second remedy.

use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};

use nix::errno::Errno;

use crate::sanitize::shown_path;
use crate::topology::lookup;

/// Maximum number of a folder's entries that are compared with the name of a missing file.
const MAX_ENTRIES: usize = 2000;

/// Words that start a command only in a shell.
const SHELL_WORDS: [&str; 11] = [
    "cd", "export", "exec", "source", ".", "set", "ulimit", "umask", "for", "while", "if",
];

/// An input file that does not exist. Its folder is searched only when the error is shown, as many
/// callers expect a file to be missing.
#[derive(Debug, thiserror::Error)]
#[error("{error}{}", missing_file_suffix(.path))]
struct MissingFile {
    path: PathBuf,
    error: io::Error,
}

/// Adds a remedy to the error of opening the input file `path`.
pub fn reading(path: &Path, error: io::Error) -> io::Error {
    match errno(&error) {
        Some(Errno::ENOENT) => {
            let path = path.to_path_buf();
            io::Error::new(io::ErrorKind::NotFound, MissingFile { path, error })
        }
        Some(Errno::EACCES) if !is_kernel_file(path) => {
            attach(&error, "check the file's mode and owner")
        }
        _ => error,
    }
}

/// Adds a remedy to the error of writing a file or creating a folder.
pub fn writing(error: io::Error) -> io::Error {
    let remedy = match errno(&error) {
        Some(Errno::ENOENT) => "create the folder first, or choose another path",
        Some(Errno::EACCES | Errno::EROFS) => "choose a path that this user may write to",
        Some(Errno::ENOSPC) => "free some space, or choose a path on another disk",
        _ => return error,
    };
    attach(&error, remedy)
}

/// Adds a remedy to the error of binding a socket.
pub fn listening(error: io::Error) -> io::Error {
    let remedy = match errno(&error) {
        Some(Errno::EACCES) => "choose a port above 1023, or run as root",
        Some(Errno::EADDRINUSE) => "choose another port, or stop the program that uses it",
        Some(Errno::EADDRNOTAVAIL) => "use an address of this machine, or 0.0.0.0",
        _ => return error,
    };
    attach(&error, remedy)
}

/// Appends a remedy to a message that ends with the operating system's text for a file in the place
/// of a folder, or the reverse. These two remedies hold for any operation.
pub fn with_remedy(message: &str) -> String {
    let remedies = [
        (
            Errno::ENOTDIR,
            "a part of this path is a file, so name a folder in its place",
        ),
        (Errno::EISDIR, "name a file in that folder"),
    ];
    for (errno, remedy) in remedies {
        if message.ends_with(&io::Error::from(errno).to_string()) {
            return format!("{message}; {remedy}");
        }
    }
    message.to_owned()
}

fn errno(error: &io::Error) -> Option<Errno> {
    error.raw_os_error().map(Errno::from_raw)
}

fn attach(error: &io::Error, remedy: &str) -> io::Error {
    io::Error::new(error.kind(), format!("{error}; {remedy}"))
}

pub(crate) fn is_kernel_file(path: &Path) -> bool {
    path.starts_with("/proc") || path.starts_with("/sys")
}

/// Returns the path that [`reading`] has recorded for a missing file.
pub(crate) fn missing_path(error: &io::Error) -> Option<&Path> {
    let missing = error.get_ref()?.downcast_ref::<MissingFile>()?;
    Some(missing.path.as_path())
}

/// Returns the text to append to the error for a missing input file. It may be empty.
pub fn missing_file_suffix(path: &Path) -> String {
    for_missing_file(&path.to_string_lossy())
        .map_or_else(String::new, |remedy| format!("; {remedy}"))
}

fn for_missing_file(text: &str) -> Option<String> {
    if text.contains("://") {
        return Some("download the file, and give its path".to_owned());
    }
    if text.starts_with('~') {
        return Some("the `~` was not expanded, so write the full path".to_owned());
    }
    let is_like_regions = text.contains([':', ',']) && text.contains('-') && !text.contains('.');
    if is_like_regions || ["aws", "azure", "gcp"].contains(&text) {
        return Some(
            "name cloud regions as in aws:us-east-1,eu-west-1 (see `longhaul networks`)".to_owned(),
        );
    }
    let path = std::path::absolute(text).ok()?;
    let folder = path.parent()?;
    let shown = shown_path(folder);
    if path.is_symlink() {
        return Some("it is a symbolic link, so check its target".to_owned());
    }
    if !folder.is_dir() {
        return Some(format!("check the path, as there is no folder {shown}"));
    }
    similar_entry(folder, path.file_name()?.to_str()?).or_else(|| {
        Some(format!(
            "name a file in {shown}, or give its full path (`longhaul example DIR` writes starter \
             files)"
        ))
    })
}

/// Suggests an entry of `folder` whose name differs from `wanted` by a typo or by its extension.
fn similar_entry(folder: &Path, wanted: &str) -> Option<String> {
    let entries = folder.read_dir().ok()?.take(MAX_ENTRIES).flatten();
    // Stems are compared, since a shared extension makes any two short names look alike.
    let (_, name) = entries
        .filter_map(|entry| entry.file_name().into_string().ok())
        .filter(|name| lookup::suggest(stem(wanted), [stem(name)]).is_some())
        .map(|name| (strsim::osa_distance(wanted, &name), name))
        .min()?;
    Some(format!("did you mean `{}`?", shown_path(Path::new(&name))))
}

fn stem(name: &str) -> &str {
    name.rsplit_once('.').map_or(name, |(stem, _)| stem)
}

/// Returns `true` if `word` can start a command only in a shell.
pub fn is_shell_syntax(word: &str) -> bool {
    SHELL_WORDS.contains(&word) || word.contains('=')
}

/// Returns the text to append to the error of a program that cannot start. It may be empty.
pub fn for_program(program: &OsStr, error: &io::Error) -> &'static str {
    let name = program.to_string_lossy();
    let is_file = Path::new(program).is_file();
    match error.kind() {
        io::ErrorKind::NotFound => match (is_file, name.contains('/')) {
            (true, true) => "; install the interpreter that its first line names",
            (true, false) => "; to run the file in this folder, put `./` before its name",
            _ if is_shell_syntax(&name) => "; this needs a shell, as in `sh -c 'COMMAND'`",
            _ if name.contains(' ') => {
                "; remove the quotes around the command, or pass it to `sh -c`"
            }
            (false, true) => "; check its path",
            (false, false) => "; install it, or give its path if it is not in PATH",
        },
        io::ErrorKind::PermissionDenied if error.raw_os_error() == Some(Errno::EACCES as i32) => {
            if is_file {
                "; make it executable with `chmod +x`, or start it with its interpreter"
            } else {
                "; check that it is installed where this user may run it"
            }
        }
        _ => "",
    }
}

/// Returns the text to append to the exit code of a lab's program. It may be empty.
pub const fn for_exit_code(code: i32) -> &'static str {
    match code {
        126 => " (make its command executable)",
        127 => " (install its command, or correct the name)",
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remedy_depends_on_operation_and_error() {
        for (error, expected) in [
            (writing(Errno::EACCES.into()), "may write to"),
            (writing(Errno::ENOSPC.into()), "on another disk"),
            (writing(Errno::EPIPE.into()), "(os error 32)"),
            (reading(Path::new("a"), Errno::EACCES.into()), "and owner"),
            (
                reading(Path::new("/proc/a"), Errno::EACCES.into()),
                "(os error 13)",
            ),
            (listening(Errno::EACCES.into()), "or run as root"),
            (listening(Errno::EADDRINUSE.into()), "that uses it"),
            (listening(Errno::EADDRNOTAVAIL.into()), "0.0.0.0"),
        ] {
            assert!(error.to_string().ends_with(expected), "{error}");
        }
    }

    #[test]
    fn error_keeps_its_kind_and_its_first_remedy() {
        let error = writing(reading(Path::new("Cargo.tml"), Errno::ENOENT.into()));
        assert_eq!(error.kind(), io::ErrorKind::NotFound);
        assert!(
            error
                .to_string()
                .ends_with("2); did you mean `Cargo.toml`?")
        );
        assert_eq!(
            crate::text_decoding::describe_io(&error),
            "there is no such file; did you mean `Cargo.toml`?"
        );
    }

    #[test]
    fn remedy_depends_on_name_of_program() {
        for (program, errno, expected) in [
            ("nginxx", Errno::ENOENT, "install it"),
            ("./nginxx", Errno::ENOENT, "check its path"),
            ("ping -c1 tokyo", Errno::ENOENT, "remove the quotes"),
            ("cd", Errno::ENOENT, "needs a shell"),
            ("A=1", Errno::ENOENT, "needs a shell"),
            ("Cargo.toml", Errno::ENOENT, "`./`"),
            ("./Cargo.toml", Errno::ENOENT, "first line"),
            ("./Cargo.toml", Errno::EACCES, "chmod +x"),
        ] {
            let remedy = for_program(program.as_ref(), &errno.into());
            assert!(remedy.contains(expected), "{program}: {remedy}");
        }
    }
}
