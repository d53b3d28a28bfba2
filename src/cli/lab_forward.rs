//! `longhaul lab forward`: forwards local TCP ports to ports of nodes.

use std::io::{self, Write};
use std::process::ExitCode;

use clap::Args;
use serde_json::{Value, json};

use super::json_option::JsonOutputArgs;
use super::shell_completion;
use super::testbed_selection::{is_in_compose_job, select_local};
use longhaul_console::output;
use longhaul_core::formats;
use longhaul_core::message::Message;
use longhaul_netns::port_forward;
use longhaul_netns::port_forward::PortForward;

#[derive(Debug, Args)]
pub(super) struct ForwardArgs {
    /// Name of the lab [default: the only running lab]
    #[arg(long, add = shell_completion::labs())]
    name: Option<String>,
    /// Open the forwarded connections from this node, so that its delays and partitions affect them
    #[arg(long = "client", value_name = "NODE", add = shell_completion::nodes())]
    from: Option<String>,
    /// Ports to forward, as `[ADDRESS:]LOCAL_PORT:NODE:NODE_PORT`, such as 8080:n1:80. Local port 0
    /// picks a free port
    #[arg(required = true, value_name = "PORT:NODE:PORT")]
    ports: Vec<PortForward>,
    #[command(flatten)]
    json: JsonOutputArgs,
}

pub(super) fn run(args: &ForwardArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let from = args.from.as_deref();
    if args.name.is_none()
        && is_in_compose_job()
        && let Some(mut project) = select_local(None).connect_to_holder()?
    {
        let forwards =
            port_forward::start_in_project(&mut project, &args.ports, from, print_error)?;
        announce(
            args,
            &project.identity.name,
            from.or(Some("here")),
            true,
            &forwards,
            out,
        )?;
        // This fails when the job has ended.
        loop {
            project.evidence()?;
            std::thread::sleep(std::time::Duration::from_secs(1));
        }
    }
    let mut lab = longhaul_netns::find_running(args.name.as_deref())?;
    let name = lab.info().name.clone();
    let forwards = port_forward::start(&mut lab, &args.ports, from, print_error)?;
    let is_delayed = from.is_some() || port_forward::impairs_loopback(&lab);
    announce(args, &name, from, is_delayed, &forwards, out)?;
    lab.wait_for_end();
    anyhow::bail!("lab `{name}` has stopped")
}

fn announce(
    args: &ForwardArgs,
    name: &str,
    from: Option<&str>,
    is_delayed: bool,
    forwards: &[PortForward],
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    // One line, as callers read it while this command is still running.
    if !args.json.write_instead_of_text(out, || {
        let ports: Vec<Value> = forwards.iter().map(document).collect();
        formats::line(
            formats::LAB_FORWARD,
            json!({ "lab": name, "from": from, "ports": ports }),
        ) + "\n"
    })? {
        let path = from.map_or_default(|from| format!(", connecting from {from}"));
        for PortForward { listen, node, port } in forwards {
            writeln!(out, "forwarding {listen} to port {port} of {node}{path}")?;
        }
        if !is_delayed {
            output::print(
                out,
                [Message::note(
                    "these connections are not delayed; add --client NODE to delay them",
                )],
            )?;
        }
        output::print(out, [Message::result("press Ctrl-C to stop")])?;
    }
    Ok(out.flush()?)
}

fn document(forward: &PortForward) -> Value {
    json!({
        "address": forward.listen.ip(),
        "port": forward.listen.port(),
        "node": forward.node,
        "node_port": forward.port,
    })
}

fn print_error(PortForward { node, port, .. }: &PortForward, error: &io::Error) {
    output::eprint([Message::failure(format!(
        "cannot connect to port {port} of {node}: {error}"
    ))]);
}
