//! The program of the last release.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The commit of release 0.8.0.
const RELEASE: &str = "4b5af88d368c";

/// Returns the released program, which is built on first use.
pub(crate) fn released() -> PathBuf {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compat/released/build");
    let output = Command::new(script)
        .arg(RELEASE)
        .stderr(Stdio::inherit())
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "tests/compat/released/build says above what is missing"
    );
    Path::new(String::from_utf8(output.stdout).unwrap().trim()).join("longhaul")
}
