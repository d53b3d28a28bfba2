//! Finds the addresses to which tunnels send the packets that they wrap.

use std::collections::BTreeMap;
use std::net::IpAddr;

use netlink_packet_route::link::{
    InfoData, InfoIpTunnel, InfoVxlan, LinkAttribute, LinkInfo, LinkMessage,
};
use netlink_packet_route::neighbour::{NeighbourAddress, NeighbourAttribute, NeighbourMessage};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage};

use super::{Connection, NetlinkError, link};
use longhaul_shaping::{PortRange, PortSide, Protocol, ProtocolPorts, TransportProtocol};

/// The kinds of interfaces that wrap packets into others, which then take another interface.
pub const TUNNELS: [&str; 14] = [
    "geneve",
    "gre",
    "gretap",
    "ip6gre",
    "ip6gretap",
    "ip6tnl",
    "ipip",
    "ovpn",
    "sit",
    "tun",
    "vti",
    "vxlan",
    "wireguard",
    "xfrm",
];

/// The kinds of interfaces whose packets then pass another interface unchanged.
pub const STACKED: [&str; 4] = ["bridge", "ipvlan", "macvlan", "vlan"];

/// The hardware address under which a VXLAN device lists the receivers of all other frames.
const ANY_RECEIVER: [u8; 6] = [0; 6];
const IP_IN_IP: u8 = 4;

/// The fate of the packets that are routed to an interface.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Encapsulation {
    /// They leave the machine as they are.
    Plain,
    /// They become packets of the service `outer` to one or more of the `endpoints`.
    Tunnel {
        endpoints: Vec<IpAddr>,
        outer: ProtocolPorts,
    },
    /// A tunnel or a virtual switch takes them to an address that the routes do not show.
    Unknown,
}

#[derive(Debug)]
enum Device {
    Plain,
    Vxlan { port: u16 },
    Ipip { remote: Option<IpAddr> },
    Unknown,
}

/// The tunnels of a network namespace.
#[derive(Debug, Default)]
pub struct Tunnels {
    devices: BTreeMap<String, (u32, Device)>,
    /// The hardware address of each neighbour of an interface.
    neighbours: BTreeMap<(u32, IpAddr), Vec<u8>>,
    /// The endpoints of each hardware address behind an interface.
    endpoints: BTreeMap<(u32, Vec<u8>), Vec<IpAddr>>,
}

impl Tunnels {
    pub fn read(connection: &mut Connection) -> Result<Self, NetlinkError> {
        let mut tunnels = Self::default();
        let mut switches = Vec::new();
        for object in connection.dump(&RouteNetlinkMessage::GetLink(LinkMessage::default()))? {
            let RouteNetlinkMessage::NewLink(message) = object else {
                continue;
            };
            let link = link::read(&message);
            let kind = link.kind.as_deref().unwrap_or_default();
            // The `tun` ports of a bridge lead to virtual machines.
            switches.extend(
                link.controller
                    .filter(|_| kind != "tun" && TUNNELS.contains(&kind)),
            );
            let device = device(&message, kind);
            tunnels.devices.insert(link.name, (link.index, device));
        }
        for (index, device) in tunnels.devices.values_mut() {
            if switches.contains(index) {
                *device = Device::Unknown;
            }
        }

        let mut devices = tunnels.devices.values();
        if devices.any(|(_, device)| matches!(device, Device::Vxlan { .. })) {
            tunnels.read_neighbours(connection, AddressFamily::Unspec)?;
            tunnels.read_neighbours(connection, AddressFamily::Bridge)?;
        }
        Ok(tunnels)
    }

    fn read_neighbours(
        &mut self,
        connection: &mut Connection,
        family: AddressFamily,
    ) -> Result<(), NetlinkError> {
        let mut request = NeighbourMessage::default();
        request.header.family = family;
        for object in connection.dump(&RouteNetlinkMessage::GetNeighbour(request))? {
            let RouteNetlinkMessage::NewNeighbour(entry) = object else {
                continue;
            };
            let (mut address, mut hardware) = (None, None);
            for attribute in entry.attributes {
                match attribute {
                    NeighbourAttribute::Destination(found) => address = ip_address(found),
                    NeighbourAttribute::LinkLayerAddress(found) => hardware = Some(found),
                    _ => {}
                }
            }

            let Some((address, hardware)) = address.zip(hardware) else {
                continue;
            };
            let index = entry.header.ifindex;
            if family == AddressFamily::Bridge {
                let known = self.endpoints.entry((index, hardware)).or_default();
                known.push(address);
            } else {
                self.neighbours.insert((index, address), hardware);
            }
        }
        Ok(())
    }

    /// Returns the fate of the packets that are routed to `next_hop` through `interface`.
    pub fn encapsulation(&self, interface: &str, next_hop: IpAddr) -> Encapsulation {
        match self.devices.get(interface) {
            None | Some((_, Device::Plain)) => Encapsulation::Plain,
            Some((_, Device::Unknown)) => Encapsulation::Unknown,
            Some((_, Device::Ipip { remote })) => Encapsulation::Tunnel {
                endpoints: vec![remote.unwrap_or(next_hop)],
                outer: ProtocolPorts::Protocol(Protocol::Number(IP_IN_IP)),
            },
            Some((index, Device::Vxlan { port })) => {
                let behind = |hardware: &[u8]| self.endpoints.get(&(*index, hardware.to_vec()));
                let endpoints = (self.neighbours.get(&(*index, next_hop)))
                    .and_then(|hardware| behind(hardware))
                    .or_else(|| behind(&ANY_RECEIVER))
                    .filter(|all| !all.iter().any(IpAddr::is_multicast));
                match endpoints.zip(PortRange::one_sided(*port, PortSide::Destination)) {
                    Some((endpoints, port)) => Encapsulation::Tunnel {
                        endpoints: endpoints.clone(),
                        outer: ProtocolPorts::Port(TransportProtocol::Udp, port),
                    },
                    None => Encapsulation::Unknown,
                }
            }
        }
    }
}

fn device(message: &LinkMessage, kind: &str) -> Device {
    let mut is_peer_elsewhere = false;
    let mut data = None;
    for attribute in &message.attributes {
        match attribute {
            LinkAttribute::LinkNetNsId(_) => is_peer_elsewhere = true,
            LinkAttribute::LinkInfo(infos) => {
                data = infos.iter().find_map(|info| match info {
                    LinkInfo::Data(data) => Some(data),
                    _ => None,
                });
            }
            _ => {}
        }
    }

    match (kind, data) {
        ("vxlan", Some(InfoData::Vxlan(infos))) => {
            let port = infos.iter().find_map(|info| match info {
                InfoVxlan::Port(port) => Some(*port),
                _ => None,
            });
            port.map_or(Device::Unknown, |port| Device::Vxlan { port })
        }
        ("ipip", Some(InfoData::IpTunnel(infos))) => Device::Ipip {
            remote: infos.iter().find_map(|info| match info {
                InfoIpTunnel::Remote(remote) if !remote.is_unspecified() => Some((*remote).into()),
                _ => None,
            }),
        },
        ("openvswitch", _) => Device::Unknown,
        // Such a pair leads into the programs of a network plug-in, as with Cilium.
        ("veth", _) if !is_peer_elsewhere => Device::Unknown,
        _ if TUNNELS.contains(&kind) => Device::Unknown,
        _ => Device::Plain,
    }
}

fn ip_address(address: NeighbourAddress) -> Option<IpAddr> {
    match address {
        NeighbourAddress::Inet(v4) => Some(v4.into()),
        NeighbourAddress::Inet6(v6) => Some(v6.into()),
        // The entries of a forwarding database have no address family.
        NeighbourAddress::Other(bytes) => <[u8; 4]>::try_from(&bytes[..])
            .map(IpAddr::from)
            .or_else(|_| <[u8; 16]>::try_from(&bytes[..]).map(IpAddr::from))
            .ok(),
        _ => None,
    }
}
