//! The multi-call binary of longhaul's container image.
//!
//! Invoked as `longhaul-agent`, `longhaul-proxy`, `longhaul-service`, `longhaul-manager` or
//! `longhaul-load`, it runs that program. Otherwise it runs `longhaul-cluster`, whose `agent`
//! subcommand measures latencies from a node, and whose `refresh` subcommand maintains longhaul's
//! Kubernetes objects and publishes the measured matrix.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;

use anyhow::Context;

fn main() -> ExitCode {
    longhaul_core::program::start(env!("LONGHAUL_VERSION"));
    let program = std::env::args_os().next().unwrap_or_default();
    match Path::new(&program)
        .file_name()
        .and_then(std::ffi::OsStr::to_str)
    {
        Some("longhaul-agent") => longhaul_agent::entry_points::command(),
        Some("longhaul-proxy") => longhaul_dataplane::proxy::command::command(),
        Some("longhaul-service") => longhaul_dataplane::workload::service::command::command(),
        Some("longhaul-manager") => longhaul_manager::command(),
        Some("longhaul-load") => longhaul_dataplane::workload::load::replay_command::command(),
        Some("cat") => longhaul_core::program::finish(print_files),
        _ => longhaul_kubernetes::cluster::command(),
    }
}

/// Prints the files that the arguments name, so that `kubectl exec` can copy a recording.
fn print_files(out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    for name in std::env::args_os().skip(1) {
        let mut copy = || {
            let mut file = File::open(&name)?;
            // A recorder appends whole measurements under this lock.
            file.lock_shared()?;
            io::copy(&mut file, out)
        };
        copy().with_context(|| format!("cannot copy {}", name.display()))?;
    }
    Ok(ExitCode::SUCCESS)
}
