//! Receives the packets that rules log. The numbers are those of `linux/netfilter/nfnetlink_log.h`.

use std::io;
use std::ops::Range;
use std::os::fd::{AsFd, BorrowedFd};

use nix::sys::socket::SockProtocol;

use crate::netlink::raw_socket::{self, RawSocket, attribute};

const CONFIGURE: u16 = 0x401;
const BIND: u8 = 1;
const COPY_PACKET: u8 = 2;
const MARK: u16 = 2;
const INPUT: u16 = 4;
const OUTPUT: u16 = 5;
const INPUT_PORT: u16 = 6;
const OUTPUT_PORT: u16 = 7;
const PAYLOAD: u16 = 9;

/// Groups to choose from, far from the small numbers that firewalls use.
const GROUPS: Range<u16> = 0x6c00..0x6d00;

/// Longer packets are truncated.
const MAX_LENGTH: u32 = 16 << 10;
/// The size of a message with the longest packet that can be logged.
const MAX_MESSAGE: usize = 72 << 10;
const BUFFER: usize = 8 << 20;

#[derive(Debug)]
pub struct PacketLog {
    socket: RawSocket,
    group: u16,
}

/// An IP packet with the indices of its interfaces or bridge ports, which are 0 if there is none.
#[derive(Debug)]
pub struct LoggedPacket {
    pub input: u32,
    pub output: u32,
    /// The packet's mark, or the clock if the rule is
    /// [`log_with_time`](super::Rule::log_with_time).
    pub mark: u32,
    pub bytes: Vec<u8>,
}

impl PacketLog {
    /// Binds a group that is free in the calling thread's network namespace.
    pub fn open() -> io::Result<Self> {
        Self::open_up_to(MAX_LENGTH)
    }

    /// Like [`open`](Self::open), but truncates packets only after `length` bytes.
    pub fn open_up_to(length: u32) -> io::Result<Self> {
        let socket = RawSocket::open(SockProtocol::NetlinkNetFilter)?;
        socket.reserve(BUFFER)?;
        let mode = [&length.to_be_bytes()[..], &[COPY_PACKET, 0]].concat();
        for group in GROUPS {
            let header = [[0, 0], group.to_be_bytes()].concat();
            let body = [header, attribute(1, &[BIND]), attribute(2, &mode)].concat();
            match socket.exchange(&raw_socket::message(CONFIGURE, 0, &body)) {
                // The kernel gives this answer also if another socket has the group.
                Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {}
                result => return result.map(|_| Self { socket, group }),
            }
        }
        Err(io::ErrorKind::PermissionDenied.into())
    }

    pub const fn group(&self) -> u16 {
        self.group
    }

    /// Returns up to `limit` waiting packets. Those that overflowed the buffer are lost.
    pub fn take(&self, limit: usize) -> io::Result<Vec<LoggedPacket>> {
        let bodies = self.socket.receive_up_to(limit, MAX_MESSAGE)?;
        Ok(bodies.iter().filter_map(|body| parse(body)).collect())
    }
}

impl AsFd for PacketLog {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.0.as_fd()
    }
}

fn parse(body: &[u8]) -> Option<LoggedPacket> {
    let attributes = body.get(4..)?;
    let [input, output] = [[INPUT_PORT, INPUT], [OUTPUT_PORT, OUTPUT]].map(|kinds| {
        kinds
            .into_iter()
            .find_map(|kind| raw_socket::field(raw_socket::find(attributes, kind)?, 0))
            .map_or(0, u32::from_be_bytes)
    });
    Some(LoggedPacket {
        input,
        output,
        mark: (raw_socket::find(attributes, MARK))
            .and_then(|mark| raw_socket::field(mark, 0))
            .map_or(0, u32::from_be_bytes),
        bytes: raw_socket::find(attributes, PAYLOAD)?.to_vec(),
    })
}
