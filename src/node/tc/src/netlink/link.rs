//! Requests and queries for links and their addresses.

use std::net::IpAddr;
use std::os::fd::{AsRawFd, BorrowedFd};

use netlink_packet_route::address::{
    AddressAttribute, AddressCacheInfo, AddressFlags, AddressMessage, AddressScope,
};
use netlink_packet_route::link::{
    InfoData, InfoKind, InfoVeth, LinkAttribute, LinkFlags, LinkInfo, LinkMessage,
};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage};

use super::{Connection, NetlinkError, Request};

const MAX_NAME: usize = 15;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Link {
    pub index: u32,
    /// The name, at most 15 bytes.
    pub name: String,
    /// Driver kind: `veth`, `ifb`, `bridge`; `None` for hardware.
    pub kind: Option<String>,
    pub up: bool,
    /// Free-text alias, set by administrators or by longhaul.
    pub alias: Option<String>,
    /// True if this is the loopback interface.
    pub loopback: bool,
    /// Index of the bridge, bond or similar device that the link is a port of.
    pub controller: Option<u32>,
}

pub fn find(connection: &mut Connection, name: &str) -> Result<Option<Link>, NetlinkError> {
    Ok(get(connection, name)?.as_ref().map(read))
}

/// Returns the kernel's full message for a link, or `None` if it does not exist.
pub(crate) fn get(
    connection: &mut Connection,
    name: &str,
) -> Result<Option<LinkMessage>, NetlinkError> {
    // The kernel rejects an overlong name instead of reporting it as absent.
    if name.len() > MAX_NAME {
        return Ok(None);
    }
    let message = named(VethEnd::here(name));
    match connection.get(&RouteNetlinkMessage::GetLink(message))? {
        Some(RouteNetlinkMessage::NewLink(link)) => Ok(Some(link)),
        _ => Ok(None),
    }
}

/// Returns the hardware address of a link, or `None` if it has none or does not exist.
pub fn hardware_address(
    connection: &mut Connection,
    name: &str,
) -> Result<Option<Vec<u8>>, NetlinkError> {
    Ok(get(connection, name)?
        .into_iter()
        .flat_map(|link| link.attributes)
        .find_map(|attribute| match attribute {
            LinkAttribute::Address(address) => Some(address),
            _ => None,
        }))
}

pub fn list(connection: &mut Connection) -> Result<Vec<Link>, NetlinkError> {
    let objects = connection.dump(&RouteNetlinkMessage::GetLink(LinkMessage::default()))?;
    Ok(objects
        .iter()
        .filter_map(|object| match object {
            RouteNetlinkMessage::NewLink(link) => Some(read(link)),
            _ => None,
        })
        .collect())
}

pub(crate) fn read(message: &LinkMessage) -> Link {
    let mut link = Link {
        index: message.header.index,
        name: String::new(),
        kind: None,
        up: message.header.flags.contains(LinkFlags::Up),
        alias: None,
        loopback: message.header.flags.contains(LinkFlags::Loopback),
        controller: None,
    };
    for attribute in &message.attributes {
        match attribute {
            LinkAttribute::IfName(name) => link.name.clone_from(name),
            LinkAttribute::IfAlias(alias) => link.alias = Some(alias.clone()),
            LinkAttribute::Controller(index) => {
                link.controller = Some(*index).filter(|index| *index != 0);
            }
            LinkAttribute::LinkInfo(infos) => {
                link.kind = infos.iter().find_map(|info| match info {
                    LinkInfo::Kind(kind) => Some(kind.to_string()),
                    _ => None,
                });
            }
            _ => {}
        }
    }
    link
}

/// One end of a veth pair: its name and network namespace.
#[derive(Debug, Clone, Copy)]
pub struct VethEnd<'a> {
    pub name: &'a str,
    /// File descriptor of the namespace, or `None` for the connection's own.
    pub namespace: Option<BorrowedFd<'a>>,
}

impl<'a> VethEnd<'a> {
    /// Returns an end in the connection's own namespace.
    pub fn here(name: &'a str) -> Self {
        let namespace = None;
        Self { name, namespace }
    }
}

/// Builds a request for a veth pair, optionally adding `near` to the bridge `master` in its
/// namespace.
pub fn create_veth(near: VethEnd<'_>, far: VethEnd<'_>, master: Option<u32>) -> Request {
    let mut message = named(near);
    let master = master.map(LinkAttribute::Controller);
    message.attributes.extend(master);
    let peer = LinkInfo::Data(InfoData::Veth(vec![InfoVeth::Peer(named(far))]));
    let info = vec![LinkInfo::Kind(InfoKind::Veth), peer];
    message.attributes.push(LinkAttribute::LinkInfo(info));
    let what = format!("create the veth pair {} and {}", near.name, far.name);
    Request::create(RouteNetlinkMessage::NewLink(message), what)
}

pub fn create_plain(name: &str, kind: InfoKind) -> Request {
    let what = format!("create the {kind} device {name}");
    let mut message = named(VethEnd::here(name));
    let info = vec![LinkInfo::Kind(kind)];
    message.attributes.push(LinkAttribute::LinkInfo(info));
    Request::create(RouteNetlinkMessage::NewLink(message), what)
}

fn named(end: VethEnd<'_>) -> LinkMessage {
    let mut message = LinkMessage::default();
    let name = LinkAttribute::IfName(end.name.to_owned());
    message.attributes.push(name);
    let namespace = end.namespace.map(|namespace| namespace.as_raw_fd());
    message
        .attributes
        .extend(namespace.map(LinkAttribute::NetNsFd));
    message
}

pub fn set_up(link: &Link) -> Request {
    set_flags(link, LinkFlags::Up, format!("bring {} up", link.name))
}

/// Builds a request that brings a link up with ARP and neighbour discovery disabled, for a device
/// that only carries redirected packets.
pub fn set_up_without_arp(link: &Link) -> Request {
    let what = format!("bring {} up without ARP", link.name);
    set_flags(link, LinkFlags::Up | LinkFlags::NoArp, what)
}

fn set_flags(link: &Link, flags: LinkFlags, what: String) -> Request {
    let mut message = numbered(link);
    message.header.flags = flags;
    message.header.change_mask = flags;
    Request::change(RouteNetlinkMessage::SetLink(message), what)
}

/// Changes a link's attributes, such as its alias or its transmit queue length.
pub fn set_attributes(link: &Link, attributes: Vec<LinkAttribute>) -> Request {
    let mut message = numbered(link);
    message.attributes = attributes;
    let what = format!("configure {}", link.name);
    Request::change(RouteNetlinkMessage::SetLink(message), what)
}

pub fn delete(link: &Link) -> Request {
    let what = format!("delete {}", link.name);
    Request::delete(RouteNetlinkMessage::DelLink(numbered(link)), what)
}

fn numbered(link: &Link) -> LinkMessage {
    let mut message = LinkMessage::default();
    message.header.index = link.index;
    message
}

/// Gives a link an address. IPv6 duplicate detection is skipped: the caller owns the whole network.
pub fn add_address(link: &Link, address: IpAddr, prefix_length: u8) -> Request {
    let mut message = AddressMessage::default();
    message.header.family = if address.is_ipv4() {
        AddressFamily::Inet
    } else {
        AddressFamily::Inet6
    };
    message.header.prefix_len = prefix_length;
    message.header.scope = AddressScope::Universe;
    message.header.index = link.index;
    message.attributes.push(AddressAttribute::Local(address));
    message.attributes.push(AddressAttribute::Address(address));
    // Programs that discover peers on their network need the broadcast address.
    if let (IpAddr::V4(address), ..=30) = (address, prefix_length) {
        let broadcast = address.to_bits() | u32::MAX >> prefix_length;
        message
            .attributes
            .push(AddressAttribute::Broadcast(broadcast.into()));
    }
    if address.is_ipv6() {
        message
            .attributes
            .push(AddressAttribute::Flags(AddressFlags::NoDad));
    }
    let what = format!("give {} the address {address}/{prefix_length}", link.name);
    Request::create(RouteNetlinkMessage::NewAddress(message), what)
}

/// Gives a link a permanent address that is used only where it has no other of that scope.
pub fn add_deprecated_address(link: &Link, address: IpAddr, prefix_length: u8) -> Request {
    let mut request = add_address(link, address, prefix_length);
    if let RouteNetlinkMessage::NewAddress(message) = &mut request.message {
        let mut lifetimes = AddressCacheInfo::default();
        lifetimes.ifa_valid = u32::MAX;
        message
            .attributes
            .push(AddressAttribute::CacheInfo(lifetimes));
    }
    request
}

/// Returns a link's reachable addresses, excluding link-local and temporary ones.
pub fn addresses(connection: &mut Connection, link: &Link) -> Result<Vec<IpAddr>, NetlinkError> {
    addresses_in(connection, link, AddressScope::Universe)
}

/// Returns the addresses that are valid only on the network of `link`.
pub fn link_local_addresses(
    connection: &mut Connection,
    link: &Link,
) -> Result<Vec<IpAddr>, NetlinkError> {
    addresses_in(connection, link, AddressScope::Link)
}

fn addresses_in(
    connection: &mut Connection,
    link: &Link,
    scope: AddressScope,
) -> Result<Vec<IpAddr>, NetlinkError> {
    let objects = connection.dump(&RouteNetlinkMessage::GetAddress(AddressMessage::default()))?;
    Ok(objects
        .iter()
        .filter_map(|object| scoped_address_of(object, link.index, scope))
        .collect())
}

pub(super) fn address_of(object: &RouteNetlinkMessage, index: u32) -> Option<IpAddr> {
    scoped_address_of(object, index, AddressScope::Universe)
}

fn scoped_address_of(
    object: &RouteNetlinkMessage,
    index: u32,
    scope: AddressScope,
) -> Option<IpAddr> {
    let RouteNetlinkMessage::NewAddress(message) = object else {
        return None;
    };
    let is_wanted = message.header.index == index && message.header.scope == scope;
    let temporary = message.attributes.iter().any(
        |attribute| matches!(attribute, AddressAttribute::Flags(flags) if flags.contains(AddressFlags::Secondary)),
    );
    // On a point-to-point link, `Local` is this end's address and `Address` is the peer's.
    let mut own = None;
    for attribute in &message.attributes {
        match attribute {
            AddressAttribute::Local(address) => own = Some(*address),
            AddressAttribute::Address(address) => own = own.or(Some(*address)),
            _ => {}
        }
    }
    let address = own?;
    // The secondary flag means "temporary" for IPv6, but only "further address in the subnet" for
    // IPv4.
    (is_wanted && !(temporary && address.is_ipv6())).then_some(address)
}
