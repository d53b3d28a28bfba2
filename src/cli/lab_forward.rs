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

/// The value of `--client` for connections that start in their destination.
const NO_CLIENT: &str = "none";

#[derive(Debug, Args)]
pub(super) struct ForwardArgs {
    /// Name of the lab [default: the only running lab]
    #[arg(long, add = shell_completion::labs())]
    name: Option<String>,
    /// Open the forwarded connections from this node, so that its delays and partitions affect them;
    /// `none` connects without passing through the network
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
    anyhow::ensure!(
        from.is_some() || port_forward::impairs_loopback(&lab),
        "--client is missing; name the node whose delays and partitions the connections get, or \
         bypass the network with `--client {NO_CLIENT}`"
    );
    let from = from.filter(|from| *from != NO_CLIENT || lab.find_node(from).is_ok());
    let forwards = port_forward::start(&mut lab, &args.ports, from, print_error)?;
    announce(args, &name, from, &forwards, out)?;
    lab.wait_for_end();
    anyhow::bail!("lab `{name}` has stopped")
}

fn announce(
    args: &ForwardArgs,
    name: &str,
    from: Option<&str>,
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
