//! Finds the servers of Unix sockets. The numbers are those of `linux/unix_diag.h`.

use std::fs::Metadata;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use nix::sys::socket::SockProtocol;
use nix::sys::stat::makedev;

use crate::netlink::raw_socket::{self, DUMP, RawSocket, field};

const LIST: u16 = 20;
const UNIX: u8 = 1;
const DATAGRAM: u8 = 2;
const LISTENING: u8 = 10;
const SHOW_NAME_AND_FILE: u32 = 0b11;
const NAME: u16 = 0;
const FILE: u16 = 1;
/// The size of `struct unix_diag_msg`.
const HEADER: usize = 16;
const MINOR_BITS: u32 = 20;

/// Returns `true` if the socket file at `path` has its server in this thread's network namespace.
pub fn is_served_here(path: &Path, file: &Metadata) -> io::Result<bool> {
    let any = u32::MAX.to_ne_bytes();
    let query = [
        [UNIX, 0, 0, 0],
        any,
        [0; 4],
        SHOW_NAME_AND_FILE.to_ne_bytes(),
        any,
        any,
    ];
    let sockets = RawSocket::open(SockProtocol::NetlinkSockDiag)?
        .exchange(&raw_socket::message(LIST, DUMP, query.as_flattened()))?;
    Ok(sockets
        .iter()
        .any(|socket| serves(socket, path, file) == Some(true)))
}

fn serves(socket: &[u8], path: &Path, file: &Metadata) -> Option<bool> {
    let [_, kind, state] = field(socket, 0)?;
    let attributes = socket.get(HEADER..)?;
    let identity = raw_socket::find(attributes, FILE)?;
    let inode = u64::from(u32::from_ne_bytes(field(identity, 0)?));
    let device = u64::from(u32::from_ne_bytes(field(identity, 4)?));
    let name = raw_socket::find(attributes, NAME)?
        .split(|byte| *byte == 0)
        .next()?;
    // Btrfs and overlays report another device to `stat`.
    let is_same_place = file.dev() == makedev(device >> MINOR_BITS, device % (1 << MINOR_BITS))
        || name.ends_with(path.file_name()?.as_bytes());
    Some(
        (state == LISTENING || kind == DATAGRAM)
            && inode == file.ino() % (1 << 32)
            && is_same_place,
    )
}
