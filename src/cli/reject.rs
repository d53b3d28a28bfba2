//! `longhaul reject`: makes a node reset and refuse TCP connections, or lose those that are open.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;

use super::{shell_completion, testbed_selection};
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_testbed::rejection::{RejectOutcome, RejectRequest};

/// Reset and refuse TCP connections to a node.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul reject paris:80
  longhaul reject paris --client tokyo
  longhaul reject paris:80 --drop-open     # as a NAT that has lost its state

Works in labs and Compose projects. To undo it, repeat the command with --clear.
Resets reach the client after the path's delay. UDP, ping and the node's
outgoing connections are not affected.")]
pub(super) struct RejectArgs {
    /// Node and port of the server; without a port, all ports are affected
    #[arg(value_name = "NODE[:PORT]", add = shell_completion::nodes())]
    server: String,
    /// Reject only the connections from this node
    #[arg(long = "client", alias = "from", value_name = "NODE", add = shell_completion::nodes())]
    from: Option<String>,
    /// Drop all packets of the open connections without a reset, and accept new connections
    #[arg(long)]
    drop_open: bool,
    /// Undo an earlier `reject` with the same arguments
    #[arg(long)]
    clear: bool,
    /// Name of the lab [default: the only running lab]
    #[arg(long, add = shell_completion::labs(), conflicts_with_all = ["compose", "project"])]
    name: Option<String>,
    /// Use the running containers of this Compose file; may be given several times
    #[arg(long, value_name = "FILE")]
    compose: Vec<PathBuf>,
    /// Name of the Compose project [default: the name that Compose uses]
    #[arg(long, value_name = "NAME", requires = "compose")]
    project: Option<String>,
}

pub(super) fn run(args: &RejectArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let selection =
        match testbed_selection::compose_project(&args.compose, args.project.clone(), None)? {
            Some(project) => project,
            None => testbed_selection::select_local(args.name.clone()),
        };
    let RejectOutcome { rule, connections } = selection.reject(&RejectRequest {
        server: args.server.clone(),
        client: args.from.clone(),
        drops_open: args.drop_open,
        is_cleared: args.clear,
    })?;
    if args.clear {
        output::print(out, [format!("no longer rejecting {rule}")])?;
    } else if args.drop_open {
        output::print(
            out,
            [format!(
                "rejecting {rule}: {connections} dropped without a reset"
            )],
        )?;
        if connections == 0 {
            output::eprint([Message::warning(
                "no such connection is open, so this has no effect",
            )]);
        }
    } else {
        output::print(out, [format!("rejecting {rule}: {connections} reset")])?;
    }
    Ok(ExitCode::SUCCESS)
}
