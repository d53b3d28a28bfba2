//! Forwards local TCP ports to ports of nodes.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::os::fd::OwnedFd;
use std::str::FromStr;
use std::sync::Arc;

use super::lab_process::raise_file_limit;
use super::socket_relay::{self, RelayError, RelayLoop, TargetChoice, TcpRoute};
use super::wrapper_lab::is_wrapper_lab;
use super::{Lab, enter_user};
use longhaul_tc::namespaces::own_addresses;
use longhaul_tc::tcp_sockets::TcpSockets;
use longhaul_testbed::error::system;
use longhaul_testbed::network_namespace::{NodeNamespaces, run_in};
use longhaul_testbed::port::{ConnectedTestbed, mismatch};
use longhaul_testbed::{Reachability, Testbed, TestbedError};

/// A port forwarding, written as `8080:n1:80` or `0.0.0.0:8080:n1:80`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PortForward {
    /// The local address. Port 0 stands for any free port.
    pub listen: SocketAddr,
    pub node: String,
    pub port: u16,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected PORT:NODE:PORT, such as 8080:n1:80")]
pub struct ParseForwardError;

impl FromStr for PortForward {
    type Err = ParseForwardError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (rest, port) = text.rsplit_once(':').ok_or(ParseForwardError)?;
        let (listen, node) = rest.rsplit_once(':').ok_or(ParseForwardError)?;
        let listen = match listen.parse() {
            Ok(port) => SocketAddr::from((Ipv4Addr::LOCALHOST, port)),
            Err(_) => listen.parse().map_err(|_| ParseForwardError)?,
        };
        let port = port
            .parse()
            .ok()
            .filter(|port| *port > 0 && !node.is_empty());
        Ok(Self {
            listen,
            node: node.to_owned(),
            port: port.ok_or(ParseForwardError)?,
        })
    }
}

/// Receives the error of each connection that cannot be forwarded.
pub type ErrorHandler = fn(&PortForward, &io::Error);

/// Serves `forwards` in the background, and returns them with their bound addresses.
///
/// Connections start in the node `from`, or else in their destination. The calling process must be
/// single-threaded, as it enters the lab's user namespace.
pub fn start(
    lab: &mut Lab,
    forwards: &[PortForward],
    from: Option<&str>,
    on_error: ErrorHandler,
) -> Result<Vec<PortForward>, TestbedError> {
    let tunnels = forwards
        .iter()
        .map(|forward| PortForwarder::bind(lab, forward, from))
        .collect::<Result<Vec<_>, _>>()?;
    if let Some(user) = tunnels
        .iter()
        .find_map(|tunnel| tunnel.ends.as_ref()?[0].user.as_ref())
    {
        enter_user(user)?;
    }
    let relay = start_loop()?;
    let local_ports: Vec<u16> = tunnels
        .iter()
        .map(|tunnel| tunnel.forward.listen.port())
        .collect();
    let is_wrapped = impairs_loopback(lab);
    tunnels
        .into_iter()
        .map(|tunnel| {
            let choice = if !is_wrapped || !tunnel.is_within_node() {
                TargetChoice::All
            } else if local_ports.contains(&tunnel.forward.port) {
                TargetChoice::Listening
            } else {
                TargetChoice::PreferListening
            };
            tunnel.serve(&relay, choice, on_error)
        })
        .collect()
}

/// Returns `true` if connections are impaired even if they start in their destination.
pub fn impairs_loopback(lab: &Lab) -> bool {
    is_wrapper_lab(lab)
}

fn start_loop() -> Result<RelayLoop, TestbedError> {
    raise_file_limit();
    RelayLoop::start().map_err(system("cannot start the relay"))
}

/// Like [`start`], for a Compose project. Connections start where this process runs, which must be
/// the node `from`.
pub fn start_in_project(
    project: &mut ConnectedTestbed,
    forwards: &[PortForward],
    from: Option<&str>,
    on_error: ErrorHandler,
) -> Result<Vec<PortForward>, TestbedError> {
    let scope = project.scope();
    let rules = project.rules()?;
    let own = own_addresses().map_err(system("cannot list the local addresses"))?;
    let here = scope
        .nodes
        .iter()
        .position(|node| node.addresses().any(|address| own.contains(&address)));
    let here = here.ok_or_else(|| format!("this process is on no node of {project}; give its container a region, or use --host-region"))?;
    if let Some(from) = from
        && !rules
            .select(from, &scope)
            .is_ok_and(|nodes| nodes.contains(&here))
    {
        let node = &scope.members[here];
        let name = node.service.as_deref().unwrap_or(node.name.as_str());
        return Err(format!("connections from here take the paths of `{name}`, not of `{from}`; name `{name}` as the client").into());
    }
    let relay = start_loop()?;
    forwards
        .iter()
        .map(|forward| {
            let [server] = rules.select(&forward.node, &scope).map_err(mismatch)?[..] else {
                return Err(format!(
                    "`{}` must be one running container; see `longhaul status`",
                    forward.node
                )
                .into());
            };
            let address = match project.testbed().way(here, server, false) {
                Reachability::By(address) => Some(address),
                _ => scope.nodes[server].addresses().next(),
            };
            let targets = address.map(|address| SocketAddr::new(address, forward.port));
            PortForwarder::listen(forward, None, Vec::from_iter(targets))?.serve(
                &relay,
                TargetChoice::All,
                on_error,
            )
        })
        .collect()
}

/// Describes a server at a loopback address, as the end of a sentence.
pub(super) fn describe_loopback(address: SocketAddr) -> String {
    format!(
        "listens only on {address}, where other nodes cannot reach it; if they should, let it listen on 0.0.0.0"
    )
}

struct PortForwarder {
    forward: PortForward,
    listener: TcpListener,
    /// The client's and the server's node in a lab.
    ends: Option<[NodeNamespaces; 2]>,
    /// Addresses to try in order, since a server may listen on only one of them.
    targets: Vec<SocketAddr>,
}

impl PortForwarder {
    fn bind(
        lab: &mut Lab,
        forward: &PortForward,
        from: Option<&str>,
    ) -> Result<Self, TestbedError> {
        let destination = lab.find_node(&forward.node)?;
        let source = from.map_or(Ok(destination), |name| lab.find_node(name))?;
        let node = &lab.nodes()[destination];
        let targets = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()]
            .into_iter()
            .filter(|_| source == destination)
            .chain(node.ipv4.map(IpAddr::from))
            .chain(node.ipv6.map(IpAddr::from))
            .map(|address| SocketAddr::new(address, forward.port))
            .collect();
        Self::listen(
            forward,
            Some([lab.namespaces(source)?, lab.namespaces(destination)?]),
            targets,
        )
    }

    fn is_within_node(&self) -> bool {
        self.targets.iter().any(|target| target.ip().is_loopback())
    }

    fn listen(
        forward: &PortForward,
        ends: Option<[NodeNamespaces; 2]>,
        targets: Vec<SocketAddr>,
    ) -> Result<Self, TestbedError> {
        let listener = socket_relay::listen(forward.listen).map_err(|error| {
            format!(
                "cannot listen on {}: {error}; choose another port, or 0 for any free port",
                forward.listen
            )
        })?;
        let listen = listener
            .local_addr()
            .map_err(system("cannot read the local port"))?;
        Ok(Self {
            forward: PortForward {
                listen,
                ..forward.clone()
            },
            listener,
            ends,
            targets,
        })
    }

    fn serve(
        self,
        relay: &RelayLoop,
        choice: TargetChoice,
        on_error: ErrorHandler,
    ) -> Result<PortForward, TestbedError> {
        let (client, server) = self
            .ends
            .map(|[client, server]| (client.net, server.net))
            .unzip();
        if let Some(client) = &client {
            // Missing privileges must show now, and not at the first connection.
            run_in(client, || Ok(())).map_err(system("cannot enter the network namespace"))?;
        }
        let forward = self.forward.clone();
        let route = TcpRoute {
            node: client.map(Arc::new),
            targets: self.targets,
            choice,
            uploads: Arc::default(),
            downloads: Arc::default(),
            on_error: Arc::new(move |error: RelayError| {
                on_error(&forward, &explain(error, server.as_ref(), forward.port));
            }),
        };
        relay
            .serve_tcp(self.listener, route)
            .map_err(system("cannot start the relay"))?;
        Ok(self.forward)
    }
}

/// Adds the cause to the error of a connection whose server listens on a loopback address.
fn explain(error: RelayError, node: Option<&OwnedFd>, port: u16) -> io::Error {
    let error = match error {
        RelayError::Io(error) => error,
        other => return io::Error::other(other),
    };
    let servers =
        node.and_then(|node| run_in(node, || TcpSockets::open()?.loopback_servers()).ok());
    match servers
        .into_iter()
        .flatten()
        .find(|server| server.port() == port)
    {
        Some(server) => io::Error::new(
            error.kind(),
            format!("{error}; the server {}", describe_loopback(server)),
        ),
        None => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_ssh_style_forwardings() {
        let read = |text: &str| {
            text.parse::<PortForward>()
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
            "8080:n1:0",
            "8080::80",
            "8080:n1:99999",
            "x:n1:80",
        ] {
            let message = read(wrong).expect_err(wrong).to_string();
            assert!(message.contains("8080:n1:80"), "{wrong}: {message}");
        }
    }
}
