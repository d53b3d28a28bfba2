//! Integration tests that use the crate as another project's tests would.
#![allow(clippy::unwrap_used)]

mod cleanup;
mod mistakes;
mod paths;
mod programs;
mod sockets;
mod void_tests;

use std::env;
use std::fs::File;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::Duration;

use longhaul_harness::namespaces::{self, NOBODY};
use longhaul_harness::skip_without_namespaces;
use longhaul_lab::{Builder, Lab};

/// Timeout for events that are expected to happen.
const TIMEOUT: Duration = Duration::from_secs(30);

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Returns a lab builder whose verification results do not depend on how busy the machine is. Most
/// tests check a fault by `verify`, whose probes are no traffic.
fn builder() -> Builder {
    namespaces::require();
    Lab::builder().tolerance(0.0, ms(15)).require_traffic(false)
}

fn two_nodes(delay: Duration) -> Lab {
    builder()
        .nodes(["paris", "tokyo"])
        .delay("paris", "tokyo", delay)
        .start()
        .unwrap()
}

#[test]
fn all_tests_pass_without_root() {
    skip_without_namespaces!();
    if !longhaul_harness::root_or_skip() {
        return;
    }
    // The executable is passed as an open file, because `nobody` may not be able to reach its path.
    let output = Command::new("/proc/self/fd/0")
        .stdin(File::open(env::current_exe().unwrap()).unwrap())
        .arg("--test-threads=4")
        .envs(longhaul_harness::ENVIRONMENT)
        .env_remove("TMPDIR")
        .env_remove("LONGHAUL_RUNTIME_DIR")
        .current_dir("/")
        .uid(NOBODY)
        .gid(NOBODY)
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success() && printed.contains("cleanup::"),
        "{printed}"
    );
}
