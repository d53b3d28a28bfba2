//! Relays between the machine's loopback interface and a wrapped command: to the machine's servers,
//! and to the servers that the command publishes.

use std::collections::{BTreeSet, HashSet};
use std::io::{self, ErrorKind};
use std::mem::discriminant;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, UdpSocket};
use std::num::NonZeroU16;
use std::os::fd::OwnedFd;
use std::str::FromStr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fmt, fs};

use longhaul_agent::lab_link;
use longhaul_core::log::OrLog;
use longhaul_core::sync::lock;
use longhaul_netns::socket_relay::{
    ErrorSink, RelayError, RelayLoop, SenderPorts, TargetChoice, TcpRoute, Transfers, listen,
};
use longhaul_shaping::TransportProtocol;
use longhaul_tc::line::loopback::{BridgeActivity, Endpoints};
use longhaul_tc::tcp_sockets::TcpSockets;
use longhaul_testbed::TestbedError;
use longhaul_testbed::error::system;
use longhaul_testbed::network_namespace::run_in;

const LOCALHOST: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::LOCALHOST),
    IpAddr::V6(Ipv6Addr::LOCALHOST),
];
pub(super) const DNS_PORT: u16 = 53;
/// Interval at which the command's listening ports are read.
const LISTENER_POLL: Duration = Duration::from_millis(200);
const NO_LOOKUPS: &str = "cannot look up sockets (this needs a kernel with sock_diag)";
const NO_RELAY: &str = "cannot start the relay";

/// A TCP port of the command that programs outside can reach: `[[ADDRESS:]LOCAL_PORT:]PORT`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PublishedPort {
    /// The machine's address, or `None` for both loopback addresses.
    pub address: Option<IpAddr>,
    /// The machine's port.
    pub local: u16,
    /// The command's port.
    pub port: u16,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected [[ADDRESS:]LOCAL_PORT:]PORT, such as 5173 or 8080:5173")]
pub struct ParsePublishError;

impl FromStr for PublishedPort {
    type Err = ParsePublishError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (local, port) = text.rsplit_once(':').unwrap_or((text, text));
        let (address, local) = match local.parse::<SocketAddr>() {
            Ok(address) => (Some(address.ip()), NonZeroU16::new(address.port())),
            Err(_) => (None, local.parse().ok()),
        };
        Ok(Self {
            address,
            local: local.ok_or(ParsePublishError)?.get(),
            port: port
                .parse::<NonZeroU16>()
                .map_err(|_| ParsePublishError)?
                .get(),
        })
    }
}

impl PublishedPort {
    fn listens_at(self, address: SocketAddr) -> bool {
        let has_host = match self.address {
            Some(host) => host.is_unspecified() || host == address.ip(),
            None => LOCALHOST.contains(&address.ip()),
        };
        has_host && self.local == address.port()
    }

    fn listen(self) -> Result<Vec<TcpListener>, TestbedError> {
        let port = self.port;
        let mut listeners = Vec::new();
        for host in self.address.map_or(LOCALHOST.to_vec(), |host| vec![host]) {
            let address = SocketAddr::new(host, self.local);
            match listen(address) {
                Ok(listener) => listeners.push(listener),
                // The machine may lack IPv6.
                Err(error) if !listeners.is_empty() && error.kind() != ErrorKind::AddrInUse => {
                    tracing::debug!("not listening on {address}: {error}");
                }
                Err(error) => {
                    let mut remedy =
                        format!("choose another port with `--publish LOCAL_PORT:{port}`");
                    if error.kind() == ErrorKind::AddrInUse {
                        remedy = format!(
                            "to slow down that server, stop it and start it inside `wrap`, or wrap \
                             its clients with `--only {}`; to publish another server, use a free \
                             port, as in `--publish LOCAL_PORT:{port}`",
                            self.local
                        );
                    }
                    return Err(format!("cannot listen on {address}: {error}; {remedy}").into());
                }
            }
        }
        Ok(listeners)
    }
}

/// The failures of one kind at one port.
#[derive(Debug, Clone)]
pub struct RelayFailure {
    /// The server's port, if it is known.
    pub port: Option<u16>,
    pub count: u64,
    pub first: Arc<RelayError>,
}

impl fmt::Display for RelayFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.port {
            Some(port) => write!(f, "the relay to port {port}")?,
            None => f.write_str("the relay to this machine's servers")?,
        }
        match self.count {
            1 => write!(f, " failed once: {}", self.first),
            count => write!(f, " failed {count} times: {}", self.first),
        }
    }
}

#[derive(Clone, Default)]
struct FailureLog(Arc<Mutex<Vec<RelayFailure>>>);

impl FailureLog {
    fn record(&self, port: u16, error: RelayError) {
        tracing::debug!("cannot relay to port {port}: {error}");
        let mut failures = lock(&self.0);
        let known = failures.iter_mut().find(|known| {
            known.port == Some(port) && discriminant(&*known.first) == discriminant(&error)
        });
        match known {
            Some(known) => known.count += 1,
            None => failures.push(RelayFailure {
                port: Some(port),
                count: 1,
                first: Arc::new(error),
            }),
        }
    }

    fn sink(&self, port: u16) -> ErrorSink {
        let log = self.clone();
        Arc::new(move |error: RelayError| log.record(port, error))
    }
}

/// The state of the relays, which run until the process exits.
pub(super) struct Relays {
    event_loop: RelayLoop,
    server_node: OwnedFd,
    published: Vec<PublishedPort>,
    failures: FailureLog,
    /// Data from the command to the machine's servers.
    requests: Arc<Transfers>,
    /// Data from the published servers to their clients.
    responses: Arc<Transfers>,
    /// The TCP ports on which the command has listened.
    listened: Arc<Mutex<BTreeSet<u16>>>,
}

impl Relays {
    /// Starts the relays for the networks of the two nodes. The calling thread must be in the
    /// machine's network, and in the lab's user namespace.
    pub(super) fn start(
        client: &OwnedFd,
        server: &OwnedFd,
        published: &[PublishedPort],
    ) -> Result<(Self, ServerLocator), TestbedError> {
        let event_loop = RelayLoop::start().map_err(system(NO_RELAY))?;
        let relays = Self {
            event_loop: event_loop.clone(),
            server_node: server.try_clone().map_err(system(NO_RELAY))?,
            published: published.to_vec(),
            failures: FailureLog::default(),
            requests: Arc::default(),
            responses: Arc::default(),
            listened: Arc::default(),
        };
        for port in published {
            for listener in port.listen()? {
                let route = relays
                    .route_to(client, port.port)
                    .map_err(system(NO_RELAY))?;
                event_loop
                    .serve_tcp(listener, route)
                    .map_err(system(NO_RELAY))?;
            }
        }
        let watched = run_in(client, TcpSockets::open).map_err(system(NO_LOOKUPS))?;
        event_loop.spawn(watch_listeners(watched, Arc::clone(&relays.listened)));
        let machine = TcpSockets::open().map_err(system(NO_LOOKUPS))?;
        let locator = ServerLocator {
            own: run_in(client, TcpSockets::open).map_err(system(NO_LOOKUPS))?,
            translated: translated_name_servers(&machine),
            machine,
            published: published.to_vec(),
            proxied: HashSet::new(),
            event_loop,
            failures: relays.failures.clone(),
            requests: Arc::clone(&relays.requests),
        };
        Ok((relays, locator))
    }

    /// Returns the route to a published port. Its connections start beside the command, so they are
    /// impaired like the command's own.
    fn route_to(&self, client: &OwnedFd, port: u16) -> io::Result<TcpRoute> {
        let hosts = LOCALHOST
            .into_iter()
            .chain([IpAddr::V4(lab_link::addresses(0).ipv4)]);
        Ok(TcpRoute {
            node: Some(Arc::new(client.try_clone()?)),
            targets: hosts.map(|host| SocketAddr::new(host, port)).collect(),
            choice: TargetChoice::Listening,
            uploads: Arc::default(),
            downloads: Arc::clone(&self.responses),
            on_error: self.failures.sink(port),
        })
    }

    /// Returns `true` if a relay has read data of the command that it has not passed on.
    pub(super) fn is_writing(&self) -> bool {
        self.event_loop.synchronise();
        self.requests.is_writing() || self.responses.is_writing()
    }

    /// Ends the connections. Those of other senders than the `complete` ones are reset.
    pub(super) fn end(&self, complete: &HashSet<SenderPorts>) {
        self.requests.end(complete.clone());
        self.responses.end(complete.clone());
    }

    pub(super) fn failures(&self) -> Vec<RelayFailure> {
        let mut failures = lock(&self.failures.0).clone();
        let overflows =
            run_in(&self.server_node, count_overflows).or_log("cannot count the relay's overflows");
        if let Some(count @ 1..) = overflows {
            failures.push(RelayFailure {
                port: None,
                count,
                first: Arc::new(RelayError::Overflow),
            });
        }
        failures
    }

    /// Returns the unpublished TCP ports on which the command has listened without a connection.
    pub(super) fn unvisited_ports(&self, activity: &BridgeActivity) -> Vec<u16> {
        let mut ports = lock(&self.listened).clone();
        for published in &self.published {
            ports.remove(&published.port);
        }
        for server in activity.packets.keys() {
            if let Some((TransportProtocol::Tcp, port)) = server.port {
                ports.remove(&port);
            }
        }
        Vec::from_iter(ports)
    }
}

async fn watch_listeners(sockets: TcpSockets, listened: Arc<Mutex<BTreeSet<u16>>>) {
    loop {
        tokio::time::sleep(LISTENER_POLL).await;
        if let Some(ports) = sockets
            .listening_ports()
            .or_log("cannot list the command's servers")
        {
            lock(&listened).extend(ports);
        }
    }
}

/// Counts the packets that full sockets have dropped in the calling thread's network.
fn count_overflows() -> io::Result<u64> {
    let mut count = 0;
    for (file, name) in [("snmp", "RcvbufErrors"), ("netstat", "ListenOverflows")] {
        let text = fs::read_to_string(format!("/proc/thread-self/net/{file}"))?;
        count += read_counter(&text, name).ok_or(ErrorKind::InvalidData)?;
    }
    // This file has one counter in each line, and is missing without IPv6.
    let snmp6 = fs::read_to_string("/proc/thread-self/net/snmp6").unwrap_or_default();
    let ipv6 = snmp6.lines().find_map(|line| {
        line.strip_prefix("Udp6RcvbufErrors")?
            .trim()
            .parse::<u64>()
            .ok()
    });
    Ok(count + ipv6.unwrap_or(0))
}

/// Reads a counter from text in which each line of names is followed by a line of values.
fn read_counter(text: &str, name: &str) -> Option<u64> {
    text.lines()
        .zip(text.lines().skip(1))
        .find_map(|(names, values)| {
            let column = names.split(' ').position(|other| other == name)?;
            values.split(' ').nth(column)?.parse().ok()
        })
}

/// Returns the machine's loopback name servers that are behind a NAT rule, as Docker's is.
fn translated_name_servers(machine: &TcpSockets) -> Vec<SocketAddr> {
    let settings = fs::read_to_string("/etc/resolv.conf").or_log("cannot read /etc/resolv.conf");
    let servers: Vec<SocketAddr> = settings
        .iter()
        .flat_map(|text| text.lines())
        .filter_map(|line| line.strip_prefix("nameserver")?.split_whitespace().next())
        .filter_map(|host| host.parse::<IpAddr>().ok())
        .filter(IpAddr::is_loopback)
        .map(|host| SocketAddr::new(host, DNS_PORT))
        .filter(|server| {
            is_translated(machine, *server).or_log("cannot probe a name server") == Some(true)
        })
        .collect();
    tracing::debug!("name servers behind NAT: {servers:?}");
    servers
}

/// A DNS query for the address of `localhost`, without recursion. A malformed datagram could crash
/// a simple name server.
const PROBE_QUERY: &[u8] = b"lh\0\0\0\x01\0\0\0\0\0\0\x09localhost\0\0\x01\0\x01";

/// Returns `true` if datagrams to `server` are accepted although no socket has its address. A relay
/// to a server that is absent would turn each refusal into a timeout.
fn is_translated(machine: &TcpSockets, server: SocketAddr) -> io::Result<bool> {
    if machine.has_server(TransportProtocol::Udp, server, server)? {
        return Ok(false);
    }
    let probe = UdpSocket::bind((server.ip(), 0))?;
    probe.connect(server)?;
    // On the loopback interface, a refusal arrives within the call.
    probe.send(PROBE_QUERY)?;
    Ok(probe.take_error()?.is_none())
}

/// Decides whether a connection is for the command's own server or for one of the machine.
pub(super) struct ServerLocator {
    own: TcpSockets,
    machine: TcpSockets,
    /// Servers of the machine that a lookup does not find.
    translated: Vec<SocketAddr>,
    /// The machine's TCP ports that lead back to the command.
    published: Vec<PublishedPort>,
    proxied: HashSet<(TransportProtocol, SocketAddr)>,
    event_loop: RelayLoop,
    failures: FailureLog,
    requests: Arc<Transfers>,
}

impl ServerLocator {
    /// Relays the TCP connections that pass the gateway.
    pub(super) fn relay_outbound(&self, gateway: &OwnedFd) -> io::Result<()> {
        let failures = self.failures.clone();
        run_in(gateway, || {
            self.event_loop
                .serve_outbound(Arc::clone(&self.requests), move |port, error| {
                    failures.record(port, error);
                })
        })
    }

    /// Returns `true` if only the machine has this server, and opens its proxy. The calling thread
    /// must be in the server node.
    pub(super) fn is_relayed(&mut self, ends: Endpoints) -> bool {
        self.locate(ends).unwrap_or_else(|error| {
            self.failures.record(ends.server.port(), error.into());
            false
        })
    }

    fn locate(&mut self, ends: Endpoints) -> io::Result<bool> {
        let Endpoints {
            protocol,
            client,
            server,
        } = ends;
        let is_published = protocol == TransportProtocol::Tcp
            && self.published.iter().any(|port| port.listens_at(server));
        if is_published
            || !server.ip().is_loopback()
            || self.own.has_server(protocol, client, server)?
        {
            return Ok(false);
        }
        if !self.translated.contains(&server)
            && !self.machine.has_server(protocol, client, server)?
        {
            return require_lookups(protocol).map(|()| false);
        }
        if !self.proxied.contains(&(protocol, server)) {
            self.open_proxy(protocol, server)?;
            self.proxied.insert((protocol, server));
        }
        Ok(true)
    }

    /// Opens a socket in the server node that stands in for a server of the machine.
    fn open_proxy(&self, protocol: TransportProtocol, server: SocketAddr) -> io::Result<()> {
        tracing::debug!("relaying {protocol} to {server} of this machine");
        let on_error = self.failures.sink(server.port());
        if protocol == TransportProtocol::Udp {
            return self.event_loop.serve_udp(server, on_error);
        }
        let route = TcpRoute {
            node: None,
            targets: vec![server],
            choice: TargetChoice::All,
            uploads: Arc::clone(&self.requests),
            downloads: Arc::default(),
            on_error,
        };
        self.event_loop.serve_tcp(listen(server)?, route)
    }
}

/// Fails if the kernel cannot look up sockets, which it reports as it does a missing socket.
fn require_lookups(protocol: TransportProtocol) -> io::Result<()> {
    let any = (Ipv4Addr::LOCALHOST, 0);
    let sockets = TcpSockets::open()?;
    let is_found = |address| sockets.has_server(protocol, address, address);
    let (works, module) = match protocol {
        TransportProtocol::Udp => {
            let socket = UdpSocket::bind(any)?;
            (is_found(socket.local_addr()?), "udp_diag")
        }
        TransportProtocol::Tcp => {
            let socket = TcpListener::bind(any)?;
            (is_found(socket.local_addr()?), "tcp_diag")
        }
    };
    works?.ok_or_else(|| io::Error::other(format!("the kernel lacks the module {module}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_published_ports() {
        for (text, address, local) in [
            ("80", None, 80),
            ("8080:80", None, 8080),
            ("127.0.0.1:8080:80", Some(LOCALHOST[0]), 8080),
            ("[::1]:8080:80", Some(LOCALHOST[1]), 8080),
        ] {
            assert_eq!(
                text.parse(),
                Ok(PublishedPort {
                    address,
                    local,
                    port: 80
                })
            );
        }
        for wrong in [
            "",
            "0",
            "0:80",
            "80:",
            ":80",
            "65536",
            "web:80",
            "[::1]:0:80",
            "53/udp",
        ] {
            assert_eq!(
                wrong.parse::<PublishedPort>(),
                Err(ParsePublishError),
                "{wrong}"
            );
        }
    }

    proptest::proptest! {
        #[test]
        fn published_ports_keep_their_parts(
            address in proptest::prelude::any::<Option<IpAddr>>(),
            local in 1..=u16::MAX,
            port in 1..=u16::MAX,
        ) {
            let text = match address {
                Some(host) => format!("{}:{port}", SocketAddr::new(host, local)),
                None => format!("{local}:{port}"),
            };
            assert_eq!(text.parse(), Ok(PublishedPort { address, local, port }));
            assert_eq!(format!("{text}:1").parse::<PublishedPort>(), Err(ParsePublishError));
        }
    }

    #[test]
    fn failures_are_counted_by_port_and_kind() {
        let log = FailureLog::default();
        for port in [80, 81, 80] {
            log.record(port, RelayError::NoServer);
        }
        log.record(80, RelayError::OutOfFiles);
        let failures = lock(&log.0);
        assert_eq!(failures.len(), 3);
        assert_eq!(
            failures[0].to_string(),
            "the relay to port 80 failed 2 times: the command has no server on this port"
        );
    }

    #[test]
    fn reads_the_kernels_counters() {
        let text = "Tcp: InErrs\nTcp: 1\nUdp: NoPorts RcvbufErrors\nUdp: 2 3\n";
        assert_eq!(read_counter(text, "RcvbufErrors"), Some(3));
        assert_eq!(read_counter(text, "ListenOverflows"), None);
    }
}
