//! An nftables table that masquerades the packets that leave a lab.
//!
//! Three requests of `NETLINK_NETFILTER` in one transaction, as `nft` would send them:
//!
//! ```text
//! table ip NAME { chain out { type nat hook postrouting priority srcnat; ip saddr SOURCE masquerade } }
//! ```

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

use nix::sys::socket::{
    AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockProtocol, SockType, bind, recv, send,
    setsockopt, socket, sockopt,
};
use nix::sys::time::{TimeVal, TimeValLike};

/// Constants from `linux/netfilter/nfnetlink.h` and `nf_tables.h`.
const SUBSYSTEM: u16 = 10;
const IPV4: u8 = 2;
const BATCH_BEGIN: u16 = 0x10;
const BATCH_END: u16 = 0x11;
const NEW_TABLE: u16 = SUBSYSTEM << 8;
const NEW_CHAIN: u16 = (SUBSYSTEM << 8) | 3;
const NEW_RULE: u16 = (SUBSYSTEM << 8) | 6;
const OWNER: u32 = 2;
const POSTROUTING: u32 = 4;
const SOURCE_NAT: u32 = 100;
const NETWORK_HEADER: u32 = 1;
const IPV4_SOURCE: u32 = 12;
const FIRST_REGISTER: u32 = 1;
const EQUAL: u32 = 0;

const REQUEST: u16 = 0x1;
const ACKNOWLEDGE: u16 = 0x4;
const CREATE: u16 = 0x400;
const APPEND: u16 = 0x800;
const NESTED: u16 = 0x8000;
const ERROR: u16 = 2;
const HEADER: usize = 16;

const CHAIN: &[u8] = b"out\0";

/// Timeout for the kernel's response, in seconds. The kernel may have to load a module first.
const TIMEOUT: i64 = 10;

/// Lifetime of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lifetime {
    /// The table lasts as long as its network namespace.
    WithNamespace,
    /// The table is removed when the socket that created it is closed, even if the process is
    /// killed.
    WithSocket,
}

/// Masquerades packets whose IPv4 source address starts with the bytes `source`, in the calling
/// thread's network namespace.
pub(super) fn masquerade(name: &str, source: &[u8], lifetime: Lifetime) -> io::Result<OwnedFd> {
    let socket = open()?;
    let requests = [
        message(BATCH_BEGIN, REQUEST, 0, &[]),
        message(
            NEW_TABLE,
            REQUEST | CREATE | ACKNOWLEDGE,
            1,
            &table(name, lifetime),
        ),
        message(NEW_CHAIN, REQUEST | CREATE | ACKNOWLEDGE, 2, &chain(name)),
        message(
            NEW_RULE,
            REQUEST | CREATE | APPEND | ACKNOWLEDGE,
            3,
            &rule(name, source),
        ),
        message(BATCH_END, REQUEST, 4, &[]),
    ];
    send(socket.as_raw_fd(), &requests.concat(), MsgFlags::empty())?;
    let mut done = 0;
    while done < 3 {
        let mut answers = [0; 8_192];
        let length = recv(socket.as_raw_fd(), &mut answers, MsgFlags::empty())?;
        done += acknowledged(&answers[..length])?;
    }
    Ok(socket)
}

fn open() -> io::Result<OwnedFd> {
    let socket = socket(
        AddressFamily::Netlink,
        SockType::Raw,
        SockFlag::SOCK_CLOEXEC,
        SockProtocol::NetlinkNetFilter,
    )?;
    bind(socket.as_raw_fd(), &NetlinkAddr::new(0, 0))?;
    setsockopt(&socket, sockopt::ReceiveTimeout, &TimeVal::seconds(TIMEOUT))?;
    Ok(socket)
}

/// Counts the acknowledgements in a netlink response, or returns the first error in it.
fn acknowledged(mut answers: &[u8]) -> io::Result<usize> {
    let mut count = 0;
    while let Some((header, rest)) = answers.split_at_checked(HEADER) {
        let length = u32::from_ne_bytes([header[0], header[1], header[2], header[3]]) as usize;
        let kind = u16::from_ne_bytes([header[4], header[5]]);
        let body = length.saturating_sub(HEADER).min(rest.len());
        if let (ERROR, Some(code)) = (kind, rest.first_chunk()) {
            match i32::from_ne_bytes(*code) {
                0 => count += 1,
                code => return Err(io::Error::from_raw_os_error(-code)),
            }
        }
        answers = &rest[body.next_multiple_of(4).min(rest.len())..];
    }
    Ok(count)
}

fn table(name: &str, lifetime: Lifetime) -> Vec<u8> {
    let flags = match lifetime {
        Lifetime::WithNamespace => 0,
        Lifetime::WithSocket => OWNER,
    };
    [text(1, name), number(2, flags)].concat()
}

fn chain(table: &str) -> Vec<u8> {
    let hook = [number(1, POSTROUTING), number(2, SOURCE_NAT)].concat();
    [
        text(1, table),
        attribute(3, CHAIN),
        attribute(4 | NESTED, &hook),
        text(7, "nat"),
    ]
    .concat()
}

fn rule(table: &str, source: &[u8]) -> Vec<u8> {
    let length = u32::try_from(source.len()).unwrap_or(u32::MAX);
    let load = [
        number(1, FIRST_REGISTER),
        number(2, NETWORK_HEADER),
        number(3, IPV4_SOURCE),
        number(4, length),
    ];
    let compare = [
        number(1, FIRST_REGISTER),
        number(2, EQUAL),
        attribute(3 | NESTED, &attribute(1, source)),
    ];
    let expressions = [
        expression("payload", &load.concat()),
        expression("cmp", &compare.concat()),
        expression("masq", &[]),
    ];
    [
        text(1, table),
        attribute(2, CHAIN),
        attribute(4 | NESTED, &expressions.concat()),
    ]
    .concat()
}

fn expression(name: &str, data: &[u8]) -> Vec<u8> {
    let parts = [text(1, name), attribute(2 | NESTED, data)].concat();
    attribute(1 | NESTED, &parts)
}

fn text(kind: u16, text: &str) -> Vec<u8> {
    attribute(kind, &[text.as_bytes(), b"\0"].concat())
}

fn number(kind: u16, number: u32) -> Vec<u8> {
    attribute(kind, &number.to_be_bytes())
}

fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let length = u16::try_from(4 + value.len()).unwrap_or(u16::MAX);
    let mut bytes = [length.to_ne_bytes(), kind.to_ne_bytes()].concat();
    bytes.extend(value);
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

fn message(kind: u16, flags: u16, sequence: u32, body: &[u8]) -> Vec<u8> {
    let is_batch = matches!(kind, BATCH_BEGIN | BATCH_END);
    let family = if is_batch { 0 } else { IPV4 };
    let resource = if is_batch { SUBSYSTEM } else { 0 };
    let length = u32::try_from(HEADER + 4 + body.len()).unwrap_or(u32::MAX);
    let mut bytes = length.to_ne_bytes().to_vec();
    bytes.extend(kind.to_ne_bytes());
    bytes.extend(flags.to_ne_bytes());
    bytes.extend(sequence.to_ne_bytes());
    bytes.extend([0; 4]);
    bytes.extend([family, 0]);
    bytes.extend(resource.to_be_bytes());
    bytes.extend(body);
    bytes
}
