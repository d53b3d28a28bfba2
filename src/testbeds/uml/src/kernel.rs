//! Finds the User-Mode Linux kernel, or builds it from the recipe in `dist/kernel`.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use procfs::{CpuInfo, Current};

use crate::error::{UmlError, at, system};
use longhaul_core::child::Start;
use longhaul_core::remedy;
use longhaul_core::sanitize::excerpt;

/// The environment variable that overrides the kernel's path.
const VARIABLE: &str = "LONGHAUL_KERNEL";

/// Suffix of the release string of a compatible kernel.
const RELEASE_SUFFIX: &str = "-longhaul1";

/// File names of kernels in the user's cache, newest first. A name is added only for new features,
/// since a run cannot be resumed with another kernel.
const CACHED_NAMES: [&str; 3] = ["linux-3", "linux-2", "linux-260dafb27ce7db2a"];

macro_rules! recipe {
    ($($name:literal),*) => { [$(($name, include_str!(concat!("../kernel/", $name)))),*] };
}

const RECIPE: [(&str, &str); 6] = recipe!(
    "apply",
    "build",
    "config",
    "fetch",
    "virtual_time.c",
    "virtual_time.h"
);

/// A User-Mode Linux kernel built from the recipe in `dist/kernel`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Kernel {
    path: PathBuf,
    release: String,
}

impl Kernel {
    /// Finds the kernel. It tries `LONGHAUL_KERNEL`, the user's cache, the installation next to
    /// this executable, the Debian package, and an earlier kernel in the cache, in that order.
    pub fn find() -> Result<Self, UmlError> {
        check_architecture()?;
        if let Some(path) = std::env::var_os(VARIABLE).filter(|path| !path.is_empty()) {
            return Self::open(Path::new(&path));
        }
        let beside = std::env::current_exe()
            .ok()
            .and_then(|program| Some(program.parent()?.parent()?.join("lib/longhaul/linux")));
        let candidates = [
            cached_path(CACHED_NAMES[0]),
            beside,
            Some("/usr/lib/longhaul/linux".into()),
            cached_path(CACHED_NAMES[1]),
            cached_path(CACHED_NAMES[2]),
        ];
        Self::open(
            &candidates
                .into_iter()
                .flatten()
                .find(|path| path.is_file())
                .ok_or(UmlError::NoKernel)?,
        )
    }

    /// Builds the kernel into the user's cache, unless it is already cached and no `source` is
    /// given. The build prints to standard error.
    pub fn build(source: Option<&Path>, on_start: impl FnOnce()) -> Result<Self, UmlError> {
        check_architecture()?;
        let path = cached_path(CACHED_NAMES[0]).ok_or(UmlError::NoCache)?;
        if source.is_some() || !path.is_file() {
            let folder = tempfile::tempdir()
                .map_err(system("cannot create a folder for the kernel build files"))?;
            for (name, text) in RECIPE {
                fs::write(folder.path().join(name), text)
                    .map_err(remedy::writing)
                    .map_err(system("cannot write the kernel build files"))?;
            }
            on_start();
            let mut command = Command::new("bash");
            command
                .arg(folder.path().join("build"))
                .arg(&path)
                .args(source)
                .stdin(Stdio::null())
                .stdout(io::stderr());
            let status = command.run_to_end().map_err(system("cannot run bash"))?;
            if !status.success() {
                return Err(UmlError::Build(status));
            }
        }
        Self::open(&path)
    }

    fn open(path: &Path) -> Result<Self, UmlError> {
        let path = std::path::absolute(path).map_err(at("cannot find", path))?;
        let answer = Command::new(&path)
            .arg("--version")
            .stdin(Stdio::null())
            .collect_output();
        let found = match answer {
            Ok(output) => {
                let release = String::from_utf8_lossy(&output.stdout).trim().to_owned();
                if release.ends_with(RELEASE_SUFFIX) {
                    return Ok(Self { path, release });
                }
                let printed = if release.is_empty() {
                    String::from_utf8_lossy_owned(output.stderr)
                } else {
                    release
                };
                format!("--version prints `{}`", excerpt(printed.trim()))
            }
            Err(error) => error.to_string(),
        };
        Err(UmlError::OtherKernel { path, found })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns what `uname -r` prints in the guest, such as `7.3.8-longhaul1`.
    pub fn release(&self) -> &str {
        &self.release
    }
}

fn check_architecture() -> Result<(), UmlError> {
    if cfg!(target_arch = "x86_64") {
        Ok(())
    } else {
        Err(UmlError::Architecture)
    }
}

fn absolute_path_from_env(name: &str) -> Option<PathBuf> {
    std::env::var_os(name)
        .map(PathBuf::from)
        .filter(|path| path.is_absolute())
}

/// Returns the kernel's path in the user's cache.
fn cached_path(name: &str) -> Option<PathBuf> {
    let cache = absolute_path_from_env("XDG_CACHE_HOME")
        .or_else(|| Some(absolute_path_from_env("HOME")?.join(".cache")))?;
    Some(cache.join("longhaul/kernel").join(name))
}

/// Returns `true` if this CPU supports `cpuid` faulting. Without it, programs can detect the
/// hardware random generator, and those that use it are not reproducible.
pub fn can_hide_rdrand() -> bool {
    CpuInfo::current().is_ok_and(|cpus| cpus.flags(0).unwrap_or_default().contains(&"cpuid_fault"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use longhaul_core::random::fnv1a;

    #[test]
    fn cached_kernels_fit_the_recipe() {
        let hash = fnv1a(RECIPE.iter().flat_map(|(_, text)| text.bytes()));
        assert_eq!(
            format!("{hash:016x}"),
            "32f64bbad35d80bd",
            "the recipe has changed; update this hash, and CACHED_NAMES if users need the new kernel"
        );
    }
}
