//! Finds the outgoing interface for an address.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ipnet::IpNet;
use netlink_packet_route::route::{
    RouteAddress, RouteAttribute, RouteMessage, RouteNextHop, RouteNextHopAttribute, RouteType,
};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage};

use super::link::{self, Link};
use super::{Connection, NetlinkError};

#[derive(Debug, thiserror::Error)]
pub enum InterfaceDetectionError {
    #[error(
        "cannot detect the interface: no other node has a known address; specify the interface"
    )]
    NoAddress,
    #[error("no interface has an address that other nodes can reach")]
    NoInterface,
    #[error(
        "several interfaces have addresses ({names}); specify the one that leads to the other nodes"
    )]
    Ambiguous { names: String },
    #[error("no route to {address}: {source}")]
    NoRoute {
        address: IpAddr,
        source: NetlinkError,
    },
    #[error("the other nodes are behind different interfaces ({found}); specify the one to impair")]
    Several { found: String },
    #[error("{address} is listed as another node's address, but it belongs to this host")]
    Own { address: IpAddr },
    #[error(transparent)]
    Netlink(#[from] NetlinkError),
}

/// Returns the single interface through which all `addresses` are routed.
pub fn interface_toward(
    connection: &mut Connection,
    addresses: &[IpAddr],
) -> Result<Link, InterfaceDetectionError> {
    let links = link::list(connection)?;
    let mut found: BTreeMap<u32, IpAddr> = BTreeMap::new();
    for address in addresses {
        let index =
            outgoing(connection, *address).map_err(|source| InterfaceDetectionError::NoRoute {
                address: *address,
                source,
            })?;
        let (index, _) = index.ok_or(InterfaceDetectionError::Own { address: *address })?;
        found.entry(index).or_insert(*address);
    }
    match found.iter().collect::<Vec<_>>().as_slice() {
        [] => Err(InterfaceDetectionError::NoAddress),
        [(index, address)] => by_index(&links, **index).cloned().ok_or_else(|| {
            let gone =
                NetlinkError::Malformed(format!("the route refers to unknown interface {index}"));
            InterfaceDetectionError::NoRoute {
                address: **address,
                source: gone,
            }
        }),
        several => {
            let routes: Vec<String> = several
                .iter()
                .map(|(index, address)| {
                    let name = by_index(&links, **index)
                        .map_or_else(|| index.to_string(), |link| link.name.clone());
                    format!("{address} via {name}")
                })
                .collect();
            Err(InterfaceDetectionError::Several {
                found: routes.join(", "),
            })
        }
    }
}

fn gateway(attributes: &[RouteAttribute]) -> Option<IpAddr> {
    attributes.iter().find_map(|attribute| match attribute {
        RouteAttribute::Gateway(address) => ip_address(address),
        _ => None,
    })
}

fn hop_gateway(hop: &RouteNextHop) -> Option<IpAddr> {
    hop.attributes.iter().find_map(|attribute| match attribute {
        RouteNextHopAttribute::Gateway(address) => ip_address(address),
        _ => None,
    })
}

fn ip_address(address: &RouteAddress) -> Option<IpAddr> {
    match address {
        RouteAddress::Inet(v4) => Some(IpAddr::V4(*v4)),
        RouteAddress::Inet6(v6) => Some(IpAddr::V6(*v6)),
        _ => None,
    }
}

fn by_index(links: &[Link], index: u32) -> Option<&Link> {
    links.iter().find(|link| link.index == index)
}

/// Returns the only interface that has reachable addresses.
pub fn only_interface(connection: &mut Connection) -> Result<Link, InterfaceDetectionError> {
    let mut found = Vec::new();
    for link in link::list(connection)? {
        if !link::addresses(connection, &link)?.is_empty() {
            found.push(link);
        }
    }
    let names = found
        .iter()
        .map(|link| link.name.as_str())
        .collect::<Vec<_>>()
        .join(", ");
    match found.pop() {
        None => Err(InterfaceDetectionError::NoInterface),
        Some(only) if found.is_empty() => Ok(only),
        Some(_) => Err(InterfaceDetectionError::Ambiguous { names }),
    }
}

/// A route that only some packets take: one of policy routing, or a next hop of a multipath route.
#[derive(Debug)]
pub struct ConditionalRoute {
    pub network: IpNet,
    pub interface: u32,
    pub gateway: Option<IpAddr>,
}

pub fn conditional_routes(
    connection: &mut Connection,
) -> Result<Vec<ConditionalRoute>, NetlinkError> {
    let mut found = Vec::new();
    for object in connection.dump(&RouteNetlinkMessage::GetRoute(RouteMessage::default()))? {
        let RouteNetlinkMessage::NewRoute(route) = object else {
            continue;
        };
        let mut destination = match route.header.address_family {
            _ if route.header.kind != RouteType::Unicast => continue,
            AddressFamily::Inet => IpAddr::from([0; 4]),
            AddressFamily::Inet6 => IpAddr::from([0; 16]),
            _ => continue,
        };
        let mut interfaces = Vec::new();
        for attribute in &route.attributes {
            match attribute {
                RouteAttribute::Destination(RouteAddress::Inet(v4)) => destination = (*v4).into(),
                RouteAttribute::Destination(RouteAddress::Inet6(v6)) => destination = (*v6).into(),
                RouteAttribute::Oif(index) if route.header.table != libc::RT_TABLE_MAIN => {
                    interfaces.push((*index, gateway(&route.attributes)));
                }
                RouteAttribute::MultiPath(hops) => {
                    interfaces.extend(
                        hops.iter()
                            .map(|hop| (hop.interface_index, hop_gateway(hop))),
                    );
                }
                _ => {}
            }
        }
        if let Ok(network) = IpNet::new(destination, route.header.destination_prefix_length) {
            found.extend(
                interfaces
                    .into_iter()
                    .map(|(interface, gateway)| ConditionalRoute {
                        network,
                        interface,
                        gateway,
                    }),
            );
        }
    }
    Ok(found)
}

/// Returns the index of the outgoing interface and any gateway, or `None` if the address is local.
pub fn outgoing(
    connection: &mut Connection,
    address: IpAddr,
) -> Result<Option<(u32, Option<IpAddr>)>, NetlinkError> {
    let mut message = RouteMessage::default();
    let (family, length, destination) = match address {
        IpAddr::V4(v4) => (AddressFamily::Inet, 32, RouteAddress::Inet(v4)),
        IpAddr::V6(v6) => (AddressFamily::Inet6, 128, RouteAddress::Inet6(v6)),
    };
    message.header.address_family = family;
    message.header.destination_prefix_length = length;
    message
        .attributes
        .push(RouteAttribute::Destination(destination));
    let answer = connection.get(&RouteNetlinkMessage::GetRoute(message))?;
    let Some(RouteNetlinkMessage::NewRoute(route)) = answer else {
        return Err(NetlinkError::Malformed(
            "the kernel returned no route".to_owned(),
        ));
    };
    if route.header.kind == RouteType::Local {
        return Ok(None);
    }
    let index = route
        .attributes
        .iter()
        .find_map(|attribute| match attribute {
            RouteAttribute::Oif(index) => Some(*index),
            _ => None,
        });
    index
        .map(|index| Some((index, gateway(&route.attributes))))
        .ok_or_else(|| NetlinkError::Malformed("the kernel's route has no interface".to_owned()))
}
