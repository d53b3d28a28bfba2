//! Finds executables on a machine and computes their digests.

use std::collections::BTreeMap;
use std::env;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use longhaul_testbed::file_digest::sha256;

/// An executable, found in `PATH` or by its absolute path.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Executable {
    pub path: PathBuf,
    pub digest: String,
    /// The version that the tool prints; `None` until a trial has queried it, and empty if the tool
    /// prints none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
}

/// Looks up executables by name, omitting missing ones. Digests are empty if one of the files
/// cannot be read.
pub(super) fn tools(names: &[String]) -> BTreeMap<String, Executable> {
    let found: BTreeMap<String, PathBuf> = names
        .iter()
        .filter_map(|name| Some((name.clone(), find(name)?)))
        .collect();
    let paths: Vec<&Path> = found.values().map(PathBuf::as_path).collect();
    let digests = digests(&paths).unwrap_or_else(|_| vec![String::new(); paths.len()]);
    found
        .into_iter()
        .zip(digests)
        .map(|((name, path), digest)| {
            (
                name,
                Executable {
                    path,
                    digest,
                    version: None,
                },
            )
        })
        .collect()
}

/// Resolves a command name to an executable. Searches `PATH` unless the name is an absolute path.
pub fn find(name: &str) -> Option<PathBuf> {
    if name.contains('/') {
        return Some(PathBuf::from(name)).filter(|path| path.is_absolute() && path.is_file());
    }
    let path = env::var_os("PATH")?;
    env::split_paths(&path)
        .map(|folder| folder.join(name))
        .find(|path| path.is_file())
}

/// Returns the SHA-256 digests of files.
pub fn digests(files: &[impl AsRef<Path>]) -> io::Result<Vec<String>> {
    files
        .iter()
        .map(|file| Ok(format!("sha256:{}", sha256(file.as_ref())?)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digests_match_sha256_test_vector() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("a\\b c");
        std::fs::write(&file, "abc").expect("written");
        let sum = "sha256:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(digests(&[&file, &file]).expect("sums"), [sum, sum]);
        assert_eq!(digests(&[] as &[PathBuf]).expect("nothing"), [""; 0]);
    }

    #[test]
    fn missing_tools_are_omitted() {
        let names = ["sh", "no-such-program"].map(str::to_owned);
        let tools = tools(&names);
        assert_eq!(tools.keys().collect::<Vec<_>>(), ["sh"]);
        assert!(tools["sh"].digest.starts_with("sha256:"));
    }
}
