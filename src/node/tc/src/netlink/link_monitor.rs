//! Notifications of links being added, removed, renamed, or brought up or down.

use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};

use netlink_packet_core::{NetlinkBuffer, NetlinkPayload};
use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::link::{LinkAttribute, LinkMessage};
use netlink_sys::{Socket, SocketAddr};
use nix::sys::socket::{MsgFlags, recv};

use super::connection::read_messages;

/// `RTMGRP_LINK`: the netlink multicast group for link changes.
const LINKS: u32 = 1;
/// `RTMGRP_TC`: the group for qdiscs, classes and filters.
const TRAFFIC_CONTROL: u32 = 8;
/// `TC_H_ROOT`.
const ROOT_PARENT: [u8; 4] = [0xff; 4];

/// Listens for changes of links in the network namespace of the process that opened it.
pub struct LinkMonitor {
    socket: Socket,
    buffer: Vec<u8>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LinkChange {
    pub index: u32,
    /// Current name of the link.
    pub name: String,
}

impl LinkMonitor {
    pub fn open() -> io::Result<Self> {
        Self::subscribe(LINKS)
    }

    /// Like [`open`](Self::open), but a new root qdisc and the removal of a qdisc, class or filter
    /// also count as a change of its link. Such a change has no name.
    pub fn open_with_traffic_control() -> io::Result<Self> {
        Self::subscribe(LINKS | TRAFFIC_CONTROL)
    }

    fn subscribe(groups: u32) -> io::Result<Self> {
        let socket = Socket::new(libc::NETLINK_ROUTE)?;
        socket.bind(&SocketAddr::new(0, groups))?;
        socket.set_nonblocking(true)?;
        Ok(Self {
            socket,
            buffer: vec![0; 64 * 1024],
        })
    }

    /// Returns the descriptor, which is readable when changes are pending.
    pub fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }

    /// Returns the changes since the last call, or `None` if some were lost.
    pub fn changes(&mut self) -> Option<Vec<LinkChange>> {
        let mut changes = Some(Vec::new());
        loop {
            match recv(
                self.socket.as_raw_fd(),
                &mut self.buffer,
                MsgFlags::MSG_DONTWAIT,
            ) {
                Ok(length) => {
                    let found = read(&self.buffer[..length]);
                    changes = changes.zip(found).map(|(all, found)| [all, found].concat());
                }
                Err(nix::Error::EINTR) => {}
                // The kernel has dropped notifications.
                Err(nix::Error::ENOBUFS) => changes = None,
                Err(_) => return changes,
            }
        }
    }
}

fn read(bytes: &[u8]) -> Option<Vec<LinkChange>> {
    if let Some(removals) = read_traffic_control(bytes) {
        return Some(removals);
    }

    let mut changes = Vec::new();
    for message in read_messages::<RouteNetlinkMessage>(bytes).ok()? {
        if let NetlinkPayload::InnerMessage(
            RouteNetlinkMessage::NewLink(link) | RouteNetlinkMessage::DelLink(link),
        ) = message.payload
        {
            changes.push(change(&link));
        }
    }
    Some(changes)
}

fn change(link: &LinkMessage) -> LinkChange {
    let name = link
        .attributes
        .iter()
        .find_map(|attribute| match attribute {
            LinkAttribute::IfName(name) => Some(name.clone()),
            _ => None,
        });
    LinkChange {
        index: link.header.index,
        name: name.unwrap_or_default(),
    }
}

/// Returns the changes that notifications of traffic control stand for, or `None` for other ones.
/// Only headers are read, as the objects of other programs may have unknown attributes.
fn read_traffic_control(mut bytes: &[u8]) -> Option<Vec<LinkChange>> {
    let mut changes = Vec::new();
    while !bytes.is_empty() {
        let message = NetlinkBuffer::new(bytes).ok()?;
        match message.message_type() {
            libc::RTM_NEWLINK | libc::RTM_DELLINK => return None,
            // `tcm_parent` of `struct tcmsg`.
            libc::RTM_NEWQDISC if message.payload().get(12..16)? != ROOT_PARENT => {}
            libc::RTM_NEWQDISC
            | libc::RTM_DELQDISC
            | libc::RTM_DELTCLASS
            | libc::RTM_DELTFILTER => {
                changes.push(LinkChange {
                    // `tcm_ifindex` of `struct tcmsg`.
                    index: u32::from_ne_bytes(message.payload().get(4..8)?.try_into().ok()?),
                    name: String::new(),
                });
            }
            _ => {}
        }
        bytes = bytes
            .get((message.length() as usize).next_multiple_of(4)..)
            .unwrap_or_default();
    }
    Some(changes)
}
