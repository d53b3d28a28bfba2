//! [`Node`]: opens sockets and runs programs inside a node of a lab.

use std::ffi::OsStr;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::process::Command;
use std::time::Duration;
use std::{fmt, io};

use socket2::{Socket, Type};

use crate::{Lab, command};
use longhaul_agent::lab_link;
use longhaul_core::topology::NodeIndex;
use longhaul_netns::addressing::{hosts_file, known_names};
use longhaul_netns::proxy_exceptions;

/// The listen backlog, the same as the standard library uses.
const BACKLOG: i32 = 128;

/// A node of a [`Lab`].
///
/// Its sockets are ordinary ones that any thread can use. Any port may be bound, including those
/// below 1024, and no port conflicts with another node, another lab or the machine.
///
/// The test itself stays in the machine's network: a library that opens its own sockets reaches the
/// lab only in a program that [`command`](Self::command) has started.
#[derive(Clone, Copy)]
pub struct Node<'lab> {
    lab: &'lab Lab,
    index: NodeIndex,
}

impl<'lab> Node<'lab> {
    pub(crate) fn new(lab: &'lab Lab, index: NodeIndex) -> Self {
        Self { lab, index }
    }

    /// Returns the node's name.
    pub fn name(self) -> &'lab str {
        self.lab.topology()[self.index].name.as_str()
    }

    /// Returns the IPv4 address at which the other nodes reach this one.
    pub fn ipv4(self) -> Ipv4Addr {
        lab_link::addresses(self.index).ipv4
    }

    /// Returns the IPv6 address at which the other nodes reach this one.
    pub fn ipv6(self) -> Ipv6Addr {
        lab_link::addresses(self.index).ipv6
    }

    /// Listens on a TCP port of all IPv4 addresses of the node. Port 0 picks a free one.
    pub fn tcp_listener(self, port: u16) -> io::Result<TcpListener> {
        self.tcp_listener_at((Ipv4Addr::UNSPECIFIED, port))
    }

    /// Listens on one address of the node, such as its IPv6 address.
    pub fn tcp_listener_at(self, address: impl Into<SocketAddr>) -> io::Result<TcpListener> {
        let address = address.into();
        let socket = self.socket(address, Type::STREAM)?;
        socket.set_reuse_address(true)?;
        socket.bind(&address.into())?;
        socket.listen(BACKLOG)?;
        Ok(socket.into())
    }

    /// Connects from this node to `host`: a node's name, an IP address or `localhost`.
    ///
    /// Across a partition this blocks for about two minutes, as on a real network.
    pub fn tcp_connect(self, host: &str, port: u16) -> io::Result<TcpStream> {
        let address = self.resolve(host, port)?;
        let socket = self.socket(address, Type::STREAM)?;
        loop {
            match socket.connect(&address.into()) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                result => return result.map(|()| socket.into()),
            }
        }
    }

    /// Like [`tcp_connect`](Self::tcp_connect), but fails with [`io::ErrorKind::TimedOut`] after
    /// `timeout`.
    pub fn tcp_connect_timeout(
        self,
        host: &str,
        port: u16,
        timeout: Duration,
    ) -> io::Result<TcpStream> {
        let address = self.resolve(host, port)?;
        let socket = self.socket(address, Type::STREAM)?;
        socket.connect_timeout(&address.into(), timeout)?;
        Ok(socket.into())
    }

    /// Binds a UDP socket to a port of all IPv4 addresses of the node. Port 0 picks a free one.
    ///
    /// ```
    /// # let lab = longhaul_lab::Lab::builder().nodes(["paris", "tokyo"]).start()?;
    /// let server = lab.node("tokyo").udp_socket(53)?;
    /// let client = lab.node("paris").udp_socket(0)?;
    /// client.send_to(b"hello", (lab.node("tokyo").ipv4(), 53))?;
    /// let (_, sender) = server.recv_from(&mut [0; 16])?;
    /// assert_eq!(sender.ip(), lab.node("paris").ipv4());
    /// # Ok::<(), longhaul_lab::Error>(())
    /// ```
    pub fn udp_socket(self, port: u16) -> io::Result<UdpSocket> {
        self.udp_socket_at((Ipv4Addr::UNSPECIFIED, port))
    }

    /// Binds a UDP socket to one address of the node, such as its IPv6 address.
    pub fn udp_socket_at(self, address: impl Into<SocketAddr>) -> io::Result<UdpSocket> {
        let address = address.into();
        let socket = self.socket(address, Type::DGRAM)?;
        socket.bind(&address.into())?;
        Ok(socket.into())
    }

    /// Returns a command whose program runs in this node.
    ///
    /// The program resolves the names of all nodes, has the node's name as its host name, and sees
    /// the machine's files. It runs as root of the lab, and has the caller's rights outside. It
    /// has no route to the machine's network.
    ///
    /// The program and its descendants are killed when the lab ends, unless they have left for a
    /// network namespace of their own. Spawning fails once the lab has ended.
    ///
    /// ```
    /// # let lab = longhaul_lab::Lab::builder().nodes(["paris", "tokyo"]).start()?;
    /// let output = lab.node("paris").command("getent").args(["ahostsv4", "tokyo"]).output()?;
    /// let address = lab.node("tokyo").ipv4().to_string();
    /// assert!(output.stdout.starts_with(address.as_bytes()));
    /// # Ok::<(), longhaul_lab::Error>(())
    /// ```
    pub fn command(self, program: impl AsRef<OsStr>) -> Command {
        let namespaces = self.lab.with_broker(self.index, |broker, namespaces| {
            broker.watch(&namespaces.net)?;
            Ok(namespaces)
        });
        let host_name = known_names(self.lab.topology()).swap_remove(self.index);
        let mut command = Command::new(program);
        command.envs(proxy_exceptions(
            || hosts_file(self.lab.topology()),
            std::env::vars_os(),
        ));
        command::start_in(&mut command, namespaces, host_name, self.lab.liveness());
        command
    }

    fn socket(self, address: SocketAddr, kind: Type) -> io::Result<Socket> {
        self.lab.with_broker(self.index, |broker, namespaces| {
            broker.socket(&namespaces.net, address, kind)
        })
    }

    fn resolve(self, host: &str, port: u16) -> io::Result<SocketAddr> {
        let address: IpAddr = match (host.parse(), self.lab.find(host)) {
            (Ok(address), _) => address,
            (_, Ok(index)) => Self::new(self.lab, index).ipv4().into(),
            _ if host == "localhost" => Ipv4Addr::LOCALHOST.into(),
            (_, Err(error)) => return Err(io::Error::new(io::ErrorKind::NotFound, error)),
        };
        Ok(SocketAddr::new(address, port))
    }
}

/// Sockets of tokio, with the feature `tokio`. Like all of them, these panic outside a runtime.
///
/// `tokio::process::Command::from` converts the result of [`command`](Self::command).
///
/// ```
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), longhaul_lab::Error> {
/// # let lab = longhaul_lab::Lab::builder().nodes(["paris", "tokyo"]).start()?;
/// let listener = lab.node("tokyo").tokio_tcp_listener(443)?;
/// let _stream = lab.node("paris").tokio_tcp_connect("tokyo", 443).await?;
/// let (_, client) = listener.accept().await?;
/// assert_eq!(client.ip(), lab.node("paris").ipv4());
/// # Ok(())
/// # }
/// ```
#[cfg(feature = "tokio")]
impl Node<'_> {
    /// Like [`tcp_listener`](Self::tcp_listener), for tokio.
    pub fn tokio_tcp_listener(self, port: u16) -> io::Result<tokio::net::TcpListener> {
        let listener = self.tcp_listener(port)?;
        listener.set_nonblocking(true)?;
        tokio::net::TcpListener::from_std(listener)
    }

    /// Like [`tcp_connect`](Self::tcp_connect), for tokio.
    pub async fn tokio_tcp_connect(
        self,
        host: &str,
        port: u16,
    ) -> io::Result<tokio::net::TcpStream> {
        let address = self.resolve(host, port)?;
        let socket = self.socket(address, Type::STREAM)?;
        socket.set_nonblocking(true)?;
        tokio::net::TcpSocket::from_std_stream(socket.into())
            .connect(address)
            .await
    }

    /// Like [`udp_socket`](Self::udp_socket), for tokio.
    pub fn tokio_udp_socket(self, port: u16) -> io::Result<tokio::net::UdpSocket> {
        let socket = self.udp_socket(port)?;
        socket.set_nonblocking(true)?;
        tokio::net::UdpSocket::from_std(socket)
    }
}

impl fmt::Debug for Node<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Node").field(&self.name()).finish()
    }
}
