//! Forwards local TCP ports to ports of nodes.

use std::io::{self, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::str::FromStr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::socket::{setsockopt, sockopt};

use super::{Lab, NodeNamespaces, enter_network, enter_user, system};
use crate::network_namespace::{own_addresses, run_in};
use crate::port::{ConnectedTestbed, mismatch};
use crate::{Reachability, Testbed, TestbedError};
use longhaul_core::log::OrLog;
use longhaul_tc::tcp_sockets::TcpSockets;

/// Pause after a failed `accept`, which would fail again at once if no descriptor is free.
pub(super) const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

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

/// Serves `forwards` on background threads, and returns them with their bound addresses.
///
/// Connections start in the node `from`, or else in their destination. The calling process must be
/// single-threaded, as it enters the lab's user namespace.
pub fn start(
    lab: &mut Lab,
    forwards: &[PortForward],
    from: Option<&str>,
    on_error: ErrorHandler,
) -> Result<Vec<PortForward>, TestbedError> {
    // Each connection takes two descriptors. If this fails, fewer connections fit.
    getrlimit(Resource::RLIMIT_NOFILE)
        .and_then(|(_, hard)| setrlimit(Resource::RLIMIT_NOFILE, hard, hard))
        .or_log("cannot raise the limit of open files");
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
    tunnels
        .into_iter()
        .map(|tunnel| tunnel.spawn(on_error))
        .collect()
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
            PortForwarder::listen(forward, None, Vec::from_iter(targets))?.spawn(on_error)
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

    /// Adds the cause to the error of a connection whose server listens on a loopback address.
    fn explain(&self, error: io::Error) -> io::Error {
        let servers = self
            .ends
            .iter()
            .flat_map(|[_, server]| run_in(&server.net, || TcpSockets::open()?.loopback_servers()));
        match servers
            .flatten()
            .find(|server| server.port() == self.forward.port)
        {
            Some(server) => io::Error::new(
                error.kind(),
                format!("{error}; the server {}", describe_loopback(server)),
            ),
            None => error,
        }
    }

    fn listen(
        forward: &PortForward,
        ends: Option<[NodeNamespaces; 2]>,
        targets: Vec<SocketAddr>,
    ) -> Result<Self, TestbedError> {
        let listener = TcpListener::bind(forward.listen).map_err(|error| {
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

    /// Starts serving on a thread in the source node. The listener stays in its own namespace.
    fn spawn(self, on_error: ErrorHandler) -> Result<PortForward, TestbedError> {
        let forward = self.forward.clone();
        let (sender, failure) = mpsc::channel();
        thread::Builder::new()
            .spawn(move || {
                match self
                    .ends
                    .iter()
                    .try_for_each(|[client, _]| enter_network(&client.net))
                {
                    Ok(()) => {
                        drop(sender);
                        self.serve(on_error);
                    }
                    Err(error) => _ = sender.send(error),
                }
            })
            .map_err(system("cannot start a thread"))?;
        failure.recv().map_or(Ok(forward), Err)
    }

    fn serve(&self, on_error: ErrorHandler) {
        thread::scope(|scope| {
            for client in self.listener.incoming() {
                // A thread inherits the network namespace of the thread that spawns it.
                let spawned = client.and_then(|client| {
                    thread::Builder::new().spawn_scoped(scope, move || {
                        if let Err(error) = relay(&client, &self.targets) {
                            reset_on_close(&client);
                            on_error(&self.forward, &self.explain(error));
                        }
                    })
                });
                if let Err(error) = spawned {
                    on_error(&self.forward, &error);
                    thread::sleep(ACCEPT_BACKOFF);
                }
            }
        });
    }
}

/// Connects to the first reachable target, and copies data in both directions until both end.
pub(super) fn relay(client: &TcpStream, targets: &[SocketAddr]) -> io::Result<()> {
    // There is no timeout but the kernel's, so that a partition looks like silence to the client.
    let server = TcpStream::connect(targets)?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let is_broken = AtomicBool::new(false);
    thread::scope(|scope| {
        thread::Builder::new().spawn_scoped(scope, || copy(client, &server, &is_broken))?;
        copy(&server, client, &is_broken);
        Ok(())
    })
}

/// Copies one direction of a connection, including its end: a close stays a close, and a reset
/// stays a reset.
fn copy(mut from: &TcpStream, mut to: &TcpStream, is_broken: &AtomicBool) {
    let mut buffer = vec![0; 64 << 10];
    loop {
        match from.read(&mut buffer) {
            Ok(0) if !is_broken.load(Ordering::SeqCst) => {
                let _ = to.shutdown(Shutdown::Write);
                return;
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Ok(0) | Err(_) => {
                reset_on_close(to);
                // Wakes the thread of the other direction without sending anything.
                let _ = to.shutdown(Shutdown::Read);
                return;
            }
            Ok(length) => {
                if to.write_all(&buffer[..length]).is_err() {
                    // The other direction still delivers what it has received. It then reads a
                    // normal end, because a socket reports its error only once.
                    is_broken.store(true, Ordering::SeqCst);
                    return;
                }
            }
        }
    }
}

pub(super) fn reset_on_close(stream: &TcpStream) {
    let linger = libc::linger {
        l_onoff: 1,
        l_linger: 0,
    };
    let _ = setsockopt(stream, sockopt::Linger, &linger);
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
