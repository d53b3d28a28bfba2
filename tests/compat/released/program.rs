//! Builds released binaries from the repository's history.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Returns the binary of the first release.
pub(crate) fn released() -> PathBuf {
    find_or_build("LONGHAUL_RELEASED", "607e6beabea3")
}

pub(crate) fn v0_5() -> PathBuf {
    find_or_build("LONGHAUL_RELEASED_0_5", "043886dee59a")
}

pub(crate) fn v0_7() -> PathBuf {
    find_or_build("LONGHAUL_RELEASED_0_7", "40962d57d76f")
}

/// Returns the binary that `variable` names, or else one that is built on first use.
fn find_or_build(variable: &str, commit: &str) -> PathBuf {
    if let Some(program) = std::env::var_os(variable) {
        return PathBuf::from(program);
    }
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compat/released/build");
    let output = Command::new(script)
        .arg(commit)
        .stderr(Stdio::inherit())
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "tests/compat/released/build says above what is missing"
    );
    Path::new(String::from_utf8(output.stdout).unwrap().trim()).join("longhaul")
}

/// Returns `true` if the `status` of any version says that both nodes have their delays.
pub(crate) fn reports_no_drift(status: &str) -> bool {
    status.contains("0 of 2 nodes differ from ") || status.contains("PASS: all 2 nodes of ")
}
