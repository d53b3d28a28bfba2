//! `longhaul panic`: removes all longhaul state, including that of other users, from this network
//! namespace or from every host of an inventory.

use std::io::Write;
use std::process::ExitCode;

use clap::Args;

use super::kube::KubeMatrixArgs;
use super::testbed_selection::RemoteTestbedArgs;
use longhaul_agent::panic_command::{PanicArgs, run};
use longhaul_testbed::port::CleanupOutcome;

/// Emergency cleanup: remove longhaul's delays, filters and devices.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul panic --dry-run
  longhaul panic
  longhaul panic --hosts edge.yaml

Cleans up the current network namespace. Labs have their own namespaces; stop them with `longhaul
lab down --all`.

Removes longhaul's tc filters, its devices (lh0 and the like), and the clsact qdisc if
longhaul created it and nothing else uses it. Other programs' configuration is never touched.

Exit code: 0 all longhaul state is removed, 2 something could not be removed, or a host could not be reached.")]
pub(super) struct PanicCommandArgs {
    #[command(flatten)]
    here: PanicArgs,
    #[command(flatten)]
    hosts: RemoteTestbedArgs,
}

pub(super) fn run_everywhere(
    args: &PanicCommandArgs,
    out: &mut dyn Write,
) -> anyhow::Result<ExitCode> {
    let dry_run = args.here.dry_run;
    let selection = args.hosts.select(&KubeMatrixArgs::default())?;
    let sweep = selection
        .map(|selection| selection.sweep(dry_run))
        .transpose()?;
    let Some(report) = sweep.flatten() else {
        let code = run(&args.here, out)?;
        let labs = longhaul_netns::living();
        if !labs.is_empty() {
            let labs = labs.join(", ");
            writeln!(
                out,
                "labs are still running, in namespaces of their own: {labs}; end them with `longhaul lab down --all`"
            )?;
        }
        return Ok(code);
    };
    for line in &report.removed {
        writeln!(out, "{line}")?;
    }
    let are_nodes_clean = report.nodes.is_empty() || print_nodes(&report.nodes, dry_run, out)?;
    for line in &report.remaining {
        writeln!(out, "not removed: {line}")?;
    }
    Ok(ExitCode::from(
        if are_nodes_clean && report.remaining.is_empty() {
            0
        } else {
            2
        },
    ))
}

/// Prints the result of the clean-up on each node. Returns `true` if all nodes are clean.
fn print_nodes(
    hosts: &[(String, CleanupOutcome)],
    dry_run: bool,
    out: &mut dyn Write,
) -> anyhow::Result<bool> {
    let mut stuck = 0;
    let mut unknown = 0;
    for (name, clean) in hosts {
        match clean {
            CleanupOutcome::Clear(lines) | CleanupOutcome::Stuck(lines) => {
                stuck += usize::from(matches!(clean, CleanupOutcome::Stuck(_)));
                lines
                    .iter()
                    .try_for_each(|line| writeln!(out, "{name}: {line}"))?;
            }
            CleanupOutcome::Unknown(why) => {
                unknown += 1;
                writeln!(out, "{name}: state unknown: {why}")?;
            }
        }
    }
    let verb = if dry_run { "were checked" } else { "are clean" };
    write!(
        out,
        "{} of {} hosts {verb}",
        hosts.len() - stuck - unknown,
        hosts.len()
    )?;
    if stuck > 0 {
        write!(out, "; {stuck} could not be cleaned completely")?;
    }
    if unknown > 0 {
        write!(out, "; {unknown} could not be reached or have no agent")?;
    }
    writeln!(out)?;
    Ok(stuck + unknown == 0)
}
