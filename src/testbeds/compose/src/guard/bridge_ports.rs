//! Finds the ports of this machine's bridges, and the containers behind them.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;

use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::address::{AddressAttribute, AddressMessage};
use netlink_packet_route::link::{InfoPortKind, LinkAttribute, LinkInfo, LinkMessage};

use longhaul_tc::held_packet::BridgePortIndex;
use longhaul_tc::netlink::Connection;
use longhaul_testbed::network_namespace;

#[derive(Debug, Default)]
struct NetlinkInterface {
    index: u32,
    mac: Option<[u8; 6]>,
    /// The index of the other end of a veth pair.
    peer: u32,
    is_peer_elsewhere: bool,
    controller: u32,
    is_bridge_port: bool,
}

fn dump(request: &RouteNetlinkMessage) -> io::Result<Vec<RouteNetlinkMessage>> {
    let mut connection = Connection::open().map_err(io::Error::other)?;
    connection.dump(request).map_err(io::Error::other)
}

fn links() -> io::Result<Vec<NetlinkInterface>> {
    let request = RouteNetlinkMessage::GetLink(LinkMessage::default());
    let mut links = Vec::new();
    for message in dump(&request)? {
        let RouteNetlinkMessage::NewLink(message) = message else {
            continue;
        };
        let mut link = NetlinkInterface {
            index: message.header.index,
            ..NetlinkInterface::default()
        };
        for attribute in message.attributes {
            match attribute {
                LinkAttribute::Address(mac) => link.mac = mac.try_into().ok(),
                LinkAttribute::Link(peer) => link.peer = peer,
                LinkAttribute::LinkNetNsId(_) => link.is_peer_elsewhere = true,
                LinkAttribute::Controller(index) => link.controller = index,
                LinkAttribute::LinkInfo(infos) => {
                    link.is_bridge_port = infos.contains(&LinkInfo::PortKind(InfoPortKind::Bridge));
                }
                _ => {}
            }
        }
        links.push(link);
    }
    Ok(links)
}

/// Runs `body` in the network namespace of a process. Returns `None` if the process is gone.
pub(super) fn in_network_of<T: Send>(pid: u32, body: impl FnOnce() -> T + Send) -> Option<T> {
    network_namespace::run_in(network_namespace::open(pid).ok()?, || Ok(body())).ok()
}

/// A snapshot of the bridge ports in this process's network namespace.
#[derive(Debug)]
pub(super) struct BridgePorts(BTreeMap<BridgePortIndex, NetlinkInterface>);

impl BridgePorts {
    pub(super) fn read() -> io::Result<Self> {
        let ports = links()?.into_iter().filter(|link| link.is_bridge_port);
        Ok(Self(ports.map(|link| (link.index, link)).collect()))
    }

    pub(super) fn all(&self) -> BTreeSet<BridgePortIndex> {
        self.0.keys().copied().collect()
    }

    pub(super) fn bridge_of(&self, port: BridgePortIndex) -> Option<u32> {
        self.0.get(&port).map(|link| link.controller)
    }

    /// Returns the ports that lead to a process, each with the hardware address of its inner end.
    pub(super) fn leading_to(&self, pid: u32) -> Vec<(BridgePortIndex, Option<[u8; 6]>)> {
        let inner = in_network_of(pid, links)
            .and_then(Result::ok)
            .unwrap_or_default();
        inner
            .into_iter()
            .filter(|link| link.is_peer_elsewhere && !link.is_bridge_port)
            .filter(|link| {
                self.0
                    .get(&link.peer)
                    .is_some_and(|port| port.peer == link.index)
            })
            .map(|link| (link.peer, link.mac))
            .collect()
    }
}

/// Returns the addresses of this machine, each with the index of its interface.
pub(super) fn machine_addresses() -> io::Result<Vec<(u32, IpAddr)>> {
    let request = RouteNetlinkMessage::GetAddress(AddressMessage::default());
    let mut addresses = Vec::new();
    for message in dump(&request)? {
        let RouteNetlinkMessage::NewAddress(message) = message else {
            continue;
        };
        for attribute in message.attributes {
            if let AddressAttribute::Local(address)
            | AddressAttribute::Address(address @ IpAddr::V6(_)) = attribute
            {
                addresses.push((message.header.index, address));
            }
        }
    }
    Ok(addresses)
}
