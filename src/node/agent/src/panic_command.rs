//! `longhaul-agent panic`: removes all longhaul state from the current network namespace.

use std::io::Write;
use std::process::ExitCode;

use anyhow::Context;
use clap::Args;

use super::{daemon_stop, interface_lock, pod_namespaces};
use longhaul_tc as tc;

/// Remove all network delays and devices that longhaul set up on this host, and stop its agents.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul-agent panic --dry-run
  longhaul-agent panic

Exit code: 0 all longhaul state is removed, 2 something could not be removed.")]
pub struct PanicArgs {
    /// Show what would be removed, and change nothing
    #[arg(long)]
    pub dry_run: bool,
}

/// Removes all longhaul state, or with `--dry-run` lists what would be removed.
pub fn run(args: &PanicArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let mut stuck = Vec::new();
    for held in
        interface_lock::all().context("cannot list the sockets of this network namespace")?
    {
        match daemon_stop::evict(&held, args.dry_run) {
            Ok(line) => writeln!(out, "{line}")?,
            Err(error) => stuck.push(error.to_string()),
        }
    }
    let removal = tc::remove_all(None, args.dry_run).context("cannot search for longhaul state")?;
    let verb = if args.dry_run {
        "would remove"
    } else {
        "removed"
    };
    for item in &removal.removed {
        writeln!(out, "{verb}: {item}")?;
    }
    for item in &removal.left {
        writeln!(out, "left alone, not created by longhaul: {item}")?;
    }
    stuck.extend(removal.stuck);
    for item in &stuck {
        writeln!(out, "not removed: {item}")?;
    }
    if !stuck.is_empty() {
        return Ok(ExitCode::from(2));
    }
    if !args.dry_run {
        writeln!(out, "no longhaul state is left in this network namespace")?;
    } else if removal.removed.is_empty() {
        writeln!(
            out,
            "there is no longhaul state to remove from this network namespace"
        )?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Removes all longhaul state from the network namespaces of this node's pods, and prints what was
/// found.
pub(crate) fn sweep_pods(out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let mut code = ExitCode::SUCCESS;
    pod_namespaces::in_each(|namespace| {
        if interface_lock::all()?.is_empty() && tc::remove_all(None, true)?.removed.is_empty() {
            return Ok(());
        }
        writeln!(out, "{}:", namespace.display())?;
        let swept = run(&PanicArgs { dry_run: false }, out)?;
        if swept != ExitCode::SUCCESS {
            code = swept;
        }
        Ok(())
    })?;
    Ok(code)
}
