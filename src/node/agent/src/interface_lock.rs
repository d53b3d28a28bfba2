//! The lock on an interface, implemented as an abstract socket name.
//!
//! It is scoped to a network namespace, needs no file system, and is released when the last process
//! that holds it exits for any reason.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener, UnixStream};

use nix::sys::socket::{
    AddressFamily, SockFlag, SockType, UnixAddr, UnixCredentials, bind, getsockopt, socket, sockopt,
};
use nix::unistd::{Uid, User};

const PREFIX: &str = "longhaul/keeper/";

fn name(interface: &str) -> String {
    format!("{PREFIX}{interface}")
}

fn address(interface: &str) -> io::Result<SocketAddr> {
    SocketAddr::from_abstract_name(name(interface))
}

/// Locks `interface` in the caller's network namespace and listens for sessions. Returns `None` if
/// it is already locked.
pub fn listen(interface: &str) -> io::Result<Option<UnixListener>> {
    match UnixListener::bind_addr(&address(interface)?) {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => Ok(None),
        listener => listener.map(Some),
    }
}

/// Locks `interface` without accepting connections, until the descriptor is closed. Returns `None`
/// if it is already locked.
pub fn hold(interface: &str) -> io::Result<Option<OwnedFd>> {
    let socket = socket(
        AddressFamily::Unix,
        SockType::Stream,
        SockFlag::SOCK_CLOEXEC,
        None,
    )?;
    match bind(
        socket.as_raw_fd(),
        &UnixAddr::new_abstract(name(interface).as_bytes())?,
    ) {
        Err(nix::Error::EADDRINUSE) => Ok(None),
        bound => Ok(bound.map(|()| Some(socket))?),
    }
}

/// Connects to the daemon that has locked `interface`. Returns `None` if nothing is listening.
pub fn connect(interface: &str) -> io::Result<Option<UnixStream>> {
    match UnixStream::connect_addr(&address(interface)?) {
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => Ok(None),
        stream => stream.map(Some),
    }
}

/// The peer credentials of a Unix socket connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SocketPeer {
    /// PID of the process that connected or started listening.
    pub pid: i32,
    pub uid: Uid,
}

impl SocketPeer {
    /// Returns the credentials of the other end of `stream`.
    pub fn from_stream(stream: &UnixStream) -> io::Result<Self> {
        let credentials: UnixCredentials = getsockopt(stream, sockopt::PeerCredentials)?;
        Ok(Self {
            pid: credentials.pid(),
            uid: Uid::from_raw(credentials.uid()),
        })
    }

    /// Returns `true` if the peer is this user or root.
    pub fn is_trusted(&self) -> bool {
        self.uid.is_root() || self.uid == Uid::effective()
    }

    /// Returns the peer's user name, or its UID if it has no name.
    pub fn user(&self) -> String {
        user_name(self.uid)
    }
}

/// Returns a user's name, or the UID if it has none.
pub fn user_name(uid: Uid) -> String {
    User::from_uid(uid)
        .ok()
        .flatten()
        .map_or_else(|| format!("{uid}"), |user| user.name)
}

/// An interface lock that is currently held in this network namespace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeldLock {
    pub interface: String,
    pub listening: bool,
    /// The inode of the lock's socket. Every process that has the socket open holds the lock.
    pub inode: u64,
}

/// Lists all locks in the caller's network namespace.
pub fn all() -> io::Result<Vec<HeldLock>> {
    Ok(parse(&std::fs::read_to_string("/proc/self/net/unix")?))
}

/// Parses the locks from the kernel's list of Unix sockets.
fn parse(list: &str) -> Vec<HeldLock> {
    let mut found: Vec<HeldLock> = list.lines().filter_map(parse_line).collect();
    found.sort_by(|a, b| a.interface.cmp(&b.interface));
    found
}

/// Parses one line of the kernel's Unix socket list. Accepted connections are listed under the same
/// name as the lock, so only unconnected sockets count as locks.
fn parse_line(line: &str) -> Option<HeldLock> {
    const ACCEPTS: u32 = 0x1_0000;
    const UNCONNECTED: &str = "01";
    let fields: Vec<&str> = line.split_ascii_whitespace().collect();
    let [_, _, _, flags, _, state, inode, path, ..] = fields.as_slice() else {
        return None;
    };
    let interface = path.strip_prefix('@')?.strip_prefix(PREFIX)?.to_owned();
    let listening = u32::from_str_radix(flags, 16).ok()? & ACCEPTS != 0;
    (*state == UNCONNECTED).then_some(HeldLock {
        interface,
        listening,
        inode: inode.parse().ok()?,
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn held(interface: &str, listening: bool, inode: u64) -> HeldLock {
        HeldLock {
            interface: interface.to_owned(),
            listening,
            inode,
        }
    }

    #[test]
    fn parse_ignores_connections_and_foreign_sockets() {
        let list = "\
Num       RefCount Protocol Flags    Type St Inode Path
0000000000000000: 00000002 00000000 00010000 0001 01 57341 @longhaul/keeper/eth1
0000000000000000: 00000003 00000000 00000000 0001 03 57342 @longhaul/keeper/eth1
0000000000000000: 00000002 00000000 00000000 0001 01 57399 @longhaul/keeper/eth0
0000000000000000: 00000002 00000000 00010000 0001 01 20001 /run/systemd/notify
0000000000000000: 00000002 00000000 00010000 0001 01 20002 @longhaul/other
0000000000000000: 00000002 00000000 00000000 0002 01 20003";
        assert_eq!(
            parse(list),
            [held("eth0", false, 57399), held("eth1", true, 57341)]
        );
        assert_eq!(parse(""), []);
    }

    #[test]
    fn lock_is_exclusive_until_dropped() {
        // A name that no interface can have, so that tests share nothing with each other or the
        // machine.
        let interface = format!("a name longer than any interface's {}", std::process::id());
        assert!(connect(&interface).unwrap().is_none());
        let held = hold(&interface).unwrap().unwrap();
        assert!(listen(&interface).unwrap().is_none() && hold(&interface).unwrap().is_none());
        assert!(
            connect(&interface).unwrap().is_none(),
            "there is no listener"
        );
        drop(held);
        let listener = listen(&interface).unwrap().unwrap();
        let stream = connect(&interface).unwrap().unwrap();
        let peer = SocketPeer::from_stream(&stream).unwrap();
        assert_eq!(peer.pid, i32::try_from(std::process::id()).unwrap());
        assert!(peer.is_trusted());
        drop(listener);
        assert!(hold(&interface).unwrap().is_some());
    }
}
