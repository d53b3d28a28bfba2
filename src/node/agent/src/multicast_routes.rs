//! Maintains the routes through which a lab's node reaches IPv4 multicast groups and the limited
//! broadcast address.
//!
//! The kernel removes them when the interface goes down, and unlike the route to the interface's
//! own network it does not restore them.

use std::net::Ipv4Addr;
use std::time::Duration;

use netlink_packet_route::route::{
    RouteAddress, RouteAttribute, RouteMessage, RouteProtocol, RouteScope, RouteType,
};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage};
use nix::poll::{PollFd, PollFlags};

use crate::process_control::ready;
use longhaul_core::log::OrLog;
use longhaul_tc::netlink::link_monitor::LinkMonitor;
use longhaul_tc::netlink::{Connection, NetlinkError, Request, link};

const DESTINATIONS: [(Ipv4Addr, u8); 2] =
    [(Ipv4Addr::new(224, 0, 0, 0), 4), (Ipv4Addr::BROADCAST, 32)];

/// Metric of the routes. It gives them a low priority, so that a route added by the user neither
/// conflicts with them nor is shadowed.
const METRIC: u32 = 1_024;

/// Adds the multicast and broadcast routes, and starts a thread that adds them again whenever the
/// interface changes. That thread also adapts a downlink to a new hardware address.
pub(crate) fn keep(interface: &str) -> anyhow::Result<()> {
    let mut monitor = LinkMonitor::open()?;
    add(interface)?;
    let interface = interface.to_owned();
    std::thread::Builder::new()
        .name("longhaul-routes".to_owned())
        .spawn(move || {
            while ready(
                vec![((), PollFd::new(monitor.as_fd(), PollFlags::POLLIN))],
                Duration::MAX,
            )
            .is_ok()
            {
                if monitor
                    .changes()
                    .is_none_or(|changes| changes.iter().any(|change| change.name == interface))
                {
                    // This fails if the interface went down again, in which case another change
                    // follows.
                    add(&interface).or_log("cannot add the multicast routes");
                    // A failure shows as a difference in the status.
                    longhaul_tc::follow_hardware_address(&interface)
                        .or_log("cannot follow the hardware address");
                }
            }
        })?;
    Ok(())
}

fn add(interface: &str) -> Result<(), NetlinkError> {
    let mut connection = Connection::open()?;
    let Some(link) = link::find(&mut connection, interface)?.filter(|link| link.up) else {
        return Ok(());
    };
    connection.execute(&DESTINATIONS.map(|(destination, length)| {
        let mut message = RouteMessage::default();
        message.header.address_family = AddressFamily::Inet;
        message.header.destination_prefix_length = length;
        message.header.table = libc::RT_TABLE_MAIN;
        message.header.protocol = RouteProtocol::Static;
        message.header.scope = RouteScope::Link;
        message.header.kind = RouteType::Unicast;
        message.attributes = vec![
            RouteAttribute::Destination(RouteAddress::Inet(destination)),
            RouteAttribute::Oif(link.index),
            RouteAttribute::Priority(METRIC),
        ];
        Request::replace(
            RouteNetlinkMessage::NewRoute(message),
            format!("route {destination}/{length} to {interface}"),
        )
    }))
}
