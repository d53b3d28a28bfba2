//! Measures the CPU time and peak memory of one longhaul run with `getrusage`.

use std::io::Write;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::Args;
use longhaul_core::child::{Child, Start};
use nix::sys::resource::{Resource, UsageWho, getrusage, setrlimit};
use nix::sys::time::TimeValLike;
use serde::{Deserialize, Serialize};

use crate::setup::node_commands::output;

/// Limit on the CPU time of one run.
const CPU_LIMIT_SECONDS: u64 = 300;

/// The longhaul command to measure.
#[derive(Debug, Args)]
pub(crate) struct MeasuredCommandArgs {
    /// Arguments for `longhaul`.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true)]
    command: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(super) struct ResourceUsage {
    /// User plus system CPU time.
    pub(super) seconds: f64,
    /// Peak resident memory.
    pub(super) megabytes: f64,
}

/// Runs longhaul with `command` and returns its usage. The kernel reports the peak memory over all
/// children, so each run gets its own parent process.
pub(super) fn measure(command: &[String]) -> anyhow::Result<ResourceUsage> {
    let mut parent =
        Command::new(std::env::current_exe().context("cannot find the longhaul executable")?);
    parent.args(["bench", "usage", "--"]).args(command);
    let answer = output(parent, "", Duration::from_secs(4 * CPU_LIMIT_SECONDS))?;
    longhaul_core::json::from_str(&answer).context("cannot parse the resource usage report")
}

/// Runs longhaul with the given arguments and prints its usage as JSON.
pub(crate) fn run(args: &MeasuredCommandArgs, out: &mut dyn Write) -> anyhow::Result<()> {
    setrlimit(Resource::RLIMIT_CPU, CPU_LIMIT_SECONDS, CPU_LIMIT_SECONDS)
        .context("cannot limit the CPU time")?;
    let finished =
        Command::new(std::env::current_exe().context("cannot find the longhaul executable")?)
            .args(&args.command)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .start()
            .and_then(Child::wait_with_output)
            .context("cannot start a longhaul child process")?;
    let errors = String::from_utf8_lossy(&finished.stderr);
    ensure!(
        finished.status.success(),
        "{}: {}",
        finished.status,
        errors.trim()
    );
    let used = getrusage(UsageWho::RUSAGE_CHILDREN)
        .context("cannot read the child process's resource usage")?;
    let micros = used.user_time().num_microseconds() + used.system_time().num_microseconds();
    let usage = ResourceUsage {
        seconds: micros as f64 / 1e6,
        megabytes: used.max_rss() as f64 / 1024.0,
    };
    writeln!(out, "{}", serde_json::to_string(&usage)?)?;
    Ok(())
}
