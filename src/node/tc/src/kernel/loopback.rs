//! Redirects all packets of the loopback interface to a veth pair.

use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::link::LinkAttribute;

use super::{device, hook_object, offloads};
use crate::TcError;
use crate::codec::u32_filter::{KIND, KeyMatch, RuleAction, TOP, U32Options, U32Rule};
use crate::codec::{Handle, TcObject};
use crate::netlink::link::{self, VethEnd};
use crate::netlink::{Connection, Request};
use longhaul_shaping::DeviceKind;

const NEAR: &str = "wrap0";
const FAR: &str = "wrap1";

/// Rates and losses are meant for the packets of an Ethernet link.
const MTU: u32 = 1_500;

/// `ETH_P_ALL`.
const ALL_PROTOCOLS: u16 = 3;

/// Makes the packets of `lo` in the calling thread's network namespace arrive on another interface,
/// and returns its name. They are lost unless the caller sends them on. There is no way back, so
/// the namespace must be a lab's.
pub fn divert_loopback() -> Result<&'static str, TcError> {
    let mut connection = Connection::open()?;
    connection.execute_one(link::create_veth(
        VethEnd::here(NEAR),
        VethEnd::here(FAR),
        None,
    ))?;
    for name in [NEAR, FAR] {
        device::hide_from_ip(name);
        let end = device::existing(&mut connection, name)?;
        connection.execute(&[
            link::set_attributes(&end, device::pass_through_attributes(DeviceKind::Veth)),
            link::set_up_without_arp(&end),
        ])?;
    }
    offloads::restrict(NEAR)?;
    let loopback = device::existing(&mut connection, "lo")?;
    let rule = U32Rule {
        location: TOP,
        keys: vec![KeyMatch::ANY],
        action: RuleAction::Redirect {
            priority: None,
            interface: device::existing(&mut connection, NEAR)?.index,
        },
    };
    let filter = TcObject {
        info: TcObject::info(1, ALL_PROTOCOLS),
        kind: KIND.to_owned(),
        options: Some(U32Options::Rule(rule).emit()),
        ..TcObject::at(loopback.index, Handle::EGRESS)
    };
    connection.execute(&[
        link::set_attributes(&loopback, vec![LinkAttribute::Mtu(MTU)]),
        Request::create(
            RouteNetlinkMessage::NewQdisc(hook_object(loopback.index).to_message()),
            "add clsact on lo".to_owned(),
        ),
        Request::create(
            RouteNetlinkMessage::NewFilter(filter.to_message()),
            format!("redirect packets from lo to {NEAR}"),
        ),
    ])?;
    Ok(FAR)
}
