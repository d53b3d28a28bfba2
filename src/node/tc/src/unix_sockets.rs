//! Lists Unix sockets. The numbers are those of `linux/unix_diag.h`.

use std::ffi::OsStr;
use std::fs::Metadata;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::sys::socket::SockProtocol;
use nix::sys::stat::makedev;

use crate::netlink::raw_socket::{self, DUMP, RawSocket, field};

const LIST: u16 = 20;
const UNIX: u8 = 1;
const DATAGRAM: u8 = 2;
const LISTENING: u8 = 10;
const SHOW_NAME_FILE_AND_PEER: u32 = 0b111;
const NAME: u16 = 0;
const FILE: u16 = 1;
const PEER: u16 = 2;
/// The size of `struct unix_diag_msg`.
const HEADER: usize = 16;
const MINOR_BITS: u32 = 20;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SocketFile {
    /// The path that the server has bound, which may be relative.
    pub path: PathBuf,
    device: u64,
    inode: u64,
}

#[derive(Debug)]
pub struct UnixSocket {
    pub id: u32,
    /// The ID of the socket to which this one is connected.
    pub peer: Option<u32>,
    /// The file of a server. Its end of each connection has the file too, and belongs to the
    /// network namespace of the client.
    pub file: Option<SocketFile>,
    is_server: bool,
}

impl UnixSocket {
    /// Returns the file at which this socket takes connections or datagrams.
    pub fn served_file(&self) -> Option<&SocketFile> {
        self.file.as_ref().filter(|_| self.is_server)
    }
}

/// Lists the sockets of this thread's network namespace.
pub fn list() -> io::Result<Vec<UnixSocket>> {
    let any = u32::MAX.to_ne_bytes();
    let query = [
        [UNIX, 0, 0, 0],
        any,
        [0; 4],
        SHOW_NAME_FILE_AND_PEER.to_ne_bytes(),
        any,
        any,
    ];
    RawSocket::open(SockProtocol::NetlinkSockDiag)?
        .exchange(&raw_socket::message(LIST, DUMP, query.as_flattened()))?
        .iter()
        .map(|socket| parse(socket).ok_or_else(|| io::Error::from(io::ErrorKind::InvalidData)))
        .collect()
}

/// Returns `true` if the socket file at `path` has its server in this thread's network namespace.
pub fn is_served_here(path: &Path, file: &Metadata) -> io::Result<bool> {
    let sockets = list()?;
    Ok(sockets
        .iter()
        .filter_map(UnixSocket::served_file)
        .any(|served| {
            // Btrfs and overlays report another device to `stat`.
            let is_same_place =
                served.device == file.dev() || served.path.file_name() == path.file_name();
            is_same_place && served.inode == file.ino() % (1 << 32)
        }))
}

fn parse(socket: &[u8]) -> Option<UnixSocket> {
    let [_, kind, state] = field(socket, 0)?;
    let attributes = socket.get(HEADER..)?;
    Some(UnixSocket {
        id: u32::from_ne_bytes(field(socket, 4)?),
        peer: raw_socket::find(attributes, PEER)
            .and_then(|peer| field(peer, 0))
            .map(u32::from_ne_bytes),
        file: parse_file(attributes),
        is_server: state == LISTENING || kind == DATAGRAM,
    })
}

fn parse_file(attributes: &[u8]) -> Option<SocketFile> {
    let identity = raw_socket::find(attributes, FILE)?;
    let device = u64::from(u32::from_ne_bytes(field(identity, 4)?));
    let name = raw_socket::find(attributes, NAME)?
        .split(|byte| *byte == 0)
        .next()?;
    Some(SocketFile {
        path: OsStr::from_bytes(name).into(),
        device: makedev(device >> MINOR_BITS, device % (1 << MINOR_BITS)),
        inode: u64::from(u32::from_ne_bytes(field(identity, 0)?)),
    })
}
