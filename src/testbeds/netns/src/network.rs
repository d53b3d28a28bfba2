//! The network of a lab: a bridge in a dedicated namespace, and a veth pair to each node's
//! namespace.

use std::fs;
use std::net::IpAddr;
use std::os::fd::{AsFd, OwnedFd};

use netlink_packet_route::link::{InfoKind, LinkAttribute};
use netlink_packet_route::neighbour::{
    NeighbourAddress, NeighbourAttribute, NeighbourMessage, NeighbourState,
};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage};
use nix::errno::Errno;

use longhaul_agent::entry_points::NODE_INTERFACE;

use super::addressing::{IPV4_PREFIX, IPV6_PREFIX, hardware_address};
use super::control_protocol::LabOptions;
use super::interface_setup::{find, quiet_ipv6};
use super::namespaces::{refused, with_new_network};
use super::{gateway, name_service, rejecting_route};
use longhaul_core::log::OrLog;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_tc::namespaces::{NamespaceSetupError, SetupStep};
use longhaul_tc::netlink::link::{self, Link, VethEnd};
use longhaul_tc::netlink::{Connection, Request};
use longhaul_testbed::TestbedError;

/// Name of the lab's bridge. Its namespace contains only the bridge and its ports.
const BRIDGE: &str = "lab";

/// Builds the lab's network, with the bridge in the caller's network namespace. Returns the nodes'
/// network namespaces in order, followed by the gateway's if there is one.
pub(super) fn build(
    nodes: &[Node],
    options: &LabOptions,
    marked_folder: Option<&std::path::Path>,
) -> Result<Vec<OwnedFd>, TestbedError> {
    let mtu = options.mtu.map(|mtu| LinkAttribute::Mtu(mtu.bytes()));
    let mut switch = Connection::open()?;
    let bridge = make_bridge(&mut switch)?;
    let mut namespaces = Vec::with_capacity(nodes.len());
    for _ in nodes {
        namespaces.push(make_node_namespace()?);
    }
    let cables: Vec<Request> = namespaces
        .iter()
        .enumerate()
        .map(|(index, (namespace, _))| {
            let near = VethEnd {
                name: &format!("p{}", index + 1),
                namespace: None,
            };
            let far = VethEnd {
                name: NODE_INTERFACE,
                namespace: Some(namespace.as_fd()),
            };
            link::create_veth(near, far, Some(bridge.index))
        })
        .collect();
    switch.execute(&cables)?;
    let ports = link::list(&mut switch)?;
    let up: Vec<Request> = ports.iter().map(link::set_up).collect();
    switch.execute(&up)?;
    if let Some(mtu) = &mtu {
        let ports = ports.iter().filter(|port| port.controller.is_some());
        switch.execute(
            &ports
                .map(|port| link::set_attributes(port, vec![mtu.clone()]))
                .collect::<Vec<_>>(),
        )?;
    }
    for (index, (_, connection)) in namespaces.iter_mut().enumerate() {
        let marker = marked_folder.map(longhaul_testbed::node_marker::marker);
        configure_node(connection, nodes, index, mtu.clone(), marker)?;
    }
    let mut gateway = None;
    if options.outside.is_some() {
        gateway = Some(gateway::build(&mut switch, &bridge, mtu)?);
        let ports = link::list(&mut switch)?;
        let down = ports.iter().filter(|port| !port.up);
        switch.execute(&down.map(link::set_up).collect::<Vec<_>>())?;
        for (index, (_, connection)) in namespaces.iter_mut().enumerate() {
            let router = nodes.get(1).filter(|_| options.is_wrapper && index == 0);
            let router = router
                .and_then(|node| node.ipv4)
                .unwrap_or(gateway::ADDRESS);
            connection.execute_one(gateway::default_route(router))?;
        }
    } else if options.is_wrapper
        && let Some((client, connection)) = namespaces.first_mut()
    {
        // Few programs need the route, so a kernel without nftables can still run the others.
        rejecting_route::add(client, connection).or_log("cannot add a default route");
    }
    let namespaces = namespaces.into_iter().map(|(namespace, _)| namespace);
    Ok(namespaces.chain(gateway).collect())
}

fn make_bridge(switch: &mut Connection) -> Result<Link, TestbedError> {
    quiet_ipv6()?;
    bypass_firewall();
    // The first request shows whether this process may configure its network at all.
    if let Err(error) = switch.execute_one(link::create_plain(BRIDGE, InfoKind::Bridge)) {
        let errno = Errno::from_raw(error.errno().unwrap_or(0));
        let namespace_setup_error = NamespaceSetupError::new(SetupStep::CreateInterface, errno);
        return Err(if namespace_setup_error.is_denied() {
            refused(namespace_setup_error)
        } else {
            error.into()
        });
    }
    Ok(find(switch, BRIDGE)?)
}

/// Disables netfilter on the bridge. Its namespace has no firewall rules, but the kernel would
/// check for them on every packet. The settings exist only if `br_netfilter` is loaded.
fn bypass_firewall() {
    for protocol in ["iptables", "ip6tables", "arptables"] {
        let _ = fs::write(
            format!("/proc/sys/net/bridge/bridge-nf-call-{protocol}"),
            "0",
        );
    }
}

fn make_node_namespace() -> Result<(OwnedFd, Connection), TestbedError> {
    let (namespace, connection) = with_new_network(|| {
        quiet_ipv6()?;
        // Otherwise `ip link set eth0 down` removes the node's IPv6 address for good. A kernel
        // without IPv6 lacks the setting.
        fs::write("/proc/sys/net/ipv6/conf/all/keep_addr_on_down", "1")
            .or_log("cannot keep IPv6 addresses");
        // A connection would otherwise begin with the round trip that an earlier one has measured,
        // so a slow test would lengthen the timeouts of the next.
        fs::write("/proc/sys/net/ipv4/tcp_no_metrics_save", "1")
            .or_log("cannot turn off the cache of round trips");
        // Allow unprivileged pings. This is optional, and fails on kernels without the setting.
        fs::write("/proc/sys/net/ipv4/ping_group_range", "0 0").or_log("cannot allow ping sockets");
        Ok::<_, TestbedError>(Connection::open()?)
    })?;
    Ok((namespace, connection?))
}

fn configure_node(
    connection: &mut Connection,
    nodes: &[Node],
    index: NodeIndex,
    mtu: Option<LinkAttribute>,
    marker: Option<LinkAttribute>,
) -> Result<(), TestbedError> {
    let loopback = find(connection, "lo")?;
    let interface = find(connection, NODE_INTERFACE)?;
    let mut attributes = vec![LinkAttribute::Address(hardware_address(index).to_vec())];
    attributes.extend(mtu);
    let mut requests = vec![link::set_attributes(&interface, attributes)];
    requests.extend(marker.map(|marker| link::set_attributes(&loopback, vec![marker])));
    for own in nodes[index].addresses() {
        let prefix = if own.is_ipv4() {
            IPV4_PREFIX
        } else {
            IPV6_PREFIX
        };
        // glibc ranks a destination last if its source address is deprecated. That puts IPv4 first
        // on machines without a file for the address order.
        requests.push(if own.is_ipv6() && !name_service::has_address_order() {
            link::add_deprecated_address(&interface, own, prefix)
        } else {
            link::add_address(&interface, own, prefix)
        });
    }
    requests.extend([link::set_up(&loopback), link::set_up(&interface)]);
    connection.execute(&requests)?;
    let mut neighbours = Vec::new();
    for (other, node) in nodes
        .iter()
        .enumerate()
        .filter(|(other, _)| *other != index)
    {
        let hardware = hardware_address(other);
        neighbours.extend(
            node.addresses()
                .map(|ip| neighbour(&interface, ip, hardware)),
        );
    }
    Ok(connection.execute(&neighbours)?)
}

/// Builds the request for a permanent neighbour entry.
///
/// The kernel's neighbour table is shared by all namespaces and holds 1,024 entries (`gc_thresh3`),
/// which a full mesh of 33 nodes exceeds. Permanent entries do not count, and spare the first
/// packet the wait for ARP.
fn neighbour(interface: &Link, address: IpAddr, hardware: [u8; 6]) -> Request {
    let mut message = NeighbourMessage::default();
    let (family, destination) = match address {
        IpAddr::V4(ipv4) => (AddressFamily::Inet, NeighbourAddress::Inet(ipv4)),
        IpAddr::V6(ipv6) => (AddressFamily::Inet6, NeighbourAddress::Inet6(ipv6)),
    };
    message.header.family = family;
    message.header.ifindex = interface.index;
    message.header.state = NeighbourState::Permanent;
    message.attributes = vec![
        NeighbourAttribute::Destination(destination),
        NeighbourAttribute::LinkLayerAddress(hardware.to_vec()),
    ];
    Request::replace(
        RouteNetlinkMessage::NewNeighbour(message),
        format!("add a neighbour entry for {address} on {}", interface.name),
    )
}
