//! `longhaul lab forward`: forwards local TCP ports to ports of nodes.

use std::io::{self, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::process::ExitCode;
use std::str::FromStr;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use anyhow::Context;
use clap::Args;

use longhaul_core::terminal;
use longhaul_testbed::Testbed;
use longhaul_testbed::lab::{self, Lab};

/// Timeout for connecting to a port of a node. The emulated delays do not apply to this connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Args)]
pub(super) struct ForwardArgs {
    /// Name of the lab [default: the only one running]
    #[arg(long, add = super::complete::labs())]
    name: Option<String>,
    /// Local port, node and node port, as in 8080:n1:80; prefix an address to let other machines
    /// connect
    #[arg(required = true, value_name = "PORT:NODE:PORT")]
    ports: Vec<Forward>,
}

/// A port forwarding, written as `8080:n1:80` or `0.0.0.0:8080:n1:80`.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Forward {
    listen: SocketAddr,
    node: String,
    port: u16,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("write PORT:NODE:PORT, such as 8080:n1:80")]
struct ParseForwardError;

impl FromStr for Forward {
    type Err = ParseForwardError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (rest, port) = text.rsplit_once(':').ok_or(ParseForwardError)?;
        let (listen, node) = rest.rsplit_once(':').ok_or(ParseForwardError)?;
        let listen = match parse_port(listen) {
            Some(port) => SocketAddr::from((Ipv4Addr::LOCALHOST, port)),
            None => listen.parse().map_err(|_| ParseForwardError)?,
        };
        let port = parse_port(port).filter(|_| !node.is_empty());
        Ok(Self {
            listen,
            node: node.to_owned(),
            port: port.ok_or(ParseForwardError)?,
        })
    }
}

fn parse_port(text: &str) -> Option<u16> {
    text.parse().ok().filter(|port| *port > 0)
}

/// A local listener, with the network namespace and the addresses that it forwards to.
struct Tunnel {
    listener: TcpListener,
    network: OwnedFd,
    /// Addresses to try in order, since a server may listen on a loopback address or only on the
    /// node's lab address.
    targets: [SocketAddr; 3],
}

pub(super) fn run(args: &ForwardArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let mut lab = lab::find_running(args.name.as_deref())?;
    let mut tunnels = Vec::new();
    for forward in &args.ports {
        let (tunnel, user) = open(&mut lab, forward)?;
        let node = &forward.node;
        writeln!(
            out,
            "{} leads to port {} of {node}",
            forward.listen, forward.port
        )?;
        tunnels.push((tunnel, user));
    }
    writeln!(out, "Ctrl-C ends it")?;
    out.flush()?;
    let name = lab.info().name.clone();
    let wait_for_end = lab.end_waiter()?;
    drop(lab);
    // Open sockets stay in their original network namespace; new ones are created in the node's.
    if let Some(user) = tunnels.iter().find_map(|(_, user)| user.as_ref()) {
        lab::enter_user(user)?;
    }
    for (tunnel, _) in tunnels {
        thread::spawn(move || serve(tunnel));
    }
    if let Some(wait_for_end) = wait_for_end {
        wait_for_end();
    }
    anyhow::bail!("lab `{name}` has ended")
}

/// Binds the local port. Returns the tunnel, and the lab's user namespace if it has one.
fn open(lab: &mut Lab, forward: &Forward) -> anyhow::Result<(Tunnel, Option<OwnedFd>)> {
    let node = lab.find_node(&forward.node)?;
    let address = lab.nodes()[node]
        .ipv4
        .context("the node has no IPv4 address")?;
    let namespaces = lab.namespaces(node)?;
    let listener = TcpListener::bind(forward.listen)
        .with_context(|| format!("listen on {}; name another port", forward.listen))?;
    let targets: [IpAddr; 3] = [
        Ipv4Addr::LOCALHOST.into(),
        Ipv6Addr::LOCALHOST.into(),
        address.into(),
    ];
    let tunnel = Tunnel {
        listener,
        network: namespaces.net,
        targets: targets.map(|address| SocketAddr::new(address, forward.port)),
    };
    Ok((tunnel, namespaces.user))
}

fn serve(tunnel: Tunnel) {
    if let Err(error) = lab::enter_network(&tunnel.network) {
        let _ = writeln!(terminal::errors(), "error: {error}");
        return;
    }
    let tunnel = Arc::new(tunnel);
    for client in tunnel.listener.incoming().flatten() {
        let tunnel = Arc::clone(&tunnel);
        // A thread inherits the network namespace of the thread that spawns it.
        thread::spawn(move || {
            if let Err(error) = relay(&client, &tunnel.targets) {
                let port = tunnel.targets[0].port();
                let _ = writeln!(
                    terminal::errors(),
                    "port {port} of the node cannot be reached: {error}"
                );
            }
        });
    }
}

/// Connects to the first reachable target, and copies data in both directions until both are
/// closed.
fn relay(client: &TcpStream, targets: &[SocketAddr]) -> io::Result<()> {
    let [first, others @ ..] = targets else {
        return Ok(());
    };
    let node = others.iter().fold(connect(first), |found, other| {
        found.or_else(|_| connect(other))
    })?;
    client.set_nodelay(true)?;
    node.set_nodelay(true)?;
    thread::scope(|scope| {
        scope.spawn(|| copy(client, &node));
        copy(&node, client);
    });
    Ok(())
}

fn connect(target: &SocketAddr) -> io::Result<TcpStream> {
    TcpStream::connect_timeout(target, CONNECT_TIMEOUT)
}

fn copy(mut from: &TcpStream, mut to: &TcpStream) {
    // Treat an error like the end of the stream.
    let _ = io::copy(&mut from, &mut to);
    let _ = to.shutdown(Shutdown::Write);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_ssh_style_forwardings() {
        let read = |text: &str| {
            text.parse::<Forward>()
                .map(|forward| (forward.listen.to_string(), forward.node, forward.port))
        };
        let local = ("127.0.0.1:8080".to_owned(), "n1".to_owned(), 80);
        assert_eq!(read("8080:n1:80"), Ok(local.clone()));
        let all = ("0.0.0.0:8080".to_owned(), "New York".to_owned(), 80);
        assert_eq!(read("0.0.0.0:8080:New York:80"), Ok(all));
        assert_eq!(
            read("[::1]:8080:n1:80").map(|forward| forward.0),
            Ok("[::1]:8080".to_owned())
        );
        for wrong in [
            "8080",
            "8080:n1",
            "8080:n1:",
            "0:n1:80",
            "8080::80",
            "8080:n1:99999",
            "x:n1:80",
        ] {
            let message = read(wrong).expect_err(wrong).to_string();
            assert!(message.contains("8080:n1:80"), "{wrong}: {message}");
        }
    }
}
