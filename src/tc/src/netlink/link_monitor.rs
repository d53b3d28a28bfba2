//! Notifications of links being added, removed, renamed, or brought up or down.

use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};

use netlink_packet_core::NetlinkPayload;
use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::link::{LinkAttribute, LinkMessage};
use netlink_sys::{Socket, SocketAddr, protocols::NETLINK_ROUTE};
use nix::sys::socket::{MsgFlags, recv};

use super::connection::read_messages;

/// `RTMGRP_LINK`: the netlink multicast group for link changes.
const LINKS: u32 = 1;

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
        let mut socket = Socket::new(NETLINK_ROUTE)?;
        socket.bind(&SocketAddr::new(0, LINKS))?;
        socket.set_non_blocking(true)?;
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
