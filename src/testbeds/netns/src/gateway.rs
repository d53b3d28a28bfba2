//! The gateway: a namespace between a lab's bridge and the surrounding network.
//!
//! ```text
//! node ── bridge ── eth0 [gateway: masquerades] outside ── veth, or pasta ── surrounding network
//! ```
//!
//! The surrounding network sees only one address per lab, so labs with the same internal addresses
//! do not collide.

use std::fs;
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsFd, OwnedFd};

use netlink_packet_route::link::LinkAttribute;
use netlink_packet_route::route::{
    RouteAddress, RouteAttribute, RouteMessage, RouteProtocol, RouteScope, RouteType,
};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage};
use nix::unistd::Pid;
use procfs::FromRead;
use procfs::net::{RouteEntries, RouteEntry};

use super::addressing::{IPV4_PREFIX, LAB_NETWORK};
use super::interface_setup::{find, quiet_ipv6};
use super::masquerade::masquerade;
use super::namespaces::with_new_network;
use longhaul_agent::entry_points::NODE_INTERFACE;
use longhaul_tc::netlink::link::{self, Link, VethEnd};
use longhaul_tc::netlink::{Connection, Request};
use longhaul_tc::nftables::TableLifetime;
use longhaul_testbed::TestbedError;
use longhaul_testbed::error::system;

/// The gateway's address on the lab's bridge. All nodes have lower addresses.
pub const ADDRESS: Ipv4Addr = Ipv4Addr::new(LAB_NETWORK[0], LAB_NETWORK[1], 255, 254);

/// Name of the gateway's interface to the host's network.
pub(super) const OUTSIDE: &str = "outside";

/// Name of the gateway's port on the bridge.
const PORT: &str = "gateway";

const TABLE: &str = "longhaul";

/// Creates the gateway's namespace and connects it to the bridge.
pub(super) fn build(
    switch: &mut Connection,
    bridge: &Link,
    mtu: Option<LinkAttribute>,
) -> Result<OwnedFd, TestbedError> {
    let (namespace, connection) = with_new_network(|| {
        quiet_ipv6()?;
        let forward = "/proc/sys/net/ipv4/ip_forward";
        fs::write(forward, "1").map_err(system(format!("cannot write {forward}")))?;
        masquerade(TABLE, &LAB_NETWORK, TableLifetime::WithNamespace).map_err(no_masquerading)?;
        Ok::<_, TestbedError>(Connection::open()?)
    })?;
    let mut gateway = connection?;
    let far = VethEnd {
        name: NODE_INTERFACE,
        namespace: Some(namespace.as_fd()),
    };
    switch.execute_one(link::create_veth(
        VethEnd::here(PORT),
        far,
        Some(bridge.index),
    ))?;
    let interface = find(&mut gateway, NODE_INTERFACE)?;
    if let Some(mtu) = mtu {
        let port = find(switch, PORT)?;
        switch.execute_one(link::set_attributes(&port, vec![mtu.clone()]))?;
        gateway.execute_one(link::set_attributes(&interface, vec![mtu]))?;
    }
    gateway.execute(&[
        link::add_address(&interface, ADDRESS.into(), IPV4_PREFIX),
        link::set_up(&interface),
    ])?;
    Ok(namespace)
}

pub fn no_masquerading(source: std::io::Error) -> TestbedError {
    system(
        "cannot set up NAT for the lab's outgoing traffic (this needs a kernel with nf_tables and \
         NFT_MASQ)",
    )(source)
}

/// Returns the IPv4 routes of a process's network namespace, or of the calling thread's.
pub fn routes(pid: Option<Pid>) -> io::Result<Vec<RouteEntry>> {
    let process = pid.map_or_else(|| "thread-self".to_owned(), |pid| pid.to_string());
    let routes = RouteEntries::from_file(format!("/proc/{process}/net/route"));
    Ok(routes.map_err(io::Error::other)?.0)
}

/// Returns the next hop of the default route.
pub fn default_router(routes: &[RouteEntry]) -> Option<Ipv4Addr> {
    let default = routes
        .iter()
        .find(|route| route.destination.is_unspecified());
    default.map(|route| route.gateway)
}

/// Builds the request that adds a default route via `gateway`.
pub fn default_route(gateway: Ipv4Addr) -> Request {
    let mut message = RouteMessage::default();
    message.header.address_family = AddressFamily::Inet;
    message.header.table = libc::RT_TABLE_MAIN;
    message.header.protocol = RouteProtocol::Static;
    message.header.scope = RouteScope::Universe;
    message.header.kind = RouteType::Unicast;
    message.attributes = vec![RouteAttribute::Gateway(RouteAddress::Inet(gateway))];
    Request::create(
        RouteNetlinkMessage::NewRoute(message),
        format!("add a default route via {gateway}"),
    )
}
