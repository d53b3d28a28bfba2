//! Wrappers for the system calls on packet sockets (`AF_PACKET`).
#![allow(unsafe_code)] // Packet sockets and their options are only reachable through libc.
#![allow(clippy::cast_possible_truncation)] // Constants of the kernel and sizes of small structures.

use std::ffi::{CString, c_int, c_void};
use std::io;
use std::mem;
use std::os::fd::{AsRawFd, BorrowedFd, FromRawFd, OwnedFd};

/// Socket option that reads and resets the [`SocketStatistics`]. The option numbers in this module
/// are from `linux/if_packet.h`.
pub(crate) const PACKET_STATISTICS: c_int = 6;
/// Prefixes frames with a virtio header that describes pending segmentation and checksums.
pub(crate) const PACKET_VNET_HDR: c_int = 15;
/// Distributes the packets of one interface among several sockets.
pub(crate) const PACKET_FANOUT: c_int = 18;
/// Sends frames directly to the driver, bypassing qdiscs and egress filters.
pub(crate) const PACKET_QDISC_BYPASS: c_int = 20;
/// Captures only received frames.
pub(crate) const PACKET_IGNORE_OUTGOING: c_int = 23;

/// Fanout mode in which packets go to the next socket when one is full.
const FANOUT_ROLLOVER: c_int = 3;
/// Fanout flag that makes the group ignore outgoing frames. A group does not inherit this option
/// from its sockets.
const FANOUT_FLAG_IGNORE_OUTGOING: c_int = 0x4000;
/// Fanout flag that makes the kernel choose a group ID that is unused in the network namespace.
const FANOUT_FLAG_UNIQUEID: c_int = 0x2000;

/// Numbers of packets that a capture socket received and dropped since its statistics were last
/// read.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct SocketStatistics {
    pub(crate) packets: u32,
    pub(crate) drops: u32,
}

/// Returns the index of `interface` in the network namespace of the calling thread.
pub(crate) fn interface_index(interface: &str) -> Option<c_int> {
    let name = CString::new(interface).ok()?;
    // SAFETY: `name` is a string that ends in a zero byte and outlives the call.
    let index = unsafe { libc::if_nametoindex(name.as_ptr()) };
    c_int::try_from(index).ok().filter(|index| *index > 0)
}

/// Opens a packet socket, which receives nothing until it is bound.
pub(crate) fn open() -> io::Result<OwnedFd> {
    let kind = libc::SOCK_RAW | libc::SOCK_CLOEXEC | libc::SOCK_NONBLOCK;
    // SAFETY: the call takes no pointers.
    let fd = unsafe { libc::socket(libc::AF_PACKET, kind, 0) };
    if fd < 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the descriptor is new and has no other owner.
    Ok(unsafe { OwnedFd::from_raw_fd(fd) })
}

/// Binds to an interface; `protocol` 0 receives nothing, `ETH_P_ALL` everything.
pub(crate) fn bind(socket: BorrowedFd, index: c_int, protocol: u16) -> io::Result<()> {
    let address = address(index, protocol);
    // SAFETY: the address is a complete `sockaddr_ll` and its own length is given.
    let result = unsafe {
        libc::bind(
            socket.as_raw_fd(),
            (&raw const address).cast(),
            mem::size_of::<libc::sockaddr_ll>() as u32,
        )
    };
    check(result)
}

/// Returns the MTU of an interface in the socket's network namespace.
pub(crate) fn mtu(socket: BorrowedFd, interface: &str) -> io::Result<usize> {
    // SAFETY: all-zero is a valid value of this plain structure.
    let mut request: libc::ifreq = unsafe { mem::zeroed() };
    for (to, from) in request.ifr_name[..libc::IFNAMSIZ - 1]
        .iter_mut()
        .zip(interface.bytes())
    {
        *to = libc::c_char::from_ne_bytes([from]);
    }
    // SAFETY: the request is a complete `ifreq` whose name ends in a zero byte.
    check(unsafe { libc::ioctl(socket.as_raw_fd(), libc::SIOCGIFMTU as _, &raw mut request) })?;
    // SAFETY: the kernel has written this field of the union.
    usize::try_from(unsafe { request.ifr_ifru.ifru_mtu }).map_err(io::Error::other)
}

pub(crate) fn is_bound(socket: BorrowedFd) -> bool {
    bound_to(socket).is_ok_and(|address| address.sll_ifindex > 0)
}

/// Returns the interface that the socket is bound to, with its hardware type.
pub(crate) fn bound_to(socket: BorrowedFd) -> io::Result<libc::sockaddr_ll> {
    let mut address = empty_address();
    let mut length = mem::size_of::<libc::sockaddr_ll>() as u32;
    // SAFETY: the kernel writes at most `length` bytes into the address.
    let result = unsafe {
        libc::getsockname(
            socket.as_raw_fd(),
            (&raw mut address).cast(),
            &raw mut length,
        )
    };
    check(result).map(|()| address)
}

pub(crate) fn set<T: Copy>(
    socket: BorrowedFd,
    level: c_int,
    option: c_int,
    value: T,
) -> io::Result<()> {
    // SAFETY: `value` outlives the call and its own length is given.
    let result = unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            level,
            option,
            (&raw const value).cast::<c_void>(),
            mem::size_of::<T>() as u32,
        )
    };
    check(result)
}

pub(crate) fn get<T: Copy + Default>(
    socket: BorrowedFd,
    level: c_int,
    option: c_int,
) -> io::Result<T> {
    let mut value = T::default();
    let mut length = mem::size_of::<T>() as u32;
    // SAFETY: the kernel writes at most `length` bytes into `value`; every caller's `T` is made of
    // integers.
    let result = unsafe {
        libc::getsockopt(
            socket.as_raw_fd(),
            level,
            option,
            (&raw mut value).cast::<c_void>(),
            &raw mut length,
        )
    };
    check(result).map(|()| value)
}

/// Adds a bound socket to a fanout group in rollover mode, or to a new one if `group` is `None`.
/// Returns the group's ID.
pub(crate) fn join_rollover(socket: BorrowedFd, group: Option<u16>) -> io::Result<u16> {
    let flags = FANOUT_FLAG_IGNORE_OUTGOING
        | if group.is_some() {
            0
        } else {
            FANOUT_FLAG_UNIQUEID
        };
    let argument = ((FANOUT_ROLLOVER | flags) << 16) | c_int::from(group.unwrap_or(0));
    set(socket, libc::SOL_PACKET, PACKET_FANOUT, argument)?;
    let joined: c_int = get(socket, libc::SOL_PACKET, PACKET_FANOUT)?;
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    // The group ID is in the lower 16 bits.
    Ok(joined as u16)
}

/// Attaches a filter that drops all packets, until [`accept_all`] is called.
pub(crate) fn refuse_all(socket: BorrowedFd) -> io::Result<()> {
    let mut keep_no_byte = libc::sock_filter {
        code: 0x06,
        jt: 0,
        jf: 0,
        k: 0,
    };
    let program = libc::sock_fprog {
        len: 1,
        filter: &raw mut keep_no_byte,
    };
    set(socket, libc::SOL_SOCKET, libc::SO_ATTACH_FILTER, program)
}

/// Removes the filter that [`refuse_all`] attached.
pub(crate) fn accept_all(socket: BorrowedFd) -> io::Result<()> {
    set(socket, libc::SOL_SOCKET, libc::SO_DETACH_FILTER, 0 as c_int)
}

/// Returns the socket address of an interface, for packets of one protocol.
pub(crate) fn address(index: c_int, protocol: u16) -> libc::sockaddr_ll {
    let mut address = empty_address();
    address.sll_family = libc::AF_PACKET as u16;
    address.sll_protocol = protocol.to_be();
    address.sll_ifindex = index;
    address
}

fn empty_address() -> libc::sockaddr_ll {
    libc::sockaddr_ll {
        sll_family: 0,
        sll_protocol: 0,
        sll_ifindex: 0,
        sll_hatype: 0,
        sll_pkttype: 0,
        sll_halen: 0,
        sll_addr: [0; 8],
    }
}

fn check(result: c_int) -> io::Result<()> {
    if result < 0 {
        Err(io::Error::last_os_error())
    } else {
        Ok(())
    }
}
