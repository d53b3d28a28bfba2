//! [`MatrixOwner`]: who has given hosts their matrix, and who may replace it.

use std::fmt;
use std::path::Path;
use std::time::SystemTime;

use nix::unistd::{Uid, gethostname};
use serde::{Deserialize, Serialize};

use crate::interface_lock::user_name;
use longhaul_core::sanitize::OneLine;
use longhaul_network::intended::Expiry;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MatrixOwner {
    pub user: String,
    pub machine: String,
    /// The absolute path of the file, or else the name of the matrix as it was given.
    pub file: String,
    /// The time at which the hosts got this matrix from that file.
    pub since: Expiry,
    /// True if `apply --refresh` keeps the matrix.
    pub is_refreshed: bool,
}

impl MatrixOwner {
    /// Describes this command, which applies `file`.
    pub fn this_command(file: &str, is_refreshed: bool) -> Self {
        Self {
            user: user_name(Uid::current()),
            machine: machine_name(),
            file: if Path::new(file).exists() {
                absolute(file)
            } else {
                file.to_owned()
            },
            since: Expiry::at(SystemTime::now()),
            is_refreshed,
        }
    }

    pub fn has_same_operator(&self, other: &Self) -> bool {
        self.user == other.user && self.machine == other.machine
    }

    /// Returns `true` if this command has the user, machine and file of the `earlier` one. The file
    /// may be missing now.
    pub fn has_source_of(&self, earlier: &Self) -> bool {
        self.has_same_operator(earlier)
            && (self.file == earlier.file || absolute(&self.file) == earlier.file)
    }

    /// Returns the reason why this command must not replace the matrix of `earlier` with another.
    pub fn conflict_with(&self, earlier: &Self, option: &str) -> Option<String> {
        if self.has_source_of(earlier) {
            None
        } else if earlier.is_refreshed {
            Some(format!(
                "a refresh keeps {earlier}; edit that file, or stop its job and run `longhaul \
                 clear {option}`"
            ))
        } else {
            self.is_refreshed.then(|| {
                format!("waiting for the end of {earlier}; `longhaul clear {option}` ends it now")
            })
        }
    }
}

pub fn machine_name() -> String {
    gethostname().map_or_else(
        |_| "?".to_owned(),
        |name| name.to_string_lossy().into_owned(),
    )
}

fn absolute(file: &str) -> String {
    std::path::absolute(file).map_or_else(|_| file.to_owned(), |path| path.display().to_string())
}

/// Formats the owner, as in `the matrix /a/net.csv of user ann on pc (since 2027-…)`.
impl fmt::Display for MatrixOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            user,
            machine,
            file,
            since,
            ..
        } = self;
        OneLine(format_args!(
            "the matrix {file} of user {user} on {machine} (since {since})"
        ))
        .fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_refreshes_conflict_and_only_with_other_sources() {
        let owner = |user: &str, file: &str, is_refreshed| MatrixOwner {
            user: user.to_owned(),
            ..MatrixOwner::this_command(file, is_refreshed)
        };
        for (new, earlier, expected) in [
            (("a", "/1", true), ("a", "/1", true), ""),
            (("a", "/1", false), ("a", "/1", true), ""),
            (("a", "/1", true), ("a", "/1", false), ""),
            (("b", "/2", false), ("a", "/1", false), ""),
            (("a", "/2", false), ("a", "/1", true), "a refresh keeps"),
            (("b", "/1", true), ("a", "/1", true), "a refresh keeps"),
            (
                ("b", "/2", true),
                ("a", "/1", false),
                "waiting for the end of",
            ),
        ] {
            let [new, earlier] = [new, earlier].map(|(user, file, is)| owner(user, file, is));
            let conflict = new.conflict_with(&earlier, "").unwrap_or_default();
            assert_eq!(conflict.split(" the matrix").next(), Some(expected));
        }
    }
}
