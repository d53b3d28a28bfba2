//! Remedies for failures that all commands share: missing files, unwritable folders, busy ports and
//! programs that cannot start.

use std::ffi::OsStr;
use std::io;
use std::path::Path;

use nix::errno::Errno;

use crate::sanitize::shown_path;
use crate::topology::lookup;

/// Maximum number of a folder's entries that are compared with the name of a missing file.
const MAX_ENTRIES: usize = 2000;

/// Words that start a command only in a shell.
const SHELL_WORDS: [&str; 11] = [
    "cd", "export", "exec", "source", ".", "set", "ulimit", "umask", "for", "while", "if",
];

/// Appends a remedy to a message that ends with a common error of the operating system.
///
/// This reads the finished message, because parsers may not look at the file system, and many
/// errors have crossed a process boundary as text.
pub fn with_remedy(message: &str) -> String {
    let remedy = match missing_file(message) {
        Some(path) => for_missing_file(path),
        None => for_system_error(message).map(str::to_owned),
    };
    match remedy {
        Some(remedy) => format!("{message}; {remedy}"),
        None => message.to_owned(),
    }
}

/// Returns the path of the input file that `message` reports as missing.
fn missing_file(message: &str) -> Option<&str> {
    let (subject, reason) = message.rsplit_once(": ")?;
    if reason == "there is no such file" {
        let path = subject.rsplit(": ").next()?;
        return Some(path.trim_start_matches("cannot read "));
    }
    // With any other subject, the missing thing may be a program, or be on another machine.
    let path = subject.trim_start_matches("cannot read ");
    (final_errno(message)? == Errno::ENOENT && !path.contains(' ')).then_some(path)
}

/// Returns the error number at the end of `message`, unless it concerns a file of the kernel.
fn final_errno(message: &str) -> Option<Errno> {
    if message.contains(" /proc/") || message.contains(" /sys/") {
        return None;
    }
    let (_, number) = message.strip_suffix(')')?.rsplit_once("(os error ")?;
    number.parse().ok().map(Errno::from_raw)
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
    // A shortened or escaped path does not name the file.
    if text.contains(['…', '\\']) {
        return None;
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

fn for_system_error(message: &str) -> Option<&'static str> {
    let is_write = message.contains("cannot write ") || message.contains("create the folder ");
    let is_listen = message.contains("cannot listen on ");
    Some(match final_errno(message)? {
        Errno::ENOENT if is_write => "create the folder first, or choose another path",
        Errno::EACCES | Errno::EROFS if is_write => "choose a path that this user may write to",
        Errno::ENOSPC if is_write => "free some space, or choose a path on another disk",
        Errno::EACCES if is_listen => "choose a port above 1023, or run as root",
        Errno::EACCES if message.starts_with("cannot read ") => "check the file's mode and owner",
        Errno::EADDRINUSE if is_listen => "choose another port, or stop the program that uses it",
        Errno::EADDRNOTAVAIL if is_listen => "use an address of this machine, or 0.0.0.0",
        Errno::ENOTDIR => "a part of this path is a file, so name a folder in its place",
        Errno::EISDIR => "name a file in that folder",
        _ => return None,
    })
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
        for (subject, errno, expected) in [
            ("cannot write a", Errno::EACCES, Some("may write")),
            ("cannot write a", Errno::ENOSPC, Some("free some space")),
            ("cannot read a", Errno::EACCES, Some("mode and owner")),
            ("cannot listen on a", Errno::EACCES, Some("above 1023")),
            (
                "cannot listen on a",
                Errno::EADDRINUSE,
                Some("another port"),
            ),
            ("cannot listen on a", Errno::EADDRNOTAVAIL, Some("0.0.0.0")),
            ("cannot write /proc/sys/a", Errno::EACCES, None),
            ("cannot create a netem", Errno::ENOENT, None),
            ("node `a`: cannot read b", Errno::ENOENT, None),
        ] {
            let message = format!("{subject}: {}", io::Error::from(errno));
            let found = with_remedy(&message);
            match expected {
                Some(remedy) => assert!(found.contains(remedy), "{found}"),
                None => assert_eq!(found, message),
            }
        }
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
