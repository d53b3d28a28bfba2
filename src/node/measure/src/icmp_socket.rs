//! An ICMP socket with kernel timestamps, shared by all destinations of one address family.
// The socket options for the ICMP filter and the drop count have no safe wrapper.
#![allow(unsafe_code)]

use std::io;
use std::net::{IpAddr, SocketAddrV4, SocketAddrV6};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::time::{SystemTime, UNIX_EPOCH};

use longhaul_core::log::OrLog;
use nix::cmsg_space;
use nix::errno::Errno;
use nix::sys::socket::{
    AddressFamily, ControlMessageOwned, MsgFlags, SockFlag, SockProtocol, SockType, SockaddrIn,
    SockaddrIn6, SockaddrStorage, TimestampingFlag, Timestamps, recvmsg, sendto, setsockopt,
    socket, sockopt,
};

use super::icmp_echo::{
    EchoKind, IpFamily, MESSAGE, ProbeId, parse, parse_message, trailing_probe,
};
use super::probe::ProbeError;

/// `SOF_TIMESTAMPING_TX_SCHED`: stamp a packet before it enters the queueing discipline, and before
/// the egress hook.
const TX_SCHED: u32 = 1 << 8;
/// `SOF_TIMESTAMPING_OPT_CMSG`: allows timestamps together with other control messages.
const OPT_CMSG: u32 = 1 << 10;
/// Socket option number of the ICMP type filter, which happens to be the same for IPv4 and IPv6.
const ICMP_FILTER: libc::c_int = 1;
const ICMP6_FILTER: libc::c_int = 1;
/// Requested buffer size. Delayed packets count against the send buffer until they leave.
const BUFFER: usize = 8 << 20;
/// Number of values that `SO_MEMINFO` returns (`SK_MEMINFO_VARS`).
const MEMORY_VALUES: usize = 9;
/// Index of the drop count among the `SO_MEMINFO` values (`SK_MEMINFO_DROPS`).
const MEMORY_DROPS: usize = 8;
/// Maximum number of packets read at once, so that a flood of unrelated pings cannot stall sending.
const BURST: usize = 256;
/// Size of the read buffer; any probe fits, with all its headers.
const MAX_PACKET: usize = 256;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SocketKind {
    /// A raw socket, which receives peers' echo requests as well as replies. Needs `CAP_NET_RAW`.
    Raw,
    /// A ping socket, which receives only replies. The user's group must be in
    /// `net.ipv4.ping_group_range`.
    Ping,
}

/// A socket that receives timestamped echo messages of one address family.
pub(super) struct IcmpSocket {
    fd: OwnedFd,
    pub(super) family: IpFamily,
    socket_kind: SocketKind,
    control: Vec<u8>,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum SocketEvent {
    /// A probe or reply arrived at this time, in nanoseconds of the real-time clock.
    Arrived(EchoKind, ProbeId, u64),
    /// A probe of this node entered the qdisc at this time.
    Stamped(ProbeId, u64),
}

/// Returns the nanoseconds since 1970 of the real-time clock, which kernel timestamps also use.
pub(super) fn realtime_ns() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since| {
            u64::try_from(since.as_nanos()).unwrap_or(u64::MAX)
        })
}

fn socket_error(family: IpFamily, operation: &'static str) -> impl Fn(Errno) -> ProbeError {
    move |errno: Errno| ProbeError::Socket {
        operation,
        family: family.name(),
        source: errno.into(),
    }
}

impl IcmpSocket {
    /// Opens and sets up the socket in the network namespace of the calling thread.
    pub(super) fn open(family: IpFamily, socket_kind: SocketKind) -> Result<Self, ProbeError> {
        let (domain, protocol) = match family {
            IpFamily::V4 => (AddressFamily::Inet, SockProtocol::Icmp),
            IpFamily::V6 => (AddressFamily::Inet6, SockProtocol::IcmpV6),
        };
        let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
        let fd = match socket_kind {
            SocketKind::Raw => socket(domain, SockType::Raw, flags, protocol)
                .map_err(socket_error(family, "open a raw socket"))?,
            SocketKind::Ping => {
                socket(domain, SockType::Datagram, flags, protocol).map_err(socket_error(
                    family,
                    "open a ping socket (see the sysctl net.ipv4.ping_group_range)",
                ))?
            }
        };
        if socket_kind == SocketKind::Raw {
            set_filter(&fd, family).map_err(socket_error(family, "install the echo filter"))?;
        }
        enlarge_buffers(&fd);
        request_stamps(&fd).map_err(socket_error(family, "enable kernel timestamps"))?;
        Ok(Self {
            fd,
            family,
            socket_kind,
            control: cmsg_space!(Timestamps, libc::sock_extended_err, SockaddrStorage),
        })
    }

    pub(super) fn send(&self, message: &[u8; MESSAGE], to: IpAddr) -> io::Result<()> {
        let fd = self.fd.as_raw_fd();
        let flags = MsgFlags::empty();
        match to {
            IpAddr::V4(ip) => sendto(
                fd,
                message,
                &SockaddrIn::from(SocketAddrV4::new(ip, 0)),
                flags,
            )?,
            IpAddr::V6(ip) => sendto(
                fd,
                message,
                &SockaddrIn6::from(SocketAddrV6::new(ip, 0, 0, 0)),
                flags,
            )?,
        };
        Ok(())
    }

    /// Passes pending probes and timestamps to `take`, at most [`BURST`] of each, and discards
    /// other packets. Returns `true` if anything was pending.
    pub(super) fn drain(&mut self, mut take: impl FnMut(SocketEvent)) -> bool {
        let mut taken = false;
        for queue in [MsgFlags::MSG_ERRQUEUE, MsgFlags::empty()] {
            for _ in 0..BURST {
                let Ok(event) = self.receive(queue) else {
                    break;
                };
                taken = true;
                event.into_iter().for_each(&mut take);
            }
        }
        taken
    }

    /// Returns the number of packets dropped because the socket was full; 0 before Linux 4.12.
    pub(super) fn unread(&self) -> u64 {
        let mut memory = [0u32; MEMORY_VALUES];
        let mut length = libc::socklen_t::try_from(size_of_val(&memory)).unwrap_or_default();
        let fd = self.fd.as_raw_fd();
        // SAFETY: the pointer and the length describe `memory`, which outlives the call; the kernel
        // writes no more than that.
        let result = unsafe {
            libc::getsockopt(
                fd,
                libc::SOL_SOCKET,
                libc::SO_MEMINFO,
                memory.as_mut_ptr().cast(),
                &raw mut length,
            )
        };
        if result == 0 {
            u64::from(memory[MEMORY_DROPS])
        } else {
            0
        }
    }

    /// Reads the next packet. Returns `None` if it is not a probe, and an error if none is pending.
    /// A pending network error is also returned and cleared; it ends the current batch of reads but
    /// not the measurement.
    fn receive(&mut self, queue: MsgFlags) -> nix::Result<Option<SocketEvent>> {
        let mut packet = [0; MAX_PACKET];
        let (length, stamp) = {
            let mut parts = [io::IoSliceMut::new(&mut packet)];
            let fd = self.fd.as_raw_fd();
            let message = match recvmsg::<()>(fd, &mut parts, Some(&mut self.control), queue) {
                Err(Errno::EINTR) => return Ok(None),
                message => message?,
            };
            (message.bytes, message.cmsgs().ok().and_then(software_stamp))
        };
        let packet = &packet[..length.min(MAX_PACKET)];
        Ok(if queue.contains(MsgFlags::MSG_ERRQUEUE) {
            trailing_probe(packet)
                .zip(stamp)
                .map(|(probe, at_ns)| SocketEvent::Stamped(probe, at_ns))
        } else {
            let at_ns = stamp.unwrap_or_else(realtime_ns);
            let parsed = match self.socket_kind {
                SocketKind::Raw => parse(self.family, packet),
                SocketKind::Ping => parse_message(self.family, packet),
            };
            parsed.map(|(direction, probe)| SocketEvent::Arrived(direction, probe, at_ns))
        })
    }
}

impl AsFd for IcmpSocket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
    }
}

/// Extracts the software timestamp from control messages, in nanoseconds of the real-time clock.
fn software_stamp(mut messages: impl Iterator<Item = ControlMessageOwned>) -> Option<u64> {
    messages.find_map(|message| match message {
        ControlMessageOwned::ScmTimestampsns(stamps) => {
            let seconds = u64::try_from(stamps.system.tv_sec()).ok()?;
            let nanos = u64::try_from(stamps.system.tv_nsec()).ok()?;
            (seconds > 0).then_some(seconds * 1_000_000_000 + nanos)
        }
        _ => None,
    })
}

/// Enables timestamps. Each send timestamp is returned with its packet (no `OPT_TSONLY`), which
/// identifies the probe. A counter would get out of sync when the kernel rejects a send.
fn request_stamps(fd: &OwnedFd) -> nix::Result<()> {
    let known = TimestampingFlag::SOF_TIMESTAMPING_SOFTWARE
        | TimestampingFlag::SOF_TIMESTAMPING_RX_SOFTWARE;
    let all = known.union(TimestampingFlag::from_bits_retain(TX_SCHED | OPT_CMSG));
    // If the kernel rejects send timestamps, fall back to receive timestamps only.
    setsockopt(fd, sockopt::Timestamping, &all)
        .or_else(|_| setsockopt(fd, sockopt::Timestamping, &known))
}

/// Enlarges the socket buffers as far as permitted. Failure is tolerated, because small buffers
/// lose probes only if very many are in flight.
fn enlarge_buffers(fd: &OwnedFd) {
    setsockopt(fd, sockopt::RcvBufForce, &BUFFER)
        .or_else(|_| setsockopt(fd, sockopt::RcvBuf, &BUFFER))
        .or_log("cannot enlarge the receive buffer");
    setsockopt(fd, sockopt::SndBufForce, &BUFFER)
        .or_else(|_| setsockopt(fd, sockopt::SndBuf, &BUFFER))
        .or_log("cannot enlarge the send buffer");
}

/// Installs a filter that only passes echo requests and replies. A set bit blocks its type.
fn set_filter(fd: &OwnedFd, family: IpFamily) -> nix::Result<()> {
    let (request, reply) = family.echo_types();
    let mut blocked = [u32::MAX; 8];
    for kind in [request, reply] {
        blocked[usize::from(kind / 32)] &= !(1 << (kind % 32));
    }
    let (level, name, words) = match family {
        IpFamily::V4 => (libc::SOL_RAW, ICMP_FILTER, 1),
        IpFamily::V6 => (libc::IPPROTO_ICMPV6, ICMP6_FILTER, 8),
    };
    let words: &[u32] = &blocked[..words];
    let length = libc::socklen_t::try_from(size_of_val(words)).map_err(|_| Errno::EINVAL)?;
    // SAFETY: the pointer and the length describe `words`, which outlives the call; the kernel only
    // reads it.
    let result =
        unsafe { libc::setsockopt(fd.as_raw_fd(), level, name, words.as_ptr().cast(), length) };
    Errno::result(result).map(drop)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::net::Ipv4Addr;
    use std::process::Command;

    use longhaul_harness::namespaces;

    use super::super::icmp_echo::request;
    use super::super::probe_schedule::ProbeSequenceNumber;
    use super::*;

    #[test]
    fn counts_packets_dropped_by_full_socket() {
        namespaces::run(namespaces::UNPRIVILEGED, overflow_socket);
    }

    fn overflow_socket() {
        assert!(
            Command::new("ip")
                .args(["link", "set", "lo", "up"])
                .status()
                .unwrap()
                .success()
        );
        let mut socket = IcmpSocket::open(IpFamily::V4, SocketKind::Raw).unwrap();
        let probe = ProbeId {
            run: 1,
            from: 0,
            to: 1,
            seq: ProbeSequenceNumber::Probe(0),
        };
        let send = |_: &usize| {
            socket
                .send(&request(IpFamily::V4, &probe), Ipv4Addr::LOCALHOST.into())
                .is_ok()
        };
        assert_eq!((1..=10).filter(send).count(), 10);
        assert_eq!(socket.unread(), 0);
        let accepted = (1..=200_000)
            .filter(send)
            .take_while(|_| socket.unread() == 0)
            .count();
        let mut read = 0;
        while socket.drain(|event| read += u64::from(matches!(event, SocketEvent::Arrived(..)))) {}
        assert!(
            socket.unread() > 0 && read > 0,
            "{accepted} sent, {read} read, {} unread",
            socket.unread()
        );
    }
}
