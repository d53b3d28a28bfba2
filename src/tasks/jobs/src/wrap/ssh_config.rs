//! Lets ssh read the machine's configuration in a user namespace.
//!
//! ssh refuses an included file unless root or the user owns it, and root's files seem to belong to
//! `nobody` there. So the command sees the user's read-only copies instead.

use std::collections::BTreeSet;
use std::ffi::{CStr, CString, OsStr};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use longhaul_netns::name_mounts::bind;
use longhaul_netns::namespaces::keep_mounts_inside;
use longhaul_netns::program::BindMount;
use longhaul_netns::registry;
use longhaul_tc::namespaces::Namespace;

#[derive(Debug, Clone, Default)]
pub(super) struct SshConfigCopies {
    mounts: Vec<BindMount>,
    failure: Option<String>,
}

impl SshConfigCopies {
    /// Copies the files into the lab's folder. Call this before entering its user namespace.
    pub(super) fn prepare(lab: &str) -> Self {
        let mut files = included_files(Path::new("/etc/ssh/ssh_config"));
        // Tools such as Nix link the user's own file to one of root's.
        if let Some(home) = std::env::var_os("HOME") {
            let own = Path::new(&home).join(".ssh/config");
            files.extend(included_files(&own));
            files.extend(own.canonicalize());
        }
        let mut copies = Self::default();
        for file in files.iter().filter(|file| is_roots(file)) {
            if let Err(error) = copies.add(lab, file) {
                copies.failure = Some(format!("{}: {error}", file.display()));
            }
        }
        copies
    }

    fn add(&mut self, lab: &str, file: &Path) -> io::Result<()> {
        tracing::debug!("giving ssh a copy of {}", file.display());
        let folder = registry::folder(lab).map_err(io::Error::other)?;
        let copy = folder.join(format!("ssh-config-{}", self.mounts.len()));
        // The copy keeps the mode, so ssh still refuses a file that others can write.
        fs::copy(file, &copy)?;
        self.mounts.push(BindMount {
            from: copy,
            to: file.to_owned(),
            read_only: true,
        });
        Ok(())
    }

    pub(super) fn warning(&self) -> Option<String> {
        let failure = self.failure.as_ref()?;
        Some(format!(
            "cannot copy {failure}; if ssh refuses this file, use `ssh -F none`"
        ))
    }

    /// Moves the calling process into a mount namespace with the copies, if there are any.
    pub(super) fn mount(&self) -> io::Result<()> {
        if self.mounts.is_empty() {
            return Ok(());
        }
        Namespace::Mount.create().map_err(io::Error::other)?;
        keep_mounts_inside().map_err(io::Error::other)?;
        self.mounts.iter().try_for_each(bind)
    }
}

/// Returns `true` if this is a readable, regular file of root.
fn is_roots(file: &Path) -> bool {
    file.metadata()
        .is_ok_and(|file| file.is_file() && file.uid() == 0)
        && fs::File::open(file).is_ok()
}

/// Returns the real paths of the files that `config` includes, directly or not.
fn included_files(config: &Path) -> BTreeSet<PathBuf> {
    let folder = config.parent().unwrap_or(config);
    let mut found = BTreeSet::new();
    let mut pending = vec![config.to_owned()];
    while let Some(file) = pending.pop() {
        // ssh treats a missing or unreadable file as it does without `wrap`.
        let Some(Ok(text)) = file.is_file().then(|| fs::read(&file)) else {
            continue;
        };
        for pattern in String::from_utf8_lossy(&text)
            .lines()
            .filter_map(include_patterns)
            .flatten()
        {
            for included in glob(&folder.join(pattern))
                .iter()
                .flat_map(fs::canonicalize)
            {
                if found.insert(included.clone()) {
                    pending.push(included);
                }
            }
        }
    }
    found
}

fn include_patterns(line: &str) -> Option<Vec<String>> {
    const SEPARATORS: [char; 3] = [' ', '\t', '='];
    let (keyword, patterns) = line.trim().split_once(SEPARATORS)?;
    if !keyword.eq_ignore_ascii_case("include") {
        return None;
    }
    shlex::split(patterns.trim_start_matches(SEPARATORS))
}

/// Expands a pattern with glob(3), as ssh does.
#[allow(unsafe_code)] // `glob` has no safe wrapper.
fn glob(pattern: &Path) -> Vec<PathBuf> {
    let Ok(pattern) = CString::new(pattern.as_os_str().as_bytes()) else {
        return Vec::new();
    };
    let mut paths = Vec::new();
    // SAFETY: a zeroed `glob_t` is an empty result. After success, it holds `gl_pathc` C strings,
    // which are copied before they are freed.
    unsafe {
        let mut result: libc::glob_t = std::mem::zeroed();
        if libc::glob(pattern.as_ptr(), 0, None, &raw mut result) == 0 {
            for index in 0..result.gl_pathc {
                let path = CStr::from_ptr(*result.gl_pathv.add(index));
                paths.push(PathBuf::from(OsStr::from_bytes(path.to_bytes())));
            }
        }
        libc::globfree(&raw mut result);
    }
    paths
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn follows_patterns_links_and_cycles() {
        let temporary = tempfile::tempdir().unwrap();
        let folder = temporary.path().canonicalize().unwrap();
        for (name, text) in [
            (
                "config",
                "# Include unused\nHost unused\nInclude missing *.conf # unused",
            ),
            ("a.conf", "Match all\n\tinclude = \"a link\""),
            ("policy", "Include a.conf"),
            ("unused", ""),
        ] {
            fs::write(folder.join(name), text).unwrap();
        }
        std::os::unix::fs::symlink("policy", folder.join("a link")).unwrap();
        let expected = BTreeSet::from([folder.join("a.conf"), folder.join("policy")]);
        assert_eq!(included_files(&folder.join("config")), expected);
    }
}
