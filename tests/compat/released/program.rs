//! Builds the first release's binary from the repository's history.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Returns the path of the released binary: `$LONGHAUL_RELEASED`, or else one that is built on
/// first use.
pub(crate) fn released() -> PathBuf {
    if let Some(program) = std::env::var_os("LONGHAUL_RELEASED") {
        return PathBuf::from(program);
    }
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compat/released/build");
    let output = Command::new(script)
        .stderr(Stdio::inherit())
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "tests/compat/released/build says above what is missing"
    );
    Path::new(String::from_utf8(output.stdout).unwrap().trim()).join("longhaul")
}
