//! Sockets, messages and attributes of the netlink protocols other than routing.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

use nix::errno::Errno;
use nix::sys::socket::{
    AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockProtocol, SockType, bind, recv, send,
    setsockopt, socket, sockopt,
};

const REQUEST: u16 = 0x1;
pub(crate) const DUMP: u16 = 0x300;
const NESTED: u16 = 0x8000;
const ERROR: u16 = 2;
const DONE: u16 = 3;
const HEADER: usize = 16;
/// The kernel fills the datagrams of a dump up to this size.
const DATAGRAM: usize = 32 << 10;

/// A socket that stays in the network namespace in which it was opened, and keeps it alive.
#[derive(Debug)]
pub(crate) struct RawSocket(pub(crate) OwnedFd);

impl RawSocket {
    pub(crate) fn open(protocol: SockProtocol) -> io::Result<Self> {
        let socket = socket(
            AddressFamily::Netlink,
            SockType::Raw,
            SockFlag::SOCK_CLOEXEC,
            protocol,
        )?;
        bind(socket.as_raw_fd(), &NetlinkAddr::new(0, 0))?;
        Ok(Self(socket))
    }

    /// Sends requests, and returns the bodies of all answers or the first error. Nothing has to be
    /// awaited, as the kernel does its work within `send` and `recv`.
    pub(crate) fn exchange(&self, requests: &[u8]) -> io::Result<Vec<Vec<u8>>> {
        let size = requests.len();
        if size > DATAGRAM && setsockopt(&self.0, sockopt::SndBufForce, &size).is_err() {
            setsockopt(&self.0, sockopt::SndBuf, &size)?;
        }
        send(self.0.as_raw_fd(), requests, MsgFlags::empty())?;
        self.receive(usize::MAX)
    }

    /// Enlarges the receive buffer to `size` bytes, or as far as this process may.
    pub(crate) fn reserve(&self, size: usize) -> io::Result<()> {
        if setsockopt(&self.0, sockopt::RcvBufForce, &size).is_err() {
            setsockopt(&self.0, sockopt::RcvBuf, &size)?;
        }
        Ok(())
    }

    /// Returns the bodies of the messages in up to `limit` waiting datagrams, or the first error.
    pub(crate) fn receive(&self, limit: usize) -> io::Result<Vec<Vec<u8>>> {
        self.receive_up_to(limit, DATAGRAM)
    }

    /// Like [`receive`](Self::receive), for datagrams of up to `size` bytes.
    pub(crate) fn receive_up_to(&self, limit: usize, size: usize) -> io::Result<Vec<Vec<u8>>> {
        let mut buffer = vec![0; size];
        let mut datagrams = Vec::new();
        while datagrams.len() < limit {
            match recv(self.0.as_raw_fd(), &mut buffer, MsgFlags::MSG_DONTWAIT) {
                Ok(length) => datagrams.push(bodies(&buffer[..length])),
                Err(Errno::EAGAIN) => break,
                // Only errors and logs can overflow the buffer, and the first are still in it.
                Err(Errno::ENOBUFS) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(datagrams
            .into_iter()
            .collect::<io::Result<Vec<_>>>()?
            .concat())
    }
}

pub(crate) fn message(kind: u16, flags: u16, body: &[u8]) -> Vec<u8> {
    let length = u32::try_from(HEADER + body.len()).unwrap_or(u32::MAX);
    [
        &length.to_ne_bytes()[..],
        &kind.to_ne_bytes(),
        &(REQUEST | flags).to_ne_bytes(),
        &[0; 8],
        body,
    ]
    .concat()
}

pub(crate) fn field<const N: usize>(bytes: &[u8], offset: usize) -> Option<[u8; N]> {
    bytes.get(offset..)?.first_chunk().copied()
}

/// Returns the bodies of the messages in a datagram, or the first error among them.
fn bodies(mut bytes: &[u8]) -> io::Result<Vec<Vec<u8>>> {
    let mut bodies = Vec::new();
    while let (Some(length), Some(kind)) = (field(bytes, 0), field(bytes, 4)) {
        let length = u32::from_ne_bytes(length) as usize;
        let body = bytes
            .get(HEADER..length)
            .ok_or(io::ErrorKind::InvalidData)?;
        if ![ERROR, DONE].contains(&u16::from_ne_bytes(kind)) {
            bodies.push(body.to_vec());
        } else if let Some(code @ ..0) = field(body, 0).map(i32::from_ne_bytes) {
            return Err(io::Error::from_raw_os_error(code.saturating_neg()));
        }
        bytes = bytes.get(length.next_multiple_of(4)..).unwrap_or_default();
    }
    Ok(bodies)
}

pub(crate) fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let length = u16::try_from(4 + value.len()).unwrap_or(u16::MAX);
    let mut bytes = [length.to_ne_bytes(), kind.to_ne_bytes()].concat();
    bytes.extend(value);
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

pub(crate) fn nested(kind: u16, parts: &[Vec<u8>]) -> Vec<u8> {
    attribute(kind | NESTED, &parts.concat())
}

pub(crate) fn text(kind: u16, text: &str) -> Vec<u8> {
    attribute(kind, &[text.as_bytes(), b"\0"].concat())
}

/// Encodes a number in network byte order, as netfilter expects it.
pub(crate) fn number(kind: u16, number: u32) -> Vec<u8> {
    attribute(kind, &number.to_be_bytes())
}

/// Returns the value of the first attribute of this kind.
pub(crate) fn find(mut attributes: &[u8], kind: u16) -> Option<&[u8]> {
    loop {
        let length = usize::from(u16::from_ne_bytes(field(attributes, 0)?));
        let value = attributes.get(4..length)?;
        if u16::from_ne_bytes(field(attributes, 2)?) & !NESTED == kind {
            return Some(value);
        }
        attributes = attributes.get(length.next_multiple_of(4)..)?;
    }
}
