//! Discards the IPv4 fragments that leave through an interface.

use netlink_packet_route::RouteNetlinkMessage;

use super::{device, hook_object};
use crate::TcError;
use crate::codec::u32_filter::{KIND, KeyMatch, RuleAction, TOP, U32Options, U32Rule};
use crate::codec::{Handle, TcObject};
use crate::netlink::{Connection, Request};

/// `ETH_P_IP`.
const IPV4: u16 = 0x0800;

/// Matches a packet without the flag "more fragments", and without an offset.
const WHOLE: KeyMatch = KeyMatch::new(0x3fff, 0, 4);

/// Discards the fragments on `interface` for good, so the namespace must be a lab's.
pub fn discard_fragments(interface: &str) -> Result<(), TcError> {
    let mut connection = Connection::open()?;
    let index = device::existing(&mut connection, interface)?.index;
    // The loopback interface drops frames for another address, which saves the module of `gact`.
    let discard = RuleAction::Redirect {
        priority: None,
        interface: device::existing(&mut connection, "lo")?.index,
    };

    let mut requests = vec![Request::create(
        RouteNetlinkMessage::NewQdisc(hook_object(index).to_message()),
        format!("add clsact on {interface}"),
    )];
    for (priority, key, action) in [(1, WHOLE, RuleAction::Pass), (2, KeyMatch::ANY, discard)] {
        let rule = U32Rule {
            location: TOP,
            keys: vec![key],
            action,
        };
        let filter = TcObject {
            info: TcObject::info(priority, IPV4),
            kind: KIND.to_owned(),
            options: Some(U32Options::Rule(rule).emit()),
            ..TcObject::at(index, Handle::EGRESS)
        };
        requests.push(Request::create(
            RouteNetlinkMessage::NewFilter(filter.to_message()),
            format!("discard the fragments on {interface}"),
        ));
    }
    Ok(connection.execute(&requests)?)
}
