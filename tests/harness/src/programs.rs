//! Finds the external programs that tests run.

use std::env;
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::Command;

/// The packages that tests need, as lines of `TIER PACKAGE FILE...`. `tests/run` installs from the
/// same list.
const PACKAGES: &str = include_str!("../../scripts/packages.txt");

/// Returns `PATH` with the `sbin` folders, which Debian leaves out for ordinary users.
pub fn search_path() -> OsString {
    let mut path = env::var_os("PATH").unwrap_or_else(|| "/usr/bin:/bin".into());
    path.push(":/usr/sbin:/sbin");
    path
}

/// Returns the path of a program, or `name` itself if that is the absolute path of a file.
pub fn find(name: &str) -> Option<PathBuf> {
    env::split_paths(&search_path())
        .map(|folder| folder.join(name))
        .find(|path| path.exists())
}

/// Returns the path of a program, and reports a skip if it is not installed.
#[must_use]
pub fn find_or_skip(name: &str) -> Option<PathBuf> {
    let path = find(name);
    if path.is_none() {
        crate::skip(missing(name));
    }
    path
}

/// Returns the path of a program. Panics with the command that installs it if it is missing.
#[allow(clippy::must_use_candidate)]
pub fn require(name: &str) -> PathBuf {
    find(name).unwrap_or_else(|| panic!("{}", missing(name)))
}

/// Returns a command for a required program, with a `PATH` in which it can find the other programs.
pub fn command(name: &str) -> Command {
    let mut command = Command::new(require(name));
    command.env("PATH", search_path());
    command
}

pub(crate) fn missing(name: &str) -> String {
    let package = PACKAGES
        .lines()
        .filter(|line| !line.starts_with('#'))
        .find(|line| line.split_whitespace().skip(2).any(|file| file == name))
        .and_then(|line| line.split_whitespace().nth(1));
    match package {
        Some(package) => format!("`{name}` is missing; run `sudo apt-get install {package}`"),
        None => format!("`{name}` is missing; install it"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_program_error_names_package_to_install() {
        assert_eq!(
            missing("tc"),
            "`tc` is missing; run `sudo apt-get install iproute2`"
        );
        assert_eq!(find("no-such-program"), None);
        assert!(find("sh").is_some());
    }
}
