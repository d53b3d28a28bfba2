//! Entry points for fuzzing the parsers of netlink datagrams.

use netlink_packet_core::{NetlinkDeserializable, NetlinkPayload};
use netlink_packet_route::RouteNetlinkMessage;

use super::connection::read_messages;
use super::{NetlinkError, link};

/// Parses the objects of a datagram.
pub fn messages<T: NetlinkDeserializable>(bytes: &[u8]) -> Result<Vec<T>, NetlinkError> {
    let mut objects = Vec::new();
    for message in read_messages::<T>(bytes)? {
        if let NetlinkPayload::InnerMessage(object) = message.payload {
            objects.push(object);
        }
    }
    Ok(objects)
}

pub fn route_messages(bytes: &[u8]) {
    for object in messages::<RouteNetlinkMessage>(bytes).unwrap_or_default() {
        if let RouteNetlinkMessage::NewLink(found) = &object {
            let _ = link::read(found);
        }
        let _ = link::address_of(&object, 1);
    }
}
