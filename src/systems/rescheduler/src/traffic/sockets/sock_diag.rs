//! TCP sockets and their counters, from the kernel's `sock_diag` interface.

use std::fs::File;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::time::Duration;

use netlink_sys::{Socket, SocketAddr};
use nix::errno::Errno;
use nix::libc;
use nix::libc::NETLINK_SOCK_DIAG;
use nix::sys::socket::{MsgFlags, recv, send, setsockopt, sockopt};
use nix::sys::time::{TimeVal, TimeValLike};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLMSG_ERROR: u16 = 2;
const NLMSG_DONE: u16 = 3;
const NLM_F_REQUEST: u16 = 1;
/// `NLM_F_REQUEST | NLM_F_DUMP`.
const DUMP_FLAGS: u16 = 0x301;
const INET_DIAG_INFO: u16 = 2;
/// `SKNLGRP_INET_TCP_DESTROY` and `SKNLGRP_INET6_TCP_DESTROY`, as a mask of groups.
const DESTROY_GROUPS: u32 = 0b101;
const AF_INET: u8 = 2;
const AF_INET6: u8 = 10;
const IPPROTO_TCP: u8 = 6;

/// The sizes of `struct nlmsghdr`, `struct inet_diag_req_v2` and `struct inet_diag_msg`.
const HEADER_BYTES: usize = 16;
const REQUEST_BYTES: u32 = 56;
const SOCKET_BYTES: usize = 72;

const TCP_LISTEN: u8 = 10;
/// The TCP states after the peer has sent a FIN: `CLOSE`, `CLOSE_WAIT`, `LAST_ACK` and `CLOSING`.
const AFTER_FIN: [u8; 4] = [7, 8, 9, 11];

/// Bit mask that selects the TCP state `LISTEN`.
pub(super) const LISTENING: u32 = 1 << TCP_LISTEN;
/// Bit mask of all TCP states except `SYN_SENT`, `SYN_RECV`, `TIME_WAIT` and `CLOSE`.
pub(super) const OPEN: u32 = 0b1111_0011_0010;

/// Size of the receive buffer for socket events. The default buffer holds fewer than 200 events.
const EVENT_BUFFER_BYTES: usize = 8 << 20;
/// Size of the read buffer. The kernel fills the messages of a dump up to 32 KiB.
const RECEIVE_BYTES: usize = 32 << 10;

/// A TCP socket's cumulative counters since its creation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct SocketCounters {
    pub(super) bytes_in: u64,
    pub(super) bytes_out: u64,
    /// Number of received segments that carried data. The kernel's counter has 32 bits.
    pub(super) segments_in: u32,
    pub(super) segments_out: u32,
}

/// The times that the kernel keeps for a TCP socket.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct SocketTimes {
    /// The time since data was last sent. It advances in the kernel's ticks of up to 10 ms.
    pub(super) since_sent: Duration,
    pub(super) since_received: Duration,
    /// The shortest recent round trip. The smoothed one would include delayed acknowledgements.
    pub(super) round_trip: Option<Duration>,
}

/// An address family and a `struct inet_diag_sockid`, by which the kernel finds one socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SocketId(pub(super) u8, pub(super) [u8; 48]);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct TcpSocket {
    pub(super) id: SocketId,
    /// The kernel's unique ID of the socket, which is the same in `sock_diag` dumps and close
    /// events.
    pub(super) cookie: u64,
    pub(super) local: IpAddr,
    pub(super) port: u16,
    pub(super) peer: IpAddr,
    pub(super) peer_port: u16,
    pub(super) is_listening: bool,
    pub(super) times: SocketTimes,
    pub(super) counters: SocketCounters,
}

fn field<const N: usize>(bytes: &[u8], offset: usize) -> Option<[u8; N]> {
    bytes.get(offset..)?.first_chunk().copied()
}

/// Parses a `struct tcp_info` of Linux 4.19 or later.
fn parse_counters(info: &[u8], state: u8) -> Option<SocketCounters> {
    let received = u64::from_ne_bytes(field(info, 128)?);
    let sent = u64::from_ne_bytes(field(info, 200)?);
    let retransmitted = u64::from_ne_bytes(field(info, 208)?);
    let retransmissions = u32::from_ne_bytes(field(info, 100)?);
    Some(SocketCounters {
        // The kernel counts a FIN as one byte. For a closed socket, there is no way to tell whether
        // it received one.
        bytes_in: received.saturating_sub(AFTER_FIN.contains(&state).into()),
        bytes_out: sent.saturating_sub(retransmitted),
        segments_in: u32::from_ne_bytes(field(info, 152)?),
        segments_out: u32::from_ne_bytes(field(info, 156)?).wrapping_sub(if retransmitted > 0 {
            retransmissions
        } else {
            0
        }),
    })
}

fn parse_times(info: &[u8]) -> Option<SocketTimes> {
    let [sent, received, round_trip] =
        [44, 52, 148].map(|offset| field(info, offset).map(u32::from_ne_bytes));
    Some(SocketTimes {
        since_sent: Duration::from_millis(sent?.into()),
        since_received: Duration::from_millis(received?.into()),
        round_trip: round_trip
            .filter(|micros| *micros != u32::MAX)
            .map(|micros| Duration::from_micros(micros.into())),
    })
}

/// Parses a `struct inet_diag_msg` with its attributes. Returns `None` if it has no counters.
fn parse_socket(message: &[u8]) -> Option<TcpSocket> {
    let [family, state] = field(message, 0)?;
    let [local, peer] = [8, 24].map(|offset| match family {
        AF_INET => Some(IpAddr::from(Ipv4Addr::from(field::<4>(message, offset)?))),
        AF_INET6 => Some(Ipv6Addr::from(field::<16>(message, offset)?).to_canonical()),
        _ => None,
    });
    let mut attributes = message.get(SOCKET_BYTES..)?;
    let info = loop {
        let length = usize::from(u16::from_ne_bytes(field(attributes, 0)?));
        let value = attributes.get(4..length)?;
        if u16::from_ne_bytes(field(attributes, 2)?) == INET_DIAG_INFO {
            break value;
        }
        attributes = attributes.get(length.next_multiple_of(4)..)?;
    };
    Some(TcpSocket {
        cookie: u64::from_ne_bytes(field(message, 44)?),
        local: local?,
        port: u16::from_be_bytes(field(message, 4)?),
        peer: peer?,
        peer_port: u16::from_be_bytes(field(message, 6)?),
        id: SocketId(family, field(message, 4)?),
        times: parse_times(info)?,
        is_listening: state == TCP_LISTEN,
        counters: parse_counters(info, state)?,
    })
}

/// Appends the sockets in a netlink datagram to `sockets`. Returns `true` if the datagram ends a
/// dump.
fn parse_datagram(mut bytes: &[u8], sockets: &mut Vec<TcpSocket>) -> io::Result<bool> {
    while let (Some(length), Some(kind)) = (field(bytes, 0), field(bytes, 4)) {
        let length = u32::from_ne_bytes(length) as usize;
        let payload = bytes
            .get(HEADER_BYTES..length)
            .ok_or(io::ErrorKind::InvalidData)?;
        match u16::from_ne_bytes(kind) {
            NLMSG_DONE | NLMSG_ERROR => {
                return match field(payload, 0).map_or(0, i32::from_ne_bytes) {
                    0 => Ok(true),
                    code => Err(io::Error::from_raw_os_error(code.saturating_neg())),
                };
            }
            _ => sockets.extend(parse_socket(payload)),
        }
        bytes = bytes.get(length.next_multiple_of(4)..).unwrap_or_default();
    }
    Ok(false)
}

/// A handle for querying the sockets of the network namespace in which it was opened. It keeps that
/// namespace alive.
pub(super) struct SockDiagHandle {
    requests: Socket,
    events: Socket,
    /// The files `sockstat` and, if the kernel has IPv6, `sockstat6`.
    statistics: Vec<File>,
}

impl SockDiagHandle {
    pub(super) fn open() -> io::Result<Self> {
        let requests = Socket::new(NETLINK_SOCK_DIAG)?;
        requests.bind_auto()?;
        requests.connect(&SocketAddr::new(0, 0))?;
        setsockopt(&requests, sockopt::ReceiveTimeout, &TimeVal::seconds(10))?;
        let events = Socket::new(NETLINK_SOCK_DIAG)?;
        // Without NET_ADMIN, `net.core.rmem_max` limits the buffer. Overflows are reported.
        if setsockopt(&events, sockopt::RcvBufForce, &EVENT_BUFFER_BYTES).is_err() {
            setsockopt(&events, sockopt::RcvBuf, &EVENT_BUFFER_BYTES)?;
        }
        events.bind(&SocketAddr::new(0, DESTROY_GROUPS))?;
        let statistics = ["sockstat", "sockstat6"]
            .iter()
            .map_while(|name| File::open(format!("/proc/thread-self/net/{name}")).ok())
            .collect();
        Ok(Self {
            requests,
            events,
            statistics,
        })
    }

    /// Returns the number of listening and connected sockets, if the kernel reports it.
    pub(super) fn count(&self) -> Option<usize> {
        let counts = self.statistics.iter().map(|file| {
            let mut buffer = [0; 256];
            let length = file.read_at(&mut buffer, 0).ok()?;
            let text = std::str::from_utf8(&buffer[..length]).ok()?;
            // The line starts like `TCP: inuse 2`.
            let line = text.lines().find(|line| line.starts_with("TCP"))?;
            line.split(' ').nth(2)?.parse::<usize>().ok()
        });
        counts
            .sum::<Option<usize>>()
            .filter(|_| !self.statistics.is_empty())
    }

    /// Lists the sockets whose TCP state is in the bit mask `states`.
    pub(super) fn dump(&self, states: u32) -> io::Result<Vec<TcpSocket>> {
        let mut sockets = Vec::new();
        let mut buffer = vec![0; RECEIVE_BYTES];
        let socket = self.requests.as_raw_fd();
        // IPv4 callers of a dual-stack listener are in the IPv6 dump.
        for family in [AF_INET, AF_INET6] {
            let request = request(DUMP_FLAGS, states, &SocketId(family, [0; 48]));
            send(socket, &request, MsgFlags::empty())?;
            loop {
                let length = match recv(socket, &mut buffer, MsgFlags::empty()) {
                    Err(Errno::EINTR) => continue,
                    length => length?,
                };
                match parse_datagram(&buffer[..length], &mut sockets) {
                    Ok(false) => {}
                    Ok(true) => break,
                    // The kernel was built without IPv6 support.
                    Err(error)
                        if family == AF_INET6 && error.raw_os_error() == Some(libc::ENOENT) =>
                    {
                        break;
                    }
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(sockets)
    }

    /// Returns the state of one socket, unless it is closed. Unlike a dump, this does not walk the
    /// kernel's table of all sockets.
    pub(super) fn find(&self, id: &SocketId) -> io::Result<Option<TcpSocket>> {
        let socket = self.requests.as_raw_fd();
        send(socket, &request(NLM_F_REQUEST, OPEN, id), MsgFlags::empty())?;
        let mut buffer = [0; 2_048];
        let length = recv(socket, &mut buffer, MsgFlags::empty())?;
        let mut found = Vec::new();
        match parse_datagram(&buffer[..length], &mut found) {
            Err(error) if matches!(error.raw_os_error(), Some(libc::ENOENT | libc::ESTALE)) => {
                Ok(None)
            }
            result => result.map(|_| found.pop()),
        }
    }

    /// Appends the sockets that were closed since the last call. Returns `true` if events were
    /// lost.
    pub(super) fn read_closed(&self, sockets: &mut Vec<TcpSocket>) -> io::Result<bool> {
        let mut has_overflowed = false;
        let mut buffer = [0; 1_024];
        loop {
            match recv(self.events.as_raw_fd(), &mut buffer, MsgFlags::MSG_DONTWAIT) {
                Ok(length) => _ = parse_datagram(&buffer[..length], sockets)?,
                Err(Errno::ENOBUFS) => has_overflowed = true,
                Err(Errno::EAGAIN) => return Ok(has_overflowed),
                Err(error) => return Err(error.into()),
            }
        }
    }
}

fn request(flags: u16, states: u32, SocketId(family, id): &SocketId) -> Vec<u8> {
    [
        &(16 + REQUEST_BYTES).to_ne_bytes()[..],
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &flags.to_ne_bytes(),
        &[0; 8],
        &[*family, IPPROTO_TCP, 1 << (INET_DIAG_INFO - 1), 0],
        &states.to_ne_bytes(),
        id,
    ]
    .concat()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn dump_reports_counters_of_accepted_socket() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let mut client = TcpStream::connect(address).unwrap();
        let (mut server, _) = listener.accept().unwrap();
        for _ in 0..10 {
            client.write_all(&[0; 200]).unwrap();
            server.read_exact(&mut [0; 200]).unwrap();
            server.write_all(&[0; 5_000]).unwrap();
            client.read_exact(&mut [0; 5_000]).unwrap();
        }
        let mut sockets = SockDiagHandle::open().unwrap().dump(OPEN).unwrap();
        sockets.retain(|socket| (socket.local, socket.port) == (address.ip(), address.port()));
        sockets.sort_by_key(|socket| socket.is_listening);
        let [accepted, listening] = sockets[..] else {
            panic!("{sockets:?}");
        };
        assert!(listening.is_listening);
        let expected = SocketCounters {
            bytes_in: 2_000,
            bytes_out: 50_000,
            segments_in: 10,
            segments_out: 10,
        };
        assert_eq!(accepted.counters, expected);

        client.write_all(&[0]).unwrap();
        server.read_exact(&mut [0]).unwrap();
        std::thread::sleep(Duration::from_millis(60));
        server.write_all(&[0]).unwrap();
        client.read_exact(&mut [0]).unwrap();
        let diag = SockDiagHandle::open().unwrap();
        assert!(diag.count() >= Some(3));
        assert!(diag.find(&listening.id).unwrap().is_some());
        let found = diag.find(&accepted.id).unwrap().unwrap();
        assert_eq!(found.peer_port, client.local_addr().unwrap().port());
        let times = found.times;
        assert!(times.since_received >= times.since_sent + Duration::from_millis(40));
        assert!(times.round_trip.is_some());
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: proptest::test_runner::RngSeed::Fixed(1),
            ..ProptestConfig::default()
        })]

        #[test]
        fn truncated_messages_yield_no_socket(length in 0..SOCKET_BYTES + 4 + 216) {
            let mut message = vec![0; SOCKET_BYTES + 4 + 216];
            message[0] = AF_INET;
            message[SOCKET_BYTES..][..2].copy_from_slice(&220_u16.to_ne_bytes());
            message[SOCKET_BYTES + 2..][..2].copy_from_slice(&INET_DIAG_INFO.to_ne_bytes());
            prop_assert!(parse_socket(&message).is_some());
            prop_assert_eq!(parse_socket(&message[..length]), None);
        }
    }
}
