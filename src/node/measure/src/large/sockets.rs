//! The sockets of the tests with large packets, whose packets do not count as a program's traffic.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::time::Duration;

use socket2::{Domain, Socket, Type};

/// The hop limit by which the sender's counters recognise these packets. No system has it as its
/// default, and unlike a mark it needs no rights and affects no route.
pub const TEST_HOP_LIMIT: u8 = 251;

const BACKLOG: i32 = 128;

fn open(address: SocketAddr, kind: Type) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), kind, None)?;
    match address {
        SocketAddr::V4(_) => socket.set_ttl_v4(TEST_HOP_LIMIT.into())?,
        SocketAddr::V6(_) => socket.set_unicast_hops_v6(TEST_HOP_LIMIT.into())?,
    }
    Ok(socket)
}

fn bind(address: IpAddr, kind: Type) -> io::Result<Socket> {
    let address = SocketAddr::new(address, 0);
    let socket = open(address, kind)?;
    socket.bind(&address.into())?;
    Ok(socket)
}

pub(super) fn listen_tcp(address: IpAddr) -> io::Result<TcpListener> {
    let socket = bind(address, Type::STREAM)?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

pub(super) fn connect_tcp(to: SocketAddr, timeout: Duration) -> io::Result<TcpStream> {
    let socket = open(to, Type::STREAM)?;
    socket.connect_timeout(&to.into(), timeout)?;
    Ok(socket.into())
}

pub(super) fn bind_udp(address: IpAddr) -> io::Result<UdpSocket> {
    bind(address, Type::DGRAM).map(Into::into)
}

pub(super) fn connect_udp(to: SocketAddr) -> io::Result<UdpSocket> {
    let socket = bind_udp(match to {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    })?;
    socket.connect(to)?;
    Ok(socket)
}
