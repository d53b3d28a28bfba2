//! Tests of delays between containers, with a mock `docker` and with real Podman and Docker.
#![allow(clippy::unwrap_used)]

mod bypass;
mod ci;
mod contract;
mod engine;
mod lost;
mod networks;
mod real;
mod recording;
mod rules;
mod start;

use std::fs;
use std::process::Output;

use longhaul_harness::namespaces;
use longhaul_harness::wait_until;
use nix::unistd::{Pid, Uid};

/// Runs `body` of the calling test in new network and mount namespaces. An ordinary user also gets
/// a user namespace.
fn in_own_namespaces(body: impl FnOnce()) {
    let user: &[&str] = if Uid::effective().is_root() {
        &[]
    } else {
        &["--user", "--map-root-user"]
    };
    namespaces::run(&[user, &["--net", "--mount"]].concat(), body);
}

/// Asserts that a command exited with `code`, and returns its standard output and standard error.
fn assert_exit(output: &Output, code: i32) -> (String, String) {
    let [stdout, stderr] =
        [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes).into_owned());
    assert_eq!(output.status.code(), Some(code), "{stdout}\n{stderr}");
    (stdout, stderr)
}

/// Returns the PID and name of each longhaul process in these network namespaces.
fn left_behind(namespaces: &[String]) -> Vec<(Pid, String)> {
    fs::read_dir("/proc")
        .unwrap()
        .flatten()
        .filter_map(|entry| {
            let path = entry.path();
            let name = fs::read_to_string(path.join("comm")).ok()?;
            let namespace = fs::read_link(path.join("ns/net")).ok()?;
            let is_inside = namespaces
                .iter()
                .any(|known| *known == namespace.to_string_lossy());
            let pid = Pid::from_raw(path.file_name()?.to_str()?.parse().ok()?);
            (name.starts_with("lh-") && is_inside).then(|| (pid, name.trim().to_owned()))
        })
        .collect()
}
