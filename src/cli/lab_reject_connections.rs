//! `longhaul lab reject`: makes a node reset and refuse TCP connections.

use std::io::Write;
use std::num::NonZeroU16;
use std::process::ExitCode;

use anyhow::Context;
use clap::Args;

use super::shell_completion;
use longhaul_testbed::lab::{self, ConnectionRejecter};

#[derive(Debug, Args)]
pub(super) struct RejectArgs {
    /// Name of the lab [default: the only running lab]
    #[arg(long, add = shell_completion::labs())]
    name: Option<String>,
    /// Node and port of the server; without a port, all ports are affected
    #[arg(value_name = "NODE[:PORT]", add = shell_completion::nodes())]
    server: String,
    /// Reject only the connections from this node
    #[arg(long = "client", alias = "from", value_name = "NODE", add = shell_completion::nodes())]
    from: Option<String>,
    /// Undo an earlier `reject` with the same arguments
    #[arg(long)]
    clear: bool,
}

pub(super) fn run(args: &RejectArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let lab = lab::find_running(args.name.as_deref())?;
    let (node, port) = match args.server.rsplit_once(':') {
        Some((node, port)) if lab.find_node(&args.server).is_err() => {
            let port: NonZeroU16 = port.parse().ok().with_context(|| {
                format!("invalid port `{port}`; expected a number from 1 to 65535")
            })?;
            (node, Some(port.get()))
        }
        _ => (args.server.as_str(), None),
    };
    let rejecter = ConnectionRejecter::enter(lab, node, port, args.from.as_deref())?;
    if args.clear {
        rejecter.end()?;
        writeln!(out, "no longer rejecting {}", rejecter.rejection)?;
    } else {
        let count = rejecter.start()?;
        writeln!(out, "rejecting {}: {count} reset", rejecter.rejection)?;
    }
    Ok(ExitCode::SUCCESS)
}
