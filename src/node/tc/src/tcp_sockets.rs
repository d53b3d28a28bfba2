//! Finds servers, and lists and resets TCP connections, through the kernel's `sock_diag` interface.

mod forged_resets;

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::{fs, io};

use nix::sys::socket::SockProtocol;

use crate::netlink::raw_socket::{self, DUMP, RawSocket, field};
use longhaul_shaping::TransportProtocol;

const LIST: u16 = 20;
const DESTROY: u16 = 21;
const IPV4: u8 = 2;
const IPV6: u8 = 10;
const TCP: u8 = 6;

/// Bit masks of TCP states: `LISTEN`, and all others except `TIME_WAIT` and `CLOSE`.
const LISTENING: u32 = 1 << 10;
const CONNECTED: u32 = 0b1011_0011_1110;

/// A `struct inet_diag_sockid`: ports, addresses, interface and the socket's unique number.
type SocketId = [u8; 48];

/// The offset of that number, in which all bits are set to match any socket.
const ANY_SOCKET: usize = 40;
/// The offset of the interface's index.
const INTERFACE: usize = 36;
const LOOPBACK_INDEX: u32 = 1;

#[derive(Debug, Clone, Copy)]
pub struct TcpSocket {
    pub local: SocketAddr,
    pub peer: SocketAddr,
    /// Bytes that a connection has received and its program has not read.
    pub unread: u32,
    /// Bytes of data that were written to a connection and have not been acknowledged.
    pub unacknowledged: u32,
    /// True if the server has not answered yet.
    pub is_opening: bool,
    /// True if the program has closed the connection, or at least its own direction.
    pub is_closing: bool,
    /// True if the other end has done so.
    pub is_peer_closing: bool,
    /// The number of timeouts since the last acknowledgement.
    pub retransmissions: u8,
    family: u8,
    id: SocketId,
}

impl TcpSocket {
    /// Returns `true` if the program has closed the connection, but its data may be sent again.
    pub const fn is_abandoned(&self) -> bool {
        self.is_closing && self.unacknowledged > 0
    }
}

/// The TCP sockets of the network namespace in which this was opened.
#[derive(Debug)]
pub struct TcpSockets(RawSocket);

impl TcpSockets {
    pub fn open() -> io::Result<Self> {
        RawSocket::open(SockProtocol::NetlinkSockDiag).map(Self)
    }

    pub fn listening_ports(&self) -> io::Result<BTreeSet<u16>> {
        Ok(self
            .list(LISTENING)?
            .iter()
            .map(|socket| socket.local.port())
            .collect())
    }

    /// Returns one address for each port on which servers listen only at loopback addresses.
    pub fn loopback_servers(&self) -> io::Result<Vec<SocketAddr>> {
        let (mut local, reachable): (Vec<_>, Vec<_>) = self
            .list(LISTENING)?
            .into_iter()
            .map(|socket| socket.local)
            .partition(|address| address.ip().is_loopback());
        let mut ports: BTreeSet<_> = reachable.iter().map(SocketAddr::port).collect();
        local.retain(|address| ports.insert(address.port()));
        Ok(local)
    }

    pub fn connections(&self) -> io::Result<Vec<TcpSocket>> {
        self.list(CONNECTED)
    }

    /// Returns `true` if a UDP socket has received a datagram that its program has not read.
    pub fn has_unread_datagrams(&self) -> io::Result<bool> {
        let sockets = self.list_of(TransportProtocol::Udp, u32::MAX)?;
        Ok(sockets.iter().any(|socket| socket.unread > 0))
    }

    /// Returns `true` if a socket accepts TCP connections or UDP datagrams from `client` at
    /// `server`, if they arrive on the loopback interface.
    pub fn has_server(
        &self,
        protocol: TransportProtocol,
        client: SocketAddr,
        server: SocketAddr,
    ) -> io::Result<bool> {
        // The lookup for UDP takes the two ends in the opposite order. No connection has port 0.
        let ends = match protocol {
            TransportProtocol::Udp => [client, server],
            TransportProtocol::Tcp => [server, SocketAddr::new(client.ip(), 0)],
        };
        let mut id: SocketId = [0; 48];
        for (end, (port, address)) in ends.into_iter().zip([(0, 4), (2, 20)]) {
            id[port..][..2].copy_from_slice(&end.port().to_be_bytes());
            match end.ip() {
                IpAddr::V4(ip) => id[address..][..4].copy_from_slice(&ip.octets()),
                IpAddr::V6(ip) => id[address..][..16].copy_from_slice(&ip.octets()),
            }
        }
        // Without an interface, the lookup misses a socket that is bound to one, as that of
        // systemd-resolved is.
        id[INTERFACE..ANY_SOCKET].copy_from_slice(&LOOPBACK_INDEX.to_ne_bytes());
        id[ANY_SOCKET..].fill(0xff);
        let mut request = query(if server.is_ipv4() { IPV4 } else { IPV6 }, u32::MAX, &id);
        request[1] = protocol.number();
        match self.0.exchange(&raw_socket::message(LIST, 0, &request)) {
            Err(error) if error.raw_os_error() == Some(libc::ENOENT) => Ok(false),
            result => result.map(|_| true),
        }
    }

    /// Aborts the selected connections, which sends a reset to their peers, and returns their
    /// number. The caller must keep new ones from being opened.
    pub fn reset(&self, is_selected: impl Fn(&TcpSocket) -> bool) -> io::Result<usize> {
        let mut aborted = BTreeSet::new();
        // A listing can miss a connection whose handshake ends meanwhile.
        for _ in 0..2 {
            for socket in self.list(CONNECTED)?.into_iter().filter(&is_selected) {
                let request =
                    raw_socket::message(DESTROY, 0, &query(socket.family, CONNECTED, &socket.id));
                match self.0.exchange(&request) {
                    Ok(_) => _ = aborted.insert(socket.id),
                    Err(error)
                        if matches!(error.raw_os_error(), Some(libc::ENOENT | libc::ESTALE)) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(aborted.len())
    }

    fn list(&self, states: u32) -> io::Result<Vec<TcpSocket>> {
        self.list_of(TransportProtocol::Tcp, states)
    }

    fn list_of(&self, protocol: TransportProtocol, states: u32) -> io::Result<Vec<TcpSocket>> {
        let mut sockets = Vec::new();
        for family in [IPV4, IPV6] {
            let mut body = query(family, states, &[0; 48]);
            body[1] = protocol.number();
            let request = raw_socket::message(LIST, DUMP, &body);
            sockets.extend(
                self.0
                    .exchange(&request)?
                    .iter()
                    .filter_map(|body| parse(body)),
            );
        }
        Ok(sockets)
    }
}

/// Returns the ports that the kernel gives to sockets which ask for none, in the calling thread's
/// network namespace.
pub fn ephemeral_ports() -> io::Result<RangeInclusive<u16>> {
    let range = fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range")?;
    let mut ports = range.split_whitespace().flat_map(str::parse);
    let (first, last) = ports
        .next()
        .zip(ports.next())
        .ok_or(io::ErrorKind::InvalidData)?;
    Ok(first..=last)
}

/// Encodes a `struct inet_diag_req_v2`.
fn query(family: u8, states: u32, id: &SocketId) -> Vec<u8> {
    [&[family, TCP, 0, 0][..], &states.to_ne_bytes(), id].concat()
}

/// Parses a `struct inet_diag_msg`. Returns `None` for the remains of a closed socket, which older
/// kernels cannot abort.
fn parse(body: &[u8]) -> Option<TcpSocket> {
    const TIME_WAIT_TIMER: u8 = 3;
    const SYN_SENT: u8 = 2;
    /// `SYN_SENT`, `FIN_WAIT1`, `LAST_ACK` and `CLOSING`, in which a flag counts as a byte.
    const FLAG_PENDING: [u8; 4] = [2, 4, 9, 11];
    /// `FIN_WAIT1`, `FIN_WAIT2`, `LAST_ACK` and `CLOSING`.
    const CLOSING: [u8; 4] = [4, 5, 9, 11];
    /// `CLOSE_WAIT`, `LAST_ACK` and `CLOSING`.
    const PEER_CLOSING: [u8; 3] = [8, 9, 11];
    let [family, state, timer, retransmissions] = field(body, 0)?;
    let id: SocketId = field(body, 4).filter(|_| timer != TIME_WAIT_TIMER)?;
    let [local, peer] = [(0, 4), (2, 20)].map(|(port, address)| {
        let address = match family {
            IPV4 => IpAddr::from(field::<4>(&id, address)?),
            _ => Ipv6Addr::from(field::<16>(&id, address)?).to_canonical(),
        };
        Some(SocketAddr::new(
            address,
            u16::from_be_bytes(field(&id, port)?),
        ))
    });
    Some(TcpSocket {
        local: local?,
        peer: peer?,
        unread: u32::from_ne_bytes(field(body, 56)?),
        unacknowledged: u32::from_ne_bytes(field(body, 60)?)
            .saturating_sub(u32::from(FLAG_PENDING.contains(&state))),
        is_opening: state == SYN_SENT,
        is_closing: CLOSING.contains(&state),
        is_peer_closing: PEER_CLOSING.contains(&state),
        retransmissions,
        family,
        id,
    })
}
