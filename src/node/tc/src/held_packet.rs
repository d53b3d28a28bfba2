//! Packets that were taken off a bridge, and are sent again once both ends have their delays.

use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsRawFd;

use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, SockaddrStorage, sendto, socket,
};

pub(super) const TCP: u8 = 6;
pub(super) const UDP: u8 = 17;

#[derive(Debug)]
pub struct HeldPacket {
    pub from: BridgePortIndex,
    pub to: BridgePortIndex,
    pub source: IpAddr,
    pub destination: IpAddr,
    protocol: u8,
    bytes: Vec<u8>,
}

/// Reads an address of 4 or 16 bytes.
pub(super) fn address(bytes: &[u8]) -> Option<IpAddr> {
    let ipv4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    ipv4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from))
        .ok()
}

impl HeldPacket {
    /// Parses an IP packet, and computes the UDP checksum that its sender has left to the device.
    pub(super) fn parse(from: BridgePortIndex, to: BridgePortIndex, packet: &[u8]) -> Option<Self> {
        let header: &[u8; 20] = packet.first_chunk()?;
        let is_ipv4 = header[0] >> 4 == 4;
        let (protocol, addresses, start) = if is_ipv4 {
            (header[9], &header[12..], usize::from(header[0] & 0xf) * 4)
        } else {
            (header[6], packet.get(8..40)?, 40)
        };
        let is_fragment = is_ipv4 && [header[6] & 0x3f, header[7]] != [0, 0];
        let mut bytes = packet.to_vec();
        if protocol == UDP && !is_fragment {
            let datagram = bytes.get_mut(start..)?;
            datagram.get_mut(6..8)?.fill(0);
            let sum = checksum(&[addresses, &[0, UDP], &datagram[4..6], datagram].concat());
            datagram[6..8].copy_from_slice(&sum.to_be_bytes());
        }
        let (source, destination) = addresses.split_at(addresses.len() / 2);
        Some(Self {
            from,
            to,
            source: address(source)?,
            destination: address(destination)?,
            protocol,
            bytes,
        })
    }

    /// Sends the packet from the calling thread's network namespace, where it passes the sender's
    /// delays and partitions.
    ///
    /// TCP retransmits by itself. Sending a SYN now would only reach a server that has just been
    /// resumed, and does not listen yet.
    pub fn send(&self) -> nix::Result<()> {
        if self.protocol == TCP {
            return Ok(());
        }
        send_raw(&self.bytes, self.destination)
    }
}

/// Sends a complete IP packet from the calling thread's network namespace.
pub(crate) fn send_raw(packet: &[u8], destination: IpAddr) -> nix::Result<()> {
    let family = match destination {
        IpAddr::V4(_) => AddressFamily::Inet,
        IpAddr::V6(_) => AddressFamily::Inet6,
    };
    let raw = socket(
        family,
        SockType::Raw,
        SockFlag::SOCK_CLOEXEC,
        SockProtocol::Raw,
    )?;
    let to = SockaddrStorage::from(SocketAddr::new(destination, 0));
    sendto(raw.as_raw_fd(), packet, &to, MsgFlags::MSG_DONTWAIT).map(drop)
}

/// Returns the Internet checksum. It is never 0, which UDP reserves.
pub(crate) fn checksum(bytes: &[u8]) -> u16 {
    let words = bytes
        .chunks(2)
        .map(|pair| u16::from_be_bytes([pair[0], pair.get(1).copied().unwrap_or(0)]));
    let sum = words.fold(0_u16, |sum, word| {
        let (sum, carry) = sum.overflowing_add(word);
        sum + u16::from(carry)
    });
    if sum == u16::MAX { sum } else { !sum }
}

/// The interface index of a bridge port.
pub type BridgePortIndex = u32;

/// The key under which the kernel counts packets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct FlowKey {
    pub from: BridgePortIndex,
    pub to: BridgePortIndex,
    pub destination_mac: [u8; 6],
    pub source: IpAddr,
    pub destination: IpAddr,
}
